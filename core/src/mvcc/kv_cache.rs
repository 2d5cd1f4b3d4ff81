//! Pairs read or overwritten lately: newest durable versions, so that what is read or written again and again costs no walk through the
//! durable rows.
//!
//! In come pairs that a read has just loaded, with their KeyValues, and the numbers of pairs that a checkpoint found overwritten, which
//! is what the next write of the same key asks for. A pair is right as long as the durable rows hold no newer version of its key, and
//! those change only when a checkpoint writes a delta. Invariants:
//! - A checkpoint renews what is kept after its rows are readable and before its delta is dropped: until then readers find the newer
//!   version in the delta and never come here.
//! - A reader may be slow. It says which checkpoint it began under, and a pair that was loaded under an earlier one is not taken.
//! - A newest version that is alive is never swept, so a compaction changes nothing here.
//! - Memory is bounded: each shard has a young and an old half; when the young one is full it becomes the old one, and what the old
//!   one still held is forgotten. A pair of the old half that is read moves to the young one.

use super::VersionRef;
use super::key_hash::{Hashed, hash};
use super::memtable::Row;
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
    /// Only of a pair that was read.
    kv: Option<Bytes>,
}

impl CachedKv {
    fn cost(&self, key: &[u8]) -> usize {
        key.len() + self.kv.as_ref().map_or(0, Bytes::len) + PAIR_COST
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

    fn remove(&mut self, wanted: Hashed<'_>) -> Option<(Bytes, CachedKv)> {
        take(&mut self.young, wanted).or_else(|| take(&mut self.old, wanted))
    }
}

/// See the head of the file.
pub(super) struct KvCache {
    shards: [Mutex<Shard>; SHARDS],
    /// Bytes of a shard's half.
    half: usize,
    /// Checkpoints that have written their rows.
    checkpoints: AtomicU64,
}

impl KvCache {
    /// One of about so many bytes.
    pub fn new(bytes: usize) -> Self {
        let half = bytes.clamp(BYTES.0, BYTES.1) / SHARDS / 2;
        Self { shards: Default::default(), half, checkpoints: AtomicU64::new(0) }
    }

    fn shard(&self, key: Hashed<'_>) -> &Mutex<Shard> {
        &self.shards[(key.hash >> 32) as usize % SHARDS]
    }

    /// The checkpoint a reader begins under; asked before it looks at the deltas.
    pub fn checkpoint(&self) -> u64 {
        self.checkpoints.load(Ordering::Acquire)
    }

    /// The newest durable version of `key`, if it is kept and not newer than main revision `at`.
    pub fn get(&self, key: Hashed<'_>, at: i64) -> Option<VersionRef> {
        let mut shard = self.shard(key).lock();
        let pair = shard.get(key, self.half).filter(|pair| pair.rev.main <= at)?;
        Some(VersionRef { rev: pair.rev, tombstone: false, numbers: Some(pair.numbers), kv: pair.kv.clone() })
    }

    /// Keeps what a reader found, who began under a checkpoint: the newest durable version of `key`, alive, with its KeyValue.
    pub fn keep(&self, key: &[u8], found: &VersionRef, began: u64) {
        let (Some(numbers), kv @ Some(_), false) = (found.numbers, &found.kv, found.tombstone) else { return };
        let pair = CachedKv { rev: found.rev, numbers, kv: kv.clone() };
        if pair.cost(key) > self.half / LARGEST {
            return;
        }
        let hashed = Hashed::of(key);
        let mut shard = self.shard(hashed).lock();
        // Under the lock: a checkpoint that counts itself from here on comes to this shard later.
        if self.checkpoint() == began {
            shard.remove(hashed);
            shard.put(hashed.hash, Bytes::copy_from_slice(key), pair, self.half);
        }
    }

