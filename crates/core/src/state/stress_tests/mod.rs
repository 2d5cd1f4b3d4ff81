//! Runs the state machine on RocksDB with real threads and compares every result with a model.
//!
//! One thread applies transactions, one checkpoints and sweeps, and several read, watch and hash at
//! current and old revisions. The memtables are small, so checkpoints run constantly. The simulator
//! cannot find these races because it executes a read or a checkpoint as one step.

mod hashes;
mod model;
mod watches;

use self::model::Model;
use super::{ApplyHost, ApplyResult, StateMachine, TxnOpOutcome, TxnOutcome};
use crate::engine::{Batch, ColumnFamilyId, Cursor, Engine, EngineError, EngineSizes, RocksEngine, RocksOptions, SortedRows};
use crate::mvcc::{FlushPolicy, RangeResult, ReadError, Store, Thresholds};
use crate::watch::{HubOptions, WatchHub};
use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender};
use quorate_proto::entry::{self, CompareResult, CompareTarget, command, op};
use quorate_proto::mvccpb::KeyValue;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const KEYS: usize = 3000;
/// Keys below this index are read continuously, so they are usually cached.
const HOT_KEYS: usize = 100;
const KEYS_PER_TXN: usize = 100;
const TRANSACTIONS: usize = 3000;
/// Revisions that a compaction keeps and that readers choose from.
const HISTORY: i64 = 40;
const BURST_READERS: usize = 8;
const READS_PER_BURST: usize = 8;

fn key(index: usize) -> Bytes {
    format!("key/{index:05}").into()
}

thread_local! {
    static HAS_SLOW_READS: Cell<bool> = const { Cell::new(false) };
}

/// RocksDB with slow value reads on the threads that set [`HAS_SLOW_READS`]. The delay lets a
/// checkpoint complete in the middle of a read, even on a busy machine.
struct SlowReads(RocksEngine);

impl Engine for SlowReads {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let row = self.0.get(family, key);
        if family == ColumnFamilyId::Log && HAS_SLOW_READS.get() {
            std::thread::sleep(Duration::from_micros(rand::random_range(1..300)));
        }
        row
    }

    fn get_many(
        &self,
        family: ColumnFamilyId,
        keys: &[Bytes],
        max_bytes: usize,
    ) -> Result<Option<Vec<Option<Bytes>>>, EngineError> {
        self.0.get_many(family, keys, max_bytes)
    }

    fn cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        self.0.cursor(family, lower, upper)
    }

    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.0.write(batch)
    }

    fn write_sorted(&self, family: ColumnFamilyId, rows: &mut SortedRows<'_>) -> Result<(), EngineError> {
        self.0.write_sorted(family, rows)
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.0.flush()
    }

    fn sizes(&self) -> EngineSizes {
        self.0.sizes()
    }

    fn view(&self) -> Arc<dyn Engine> {
        self.0.view()
    }
}

/// A request to checkpoint one frozen memtable.
#[derive(PartialEq)]
enum Checkpoint {
    Complete,
    /// The memtable holds rows of a deletion that is still being applied.
    Partial,
}

struct Host(Sender<Checkpoint>);

impl ApplyHost for Host {
    fn awaits(&self, _: u64, _: u64) -> bool {
        true
    }

    fn make_room(&self, store: &Store) -> Result<(), crate::engine::EngineError> {
        if store.freeze_rows() {
            self.0.send(Checkpoint::Partial).unwrap();
        }
        Ok(())
    }
}

/// Applies commands. It updates the model first, so the model covers every published revision.
struct Writer<'a> {
    machine: StateMachine,
    host: Host,
    model: &'a Model,
    hub: &'a WatchHub,
}

