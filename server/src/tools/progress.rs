//! How far an offline command is, as [`quorate_cli::progress`] tells it.

use super::input::Input;
use crate::snapshot::bytes_read;
use quorate_cli::progress::{Done, Progress, Unit};
use std::path::Path;
use std::time::Instant;

/// Does what reads a snapshot, or an etcd's database, from end to end.
pub(super) fn reading<T>(what: &str, input: &Input, json: bool, work: impl FnOnce() -> T) -> T {
    let source = input.path();
    let (before, database) = (bytes_read(), source.join("member/snap/db"));
    let size = std::fs::metadata(if source.is_dir() { &database } else { source })
        .ok()
        .map(|found| found.len())
        .filter(|length| *length > 0);
    let done = move || Done { done: bytes_read() - before, of: size, unit: Unit::Bytes };
    Progress::new(format!("{what} {}", input.name()), json).over(done, work)
}

/// Does what writes a file of a size that nobody knows before.
pub(super) fn writing<T>(file: &Path, json: bool, work: impl FnOnce() -> T) -> T {
    let written = || Done { done: std::fs::metadata(file).map_or(0, |found| found.len()), of: None, unit: Unit::Bytes };
    Progress::new(format!("writing {}", file.display()), json).over(written, work)
}

/// Does what tells nothing of how far it is.
pub(super) fn waiting<T>(what: String, json: bool, work: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    Progress::new(what, json).over(move || Done { done: began.elapsed().as_secs(), of: None, unit: Unit::Seconds }, work)
}
