//! Header blocks (RFC 7541): requests' are decoded with a table that follows the client's, answers' are written so that a client needs little
//! work and this side keeps next to nothing.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderMap, StatusCode};

use super::huffman;
use super::static_table::STATIC;

/// What the client's table may hold, in bytes: the protocol's own default.
const CAPACITY: usize = 4096;
/// What an entry costs beside its text.
const OVERHEAD: usize = 32;

/// A block that cannot be decoded. The table is then no longer the client's, so the connection is over.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// Follows the client's table.
#[derive(Debug)]
pub(super) struct Decoder {
    /// The newest first.
    entries: VecDeque<(Bytes, Bytes)>,
    size: usize,
    capacity: usize,
    /// Another number for another table: the same block means the same as long as this stays.
    pub(super) generation: u64,
}

impl Default for Decoder {
    fn default() -> Self {
        Self { entries: VecDeque::new(), size: 0, capacity: CAPACITY, generation: 0 }
    }
}

impl Decoder {
    /// Hands each field of a block to `take`, name first.
    pub(super) fn decode(&mut self, block: &[u8], mut take: impl FnMut(Bytes, Bytes)) -> Result<(), Malformed> {
        let mut rest = block;
        let mut begun = false;
        while let Some(&first) = rest.first() {
            if first & 0x80 != 0 {
                let (name, value) = self.entry(integer(&mut rest, 7)?)?;
                take(name, value);
            } else if first & 0xc0 == 0x40 {
                let (name, value) = self.literal(&mut rest, 6)?;
                self.insert(name.clone(), value.clone());
                take(name, value);
            } else if first & 0xe0 == 0x20 {
                let capacity = integer(&mut rest, 5)?;
                if begun || capacity > CAPACITY {
                    return Err(Malformed);
                }
                self.resize(capacity);
                continue;
            } else {
                let (name, value) = self.literal(&mut rest, 4)?;
                take(name, value);
            }
            begun = true;
        }
        Ok(())
    }

    fn entry(&self, index: usize) -> Result<(Bytes, Bytes), Malformed> {
        let index = index.checked_sub(1).ok_or(Malformed)?;
        match STATIC.get(index) {
            Some((name, value)) => Ok((Bytes::from_static(name), Bytes::from_static(value))),
            None => self.entries.get(index - STATIC.len()).cloned().ok_or(Malformed),
        }
    }

    /// A field whose name may be in a table; `prefix` is how many bits of the first byte are the name's index.
    fn literal(&self, rest: &mut &[u8], prefix: u32) -> Result<(Bytes, Bytes), Malformed> {
        let name = match integer(rest, prefix)? {
            0 => string(rest)?,
            index => self.entry(index)?.0,
        };
        Ok((name, string(rest)?))
    }

    fn insert(&mut self, name: Bytes, value: Bytes) {
        self.generation += 1;
        let size = name.len() + value.len() + OVERHEAD;
        self.evict(self.capacity.saturating_sub(size));
        if size <= self.capacity {
            self.entries.push_front((name, value));
            self.size += size;
        }
    }

    fn resize(&mut self, capacity: usize) {
        self.generation += 1;
        self.capacity = capacity;
        self.evict(capacity);
    }

    /// Drops the oldest entries until the others take no more than `size`.
    fn evict(&mut self, size: usize) {
        while self.size > size
            && let Some((name, value)) = self.entries.pop_back()
        {
            self.size -= name.len() + value.len() + OVERHEAD;
        }
    }
}

/// A number whose first bits are the last `prefix` ones of the first byte.
fn integer(rest: &mut &[u8], prefix: u32) -> Result<usize, Malformed> {
    let most = (1_usize << prefix) - 1;
    let mut value = usize::from(byte(rest)?) & most;
    if value < most {
        return Ok(value);
    }
    // Four more bytes say more than any length or index that is taken.
    for shift in [0, 7, 14, 21] {
        let next = usize::from(byte(rest)?);
        value += (next & 0x7f) << shift;
        if next & 0x80 == 0 {
            return Ok(value);
        }
    }
    Err(Malformed)
}

fn byte(rest: &mut &[u8]) -> Result<u8, Malformed> {
    let (first, after) = rest.split_first().ok_or(Malformed)?;
    *rest = after;
    Ok(*first)
}

