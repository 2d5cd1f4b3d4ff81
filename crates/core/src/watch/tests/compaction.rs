//! Tests how watchers and compactions interact, on the real store.

use std::time::Duration;

use super::*;
use crate::engine::MemEngine;
use crate::mvcc::{FlushPolicy, Store};

struct Fixture {
    store: Arc<Store>,
    hub: WatchHub,
}

impl Fixture {
    fn new(queue_bytes: usize) -> Self {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Arc::new(Store::open(Arc::<MemEngine>::default(), policy).unwrap());
        Self { hub: WatchHub::without_threads(store.clone(), HubOptions { queue_bytes, ..HubOptions::default() }), store }
    }

    fn watch(&self, wish: &CreateWatch, stream_bytes: usize) -> StreamReceiver {
        let (handle, mut receiver) = self.hub.open(limits(stream_bytes));
        handle.create(wish);
        assert!(matches!(receiver.try_recv(), Some(WatchMessage::Created { .. })));
        assert!(receiver.try_recv().is_none());
        receiver
    }

    fn write(&self, key: &str) -> RevisionEvents {
        let mut write = self.store.write();
        write.put(key.as_bytes(), b"value", 0).unwrap();
        write.finish().0.unwrap()
    }

    fn put(&self, key: &str) {
        self.hub.publish(vec![self.write(key)]);
    }

    fn put_and_deliver(&self, key: &str, times: usize) {
        for _ in 0..times {
            self.put(key);
            self.hub.drive();
        }
    }

    fn compact(&self) {
        self.store.compact(self.store.revision()).unwrap();
        self.hub.compacted(self.store.revision());
    }

    /// Runs the pending sweep if the readers allow it at `now`.
    fn try_sweep(&self, now: Duration) -> bool {
        let mut sweep = self.store.next_sweep().unwrap();
        let is_allowed = self.store.try_begin_sweep(sweep.target(), now);
        if is_allowed {
            self.store.freeze();
            self.store.checkpoint(true).unwrap();
            while !self.store.sweep(&mut sweep, 100).unwrap() {}
        }
        is_allowed
    }

    /// Reads until the watcher is up to date. Returns the revisions of its events, and the
    /// compaction mark if it was canceled.
    fn read_all(&self, receiver: &mut StreamReceiver) -> (Vec<i64>, Option<i64>) {
        let (mut revisions, mut canceled_at) = (Vec::new(), None);
        for _ in 0..100 {
            self.hub.drive();
            match receiver.try_recv() {
                Some(WatchMessage::Events { events, .. }) => revisions.extend(events.iter().map(|event| event.revision.main)),
                Some(WatchMessage::Canceled { compact_revision, .. }) => canceled_at = Some(compact_revision),
                other => assert!(other.is_none(), "{other:?}"),
            }
        }
        (revisions, canceled_at)
    }
}

#[test]
fn watcher_outside_a_revision_without_events_stays_live() {
    let fixture = Fixture::new(1 << 20);
    let mut outside = fixture.watch(&wish("app/", 0), 1 << 20);
    let mut inside = fixture.watch(&wish("junk/", 0), 1 << 20);
    fixture.hub.publish_without_events(fixture.write("junk/1").revision, wish("junk/", 0).range);
    fixture.put("app/1");
    fixture.compact();
    assert!(!fixture.try_sweep(Duration::ZERO), "the hub has not seen the compaction yet");
    fixture.hub.drive();
    assert_eq!(crate::env::paths::hits(crate::env::paths::Path::WatcherSkippedLargeWrite), 1);
    assert!(fixture.try_sweep(Duration::ZERO));
    assert_eq!(fixture.read_all(&mut outside), (vec![3], None));
    assert_eq!(fixture.read_all(&mut inside), (vec![2], None));
}

#[test]
fn queue_overflow_after_a_compaction_loses_no_event() {
    let fixture = Fixture::new(200);
    let mut receiver = fixture.watch(&wish("k", 0), 1 << 20);
    (0..2).for_each(|_| fixture.put("k"));
    fixture.compact();
    (0..8).for_each(|_| fixture.put("k"));
    assert!(!fixture.try_sweep(Duration::ZERO));
    assert_eq!(fixture.read_all(&mut receiver), ((2..=11).collect(), None));
    assert!(fixture.try_sweep(Duration::ZERO));
}

