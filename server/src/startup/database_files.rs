//! Derives the number of files that RocksDB may keep open from the quota and the process's limits.

use rustix::process::{Resource, getrlimit};

/// RocksDB gets this many descriptors however small the quota is, if they are at most half of all.
pub(super) const MIN_FILES: u64 = 512;
/// RocksDB raises a lower limit to this one.
const ROCKSDB_MIN_FILES: u64 = 20;
/// A file of values can be half empty, and can have a tombstone file.
const FILES_PER_FULL_FILE: u64 = 4;
/// The memory of RocksDB's table reader for one open file, which the block cache does not cover.
const OPEN_FILE_BYTES: u64 = 5 << 10;

/// Returns the number of descriptors that this process may open.
pub(super) fn file_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Returns the descriptors for a store of `quota_bytes`, whose checkpoints have `checkpoint_bytes`.
/// Beyond [`MIN_FILES`], connections keep 75% of `file_limit`, and open files take at most `memory_bytes`.
pub(super) fn max_open_files(file_limit: u64, memory_bytes: u64, quota_bytes: Option<u64>, checkpoint_bytes: u64) -> i32 {
    let needed = quota_bytes.unwrap_or(u64::MAX) / (checkpoint_bytes / FILES_PER_FULL_FILE).max(1);
    let affordable = (file_limit / 4).min(memory_bytes / OPEN_FILE_BYTES);
    let files = needed.min(affordable).max(MIN_FILES).min(file_limit / 2).max(ROCKSDB_MIN_FILES);
    i32::try_from(files).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptors_follow_the_quota_within_the_limit_of_the_process() {
        const GIB: u64 = 1 << 30;
        for (file_limit, quota_bytes, checkpoint_mib, expected) in [
            (65_536, Some(2 * GIB), 32, 512),
            (65_536, Some(0), 32, 512),
            (65_536, Some(20 * GIB), 32, 2560),
            (65_536, Some(2 * GIB), 2, 4096),
            (65_536, None, 32, 16_384),
            (4096, Some(20 * GIB), 32, 1024),
            (1024, Some(20 * GIB), 32, 512),
            (256, Some(2 * GIB), 32, 128),
            (0, None, 0, 20),
            (u64::MAX, None, 32, i32::MAX),
        ] {
            assert_eq!(
                max_open_files(file_limit, u64::MAX, quota_bytes, checkpoint_mib << 20),
                expected,
                "{file_limit}, {quota_bytes:?}"
            );
        }
    }

    #[test]
    fn open_files_of_a_large_store_fit_a_small_memory_limit() {
        let files = |memory_mib: u64| max_open_files(65_536, (memory_mib << 20) / 10, None, 2 << 20);
        assert_eq!([64, 256, 2048].map(files), [1310, 5242, 16_384]);
    }
}
