//! A virtual clock. It starts at zero in each execution and moves only in [`advance_clock`].
//!
//! A timeout therefore cannot hide a lost wake-up, and a schedule does not depend on machine load.

use std::cell::{Cell, RefCell};
use std::ops::{Add, Sub};
use std::task::Waker;
pub use std::time::*;

// Shuttle runs all threads of an execution on one OS thread, so they share these variables.
std::thread_local! {
    static NOW: Cell<Instant> = const { Cell::new(Instant(Duration::ZERO)) };
    static TIMERS: RefCell<Vec<(Instant, Waker)>> = const { RefCell::new(Vec::new()) };
}

/// Resets the clock and drops all timers. Call this at the start of each execution.
pub fn reset_clock() {
    NOW.set(Instant(Duration::ZERO));
    TIMERS.take();
}

/// Moves the clock forward by `step` and fires the timers that are due.
pub fn advance_clock(step: Duration) {
    crate::thread::scheduling_point();
    let now = NOW.get() + step;
    NOW.set(now);
    let due: Vec<_> = TIMERS.with_borrow_mut(|timers| timers.extract_if(.., |(deadline, _)| *deadline <= now).collect());
    due.into_iter().for_each(|(_, waker)| waker.wake());
}

/// Wakes `waker` when [`advance_clock`] reaches `deadline`.
pub fn wake_at(deadline: Instant, waker: Waker) {
    TIMERS.with_borrow_mut(|timers| timers.push((deadline, waker)));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(Duration);

impl Instant {
    pub fn now() -> Self {
        NOW.get()
    }

    pub fn elapsed(&self) -> Duration {
        Self::now() - *self
    }

    pub fn duration_since(&self, earlier: Self) -> Duration {
        *self - earlier
    }

    pub fn saturating_duration_since(&self, earlier: Self) -> Duration {
        *self - earlier
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}
