//! `latest`: user key -> the numbers of its newest version, as varints: flags (bit 0: deleted), main, sub, create, version, lease,
//! and optionally the length of its KeyValue. A copy of a small KeyValue may follow the length.

use super::{KvBytes, put_kv_bytes, put_varint, take_kv_bytes, take_varint};
use crate::types::{LeaseId, Revision};

/// The largest KeyValue that a row may copy. Larger copies would slow down the scans that need no values.
pub const MAX_COPY_BYTES: usize = 640;

/// The newest version of a key, without its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Latest {
    pub rev: Revision,
    pub tombstone: bool,
    /// Main revision of the key's creation; 0 for a tombstone.
    pub create: i64,
    /// Changes since creation, from 1; 0 for a tombstone.
    pub version: i64,
    pub lease: LeaseId,
    pub kv_bytes: Option<KvBytes>,
}

impl Latest {
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with_copy(&[])
    }

    /// `copy` is the version's KeyValue, or empty.
    pub fn encode_with_copy(&self, copy: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(24 + copy.len());
        out.push(self.tombstone as u8);
        for v in [self.rev.main, self.rev.sub, self.create, self.version, self.lease] {
            put_varint(&mut out, v as u64);
        }
        put_kv_bytes(&mut out, self.kv_bytes);
        out.extend_from_slice(copy);
        out
    }

    pub fn decode(row: &[u8]) -> Option<Self> {
        Self::decode_with_copy(row).map(|(latest, _)| latest)
    }

    /// Also returns the copy of the KeyValue, if the row has one.
    pub fn decode_with_copy(mut row: &[u8]) -> Option<(Self, Option<&[u8]>)> {
        let flags = row.split_off_first()?;
        let mut next = || take_varint(&mut row).map(|v| v as i64);
        let (main, sub, create, version, lease) = (next()?, next()?, next()?, next()?, next()?);
        let kv_bytes = take_kv_bytes(&mut row);
        let copy = Some(row).filter(|copy| kv_bytes.is_some_and(|bytes| bytes.get() as usize == copy.len()));
        Some((Self { rev: Revision { main, sub }, tombstone: flags & 1 != 0, create, version, lease, kv_bytes }, copy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trip() {
        for kv_bytes in [None, KvBytes::new(8000)] {
            let row = Latest { rev: Revision::new(900, 3), tombstone: false, create: 7, version: 42, lease: -5, kv_bytes };
            assert_eq!(Latest::decode_with_copy(&row.encode()), Some((row, None)));
            let copy = kv_bytes.map(|_| &[7; 8000][..]);
            assert_eq!(Latest::decode_with_copy(&row.encode_with_copy(copy.unwrap_or_default())), Some((row, copy)));
        }
        assert_eq!(Latest::decode(&[]), None);
    }
}
