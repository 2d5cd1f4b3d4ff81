//! The durable rows in RocksDB: its own write-ahead log is off (raft's log is the only one), flushes are atomic over all families,
//! so that what is on disk is always a prefix of the batches written.

mod block_cache;
mod bulk_load;
mod cursor;
mod database;
mod listing;
mod options;
mod reclaim;
mod table_properties;
mod view;

use self::block_cache::BlockCaches;
use self::cursor::RocksCursor;
use self::database::Database;
pub use self::options::RocksOptions;
use self::options::{Writer, families, file_options, least_file, limit_open_files, start_threads};
use super::rocksdb_errors::{fail, fail_io};
use super::rocksdb_manifest::{self, ManifestPreview};
use super::sorted_file::{SortedFile, Staging, WRITEBACK_BYTES};
use super::{Batch, ColumnFamilyId, Cursor, Engine, EngineError, EngineSizes, ReclaimScope, ReclaimStep, SortedRows};
use crate::env::scheduling;
use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::{ColumnFamily, ColumnFamilyDescriptor, DB, FlushOptions, Options, ReadOptions, WriteBatch, WriteOptions};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Rows in a RocksDB folder, or a view of them.
pub struct RocksEngine {
    db: Arc<Database>,
    options: RocksOptions,
    staging: Option<Staging>,
    bulk_load: Mutex<bulk_load::BulkLoad>,
    /// Set in a view.
    snapshot: Option<view::OwnedSnapshot>,
}

/// Opens a folder to read it; another process may have it open. Where the end of its list of files is torn, it is read without that.
fn read_only(dir: &Path, o: RocksOptions) -> Result<(DB, Option<ManifestPreview>), EngineError> {
    start_threads(&o);
    let mut options = Options::default();
    limit_open_files(&mut options, &o);
    options.set_paranoid_checks(true);
    let view = rocksdb_manifest::torn(dir).map_err(fail_io(dir))?.map(|torn| torn.view()).transpose().map_err(fail_io(dir))?;
    let at = view.as_ref().map_or(dir, |view| &view.path);
    let db = DB::open_cf_descriptors_read_only(&options, at, families(&o, &BlockCaches::new(o.block_cache), true), false)
        .map_err(|e| in_dir(e, dir, view.as_ref()))?;
    Ok((db, view))
}

/// An error of a folder by the names of its own files.
fn in_dir(e: rocksdb::Error, dir: &Path, view: Option<&ManifestPreview>) -> EngineError {
    let own = dir.to_string_lossy();
    match fail(e) {
        EngineError::Corrupt(text) => {
            let text = match view {
                Some(view) => text.replace(&*view.path.to_string_lossy(), &own),
                None => text,
            };
            EngineError::Corrupt(if text.contains(&*own) { text } else { format!("{own}: {text}") })
        }
        other => other,
    }
}

/// Row bytes that a start reads and checks at most. What is beyond is checked when it is read: RocksDB keeps a checksum of each block
/// and gives an error, never the bytes.
const VERIFY_MOST: u64 = 1 << 30;
/// Each row counts this much more, because stepping to it takes as long as reading that many bytes.
/// A store with many keys would otherwise start more slowly.
const VERIFY_ROW_BYTES: u64 = 512;

impl RocksEngine {
    /// Reads the folder without changing a byte of it: the catalogue of files, the size of each, and the rows themselves, those every
    /// start needs first, up to `VERIFY_MOST` bytes.
    ///
    /// True when the end of the catalogue is torn, so that [`RocksEngine::open`] would go back to the rows before it, which are those that
    /// were read. Then the log must have every entry since: look at [`RocksEngine::open_read_only`] first, which shows those rows.
    ///
    /// # Errors
    /// `Corrupt` with the file and the offset as RocksDB found them.
    pub fn verify(dir: &Path, o: RocksOptions) -> Result<bool, EngineError> {
        if !dir.join("CURRENT").exists() {
            return Err(EngineError::Corrupt(format!("{} is missing", dir.join("CURRENT").display())));
        }
        let (db, view) = read_only(dir, o)?;
        let (mut left, mut checked_bytes) = (VERIFY_MOST, 0);
        for family in [ColumnFamilyId::Sys, ColumnFamilyId::Latest, ColumnFamilyId::Hist, ColumnFamilyId::Log] {
            let mut read = ReadOptions::default();
            read.fill_cache(false);
            read.set_readahead_size(1 << 20);
            let cf = db.cf_handle(family.name()).expect("every family was opened");
            let mut rows = db.raw_iterator_cf_opt(cf, read);
            rows.seek_to_first();
            while let Some((key, value)) = rows.item() {
                let bytes = (key.len() + value.len()) as u64;
                if bytes + VERIFY_ROW_BYTES > left {
                    tracing::info!(checked_bytes, family = family.name(), "the rows beyond are checked when they are read");
                    return Ok(view.is_some());
                }
                left -= bytes + VERIFY_ROW_BYTES;
                checked_bytes += bytes;
                rows.next();
            }
            rows.status().map_err(|e| in_dir(e, dir, view.as_ref()))?;
        }
        Ok(view.is_some())
    }

