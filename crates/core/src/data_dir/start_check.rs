//! Makes the checks of a start on a data directory, without changing it.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_proto::state::Member;

use super::apply_log::apply;
use super::bootstrap::{BootstrapPlan, EMPTY_INDEX, RESTORED_INDEX, check_leftover_wal, has_unfinished_wal};
use super::open::{open_read_only, refuse_half_recovered};
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, io, no_log};
use crate::env::files::Files;
use crate::env::real_path::real_path;
use crate::mvcc::Store;
use crate::state::Shared;
use crate::wal::{Identity, Wal, WalError, replace};

/// The part of a member's state that its settings can contradict.
pub struct StoredState {
    pub member_id: u64,
    pub members: Vec<Member>,
    pub removed_members: usize,
    pub quota_usage: u64,
    /// The member has a state, and by that the cluster is [new](is_new_cluster).
    pub is_new: bool,
    /// Authentication is disabled in a cluster that is no longer new.
    pub is_open: bool,
}

impl StoredState {
    pub fn of(member_id: u64, shared: &Shared, store: &Store) -> Self {
        let (has_state, is_new) = (shared.applied_index() > 0, is_new_cluster(shared, store));
        Self {
            member_id,
            members: shared.members().to_vec(),
            removed_members: shared.removed_count(),
            quota_usage: store.quota_usage(),
            is_new: has_state && is_new,
            is_open: has_state && !is_new && !shared.auth().is_on(),
        }
    }
}

/// Returns true if the cluster began empty and has never served. A member publishes its client URLs before it serves.
pub fn is_new_cluster(shared: &Shared, store: &Store) -> bool {
    let has_served = shared.members().iter().any(|member| !member.client_urls.is_empty()) || shared.removed_count() > 0;
    !has_served && !shared.is_restored() && store.revision() <= 1
}

/// Reads the WAL and the database of a stopped member. Returns its committed state,
/// or `None` if it was removed.
///
/// # Errors
/// Fails if the member is running, or would not start.
pub fn check_member(
    settings: &DiskSettings,
    identity: Identity,
    files: &Arc<dyn Files>,
) -> Result<Option<StoredState>, StartError> {
    let paths = Paths::of(settings, "member");
    let (replay, _lock) = replace::inspect(&paths.wal, identity, files).map_err(|error| no_log(error, &paths.wal))?;
    let mut machine = open_read_only(&paths, settings, &replay)?;
    refuse_half_recovered(&machine, identity, settings)?;
    for entry in replay.entries_after(machine.position().index) {
        let entry = entry?;
        // The stored commit index lags, and the only voter commits its whole log when it starts.
        if entry.index > replay.hard_state.commit && !machine.shared().voters().iter().eq([&identity.member]) {
            break;
        }
        apply(&mut machine, entry)?;
    }
    Ok((!machine.shared().is_removed(identity.member))
        .then(|| StoredState::of(identity.member, &machine.shared(), machine.store())))
}

/// Checks the WAL directory of a member that does not exist yet. `plan` is `None` if other members supply its IDs.
///
/// # Errors
/// Fails if the directory is misplaced, or holds another member's WAL.
pub fn check_new_wal(
    settings: &DiskSettings,
    plan: Option<&BootstrapPlan>,
    is_restored: bool,
    files: &Arc<dyn Files>,
) -> Result<(), StartError> {
    check_wal_location(settings)?;
    let dir = Paths::of(settings, "member.new").wal;
    if settings.wal_dir.is_none() || !Wal::exists(&dir, files).map_err(io(&dir))? || has_unfinished_wal(settings, files)? {
        return Ok(());
    }
    let (cluster, member) = plan.map_or((0, 0), |plan| (plan.cluster_id, plan.member_id));
    let (replay, _lock) = match replace::inspect(&dir, Identity { cluster, member }, files) {
        Err(WalError::Foreign { found, .. }) if plan.is_none() => replace::inspect(&dir, found, files),
        inspected => inspected,
    }?;
    check_leftover_wal(
        &dir,
        &replay,
        if is_restored { plan.map_or(RESTORED_INDEX, BootstrapPlan::restored_index) } else { EMPTY_INDEX },
    )
}

/// Checks the WAL directory of a new member, whose directory `member` appears in one rename.
///
/// # Errors
/// Fails if the WAL directory is inside `member` or its staging directory.
pub fn check_wal_location(settings: &DiskSettings) -> Result<(), StartError> {
    let data_dir = real_path(&settings.data_dir);
    let is_inside = |wal: &PathBuf| ["member", "member.new"].iter().any(|name| real_path(wal).starts_with(data_dir.join(name)));
    if settings.wal_dir.as_ref().is_some_and(is_inside) {
        let text = "--wal-dir must be outside the data directory's `member` and `member.new`; omit it to use member/wal";
        return Err(StartError::Raft(text.into()));
    }
    Ok(())
}
