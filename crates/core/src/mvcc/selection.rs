//! Which versions of an interval a range answers with, and in which order: filters, sorting and the limit.
//!
//! They are chosen by their numbers, and values are read for those that are chosen. What is held meanwhile grows with the answer, not with the
//! interval: a few bytes a pair in the order of the keys, about fifty in any other, and the values only where they decide the order.

use super::copies::Copies;
use super::scan::Scan;
use super::versions::Versions;
use super::{Caches, ReadError, StoreVersion, VersionRef, encode};
use crate::types::{KeyRange, Revision};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quorate_proto::entry::{Range, SortOrder, SortTarget};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Larger selections take turns, so that their memory does not add up.
const MAX_CONCURRENT_BYTES: usize = 1 << 20;
/// A page of up to this many pairs takes the copies of small values from `latest`, before their memory is charged.
const MAX_COPIED_PAIRS: usize = 1000;
/// The memory of a selected version beside its key and value, including the space to sort it.
const VERSION_BYTES: usize = 64;

/// Bounds the memory of the selections of one store.
pub(crate) struct SelectionLimit {
    turn: Mutex<()>,
    pub max_bytes: AtomicUsize,
}

impl Default for SelectionLimit {
    fn default() -> Self {
        Self { turn: Mutex::default(), max_bytes: AtomicUsize::new(usize::MAX) }
    }
}

impl SelectionLimit {
    pub fn check(&self, bytes: usize) -> Result<(), ReadError> {
        if bytes > self.max_bytes.load(Ordering::Relaxed) { Err(ReadError::SelectionTooLarge) } else { Ok(()) }
    }

    /// Lets a selection grow to `bytes`. A reader's large selection first waits for its `turn`.
    fn admit<'a>(&'a self, bytes: usize, caches: Caches, turn: &mut Option<MutexGuard<'a, ()>>) -> Result<(), ReadError> {
        self.check(bytes)?;
        if bytes > MAX_CONCURRENT_BYTES && caches != Caches::Apply {
            turn.get_or_insert_with(|| self.turn.lock());
        }
        Ok(())
    }
}

/// Returns the memory of a pair that a selection for `q` has built.
fn built_bytes(q: &Range, kv: Option<&Bytes>) -> usize {
    kv.filter(|_| q.keys_only).map_or(0, |kv| VERSION_BYTES + kv.len())
}

/// What a range answers with, before values are read.
pub(super) struct Selection {
    pub versions: Versions,
    /// Keys in the whole interval.
    pub count: i64,
    /// The limit cut something off.
    pub more: bool,
    /// The memory of the pairs without values in `versions`.
    pub bytes: usize,
    /// The length of all selected pairs, if it is known before they are read.
    pub pair_bytes: Option<usize>,
}

fn limit(q: &Range) -> usize {
    if q.limit > 0 { q.limit as usize } else { usize::MAX }
}

fn is_filtered(q: &Range) -> bool {
    [q.min_mod_revision, q.max_mod_revision, q.min_create_revision, q.max_create_revision] != [0; 4]
}

fn is_in_key_order(q: &Range) -> bool {
    q.sort_target() == SortTarget::Key && q.sort_order() != SortOrder::Descend
}

/// True when the answer is every key of the interval, in order.
pub(super) fn selects_all(q: &Range) -> bool {
    q.limit <= 0 && is_in_key_order(q) && !is_filtered(q)
}

/// The first `limit` versions by a rank; those of one rank stay in the order in which they came, as in etcd.
struct Ranking<'a, R> {
    /// With the pair where it is in memory; most are not.
    best: Vec<(R, Revision, Option<Box<Bytes>>)>,
    /// The memory of `best`.
    bytes: usize,
    query: &'a Range,
    limit: usize,
    descends: bool,
    more: bool,
}

/// The value by which a version is sorted.
trait Rank: Ord {
    fn heap_bytes(&self) -> usize {
        0
    }
}

