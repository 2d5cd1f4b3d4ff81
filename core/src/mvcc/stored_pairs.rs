//! Lists, however long: their pairs are in memory as far as there is room, else they stay where they are until they are
//! wanted, and are read a second time then.
//!
//! Invariant: what is read later is what there was at the list's revision, or an error. A compaction beyond that revision may take it.

use super::range::RangeResult;
use super::selection::{Selection, selects_all};
use super::versions::Versions;
use super::{ReadError, StoreVersion};
use crate::types::KeyRange;
use bytes::Bytes;
use prost::encoding::encoded_len_varint;
use quorate_proto::RawKv;
use quorate_proto::entry::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A list that is read while it is sent.
pub struct StoredPairs {
    store: Arc<StoreVersion>,
    /// The list's revision.
    at: i64,
    pairs: Listed,
    count: usize,
    /// How many are read together.
    group: usize,
    encoded_len: u64,
}

/// Where the pairs are.
enum Listed {
    Selected(Versions),
    /// All keys without values, as the newest versions say: from the next key on, if there is one.
    KeysOnly(KeyRange, Option<Bytes>),
}

/// Pairs read together before it is known how large they are.
const FIRST_GROUP: usize = 16;
/// Bytes read together while pairs are counted.
const GROUP: usize = 256 << 10;
/// Bytes that a pair takes beside its own.
const BESIDE: usize = 64;

impl StoredPairs {
    /// The next pairs, about `bytes` of them; none at the end.
    ///
    /// # Errors
    /// When a compaction has taken them, or the disk fails.
    pub fn read(&mut self, bytes: usize) -> Result<Vec<RawKv>, ReadError> {
        let read = match &mut self.pairs {
            Listed::Selected(versions) => self.store.load_all(&versions.read(self.group)).map_err(ReadError::from),
            Listed::KeysOnly(range, next) => next.take().map_or(Ok(Vec::new()), |start| {
                let rest = KeyRange { start, ..range.clone() };
                let page = self.store.page_at(&rest, self.at, self.group, usize::MAX, true)?;
                *next = page.next;
                Ok(page.kvs)
            }),
        };
        // A walk passes over what a sweep has taken; a revision that is gone is an error by itself.
        if read.is_err() || matches!(self.pairs, Listed::KeysOnly(..)) {
            self.store.check_overtaken(0, self.at)?;
        }
        let out = read?;
        let read: usize = out.iter().map(|kv| kv.0.len()).sum();
        let average = (read / out.len().max(1)).max(1);
        self.group = (bytes / average).clamp(1, 4 * self.group);
        Ok(out)
    }

    /// Bytes of all pairs as a repeated field of a message, whose number is below 16.
    #[must_use]
    pub fn encoded_len(&self) -> u64 {
        self.encoded_len
    }

    fn rewind(&mut self) {
        self.group = FIRST_GROUP;
        match &mut self.pairs {
            Listed::Selected(versions) => versions.rewind(),
            Listed::KeysOnly(range, next) => *next = Some(range.start.clone()),
        }
    }

    /// Reads all that `keep` has room for, which is asked for the bytes of some pairs at a time; `None` when that was not all.
    fn load(&mut self, keep: &mut dyn FnMut(usize) -> bool) -> Result<Option<Vec<RawKv>>, ReadError> {
        let mut kept = Some(Vec::new());
        self.encoded_len = 0;
        loop {
            let pairs = self.read(GROUP)?;
            if pairs.is_empty() {
                self.rewind();
                return Ok(kept);
            }
            self.count += pairs.len();
            let bytes: usize = pairs.iter().map(|kv| kv.0.len()).sum();
            self.encoded_len += pairs.iter().map(|kv| 1 + encoded_len_varint(kv.0.len() as u64) as u64).sum::<u64>() + bytes as u64;
            if let Some(all) = &mut kept
                && keep(bytes + pairs.len() * BESIDE)
            {
                all.extend(pairs);
            } else {
                kept = None;
            }
        }
    }
}

