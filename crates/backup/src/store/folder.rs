//! Lists a folder store and removes its staging files.
//!
//! `object_store` fails a whole listing because of one foreign entry. It also writes each object
//! to a staging file `NAME#N`, which it can neither list nor delete after a crash.

use std::fs::{self, DirEntry};
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use object_store::path::PathPart;
use rustix::io::Errno;
use tokio::sync::mpsc;

use super::names::{Depth, is_probe};

/// A staging file that was not modified for this long has no writer.
const STALE_AFTER: Duration = Duration::from_secs(3600);
/// A writer takes the lowest free number, so a longer gap needs more concurrent writers than this.
const MAX_STAGING_GAP: usize = 8;
const NAMES_PER_BATCH: usize = 1024;

/// Passes the name of each regular file in `directory` to `visit`, in no particular order.
/// `directory` is relative to `root`, and is empty or ends in a slash.
///
/// Returns the subdirectories that could not be read. An absent `directory` is empty.
pub(super) async fn walk(
    root: &Path,
    directory: &str,
    depth: Depth,
    mut visit: impl FnMut(&str) -> ControlFlow<()>,
) -> io::Result<Vec<String>> {
    let (sender, mut batches) = mpsc::channel(2);
    let (path, directory) = (root.join(directory), directory.to_string());
    let walker = tokio::task::spawn_blocking(move || {
        let mut walk = Walk { depth, sender, batch: Vec::new(), ancestors: Vec::new(), unreadable: Vec::new() };
        match walk.enter(&path, &directory) {
            Err(error) if !is_absent(&error) => return Err(error),
            _ => walk.flush(),
        }
        walk.unreadable.sort();
        Ok(walk.unreadable)
    });
    while let Some(batch) = batches.recv().await {
        if batch.iter().try_for_each(|name| visit(name)).is_break() {
            break;
        }
    }
    drop(batches);
    walker.await?
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

struct Walk {
    depth: Depth,
    sender: mpsc::Sender<Vec<String>>,
    batch: Vec<String>,
    /// The canonical paths of the directories that are being read.
    ancestors: Vec<PathBuf>,
    unreadable: Vec<String>,
}

impl Walk {
    fn enter(&mut self, path: &Path, directory: &str) -> io::Result<()> {
        let path = fs::canonicalize(path)?;
        // A link that leads back up would repeat the walk.
        if self.ancestors.iter().any(|ancestor| ancestor.starts_with(&path)) {
            return Ok(());
        }
        let mut entries = fs::read_dir(&path)?;
        self.ancestors.push(path);
        let result = entries.try_for_each(|entry| self.add(&entry?, directory));
        self.ancestors.pop();
        result.or_else(|error| if self.sender.is_closed() { Ok(()) } else { Err(error) })
    }

    /// Adds a file or walks a subdirectory. Fails only if the receiver has stopped.
    fn add(&mut self, entry: &DirEntry, directory: &str) -> io::Result<()> {
        if self.sender.is_closed() {
            return Err(ErrorKind::BrokenPipe.into());
        }
        let name = entry.file_name();
        let Some(name) = name.to_str().filter(|name| *name != "lost+found" && PathPart::parse(name).is_ok()) else { return Ok(()) };
        let kind = entry
            .file_type()
            .and_then(|kind| if kind.is_symlink() { Ok(fs::metadata(entry.path())?.file_type()) } else { Ok(kind) });
        let result = match kind {
            Ok(kind) if kind.is_file() => {
                self.batch.push(format!("{directory}{name}"));
                if self.batch.len() == NAMES_PER_BATCH {
                    self.flush();
                }
                Ok(())
            }
            Ok(kind) if kind.is_dir() && self.depth == Depth::Recursive => {
                self.enter(&entry.path(), &format!("{directory}{name}/"))
            }
            other => other.map(drop),
        };
        if result.is_err_and(|error| !is_absent(&error) && Errno::from_io_error(&error) != Some(Errno::LOOP)) {
            self.unreadable.push(format!("{directory}{name}/"));
        }
        Ok(())
    }

    fn flush(&mut self) {
        let _ = self.sender.blocking_send(std::mem::take(&mut self.batch));
    }
}

/// Returns the object that `name` is a staging file of, by the rule of `object_store`.
pub(super) fn staged_object(name: &str) -> Option<&str> {
    let (_, number) = name.rsplit('/').next()?.split_once('#')?;
    (!number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())).then(|| &name[..name.len() - number.len() - 1])
}

/// Removes the staging files of backups below `directory` that no writer uses any more.
pub(super) async fn remove_stale_staging_files(root: &Path, directory: &str) -> io::Result<()> {
    let is_ours = |object: &str| [".snapshot", ".segment", ".json"].iter().any(|end| object.ends_with(end)) || is_probe(object);
    let mut files = Vec::new();
    let collect = |name: &str| {
        files.extend(staged_object(name).is_some_and(is_ours).then(|| root.join(name)));
        ControlFlow::Continue(())
    };
    walk(root, directory, Depth::Recursive, collect).await?;
    let remove = |file: &PathBuf| {
        let is_stale = fs::metadata(file)?.modified()?.elapsed().is_ok_and(|age| age >= STALE_AFTER);
        if is_stale { fs::remove_file(file) } else { Ok(()) }
    };
    // One file that cannot be removed must not keep the others.
    let remove_all =
        move || files.iter().filter_map(|file| remove(file).err()).filter(|error| !is_absent(error)).reduce(|first, _| first);
    tokio::task::spawn_blocking(remove_all).await?.map_or(Ok(()), Err)
}

/// Removes the staging files of the object at `file`, whatever their age. Ignores failures.
///
/// Never call this before an upload. The upload would reuse a number, and an earlier writer that is
/// still running would rename the partial file.
pub(crate) async fn remove_staging_files(file: PathBuf) {
    // Reading the directory instead would be slow beside many incremental files.
    let remove = move || {
        let (mut number, mut last_removed) = (1, 0);
        while number <= last_removed + MAX_STAGING_GAP {
            let mut staged = file.clone().into_os_string();
            staged.push(format!("#{number}"));
            if fs::remove_file(staged).is_ok() {
                last_removed = number;
            }
            number += 1;
        }
    };
    let _ = tokio::task::spawn_blocking(remove).await;
}
