//! View: the durable rows pinned at one applied position, read in chunks by whoever holds it.
//!
//! A thread of its own reads the disk. It ends when the view is dropped. Rows in memory are read by the caller.

use super::SnapshotError;
use super::rows::{self, ReadCursor};
use crate::engine::schema::sys;
use crate::engine::{ColumnFamilyId, Engine, EngineError};
use crate::env::scheduling;
use crate::mvcc::{FlushPolicy, ReadError, Store};
use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;
use prost::Message;
use quorate_proto::state::{Applied, Configuration, SnapshotSummary};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Questions that may wait; each asker has one at a time.
const QUESTIONS: usize = 64;

/// Rows of one family, and where to go on.
#[derive(Clone, Debug)]
pub struct Chunk {
    pub family: u32,
    pub rows: Bytes,
    /// Rows in it.
    pub count: u64,
    /// `None` when these were the last rows.
    pub next: Option<ReadCursor>,
}

/// Rows and bytes of a view, as chunks hold them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChunkLimit {
    pub rows: u64,
    pub bytes: u64,
    /// Chunks that [`PinnedSnapshot::chunk`] would give of them.
    pub chunks: u64,
}

/// Reads whatever it likes of the rows.
type Walk = Box<dyn FnOnce(&dyn Engine) + Send>;

enum ChunkRequest {
    Chunk { from: ReadCursor, max: usize, answer: oneshot::Sender<Result<Chunk, EngineError>> },
    Extent { max: usize, answer: oneshot::Sender<Result<Vec<ChunkLimit>, EngineError>> },
    All(Walk),
}

/// A pinned state.
pub struct PinnedSnapshot {
    /// Drawn at random; a transfer that was cut short goes on only within the same view.
    pub id: u64,
    /// The applied position the rows belong to.
    pub applied: Applied,
    /// Raft's configuration at that position.
    pub configuration: Configuration,
    rows: Arc<dyn Engine>,
    /// The thread that reads the rows, unless they are in memory. It is declared after `rows`, so that this thread
    /// drops the last reference. That takes RocksDB's mutex, which the Raft loop must not do.
    thread: Option<Sender<ChunkRequest>>,
    /// The furthest place up to which rows were read.
    reached: Mutex<ReadCursor>,
}

impl PinnedSnapshot {
    /// Pins the rows as they are now. Only the thread that writes them may call this, so that they belong to one position.
    ///
    /// # Errors
    /// When the rows hold no position, cannot be read, or the system gives no thread.
    pub fn open(base: Arc<dyn Engine>) -> Result<Arc<Self>, SnapshotError> {
        let (rows, mut thread) = (base.view(), None);
        let (applied, configuration) = head(rows.as_ref())?;
        if !rows.is_in_memory() {
            let (rows, (questions, asked)) = (rows.clone(), bounded(QUESTIONS));
            let body = move || {
                scheduling::run_as_batch();
                serve(rows.as_ref(), &asked);
            };
            std::thread::Builder::new().name("snapshot-view".into()).spawn(body).map_err(|e| EngineError::Io(e.to_string()))?;
            thread = Some(questions);
        }
        Ok(Arc::new(Self { id: rand::random::<u64>() | 1, applied, configuration, rows, thread, reached: Mutex::default() }))
    }

    /// Returns the HashKV and the number of keys of these rows. Stops when the future is dropped.
    pub async fn summary(self: &Arc<Self>) -> Result<SnapshotSummary, SnapshotError> {
        let (rows, (answer, answered)) = (self.rows.clone(), oneshot::channel());
        self.read(move |_| {
            let store = Store::open(rows, FlushPolicy { freeze_bytes: 0, has_keeper: false }).map_err(ReadError::from);
            let summary = store.and_then(|store| {
                let hash = store.hash_kv_until(0, &|| answer.is_closed())?;
                Ok(SnapshotSummary { hash: hash.hash, compact_revision: hash.compact_revision, keys: store.live_keys() })
            });
            drop(answer.send(summary));
        })?;
        answered.await.map_err(|_| gone())?.map_err(|error| match error {
            ReadError::Compacted => EngineError::ViewExpired.into(),
            error => SnapshotError::Refused(format!("cannot hash the snapshot: {error}")),
        })
    }

    /// Returns true if the rows can no longer be read; see [`Engine::view`].
    pub fn is_expired(&self) -> bool {
        self.rows.is_expired()
    }

    /// The furthest place up to which anybody has read the rows: it moves while a transfer makes headway, and does not when one begins
    /// anew.
    pub fn reached(&self) -> ReadCursor {
        self.reached.lock().clone()
    }

    /// The next rows after a place, about `max` bytes of them, at least one row.
    pub async fn chunk(&self, from: ReadCursor, max: usize) -> Result<Chunk, SnapshotError> {
        let chunk = match &self.thread {
            None => cut(self.rows.as_ref(), from, max)?,
            Some(_) => {
                let (answer, answered) = oneshot::channel();
                self.ask(ChunkRequest::Chunk { from, max, answer })?;
                answered.await.map_err(|_| gone())??
            }
        };
        let end = || ReadCursor { family: u32::MAX, after: Bytes::new() };
        let next = chunk.next.clone().unwrap_or_else(end);
        let mut reached = self.reached.lock();
        if next > *reached {
            *reached = next;
        }
        drop(reached);
        Ok(chunk)
    }

