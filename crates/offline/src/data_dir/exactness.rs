//! A restore is exact, or it fails: this module completes a loaded snapshot, and rejects every loss that was not accepted.

use quorate_backup::loose_files::{self, LoosePlan};
use quorate_backup::plan::ends_early;
use quorate_proto::state::SnapshotHeader;

use super::start_error::StartError;
use crate::snapshot::{ChangeFiles, ReplayResult, ReplayTarget, RestoreOptions, Restoring, SnapshotError, read_file};

/// Fails if there are `shortfalls`, unless `options` accept them.
pub(super) fn reject_loss(shortfalls: &[String], options: &RestoreOptions) -> Result<(), StartError> {
    if shortfalls.is_empty() || options.accepts_loss { Ok(()) } else { Err(StartError::Shortfall(shortfalls.join("; "))) }
}

/// Replays those files of `options` that lead from `rows` to the target.
pub(super) fn replay_loose_files(rows: Restoring, options: &RestoreOptions) -> Result<ReplayResult, StartError> {
    let LoosePlan { files, shortfalls, warnings } = plan(&rows, &options.deltas)?;
    reject_loss(&shortfalls, options)?;
    let reached = rows.end_with(files.iter().map(read_file), options.deltas.until, options)?;
    reject_loss(&reached.shortfalls, options)?;
    Ok(ReplayResult { shortfalls: [shortfalls, reached.shortfalls].concat(), warnings, ..reached })
}

fn plan(rows: &Restoring, given: &ChangeFiles) -> Result<LoosePlan, SnapshotError> {
    if given.files.is_empty() {
        let shortfalls = match given.until {
            ReplayTarget::Time(wanted_ms) if wanted_ms > rows.applied.time_ms => vec![ends_early(rows.applied.time_ms, wanted_ms)],
            _ => Vec::new(),
        };
        return Ok(LoosePlan { files: Vec::new(), shortfalls, warnings: Vec::new() });
    }
    let header = SnapshotHeader { cluster: rows.cluster, applied: Some(rows.applied.clone()), ..SnapshotHeader::default() };
    loose_files::plan(&header, &given.files, given.until).map_err(|error| match error.refutes() {
        true => SnapshotError::Damaged(error.to_string()),
        false => SnapshotError::Refused(error.to_string()),
    })
}
