//! A cache of the newest durable version of recently read keys. It serves single-key reads of
//! clients; the state machine bypasses it (see [`super::Caches`]).
//!
//! An entry is valid until a checkpoint writes a newer version of its key. Invariants:
//! - A reader searches the memtables first. A checkpoint invalidates its keys after its rows are
//!   readable and before its memtable is dropped, so the memtable hides an outdated entry.
//! - An entry is always loaded from the durable rows, never derived from another entry. It is
//!   discarded if an invalidation began during the load. A load that starts later reads the new rows.
//! - A sweep never removes the newest live version of a key, so compaction invalidates nothing.
//!
//! Each shard has a young and an old half. A full young half replaces the old one, and a hit in
//! the old half moves the entry to the young one. This bounds the memory.

use super::VersionRef;
use super::key_hash::{Hashed, hash};
use crate::env::mutation::{self, Mutation};
use crate::types::{LeaseId, Revision};
use bytes::Bytes;
use hashbrown::HashTable;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// Locks; a power of two.
const SHARDS: usize = 8;
/// The least and the most that it takes, in bytes, the cost of the maps included.
const BYTES: (usize, usize) = (1 << 20, 16 << 20);
/// The largest pair taken is this part of a half.
const LARGEST: usize = 8;
/// Rough bytes of memory a pair costs beside its key and KeyValue.
const PAIR_COST: usize = 160;

#[derive(Clone)]
struct CachedKv {
    rev: Revision,
    numbers: (i64, i64, LeaseId),
    kv: Bytes,
}

impl CachedKv {
    fn cost(&self, key: &[u8]) -> usize {
        key.len() + self.kv.len() + PAIR_COST
    }
}

type Half = HashTable<(Bytes, CachedKv)>;

fn find<'a>(half: &'a Half, wanted: Hashed<'_>) -> Option<&'a CachedKv> {
    half.find(wanted.hash, |(key, _)| key == wanted.key).map(|(_, pair)| pair)
}

fn take(half: &mut Half, wanted: Hashed<'_>) -> Option<(Bytes, CachedKv)> {
    half.find_entry(wanted.hash, |(key, _)| key == wanted.key).ok().map(|found| found.remove().0)
}

#[derive(Default)]
struct Shard {
    young: Half,
    old: Half,
    /// Bytes of the young half; what was replaced or removed counts until the half grows old.
    bytes: usize,
}

impl Shard {
    /// Of a key that is not there.
    fn put(&mut self, hashed: u64, key: Bytes, pair: CachedKv, half: usize) {
        self.bytes += pair.cost(&key);
        self.young.insert_unique(hashed, (key, pair), |(key, _)| hash(key));
        if self.bytes > half {
            self.old = std::mem::take(&mut self.young);
            self.bytes = 0;
        }
    }

    fn get(&mut self, wanted: Hashed<'_>, half: usize) -> Option<&CachedKv> {
        if let Some((key, pair)) = take(&mut self.old, wanted) {
            self.put(wanted.hash, key, pair, half);
        }
        find(&self.young, wanted).or_else(|| find(&self.old, wanted))
    }

    fn remove(&mut self, wanted: Hashed<'_>) {
        take(&mut self.young, wanted).or_else(|| take(&mut self.old, wanted));
    }
}

/// See the head of the file.
pub(super) struct KvCache {
    shards: [Mutex<Shard>; SHARDS],
    /// Bytes of a shard's half.
    half: usize,
    /// The number of invalidations that have begun.
    epoch: AtomicU64,
}

impl KvCache {
    /// One of about so many bytes.
    pub fn new(bytes: usize) -> Self {
        let half = bytes.clamp(BYTES.0, BYTES.1) / SHARDS / 2;
        Self { shards: Default::default(), half, epoch: AtomicU64::new(0) }
    }

    fn shard(&self, key: Hashed<'_>) -> &Mutex<Shard> {
        &self.shards[(key.hash >> 32) as usize % SHARDS]
    }

