//! Transfer: a snapshot on its way to a peer, over a connection of its own.
//!
//! The offer names the view; the receiver says where to go on; rows follow in chunks, a few of them unacknowledged at a time; the
//! end carries a count and a checksum. Whatever happens, raft is told how it went: a follower that nobody reports about would wait
//! for ever.

use super::compression::compress_chunk;
use super::counts::PeerCount;
use super::refusal::text_of;
use super::{Inner, MAX_MESSAGE};
use crate::node::NodeHandle;
use crate::snapshot::{PinnedSnapshot, ReadCursor};
use crate::types::{MemberId, crc32c, crc32c_append};
use prost::Message as _;
use quorate_proto::peer::peer_client::PeerClient;
use quorate_proto::peer::{SnapshotChunk, SnapshotEnd, SnapshotOffer, SnapshotReceipt};
use raft::eraftpb::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use tonic::transport::Channel;

/// The most bytes of rows in one chunk.
const CHUNK: usize = 1 << 20;
/// Chunks on their way that the receiver has not written yet.
const UNACKNOWLEDGED: usize = 4;
/// A receiver that writes nothing for so long has failed.
const SILENCE: Duration = Duration::from_secs(30);
/// Putting everything on disk at the end may take longer.
const LAST_SILENCE: Duration = Duration::from_secs(300);
/// Pause before raft is told of a failure: it asks again at once.
const PAUSE: Duration = Duration::from_millis(500);

/// Whom a snapshot goes to.
pub(super) struct SnapshotTarget {
    pub inner: Arc<Inner>,
    pub id: MemberId,
    pub count: Arc<PeerCount>,
    pub closed: CancellationToken,
}

impl SnapshotTarget {
    /// Sends the snapshot a message announces, over the connection that is on its way; true when the peer took it.
    pub async fn send(
        &self,
        connecting: impl Future<Output = Result<Channel, String>>,
        node: &NodeHandle,
        message: Message,
    ) -> bool {
        let index = message.get_snapshot().get_metadata().index;
        let begun = tokio::time::Instant::now();
        let peer = format!("{:016x}", self.id);
        let mut transfer = self.count.snapshots_sent.begin();
        let result = match node.announced_view(index) {
            Some(view) => tokio::select! {
                () = self.closed.cancelled() => Err("the connection was closed".to_string()),
                sent = self.transfer(connecting, node, &view, &message) => sent,
            },
            None => Err("its data is no longer kept".into()),
        };
        transfer.came = result.is_ok();
        drop(transfer);
        match &result {
            Ok(()) => tracing::info!(peer, index, took = ?begun.elapsed(), "sent a snapshot"),
            Err(reason) => {
                tracing::warn!(peer, index, reason, "sending a snapshot failed; retrying");
                tokio::time::sleep(PAUSE).await;
            }
        }
        result.is_ok()
    }

