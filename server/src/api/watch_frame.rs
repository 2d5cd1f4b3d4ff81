//! How watch answers go on the wire: etcd's `WatchResponse`, with the events spliced in already encoded.
//!
//! Many clients watch the same keys, and the watch hub hands all of them the same block of events. The block is encoded once, by whoever sends
//! it first; every other stream copies the bytes, or shares them when they are many. In: answers and their events. Out: messages of gRPC, one
//! behind the other, that decode as `WatchResponse`.
//! Invariant: the events' field number is the highest of the message, so that bytes appended at the end are in field order.

use bytes::{BufMut, Bytes, BytesMut};
use prost::{
    Message,
    encoding::{encode_varint, encoded_len_varint},
};
use quorate_proto::{RawKv, etcdserverpb as pb};

use crate::watch::EventBlock;

/// What an answer takes beside its events, and mostly more: the header's four numbers and the watch's.
const BESIDE_EVENTS: usize = 64;
/// Events from this size on are shared and not copied.
const SHARED_EVENTS: usize = 8 << 10;
/// The most that leaves together, before requests and revoked permissions are looked at again.
const MOST_ANSWERS: usize = 64;
const MOST_BYTES: usize = 64 << 10;

/// Answers that leave together.
pub struct Frames {
    answers: usize,
    out: BytesMut,
    /// The events of the last answer, if they are many.
    shared: Option<Bytes>,
    header: pb::ResponseHeader,
    /// The header encoded, as a field of each answer.
    header_field: Vec<u8>,
}

impl Frames {
    /// Answers of a member whose answers have `header`.
    pub fn new(header: pb::ResponseHeader) -> Self {
        Self { answers: 0, out: BytesMut::new(), shared: None, header, header_field: Vec::with_capacity(BESIDE_EVENTS) }
    }

    /// Adds an answer as of `revision`: `response`, which has neither header nor events, and `events`, which are encoded. As many as `others`
    /// like it may follow.
    pub fn add(&mut self, revision: i64, response: &pb::WatchResponse, events: Bytes, others: usize) {
        let length = events.len();
        let (copied, shared) = if events.len() < SHARED_EVENTS { (events, None) } else { (Bytes::new(), Some(events)) };
        let room = BESIDE_EVENTS + copied.len();
        if self.out.capacity() - self.out.len() < room {
            self.out.reserve(room * (1 + others.min(MOST_ANSWERS)));
        }
        self.begin(revision, response, length);
        self.out.put_slice(&copied);
        self.shared = shared;
    }

    /// An answer up to its events, which have so many bytes and follow as [`Frames::continuation`]; `None` when gRPC cannot carry that.
    pub fn beginning(header: pb::ResponseHeader, response: &pb::WatchResponse, events: usize) -> Option<Self> {
        u32::try_from(events.checked_add(2 * BESIDE_EVENTS)?).ok()?;
        let mut frames = Self::new(header);
        frames.begin(header.revision, response, events);
        Some(frames)
    }

    /// Some encoded events of the answer that was begun.
    pub fn continuation(events: Bytes) -> Self {
        Self { out: events.into(), ..Self::new(pb::ResponseHeader::default()) }
    }

    fn begin(&mut self, revision: i64, response: &pb::WatchResponse, events: usize) {
        if self.header_field.is_empty() || self.header.revision != revision {
            self.header.revision = revision;
            self.header_field.clear();
            prost::encoding::message::encode(HEADER, &self.header, &mut self.header_field);
        }
        self.out.put_u8(0);
        self.out.put_u32((self.header_field.len() + response.encoded_len() + events) as u32);
        self.out.put_slice(&self.header_field);
        response.encode(&mut self.out).expect("the buffer grows");
        self.answers += 1;
    }

    /// Nothing more may be added.
    pub fn is_full(&self) -> bool {
        self.shared.is_some() || self.answers == MOST_ANSWERS || self.out.len() >= MOST_BYTES
    }

    /// How many there are.
    pub fn answers(&self) -> usize {
        self.answers
    }

    /// The bytes to send, in two parts when the last answer's events are many.
    pub fn into_parts(self) -> (Bytes, Option<Bytes>) {
        (self.out.freeze(), self.shared)
    }
}

