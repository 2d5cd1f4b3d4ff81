//! Imports the history of a running etcd, so that little remains to import after it has stopped.
//!
//! etcd appends to its history in the order of revisions, and only a compaction removes rows. The
//! import therefore reads it in short slices, each from etcd's newest commit. A compaction could
//! remove a deletion that the import has not reached, so it outdates the import.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::import::{Compaction, EtcdImport};
use super::{SnapshotError, Source, schema};
use crate::engine::Engine;

/// A slice must be read between two of etcd's commits, which can be a millisecond apart.
const SLICE_BYTES: usize = 128 << 10;
const MAX_ATTEMPTS: usize = 100;

/// The state after one slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportProgress {
    /// More rows may remain.
    Behind,
    /// The import has all rows of etcd's newest commit.
    Current,
    /// etcd is compacting, or commits too often for a slice to be read.
    Waiting,
    /// etcd has compacted since the import began. A new one must begin.
    Outdated,
}

pub struct LiveImport {
    import: EtcdImport,
    /// The revision of the finished compaction under which all rows were read.
    compacted: Option<i64>,
    /// The size of etcd's database at the last slice.
    database_bytes: u64,
    imported_bytes: u64,
    has_caught_up: bool,
}

struct Slice {
    compaction: Compaction,
    database_bytes: u64,
    rows: Vec<(Vec<u8>, Bytes)>,
    is_last: bool,
}

