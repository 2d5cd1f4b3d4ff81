//! Compaction: a mark that hides old history at once, and a paced sweep that removes its rows.
//!
//! Kept at compaction revision C: for each key its newest version at or before C, unless that is a deletion older than C. The sweep
//! walks `hist`, which has a row for each superseded version, and so costs what was superseded, not what is alive. It runs on the
//! checkpoint thread, the only writer of the durable rows, over rows a checkpoint has made durable; it is safe to cut short and
//! start again.

use super::{ReadError, StoreVersion, row_usage};
use crate::engine::schema::latest::Latest;
use crate::engine::schema::{hist, log, sys};
use crate::engine::{Batch, ColumnFamilyId, EngineError};
use crate::env::mutation::{self, Mutation};
use bytes::Bytes;
use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How far one sweep has come.
#[derive(Debug, Default)]
pub struct CompactionScan {
    target: i64,
    from: Bytes,
    /// The key whose rows it is in the middle of, or comes to next.
    key: Vec<u8>,
}

impl CompactionScan {
    /// The compaction revision this sweep works towards.
    pub fn target(&self) -> i64 {
        self.target
    }
}

/// Returns the key of a row of `log`, and the size that the quota counts for the row.
fn freed_row(key: &Bytes, kv: &[u8]) -> (Bytes, u64) {
    (key.clone(), (key.len() + kv.len()) as u64)
}

impl StoreVersion {
    /// Marks history below `rev` as gone. The deterministic half: readers refuse from here on.
    pub fn compact(&self, rev: i64) -> Result<(), ReadError> {
        if rev <= self.compact_revision() {
            return Err(ReadError::Compacted);
        }
        if rev > self.revision() {
            return Err(ReadError::FutureRevision);
        }
        self.compacted.store(rev, Ordering::Release);
        self.mark(sys::COMPACT, rev);
        Ok(())
    }

    fn mark(&self, tag: u8, rev: i64) {
        self.put_sys(sys::single(tag), Some(Bytes::copy_from_slice(&rev.to_be_bytes())));
    }

    /// The revision up to which superseded rows have been removed.
    pub fn swept_revision(&self) -> i64 {
        *self.swept.lock()
    }

    /// See [`super::Store::compaction_done`]. Returns false if a snapshot replaced these rows first.
    pub async fn compaction_done(&self, rev: i64) -> bool {
        loop {
            let notified = self.swept_notify.notified();
            if self.swept_revision() >= rev || self.read_holds.is_sweep_postponed() {
                return true;
            }
            if self.retired.load(Ordering::Acquire) {
                return false;
            }
            notified.await;
        }
    }

    /// See [`super::Store::try_begin_sweep`].
    pub(super) fn try_begin_sweep(&self, target: i64, quota: u64, now: Duration) -> bool {
        let is_allowed = self.read_holds.try_begin_sweep(target, self.quota_usage(), quota, now);
        if self.read_holds.is_sweep_postponed() {
            self.swept_notify.notify_waiters();
        }
        is_allowed || mutation::is(Mutation::SweepIgnoresReaders)
    }

    /// Other rows took the place of these: whoever waits here looks again, and the files go once nobody reads them.
    pub(super) fn retire(&self) {
        self.retired.store(true, Ordering::Release);
        self.swept_notify.notify_waiters();
        self.base.retire();
    }

    /// The compaction mark among the durable rows; below 1 when there is none.
    pub(crate) fn durable_mark(&self) -> Result<i64, EngineError> {
        let row = self.base.get(ColumnFamilyId::Sys, &sys::single(sys::COMPACT))?;
        let row = row.map(|r| r.as_ref().try_into().map_err(|_| EngineError::Corrupt("the compaction mark".into())));
        Ok(row.transpose()?.map_or(-1, i64::from_be_bytes))
    }

