//! When and by whom members are restarted for a change, and replaced when they are lost.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How pod changes are rolled out.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct UpdateSpec {
    /// `Automatic`: members are restarted one by one, the leader last. `Supervised`: healthy
    /// members are not restarted until you delete their pods. Default: Automatic.
    #[serde(default)]
    pub strategy: UpdateStrategy,
    /// A restarted member that is not ready after this many seconds halts the rollout.
    /// Default: 600.
    #[serde(default = "ten_minutes")]
    #[schemars(range(min = 10))]
    pub deadline_seconds: i64,
    /// Maintenance window for rollouts. An unfinished rollout continues in the next window. Repairs
    /// ignore the window. Default: rollouts run at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<UpdateWindow>,
    /// False skips the dry runs of pods, Jobs and claims before a member is stopped. Set it if an admission policy accepts them only from
    /// Kubernetes' own controllers. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
}

impl Default for UpdateSpec {
    fn default() -> Self {
        Self { strategy: UpdateStrategy::Automatic, deadline_seconds: ten_minutes(), window: None, dry_run: None }
    }
}

fn ten_minutes() -> i64 {
    600
}

/// When members may be restarted for a change. A rollout that is not over when the window closes goes on in the next one.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct UpdateWindow {
    /// Start of the window. Cron schedule with five fields (minute, hour, day of month, month, day
    /// of week), or a macro such as @daily.
    #[schemars(length(max = 128))]
    pub schedule: String,
    /// Length of the window, such as 90m or 4h.
    #[schemars(length(max = 16))]
    pub duration: String,
    /// The time zone of the schedule, such as Europe/Berlin. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
}

/// Who restarts members.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum UpdateStrategy {
    #[default]
    Automatic,
    Supervised,
}

/// What happens when a member has lost its data.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RepairSpec {
    /// `Auto`: the operator replaces a member whose volume is lost, corrupt or too full to catch up, if the others
    /// have a quorum. `Manual`: the operator only reports the fault in the status. Default: Auto.
    #[serde(default)]
    pub mode: RepairMode,
    /// Seconds after which a member on a lost or unreachable node is replaced, on another node and
    /// with a new volume. Default: 300.
    #[serde(default = "five_minutes")]
    #[schemars(range(min = 0))]
    pub after_seconds: i64,
}

impl Default for RepairSpec {
    fn default() -> Self {
        Self { mode: RepairMode::Auto, after_seconds: five_minutes() }
    }
}

fn five_minutes() -> i64 {
    300
}

/// Who replaces members.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum RepairMode {
    #[default]
    Auto,
    Manual,
}
