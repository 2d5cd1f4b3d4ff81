//! The store as everyone holds it: a front that stays while a snapshot may put other rows behind it.
//!
//! Each call works on the rows that were there when it began, to its end: a reader never sees half of one state and half of another.
//! Both are states of the same history, the newer one further along.

use super::compact::CompactionScan;
use super::meta_changes::{MetaChangeCursor, MetaChangeLog};
use super::{
    Caches, ChangedRevisions, EventPage, FlushPolicy, HashKv, History, HistoryRow, Keep, Page, RangeResult, ReadError, ReadHold,
    RevisionReader, Sizes, Stats, StoreVersion, Thresholds, VersionRef, WriteTxn,
};
use crate::engine::schema::sys;
use crate::engine::{Engine, EngineError, ReclaimScope, ReclaimStep};
use crate::env::scheduling;
use crate::types::{KeyRange, Revision};
use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_proto::RawKv;
use quorate_proto::entry;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How long a failed defragmentation is reported, unless another one starts. Nothing retries it.
const DEFRAGMENT_ERROR_LIFETIME: Duration = Duration::from_secs(600);

/// The store of revisions.
pub struct Store {
    rows: ArcSwap<StoreVersion>,
    policy: FlushPolicy,
    thresholds: Thresholds,
    quota: AtomicU64,
    /// Limits the copies of small values in `latest`. Offline tools set no quota, and so write no copies.
    max_copy_bytes: AtomicU64,
    journal: Arc<MetaChangeLog>,
    pub stats: Arc<Stats>,
    /// 0: idle. 1: a reclaim is running. 2: another one follows it. The thread that leaves 0 starts the worker.
    reclaims: AtomicU8,
    /// Why the latest reclaim step failed, and when and why the latest defragmentation did.
    reclaim_error: Mutex<Option<String>>,
    defragment_error: Mutex<Option<(Instant, String)>>,
    closing: AtomicBool,
}

impl Store {
    /// Opens the store over its durable rows; the history goes on from where they end.
    pub fn open(base: Arc<dyn Engine>, policy: FlushPolicy) -> Result<Self, EngineError> {
        Self::open_with(base, policy, Thresholds::DEFAULT)
    }

    /// Opens the store like [`Store::open`], with other thresholds than the defaults.
    pub fn open_with(base: Arc<dyn Engine>, policy: FlushPolicy, thresholds: Thresholds) -> Result<Self, EngineError> {
        let rows = StoreVersion::open(base, policy, thresholds, Arc::default(), Arc::default())?;
        rows.restore_attachments()?;
        Ok(Self::over(rows))
    }

    /// Works like [`Store::open`], but leases may lack keys. Restoring those of a read-only database takes memory for each.
    pub(crate) fn open_without_attachments(base: Arc<dyn Engine>, policy: FlushPolicy) -> Result<Self, EngineError> {
        Ok(Self::over(StoreVersion::open(base, policy, Thresholds::DEFAULT, Arc::default(), Arc::default())?))
    }

    fn over(rows: StoreVersion) -> Self {
        Self {
            policy: rows.policy,
            thresholds: rows.thresholds,
            stats: rows.stats.clone(),
            rows: ArcSwap::from_pointee(rows),
            quota: AtomicU64::new(u64::MAX),
            max_copy_bytes: AtomicU64::new(0),
            journal: Arc::default(),
            reclaims: AtomicU8::new(0),
            reclaim_error: Mutex::default(),
            defragment_error: Mutex::default(),
            closing: AtomicBool::new(false),
        }
    }

    /// Returns a read-only store that stays as this one is now; see [`super::view`].
    #[must_use]
    pub fn view(&self) -> Self {
        Self::over(self.rows.load().view(i64::MAX))
    }

    /// Returns a reader of `revision`, or of the newest revision if `revision` is 0 or negative.
    pub fn reader_at(&self, revision: i64) -> Result<Arc<RevisionReader>, ReadError> {
        RevisionReader::open(&self.rows.load(), revision)
    }

