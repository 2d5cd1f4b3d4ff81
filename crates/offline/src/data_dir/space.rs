//! Decides whether a conversion fits on the disk, and within etcd's quota. Checks and conversions share these rules.

use std::path::Path;

use super::exchange::disk_error;
use super::layout::database;
use super::start_error::StartError;
use crate::mvcc::Store;
use crate::snapshot::{EtcdCluster, EtcdMemberFiles};

/// Space for the write-ahead log and for the first writes.
const SPARE_BYTES: u64 = 128 << 20;
/// A running etcd preallocates its current WAL file and the next one.
const ETCD_WAL_FILE_BYTES: u64 = 64_000_000;
/// etcd's updates need free pages before a compaction releases any, so its file must leave a part of the quota.
const MAX_QUOTA_PERCENT: u64 = 90;

fn free_bytes(dir: &Path) -> Result<u64, StartError> {
    let stats = rustix::fs::statvfs(dir).map_err(|e| disk_error(dir, &e.into()))?;
    Ok(stats.f_bavail.saturating_mul(stats.f_frsize))
}

fn require_free(dir: &Path, bytes: u64) -> Result<(), StartError> {
    let (free, needed) = (free_bytes(dir)?, bytes + SPARE_BYTES);
    if free >= needed {
        return Ok(());
    }
    let (dir, free, needed) = (dir.display(), free >> 20, needed.div_ceil(1 << 20));
    let text = format!("{dir} has {free} MiB free, and the conversion needs {needed} MiB; nothing was changed");
    Err(StartError::Conversion { text, code: 5 })
}

/// Fails unless the file system of `dir` has room to convert etcd's database of `bytes`.
pub(super) fn check_for_quorate(dir: &Path, bytes: u64) -> Result<(), StartError> {
    require_free(dir, bytes + bytes / 2)
}

/// Returns the largest database that will pass [`check_for_quorate`], once the stopped etcd in `dir` has run.
///
/// # Errors
/// Fails if `dir` does not exist.
pub fn max_convertible_bytes(dir: &Path) -> Result<u64, StartError> {
    let wal = dir.join("member/wal");
    let files = wal.read_dir().into_iter().flatten().flatten();
    let has_next = files.into_iter().any(|file| file.path().extension().is_some_and(|extension| extension == "tmp"));
    let preallocated = (u64::from(!wal.exists()) + u64::from(!has_next)) * ETCD_WAL_FILE_BYTES;
    let file_bytes = database(dir).metadata().map_or(0, |file| file.len());
    Ok(max_bytes(free_bytes(dir)?.saturating_sub(preallocated + SPARE_BYTES), file_bytes))
}

/// A database that outgrows its file of `file_bytes` also takes from the `free` bytes.
fn max_bytes(free: u64, file_bytes: u64) -> u64 {
    (free / 3 * 2).min((free + file_bytes) / 5 * 2)
}

/// Returns the smallest quota under which etcd has room to work with a database of `bytes`.
pub fn min_etcd_quota(bytes: u64) -> u64 {
    (bytes * 100).div_ceil(MAX_QUOTA_PERCENT)
}

/// Measures `store` as a member of etcd's `cluster`. Fails unless it fits in `dir`, and within `quota`.
///
/// # Errors
/// The text names the limit and the remedy.
pub fn check_for_etcd<'a>(
    dir: &Path,
    store: &'a Store,
    cluster: &'a EtcdCluster,
    quota: Option<u64>,
) -> Result<EtcdMemberFiles<'a>, StartError> {
    let files = EtcdMemberFiles::measure(store, cluster)?;
    let (bytes, needed) = (files.database_bytes(), min_etcd_quota(files.database_bytes()));
    if let Some(quota) = quota.filter(|quota| *quota < needed) {
        let text = format!(
            "etcd's database would take {}% of the quota, and soon raise NOSPACE. Compact the store, or raise \
             --quota-backend-bytes to at least {needed}",
            bytes * 100 / quota.max(1)
        );
        return Err(StartError::Conversion { text, code: 5 });
    }
    require_free(dir, needed).map(|()| files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_larger_than_the_free_space_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        assert!(check_for_quorate(dir.path(), 1 << 60).unwrap_err().to_string().contains("nothing was changed"));
    }

    #[test]
    fn growth_of_the_database_counts_against_the_free_space() {
        assert_eq!([0, 300, 600, 900].map(|file_bytes| max_bytes(900, file_bytes)), [360, 480, 600, 600]);
    }
}
