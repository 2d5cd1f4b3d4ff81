//! Export: a pinned view as the stream that `etcdctl snapshot save` stores, in etcd's form.

use super::SnapshotError;
use super::member_state::MemberState;
use super::save::{SaveOptions, SavedState, StillStore, write};
use crate::bolt::Layout;
use crate::engine::{Engine, EngineError};
use crate::env::scheduling;
use crate::mvcc::Store;
use crate::snapshot::PinnedSnapshot;
use crate::snapshot::export::{BLOB, Export, WAITING};
use bytes::Bytes;
use quorate_proto::state::{Applied, SnapshotHeader};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

type Blobs = mpsc::Sender<Result<Bytes, String>>;

/// How often a writer that waits for its client checks whether the view has expired.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Starts to write a view out as etcd of a storage version has it. Reads it twice: the length is told before the first byte. Nothing lies
/// on the disk meanwhile. It takes up to `window_bytes` to leave out compacted versions that are not swept yet.
///
/// # Errors
/// When the rows cannot be read.
pub async fn export_for_etcd(
    view: Arc<PinnedSnapshot>,
    cluster_id: u64,
    storage_version: String,
    window_bytes: usize,
) -> Result<Export, SnapshotError> {
    let Applied { index, term, revision, time_ms, .. } = view.applied;
    let epochs = quorate_core::state::predecessors::newest_epochs(&view.applied.epochs);
    let applied = Some(Applied { index, term, revision, time_ms, epochs, ..Applied::default() });
    let origin = Some(SnapshotHeader { cluster: cluster_id, applied, made_by: env!("CARGO_PKG_VERSION").into(), summary: None });
    let options = SaveOptions { storage_version, origin, ..SaveOptions::default() };
    let (blobs, receiver) = mpsc::channel(WAITING);
    let (measured, layout) = oneshot::channel();
    let runtime = Handle::current();
    view.read(move |rows| {
        let state = MemberState::new(rows, revision, window_bytes).map_err(SnapshotError::from);
        run(rows, state, &options, measured, &blobs, &runtime);
    })?;
    let layout = layout.await.map_err(|_| SnapshotError::Refused("the view's thread ended".into()))??;
    Ok(Export { total_bytes: layout.size(), blobs: receiver })
}

/// Works like [`export_for_etcd`], but also reads the memtables of `store`, so it needs no checkpoint.
/// Incremental backups cannot be applied to the result.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn export_without_checkpoint(store: Arc<Store>, storage_version: String) -> Result<Export, SnapshotError> {
    let options = SaveOptions { storage_version, ..SaveOptions::default() };
    let (blobs, receiver) = mpsc::channel(WAITING);
    let (measured, layout) = oneshot::channel();
    let runtime = Handle::current();
    let body = move || {
        scheduling::run_as_batch();
        let view = store.view();
        drop(store);
        run(view.base().as_ref(), Ok(StillStore(&view)), &options, measured, &blobs, &runtime);
    };
    std::thread::Builder::new().name("snapshot-view".into()).spawn(body).map_err(|e| EngineError::Io(e.to_string()))?;
    let layout = layout.await.map_err(|_| SnapshotError::Refused("the view's thread ended".into()))??;
    Ok(Export { total_bytes: layout.size(), blobs: receiver })
}

fn run(
    rows: &dyn Engine,
    state: Result<impl SavedState, SnapshotError>,
    options: &SaveOptions,
    measured: oneshot::Sender<Result<Layout, SnapshotError>>,
    blobs: &Blobs,
    runtime: &Handle,
) {
    let gone = |error: io::Error| SnapshotError::Refused(error.to_string());
    let first = state.and_then(|state| {
        let layout = write(&state, options, WhileRead(blobs), Layout::default(), &gone)?.1;
        Ok((state, layout))
    });
    let (state, layout) = match first {
        Ok(first) => first,
        Err(e) => return drop(measured.send(Err(e))),
    };
    if measured.send(Ok(layout)).is_err() {
        return;
    }
    let out = BlobWriter { rows, runtime, blobs, blob: Vec::with_capacity(BLOB) };
    if let Err(e) = write(&state, options, out, layout, &gone).and_then(|(mut out, _)| out.flush().map_err(gone)) {
        // Whoever reads has not got everything yet, or has gone.
        let _ = blobs.blocking_send(Err(e.to_string()));
    }
}

/// Takes bytes to nowhere, for as long as somebody waits for the snapshot.
struct WhileRead<'a>(&'a Blobs);

impl Write for WhileRead<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.is_closed() { Err(io::ErrorKind::BrokenPipe.into()) } else { Ok(bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Hands bytes out in pieces of the same size; the last one goes with [`Write::flush`].
struct BlobWriter<'a> {
    rows: &'a dyn Engine,
    runtime: &'a Handle,
    blobs: &'a Blobs,
    blob: Vec<u8>,
}

impl Write for BlobWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(BLOB - self.blob.len());
        self.blob.extend_from_slice(&bytes[..taken]);
        if self.blob.len() == BLOB {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.blob.is_empty() {
            return Ok(());
        }
        let blob = std::mem::replace(&mut self.blob, Vec::with_capacity(BLOB));
        self.runtime.block_on(async {
            loop {
                if let Ok(slot) = tokio::time::timeout(EXPIRY_CHECK_INTERVAL, self.blobs.reserve()).await {
                    slot.map_err(|_| io::ErrorKind::BrokenPipe)?.send(Ok(blob.into()));
                    return Ok(());
                }
                // The caller's cursor keeps its files on the disk until this fails.
                if self.rows.is_expired() {
                    return Err(io::Error::other(EngineError::ViewExpired));
                }
            }
        })
    }
}