impl Rank for i64 {}
impl Rank for u64 {}
impl Rank for Bytes {
    fn heap_bytes(&self) -> usize {
        self.len()
    }
}

impl<R: Rank> Ranking<'_, R> {
    fn entry_bytes(&self, rank: &R, kv: Option<&Bytes>) -> usize {
        VERSION_BYTES + rank.heap_bytes() + built_bytes(self.query, kv)
    }

    fn push(&mut self, rank: R, found: VersionRef) {
        self.bytes += self.entry_bytes(&rank, found.kv.as_ref());
        self.best.push((rank, found.rev, found.kv.map(Box::new)));
        if self.best.len() / 2 >= self.limit {
            self.cut();
        }
    }

    fn cut(&mut self) {
        let descends = self.descends;
        self.best.sort_by(|(a, ..), (b, ..)| if descends { b.cmp(a) } else { a.cmp(b) });
        self.more |= self.best.len() > self.limit;
        self.best.truncate(self.limit);
        self.bytes = self.best.iter().map(|(rank, _, kv)| self.entry_bytes(rank, kv.as_deref())).sum();
    }
}

impl StoreVersion {
    /// Chooses among the keys of `range` that are alive as of `at`.
    pub(super) fn select(&self, q: &Range, range: &KeyRange, at: i64, caches: Caches) -> Result<Selection, ReadError> {
        match q.sort_target() {
            _ if is_in_key_order(q) => self.select_first(q, range, at, caches),
            SortTarget::Key => {
                let mut keys = 0u64..;
                self.select_ranked(q, range, at, caches, |_| Ok(keys.next().unwrap_or(u64::MAX)))
            }
            SortTarget::Mod => self.select_ranked(q, range, at, caches, |found| Ok(found.rev.main)),
            SortTarget::Create => self.select_ranked(q, range, at, caches, |found| Ok(self.create_and_version(found)?.0)),
            SortTarget::Version => self.select_ranked(q, range, at, caches, |found| Ok(self.create_and_version(found)?.1)),
            SortTarget::Value => self.select_ranked(q, range, at, caches, |found| {
                // A slice would keep the key in memory as well.
                Ok(Bytes::copy_from_slice(&self.load_decoded(found)?.value))
            }),
        }
    }

    fn select_first(&self, q: &Range, range: &KeyRange, at: i64, caches: Caches) -> Result<Selection, ReadError> {
        let (mut versions, mut more, mut bytes, mut turn) = (Versions::default(), false, 0, None);
        let (mut copies, mut pair_bytes) = (Copies::default(), Some(0));
        let count = self.walk_filtered(q, range, at, caches, limit(q).saturating_add(1), |key, found, copy| {
            more = versions.len() == limit(q);
            if !more {
                let found = self.as_shown(q, key, found)?;
                bytes += built_bytes(q, found.kv.as_ref());
                pair_bytes = pair_bytes.zip(found.pair_bytes()).map(|(sum, length)| sum + length);
                match copy.filter(|_| found.kv.is_none() && limit(q) <= MAX_COPIED_PAIRS) {
                    Some(copy) => versions.push_copy(found.rev, copies.add(copy)),
                    None => versions.push(found.rev, found.kv),
                }
            }
            self.selections.admit(bytes + versions.bytes(), caches, &mut turn)
        })?;
        Ok(Selection { versions, count, more, bytes, pair_bytes })
    }

