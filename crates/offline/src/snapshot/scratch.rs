//! A small database in `TMPDIR`.

use std::sync::Arc;

use super::SnapshotError;
use crate::engine::{Engine, RocksEngine, RocksOptions};

const OPTIONS: RocksOptions = RocksOptions { block_cache: 4 << 20, write_buffer: 4 << 20, background_jobs: 2, max_open_files: 128 };

/// Closes the database and then removes its directory when it is dropped.
pub(super) struct ScratchDatabase {
    pub base: Arc<dyn Engine>,
    pub dir: tempfile::TempDir,
}

impl ScratchDatabase {
    pub fn create() -> Result<Self, SnapshotError> {
        let dir = quorate_cli::private::temp_dir().map_err(|error| SnapshotError::Io { path: std::env::temp_dir(), error })?;
        Ok(Self { base: Arc::new(RocksEngine::open(dir.path(), OPTIONS)?), dir })
    }
}