    pub(super) fn rows(&self) -> Arc<StoreVersion> {
        self.rows.load_full()
    }

    /// Puts other durable rows in place of all there is, memory included. Only the thread that writes the durable rows may call
    /// this, while the machine stands still. The old rows' files go when their last reader is done.
    pub fn replace(&self, base: Arc<dyn Engine>) -> Result<(), EngineError> {
        let selections = self.rows.load().selections.clone();
        let mut new = StoreVersion::open(base, self.policy, self.thresholds, self.stats.clone(), selections)?;
        new.restore_attachments()?;
        new.inherit_readers(&self.rows.load());
        new.read_holds.inherit_backups(&self.rows.load().read_holds);
        self.rows.swap(Arc::new(new)).retire();
        if self.is_closing() {
            self.rows.load().close();
        }
        self.journal.replaced();
        Ok(())
    }

    pub(crate) fn thresholds(&self) -> &Thresholds {
        &self.thresholds
    }

    /// Returns the memory that the events of one entry may take. It is at most that of a memtable.
    pub(crate) fn max_event_bytes(&self) -> usize {
        self.thresholds.max_event_bytes.min(self.policy.freeze_bytes)
    }

    /// The durable rows.
    pub fn base(&self) -> Arc<dyn Engine> {
        self.rows.load().base.clone()
    }

    /// Frees the disk space of deleted rows on another thread, after the sweep of the latest compaction.
    /// Calls `done` with the duration of each pass. A call during a pass queues another one.
    pub fn begin_reclaim(self: &Arc<Self>, done: impl Fn(Duration) + Send + 'static) {
        *self.defragment_error.lock() = None;
        if self.reclaims.try_update(Ordering::AcqRel, Ordering::Acquire, |count| Some(2.min(count + 1))) != Ok(0) {
            return;
        }
        let store = self.clone();
        let work = move || {
            scheduling::run_as_batch();
            loop {
                let (began, compacted) = (Instant::now(), store.compact_revision());
                while store.swept_revision() < compacted && !store.is_closing() {
                    std::thread::sleep(Duration::from_millis(20));
                }
                if store.is_closing() {
                    return;
                }
                let result = store.base().reclaim();
                store.record_defragment(result.as_ref().err());
                if result.is_ok() {
                    done(began.elapsed());
                }
                if store.reclaims.fetch_sub(1, Ordering::AcqRel) == 1 {
                    return;
                }
            }
        };
        if let Err(error) = std::thread::Builder::new().name("reclaim".into()).spawn(work) {
            self.record_defragment(Some(&EngineError::Io(format!("cannot start a thread: {error}"))));
            self.reclaims.store(0, Ordering::Release);
        }
    }

    /// Takes one step of [`Engine::reclaim_step`]. A failure counts as `Postponed`, and shows in [`Store::reclaim_error`].
    pub(crate) fn reclaim_step(&self, scope: ReclaimScope) -> ReclaimStep {
        let result = self.base().reclaim_step(scope);
        // Only a step that has freed space, or has found nothing left to free, ends a failure.
        if !matches!(result, Ok(ReclaimStep::Postponed | ReclaimStep::Progress { freed_bytes: 0 })) {
            self.record_reclaim(result.as_ref().err());
        }
        result.unwrap_or(ReclaimStep::Postponed)
    }

    fn record_reclaim(&self, error: Option<&EngineError>) {
        match (std::mem::replace(&mut *self.reclaim_error.lock(), error.map(ToString::to_string)), error) {
            (None, Some(error)) => tracing::error!(%error, "cannot free the disk space of compacted history"),
            (Some(_), None) => tracing::info!("freeing disk space works again"),
            _ => {}
        }
    }

    fn record_defragment(&self, error: Option<&EngineError>) {
        error.inspect(|error| tracing::error!(%error, "cannot defragment the database"));
        *self.defragment_error.lock() = error.map(|error| (Instant::now(), error.to_string()));
    }

