//! RocksDB's block caches, which grow with the store.
//!
//! A cache fills up whatever its size, because it keeps the blocks of deleted files. Its capacity therefore follows
//! the store, so that a small store stays small under a large memory limit.

use rocksdb::Cache;

use crate::engine::ColumnFamilyId;

/// The capacity for a small store.
const SMALL_BYTES: usize = 64 << 20;
/// This fraction of a store of Kubernetes objects holds its keys and the index of its values.
const STORE_SHARE: u64 = 32;

/// Values get a cache of their own, because a list reads each of them once and would displace the keys.
pub(super) struct BlockCaches {
    values: Cache,
    keys: Cache,
    max_bytes: usize,
}

/// Returns the capacities of the values' and the keys' cache.
fn capacities(max_bytes: usize, store_bytes: u64) -> [usize; 2] {
    let bytes = usize::try_from(store_bytes / STORE_SHARE).unwrap_or(usize::MAX).max(SMALL_BYTES).min(max_bytes);
    [bytes / 4, bytes / 4 * 3]
}

impl BlockCaches {
    /// Creates caches that take at most `max_bytes` together.
    pub fn new(max_bytes: usize) -> Self {
        let [values, keys] = capacities(max_bytes, 0).map(Cache::new_lru_cache);
        Self { values, keys, max_bytes }
    }

    pub fn of(&self, family: ColumnFamilyId) -> &Cache {
        if family == ColumnFamilyId::Log { &self.values } else { &self.keys }
    }

    /// Resizes the caches for a store of `store_bytes`.
    pub fn fit(&self, store_bytes: u64) {
        for (cache, bytes) in [&self.values, &self.keys].into_iter().zip(capacities(self.max_bytes, store_bytes)) {
            cache.clone().set_capacity(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_grows_with_the_store_up_to_its_share() {
        let mib = |max_mib: usize, store_gib: u64| capacities(max_mib << 20, store_gib << 30).iter().sum::<usize>() >> 20;
        assert_eq!([0, 2, 20, 100].map(|gib| mib(1024, gib)), [64, 64, 640, 1024]);
        assert_eq!([0, 20].map(|gib| mib(4, gib)), [4, 4]);
    }
}
