//! Builds the settings of the node and of its files from the flags and the memory budget.

use std::sync::Arc;

use super::database_files::{file_limit, max_open_files};
use super::memory_budget::MemoryBudget;
use super::metrics_observer::MetricsObserver;
use crate::config::Config;
use crate::data_dir::DiskSettings;
use crate::engine::RocksOptions;
use crate::env::failpoint;
use crate::mvcc::FlushPolicy;
use crate::node::{CompactionThrottle, CorruptionSettings, NodeSettings, RaftMemory};
use crate::telemetry::Metrics;

pub(super) fn node_settings(config: &Config, metrics: &Arc<Metrics>) -> NodeSettings {
    let raft = MemoryBudget::of(config).raft;
    NodeSettings {
        disk: disk_settings(config),
        heartbeat: config.heartbeat_interval,
        election: config.election_timeout,
        pre_vote: config.pre_vote,
        request_timeout: config.request_timeout(),
        lease_checkpoints: config.features.lease_checkpoint,
        catch_up_entries: config.snapshot_catchup_entries,
        no_sync: config.unsafe_no_fsync,
        memory: RaftMemory { entry_cache: failpoint::entry_bytes().map_or(raft.entry_cache, |bytes| bytes as usize), ..raft },
        sweep: CompactionThrottle { rows: config.compaction_batch_limit, pause: config.compaction_sleep_interval },
        meter: MetricsObserver::new(metrics.clone(), config.warning_apply_duration),
        checks: CorruptionSettings {
            history: config.corrupt_check_interval,
            compactions: config.features.compact_hash_check.then_some(config.compact_hash_check_interval),
        },
    }
}

pub(crate) fn disk_settings(config: &Config) -> DiskSettings {
    let budget = MemoryBudget::of(config);
    let (memtable, write_buffer) = match failpoint::delta_bytes() {
        Some(bytes) => (bytes as usize, (2 * bytes as usize).max(1 << 20)),
        None => (budget.memtable, budget.write_buffer),
    };
    DiskSettings {
        data_dir: config.data_dir.clone(),
        wal_dir: config.wal_dir.clone(),
        rocks: RocksOptions {
            block_cache: budget.block_cache,
            write_buffer,
            max_open_files: max_open_files(file_limit(), budget.open_files as u64, config.quota_bytes, memtable as u64),
            ..RocksOptions::default()
        },
        delta: FlushPolicy { freeze_bytes: memtable, has_keeper: true },
        is_fresh: false,
    }
}