    /// The newest rows of a delta are durable now: what is kept of their keys follows, and what replaced something is kept from here on.
    pub fn renew<'a>(&self, rows: impl Iterator<Item = &'a Row>) {
        self.checkpoints.fetch_add(1, Ordering::AcqRel);
        if mutation::is(Mutation::StalePair) {
            return;
        }
        // Of a key that had no version before, nothing is kept.
        for row in rows.filter(|row| row.prev.is_some()) {
            let hashed = Hashed::of(&row.key);
            let mut shard = self.shard(hashed).lock();
            let (key, was_read) = match shard.remove(hashed) {
                Some((key, pair)) => (key, pair.kv.is_some()),
                None if row.version > 1 => (Bytes::copy_from_slice(&row.key), false),
                None => continue,
            };
            let kv = was_read.then(|| row.kv.clone());
            let pair = CachedKv { rev: row.rev, numbers: (row.create, row.version, row.lease), kv };
            if !row.tombstone && pair.cost(&key) <= self.half / LARGEST {
                shard.put(hashed.hash, key, pair, self.half);
            }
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

    /// A key that was overwritten is known by its numbers after the checkpoint, and by its whole pair once somebody reads it; one that was written
    /// once is not.
    #[test]
    fn what_is_written_again_is_known() {
        let store = store();
        let known = |key: &[u8]| {
            store.with_rows(|rows| rows.pairs.get(Hashed::of(key), i64::MAX)).map(|found| (found.numbers, found.kv.is_some()))
        };
        put(&store, b"once", b"");
        put(&store, b"twice", b"1");
        put(&store, b"twice", b"2");
        checkpoint(&store);
        assert_eq!((known(b"once"), known(b"twice")), (None, Some((Some((3, 2, 0)), false))));
        put(&store, b"twice", b"3");
        checkpoint(&store);
        assert_eq!(known(b"twice"), Some((Some((3, 3, 0)), false)));
        assert_eq!(read(&store, b"twice", 0).unwrap().version, 3);
        assert_eq!(known(b"twice"), Some((Some((3, 3, 0)), true)));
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

    /// What a reader loaded before a checkpoint wrote its rows is not taken after it: it may be the version before.
    #[test]
    fn what_was_loaded_before_a_checkpoint_is_not_kept() {
        let pairs = KvCache::new(0);
        let found = VersionRef { rev: Revision::new(2, 0), tombstone: false, numbers: Some((2, 1, 0)), kv: Some("old".into()) };
        let began = pairs.checkpoint();
        pairs.renew(std::iter::empty());
        pairs.keep(b"k", &found, began);
        assert!(pairs.get(Hashed::of(b"k"), i64::MAX).is_none());
        pairs.keep(b"k", &found, pairs.checkpoint());
        assert!(pairs.get(Hashed::of(b"k"), i64::MAX).is_some());
    }

    /// However much is read, what is kept stays below its bound; what is read all the time stays kept.
    #[test]
    fn memory_is_bounded() {
        let pairs = KvCache::new(0);
        let found = |n: u64| VersionRef {
            rev: Revision::new(n as i64 + 2, 0),
            tombstone: false,
            numbers: Some((1, 1, 0)),
            kv: Some(Bytes::from(vec![0; 1000])),
        };
        pairs.keep(b"often", &found(0), 0);
        for n in 0..100_000u64 {
            pairs.keep(&n.to_be_bytes(), &found(n), 0);
            assert!(pairs.get(Hashed::of(b"often"), i64::MAX).is_some(), "forgotten after {n}");
        }
        let bytes = |half: &Half| half.iter().map(|(key, pair)| pair.cost(key)).sum::<usize>();
        let held = |shard: &Shard| bytes(&shard.young) + bytes(&shard.old);
        let kept: usize = pairs.shards.iter().map(|shard| held(&shard.lock())).sum();
        assert!((BYTES.0 / 4..=BYTES.0 + 2 * SHARDS * pairs.half / LARGEST).contains(&kept), "{kept} bytes are kept");
        pairs.keep(b"large", &VersionRef { kv: Some(Bytes::from(vec![0; pairs.half / LARGEST])), ..found(0) }, 0);
        assert!(pairs.get(Hashed::of(b"large"), i64::MAX).is_none());
    }
}
