//! Lists, however long: their pairs are in memory as far as there is room, else they stay where they are until they are
//! wanted, and are read a second time then.
//!
//! Invariant: a later read returns the pairs of the list's revision, or an error. A [`ReadHold`]
//! delays the sweep of those pairs, so the error occurs only beyond the hold's limits.

use super::range::RangeResult;
use super::selection::{Selection, selects_all};
use super::versions::Versions;
use super::{Caches, ReadError, ReadHold, StoreVersion, VersionRef};
use crate::env::paths::{self, Path};
use crate::types::KeyRange;
use bytes::Bytes;
use prost::encoding::encoded_len_varint;
use quorate_proto::RawKv;
use quorate_proto::entry::Range;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Is asked whether there is room for so many bytes of pairs more.
pub type Keep<'a> = &'a mut dyn FnMut(usize) -> bool;

/// A list that is read while it is sent: first measured, then read.
#[derive(Clone)]
pub struct StoredPairs {
    store: Arc<StoreVersion>,
    at: i64,
    /// Released once the pairs are buffered.
    hold: Option<ReadHold>,
    pairs: Listed,
    selected_bytes: usize,
    /// How many are read together.
    group: usize,
    /// Of the pairs that were measured so far.
    encoded_len: u64,
    is_measured: bool,
}

/// Where the pairs are.
#[derive(Clone, PartialEq)]
enum Listed {
    Selected(Versions),
    /// All keys without values, as the newest versions say: from the next key on, if there is one.
    KeysOnly(KeyRange, Option<Bytes>, Caches),
    /// The unread pairs, in memory.
    Buffered(VecDeque<RawKv>),
    /// The list could not be selected.
    Failed(ReadError),
}

/// Bytes read together while pairs are counted.
const GROUP: usize = 256 << 10;
/// A read may load this multiple of the bytes that it was asked for.
const MAX_OVERSHOOT: usize = 4;
/// A smaller single pair is always kept in memory.
const MIN_STORED_PAIR_BYTES: usize = 16 << 10;
/// Bytes that a pair takes beside its own.
const BESIDE: usize = 64;

/// Bytes of pairs as a repeated field of a message, whose number is below 16.
pub fn repeated_len(pairs: &[RawKv]) -> u64 {
    pairs.iter().map(|kv| (1 + encoded_len_varint(kv.0.len() as u64) + kv.0.len()) as u64).sum()
}

impl fmt::Debug for StoredPairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredPairs").field("at", &self.at).finish_non_exhaustive()
    }
}

impl PartialEq for StoredPairs {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at && self.pairs == other.pairs
    }
}

impl StoredPairs {
    fn new(store: &Arc<StoreVersion>, at: i64, pairs: Listed) -> Box<Self> {
        let (hold, group) = (Some(store.read_holds.hold(at)), store.thresholds.first_read_pairs);
        Box::new(Self { store: store.clone(), at, hold, pairs, selected_bytes: 0, group, encoded_len: 0, is_measured: false })
    }

    /// None yet, of those that are alive at revision `at`.
    pub(super) fn empty(store: &Arc<StoreVersion>, at: i64) -> Box<Self> {
        Self::new(store, at, Listed::Selected(Versions::default()))
    }

    /// Makes every read of this list return `error`.
    pub(crate) fn fail(&mut self, error: ReadError) {
        (self.pairs, self.selected_bytes) = (Listed::Failed(error), 0);
    }

    /// Returns the memory of the selected versions, and of the pairs without values, which exist only in this list.
    #[must_use]
    pub fn selected_bytes(&self) -> usize {
        self.selected_bytes + if let Listed::Selected(versions) = &self.pairs { versions.bytes() } else { 0 }
    }

    /// Adds a version to those that began [`StoredPairs::empty`], unless the list has failed.
    pub(crate) fn push(&mut self, found: VersionRef) {
        if let Listed::Selected(versions) = &mut self.pairs {
            versions.push(found.rev, found.kv);
        }
    }

    /// The next pairs, about `bytes` of them; none at the end.
    ///
    /// # Errors
    /// Fails if the hold has expired and a sweep has removed the pairs, or if the disk fails.
    pub fn read(&mut self, bytes: usize) -> Result<Vec<RawKv>, ReadError> {
        if let Some(hold) = &self.hold {
            hold.record_progress();
            if self.at < self.store.compact_revision() {
                paths::hit(Path::ResponseReadAfterCompaction);
            }
        }
        let read: Result<Vec<RawKv>, ReadError> = match &mut self.pairs {
            Listed::Buffered(pairs) => Ok(pairs.drain(..self.group.min(pairs.len())).collect()),
            Listed::Selected(versions) => {
                versions.load(self.group, |found| Ok(self.store.load_prefix(found, bytes.saturating_mul(MAX_OVERSHOOT))?))
            }
            Listed::Failed(error) => return Err(error.clone()),
            Listed::KeysOnly(range, next, caches) => next.take().map_or(Ok(Vec::new()), |start| {
                let rest = KeyRange { start, ..range.clone() };
                let page = self.store.page_at(&rest, self.at, self.group, usize::MAX, true, *caches)?;
                *next = page.next;
                Ok(page.kvs)
            }),
        };
        // A walk passes over what a sweep has taken; a revision that is gone is an error by itself.
        if read.is_err() || matches!(self.pairs, Listed::KeysOnly(..)) {
            self.store.check_not_swept(self.at)?;
        }
        let out = read?;
        let read: usize = out.iter().map(|kv| kv.0.len()).sum();
        let average = (read / out.len().max(1)).max(1);
        self.group = (bytes / average).clamp(1, 4 * out.len().max(1));
        Ok(out)
    }

