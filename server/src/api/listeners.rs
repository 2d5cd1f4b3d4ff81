//! Those who follow this member's activity, each with a table of its own. Whoever went away is forgotten at the next call.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use parking_lot::Mutex;
use quorate_insight::activity::{Client, Tally};
use quorate_proto::insight;

/// Who may listen at the same time.
pub const LISTENERS: usize = 16;

/// Those who listen.
///
/// Lock order: `tallies`, then one tally. `active` is written only under `tallies`.
#[derive(Default)]
pub struct Listeners {
    /// How many there are, or were at the last call.
    active: AtomicUsize,
    tallies: Mutex<Vec<Weak<Mutex<Tally>>>>,
}

impl Listeners {
    /// Whether a call is to be counted.
    pub fn are_there(&self) -> bool {
        self.active.load(Relaxed) > 0
    }

    /// Takes one more; false when there are too many.
    pub fn join(&self, tally: &Arc<Mutex<Tally>>) -> bool {
        let mut tallies = self.tallies.lock();
        tallies.retain(|tally| tally.strong_count() > 0);
        if tallies.len() >= LISTENERS {
            return false;
        }
        tallies.push(Arc::downgrade(tally));
        self.active.store(tallies.len(), Relaxed);
        true
    }

    /// Counts a call for all of them.
    pub fn count(&self, client: &Arc<Client>, changes: &[(&[u8], insight::Calls)]) {
        let mut tallies = self.tallies.lock();
        tallies.retain(|tally| {
            let Some(tally) = tally.upgrade() else { return false };
            let mut tally = tally.lock();
            changes.iter().for_each(|(key, calls)| tally.add(key, client, calls));
            true
        });
        self.active.store(tallies.len(), Relaxed);
    }
}
