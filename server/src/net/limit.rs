//! Limit: how many connections of a kind may be open at a time.
//!
//! Each connection holds a place. If none is free, the oldest connection that has not completed its
//! handshake or begun a request gives up its place. If there is none, new connections wait in the
//! kernel's queue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

/// That the limit is reached is said at most this often.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// A younger connection is never evicted.
const MIN_EVICTION_AGE: Duration = Duration::from_secs(1);

/// The places of one kind of connections.
#[derive(Debug)]
pub struct ConnectionLimit {
    places: Arc<Semaphore>,
    most: usize,
    warned: Mutex<Option<Instant>>,
    /// The connections that may be evicted, oldest first.
    evictable: Mutex<BTreeMap<u64, (Instant, CancellationToken)>>,
    next_id: AtomicU64,
}

/// The place of one connection.
pub(super) struct Place {
    limit: Arc<ConnectionLimit>,
    id: u64,
    /// Cancelled when the connection must close.
    pub(super) evicted: CancellationToken,
    _permit: OwnedSemaphorePermit,
}

impl Place {
    /// Protects the connection from eviction.
    pub(super) fn establish(&self) {
        self.limit.evictable.lock().remove(&self.id);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.establish();
    }
}

impl ConnectionLimit {
    /// At most `most` connections at a time, at least one.
    pub fn new(most: usize) -> Arc<Self> {
        let most = most.clamp(1, Semaphore::MAX_PERMITS);
        Arc::new(Self {
            places: Arc::new(Semaphore::new(most)),
            most,
            warned: Mutex::default(),
            evictable: Mutex::default(),
            next_id: AtomicU64::new(0),
        })
    }

    /// How many connections may be open at a time.
    pub fn most(&self) -> usize {
        self.most
    }

    /// The next free place, for the listener `name`.
    pub(super) async fn place(self: &Arc<Self>, name: &str) -> Place {
        let permit = self.acquire(name).await;
        let (id, evicted) = (self.next_id.fetch_add(1, Ordering::Relaxed), CancellationToken::new());
        self.evictable.lock().insert(id, (Instant::now(), evicted.clone()));
        Place { limit: self.clone(), id, evicted, _permit: permit }
    }

    async fn acquire(&self, name: &str) -> OwnedSemaphorePermit {
        if let Ok(place) = self.places.clone().try_acquire_owned() {
            return place;
        }
        if self.may_warn() {
            tracing::warn!(
                listener = name,
                limit = self.most,
                "the limit of open connections is reached; new ones wait. Raise the limit of open files (ulimit -n) to allow more"
            );
        }
        loop {
            if let Some(oldest) = self.evictable.lock().first_entry().filter(|oldest| oldest.get().0.elapsed() >= MIN_EVICTION_AGE)
            {
                oldest.remove().1.cancel();
            }
            if let Ok(Ok(permit)) = tokio::time::timeout(MIN_EVICTION_AGE / 10, self.places.clone().acquire_owned()).await {
                return permit;
            }
        }
    }

    fn may_warn(&self) -> bool {
        let mut warned = self.warned.lock();
        let may = warned.is_none_or(|at| at.elapsed() >= WARN_EVERY);
        if may {
            *warned = Some(Instant::now());
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A place is free again when its connection has gone; that none is left is said once for a while.
    #[tokio::test]
    async fn places_come_back() {
        let limit = ConnectionLimit::new(1);
        let first = limit.place("client").await;
        let mut second = Box::pin(limit.place("client"));
        assert!(std::future::poll_fn(|cx| std::task::Poll::Ready(second.as_mut().poll(cx).is_pending())).await);
        assert!(!limit.may_warn(), "said already");
        drop(first);
        drop(second.await);
        assert_eq!(ConnectionLimit::new(0).most(), 1);
    }

    #[tokio::test]
    async fn oldest_connection_that_is_not_established_gives_up_its_place() {
        let limit = ConnectionLimit::new(3);
        let (established, oldest, younger) =
            (limit.place("client").await, limit.place("client").await, limit.place("client").await);
        established.establish();
        let close_when_evicted = async move {
            oldest.evicted.cancelled().await;
            drop(oldest);
        };
        tokio::join!(limit.place("client"), close_when_evicted);
        assert!(!established.evicted.is_cancelled() && !younger.evicted.is_cancelled());
    }
}
