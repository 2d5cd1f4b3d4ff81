//! Selects the files of `--incremental` with the planner that `quorate backups` uses.

use quorate_backup::catalog::RestoreTarget;
use quorate_backup::loose_files;
use quorate_proto::state::{Applied, SnapshotHeader};

use crate::snapshot::{ChangeFiles, ReplayTarget, SnapshotError, is_pipe};

/// Returns those of the `given` files that lead from the snapshot to the target.
pub(super) fn plan_files(cluster: u64, snapshot: &Applied, given: &ChangeFiles) -> Result<ChangeFiles, SnapshotError> {
    // A pipe can be read only once. The backup agent uses pipes for the files that it has already selected.
    if given.files.iter().any(|file| is_pipe(file)) {
        return Ok(given.clone());
    }
    let target = match given.until {
        ReplayTarget::Newest => RestoreTarget::Newest,
        ReplayTarget::Revision(revision) => RestoreTarget::Revision(revision),
        ReplayTarget::Time(time_ms) => RestoreTarget::Time(time_ms),
    };
    let header = SnapshotHeader { cluster, applied: Some(snapshot.clone()), ..SnapshotHeader::default() };
    let plan = loose_files::plan(&header, &given.files, target).map_err(|error| match error.refutes() {
        true => SnapshotError::Damaged(error.to_string()),
        false => SnapshotError::Refused(error.to_string()),
    })?;
    plan.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    Ok(ChangeFiles { files: plan.files, until: given.until })
}
