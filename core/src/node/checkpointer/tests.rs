use super::*;
use crate::env::clock::ManualClock;
use crate::mvcc::FlushPolicy;
use crate::mvcc::hooked_engine::{At, Hooked};
use crate::queue;
use crate::snapshot::data_dirs_mem::MemFolders;

/// Returns a store whose durable rows have compacted history.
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

/// Returns how many of `waiting` checkpoints, which take 1 s each, run between a slice that takes
/// `slice_time` and the next slice.
fn checkpoints_between_slices(slice_time: Duration, waiting: usize) -> u64 {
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

    (0..waiting).for_each(|_| assert!(sender.send(CheckpointTask::Checkpoint(None)).is_ok()));
    let mut count = 0;
    while checkpointer.next().unwrap().is_some() {
        count += 1;
        clock.set(slice_time + Duration::from_secs(count), Duration::ZERO);
    }
    count
}

#[test]
fn checkpoints_catch_up_after_a_slow_slice() {
    assert_eq!(checkpoints_between_slices(Duration::from_secs(5), 4), 4);
}

#[test]
fn constant_checkpoints_do_not_starve_a_sweep() {
    assert_eq!(checkpoints_between_slices(Duration::from_secs(5), 100), 15);
    assert_eq!(checkpoints_between_slices(Duration::from_millis(5), 100), 1);
}
