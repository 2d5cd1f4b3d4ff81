//! Range: etcd's one read, with its options, and pages for streams.

use super::copies::Copies;
use super::scan::Scan;
use super::selection::Selection;
use super::{Caches, ReadError, StoreVersion, StoredPairs};
use crate::env::mutation::{self, Mutation};
use crate::types::KeyRange;
use bytes::Bytes;
use quorate_proto::RawKv;
use quorate_proto::entry;
use std::sync::atomic::Ordering;

/// The answer to a range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RangeResult {
    pub kvs: Vec<RawKv>,
    /// Pairs that follow `kvs`. Only where the caller had no room for them.
    pub stored: Option<Box<StoredPairs>>,
    /// The limit cut something off.
    pub more: bool,
    /// Keys in the whole interval, whatever the limit and filters.
    pub count: i64,
    /// The store's revision, for the header.
    pub revision: i64,
}

/// One page of a walk.
#[derive(Clone, Debug, Default)]
pub struct Page {
    pub kvs: Vec<RawKv>,
    /// Where the next page starts; `None` at the end.
    pub next: Option<Bytes>,
}

/// How often a walk at the newest revision begins anew when a sweep overtakes it; each time the sweep is a newer one.
const MAX_WALKS: u32 = 100;

impl StoreVersion {
    /// Executes a range against the published revisions.
    pub fn range(&self, q: &entry::Range) -> Result<RangeResult, ReadError> {
        self.stats.ranges.fetch_add(1, Ordering::Relaxed);
        self.at_newest(q, |current| self.range_at(q, current, Caches::Use))
    }

    /// Reads as of the newest revision, and again should a sweep overtake that.
    pub(super) fn at_newest<T>(&self, q: &entry::Range, mut read: impl FnMut(i64) -> Result<T, ReadError>) -> Result<T, ReadError> {
        let mut left = MAX_WALKS;
        loop {
            left -= 1;
            let behind = mutation::is(Mutation::OldRead) && q.serializable && q.revision <= 0 && self.revision() > 1;
            match read(self.revision() - i64::from(behind)) {
                // Who asks for the newest revision is not told that it is gone: it is another by now.
                Err(ReadError::Compacted) if q.revision <= 0 && left > 0 => {}
                result => return result,
            }
        }
    }

    /// Executes a range as seen by a transaction whose newest revision is `current`.
    pub(super) fn range_at(&self, q: &entry::Range, current: i64, caches: Caches) -> Result<RangeResult, ReadError> {
        let at = self.check_revision(q.revision, current)?;
        let range = KeyRange::from_request(&q.key, &q.range_end);
        let result = self.collect(q, &range, at, current, caches);
        self.check_overtaken(q.revision, at)?;
        result
    }

    /// Refuses what was read at revision `at` if a compaction overtook the walk and may have taken rows from under it. Who asked for
    /// the newest revision (`wanted` 0 or below) is not kept to the mark: what it read is whole until a sweep begins.
    pub(crate) fn check_overtaken(&self, wanted: i64, at: i64) -> Result<(), ReadError> {
        let gone = if wanted <= 0 { self.sweeping.load(Ordering::SeqCst) } else { self.compact_revision() };
        if at < gone && !mutation::is(Mutation::CompactedRead) { Err(ReadError::Compacted) } else { Ok(()) }
    }

    /// Returns `Compacted` if a sweep may have removed rows that are visible at revision `at`.
    pub(super) fn check_not_swept(&self, at: i64) -> Result<(), ReadError> {
        self.check_overtaken(0, at)
    }

    pub(super) fn check_revision(&self, wanted: i64, current: i64) -> Result<i64, ReadError> {
        if wanted > current {
            return Err(ReadError::FutureRevision);
        }
        let at = if wanted <= 0 { current } else { wanted };
        self.check_overtaken(wanted, at)?;
        Ok(at)
    }

