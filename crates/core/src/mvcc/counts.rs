//! Counts the live keys of a range. Every page of a list reports the count of its whole range.
//!
//! A page continues from the count that an earlier page left in [`CountCache`], even if other members
//! served the pages between. Any other count adds up [`super::interval_counts`] if
//! [`super::recent_changes`] reaches its revision, and otherwise walks the keys. A member thus walks a list's range at most three times.

use super::scan::Scan;
use super::{Caches, ReadError, StoreVersion};
use crate::env::paths::{self, Path};
use crate::types::{KeyRange, RangeEnd};
use bytes::Bytes;
use std::cmp::Ordering;
use std::collections::VecDeque;

/// The unread remainders of recent pages, newest first, each with its revision and its count.
///
/// It holds only counts of published revisions that no compaction overtook. A transaction still adds
/// keys to its own revision, and a sweep can remove rows during a walk.
#[derive(Default)]
pub(super) struct CountCache(VecDeque<(KeyRange, i64, i64)>);

/// The number of lists that can be paged concurrently without counting their range again.
const MAX_CACHED: usize = 256;
/// Limits the size of a cached range's bounds, because clients choose them.
const MAX_BOUND_BYTES: usize = 4096;

impl CountCache {
    fn insert(&mut self, rest: &KeyRange, at: i64, count: i64) {
        if rest.bound_bytes() <= MAX_BOUND_BYTES {
            self.0.truncate(MAX_CACHED - 1);
            self.0.push_front((rest.detached(), at, count));
        }
    }

    /// Removes the cached remainder that starts closest before `rest`, and returns its start and its count.
    fn take(&mut self, rest: &KeyRange, at: i64) -> Option<(Bytes, i64)> {
        let fits =
            |(cached, revision, _): &(KeyRange, i64, i64)| *revision == at && cached.end == rest.end && cached.start <= rest.start;
        let (index, _) = self.0.iter().enumerate().filter(|(_, entry)| fits(entry)).max_by_key(|(_, entry)| &entry.0.start)?;
        self.0.remove(index).map(|(cached, _, count)| (cached.start, count))
    }
}

impl StoreVersion {
    /// Returns the number of live keys in `range` at revision `at`. The caller has found `read` of
    /// them before the key `unread`.
    pub(super) fn count_after_page(
        &self,
        range: &KeyRange,
        at: i64,
        read: i64,
        unread: Bytes,
        caches: Caches,
    ) -> Result<i64, ReadError> {
        let rest = KeyRange { start: unread, end: range.end.clone() };
        if caches != Caches::Use || at > self.revision() {
            return Ok(read + self.count_at(&rest, at)?);
        }
        let cached = self.counts.lock().take(&rest, at);
        let count = match cached {
            Some((start, count)) => {
                paths::hit(Path::CountOfNextPage);
                let between = |start, end| self.walk(&KeyRange { start, end: RangeEnd::Before(end) }, at);
                match start.cmp(&range.start) {
                    Ordering::Less => count - between(start, range.start.clone())?,
                    Ordering::Equal => count,
                    Ordering::Greater => count + between(range.start.clone(), start)?,
                }
            }
            None => read + self.count_at(&rest, at)?,
        };
        if at >= self.compact_revision() {
            self.counts.lock().insert(&rest, at, count - read);
        }
        Ok(count)
    }

    /// Returns the number of live keys in `range` at revision `at`.
    pub(super) fn count_at(&self, range: &KeyRange, at: i64) -> Result<i64, ReadError> {
        let counted = if at <= self.revision() { self.counted(range, at)? } else { None };
        counted.map_or_else(|| self.walk(range, at), Ok)
    }

    /// By what is known of whole intervals of keys; `None` when nothing is.
    pub(super) fn counted(&self, range: &KeyRange, at: i64) -> Result<Option<i64>, ReadError> {
        let (joined, newer, recent) = {
            let layers = self.layers.read();
            let Some(joined) = layers.counts.inside(range) else { return Ok(None) };
            let newer: i64 = layers.deltas().map(|delta| delta.live_in(&joined.range, at)).sum();
            (joined, newer, (at < layers.counts.revision()).then(|| layers.recent.clone()))
        };
        let later = recent
            .map_or(Some(0), |recent| recent.growth_after(&joined.range, at).inspect(|_| paths::hit(Path::CountFromRecentChanges)));
        let Some(later) = later else { return Ok(None) };
        paths::hit(Path::CountFromIntervals);
        let before = KeyRange { start: range.start.clone(), end: RangeEnd::Before(joined.range.start.clone()) };
        let after = joined.range.upper().map(|start| KeyRange { start, end: range.end.clone() });
        let after = after.map_or(Ok(0), |after| self.walk(&after, at))?;
        Ok(Some(self.walk(&before, at)? + joined.keys + newer - later + after))
    }

    fn walk(&self, range: &KeyRange, at: i64) -> Result<i64, ReadError> {
        let mut count = 0;
        Scan::new(self, range, at).each(|_, _| {
            count += 1;
            true
        })?;
        Ok(count)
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
        assert_eq!(store.with_rows(|rows| rows.counts.lock().0.len()), 1);
        assert!(request.is_unique());
    }

    #[test]
    fn transaction_ignores_a_wrong_cached_count() {
        let store = store(1100);
        let rest = KeyRange { start: "key-00001".into(), end: RangeEnd::Unbounded };
        store.with_rows(|rows| rows.counts.lock().insert(&rest, store.revision(), 4999));
        for query in [page(b"\0", 1, 0), page(b"\0", 10, 0)] {
            assert_eq!(store.range(&query).unwrap().count, 5000, "the wrong count is in the cache");
            assert_eq!(store.range_at(&query, store.revision(), &mut |_| true).unwrap().count, 1100);
        }
    }

    #[test]
    fn interleaved_lists_at_old_revisions_count_their_range_once() {
        let store = store(3000);
        let at = store.revision();
        (0..3000).for_each(|n| put(&store, &format!("key-{:05}{}", n, "x".repeat(n % 2))));
        store.freeze();
        store.checkpoint(true).unwrap();
        let mut lists = [(at, 3000, Vec::from(b"k")), (at - 1000, 2000, Vec::from(b"k"))];
        let before = paths::hits(Path::CountOfNextPage);
        for _ in 0..300 {
            for (revision, left, start) in &mut lists {
                let result = store.range(&page(start, 5, *revision)).unwrap();
                assert_eq!(result.count, *left);
                (*left, *start) = (*left - 5, [&result.kvs[4].decode().unwrap().key[..], b"\0"].concat());
            }
        }
        assert_eq!(paths::hits(Path::CountOfNextPage) - before, 2 * 299);
    }

    #[test]
    fn pages_that_other_members_serve_cause_no_recount() {
        let store = store(3000);
        let (at, before) = (store.revision(), paths::hits(Path::CountOfNextPage));
        for first in (0..2990).step_by(30) {
            assert_eq!(store.range(&page(format!("key-{first:05}").as_bytes(), 10, at)).unwrap().count, 3000 - first);
        }
        assert_eq!(paths::hits(Path::CountOfNextPage) - before, 99);
        assert_eq!(store.with_rows(|rows| rows.counts.lock().0.len()), 1, "a list evicts no other list");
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
