//! The watch hub with its fan-out and catch-up threads, `crates/core/src/watch`.
//!
//! The clock stands still unless a test advances it, so the fan-out thread's tick cannot deliver
//! an event whose wake-up was lost.

use crate::{check_schedules, open_store, put};
use interleavings::mvcc::Store;
use interleavings::types::KeyRange;
use interleavings::watch::{CreateWatch, Filters, HubOptions, Limits, StreamHandle, StreamReceiver, WatchHub, WatchMessage};
use shuttle::future::block_on;
use shuttle::thread::{scope, yield_now};
use std::sync::Arc;
use std::time::{Duration, advance_clock};

/// Longer than the fan-out thread's tick.
const CLOCK_STEP: Duration = Duration::from_secs(1);

struct Member {
    store: Arc<Store>,
    hub: WatchHub,
}

impl Member {
    fn start() -> Self {
        let store = open_store();
        // A chunk holds about two events, so catching up takes several rounds.
        let options = HubOptions { shards: 2, chunk_bytes: 200, progress_interval: CLOCK_STEP, ..HubOptions::default() };
        Self { hub: WatchHub::start(store.clone(), options).unwrap(), store }
    }

    /// Writes and publishes one batch for each element of `batch_sizes`, as the apply thread does.
    /// The publisher may deliver a batch of one revision itself; larger batches are always queued.
    fn apply(&self, batch_sizes: &[usize]) {
        for &revisions in batch_sizes {
            self.hub.publish((0..revisions).map(|_| put(&self.store)).collect());
        }
    }

    fn watch(&self, request: &CreateWatch, limits: Limits) -> Client {
        let (handle, mut receiver) = self.hub.open(limits);
        handle.create(request);
        let message = block_on(receiver.recv());
        let Some(WatchMessage::Created { revision, .. }) = message else { panic!("expected Created, got {message:?}") };
        let next_revision = if request.start_revision == 0 { revision + 1 } else { request.start_revision };
        Client { handle, receiver, next_revision }
    }

    fn watch_from(&self, start_revision: i64) -> Client {
        self.watch(&request(start_revision), Limits::default())
    }
}

fn request(start_revision: i64) -> CreateWatch {
    CreateWatch {
        id: None,
        range: KeyRange::all(),
        start_revision,
        progress_notify: false,
        filters: Filters::default(),
        prev_kv: false,
        fragment: false,
    }
}

/// A stream with one watcher. Every revision has exactly one event for it.
struct Client {
    handle: StreamHandle,
    receiver: StreamReceiver,
    next_revision: i64,
}

impl Client {
    /// Receives one message and checks its place in the sequence. Returns the revision of a
    /// progress notification.
    fn receive(&mut self) -> Option<i64> {
        match block_on(self.receiver.recv()) {
            Some(WatchMessage::Events { events, .. }) => {
                for event in events.iter() {
                    assert_eq!(event.revision.main, self.next_revision, "an event was lost, repeated or reordered");
                    self.next_revision += 1;
                }
                None
            }
            Some(WatchMessage::Progress { revision, .. }) => {
                assert_eq!(revision, self.next_revision - 1, "the progress notification does not match the events");
                Some(revision)
            }
            other => panic!("unexpected message {other:?}"),
        }
    }

    /// Receives all events up to `last_revision`. A progress request then shows that no duplicate
    /// follows.
    fn expect_events_through(&mut self, last_revision: i64) {
        while self.next_revision <= last_revision {
            self.receive();
        }
        self.handle.progress();
        assert_eq!(self.receive(), Some(last_revision));
    }
}

#[test]
fn inline_delivery_never_overtakes_the_fan_out_thread() {
    check_schedules(900, || {
        let member = Member::start();
        let clients = [member.watch_from(0), member.watch_from(0)];
        scope(|threads| {
            for mut client in clients {
                threads.spawn(move || client.expect_events_through(7));
            }
            member.apply(&[2, 1, 2, 1]);
        });
    });
}

/// Without watchers, `publish` drops the events and does not wake the fan-out thread.
#[test]
fn first_watcher_created_during_a_publish_gets_every_later_event() {
    check_schedules(1500, || {
        let member = Member::start();
        scope(|threads| {
            threads.spawn(|| member.apply(&[1, 1]));
            member.watch_from(0).expect_events_through(3);
        });
    });
}

