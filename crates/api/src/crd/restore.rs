//! QuorateRestore: a backup in place of what a cluster holds.

// Each printer column has a type, which the lint takes for one attribute given twice.
#![allow(clippy::duplicated_attributes)]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::{NameReference, RestoreSource};
use super::restore_plan::RestorePlan;
use super::task::{OldVolumes, RetainedVolume};

/// Replaces a cluster's data with a backup.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateRestore",
    plural = "quoraterestores",
    shortname = "qrestore",
    category = "quorate",
    namespaced,
    status = "RestoreStatus",
    derive = "PartialEq",
    doc = "Replaces a Quorate cluster's data with a backup. The cluster keeps its name, Services, certificates and spec. Deleting this object before the cluster serves the restored data reverts to the old data.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Step", type_ = "string", json_path = ".status.step", priority = 1),
    printcolumn(name = "Safety", type_ = "string", json_path = ".status.safetyBackup", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name.size() <= 45").message("the name becomes part of a backup's name: use at most 45 characters")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self == oldSelf").message("a restore cannot be changed: create another one"))]
pub struct QuorateRestoreSpec {
    /// The QuorateCluster in the same namespace. It does not need a quorum.
    pub cluster_ref: NameReference,
    /// Must equal the cluster's `status.clusterID`, so that a copied manifest cannot affect another
    /// cluster.
    #[schemars(length(min = 1, max = 16))]
    pub confirm: String,
    /// The backup to restore. The restore raises the revision far above both the backup's and the
    /// cluster's, so that clients detect the change and list again.
    pub source: RestoreSource,
    /// A backup of the current data, taken before the restore.
    #[serde(default)]
    pub safety_backup: SafetyBackup,
    /// Whether to keep or delete the members' old PersistentVolumes once the restored cluster is
    /// ready. Default: Keep.
    #[serde(default)]
    pub old_volumes: OldVolumes,
    /// Seconds after completion at which the operator deletes this object. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub ttl_seconds_after_finished: Option<i64>,
}

/// A backup of the current data, taken first.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SafetyBackup {
    /// Whether to take the safety backup. If the cluster has had no quorum for a minute, the
    /// operator skips it and keeps the old volumes. Default: true.
    #[serde(default = "yes")]
    pub enabled: bool,
    /// The QuorateBackupStore for the safety backup. Default: the store of the restored backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_ref: Option<NameReference>,
}

impl Default for SafetyBackup {
    fn default() -> Self {
        Self { enabled: true, store_ref: None }
    }
}

fn yes() -> bool {
    true
}

/// Observed state of a restore.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Pending, BackingUp, Admitted, Running, Rejoining, Succeeded or Failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The current step, or the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// The state that is restored. It is resolved once, before any member stops.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RestorePlan>,
    /// Name of the QuorateBackup that is the safety backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub safety_backup: Option<String>,
    /// Completion time of the safety backup. If the restore has not started ten minutes later, the
    /// operator takes a new one. If that is impossible, it keeps the old volumes regardless of
    /// `spec.oldVolumes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub safety_backup_at: Option<Time>,
    /// Volumes that were replaced and kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_volumes: Vec<RetainedVolume>,
    /// Start time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// End time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// Conditions Complete, Ready, Failed and Stalled, and SourceUsable and TargetCovered once the backup has been
    /// checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}
