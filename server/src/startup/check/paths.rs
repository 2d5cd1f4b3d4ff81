//! Checks that this user can write the files and directories of a member.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, accessat};

use super::failed;
use crate::config::{Config, LogOutput};
use crate::data_dir::StartError;
use crate::exit::ExitError;
use crate::snapshot::data_dirs;
use quorate_cli::exit_code;

const PROBE_BYTES: usize = 64 << 10;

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
    check_directory(data_dir, !member.is_dir()).map_err(|e| cannot(5, "data-dir", data_dir, e))?;
    if let Some(dir) = &config.wal_dir {
        check_directory(dir, !member.is_dir()).map_err(|e| cannot(5, "wal-dir", dir, e))?;
    }
    match config.audit.as_ref().map(|audit| &audit.path).filter(|path| *path != Path::new("-")) {
        Some(path) => check_file(path, true).map_err(|e| cannot(1, "audit-log-path", path, e)),
        None => Ok(()),
    }
}

/// Checks the directories and lock files of an existing member. A restore by another user leaves them unwritable.
pub(super) fn check_member_files(config: &Config) -> Result<(), ExitError> {
    let children = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let member = config.data_dir.join("member");
    let directories =
        [config.wal_dir.clone().unwrap_or_else(|| member.join("wal")), data_dirs::current(&member).map_err(StartError::from)?];
    // RocksDB only reads its other existing files.
    let is_written = |path: &Path| path.is_file() && (path.ends_with("LOCK") || !path.with_file_name("CURRENT").exists());
    for dir in directories {
        for path in children(&dir).filter(|path| is_written(path)).chain([dir.clone()]) {
            // A running member may have deleted the file.
            if let Some(error) = check_access(&path).err().filter(|error| error.kind() != ErrorKind::NotFound) {
                return Err(ExitError::new(exit_code::DISK, format!("cannot write {}: {error}; check its owner", path.display())));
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
                Err(_) if creates_directory || directory.exists() => check_directory(&directory, false),
                Err(_) => Err(error),
            }
        }
        Err(error) => Err(error),
    }
}

/// Returns `dir`, or its nearest ancestor that exists.
pub(super) fn nearest_existing(dir: &Path) -> io::Result<PathBuf> {
    let dir = std::path::absolute(dir)?;
    let exists = |path: &&Path| !path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
    Ok(dir.ancestors().find(exists).unwrap_or(&dir).to_owned())
}

/// Writes an unnamed file where `dir` is or would be created. A full disk counts only if `needs_space`.
fn check_directory(dir: &Path, needs_space: bool) -> io::Result<()> {
    match tempfile::tempfile_in(nearest_existing(dir)?).and_then(|mut file| file.write_all(&vec![0; PROBE_BYTES])) {
        Err(error) if needs_space || !matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Err(error),
        _ => Ok(()),
    }
}