    /// Opens the folder, making it when it is not there. A torn end of its list of files is cut off.
    ///
    /// # Errors
    /// `Corrupt` when it is damaged, `Locked` when another process has it open.
    pub fn open(dir: &Path, o: RocksOptions) -> Result<Self, EngineError> {
        start_threads(&o);
        // A flush or compaction waits for each step of its writeback, so a WAL sync queues behind at most one step.
        let mut db = Options::default().get_options_from_string("strict_bytes_per_sync=true").map_err(fail)?;
        db.create_if_missing(true);
        db.create_missing_column_families(true);
        db.set_atomic_flush(true);
        db.set_db_write_buffer_size(o.write_buffer);
        db.set_max_background_jobs(o.background_jobs);
        db.set_bytes_per_sync(WRITEBACK_BYTES);
        limit_open_files(&mut db, &o);
        db.set_keep_log_file_num(2);
        db.set_max_log_file_size(1 << 20);
        db.set_log_level(rocksdb::LogLevel::Warn);
        db.set_max_manifest_file_size(4 << 20);
        db.set_stats_dump_period_sec(0);
        db.set_stats_persist_period_sec(0);
        db.set_avoid_unnecessary_blocking_io(true);
        db.set_paranoid_checks(true);
        // Nothing is written to this one. After a full disk RocksDB waits for as much free space as the largest write buffer takes.
        let mut unused = Options::default();
        unused.set_write_buffer_size(64 << 10);
        let (caches, is_paused) = (BlockCaches::new(o.block_cache), !reclaim::is_small(dir));
        let families = std::iter::once(ColumnFamilyDescriptor::new("default", unused)).chain(families(&o, &caches, is_paused));
        if rocksdb_manifest::torn(dir).map_err(fail_io(dir))?.is_some() {
            let locked = || EngineError::Locked(format!("{}: another process has this database open", dir.display()));
            let _alone = rocksdb_manifest::alone(dir).map_err(fail_io(dir))?.ok_or_else(locked)?;
            // Looked at again, now that nobody writes it.
            if let Some(torn) = rocksdb_manifest::torn(dir).map_err(fail_io(dir))? {
                torn.cut().map_err(fail_io(dir))?;
            }
        }
        let db = DB::open_cf_descriptors(&db, dir, families).map_err(fail)?;
        let (db, staging) = (Database::new(db, Some(caches), dir, None), Staging::open(dir));
        let engine = Self { db, options: o, staging, bulk_load: Mutex::default(), snapshot: None };
        engine.start_compactions(is_paused);
        Ok(engine)
    }

    /// Opens the folder to read it: nothing can be written, and another process may have it open.
    ///
    /// # Errors
    /// `Corrupt` when it is damaged or no folder of rows.
    pub fn open_read_only(dir: &Path, o: RocksOptions) -> Result<Self, EngineError> {
        let (db, preview) = read_only(dir, o)?;
        let db = Database::new(db, None, dir, preview);
        Ok(Self { db, options: o, staging: None, bulk_load: Mutex::default(), snapshot: None })
    }

    fn cf(&self, family: ColumnFamilyId) -> &ColumnFamily {
        self.db.cf_handle(family.name()).expect("every family was opened")
    }

    fn use_snapshot(&self, read: &mut ReadOptions) {
        if let Some(snapshot) = &self.snapshot {
            read.set_snapshot(snapshot.borrow_dependent());
        }
    }

