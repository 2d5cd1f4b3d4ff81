//! The status of a QuorateCluster: what the operator sees and does. It also holds the journal of the one running operation, and
//! which volume each member wrote on; both survive a restart of the operator.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::import::ImportStatus;
use super::rules::any_object;

/// Observed state of the cluster.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Short state for people. Programs should use `conditions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The cluster id, hexadecimal. Once set, empty volumes never form a new cluster under this resource.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The version of all members, from their image's tag or digest; the lowest while they differ, the last known while none runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Selects the members' pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Desired number of pods at this moment.
    #[serde(default)]
    pub replicas: i32,
    /// Pods that are ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// Healthy voters of all voters, such as 3/3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// The leader's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The largest size of a member's data as the quota counts it, such as 24 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size: Option<String>,
    /// The members, as in the cluster's own member list, and their state.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberStatus>,
    /// Which member used which volume.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<VolumeStatus>,
    /// How many voters answer, and how many must.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<QuorumStatus>,
    /// The size of the largest volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub volume_size: Option<String>,
    /// The quota that applies without `spec.config.quotaBackendBytes`: half of `spec.storage.size` when the cluster was created. Not set
    /// for a cluster that operator 0.1.0 created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_quota_bytes: Option<i64>,
    /// The members that run in `spec.preferredLeaderZone`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preferred_leaders: Vec<String>,
    /// The current operation. There is never more than one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationStatus>,
    /// The QuorateTask or QuorateRestore in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active_task: Option<TaskProgress>,
    /// The result of the last QuorateTask or QuorateRestore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_task: Option<LastTask>,
    /// Deprecated: use activeTask.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub errand: Option<TaskProgress>,
    /// Deprecated: use lastTask.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_errand: Option<LastTask>,
    /// The UID of the deleted cluster whose volumes this one adopted (`bootstrap.fromVolumes`). The bootstrap config always contains it,
    /// since the members' data carries it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The last recovery of a lost quorum. The bootstrap config always contains it: members reject data from before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    /// How far the import of another store's data is (`bootstrap.importFrom`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import: Option<ImportStatus>,
    /// Scheduled maintenance: when it was done last and is due next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<MaintenanceStatus>,
    /// A revision that the cluster has reached; it may be up to a million higher.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Alarms of the store: NOSPACE, CORRUPT.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<String>,
    /// Where clients find the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<String>,
    /// Secrets for clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<SecretsStatus>,
    /// Validity of certificates, for modes SelfSigned and CertManager.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsStatus>,
    /// The last valid spec. It stays in effect while `spec` is invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub applied_spec: Option<serde_json::Value>,
    /// True if the platform (OpenShift) assigns the user and group IDs of the pods.
    #[serde(default, rename = "assignedUserIDs", skip_serializing_if = "Option::is_none")]
    pub assigned_user_ids: Option<bool>,
    /// True if the cluster has served under a spec without authentication, so that enabling it could lock clients out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_without_auth: Option<bool>,
    /// The `clusterID` of the data from which deleted users and roles were last removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocations_applied_to: Option<String>,
    /// Ready, Available, Progressing, Degraded, QuorumHealthy, CertificatesReady, Paused, Stalled, UpToDate; Imported where there is an import.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// A member.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The pod's name; the peer URL of a member without a pod.
    pub name: String,
    /// The member's id, hexadecimal.
    pub id: String,
    /// The pod's number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot: Option<i32>,
    /// Leader, Voter or Learner.
    pub role: String,
    /// Joining, Ready, Unhealthy, Restarting, Replacing or Leaving.
    pub phase: String,
    /// The version it runs, as its image says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The last log entry it had applied when last seen. After a lost quorum the member with the highest one is the most recent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_index: Option<i64>,
}

/// A volume that a member used.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStatus {
    /// The pod's number.
    pub slot: i32,
    /// UID of the PersistentVolumeClaim.
    pub uid: String,
    /// Id of the member, hexadecimal.
    pub member: String,
}

/// How many voters answer, and how many must.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct QuorumStatus {
    /// Voters that answer and know a leader.
    pub healthy: i32,
    /// The majority of all voters.
    pub needed: i32,
}