    fn select_ranked<R: Rank>(
        &self,
        q: &Range,
        range: &KeyRange,
        at: i64,
        caches: Caches,
        mut rank: impl FnMut(&VersionRef) -> Result<R, ReadError>,
    ) -> Result<Selection, ReadError> {
        // Given a target but neither an order nor a filter, etcd sorts the first keys alone: one more than the limit.
        let most = if q.sort_order() == SortOrder::None && !is_filtered(q) { limit(q).saturating_add(1) } else { usize::MAX };
        let descends = q.sort_order() == SortOrder::Descend;
        let mut ranking = Ranking { best: Vec::new(), bytes: 0, query: q, limit: limit(q), descends, more: false };
        let mut turn = None;
        let count = self.walk_filtered(q, range, at, caches, most, |key, found, _| {
            ranking.push(rank(&found)?, self.as_shown(q, key, found)?);
            self.selections.admit(ranking.bytes, caches, &mut turn)
        })?;
        ranking.cut();
        let bytes = ranking.best.iter().map(|(.., kv)| built_bytes(q, kv.as_deref())).sum();
        let mut versions = Versions::default();
        ranking.best.into_iter().for_each(|(_, rev, kv)| versions.push(rev, kv.map(|kv| *kv)));
        Ok(Selection { versions, count, more: ranking.more, bytes, pair_bytes: None })
    }

    /// Gives the first `most` versions that pass the filters to `take`, in the order of their keys, and counts all keys.
    fn walk_filtered(
        &self,
        q: &Range,
        range: &KeyRange,
        at: i64,
        caches: Caches,
        mut most: usize,
        mut take: impl FnMut(&[u8], VersionRef, Option<&[u8]>) -> Result<(), ReadError>,
    ) -> Result<i64, ReadError> {
        let (mut past, mut keys, mut taken) = (None, 0, Ok(()));
        Scan::new(self, range, at).with(caches).each_with_copy(|key, found, copy| {
            if most == 0 {
                past = Some(Bytes::copy_from_slice(key));
                return false;
            }
            keys += 1;
            taken = self.passes(q, &found).and_then(|passes| {
                most -= usize::from(passes);
                if passes { take(key, found, copy) } else { Ok(()) }
            });
            taken.is_ok()
        })?;
        taken?;
        past.map_or(Ok(keys), |past| self.count_after_page(range, at, keys, past, caches))
    }

    /// Whether the filters let a version through.
    pub(super) fn passes(&self, q: &Range, found: &VersionRef) -> Result<bool, ReadError> {
        let within = |v: i64, min: i64, max: i64| (min == 0 || v >= min) && (max == 0 || v <= max);
        let (min, max) = (q.min_create_revision, q.max_create_revision);
        Ok(within(found.rev.main, q.min_mod_revision, q.max_mod_revision)
            && ((min, max) == (0, 0) || within(self.create_and_version(found)?.0, min, max)))
    }

    /// The version as the answer has it: where only keys are asked for, with a pair that has no value.
    pub(super) fn as_shown(&self, q: &Range, key: &[u8], found: VersionRef) -> Result<VersionRef, ReadError> {
        if !q.keys_only {
            return Ok(found);
        }
        let (create, version) = self.create_and_version(&found)?;
        // etcd answers keys only out of its index, which has no lease; to sort by value it must read the rows, lease and all.
        let lease = if q.sort_target() == SortTarget::Value { self.numbers(&found)?.2 } else { 0 };
        Ok(VersionRef { kv: Some(encode::key_value(key, create, found.rev.main, version, &[], lease).0), ..found })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::hooked::Hooked;
    use crate::mvcc::{FlushPolicy, Store};
    use proptest::prelude::*;
    use quorate_proto::mvccpb::KeyValue;
    use std::sync::Arc;

    fn open() -> (Arc<Hooked>, Store) {
        let base = Arc::<Hooked>::default();
        let store = Store::open(Arc::new(base.clone()), FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false }).unwrap();
        (base, store)
    }

    fn save(store: &Store) {
        store.freeze();
        store.checkpoint(true).unwrap();
    }

    fn all() -> Range {
        Range { key: "\0".into(), range_end: "\0".into(), ..Default::default() }
    }

