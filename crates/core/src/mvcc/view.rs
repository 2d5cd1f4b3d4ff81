//! Views for long reads, which must finish whatever is compacted meanwhile.
//!
//! A view is a copy of the memtables and a RocksDB snapshot. It delays no sweep. Its rows stay on
//! the disk until it is dropped, or until it expires because the disk is nearly full or a snapshot
//! replaces the database. A read of an expired view returns [`ReadError::Compacted`].

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};

use super::memtable::Memtable;
use super::{Caches, Memtables, Page, ReadError, Store, StoreVersion};
use crate::types::KeyRange;

impl StoreVersion {
    /// Returns a view of the revisions up to `max_revision`. Its mark is that of this store.
    pub(super) fn view(&self, max_revision: i64) -> Self {
        // The lock keeps rows from being added to the memtables and from leaving them.
        let layers = self.layers.read();
        let (swept, base) = (self.swept_revision(), self.base.view());
        // Each value is read after the ones that it must not be older than. A sweep stores its hash
        // and raises `sweeping` before it deletes a row.
        let sweeping = self.sweeping.load(Ordering::SeqCst);
        let (hashes, compacted) = (self.hashes.lock().clone(), self.compact_revision());
        let revision = self.revision().min(max_revision);
        let is_needed = |memtable: &Memtable| memtable.first().is_none_or(|first| first.main <= revision);
        let memtables = Memtables {
            active: if is_needed(&layers.active) { layers.active.clone() } else { Memtable::default() },
            frozen: layers.frozen.iter().filter(|memtable| is_needed(memtable)).cloned().collect(),
            counts: layers.counts.clone(),
            recent: layers.recent.clone(),
            dropped: 0,
            last_frozen: layers.last_frozen,
        };
        let [usage, live] = [&self.base_usage, &self.base_live].map(|total| total.load(Ordering::Relaxed));
        drop(layers);
        Self {
            layers: RwLock::new(memtables),
            published: revision.into(),
            compacted: compacted.into(),
            swept: Mutex::new(swept),
            sweeping: sweeping.into(),
            base_usage: usage.into(),
            base_live: live.into(),
            hashes: Mutex::new(hashes),
            ..Self::empty(base, self.policy, self.thresholds, self.stats.clone(), self.selections.clone())
        }
    }

    /// Gives a view to each [`RevisionReader`] whose rows a sweep to `target` would delete.
    pub(super) fn give_views_to_readers(&self, target: i64) {
        let mut view = None;
        let endangered = self.sweeping.load(Ordering::SeqCst)..target;
        for reader in self.readers.lock().iter().filter_map(Weak::upgrade).filter(|reader| endangered.contains(&reader.revision)) {
            // All rows up to `target` are durable, so the view copies no memtable with values.
            reader.view.lock().get_or_insert_with(|| view.get_or_insert_with(|| Arc::new(self.view(target))).clone());
        }
    }

    /// Takes over the readers of the rows that a snapshot replaces. They lose their views, so that a
    /// stalled reader does not keep the old database on the disk.
    pub(super) fn inherit_readers(&mut self, replaced: &Self) {
        self.readers = replaced.readers.clone();
        let readers: Vec<_> = self.readers.lock().iter().filter_map(Weak::upgrade).collect();
        readers.iter().for_each(|reader| *reader.view.lock() = None);
    }
}

/// The open readers of a store.
pub(super) type Readers = Arc<Mutex<Vec<Weak<RevisionReader>>>>;

/// Reads one revision in several calls, even if it is compacted in between. Only the installation
/// of a snapshot that lacks the revision ends the read.
///
/// The reader gets a view only when a sweep is about to delete its rows, so it costs nothing otherwise.
pub struct RevisionReader {
    revision: i64,
    view: Mutex<Option<Arc<StoreVersion>>>,
}