/// The journal of an operation. The next step is planned anew at each reconcile.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct OperationStatus {
    /// Form, ScaleOut, ScaleIn, Replace, Rollout, Hibernate, Wake, Restore, RecoverQuorum, HealSpace, Compact, Defragment, MoveLeader or
    /// Cutover.
    #[serde(rename = "type")]
    pub kind: String,
    /// The pod's number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot: Option<i32>,
    /// The current step, for people.
    pub step: String,
    /// The current step, for programs, such as AddLearner or WaitForReady.
    #[serde(default, rename = "stepID", skip_serializing_if = "Option::is_none")]
    pub step_id: Option<String>,
    /// The pod's number of the step, if it differs from the operation's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_slot: Option<i32>,
    /// Start time.
    pub started_at: Time,
    /// Start time of the current step.
    pub step_at: Time,
    /// How often this step was tried.
    pub attempt: i32,
    /// For compactions: up to which revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
}

/// The journal of a QuorateTask or QuorateRestore.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TaskProgress {
    /// RecoverQuorum or Restore.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the resource.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// The number of the pod whose data is used.
    pub slot: i32,
    /// Stopping, Filling, Starting, Retiring or GoingBack.
    pub stage: String,
    /// Old volumes are kept.
    pub keep: bool,
    /// The volumes that hold the old data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old: Vec<OldVolume>,
    /// A revision that the cluster had reached.
    #[serde(default)]
    pub revision: i64,
    /// What may be lost, for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
    /// Start time.
    pub started_at: Time,
}

#[cfg(test)]
impl TaskProgress {
    /// A restore that fills its first volume.
    pub fn sample(uid: &str) -> Self {
        Self {
            kind: "Restore".into(),
            name: "r".into(),
            uid: uid.into(),
            slot: 0,
            stage: "Filling".into(),
            keep: true,
            old: Vec::new(),
            revision: 0,
            note: String::new(),
            started_at: crate::now(),
        }
    }
}

/// A volume that holds what was there before.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct OldVolume {
    /// The pod's number.
    pub slot: i32,
    /// UID of the PersistentVolumeClaim.
    pub claim: String,
    /// The PersistentVolume; empty for a claim that never got one.
    #[serde(default)]
    pub volume: String,
}

/// A recovery of a lost quorum.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryStatus {
    /// The pod whose data was used.
    pub member: String,
    /// UID of the QuorateTask.
    pub id: String,
}

/// Result of a QuorateTask or QuorateRestore.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct LastTask {
    /// UID of the resource.
    pub uid: String,
    /// True if it succeeded.
    pub done: bool,
    /// The outcome, for people.
    pub message: String,
    /// Volumes that were replaced and kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<OldVolume>,
}

/// Scheduled maintenance.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceStatus {
    /// The last scheduled compaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_compaction_at: Option<Time>,
    /// The revision it compacted to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compacted_revision: Option<i64>,
    /// The next one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_compaction_at: Option<Time>,
    /// Revisions and their times, for compaction by age. Oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<RevisionMark>,
    /// The last scheduled defragmentation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reclaim_at: Option<Time>,
    /// The next one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_reclaim_at: Option<Time>,
    /// Why due maintenance is waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The last time that space was freed after the quota was exceeded, or could not be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healed_at: Option<Time>,
}

/// A revision and its time.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct RevisionMark {
    /// When.
    pub at: Time,
    /// The revision.
    pub revision: i64,
}

/// Secrets for clients.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SecretsStatus {
    /// A client certificate, its key and the CA: tls.crt, tls.key, ca.crt.
    pub client: String,
}

/// Validity of certificates.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TlsStatus {
    /// When the first certificate expires, unless renewed.
    pub not_after: Time,
    /// When the CA expires, unless replaced.
    pub authority_not_after: Time,
    /// Steady, Announcing (the next CA is being distributed: restart clients that read it only at start, such as kube-apiserver) or
    /// Retiring (the next CA signs; the old one is still trusted).
    pub rotation: String,
    /// Start of that step.
    pub rotation_since: Time,
}