    /// Returns the cached version of `key` if it is not newer than `at`. Otherwise calls `load`,
    /// which must read the durable rows, and caches its result if that is the newest live version.
    pub fn get_or_load<E>(
        &self,
        key: Hashed<'_>,
        at: i64,
        load: impl FnOnce() -> Result<Option<VersionRef>, E>,
    ) -> Result<Option<VersionRef>, E> {
        if let Some(pair) = self.shard(key).lock().get(key, self.half).filter(|pair| pair.rev.main <= at) {
            let CachedKv { rev, numbers, kv } = pair.clone();
            return Ok(Some(VersionRef { rev, numbers: Some(numbers), kv: Some(kv), ..Default::default() }));
        }
        let epoch = self.epoch.load(Ordering::Acquire);
        let loaded = load()?;
        // Only the newest durable version has `numbers`.
        if let Some(VersionRef { rev, tombstone: false, numbers: Some(numbers), kv: Some(kv), .. }) = loaded.clone() {
            self.insert(key, CachedKv { rev, numbers, kv }, epoch);
        }
        Ok(loaded)
    }

    fn insert(&self, key: Hashed<'_>, pair: CachedKv, epoch: u64) {
        if pair.cost(key.key) > self.half / LARGEST {
            return;
        }
        let mut shard = self.shard(key).lock();
        // Checked under the lock: an invalidation that begins after the check removes this entry.
        if self.epoch.load(Ordering::Acquire) == epoch {
            shard.remove(key);
            shard.put(key.hash, Bytes::copy_from_slice(key.key), pair, self.half);
        }
    }