    /// Returns all unread pairs.
    ///
    /// # Errors
    /// As [`StoredPairs::read`].
    pub fn read_all(&mut self) -> Result<Vec<RawKv>, ReadError> {
        let mut all = Vec::new();
        loop {
            match self.read(GROUP)? {
                pairs if pairs.is_empty() => return Ok(all),
                pairs => all.extend(pairs),
            }
        }
    }

    /// Reads those whose size is not known yet, and goes back to the first.
    ///
    /// # Errors
    /// As [`StoredPairs::read`].
    pub fn measure(&mut self) -> Result<(), ReadError> {
        while !self.is_measured {
            if self.measure_some()?.is_empty() {
                self.is_measured = true;
                self.rewind();
            }
        }
        Ok(())
    }

    /// Measures the pairs and keeps them in memory if `keep` has room for all of them. Buffered
    /// pairs no longer delay a sweep. Returns whether the pairs were buffered.
    ///
    /// # Errors
    /// As [`StoredPairs::read`].
    pub fn buffer_or_measure(&mut self, keep: Keep) -> Result<bool, ReadError> {
        self.rewind();
        (self.encoded_len, self.is_measured) = (0, false);
        let Some(pairs) = self.load(keep)? else { return self.measure().map(|()| false) };
        paths::hit(Path::WriteResponseBuffered);
        self.rewind();
        (self.pairs, self.hold, self.is_measured) = (Listed::Buffered(pairs.into()), None, true);
        Ok(true)
    }

    /// The [`repeated_len`] of all pairs.
    ///
    /// # Panics
    /// Before they are measured.
    #[must_use]
    pub fn encoded_len(&self) -> u64 {
        assert!(self.is_measured);
        self.encoded_len
    }

    fn measure_some(&mut self) -> Result<Vec<RawKv>, ReadError> {
        let pairs = self.read(GROUP)?;
        self.encoded_len += repeated_len(&pairs);
        Ok(pairs)
    }

    fn rewind(&mut self) {
        self.group = self.store.thresholds.first_read_pairs;
        match &mut self.pairs {
            Listed::Selected(versions) => versions.rewind(),
            Listed::KeysOnly(range, next, _) => *next = Some(range.start.clone()),
            Listed::Buffered(_) => unreachable!("buffered pairs are read once"),
            Listed::Failed(_) => {}
        }
    }

    /// All of them, or `None` as soon as `keep` has no room.
    fn load(&mut self, keep: Keep) -> Result<Option<Vec<RawKv>>, ReadError> {
        let mut all = Vec::new();
        loop {
            let pairs = self.measure_some()?;
            if pairs.is_empty() {
                return Ok(Some(all));
            }
            if !keep(pairs.iter().map(|kv| kv.0.len() + BESIDE).sum()) {
                return Ok(None);
            }
            all.extend(pairs);
        }
    }
}

/// Returns true if `query` selects at most one pair.
fn is_single(query: &Range) -> bool {
    query.range_end.is_empty() || query.limit == 1
}

impl RangeResult {
    /// Returns [`StoredPairs::selected_bytes`] of the stored pairs.
    pub(crate) fn selected_bytes(&self) -> usize {
        self.stored.as_ref().map_or(0, |stored| stored.selected_bytes())
    }

    /// Returns true if the result is one large pair for which `keep` has no room.
    pub(crate) fn has_unaffordable_pair(&self, keep: Keep) -> bool {
        matches!(&self.kvs[..], [pair] if pair.0.len() >= MIN_STORED_PAIR_BYTES && !keep(pair.0.len()))
    }
}

impl StoreVersion {
    /// See [`super::Store::range_sparing`].
    pub(super) fn range_sparing(self: &Arc<Self>, q: &Range, keep: Keep) -> Result<RangeResult, ReadError> {
        self.stats.ranges.fetch_add(1, Ordering::Relaxed);
        self.at_newest(q, |current| {
            let mut result = self.range_sparing_at(q, current, keep, Caches::Use)?;
            if is_single(q) && result.has_unaffordable_pair(keep) {
                result = self.list_at(q, current, &mut |_| false, Caches::Use)?;
            }
            result.stored.iter_mut().try_for_each(|stored| stored.measure())?;
            Ok(result)
        })
    }

