//! Hashes what clients can read from a store. It omits what differs between members of one cluster, such as unswept rows.

use prost::Message;
use quorate_proto::state::LeaseRow;
use xxhash_rust::xxh3::Xxh3;

use super::{ReadError, Store};
use crate::engine::EngineError;
use crate::engine::schema::{log, sys};
use crate::types::Revision;

/// An unfinished hash. No result is 0.
#[derive(Default)]
pub struct ContentHash {
    hash: Box<Xxh3>,
    /// The revision of the last version that was added.
    revision: i64,
}

/// The versions that an import has hashed. They are the oldest rows of its store, and end with a whole revision.
pub struct ImportedHistory {
    pub hash: ContentHash,
    /// A compaction up to this revision removes none of them, and affects no later version.
    pub max_compacted: i64,
}

impl ImportedHistory {
    /// Returns a hash that depends only on `seed` and the content of `store`. It differs from [`ContentHash::of`],
    /// which needs the last revision first. Reads only the later versions, unless a compaction affects the imported ones.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn hash(self, store: &Store, seed: u64) -> Result<u64, ReadError> {
        let mut hash = if store.compact_revision() <= self.max_compacted { self.hash } else { ContentHash::default() };
        hash.add_rest(store)?;
        hash.add_revisions(store);
        hash.add(b"seed", &seed.to_be_bytes());
        Ok(hash.finish())
    }
}

impl ContentHash {
    /// Reads all of `store`.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn of(store: &Store, seed: u64) -> Result<u64, ReadError> {
        let mut hash = Self { hash: Box::new(Xxh3::with_seed(seed)), revision: 0 };
        hash.add_revisions(store);
        hash.add_rest(store)?;
        Ok(hash.finish())
    }

    /// Adds the next version of the history.
    pub fn add_version(&mut self, revision: Revision, is_deletion: bool, kv: &[u8]) {
        self.add(&log::key(revision, is_deletion), kv);
        self.revision = revision.main;
    }

    fn add(&mut self, key: &[u8], value: &[u8]) {
        for part in [key, value] {
            self.hash.update(&(part.len() as u64).to_be_bytes());
            self.hash.update(part);
        }
    }

    fn add_revisions(&mut self, store: &Store) {
        self.add(&store.revision().to_be_bytes(), &store.compact_revision().max(0).to_be_bytes());
    }

    /// Adds the remaining versions, and the state beside the keys.
    fn add_rest(&mut self, store: &Store) -> Result<(), ReadError> {
        store.each_kept_from(self.revision + 1, |revision, is_deletion, kv| {
            self.add_version(revision, is_deletion, kv);
            Ok(())
        })?;
        for tag in sys::SIDE {
            store.for_each_sys(sys::tag_range(tag), |key, row| {
                if tag == sys::LEASE {
                    // The other fields are times, which a snapshot in etcd's format lacks.
                    let lease = LeaseRow::decode(row).map_err(|error| EngineError::Corrupt(format!("a lease row: {error}")))?;
                    self.add(&key, &lease.ttl.to_be_bytes());
                } else {
                    self.add(&key, &row);
                }
                Ok::<_, EngineError>(())
            })?;
        }
        for key in [sys::LEASE_HOLD, sys::IMPORT].map(sys::single) {
            self.add(&key, &store.sys_get(&key)?.unwrap_or_default());
        }
        if store.has_pending_raise()? {
            self.add(b"pending raise", &[]);
        }
        Ok(())
    }

    fn finish(&self) -> u64 {
        self.hash.digest().max(1)
    }
}