    /// Returns why the latest pass of [`Store::begin_reclaim`] failed, if that was recently.
    pub fn defragment_error(&self) -> Option<String> {
        self.defragment_error.lock().clone().filter(|(at, _)| at.elapsed() < DEFRAGMENT_ERROR_LIFETIME).map(|(_, error)| error)
    }

    /// Returns why the disk space of deleted rows could not be freed, in the background or on request.
    pub fn reclaim_error(&self) -> Option<String> {
        let error = self.reclaim_error.lock().clone();
        error.or_else(|| self.defragment_error())
    }

    /// Free space is being given back.
    pub fn is_reclaiming(&self) -> bool {
        self.reclaims.load(Ordering::Acquire) > 0
    }

    // === reads ===

    /// The newest published revision; 1 in a fresh store.
    pub fn revision(&self) -> i64 {
        self.rows.load().revision()
    }

    /// The revision below which history is gone; below 1 when nothing was ever compacted.
    pub fn compact_revision(&self) -> i64 {
        self.rows.load().compact_revision()
    }

    /// The revision up to which superseded rows have been removed.
    pub fn swept_revision(&self) -> i64 {
        self.rows.load().swept_revision()
    }

    /// Waits until rows superseded at or before `rev` have been removed. Returns early if slow readers
    /// have postponed the sweep, because a client may read its response only after its own Compact
    /// request has returned.
    pub async fn compaction_done(&self, rev: i64) {
        loop {
            let rows = self.rows.load_full();
            if rows.compaction_done(rev).await {
                return;
            }
        }
    }

    /// Logical bytes of the kept history, for the quota.
    pub fn quota_usage(&self) -> u64 {
        self.rows.load().quota_usage()
    }

    #[cfg(test)]
    pub(super) fn with_rows<T>(&self, work: impl FnOnce(&StoreVersion) -> T) -> T {
        work(&self.rows.load())
    }

    /// What HashKV says at a revision of a store that was compacted at another, if this one has the whole history. For tests.
    #[cfg(feature = "simulation")]
    pub fn hash_as_if(&self, rev: i64, compacted: i64) -> Result<u32, ReadError> {
        self.rows.load().hash_rows(rev, compacted, &|| false)
    }

    /// Keys that are alive at the newest revision.
    pub fn live_keys(&self) -> u64 {
        self.rows.load().live_keys()
    }

    /// Returns true if a read has found the database corrupt. Installing a snapshot resets this.
    pub fn has_corrupt_block(&self) -> bool {
        let rows = self.rows.load();
        rows.base.has_corrupt_block() || rows.has_wrong_copy.load(Ordering::Relaxed)
    }

    /// Returns true while reads wait for the disk. An event loop must then read on another thread.
    pub fn has_slow_reads(&self) -> bool {
        self.rows.load().base.has_slow_reads()
    }

    /// Estimates the size of a snapshot, which is compressed like the files. Takes RocksDB's mutex.
    pub fn compressed_bytes(&self) -> u64 {
        self.quota_usage().min(self.sizes().on_disk)
    }

    pub fn sizes(&self) -> Sizes {
        self.rows.load().sizes()
    }

    /// Executes a range against the published revisions. Uses the read caches, so the state machine
    /// must call [`Store::range_at`] instead.
    pub fn range(&self, q: &entry::Range) -> Result<RangeResult, ReadError> {
        self.rows.load_full().range(q)
    }

    /// As [`Store::range`]; the pairs of a list that `keep` has no room for stay in the store, and are measured.
    pub fn range_sparing(&self, q: &entry::Range, keep: Keep) -> Result<RangeResult, ReadError> {
        self.rows.load_full().range_sparing(q, keep)
    }

    /// Executes a range as seen by a transaction whose newest revision is `current`. The pairs of a list that `keep` has no room for stay in the
    /// store, and are not measured yet. Bypasses the read caches, so the state machine may call it.
    pub fn range_at(&self, q: &entry::Range, current: i64, keep: Keep) -> Result<RangeResult, ReadError> {
        self.rows.load_full().range_sparing_at(q, current, keep, Caches::Bypass)
    }