impl Writer<'_> {
    fn run(mut self, rng: &mut StdRng) {
        for number in 1..=TRANSACTIONS {
            let first = rng.random_range(0..KEYS / KEYS_PER_TXN) * KEYS_PER_TXN;
            if number % 50 == 0 {
                self.delete(first.saturating_sub(KEYS / 2)..KEYS.min(first + KEYS / 2));
            } else {
                self.compare_and_swap(first..first + KEYS_PER_TXN);
            }
            if number % 100 == 0 {
                let revision = self.machine.store().revision() - HISTORY;
                self.apply(command::Op::Compact(entry::Compact { revision }));
            }
        }
    }

    fn apply(&mut self, op: command::Op) -> ApplyResult {
        let proposal = entry::Proposal { command: Some(entry::Command { op: Some(op) }), ..Default::default() };
        let batch = entry::Batch { proposals: vec![proposal], ..Default::default() };
        let index = self.machine.position().index + 1;
        let mut applied = self.machine.apply_batch(index, 1, batch, &self.host).unwrap();
        self.hub.publish(applied.events);
        applied.without_events.into_iter().for_each(|(revision, keys)| self.hub.publish_without_events(revision, keys));
        applied.compacted.into_iter().for_each(|mark| self.hub.compacted(mark));
        if self.machine.settle(false) {
            self.host.0.send(Checkpoint::Complete).unwrap();
        }
        applied.results.remove(0).answer.result.unwrap()
    }

    fn apply_txn(&mut self, txn: entry::Txn) -> TxnOutcome {
        match self.apply(command::Op::Txn(txn)) {
            ApplyResult::Txn(outcome) => outcome,
            other => panic!("a transaction returned {other:?}"),
        }
    }

    /// Overwrites `keys` on the condition that each has the `mod_revision` of the model.
    fn compare_and_swap(&mut self, keys: Range<usize>) {
        let revision = self.machine.store().revision() + 1;
        let value = Bytes::from(revision.to_string());
        let (mut txn, mut expected) = (entry::Txn::default(), Vec::new());
        for index in keys {
            let old = self.model.get(index, revision);
            txn.compare.push(entry::Compare {
                key: key(index),
                target: CompareTarget::Mod.into(),
                result: CompareResult::Equal.into(),
                number: old.as_ref().map_or(0, |kv| kv.mod_revision),
                ..Default::default()
            });
            let put = entry::Put { key: key(index), value: value.clone(), prev_kv: true, ..Default::default() };
            txn.success.push(entry::Op { op: Some(op::Op::Put(put)) });
            let (create_revision, version) = old.as_ref().map_or((revision, 1), |kv| (kv.create_revision, kv.version + 1));
            let new =
                KeyValue { key: key(index), create_revision, mod_revision: revision, version, value: value.clone(), lease: 0 };
            self.model.record(index, revision, Some(new));
            expected.push(old);
        }
        let outcome = self.apply_txn(txn);
        assert!(outcome.succeeded, "the compare for revision {revision} saw a stale mod_revision");
        for (op, expected) in outcome.ops.iter().zip(expected) {
            let TxnOpOutcome::Put { prev, .. } = op else { panic!("a put returned {op:?}") };
            assert_eq!(prev.as_ref().map(|kv| kv.decode().unwrap()), expected, "prev_kv at revision {revision}");
        }
    }

    /// Deletes `keys` in a transaction. Its rows are checkpointed before its revision is published.
    fn delete(&mut self, keys: Range<usize>) {
        let revision = self.machine.store().revision() + 1;
        let live: Vec<_> = keys.clone().filter(|index| self.model.get(*index, revision).is_some()).collect();
        live.iter().for_each(|index| self.model.record(*index, revision, None));
        let delete = entry::DeleteRange { key: key(keys.start), range_end: key(keys.end), ..Default::default() };
        let txn = entry::Txn { success: vec![entry::Op { op: Some(op::Op::DeleteRange(delete)) }], ..Default::default() };
        let outcome = self.apply_txn(txn);
        let [TxnOpOutcome::DeleteRange(deleted, _)] = &outcome.ops[..] else { panic!("a deletion returned {outcome:?}") };
        assert_eq!(deleted.count, live.len() as i64, "keys deleted at revision {revision}");
    }
}

/// Checkpoints and sweeps until the writer stops.
///
/// Starts a burst of reads when the rows of a checkpoint are written, so that the reads overlap
/// the cache invalidation and the release of the memtable.
fn run_checkpointer(store: &Store, requests: Receiver<Checkpoint>, bursts: Sender<()>) {
    for request in requests {
        let mut start_bursts = |_| (0..BURST_READERS).for_each(|_| _ = bursts.try_send(()));
        store.checkpoint_timed(false, &mut start_bursts).unwrap();
        let durable_mark = store.durable_mark().unwrap();
        if request == Checkpoint::Complete
            && let Some(mut sweep) = store.next_sweep().filter(|sweep| sweep.target() <= durable_mark)
            && store.try_begin_sweep(sweep.target(), Duration::ZERO)
        {
            while !store.sweep(&mut sweep, 500).unwrap() {}
        }
    }
}

struct Reader<'a> {
    store: &'a Store,
    model: &'a Model,
    rng: StdRng,
}

