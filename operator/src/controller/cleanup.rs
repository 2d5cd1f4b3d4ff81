//! Removes the gauges of deleted clusters and schedules, and their entries in `IdleObjects`.
//!
//! A `Delete` event alone is not enough: a reconcile in progress can write the state again, and a
//! watch that restarts does not report the deletions that it missed.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use kube::Resource;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::{self, Event};

/// Removes the state of the object with this namespace and name.
type Remove = dyn Fn(&str, &str) + Send + Sync;

/// Removes the state of each reconciled object when it is no longer in the controller's store.
pub struct Cleanup<K: Resource<DynamicType = ()> + 'static> {
    store: Store<K>,
    reconciled: Mutex<HashSet<ObjectRef<K>>>,
    remove: Box<Remove>,
}

impl<K: Resource<DynamicType = ()> + Clone> Cleanup<K> {
    pub fn new(store: Store<K>, remove: impl Fn(&str, &str) + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { store, reconciled: Mutex::default(), remove: Box::new(remove) })
    }

    /// Handles an event that the store has already applied.
    pub fn after_event(&self, event: &watcher::Result<Event<K>>) {
        if let Ok(Event::Delete(_) | Event::InitDone) = event {
            self.reconciled.lock().expect("the lock is not poisoned").retain(|object| !self.remove_if_deleted(object));
        }
    }

    /// Handles the end of a reconcile, which may have written state even if it failed.
    pub fn after_reconcile(&self, object: &K) {
        let object = ObjectRef::from_obj(object);
        let mut reconciled = self.reconciled.lock().expect("the lock is not poisoned");
        if !self.remove_if_deleted(&object) {
            reconciled.insert(object);
        }
    }

    fn remove_if_deleted(&self, object: &ObjectRef<K>) -> bool {
        let is_deleted = self.store.get(object).is_none();
        if is_deleted {
            (self.remove)(object.namespace.as_deref().unwrap_or_default(), &object.name);
        }
        is_deleted
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::runtime::reflector::{self, store::Writer};

    use super::*;
    use crate::metrics::Metrics;

    struct Fixture {
        writer: Writer<ConfigMap>,
        cleanup: Arc<Cleanup<ConfigMap>>,
        metrics: Arc<Metrics>,
    }

    fn object(name: &str) -> ConfigMap {
        serde_json::from_value(serde_json::json!({"metadata": {"namespace": "ns", "name": name}})).unwrap()
    }

    impl Fixture {
        /// Starts with the reconciled objects `hourly` and `nightly`.
        fn new() -> Self {
            let ((store, writer), metrics) = (reflector::store(), Arc::<Metrics>::default());
            let shared = metrics.clone();
            let cleanup = Cleanup::new(store, move |namespace, name| shared.without_schedule(namespace, name));
            let mut fixture = Self { writer, cleanup, metrics };
            for name in ["hourly", "nightly"] {
                fixture.send(Event::Apply(object(name)));
                fixture.finish_reconcile(name);
            }
            fixture
        }

        fn send(&mut self, event: Event<ConfigMap>) {
            self.writer.apply_watcher_event(&event);
            self.cleanup.after_event(&Ok(event));
        }

        fn finish_reconcile(&self, name: &str) {
            self.metrics.backup_due("ns", name, Some(1.0));
            self.cleanup.after_reconcile(&object(name));
        }

        fn published(&self) -> Vec<&str> {
            ["hourly", "nightly"].into_iter().filter(|name| self.metrics.text().contains(name)).collect()
        }
    }

    #[test]
    fn a_deletion_removes_the_metrics() {
        let mut fixture = Fixture::new();
        fixture.send(Event::Delete(object("hourly")));
        assert_eq!(fixture.published(), ["nightly"]);
        assert_eq!(fixture.cleanup.reconciled.lock().unwrap().len(), 1);
    }

    #[test]
    fn a_reconcile_that_outlives_its_object_leaves_no_metrics() {
        let mut fixture = Fixture::new();
        fixture.send(Event::Delete(object("hourly")));
        fixture.finish_reconcile("hourly");
        assert_eq!(fixture.published(), ["nightly"]);
    }

    #[test]
    fn a_deletion_that_the_watch_missed_removes_the_metrics() {
        let mut fixture = Fixture::new();
        fixture.send(Event::Init);
        fixture.send(Event::InitApply(object("nightly")));
        assert_eq!(fixture.published(), ["hourly", "nightly"]);
        fixture.send(Event::InitDone);
        assert_eq!(fixture.published(), ["nightly"]);
    }
}
