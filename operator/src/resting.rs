//! Remembers what the last full reconcile of an object read, until a watch reports a change.
//!
//! While an object rests, its reconciles ask only its pods, and not the API server.

pub mod cluster;
pub mod schedule;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The longest time without a full reconcile. It bounds the repair of anything that no watch reports.
const LONGEST: Duration = Duration::from_secs(1800);

struct Entry<T> {
    /// The number of changes so far.
    changes: u64,
    rest: Option<(Instant, Arc<T>)>,
}

/// The rests of one kind of object, by namespace and name.
pub struct Rests<T>(Mutex<HashMap<(String, String), Entry<T>>>);

impl<T> Default for Rests<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Entry<T> {
    fn disturb(&mut self) {
        (self.changes, self.rest) = (self.changes + 1, None);
    }
}

impl<T> Rests<T> {
    fn entries(&self) -> MutexGuard<'_, HashMap<(String, String), Entry<T>>> {
        self.0.lock().expect("the lock is not poisoned")
    }

    /// Changes an existing entry. Events for an object's dependents also arrive after its deletion.
    fn update(&self, namespace: &str, name: &str, change: impl FnOnce(&mut Entry<T>)) {
        self.entries().entry((namespace.into(), name.into())).and_modify(change);
    }

    /// Ends the object's rest, because something of it has changed.
    pub fn disturb(&self, namespace: &str, name: &str) {
        self.update(namespace, name, Entry::disturb);
    }

    /// Ends the rest of every object in `namespace`.
    pub fn disturb_all(&self, namespace: &str) {
        self.entries().iter_mut().filter(|(key, _)| key.0 == namespace).for_each(|(_, entry)| entry.disturb());
    }

    /// Removes the entry of a deleted object.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.entries().remove(&(namespace.into(), name.into()));
    }

    /// Ends the rest before a full reconcile. Returns the token for [`Self::rest`].
    pub fn begin(&self, namespace: &str, name: &str) -> u64 {
        let mut entries = self.entries();
        let entry = entries.entry((namespace.into(), name.into())).or_insert(Entry { changes: 0, rest: None });
        entry.disturb();
        entry.changes
    }

    /// Lets the object rest for at most `limit`, unless it has changed since [`Self::begin`] returned `token`.
    pub fn rest(&self, namespace: &str, name: &str, token: u64, state: T, limit: Duration) {
        // The objects of an operator that has just started should not all wake at once.
        let until = Instant::now() + limit.min(LONGEST.mul_f64(rand::random_range(0.8..1.0)));
        self.update(namespace, name, |entry| entry.rest = (entry.changes == token).then(|| (until, Arc::new(state))));
    }

    /// Returns the state of a resting object.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<T>> {
        let rest = self.entries().get(&(namespace.into(), name.into()))?.rest.clone();
        rest.filter(|(until, _)| Instant::now() < *until).map(|(_, state)| state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_needs_a_full_reconcile_without_a_concurrent_change() {
        let all = Rests::default();
        let rest = |token, limit| {
            all.rest("ns", "kv", token, (), limit);
            all.get("ns", "kv").is_some()
        };
        let token = all.begin("ns", "kv");
        assert!(rest(token, Duration::MAX) && all.get("other", "kv").is_none());
        all.disturb("ns", "kv");
        assert!(all.get("ns", "kv").is_none() && !rest(token, Duration::MAX));
        assert!(!rest(all.begin("ns", "kv"), Duration::ZERO));
        assert!(rest(all.begin("ns", "kv"), Duration::MAX));
        all.disturb_all("other");
        assert!(all.get("ns", "kv").is_some());
        all.disturb_all("ns");
        assert!(all.get("ns", "kv").is_none());
    }

    #[test]
    fn deleted_object_leaves_no_entry() {
        let all = Rests::default();
        let token = all.begin("ns", "kv");
        all.forget("ns", "kv");
        all.disturb("ns", "kv");
        all.rest("ns", "kv", token, (), Duration::MAX);
        assert!(all.entries().is_empty());
    }
}
