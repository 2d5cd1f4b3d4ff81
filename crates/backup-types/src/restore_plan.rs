//! Status fields that describe the contents of a backup store.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The files that a restore loads, and the state that they produce.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RestorePlan {
    /// Name of the full backup's object.
    pub backup: String,
    /// Name of the QuorateBackupStore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// SHA-256 of the full backup, if it has a manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// ID of the cluster that wrote the data.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Revision of the restored state, before the restore raises it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Time of the last restored change (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// Name of the first incremental file to replay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_file: Option<String>,
    /// Name of the last incremental file to replay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_file: Option<String>,
    /// Highest revision in the cluster's backups. The restored cluster starts far above it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub highest_revision: Option<i64>,
    /// Why the restored state may differ from the requested one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortfall: Option<String>,
    /// Faults of the backup store that do not affect the restored state, and limits of older backups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl std::fmt::Display for RestorePlan {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some((revision, time)) = self.revision.zip(self.time.as_ref()) {
            write!(out, "revision {revision} of {time}, from ")?;
        }
        write!(out, "{}", self.backup)?;
        self.shortfall.iter().try_for_each(|shortfall| write!(out, "; {shortfall}"))
    }
}

/// A period in which every time can be restored.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RestoreWindow {
    /// The cluster's ID during the period.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// First restorable time (RFC 3339).
    pub from: String,
    /// Last restorable time (RFC 3339).
    pub until: String,
    /// Revision at `from`.
    pub first_revision: i64,
    /// Revision at `until`.
    pub last_revision: i64,
}
