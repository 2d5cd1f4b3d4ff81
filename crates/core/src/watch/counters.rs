//! What is going on with the watches, for metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Each is a plain number read without a lock.
#[derive(Debug, Default)]
pub struct Counters {
    pub(super) streams: AtomicU64,
    pub(super) watchers: AtomicU64,
    pub(super) lagging: AtomicU64,
    pub(super) events: AtomicU64,
    pub(super) pending: AtomicU64,
}

impl Counters {
    pub fn streams(&self) -> u64 {
        self.streams.load(Ordering::Relaxed)
    }

    pub fn watchers(&self) -> u64 {
        self.watchers.load(Ordering::Relaxed)
    }

    /// Watchers that read history instead of getting events as they happen.
    pub fn lagging(&self) -> u64 {
        self.lagging.load(Ordering::Relaxed)
    }

    /// Events put on streams since the start.
    pub fn events(&self) -> u64 {
        self.events.load(Ordering::Relaxed)
    }

    /// Events published and not yet handed to the streams.
    pub fn pending(&self) -> u64 {
        self.pending.load(Ordering::Relaxed)
    }

    pub(super) fn add(counter: &AtomicU64, n: u64) {
        counter.fetch_add(n, Ordering::Relaxed);
    }

    pub(super) fn sub(counter: &AtomicU64, n: u64) {
        counter.fetch_sub(n, Ordering::Relaxed);
    }
}
