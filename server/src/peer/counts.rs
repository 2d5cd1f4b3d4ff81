//! Counts: traffic with each peer, as plain numbers for the metrics page.

use crate::telemetry::{Family, Histogram, PEER_TIMES};
use crate::types::MemberId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// What was exchanged with one peer since this process started.
#[derive(Debug)]
pub struct PeerCount {
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
    sent_failures: AtomicU64,
    received_failures: AtomicU64,
    round_trips: Histogram,
    disconnects: AtomicU64,
    /// Reads that continued an incomplete message.
    pub(super) partial_reads: Arc<AtomicU64>,
    /// Snapshots on their way to the peer.
    pub snapshots_sent: Transfers,
    /// Snapshots on their way from it.
    pub snapshots_received: Transfers,
}

/// Snapshots in one direction.
#[derive(Debug)]
pub struct Transfers {
    under_way: AtomicU64,
    came: AtomicU64,
    failed: AtomicU64,
    times: Histogram,
}

impl Transfers {
    fn new(times: Histogram) -> Self {
        Self { under_way: AtomicU64::default(), came: AtomicU64::default(), failed: AtomicU64::default(), times }
    }

    /// How many are under way, came through, and failed.
    pub fn read(&self) -> (u64, u64, u64) {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        (read(&self.under_way), read(&self.came), read(&self.failed))
    }

    /// Counts one until what it returns is dropped.
    pub(super) fn begin(&self) -> Transfer<'_> {
        self.under_way.fetch_add(1, Ordering::Relaxed);
        Transfer { of: self, began: Instant::now(), came: false }
    }
}

/// A snapshot under way. It has failed unless it is said to have come through.
pub(super) struct Transfer<'a> {
    of: &'a Transfers,
    began: Instant,
    pub(super) came: bool,
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.of.under_way.fetch_sub(1, Ordering::Relaxed);
        let count = if self.came { &self.of.came } else { &self.of.failed };
        count.fetch_add(1, Ordering::Relaxed);
        if self.came {
            self.of.times.observe(self.began.elapsed().as_secs_f64());
        }
    }
}

impl PeerCount {
    fn new(peer: MemberId) -> Self {
        let id = format!("{peer:x}");
        Self {
            sent_bytes: AtomicU64::default(),
            received_bytes: AtomicU64::default(),
            sent_failures: AtomicU64::default(),
            received_failures: AtomicU64::default(),
            round_trips: PEER_TIMES.peer_round_trip.of(&[&id]),
            disconnects: AtomicU64::default(),
            partial_reads: Arc::default(),
            snapshots_sent: Transfers::new(PEER_TIMES.snapshot_send_seconds.of(&[&id])),
            snapshots_received: Transfers::new(PEER_TIMES.snapshot_receive_seconds.of(&[&id])),
        }
    }
}

impl PeerCount {
    /// Bytes of raft messages, proposals and snapshot rows handed to the peer's connections, after compression.
    pub fn sent_bytes(&self) -> u64 {
        self.sent_bytes.load(Ordering::Relaxed)
    }

    /// Bytes of the same received from it.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::Relaxed)
    }

    /// Messages that were dropped because the peer could not be reached or was too slow, and streams that broke.
    pub fn sent_failures(&self) -> u64 {
        self.sent_failures.load(Ordering::Relaxed)
    }

    /// Messages from the peer that were refused or could not be read.
    pub fn received_failures(&self) -> u64 {
        self.received_failures.load(Ordering::Relaxed)
    }

    /// How often the control channel to it was lost.
    pub fn disconnects(&self) -> u64 {
        self.disconnects.load(Ordering::Relaxed)
    }

    pub(super) fn sent(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn received(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn failed_send(&self, messages: usize) {
        self.sent_failures.fetch_add(messages as u64, Ordering::Relaxed);
    }

    pub(super) fn failed_receive(&self) {
        self.received_failures.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn disconnected(&self) {
        self.disconnects.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn round_trip_took(&self, time: Duration) {
        self.round_trips.observe(time.as_secs_f64());
    }
}

/// Counts by peer.
#[derive(Default)]
pub struct PeerCounts {
    peers: Mutex<BTreeMap<MemberId, Arc<PeerCount>>>,
}

impl PeerCounts {
    /// Every peer there is traffic with, by id.
    pub fn all(&self) -> Vec<(MemberId, Arc<PeerCount>)> {
        self.peers.lock().iter().map(|(id, count)| (*id, count.clone())).collect()
    }

    /// The numbers of one peer, made on first use.
    pub(super) fn of(&self, peer: MemberId) -> Arc<PeerCount> {
        self.peers.lock().entry(peer).or_insert_with(|| Arc::new(PeerCount::new(peer))).clone()
    }

    pub(super) fn forget(&self, peer: MemberId) {
        self.peers.lock().remove(&peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A snapshot counts as under way until it ends; one that is given up without a word has failed, and tells no time.
    #[test]
    fn snapshots_are_counted_to_their_end() {
        let transfers = PeerCount::new(u64::MAX).snapshots_sent;
        let (mut first, second) = (transfers.begin(), transfers.begin());
        assert_eq!(transfers.read(), (2, 0, 0));
        first.came = true;
        drop(first);
        assert_eq!(transfers.read(), (1, 1, 0));
        drop(second);
        assert_eq!((transfers.read(), transfers.times.get_sample_count()), ((0, 1, 1), 1));
    }
}