    fn cursor_with<'a>(
        &'a self,
        mut read: ReadOptions,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        read.set_iterate_lower_bound(lower);
        if let Some(upper) = upper {
            // RocksDB asserts lower <= upper; an interval turned round is an empty one.
            read.set_iterate_upper_bound(upper.max(lower));
        }
        self.use_snapshot(&mut read);
        let mut it = self.db.raw_iterator_cf_opt(self.cf(family), read);
        self.db.slow_reads.observe(|| it.seek(lower));
        let cursor = RocksCursor { it, db: &self.db };
        cursor.check()?;
        Ok(Box::new(cursor))
    }

    fn property(&self, family: ColumnFamilyId, name: &str) -> u64 {
        self.db.property_int_value_cf(self.cf(family), name).ok().flatten().unwrap_or(0)
    }
}

/// Rows that RocksDB looks up together. It holds all of them in memory, however large they are.
const AT_ONCE: usize = 8;

/// A list of larger rows does not fill the block cache, because few of them share a block.
const MAX_CACHED_ROW_BYTES: usize = 2 << 10;

/// The most that a long walk reads ahead in each of its files.
const READ_AHEAD: usize = 2 << 20;
/// Bytes read ahead of any other pass over values.
const MIN_READ_AHEAD: usize = 64 << 10;