    /// etcd's steps, on all pairs of the interval: the answer, and whether there is more.
    fn by_steps(q: &Range, mut pairs: Vec<KeyValue>) -> (Vec<KeyValue>, bool) {
        if q.sort_order() == SortOrder::None && !is_filtered(q) {
            pairs.truncate(limit(q).saturating_add(1));
        }
        pairs.retain(|kv| kv.mod_revision >= q.min_mod_revision && kv.create_revision >= q.min_create_revision);
        pairs.retain(|kv| q.max_mod_revision == 0 || kv.mod_revision <= q.max_mod_revision);
        pairs.retain(|kv| q.max_create_revision == 0 || kv.create_revision <= q.max_create_revision);
        pairs.sort_by(|a, b| {
            let (a, b) = if q.sort_order() == SortOrder::Descend { (b, a) } else { (a, b) };
            match q.sort_target() {
                SortTarget::Key => a.key.cmp(&b.key),
                SortTarget::Version => a.version.cmp(&b.version),
                SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                SortTarget::Value => a.value.cmp(&b.value),
            }
        });
        let more = pairs.len() > limit(q);
        pairs.truncate(limit(q));
        for kv in pairs.iter_mut().filter(|_| q.keys_only) {
            kv.value.clear();
            kv.lease *= i64::from(q.sort_target() == SortTarget::Value);
        }
        (pairs, more)
    }

    fn queries() -> impl Strategy<Value = Range> {
        let filters = prop::array::uniform4(prop_oneof![3 => Just(0), 1 => 1i64..30]);
        (0..3, 0..5, 0i64..6, any::<bool>(), filters).prop_map(|(sort_order, sort_target, limit, keys_only, filters)| Range {
            sort_order,
            sort_target,
            limit,
            keys_only,
            min_mod_revision: filters[0],
            max_mod_revision: filters[1],
            min_create_revision: filters[2],
            max_create_revision: filters[3],
            ..all()
        })
    }

    proptest! {
        /// Over durable, recent and superseded versions, with ties, in memory or read while it is sent, of an interval or of one key.
        #[test]
        fn options_mean_what_etcds_steps_do(
            writes in prop::collection::vec(prop::collection::btree_map(1u8..25, 0u8..4, 1..4), 1..30),
            (saved, back) in (0usize..30, 0i64..10),
            queries in prop::collection::vec(queries(), 20),
        ) {
            let (_, store) = open();
            for (n, puts) in writes.iter().enumerate() {
                let mut write = store.write();
                puts.iter().for_each(|(key, value)| _ = write.put(&[*key], &[*value], i64::from(key % 3)).unwrap());
                write.finish();
                if n == saved {
                    save(&store);
                }
            }
            let revision = (store.revision() - back).max(2);
            let decoded = |kvs: &[quorate_proto::RawKv]| kvs.iter().map(|kv| kv.decode().unwrap()).collect::<Vec<_>>();
            let pairs = decoded(&store.page(&KeyRange::all(), revision, usize::MAX, usize::MAX, false).unwrap().kvs);
            for q in queries {
                let q = Range { revision, ..q };
                let whole = store.range(&q).unwrap();
                prop_assert_eq!((decoded(&whole.kvs), whole.more), by_steps(&q, pairs.clone()), "{:?}", q);
                prop_assert_eq!(whole.count, pairs.len() as i64);
                prop_assert_eq!(&store.range_sparing(&q, &mut |_| true).unwrap(), &whole);
                let mut sent = store.range_sparing(&q, &mut |_| false).unwrap();
                // A lone pair is never left in the store; of a longer list none is kept.
                let is_as_promised = if q.limit == 1 { sent.stored.is_none() } else { sent.kvs.is_empty() };
                prop_assert!(is_as_promised, "{:?}", q);
                if let Some(mut stored) = sent.stored.take() {
                    sent.kvs = std::iter::repeat_with(|| stored.read(20).unwrap()).take_while(|kvs| !kvs.is_empty()).flatten().collect();
                }
                prop_assert_eq!(sent, whole);
                let one = store.range(&Range { key: pairs[0].key.clone(), range_end: Bytes::new(), ..q.clone() }).unwrap();
                prop_assert_eq!((decoded(&one.kvs), one.more), by_steps(&q, pairs[..1].to_vec()), "{:?}", q);
            }
        }
    }

