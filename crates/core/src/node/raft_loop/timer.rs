//! Alarm: wakes the loop's task at a time of the member's clock.

use crate::env::clock::Clock;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};

/// One timer that is set anew only when its time changes: most turns of the loop leave it alone.
pub(super) struct LoopTimer {
    /// When the member's clock stood at zero.
    origin: Instant,
    sleep: Pin<Box<Sleep>>,
}

impl LoopTimer {
    pub fn new(clock: &Clock) -> Self {
        let now = Instant::now();
        Self { origin: now.checked_sub(clock.now()).unwrap_or(now), sleep: Box::pin(sleep_until(now)) }
    }

    /// Goes off once the clock shows `time`.
    pub fn set(&mut self, time: Duration) {
        let at = self.origin + time;
        if self.sleep.deadline() != at {
            self.sleep.as_mut().reset(at);
        }
    }

    /// Ready when the time has come.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.sleep.as_mut().poll(cx)
    }
}
