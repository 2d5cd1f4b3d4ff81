//! Bounds the concurrent full reconciles of clusters, in three queues that do not delay each other.
//!
//! A change to a whole fleet would otherwise saturate the API server, and the probes of broken clusters would take every permit.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use futures::FutureExt;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// These reconciles mostly wait for the API server, so more of them would only raise its latency.
const MAX_SETTLED: usize = 4;
/// These may wait for members that do not respond.
const MAX_UNSETTLED: usize = 16;
const MAX_URGENT: usize = 16;

type Signals = HashMap<(String, String), Arc<Notify>>;

pub struct Queues {
    settled: Semaphore,
    /// For clusters that are broken, or have an operation in progress.
    unsettled: Semaphore,
    /// For clusters with a changed pod or claim.
    urgent: Semaphore,
    /// Each cluster's signal for such a change, by namespace and name.
    signals: Mutex<Signals>,
}

impl Default for Queues {
    fn default() -> Self {
        let [settled, unsettled, urgent] = [MAX_SETTLED, MAX_UNSETTLED, MAX_URGENT].map(Semaphore::new);
        Self { settled, unsettled, urgent, signals: Mutex::default() }
    }
}

impl Queues {
    fn signals(&self) -> MutexGuard<'_, Signals> {
        self.signals.lock().expect("the lock is not poisoned")
    }

    /// Adds the cluster's next reconcile to the urgent queue too, even if it is already waiting.
    pub fn expedite(&self, namespace: &str, name: &str) {
        self.signals().get(&(namespace.into(), name.into())).inspect(|signal| signal.notify_one());
    }

    /// Removes the entry of a deleted cluster.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.signals().remove(&(namespace.into(), name.into()));
    }

    /// Waits for a permit for a full reconcile.
    pub async fn acquire(&self, namespace: &str, name: &str, is_settled: bool) -> SemaphorePermit<'_> {
        let signal = self.signals().entry((namespace.into(), name.into())).or_default().clone();
        let queue = if is_settled { &self.settled } else { &self.unsettled };
        let permit = tokio::select! {
            biased;
            permit = signal.notified().then(|()| self.urgent.acquire()) => permit,
            permit = queue.acquire() => permit,
        };
        permit.expect("the semaphores are never closed")
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[test]
    fn changed_pod_overtakes_full_queues() {
        let queues = Queues::default();
        let fill = |is_settled| Vec::from_iter(std::iter::from_fn(|| queues.acquire("ns", "other", is_settled).now_or_never()));
        let (settled, unsettled) = (fill(true), fill(false));
        assert_eq!((settled.len(), unsettled.len()), (MAX_SETTLED, MAX_UNSETTLED));
        for is_settled in [true, false] {
            let mut waiting = pin!(queues.acquire("ns", "kv", is_settled));
            assert!(waiting.as_mut().now_or_never().is_none());
            queues.expedite("ns", "kv");
            assert!(waiting.now_or_never().is_some());
        }
    }

    #[test]
    fn full_urgent_queue_delays_no_cluster() {
        let queues = Queues::default();
        let _all = queues.urgent.try_acquire_many(MAX_URGENT.try_into().unwrap()).unwrap();
        for _ in 0..2 {
            assert!(queues.acquire("ns", "kv", true).now_or_never().is_some());
            queues.expedite("ns", "kv");
        }
    }
}