    /// As [`Store::range_at`], but leaves all pairs in the store, even a single one.
    pub(crate) fn range_stored_at(&self, q: &entry::Range, current: i64) -> Result<RangeResult, ReadError> {
        self.rows.load_full().list_at(q, current, &mut |_| false, Caches::Bypass)
    }

    /// Refuses what was read at `at`, which was the newest revision then, if rows may have gone from under it, or others took the place
    /// of those that were read.
    pub(crate) fn check_not_swept(&self, at: i64) -> Result<(), ReadError> {
        self.rows.load().check_overtaken(0, at)
    }

    /// One page of the interval at a revision, from its start: at most `max_keys` keys and about `max_bytes`.
    pub fn page(&self, range: &KeyRange, at: i64, max_keys: usize, max_bytes: usize, keys_only: bool) -> Result<Page, ReadError> {
        self.rows.load_full().page(range, at, max_keys, max_bytes, keys_only)
    }

    /// Live keys of the interval at a revision.
    pub fn count(&self, range: &KeyRange, at: i64) -> Result<i64, ReadError> {
        self.rows.load_full().count(range, at)
    }

    /// Delays sweeps of the history from `revision` on; see [`ReadHold`].
    pub fn hold_for_reading(&self, revision: i64) -> ReadHold {
        self.rows.load().read_holds.hold(revision)
    }

    /// Returns the version of `key` just before main revision `before`, or `None` if there was none
    /// or it is compacted. With a `hold`, a compacted version stays readable until it is swept.
    pub fn previous(&self, key: &[u8], before: i64, hold: Option<&ReadHold>) -> Result<Option<RawKv>, ReadError> {
        self.rows.load_full().previous(key, before, hold)
    }

    /// Returns the length of what [`Store::previous`] returns, usually without reading it.
    pub fn previous_bytes(&self, key: &[u8], before: i64, hold: Option<&ReadHold>) -> Result<Option<usize>, ReadError> {
        self.rows.load_full().previous_bytes(key, before, hold)
    }

    /// Returns the events from `from` on, up to main revision `to`, until their KeyValues make about
    /// `max_bytes`. Compacted events stay readable until they are swept.
    pub fn events(&self, from: Revision, to: i64, max_bytes: usize) -> Result<EventPage, ReadError> {
        self.rows.load_full().events(from, to, max_bytes)
    }

    /// Returns the revisions from `from` on that changed a key of `range`, up to at most `to`. Returns
    /// `None` if reading all events once for `readers` watchers is cheaper.
    pub fn changed_revisions(
        &self,
        range: &KeyRange,
        from: i64,
        to: i64,
        readers: usize,
    ) -> Result<Option<ChangedRevisions>, ReadError> {
        self.rows.load_full().changed_revisions(range, from, to, readers)
    }

    /// Hashes the history up to `rev`; 0 means the newest revision.
    pub fn hash_kv(&self, rev: i64) -> Result<HashKv, ReadError> {
        self.hash_kv_until(rev, &|| false)
    }

    /// Works like [`Store::hash_kv`], but fails as soon as `is_cancelled` returns true.
    pub fn hash_kv_until(&self, rev: i64, is_cancelled: &dyn Fn() -> bool) -> Result<HashKv, ReadError> {
        let view = self.rows.load().view(i64::MAX);
        view.hash_kv(rev, &|| self.is_closing() || is_cancelled())
    }