fn string(rest: &mut &[u8]) -> Result<Bytes, Malformed> {
    let is_coded = rest.first().ok_or(Malformed)? & 0x80 != 0;
    let length = integer(rest, 7)?;
    let (text, after) = rest.split_at_checked(length).ok_or(Malformed)?;
    *rest = after;
    if is_coded {
        return huffman::decode(text).map(Bytes::from).ok_or(Malformed);
    }
    Ok(Bytes::copy_from_slice(text))
}

/// The two fields that every answer of gRPC has. They enter the client's table once and take a byte each after that.
const SHARED: [(&str, &[u8]); 2] = [("content-type", b"application/grpc"), ("grpc-status", b"0")];

/// Writes header blocks. Nothing but [`SHARED`] ever enters the client's table, so all there is to know is in which order.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    /// Places in [`SHARED`], the oldest first.
    shared: Vec<usize>,
    /// The client's table is smaller than usual: nothing enters it.
    without_table: bool,
    /// That has yet to be said.
    says_so: bool,
}

impl Encoder {
    /// Heeds the size of the table that the client offers.
    pub(super) fn offered(&mut self, capacity: usize) {
        if capacity < CAPACITY && !self.without_table {
            *self = Self { shared: Vec::new(), without_table: true, says_so: true };
        }
    }

    /// Appends the block of an answer's head, or with no status that of its trailers.
    pub(super) fn encode(&mut self, status: Option<StatusCode>, headers: &HeaderMap, out: &mut BytesMut) {
        self.begin(status, out);
        for (name, value) in headers {
            self.field(name.as_str(), value.as_bytes(), out);
        }
    }

    /// The head of an answer of gRPC.
    pub(super) fn grpc_head(&mut self, out: &mut BytesMut) {
        self.begin(Some(StatusCode::OK), out);
        self.field(SHARED[0].0, SHARED[0].1, out);
    }

    /// The trailers of one that went well.
    pub(super) fn grpc_ok(&mut self, out: &mut BytesMut) {
        self.begin(None, out);
        self.field(SHARED[1].0, SHARED[1].1, out);
    }

    fn begin(&mut self, status: Option<StatusCode>, out: &mut BytesMut) {
        if std::mem::take(&mut self.says_so) {
            // The table's size is now 0.
            out.put_u8(0x20);
        }
        match status {
            None => {}
            Some(StatusCode::OK) => out.put_u8(0x80 | 8),
            Some(other) => {
                out.put_u8(8);
                put_string(other.as_str().as_bytes(), out);
            }
        }
    }

    fn field(&mut self, name: &str, value: &[u8], out: &mut BytesMut) {
        let shared = SHARED.iter().position(|shared| *shared == (name, value)).filter(|_| !self.without_table);
        if let Some(shared) = shared {
            if let Some(at) = self.shared.iter().position(|known| *known == shared) {
                let newer = self.shared.len() - 1 - at;
                out.put_u8(0x80 | (STATIC.len() + 1 + newer) as u8);
                return;
            }
            self.shared.push(shared);
        }
        out.put_u8(if shared.is_some() { 0x40 } else { 0 });
        put_string(name.as_bytes(), out);
        put_string(value, out);
    }
}

