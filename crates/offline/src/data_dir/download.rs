//! Loads the files that a restore streams from a backup store.

use std::io::Read;
use std::path::Path;

use quorate_backup::download::Download;
use quorate_backup::restore::ROOM;
use quorate_cli::private;

use super::exactness::reject_loss;
use super::settings::DiskSettings;
use super::start_error::{StartError, io};
use crate::snapshot::file::MAGIC;
use crate::snapshot::{ReplayResult, RestoreOptions, Restoring, SnapshotError};

/// Writes the planned state into the new database `folder`.
pub(super) fn load(
    download: Download,
    folder: &Path,
    settings: &DiskSettings,
    options: &RestoreOptions,
) -> Result<ReplayResult, StartError> {
    let until = download.replay_target();
    let Download { plan, next_auth_version, mut snapshot, size, files, .. } = download;
    let (name, shortfalls) = (Path::new(&plan.backup), Vec::from_iter(plan.shortfall.clone()));
    reject_loss(&shortfalls, options)?;
    private::create_dir(folder).map_err(io(folder))?;
    let mut head = Vec::new();
    snapshot.by_ref().take(MAGIC.len() as u64).read_to_end(&mut head).map_err(io(name))?;
    let mut input = head.as_slice().chain(snapshot);
    let rows = if head == MAGIC {
        Restoring::begin_verified(name, input, folder, settings.rocks)?
    } else {
        // etcd's format cannot be read as a stream.
        let scratch = scratch_dir(folder, size).map_err(io(folder))?;
        let file = scratch.path().join(name.file_name().unwrap_or("snapshot".as_ref()));
        private::create_file(&file).and_then(|mut out| std::io::copy(&mut input, &mut out)).map_err(io(&file))?;
        Restoring::begin(&file, folder, settings.rocks, options)?
    };
    let files = files.map(|file| file.map_err(|error| SnapshotError::Io { path: name.into(), error }));
    let mut reached = rows.end_with(files, until, options)?;
    reached.compare_auth(next_auth_version);
    if let Some(planned) = plan.revision.filter(|planned| *planned != reached.revision) {
        let text = format!("the restore reached revision {}, not the planned revision {planned}", reached.revision);
        return Err(SnapshotError::Damaged(text).into());
    }
    reject_loss(&reached.shortfalls, options)?;
    Ok(ReplayResult { shortfalls: [shortfalls, reached.shortfalls].concat(), warnings: plan.warnings, ..reached })
}

/// Creates a directory for a file of `size` bytes next to `folder`, or in `TMPDIR` if only that has more space.
fn scratch_dir(folder: &Path, size: u64) -> std::io::Result<tempfile::TempDir> {
    let free = |dir: &Path| rustix::fs::statvfs(dir).ok().map(|disk| disk.f_bavail * disk.f_frsize);
    match (free(folder), free(&std::env::temp_dir())) {
        (Some(here), Some(there)) if here < size.saturating_mul(ROOM) && there > here => private::temp_dir(),
        _ => private::temp_dir_in(folder.parent().unwrap_or(folder)),
    }
}
