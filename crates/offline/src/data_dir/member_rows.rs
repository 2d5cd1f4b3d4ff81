//! The rows of a member that does not run, taken over into a new folder: what a snapshot of its disk holds becomes a store again.
//!
//! In: a member's data directory. Out: a folder of rows with every entry that its log holds. Files that RocksDB never changes are linked, so
//! that a store of any size takes moments and no room; where links cannot be made they are copied.
//! Invariant: nothing in the directory is changed.

use super::apply_log::apply_log;
use super::has_data::require_data;
use super::identity::read_stamped;
use super::open::find_rows;
use super::recover::{no_member, refuse_fenced};
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, io};
use crate::engine::RocksEngine;
use crate::env::files::Files;
use crate::mvcc::Store;
use crate::snapshot::Restoring;
use crate::state::StateMachine;
use crate::wal::{WalError, replace};
use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

/// Whether a path is the data directory of a member.
pub fn is_member(path: &Path) -> bool {
    path.join("member/identity").exists()
}

/// Takes its rows over into a new folder.
pub(super) fn take_over(
    source: &Path,
    folder: &Path,
    settings: &DiskSettings,
    files: &Arc<dyn Files>,
) -> Result<Restoring, StartError> {
    let (identity, _) = read_stamped(source)?.ok_or_else(no_member)?;
    let dir = source.join("member");
    let paths = Paths { wal: dir.join("wal"), dir };
    let (replay, _lock) = replace::inspect(&paths.wal, identity, files).map_err(|e| no_log_beside(e, source))?;
    let (rows, machine) = find_rows(&paths, settings, &replay)?;
    drop(machine);
    link(&rows, folder)?;
    let base = Arc::new(RocksEngine::open(folder, settings.rocks)?);
    let store = Arc::new(Store::open(base.clone(), settings.delta)?);
    let mut machine = StateMachine::open(store.clone())?;
    apply_log(&mut machine, &replay, u64::MAX)?;
    require_data(&machine, source)?;
    refuse_fenced(&machine, identity.member)?;
    machine.settle(true);
    store.checkpoint(true)?;
    Ok(Restoring::of_member(base, identity.cluster)?.in_folder(folder))
}

fn no_log_beside(e: WalError, source: &Path) -> StartError {
    match e {
        WalError::Missing { .. } => StartError::Raft(format!(
            "{} has no write-ahead log: if that is kept elsewhere, make a snapshot of both with quorate snapshot export --wal-dir",
            source.display()
        )),
        e => e.into(),
    }
}

/// Gives a new folder the rows of another one. Tables are linked; what RocksDB appends to is copied.
fn link(rows: &Path, folder: &Path) -> Result<(), StartError> {
    fs::create_dir(folder).map_err(io(folder))?;
    for entry in fs::read_dir(rows).map_err(io(rows))? {
        let name = entry.map_err(io(rows))?.file_name();
        let (from, to) = (rows.join(&name), folder.join(&name));
        let text = name.to_string_lossy();
        if text == "LOCK" || text.starts_with("LOG") || (text.ends_with(".sst") && fs::hard_link(&from, &to).is_ok()) {
            continue;
        }
        fs::copy(&from, &to).and_then(|_| File::open(&to)?.sync_all()).map_err(io(&to))?;
    }
    File::open(folder).and_then(|f| f.sync_all()).map_err(io(folder))
}
