//! Durable rows: four families of sorted rows behind one trait, with RocksDB and an in-memory twin.
//!
//! In come batches of rows from the one thread that writes (checkpoints and physical compaction); out go point reads and ordered
//! cursors for any thread. A batch is atomic; nothing is sure to be durable before [`Engine::flush`] returns, and what is durable is always
//! a prefix of what was written, all families together. Row bytes are made in `kind`, nowhere else; `FORMAT.md` draws them.

#[cfg(feature = "simulation")]
pub mod hooked;
mod mem;
mod reclaim_plan;
mod rocks;
mod rocksdb_errors;
mod rocksdb_manifest;
pub mod schema;
mod slow_reads;
mod sorted_file;

pub use mem::MemEngine;
pub use rocks::{RocksEngine, RocksOptions};
pub use rocksdb_manifest::manifest_record_ends;

use bytes::Bytes;
use std::borrow::Cow;
use std::sync::Arc;

/// A family of rows with its own order and tuning.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[repr(u8)]
pub enum ColumnFamilyId {
    /// revision -> encoded KeyValue: the history, append-only.
    Log = 0,
    /// user key -> small record of its newest version.
    Latest = 1,
    /// (user key, superseded revision) -> the revision that superseded it.
    Hist = 2,
    /// everything else: applied position, leases, members, alarms, marks.
    Sys = 3,
}

impl ColumnFamilyId {
    pub const ALL: [ColumnFamilyId; 4] = [ColumnFamilyId::Log, ColumnFamilyId::Latest, ColumnFamilyId::Hist, ColumnFamilyId::Sys];

    pub const fn name(self) -> &'static str {
        match self {
            ColumnFamilyId::Log => "log",
            ColumnFamilyId::Latest => "latest",
            ColumnFamilyId::Hist => "hist",
            ColumnFamilyId::Sys => "sys",
        }
    }
}

/// Why the rows could not be read or written.
#[derive(Clone, Debug, thiserror::Error)]
pub enum EngineError {
    /// A checksum or a row's shape is wrong; the member's data cannot be trusted.
    #[error("corrupt data: {0}")]
    Corrupt(String),
    /// The disk refused; the process must not go on writing.
    #[error("storage failed: {0}")]
    Io(String),
    /// The disk is full; what was asked may be asked again once there is space.
    #[error("the disk is full: {0}")]
    NoSpace(String),
    /// Another process holds the folder.
    #[error("{0}")]
    Locked(String),
    /// The data are of a newer program than this one. They are sound: that program must go on with them.
    #[error("{0}")]
    Newer(String),
    /// The view from [`Engine::view`] can no longer be read.
    #[error("the read was stopped, because the disk is nearly full or the leader's snapshot replaced the database")]
    ViewExpired,
}

/// Rows to write at once.
#[derive(Default, Debug)]
pub struct Batch {
    pub rows: Vec<(ColumnFamilyId, Bytes, Option<Bytes>)>,
    bytes: usize,
}

/// Rows of one family in its order, each key once.
pub type SortedRows<'a> = dyn Iterator<Item = (Cow<'a, [u8]>, Cow<'a, [u8]>)> + 'a;

/// Row bytes of one of many batches.
const BATCH: usize = 128 << 10;

impl Batch {
    /// The next of many rows, as many as one batch should have.
    fn of(family: ColumnFamilyId, rows: &mut SortedRows) -> Self {
        let mut batch = Self::default();
        while batch.size() < BATCH
            && let Some((key, value)) = rows.next()
        {
            batch.put(family, key.into_owned(), value.into_owned());
        }
        batch
    }

    pub fn put(&mut self, family: ColumnFamilyId, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let (key, value) = (key.into(), value.into());
        self.bytes += key.len() + value.len();
        self.rows.push((family, key, Some(value)));
    }

    pub fn delete(&mut self, family: ColumnFamilyId, key: impl Into<Bytes>) {
        let key = key.into();
        self.bytes += key.len();
        self.rows.push((family, key, None));
    }

