//! Many sorted rows become a file of RocksDB's at once, past its memtable, through which each row would be copied twice and sorted again.
//!
//! In come rows of one family in its order, out goes a file that the database takes up. It is built in memory that has a path: what
//! [`SstFileWriter`] writes to a disk it drops from the page cache, and the next reader of those rows would wait for that disk. A copy
//! of it stays there.

use super::rocksdb_errors::{fail, fail_io};
use super::{Batch, EngineError, SortedRows};
use crate::env::scheduling;
use rocksdb::{ColumnFamily, DB, IngestExternalFileOptions, Options, SstFileWriter};
use rustix::fs::{MemfdFlags, memfd_create};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

pub(super) struct SortedFile(OwnedFd);

/// Where a file lies in the database's folder before the database links it under a name of its own. To copy it there in the kernel costs less
/// than RocksDB's copy, which reads 4 KiB at a time.
///
/// Invariant: nothing is written to a file that is found there. After a crash it may be another name of a table in use.
#[derive(Clone)]
pub(super) struct Staging(PathBuf);

impl Staging {
    /// In a database that this process has just opened; `None` where files cannot have two names.
    pub fn open(dir: &Path) -> Option<Self> {
        let path = dir.join("ingest.tmp");
        let _ = fs::remove_file(&path);
        fs::hard_link(dir.join("CURRENT"), &path).and_then(|()| fs::remove_file(&path)).ok().map(|()| Self(path))
    }
}

impl SortedFile {
    /// `None` where the system gives no such memory, or no path to it.
    pub fn new() -> Option<Self> {
        // Kernels before 6.3 do not know the flag, without which others may refuse.
        let memory = memfd_create("rows", MemfdFlags::CLOEXEC | MemfdFlags::NOEXEC_SEAL);
        let file = Self(memory.or_else(|_| memfd_create("rows", MemfdFlags::CLOEXEC)).ok()?);
        Path::new(&file.path()).exists().then_some(file)
    }

    pub fn path(&self) -> String {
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
            scheduling::give_way_between_rows();
            file.put(key, value)?;
        }
        file.finish()
    }

    /// The rows are there, and durable, when this returns. The database syncs the file and its name.
    pub fn add_to(self, db: &DB, family: &ColumnFamily, staging: Option<&Staging>) -> Result<(), EngineError> {
        let mut options = IngestExternalFileOptions::default();
        let Some(Staging(path)) = staging else {
            return db.ingest_external_file_cf_opts(family, &options, vec![self.path()]).map_err(fail);
        };
        options.set_move_files(true);
        let copied = File::open(self.path()).and_then(|rows| copy(&rows, &mut File::create_new(path)?));
        let added = copied
            .map_err(fail_io(path))
            .and_then(|()| db.ingest_external_file_cf_opts(family, &options, vec![path]).map_err(fail));
        if added.is_err() {
            let _ = fs::remove_file(path);
        }
        added
    }
}

/// The bytes that one background writer has in the disk's queue at a time.
pub(super) const WRITEBACK_BYTES: u64 = 1 << 20;

/// Copies at the pace of the disk. Syncing the whole file at once would delay the WAL's syncs.
fn copy(from: &File, to: &mut File) -> io::Result<()> {
    while io::copy(&mut from.take(WRITEBACK_BYTES), to)? == WRITEBACK_BYTES {
        write_back(to)?;
        scheduling::give_way();
    }
    Ok(())
}

/// Waits for the previous writeback of `file`, and starts the next one. A later sync does not report its error again.
#[expect(unsafe_code, reason = "rustix does not wrap sync_file_range")]
fn write_back(file: &File) -> io::Result<()> {
    // SAFETY: the call takes no pointer, and `file` keeps the descriptor open.
    if unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE) }
        == 0
    {
        return Ok(());
    }
    match io::Error::last_os_error() {
        // Some sandboxes do not provide the call.
        error if matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::PermissionDenied) => Ok(()),
        error => Err(error),
    }
}
