//! Limits how many clusters restart healthy members at once, and starts no rollout while one has failed.
//!
//! The clusters' `status.rollout` is the record. This is its copy in memory, with the permits that are not stored yet.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use crate::crd::status::RolloutState;

/// The default of `--max-rollouts`.
pub const DEFAULT_LIMIT: usize = 3;

/// The rollouts of all clusters.
#[derive(Debug)]
pub struct Fleet {
    limit: usize,
    /// The running and failed rollouts, by `NAMESPACE/NAME`.
    permits: Mutex<BTreeMap<String, RolloutState>>,
}

impl Default for Fleet {
    fn default() -> Self {
        Self::new(DEFAULT_LIMIT)
    }
}

impl Fleet {
    /// Returns a fleet with at most `limit` rollouts at once. With 0, none starts.
    pub fn new(limit: usize) -> Self {
        Self { limit, permits: Mutex::default() }
    }

    fn permits(&self) -> MutexGuard<'_, BTreeMap<String, RolloutState>> {
        self.permits.lock().expect("the lock is not poisoned")
    }

    /// Gives the cluster a permit, or returns why it must wait.
    pub fn request(&self, namespace: &str, name: &str) -> Option<String> {
        let (key, mut permits) = (format!("{namespace}/{name}"), self.permits());
        if permits.contains_key(&key) {
            return None;
        }
        if let Some((failed, _)) = permits.iter().find(|(_, state)| **state == RolloutState::Failed) {
            return Some(format!("rollouts are halted until {failed} is repaired, reverted or paused"));
        }
        if permits.len() >= self.limit {
            return Some(format!("the operator's limit of {} concurrent rollouts is reached", self.limit));
        }
        permits.insert(key, RolloutState::Running);
        None
    }

    /// Records the state in the cluster's status.
    pub fn record(&self, namespace: &str, name: &str, state: Option<RolloutState>) {
        let key = format!("{namespace}/{name}");
        match state {
            None | Some(RolloutState::Waiting) => self.permits().remove(&key),
            Some(state) => self.permits().insert(key, state),
        };
    }
}
