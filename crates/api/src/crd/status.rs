//! The status of a QuorateCluster: what the operator sees and does. It also holds the journal of the one running operation, and
//! which volume each member wrote on; both survive a restart of the operator.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::import::ImportStatus;
use super::restore_plan::RestorePlan;
use super::rules::any_object;

/// Observed state of the cluster.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Human-readable summary of the state. Use `conditions` in automation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// Cluster ID, in hexadecimal. Once it is set, empty volumes never form a new cluster under
    /// this resource.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Lowest version among the running members, from the image's tag or digest. If no member runs,
    /// the last known version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Selects the members' pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Desired number of pods at this moment.
    #[serde(default)]
    pub replicas: i32,
    /// Number of ready pods.
    #[serde(default)]
    pub ready_replicas: i32,
    /// Healthy voters and total voters, such as 3/3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// The leader's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Largest database size among the members, as counted against the quota, such as 24 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size: Option<String>,
    /// The quota in effect, in bytes: the lowest that a member reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<i64>,
    /// `dbSize` as a percentage of `quotaBytes`, rounded down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_used_percent: Option<i64>,
    /// The members, as in the cluster's own member list, and their state.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberStatus>,
    /// The volume that each member has written to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<VolumeStatus>,
    /// UIDs of the claims that the operator may delete with their data: it removed their members
    /// itself, or saw them empty. It keeps the PersistentVolume of any other claim.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disposable_claims: Vec<String>,
    /// Number of healthy voters, and the number required for a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<QuorumStatus>,
    /// The nodes and zones whose loss would cost the quorum; see the condition FaultTolerant. Empty
    /// for a cluster of one member, and while the operator observes no quorum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub critical_domains: Vec<FailureDomain>,
    /// The size of the largest volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub volume_size: Option<String>,
    /// Quota in bytes that applies without `spec.config.quotaBackendBytes`: 25% of
    /// `spec.storage.size` at creation. It can be larger or unset for a cluster that an operator up
    /// to 0.4.0 created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_quota_bytes: Option<i64>,
    /// The members that run in `spec.preferredLeaderZone`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preferred_leaders: Vec<String>,
    /// The current operation. There is never more than one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationStatus>,
    /// The cluster's place among the operator's rollouts, while it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
    /// The last attempt to move a voter off a shared node or zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_move: Option<MoveStatus>,
    /// The current change to the store's contents, which runs alongside `operation`: Import,
    /// CutOver, FailOver, StopImport, EnableAuth, DisableAuth or DeleteRevoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_step: Option<String>,
    /// The QuorateTask or QuorateRestore in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active_task: Option<TaskProgress>,
    /// The result of the last QuorateTask or QuorateRestore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_task: Option<LastTask>,
    /// UID of the deleted QuorateCluster whose volumes this cluster adopted
    /// (`bootstrap.fromVolumes`). The members' data records this UID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The result of `bootstrap.restore` or `bootstrap.auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapStatus>,
    /// The last quorum recovery. Members reject data from before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    /// Progress of the import (`bootstrap.importFrom`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import: Option<ImportStatus>,
    /// Last and next runs of scheduled maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<MaintenanceStatus>,
    /// A revision that the cluster has reached. The current revision may be up to one million
    /// higher.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The last revision that the members reported, while the cluster stops or hibernates. The backups must reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_revision: Option<i64>,
    /// When the operator saw the request to stop. Only a later backup has the last changes to users and leases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_requested_at: Option<Time>,
    /// Alarms of the store: NOSPACE, CORRUPT.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<String>,
    /// Client URLs: the Service's, and then each member's. During an import, only the Service's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<String>,
    /// Each member's client URL outside Kubernetes, from `spec.service.members`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub external_endpoints: Vec<String>,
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
    /// Conditions Ready, Available, Progressing, Degraded, QuorumHealthy, CertificatesReady,
    /// Paused, Stalled, UpToDate and FaultTolerant. Where they apply, also BackedUp, Maintained and Imported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// A member.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the pod, or the peer URL if the member has no pod.
    pub name: String,
    /// Member ID, in hexadecimal.
    pub id: String,
    /// Ordinal of the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot: Option<i32>,
    /// Leader, Voter or Learner.
    pub role: String,
    /// Joining, Ready, Unhealthy, Restarting, Replacing, Leaving or Stopped.
    pub phase: String,
    /// Version of the member, from its image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Lower bound of the member's Raft applied index. It is updated less often while all members are healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_index: Option<i64>,
    /// Number of committed Raft entries that the member has not applied. It is rounded down to a
    /// multiple of 1000 while the member is healthy. Not set if the member or a quorum does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// The node of the member's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// That node's label `topology.kubernetes.io/zone`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

impl ClusterStatus {
    /// Returns the state in `rollout`.
    pub fn rollout_state(&self) -> Option<RolloutState> {
        self.rollout.as_ref().map(|rollout| rollout.state)
    }
}

