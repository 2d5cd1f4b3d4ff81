//! Open: a member's log and rows, which are both found sound before anything of them changes, and must fit each other.

use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, io, no_log};
use crate::engine::{Engine, EngineError, RocksEngine};
use crate::env::files::Files;
use crate::mvcc::{Store, read_applied};
use crate::snapshot::{SnapshotError, data_dirs};
use crate::state::StateMachine;
use crate::wal::{self, Identity, Replay, VerifiedLog, Wal, replace};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Finishes what a process that died may have left half done. Names that it gave and had not synced are made durable before anything
/// is built on them; a recovery's log is put in its place.
pub fn settle(paths: &Paths, settings: &DiskSettings, identity: Identity, files: &Arc<dyn Files>) -> Result<(), StartError> {
    for dir in [&settings.data_dir, &paths.dir] {
        files.sync_dir(dir).map_err(io(dir))?;
    }
    Ok(replace::settle(&paths.wal, identity, files)?)
}

/// Opens a member's log, once log and rows were both read and found sound; before that no byte changes. They are read side by side,
/// which is most of the time that a start takes. Where the end of the rows' list of files is torn, they also have to fit the log: opening
/// them goes back to before that end, and what was cut off must not have been relied on.
pub fn open_log(
    paths: &Paths,
    settings: &DiskSettings,
    identity: Identity,
    files: &Arc<dyn Files>,
) -> Result<(Wal, Replay), StartError> {
    settle(paths, settings, identity, files)?;
    let rows = database_in_use(paths)?;
    let (rows, log) = std::thread::scope(|scope| {
        let rows = scope.spawn(|| if settings.is_fresh { Ok(false) } else { RocksEngine::verify(&rows, settings.rocks) });
        let log = VerifiedLog::read(&paths.wal, identity, files.clone());
        (rows.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), log)
    });
    let torn = rows?;
    let log = log.map_err(|e| no_log(e, &paths.wal))?;
    if torn {
        find_database(paths, settings, log.replay())?;
    }
    Ok(log.open(wal::Options::default())?)
}

/// A damaged pointer to the database counts as damage to the member, not to a snapshot.
fn database_in_use(paths: &Paths) -> Result<PathBuf, StartError> {
    data_dirs::current(&paths.dir).map_err(|error| match error {
        SnapshotError::Damaged(text) => EngineError::Corrupt(text).into(),
        error => error.into(),
    })
}

pub fn open_read_only(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<StateMachine, StartError> {
    find_rows(paths, settings, replay).map(|(_, machine)| machine)
}

/// The folder of the rows that go with a log, and the machine over them, which changes nothing there.
pub fn find_rows(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<(PathBuf, StateMachine), StartError> {
    let (rows, base) = find_database(paths, settings, replay)?;
    Ok((rows, StateMachine::open(Arc::new(Store::open(Arc::new(base), settings.delta)?))?))
}

/// Works like [`open_read_only`] in bounded memory. The result must apply only membership changes.
pub fn open_for_membership(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<StateMachine, StartError> {
    let base = Arc::new(find_database(paths, settings, replay)?.1);
    Ok(StateMachine::open_without_leases(Arc::new(Store::open_without_attachments(base, settings.delta)?))?)
}

/// Opens the database that belongs to the WAL, read-only. It opens no store, which may need memory for a repair.
fn find_database(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<(PathBuf, RocksEngine), StartError> {
    let open = |rows: PathBuf| -> Result<_, StartError> {
        RocksEngine::verify(&rows, settings.rocks)?;
        let base = RocksEngine::open_read_only(&rows, settings.rocks)?;
        Ok((read_applied(&base)?.map_or(0, |applied| applied.index), rows, base))
    };
    let mark = replay.snapshot.as_ref().map_or(0, |s| s.index);
    let (mut applied, mut rows, mut base) = open(database_in_use(paths)?)?;
    if applied < mark
        && let Some(name) = data_dirs::staged(&paths.dir, mark)?
    {
        (applied, rows, base) = open(paths.dir.join(name))?;
    }
    refuse_lost(applied, replay)?;
    Ok((rows, base))
}

pub fn open_rows(path: &Path, settings: &DiskSettings) -> Result<Arc<Store>, StartError> {
    let base: Arc<dyn Engine> = Arc::new(RocksEngine::open(path, settings.rocks)?);
    Ok(Arc::new(Store::open(base, settings.delta)?))
}

/// Opens the rows that go with a log, and the machine over them; refuses rows and a log that together have lost something.
pub fn open_state(paths: &Paths, settings: &DiskSettings, replay: &Replay) -> Result<(Arc<Store>, StateMachine), StartError> {
    match open_and_clean(paths, settings, replay) {
        // A replaced database or a partial snapshot may take the space that opening needs.
        Err(StartError::Base(EngineError::NoSpace(_))) => {
            let needed = find_database(paths, settings, replay)?.0;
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
    refuse_lost(machine.position().index, replay)?;
    Ok((store, machine))
}

/// Refuses rows and a log that together have lost something.
pub(crate) fn refuse_lost(applied: u64, replay: &Replay) -> Result<(), StartError> {
    let mark = replay.snapshot.as_ref().map_or(0, |s| s.index);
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

/// Fails if the database is ahead of the WAL that `machine` has replayed. The next writes would reveal those rows.
pub fn check_consistent(machine: &StateMachine) -> Result<(), EngineError> {
    if machine.has_rows_ahead()? {
        let text = "the database is ahead of the WAL, as in a file copy of a running member. Copy a stopped member or an atomic disk \
            snapshot instead, or read this copy with `quorate snapshot salvage`";
        return Err(EngineError::Corrupt(text.into()));
    }
    Ok(())
}

/// Rows that name a recovery of the cluster which the identity still speaks for must not serve it.
pub fn refuse_half_recovered(machine: &StateMachine, identity: Identity, settings: &DiskSettings) -> Result<(), StartError> {
    match machine.shared().recoveries().iter().find(|r| r.former == identity.cluster) {
        Some(cut) => Err(StartError::HalfRecovered { id: cut.id.clone(), path: settings.data_dir.clone() }),
        None => Ok(()),
    }
}
