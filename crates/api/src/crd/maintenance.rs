//! Scheduled maintenance of a cluster, as users write it.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Scheduled maintenance, and what to do when the quota is exceeded. Due maintenance waits while a member is unhealthy or another operation
/// runs; the condition `Maintained` says why.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceSpec {
    /// The time zone of both schedules, such as Europe/Berlin. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
    /// Scheduled compaction. Not needed for kube-apiserver, which runs its own compactions.
    /// Default: disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compaction: Option<CompactionWindow>,
    /// Scheduled defragmentation of the members, one by one, the leader last. Default: disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim: Option<ReclaimWindow>,
    /// What to do when the quota is exceeded (alarm NOSPACE). Default: the operator only reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_exceeded: Option<QuotaExceededPolicy>,
    /// See [`super::renamed`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_store: Option<QuotaExceededPolicy>,
}

/// When to compact, and which revisions to keep.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.keepRevisions) != has(self.keepFor)")
    .message("set exactly one of keepRevisions and keepFor"))]
pub struct CompactionWindow {
    /// Cron schedule with five fields (minute, hour, day of month, month, day of week), or a macro
    /// such as @daily.
    #[schemars(length(max = 128))]
    pub schedule: String,
    /// Number of newest revisions to keep. Set either this field or `keepFor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub keep_revisions: Option<i64>,
    /// How long to keep revisions, such as 30m, 12h or 7d. The precision is one interval of the
    /// schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub keep_for: Option<String>,
}

/// When to defragment, and which members.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ReclaimWindow {
    /// Cron schedule with five fields (minute, hour, day of month, month, day of week), or a macro
    /// such as @daily.
    #[schemars(length(max = 128))]
    pub schedule: String,
    /// Skip members whose reclaimable space is below this percentage of their size on disk.
    /// Default: 45.
    #[serde(default = "forty_five")]
    #[schemars(range(min = 0, max = 100))]
    pub min_free_percent: i32,
    /// Skip members whose reclaimable space is below this number of bytes. Default: 104857600
    /// (100Mi).
    #[serde(default = "hundred_mebibytes")]
    #[schemars(range(min = 0))]
    pub min_free_bytes: i64,
}

fn forty_five() -> i32 {
    45
}

fn hundred_mebibytes() -> i64 {
    100 << 20
}

/// What to do when the quota is exceeded.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct QuotaExceededPolicy {
    /// `Heal`: compact, defragment and disarm the alarm if that frees enough space. `Report`: only
    /// report it in the status. Default: Heal.
    #[serde(default)]
    pub action: QuotaExceededAction,
    /// Number of newest revisions that the compaction keeps. Default: 1000.
    #[serde(default = "thousand")]
    #[schemars(range(min = 0))]
    pub keep_revisions: i64,
}

fn thousand() -> i64 {
    1000
}

/// What to do when the quota is exceeded.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum QuotaExceededAction {
    #[default]
    Heal,
    Report,
}
