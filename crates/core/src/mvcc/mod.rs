//! Revisions: every key's history, read as of any kept revision.
//!
//! The newest changes live in memory ([`memtable`]), older ones in the durable rows (`engine`). One writer, the apply thread, adds rows in
//! revision order ([`write`]); any thread reads ([`read`], [`range`]). A reader at revision R sees, for each key, its newest row at or
//! before R, wherever it lives: deltas are always newer than the durable rows, and a durable row may be newer than R (a checkpoint
//! that was cut short leaves such rows), so the durable rows too are read as of R, through `hist`.
//!
//! [`store`] is the front that stays when a snapshot puts other durable rows in place. [`history`] gives the rows of the log as they are,
//! [`meta_changes`] tells what changed beside them, [`replay`] puts
//! copied rows back, [`import`] takes up those of another store. [`kv_cache`] caches point reads.
//! [`read_hold`] delays sweeps for responses in transit and for backups, and [`view`] serves long reads. [`thresholds`] select the code paths.
//! [`interval_counts`] spares counts most of their walk, [`recent_changes`] extends that to old revisions, [`counts`] carries them from page to page.
//! [`selection`] filters, sorts and limits, [`stored_pairs`] lists what memory has no room for. [`checkpoint`] moves frozen deltas to the
//! durable rows, and [`detachments`] repairs those after a crash; [`compact`] forgets superseded versions; [`hash`] is etcd's HashKV;
//! [`content_hash`] identifies a restored state; [`survey`] tells what the rows are there for.

mod changed_revisions;
mod checkpoint;
mod compact;
mod content_hash;
mod copies;
mod counts;
mod detachments;
pub mod encode;
mod events;
mod hash;
mod history;
mod import;
mod interval_counts;
mod key_hash;
mod kv_cache;
mod memtable;
mod meta_changes;
mod old_versions;
mod raise;
mod range;
mod read;
mod read_hold;
mod recent_changes;
mod replay;
mod scan;
mod seen_keys;
mod selection;
mod sorted_keys;
mod store;
mod stored_pairs;
mod survey;
mod thresholds;
mod versions;
mod view;
mod write;

pub use changed_revisions::ChangedRevisions;
pub use compact::CompactionScan;
pub use content_hash::{ContentHash, ImportedHistory};
pub(crate) use detachments::DETACHED_FORMAT;
pub use detachments::read_applied;
pub use events::{Event, EventPage, EventSink, RevisionEvents};
pub use hash::HashKv;
pub use history::{History, HistoryRow};
pub use import::HistoryImport;
pub use meta_changes::MetaChangeCursor;
pub use range::{Page, RangeResult};
pub use read_hold::{HoldLimits, ReadHold, ReadHolds};
pub use store::Store;
pub use stored_pairs::{Keep, StoredPairs, repeated_len};
pub use survey::{Survey, SurveyedRow};
pub use thresholds::Thresholds;
pub use view::RevisionReader;
pub use write::{Attachment, WriteTxn};

use crate::engine::schema::sys;
use crate::engine::{ColumnFamilyId, Engine, EngineError};
use crate::types::{LeaseId, Revision};
use bytes::Bytes;
use interval_counts::IntervalCounts;
use memtable::Memtable;
use parking_lot::{Condvar, Mutex, RwLock};
use recent_changes::RecentChanges;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Instant;

/// Why a read gave nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The revision is older than the kept history.
    #[error("required revision has been compacted")]
    Compacted,
    /// The revision is newer than the store.
    #[error("required revision is a future revision")]
    FutureRevision,
    /// Selecting the pairs of a range needs more memory than [`Store::set_max_selection_bytes`] allows.
    #[error("the range is too large to select in memory; request fewer keys, or raise --memory-limit")]
    SelectionTooLarge,
    /// A row is missing or malformed: this member's data cannot be trusted.
    #[error("corrupt data: {0}")]
    Corrupt(String),
    #[error("storage failed: {0}")]
    Io(String),
}

impl ReadError {
    /// Returns true if only the memory limit has prevented the read.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        matches!(self, Self::SelectionTooLarge)
    }
}

