//! Replaces the directory `member` of a data directory with a converted one, and keeps the original.
//!
//! The converted member is built in a staging directory and exchanged with the original in one step.
//! `member` therefore always exists and is whole: without it, etcd and Quorate would form an empty
//! cluster. Neither program starts on the other's `member`, so neither serves the stale original.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use quorate_cli::private;
use rustix::fs::{Access, AtFlags, CWD, RenameFlags, accessat, renameat_with};

use super::start_error::StartError;
use crate::env::failpoint::{self, Failpoint};
use quorate_cli::exit_code;

/// The prefix of the directory of a check, of a switch's unfinished copy, and of an original that is being removed.
const REHEARSAL: &str = ".checking";

/// The program that the data is converted for.
#[derive(Clone, Copy)]
pub(super) struct Direction {
    staging: &'static str,
    /// A file in the original `member` that no converted one has.
    original_mark: &'static str,
    kept: &'static str,
}

pub(super) const TO_QUORATE: Direction =
    Direction { staging: "converting-to-quorate", original_mark: "snap/db", kept: "member.etcd" };
pub(super) const TO_ETCD: Direction =
    Direction { staging: "converting-to-etcd", original_mark: "identity", kept: "member.quorate" };

/// A data directory that no other process converts.
pub(super) struct Exchange {
    dir: PathBuf,
    lock: File,
}

impl Exchange {
    /// Returns true if a conversion of `dir` is running or was interrupted.
    pub fn is_pending(dir: &Path) -> bool {
        [TO_QUORATE.staging, TO_ETCD.staging].iter().any(|name| dir.join(name).exists()) || rehearsals(dir).next().is_some()
    }

    /// Fails if this user may not clean up after an interrupted conversion.
    pub fn check_access(dir: &Path) -> Result<(), StartError> {
        [TO_QUORATE, TO_ETCD].map(|direction| dir.join(direction.staging)).iter().try_for_each(|staging| {
            let is_empty = staging.read_dir().is_ok_and(|mut entries| entries.next().is_none());
            match accessat(CWD, staging, Access::WRITE_OK, AtFlags::EACCESS) {
                Err(error) if staging.exists() && !is_empty => Err(cleanup_error(staging, &error.into())),
                _ => Ok(()),
            }
        })
    }

    /// Locks `dir` and cleans up after an interrupted conversion.
    pub fn begin(dir: &Path) -> Result<Self, StartError> {
        let lock = File::open(dir).map_err(|e| disk_error(dir, &e))?;
        lock.try_lock().map_err(|_| StartError::Conversion {
            text: format!("{}: another process is converting it", dir.display()),
            code: exit_code::IN_USE,
        })?;
        for path in rehearsals(dir) {
            if let Err(error) = fs::remove_dir_all(&path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove the files of an interrupted check");
            }
        }
        let exchange = Self { dir: dir.to_path_buf(), lock };
        for direction in [TO_QUORATE, TO_ETCD] {
            exchange.clean_up(direction).map_err(|error| cleanup_error(&dir.join(direction.staging), &error))?;
        }
        Ok(exchange)
    }

    /// Has `build` create `member` in the directory that it is given, and puts that in place. Returns
    /// the result of `build` and the new path of the original.
    pub fn replace<T>(
        self,
        direction: Direction,
        build: impl FnOnce(&Path) -> Result<T, StartError>,
    ) -> Result<(T, PathBuf), StartError> {
        let built = self.stage(direction, build)?;
        Ok((built, self.install(direction)?))
    }

    /// Returns the directory in which [`Self::stage`] builds `member`.
    pub fn staging(&self, direction: Direction) -> PathBuf {
        self.dir.join(direction.staging)
    }

    /// Runs the first half of [`Self::replace`]. A failure leaves no files behind.
    pub fn stage<T>(&self, direction: Direction, build: impl FnOnce(&Path) -> Result<T, StartError>) -> Result<T, StartError> {
        let staging = self.staging(direction);
        self.discard(direction)?;
        private::create_dir(&staging).map_err(|e| disk_error(&self.dir, &e))?;
        check_exchange(&staging).and_then(|()| build(&staging)).inspect_err(|_| drop(self.discard(direction)))
    }

    /// Removes a staged member.
    pub fn discard(&self, direction: Direction) -> Result<(), StartError> {
        let staging = self.staging(direction);
        if staging.exists() { fs::remove_dir_all(&staging).map_err(|e| disk_error(&staging, &e)) } else { Ok(()) }
    }

    /// Puts the staged member in place. Returns the new path of the original.
    pub fn install(self, direction: Direction) -> Result<PathBuf, StartError> {
        let (staging, member) = (self.staging(direction), self.dir.join("member"));
        let fail = |e: io::Error| disk_error(&self.dir, &e);
        let swap = || {
            let converted = staging.join("member");
            let original = fs::metadata(&member).map_err(fail)?;
            if rustix::process::geteuid().is_root() {
                set_owner(&converted, original.uid(), original.gid()).map_err(fail)?;
            }
            self.sync(&staging).map_err(fail)?;
            failpoint::visit(Failpoint::ConvertBeforeExchange);
            exchange(&converted, &member).map_err(fail)?;
            failpoint::visit(Failpoint::ConvertAfterExchange);
            Ok(())
        };
        let swapped: Result<(), StartError> = swap();
        let kept = self.clean_up(direction);
        swapped.and(kept.map_err(fail)).map(Option::unwrap_or_default)
    }

    /// Works like [`Self::replace`], but discards the converted member.
    pub fn rehearse(&self, build: impl FnOnce(&Path) -> Result<(), StartError>) -> Result<(), StartError> {
        let staging = self.scratch();
        private::create_dir(&staging).map_err(|e| disk_error(&staging, &e))?;
        build(&staging).and(fs::remove_dir_all(&staging).map_err(|e| disk_error(&staging, &e)))
    }

