use super::*;
use crate::engine::hooked::{At, Hooked};
use crate::env::clock::ManualClock;
use crate::mvcc::FlushPolicy;
use crate::queue;
use crate::snapshot::data_dirs_mem::MemFolders;

/// Returns a store whose database has compacted history.
fn compacted_store(engine: &Arc<Hooked>) -> Arc<Store> {
    let store = Store::open(Arc::new(engine.clone()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
    for _ in 0..10 {
        let mut write = store.write();
        write.put(b"key", b"value", 0).unwrap();
        write.finish();
    }
    store.compact(store.revision()).unwrap();
    store.freeze();
    store.checkpoint(true).unwrap();
    Arc::new(store)
}

/// Returns a checkpointer that has spent `slice_time` on the first slice of a sweep.
fn after_slice(slice_time: Duration) -> (Checkpointer, Sender<CheckpointTask>, Arc<ManualClock>) {
    let (engine, clock) = (Arc::<Hooked>::default(), Arc::<ManualClock>::default());
    let (store, (sender, tasks)) = (compacted_store(&engine), queue::unbounded());
    let mut checkpointer = Checkpointer {
        durable: store.revision(),
        marked: store.revision(),
        sweep: store.next_sweep(),
        store,
        tasks,
        apply: queue::unbounded().0,
        node: queue::unbounded().0,
        pace: CompactionThrottle { rows: 1, pause: Duration::ZERO },
        meter: Arc::new(()),
        folders: Arc::new(MemFolders::default()),
        time: Clock::manual(clock.clone()),
        held: VecDeque::new(),
        full: false,
        pause: false,
        roomy: None,
        sweep_begun: None,
        slice_due: false,
        tasks_first_until: Duration::ZERO,
        sweep_again: false,
        reclaim_at: None,
    };
    // The first slice reads the log to hash it.
    let slow_clock = clock.clone();
    engine.before(At::LogCursor, 1, move || slow_clock.set(slice_time, Duration::ZERO));
    checkpointer.sweep_slice();
    assert!(engine.is_done());
    (checkpointer, sender, clock)
}

/// Returns how many checkpoints of 1 s each run before the next slice, if another one always waits.
fn checkpoints_between_slices(slice_time: Duration) -> Option<u64> {
    let (mut checkpointer, sender, clock) = after_slice(slice_time);
    (0..100).find(|done| {
        clock.set(slice_time + Duration::from_secs(*done), Duration::ZERO);
        assert!(sender.send(CheckpointTask::Checkpoint(None)).is_ok());
        checkpointer.next().unwrap().is_none()
    })
}

#[test]
fn checkpoints_get_time_in_proportion_to_the_slice() {
    assert_eq!(checkpoints_between_slices(Duration::from_secs(5)), Some(15));
    assert_eq!(checkpoints_between_slices(Duration::from_millis(5)), Some(1));
}

#[test]
fn checkpoints_lose_their_priority_when_the_store_fills() {
    let (mut checkpointer, sender, _) = after_slice(Duration::from_secs(5));
    (0..3).for_each(|_| assert!(sender.send(CheckpointTask::Checkpoint(None)).is_ok()));
    (0..2).for_each(|_| assert!(checkpointer.next().unwrap().is_some()));
    checkpointer.store.set_quota(1);
    assert!(checkpointer.next().unwrap().is_none());
}

#[test]
fn sweep_continues_if_no_further_checkpoint_arrives() {
    let (mut checkpointer, sender, _) = after_slice(Duration::from_millis(5));
    assert!(sender.send(CheckpointTask::Checkpoint(None)).is_ok());
    assert!(checkpointer.next().unwrap().is_some());
    assert!(checkpointer.next().unwrap().is_none());
}

#[test]
fn slow_sweep_waits_while_the_next_memtable_fills() {
    let (mut checkpointer, sender, _) = after_slice(Duration::from_secs(600));
    let send = || assert!(sender.send(CheckpointTask::Checkpoint(None)).is_ok());
    send();
    assert!(checkpointer.next().unwrap().is_some());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_millis(50));
            send();
        });
        assert!(checkpointer.next().unwrap().is_some());
    });
}