impl From<EngineError> for ReadError {
    fn from(e: EngineError) -> Self {
        match e {
            EngineError::Corrupt(text) => ReadError::Corrupt(text),
            EngineError::ViewExpired => ReadError::Compacted,
            EngineError::Io(text) | EngineError::NoSpace(text) | EngineError::Locked(text) | EngineError::Newer(text) => {
                ReadError::Io(text)
            }
        }
    }
}

/// One version of a key, as a lookup finds it.
#[derive(Clone, Debug, Default)]
pub struct VersionRef {
    pub rev: Revision,
    pub tombstone: bool,
    /// (create, version, lease); unknown for a superseded version until its row is read.
    pub numbers: Option<(i64, i64, LeaseId)>,
    /// (create, version) of a superseded version, if the key's newest version implies them.
    pub implied_numbers: Option<(i64, i64)>,
    /// The encoded KeyValue when it is in memory.
    pub kv: Option<Bytes>,
    /// The length of the encoded KeyValue, if the lookup found it.
    pub kv_bytes: Option<crate::engine::schema::KvBytes>,
}

impl VersionRef {
    /// Returns the length of the encoded KeyValue, if that needs no read.
    fn pair_bytes(&self) -> Option<usize> {
        self.kv.as_ref().map(Bytes::len).or(self.kv_bytes.map(|bytes| bytes.get() as usize))
    }
}

/// Whether a read may use [`kv_cache`], [`counts`] and [`copies`], and skip empty intervals.
///
/// Their contents differ between members, so the state machine always bypasses them. A cache
/// fault can then never change the result of a replicated command.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caches {
    Use,
    Bypass,
    /// As `Bypass`, for a read inside a write. It also never waits for the selections of readers.
    Apply,
}

/// Returns the error for a row of `key` in `family` that does not parse.
fn corrupt(family: &str, key: &[u8]) -> EngineError {
    EngineError::Corrupt(format!("damaged {family} row of key {:?}", String::from_utf8_lossy(key)))
}

/// What a row of the history counts for in the quota, in bytes.
pub(crate) fn row_usage(tombstone: bool, kv: usize) -> i64 {
    (17 + tombstone as usize + kv) as i64
}

struct Memtables {
    active: Memtable,
    /// How many keys are alive below the deltas.
    counts: Arc<interval_counts::IntervalCounts>,
    /// Ends at the same row as `counts`.
    recent: Arc<RecentChanges>,
    /// Oldest first; at most [`MAX_FROZEN`].
    frozen: Vec<Arc<Memtable>>,
    /// Frozen deltas dropped so far: a durable cursor older than the last drop misses rows.
    dropped: u64,
    /// The last row that this process has frozen.
    last_frozen: Revision,
}

impl Memtables {
    fn new(counts: IntervalCounts) -> Self {
        let (recent, counts) = (Arc::new(RecentChanges::new(counts.revision())), Arc::new(counts));
        Self { active: Memtable::default(), counts, recent, frozen: Vec::new(), dropped: 0, last_frozen: Revision::default() }
    }

    /// Returns all memtables, oldest first.
    fn deltas(&self) -> impl DoubleEndedIterator<Item = &Memtable> {
        self.frozen.iter().map(|delta| delta.as_ref()).chain([&self.active])
    }
}

/// What a freeze that waits must know.
#[derive(Default)]
struct FreezeState {
    /// Checkpoints wait for space on the disk.
    full: bool,
    /// The member stops.
    closing: bool,
    /// Since when a freeze has waited for the next checkpoint.
    waits: Option<Instant>,
}

/// Deltas waiting for their checkpoint; the writer waits when there are this many.
const MAX_FROZEN: usize = 2;

/// When the active delta is frozen.
#[derive(Clone, Copy, Debug)]
pub struct FlushPolicy {
    /// Bytes at which it is frozen; 0 freezes after every write. Above [`FlushPolicy::SMALL`] that is the most, for a large store.
    pub freeze_bytes: usize,
    /// A thread writes frozen deltas to the durable rows, so whoever freezes one may wait for it.
    pub has_keeper: bool,
}

impl FlushPolicy {
    /// Enough for a small store.
    const SMALL: usize = 8 << 20;
    /// The part of the durable rows that a delta has at most: joined with them more often, it would cost more to write than it spares
    /// memory.
    const PART: usize = 16;

