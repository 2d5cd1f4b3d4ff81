//! Load: a history that another store has kept becomes durable rows, where there are none yet.
//!
//! In: its rows in order of revision. After the compaction they are whole; before it a key may begin with any version, or with its
//! deletion. Out: the rows that this store would have had of the same history, bytes and all, so that reads, watches, sweeps and HashKV
//! go on from them. Memory does not grow with the history. Nothing else may use the rows meanwhile.

use super::seen_keys::SeenKeys;
use super::{HistoryRow, row_usage};
use crate::engine::schema::latest::Latest;
use crate::engine::schema::{hist, kv_bytes, log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine, EngineError};
use crate::types::{LeaseId, Revision};
use bytes::Bytes;
use quorate_proto::mvccpb::KeyValue;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Deref;

/// Row bytes written at once.
const BATCH: usize = 4 << 20;
/// How many keys' newest versions stay in memory once they are written.
const RECENT: usize = 50_000;

/// The version before a deletion that is the first that is known of its key. No row has this revision; a sweep finds the deletion by it.
pub(super) const UNKNOWN: Revision = Revision::new(0, 0);

/// Rows being loaded.
pub struct HistoryImport<B> {
    base: B,
    /// The rows of `log`. They arrive sorted, so they bypass RocksDB's memtable.
    log: Batch,
    /// The rows of the other families.
    batch: Batch,
    /// The newest versions of the keys in the batch.
    newest: BTreeMap<Bytes, Latest>,
    /// Those of batches before it, the last ones.
    recent: HashMap<Bytes, Latest>,
    /// Only what came before is looked up among the rows.
    seen: SeenKeys,
    usage: i64,
    live_keys: i64,
    max_swept: i64,
}

impl<B: Deref<Target: Engine>> HistoryImport<B> {
    /// Begins with rows that hold no history.
    pub fn new(base: B) -> Self {
        let (newest, recent) = (BTreeMap::new(), HashMap::new());
        let (log, batch) = (Batch::default(), Batch::default());
        Self { base, log, batch, newest, recent, seen: SeenKeys::new(), usage: 0, live_keys: 0, max_swept: i64::MAX }
    }

    /// Returns the highest revision at which a compaction would remove none of the rows so far.
    pub fn max_swept(&self) -> i64 {
        self.max_swept
    }

    /// Takes the next row; `found` is what its bytes say.
    ///
    /// # Errors
    /// When the rows cannot be read or written.
    pub fn row(&mut self, row: HistoryRow, found: &KeyValue) -> Result<(), EngineError> {
        let HistoryRow { revision, tombstone, kv } = row;
        let latest = self.before(&found.key)?;
        // A salvaged history may lack versions.
        let is_next = |latest: &Latest| (latest.create, latest.version) == (found.create_revision, found.version.wrapping_sub(1));
        let prev_bytes =
            latest.filter(|latest| !latest.tombstone && !tombstone && is_next(latest)).and_then(|latest| latest.kv_bytes);
        let before = latest.map(|latest| (latest.rev, latest.tombstone)).or(tombstone.then_some((UNKNOWN, false)));
        if let Some((rev, was_tombstone)) = before {
            self.batch.put(ColumnFamilyId::Hist, hist::key(&found.key, rev), hist::value(was_tombstone, revision, prev_bytes));
            // A compaction at this revision removes the previous version, but keeps a deletion.
            self.max_swept = self.max_swept.min(if rev == UNKNOWN { revision.main } else { revision.main - 1 });
        }
        let numbers = if tombstone { (0, 0, 0) } else { (found.create_revision, found.version, found.lease) };
        let (create, version, lease) = numbers;
        self.live_keys += i64::from(!tombstone) - i64::from(latest.is_some_and(|latest| !latest.tombstone));
        let former_lease = latest.map_or(0, |latest| latest.lease);
        if former_lease != lease && former_lease != 0 {
            self.batch.delete(ColumnFamilyId::Sys, sys::lease_key(former_lease, &found.key));
        }
        if former_lease != lease && lease != 0 {
            self.batch.put(ColumnFamilyId::Sys, sys::lease_key(lease, &found.key), Bytes::new());
        }
        self.newest.insert(found.key.clone(), Latest { rev: revision, tombstone, create, version, lease, kv_bytes: kv_bytes(&kv) });
        self.usage += row_usage(tombstone, kv.len());
        self.log.put(ColumnFamilyId::Log, log::key(revision, tombstone), kv);
        if self.log.size() + self.batch.size() >= BATCH { self.write() } else { Ok(()) }
    }

    /// The newest version of a key so far, which counts as seen from now on.
    fn before(&mut self, key: &Bytes) -> Result<Option<Latest>, EngineError> {
        let seen = self.seen.add(key);
        if let Some(latest) = self.newest.get(key).or_else(|| self.recent.get(key)) {
            return Ok(Some(*latest));
        }
        let row = if seen { self.base.get(ColumnFamilyId::Latest, key)? } else { None };
        row.map(|row| Latest::decode(&row).ok_or_else(|| super::corrupt("latest", key))).transpose()
    }

