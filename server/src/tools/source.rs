//! The flags that say which state of a snapshot to restore or export.

use std::path::{Path, PathBuf};

use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use quorate_cli::point_in_time;
use quorate_cli::scalar::{parse_uint, parse_uint_or_bytes};

use super::arguments::usage;
use crate::exit::ExitError;
use crate::snapshot::{ReplayResult, ReplayTarget, RestoreOptions};
use quorate_cli::exit_code;

pub(super) const SKIP_HASH: Flag =
    flag("skip-hash-check", Kind::Bool, "accept a file without a SHA-256 checksum, such as a copy of member/snap/db");
pub(super) const WITHOUT_AUTH: Flag = flag("without-auth", Kind::Bool, "omit the users and roles of an etcd snapshot");
pub(super) const INCREMENTAL: Flag = flag(
    "incremental",
    Kind::Text,
    "incremental backup file to apply after the snapshot, or a directory of such files; repeatable",
);
pub(super) const TO_REVISION: Flag = flag("to-revision", Kind::Text, "last revision to apply from the incremental backups");
pub(super) const TO_TIME: Flag =
    flag("to-time", Kind::Text, "last point in time to apply from the incremental backups, such as 2026-11-21T10:15:00Z");
pub(super) const ACCEPT_LOSS: Flag =
    flag("accept-data-loss", Kind::Bool, "proceed even if the incremental backups lack a part of the requested state");
pub(super) const KEEP_REVISION: Flag = flag(
    "keep-revision",
    Kind::Bool,
    "keep the revision and the history, although revisions of lost writes will then be used again",
);
pub(super) const DISCARD_V2_KEYS: Flag =
    flag("discard-v2-keys", Kind::Bool, "read etcd's data directory even if it has v2 keys, which are left out");
pub(super) const MAP_SIZE: Flag = flag("initial-memory-map-size", Kind::Text, "accepted for compatibility; has no effect");

/// Reads the flags above, and those that raise the revision.
pub(super) fn options(parsed: &Parsed) -> Result<RestoreOptions, ExitError> {
    let mut options = RestoreOptions {
        skip_hash: parsed.bool("skip-hash-check"),
        without_auth: parsed.bool("without-auth"),
        mark_compacted: parsed.given("mark-compacted") && parsed.bool("mark-compacted"),
        discards_v2_keys: parsed.bool("discard-v2-keys"),
        accepts_loss: parsed.bool("accept-data-loss"),
        ..RestoreOptions::default()
    };
    for (name, value) in &parsed.occurrences {
        let not_a_number = || usage(&format!("--{name}: {value:?} is not a number"));
        match *name {
            "incremental" => {
                let files = files_of(Path::new(value))
                    .map_err(|e| ExitError { text: format!("{value}: {e}"), code: exit_code::WRONG_DATA })?;
                options.deltas.files.extend(files);
            }
            "to-revision" | "to-time" if options.deltas.until != ReplayTarget::Newest => {
                return Err(usage("use either --to-revision or --to-time, once"));
            }
            "to-revision" => options.deltas.until = ReplayTarget::Revision(value.parse().map_err(|_| not_a_number())?),
            "to-time" => {
                let time = point_in_time::parse(value).map_err(|e| usage(&format!("--to-time: {value:?}: {e}")))?;
                options.deltas.until = ReplayTarget::Time(time.as_millisecond());
            }
            "bump-revision" => options.bump_revision = parse_uint(value, u64::MAX).map_err(|_| not_a_number())?,
            "initial-memory-map-size" => drop(parse_uint_or_bytes(value).map_err(|_| not_a_number())?),
            _ => {}
        }
    }
    if options.mark_compacted != (options.bump_revision > 0) {
        return Err(usage("--mark-compacted and --bump-revision must be used together"));
    }
    let (must_raise, must_keep) = (parsed.given("raise-revision") && parsed.bool("raise-revision"), parsed.bool("keep-revision"));
    if must_keep && (must_raise || options.mark_compacted) {
        return Err(usage("--keep-revision contradicts --raise-revision and --bump-revision"));
    }
    // A plain snapshot keeps its revision, as with etcdutl.
    let is_incremental = parsed.given("incremental") || parsed.given("delta") || options.deltas.until != ReplayTarget::Newest;
    options.raises_revision = must_raise || (is_incremental && !must_keep);
    Ok(options)
}

/// Prints the accepted shortfalls and the warnings of a replay.
pub(super) fn print_warnings(reached: &ReplayResult) {
    reached.shortfalls.iter().chain(&reached.warnings).for_each(|text| eprintln!("warning: {text}"));
}

/// Returns the file at `path`, or the files of the directory in the order of their names.
/// An empty directory stands for itself, so that the restore reports it.
fn files_of(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_path_buf()]);
    }
    let mut files = std::fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    files.sort();
    Ok(if files.is_empty() { vec![path.to_path_buf()] } else { files })
}

#[cfg(test)]
mod tests {
    use super::super::{commands::parse, restore::FLAGS};
    use super::*;

    #[test]
    fn values_are_read_as_go_reads_them() {
        let read = |line: &str| options(&parse(&line.split(' ').collect::<Vec<_>>(), FLAGS).unwrap()).unwrap();
        let options = read("--skip-hash-check=F --mark-compacted=1 --bump-revision 0x10");
        assert_eq!((options.skip_hash, options.mark_compacted, options.bump_revision), (false, true, 16));
        assert_eq!(read("--incremental a,b --incremental=c").deltas.files, ["a,b", "c"].map(PathBuf::from));
        for (line, raises) in [
            ("--skip-hash-check", false),
            ("--bump-revision=5 --mark-compacted", false),
            ("--raise-revision", true),
            ("--incremental=a", true),
            ("--incremental=a --bump-revision=5 --mark-compacted", true),
            ("--incremental=a --keep-revision", false),
        ] {
            assert_eq!(read(line).raises_revision, raises, "{line}");
        }
    }
}