/// The hub can deliver a revision after `create` has read the store's revision and before it adds
/// the watcher.
#[test]
fn second_watcher_created_during_a_publish_gets_every_later_event() {
    check_schedules(900, || {
        let member = Member::start();
        let _first = member.watch_from(0);
        scope(|threads| {
            threads.spawn(|| member.apply(&[1, 1]));
            member.watch_from(0).expect_events_through(3);
        });
    });
}

#[test]
fn watcher_catching_up_during_publishes_gets_each_event_once() {
    check_schedules(900, || {
        let member = Member::start();
        member.apply(&[3]);
        scope(|threads| {
            threads.spawn(|| member.apply(&[1, 2, 1]));
            threads.spawn(|| member.watch_from(4).expect_events_through(8));
            member.watch_from(2).expect_events_through(8);
        });
    });
}

/// The stream has room for one message, so its watcher keeps changing between live and lagging.
#[test]
fn watcher_on_a_full_stream_resumes_when_the_client_reads() {
    check_schedules(900, || {
        let member = Member::start();
        let mut client = member.watch(&request(0), Limits { stream_bytes: 1, ..Limits::default() });
        scope(|threads| {
            threads.spawn(|| member.apply(&[1, 1, 2, 1]));
            client.expect_events_through(6);
        });
    });
}

/// A reset drops the queued batches, as a snapshot installation does.
#[test]
fn watcher_reads_the_revisions_skipped_by_a_reset_from_history() {
    check_schedules(900, || {
        let member = Member::start();
        let mut client = member.watch_from(0);
        scope(|threads| {
            threads.spawn(|| {
                member.apply(&[2]);
                member.hub.reset(put(&member.store).revision);
                member.apply(&[1]);
            });
            client.expect_events_through(5);
        });
    });
}

#[test]
fn progress_notification_follows_the_events_written_before_the_request() {
    check_schedules(900, || {
        let member = Member::start();
        member.apply(&[2]);
        scope(|threads| {
            threads.spawn(|| member.apply(&[2, 1]));
            let mut client = member.watch_from(2);
            let requested_at = member.store.revision();
            client.handle.progress();
            let notified = std::iter::repeat_with(|| client.receive()).flatten().next();
            assert!(notified >= Some(requested_at));
        });
    });
}

/// After a tick without jobs, the fan-out thread waits without a timeout.
#[test]
fn idle_fan_out_thread_wakes_for_a_new_watcher_with_periodic_progress() {
    check_schedules(900, || {
        let member = Member::start();
        scope(|threads| {
            threads.spawn(|| (0..2).for_each(|_| advance_clock(CLOCK_STEP)));
            let mut client = member.watch(&CreateWatch { progress_notify: true, ..request(0) }, Limits::default());
            for _ in 0..1000 {
                if let Some(message) = client.receiver.try_recv() {
                    return assert!(matches!(message, WatchMessage::Progress { revision: 1, .. }), "{message:?}");
                }
                advance_clock(CLOCK_STEP);
                yield_now();
            }
            panic!("no periodic progress notification arrived");
        });
    });
}

#[test]
fn blocked_request_resumes_when_the_client_reads_a_response() {
    check_schedules(600, || {
        let member = Member::start();
        let (handle, mut receiver) = member.hub.open(Limits { answers: 1, ..Limits::default() });
        scope(|threads| {
            threads.spawn(|| {
                for _ in 0..3 {
                    block_on(handle.ready());
                    handle.create(&request(0));
                }
            });
            for expected in 0..3 {
                assert!(matches!(block_on(receiver.recv()), Some(WatchMessage::Created { id, .. }) if id == expected));
            }
        });
    });
}

#[test]
fn dropping_the_hub_ends_its_threads_and_wakes_a_waiting_receiver() {
    check_schedules(600, || {
        let member = Member::start();
        let mut client = member.watch_from(0);
        scope(|threads| {
            threads.spawn(move || assert!(block_on(client.receiver.recv()).is_none()));
            drop(member);
        });
    });
}
