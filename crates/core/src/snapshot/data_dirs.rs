//! Folder: which folder of durable rows a member uses.
//!
//! `member/db` is the first; after a snapshot it is `member/db.<index>.<id>`, named by the file `member/CURRENT`, which is replaced
//! in one step. A received folder counts only once `<folder>.ready` stands beside it: that file is written last and names the index.

use super::{SnapshotError, kept_databases};
use crate::engine::{Engine, EngineError, RocksEngine, RocksOptions};
use crate::env::files::{Files, RealFiles};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The folders of rows as the modules that build and switch them need them: on disk, or in a simulation's memory.
pub trait DataDirs: Send + Sync {
    /// A new folder for the rows of a snapshot at an index: its name, and its rows, still none.
    ///
    /// # Errors
    /// When it cannot be made.
    fn make(&self, index: u64) -> Result<(String, Box<dyn Engine>), EngineError>;
    /// As [`mark_ready`].
    ///
    /// # Errors
    /// When the mark cannot be written; the folder then does not count.
    fn mark_ready(&self, name: &str, index: u64) -> Result<(), SnapshotError>;
    /// As [`discard`].
    fn discard(&self, name: &str);
    /// Makes the complete folder with the rows of exactly this index the one in use, and opens it.
    ///
    /// # Errors
    /// When there is none, or the disk fails.
    fn take_up(&self, index: u64) -> Result<Arc<dyn Engine>, SnapshotError>;
    /// Keeps a copy of `rows`, the database in use, under the log index `index`. Does nothing if that copy exists.
    ///
    /// # Errors
    /// Fails if too many copies exist, or the disk fails.
    fn keep(&self, rows: &dyn Engine, index: u64) -> Result<(), SnapshotError>;
    /// Returns the term and index that a member which lost entries must reach.
    fn catch_up_target(&self) -> Option<(u64, u64)>;
    /// Stores or removes that target durably.
    ///
    /// # Errors
    /// Fails if the disk does.
    fn store_catch_up_target(&self, target: Option<(u64, u64)>) -> Result<(), SnapshotError>;
    /// Free bytes on the disk; none while it takes not a single write.
    fn free(&self) -> u64;
    /// Returns the bytes that a snapshot may still write: the free space less a reserve. The reserve is
    /// at most the size received so far, so that a small snapshot fits on a nearly full shared disk.
    fn snapshot_allowance(&self, _received_bytes: u64) -> u64 {
        u64::MAX
    }
}

/// The folders in a member's folder.
pub struct RocksDataDirs {
    pub member: PathBuf,
    pub rocks: RocksOptions,
}

impl DataDirs for RocksDataDirs {
    fn make(&self, index: u64) -> Result<(String, Box<dyn Engine>), EngineError> {
        let name = fresh(index);
        let base = RocksEngine::open(&self.member.join(&name), self.rocks).inspect_err(|_| self.discard(&name))?;
        Ok((name, Box::new(base)))
    }

    fn mark_ready(&self, name: &str, index: u64) -> Result<(), SnapshotError> {
        if self.free() < INSTALL_BYTES {
            return Err(EngineError::NoSpace("no space is left to install the snapshot".into()).into());
        }
        mark_ready(&self.member, name, index)
    }

    fn discard(&self, name: &str) {
        discard(&self.member, name);
    }

    fn take_up(&self, index: u64) -> Result<Arc<dyn Engine>, SnapshotError> {
        if let Some(name) = staged(&self.member, index)? {
            switch(&self.member, &name)?;
        }
        // A try that found no space may have come as far as the switch.
        let path = current(&self.member)?;
        if !is_ready(&path, index)? {
            return Err(SnapshotError::Damaged(format!("there is no complete snapshot at entry {index}")));
        }
        Ok(Arc::new(RocksEngine::open(&path, self.rocks)?))
    }

    fn keep(&self, rows: &dyn Engine, index: u64) -> Result<(), SnapshotError> {
        kept_databases::keep(&self.member, rows, index)
    }

