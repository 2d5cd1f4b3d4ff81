//! Serves `Maintenance.Snapshot`.
//!
//! A snapshot normally starts with a checkpoint, and a failed checkpoint stops the member. A member
//! that cannot write its files therefore serves the snapshot from its memory and its open files.

use super::download_queue::DownloadQueue;
use super::memory_budget::MemoryBudget;
use crate::api::{OpenSnapshot, SnapshotError, SnapshotFormat, SnapshotSource};
use crate::config::Config;
use crate::node::NodeHandle;
use crate::snapshot::{self, Export, data_dirs, export, export_for_etcd, export_with, export_without_checkpoint};
use std::path::{Path, PathBuf};

/// Opens snapshots of the applied state.
pub(super) struct Snapshots {
    node: NodeHandle,
    member_dir: PathBuf,
    wal_dir: PathBuf,
    downloads: DownloadQueue,
    /// Full backups have a queue of their own, so that slow clients cannot delay them.
    backups: DownloadQueue,
    window_bytes: usize,
}

impl Snapshots {
    pub(super) fn new(node: NodeHandle, config: &Config) -> Self {
        let member_dir = config.data_dir.join("member");
        let wal_dir = config.wal_dir.clone().unwrap_or_else(|| member_dir.join("wal"));
        let budget = MemoryBudget::of(config);
        Self {
            node,
            member_dir,
            wal_dir,
            downloads: DownloadQueue::new(budget.downloads),
            backups: DownloadQueue::new(1),
            window_bytes: budget.download_window,
        }
    }

    /// Returns an error with the reason if a checkpoint would fail or wait for disk space.
    async fn check_writable(&self, format: SnapshotFormat) -> Result<(), String> {
        // A checkpoint may still fit if only the WAL is full. Formats that need one therefore try it.
        if self.node.store().is_disk_full() || (format == SnapshotFormat::Etcd && self.node.waits_for_space()) {
            return Err("the disk is full".into());
        }
        let (member_dir, wal_dir) = (self.member_dir.clone(), self.wal_dir.clone());
        tokio::task::spawn_blocking(move || check_directories(&member_dir, &wal_dir)).await.map_err(|e| e.to_string())?
    }

    async fn start_export(&self, format: SnapshotFormat, storage_version: String) -> Result<Export, snapshot::SnapshotError> {
        if let Err(reason) = self.check_writable(format).await {
            if format != SnapshotFormat::Etcd {
                let advice = "use another member, or save a snapshot in the format etcd";
                return Err(snapshot::SnapshotError::Refused(format!("this member cannot write its files ({reason}): {advice}")));
            }
            tracing::warn!(%reason, "this member cannot write its files; serving a snapshot without a checkpoint");
            return export_without_checkpoint(self.node.store().clone(), storage_version).await;
        }
        let view = self.node.pin().await?;
        let cluster = self.node.status().cluster_id;
        match format {
            SnapshotFormat::Etcd => export_for_etcd(view, cluster, storage_version, self.window_bytes).await,
            SnapshotFormat::Quorate => export(view, cluster).await,
            SnapshotFormat::QuorateWithSummary => {
                let summary = view.summary().await?;
                export_with(view, cluster, Some(summary)).await
            }
        }
    }
}

/// Checks that the directories of the database and the WAL were not emptied, and accept new files.
fn check_directories(member_dir: &Path, wal_dir: &Path) -> Result<(), String> {
    let database = data_dirs::current(member_dir).map_err(|e| e.to_string())?;
    for (dir, file) in [(database.as_path(), "CURRENT"), (wal_dir, "lock")] {
        let probe = || {
            dir.join(file).metadata()?;
            let mut probe = tempfile::tempfile_in(dir)?;
            // The WAL has preallocated space, so only the database must accept data.
            std::io::Write::write_all(&mut probe, &vec![1; if dir == database { 64 << 10 } else { 0 }])?;
            probe.sync_all()
        };
        probe().map_err(|e| format!("{}: {e}", dir.display()))?;
    }
    Ok(())
}

#[tonic::async_trait]
impl SnapshotSource for Snapshots {
    async fn open(&self, format: SnapshotFormat, storage_version: String) -> Result<OpenSnapshot, SnapshotError> {
        let queue = if format == SnapshotFormat::QuorateWithSummary { &self.backups } else { &self.downloads };
        let turn = queue.wait_for_turn().await;
        let Export { total_bytes, blobs } =
            self.start_export(format, storage_version).await.map_err(|e| SnapshotError(e.to_string()))?;
        Ok(OpenSnapshot { total_bytes, blobs: turn.relay(blobs) })
    }
}