impl Engine for RocksEngine {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        scheduling::give_way_between_rows();
        let mut read = ReadOptions::default();
        self.use_snapshot(&mut read);
        let found = self
            .db
            .slow_reads
            .observe(|| self.db.get_pinned_cf_opt(self.cf(family), key, &read))
            .map_err(|e| self.db.read_error(e))?;
        Ok(found.map(|v| Bytes::copy_from_slice(&v)))
    }

    fn get_many(
        &self,
        family: ColumnFamilyId,
        keys: &[Bytes],
        max_bytes: usize,
    ) -> Result<Option<Vec<Option<Bytes>>>, EngineError> {
        // Neighbours share their blocks.
        let mut order: Vec<usize> = (0..keys.len()).collect();
        order.sort_unstable_by_key(|place| &keys[*place]);
        let (mut rows, mut bytes) = (vec![None; keys.len()], 0);
        let mut read = ReadOptions::default();
        self.use_snapshot(&mut read);
        // The first read always fills the cache, which would otherwise never get the blocks of the index.
        let (first, rest) = order.split_at(order.len().min(1));
        let mut rows_read = 0;
        for places in std::iter::once(first).chain(rest.chunks(AT_ONCE)).filter(|places| !places.is_empty()) {
            scheduling::give_way();
            read.fill_cache(bytes <= rows_read * MAX_CACHED_ROW_BYTES);
            rows_read += places.len();
            let wanted = places.iter().map(|place| &keys[*place]);
            let found = self.db.slow_reads.observe(|| self.db.batched_multi_get_cf_opt(self.cf(family), wanted, true, &read));
            for (place, row) in places.iter().zip(found) {
                let Some(row) = row.map_err(|e| self.db.read_error(e))? else { continue };
                bytes += row.len();
                if bytes > max_bytes {
                    return Ok(None);
                }
                rows[*place] = Some(Bytes::copy_from_slice(&row));
            }
        }
        Ok(Some(rows))
    }

    fn cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        self.cursor_with(ReadOptions::default(), family, lower, upper)
    }

    fn passing_cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        let mut read = ReadOptions::default();
        read.fill_cache(false);
        if self.snapshot.is_some() && upper.is_none() {
            read.set_readahead_size((self.options.block_cache / 32).clamp(MIN_READ_AHEAD, READ_AHEAD));
        } else if family == ColumnFamilyId::Log {
            read.set_readahead_size(MIN_READ_AHEAD);
        }
        self.cursor_with(read, family, lower, upper)
    }

    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        let mut rows = WriteBatch::default();
        for (family, key, value) in &batch.rows {
            match value {
                Some(value) => rows.put_cf(self.cf(*family), key, value),
                None => rows.delete_cf(self.cf(*family), key),
            }
        }
        let mut opts = WriteOptions::default();
        opts.disable_wal(true);
        self.db.write_opt(rows, &opts).map_err(fail)
    }

    fn write_sorted(&self, family: ColumnFamilyId, rows: &mut SortedRows) -> Result<(), EngineError> {
        let mut batch = Batch::of(family, rows);
        while !batch.is_empty() {
            if batch.size() >= least_file()
                && let Some(file) = SortedFile::new()
            {
                let options = file_options(family, &self.options, Writer::Checkpoint);
                file.fill(&options, batch, rows).map_err(fail)?;
                // The file is durable at once, so what was written before it must be, in every family.
                self.flush()?;
                return file.add_to(&self.db, self.cf(family), self.staging.as_ref());
            }
            self.write(batch)?;
            batch = Batch::of(family, rows);
        }
        Ok(())
    }

    fn load(&self, batch: Batch) -> Result<(), EngineError> {
        self.bulk_load.lock().append(self, batch)
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.bulk_load.lock().finish(self)?;
        // After a full disk, RocksDB resumes only once no flush is scheduled, and each failed flush stays
        // scheduled for a second. An empty write returns the pending error without scheduling one.
        self.write(Batch::default())?;
        let mut opts = FlushOptions::default();
        opts.set_wait(true);
        let families: Vec<_> = ColumnFamilyId::ALL.iter().map(|f| self.cf(*f)).collect();
        self.db.flush_cfs_opt(&families, &opts).map_err(fail)?;
        // RocksDB (11.8.1, `DBImpl::AtomicFlushMemTables`) waits for each family of several with the number of another one's memtable,
        // and so may come back too early when a flush that it began itself is still under way. Of one family alone it waits for the
        // right one, and where nothing is left there is nothing to do.
        families.into_iter().try_for_each(|family| self.db.flush_cf_opt(family, &opts)).map_err(fail)
    }

    fn view(&self) -> Arc<dyn Engine> {
        Arc::new(view::View::of(self))
    }

    fn is_read_only(&self) -> bool {
        self.db.caches.is_none()
    }

    fn fit_cache(&self, store_bytes: u64) {
        self.db.caches.iter().for_each(|caches| caches.fit(store_bytes));
    }

    fn has_corrupt_block(&self) -> bool {
        self.db.has_corrupt_block.load(Ordering::Relaxed)
    }

    fn has_slow_reads(&self) -> bool {
        self.db.slow_reads.is_slow(std::time::Instant::now())
    }

    fn link_into(&self, dir: &Path) -> Result<(), EngineError> {
        rocksdb::checkpoint::Checkpoint::new(&self.db.rocks).and_then(|checkpoint| checkpoint.create_checkpoint(dir)).map_err(fail)
    }

    fn retire(&self) {
        self.db.folder.retired.store(true, Ordering::Release);
        self.db.views.expire();
    }

    fn record_garbage(&self, rows: &[(Bytes, u64)]) {
        self.record_deletions(rows);
    }

    fn reclaim_step(&self, scope: ReclaimScope) -> Result<ReclaimStep, EngineError> {
        self.take_reclaim_step(scope)
    }

    fn reclaim(&self) -> Result<(), EngineError> {
        self.reclaim_all()
    }

    fn sizes(&self) -> EngineSizes {
        self.cached_sizes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// However many are asked for and in whatever order, some twice and some missing, each row comes at the place of its key.
    #[test]
    fn many_rows_in_the_order_asked() {
        let dir = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(dir.path(), RocksOptions::default()).unwrap();
        let key = |n: u32| Bytes::copy_from_slice(&n.to_be_bytes());
        let row = |n: u32| (!n.is_multiple_of(3)).then(|| Bytes::from(n.to_string()));
        let mut batch = Batch::default();
        (0..100).filter_map(|n| Some((key(n), row(n)?))).for_each(|(key, row)| batch.put(ColumnFamilyId::Log, key, row));
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        for count in [0, 1, AT_ONCE as u32, 250] {
            let asked = (0..count).map(|n| n * 37 % 101);
            let get = |max_bytes| engine.get_many(ColumnFamilyId::Log, &asked.clone().map(key).collect::<Vec<_>>(), max_bytes);
            let bytes: usize = asked.clone().filter_map(row).map(|row| row.len()).sum();
            assert!(bytes == 0 || get(bytes / 2).unwrap().is_none());
            let found = get(usize::MAX).unwrap().unwrap();
            assert_eq!(found, asked.map(|n| row(n).filter(|_| n < 100)).collect::<Vec<_>>());
        }
    }

    /// RocksDB tells these apart by words alone: rows that another process has open, a file that is gone, a disk that is full.
    #[test]
    fn its_words_are_understood() {
        let dir = tempfile::tempdir().unwrap();
        let rows = dir.path().join("db");
        let write = |base: &RocksEngine| {
            let mut batch = Batch::default();
            batch.put(ColumnFamilyId::Sys, b"key".to_vec(), b"value".to_vec());
            base.write(batch).and_then(|()| base.flush())
        };
        let base = RocksEngine::open(&rows, RocksOptions::default()).unwrap();
        write(&base).unwrap();
        let second = RocksEngine::open(&rows, RocksOptions::default()).err();
        assert!(matches!(second, Some(EngineError::Locked(_))), "{second:?}");
        // Whatever is written next to one of these goes to a disk that is always full.
        for number in 1..100 {
            let _ = std::os::unix::fs::symlink("/dev/full", rows.join(format!("{number:06}.sst")));
        }
        let full = write(&base);
        assert!(matches!(full, Err(EngineError::NoSpace(_))), "{full:?}");
        drop(base);
        let files = std::fs::read_dir(&rows).unwrap().map(|entry| entry.unwrap().path());
        files.filter(|path| path.extension().is_some_and(|e| e == "sst")).for_each(|path| std::fs::remove_file(path).unwrap());
        let gone = RocksEngine::open(&rows, RocksOptions::default()).err();
        assert!(matches!(gone, Some(EngineError::Corrupt(_))), "{gone:?}");
    }

    /// What a flush was called for is on disk when it returns, though RocksDB flushes of its own accord between two batches and its
    /// families have seen different numbers of flushes.
    #[test]
    fn a_flush_beside_one_of_rocksdbs_own_is_whole() {
        // Where RocksDB put its families in memory plays a part, so a number of them.
        for _ in 0..12 {
            flushes_are_whole();
        }
    }

    fn flushes_are_whole() {
        let dir = tempfile::tempdir().unwrap();
        let options = RocksOptions { block_cache: 1 << 20, write_buffer: 256 << 10, background_jobs: 2, max_open_files: 512 };
        let base = RocksEngine::open(&dir.path().join("db"), options).unwrap();
        let row = |family, key: u32, value: Vec<u8>| {
            let mut batch = Batch::default();
            batch.put(family, key.to_be_bytes().to_vec(), value);
            base.write(batch).unwrap();
        };
        // Each family falls behind the ones after it.
        for (n, families) in
            [&ColumnFamilyId::ALL[3..], &ColumnFamilyId::ALL[2..], &ColumnFamilyId::ALL[1..]].into_iter().enumerate()
        {
            families.iter().for_each(|family| row(*family, n as u32, vec![0]));
            base.flush().unwrap();
        }
        for n in 0..40u32 {
            // Fills the memtable of `log`: the next write has RocksDB flush.
            row(ColumnFamilyId::Log, n, vec![n as u8; 400 << 10]);
            row(ColumnFamilyId::Sys, 0, n.to_be_bytes().to_vec());
            base.flush().unwrap();
            for family in ColumnFamilyId::ALL {
                let waiting = base.property(family, "rocksdb.num-immutable-mem-table");
                let written = base.property(family, "rocksdb.num-entries-active-mem-table");
                assert_eq!((waiting, written), (0, 0), "in memory alone after flush {n}, of {}", family.name());
            }
        }
    }

    /// Many rows at once are there as if written one after the other: over what was there before, unseen by who pinned that, durable, and
    /// refused by name where the disk is full.
    #[test]
    fn many_sorted_rows() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("db");
        let mut base = RocksEngine::open(&folder, RocksOptions::default()).unwrap();
        let key = |n: u32| Bytes::copy_from_slice(&n.to_be_bytes());
        let rows = |round: u8, step: usize| (0..9000).step_by(step).map(move |n| (key(n).to_vec().into(), vec![round; 400].into()));
        let write = |round, step| base.write_sorted(ColumnFamilyId::Latest, &mut rows(round, step));
        let round = |base: &RocksEngine, n| base.get(ColumnFamilyId::Latest, &key(n)).unwrap().map(|value| value[0]);
        write(1, 1).unwrap();
        let mut batch = Batch::default();
        batch.delete(ColumnFamilyId::Latest, key(5));
        batch.put(ColumnFamilyId::Latest, key(6), vec![2]);
        base.write(batch).unwrap();
        let before = base.view();
        write(3, 3).unwrap();
        let seen = |n| before.get(ColumnFamilyId::Latest, &key(n)).unwrap().map(|value| value[0]);
        assert_eq!([3, 4, 5, 6].map(seen), [Some(1), Some(1), None, Some(2)]);
        drop(before);
        assert_eq!([3, 4, 5, 6].map(|n| round(&base, n)), [Some(3), Some(1), None, Some(3)]);
        for number in 1..100 {
            let _ = std::os::unix::fs::symlink("/dev/full", folder.join(format!("{number:06}.sst")));
        }
        assert!(write(4, 1).is_err() && !folder.join("ingest.tmp").exists());
        // Where files cannot have two names, the database makes the copy.
        base.staging = None;
        let full = base.write_sorted(ColumnFamilyId::Latest, &mut rows(4, 1));
        assert!(matches!(full, Err(EngineError::NoSpace(_))), "{full:?}");
        drop(base);
        let files = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        files.filter(|path| path.is_symlink()).for_each(|path| std::fs::remove_file(path).unwrap());
        let base = RocksEngine::open(&folder, RocksOptions::default()).unwrap();
        assert_eq!([3, 4, 5, 6, 8999].map(|n| round(&base, n)), [Some(3), Some(1), None, Some(3), Some(1)]);
    }

    /// A crash may leave the staged file as a second name of a table in use, which the next checkpoint must not write to.
    #[test]
    fn a_staged_file_that_was_left() {
        let dir = tempfile::tempdir().unwrap();
        let staged = dir.path().join("ingest.tmp");
        for round in 0..2u8 {
            let base = RocksEngine::open(dir.path(), RocksOptions::default()).unwrap();
            assert!(base.staging.is_some() && !staged.exists());
            let mut rows = (0..9000u16).map(|n| ([&[round][..], &n.to_be_bytes()].concat().into(), vec![round; 400].into()));
            base.write_sorted(ColumnFamilyId::Log, &mut rows).unwrap();
            let mut files = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
            std::fs::hard_link(files.find(|path| path.extension().is_some_and(|e| e == "sst")).unwrap(), &staged).unwrap();
        }
        assert!(!RocksEngine::verify(dir.path(), RocksOptions::default()).unwrap());
        let base = RocksEngine::open(dir.path(), RocksOptions::default()).unwrap();
        assert_eq!([0, 1].map(|round| base.get(ColumnFamilyId::Log, &[round, 0, 7]).unwrap().unwrap()[0]), [0, 1]);
    }

    /// What a crash leaves is a prefix of what was written: a file does not overtake the few rows of another family before it.
    #[test]
    fn a_file_is_durable_after_the_rows_before_it() {
        let dir = tempfile::tempdir().unwrap();
        let base = RocksEngine::open(dir.path(), RocksOptions::default()).unwrap();
        let families = [ColumnFamilyId::Hist, ColumnFamilyId::Latest];
        for (family, count) in families.into_iter().zip([1u32, 9000]) {
            let mut rows = (0..count).map(|n| (n.to_be_bytes().to_vec().into(), vec![0; 400].into()));
            base.write_sorted(family, &mut rows).unwrap();
        }
        let on_disk = RocksEngine::open_read_only(dir.path(), RocksOptions::default()).unwrap();
        assert_eq!(families.map(|family| on_disk.get(family, &[0; 4]).unwrap().is_some()), [true, true]);
    }

    /// The space of deleted rows comes back, and what is kept stays.
    #[test]
    fn reclaim_shrinks() {
        let dir = tempfile::tempdir().unwrap();
        let base = RocksEngine::open(&dir.path().join("db"), RocksOptions::default()).unwrap();
        // Bytes that no compression shrinks, and a row in between that stays.
        let value = |n: u32| -> Vec<u8> { (0u32..1024).map(|i| ((n * 31 + i).wrapping_mul(2_654_435_761) >> 24) as u8).collect() };
        let key = |n: u32| n.to_be_bytes().to_vec();
        let mut batch = Batch::default();
        (0..4000).for_each(|n| batch.put(ColumnFamilyId::Log, key(n), value(n)));
        base.write(batch).unwrap();
        base.flush().unwrap();
        let mut batch = Batch::default();
        (0..4000).filter(|n| n % 1000 != 7).for_each(|n| batch.delete(ColumnFamilyId::Log, key(n)));
        base.write(batch).unwrap();
        base.flush().unwrap();
        let before = base.sizes().on_disk;
        base.reclaim().unwrap();
        let after = base.sizes().on_disk;
        assert!(after < before / 4, "{before} {after}");
        assert_eq!(base.get(ColumnFamilyId::Log, &key(1007)).unwrap().as_deref(), Some(&value(1007)[..]));
        assert_eq!(base.get(ColumnFamilyId::Log, &key(1008)).unwrap(), None);
    }
}