    /// Key and value bytes held.
    pub fn size(&self) -> usize {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

/// A forward cursor over one family; it sees the rows as they were when it was made.
pub trait Cursor {
    /// The row under the cursor, `None` past the last one.
    fn row(&self) -> Option<(&[u8], &[u8])>;
    fn advance(&mut self) -> Result<(), EngineError>;
    /// Moves to the first row at or after `key`.
    fn seek(&mut self, key: &[u8]) -> Result<(), EngineError>;
}

/// The garbage that [`Engine::reclaim_step`] may work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReclaimScope {
    /// All garbage that is worth a rewrite.
    All,
    /// Only garbage above its limit.
    Excess,
}

/// The result of [`Engine::reclaim_step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReclaimStep {
    /// Another step may follow at once.
    Progress { freed_bytes: u64 },
    /// There may be work later, even if no more rows are deleted.
    Postponed,
    /// There is no work until more rows are deleted.
    Idle,
}

/// What the files of the rows take.
#[derive(Clone, Copy, Debug, Default)]
pub struct EngineSizes {
    /// Bytes on disk.
    pub on_disk: u64,
    /// An estimate of those that hold rows which were not deleted.
    pub live: u64,
    /// States of the rows that readers hold on to.
    pub pins: u64,
}

/// Sorted durable rows. One writer, many readers.
pub trait Engine: Send + Sync + 'static {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError>;
    /// Returns the rows of `keys` in order, not all as of one moment. Stops early and returns `None` if
    /// they exceed `max_bytes` together.
    fn get_many(&self, family: ColumnFamilyId, keys: &[Bytes], max_bytes: usize)
    -> Result<Option<Vec<Option<Bytes>>>, EngineError>;
    /// A cursor at the first row in `lower..upper` (no upper bound when `None`).
    fn cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError>;
    /// The same for rows that nobody is about to read again, which need no place in memory.
    fn passing_cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        self.cursor(family, lower, upper)
    }
    fn write(&self, batch: Batch) -> Result<(), EngineError>;
    /// Writes rows that may be many, and not atomically; none is durable before what was written earlier.
    fn write_sorted(&self, family: ColumnFamilyId, rows: &mut SortedRows) -> Result<(), EngineError> {
        loop {
            let batch = Batch::of(family, rows);
            if batch.is_empty() {
                return Ok(());
            }
            self.write(batch)?;
        }
    }
    /// Adds rows to a new database. Each row must sort after all rows of its family, and `batch` must delete none.
    ///
    /// The rows can be read only after [`Engine::flush`]. Until then they are not ordered with other writes, so the
    /// caller must discard the database after a crash or an error.
    fn load(&self, batch: Batch) -> Result<(), EngineError> {
        self.write(batch)
    }
    /// Makes everything written so far durable.
    fn flush(&self) -> Result<(), EngineError>;
    fn sizes(&self) -> EngineSizes;
    /// Returns a read-only view of the rows as they are now. The view expires if it keeps deleted
    /// rows on a nearly full disk, or if the engine is retired.
    fn view(&self) -> Arc<dyn Engine>;
    /// Returns true if this is a view that has expired.
    fn is_expired(&self) -> bool {
        false
    }
    /// Returns true if every write fails.
    fn is_read_only(&self) -> bool {
        false
    }
    /// Sizes the block cache for a store of `store_bytes`.
    fn fit_cache(&self, _store_bytes: u64) {}
    /// Returns true if no read waits for a disk.
    fn is_in_memory(&self) -> bool {
        false
    }
    /// Returns true if a read has found a file of this database corrupt or missing.
    fn has_corrupt_block(&self) -> bool {
        false
    }
    /// Returns true if a read has recently waited for the disk.
    fn has_slow_reads(&self) -> bool {
        false
    }
    /// Records the keys and sizes of rows of `log` that were just deleted.
    fn record_garbage(&self, _rows: &[(Bytes, u64)]) {}
    /// Rewrites or measures about one file, to free the space of deleted rows. Only the writer may call this.
    fn reclaim_step(&self, _scope: ReclaimScope) -> Result<ReclaimStep, EngineError> {
        Ok(ReclaimStep::Idle)
    }
    /// Frees the space of all deleted rows that no view keeps. May take long, and may run on any thread.
    fn reclaim(&self) -> Result<(), EngineError> {
        Ok(())
    }
    /// Creates a database with the same rows in the new directory `dir`, from hard links where possible.
    fn link_into(&self, dir: &std::path::Path) -> Result<(), EngineError> {
        Err(EngineError::Io(format!("cannot create {}: these rows have no files", dir.display())))
    }
    /// Other rows took the place of these: their files go when the last owner lets go.
    fn retire(&self) {}
}
