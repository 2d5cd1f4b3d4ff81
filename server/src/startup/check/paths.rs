//! Checks that this user can write the files and directories of a member.

use std::io::{self, ErrorKind};
use std::path::Path;

use rustix::fs::{Access, AtFlags, CWD, accessat};

use super::failed;
use crate::config::{Config, LogOutput};
use crate::startup::ExitError;

/// Checks the logs and the directories, which need not exist yet.
pub(super) fn check_outputs(config: &Config) -> Result<(), ExitError> {
    let cannot =
        |code, flag, path: &Path, error| ExitError::new(code, format!("--{flag}: cannot write {}: {error}", path.display()));
    for output in &config.log.outputs {
        match output {
            LogOutput::File(path) => {
                check_file(path, config.log.rotation.is_some()).map_err(|e| cannot(1, "log-outputs", path, e))?
            }
            LogOutput::Journal => crate::telemetry::log::check_journal().map_err(failed)?,
            LogOutput::Stderr | LogOutput::Stdout => {}
        }
    }
    // An existing member writes only within its own directory.
    let member = config.data_dir.join("member");
    let data_dir = if member.is_dir() { &member } else { &config.data_dir };
    check_directory(data_dir).map_err(|e| cannot(5, "data-dir", data_dir, e))?;
    if let Some(dir) = &config.wal_dir {
        check_directory(dir).map_err(|e| cannot(5, "wal-dir", dir, e))?;
    }
    match config.audit.as_ref().map(|audit| &audit.path).filter(|path| *path != Path::new("-")) {
        Some(path) if config.data_dir.starts_with(path) => Err(cannot(1, "audit-log-path", path, ErrorKind::IsADirectory.into())),
        Some(path) => check_file(path, true).map_err(|e| cannot(1, "audit-log-path", path, e)),
        None => Ok(()),
    }
}

/// Checks the directories and lock files of an existing member. A restore by another user leaves them unwritable.
pub(super) fn check_member_files(config: &Config) -> Result<(), ExitError> {
    let children = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let directories = children(&config.data_dir.join("member")).filter(|path| path.is_dir()).chain(config.wal_dir.clone());
    // RocksDB only reads its other existing files.
    let is_written = |path: &Path| path.is_file() && (path.ends_with("LOCK") || !path.with_file_name("CURRENT").exists());
    for dir in directories.filter(|dir| !dir.ends_with("lost+found")) {
        for path in children(&dir).filter(|path| is_written(path)).chain([dir.clone()]) {
            // A running member may have deleted the file.
            if let Some(error) = check_access(&path).err().filter(|error| error.kind() != ErrorKind::NotFound) {
                return Err(ExitError::new(5, format!("cannot write {}: {error}; check its owner", path.display())));
            }
        }
    }
    Ok(())
}

fn check_access(path: &Path) -> io::Result<()> {
    Ok(accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS)?)
}

fn check_file(path: &Path, creates_directory: bool) -> io::Result<()> {
    match path.metadata() {
        Ok(metadata) if metadata.is_dir() => Err(ErrorKind::IsADirectory.into()),
        Ok(_) => check_access(path),
        Err(_) if path.as_os_str().as_encoded_bytes().ends_with(b"/") => Err(ErrorKind::IsADirectory.into()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let directory = std::path::absolute(path)?.with_file_name("");
            match path.read_link() {
                Ok(target) => check_file(&directory.join(target), false),
                Err(_) if creates_directory || directory.exists() => check_directory(&directory),
                Err(_) => Err(error),
            }
        }
        Err(error) => Err(error),
    }
}

/// Creates an unnamed file in `dir`, or in its nearest ancestor that exists.
fn check_directory(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let exists = |path: &&Path| !path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
    match tempfile::tempfile_in(dir.ancestors().find(exists).unwrap_or(&dir)) {
        // A member on a full disk starts, and frees space.
        Err(error) if error.kind() != ErrorKind::StorageFull => Err(error),
        _ => Ok(()),
    }
}
