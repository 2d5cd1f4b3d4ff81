//! Opens a member for its start, and creates it first if the data directory is empty.

use super::bootstrap::{BootstrapPlan, EMPTY_INDEX, found};
use super::identity::read_identity;
use super::neighbours::refuse_foreign;
use super::open::{open_log, open_state, refuse_half_recovered};
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, no_log};
use crate::env::failpoint::{self, Failpoint};
use crate::env::files::Files;
use crate::mvcc::Store;
use crate::snapshot::kept_databases;
use crate::state::StateMachine;
use crate::wal::{Identity, Replay, Wal, take_lock};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

/// A member whose WAL and database are open for writing.
pub struct OpenMember {
    pub identity: Identity,
    pub wal: Wal,
    pub replay: Replay,
    pub store: Arc<Store>,
    pub machine: StateMachine,
}

/// Opens the member in the data directory. If there is none, `founding` creates it.
pub fn open_member(
    settings: &DiskSettings,
    founding: Option<&BootstrapPlan>,
    files: &Arc<dyn Files>,
) -> Result<OpenMember, StartError> {
    let is_new = read_identity(&settings.data_dir)?.is_none();
    if is_new {
        let Some(founding) = founding else {
            return Err(StartError::Raft("the data directory is empty, and no cluster to form or join was named".into()));
        };
        refuse_foreign(settings)?;
        found(settings, founding, EMPTY_INDEX, files, |_| Ok(()))?;
    }
    let identity = read_identity(&settings.data_dir)?.expect("found or made above");
    let paths = Paths::of(settings, "member");
    // Whatever is damaged is found before anything is changed, the log's torn tail included. The log takes its lock for good below;
    // here it only tells a folder in use from a damaged one.
    drop(take_lock(&paths.wal, files.as_ref()).map_err(|e| no_log(e, &paths.wal))?);
    let (wal, replay) =
        open_log(&paths, &DiskSettings { is_fresh: settings.is_fresh || is_new, ..settings.clone() }, identity, files)?;
    keep_private(&settings.data_dir, &paths);
    kept_databases::list(&paths.dir).iter().for_each(|path| kept_databases::report(path));
    if let Some(torn) = &replay.torn {
        tracing::warn!(file = %torn.file.display(), offset = torn.offset, reason = %torn.reason, "truncated an incomplete write at the end of the log");
    }
    failpoint::visit(Failpoint::OpenedLog);
    let (store, machine) = open_state(&paths, settings, &replay)?;
    refuse_half_recovered(&machine, identity, settings)?;
    Ok(OpenMember { identity, wal, replay, store, machine })
}

/// Closes what an older build, or whoever prepared the volume, left open to other users.
fn keep_private(data_dir: &Path, paths: &Paths) {
    for dir in [&paths.dir, &paths.wal] {
        match quorate_cli::private::restrict(dir) {
            Ok(false) => {}
            Ok(true) => {
                tracing::warn!(dir = %dir.display(), "changed the permissions of the data directory to 0700: other users could read it")
            }
            Err(e) => {
                tracing::warn!(dir = %dir.display(), error = %e, "other users can read the data directory, and its permissions cannot be changed")
            }
        }
    }
    let mode = std::fs::metadata(data_dir).map_or(0, |m| m.permissions().mode() & 0o777);
    if mode & 0o077 != 0 {
        tracing::warn!(
            dir = %data_dir.display(),
            permission = format!("{mode:o}"),
            recommended = "700",
            "check file permission: the data directory is open to other users"
        );
    }
}