    fn write(&mut self) -> Result<(), EngineError> {
        self.base.load(std::mem::take(&mut self.log))?;
        let mut batch = std::mem::take(&mut self.batch);
        if self.recent.len() + self.newest.len() > RECENT {
            self.recent.clear();
        }
        for (key, latest) in std::mem::take(&mut self.newest) {
            // The key alone: it shares its memory with the value.
            self.recent.insert(Bytes::copy_from_slice(&key), latest);
            batch.put(ColumnFamilyId::Latest, key, latest.encode());
        }
        if batch.is_empty() { Ok(()) } else { self.base.write(batch) }
    }

    /// Writes the rows so far to the disk, which leaves little work for [`Self::end`].
    ///
    /// # Errors
    /// Fails if the rows cannot be written.
    pub fn flush(&mut self) -> Result<(), EngineError> {
        self.write()?;
        self.base.flush()
    }

    /// Detaches the keys of every lease that is not among `leases`.
    fn detach_missing(&self, leases: &BTreeSet<LeaseId>) -> Result<(), EngineError> {
        let ((lower, upper), mut batch) = (sys::tag_range(sys::LEASE_KEY), Batch::default());
        let mut cursor = self.base.cursor(ColumnFamilyId::Sys, &lower, Some(&upper))?;
        while let Some((row, _)) = cursor.row() {
            let lease = row[1..].first_chunk().map(|id| i64::from_be_bytes(*id)).ok_or_else(|| super::corrupt("sys", row))?;
            if leases.contains(&lease) {
                cursor.seek(&sys::lease_key_range(lease).1)?;
                continue;
            }
            batch.delete(ColumnFamilyId::Sys, Bytes::copy_from_slice(row));
            if batch.size() >= BATCH {
                self.base.write(std::mem::take(&mut batch))?;
            }
            cursor.advance()?;
        }
        self.base.write(batch)
    }

