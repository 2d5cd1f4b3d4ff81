//! Bounds the concurrent full reconciles of clusters, in three queues that do not delay each other.
//!
//! A change to a whole fleet would otherwise saturate the API server, and the probes of broken clusters would take every permit.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::{Notify, Semaphore, SemaphorePermit};

use crate::crd::ClusterStatus;
use crate::status::is_settled;

/// These reconciles wait only for the API server, so more of them would only raise its latency.
const MAX_HEALTHY: usize = 4;
/// These mostly wait for members that do not respond.
const MAX_BROKEN: usize = 16;
const MAX_URGENT: usize = 16;

type Signals = HashMap<(String, String), Arc<Notify>>;

pub struct Queues {
    healthy: Semaphore,
    broken: Semaphore,
    /// For clusters with an operation in progress, or with a changed pod or claim.
    urgent: Semaphore,
    /// Each cluster's signal for such a change, by namespace and name.
    signals: Mutex<Signals>,
}

impl Default for Queues {
    fn default() -> Self {
        let [healthy, broken, urgent] = [MAX_HEALTHY, MAX_BROKEN, MAX_URGENT].map(Semaphore::new);
        Self { healthy, broken, urgent, signals: Mutex::default() }
    }
}

impl Queues {
    fn signals(&self) -> MutexGuard<'_, Signals> {
        self.signals.lock().expect("the lock is not poisoned")
    }

    /// Moves the cluster's next reconcile to the urgent queue, even if it already waits in another.
    pub fn expedite(&self, namespace: &str, name: &str) {
        self.signals().get(&(namespace.into(), name.into())).inspect(|signal| signal.notify_one());
    }

    /// Removes the entry of a deleted cluster.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.signals().remove(&(namespace.into(), name.into()));
    }

    /// Waits for a permit in the queue that the cluster's last `status` selects.
    pub async fn acquire(&self, namespace: &str, name: &str, status: Option<&ClusterStatus>) -> SemaphorePermit<'_> {
        let signal = self.signals().entry((namespace.into(), name.into())).or_default().clone();
        let queue = match status {
            Some(status) if status.operation.is_some() => &self.urgent,
            Some(status) if !is_settled(status) => &self.broken,
            _ => &self.healthy,
        };
        let permit = tokio::select! {
            biased;
            () = signal.notified() => self.urgent.acquire().await,
            permit = queue.acquire() => permit,
        };
        permit.expect("the semaphores are never closed")
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;
    use serde_json::json;

    use super::*;

    #[test]
    fn repair_waits_neither_for_healthy_nor_for_broken_clusters() {
        let queues = Queues::default();
        let now = crate::now();
        let condition =
            json!({"type": "Ready", "status": "False", "reason": "QuorumLost", "message": "", "lastTransitionTime": now});
        let broken: ClusterStatus = serde_json::from_value(json!({"conditions": [condition]})).unwrap();
        let operation = json!({"type": "Replace", "step": "", "startedAt": now, "stepAt": now, "attempt": 0});
        let repairing = ClusterStatus { operation: serde_json::from_value(operation).unwrap(), ..broken.clone() };
        let fill = |status| Vec::from_iter(std::iter::from_fn(|| queues.acquire("ns", "other", status).now_or_never()));
        let (healthy_permits, broken_permits) = (fill(None), fill(Some(&broken)));
        assert_eq!((healthy_permits.len(), broken_permits.len()), (MAX_HEALTHY, MAX_BROKEN));

        let mut waiting = pin!(queues.acquire("ns", "kv", None));
        assert!(waiting.as_mut().now_or_never().is_none());
        queues.expedite("ns", "kv");
        assert!(waiting.now_or_never().is_some());
        assert!(queues.acquire("ns", "kv", Some(&repairing)).now_or_never().is_some());
        assert!(queues.acquire("ns", "kv", None).now_or_never().is_none());
    }
}