    fn collect(
        &self,
        q: &entry::Range,
        range: &KeyRange,
        at: i64,
        revision: i64,
        caches: Caches,
    ) -> Result<RangeResult, ReadError> {
        let counted = |count| RangeResult { count, revision, ..RangeResult::default() };
        if range.is_single() {
            let is_cached = caches == Caches::Use && !q.count_only && !q.keys_only;
            let found = if is_cached { self.get_cached(&range.start, at)? } else { self.get_at(&range.start, at)? };
            return Ok(match found.filter(|found| !found.tombstone) {
                None => counted(0),
                Some(found) if q.count_only || !self.passes(q, &found)? => counted(1),
                Some(found) => RangeResult { kvs: vec![self.load(&self.as_shown(q, &range.start, found)?)?], ..counted(1) },
            });
        }
        if q.count_only {
            return Ok(counted(self.count_at(range, at)?));
        }
        let Selection { mut versions, count, more, .. } = self.select(q, range, at, caches)?;
        Ok(RangeResult { kvs: self.load_all(&versions.read(usize::MAX))?, more, ..counted(count) })
    }

    /// Live keys of `range` as of `at`.
    pub fn count(&self, range: &KeyRange, at: i64) -> Result<i64, ReadError> {
        let at = self.check_revision(at, self.revision())?;
        let count = self.count_at(range, at)?;
        self.check_revision(at, self.revision())?;
        Ok(count)
    }

    /// One page of a walk pinned at revision `at`: keys from `range.start` on, at most `max_keys` of them and, but for one that is
    /// larger by itself, at most about `max_bytes`.
    pub fn page(&self, range: &KeyRange, at: i64, max_keys: usize, max_bytes: usize, keys_only: bool) -> Result<Page, ReadError> {
        let at = if mutation::is(Mutation::PageAtHead) { self.revision() } else { at };
        let at = self.check_revision(at, self.revision())?;
        let page = self.page_at(range, at, max_keys, max_bytes, keys_only, Caches::Bypass);
        // Whatever came of it: a row that a sweep took is no damage.
        self.check_revision(at, self.revision())?;
        page
    }

    pub(super) fn page_at(
        &self,
        range: &KeyRange,
        at: i64,
        max_keys: usize,
        max_bytes: usize,
        keys_only: bool,
        caches: Caches,
    ) -> Result<Page, ReadError> {
        let (mut versions, mut next, mut copies, mut failure) = (Vec::new(), None, Copies::default(), None);
        // The first `measured` versions have a known length.
        let (mut known_bytes, mut measured) = (0, 0);
        let shown = entry::Range { keys_only, ..entry::Range::default() };
        Scan::new(self, range, at).with(caches).each_with_copy(|key, found, copy| {
            let Ok(mut found) = self.as_shown(&shown, key, found).map_err(|error| failure = Some(error)) else { return false };
            let length = found.pair_bytes();
            known_bytes += length.unwrap_or(0);
            if versions.len() == max_keys || (known_bytes > max_bytes && !versions.is_empty()) {
                next = Some(Bytes::copy_from_slice(key));
                return false;
            }
            measured += usize::from(length.is_some() && measured == versions.len());
            found.kv = found.kv.or_else(|| copy.map(|kv| copies.add(kv)));
            versions.push(found);
            true
        })?;
        failure.map_or(Ok(()), Err)?;
        // Values of unknown length are loaded in groups that grow while the values are small.
        let (mut kvs, mut bytes, mut group) = (Vec::with_capacity(versions.len()), 0, measured.max(LOAD_FIRST));
        while kvs.len() < versions.len() {
            let rest = &versions[kvs.len()..];
            let loaded = self.load_prefix(&rest[..group.min(rest.len())], max_bytes.saturating_mul(2))?;
            let count = loaded.len();
            for kv in loaded {
                bytes += kv.0.len();
                if !kvs.is_empty() && bytes > max_bytes {
                    let key = kv.decode().map_err(|e| ReadError::Corrupt(format!("a KeyValue of the history: {e}")))?.key;
                    return Ok(Page { kvs, next: Some(Bytes::copy_from_slice(&key)) });
                }
                kvs.push(kv);
            }
            let average = (bytes / kvs.len()).max(1);
            group = (max_bytes.saturating_sub(bytes) / average).saturating_add(1).min(8 * count);
        }
        Ok(Page { kvs, next })
    }
}

