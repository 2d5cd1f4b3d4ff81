//! Frees the disk space of deleted rows, a few SST files at a time. [`Ledger::plan`] chooses the files.

use std::collections::HashSet;
use std::io;
use std::path::Path;

use bytes::Bytes;
use prost::Message;
use quorate_proto::state::Applied;
use rocksdb::{BottommostLevelCompaction, CompactOptions, SstFileWriter};

use super::listing::{BOTTOM_LEVEL, table, tables_at};
use super::{RocksEngine, Writer, file_options};
use crate::engine::reclaim_plan::{FileSizes, Ledger, MARGIN_BYTES, Observation, Plan, Table, overlapping};
use crate::engine::rocksdb_errors::{fail, fail_io};
use crate::engine::schema::{log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine, EngineError, ReclaimScope, ReclaimStep};

#[derive(Default)]
pub(super) struct Reclaimer {
    ledger: Ledger,
    /// The last plan found nothing to do, and no row was deleted since.
    is_idle: bool,
    /// The sizes that RocksDB is configured with.
    sizes: FileSizes,
}

/// Returns true if `dir` holds less than one compaction may rewrite, so that none has to wait for [`RocksEngine::start_compactions`].
pub(super) fn is_small(dir: &Path) -> bool {
    let bytes = std::fs::read_dir(dir).and_then(|files| files.map(|file| Ok(file?.metadata()?.len())).sum::<io::Result<u64>>());
    bytes.map_or_else(|_| !dir.exists(), |bytes| bytes <= FileSizes::of_store(0).span_bytes)
}