    /// Bytes at which the delta over so many bytes of durable rows is frozen.
    fn freeze_at(self, rows: i64) -> usize {
        let part = usize::try_from(rows).unwrap_or_default() / Self::PART;
        part.clamp(Self::SMALL.min(self.freeze_bytes), self.freeze_bytes)
    }
}

/// Sizes in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sizes {
    /// What the files of the durable rows take, compressed.
    pub on_disk: u64,
    /// What of that rows take that were not deleted.
    pub live: u64,
    /// Logical bytes of the kept history: what the quota is checked against, the same on every member with the same history.
    pub quota_usage: u64,
    /// States of the rows that readers hold on to.
    pub pins: u64,
}

/// The revisions over one set of durable rows.
///
/// Lock order: `frozen_gate`, then `layers`.
pub(crate) struct StoreVersion {
    base: Arc<dyn Engine>,
    layers: RwLock<Memtables>,
    policy: FlushPolicy,
    thresholds: Thresholds,
    read_holds: Arc<ReadHolds>,
    readers: view::Readers,
    /// The newest revision. Raised only when all of its rows exist.
    published: AtomicI64,
    opened_at: i64,
    compacted: AtomicI64,
    /// Physical compaction has reached this revision.
    swept: Mutex<i64>,
    swept_notify: tokio::sync::Notify,
    /// A sweep has begun and not ended, in this life or in an earlier one: rows beyond `swept` may be gone.
    part_swept: AtomicBool,
    /// Where the newest sweep goes, this life's or an earlier one's: from its first row on, what was superseded up to there may be gone.
    sweeping: AtomicI64,
    /// Quota usage of the durable rows, kept beside them.
    base_usage: AtomicI64,
    /// Live keys of the durable rows, kept beside them.
    base_live: AtomicI64,
    frozen_changed: Condvar,
    selections: Arc<selection::SelectionLimit>,
    frozen_gate: Mutex<FreezeState>,
    counts: Mutex<counts::CountCache>,
    pairs: kv_cache::KvCache,
    /// Newest last.
    hashes: Mutex<std::collections::VecDeque<HashKv>>,
    stats: Arc<Stats>,
    /// Set by a check that must not keep these rows open.
    has_wrong_copy: Arc<AtomicBool>,
    /// Other rows took the place of these.
    retired: AtomicBool,
}

/// Counters for the metrics page.
#[derive(Default)]
pub struct Stats {
    pub puts: AtomicU64,
    /// Bytes of keys and values put.
    pub put_bytes: AtomicU64,
    /// Deletions asked for, whatever they found.
    pub deletes: AtomicU64,
    /// Accesses of more than one step.
    pub txns: AtomicU64,
    pub ranges: AtomicU64,
    pub checkpoints: AtomicU64,
    pub compacted_rows: AtomicU64,
}

impl StoreVersion {
    /// Opens the store over its durable rows; the history goes on from where they end.
    pub fn open(
        base: Arc<dyn Engine>,
        policy: FlushPolicy,
        thresholds: Thresholds,
        stats: Arc<Stats>,
        selections: Arc<selection::SelectionLimit>,
    ) -> Result<Self, EngineError> {
        let applied = detachments::read_applied(base.as_ref())?;
        let revision = applied.as_ref().map_or(1, |applied| applied.revision);
        let number = |tag: u8, none: i64| -> Result<i64, EngineError> {
            let Some(row) = base.get(ColumnFamilyId::Sys, &sys::single(tag))? else { return Ok(none) };
            let bytes = row.as_ref().try_into().map_err(|_| EngineError::Corrupt(format!("sys row {tag:#04x}")))?;
            Ok(i64::from_be_bytes(bytes))
        };
        let (compacted, swept) = (number(sys::COMPACT, -1)?, number(sys::SWEPT, -1)?);
        let (usage, live) = (number(sys::USAGE, 0)?, number(sys::LIVE, 0)?);
        let counts = base.get(ColumnFamilyId::Sys, &sys::single(sys::INTERVAL_COUNTS))?;
        let counts = match counts.and_then(|row| IntervalCounts::decode(row, revision)) {
            Some(counts) => counts,
            None => IntervalCounts::of_rows(base.cursor(ColumnFamilyId::Latest, &[], None)?.row().is_none(), revision),
        };
        base.fit_cache(usage.unsigned_abs());
        Ok(Self {
            layers: RwLock::new(Memtables::new(counts)),
            read_holds: ReadHolds::new(compacted, thresholds.holds),
            published: AtomicI64::new(revision),
            opened_at: revision,
            compacted: AtomicI64::new(compacted),
            swept: Mutex::new(swept),
            part_swept: AtomicBool::new(compacted > swept),
            // Whoever opened these rows in place of others may have walked the others at an earlier revision.
            sweeping: AtomicI64::new(compacted),
            base_usage: AtomicI64::new(usage),
            base_live: AtomicI64::new(live),
            ..Self::empty(base, policy, thresholds, stats, selections)
        })
    }