impl StoreVersion {
    /// Executes a range. The pairs of a list are in the result only if `keep`, which is asked for their bytes, has room for them; else they come
    /// beside it.
    pub fn range_sparing(
        self: &Arc<Self>,
        q: &Range,
        keep: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(RangeResult, Option<StoredPairs>), ReadError> {
        if q.range_end.is_empty() || q.count_only {
            return Ok((self.range(q)?, None));
        }
        self.stats.ranges.fetch_add(1, Ordering::Relaxed);
        self.at_newest(q, |current| {
            let at = self.check_revision(q.revision, current)?;
            let listed = self.list(q, at, current, keep);
            self.check_overtaken(q.revision, at)?;
            listed
        })
    }

    fn list(
        self: &Arc<Self>,
        q: &Range,
        at: i64,
        revision: i64,
        keep: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(RangeResult, Option<StoredPairs>), ReadError> {
        let range = KeyRange::from_request(&q.key, &q.range_end);
        let (pairs, count, more) = if q.keys_only && selects_all(q) {
            (Listed::KeysOnly(range.clone(), Some(range.start)), None, false)
        } else {
            let Selection { versions, count, more } = self.select(q, &range, at)?;
            (Listed::Selected(versions), Some(count), more)
        };
        let mut stored = StoredPairs { store: self.clone(), at, pairs, count: 0, group: FIRST_GROUP, encoded_len: 0 };
        let kvs = stored.load(keep)?;
        let count = count.unwrap_or(stored.count as i64);
        let stored = kvs.is_none().then_some(stored);
        Ok((RangeResult { kvs: kvs.unwrap_or_default(), more, count, revision }, stored))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, Store};
    use prost::Message as _;
    use quorate_proto::etcdserverpb::RangeResponse;

    fn put(store: &Store, key: usize, value: &[u8]) {
        let mut write = store.write();
        write.put(format!("{key:04}").as_bytes(), value, 0).unwrap();
        write.finish();
    }

    fn save(store: &Store) {
        store.freeze();
        store.checkpoint(true).unwrap();
    }

    /// With room for its pairs or without, a list is the same: durable pairs, recent ones and what was deleted between them, read after the deltas
    /// have gone and keys have changed.
    #[test]
    fn a_list_is_the_same_however_it_is_read() {
        let policy = FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false };
        let store = Store::open(Arc::new(MemEngine::new()), policy).unwrap();
        (0..500).for_each(|key| put(&store, key, &vec![b'a'; key * 7]));
        save(&store);
        (0..500).step_by(3).for_each(|key| put(&store, key, b"recent"));
        let mut write = store.write();
        write.delete_range(&KeyRange::from_request(&"0100".into(), &"0110".into())).unwrap();
        write.finish();
        let all = Range { key: "0".into(), range_end: "1".into(), ..Default::default() };
        let expected = store.range(&all).unwrap();
        let mut asked = 0;
        let (whole, stored) = store.range_sparing(&all, &mut |bytes| (asked += bytes, true).1).unwrap();
        assert!(whole == expected && stored.is_none());
        assert_eq!(asked, expected.kvs.iter().map(|kv| kv.0.len() + BESIDE).sum::<usize>());

        // The keys alone, too, now and as they were before.
        let keys = Range { keys_only: true, ..all.clone() };
        let older = Range { revision: 600, ..keys.clone() };
        let lists = [all, keys, older].map(|query| {
            let expected = store.range(&query).unwrap();
            assert!(store.range_sparing(&query, &mut |_| true).unwrap().0 == expected);
            let (result, stored) = store.range_sparing(&query, &mut |_| false).unwrap();
            let stored = stored.expect("no room");
            assert_eq!((result.count, result.kvs.len(), result.revision), (expected.count, 0, expected.revision));
            let message = RangeResponse { kvs: expected.kvs.clone(), ..Default::default() };
            assert_eq!(stored.encoded_len(), message.encoded_len() as u64);
            (expected, stored)
        });
        assert_eq!(lists.each_ref().map(|(expected, _)| expected.count), [490, 490, 500]);
        (0..500).for_each(|key| put(&store, key, b"newer"));
        save(&store);
        for (expected, mut stored) in lists {
            let mut read = Vec::new();
            loop {
                let pairs = stored.read(10_000).unwrap();
                if pairs.is_empty() {
                    break;
                }
                read.extend(pairs);
            }
            assert!(read == expected.kvs);
        }
    }

    /// Pairs that a compaction took before they were sent are not passed over.
    #[test]
    fn a_list_that_was_compacted_away() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false }).unwrap();
        (0..50).for_each(|key| put(&store, key, b"old"));
        save(&store);
        let all = Range { key: "0".into(), range_end: "1".into(), ..Default::default() };
        let keys = Range { keys_only: true, ..all.clone() };
        let stored = [all, keys].map(|query| store.range_sparing(&query, &mut |_| false).unwrap().1.expect("no room"));
        (0..50).for_each(|key| put(&store, key, b"new"));
        store.compact(store.revision()).unwrap();
        save(&store);
        let mut sweep = store.next_sweep().unwrap();
        while !store.sweep(&mut sweep, 100).unwrap() {}
        stored.into_iter().for_each(|mut stored| assert_eq!(stored.read(1000), Err(ReadError::Compacted)));
    }
}