impl MemberStatus {
    /// The `lag` of a healthy member is a multiple of this, so that writes do not change the status.
    pub const LAG_STEP: i64 = 1000;
}

/// A node or a zone.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailureDomain {
    /// Whether it is a node or a zone.
    #[serde(rename = "type")]
    pub kind: FailureDomainKind,
    /// Name of the node or zone.
    pub name: String,
}

/// The type of a failure domain.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum FailureDomainKind {
    Node,
    Zone,
}

impl FailureDomainKind {
    /// Returns the word for messages and metric labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Zone => "zone",
        }
    }
}

impl std::fmt::Display for FailureDomain {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} {}", self.kind.as_str(), self.name)
    }
}

/// The backup that a cluster starts from.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapStatus {
    /// Hash of the request that this result belongs to.
    pub request: String,
    /// The backup store had nothing under the cluster's name, so the cluster started empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_backups: bool,
    /// The state that is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RestorePlan>,
}

/// A volume that a member used.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStatus {
    /// Ordinal of the pod.
    pub slot: i32,
    /// UID of the PersistentVolumeClaim.
    pub uid: String,
    /// Member ID, in hexadecimal.
    pub member: String,
    /// Name of the PersistentVolume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
}

/// A cluster's place among the operator's rollouts.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct RolloutStatus {
    /// Waiting, Running or Failed. While one rollout has failed, the operator starts no other.
    pub state: RolloutState,
    /// What the rollout waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// The state of a rollout.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum RolloutState {
    Waiting,
    Running,
    Failed,
}

/// The situation before a move. Another move needs less crowding, or an hour and other nodes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct MoveStatus {
    /// Number of voters beyond those that the quorum can lose, summed over the nodes and zones.
    pub crowding: i32,
    /// Hash of the schedulable nodes.
    pub nodes: String,
    /// Time of the move.
    pub at: Time,
}

/// How many voters answer, and how many must.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct QuorumStatus {
    /// Number of voters that respond and have a leader.
    pub healthy: i32,
    /// Number of voters that form a majority.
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
    /// Ordinal of the pod that the operation concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot: Option<i32>,
    /// Human-readable description of the current step.
    pub step: String,
    /// Machine-readable name of the current step, such as AddLearner or WaitForReady.
    #[serde(default, rename = "stepID", skip_serializing_if = "Option::is_none")]
    pub step_id: Option<String>,
    /// Ordinal of the pod that the step concerns, if it differs from `slot`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_slot: Option<i32>,
    /// Start time.
    pub started_at: Time,
    /// Start time of the current step.
    pub step_at: Time,
    /// Number of attempts at the current step.
    pub attempt: i32,
    /// Target revision of a compaction.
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
    /// Name of the QuorateTask or QuorateRestore.
    pub name: String,
    /// UID of the QuorateTask or QuorateRestore.
    pub uid: String,
    /// Ordinal of the pod whose data is used.
    pub slot: i32,
    /// Stopping, Filling, Starting, Retiring or GoingBack.
    pub stage: String,
    /// True if the operator retains the old volumes.
    pub keep: bool,
    /// The volumes that hold the old data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old: Vec<OldVolume>,
    /// A revision that the cluster had reached.
    #[serde(default)]
    pub revision: i64,
    /// Human-readable description of the writes that may be lost.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
    /// Start time.
    pub started_at: Time,
}

/// A volume that holds data from before a restore or recovery.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct OldVolume {
    /// Ordinal of the pod.
    pub slot: i32,
    /// UID of the PersistentVolumeClaim.
    pub claim: String,
    /// Name of the PersistentVolume. Empty if the claim was never bound.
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
    /// True if the task or restore succeeded.
    pub done: bool,
    /// Human-readable result.
    pub message: String,
    /// Volumes that were replaced and kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<OldVolume>,
}

/// Scheduled maintenance.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceStatus {
    /// Time of the last scheduled compaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_compaction_at: Option<Time>,
    /// Target revision of the last scheduled compaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compacted_revision: Option<i64>,
    /// Time of the next scheduled compaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_compaction_at: Option<Time>,
    /// Revisions and their times, for compaction by age. Oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<RevisionMark>,
    /// Time of the last scheduled defragmentation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reclaim_at: Option<Time>,
    /// Time of the next scheduled defragmentation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_reclaim_at: Option<Time>,
    /// Why due maintenance is waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Time of the last attempt to free space after the quota was exceeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healed_at: Option<Time>,
}

/// A revision and its time.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct RevisionMark {
    /// Time at which the operator observed the revision.
    pub at: Time,
    /// The revision.
    pub revision: i64,
}

/// Secrets for clients.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SecretsStatus {
    /// Name of the Secret with a client certificate (tls.crt), its key (tls.key) and the CA
    /// (ca.crt).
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
    /// Start time of the current `rotation` stage.
    pub rotation_since: Time,
    /// When members start to present a certificate of the next CA. Clients that have not loaded
    /// `ca.crt` since `rotationSince` cannot connect after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation_deadline: Option<Time>,
}
