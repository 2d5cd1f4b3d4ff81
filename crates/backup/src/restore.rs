//! The results and rules of restores that the operator shares with `quorate`, which runs them.

use serde::{Deserialize, Serialize};

use crate::Error;
use crate::restore_plan::RestorePlan;
use crate::store::Store;

/// The variable that sets `--plan` of a restore pod.
pub const PLAN_VARIABLE: &str = "QUORATE_RESTORE_PLAN";

/// The variable that sets `--accept-data-loss` of a restore pod. An agent of 0.4.0 would reject the flag.
pub const ACCEPT_LOSS_VARIABLE: &str = "QUORATE_ACCEPT_DATA_LOSS";

/// The file in a member's directory that holds its binding to a backup location.
pub const BINDING_FILE: &str = "backup-location";

/// The last words of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Restored {
    /// The revision whose state it is; what clients see is higher.
    pub revision: i64,
    /// The full backup it began with.
    pub full: String,
    /// Files of deltas after it.
    pub deltas: usize,
    /// Newer full backups and incremental files that could not be used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passed_over: Vec<String>,
    /// The plan, unless the store is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RestorePlan>,
    /// The preflight found no object in the directory, and `--allow-empty` was given.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_empty: bool,
}

/// The last words of a backup that was proved.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Verified {
    /// HashKV, equal to what was recorded.
    pub hash: u32,
    /// Expected number of live keys, as many as were recorded.
    pub keys: i64,
    /// With `--with-incremental`, the revision that the replay reached: the backup's own if no incremental file continues it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_revision: Option<i64>,
    /// The full backup before it, from which deltas lead to the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub led_from: Option<String>,
    /// The revision, of a volume snapshot: it is known only now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The compaction revision that the hash was taken at, likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compacted: Option<i64>,
    /// A living member shows the same as the volume snapshot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_same: bool,
    /// Why the volume snapshot's HashKV was not compared with a running member's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_compared: Option<String>,
}

/// Returns the amount that takes the plan's revision just above `reached` and all backed-up revisions.
/// The server raises it further by the clock, past the revisions that left no trace.
pub fn revision_bump(plan: &RestorePlan, reached: i64) -> i64 {
    let highest = plan.highest_revision.unwrap_or(0).max(reached);
    highest.saturating_sub(plan.revision.unwrap_or(0)).max(0).saturating_add(1)
}

/// Room that a volume must have for each byte of a full backup: for the store that is made of it, and for what RocksDB writes anew.
pub const ROOM: u64 = 2;

/// Returns true if `directory` holds no object. Fails unless the store then shows an object that is written there,
/// because any web server can return an empty listing.
pub async fn is_empty(store: &Store, directory: &str) -> Result<bool, Error> {
    let mut has_objects = false;
    let unreadable = store.list(directory, None, |_| has_objects = true).await?;
    if has_objects || !unreadable.is_empty() {
        return Ok(false);
    }
    store.prove_writes_are_visible(directory).await.map(|_| true)
}
