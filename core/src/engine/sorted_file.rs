//! Many sorted rows become a file of RocksDB's at once, past its memtable, through which each row would be copied twice and sorted again.
//!
//! In come rows of one family in its order, out goes a file that the database takes up. It is built in memory that has a path: what
//! [`SstFileWriter`] writes to a disk it drops from the page cache, and the next reader of those rows would wait for that disk. The database
//! makes its own copy, which stays there.

use super::{Batch, SortedRows};
use rocksdb::{ColumnFamily, DB, IngestExternalFileOptions, Options, SstFileWriter};
use rustix::fs::{MemfdFlags, memfd_create};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

pub(super) struct SortedFile(OwnedFd);

impl SortedFile {
    /// `None` where the system gives no such memory, or no path to it.
    pub fn new() -> Option<Self> {
        // Kernels before 6.3 do not know the flag, without which others may refuse.
        let memory = memfd_create("rows", MemfdFlags::CLOEXEC | MemfdFlags::NOEXEC_SEAL);
        let file = Self(memory.or_else(|_| memfd_create("rows", MemfdFlags::CLOEXEC)).ok()?);
        Path::new(&file.path()).exists().then_some(file)
    }

    fn path(&self) -> String {
        format!("/proc/self/fd/{}", self.0.as_raw_fd())
    }

    /// Writes the rows of a batch, then those that follow them, by the options of their family.
    pub fn fill(&self, options: &Options, first: Batch, rest: &mut SortedRows) -> Result<(), rocksdb::Error> {
        let mut file = SstFileWriter::create(options);
        file.open(self.path())?;
        let first = first.rows.iter().filter_map(|(_, key, value)| Some((key, value.as_ref()?)));
        for (key, value) in first {
            file.put(key, value)?;
        }
        for (key, value) in rest {
            file.put(key, value)?;
        }
        file.finish()
    }

    /// The rows are there, and durable, when this returns.
    pub fn add_to(self, db: &DB, family: &ColumnFamily) -> Result<(), rocksdb::Error> {
        db.ingest_external_file_cf_opts(family, &IngestExternalFileOptions::default(), vec![self.path()])
    }
}
