//! QuorateTask: one thing that is done to a cluster once, because somebody asked for it.

// Each printer column has a type, which the lint takes for one attribute given twice.
#![allow(clippy::duplicated_attributes)]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::NameReference;

/// A one-off operation on a cluster.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateTask",
    plural = "quoratetasks",
    shortname = "qtask",
    category = "quorate",
    namespaced,
    status = "TaskStatus",
    derive = "PartialEq",
    doc = "A one-time operation on a Quorate cluster.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Type", type_ = "string", json_path = ".spec.type"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Step", type_ = "string", json_path = ".status.step", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self == oldSelf").message("a task cannot be changed: create another one"),
    validation = Rule::new("self.type != 'RecoverQuorum' || has(self.confirm)")
        .message("RecoverQuorum may lose data: set spec.confirm to the cluster's status.clusterID"),
    validation = Rule::new("self.type != 'Failover' || has(self.confirm)")
        .message("Failover may lose data: set spec.confirm to the cluster's status.clusterID"),
    validation = Rule::new("self.type == 'RecoverQuorum' || !has(self.recoverQuorum)")
        .message("recoverQuorum is for type RecoverQuorum only"),
    validation = Rule::new("self.type == 'Compact' || !has(self.compact)").message("compact is for type Compact only"),
    validation = Rule::new("(self.type == 'MoveLeader') == has(self.moveLeader)")
        .message("moveLeader is required for type MoveLeader, and allowed for no other")
)]
pub struct QuorateTaskSpec {
    /// The QuorateCluster in the same namespace.
    pub cluster_ref: NameReference,
    /// The operation. `Compact` discards old revisions. `Defragment` defragments the members one by
    /// one. `MoveLeader` transfers leadership. `Cutover` completes an import and blocks writes at
    /// the source. `Failover` completes an import without the source, and loses its writes after
    /// `status.import.revision`. `RecoverQuorum` rebuilds the cluster from one member, and loses
    /// the writes that this member lacks.
    #[serde(rename = "type")]
    pub kind: TaskType,
    /// Must equal the cluster's `status.clusterID`, so that a copied manifest cannot affect another
    /// cluster. Required for the types RecoverQuorum and Failover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16))]
    pub confirm: Option<String>,
    /// Options for the type RecoverQuorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recover_quorum: Option<RecoverQuorum>,
    /// Options for the type Compact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compact: Option<CompactTask>,
    /// Options for the type MoveLeader, which requires them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub move_leader: Option<MoveLeaderTask>,
    /// Seconds after completion at which the operator deletes this object. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub ttl_seconds_after_finished: Option<i64>,
}

/// What to do.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskType {
    /// When the data of the majority is lost: recover the cluster from one member; the others join again with empty volumes. Writes that
    /// only the others had are lost.
    RecoverQuorum,
    /// Compact superseded revisions.
    Compact,
    /// Defragment every member, one by one, the leader last.
    Defragment,
    /// Transfer leadership to another member.
    MoveLeader,
    /// Take over the store that `bootstrap.importFrom` names, once the copy has caught up. That store refuses writes from then on.
    Cutover,
    /// The same when that store is gone: take over with what was copied. Writes that it took after `status.import.revision` are lost. It is
    /// closed if it comes back.
    Failover,
}

/// How a lost quorum is recovered.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RecoverQuorum {
    /// Ordinal of the pod to recover from. Default: the reachable member with the longest log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 6))]
    pub slot: Option<i32>,
    /// Whether to keep or delete the other members' old PersistentVolumes once the recovered
    /// cluster is ready. Default: Keep.
    #[serde(default)]
    pub old_volumes: OldVolumes,
}

/// What happens to replaced volumes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OldVolumes {
    /// Their claims are deleted; the PersistentVolumes are kept with their data (reclaim policy Retain) and listed in the status.
    #[default]
    Keep,
    /// They are deleted with their data.
    Delete,
}

/// What to compact.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct CompactTask {
    /// Number of newest revisions to keep. Default: 0, only the current state.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub keep_revisions: i64,
}

/// The new leader.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MoveLeaderTask {
    /// Ordinal of the pod that becomes the leader.
    #[schemars(range(min = 0, max = 6))]
    pub slot: i32,
}

/// Observed state of a task.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TaskStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Pending, Admitted, Running, Succeeded or Failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The current step, or the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// For the type RecoverQuorum: the pod whose data is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivor: Option<String>,
    /// For the type RecoverQuorum: a description of the writes that may be lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_be_lost: Option<String>,
    /// Volumes that were replaced and kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_volumes: Vec<RetainedVolume>,
    /// Start time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// End time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// Conditions Complete, Ready, Failed and Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// A volume that was replaced and kept.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RetainedVolume {
    /// Ordinal of the pod that used the volume.
    pub slot: i32,
    /// The PersistentVolume. Delete it once its data is not needed.
    pub volume: String,
}
