//! Hashes of keys. They are seeded anew in each process: nobody outside can choose keys that all have one hash.

use std::sync::LazyLock;
use xxhash_rust::xxh3::xxh3_64_with_seed;

static SEED: LazyLock<u64> = LazyLock::new(rand::random);

pub(super) fn hash(key: &[u8]) -> u64 {
    xxh3_64_with_seed(key, *SEED)
}

/// A key that is looked up in several tables, with its hash.
#[derive(Clone, Copy)]
pub(super) struct Hashed<'a> {
    pub key: &'a [u8],
    pub hash: u64,
}

impl<'a> Hashed<'a> {
    pub fn of(key: &'a [u8]) -> Self {
        Self { key, hash: hash(key) }
    }
}
