//! Settings: what a member's node is told.

use super::checkpointer::CompactionThrottle;
use super::corruption::CorruptionSettings;
use super::observer::NodeObserver;
use crate::data_dir::DiskSettings;
use std::sync::Arc;
use std::time::Duration;

/// The sizes of Raft's buffers, in bytes. Each takes one item beyond its size.
#[derive(Clone, Copy, Debug)]
pub struct RaftMemory {
    /// The unapplied entries, whether they are unwritten, uncommitted or committed. It also limits what is on its way
    /// to each peer: entries that were read from the WAL, or forwarded proposals.
    pub entries: usize,
    /// The applied entries that are kept for followers.
    pub entry_cache: usize,
    /// The proposals of this member's clients that wait for an entry.
    pub proposals: usize,
}

impl Default for RaftMemory {
    fn default() -> Self {
        Self { entries: 64 << 20, entry_cache: 1 << 20, proposals: 256 << 20 }
    }
}

/// What a member's node is told.
pub struct NodeSettings {
    pub disk: DiskSettings,
    pub heartbeat: Duration,
    pub election: Duration,
    pub pre_vote: bool,
    pub request_timeout: Duration,
    /// The `LeaseCheckpoint` feature gate: as the leader, write and use remaining-time records.
    pub lease_checkpoints: bool,
    pub catch_up_entries: u64,
    /// Do not wait for the disk; a crash of the machine may then lose acknowledged writes.
    pub no_sync: bool,
    pub memory: RaftMemory,
    pub sweep: CompactionThrottle,
    /// Told of what goes on.
    pub meter: Arc<dyn NodeObserver>,
    pub checks: CorruptionSettings,
}
