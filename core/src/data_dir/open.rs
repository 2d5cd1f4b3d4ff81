//! Open: a member's log and rows, which are both found sound before anything of them changes, and must fit each other.

use super::bootstrap::{BootstrapPlan, EMPTY_INDEX, found};
use super::identity::read_identity;
use super::neighbours::refuse_foreign;
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, io, no_log};
use crate::engine::{Engine, RocksEngine};
use crate::env::failpoint::{self, Failpoint};
use crate::env::files::{Files, close_to_others};
use crate::mvcc::Store;
use crate::snapshot::data_dirs;
use crate::state::StateMachine;
use crate::wal::{self, Identity, Replay, VerifiedLog, Wal, replace, take_lock};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A member whose WAL and database are open for writing.
pub(crate) struct OpenMember {
    pub identity: Identity,
    pub wal: Wal,
    pub replay: Replay,
    pub store: Arc<Store>,
    pub machine: StateMachine,
}

/// Opens the member in the data directory. If there is none, `founding` creates it.
pub(crate) fn open_member(settings: &DiskSettings, founding: Option<&BootstrapPlan>, files: &Arc<dyn Files>) -> Result<OpenMember, StartError> {
        if read_identity(&settings.data_dir)?.is_none() {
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
        let (wal, replay) = open_log(&paths, settings, identity, files)?;
        keep_private(&settings.data_dir, &paths);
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
        match close_to_others(dir) {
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

/// Finishes what a process that died may have left half done. Names that it gave and had not synced are made durable before anything
/// is built on them; a recovery's log is put in its place.
pub(super) fn settle(paths: &Paths, settings: &DiskSettings, identity: Identity, files: &Arc<dyn Files>) -> Result<(), StartError> {
    for dir in [&settings.data_dir, &paths.dir] {
        files.sync_dir(dir).map_err(io(dir))?;
    }
    Ok(replace::settle(&paths.wal, identity, files)?)
}

/// Opens a member's log, once log and rows were both read and found sound; before that no byte changes. They are read side by side,
/// which is most of the time that a start takes. Where the end of the rows' list of files is torn, they also have to fit the log: opening
/// them goes back to before that end, and what was cut off must not have been relied on.
pub(super) fn open_log(
    paths: &Paths,
    settings: &DiskSettings,
    identity: Identity,
    files: &Arc<dyn Files>,
) -> Result<(Wal, Replay), StartError> {
    settle(paths, settings, identity, files)?;
    let rows = data_dirs::current(&paths.dir)?;
    let (rows, log) = std::thread::scope(|scope| {
        let rows = scope.spawn(|| RocksEngine::verify(&rows, settings.rocks));
        let log = VerifiedLog::read(&paths.wal, identity, files.clone());
        (rows.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), log)
    });
    let torn = rows?;
    let log = log.map_err(|e| no_log(e, &paths.wal))?;
    if torn {
        open_read_only(paths, settings, log.replay())?;
    }
    Ok(log.open(wal::Options::default())?)
}

pub(super) fn open_read_only(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<StateMachine, StartError> {
    find_rows(paths, settings, replay).map(|(_, machine)| machine)
}

/// The folder of the rows that go with a log, and the machine over them, which changes nothing there.
pub(super) fn find_rows(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<(PathBuf, StateMachine), StartError> {
    let open = |rows: &std::path::Path| -> Result<StateMachine, StartError> {
        RocksEngine::verify(rows, settings.rocks)?;
        let base: Arc<dyn Engine> = Arc::new(RocksEngine::open_read_only(rows, settings.rocks)?);
        Ok(StateMachine::open(Arc::new(Store::open(base, settings.delta)?))?)
    };
    let mark = replay.snapshot.as_ref().map_or(0, |s| s.index);
    let mut rows = data_dirs::current(&paths.dir)?;
    let mut machine = open(&rows)?;
    if machine.position().index < mark
        && let Some(name) = data_dirs::staged(&paths.dir, mark)?
    {
        rows = paths.dir.join(name);
        machine = open(&rows)?;
    }
    refuse_lost(&machine, replay)?;
    Ok((rows, machine))
}

pub(crate) fn open_rows(path: &Path, settings: &DiskSettings) -> Result<Arc<Store>, StartError> {
    let base: Arc<dyn Engine> = Arc::new(RocksEngine::open(path, settings.rocks)?);
    Ok(Arc::new(Store::open(base, settings.delta)?))
}

/// Opens the rows that go with a log, and the machine over them; refuses rows and a log that together have lost something.
pub(super) fn open_state(
    paths: &Paths,
    settings: &DiskSettings,
    replay: &Replay,
) -> Result<(Arc<Store>, StateMachine), StartError> {
    match open_and_clean(paths, settings, replay) {
        // A replaced database or a partial snapshot may take the space that opening needs.
        Err(StartError::Base(crate::engine::EngineError::NoSpace(_))) => {
            let needed = find_rows(paths, settings, replay)?.0;
            if needed != data_dirs::current(&paths.dir)?
                && let Some(name) = needed.file_name()
            {
                data_dirs::switch(&paths.dir, &name.to_string_lossy())?;
            }
            data_dirs::clean(&paths.dir)?;
            open_and_clean(paths, settings, replay)
        }
        opened => opened,
    }
}

fn open_and_clean(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<(Arc<Store>, StateMachine), StartError> {
    let mark = replay.snapshot.as_ref().map_or(0, |s| s.index);
    let mut store = open_rows(&data_dirs::current(&paths.dir)?, settings)?;
    let mut machine = StateMachine::open(store.clone())?;
    if machine.position().index < mark
        && let Some(name) = data_dirs::staged(&paths.dir, mark)?
    {
        // The log had taken a snapshot over and the process ended before its rows were put to use.
        drop((machine, store));
        data_dirs::switch(&paths.dir, &name)?;
        store = open_rows(&paths.dir.join(name), settings)?;
        machine = StateMachine::open(store.clone())?;
    }
    data_dirs::clean(&paths.dir)?;
    refuse_lost(&machine, replay)?;
    Ok((store, machine))
}

/// Refuses rows and a log that together have lost something.
pub(crate) fn refuse_lost(machine: &StateMachine, replay: &Replay) -> Result<(), StartError> {
    let mark = replay.snapshot.as_ref().map_or(0, |s| s.index);
    let applied = machine.position().index;
    let last = replay.last.map_or(mark, |(_, index)| index);
    let committed = replay.hard_state.commit;
    let torn =
        replay.torn.as_ref().map(|t| format!(", torn at {} of {}: {}", t.offset, t.file.display(), t.reason)).unwrap_or_default();
    // Rows that stand before the mark lack entries that the log no longer has to give.
    if applied > last || committed > last || applied < mark {
        return Err(StartError::LostData { applied, mark, last, torn, committed });
    }
    Ok(())
}

/// Rows that name a recovery of the cluster which the identity still speaks for must not serve it.
pub(super) fn refuse_half_recovered(machine: &StateMachine, identity: Identity, settings: &DiskSettings) -> Result<(), StartError> {
    match machine.shared().recoveries().iter().find(|r| r.former == identity.cluster) {
        Some(cut) => Err(StartError::HalfRecovered { id: cut.id.clone(), path: settings.data_dir.clone() }),
        None => Ok(()),
    }
}
