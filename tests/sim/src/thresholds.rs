//! Draws the sizes that select a code path, small enough for the simulated workload to cross them.

use crate::rng::Rng;
use quorate::mvcc::{HoldLimits, Thresholds};
use quorate::node::RaftMemory;
use quorate::state::ancestry::MAX_EPOCHS;
use quorate::watch::HubOptions;
use std::time::Duration;

/// Returns `default` in 25% of the draws, and otherwise a value in `low..=high`.
fn draw(rng: &mut Rng, default: usize, low: u64, high: u64) -> usize {
    if rng.chance(25) { default } else { rng.between(low, high) as usize }
}

/// Draws the thresholds of one process's store. They differ between members, so the comparison of
/// the members also shows that no threshold changes a result.
pub fn for_store(rng: &mut Rng) -> Thresholds {
    let default = Thresholds::DEFAULT;
    let max_idle = Duration::from_millis(rng.between(50, 1500));
    let short_holds = HoldLimits { max_idle, max_wait: 2 * max_idle, max_written_bytes: rng.between(100, 2000) };
    Thresholds {
        max_event_bytes: draw(rng, default.max_event_bytes, 0, 600),
        max_applied_response_bytes: draw(rng, default.max_applied_response_bytes, 0, 150),
        first_read_pairs: draw(rng, default.first_read_pairs, 1, 3),
        interval_keys: draw(rng, default.interval_keys as usize, 1, 4) as i64,
        index_rows_per_revision: draw(rng, default.index_rows_per_revision, 5, 500),
        holds: if rng.chance(50) { short_holds } else { default.holds },
    }
}

/// Draws the memory of one process's unapplied entries.
pub fn entry_bytes(rng: &mut Rng) -> usize {
    draw(rng, RaftMemory::default().entries, 2 << 10, 12 << 10)
}

/// Draws the number of epochs that one member records.
pub fn max_epochs(rng: &mut Rng) -> usize {
    draw(rng, MAX_EPOCHS, 1, 4)
}

/// Draws the options of one process's watch hub.
pub fn for_hub(rng: &mut Rng) -> HubOptions {
    let default = HubOptions::default();
    HubOptions {
        shards: 2,
        progress_interval: Duration::from_millis(900),
        seed: rng.draw(),
        chunk_bytes: draw(rng, default.chunk_bytes, 8, 120),
        queue_bytes: draw(rng, default.queue_bytes, 100, 1500),
        message_bytes: draw(rng, default.message_bytes, 20, 400),
    }
}
