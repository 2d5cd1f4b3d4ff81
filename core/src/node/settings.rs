//! Settings: what a member's node is told, and where its files are.

use super::checkpointer::CompactionThrottle;
use super::corruption::CorruptionSettings;
use super::observer::NodeObserver;
use crate::engine::RocksOptions;
use crate::mvcc::FlushPolicy;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// What a member's node is told.
pub struct NodeSettings {
    /// Holds `member/`.
    pub data_dir: PathBuf,
    /// Another place for the log; inside the data folder when `None`.
    pub wal_dir: Option<PathBuf>,
    pub heartbeat: Duration,
    pub election: Duration,
    pub pre_vote: bool,
    pub request_timeout: Duration,
    /// The `LeaseCheckpoint` feature gate: as the leader, write and use remaining-time records.
    pub lease_checkpoints: bool,
    pub catch_up_entries: u64,
    /// Do not wait for the disk; a crash of the machine may then lose acknowledged writes.
    pub no_sync: bool,
    pub rocks: RocksOptions,
    pub delta: FlushPolicy,
    /// Bytes of log entries kept in memory for followers.
    pub entry_cache: usize,
    pub sweep: CompactionThrottle,
    /// Told of what goes on.
    pub meter: Arc<dyn NodeObserver>,
    pub checks: CorruptionSettings,
}

pub(super) struct Paths {
    pub dir: PathBuf,
    pub wal: PathBuf,
}

impl Paths {
    pub fn of(settings: &NodeSettings, name: &str) -> Self {
        let dir = settings.data_dir.join(name);
        let wal = settings.wal_dir.clone().unwrap_or_else(|| dir.join("wal"));
        Self { dir, wal }
    }

    pub fn db(&self) -> PathBuf {
        self.dir.join("db")
    }
}