    /// See [`super::Store::range_at`]. A lone pair is always in the result.
    pub(super) fn range_sparing_at(
        self: &Arc<Self>,
        q: &Range,
        current: i64,
        keep: Keep,
        caches: Caches,
    ) -> Result<RangeResult, ReadError> {
        if is_single(q) || q.count_only {
            return self.range_at(q, current, caches);
        }
        self.list_at(q, current, keep, caches)
    }

    pub(super) fn list_at(self: &Arc<Self>, q: &Range, current: i64, keep: Keep, caches: Caches) -> Result<RangeResult, ReadError> {
        let at = self.check_revision(q.revision, current)?;
        let listed = self.list(q, at, current, keep, caches);
        self.check_overtaken(q.revision, at)?;
        listed
    }

    fn list(self: &Arc<Self>, q: &Range, at: i64, revision: i64, keep: Keep, caches: Caches) -> Result<RangeResult, ReadError> {
        let range = KeyRange::from_request(&q.key, &q.range_end);
        // A transaction that has written sees a revision that is not over: later it is another.
        let published = at.min(self.revision());
        let (pairs, count, more, selected_bytes, pair_bytes) = if q.keys_only && selects_all(q) && at == published {
            (Listed::KeysOnly(range.clone(), Some(range.start.clone()), caches), None, false, 0, None)
        } else {
            let Selection { versions, count, more, bytes, pair_bytes } = self.select(q, &range, at, caches)?;
            (Listed::Selected(versions), Some(count), more, bytes, pair_bytes)
        };
        let mut stored = StoredPairs::new(self, published, pairs);
        stored.selected_bytes = selected_bytes;
        let kvs = match (&mut stored.pairs, pair_bytes.filter(|bytes| *bytes > 0)) {
            (Listed::Selected(versions), Some(bytes)) if keep(bytes + versions.len() * BESIDE) => {
                Some(versions.load_by_revision(|found| {
                    stored.hold.iter().for_each(ReadHold::record_progress);
                    self.load_all(found)
                })?)
            }
            (_, Some(_)) => None,
            (_, None) => stored.load(keep)?,
        };
        if kvs.is_none() {
            if let Listed::Selected(versions) = &mut stored.pairs {
                versions.drop_copies();
            }
            paths::hit(if count.is_some() { Path::ListStored } else { Path::KeysOnlyListStored });
        }
        let count = match count.or(kvs.as_ref().map(|kvs| kvs.len() as i64)) {
            Some(count) => count,
            None => self.count_at(&range, at)?,
        };
        Ok(RangeResult { stored: kvs.is_none().then_some(stored), kvs: kvs.unwrap_or_default(), more, count, revision })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, HoldLimits, Store};
    use prost::Message as _;
    use quorate_proto::etcdserverpb::RangeResponse;
    use std::time::Duration;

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
        assert!(store.range_sparing(&all, &mut |bytes| (asked += bytes, true).1).unwrap() == expected);
        assert_eq!(asked, expected.kvs.iter().map(|kv| kv.0.len() + BESIDE).sum::<usize>());

        // The keys alone, too, now and as they were before.
        let keys = Range { keys_only: true, ..all.clone() };
        let older = Range { revision: 600, ..keys.clone() };
        let lists = [all, keys, older].map(|query| {
            let expected = store.range(&query).unwrap();
            assert!(store.range_sparing(&query, &mut |_| true).unwrap() == expected);
            let result = store.range_sparing(&query, &mut |_| false).unwrap();
            let stored = result.stored.expect("no room");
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

    #[test]
    fn stored_list_survives_a_compaction_and_fails_once_its_hold_expires() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false }).unwrap();
        (0..50).for_each(|key| put(&store, key, b"old"));
        save(&store);
        let all = Range { key: "0".into(), range_end: "1".into(), ..Default::default() };
        let keys = Range { keys_only: true, ..all.clone() };
        let stored = [all, keys].map(|query| store.range_sparing(&query, &mut |_| false).unwrap().stored.expect("no room"));
        (0..50).for_each(|key| put(&store, key, b"new"));
        store.compact(store.revision()).unwrap();
        save(&store);
        let mut sweep = store.next_sweep().unwrap();
        assert!(!store.try_begin_sweep(sweep.target(), Duration::ZERO));
        for mut stored in stored.clone() {
            let pairs = std::iter::from_fn(|| Some(stored.read(1000).unwrap()).filter(|pairs| !pairs.is_empty())).flatten();
            assert!(pairs.map(|pair| pair.decode().unwrap().mod_revision).eq(2..52));
        }
        assert!(store.try_begin_sweep(sweep.target(), HoldLimits::DEFAULT.max_wait));
        while !store.sweep(&mut sweep, 100).unwrap() {}
        stored.into_iter().for_each(|mut stored| assert_eq!(stored.read(1000), Err(ReadError::Compacted)));
    }
}