    /// Returns the state of a fresh store, without reading `base`.
    fn empty(
        base: Arc<dyn Engine>,
        policy: FlushPolicy,
        thresholds: Thresholds,
        stats: Arc<Stats>,
        selections: Arc<selection::SelectionLimit>,
    ) -> Self {
        Self {
            base,
            layers: RwLock::new(Memtables::new(IntervalCounts::of_rows(true, 1))),
            policy,
            thresholds,
            read_holds: ReadHolds::new(-1, thresholds.holds),
            readers: view::Readers::default(),
            published: AtomicI64::new(1),
            opened_at: 1,
            compacted: AtomicI64::new(-1),
            swept: Mutex::new(-1),
            swept_notify: tokio::sync::Notify::new(),
            part_swept: AtomicBool::new(false),
            sweeping: AtomicI64::new(-1),
            base_usage: AtomicI64::new(0),
            base_live: AtomicI64::new(0),
            frozen_changed: Condvar::new(),
            selections,
            frozen_gate: Mutex::default(),
            counts: Mutex::default(),
            pairs: kv_cache::KvCache::new(policy.freeze_bytes),
            hashes: Mutex::default(),
            stats,
            has_wrong_copy: Arc::default(),
            retired: AtomicBool::new(false),
        }
    }

    /// The newest published revision; 1 in a fresh store.
    pub fn revision(&self) -> i64 {
        self.published.load(Ordering::Acquire)
    }

    /// The revision the durable rows held when the store was opened.
    pub(crate) fn revision_at_open(&self) -> i64 {
        self.opened_at
    }

    /// The revision below which history is gone; below 1 when nothing was ever compacted.
    pub fn compact_revision(&self) -> i64 {
        self.compacted.load(Ordering::Acquire)
    }

    /// Logical bytes of the kept history, for the quota.
    pub fn quota_usage(&self) -> u64 {
        // The lock also covers `base_usage`. Otherwise a checkpoint could add a memtable to it that
        // was already counted here.
        let layers = self.layers.read();
        let deltas: i64 = layers.deltas().map(Memtable::usage).sum();
        (self.base_usage.load(Ordering::Relaxed) + deltas).max(0) as u64
    }

    /// Keys that are alive at the newest revision.
    pub fn live_keys(&self) -> u64 {
        // The lock also covers `base_live`, as in `quota_usage`.
        let layers = self.layers.read();
        let deltas: i64 = layers.deltas().map(Memtable::live).sum();
        (self.base_live.load(Ordering::Relaxed) + deltas).max(0) as u64
    }

    pub fn sizes(&self) -> Sizes {
        let base = self.base.sizes();
        Sizes { on_disk: base.on_disk, live: base.live.min(base.on_disk), quota_usage: self.quota_usage(), pins: base.pins }
    }
}

#[cfg(test)]
mod tests {
    use super::FlushPolicy;

    /// The memory for changes grows with the store, within its bounds.
    #[test]
    fn deltas_grow_with_the_store() {
        let policy = FlushPolicy { freeze_bytes: 32 << 20, has_keeper: false };
        let sizes = [-1, 0, 100 << 20, 200 << 20, 1 << 40].map(|rows| policy.freeze_at(rows) >> 10);
        assert_eq!(sizes, [8192, 8192, 8192, 12_800, 32_768]);
        assert_eq!(FlushPolicy { freeze_bytes: 1000, has_keeper: false }.freeze_at(1 << 40), 1000);
    }
}