    /// Returns the directory that the next [`Self::begin`] removes. That of another user may remain.
    pub fn scratch(&self) -> PathBuf {
        self.dir.join(format!("{REHEARSAL}-{}", rustix::process::geteuid().as_raw()))
    }

    /// Removes the staging directory. If it holds the original, moves that out first and returns its path.
    fn clean_up(&self, direction: Direction) -> io::Result<Option<PathBuf>> {
        let (staging, mut kept) = (self.dir.join(direction.staging), None);
        if !staging.exists() {
            return Ok(None);
        }
        // The exchange must be durable before the converted member accepts a write.
        self.sync(&staging)?;
        // A relative symbolic link does not resolve from the staging directory.
        let member = staging.join("member");
        let has_mark = match member.join(direction.original_mark).try_exists() {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => false,
            exists => exists?,
        };
        if member.is_symlink() || has_mark {
            let path = self.next_kept(direction);
            fs::rename(member, &path)?;
            self.sync(&staging)?;
            kept = Some(path);
        }
        fs::remove_dir_all(staging).map(|()| kept)
    }

    /// Returns the path for the next original. The newest one always has the highest number.
    fn next_kept(&self, direction: Direction) -> PathBuf {
        let number = |path: &PathBuf| match path.file_name()?.to_str()?.strip_prefix(direction.kept)? {
            "" => Some(1),
            suffix => suffix.strip_prefix('.')?.parse::<u16>().ok(),
        };
        let highest = kept_originals(&self.dir).iter().filter_map(number).max();
        self.dir.join(highest.map_or(direction.kept.into(), |highest| format!("{}.{}", direction.kept, u32::from(highest) + 1)))
    }

    fn sync(&self, staging: &Path) -> io::Result<()> {
        File::open(staging)?.sync_all()?;
        self.lock.sync_all()
    }
}

/// Fails if the file system cannot exchange two directories.
pub(super) fn check_exchange(staging: &Path) -> Result<(), StartError> {
    let (one, other) = (staging.join(".one"), staging.join(".other"));
    fs::create_dir(&one).and_then(|()| fs::create_dir(&other)).and_then(|()| exchange(&one, &other)).map_err(|e| {
        let advice = "nothing was changed. Use `quorate snapshot export` and restore into another directory";
        StartError::Conversion {
            text: format!("{}: cannot exchange directories here ({e}); {advice}", staging.display()),
            code: exit_code::DISK,
        }
    })
}

fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

fn set_owner(path: &Path, uid: u32, gid: u32) -> io::Result<()> {
    let found = path.symlink_metadata()?;
    if found.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| set_owner(&entry?.path(), uid, gid))?;
    }
    if (found.uid(), found.gid()) == (uid, gid) { Ok(()) } else { lchown(path, Some(uid), Some(gid)) }
}

/// Returns the originals that conversions have kept in `dir`, the last one written first.
pub fn kept_originals(dir: &Path) -> Vec<PathBuf> {
    let is_kept = |name: &str| [TO_QUORATE, TO_ETCD].iter().any(|direction| name.starts_with(direction.kept));
    let entries = dir.read_dir().into_iter().flatten().flatten();
    let mut paths: Vec<_> =
        entries.filter(|entry| entry.file_name().to_str().is_some_and(is_kept)).map(|entry| entry.path()).collect();
    let written = |path: &PathBuf| {
        path.join("wal").read_dir().into_iter().flatten().flatten().filter_map(|file| file.metadata().ok()?.modified().ok()).max()
    };
    paths.sort_by_cached_key(|path| (std::cmp::Reverse(written(path)), path.clone()));
    paths
}

/// Removes `path`, one of the [`kept_originals`] of `dir`. A crash leaves no part of it under its name.
///
/// # Errors
/// Fails if a conversion is running, or the disk fails.
pub fn remove_kept(dir: &Path, path: &Path) -> Result<(), StartError> {
    let exchange = Exchange::begin(dir)?;
    let moved = fs::rename(path, exchange.scratch()).and_then(|()| exchange.lock.sync_all());
    moved.and_then(|()| fs::remove_dir_all(exchange.scratch())).map_err(|e| disk_error(path, &e))
}

fn rehearsals(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let is_rehearsal =
        |name: &str| name.split_once('-').is_some_and(|(prefix, user)| prefix == REHEARSAL && user.parse::<u32>().is_ok());
    let entries = dir.read_dir().into_iter().flatten().flatten();
    entries.filter(move |entry| entry.file_name().to_str().is_some_and(is_rehearsal)).map(|entry| entry.path())
}

fn cleanup_error(staging: &Path, error: &io::Error) -> StartError {
    StartError::Conversion {
        text: format!("cannot clean up {} after an interrupted conversion: {error}; check its owner", staging.display()),
        code: exit_code::DISK,
    }
}

pub(super) fn disk_error(dir: &Path, error: &io::Error) -> StartError {
    StartError::Conversion { text: format!("cannot convert {}: {error}", dir.display()), code: exit_code::DISK }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_build_leaves_only_the_original() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("member/snap/db")).unwrap();
        let exchange = Exchange::begin(dir.path()).unwrap();
        assert_eq!(Exchange::begin(dir.path()).err().map(|error| error.exit_code()), Some(3));
        let build = |staging: &Path| {
            fs::create_dir(staging.join("member")).unwrap();
            Err::<(), _>(StartError::Conversion { text: "full".into(), code: 5 })
        };
        assert_eq!(exchange.replace(TO_QUORATE, build).unwrap_err().to_string(), "full");
        assert!(dir.path().join("member/snap/db").exists() && fs::read_dir(dir.path()).unwrap().count() == 1);
    }
}
