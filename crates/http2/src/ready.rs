//! Which streams of a connection have something to do.
//!
//! A connection looks after all its streams itself, in one task. Each has a waker that notes its place here and wakes the connection, once for any
//! number of them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use parking_lot::Mutex;

#[derive(Default)]
pub(super) struct ReadyQueue(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    places: Vec<usize>,
    connection: Option<Waker>,
}

impl ReadyQueue {
    fn push(&self, place: usize) {
        let mut waiting = self.0.lock();
        waiting.places.push(place);
        // Whoever came first has woken the connection.
        if waiting.places.len() == 1
            && let Some(connection) = &waiting.connection
        {
            connection.wake_by_ref();
        }
    }

    /// Moves the places noted so far to `into`, which is empty. With the next one the connection is woken.
    pub(super) fn take(&self, into: &mut Vec<usize>, cx: &Context<'_>) {
        let mut waiting = self.0.lock();
        if !waiting.connection.as_ref().is_some_and(|known| known.will_wake(cx.waker())) {
            waiting.connection = Some(cx.waker().clone());
        }
        std::mem::swap(&mut waiting.places, into);
    }
}

/// The waker of a place. One place has many streams, one after the other: a late call for an earlier one costs the next a look.
///
/// Any thread may wake it. The connection clears `noted` before it polls the stream, so a wake-up
/// during the poll queues the place again.
pub(super) struct PlaceWaker {
    place: usize,
    noted: AtomicBool,
    queue: Arc<ReadyQueue>,
}

impl PlaceWaker {
    pub(super) fn new(place: usize, queue: Arc<ReadyQueue>) -> Arc<Self> {
        Arc::new(Self { place, noted: AtomicBool::new(false), queue })
    }

    /// The connection looks now; what happens from here on is to be noted again.
    pub(super) fn looking(&self) {
        self.noted.swap(false, Ordering::AcqRel);
    }
}

impl Wake for PlaceWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.noted.swap(true, Ordering::AcqRel) {
            self.queue.push(self.place);
        }
    }
}
