//! Export: a pinned view as a stream of its rows as they are, the form that backups are kept in.

use super::file::{ALIGN, FRAME_HEAD, HEADER_KIND, ROWS_KIND, TRAILER, TRAILER_KIND, frame, preamble};
use super::{PinnedSnapshot, ReadCursor, SnapshotError};
use crate::types::crc32c_append;
use bytes::Bytes;
use prost::Message;
use quorate_proto::state::{SnapshotHeader, SnapshotSummary};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Rows in one frame, in bytes.
const CHUNK: usize = 256 << 10;
/// The largest piece of the stream. grpc-go clears a 1 MiB buffer for each message above 32 KiB, so
/// few large ones are cheapest. A migration forwards each piece, and every member accepts 512 KiB.
pub const BLOB: usize = 480 << 10;
/// Pieces that may wait for a slow reader.
pub(super) const WAITING: usize = 2;

/// A snapshot being read. Dropping it lets go of the view.
pub struct Export {
    /// The exact number of bytes that come, a multiple of 512.
    pub total_bytes: u64,
    /// The bytes in order, in pieces of at most [`BLOB`] bytes; a slow reader slows the source.
    pub blobs: mpsc::Receiver<Result<Bytes, String>>,
}

/// Starts to write a view out. Reads it twice: the length is told before the first byte. Must be called on a runtime.
///
/// # Errors
/// When the rows cannot be read.
pub async fn export(view: Arc<PinnedSnapshot>, cluster_id: u64) -> Result<Export, SnapshotError> {
    export_with(view, cluster_id, None).await
}

/// Works like [`export`], and puts `summary` into the header.
pub async fn export_with(
    view: Arc<PinnedSnapshot>,
    cluster_id: u64,
    summary: Option<SnapshotSummary>,
) -> Result<Export, SnapshotError> {
    let made_by = env!("CARGO_PKG_VERSION").to_string();
    let header = SnapshotHeader { cluster: cluster_id, applied: Some(view.applied.clone()), made_by, summary }.encode_to_vec();
    let mut total = preamble().len() as u64 + FRAME_HEAD + header.len() as u64 + FRAME_HEAD + TRAILER;
    for extent in view.extent(CHUNK).await? {
        total += extent.chunks * (FRAME_HEAD + 1) + extent.bytes;
    }
    let total_bytes = total.next_multiple_of(ALIGN);
    let (blobs, receiver) = mpsc::channel(WAITING);
    let writer = ExportWriter { blobs, left: total_bytes };
    tokio::spawn(async move {
        let errors = writer.blobs.clone();
        if let Err(Some(e)) = write(writer, &view, &header).await {
            let _ = errors.send(Err(e.to_string())).await;
        }
    });
    Ok(Export { total_bytes, blobs: receiver })
}

struct ExportWriter {
    blobs: mpsc::Sender<Result<Bytes, String>>,
    left: u64,
}

impl ExportWriter {
    /// Hands bytes out; an error without a reason says that nobody reads any more.
    async fn put(&mut self, bytes: Vec<u8>) -> Result<(), Option<SnapshotError>> {
        let mut bytes = Bytes::from(bytes);
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(BLOB));
            self.left = self.left.saturating_sub(piece.len() as u64);
            self.blobs.send(Ok(piece)).await.map_err(|_| None)?;
        }
        Ok(())
    }
}

async fn write(mut writer: ExportWriter, view: &PinnedSnapshot, header: &[u8]) -> Result<(), Option<SnapshotError>> {
    writer.put(preamble()).await?;
    writer.put(frame(HEADER_KIND, &[header])).await?;
    let (mut rows, mut checksum) = (0u64, 0u32);
    let mut from = Some(ReadCursor::default());
    while let Some(at) = from {
        let chunk = view.chunk(at, CHUNK).await.map_err(Some)?;
        from = chunk.next;
        if chunk.count > 0 {
            rows += chunk.count;
            checksum = crc32c_append(checksum, &chunk.rows);
            writer.put(frame(ROWS_KIND, &[&[chunk.family as u8], &chunk.rows])).await?;
        }
    }
    writer.put(frame(TRAILER_KIND, &[&rows.to_le_bytes(), &checksum.to_le_bytes()])).await?;
    let padding = vec![0; writer.left as usize];
    writer.put(padding).await
}