    /// A sweep to run, when the mark is ahead of the rows.
    pub(crate) fn next_sweep(&self) -> Option<CompactionScan> {
        let target = self.compact_revision();
        (target > self.swept_revision()).then(|| CompactionScan { target, from: Bytes::new(), key: Vec::new() })
    }

    /// See [`super::Store::sweep_offline`].
    pub(super) fn sweep_offline(&self) -> Result<(), EngineError> {
        const SLICE_ROWS: usize = 10_000;
        let Some(mut sweep) = self.next_sweep() else { return Ok(()) };
        // Skips the compaction's hash, which only a running member can serve.
        self.part_swept.store(true, Ordering::Release);
        while !self.sweep(&mut sweep, SLICE_ROWS)? {}
        Ok(())
    }

    /// Removes dead rows among the next `max` rows of `hist`; true when the sweep has ended. Every revision at or before the
    /// sweep's target must have been checkpointed, and the mark too: a member that starts again replays what came before the
    /// compaction, and must find what was there then.
    pub fn sweep(&self, sweep: &mut CompactionScan, max: usize) -> Result<bool, EngineError> {
        let target = sweep.target;
        // A sweep that goes on where an earlier one was cut short would hash what that one left.
        if sweep.from.is_empty() && !self.part_swept.swap(true, Ordering::AcqRel) {
            self.keep_hash(target, self.swept_revision())?;
        }
        // Before the first row goes, and once its hash is kept: whoever walks looks here afterwards.
        self.give_views_to_readers(target);
        self.read_holds.raise_floor(target);
        self.sweeping.fetch_max(target, Ordering::SeqCst);
        let mut batch = Batch::default();
        let mut freed = Vec::new();
        // A deletion may be met twice: as a superseded version, and, after a checkpoint that was cut short, as what `latest` still says.
        let mut deletions = HashSet::new();
        let mut seen = 0;
        let begun_in = std::mem::take(&mut sweep.key);
        let mut cursor = self.base.cursor(ColumnFamilyId::Hist, &sweep.from, None)?;
        let mut ended = true;
        while let Some((k, v)) = cursor.row() {
            let (user_key, old) = hist::parse(k, v).ok_or_else(|| EngineError::Corrupt("a hist row".into()))?;
            if seen == max {
                (sweep.from, sweep.key) = (Bytes::copy_from_slice(k), user_key);
                ended = false;
                break;
            }
            seen += 1;
            if let Some(bytes) = old.kv_bytes.filter(|_| old.next.main <= target) {
                // A put replaced a put, so there is no deletion to look for.
                let row = log::key(old.rev, false);
                freed.push((row.clone(), row_usage(false, bytes.get() as usize) as u64));
                batch.delete(ColumnFamilyId::Log, row);
                batch.delete(ColumnFamilyId::Hist, Bytes::copy_from_slice(k));
            } else if old.next.main <= target || (old.tombstone && old.rev.main < target) {
                let row = log::key(old.rev, old.tombstone);
                if let Some(kv) = self.base.get(ColumnFamilyId::Log, &row)? {
                    freed.push(freed_row(&row, &kv));
                    if old.tombstone {
                        deletions.insert(row.clone());
                    }
                    batch.delete(ColumnFamilyId::Log, row);
                }
                // Since the part before this one, a checkpoint may have put the row of the deletion that followed where nobody looks any more.
                let next = log::key(old.next, true);
                if user_key == begun_in
                    && old.next.main < target
                    && !deletions.contains(&next)
                    && let Some(kv) = self.base.get(ColumnFamilyId::Log, &next)?
                {
                    freed.push(freed_row(&next, &kv));
                    deletions.insert(next.clone());
                    batch.delete(ColumnFamilyId::Log, next);
                }
                // The deletion that ends a key's life is remembered by its predecessor's row alone: a row whose deletion lies at
                // the target itself, which must be kept, waits for the next sweep.
                if self.end_of_life(&user_key, old.next.main, target, &deletions, &mut batch, &mut freed)? {
                    batch.delete(ColumnFamilyId::Hist, Bytes::copy_from_slice(k));
                }
            }
            cursor.advance()?;
        }
        drop(cursor);
        if !batch.is_empty() {
            self.forget(batch, &freed)?;
        }
        if ended {
            self.part_swept.store(false, Ordering::Release);
            *self.swept.lock() = target;
            self.mark(sys::SWEPT, target);
            self.swept_notify.notify_waiters();
        }
        Ok(ended)
    }