impl RevisionReader {
    /// Returns a reader of `revision`, or of the newest revision if `revision` is 0 or negative.
    pub(super) fn open(rows: &StoreVersion, revision: i64) -> Result<Arc<Self>, ReadError> {
        // A sweep whose target passes the check below must wait for this lock, and then finds the reader.
        let mut readers = rows.readers.lock();
        let (compacted, newest) = (rows.compact_revision(), rows.revision());
        let revision = match revision {
            ..=0 => newest,
            _ if revision > newest => return Err(ReadError::FutureRevision),
            _ if revision < compacted => return Err(ReadError::Compacted),
            _ => revision,
        };
        let reader = Arc::new(Self { revision, view: Mutex::default() });
        readers.retain(|reader| reader.strong_count() > 0);
        readers.push(Arc::downgrade(&reader));
        Ok(reader)
    }

    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Works like [`Store::page`]. `store` is the store that returned this reader.
    pub fn page(
        &self,
        store: &Store,
        range: &KeyRange,
        max_keys: usize,
        max_bytes: usize,
        keys_only: bool,
    ) -> Result<Page, ReadError> {
        self.read(store, |rows| rows.page_at(range, self.revision, max_keys, max_bytes, keys_only, Caches::Use))
    }

    /// Returns the number of live keys in `range`.
    pub fn count(&self, store: &Store, range: &KeyRange) -> Result<i64, ReadError> {
        self.read(store, |rows| rows.count_at(range, self.revision))
    }

    fn read<T>(&self, store: &Store, read: impl Fn(&StoreVersion) -> Result<T, ReadError>) -> Result<T, ReadError> {
        let checked = |rows: &StoreVersion| {
            rows.check_not_swept(self.revision)?;
            let result = read(rows);
            rows.check_not_swept(self.revision).and(result)
        };
        match checked(&store.rows()) {
            Err(ReadError::Compacted) => {
                let view = self.view.lock().clone();
                checked(view.as_deref().ok_or(ReadError::Compacted)?)
            }
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::engine::hooked::{At, Hooked};
    use crate::mvcc::{FlushPolicy, ReadError, Store};
    use crate::types::KeyRange;

    fn put_all(store: &Store, value: &str) {
        for key in ["a", "b", "c"] {
            let mut write = store.write();
            write.put(key.as_bytes(), value.as_bytes(), 0).unwrap();
            write.finish();
        }
    }

    fn save(store: &Store) {
        store.freeze();
        store.checkpoint(true).unwrap();
    }

    /// Replaces all values, and sweeps the old ones.
    fn overwrite_and_sweep(store: &Store) {
        put_all(store, "new");
        store.compact(store.revision()).unwrap();
        save(store);
        let mut sweep = store.next_sweep().unwrap();
        while !store.sweep(&mut sweep, 1).unwrap() {}
    }

    fn open() -> (Arc<Hooked>, Arc<Store>) {
        let base = Arc::<Hooked>::default();
        let store = Store::open(Arc::new(base.clone()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        put_all(&store, "old");
        (base, Arc::new(store))
    }

    #[test]
    fn reader_finishes_although_a_sweep_starts_during_a_page() {
        let (base, store) = open();
        save(&store);
        let (reader, all) = (store.reader_at(0).unwrap(), KeyRange::all());
        let expected = store.page(&all, 4, 10, 1000, false).unwrap().kvs;
        let sweeping = store.clone();
        base.before(At::Values, 1, move || overwrite_and_sweep(&sweeping));
        for _ in 0..2 {
            assert_eq!(reader.page(&store, &all, 10, 1000, false).unwrap().kvs, expected);
            assert_eq!((reader.count(&store, &all), base.is_done()), (Ok(3), true));
            overwrite_and_sweep(&store);
        }
        assert_eq!(store.reader_at(4).err(), Some(ReadError::Compacted));
        assert_eq!(store.reader_at(1000).err(), Some(ReadError::FutureRevision));
    }

    #[test]
    fn reader_keeps_no_rows_that_a_snapshot_has_replaced() {
        let (base, store) = open();
        let reader = store.reader_at(0).unwrap();
        overwrite_and_sweep(&store);
        save(&store);
        let (view, snapshot) = (Arc::downgrade(reader.view.lock().as_ref().unwrap()), store.base().view());
        store.replace(snapshot).unwrap();
        assert_eq!((Arc::strong_count(&base), view.strong_count()), (1, 0));
        assert_eq!(reader.count(&store, &KeyRange::all()), Err(ReadError::Compacted));
    }

    #[test]
    fn view_keeps_durable_rows_and_memtables() {
        let (_, store) = open();
        save(&store);
        put_all(&store, "frozen");
        store.freeze();
        put_all(&store, "active");
        let state = |store: &Store| (store.hash_kv(0).unwrap(), store.quota_usage(), store.live_keys());
        let (view, expected) = (store.view(), state(&store));
        store.checkpoint(true).unwrap();
        overwrite_and_sweep(&store);
        assert_eq!(state(&view), expected);
    }
}