impl Reader<'_> {
    /// Executes `query` at the current revision or a recent one. Returns the result and its
    /// revision, or `None` if that revision has been compacted.
    fn read(&mut self, query: entry::Range) -> Option<(RangeResult, i64)> {
        let old = (self.store.revision() - self.rng.random_range(0..HISTORY)).max(1);
        let revision = if self.rng.random_bool(0.3) { 0 } else { old };
        match self.store.range(&entry::Range { revision, ..query }) {
            Ok(result) => {
                let revision = if revision == 0 { result.revision } else { revision };
                Some((result, revision))
            }
            Err(ReadError::Compacted) if revision != 0 && revision < self.store.compact_revision() => None,
            Err(error) => panic!("a read at revision {revision} failed: {error}"),
        }
    }

    fn check_get(&mut self, keys: Range<usize>) {
        let index = self.rng.random_range(keys);
        let Some((result, revision)) = self.read(entry::Range { key: key(index), ..Default::default() }) else { return };
        assert_eq!(decoded(&result).pop(), self.model.get(index, revision), "get at revision {revision}");
    }

    /// Checks the first page of a range and the count of the whole range.
    fn check_list(&mut self) {
        let first = self.rng.random_range(0..4) * KEYS / 4;
        let query = entry::Range { key: key(first), range_end: key(KEYS), limit: 50, ..Default::default() };
        let Some((result, revision)) = self.read(query) else { return };
        let expected = self.model.list(first..KEYS, revision);
        assert_eq!(result.count, expected.len() as i64, "count from key {first} at revision {revision}");
        assert_eq!(decoded(&result), expected[..expected.len().min(50)], "list from key {first} at revision {revision}");
    }

    /// Checks a list that is read from the store in pieces, while compactions pass its revision.
    fn check_stored_list(&mut self) {
        let query = entry::Range { key: key(0), range_end: key(KEYS), keys_only: self.rng.random(), ..Default::default() };
        let result = self.store.range_sparing(&query, &mut |_| false).unwrap();
        let mut expected = self.model.list(0..KEYS, result.revision);
        expected.iter_mut().filter(|_| query.keys_only).for_each(|kv| kv.value.clear());
        let mut pairs = decoded(&result);
        if let Some(mut stored) = result.stored {
            while let piece @ [_, ..] = &stored.read(2000).unwrap()[..] {
                pairs.extend(piece.iter().map(|kv| kv.decode().unwrap()));
                std::thread::sleep(Duration::from_millis(10));
            }
        }
        assert!(pairs == expected, "stored list at revision {}", result.revision);
    }
}

fn decoded(result: &RangeResult) -> Vec<KeyValue> {
    result.kvs.iter().map(|kv| kv.decode().unwrap()).collect()
}

/// Sets a flag when dropped, so that the readers also stop after the writer panics.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[test]
fn reads_watches_and_hashes_match_the_model_during_checkpoints() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Arc::new(SlowReads(RocksEngine::open(dir.path(), RocksOptions::default()).unwrap()));
    let policy = FlushPolicy { freeze_bytes: 128 << 10, has_keeper: true };
    let thresholds = Thresholds { max_event_bytes: 50_000, interval_keys: 200, ..Thresholds::DEFAULT };
    let store = Arc::new(Store::open_with(engine, policy, thresholds).unwrap());
    let hub_options = HubOptions { chunk_bytes: 16 << 10, queue_bytes: 32 << 10, ..HubOptions::default() };
    let hub = WatchHub::start(store.clone(), hub_options).unwrap();
    let model = Model::new();
    let reader = |seed| Reader { store: &store, model: &model, rng: StdRng::seed_from_u64(seed) };
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        let (checkpoints, requests) = crossbeam_channel::unbounded();
        let (start_burst, bursts) = crossbeam_channel::bounded(BURST_READERS);
        scope.spawn(|| run_checkpointer(&store, requests, start_burst));
        for seed in 0..BURST_READERS {
            let (mut reader, bursts) = (reader(seed as u64), bursts.clone());
            scope.spawn(move || {
                HAS_SLOW_READS.set(true);
                bursts.iter().for_each(|()| (0..READS_PER_BURST).for_each(|_| reader.check_get(0..KEYS)));
            });
        }
        scope.spawn(|| {
            let mut reader = reader(100);
            while !stop.load(Ordering::Acquire) {
                (0..HOT_KEYS).for_each(|_| reader.check_get(0..HOT_KEYS));
                reader.check_list();
                std::thread::sleep(Duration::from_millis(2));
            }
        });
        scope.spawn(|| {
            let mut reader = reader(101);
            while !stop.load(Ordering::Acquire) {
                reader.check_stored_list();
                std::thread::sleep(Duration::from_millis(200));
            }
        });
        scope.spawn(|| hashes::check_until(&stop, &mut reader(102)));
        let from_start = watches::Watcher::create(&hub, HOT_KEYS..2 * HOT_KEYS, 0);
        scope.spawn(|| from_start.check_until_up_to_date(&stop, &store, &model));
        scope.spawn(|| watches::check_resumed_until(&stop, &hub, &mut reader(103)));
        let machine = StateMachine::open(store.clone()).unwrap();
        Writer { machine, host: Host(checkpoints), model: &model, hub: &hub }.run(&mut StdRng::seed_from_u64(200));
    });
    assert!(store.stats.checkpoints.load(Ordering::Relaxed) > 100 && store.swept_revision() > 0);
    for index in 0..KEYS {
        let result = store.range(&entry::Range { key: key(index), ..Default::default() }).unwrap();
        assert_eq!(decoded(&result).pop(), model.get(index, store.revision()));
    }
}
