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

    fn compact(&self) {
        self.store.compact(self.store.revision()).unwrap();
        self.hub.compacted(self.store.revision());
    }

    /// Runs the pending sweep if the readers allow it at `now`.
    fn try_sweep(&self, now: Duration) -> bool {
        let mut sweep = self.store.next_sweep().unwrap();
        let is_allowed = self.store.readers_allow_sweep(sweep.target(), now);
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
fn watcher_outside_an_unlisted_revision_stays_live() {
    let fixture = Fixture::new(1 << 20);
    let mut outside = fixture.watch(&wish("app/", 0), 1 << 20);
    let mut inside = fixture.watch(&wish("junk/", 0), 1 << 20);
    fixture.hub.publish_unlisted(fixture.write("junk/1").revision, wish("junk/", 0).range);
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
    for _ in 2..=6 {
        fixture.put("k");
        fixture.hub.drive();
    }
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