    /// Handles the version that followed a dead one when it is a deletion and the key's newest: removes it if it is older than
    /// the target. False when the dead version's `hist` row is still needed to find it.
    fn end_of_life(
        &self,
        user_key: &[u8],
        next: i64,
        target: i64,
        deletions: &HashSet<Bytes>,
        batch: &mut Batch,
        freed: &mut Vec<(Bytes, u64)>,
    ) -> Result<bool, EngineError> {
        let Some(row) = self.base.get(ColumnFamilyId::Latest, user_key)? else {
            return Ok(true);
        };
        let latest = Latest::decode(&row).ok_or_else(|| super::corrupt("latest", user_key))?;
        if latest.rev.main != next || !latest.tombstone || next > target {
            return Ok(true);
        }
        if next == target && !mutation::is(Mutation::LostTombstone) {
            return Ok(false);
        }
        // A newer version of the key may wait in a delta; its checkpoint then writes `latest` again, with a `hist` row for this
        // deletion whose log row is gone: harmless, it is below the compaction mark.
        let row = log::key(latest.rev, true);
        if !deletions.contains(&row)
            && let Some(kv) = self.base.get(ColumnFamilyId::Log, &row)?
        {
            freed.push(freed_row(&row, &kv));
            batch.delete(ColumnFamilyId::Log, row);
        }
        batch.delete(ColumnFamilyId::Latest, Bytes::copy_from_slice(user_key));
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::{Latest, Ordering};
    use crate::engine::hooked::Hooked;
    use crate::engine::schema::{hist, log, sys};
    use crate::engine::{Batch, ColumnFamilyId, Engine, MemEngine};
    use crate::mvcc::{FlushPolicy, Store};
    use crate::types::{KeyRange, RangeEnd, Revision};
    use std::sync::Arc;

    /// A deletion that a sweep meets twice, since a checkpoint was cut short after the rows of `hist`, frees its bytes once: what counts
    /// against the quota stays the sum over the rows.
    #[test]
    fn a_deletion_is_freed_once() {
        let base = Arc::<MemEngine>::default();
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let open = || Store::open(Arc::new(base.clone()) as Arc<dyn Engine>, policy).unwrap();
        let save = |store: &Store| {
            store.freeze();
            store.checkpoint(true).unwrap();
        };
        let store = open();
        for key in ["k", "other", "other"] {
            let mut write = store.write();
            write.put(key.as_bytes(), b"value", 0).unwrap();
            write.finish();
        }
        let mut write = store.write();
        write.delete_range(&KeyRange { start: "k".into(), end: RangeEnd::Single }).unwrap();
        write.finish();
        let deleted = store.revision();
        let mut write = store.write();
        write.put(b"other", b"value", 0).unwrap();
        write.finish();
        store.compact(store.revision()).unwrap();
        save(&store);
        // What a checkpoint of the key's next life had written when the process ended.
        let (rev, next) = (Revision { main: deleted, sub: 0 }, Revision { main: deleted + 2, sub: 0 });
        let mut batch = Batch::default();
        batch.put(ColumnFamilyId::Hist, hist::key(b"k", rev), hist::value(true, next, None));
        base.write(batch).unwrap();
        drop(store);
        let store = open();
        let mut sweep = store.next_sweep().unwrap();
        while !store.sweep(&mut sweep, 100).unwrap() {}
        let mut sum = 0;
        let mut cursor = base.cursor(ColumnFamilyId::Log, &[], None).unwrap();
        while let Some((key, kv)) = cursor.row() {
            sum += crate::mvcc::row_usage(log::parse_key(key).unwrap().1, kv.len());
            cursor.advance().unwrap();
        }
        let usage = base.get(ColumnFamilyId::Sys, &sys::single(sys::USAGE)).unwrap().unwrap();
        assert_eq!(i64::from_be_bytes(usage.as_ref().try_into().unwrap()), sum);
    }

    /// Returns the values that the sweeps read. `is_old` selects the revisions whose rows lose their lengths.
    fn values_read_by_sweeps(deletes: bool, is_old: impl Fn(i64) -> bool) -> usize {
        let base = Arc::<Hooked>::default();
        let store = Store::open(Arc::new(base.clone()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        for round in 0..200 {
            let (mut write, key) = (store.write(), vec![(round * round / 5 % 3) as u8]);
            if !(deletes
                && round % 4 == 3
                && write.delete_range(&KeyRange { start: key.clone().into(), end: RangeEnd::Single }).unwrap() > 0)
            {
                write.put(&key, &vec![7; round * 3], 0).unwrap();
            }
            write.finish();
            if round % 3 == 0 {
                store.compact(store.revision()).unwrap();
            }
            store.freeze();
            store.checkpoint(true).unwrap();
            if is_old(store.revision()) {
                let latest = Latest::decode(&base.get(ColumnFamilyId::Latest, &key).unwrap().unwrap()).unwrap();
                let mut batch = Batch::default();
                batch.put(ColumnFamilyId::Latest, key, Latest { kv_bytes: None, ..latest }.encode());
                base.write(batch).unwrap();
            }
            let Some(mut sweep) = store.next_sweep() else { continue };
            while !store.sweep(&mut sweep, 2).unwrap() {}
            let (mut cursor, mut sizes) = (base.cursor(ColumnFamilyId::Log, &[], None).unwrap(), Vec::new());
            while let Some((key, kv)) = cursor.row() {
                sizes.push((key.len() + kv.len()) as u64);
                cursor.advance().unwrap();
            }
            assert_eq!(store.quota_usage(), sizes.iter().sum::<u64>(), "round {round}");
            assert!(sizes.len() <= 3, "round {round}: {sizes:?}");
        }
        base.asked.load(Ordering::SeqCst)
    }

    #[test]
    fn sweep_of_updates_reads_no_value() {
        assert_eq!(values_read_by_sweeps(false, |_| false), 0);
    }

    #[test]
    fn usage_stays_exact_with_deletions_and_rows_without_lengths() {
        assert!(values_read_by_sweeps(true, |_| false) < values_read_by_sweeps(true, |revision| revision % 5 < 2));
    }

    /// A key that begins its next life between two parts of a sweep leaves no deletion behind.
    #[test]
    fn a_deletion_between_two_parts() {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Store::open(Arc::<MemEngine>::default(), policy).unwrap();
        let change = |key: &str, delete: bool| {
            let mut write = store.write();
            if delete {
                write.delete_range(&KeyRange { start: key.to_string().into(), end: RangeEnd::Single }).unwrap();
            } else {
                write.put(key.as_bytes(), b"value", 0).unwrap();
            }
            write.finish();
        };
        let save = || {
            store.freeze();
            store.checkpoint(true).unwrap();
        };
        [("a", false), ("k", false), ("k", true), ("a", false)].iter().for_each(|(key, delete)| change(key, *delete));
        store.compact(store.revision()).unwrap();
        save();
        let mut sweep = store.next_sweep().unwrap();
        assert!(!store.sweep(&mut sweep, 1).unwrap(), "the row of k comes next");
        change("k", false);
        save();
        while !store.sweep(&mut sweep, 1).unwrap() {}
        let kept =
            2 * (17 + store.range(&quorate_proto::entry::Range { key: "a".into(), ..Default::default() }).unwrap().kvs[0].0.len());
        assert_eq!(store.quota_usage(), kept as u64, "two pairs, and no deletion");
    }
}