    async fn transfer(
        &self,
        connecting: impl Future<Output = Result<Channel, String>>,
        node: &NodeHandle,
        view: &PinnedSnapshot,
        message: &Message,
    ) -> Result<(), String> {
        let channel = connecting.await?;
        let mut client = PeerClient::new(channel).max_decoding_message_size(MAX_MESSAGE).max_encoding_message_size(MAX_MESSAGE);
        let (chunks, outbound) = mpsc::channel(1);
        let offer = SnapshotOffer {
            cluster: self.inner.cluster_id,
            from: self.inner.member_id,
            to: self.id,
            id: view.id,
            message: message.encode_to_vec().into(),
        };
        let first = SnapshotChunk { offer: Some(offer), ..Default::default() };
        chunks.try_send(first).expect("an empty channel takes one");
        let opening = tokio::time::timeout(SILENCE, client.snapshot(ReceiverStream::new(outbound)));
        let mut receipts = match opening.await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return Err(text_of(&status)),
            Err(_) => return Err("the peer did not answer the offer".into()),
        };
        let place = receipt(&mut receipts, SILENCE).await?;
        let mut from = Some(ReadCursor { family: place.family, after: place.after });
        let mut end = SnapshotEnd::default();
        let mut waiting = 0;
        let mut pace = self.inner.snapshot_rate.map(|rate| SendThrottle::new(rate, tokio::time::Instant::now()));
        // The transfer takes the memory of the entries that this follower cannot get meanwhile. A chunk exists as rows and as an encoded message.
        let size = pace.as_ref().map_or(CHUNK, SendThrottle::chunk).min(node.memory().entries / (2 * UNACKNOWLEDGED));
        while from.is_some() || waiting > 0 {
            while waiting < UNACKNOWLEDGED
                && let Some(at) = from.take()
            {
                may_send(node)?;
                let chunk = view.chunk(at, size).await.map_err(|e| e.to_string())?;
                from = chunk.next;
                if chunk.count == 0 {
                    continue;
                }
                end.rows += chunk.count;
                end.crc32c = crc32c_append(end.crc32c, &chunk.rows);
                let checksum = crc32c(&chunk.rows);
                let compressed = tokio::task::spawn_blocking(|| compress_chunk(chunk.rows)).await;
                let (rows, decompressed_bytes) = compressed.map_err(|e| e.to_string())?;
                self.count.sent(rows.len());
                if let Some(pace) = &mut pace {
                    tokio::time::sleep_until(pace.due()).await;
                    pace.sent(rows.len());
                }
                let chunk =
                    SnapshotChunk { family: chunk.family, rows, crc32c: checksum, decompressed_bytes, ..Default::default() };
                // A closed channel says that the call is over; the receipts say why.
                if tokio::time::timeout(SILENCE, chunks.send(chunk)).await.is_err() {
                    return Err("the peer stopped receiving".into());
                }
                waiting += 1;
            }
            if waiting > 0 {
                receipt(&mut receipts, SILENCE).await?;
                waiting -= 1;
            }
        }
        may_send(node)?;
        let _ = chunks.send(SnapshotChunk { end: Some(end), ..Default::default() }).await;
        match receipt(&mut receipts, LAST_SILENCE).await? {
            SnapshotReceipt { done: true, .. } => Ok(()),
            _ => Err("the peer did not confirm the snapshot".into()),
        }
    }
}

/// Rows of a member that does not lead, or whose data are not to be trusted, must not become another's.
fn may_send(node: &NodeHandle) -> Result<(), String> {
    if node.is_fenced() {
        return Err("this member's data differs from the majority".into());
    }
    if !node.status().is_leader {
        return Err("this member no longer leads".into());
    }
    Ok(())
}

async fn receipt(receipts: &mut Streaming<SnapshotReceipt>, silence: Duration) -> Result<SnapshotReceipt, String> {
    match tokio::time::timeout(silence, receipts.message()).await {
        Ok(Ok(Some(receipt))) => Ok(receipt),
        Ok(Ok(None)) => Err("the peer closed the stream".into()),
        Ok(Err(status)) => Err(text_of(&status)),
        Err(_) => Err("the peer stopped making progress".into()),
    }
}

/// Spreads a snapshot over time: each chunk waits until those before it have had theirs.
struct SendThrottle {
    /// Bytes a second, > 0.
    rate: u64,
    began: tokio::time::Instant,
    bytes: u64,
}

impl SendThrottle {
    fn new(rate: u64, began: tokio::time::Instant) -> Self {
        Self { rate, began, bytes: 0 }
    }

    /// Bytes of one chunk: never more than a second's worth, so that a slow transfer still shows progress to the receiver.
    fn chunk(&self) -> usize {
        usize::try_from(self.rate).map_or(CHUNK, |rate| rate.clamp(1, CHUNK))
    }

    /// When the next chunk may go.
    fn due(&self) -> tokio::time::Instant {
        self.began + Duration::from_secs_f64(self.bytes as f64 / self.rate as f64)
    }

    fn sent(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten chunks at a bound of four chunks a second: the first goes at once, the last one when nine have had their quarter second.
    #[test]
    fn a_snapshot_keeps_to_its_rate() {
        let began = tokio::time::Instant::now();
        let mut pace = SendThrottle::new(4 << 20, began);
        assert_eq!(pace.chunk(), CHUNK);
        assert_eq!(pace.due(), began);
        for _ in 0..9 {
            pace.sent(1 << 20);
        }
        assert_eq!(pace.due(), began + Duration::from_millis(2250));
    }

    /// A rate below one chunk a second makes the chunks small, and no pause longer than a second.
    #[test]
    fn a_slow_snapshot_goes_in_small_chunks() {
        let mut pace = SendThrottle::new(10_000, tokio::time::Instant::now());
        let chunk = pace.chunk();
        assert_eq!(chunk, 10_000);
        let before = pace.due();
        pace.sent(chunk);
        assert_eq!(pace.due() - before, Duration::from_secs(1));
    }
}