    /// Hashes the history up to `revision` as it was when `compacted` was the compaction mark; `None` if the mark had
    /// already moved on, or if the view expires. It also checks the copies of small values, which no hash covers.
    pub(crate) fn hash_at(&self, revision: i64, compacted: i64) -> Result<Option<u32>, ReadError> {
        let rows = self.rows.load();
        let (view, has_wrong_copy) = (rows.view(i64::MAX), rows.has_wrong_copy.clone());
        drop(rows);
        if view.compact_revision() != compacted {
            return Ok(None);
        }
        let hash = view.find_wrong_copy(&|| self.is_closing()).and_then(|wrong| {
            if let Some(revision) = wrong {
                tracing::error!(revision, "the database is corrupt: a value in the index differs from the history");
                has_wrong_copy.store(true, Ordering::Relaxed);
            }
            view.hash_rows(revision, compacted, &|| self.is_closing())
        });
        match hash {
            Err(ReadError::Compacted) => Ok(None),
            hash => hash.map(Some),
        }
    }

    /// The newest hash that a compaction left behind.
    pub fn newest_kept_hash(&self) -> Option<HashKv> {
        self.rows.load().newest_kept_hash()
    }

    pub(crate) fn get_at(&self, key: &[u8], at: i64) -> Result<Option<VersionRef>, EngineError> {
        self.rows.load().get_at(key, at)
    }

