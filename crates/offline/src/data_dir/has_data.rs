//! Decides whether a stopped member holds its cluster's data.
//!
//! A member that joined, or that missed a switch, is empty until its first snapshot arrives. A recovery
//! or an export from it would yield a store without keys and without authentication.

use std::path::{Path, PathBuf};

use super::bootstrap::EMPTY_INDEX;
use super::exchange::kept_originals;
use super::identity::holds_etcd_data;
use super::start_error::StartError;
use crate::engine::{RocksEngine, RocksOptions};
use crate::snapshot::{self, data_dirs, kept_databases};
use crate::state::{FEATURE_LEVEL, StateMachine};

/// Returns true if the member holds data. `machine` must have applied its log.
pub(super) fn has_data(machine: &StateMachine) -> bool {
    // A listed member that started empty is at this index even if the other members have data.
    let index = machine.position().index;
    index > EMPTY_INDEX || (index == EMPTY_INDEX && machine.shared().members().len() == 1)
}

/// Fails unless the member in `data_dir`, whose state is `machine`, [holds data](has_data).
pub(super) fn require_data(machine: &StateMachine, data_dir: &Path) -> Result<(), StartError> {
    if has_data(machine) { Ok(()) } else { Err(no_data(data_dir)) }
}

/// Fails if `data_dir` belongs to an etcd member that has received nothing from its cluster, or holds only
/// kept directories. Damage is left to the program that opens the directory next.
///
/// # Errors
/// Returns [`StartError::NoData`].
pub fn require_etcd_data(data_dir: &Path) -> Result<(), StartError> {
    // etcd's log starts with one entry for each member. Only a restored member has data at that point.
    let is_at_start = || {
        let cluster = snapshot::read_etcd_cluster(data_dir);
        cluster.is_ok_and(|cluster| !cluster.is_single_member() && cluster.index <= cluster.members.len() as u64)
    };
    let is_empty = || snapshot::status(&data_dir.join("member/snap/db")).is_ok_and(|status| status.revision <= 1);
    let is_moved = !data_dir.join("member").exists() && !kept_originals(data_dir).is_empty();
    if is_moved || (holds_etcd_data(data_dir) && is_at_start() && is_empty()) { Err(no_data(data_dir)) } else { Ok(()) }
}

/// Returns false if files of `member`, a directory that a conversion has kept, were removed or truncated.
pub fn is_whole_copy(member: &Path) -> bool {
    // RocksDB checks that each of its files exists.
    let opens = |database: PathBuf| RocksEngine::open_read_only(&database, RocksOptions::default()).is_ok();
    let has_wal = member.join("wal").read_dir().is_ok_and(|mut files| files.next().is_some());
    has_wal
        && (snapshot::verify(&member.join("snap/db"), true, FEATURE_LEVEL).is_ok() || data_dirs::current(member).is_ok_and(opens))
}

/// Returns the error for a member without data, which names the earlier data in `data_dir`.
pub fn no_data(data_dir: &Path) -> StartError {
    let advice = |paths: Vec<PathBuf>, remedy: &str| {
        let names: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
        if names.is_empty() { String::new() } else { format!(". Its earlier data is kept in {}; {remedy}", names.join(", ")) }
    };
    let originals = advice(
        kept_originals(data_dir),
        "the first was modified last. To use one, move `member` away and rename the copy to `member`",
    );
    let databases = advice(kept_databases::list(&data_dir.join("member")), "`quorate snapshot salvage PATH --out FILE` reads it");
    StartError::NoData { dir: data_dir.to_owned(), kept: originals + &databases }
}
