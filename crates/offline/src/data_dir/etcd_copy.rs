//! A converted copy of etcd's data. A switch begins it while etcd serves, and finishes it after etcd has stopped.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_cli::private;

use super::bootstrap::{BootstrapPlan, found};
use super::origin::hash_imported;
use super::restore::apply_requests;
use super::settings::DiskSettings;
use super::space;
use super::start_error::{StartError, io};
use crate::engine::{RocksEngine, RocksOptions};
use crate::env::files::RealFiles;
use crate::mvcc::Store;
use crate::snapshot::{ImportProgress, LiveImport, RestoreOptions, Restoring};

/// A directory that is removed on drop.
struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        // The next conversion or start removes what remains.
        let _ = fs::remove_dir_all(&self.0);
    }
}

pub(super) struct EtcdCopy {
    import: LiveImport,
    // The database must be closed before its directory is removed.
    folder: Scratch,
}

impl EtcdCopy {
    /// Creates an empty copy in `folder`.
    pub fn begin(folder: PathBuf, rocks: RocksOptions) -> Result<Self, StartError> {
        // The rows of an earlier copy would come back to life.
        if folder.exists() {
            fs::remove_dir_all(&folder).map_err(io(&folder))?;
        }
        private::create_dir(&folder).map_err(io(&folder))?;
        let folder = Scratch(folder);
        Ok(Self { import: LiveImport::new(Arc::new(RocksEngine::open(&folder.0, rocks)?)), folder })
    }

    /// Copies one slice from the etcd that is running on `data_dir`. Fails before the copy takes the space that etcd needs.
    pub fn advance(&mut self, data_dir: &Path) -> Result<ImportProgress, StartError> {
        let progress = self.import.advance(data_dir)?;
        self.check_space(data_dir, self.import.database_bytes()).map(|()| progress)
    }

    /// Fails unless there is room for the rest of etcd's database of `bytes`.
    pub fn check_space(&self, data_dir: &Path, bytes: u64) -> Result<(), StartError> {
        space::check_for_quorate(data_dir, bytes.saturating_sub(self.import.imported_bytes()))
    }

    /// Returns true if [`Self::finish`] may use this copy for the stopped etcd in `data_dir`.
    pub fn can_finish(&self, data_dir: &Path) -> bool {
        self.import.can_finish(data_dir).unwrap_or(false)
    }

    /// Adds the rest of the stopped etcd in `data_dir`, and creates the member of `plan` in `staged`. Returns its origin.
    pub fn finish(
        self,
        data_dir: &Path,
        staged: &DiskSettings,
        plan: BootstrapPlan,
        options: &RestoreOptions,
    ) -> Result<u64, StartError> {
        let Self { folder, import } = self;
        if import.imported_bytes() > 0 {
            tracing::info!(bytes = import.imported_bytes(), "finishing the copy that was converted while etcd served");
        }
        let (mut rows, history) = Restoring::resume(data_dir, import, options)?;
        apply_requests(&mut rows, staged)?;
        let (base, index) = (rows.base.clone(), plan.restored_index());
        rows.end(options)?;
        let origin = hash_imported(&Store::open(base, staged.delta)?, history, plan.origin_seed(index))?;
        let plan = BootstrapPlan { origin: Some(origin), ..plan };
        found(staged, &plan, index, &RealFiles::shared(), |db| fs::rename(&folder.0, db).map_err(io(db)))?;
        Ok(origin)
    }
}
