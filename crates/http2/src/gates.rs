//! The queues in which [`crate::admission`] makes expensive work wait.

use std::sync::{Arc, LazyLock};

use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

/// Large writes in progress may total this fraction of the account. A write exists in about five
/// copies on its way through the log.
const WRITE_SHARE: usize = 12;
/// One response of a connection is read from the store while another one is sent.
pub(crate) const RESPONSE_TURNS: usize = 2;
/// Blocking calls that one connection may run at a time in each lane. All connections may run four times as many.
pub(crate) static CONNECTION_SLOTS: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(4, |n| n.get().max(4)));

pub(crate) struct SharedGates {
    pub(crate) uploads: Mutex<()>,
    /// In KiB.
    writes: Arc<Semaphore>,
    max_write_permits: u32,
    /// By [`crate::admission::Lane`].
    pub(crate) slots: [Arc<Semaphore>; 2],
}

/// Passed before the shared gates, so that one connection cannot fill their queues.
pub(crate) struct ConnectionGates {
    /// Logins pass no shared gate here, because hashing has its own limit.
    pub(crate) logins: Semaphore,
    pub(crate) uploads: Mutex<()>,
    pub(crate) responses: Semaphore,
    pub(crate) slots: [Arc<Semaphore>; 2],
}

impl SharedGates {
    pub(crate) fn new(account_bytes: usize) -> Self {
        let max_write_permits = (account_bytes / WRITE_SHARE / 1024).clamp(1, 1 << 28) as u32;
        Self {
            uploads: Mutex::default(),
            writes: Arc::new(Semaphore::new(max_write_permits as usize)),
            max_write_permits,
            slots: std::array::from_fn(|_| Arc::new(Semaphore::new(4 * *CONNECTION_SLOTS))),
        }
    }

    /// Waits until the large writes in progress leave room for `bytes`.
    pub(crate) async fn admit_write(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let permits = u32::try_from(bytes / 1024).unwrap_or(u32::MAX).min(self.max_write_permits);
        self.writes.clone().acquire_many_owned(permits).await.ok()
    }
}

impl Default for ConnectionGates {
    fn default() -> Self {
        Self {
            logins: Semaphore::new(*CONNECTION_SLOTS),
            uploads: Mutex::default(),
            responses: Semaphore::new(RESPONSE_TURNS),
            slots: std::array::from_fn(|_| Arc::new(Semaphore::new(*CONNECTION_SLOTS))),
        }
    }
}
