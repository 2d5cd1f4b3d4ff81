//! Makes the checks of a start on a data directory, without changing it.

use std::sync::Arc;

use quorate_proto::state::Member;

use super::neighbours::refuse_foreign;
use super::open::{open_read_only, refuse_half_recovered};
use super::settings::{NodeSettings, Paths};
use super::start_error::{StartError, io, no_log};
use crate::env::files::Files;
use crate::wal::{Identity, Wal, replace};

/// Reads the WAL and the database of a stopped member. Returns the members at its last checkpoint,
/// or `None` if it was removed.
///
/// # Errors
/// Fails if the member is running, or would not start.
pub fn check_member(
    settings: &NodeSettings,
    identity: Identity,
    files: &Arc<dyn Files>,
) -> Result<Option<Vec<Member>>, StartError> {
    let paths = Paths::of(settings, "member");
    let (replay, _lock) = replace::inspect(&paths.wal, identity, files).map_err(|error| no_log(error, &paths.wal))?;
    let machine = open_read_only(&paths, settings, &replay)?;
    refuse_half_recovered(&machine, identity, settings)?;
    Ok((!machine.shared().is_removed(identity.member)).then(|| machine.shared().members().to_vec()))
}

/// Checks a data directory that holds no member.
///
/// # Errors
/// Fails if the directories hold another program's data, or another member's WAL.
pub fn check_new_member(settings: &NodeSettings, files: &Arc<dyn Files>) -> Result<(), StartError> {
    refuse_foreign(settings)?;
    let new = Paths::of(settings, "member.new");
    check_wal_location(settings)?;
    // An interrupted first start leaves both.
    if !new.dir.exists() && Wal::exists(&new.wal, files).map_err(io(&new.wal))? {
        let why = "it holds the write-ahead log of a member whose data directory is missing".into();
        return Err(StartError::BadIdentity { path: new.wal, why });
    }
    Ok(())
}

/// Checks the WAL directory of a new member, whose directory `member` appears in one rename.
///
/// # Errors
/// Fails if the WAL directory is inside `member`.
pub fn check_wal_location(settings: &NodeSettings) -> Result<(), StartError> {
    let absolute = |path: &std::path::Path| std::path::absolute(path).map_err(io(path));
    if absolute(&Paths::of(settings, "member.new").wal)?.starts_with(absolute(&settings.data_dir)?.join("member")) {
        return Err(StartError::Raft("--wal-dir must be outside the data directory's `member`; omit it to use member/wal".into()));
    }
    Ok(())
}
