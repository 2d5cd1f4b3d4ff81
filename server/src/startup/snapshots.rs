//! `Maintenance.Snapshot`: a pinned view of the store, as the API's stream.

use crate::api::{OpenSnapshot, SnapshotError, SnapshotFormat, SnapshotSource};
use crate::node::NodeHandle;
use crate::snapshot::{self, export, export_for_etcd, export_with};

/// Saves everything applied when it is asked.
pub(super) struct Snapshots(pub NodeHandle);

#[tonic::async_trait]
impl SnapshotSource for Snapshots {
    async fn open(&self, format: SnapshotFormat, storage_version: String) -> Result<OpenSnapshot, SnapshotError> {
        let failed = |e: snapshot::SnapshotError| SnapshotError(e.to_string());
        let view = self.0.pin().await.map_err(failed)?;
        let cluster = self.0.status().cluster_id;
        let export = match format {
            SnapshotFormat::Etcd => export_for_etcd(view, cluster, storage_version).await,
            SnapshotFormat::Quorate => export(view, cluster).await,
            SnapshotFormat::QuorateWithSummary => {
                let summary = view.summary().await.map_err(failed)?;
                export_with(view, cluster, Some(summary)).await
            }
        };
        export.map(|export| OpenSnapshot { total_bytes: export.total_bytes, blobs: export.blobs }).map_err(failed)
    }
}
