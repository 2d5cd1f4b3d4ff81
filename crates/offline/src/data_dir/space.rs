//! Decides whether a conversion fits on the disk, and within etcd's quota. Checks and conversions share these rules.

use std::path::Path;

use super::exchange::disk_error;
use super::start_error::StartError;
use crate::mvcc::Store;
use crate::snapshot::{EtcdCluster, EtcdMemberFiles};
use quorate_cli::exit_code;

/// Space for the write-ahead log and for the first writes.
const SPARE_BYTES: u64 = 128 << 20;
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
    Err(StartError::LacksSpace(format!("{dir} has {free} MiB free, and the conversion needs {needed} MiB; nothing was changed")))
}

/// Fails unless the file system of `dir` has room to convert etcd's database of `bytes`.
pub(super) fn check_for_quorate(dir: &Path, bytes: u64) -> Result<(), StartError> {
    require_free(dir, bytes + bytes / 2)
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
        return Err(StartError::Conversion { text, code: exit_code::DISK });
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
}
