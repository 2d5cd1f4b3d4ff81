//! Caches what RocksDB reports about its files.
//!
//! RocksDB visits every file for such a report, and holds its mutex meanwhile. A report is
//! therefore repeated only after the files of its column family have changed.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rocksdb::LiveFile;

use super::{RocksEngine, table_properties};
use crate::engine::reclaim_plan::{Table, overlapping};
use crate::engine::rocksdb_errors::{fail, fail_io};
use crate::engine::{ColumnFamilyId, EngineError, EngineSizes};

pub(super) const BOTTOM_LEVEL: i32 = 6;
/// A smaller file above the bottom level is left to RocksDB's own compactions.
const MIN_UPPER_TABLE_BYTES: u64 = 1 << 20;
/// How often the files are listed if compactions keep replacing them.
const MAX_LISTINGS: usize = 8;

/// The files of `log` at one moment.
#[derive(Default)]
pub(super) struct Listing {
    super_version: u64,
    /// The files that hold values, in key order. A file above another one holds mostly tombstones.
    pub tables: Arc<[Table]>,
    /// The size of all files, and the uncompressed size of their rows.
    pub disk_bytes: u64,
    pub raw_bytes: u64,
    raw_bytes_by_name: HashMap<String, u64>,
}

#[derive(Default)]
pub(super) struct Reports {
    listing: Mutex<Arc<Listing>>,
    sizes: Mutex<[FamilySizes; ColumnFamilyId::ALL.len()]>,
}

#[derive(Clone, Copy, Default)]
struct FamilySizes {
    /// The super version, and the number of versions that keep files on the disk.
    versions: [u64; 2],
    on_disk: u64,
    live: u64,
}

pub(super) fn table(file: &LiveFile) -> Table {
    let [start, end] = [&file.start_key, &file.end_key].map(|key| key.clone().unwrap_or_default());
    Table { name: file.name.clone(), start, end, bytes: file.size as u64 }
}

/// Returns the files of `files` at `level`, in key order.
pub(super) fn tables_at(files: &[LiveFile], level: i32) -> Vec<Table> {
    let mut tables: Vec<Table> = files.iter().filter(|file| file.level == level).map(table).collect();
    tables.sort_unstable_by(|a, b| a.start.cmp(&b.start));
    tables
}

fn value_tables(files: &[LiveFile]) -> Vec<Table> {
    let mut tables = tables_at(files, BOTTOM_LEVEL);
    for upper in (0..BOTTOM_LEVEL).rev().flat_map(|level| tables_at(files, level)) {
        if upper.bytes >= MIN_UPPER_TABLE_BYTES && overlapping(&tables, &upper).is_empty() {
            tables.insert(tables.partition_point(|table| table.start < upper.start), upper);
        }
    }
    tables
}

impl RocksEngine {
    /// Returns a number that rises whenever `family` gains or loses a file. The first one is 1.
    fn super_version(&self, family: ColumnFamilyId) -> u64 {
        self.property(family, "rocksdb.current-super-version-number")
    }

    pub(super) fn log_files(&self) -> Result<Vec<LiveFile>, EngineError> {
        let mut files = self.db.live_files().map_err(fail)?;
        files.retain(|file| file.column_family_name == ColumnFamilyId::Log.name());
        Ok(files)
    }

    /// Returns the current files of `log`. Only new files are read.
    pub(super) fn listing(&self) -> Result<Arc<Listing>, EngineError> {
        let mut cached = self.db.reports.listing.lock();
        if cached.super_version != self.super_version(ColumnFamilyId::Log) {
            *cached = Arc::new(self.list(cached.raw_bytes_by_name.clone())?);
        }
        Ok(cached.clone())
    }

    fn list(&self, mut known: HashMap<String, u64>) -> Result<Listing, EngineError> {
        let directory = &self.db.folder.path;
        for _ in 0..MAX_LISTINGS {
            let (super_version, files) = (self.super_version(ColumnFamilyId::Log), self.log_files()?);
            let mut current = HashMap::with_capacity(files.len());
            for file in &files {
                if let Some((name, bytes)) = known.remove_entry(&file.name) {
                    current.insert(name, bytes);
                    continue;
                }
                let path = directory.join(file.name.trim_start_matches('/'));
                match table_properties::raw_bytes(&path) {
                    Ok(bytes) => drop(current.insert(file.name.clone(), bytes)),
                    // A compaction has replaced the file since the listing.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => return Err(fail_io(&path)(error)),
                }
            }
            if current.len() == files.len() {
                return Ok(Listing {
                    super_version,
                    tables: value_tables(&files).into(),
                    disk_bytes: files.iter().map(|file| file.size as u64).sum(),
                    raw_bytes: current.values().sum(),
                    raw_bytes_by_name: current,
                });
            }
            known = current;
        }
        Err(EngineError::Io(format!("the files of {} disappear before they can be read", directory.display())))
    }

    /// See [`crate::engine::Engine::sizes`].
    pub(super) fn cached_sizes(&self) -> EngineSizes {
        let mut cached = self.db.reports.sizes.lock();
        for (family, sizes) in ColumnFamilyId::ALL.into_iter().zip(cached.iter_mut()) {
            let versions = [self.super_version(family), self.property(family, "rocksdb.num-live-versions")];
            if versions != sizes.versions {
                let [on_disk, live] =
                    ["rocksdb.total-sst-files-size", "rocksdb.estimate-live-data-size"].map(|name| self.property(family, name));
                *sizes = FamilySizes { versions, on_disk, live };
            }
        }
        EngineSizes {
            on_disk: cached.iter().map(|sizes| sizes.on_disk).sum(),
            live: cached.iter().map(|sizes| sizes.live).sum(),
            pins: self.property(ColumnFamilyId::Sys, "rocksdb.num-snapshots"),
        }
    }
}
