//! Counts: how many keys live in an interval, without walking it for every page and every revision.
//!
//! A limited range tells the count of its whole interval. The first answer adds up what [`super::interval_counts`] knows and walks the rest;
//! later ones start from what is remembered: the same interval at another revision differs by the keys made and deleted between the
//! two, which the history tells; the page after this one begins where this one stopped, so its interval holds what is left over.
//!
//! Invariant: only counts of published revisions are remembered, and only those that no compaction overtook: a transaction still
//! adds to its own revision, and rows may go from under a walk.

use super::scan::Scan;
use super::{Caches, ReadError, StoreVersion};
use crate::env::paths::{self, Path};
use crate::types::{KeyRange, RangeEnd, Revision};
use bytes::Bytes;
use prost::Message;
use quorate_proto::mvccpb::KeyValue;
use std::collections::HashMap;

/// What is remembered.
#[derive(Default)]
pub(super) struct CountCache {
    /// By interval as it was asked for: the newest revision it was counted at, and the count.
    asked: HashMap<KeyRange, (i64, i64)>,
    /// By interval from a live key on, and revision.
    tails: HashMap<(KeyRange, i64), i64>,
}

/// Intervals remembered of either kind; beyond it that kind starts anew.
const MOST: usize = 256;
/// Longest bounds remembered, in bytes: they come from clients.
const LONGEST: usize = 4096;
/// A revision of the history costs about as much as so many keys of a walk.
const REVISION_COST: i64 = 4;
/// History read at once, in bytes of KeyValues.
const CHUNK: usize = 1 << 20;

impl CountCache {
    fn keep_tail(&mut self, tail: KeyRange, at: i64, count: i64) {
        if tail.bound_bytes() <= LONGEST {
            if self.tails.len() >= MOST {
                self.tails.clear();
            }
            self.tails.insert((tail.detached(), at), count);
        }
    }

    fn keep(&mut self, range: &KeyRange, at: i64, count: i64) {
        if range.bound_bytes() <= LONGEST {
            if self.asked.len() >= MOST {
                self.asked.clear();
            }
            self.asked.insert(range.detached(), (at, count));
        }
    }
}

/// The part of an interval that was read: its first live key, how many keys, and the first live key after them.
pub(super) struct Page<'a> {
    pub first: &'a Bytes,
    pub keys: i64,
    pub past: Bytes,
}

impl StoreVersion {
    /// Live keys of `range` as of `at`; `page` is what was read of it from its start.
    pub(super) fn count_at(&self, range: &KeyRange, at: i64, page: Option<Page>, caches: Caches) -> Result<i64, ReadError> {
        let from = |start: &Bytes| KeyRange { start: start.clone(), end: range.end.clone() };
        // What is left to count when the page is.
        let (read, rest) = page.as_ref().map_or((0, range.clone()), |page| (page.keys, from(&page.past)));
        if at > self.revision() {
            return Ok(read + self.walk(&rest, at)?);
        }
        if caches != Caches::Use {
            return self.count_anew(range, None, &rest, read, at);
        }
        let (asked, tail) = {
            let cache = self.counts.lock();
            let tail = page.as_ref().and_then(|page| cache.tails.get(&(from(page.first), at)).copied());
            (cache.asked.get(range).copied(), tail)
        };
        let count = match (asked, tail) {
            (Some((known_at, count)), _) if known_at == at => {
                paths::hit(Path::CountCacheHit);
                count
            }
            (_, Some(count)) => {
                paths::hit(Path::CountOfNextPage);
                count
            }
            _ => self.count_anew(range, asked, &rest, read, at)?,
        };
        let min_count = self.thresholds.min_cached_count;
        if at >= self.compact_revision() && count >= min_count {
            let mut cache = self.counts.lock();
            if cache.asked.get(range).is_none_or(|(known_at, _)| *known_at <= at) {
                cache.keep(range, at, count);
            }
            if let Some(page) = page.as_ref().filter(|page| count - page.keys >= min_count) {
                cache.keep_tail(from(&page.past), at, count - page.keys);
            }
        }
        Ok(count)
    }

