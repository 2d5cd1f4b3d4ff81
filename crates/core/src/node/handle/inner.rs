//! What the node's threads and its handles share.

use super::Reply;
use crate::env::clock::Clock;
use crate::lease::{ExpirySize, LeaseClock, UnappliedLeaseChanges};
use crate::mvcc::Store;
use crate::node::digest_report::LocalDigests;
use crate::node::entry_room::EntryRoom;
use crate::node::history_conflict::HistoryConflict;
use crate::node::inbox::LoopEvent;
use crate::node::observer::NodeObserver;
use crate::node::outage::Outage;
use crate::node::raft_memory::RaftMemory;
use crate::node::timeline::Timeline;
use crate::node::wait::WaitTable;
use crate::queue::Sender;
use crate::snapshot::{PinnedSnapshot, Receiver};
use crate::state::{BASE_LEVEL, Shared};
use crate::types::MemberId;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// Numbers the loop keeps current for everyone.
///
/// Each field is published separately, so two loads can see different turns of the loop. The loop
/// stores `committed` before a follower can learn of the commit. It clears `sure_until` before it
/// sends a leadership transfer.
#[derive(Default)]
pub(in crate::node) struct Gauges {
    pub leader: AtomicU64,
    pub term: AtomicU64,
    pub committed: AtomicU64,
    pub last_index: AtomicU64,
    pub last_term: AtomicU64,
    /// The log waits for space on its disk.
    pub log_full: AtomicBool,
    /// The loop writes the log by itself at this moment, and waits for the disk.
    pub writing: AtomicBool,
    /// As the leader it waits for a quorum to confirm reads.
    pub confirming: AtomicBool,
    pub is_leader: AtomicBool,
    pub is_learner: AtomicBool,
    /// Before this time, in nanoseconds of the member's clock, no other member can lead; 0: that is not known.
    pub sure_until: AtomicU64,
    /// A lone voter that leads and has committed in its term: what is published is linearizable as it is.
    pub reads_are_fresh: AtomicBool,
    /// The feature level that entries made here carry, where it is above the cluster's.
    pub raise_level: AtomicU32,
    /// Set by [`NodeHandle::set_leader_priority`].
    pub leader_priority: AtomicI32,
    /// Bytes of proposals between the API layer and their application.
    pub pending_bytes: AtomicI64,
    pub pending: AtomicI64,
    pub failed: AtomicU64,
    pub leader_changes: Arc<AtomicU64>,
    /// Times that old log could not be read for a follower.
    pub log_read_failures: AtomicU64,
    /// Spares calls the lock of [`Inner::outage`].
    pub has_outage: AtomicBool,
    pub hides_outages: AtomicBool,
    /// The member must keep a copy of its database before it takes a snapshot.
    pub lacks_copy: AtomicBool,
}

/// Bounds and durations of requests.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct RequestLimits {
    pub timeout: Duration,
    pub election: Duration,
    /// Seconds.
    pub min_lease_ttl: i64,
}

pub(in crate::node) struct Inner {
    pub member_id: MemberId,
    pub cluster_id: u64,
    pub origin: AtomicU64,
    pub history_conflicts: ArcSwap<Vec<HistoryConflict>>,
    pub inbox: Sender<LoopEvent>,
    pub ports: WaitTable<Reply>,
    pub gauges: Gauges,
    pub store: Arc<Store>,
    pub shared: Arc<Shared>,
    /// The loop wants word of what is applied; else it looks by itself at its next turn.
    /// The loop stores this flag and then loads the applied index. The apply thread stores the
    /// index and then loads the flag. Both use a `SeqCst` fence, so one sees the other's store.
    pub applied_wanted: AtomicBool,
    pub clock: Mutex<LeaseClock>,
    /// Written by the raft loop. Lock order: `clock`, this, the lease table.
    pub unapplied_leases: Mutex<UnappliedLeaseChanges>,
    pub time: Clock,
    pub leader_changes: watch::Sender<u64>,
    /// When, by `time`.
    pub leader_lost: ArcSwap<Option<Duration>>,
    /// What followers that are too far behind are sent.
    pub view: Mutex<Option<Arc<PinnedSnapshot>>>,
    /// Where a snapshot's rows are received.
    pub receiver: Receiver,
    pub limits: RequestLimits,
    pub memory: RaftMemory,
    pub entry_room: EntryRoom,
    /// The size of the next expiry command, and the index after which the applier has counted it.
    pub expiry_size: Mutex<Option<(u64, ExpirySize)>>,
    pub meter: Arc<dyn NodeObserver>,
    /// What this member says of its state.
    pub standing: LocalDigests,
    /// This member is set aside: it serves nobody.
    pub fenced: watch::Sender<bool>,
    pub outage: watch::Sender<Option<Outage>>,
    /// The least index of the snapshot that is to replace this member's rows; 0 when none is awaited.
    pub rows_wanted: AtomicU64,
    pub timeline: Timeline,
}

impl Inner {
    pub fn waits_for_space(&self) -> bool {
        self.gauges.log_full.load(Ordering::Acquire) || self.store.is_disk_full()
    }

    /// The feature level that an entry made here carries.
    pub fn entry_level(&self) -> u32 {
        self.shared.feature_level().max(BASE_LEVEL).max(self.gauges.raise_level.load(Ordering::Acquire))
    }

    /// True while this member is set aside: what it holds must reach nobody.
    pub fn is_fenced(&self) -> bool {
        self.shared.fenced_at(self.member_id).is_some()
    }
}
