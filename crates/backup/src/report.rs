//! The state that an incremental agent reports.

use serde::{Deserialize, Serialize};

/// A page that the long-lived agent shows of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The store's cluster id, hexadecimal; empty before a member was reached.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// The files of deltas in the store follow one another from this revision on.
    pub since: i64,
    /// Up to this one.
    pub revision: i64,
    /// Whatever was acknowledged before this moment is in the store, milliseconds since 1970 by the agent's clock; 0: nothing is yet.
    pub covered_ms: i64,
    /// When the last inventory started, if it found no full backup for these files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_full_backup_ms: Option<i64>,
    /// When the newest full backup that these files continue was taken; 0 if none is known.
    #[serde(default)]
    pub full_backup_ms: i64,
    /// Why a restore of the newest state would not give exactly this cluster's.
    #[serde(skip)]
    pub obstacle: Option<String>,
    /// How the leader's clock disagreed with the agent's at the last write. Such writes cannot be restored by time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_error: Option<String>,
    /// Files written since the agent started.
    pub segments: u64,
    /// Their bytes.
    pub bytes: u64,
    /// What stands in the way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
