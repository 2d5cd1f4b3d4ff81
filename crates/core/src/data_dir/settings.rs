//! The location of a member's files, and the options that open them.

use crate::engine::RocksOptions;
use crate::mvcc::FlushPolicy;
use std::path::PathBuf;

#[derive(Clone)]
pub struct DiskSettings {
    /// Holds `member/`.
    pub data_dir: PathBuf,
    /// The WAL's directory, if it is outside `member/`.
    pub wal_dir: Option<PathBuf>,
    pub rocks: RocksOptions,
    pub delta: FlushPolicy,
    /// This process has just written the database, so a start does not check it first.
    pub is_fresh: bool,
}

impl DiskSettings {
    /// Returns these options for a member in `data_dir`, with its WAL inside.
    pub fn in_dir(&self, data_dir: &std::path::Path) -> Self {
        Self { data_dir: data_dir.to_path_buf(), wal_dir: None, ..self.clone() }
    }

    /// Returns the smallest useful options, for tests.
    pub fn small(data_dir: &std::path::Path) -> Self {
        Self {
            data_dir: data_dir.to_path_buf(),
            wal_dir: None,
            rocks: RocksOptions { block_cache: 1 << 20, write_buffer: 1 << 20, background_jobs: 1, max_open_files: 512 },
            delta: FlushPolicy { freeze_bytes: 1 << 20, has_keeper: true },
            is_fresh: false,
        }
    }
}

pub struct Paths {
    pub dir: PathBuf,
    pub wal: PathBuf,
}

impl Paths {
    pub fn of(settings: &DiskSettings, name: &str) -> Self {
        let dir = settings.data_dir.join(name);
        let wal = settings.wal_dir.clone().unwrap_or_else(|| dir.join("wal"));
        Self { dir, wal }
    }

    pub fn db(&self) -> PathBuf {
        self.dir.join("db")
    }
}
