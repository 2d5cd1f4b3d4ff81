//! Streams the files of a plan to a blocking consumer, so that they need no disk space.
//!
//! The consumer sees the end of the full backup only after its digest was verified. After any failure, it gets an error instead.

use std::collections::VecDeque;
use std::io;

use bytes::{Buf, Bytes};
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use prost::Message;
use quorate_client::proto::backup;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use crate::catalog::RestoreTarget;
pub use crate::plan::DownloadError;
use crate::plan::Planned;
use crate::restore_plan::RestorePlan;
use crate::store::Store;
use crate::{DigestTrailer, Error};

const MIN_PREFETCHED_FILES: usize = 2;
const MAX_PREFETCHED_FILES: usize = 40;
/// While the files are large, fewer are prefetched, so that they fit in this size.
const PREFETCHED_BYTES: usize = 64 << 20;
/// A file's size is unknown until it arrives, and can be 8 MiB. Such files may take a quarter of the memory.
const MEMORY_PER_FILE: u64 = 32 << 20;

/// The files of a plan. Read them in order, outside the runtime's threads.
pub struct Download {
    pub plan: RestorePlan,
    pub target: RestoreTarget,
    /// See [`Planned::next_auth_version`].
    pub next_auth_version: Option<u64>,
    pub snapshot: SnapshotReader,
    /// The size of the full backup in bytes.
    pub size: u64,
    pub files: IncrementalFiles,
}

impl Download {
    /// Returns where the replay stops.
    pub fn replay_target(&self) -> RestoreTarget {
        // The planner has chosen a full backup without files for its time, which its entry clock may contradict.
        if self.files.len() == 0 && matches!(self.target, RestoreTarget::Time(_)) { RestoreTarget::Newest } else { self.target }
    }
}

/// A decoded incremental file.
pub struct IncrementalFile {
    pub name: String,
    pub content: backup::Segment,
    pub hash: [u8; 32],
}

/// The content of a full backup.
pub struct SnapshotReader {
    /// `None` is the verified end.
    pieces: Receiver<Option<Bytes>>,
    piece: Option<Bytes>,
}

/// The incremental files, in order.
pub struct IncrementalFiles {
    files: Receiver<IncrementalFile>,
    remaining: usize,
}

fn interrupted() -> io::Error {
    io::Error::other("the download was interrupted")
}

impl io::Read for SnapshotReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.as_ref().is_some_and(Bytes::is_empty) {
            self.piece = self.pieces.blocking_recv().ok_or_else(interrupted)?;
        }
        self.piece.as_mut().map_or(Ok(0), |piece| piece.reader().read(buffer))
    }
}

impl Iterator for IncrementalFiles {
    type Item = io::Result<IncrementalFile>;

    fn next(&mut self) -> Option<Self::Item> {
        self.remaining = self.remaining.checked_sub(1)?;
        Some(self.files.blocking_recv().ok_or_else(interrupted))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining, Some(self.remaining))
    }
}

impl ExactSizeIterator for IncrementalFiles {}

/// Returns the files of `planned`, and the future that fetches them. `memory` is the limit of the process in bytes.
pub async fn start<'a>(
    store: &'a Store,
    planned: &'a Planned,
    target: RestoreTarget,
    memory: u64,
) -> Result<(Download, impl Future<Output = Result<(), DownloadError>> + 'a), Error> {
    let size = match &planned.manifest {
        Some(manifest) => manifest.size.unsigned_abs(),
        None => store.size(&planned.plan.backup).await?,
    };
    let ((piece_sender, pieces), (file_sender, files)) = (channel(2), channel(2));
    let fetch = async move {
        // The rest is read even if the consumer has failed, because only the digest shows whether the backup is at fault.
        let send = async |piece: &[u8]| {
            let _ = piece_sender.send(Some(Bytes::copy_from_slice(piece))).await;
            Ok(())
        };
        read_full(store, planned, send).await.map_err(DownloadError::FullBackup)?;
        let _ = piece_sender.send(None).await;
        let max_files = (memory / MEMORY_PER_FILE).clamp(MIN_PREFETCHED_FILES as u64, MAX_PREFETCHED_FILES as u64) as usize;
        send_files(store, planned.segment_names(), max_files, file_sender).await
    };
    let snapshot = SnapshotReader { pieces, piece: Some(Bytes::new()) };
    let files = IncrementalFiles { files, remaining: planned.segments.len() };
    Ok((
        Download { plan: planned.plan.clone(), target, next_auth_version: planned.next_auth_version, snapshot, size, files },
        fetch,
    ))
}