/// The encoded events of a block, made at most once.
pub fn encoded(block: &EventBlock) -> Bytes {
    block.encoded(|block| {
        let mut out = BytesMut::with_capacity(block.iter().map(|event| event_field_len(event.delete, event.kv, event.prev)).sum());
        for event in block.iter() {
            put_event(&mut out, event.delete, event.kv, event.prev);
        }
        out.freeze()
    })
}

/// The number of `WatchResponse.header`.
const HEADER: u32 = 1;

// Field keys: `WatchResponse.events` is 11; in `Event`, `type` is 1, `kv` is 2, `prev_kv` is 3. All but `type` are length-delimited.
const EVENTS_KEY: u8 = 11 << 3 | 2;
const TYPE_KEY: u8 = 1 << 3;
const KV_KEY: u8 = 2 << 3 | 2;
const PREV_KV_KEY: u8 = 3 << 3 | 2;

fn pair_len(kv: &RawKv) -> usize {
    1 + encoded_len_varint(kv.0.len() as u64) + kv.0.len()
}

fn event_len(delete: bool, kv: &RawKv, prev: Option<&RawKv>) -> usize {
    let kind = if delete { 2 } else { 0 };
    kind + pair_len(kv) + prev.map_or(0, pair_len)
}

fn event_field_len(delete: bool, kv: &RawKv, prev: Option<&RawKv>) -> usize {
    let len = event_len(delete, kv, prev);
    1 + encoded_len_varint(len as u64) + len
}

fn put_event(out: &mut BytesMut, delete: bool, kv: &RawKv, prev: Option<&RawKv>) {
    out.put_u8(EVENTS_KEY);
    encode_varint(event_len(delete, kv, prev) as u64, out);
    if delete {
        out.put_slice(&[TYPE_KEY, 1]);
    }
    for (key, kv) in [(KV_KEY, Some(kv)), (PREV_KV_KEY, prev)] {
        let Some(kv) = kv else { continue };
        out.put_u8(key);
        encode_varint(kv.0.len() as u64, out);
        out.put_slice(&kv.0);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Buf;
    use quorate_proto::mvccpb::{Event, KeyValue, event::EventType};

    use super::*;

    /// What leaves together decodes as the answers it was made of: puts and deletes, with and without the pair before, copied or shared.
    #[test]
    fn answers_decode() {
        let pair = |value: usize| {
            let kv = KeyValue { key: "k".into(), mod_revision: 7, value: vec![1; value].into(), ..Default::default() };
            RawKv::from(kv)
        };
        let cases = [(false, pair(0), None), (false, pair(300), Some(pair(1))), (true, pair(0), Some(pair(40_000)))];
        let mut frames = Frames::new(pb::ResponseHeader { member_id: 5, ..Default::default() });
        let (mut wire, mut expected) = (BytesMut::new(), Vec::new());
        for (revision, (delete, kv, prev)) in (9..).zip(cases) {
            let mut events = BytesMut::new();
            put_event(&mut events, delete, &kv, prev.as_ref());
            assert_eq!(events.len(), event_field_len(delete, &kv, prev.as_ref()));
            let answer = pb::WatchResponse { watch_id: revision * 2, ..Default::default() };
            frames.add(revision, &answer, events.freeze(), 1);
            let kind = if delete { EventType::Delete } else { EventType::Put };
            let event = Event { r#type: kind.into(), kv: Some(kv), prev_kv: prev };
            let header = pb::ResponseHeader { member_id: 5, revision, ..Default::default() };
            expected.push(pb::WatchResponse { header: Some(header), events: vec![event], ..answer });
        }
        assert!(frames.is_full() && frames.answers() == 3);
        let (bytes, shared) = frames.into_parts();
        wire.extend_from_slice(&bytes);
        wire.extend_from_slice(&shared.unwrap());
        for answer in expected {
            assert_eq!(wire.get_u8(), 0);
            let length = wire.get_u32() as usize;
            assert_eq!(pb::WatchResponse::decode(wire.split_to(length)).unwrap(), answer);
        }
        assert!(wire.is_empty());
    }
}