    fn catch_up_target(&self) -> Option<(u64, u64)> {
        let text = std::fs::read_to_string(self.member.join(CATCH_UP)).ok()?;
        let (term, index) = text.trim_end().split_once(' ')?;
        term.parse().ok().zip(index.parse().ok())
    }

    fn store_catch_up_target(&self, target: Option<(u64, u64)>) -> Result<(), SnapshotError> {
        let path = self.member.join(CATCH_UP);
        match target {
            Some((term, index)) => replace(&self.member, CATCH_UP, &format!("{term} {index}\n")),
            None => std::fs::remove_file(&path).map_err(fail(&path)),
        }
    }

    fn free(&self) -> u64 {
        // The quota of a user, or of files, leaves free bytes that are not for us.
        let probe = self.member.join("space.probe");
        let write = || -> io::Result<()> {
            let mut file = std::fs::File::create(&probe)?;
            file.write_all(&[1; 64 << 10])?;
            file.sync_all()
        };
        let wrote = write();
        let _ = std::fs::remove_file(&probe);
        wrote.and_then(|()| RealFiles.free(&self.member)).unwrap_or(0)
    }

    fn snapshot_allowance(&self, received_bytes: u64) -> u64 {
        // If the file system reports no size, only a failed write ends the transfer.
        let Some(disk) = rustix::fs::statvfs(&self.member).ok().filter(|disk| disk.f_blocks > 0) else { return u64::MAX };
        let reserve =
            (disk.f_blocks.saturating_mul(disk.f_frsize) / 20).min(received_bytes).clamp(INSTALL_BYTES, MAX_RESERVE_BYTES);
        disk.f_bavail.saturating_mul(disk.f_frsize).saturating_sub(reserve)
    }
}

/// The free space for opening a received database. The old one is deleted only afterwards.
const INSTALL_BYTES: u64 = 8 << 20;
/// A transfer leaves 5% of the volume, up to this size, for the WAL and the database in use.
const MAX_RESERVE_BYTES: u64 = 256 << 20;

const FIRST: &str = "db";
const POINTER: &str = "CURRENT";
const READY: &str = "ready";
const CATCH_UP: &str = "catch-up";

fn fail(path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_path_buf();
    move |error| SnapshotError::Io { path, error }
}

fn is_rows(name: &str) -> bool {
    name == FIRST || name.starts_with("db.")
}

/// The folder in use.
pub fn current(member: &Path) -> Result<PathBuf, SnapshotError> {
    let pointer = member.join(POINTER);
    let name = match std::fs::read(&pointer) {
        Ok(text) => String::from_utf8_lossy(&text).trim_end().to_string(),
        Err(e) if e.kind() == io::ErrorKind::NotFound => FIRST.to_string(),
        Err(e) => return Err(fail(&pointer)(e)),
    };
    // A name with a slash could lead anywhere.
    if !is_rows(&name) || name.contains('/') {
        return Err(SnapshotError::Damaged(format!("{} names {name:?}, which is not a database directory", pointer.display())));
    }
    Ok(member.join(name))
}

/// Returns every directory that may hold a whole database, without relying on the file `CURRENT`.
///
/// A received database is whole once it is marked. A start removes the mark of the database in use, which is then the oldest.
pub fn complete_databases(member: &Path) -> Result<Vec<PathBuf>, SnapshotError> {
    let index_of = |name: &str| if name == FIRST { Some(0) } else { name.split('.').nth(1)?.parse::<u64>().ok() };
    let databases: Vec<_> = names(member)?.into_iter().filter(|name| is_rows(name) && member.join(name).is_dir()).collect();
    let oldest = databases.iter().filter_map(|name| index_of(name)).min();
    let in_use = current(member).ok();
    let is_complete = |name: &&String| {
        index_of(name) == oldest || member.join(format!("{name}.{READY}")).exists() || in_use == Some(member.join(name))
    };
    Ok(databases.iter().filter(is_complete).map(|name| member.join(name)).collect())
}

/// A name no folder has yet, for the rows of a snapshot.
pub fn fresh(index: u64) -> String {
    format!("db.{index}.{:016x}", rand::random::<u64>())
}