/// Reads a full backup to its end, and checks it.
async fn read_full(store: &Store, wanted: &Planned, mut take: impl AsyncFnMut(&[u8]) -> Result<(), Error>) -> Result<(), Error> {
    let object = &wanted.plan.backup;
    let mut digest = DigestTrailer::default();
    let size = wanted.manifest.as_ref().and_then(|manifest| usize::try_from(manifest.size).ok());
    let read = store.read_limited(object, size.filter(|size| *size > 0).unwrap_or(usize::MAX), async |piece| {
        digest.take(piece);
        take(piece).await
    });
    read.await?;
    let found = digest.verify().map_err(|error| Error::Refuted(format!("{object}: {error}")))?;
    match &wanted.plan.sha256 {
        Some(told) if *told != found => Err(Error::Refuted(format!("{object} does not match its manifest: its digest is {found}"))),
        _ => Ok(()),
    }
}

/// Sends the files `names` in order, and holds at most `max_files` of them. Requests continue while the consumer is busy,
/// so that they do not time out.
async fn send_files(
    store: &Store,
    mut names: impl Iterator<Item = String>,
    max_files: usize,
    sender: Sender<IncrementalFile>,
) -> Result<(), DownloadError> {
    let fetch = |name: String| async move {
        match store.segment(&name).await {
            Ok((content, hash)) => Ok(IncrementalFile { name, content, hash }),
            Err(error) => Err(DownloadError::IncrementalFile(name, error)),
        }
    };
    let (mut requests, mut fetched, mut window) = (FuturesOrdered::new(), VecDeque::new(), MIN_PREFETCHED_FILES);
    loop {
        requests.extend(names.by_ref().take(window.saturating_sub(requests.len() + fetched.len())).map(fetch));
        tokio::select! {
            Some(file) = requests.next() => {
                let file = file?;
                let fitting = PREFETCHED_BYTES / file.content.encoded_len().max(1);
                window = fitting.min(window + 1).clamp(MIN_PREFETCHED_FILES, max_files);
                fetched.push_back(file);
            }
            permit = sender.reserve(), if !fetched.is_empty() => match permit {
                Ok(permit) => permit.send(fetched.pop_front().expect("the branch requires a file")),
                Err(_) => return Ok(()),
            },
            else => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::sync::Arc;

    use sha2::{Digest, Sha256};

    use super::*;

    #[tokio::test]
    async fn full_backup_ends_only_if_it_matches_the_planned_digest() {
        let store = Store::over(Arc::new(object_store::memory::InMemory::new()), None);
        store.put("full", [b"content", &Sha256::digest(b"content")[..]].concat()).await.unwrap();
        for sha256 in [None, Some("0".repeat(64))] {
            let plan = RestorePlan { backup: "full".into(), sha256, ..RestorePlan::default() };
            let planned = Planned::load(&store, &plan).await.unwrap();
            let (mut download, fetch) = start(&store, &planned, RestoreTarget::Newest, 0).await.unwrap();
            let read = tokio::task::spawn_blocking(move || download.snapshot.read_to_end(&mut Vec::new()).ok());
            assert_eq!((fetch.await.is_ok(), read.await.unwrap()), (plan.sha256.is_none(), plan.sha256.is_none().then_some(39)));
        }
    }
}
