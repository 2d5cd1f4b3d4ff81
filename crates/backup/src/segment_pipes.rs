//! Passes incremental files to `quorate snapshot restore` through named pipes, so that they need no disk space.
//!
//! Each file has its own pipe, and the server opens the pipes in order. The server rejects an empty
//! or truncated file, so a failed download cannot produce a member with an earlier state.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use futures::future::try_join_all;
use rustix::io::Errno;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe::{OpenOptions, Sender};

use super::store::Store;
use super::{Error, io, private_directory};

/// The number of incremental files that are downloaded concurrently.
pub(super) const CONCURRENT_DOWNLOADS: usize = 8;
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the server may take to remove its partial data after a failed download.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct SegmentPipes {
    directory: tempfile::TempDir,
    /// The object name and the pipe of each file.
    files: Vec<(String, PathBuf)>,
}

impl SegmentPipes {
    /// Creates a pipe in `TMPDIR` for each object name.
    pub fn create(names: impl Iterator<Item = String>) -> Result<Self, Error> {
        let directory = private_directory()?;
        let files: Vec<_> = names.enumerate().map(|(at, name)| (name, directory.path().join(format!("{at:08}.segment")))).collect();
        for (_, pipe) in &files {
            create_pipe(pipe).map_err(|error| io("a named pipe in TMPDIR")(error.into()))?;
        }
        Ok(Self { directory, files })
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Writes to the pipes until `server` ends, and returns its output unless a download failed.
    pub async fn feed<T>(&self, store: &Store, server: impl Future<Output = T>) -> Result<T, Error> {
        let mut server = pin!(server);
        tokio::select! {
            output = &mut server => Ok(output),
            Err(error) = self.write_all(store) => {
                let _ = tokio::time::timeout(CLEANUP_TIMEOUT, server).await;
                Err(error)
            }
        }
    }

    async fn write_all(&self, store: &Store) -> Result<(), Error> {
        // Each batch is downloaded completely, so no request times out while the server is busy.
        for batch in self.files.chunks(CONCURRENT_DOWNLOADS) {
            // A failed download closes this pipe, which stops the server.
            let mut first = Some(open_when_read(&batch[0].1).await?);
            let contents = try_join_all(batch.iter().map(|(name, _)| download(store, name))).await?;
            for ((_, path), content) in batch.iter().zip(contents) {
                let mut pipe = match first.take() {
                    Some(pipe) => pipe,
                    None => open_when_read(path).await?,
                };
                if pipe.write_all(&content).await.is_err() {
                    // The server has exited, and its output has the reason.
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

#[cfg(target_os = "linux")]
fn create_pipe(path: &Path) -> Result<(), Errno> {
    use rustix::fs::{CWD, Mode, mkfifoat};
    mkfifoat(CWD, path, Mode::RUSR | Mode::WUSR)
}

/// The kubectl plugin links this module on systems where the server does not run.
#[cfg(not(target_os = "linux"))]
fn create_pipe(_: &Path) -> Result<(), Errno> {
    Err(Errno::NOTSUP)
}

/// Opens the pipe once it has a reader. Polls, because a blocking open cannot be canceled.
async fn open_when_read(path: &Path) -> Result<Sender, Error> {
    let mut interval = Duration::from_millis(1);
    loop {
        match OpenOptions::new().open_sender(path) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NXIO) => tokio::time::sleep(interval).await,
            result => return result.map_err(io(path.display().to_string())),
        }
        interval = MAX_POLL_INTERVAL.min(interval * 5 / 4);
    }
}

async fn download(store: &Store, name: &str) -> Result<Vec<u8>, Error> {
    let content = store.get(name).await?;
    // The server's error would name the pipe instead of the object.
    quorate_client::proto::segment::decode(&content).map_err(|error| Error::Refuted(format!("{name} {error}")))?;
    Ok(content)
}
