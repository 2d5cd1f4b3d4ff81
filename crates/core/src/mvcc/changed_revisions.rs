//! Finds the revisions that changed a range of keys from `latest` and `hist`, without reading values.
//!
//! A watcher of a few keys can then skip the history of all other keys.

use super::history::durable_end;
use super::memtable::Memtable;
use super::{ReadError, StoreVersion, corrupt};
use crate::engine::ColumnFamilyId;
use crate::engine::schema::{hist, latest::Latest};
use crate::types::KeyRange;

/// The most rows of `latest` and `hist` in one search. A watcher repeats the search for each chunk.
const MAX_INDEX_ROWS: usize = 4096;
/// Reading one revision by itself costs about as much as reading this many in sequence.
const SEEK_COST: usize = 16;

/// The revisions that changed a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedRevisions {
    /// In ascending order.
    pub revisions: Vec<i64>,
    /// The last revision that the search covers.
    pub to: i64,
}

impl StoreVersion {
    /// See [`super::Store::changed_revisions`].
    pub(super) fn changed_revisions(
        &self,
        range: &KeyRange,
        from: i64,
        to: i64,
        readers: usize,
    ) -> Result<Option<ChangedRevisions>, ReadError> {
        let to = to.min(self.revision());
        // The memtables are cheap to read in sequence, so the search ends before them.
        let to = durable_end(to, self.layers.read().deltas().find_map(Memtable::first)).main - 1;
        let length = usize::try_from(to - from + 1).unwrap_or(0);
        let budget = length.saturating_mul(self.thresholds.index_rows_per_revision) / readers.max(1);
        if budget == 0 {
            return Ok(None);
        }
        let (mut revisions, mut rows) = (Vec::new(), 0);
        let upper = range.upper();
        let hist_start = |key: &[u8]| hist::seek_key(key, i64::MAX);
        // A checkpoint writes `hist` first, so the second cursor has every version that the first one lacks.
        for (family, lower, upper) in [
            (ColumnFamilyId::Latest, range.start.to_vec(), upper.as_deref().map(<[u8]>::to_vec)),
            (ColumnFamilyId::Hist, hist_start(&range.start), upper.as_deref().map(hist_start)),
        ] {
            let mut cursor = self.base.cursor(family, &lower, upper.as_deref())?;
            while let Some((key, value)) = cursor.row() {
                let revision = match family {
                    ColumnFamilyId::Latest => Latest::decode(value).map(|latest| latest.rev),
                    _ => hist::parse(key, value).map(|(_, old)| old.rev),
                };
                let revision = revision.ok_or_else(|| corrupt(family.name(), key))?.main;
                revisions.extend((from..=to).contains(&revision).then_some(revision));
                rows += 1;
                if rows > MAX_INDEX_ROWS || rows + SEEK_COST * revisions.len() > budget {
                    return Ok(None);
                }
                cursor.advance()?;
            }
        }
        self.check_not_swept(from)?;
        revisions.sort_unstable();
        revisions.dedup();
        Ok(Some(ChangedRevisions { revisions, to }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, ReadError, Store, Thresholds};
    use crate::types::{KeyRange, Revision};

    const KEYS: [&[u8]; 6] = [b"a", b"a\0", b"a\0\0", b"a\x01", b"b", b"c"];

    fn range(start: &'static [u8], end: &'static [u8]) -> KeyRange {
        KeyRange::from_request(&start.into(), &end.into())
    }

    fn open(index_rows_per_revision: usize) -> Store {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let thresholds = Thresholds { index_rows_per_revision, ..Thresholds::DEFAULT };
        Store::open_with(Arc::new(MemEngine::new()), policy, thresholds).unwrap()
    }

    fn put(store: &Store, key: &[u8]) {
        let mut write = store.write();
        write.put(key, b"value", 0).unwrap();
        write.finish();
    }

    fn checkpoint(store: &Store) {
        store.freeze();
        store.checkpoint(true).unwrap();
    }

    proptest! {
        #[test]
        fn search_agrees_with_the_events(steps in prop::collection::vec((0..8, 0..KEYS.len(), 0..KEYS.len()), 0..60)) {
            let store = open(usize::MAX);
            for (step, a, b) in steps {
                match step {
                    0..4 => put(&store, KEYS[a]),
                    4 | 5 => {
                        let mut write = store.write();
                        write.delete_range(&range(KEYS[a], if step == 4 { b"" } else { KEYS[b] })).unwrap();
                        write.finish();
                    }
                    6 => checkpoint(&store),
                    _ if store.compact(store.revision() - a as i64).is_ok() => {
                        checkpoint(&store);
                        store.sweep(&mut store.next_sweep().unwrap(), 1 + 4 * b).unwrap();
                    }
                    _ => {}
                }
                for keys in [range(KEYS[a], b""), range(KEYS[a], KEYS[b]), range(KEYS[b], b"\0")] {
                    for from in store.compact_revision().max(1)..=store.revision() {
                        let Some(found) = store.changed_revisions(&keys, from, i64::MAX, 1).unwrap() else { continue };
                        let events = store.events(Revision::new(from, 0), found.to, usize::MAX).unwrap().events;
                        let mut expected: Vec<_> = events.iter().filter(|e| keys.contains(&e.key)).map(|e| e.revision.main).collect();
                        expected.dedup();
                        prop_assert_eq!(found.revisions, expected);
                    }
                }
            }
        }
    }

    #[test]
    fn search_is_used_only_where_it_is_cheaper_than_the_history() {
        let store = open(Thresholds::DEFAULT.index_rows_per_revision);
        (0..300).for_each(|n| put(&store, if n % 100 == 50 { b"rare" } else { b"hot" }));
        let search = |key, from, readers| store.changed_revisions(&range(key, b""), from, i64::MAX, readers);
        assert_eq!(search(b"rare", 2, 1), Ok(None), "the history is in a memtable");
        checkpoint(&store);
        assert_eq!(search(b"rare", 2, 1).unwrap().unwrap().revisions, [52, 152, 252]);
        assert_eq!(search(b"hot", 2, 1), Ok(None));
        assert_eq!(search(b"rare", 2, 100), Ok(None), "many watchers share one pass");
        store.compact(160).unwrap();
        checkpoint(&store);
        store.sweep(&mut store.next_sweep().unwrap(), usize::MAX).unwrap();
        assert_eq!(search(b"rare", 2, 1), Err(ReadError::Compacted));
    }
}
