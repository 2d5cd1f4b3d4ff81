//! Opens a stopped member whose WAL or identity is damaged, without changing its files.
//!
//! The result may lack acknowledged writes, so it must never rejoin the member's cluster.

use super::force_new_cluster::apply;
use super::identity::read_identity;
use super::recover::{no_member, refuse_fenced};
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, io};
use crate::engine::{Engine, EngineError, RocksEngine};
use crate::env::files::{Files, RealFiles};
use crate::mvcc::Store;
use crate::snapshot::data_dirs;
use crate::state::StateMachine;
use crate::wal;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A member's database, with the usable WAL entries applied in memory.
pub struct SalvagedMember {
    pub store: Arc<Store>,
    /// The revision before any WAL entry was applied.
    pub database_revision: i64,
    /// The time of the last applied entry in Unix milliseconds, or 0 if it is unknown.
    pub time_ms: i64,
    /// A lower bound on the number of WAL entries that could not be applied.
    pub lost_entries: u64,
    /// Descriptions of the damage.
    pub problems: Vec<String>,
    _lock: Option<File>,
}

/// Opens the member in `settings.data_dir`. `scratch` is an empty directory that outlives the result.
///
/// # Errors
/// Fails if the member is running, its database is unreadable, or a newer release wrote its files.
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
    let mut database = data_dirs::current(&paths.dir)?;
    if !database.join("CURRENT").exists() {
        problems.push(format!("{} is missing", database.join("CURRENT").display()));
        database = link_with_current(&database, scratch)?;
    }
    let base: Arc<dyn Engine> = Arc::new(RocksEngine::open_read_only(&database, settings.rocks)?);
    let store = Arc::new(Store::open(base, settings.delta)?);
    let mut machine = StateMachine::open(store.clone())?;
    let (database_revision, applied) = (store.revision(), machine.position());
    let log = wal::salvage::read(&paths.wal, identity, applied.index)?;
    problems.extend(log.problems);
    // An entry of an older term was replaced by a record that is now unreadable.
    for entry in log.entries.into_iter().take_while(|entry| entry.term >= applied.term) {
        apply(&mut machine, entry)?;
    }
    if let Some(Err(error)) = identity.map(|identity| refuse_fenced(&machine, identity.member)) {
        problems.push(error.to_string());
    }
    let reached = machine.position();
    let lost_entries = log.last_index.saturating_sub(reached.index);
    Ok(SalvagedMember { store, database_revision, time_ms: reached.time_ms, lost_entries, problems, _lock: lock })
}

/// Returns a new directory in `scratch` with links to the files of `database`, and a `CURRENT` file.
fn link_with_current(database: &Path, scratch: &Path) -> Result<PathBuf, StartError> {
    let source = database.canonicalize().map_err(io(database))?;
    let names = RealFiles.list(&source).map_err(io(database))?;
    let manifests: Vec<&String> = names.iter().filter(|name| name.starts_with("MANIFEST-")).collect();
    // If there are two, the newer one may be incomplete and the older one may be stale.
    let [manifest] = manifests[..] else {
        let text = format!("{} has no CURRENT file and {} MANIFEST files", database.display(), manifests.len());
        return Err(EngineError::Corrupt(text).into());
    };
    let links = scratch.join("db");
    std::fs::create_dir(&links).map_err(io(&links))?;
    for name in names.iter().filter(|name| name.ends_with(".sst") || *name == "IDENTITY").chain([manifest]) {
        std::os::unix::fs::symlink(source.join(name), links.join(name)).map_err(io(&links))?;
    }
    std::fs::write(links.join("CURRENT"), format!("{manifest}\n")).map_err(io(&links))?;
    Ok(links)
}