/// Returns a watcher whose stream holds revision 2 and has no room for revisions 3 to 6, which are
/// compacted.
fn stalled_watcher(fixture: &Fixture) -> StreamReceiver {
    let receiver = fixture.watch(&wish("k", 0), 1);
    fixture.put_and_deliver("k", 5);
    fixture.compact();
    fixture.hub.drive();
    assert!(!fixture.try_sweep(Duration::ZERO));
    receiver
}

#[test]
fn slow_watcher_delays_the_sweep_until_it_has_caught_up() {
    let fixture = Fixture::new(1 << 20);
    let mut receiver = stalled_watcher(&fixture);
    assert_eq!(fixture.read_all(&mut receiver), ((2..=6).collect(), None));
    assert!(fixture.try_sweep(Duration::ZERO));
}

#[test]
fn closed_stream_releases_its_hold() {
    let fixture = Fixture::new(1 << 20);
    drop(stalled_watcher(&fixture));
    assert!(fixture.try_sweep(Duration::ZERO));
}

#[test]
fn stalled_watcher_is_canceled_after_its_hold_expires() {
    let fixture = Fixture::new(1 << 20);
    let mut receiver = stalled_watcher(&fixture);
    assert!(fixture.try_sweep(HoldLimits::DEFAULT.max_idle));
    assert_eq!(fixture.read_all(&mut receiver), (vec![2], Some(6)));
}

#[test]
fn stalled_watcher_delays_only_one_sweep() {
    let fixture = Fixture::new(1 << 20);
    let mut receiver = stalled_watcher(&fixture);
    assert!(fixture.try_sweep(HoldLimits::DEFAULT.max_idle));
    fixture.put("k");
    fixture.compact();
    fixture.hub.drive();
    assert!(fixture.try_sweep(HoldLimits::DEFAULT.max_idle));
    assert_eq!(fixture.read_all(&mut receiver), (vec![2], Some(7)));
}

#[test]
fn trailing_watcher_does_not_delay_a_sweep_that_it_has_passed() {
    let fixture = Fixture::new(1 << 20);
    let mut receiver = stalled_watcher(&fixture);
    assert_eq!(fixture.read_all(&mut receiver), ((2..=6).collect(), None));
    fixture.put_and_deliver("k", 4);
    fixture.compact();
    fixture.hub.drive();
    // The stream holds revision 7, so the watcher needs the history from revision 8 on.
    assert!(fixture.store.try_begin_sweep(8, Duration::ZERO));
    assert!(!fixture.store.try_begin_sweep(9, Duration::ZERO));
}

#[test]
fn expiry_of_one_watcher_leaves_the_hold_of_a_newer_one() {
    let fixture = Fixture::new(1 << 20);
    let _stalled = stalled_watcher(&fixture);
    let mut newer = fixture.watch(&wish("n", 0), 1);
    fixture.put_and_deliver("n", 4);
    fixture.compact();
    fixture.hub.drive();
    assert!(fixture.store.try_begin_sweep(6, HoldLimits::DEFAULT.max_idle));
    assert!(!fixture.try_sweep(HoldLimits::DEFAULT.max_idle));
    assert_eq!(fixture.read_all(&mut newer), ((7..=10).collect(), None));
}

#[test]
fn watcher_behind_a_compaction_gets_its_previous_pairs() {
    let fixture = Fixture::new(1 << 20);
    let mut receiver = fixture.watch(&CreateWatch { prev_kv: true, ..wish("k", 0) }, 1);
    fixture.put_and_deliver("k", 5);
    fixture.compact();
    fixture.hub.drive();
    assert!(receiver.try_recv().is_some() && receiver.try_recv().is_none());
    fixture.hub.drive();
    assert!(!fixture.try_sweep(Duration::ZERO), "the queued events still need their previous pairs");
    let Some(WatchMessage::Events { events, .. }) = receiver.try_recv() else { panic!("no events") };
    assert!(events.iter().map(|event| event.prev.unwrap().decode().unwrap().mod_revision).eq(2..=5));
    drop(events);
    assert!(fixture.try_sweep(Duration::ZERO));
}

/// The watcher's client saw revisions of the source cluster that the standby never received.
#[test]
fn takeover_cancels_a_watcher_that_waits_for_a_skipped_revision() {
    let fixture = Fixture::new(1 << 20);
    let mut receiver = fixture.watch(&wish("k", 50), 1 << 20);
    fixture.store.taken_up(1000, -1);
    fixture.store.compact(1000).unwrap();
    fixture.hub.reset(1000);
    fixture.hub.compacted(1000);
    assert_eq!(fixture.read_all(&mut receiver), (vec![], Some(1000)));
}