impl Slice {
    fn read(source: &Source, from: &[u8]) -> Result<Self, SnapshotError> {
        source.is_of_known_version()?;
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let end = source.each_from(schema::KEY, from, |key, value| {
            rows.push((key.to_vec(), Bytes::copy_from_slice(value)));
            bytes += key.len() + value.len();
            Ok(if bytes < SLICE_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok(Self { compaction: Compaction::read(source)?, database_bytes: source.bolt.size(), rows, is_last: end.is_continue() })
    }
}

impl LiveImport {
    /// Begins an import into the empty `base`.
    pub fn new(base: Arc<dyn Engine>) -> Self {
        Self { import: EtcdImport::new(base), compacted: None, database_bytes: 0, imported_bytes: 0, has_caught_up: false }
    }

    /// Imports one slice from the etcd that is running on `data_dir`.
    ///
    /// # Errors
    /// Fails if etcd's database is damaged, or the engine cannot be written. The import is then unusable.
    pub fn advance(&mut self, data_dir: &Path) -> Result<ImportProgress, SnapshotError> {
        let from = self.import.next_key();
        let mut attempts = (0..MAX_ATTEMPTS).map(|_| Source::read_running(data_dir, |source| Slice::read(source, &from)));
        let Some(slice) = attempts.find_map(Result::transpose).transpose()? else { return Ok(ImportProgress::Waiting) };
        let Compaction { scheduled, finished } = slice.compaction;
        self.database_bytes = slice.database_bytes;
        if self.compacted.is_some_and(|compacted| compacted != scheduled) {
            return Ok(ImportProgress::Outdated);
        } else if finished < scheduled {
            return Ok(ImportProgress::Waiting);
        }
        self.compacted = Some(scheduled);
        for (key, value) in slice.rows {
            self.imported_bytes += (key.len() + value.len()) as u64;
            self.import.add(&key, value, |text| SnapshotError::Damaged(format!("{}: {text}", data_dir.display())))?;
        }
        if slice.is_last && !std::mem::replace(&mut self.has_caught_up, true) {
            self.import.flush()?;
            // etcd has written more during the flush.
            return Ok(ImportProgress::Behind);
        }
        Ok(if slice.is_last { ImportProgress::Current } else { ImportProgress::Behind })
    }

    /// Returns the size of etcd's database at the last slice, or 0 before the first.
    pub fn database_bytes(&self) -> u64 {
        self.database_bytes
    }

    /// Returns the size of the keys and values that were imported.
    pub fn imported_bytes(&self) -> u64 {
        self.imported_bytes
    }

    /// Returns true if the import can be finished from the stopped etcd's `data_dir`.
    ///
    /// # Errors
    /// Fails if etcd is running, or its database is damaged.
    pub fn can_finish(&self, data_dir: &Path) -> Result<bool, SnapshotError> {
        let scheduled = Compaction::read(&Source::open(data_dir, true)?)?.scheduled;
        Ok(self.compacted == Some(scheduled))
    }

    pub(in crate::snapshot) fn into_import(self) -> EtcdImport {
        self.import
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use prost::Message;
    use quorate_proto::mvccpb::KeyValue;
    use quorate_proto::state::LeaseRow;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::engine::schema::sys;
    use crate::engine::{Batch, ColumnFamilyId, MemEngine};
    use crate::mvcc::{ContentHash, FlushPolicy, Store};
    use crate::types::{KeyRange, RangeEnd};

    fn open(base: Arc<dyn Engine>) -> Store {
        Store::open(base, FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap()
    }

    /// Makes 40 transactions that fill several slices. Lease 1 exists, and lease 2 does not.
    fn change(store: &Store, random: &mut StdRng) {
        for _ in 0..40 {
            let mut write = store.write();
            for part in 0..random.random_range(1..4) {
                let key = format!("k{part}-{}", random.random_range(0..12));
                if random.random_bool(0.3) {
                    write.delete_range(&KeyRange { start: key.into(), end: RangeEnd::Single }).unwrap();
                } else {
                    write
                        .put(key.as_bytes(), &vec![random.random(); random.random_range(0..20_000)], random.random_range(0..3))
                        .unwrap();
                }
            }
            write.finish();
        }
    }

    fn publish(store: &Store, data_dir: &Path) {
        let snap = data_dir.join("member/snap");
        std::fs::create_dir_all(&snap).unwrap();
        super::super::save(store, &snap.join("new"), false).unwrap();
        std::fs::rename(snap.join("new"), snap.join("db")).unwrap();
    }

    /// Returns the two hashes of the finished store, its number of keys, and the leases' keys.
    fn finish(live: LiveImport, data_dir: &Path) -> (u64, u64, u64, Vec<Bytes>) {
        let import = live.into_import();
        let (base, mut batch, mut attached) = (import.base.clone(), Batch::default(), Vec::new());
        let (applied, history) = import.finish(&Source::open(data_dir, true).unwrap(), false).unwrap();
        batch.put(ColumnFamilyId::Sys, sys::single(sys::APPLIED), applied.encode_to_vec());
        base.write(batch).unwrap();
        let store = open(base);
        let list = |key, _| {
            attached.push(key);
            Ok::<_, SnapshotError>(())
        };
        store.for_each_sys(sys::tag_range(sys::LEASE_KEY), list).unwrap();
        (history.hash(&store, 7).unwrap(), ContentHash::of(&store, 7).unwrap(), store.live_keys(), attached)
    }

    #[test]
    fn result_does_not_depend_on_when_the_import_began_or_stopped() {
        let (mut resumed, mut overtaken) = (0, 0);
        for seed in 0..60 {
            let (random, dir) = (&mut StdRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
            let new = || LiveImport::new(Arc::<MemEngine>::default());
            let (etcd, mut live) = (open(Arc::<MemEngine>::default()), new());
            etcd.put_sys(sys::lease(1), Some(LeaseRow { id: 1, ttl: 60, ..LeaseRow::default() }.encode_to_vec().into()));
            for is_last in [false, false, true] {
                change(&etcd, random);
                if random.random_bool(0.5) {
                    etcd.compact(random.random_range(etcd.compact_revision().max(0) + 1..=etcd.revision())).unwrap();
                }
                publish(&etcd, dir.path());
                for _ in 0..if is_last { 0 } else { random.random_range(0..12) } {
                    if live.advance(dir.path()).unwrap() == ImportProgress::Outdated {
                        live = new();
                    }
                }
            }
            if !live.can_finish(dir.path()).unwrap() {
                overtaken += 1;
                continue;
            }
            resumed += u32::from(live.imported_bytes() > 0);
            let result = finish(live, dir.path());
            assert_eq!(result, finish(new(), dir.path()), "seed {seed}");
            assert_eq!((result.1, result.2), (ContentHash::of(&etcd, 7).unwrap(), etcd.live_keys()), "seed {seed}");
            let mut leases = BTreeMap::new();
            let walked = etcd.each_kept(|_, _, kv| {
                let KeyValue { key, lease, .. } = KeyValue::decode(kv.clone()).unwrap();
                leases.insert(key, lease);
                Ok(())
            });
            walked.unwrap();
            let attached: Vec<_> = leases.iter().filter(|(_, lease)| **lease == 1).map(|(key, _)| sys::lease_key(1, key)).collect();
            assert_eq!(result.3, attached, "seed {seed}");
        }
        assert!(resumed > 10 && overtaken > 10, "{resumed} resumed, {overtaken} overtaken");
    }

    #[test]
    fn slice_that_overlaps_a_commit_is_discarded() {
        let dir = tempfile::tempdir().unwrap();
        publish(&open(Arc::<MemEngine>::default()), dir.path());
        let commit = |_: &Source| {
            let file = std::fs::File::options().write(true).open(dir.path().join("member/snap/db")).unwrap();
            std::os::unix::fs::FileExt::write_all_at(&file, &[0xff], 16).unwrap();
            Ok(())
        };
        assert_eq!(Source::read_running(dir.path(), |_| Ok(())).unwrap(), Some(()));
        assert_eq!(Source::read_running(dir.path(), commit).unwrap(), None);
    }
}
