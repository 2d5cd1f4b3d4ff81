//! Decides when to acknowledge the ping with which grpc-go estimates a connection's bandwidth. This module performs no I/O.
//!
//! grpc-go answers response data with such a ping unless one is pending, so a prompt acknowledgment costs a wakeup for each small
//! response. The estimate only serves to enlarge the client's window. It can therefore wait while that window is large enough.

use std::time::{Duration, Instant};

/// No other ping of grpc-go has this payload.
pub(crate) const PAYLOAD: [u8; 8] = [2, 4, 16, 16, 9, 14, 7, 7];
/// For this long after the window was full, acknowledgments are prompt. A late one inflates the client's round-trip time for
/// several samples, during which its window does not grow.
const PROMPT_PERIOD: Duration = Duration::from_secs(300);

/// A method that returns true requires the caller to send the acknowledgment.
#[derive(Default)]
pub(crate) struct BandwidthPing {
    /// The response bytes since the pending ping, if there is one.
    sent_bytes: Option<usize>,
    window_full_at: Option<Instant>,
}

impl BandwidthPing {
    /// Records a ping. The previous one must have been [taken](Self::take).
    pub fn receive(&mut self, now: Instant) -> bool {
        let is_prompt = self.window_full_at.is_some_and(|at| now - at < PROMPT_PERIOD);
        self.sent_bytes = (!is_prompt).then_some(0);
        is_prompt
    }

    /// Records response bytes. The ping waits for half of `window`, because grpc-go enlarges its window after two thirds.
    pub fn record_data(&mut self, bytes: usize, window: i64) -> bool {
        self.sent_bytes = self.sent_bytes.map(|sent| sent + bytes);
        self.sent_bytes.is_some_and(|sent| 2 * sent as i64 >= window) && self.take()
    }

    pub fn record_full_window(&mut self, now: Instant) -> bool {
        self.window_full_at = Some(now);
        self.take()
    }

    pub fn take(&mut self) -> bool {
        self.sent_bytes.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_window_makes_acknowledgments_prompt_for_a_while() {
        let (mut ping, now) = (BandwidthPing::default(), Instant::now());
        assert!(!ping.receive(now) && !ping.record_data(499, 1000) && ping.record_data(1, 1000) && !ping.record_data(900, 1000));
        assert!(!ping.receive(now) && ping.record_full_window(now) && !ping.record_full_window(now));
        assert!(ping.receive(now + PROMPT_PERIOD / 2) && !ping.take());
        assert!(!ping.receive(now + PROMPT_PERIOD) && ping.take());
    }
}