    /// Removes `keys`. A checkpoint calls this after it has written their new rows.
    pub fn invalidate<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        self.epoch.fetch_add(1, Ordering::AcqRel);
        if mutation::is(Mutation::StalePair) {
            return;
        }
        for key in keys.map(Hashed::of) {
            self.shard(key).lock().remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Engine, MemEngine};
    use crate::mvcc::{FlushPolicy, Store};
    use quorate_proto::entry::Range;
    use quorate_proto::mvccpb::KeyValue;
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    fn store() -> Store {
        Store::open(Arc::new(MemEngine::new()) as Arc<dyn Engine>, FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false })
            .unwrap()
    }

    fn put(store: &Store, key: &[u8], value: &[u8]) {
        let mut write = store.write();
        write.put(key, value, 0).unwrap();
        write.finish();
    }

    fn checkpoint(store: &Store) {
        store.freeze();
        while store.checkpoint(true).unwrap().is_some() {}
    }

    fn read(store: &Store, key: &[u8], revision: i64) -> Option<KeyValue> {
        let found = store.range(&Range { key: key.to_vec().into(), revision, ..Default::default() }).unwrap();
        found.kvs.first().map(|kv| kv.decode().unwrap())
    }

    /// A key that is read before and after each change of it, through checkpoints, is what was written last, at every revision.
    #[test]
    fn pairs_follow_their_keys() {
        let store = store();
        for round in 0..6u8 {
            put(&store, b"k", &[round]);
            for _ in 0..2 {
                assert_eq!(read(&store, b"k", 0).unwrap().value.as_ref(), [round]);
                checkpoint(&store);
                let found = read(&store, b"k", 0).unwrap();
                assert_eq!((found.value.as_ref(), found.version), ([round].as_slice(), i64::from(round) + 1));
            }
            let older: Vec<_> = (2..=store.revision()).map(|at| read(&store, b"k", at).unwrap().value[0]).collect();
            assert_eq!(older, (0..=round).collect::<Vec<_>>());
        }
        let mut write = store.write();
        write.delete_range(&crate::types::KeyRange::all()).unwrap();
        write.finish();
        assert_eq!(read(&store, b"k", 0), None);
        checkpoint(&store);
        assert_eq!(read(&store, b"k", 0), None);
    }

    fn version(main: i64, kv: Bytes) -> VersionRef {
        VersionRef { rev: Revision::new(main, 0), numbers: Some((2, main - 1, 0)), kv: Some(kv), ..Default::default() }
    }

    fn fill(cache: &KvCache, key: &[u8], found: VersionRef) {
        cache.get_or_load(Hashed::of(key), found.rev.main, || Ok::<_, ()>(Some(found))).unwrap();
    }

    fn cached_revision(cache: &KvCache, key: &[u8]) -> Option<i64> {
        cache.get_or_load(Hashed::of(key), i64::MAX, || Ok::<_, ()>(None)).unwrap().map(|found| found.rev.main)
    }

    #[test]
    fn reads_fill_the_cache_and_checkpoints_only_invalidate_it() {
        let store = store();
        let cached = || store.with_rows(|rows| cached_revision(&rows.pairs, b"k"));
        put(&store, b"k", b"1");
        put(&store, b"k", b"2");
        checkpoint(&store);
        read(&store, b"k", 2);
        assert_eq!(cached(), None, "a superseded version is not cached");
        read(&store, b"k", 0);
        assert_eq!(cached(), Some(3));
        put(&store, b"k", b"3");
        checkpoint(&store);
        assert_eq!(cached(), None);
    }

    /// Covers every lookup that the state machine uses for a single key.
    #[test]
    fn writes_and_transactions_ignore_a_stale_entry() {
        let store = store();
        put(&store, b"k", b"old");
        let stale = store.get_at(b"k", 2).unwrap().unwrap();
        put(&store, b"k", b"new");
        checkpoint(&store);
        store.with_rows(|rows| fill(&rows.pairs, b"k", stale));
        assert_eq!(read(&store, b"k", 0).unwrap().value, "old", "the stale entry is in the cache");

        let in_txn = store.range_at(&Range { key: "k".into(), ..Default::default() }, 3, &mut |_| true).unwrap();
        assert_eq!(in_txn.kvs[0].decode().unwrap().value, "new");
        assert_eq!(store.get_at(b"k", 3).unwrap().unwrap().rev.main, 3);
        let mut write = store.write();
        assert_eq!(write.current(b"k").unwrap().unwrap().rev.main, 3);
        assert_eq!(write.put(b"k", b"newer", 0).unwrap().unwrap().rev.main, 3);
    }

    /// Readers who are slow while checkpoints come never leave an old version behind.
    #[test]
    fn slow_readers_leave_nothing_old() {
        let store = Arc::new(store());
        let done = Arc::new(AtomicBool::new(false));
        put(&store, b"k", &0u32.to_be_bytes());
        let readers: Vec<_> = (0..3)
            .map(|_| {
                let (store, done) = (store.clone(), done.clone());
                std::thread::spawn(move || {
                    let mut last = 0;
                    while !done.load(Ordering::Acquire) {
                        let value = u32::from_be_bytes(read(&store, b"k", 0).unwrap().value.as_ref().try_into().unwrap());
                        assert!(value >= last, "{value} after {last}");
                        last = value;
                    }
                })
            })
            .collect();
        for n in 1..2_000u32 {
            put(&store, b"k", &n.to_be_bytes());
            checkpoint(&store);
            assert_eq!(read(&store, b"k", 0).unwrap().value.as_ref(), n.to_be_bytes());
        }
        done.store(true, Ordering::Release);
        readers.into_iter().for_each(|reader| reader.join().unwrap());
    }

    #[test]
    fn version_loaded_before_an_invalidation_is_not_cached() {
        let cache = KvCache::new(0);
        let overtaken_load = || {
            cache.invalidate([b"k".as_slice()].into_iter());
            Ok::<_, ()>(Some(version(2, "old".into())))
        };
        assert!(cache.get_or_load(Hashed::of(b"k"), 2, overtaken_load).unwrap().is_some());
        assert_eq!(cached_revision(&cache, b"k"), None);
    }

    /// However much is read, what is kept stays below its bound; what is read all the time stays kept.
    #[test]
    fn memory_is_bounded() {
        let pairs = KvCache::new(0);
        let found = || version(2, vec![0; 1000].into());
        fill(&pairs, b"often", found());
        for n in 0..100_000u64 {
            fill(&pairs, &n.to_be_bytes(), found());
            assert!(cached_revision(&pairs, b"often").is_some(), "forgotten after {n}");
        }
        let bytes = |half: &Half| half.iter().map(|(key, pair)| pair.cost(key)).sum::<usize>();
        let held = |shard: &Shard| bytes(&shard.young) + bytes(&shard.old);
        let kept: usize = pairs.shards.iter().map(|shard| held(&shard.lock())).sum();
        assert!((BYTES.0 / 4..=BYTES.0 + 2 * SHARDS * pairs.half / LARGEST).contains(&kept), "{kept} bytes are kept");
        fill(&pairs, b"large", version(2, vec![0; pairs.half / LARGEST].into()));
        assert_eq!(cached_revision(&pairs, b"large"), None);
    }
}