    /// What each family holds, in order, when it is read in chunks of about `max` bytes. Reads everything once.
    pub async fn extent(&self, max: usize) -> Result<Vec<ChunkLimit>, SnapshotError> {
        if self.thread.is_none() {
            return Ok(measure(self.rows.as_ref(), max, &|| false)?);
        }
        let (answer, answered) = oneshot::channel();
        self.ask(ChunkRequest::Extent { max, answer })?;
        Ok(answered.await.map_err(|_| gone())??)
    }

    /// Has a thread that may wait read the rows. They stay pinned until it is done, whoever lets go of the view.
    pub fn read(self: &Arc<Self>, work: impl FnOnce(&dyn Engine) + Send + 'static) -> Result<(), SnapshotError> {
        if self.thread.is_some() {
            return self.ask(ChunkRequest::All(Box::new(work)));
        }
        let view = self.clone();
        let body = move || {
            scheduling::run_as_batch();
            work(view.rows.as_ref());
        };
        let thread = std::thread::Builder::new().name("snapshot-view".into()).spawn(body);
        Ok(thread.map(drop).map_err(|e| EngineError::Io(e.to_string()))?)
    }

    fn ask(&self, question: ChunkRequest) -> Result<(), SnapshotError> {
        let Some(questions) = &self.thread else { return Err(gone()) };
        questions.try_send(question).map_err(|_| SnapshotError::Refused("too many readers of one snapshot".into()))
    }
}

fn gone() -> SnapshotError {
    SnapshotError::Refused("the view's thread ended".into())
}

fn head(rows: &dyn Engine) -> Result<(Applied, Configuration), EngineError> {
    let missing = || EngineError::Corrupt("the durable rows hold no applied position".into());
    let applied = rows.get(ColumnFamilyId::Sys, &sys::single(sys::APPLIED))?.ok_or_else(missing)?;
    let applied = Applied::decode(applied).map_err(|e| EngineError::Corrupt(format!("applied position: {e}")))?;
    let configuration = rows.get(ColumnFamilyId::Sys, &sys::single(sys::CONFIGURATION))?.unwrap_or_default();
    let configuration =
        Configuration::decode(configuration).map_err(|e| EngineError::Corrupt(format!("configuration row: {e}")))?;
    Ok((applied, configuration))
}

fn serve(rows: &dyn Engine, asked: &Receiver<ChunkRequest>) {
    while let Ok(question) = asked.recv() {
        // Whoever asked may have gone; then nobody misses the answer.
        match question {
            ChunkRequest::Chunk { from, max, answer } => drop(answer.send(cut(rows, from, max))),
            ChunkRequest::Extent { max, answer } => {
                let extent = measure(rows, max, &|| answer.is_closed());
                drop(answer.send(extent));
            }
            ChunkRequest::All(work) => work(rows),
        }
    }
}

fn cut(rows: &dyn Engine, mut from: ReadCursor, max: usize) -> Result<Chunk, EngineError> {
    while let Some(family) = rows::family(from.family) {
        let mut lower = from.after.to_vec();
        if !lower.is_empty() {
            // The first key after it.
            lower.push(0);
        }
        let mut cursor = rows.passing_cursor(family, &lower, None)?;
        let (mut out, mut count, mut last) = (Vec::new(), 0, Bytes::new());
        while let Some((k, v)) = cursor.row() {
            if !out.is_empty() && out.len() + rows::size(k, v) > max {
                let next = Some(ReadCursor { family: from.family, after: last });
                return Ok(Chunk { family: from.family, rows: out.into(), count, next });
            }
            rows::put(&mut out, k, v);
            count += 1;
            last = Bytes::copy_from_slice(k);
            cursor.advance()?;
        }
        let next = ReadCursor { family: from.family + 1, after: Bytes::new() };
        let next = rows::family(next.family).map(|_| next);
        if !out.is_empty() || next.is_none() {
            return Ok(Chunk { family: from.family, rows: out.into(), count, next });
        }
        from = next.expect("checked");
    }
    Ok(Chunk { family: from.family, rows: Bytes::new(), count: 0, next: None })
}

fn measure(rows: &dyn Engine, max: usize, is_cancelled: &dyn Fn() -> bool) -> Result<Vec<ChunkLimit>, EngineError> {
    let mut out = Vec::new();
    for family in ColumnFamilyId::ALL {
        let mut extent = ChunkLimit::default();
        let mut open = 0;
        let mut cursor = rows.passing_cursor(family, &[], None)?;
        while let Some((k, v)) = cursor.row() {
            extent.rows += 1;
            let size = rows::size(k, v);
            extent.bytes += size as u64;
            // The rule by which a chunk is cut.
            if extent.chunks == 0 || open + size > max {
                if is_cancelled() {
                    return Err(EngineError::Io("the snapshot was cancelled".into()));
                }
                extent.chunks += 1;
                open = 0;
            }
            open += size;
            cursor.advance()?;
        }
        out.push(extent);
    }
    Ok(out)
}
