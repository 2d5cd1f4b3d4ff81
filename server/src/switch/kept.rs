//! Lists the directories that switches have kept, and finds those that later ones have superseded.

use std::path::{Path, PathBuf};

use quorate_cli::switch::KeptDirectory;

use super::record::Record;
use crate::data_dir::{check_v2_keys, is_whole_copy, kept_originals};

/// Returns the kept directories in `data_dir`, the newest first.
pub fn list(data_dir: &Path) -> Vec<KeptDirectory> {
    let describe = |path: PathBuf| KeptDirectory { bytes: disk_bytes(&path), path: path.display().to_string() };
    kept_originals(data_dir).into_iter().map(describe).collect()
}

fn disk_bytes(path: &Path) -> u64 {
    match path.read_dir() {
        Ok(entries) => entries.flatten().filter(|entry| !entry.path().is_symlink()).map(|entry| disk_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// Returns the kept directories that a member with `record` no longer needs, the oldest first.
///
/// Each directory records the switch that created it, and the one that it was converted for. Only ancestors
/// of the member by these records are superseded. The newest of each program stays, as does any other directory.
pub fn superseded(data_dir: &Path, record: &Record) -> Vec<PathBuf> {
    let directories = kept_originals(data_dir).into_iter().filter(|path| has_own_name(path));
    let found = ancestors(record, directories.filter_map(|path| Some((Record::load_kept(&path).ok()?, path))).collect());
    match &found[..] {
        [newest, second, older @ ..] if !older.is_empty() && is_whole_copy(newest) && is_whole_copy(second) => {
            older.iter().rev().filter(|path| lacks_v2_keys(data_dir, path)).cloned().collect()
        }
        _ => Vec::new(),
    }
}

/// Returns false for a link, and for a directory that an administrator has renamed or copied.
fn has_own_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_own = match name.split('.').collect::<Vec<_>>()[..] {
        [_, "etcd" | "quorate"] => true,
        [_, "etcd" | "quorate", number] => !number.starts_with('0') && number.parse::<u8>().is_ok_and(|number| number > 1),
        _ => false,
    };
    is_own && !path.is_symlink()
}

/// No switch copies v2 keys, so `member` may hold their last copy.
fn lacks_v2_keys(data_dir: &Path, member: &Path) -> bool {
    let check = || {
        // The reader takes a data directory.
        let view = tempfile::tempdir_in(data_dir)?;
        std::os::unix::fs::symlink(std::path::absolute(member)?, view.path().join("member"))?;
        std::io::Result::Ok(check_v2_keys(view.path()).is_ok())
    };
    check().unwrap_or(false)
}

/// Returns the directory that the member with `record` was converted from, then that directory's source, and so on.
fn ancestors<T>(record: &Record, mut kept: Vec<(Record, T)>) -> Vec<T> {
    let (mut plan, mut found) = (record.switched.clone(), Vec::new());
    let converted = |record: &Record| record.vote.as_ref()?.converted.clone();
    while let Some(index) = kept.iter().position(|(record, _)| plan.is_some() && converted(record) == plan) {
        let (source, directory) = kept.remove(index);
        plan = source.switched;
        found.push(directory);
    }
    found
}

#[cfg(test)]
mod tests {
    use quorate_cli::switch::Program;

    use super::super::record::{Plan, Vote};
    use super::*;

    /// Returns the record of a directory that the attempt `from` created, and that was converted in the attempt `to`. 0 is none.
    fn record(from: u32, to: u32) -> Record {
        let plan = |attempt| {
            (attempt > 0).then(|| Plan { attempt, program: Program::Etcd, origin: 1, term: 1, index: 1, members: Vec::new() })
        };
        Record { switched: plan(from), vote: Some(Vote { converted: plan(to), ..Vote::default() }), ..Record::default() }
    }

    #[test]
    fn ancestors_end_where_the_data_was_not_converted() {
        for (kept, expected) in [
            (vec![(2, 3), (0, 1), (1, 2)], vec![3, 2, 1]),
            // A restore replaced the member after the second switch.
            (vec![(0, 3), (0, 1), (1, 2)], vec![3]),
            // The member followed the second switch without its data.
            (vec![(2, 3), (0, 1), (1, 0)], vec![3]),
            (vec![(2, 0), (0, 1), (1, 2)], vec![]),
        ] {
            let kept = kept.into_iter().map(|(from, to)| (record(from, to), to)).collect();
            assert_eq!(ancestors(&record(3, 0), kept), expected);
        }
    }
}
