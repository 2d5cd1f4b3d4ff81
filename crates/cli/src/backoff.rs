//! The pauses of a retry loop that starts over after a success.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// Pauses that double up to a maximum.
pub struct Backoff {
    builder: ExponentialBuilder,
    pauses: ExponentialBackoff,
}

impl Backoff {
    pub fn new(first: Duration, longest: Duration) -> Self {
        let builder = ExponentialBuilder::new().with_min_delay(first).with_max_delay(longest).without_max_times();
        Self { builder, pauses: builder.build() }
    }

    /// Returns the next pause.
    pub fn pause(&mut self) -> Duration {
        self.pauses.next().expect("the number of pauses has no limit")
    }

    /// Starts over with the first pause.
    pub fn reset(&mut self) {
        self.pauses = self.builder.build();
    }
}