    /// By the cheapest way there is: `asked` is the revision and the count of an earlier answer, and `read` keys are counted before `rest`.
    fn count_anew(
        &self,
        range: &KeyRange,
        asked: Option<(i64, i64)>,
        rest: &KeyRange,
        read: i64,
        at: i64,
    ) -> Result<i64, ReadError> {
        let from_asked = |most: i64| {
            let Some((known_at, count)) = asked else { return Ok(None) };
            if (at - known_at).abs().saturating_mul(REVISION_COST) >= most.min(count) {
                return Ok(None);
            }
            match self.change(range, known_at, at) {
                Ok(change) => {
                    paths::hit(Path::CountFromHistory);
                    Ok(Some(count + change))
                }
                Err(ReadError::Compacted | ReadError::FutureRevision) => Ok(None),
                Err(e) => Err(e),
            }
        };
        // A count by intervals walks about one interval at each end of the range.
        if let Some(count) = from_asked(2 * self.thresholds.interval_keys)? {
            return Ok(count);
        }
        if let Some(rest) = self.counted(rest, at)? {
            return Ok(read + rest);
        }
        match from_asked(i64::MAX)? {
            Some(count) => Ok(count),
            None => Ok(read + self.walk(rest, at)?),
        }
    }

    /// By what is known of whole intervals of keys; `None` when nothing is.
    pub(super) fn counted(&self, range: &KeyRange, at: i64) -> Result<Option<i64>, ReadError> {
        let (joined, newer) = {
            let layers = self.layers.read();
            let is_known = at >= layers.counts.revision();
            let Some(joined) = layers.counts.inside(range).filter(|_| is_known) else { return Ok(None) };
            let newer: i64 = layers.deltas().map(|delta| delta.live_in(&joined.range, at)).sum();
            (joined, newer)
        };
        paths::hit(Path::CountFromIntervals);
        let before = KeyRange { start: range.start.clone(), end: RangeEnd::Before(joined.range.start.clone()) };
        let after = joined.range.upper().map(|start| KeyRange { start, end: range.end.clone() });
        let after = after.map_or(Ok(0), |after| self.walk(&after, at))?;
        Ok(Some(self.walk(&before, at)? + joined.keys + newer + after))
    }

    fn walk(&self, range: &KeyRange, at: i64) -> Result<i64, ReadError> {
        let mut count = 0;
        Scan::new(self, range, at).each(|_, _| {
            count += 1;
            true
        })?;
        Ok(count)
    }

