//! A store that nobody serves, opened to be read.
//!
//! In: a snapshot, or the data directory of a member of ours or of an etcd, which must not run. Rows of a snapshot lie in a folder of
//! their own while they are read, where `TMPDIR` says.

use super::place::{self, DataPlace};
use super::{ExitError, FAILED, failed};
use crate::data_dir::{self, StartError};
use crate::env::files::RealFiles;
use crate::mvcc::Store;
use crate::snapshot::{RestoreOptions, SnapshotError};
use crate::tools::{input::Input, progress, recover};
use quorate_cli::flags::Parsed;
use quorate_cli::private;
use std::path::Path;
use std::sync::Arc;

/// Has `read` look at the store that a path leads to.
pub(super) fn with_store<T>(parsed: &Parsed, path: &Path, read: impl FnOnce(&Arc<Store>) -> T) -> Result<T, ExitError> {
    look_into(parsed, path, false, |store, _| read(store))
}

/// The same; of a damaged snapshot what can still be read, together with what cannot.
pub(super) fn with_readable_store<T>(
    parsed: &Parsed,
    path: &Path,
    read: impl FnOnce(&Arc<Store>, &[String]) -> T,
) -> Result<T, ExitError> {
    look_into(parsed, path, true, read)
}

fn look_into<T>(
    parsed: &Parsed,
    path: &Path,
    also_damaged: bool,
    read: impl FnOnce(&Arc<Store>, &[String]) -> T,
) -> Result<T, ExitError> {
    let found = place::look(path).map_err(|why| failed(FAILED, why))?;
    let input = Input::open(path).map_err(|e| failed(FAILED, e.text))?;
    let path = input.path();
    let settings = recover::settings_of(&(path.to_path_buf(), None))?;
    let refused = |e: StartError| failed(FAILED, input.renamed(&about(path, &e.to_string())));
    if found == DataPlace::Member {
        let member = place::once_free(parsed, || data_dir::open_still(&settings, &RealFiles::shared())).map_err(refused)?;
        return Ok(read(&member.store, &[]));
    }
    data_dir::require_etcd_data(path).map_err(refused)?;
    let advice = "set TMPDIR to a directory with enough space for the snapshot";
    let scratch = private::temp_dir().map_err(|error| failed(FAILED, format!("{error}; {advice}")))?;
    let whole = std::fs::metadata(path).is_ok_and(|file| file.len() % 512 != 0);
    // The store is only read, so it needs no users and loses no v2 keys.
    let options = RestoreOptions { skip_hash: !whole, without_auth: true, discards_v2_keys: true, ..Default::default() };
    let rows = scratch.path().join("rows");
    let json = parsed.text("write-out") == "json";
    let opened = progress::reading("reading", &input, json, || data_dir::open_snapshot(path, &rows, &settings, &options));
    match opened {
        Err(StartError::Snapshot(SnapshotError::Damaged(why))) if also_damaged => {
            // Where it is no snapshot at all, the first word on that is the better one.
            let damaged = || refused(SnapshotError::Damaged(why.clone()).into());
            let (store, mut lost) = data_dir::open_damaged_snapshot(path, &rows, &settings).map_err(|_| damaged())?;
            lost.insert(0, input.renamed(&why));
            Ok(read(&store, &lost))
        }
        opened => Ok(read(&opened.map_err(refused)?, &[])),
    }
}

/// An error with the path that it is about, once.
fn about(path: &Path, why: &str) -> String {
    let path = path.display().to_string();
    if why.contains(&path) { why.to_string() } else { format!("{path}: {why}") }
}
