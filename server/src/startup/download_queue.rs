//! Limits the snapshot downloads that run at a time, because each has a thread and buffers of its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// A download whose client reads nothing for this long ends if another one waits.
const MAX_STALL: Duration = Duration::from_secs(10);
const STALLED: &str = "the snapshot was not read for 10 s, and another download was waiting for its memory";

type Blobs = mpsc::Receiver<Result<Bytes, String>>;

pub(super) struct DownloadQueue {
    turns: Arc<Semaphore>,
    waiting: Arc<AtomicUsize>,
    max_stall: Duration,
}

/// The right to run one download.
pub(super) struct Turn {
    _permit: Option<OwnedSemaphorePermit>,
    waiting: Arc<AtomicUsize>,
    max_stall: Duration,
}

struct Waiter<'a>(&'a AtomicUsize);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl DownloadQueue {
    pub fn new(downloads: usize) -> Self {
        Self { turns: Arc::new(Semaphore::new(downloads)), waiting: Arc::default(), max_stall: MAX_STALL }
    }

    pub async fn wait_for_turn(&self) -> Turn {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiter = Waiter(&self.waiting);
        let permit = self.turns.clone().acquire_owned().await.ok();
        Turn { _permit: permit, waiting: self.waiting.clone(), max_stall: self.max_stall }
    }
}

impl Turn {
    /// Passes `source` on, and ends the turn with it. This needs a task, because a connection does not poll the
    /// handler of a client that has stopped reading.
    pub fn relay(self, mut source: Blobs) -> Blobs {
        let (sender, receiver) = mpsc::channel(2);
        tokio::spawn(async move {
            let Ok(last) = sender.clone().reserve_owned().await else { return };
            while let Some(Some(blob)) = tokio::select! { blob = source.recv() => Some(blob), () = sender.closed() => None } {
                loop {
                    match tokio::time::timeout(self.max_stall, sender.reserve()).await {
                        Ok(Ok(slot)) => break slot.send(blob),
                        Ok(Err(_)) => return,
                        Err(_) if self.is_wanted() => return drop(last.send(Err(STALLED.into()))),
                        Err(_) => {}
                    }
                }
            }
        });
        receiver
    }

    fn is_wanted(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(blobs: usize) -> Blobs {
        let (sender, receiver) = mpsc::channel(blobs);
        (0..blobs).for_each(|_| sender.try_send(Ok(Bytes::from_static(b"blob"))).unwrap());
        receiver
    }

    async fn read(mut blobs: Blobs) -> Result<usize, String> {
        let mut count = 0;
        while let Some(blob) = blobs.recv().await {
            count += blob.map(|_| 1)?;
        }
        Ok(count)
    }

    #[tokio::test]
    async fn stalled_download_ends_only_for_one_that_waits() {
        let queue = DownloadQueue { max_stall: Duration::from_millis(20), ..DownloadQueue::new(1) };
        let slow = queue.wait_for_turn().await.relay(source(5));
        tokio::time::sleep(5 * queue.max_stall).await;
        assert_eq!(read(slow).await, Ok(5));

        let stalled = queue.wait_for_turn().await.relay(source(5));
        let next = queue.wait_for_turn().await.relay(source(3));
        assert_eq!((read(stalled).await, read(next).await), (Err(STALLED.into()), Ok(3)));
    }
}