    /// Live keys of `range` at `to`, less those at `from`, which may be the later one.
    fn change(&self, range: &KeyRange, from: i64, to: i64) -> Result<i64, ReadError> {
        if to < from {
            return Ok(-self.change(range, to, from)?);
        }
        if to > self.revision() {
            return Err(ReadError::FutureRevision);
        }
        let (mut next, mut sum) = (Revision::new(from + 1, 0), 0);
        loop {
            let page = self.history(next, to, CHUNK)?;
            for row in &page.rows {
                let corrupt = |error| ReadError::Corrupt(format!("revision {}: {error}", row.revision.main));
                let kv = KeyValue::decode(row.kv.clone()).map_err(corrupt)?;
                if range.contains(&kv.key) {
                    sum += if row.tombstone { -1 } else { i64::from(kv.version == 1) };
                }
            }
            match page.rows.last() {
                Some(last) if page.more => next = Revision::new(last.revision.main, last.revision.sub + 1),
                _ => break,
            }
        }
        // A compaction takes deletions at its own revision along, so even that one must not be among what was read.
        if from < self.compact_revision() { Err(ReadError::Compacted) } else { Ok(sum) }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{FlushPolicy, Store};
    use super::*;
    use crate::engine::MemEngine;
    use quorate_proto::entry;
    use std::sync::Arc;

    fn store(keys: usize) -> Store {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Store::open(Arc::new(MemEngine::new()), policy).unwrap();
        for n in 0..keys {
            put(&store, &format!("key-{n:05}"));
        }
        store
    }

    fn put(store: &Store, key: &str) {
        let mut write = store.write();
        write.put(key.as_bytes(), b"value", 0).unwrap();
        write.finish();
    }

    fn delete(store: &Store, range: &KeyRange) {
        let mut write = store.write();
        write.delete_range(range).unwrap();
        write.finish();
    }

    fn page(start: &[u8], limit: i64, revision: i64) -> entry::Range {
        let (key, range_end) = (Bytes::copy_from_slice(start), Bytes::from_static(b"\0"));
        entry::Range { key, range_end, limit, revision, ..Default::default() }
    }

    #[test]
    fn cached_count_does_not_retain_the_request() {
        let (store, request) = (store(1100), Bytes::from(b"az".to_vec()));
        let query = entry::Range { key: request.slice(..1), range_end: request.slice(1..), limit: 1, ..Default::default() };
        assert_eq!(store.range(&query).unwrap().count, 1100);
        drop(query);
        assert_eq!(store.with_rows(|rows| rows.counts.lock().asked.len()), 1);
        assert!(request.is_unique());
    }

    #[test]
    fn transaction_ignores_a_wrong_cached_count() {
        let store = store(1100);
        let all = KeyRange::from_request(&Bytes::from_static(b"\0"), &Bytes::from_static(b"\0"));
        store.with_rows(|rows| rows.counts.lock().keep(&all, store.revision(), 5000));
        let count_only = entry::Range { count_only: true, ..page(b"\0", 0, 0) };
        for query in [page(b"\0", 1, 0), page(b"\0", 10, 0), count_only] {
            assert_eq!(store.range(&query).unwrap().count, 5000, "the wrong count is in the cache");
            assert_eq!(store.range_at(&query, store.revision(), &mut |_| true).unwrap().count, 1100);
        }
    }

    /// A transaction that reads between two of its writes leaves no count behind that lacks the second.
    #[test]
    fn a_transaction_leaves_no_count_behind() {
        let store = store(1100);
        let mut write = store.write();
        write.put(b"y", b"", 0).unwrap();
        let during = store.range_at(&page(b"\0", 1, 0), write.revision(), &mut |_| true).unwrap();
        assert_eq!(during.count, 1101);
        write.put(b"z", b"", 0).unwrap();
        write.finish();
        assert_eq!(store.range(&page(b"\0", 1, 0)).unwrap().count, 1102);
    }

    /// Whatever is remembered, each page at each revision tells the count that a walk would: over puts, overwrites, deletions and
    /// keys made anew, forwards and backwards, from memory and from durable rows.
    #[test]
    fn counts_are_those_of_a_walk() {
        let store = store(1500);
        let range = |start: &[u8]| KeyRange { start: Bytes::copy_from_slice(start), end: RangeEnd::Unbounded };
        let check = |start: &[u8], limit: i64, revision: i64| {
            let at = if revision == 0 { store.revision() } else { revision };
            let walked = store.with_rows(|rows| rows.walk(&range(start), at)).unwrap();
            let answer = store.range(&page(start, limit, revision)).unwrap();
            assert_eq!(answer.count, walked, "{start:?} at {revision}");
            answer
        };
        check(b"\0", 10, 0);
        for n in 0..60 {
            match n % 4 {
                0 => put(&store, &format!("key-{:05}x", n * 7)),
                1 => put(&store, &format!("key-{:05}", n)),
                2 => delete(&store, &KeyRange { start: format!("key-{:05}", n * 3).into(), end: RangeEnd::Single }),
                _ => {
                    let (start, end) = (format!("key-{:05}", n * 11), format!("key-{:05}", n * 11 + 3));
                    delete(&store, &KeyRange { start: start.into(), end: RangeEnd::Before(end.into()) });
                }
            }
            if n == 30 {
                store.freeze();
                store.checkpoint(true).unwrap();
            }
            check(b"\0", 5, 0);
            check(b"key-", 5, store.revision() - n / 2);
        }
        // A list in pages: each begins behind the last key of the one before.
        let (mut start, at, mut total) = (Bytes::from_static(b"\0"), store.revision(), 0);
        loop {
            let answer = check(&start, 100, at);
            total += answer.kvs.len();
            let Some(last) = answer.kvs.last() else { break };
            let mut next = last.decode().unwrap().key.to_vec();
            next.push(0);
            start = next.into();
            put(&store, "key-written-meanwhile");
        }
        assert_eq!(total as i64, store.with_rows(|rows| rows.walk(&range(b"\0"), at)).unwrap());
    }
}