    /// Ends the history: `compacted` is the revision below which it may not be read, `swept` the one up to which what was superseded has
    /// gone; below 1 when there is none. Keys are attached to those of their leases that are among `leases`.
    ///
    /// # Errors
    /// When the rows cannot be read or written.
    pub fn end(mut self, compacted: i64, swept: i64, leases: &BTreeSet<LeaseId>) -> Result<(), EngineError> {
        self.write()?;
        self.detach_missing(leases)?;
        let marks = [(sys::COMPACT, compacted), (sys::SWEPT, swept)].into_iter().filter(|(_, revision)| *revision > 0);
        for (tag, number) in marks.chain([(sys::USAGE, self.usage), (sys::LIVE, self.live_keys)]) {
            self.batch.put(ColumnFamilyId::Sys, sys::single(tag), Bytes::copy_from_slice(&number.to_be_bytes()));
        }
        self.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{MemEngine, RocksEngine, RocksOptions};
    use crate::mvcc::{FlushPolicy, Store};
    use crate::types::{KeyRange, RangeEnd};
    use prost::Message;
    use quorate_proto::state::Applied;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use std::sync::Arc;

    fn open(base: &Arc<MemEngine>) -> Store {
        Store::open(base.clone(), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap()
    }

    fn change(store: &Store, random: &mut StdRng) {
        let key = format!("k{}", random.random_range(0..6));
        let mut write = store.write();
        if random.random_bool(0.4) {
            write.delete_range(&KeyRange { start: key.into(), end: RangeEnd::Single }).unwrap();
        } else {
            write.put(key.as_bytes(), &[random.random()], 0).unwrap();
        }
        write.finish();
    }

    /// Compacts, makes everything durable and sweeps.
    fn sweep(store: &Store, at: i64) {
        store.compact(at).unwrap();
        store.freeze();
        store.checkpoint(true).unwrap();
        let mut sweep = store.next_sweep().unwrap();
        while !store.sweep(&mut sweep, 100).unwrap() {}
        store.freeze();
        store.checkpoint(true).unwrap();
    }

    fn log_keys(base: &MemEngine) -> Vec<Vec<u8>> {
        let mut rows = Vec::new();
        let mut cursor = base.cursor(ColumnFamilyId::Log, &[], None).unwrap();
        while let Some((key, _)) = cursor.row() {
            rows.push(key.to_vec());
            cursor.advance().unwrap();
        }
        rows
    }

    /// Every row of every family.
    fn rows(base: &dyn Engine) -> Vec<(ColumnFamilyId, Vec<u8>, Vec<u8>)> {
        let mut rows = Vec::new();
        for family in [ColumnFamilyId::Log, ColumnFamilyId::Latest, ColumnFamilyId::Hist, ColumnFamilyId::Sys] {
            let mut cursor = base.cursor(family, &[], None).unwrap();
            while let Some((key, row)) = cursor.row() {
                rows.push((family, key.to_vec(), row.to_vec()));
                cursor.advance().unwrap();
            }
        }
        rows
    }

    /// The `n`th row of a history like that of an API server: objects that are made once, changed now and then, and deleted and made again,
    /// beside a few that change all the time.
    fn made(n: u64, versions: &mut HashMap<u64, (i64, i64)>, random: &mut StdRng) -> (HistoryRow, KeyValue) {
        let id = match random.random_range(0..10) {
            0..4 => n + 1_000_000,
            4..7 => random.random_range(0..2000),
            _ => 1_000_000 + random.random_range(0..=n),
        };
        let main = n as i64 + 2;
        let (create, version) = versions.get(&id).copied().unwrap_or((main, 0));
        let tombstone = version > 0 && random.random_bool(0.2);
        let mut pair = KeyValue { key: format!("/registry/pods/default/pod-{id:09}").into(), ..Default::default() };
        if tombstone {
            versions.remove(&id);
        } else {
            versions.insert(id, (create, version + 1));
            (pair.create_revision, pair.mod_revision, pair.version) = (create, main, version + 1);
            pair.value = vec![b'x'; 200].into();
        }
        let kv = Bytes::from(pair.encode_to_vec());
        let found = KeyValue::decode(kv.clone()).unwrap();
        (HistoryRow { revision: Revision::new(main, 0), tombstone, kv }, found)
    }

    fn history(count: u64) -> Vec<(HistoryRow, KeyValue)> {
        let (mut versions, mut random) = (HashMap::new(), StdRng::seed_from_u64(1));
        (0..count).map(|n| made(n, &mut versions, &mut random)).collect()
    }

    /// `look_always` looks every key up among the rows that is not in the batch.
    fn import(base: &dyn Engine, history: &[(HistoryRow, KeyValue)], look_always: bool) {
        let mut loader = HistoryImport::new(base);
        if look_always {
            loader.seen = SeenKeys::all();
        }
        for (HistoryRow { revision, tombstone, kv }, found) in history {
            if look_always {
                loader.recent.clear();
            }
            loader.row(HistoryRow { revision: *revision, tombstone: *tombstone, kv: kv.clone() }, found).unwrap();
        }
        loader.end(-1, -1, &BTreeSet::new()).unwrap();
    }

    /// Whether or not keys are looked up that cannot be there, the rows are the same, in several batches.
    #[test]
    fn what_was_not_seen_needs_no_look() {
        let (one, other, history) = (MemEngine::default(), MemEngine::default(), history(60_000));
        import(&one, &history, false);
        import(&other, &history, true);
        assert!(rows(&one) == rows(&other));
    }

    /// The CPU time of this thread for a million rows:
    /// `cargo test --workspace --lib -- --ignored --nocapture a_million_rows`
    #[test]
    #[ignore = "measures"]
    fn a_million_rows() {
        let spent = || {
            let told = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
            told.split(' ').next().unwrap().parse::<f64>().unwrap() / 1e9
        };
        let history = history(1_000_000);
        for look_always in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let base = RocksEngine::open(&dir.path().join("db"), RocksOptions::default()).unwrap();
            let before = spent();
            import(&base, &history, look_always);
            println!("every key looked up: {look_always}, {:.1} us a row", spent() - before);
        }
    }

    /// A history that was compacted elsewhere goes on here as it does there: the same reads, hashes, and, after the next compaction, the
    /// very same rows, those of deletions that stood at the first one's mark among them.
    #[test]
    fn a_loaded_history_goes_on_as_its_original() {
        for seed in 0..200 {
            let mut random = StdRng::seed_from_u64(seed);
            let there = Arc::<MemEngine>::default();
            let original = open(&there);
            (0..30).for_each(|_| change(&original, &mut random));
            let mark = random.random_range(2..=original.revision().max(2)).min(original.revision());
            sweep(&original, mark);

            let here = Arc::<MemEngine>::default();
            let mut loader = HistoryImport::new(here.as_ref());
            original
                .each_kept(|revision, tombstone, kv| {
                    let found = KeyValue::decode(kv.clone()).unwrap();
                    loader.row(HistoryRow { revision, tombstone, kv: kv.clone() }, &found).unwrap();
                    Ok(())
                })
                .unwrap();
            loader.end(mark, mark, &BTreeSet::new()).unwrap();
            let mut batch = Batch::default();
            let applied = Applied { revision: original.revision(), ..Applied::default() };
            batch.put(ColumnFamilyId::Sys, sys::single(sys::APPLIED), applied.encode_to_vec());
            here.write(batch).unwrap();
            let loaded = open(&here);
            assert_eq!(log_keys(&here), log_keys(&there), "seed {seed}");
            assert_eq!((loaded.live_keys(), loaded.quota_usage()), (original.live_keys(), original.quota_usage()), "seed {seed}");

            let again = random.random::<u64>();
            for store in [&original, &loaded] {
                let mut random = StdRng::seed_from_u64(again);
                (0..20).for_each(|_| change(store, &mut random));
            }
            for revision in mark + 1..=original.revision() {
                let hash = |store: &Store| store.hash_kv(revision).unwrap().hash;
                assert_eq!(hash(&loaded), hash(&original), "seed {seed}, revision {revision}");
            }
            if original.revision() > mark {
                let next = random.random_range(mark + 1..=original.revision());
                sweep(&original, next);
                sweep(&loaded, next);
                assert_eq!(log_keys(&here), log_keys(&there), "seed {seed}, compacted at {next} after {mark}");
            }
        }
    }
}