impl RocksEngine {
    fn free_bytes(&self) -> Result<u64, EngineError> {
        let path = &self.db.folder.path;
        let disk = rustix::fs::statvfs(path).map_err(|error| fail_io(path)(error.into()))?;
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    fn observe(&self) -> Result<Observation, EngineError> {
        let listing = self.listing()?;
        let raw_bytes = listing.raw_bytes;
        // The quota usage is the size of the live rows, counted in the same way.
        let usage = self.get(ColumnFamilyId::Sys, &sys::single(sys::USAGE))?;
        let usage = usage.and_then(|row| row.as_ref().try_into().ok()).map_or(raw_bytes, u64::from_be_bytes);
        Ok(Observation {
            tables: listing.tables.clone(),
            raw_bytes,
            garbage_bytes: raw_bytes.saturating_sub(usage),
            free_bytes: self.free_bytes()?,
            has_views: self.property(ColumnFamilyId::Log, "rocksdb.num-snapshots") > 0,
        })
    }

    /// Returns the size that `table` would have without its dead rows. Writes nothing.
    fn measure(&self, table: &Table) -> Result<u64, EngineError> {
        let options = file_options(ColumnFamilyId::Log, &self.options, Writer::Checkpoint);
        let mut output = SstFileWriter::create(&options);
        output.open("/dev/null").map_err(fail)?;
        let mut rows = self.passing_cursor(ColumnFamilyId::Log, &table.start, Some(&successor(&table.end)))?;
        while let Some((key, value)) = rows.row() {
            output.put(key, value).map_err(fail)?;
            rows.advance()?;
        }
        Ok(output.file_size())
    }

    /// Compacts the keys from `start` through `end`. RocksDB's C API does not report a failure.
    fn compact(&self, family: ColumnFamilyId, start: Option<&[u8]>, end: Option<&[u8]>, bottom: BottommostLevelCompaction) {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(bottom);
        self.db.compact_range_cf_opt(self.cf(family), start, end, &options);
    }

    /// Returns the reason why a compaction left the file `name` in place.
    fn compaction_error(&self, name: &str) -> EngineError {
        // An empty write returns RocksDB's background error, if that error stops writes.
        self.write(Batch::default()).err().unwrap_or_else(|| {
            let (path, free) = (self.db.folder.path.display(), self.free_bytes().unwrap_or(0));
            EngineError::Io(format!("RocksDB did not rewrite {path}{name}; {free} bytes are free; see {path}/LOG"))
        })
    }

    /// Rewrites the adjacent `tables`, and returns the files that now hold their keys.
    ///
    /// Some of `tables` may remain. RocksDB works in parts of `max_compaction_bytes`, and stops at a part
    /// whose files it has just written (11.8.1, `max_file_num_to_ignore` in `compaction_picker.cc`).
    fn rewrite(&self, tables: &[Table]) -> Result<Vec<Table>, EngineError> {
        let (first, last) = (&tables[0], &tables[tables.len() - 1]);
        let range = Table { end: last.end.clone(), ..first.clone() };
        self.flush()?;
        self.compact(ColumnFamilyId::Log, Some(&range.start), Some(&range.end), BottommostLevelCompaction::ForceOptimized);
        let after = overlapping(&self.listing()?.tables, &range).to_vec();
        if tables.iter().all(|old| old.is_among(&after)) { Err(self.compaction_error(&first.name)) } else { Ok(after) }
    }

    /// Sets the sizes of compactions and their files, and enables RocksDB's own compactions.
    fn configure(&self, reclaimer: &mut Reclaimer, sizes: FileSizes) {
        if std::mem::replace(&mut reclaimer.sizes, sizes) != sizes {
            let [output, span] = [sizes.output_bytes, sizes.span_bytes].map(|bytes| bytes.to_string());
            let options =
                [("target_file_size_base", &*output), ("max_compaction_bytes", &*span), ("disable_auto_compactions", "false")];
            // RocksDB applies the options even if it cannot save them.
            if let Err(error) = self.db.set_options_cf(self.cf(ColumnFamilyId::Log), &options) {
                tracing::warn!(%error, "cannot save RocksDB's options");
            }
        }
    }

    /// Prepares the compactions of a database that was just opened, and resumes them if `is_paused`.
    pub(super) fn start_compactions(&self, is_paused: bool) {
        let sizes = FileSizes::of_store(self.property(ColumnFamilyId::Log, "rocksdb.live-sst-files-size"));
        if !is_paused {
            // It was opened with these sizes. Setting an option would write and parse RocksDB's options file again.
            self.db.reclaimer.lock().sizes = sizes;
        }
        if let Err(error) = self.split_wide_tables(2 * sizes.span_bytes) {
            tracing::warn!(%error, "cannot split the tombstone files of an older release");
        }
        self.configure(&mut self.db.reclaimer.lock(), sizes);
    }

    /// Splits each tombstone file that spans several files of the bottom level with more than `max_bytes`.
    ///
    /// Releases up to 0.2.0 wrote such files, and compacting one needs space for a copy of the whole
    /// store. A compaction into the file's level cuts it at the boundaries of the files below. A
    /// tombstone between two bottom files causes that compaction, and touches neither of them.
    fn split_wide_tables(&self, max_bytes: u64) -> Result<(), EngineError> {
        let files = self.log_files()?;
        let bottom = tables_at(&files, BOTTOM_LEVEL);
        for upper in tables_at(&files, BOTTOM_LEVEL - 1) {
            let below = overlapping(&bottom, &upper);
            if below.len() > 1 && below.iter().map(|table| table.bytes).sum::<u64>() > max_bytes {
                let (gap, mut batch) = (successor(&below[0].end), Batch::default());
                batch.delete(ColumnFamilyId::Log, gap.clone());
                self.write(batch)?;
                self.flush()?;
                self.compact(ColumnFamilyId::Log, Some(&gap), Some(&gap), BottommostLevelCompaction::Skip);
            }
        }
        Ok(())
    }

    /// Returns the revision of the last complete checkpoint. Seeking a view's last row would be more
    /// exact, but reads every value that was written after the view.
    fn applied_revision(&self) -> Option<i64> {
        let row = self.get(ColumnFamilyId::Sys, &sys::single(sys::APPLIED)).ok()??;
        Some(Applied::decode(row).ok()?.revision)
    }

    /// See [`Engine::record_garbage`].
    pub(super) fn record_deletions(&self, rows: &[(Bytes, u64)]) {
        // Without the list of files, the planner finds the garbage by measuring.
        let listing = self.listing().unwrap_or_default();
        let views: Vec<_> = self.db.views.open().iter().map(|(id, view)| (*id, view.applied_revision())).collect();
        let mut reclaimer = self.db.reclaimer.lock();
        reclaimer.is_idle = false;
        for (key, bytes) in rows {
            let revision = log::parse_key(key).map_or(0, |(revision, _)| revision.main);
            let mut readers = views.iter().filter(|(_, newest)| newest.is_none_or(|newest| revision <= newest)).map(|(id, _)| *id);
            let readers = readers.next().map(|oldest| oldest..=readers.next_back().unwrap_or(oldest));
            reclaimer.ledger.record_deletion(&listing.tables, key, *bytes, readers);
        }
    }

    /// See [`Engine::reclaim_step`].
    pub(super) fn take_reclaim_step(&self, scope: ReclaimScope) -> Result<ReclaimStep, EngineError> {
        let mut reclaimer = self.db.reclaimer.lock();
        if reclaimer.is_idle {
            return Ok(ReclaimStep::Idle);
        }
        let usual = FileSizes::of_store(self.listing()?.disk_bytes);
        self.configure(&mut reclaimer, usual);
        let seen = self.observe()?;
        self.expire_views_on_a_full_disk(&seen);
        let open_views: Vec<u64> = self.db.views.open().iter().map(|(id, _)| *id).collect();
        reclaimer.ledger.update(&seen.tables, &open_views);
        if scope == ReclaimScope::Excess && !seen.has_excess_garbage() {
            return Ok(ReclaimStep::Postponed);
        }
        match reclaimer.ledger.plan(&seen) {
            Plan::Rewrite(range) => {
                self.configure(&mut reclaimer, seen.file_sizes(range.end));
                let old = &seen.tables[range];
                let new = self.rewrite(old);
                // Defragmentation and RocksDB's own compactions must not cut old files into small ones.
                self.configure(&mut reclaimer, usual);
                let new = new?;
                if !seen.has_views {
                    let written = new.iter().filter(|table| !table.is_among(old));
                    written.for_each(|table| reclaimer.ledger.record_measurement(table, table.bytes));
                }
                let [before, after] = [old, &new].map(|tables| tables.iter().map(|table| table.bytes).sum::<u64>());
                Ok(ReclaimStep::Progress { freed_bytes: before.saturating_sub(after) })
            }
            Plan::Measure(at) => {
                let table = &seen.tables[at];
                reclaimer.ledger.record_measurement(table, self.measure(table)?);
                Ok(ReclaimStep::Progress { freed_bytes: 0 })
            }
            Plan::NeedsSpace(bytes) => Err(no_space(bytes, seen.free_bytes)),
            Plan::Nothing if seen.has_views => Ok(ReclaimStep::Postponed),
            Plan::Nothing => {
                reclaimer.is_idle = true;
                Ok(ReclaimStep::Idle)
            }
        }
    }

    /// Expires all views if the disk is nearly full and they may be the cause.
    fn expire_views_on_a_full_disk(&self, seen: &Observation) {
        if !seen.has_views || seen.free_bytes >= seen.reserve_bytes() {
            return;
        }
        // An open cursor keeps the files that a compaction has replaced.
        let [all, live] =
            ["rocksdb.total-sst-files-size", "rocksdb.live-sst-files-size"].map(|name| self.property(ColumnFamilyId::Log, name));
        if seen.has_excess_garbage() || all > live {
            let views = self.db.views.expire();
            if views > 0 {
                tracing::warn!(
                    views,
                    free = seen.free_bytes,
                    "the disk is nearly full; ending the snapshots and long reads that keep compacted history"
                );
            }
        }
    }

    /// See [`Engine::reclaim`].
    pub(super) fn reclaim_all(&self) -> Result<(), EngineError> {
        self.flush()?;
        let above_bottom = || -> Result<HashSet<String>, EngineError> {
            Ok(self
                .db
                .live_files()
                .map_err(fail)?
                .into_iter()
                .filter(|file| file.level < BOTTOM_LEVEL)
                .map(|file| file.name)
                .collect())
        };
        let (before, mut skipped) = (above_bottom()?, Vec::new());
        let compact = |table: &Table| {
            let free = self.free_bytes()?;
            let needed = MARGIN_BYTES + if table.bytes + MARGIN_BYTES <= free { table.bytes } else { self.measure(table)? };
            if needed > free {
                return Err(no_space(needed, free));
            }
            self.compact(ColumnFamilyId::Log, Some(&table.start), Some(&table.end), BottommostLevelCompaction::Skip);
            Ok(())
        };
        let upper: Vec<Table> = self.log_files()?.iter().filter(|file| file.level < BOTTOM_LEVEL).map(table).collect();
        // The newest files have the most garbage, so they make room for the others.
        for table in self.listing()?.tables.iter().rev() {
            if upper.iter().any(|upper| upper.overlaps(table)) && compact(table).is_err() {
                skipped.push(table.clone());
            }
        }
        skipped.iter().try_for_each(compact)?;
        // Because of the compaction filter, files above the bottom level are rewritten rather than moved.
        ColumnFamilyId::ALL.into_iter().for_each(|family| self.compact(family, None, None, BottommostLevelCompaction::Skip));
        above_bottom()?.intersection(&before).next().map_or(Ok(()), |name| Err(self.compaction_error(name)))
    }
}

/// Returns the first key after `key`. No row has it, because all keys of `log` are revisions.
fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

fn no_space(needed: u64, free: u64) -> EngineError {
    EngineError::NoSpace(format!("rewriting a database file needs {needed} bytes, but only {free} are free"))
}

#[cfg(test)]
mod tests;
