//! Intake: the receiving side of a snapshot. Rows are written off the connection's thread; raft hears of the snapshot only when all
//! of them are on disk.

use super::compression::decompress_chunk;
use super::counts::PeerCount;
use crate::node::NodeHandle;
use crate::snapshot::{ReadCursor, SnapshotError, Staging};
use quorate_proto::peer::{SnapshotChunk, SnapshotEnd, SnapshotReceipt};
use raft::eraftpb::Message;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

/// How long the rows of a transfer that broke off wait for another attempt. A sender that can go on with them does so within seconds;
/// after a change of the leader nobody can, and they may be as many as those in use.
const KEPT: Duration = Duration::from_secs(10 * 60);
/// Delays the rejection of an offer that this member cannot take yet, because the sender retries immediately.
const REJECTION_PAUSE: Duration = Duration::from_secs(3);

/// One attempt of a transfer.
pub(super) struct SnapshotStreamReceiver {
    node: NodeHandle,
    count: Arc<PeerCount>,
    message: Message,
    staging: Arc<Staging>,
    attempt: u64,
    began: Instant,
}

fn refused(e: SnapshotError) -> Status {
    match e {
        SnapshotError::Refused(text) => Status::unavailable(text),
        SnapshotError::Damaged(_) => Status::data_loss(e.to_string()),
        e if e.is_no_space() => Status::resource_exhausted(e.to_string()),
        e => Status::internal(e.to_string()),
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static) -> Result<T, Status> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result.map_err(refused),
        Err(_) => Err(Status::internal("cannot write a received snapshot")),
    }
}

fn receipt(place: ReadCursor) -> SnapshotReceipt {
    SnapshotReceipt { family: place.family, after: place.after, done: false, accepts_zstd: true }
}

impl SnapshotStreamReceiver {
    /// Takes an offer: the attempt and the first receipt.
    pub async fn begin(
        node: NodeHandle,
        count: Arc<PeerCount>,
        view: u64,
        message: Message,
    ) -> Result<(Self, SnapshotReceipt), Status> {
        let index = message.get_snapshot().get_metadata().index;
        if !node.wants_snapshot(index) {
            // Raft answers it with where this member stands. Without that answer a leader that believes it further behind than its
            // log reaches would offer the same snapshot for ever.
            let _ = node.offer_snapshot(message, false).await;
            return Err(Status::already_exists(format!("already have the data of the snapshot at entry {index}")));
        }
        if node.lacks_copy() {
            tokio::time::sleep(REJECTION_PAUSE).await;
            return Err(Status::unavailable("the peer must first keep a copy of its database; see its log"));
        }
        let handle = node.clone();
        if blocking(move || Ok(handle.receiver().should_wait_for_space(Instant::now()))).await? {
            tokio::time::sleep(REJECTION_PAUSE).await;
            return Err(Status::resource_exhausted("the peer has no disk space for a snapshot"));
        }
        let handle = node.clone();
        let (staging, attempt, place) = blocking(move || {
            let begun = handle.receiver().begin(view, index);
            if begun.as_ref().is_err_and(SnapshotError::is_no_space) {
                handle.receiver().record_shortage(index, Instant::now());
            }
            begun
        })
        .await?;
        tracing::info!(
            from = format!("{:016x}", message.from),
            index,
            resumed = !place.after.is_empty(),
            goes_on = !place.after.is_empty(),
            "receiving a snapshot"
        );
        Ok((Self { node, count, message, staging, attempt, began: Instant::now() }, receipt(place)))
    }

    /// Reads the stream to its end, answering each chunk.
    pub async fn run(self, inbound: Streaming<SnapshotChunk>, answers: mpsc::Sender<Result<SnapshotReceipt, Status>>) {
        let mut transfer = self.count.snapshots_received.begin();
        let came = self.take(inbound, answers).await;
        transfer.came = came;
        drop(transfer);
        if came {
            return;
        }
        let (staging, attempt) = (Arc::downgrade(&self.staging), self.attempt);
        drop(self);
        tokio::time::sleep(KEPT).await;
        let Some(staging) = staging.upgrade() else { return };
        if let Ok(true) = blocking(move || Ok(staging.abandon(attempt))).await {
            tracing::info!("removed a partly received snapshot that was not resumed");
        }
    }

    /// True when raft took the snapshot.
    async fn take(&self, mut inbound: Streaming<SnapshotChunk>, answers: mpsc::Sender<Result<SnapshotReceipt, Status>>) -> bool {
        loop {
            let answer = match inbound.message().await {
                Ok(Some(SnapshotChunk { end: Some(end), .. })) => self.finish(end).await,
                Ok(Some(chunk)) => self.write(chunk).await,
                Ok(None) => return false,
                Err(status) => {
                    tracing::info!(reason = status.message(), "receiving a snapshot was interrupted; keeping the received part");
                    return false;
                }
            };
            let came = matches!(&answer, Ok(SnapshotReceipt { done: true, .. }));
            let over = came || answer.is_err();
            if let Err(status) = &answer {
                tracing::warn!(reason = status.message(), "rejected a snapshot");
                if status.code() == tonic::Code::ResourceExhausted {
                    let (node, staging, attempt) = (self.node.clone(), self.staging.clone(), self.attempt);
                    let _ =
                        tokio::task::spawn_blocking(move || node.receiver().give_up_for_space(&staging, attempt, Instant::now()))
                            .await;
                }
            }
            if answers.send(answer).await.is_err() || over {
                return came;
            }
        }
    }

    async fn write(&self, chunk: SnapshotChunk) -> Result<SnapshotReceipt, Status> {
        self.count.received(chunk.rows.len());
        let (staging, attempt) = (self.staging.clone(), self.attempt);
        let place = blocking(move || {
            let rows = decompress_chunk(chunk.rows, chunk.decompressed_bytes).map_err(|e| SnapshotError::Damaged(e.to_string()))?;
            staging.write(attempt, chunk.family, &rows, chunk.crc32c)
        });
        Ok(receipt(place.await?))
    }

    async fn finish(&self, end: SnapshotEnd) -> Result<SnapshotReceipt, Status> {
        let (staging, attempt) = (self.staging.clone(), self.attempt);
        let saving = Instant::now();
        blocking(move || staging.finish(attempt, end.rows, end.crc32c)).await?;
        self.node.snapshot_saved(self.began.elapsed(), saving.elapsed());
        match self.node.offer_snapshot(self.message.clone(), true).await {
            Ok(true) => {
                self.node.receiver().settled(&self.staging);
                Ok(SnapshotReceipt { done: true, ..Default::default() })
            }
            Ok(false) => {
                self.give_up().await;
                Err(Status::already_exists("raft rejected this snapshot"))
            }
            Err(e) => {
                self.give_up().await;
                Err(Status::unavailable(e.to_string()))
            }
        }
    }

    async fn give_up(&self) {
        let staging = self.staging.clone();
        let _ = blocking(move || {
            staging.give_up();
            Ok(())
        })
        .await;
        self.node.receiver().settled(&self.staging);
    }
}
