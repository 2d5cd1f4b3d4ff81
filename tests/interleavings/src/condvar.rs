//! parking_lot's `Condvar`, which `shuttle-parking_lot` does not provide.

use shuttle_parking_lot::MutexGuard;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::thread::scheduling_point;
use std::time::{Instant, wake_at};

/// Wakes waiters in FIFO order and never spuriously, as parking_lot does. Timeouts use the virtual
/// clock. Each wait and each notification is a scheduling point.
#[derive(Default)]
pub struct Condvar {
    /// A real lock, which is never held across a scheduling point.
    waiters: real_parking_lot::Mutex<Waiters>,
}

#[derive(Default)]
struct Waiters {
    next_id: u64,
    queue: VecDeque<(u64, Option<Waker>)>,
}

pub struct WaitTimeoutResult(bool);

impl WaitTimeoutResult {
    pub fn timed_out(&self) -> bool {
        self.0
    }
}

impl Condvar {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn notify_one(&self) {
        self.notify(1);
    }

    pub fn notify_all(&self) {
        self.notify(usize::MAX);
    }

    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        self.block(guard, None);
    }

    pub fn wait_until<T>(&self, guard: &mut MutexGuard<'_, T>, deadline: Instant) -> WaitTimeoutResult {
        self.block(guard, Some(deadline))
    }

    fn notify(&self, max_waiters: usize) {
        scheduling_point();
        let mut waiters = self.waiters.lock();
        let count = waiters.queue.len().min(max_waiters);
        let wakers: Vec<_> = waiters.queue.drain(..count).filter_map(|(_, waker)| waker).collect();
        drop(waiters);
        wakers.into_iter().for_each(Waker::wake);
    }

    fn block<T>(&self, guard: &mut MutexGuard<'_, T>, deadline: Option<Instant>) -> WaitTimeoutResult {
        scheduling_point();
        // The waiter is queued before the mutex is released, so no later notification misses it.
        let id = {
            let mut waiters = self.waiters.lock();
            let id = waiters.next_id;
            waiters.next_id += 1;
            waiters.queue.push_back((id, None));
            id
        };
        MutexGuard::unlocked(guard, || shuttle::future::block_on(poll_fn(|context| self.poll(id, deadline, context.waker()))))
    }

    fn poll(&self, id: u64, deadline: Option<Instant>, waker: &Waker) -> Poll<WaitTimeoutResult> {
        let queue = &mut self.waiters.lock().queue;
        let Some(position) = queue.iter().position(|(waiter, _)| *waiter == id) else {
            return Poll::Ready(WaitTimeoutResult(false));
        };
        if let Some(deadline) = deadline {
            if deadline <= Instant::now() {
                queue.remove(position);
                return Poll::Ready(WaitTimeoutResult(true));
            }
            wake_at(deadline, waker.clone());
        }
        queue[position].1 = Some(waker.clone());
        Poll::Pending
    }
}