    /// To find the newest key or the oldest, as locks and elections do, no value of another is read.
    #[test]
    fn only_chosen_values_are_read() {
        let (base, store) = open();
        for key in 0..1000 {
            let mut write = store.write();
            write.put(format!("{key:04}").as_bytes(), b"value", 0).unwrap();
            write.finish();
        }
        save(&store);
        let sorted =
            |target: SortTarget| Range { sort_target: target.into(), sort_order: SortOrder::Descend.into(), limit: 1, ..all() };
        let late = Range { min_create_revision: 1001, ..all() };
        for q in [sorted(SortTarget::Key), sorted(SortTarget::Mod), sorted(SortTarget::Create), late] {
            for (keys_only, values) in [(false, 1), (true, 0)] {
                base.asked.store(0, Ordering::SeqCst);
                let found = store.range(&Range { keys_only, ..q.clone() }).unwrap();
                assert_eq!((found.kvs.len(), found.kvs[0].decode().unwrap().key), (1, "0999".into()), "{q:?}");
                assert_eq!((base.asked.load(Ordering::SeqCst), found.count), (values, 1000), "{q:?}");
            }
        }
    }

    #[test]
    fn old_keys_need_a_value_only_before_their_last_update() {
        let (base, store) = open();
        for _ in 0..3 {
            let mut write = store.write();
            write.put(b"k", &[7; 1000], 0).unwrap();
            write.finish();
        }
        save(&store);
        for (revision, values) in [(2, 1), (3, 0), (4, 0)] {
            base.asked.store(0, Ordering::SeqCst);
            let kv = store.range(&Range { keys_only: true, revision, ..all() }).unwrap().kvs[0].decode().unwrap();
            assert_eq!((kv.create_revision, kv.version, base.asked.load(Ordering::SeqCst)), (2, revision - 1, values));
        }
    }

    #[test]
    fn old_key_keeps_its_version_before_a_gap_in_an_imported_history() {
        use crate::engine::MemEngine;
        use crate::mvcc::{HistoryImport, HistoryRow};
        let base = Arc::new(MemEngine::new());
        let mut import = HistoryImport::new(base.clone());
        for (main, version) in [(2, 1), (4, 3)] {
            let kv = encode::key_value(b"k", 2, main, version, b"v", 0).0;
            let found = quorate_proto::RawKv(kv.clone()).decode().unwrap();
            import.row(HistoryRow { revision: Revision::new(main, 0), tombstone: false, kv }, &found).unwrap();
        }
        import.flush().unwrap();
        let store = Store::open(base, FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        store.replayed(4);
        let old = store.range(&Range { keys_only: true, revision: 2, ..all() }).unwrap().kvs[0].decode().unwrap();
        assert_eq!((old.mod_revision, old.version), (2, 1));
    }

    #[test]
    fn write_selects_while_a_reader_has_the_turn() {
        let (_, store) = open();
        let mut write = store.write();
        for key in [b"a", b"b"] {
            write.put(key, &vec![0; MAX_CONCURRENT_BYTES], 0).unwrap();
        }
        let by_value = Range { key: "a".into(), range_end: "c".into(), sort_target: SortTarget::Value.into(), ..Range::default() };
        let selections = store.with_rows(|rows| rows.selections.clone());
        let _turn = selections.turn.lock();
        assert_eq!(write.range(&by_value, &mut |_| true).unwrap().kvs.len(), 2);
        write.finish();
    }

    /// However many come, twice the limit are held.
    #[test]
    fn a_ranking_holds_few() {
        let query = &Range::default();
        let mut ranking = Ranking { best: Vec::new(), bytes: 0, query, limit: 3, descends: true, more: false };
        for main in 0..1000 {
            ranking.push(main, VersionRef { rev: Revision::new(main, 0), ..Default::default() });
            assert!(ranking.best.len() < 6);
        }
    }
}
