//! Defragment: the files of a member that does not run are written anew without what was deleted from them.
//!
//! RocksDB puts new files in the place of old ones in one step of its own catalogue, so a process that is killed leaves the rows as they
//! were or as they are to be. Log and rows were found sound, and to fit each other, before anything is written.

use super::identity::read_stamped;
use super::open::open_read_only;
use super::recover::no_member;
use super::settings::{DiskSettings, Paths};
use super::start_error::StartError;
use crate::engine::{Engine, RocksEngine};
use crate::env::files::Files;
use crate::snapshot::data_dirs;
use crate::wal::replace;
use std::sync::Arc;

/// Bytes that the rows took on disk, and take now.
#[derive(Clone, Copy, Debug)]
pub struct Defragmented {
    pub before: u64,
    pub after: u64,
}

/// Gives the space of deleted rows back. It needs room for the live rows of one file.
///
/// # Errors
/// As a start on the folder: in use, damaged, foreign, or no member at all. Also if a file cannot be rewritten.
pub fn defragment(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<Defragmented, StartError> {
    let (identity, _) = read_stamped(&settings.data_dir)?.ok_or_else(no_member)?;
    let paths = Paths::of(settings, "member");
    let (replay, _lock) = replace::inspect(&paths.wal, identity, files)?;
    drop(open_read_only(&paths, settings, &replay)?);
    let rows = RocksEngine::open(&data_dirs::current(&paths.dir)?, settings.rocks)?;
    let before = rows.sizes().on_disk;
    rows.reclaim()?;
    Ok(Defragmented { before, after: rows.sizes().on_disk })
}
