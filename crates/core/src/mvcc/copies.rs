//! The copies of small values in `latest`, which save a list one lookup for each key.
//!
//! `log` has every value, and only the lists of clients read the copies. A row may lack its copy at any time.

use bytes::{Bytes, BytesMut};

use super::scan::Scan;
use super::{Caches, ReadError, StoreVersion};
use crate::env::paths::{self, Path};
use crate::types::KeyRange;

const MAX_BUFFER_BYTES: usize = 64 << 10;
/// The quota does not count the copies, so those of the live keys may take only this fraction of it.
const QUOTA_SHARE: u64 = 16;
/// More copies would displace too many keys from the block cache.
const MAX_BYTES: u64 = 512 << 20;

/// Returns the space for copies under a quota of `quota_bytes`.
pub(super) fn max_bytes(quota_bytes: u64) -> u64 {
    MAX_BYTES.min(quota_bytes / QUOTA_SHARE)
}

impl StoreVersion {
    /// Returns the first revision whose copy differs from the history. Must be called on a view.
    pub(super) fn find_wrong_copy(&self, is_cancelled: &dyn Fn() -> bool) -> Result<Option<i64>, ReadError> {
        let mut wrong = Ok(None);
        Scan::new(self, &KeyRange::all(), self.revision()).with(Caches::Use).each_with_copy(|_, found, copy| {
            wrong = copy.map_or(Ok(None), |copy| self.load(&found).map(|kv| (kv.0 != copy).then_some(found.rev.main)));
            matches!(wrong, Ok(None)) && !is_cancelled()
        })?;
        Ok(wrong?)
    }
}

/// Packs the values of one list into shared buffers, which saves an allocation for each.
#[derive(Default)]
pub(super) struct Copies {
    buffer: BytesMut,
    /// The size of all values so far.
    bytes: usize,
}

impl Copies {
    pub fn add(&mut self, kv: &[u8]) -> Bytes {
        paths::hit(Path::ValueListedFromIndex);
        self.bytes += kv.len();
        if self.buffer.capacity() < kv.len() {
            self.buffer = BytesMut::with_capacity(self.bytes.min(MAX_BUFFER_BYTES));
        }
        self.buffer.extend_from_slice(kv);
        self.buffer.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_proto::entry::Range;

    use crate::engine::hooked::Hooked;
    use crate::engine::{Batch, ColumnFamilyId, Engine};
    use crate::mvcc::{FlushPolicy, Store};
    use crate::types::KeyRange;

    const KEYS: usize = 100;

    fn put(store: &Store, keys: std::ops::Range<usize>, value: &str) {
        let mut write = store.write();
        keys.for_each(|key| drop(write.put(format!("{key:03}").as_bytes(), value.as_bytes(), 0).unwrap()));
        write.finish();
        store.freeze();
        store.checkpoint(true).unwrap();
    }

    fn filled() -> (Arc<Hooked>, Store) {
        let base = Arc::<Hooked>::default();
        let store = Store::open(Arc::new(base.clone()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        put(&store, 0..1, "before the quota");
        store.set_quota(1 << 30);
        put(&store, 1..KEYS, "old");
        (base, store)
    }

    fn page(revision: i64) -> Range {
        Range { key: "0".into(), range_end: "1".into(), limit: 500, revision, ..Range::default() }
    }

    #[test]
    fn lists_look_up_only_the_values_without_a_copy() {
        let (base, store) = filled();
        let lookups = |revision| {
            let (all, take) = (KeyRange::all(), || base.asked.swap(0, std::sync::atomic::Ordering::SeqCst));
            take();
            let expected = store.page(&all, revision, KEYS, usize::MAX, false).unwrap().kvs;
            assert_eq!(take(), KEYS, "apply reads no copy");
            assert_eq!(store.range(&page(revision)).unwrap().kvs, expected);
            let of_range = take();
            assert_eq!(store.reader_at(revision).unwrap().page(&store, &all, KEYS, usize::MAX, false).unwrap().kvs, expected);
            [of_range, take()]
        };
        let before = store.revision();
        assert_eq!(lookups(0), [1; 2]);
        put(&store, 10..20, "new");
        store.set_quota(1 << 19);
        put(&store, 20..25, "no room");
        assert_eq!([lookups(0), lookups(before)], [[6; 2], [16; 2]]);
    }

    #[test]
    fn list_without_room_holds_no_copies() {
        let store = filled().1;
        let mut write = store.write();
        for key in [b"002", b"060"] {
            write.put(key, b"in a memtable", 0).unwrap();
        }
        write.finish();
        let mut stored = store.range_sparing(&page(0), &mut |_| false).unwrap().stored.unwrap();
        assert!(stored.selected_bytes() <= 4 * KEYS, "{}", stored.selected_bytes());
        let expected = store.range(&page(0)).unwrap().kvs;
        assert_eq!((stored.encoded_len(), stored.read_all().unwrap()), (crate::mvcc::repeated_len(&expected), expected));
    }

    #[test]
    fn hash_check_reports_a_wrong_copy_as_a_corrupt_block() {
        let (base, store) = filled();
        let check = || (store.hash_at(store.revision(), store.compact_revision()).unwrap().unwrap(), store.has_corrupt_block());
        let hash = store.hash_kv(0).unwrap().hash;
        assert_eq!(check(), (hash, false));
        let (mut row, mut batch) = (base.get(ColumnFamilyId::Latest, b"050").unwrap().unwrap().to_vec(), Batch::default());
        *row.last_mut().unwrap() ^= 1;
        batch.put(ColumnFamilyId::Latest, "050", row);
        base.write(batch).unwrap();
        assert_eq!(check(), (hash, true));
    }
}
