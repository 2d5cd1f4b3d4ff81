//! Opens a stopped member whose files are damaged, without changing them. It searches for the newest
//! state that opens, and relies on no file that merely points to a database or a MANIFEST.
//!
//! The result may lack acknowledged writes, so it must never rejoin the member's cluster.

use super::apply_log::apply;
use super::has_data::{has_data, no_data};
use super::identity::read_identity;
use super::recover::{no_member, refuse_fenced};
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, io};
use crate::engine::{Engine, EngineError, RocksEngine, manifest_record_ends};
use crate::env::files::{Files, RealFiles};
use crate::mvcc::Store;
use crate::snapshot::data_dirs;
use crate::state::StateMachine;
use crate::wal;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

/// Earlier states need files that RocksDB has deleted since.
const MAX_MANIFEST_PREFIXES: usize = 256;

/// A readable state, its source, and whether a start would use it.
type Candidate = (StateMachine, String, bool);

/// A member's database, with the usable WAL entries applied in memory.
pub struct SalvagedMember {
    pub store: Arc<Store>,
    /// The revision before any WAL entry was applied.
    pub database_revision: i64,
    /// The time of the last applied entry in Unix milliseconds, or 0 if it is unknown.
    pub time_ms: i64,
    /// A lower bound on the number of WAL entries that could not be applied.
    pub lost_entries: u64,
    /// The database has rows beyond the store's revision, which a raise of that revision would reveal.
    pub has_rows_ahead: bool,
    /// Descriptions of the damage.
    pub problems: Vec<String>,
    _lock: Option<File>,
}

/// Opens the member in `settings.data_dir`. `scratch` is an empty directory that outlives the result.
///
/// # Errors
/// Fails if the member is running, no database is readable, or a newer release wrote its files.
pub fn salvage_member(settings: &DiskSettings, scratch: &Path) -> Result<SalvagedMember, StartError> {
    let (paths, mut problems) = (Paths::of(settings, "member"), Vec::new());
    let lock = wal::salvage::lock(&paths.wal)?;
    let identity = match read_identity(&settings.data_dir) {
        Err(StartError::BadIdentity { path, .. } | StartError::Io { path, .. }) => {
            problems.push(format!("{} is missing or damaged, so the owner of the WAL was not checked", path.display()));
            None
        }
        other => Some(other?.ok_or_else(no_member)?),
    };
    let in_use = data_dirs::current(&paths.dir).inspect_err(|error| problems.push(error.to_string())).ok();
    let mut found = Vec::new();
    for (number, database) in data_dirs::complete_databases(&paths.dir)?.iter().enumerate() {
        match open_database(database, settings) {
            Ok(machine) => found.push((machine, database.display().to_string(), in_use.as_ref() == Some(database))),
            Err(error @ (EngineError::Newer(_) | EngineError::Locked(_))) => return Err(error.into()),
            Err(error) => {
                problems.push(format!("{} does not open: {error}", database.display()));
                found.extend(search_manifests(database, &scratch.join(number.to_string()), settings)?);
            }
        }
    }
    let newest = found.into_iter().max_by_key(|(machine, _, is_in_use)| (machine.position().index, *is_in_use));
    let unreadable = || EngineError::Corrupt(format!("{} has no readable database: {}", paths.dir.display(), problems.join("; ")));
    let (mut machine, source, is_in_use) = newest.ok_or_else(unreadable)?;
    problems.extend((!is_in_use).then(|| format!("the newest readable state is that of {source}")));
    let store = machine.store().clone();
    let (database_revision, applied) = (store.revision(), machine.position());
    let log = wal::salvage::read(&paths.wal, identity, applied.index)?;
    problems.extend(log.problems);
    // An entry of an older term was replaced by a record that is now unreadable.
    for entry in log.entries.into_iter().take_while(|entry| entry.term >= applied.term) {
        apply(&mut machine, entry)?;
    }
    if !has_data(&machine) {
        // A member that had no checkpoint yet is also empty if its WAL is lost.
        let lost = || EngineError::Corrupt(format!("{} has no readable data: {}", paths.dir.display(), problems.join("; ")));
        let is_waiting = machine.position().index == 0 || problems.is_empty();
        return Err(if is_waiting { no_data(&settings.data_dir) } else { lost().into() });
    }
    if let Some(Err(error)) = identity.map(|identity| refuse_fenced(&machine, identity.member)) {
        problems.push(error.to_string());
    }
    let has_rows_ahead = machine.has_rows_ahead()?;
    if has_rows_ahead {
        problems.push("the database has part of a later checkpoint, which was left out".into());
    }
    let reached = machine.position();
    let lost_entries = log.last_index.saturating_sub(reached.index);
    Ok(SalvagedMember { store, database_revision, time_ms: reached.time_ms, lost_entries, has_rows_ahead, problems, _lock: lock })
}

fn open_database(database: &Path, settings: &DiskSettings) -> Result<StateMachine, EngineError> {
    let base: Arc<dyn Engine> = Arc::new(RocksEngine::open_read_only(database, settings.rocks)?);
    StateMachine::open(Arc::new(Store::open(base, settings.delta)?))
}

/// Opens the longest usable prefix of each MANIFEST of `database`, in directories of links below `scratch`.
///
/// Every prefix is a state that a crash could have left, so it is consistent if its files exist.
fn search_manifests(database: &Path, scratch: &Path, settings: &DiskSettings) -> Result<Vec<Candidate>, StartError> {
    let source = database.canonicalize().map_err(io(database))?;
    let (names, mut found) = (RealFiles.list(&source).map_err(io(database))?, Vec::new());
    for manifest in names.iter().filter(|name| name.starts_with("MANIFEST-")) {
        let (links, records) = (scratch.join(manifest), std::fs::read(source.join(manifest)).unwrap_or_default());
        std::fs::create_dir_all(&links)
            .and_then(|()| std::fs::write(links.join("CURRENT"), format!("{manifest}\n")))
            .map_err(io(&links))?;
        for name in names.iter().filter(|name| name.ends_with(".sst")) {
            std::os::unix::fs::symlink(source.join(name), links.join(name)).map_err(io(&links))?;
        }
        for end in manifest_record_ends(&records).into_iter().rev().take(MAX_MANIFEST_PREFIXES) {
            std::fs::write(links.join(manifest), &records[..end]).map_err(io(&links))?;
            // A prefix without the applied position has no state.
            if let Some(machine) = open_database(&links, settings).ok().filter(|machine| machine.position().index > 0) {
                found.push((machine, format!("{end} of {} bytes of {}", records.len(), database.join(manifest).display()), false));
                break;
            }
        }
    }
    Ok(found)
}
