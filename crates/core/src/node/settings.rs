//! Settings: what a member's node is told.

use super::checkpointer::CompactionThrottle;
use super::corruption::CorruptionSettings;
use super::observer::NodeObserver;
use super::raft_memory::RaftMemory;
use crate::data_dir::DiskSettings;
use std::sync::Arc;
use std::time::Duration;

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
