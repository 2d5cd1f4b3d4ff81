//! Follows the source's changes into a temporary file.
//!
//! The watch never waits for the destination, so the source may compact its history during a long copy.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use prost::Message;
use quorate_client::proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use quorate_client::{Client, Watcher};
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::failure::{self, CommandError, CommandResult};

/// The space of responses that were read is freed in steps of this size.
const RELEASE_BYTES: u64 = 16 << 20;

/// A queue of watch responses, each stored after its length.
struct Queue {
    file: File,
    released: u64,
    read: u64,
    written: u64,
    /// Why the watch ended.
    error: Option<CommandError>,
}

impl Queue {
    fn push(&mut self, response: &WatchResponse) -> std::io::Result<()> {
        let mut record = (response.encoded_len() as u64).to_le_bytes().to_vec();
        response.encode(&mut record)?;
        self.file.write_all_at(&record, self.written)?;
        self.written += record.len() as u64;
        Ok(())
    }

    fn pop(&mut self) -> std::io::Result<Option<WatchResponse>> {
        if self.read == self.written {
            return Ok(None);
        }
        let mut length = [0; 8];
        self.file.read_exact_at(&mut length, self.read)?;
        let mut record = vec![0; u64::from_le_bytes(length) as usize];
        self.file.read_exact_at(&mut record, self.read + 8)?;
        self.read += 8 + record.len() as u64;
        if self.read == self.written {
            self.file.set_len(0)?;
            (self.released, self.read, self.written) = (0, 0, 0);
        } else if self.read - self.released >= RELEASE_BYTES {
            // Without support for holes, the space is freed when the queue is empty.
            #[cfg(target_os = "linux")]
            {
                let flags = rustix::fs::FallocateFlags::PUNCH_HOLE | rustix::fs::FallocateFlags::KEEP_SIZE;
                let _ = rustix::fs::fallocate(&self.file, flags, 0, self.read);
            }
            self.released = self.read;
        }
        Ok(Some(WatchResponse::decode(Bytes::from(record))?))
    }
}

/// All changes of the source from one revision on.
pub struct Spool {
    queue: Arc<Mutex<Queue>>,
    changed: Arc<Notify>,
    task: AbortHandle,
}

fn disk_error(error: &std::io::Error) -> CommandError {
    failure::error(format!("cannot buffer the source's changes in a temporary file: {error}; set TMPDIR to a directory with space"))
}

impl Spool {
    /// Watches `source` from the revision `start`, with the file in `dir`. Returns when the source has accepted the watch.
    pub async fn open(source: &Client, start: i64, dir: &Path) -> CommandResult<Self> {
        let file = tempfile::tempfile_in(dir).map_err(|error| disk_error(&error))?;
        let queue = Arc::new(Mutex::new(Queue { file, released: 0, read: 0, written: 0, error: None }));
        let all = Bytes::from_static(b"\0");
        let request =
            WatchCreateRequest { key: all.clone(), range_end: all, start_revision: start, fragment: true, ..Default::default() };
        let mut watcher = source.watcher(request);
        let created = tokio::time::timeout(super::cluster::CONTACT, next_changes(&mut watcher)).await;
        created.map_err(|_| failure::error("the source does not respond to a watch"))??;
        let changed = Arc::<Notify>::default();
        let task = tokio::spawn(fill(watcher, queue.clone(), changed.clone())).abort_handle();
        Ok(Self { queue, changed, task })
    }

    /// Returns the next response. Fails after the last one if the watch has ended. Cancel-safe.
    pub async fn next(&self) -> CommandResult<WatchResponse> {
        loop {
            {
                let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
                if let Some(response) = queue.pop().map_err(|error| disk_error(&error))? {
                    return Ok(response);
                }
                queue.error.clone().map_or(Ok(()), Err)?;
            }
            self.changed.notified().await;
        }
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn next_changes(watcher: &mut Watcher) -> CommandResult<WatchResponse> {
    match watcher.next().await? {
        response if !response.canceled => Ok(response),
        response if response.compact_revision != 0 => Err(super::source_compacted("beyond the copied revisions")),
        response => Err(failure::error(format!("the source ended the watch: {}", response.cancel_reason))),
    }
}

async fn fill(mut watcher: Watcher, queue: Arc<Mutex<Queue>>, changed: Arc<Notify>) {
    loop {
        let response = next_changes(&mut watcher).await;
        let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.error = response.and_then(|response| queue.push(&response).map_err(|error| disk_error(&error))).err();
        changed.notify_one();
        if queue.error.is_some() {
            return;
        }
    }
}