    pub fn sys_get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.rows.load().sys_get(key)
    }

    /// Rows of `[lower, upper)` in order, at most `max`.
    pub fn sys_scan(&self, lower: &Bytes, upper: &Bytes, max: usize) -> Result<Vec<(Bytes, Bytes)>, EngineError> {
        self.rows.load_full().sys_scan(lower, upper, max)
    }

    /// Passes each `sys` row in `range` to `visit`, in order and in bounded memory. `visit` may change the store.
    pub fn for_each_sys<E: From<EngineError>>(
        &self,
        (lower, upper): (Bytes, Bytes),
        mut visit: impl FnMut(Bytes, Bytes) -> Result<(), E>,
    ) -> Result<(), E> {
        const PAGE_ROWS: usize = 4096;
        const PAGE_BYTES: usize = 256 << 10;
        let mut next = Some(lower);
        while let Some(lower) = next.filter(|lower| *lower < upper) {
            let rows;
            (rows, next) = self.rows.load_full().sys_page(&lower, &upper, PAGE_ROWS, PAGE_BYTES)?;
            rows.into_iter().try_for_each(|(key, value)| visit(key, value))?;
        }
        Ok(())
    }

    // === who copies the history ===

    /// Rows of the history from `from` on, up to main revision `to`, as they are kept. `None` when a sweep may have removed some.
    pub fn history(&self, from: Revision, to: i64, max_bytes: usize) -> Result<Option<History>, ReadError> {
        let rows = self.rows.load_full();
        let history = rows.history(from, to, max_bytes)?;
        // Looked at after the rows were read: a sweep says where it goes before it begins.
        Ok(Some(history).filter(|_| rows.read_holds.floor() < from.main))
    }

    /// As [`Store::history`], whatever a sweep removed.
    pub(super) fn kept_rows(&self, from: Revision, to: i64, max_bytes: usize) -> Result<History, ReadError> {
        self.rows.load_full().history(from, to, max_bytes)
    }

    /// Gives each row to `visit` that a compaction at the mark keeps, in order: its revision, whether it is a deletion, its KeyValue.
    /// Nobody may change the store meanwhile.
    pub fn each_kept(&self, visit: impl FnMut(Revision, bool, &Bytes) -> Result<(), ReadError>) -> Result<(), ReadError> {
        self.each_kept_from(0, visit)
    }

    /// Works like [`Store::each_kept`] for the revisions from `from` on.
    pub fn each_kept_from(
        &self,
        from: i64,
        visit: impl FnMut(Revision, bool, &Bytes) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        self.rows.load_full().each_kept(from, visit)
    }

    /// The rows beside the key space that a copy of it needs: leases, alarms, auth. Which keys a lease has follows from the keys.
    pub fn side_rows(&self) -> Result<BTreeMap<Bytes, Bytes>, ReadError> {
        let rows = self.rows.load_full();
        let mut out = BTreeMap::new();
        for tag in sys::SIDE {
            let (lower, upper) = sys::tag_range(tag);
            out.extend(rows.sys_scan(&lower, &upper, usize::MAX)?);
        }
        Ok(out)
    }

    /// Begins to copy the rows beside the key space.
    pub fn side_copier(&self) -> MetaChangeCursor {
        MetaChangeCursor::new(&self.journal)
    }

    /// Returns the side rows that changed since the last call for `copier`, with their current values.
    /// Returns `None` if any may have changed: the caller must then copy them all.
    pub fn side_news(&self, copier: &MetaChangeCursor) -> Result<Option<BTreeMap<Bytes, Option<Bytes>>>, EngineError> {
        let read = |key: Bytes| Ok((key.clone(), self.sys_get(&key)?));
        copier.fetch().map(|keys| keys.into_iter().map(read).collect()).transpose()
    }

    /// Keeps the rows after `revision` from being swept, for a while; called again with the same name it moves on. False when a sweep
    /// may have removed some already, or when too many names are held for.
    /// `now` is the member's monotonic time.
    pub fn hold_for_backup(&self, name: &str, revision: i64, now: Duration) -> bool {
        let rows = self.rows.load();
        rows.read_holds.hold_for_backup(name, revision, rows.quota_usage(), now)
    }

    /// Lets sweeps up to `revision` start despite any hold.
    pub fn expire_holds(&self, revision: i64) {
        self.rows.load().read_holds.raise_floor(revision);
    }

    /// Sets the quota in bytes. Sweeps stop waiting for readers and for extra checkpoints before the usage reaches it.
    pub fn set_quota(&self, bytes: u64) {
        self.quota.store(bytes, Ordering::Relaxed);
        self.max_copy_bytes.store(super::copies::max_bytes(bytes), Ordering::Relaxed);
    }

    /// Returns whether at most 5% of the quota is free.
    pub(crate) fn is_nearly_full(&self) -> bool {
        super::read_hold::is_nearly_full(self.quota_usage(), self.quota.load(Ordering::Relaxed))
    }

    /// Fails if one response may not take `bytes` to select its pairs.
    pub fn check_selection(&self, bytes: usize) -> Result<(), ReadError> {
        self.rows.load().selections.check(bytes)
    }

    /// Limits the memory in which one response selects its pairs. The default is no limit.
    pub fn set_max_selection_bytes(&self, bytes: usize) {
        self.rows.load().selections.max_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Returns false while a sweep to `target` must wait for responses, watchers or backups.
    /// Otherwise expires their holds and returns true. `now` is the member's monotonic time.
    pub(crate) fn try_begin_sweep(&self, target: i64, now: Duration) -> bool {
        self.rows.load().try_begin_sweep(target, self.quota.load(Ordering::Relaxed), now)
    }

    /// Takes up a copied row behind what there is; see [`super::replay`].
    pub fn replay(&self, row: &HistoryRow) -> Result<(), ReadError> {
        self.rows.load().replay(row, false)
    }

    /// Takes up a row of another store's history where there is none; see [`super::replay`].
    pub fn take_up(&self, row: &HistoryRow) -> Result<(), ReadError> {
        self.rows.load().replay(row, true)
    }

    /// Ends a history that was taken up: it goes to a revision, and had been compacted at another; below 1 when it never was.
    pub(crate) fn taken_up(&self, revision: i64, compacted: i64) {
        let rows = self.rows.load();
        rows.replayed(revision);
        if compacted > 0 {
            rows.begin_at(compacted);
            rows.read_holds.raise_floor(compacted);
        }
    }

    /// Makes replayed rows up to a revision visible.
    pub fn replayed(&self, revision: i64) {
        self.rows.load().replayed(revision);
    }

    // === the apply thread ===

    /// Starts the changes that follow the newest published revision. The caller is the only writer.
    pub fn write(&self) -> WriteTxn {
        self.rows.load_full().write()
    }

    /// Writes or deletes a row of the `sys` family; durable with the next checkpoint, together with the applied position.
    pub fn put_sys(&self, key: Bytes, value: Option<Bytes>) {
        self.rows.load().put_sys(key.clone(), value);
        self.journal.note(&key);
    }

    /// Keeps the `row` of the lease `id` for the backup streams. Call this before the row is deleted.
    pub(crate) fn note_revoked(&self, id: crate::types::LeaseId, row: impl Fn() -> Bytes) {
        self.journal.note_revoked(id, self.revision(), row);
    }

    /// Marks history below `rev` as gone. The deterministic half: readers refuse from here on.
    pub fn compact(&self, rev: i64) -> Result<(), ReadError> {
        self.rows.load().compact(rev)
    }

    /// See [`StoreVersion::has_rows_to_freeze`].
    pub(crate) fn has_rows_to_freeze(&self) -> bool {
        self.rows.load().has_rows_to_freeze()
    }

    /// Returns true if a checkpoint is due.
    pub fn wants_freeze(&self) -> bool {
        self.rows.load().wants_freeze()
    }

    /// True when [`Store::freeze`] would wait for a checkpoint.
    pub(crate) fn freeze_waits(&self) -> bool {
        self.rows.load().freeze_waits()
    }

    /// True while a freeze waits for a checkpoint.
    #[cfg(test)]
    pub(super) fn is_awaited(&self) -> bool {
        self.rows.load().frozen_gate.lock().waits.is_some()
    }

    /// Freezes the active delta, which must already hold the applied position. Waits while too many await their checkpoint; false when
    /// none will come, since the member stops on a full disk.
    pub fn freeze(&self) -> bool {
        self.rows.load_full().freeze()
    }

    /// Freezes rows in the middle of an entry; see [`StoreVersion::freeze_rows`].
    pub(crate) fn freeze_rows(&self) -> bool {
        self.rows.load_full().freeze_rows()
    }

    /// The member stops: nobody waits for a disk that is full any more, and long walks over the history end.
    pub fn close(&self) {
        self.closing.store(true, Ordering::SeqCst);
        self.rows.load().close();
    }

    /// True from the moment the member begins to stop.
    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::SeqCst)
    }

    // === the checkpointer ===

    pub fn policy(&self) -> FlushPolicy {
        self.policy
    }

    /// The revision the durable rows held when they were opened.
    pub(crate) fn revision_at_open(&self) -> i64 {
        self.rows.load().revision_at_open()
    }

    /// Writes the oldest frozen delta to the durable rows and returns the revision they now reach; `None` when there is no delta.
    /// With `flush` it is durable on return.
    pub fn checkpoint(&self, flush: bool) -> Result<Option<i64>, EngineError> {
        self.checkpoint_timed(flush, &mut |_| ())
    }

    /// As [`Store::checkpoint`], and tells how long the store took for each batch of rows.
    pub(crate) fn checkpoint_timed(&self, flush: bool, wrote: &mut dyn FnMut(Duration)) -> Result<Option<i64>, EngineError> {
        self.rows.load_full().checkpoint(flush, self.max_copy_bytes.load(Ordering::Relaxed), wrote)
    }

    /// True while checkpoints wait for space on the disk.
    pub fn is_disk_full(&self) -> bool {
        self.rows.load().is_disk_full()
    }

    /// Checkpoints wait for space on the disk, or go on.
    pub(crate) fn disk_is_full(&self, full: bool) {
        self.rows.load().disk_is_full(full);
    }

    /// The compaction mark among the durable rows; below 1 when there is none.
    pub(crate) fn durable_mark(&self) -> Result<i64, EngineError> {
        self.rows.load().durable_mark()
    }

    /// A sweep to run, when the compaction mark is ahead of the rows.
    pub fn next_sweep(&self) -> Option<CompactionScan> {
        self.rows.load().next_sweep()
    }

    /// Removes all compacted history of a store that serves no clients, and frees its disk space.
    /// All rows and the mark must be checkpointed.
    pub fn sweep_offline(&self) -> Result<(), EngineError> {
        self.rows.load_full().sweep_offline()?;
        while matches!(self.reclaim_step(ReclaimScope::Excess), ReclaimStep::Progress { .. }) {}
        Ok(())
    }

    /// Removes dead rows among the next `max` rows of `hist`; true when the sweep has ended.
    pub fn sweep(&self, sweep: &mut CompactionScan, max: usize) -> Result<bool, EngineError> {
        self.rows.load_full().sweep(sweep, max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::types::{KeyRange, RangeEnd};

    /// The count of live keys follows puts, overwrites and deletions, two changes of a key in one transaction among them, through
    /// a checkpoint and a reopening.
    #[test]
    fn live_keys_are_counted() {
        let base: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Store::open(base.clone(), policy).unwrap();
        let single = |key: &'static str| KeyRange { start: key.into(), end: RangeEnd::Single };
        let run = |work: &dyn Fn(&mut WriteTxn)| {
            let mut write = store.write();
            work(&mut write);
            write.finish();
        };
        for key in ["a", "b", "a"] {
            run(&|write| drop(write.put(key.as_bytes(), b"value", 0).unwrap()));
        }
        assert_eq!(store.live_keys(), 2);
        run(&|write| {
            write.delete_range(&single("a")).unwrap();
            write.put(b"a", b"again", 0).unwrap();
        });
        assert_eq!(store.live_keys(), 2);
        store.freeze();
        run(&|write| assert_eq!(write.delete_range(&single("b")).unwrap(), 1));
        assert_eq!(store.live_keys(), 1);
        store.checkpoint(true).unwrap();
        assert_eq!(store.live_keys(), 1);
        store.freeze();
        store.checkpoint(true).unwrap();
        drop(store);
        assert_eq!(Store::open(base, policy).unwrap().live_keys(), 1);
    }

    /// A range that asks for no revision is never told that its revision is compacted, however often the newest one is.
    #[test]
    fn the_newest_revision_is_never_compacted_away() {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Arc::new(Store::open(Arc::new(MemEngine::new()) as Arc<dyn Engine>, policy).unwrap());
        let put = |store: &Store| {
            let mut write = store.write();
            write.put(b"a", b"value", 0).unwrap();
            write.finish();
        };
        put(&store);
        let done = Arc::new(AtomicBool::new(false));
        let compacts = std::thread::spawn({
            let (store, done) = (store.clone(), done.clone());
            move || {
                while !done.load(Ordering::Acquire) {
                    put(&store);
                    store.compact(store.revision()).unwrap();
                }
            }
        });
        let all = entry::Range { key: "a".into(), range_end: "b".into(), ..Default::default() };
        let failed: Vec<_> = (0..20_000).filter_map(|_| store.range(&all).err()).collect();
        done.store(true, Ordering::Release);
        compacts.join().unwrap();
        assert!(failed.is_empty(), "{failed:?}");
    }

    /// Whoever freezes waits for the checkpoints before it, but not when the member stops on a full disk: none will come then. The
    /// one that waits already is told, too.
    #[test]
    fn a_freeze_on_the_way_out_does_not_wait_for_a_full_disk() {
        let policy = FlushPolicy { freeze_bytes: 1, has_keeper: false };
        let store = Arc::new(Store::open(Arc::new(MemEngine::new()), policy).unwrap());
        let write = || {
            let mut write = store.write();
            write.put(b"k", b"v", 0).unwrap();
            write.finish();
        };
        for _ in 0..2 {
            write();
            assert!(store.freeze());
        }
        write();
        assert!(store.freeze_waits());
        let waiting = store.clone();
        let freezes = std::thread::spawn(move || waiting.freeze());
        store.disk_is_full(true);
        store.close();
        assert!(!freezes.join().unwrap());
        assert!(!store.freeze(), "and so is the last one");
        // With space again the way out leaves everything behind in good order.
        store.checkpoint(true).unwrap();
        store.disk_is_full(false);
        assert!(store.freeze());
    }
}