/// Says that a received folder is complete; durable on return.
pub fn mark_ready(member: &Path, name: &str, index: u64) -> Result<(), SnapshotError> {
    replace(member, &format!("{name}.{READY}"), &format!("{index}\n"))
}

/// A complete folder with the rows of exactly this index.
pub fn staged(member: &Path, index: u64) -> Result<Option<String>, SnapshotError> {
    let in_use = current(member)?;
    for name in names(member)? {
        let Some(folder) = name.strip_suffix(&format!(".{READY}")).filter(|f| is_rows(f)) else { continue };
        // Damaged rows may be replaced by those of a snapshot at the very same entry.
        if member.join(folder) == in_use {
            continue;
        }
        if is_ready(&member.join(folder), index)? {
            return Ok(Some(folder.to_string()));
        }
    }
    Ok(None)
}

/// Whether a folder is marked as complete with the rows of this index.
fn is_ready(folder: &Path, index: u64) -> Result<bool, SnapshotError> {
    let mark = PathBuf::from(format!("{}.{READY}", folder.display()));
    match std::fs::read_to_string(&mark) {
        Ok(text) => Ok(text == format!("{index}\n") && folder.is_dir()),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(fail(&mark)(e)),
    }
}

/// Makes a folder the one in use; durable on return.
pub fn switch(member: &Path, name: &str) -> Result<(), SnapshotError> {
    replace(member, POINTER, &format!("{name}\n"))
}

/// Removes folders of rows that are not in use, and their marks. Nothing may be open in them.
pub fn clean(member: &Path) -> Result<(), SnapshotError> {
    let current = current(member)?;
    for name in names(member)?.into_iter().filter(|n| is_rows(n)) {
        let path = member.join(&name);
        if path == current {
            continue;
        }
        let removed = if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
        removed.map_err(fail(&path))?;
    }
    Ok(())
}

/// Removes one received folder and its mark, the mark first.
pub fn discard(member: &Path, name: &str) {
    let mark = member.join(format!("{name}.{READY}"));
    let removed = match std::fs::remove_file(&mark) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
        _ => std::fs::remove_dir_all(member.join(name)),
    };
    if let Err(e) = removed
        && e.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = name, folder = name, error = %e, "cannot delete a received snapshot; the next start tries again");
    }
}

fn names(member: &Path) -> Result<Vec<String>, SnapshotError> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(member).map_err(fail(member))? {
        names.extend(entry.map_err(fail(member))?.file_name().into_string().ok());
    }
    names.sort_unstable();
    Ok(names)
}

/// Writes a small file in one step: it holds the old text or the new one, whatever happens.
fn replace(member: &Path, name: &str, text: &str) -> Result<(), SnapshotError> {
    let (path, new) = (member.join(name), member.join(format!("{name}.new")));
    let write = || -> io::Result<()> {
        let mut file = std::fs::File::create(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&new, &path)?;
        std::fs::File::open(member)?.sync_all()
    };
    write().map_err(fail(&path))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A folder without its mark is never taken up; a switched one stays and all others go.
    #[test]
    fn only_complete_folders_count() {
        let dir = tempfile::tempdir().unwrap();
        let member = dir.path();
        for name in ["db", "db.7.a", "db.9.b"] {
            std::fs::create_dir(member.join(name)).unwrap();
        }
        assert_eq!(current(member).unwrap(), member.join("db"));
        assert_eq!(staged(member, 7).unwrap(), None);
        mark_ready(member, "db.7.a", 7).unwrap();
        assert_eq!(staged(member, 7).unwrap().as_deref(), Some("db.7.a"));
        assert_eq!(staged(member, 9).unwrap(), None);
        switch(member, "db.7.a").unwrap();
        clean(member).unwrap();
        assert_eq!(current(member).unwrap(), member.join("db.7.a"));
        let mut left = names(member).unwrap();
        left.retain(|n| n != "CURRENT");
        assert_eq!(left, ["db.7.a"]);
    }
}
