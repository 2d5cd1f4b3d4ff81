//! Sizes at which the store and the state machine switch to another code path.
//!
//! No threshold changes the result of a command, so members may use different ones. The server uses
//! the defaults. The simulator draws small values for each process so that it reaches every path.

use super::HoldLimits;

/// The thresholds of one store.
#[derive(Clone, Copy, Debug)]
pub struct Thresholds {
    /// The memory of the events that one entry buffers for watchers. Watchers read further ones from the history.
    pub max_event_bytes: usize,
    /// Bytes of key-values that apply loads for one entry's responses. The rest is read later.
    pub max_applied_response_bytes: usize,
    /// Key-values in the first read of a stored list, when their size is still unknown.
    pub first_read_pairs: usize,
    /// The target number of keys in a counted interval. An interval is split at twice as many.
    pub interval_keys: i64,
    /// The rows of `latest` and `hist` that a watcher may read for each revision that it might skip.
    pub index_rows_per_revision: usize,
    pub holds: HoldLimits,
}

impl Thresholds {
    pub const DEFAULT: Self = Self {
        max_event_bytes: 4 << 20,
        max_applied_response_bytes: 1 << 20,
        first_read_pairs: 4,
        interval_keys: 256,
        index_rows_per_revision: 1,
        holds: HoldLimits::DEFAULT,
    };
}
