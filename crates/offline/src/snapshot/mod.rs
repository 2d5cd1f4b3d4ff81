//! Snapshot files.
//!
//! [`export`] writes a member's state in Quorate's format, which [`file`] defines, and [`etcd`] reads and writes etcd's.
//! [`restore`] loads either into a database, and [`replay`] applies incremental files to it. [`salvage()`] reads a damaged file,
//! and [`LastVersions`] finds selected keys in a series of backups.

mod etcd;
pub mod export;
pub mod file;
mod history_row;
mod last_versions;
pub mod replay;
pub mod restore;
mod salvage;
mod scratch;

pub use etcd::{
    EtcdAlarms, EtcdCluster, EtcdMember, EtcdMemberFiles, etcd_database_bytes, etcd_proposal, etcd_v2_keys, read_etcd_cluster,
};
pub use etcd::{Founding, etcd_auth_rows, export_for_etcd, export_without_checkpoint, founding, save as save_for_etcd};
pub use etcd::{ImportProgress, LiveImport, WalOutline};
pub use export::{Export, export, export_with};
pub use file::is_pipe;
pub use last_versions::{Generation, LastVersion, LastVersions};
pub use quorate_core::snapshot::*;
pub(crate) use replay::read_file;
pub use replay::{ChangeFiles, ReplayResult, ReplayTarget, preflight};
pub use restore::{FileStatus, RestoreOptions, Restoring, status, verify, verify_for_restore};
pub use salvage::salvage;

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Ends the error of a restore into a directory that is in use.
pub const USE_ANOTHER_DIRECTORY: &str = "restore into another directory";

static READ: AtomicU64 = AtomicU64::new(0);

/// Returns the bytes of snapshot files that this process has read, as a measure of progress.
pub fn bytes_read() -> u64 {
    READ.load(Relaxed)
}

fn count_read(bytes: usize) {
    READ.fetch_add(bytes as u64, Relaxed);
}
