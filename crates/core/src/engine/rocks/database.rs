//! An open database, and the lifetime of its directory.

use super::block_cache::BlockCaches;
use super::{listing, reclaim, view};
use crate::engine::EngineError;
use crate::engine::rocksdb_errors::fail;
use crate::engine::rocksdb_manifest::ManifestPreview;
use crate::engine::slow_reads::SlowReads;
use parking_lot::Mutex;
use rocksdb::DB;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The open database, which an engine shares with its views.
pub(super) struct Database {
    pub rocks: DB,
    /// `None` in a read-only database, whose caches keep their first size.
    pub caches: Option<BlockCaches>,
    pub views: view::Views,
    pub slow_reads: SlowReads,
    pub has_corrupt_block: AtomicBool,
    pub reclaimer: Mutex<reclaim::Reclaimer>,
    pub reports: listing::Reports,
    // After the database: a folder is removed only when it is closed.
    pub folder: Folder,
    pub _preview: Option<ManifestPreview>,
}

impl Database {
    pub fn new(rocks: DB, caches: Option<BlockCaches>, dir: &Path, _preview: Option<ManifestPreview>) -> Arc<Self> {
        let folder = Folder { path: dir.to_path_buf(), retired: AtomicBool::new(false) };
        let (views, slow_reads) = (view::Views::default(), SlowReads::new());
        Arc::new(Self {
            rocks,
            caches,
            views,
            slow_reads,
            has_corrupt_block: AtomicBool::new(false),
            reclaimer: Mutex::default(),
            reports: listing::Reports::default(),
            folder,
            _preview,
        })
    }

    /// Converts the error of a read, and records a corruption.
    pub fn read_error(&self, error: rocksdb::Error) -> EngineError {
        let error = fail(error);
        if matches!(error, EngineError::Corrupt(_)) && !self.has_corrupt_block.swap(true, Ordering::Relaxed) {
            tracing::error!(%error, "read a corrupt block of the database");
        }
        error
    }
}

impl std::ops::Deref for Database {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.rocks
    }
}

/// The folder, removed with its owner once it is retired.
pub(super) struct Folder {
    pub path: PathBuf,
    pub retired: AtomicBool,
}

impl Drop for Folder {
    fn drop(&mut self) {
        if self.retired.load(Ordering::Acquire)
            && let Err(e) = std::fs::remove_dir_all(&self.path)
        {
            tracing::warn!(path = %self.path.display(), folder = %self.path.display(), error = %e, "cannot delete an old database directory; the next start tries again");
        }
    }
}
