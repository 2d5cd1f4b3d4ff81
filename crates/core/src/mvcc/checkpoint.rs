//! Checkpoints: a frozen delta becomes durable rows.
//!
//! Order of the rows: `log`, `hist`, then `latest`, and `sys` with the applied position last. A `latest` row must not become durable
//! before the `hist` row that remembers what it replaced, and a flush may cut in between any two batches. Whatever prefix survives
//! a crash, replaying from the durable applied position reads around the newer rows and writes the same versions again.

use super::interval_counts::IntervalCounts;
use super::memtable::{Memtable, Row};
use super::old_versions::OldVersions;
use super::{StoreVersion, corrupt, detachments};
use crate::engine::schema::latest::{Latest, MAX_COPY_BYTES};
use crate::engine::schema::{hist, kv_bytes, log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine, EngineError};
use crate::env::failpoint::{self, Failpoint};
use crate::env::paths::{self, Path};
use crate::types::KeyRange;
use bytes::Bytes;
use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Passes a fail point. Only where one is armed are the rows so far made durable, as a flush of RocksDB's own might do.
fn reach(base: &dyn Engine, place: Failpoint) -> Result<(), EngineError> {
    if failpoint::is_armed(place) {
        base.flush()?;
        failpoint::visit(place);
    }
    Ok(())
}

impl StoreVersion {
    /// Writes the oldest frozen delta to the durable rows and returns the revision they now reach; `None` when there is no delta.
    /// With `flush` it is durable on return. `wrote` is told how long the store held up the last batch, and how long changes waited for the whole.
    /// Small values are also copied to `latest` if a copy for each key would fit in `max_copy_bytes`.
    /// Only one thread may call this and the compaction's steps.
    pub fn checkpoint(
        &self,
        flush: bool,
        max_copy_bytes: u64,
        wrote: &mut dyn FnMut(Duration),
    ) -> Result<Option<i64>, EngineError> {
        let Some(delta) = self.layers.read().frozen.first().cloned() else {
            return Ok(None);
        };
        failpoint::visit(Failpoint::CheckpointBegin);
        let counts = self.write_rows(&delta, max_copy_bytes, wrote)?;
        failpoint::visit(Failpoint::CheckpointWritten);
        if flush {
            self.base.flush()?;
            failpoint::visit(Failpoint::CheckpointFlushed);
        }
        // A key without an earlier version cannot be cached.
        self.pairs.invalidate(delta.newest_rows(b"").filter(|row| row.prev.is_some()).map(|row| &row.key[..]));
        let recent = self.layers.read().recent.clone();
        let recent = Arc::new(recent.with(&delta));
        {
            let mut layers = self.layers.write();
            layers.frozen.remove(0);
            (layers.counts, layers.recent) = (Arc::new(counts), recent);
            layers.dropped += 1;
            self.base_usage.fetch_add(delta.usage(), Ordering::Relaxed);
            self.base_live.fetch_add(delta.live(), Ordering::Relaxed);
        }
        let mut gate = self.frozen_gate.lock();
        if let Some(since) = gate.waits.take() {
            wrote(since.elapsed());
        }
        self.frozen_changed.notify_all();
        self.stats.checkpoints.fetch_add(1, Ordering::Relaxed);
        Ok(Some(delta.revision()))
    }

    /// Gives the counts of keys with this delta's.
    fn write_rows(
        &self,
        delta: &Memtable,
        max_copy_bytes: u64,
        wrote: &mut dyn FnMut(Duration),
    ) -> Result<IntervalCounts, EngineError> {
        let base = self.base.as_ref();
        let counts = self.counts_with(delta)?;
        let mut history =
            delta.log_from(i64::MIN).iter().map(|row| (Vec::from(log::key(row.rev, row.tombstone)).into(), Cow::from(&row.kv[..])));
        base.write_sorted(ColumnFamilyId::Log, &mut history)?;
        reach(base, Failpoint::CheckpointLog)?;
        let mut superseded = delta.by_key().filter_map(|row| {
            let (rev, tombstone) = row.prev?;
            Some((hist::key(&row.key, rev).into(), hist::value(tombstone, row.rev, row.prev_bytes).into()))
        });
        base.write_sorted(ColumnFamilyId::Hist, &mut superseded)?;
        reach(base, Failpoint::CheckpointHist)?;
        let has_room = self.live_keys() <= max_copy_bytes / MAX_COPY_BYTES as u64;
        let mut latest = delta.newest_rows(b"").map(|row| {
            let Row { rev, tombstone, create, version, lease, .. } = *row;
            let copy = if has_room && !tombstone && row.kv.len() <= MAX_COPY_BYTES { &row.kv[..] } else { &[] };
            let latest = Latest { rev, tombstone, create, version, lease, kv_bytes: kv_bytes(&row.kv) };
            (Cow::from(&row.key[..]), latest.encode_with_copy(copy).into())
        });
        base.write_sorted(ColumnFamilyId::Latest, &mut latest)?;
        reach(base, Failpoint::CheckpointLatest)?;
        let mut last = Batch::default();
        for (key, value) in delta.sys() {
            match value {
                Some(value) => last.put(ColumnFamilyId::Sys, key.clone(), value.clone()),
                None => last.delete(ColumnFamilyId::Sys, key.clone()),
            }
        }
        let usage = self.base_usage.load(Ordering::Relaxed) + delta.usage();
        last.put(ColumnFamilyId::Sys, sys::single(sys::USAGE), Bytes::copy_from_slice(&usage.to_be_bytes()));
        let live = self.base_live.load(Ordering::Relaxed) + delta.live();
        last.put(ColumnFamilyId::Sys, sys::single(sys::LIVE), Bytes::copy_from_slice(&live.to_be_bytes()));
        if !delta.is_part() {
            last.put(ColumnFamilyId::Sys, sys::single(sys::INTERVAL_COUNTS), counts.encode(delta.revision()));
            base.fit_cache(usage.unsigned_abs());
        } else if !delta.sys().is_empty() {
            paths::hit(Path::DetachmentsWritten);
            detachments::mark(base, &mut last, true)?;
        }
        // Where the store falls behind, RocksDB holds up this one.
        let began = Instant::now();
        base.write(last)?;
        wrote(began.elapsed());
        Ok(counts)
    }