/// Values that a page loads first, before it knows how large they are.
const LOAD_FIRST: usize = 4;

#[cfg(test)]
mod tests {
    use crate::engine::hooked::{At, Hooked};
    use crate::mvcc::{FlushPolicy, ReadError, Store};
    use crate::types::{KeyRange, RangeEnd};
    use std::sync::Arc;
    use std::sync::atomic::Ordering;

    fn filled(keys: usize, value: usize) -> (Arc<Hooked>, Arc<Store>) {
        let base = Arc::<Hooked>::default();
        let policy = FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false };
        let store = Arc::new(Store::open(Arc::new(base.clone()), policy).unwrap());
        for n in 0..keys {
            let mut write = store.write();
            write.put(format!("{n:06}").as_bytes(), &vec![7; value], 0).unwrap();
            write.finish();
        }
        save(&store);
        (base, store)
    }

    fn save(store: &Store) {
        store.freeze();
        store.checkpoint(true).unwrap();
    }

    fn all() -> KeyRange {
        KeyRange { start: "0".into(), end: RangeEnd::Unbounded }
    }

    /// A page reads about what it may hold from the disk, however many keys it may have; pages together are all keys in order.
    #[test]
    fn a_page_reads_what_it_holds() {
        let (base, store) = filled(1000, 10_000);
        let (at, mut range, mut keys) = (store.revision(), all(), 0);
        loop {
            base.asked.store(0, Ordering::SeqCst);
            let page = store.page(&range, at, 1000, 50_000, false).unwrap();
            assert!(
                base.asked.load(Ordering::SeqCst) <= 32,
                "{} values for a page of {}",
                base.asked.load(Ordering::SeqCst),
                page.kvs.len()
            );
            assert!((4..=6).contains(&page.kvs.len()) || page.next.is_none());
            keys += page.kvs.len();
            match page.next {
                Some(next) => range.start = next,
                None => break,
            }
        }
        assert_eq!(keys, 1000);
        let (base, store) = filled(1000, 10);
        assert_eq!(store.page(&all(), store.revision(), 1000, 1 << 20, false).unwrap().kvs.len(), 1000);
        assert_eq!(base.asked.load(Ordering::SeqCst), 1000);
    }

    /// The length of a version that a deletion ended is not stored.
    #[test]
    fn pages_of_unknown_lengths_have_the_same_bounds() {
        let (_, store) = filled(100, 10_000);
        let at = store.revision();
        let page = || store.page(&all(), at, 100, 95_000, false).map(|page| (page.kvs, page.next)).unwrap();
        let expected = page();
        let mut write = store.write();
        write.delete_range(&KeyRange { start: "000002".into(), ..all() }).unwrap();
        write.finish();
        save(&store);
        assert_eq!(expected.1, Some("000009".into()));
        assert!(page() == expected);
    }

    /// A page whose rows a sweep takes from under it is told that its revision is compacted, not that the data are damaged.
    #[test]
    fn a_page_overtaken_by_a_sweep() {
        let (base, store) = filled(20, 100);
        let at = store.revision();
        let sweeping = store.clone();
        base.before(At::Values, 1, move || {
            for n in 0..20 {
                let mut write = sweeping.write();
                write.put(format!("{n:06}").as_bytes(), b"new", 0).unwrap();
                write.finish();
            }
            sweeping.compact(sweeping.revision()).unwrap();
            save(&sweeping);
            let mut sweep = sweeping.next_sweep().unwrap();
            while !sweeping.sweep(&mut sweep, 100).unwrap() {}
        });
        assert_eq!(store.page(&all(), at, 20, 1 << 20, false).unwrap_err(), ReadError::Compacted);
    }
}
