//! Remembers what the last full reconcile of an object read, until a watch reports a change.
//!
//! While an object is idle, its reconciles query only its pods, and not the API server.

pub mod cluster;
pub mod schedule;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::MAX_IDLE_TIME;

struct Entry<T> {
    /// The number of changes so far.
    changes: u64,
    idle: Option<(Instant, Arc<T>)>,
}

/// The idle objects of one kind, by namespace and name.
pub struct IdleObjects<T>(Mutex<HashMap<(String, String), Entry<T>>>);

impl<T> Default for IdleObjects<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Entry<T> {
    fn wake(&mut self) {
        (self.changes, self.idle) = (self.changes + 1, None);
    }
}

impl<T> IdleObjects<T> {
    fn entries(&self) -> MutexGuard<'_, HashMap<(String, String), Entry<T>>> {
        self.0.lock().expect("the lock is not poisoned")
    }

    /// Changes an existing entry. Events for an object's dependents also arrive after its deletion.
    fn update(&self, namespace: &str, name: &str, change: impl FnOnce(&mut Entry<T>)) {
        self.entries().entry((namespace.into(), name.into())).and_modify(change);
    }

    /// Makes the object's next reconcile a full one.
    pub fn wake(&self, namespace: &str, name: &str) {
        self.update(namespace, name, Entry::wake);
    }

    /// Wakes every object in `namespace`.
    pub fn wake_all(&self, namespace: &str) {
        self.entries().iter_mut().filter(|(key, _)| key.0 == namespace).for_each(|(_, entry)| entry.wake());
    }

    /// Removes the entry of a deleted object.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.entries().remove(&(namespace.into(), name.into()));
    }

    /// Wakes the object before a full reconcile. Returns the token for [`Self::mark_idle`].
    pub fn begin(&self, namespace: &str, name: &str) -> u64 {
        let mut entries = self.entries();
        let entry = entries.entry((namespace.into(), name.into())).or_insert(Entry { changes: 0, idle: None });
        entry.wake();
        entry.changes
    }

    /// Marks the object idle for at most `limit`, unless it has changed since [`Self::begin`] returned `token`.
    pub fn mark_idle(&self, namespace: &str, name: &str, token: u64, state: T, limit: Duration) {
        // The objects of an operator that has just started should not all wake at once.
        let until = Instant::now() + limit.min(MAX_IDLE_TIME.mul_f64(rand::random_range(0.8..1.0)));
        self.update(namespace, name, |entry| entry.idle = (entry.changes == token).then(|| (until, Arc::new(state))));
    }

    /// Returns the state of an idle object.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<T>> {
        let idle = self.entries().get(&(namespace.into(), name.into()))?.idle.clone();
        idle.filter(|(until, _)| Instant::now() < *until).map(|(_, state)| state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_is_idle_only_after_a_full_reconcile_without_a_concurrent_change() {
        let all = IdleObjects::default();
        let mark = |token, limit| {
            all.mark_idle("ns", "kv", token, (), limit);
            all.get("ns", "kv").is_some()
        };
        let token = all.begin("ns", "kv");
        assert!(mark(token, Duration::MAX) && all.get("other", "kv").is_none());
        all.wake("ns", "kv");
        assert!(all.get("ns", "kv").is_none() && !mark(token, Duration::MAX));
        assert!(!mark(all.begin("ns", "kv"), Duration::ZERO));
        assert!(mark(all.begin("ns", "kv"), Duration::MAX));
        all.wake_all("other");
        assert!(all.get("ns", "kv").is_some());
        all.wake_all("ns");
        assert!(all.get("ns", "kv").is_none());
    }

    #[test]
    fn deleted_object_leaves_no_entry() {
        let all = IdleObjects::default();
        let token = all.begin("ns", "kv");
        all.forget("ns", "kv");
        all.wake("ns", "kv");
        all.mark_idle("ns", "kv", token, (), Duration::MAX);
        assert!(all.entries().is_empty());
    }
}