    /// The counts of keys once `delta` is durable. Before it is written, its own keys are walked in memory alone.
    fn counts_with(&self, delta: &Memtable) -> Result<IntervalCounts, EngineError> {
        let mut counts = self.layers.read().counts.as_ref().clone();
        counts.add(delta.by_key());
        // In the middle of an entry there is no revision to read as of.
        if !delta.is_part() {
            counts.tend(self.thresholds.interval_keys, &|range, visit| self.walk_with(delta, range, visit))?;
        }
        Ok(counts)
    }

    /// Gives the keys that are alive as of the revision of the oldest delta, in order, until `visit` returns false.
    fn walk_with(&self, delta: &Memtable, range: &KeyRange, visit: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), EngineError> {
        let upper = range.upper();
        let mut cursor = self.base.passing_cursor(ColumnFamilyId::Latest, &range.start, upper.as_deref())?;
        let mut old_versions = OldVersions::new(self.base.as_ref(), upper.as_deref().map(Cow::from));
        let mut changed =
            delta.newest_rows(&range.start).take_while(|row| upper.as_ref().is_none_or(|upper| row.key < upper)).peekable();
        loop {
            let durable = cursor.row();
            let (key, is_alive) = match (changed.next_if(|row| durable.is_none_or(|(key, _)| row.key <= key)), durable) {
                (Some(row), _) => (&row.key[..], !row.tombstone),
                (None, Some((key, row))) => {
                    let latest = Latest::decode(row).ok_or_else(|| corrupt("latest", key))?;
                    (key, self.resolve(key, latest, delta.revision(), &mut old_versions)?.is_some_and(|found| !found.tombstone))
                }
                (None, None) => return Ok(()),
            };
            if is_alive && !visit(key) {
                return Ok(());
            }
            if durable.is_some_and(|(durable, _)| durable == key) {
                cursor.advance()?;
            }
        }
    }

    /// Deletes durable rows of the history and keeps the usage in step, in one batch.
    pub(super) fn forget(&self, mut batch: Batch, freed: &[(Bytes, u64)]) -> Result<(), EngineError> {
        let bytes: i64 = freed.iter().map(|(_, bytes)| *bytes as i64).sum();
        let usage = self.base_usage.load(Ordering::Relaxed) - bytes;
        batch.put(ColumnFamilyId::Sys, sys::single(sys::USAGE), Bytes::copy_from_slice(&usage.to_be_bytes()));
        self.base.write(batch)?;
        self.base_usage.store(usage, Ordering::Relaxed);
        self.base.record_garbage(freed);
        failpoint::visit(Failpoint::Sweep);
        self.stats.compacted_rows.fetch_add(freed.len() as u64, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::engine::hooked::{At, Hooked};
    use crate::mvcc::{FlushPolicy, Store};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// The time of a batch ends before the rows are made durable, which nobody waits for.
    #[test]
    fn batches_are_timed_without_the_flush() {
        let base = Arc::<Hooked>::default();
        let store = Store::open(Arc::new(base.clone()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let mut write = store.write();
        write.put(b"k", b"v", 0).unwrap();
        write.finish();
        store.freeze();
        let (told, before) = (Arc::<AtomicUsize>::default(), Arc::<AtomicUsize>::default());
        let (so_far, seen) = (told.clone(), before.clone());
        base.before(At::Flush, 1, move || seen.store(so_far.load(Ordering::SeqCst), Ordering::SeqCst));
        let mut tell = |_| _ = told.fetch_add(1, Ordering::SeqCst);
        store.checkpoint_timed(true, &mut tell).unwrap();
        let counts = (before.load(Ordering::SeqCst), told.load(Ordering::SeqCst));
        assert!(base.is_done() && counts.0 > 0 && counts.0 == counts.1, "{counts:?}");
    }

    /// Where the store falls behind and changes wait for it, that wait is told, too.
    #[test]
    fn a_wait_for_the_store_is_timed() {
        let store =
            Store::open(Arc::new(Arc::<Hooked>::default()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let fill = |value: &[u8]| {
            let mut write = store.write();
            write.put(b"k", value, 0).unwrap();
            write.finish();
        };
        for value in [b"1", b"2"] {
            fill(value);
            store.freeze();
        }
        fill(b"3");
        let checkpoint = || {
            let mut told = 0;
            store.checkpoint_timed(true, &mut |_| told += 1).unwrap();
            told
        };
        let waited = std::thread::scope(|scope| {
            scope.spawn(|| store.freeze());
            while !store.is_awaited() {
                std::thread::yield_now();
            }
            checkpoint()
        });
        assert_eq!(waited, checkpoint() + 1);
    }
}