fn put_string(text: &[u8], out: &mut BytesMut) {
    const MOST: usize = 0x7f;
    if text.len() < MOST {
        out.put_u8(text.len() as u8);
    } else {
        out.put_u8(MOST as u8);
        let mut rest = text.len() - MOST;
        while rest >= 0x80 {
            out.put_u8(rest as u8 | 0x80);
            rest >>= 7;
        }
        out.put_u8(rest as u8);
    }
    out.put_slice(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(decoder: &mut Decoder, block: &[u8]) -> Result<Vec<String>, Malformed> {
        let mut found = Vec::new();
        decoder.decode(block, |name, value| {
            found.push(format!("{}: {}", String::from_utf8_lossy(&name), String::from_utf8_lossy(&value)));
        })?;
        Ok(found)
    }

    /// The requests of RFC 7541, appendix C.4: coded strings, and entries that later blocks name.
    #[test]
    fn a_table_that_grows() {
        let mut decoder = Decoder::default();
        let first = [0x82, 0x86, 0x84, 0x41, 0x8c, 0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff];
        let common = [":method: GET", ":scheme: http", ":path: /", ":authority: www.example.com"];
        assert_eq!(fields(&mut decoder, &first).expect("a block"), common);
        let second = [0x82, 0x86, 0x84, 0xbe, 0x58, 0x86, 0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf];
        let mut with_cache = common.map(String::from).to_vec();
        with_cache.push("cache-control: no-cache".into());
        assert_eq!(fields(&mut decoder, &second).expect("a block"), with_cache);
        let generation = decoder.generation;
        assert_eq!(fields(&mut decoder, &[0x82, 0x86, 0x84, 0xbf, 0xbe]).expect("a block"), with_cache);
        assert_eq!((decoder.generation, decoder.size), (generation, 57 + 53));
    }

    /// A small table forgets the oldest, and one that is too small for an entry forgets all.
    #[test]
    fn a_table_that_forgets() {
        let mut decoder = Decoder::default();
        fields(&mut decoder, &[0x3f, 0x31, 0x40, 1, b'a', 1, b'1', 0x40, 1, b'b', 1, b'2']).expect("room for 80 bytes");
        assert_eq!(fields(&mut decoder, &[0xbe, 0xbf]).expect("both"), ["b: 2", "a: 1"]);
        fields(&mut decoder, &[0x40, 1, b'c', 1, b'3']).expect("a third");
        assert_eq!(fields(&mut decoder, &[0xbe, 0xbf]).expect("the newer two"), ["c: 3", "b: 2"]);
        assert_eq!(fields(&mut decoder, &[0xc0]), Err(Malformed), "the first is gone");
        let long = [&[0x40, 1, b'd', 60][..], &[b'4'; 60]].concat();
        fields(&mut decoder, &long).expect("longer than the table");
        assert!(decoder.entries.is_empty() && decoder.size == 0);
    }

    #[test]
    fn malformed_blocks() {
        for block in [
            &[0x80][..],
            &[0xbe],
            &[0x40],
            &[0x40, 1],
            &[0x40, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff],
            &[0x40, 0x81, 0x00, 0],
            // A size beyond what was offered, and one after a field.
            &[0x3f, 0xe2, 0x1f],
            &[0x82, 0x20],
        ] {
            assert_eq!(fields(&mut Decoder::default(), block), Err(Malformed), "{block:x?}");
        }
    }

    /// What is written reads the same on the other side, and gets short.
    #[test]
    fn answers() {
        let (mut encoder, mut client) = (Encoder::default(), Decoder::default());
        let mut block = |write: &dyn Fn(&mut Encoder, &mut BytesMut)| {
            let mut out = BytesMut::new();
            write(&mut encoder, &mut out);
            (fields(&mut client, &out).expect("a block"), out.len())
        };
        let head = [":status: 200", "content-type: application/grpc"].map(String::from);
        assert_eq!(block(&|e, out| e.grpc_head(out)).0, head);
        assert_eq!(block(&|e, out| e.grpc_head(out)), (head.to_vec(), 2));
        assert_eq!(block(&|e, out| e.grpc_ok(out)).0, ["grpc-status: 0"]);
        assert_eq!(block(&|e, out| e.grpc_ok(out)), (vec!["grpc-status: 0".into()], 1));
        assert_eq!(block(&|e, out| e.grpc_head(out)), (head.to_vec(), 2));
        let long = "x".repeat(300);
        let headers = HeaderMap::from_iter([
            (http::header::CONTENT_TYPE, "text/plain".parse().expect("a value")),
            (http::header::LOCATION, long.parse().expect("a value")),
        ]);
        let expected = [":status: 404".to_owned(), "content-type: text/plain".to_owned(), format!("location: {long}")];
        assert_eq!(block(&|e, out| e.encode(Some(StatusCode::NOT_FOUND), &headers, out)).0, expected);
    }

    /// A client that keeps no table is told so once, and gets every field in full.
    #[test]
    fn without_a_table() {
        let mut encoder = Encoder::default();
        encoder.grpc_head(&mut BytesMut::new());
        encoder.offered(0);
        let lengths = [(); 3].map(|()| {
            let mut out = BytesMut::new();
            encoder.grpc_head(&mut out);
            assert_eq!(fields(&mut Decoder::default(), &out).expect("a block").len(), 2);
            out.len()
        });
        assert_eq!(lengths, [33, 32, 32]);
    }
}
