//! The creations and deletions of the last checkpoints. They turn a count at the last checkpoint into one at an earlier revision.

use std::collections::VecDeque;
use std::sync::Arc;

use super::memtable::Memtable;
use crate::types::KeyRange;

/// Holds about 10,000 changes of Kubernetes' keys. A count reads them in less time than it walks 1,000 keys.
const MAX_BYTES: usize = 1 << 20;

struct Change {
    key: Box<[u8]>,
    revision: i64,
    /// 1 for a creation, and -1 for a deletion.
    live: i64,
}

/// Has every durable change after the revision `since`.
#[derive(Clone)]
pub(super) struct RecentChanges {
    since: i64,
    /// The changes of each checkpoint, oldest first, and their memory.
    checkpoints: VecDeque<(Arc<[Change]>, usize)>,
}

impl RecentChanges {
    /// `revision` is that of the durable rows.
    pub fn new(revision: i64) -> Self {
        Self { since: revision, checkpoints: VecDeque::new() }
    }

    /// Returns these changes and those of `memtable`, without the oldest ones that exceed the memory.
    pub fn with(&self, memtable: &Memtable) -> Self {
        let Some(last) = memtable.count_changes().last() else { return self.clone() };
        let bytes = memtable.count_changes().map(|row| row.key.len() + size_of::<Change>()).sum();
        if bytes > MAX_BYTES {
            return Self::new(last.rev.main);
        }
        let changes =
            memtable.count_changes().map(|row| Change { key: row.key[..].into(), revision: row.rev.main, live: row.live() });
        let mut recent = self.clone();
        recent.checkpoints.push_back((changes.collect(), bytes));
        let mut total: usize = recent.checkpoints.iter().map(|(_, bytes)| bytes).sum();
        while let Some((dropped, bytes)) = recent.checkpoints.pop_front_if(|_| total > MAX_BYTES) {
            total -= bytes;
            recent.since = dropped.last().map_or(recent.since, |change| change.revision);
        }
        recent
    }

    /// Returns by how many keys `range` has grown after revision `at`, or `None` if that is too long ago.
    pub fn growth_after(&self, range: &KeyRange, at: i64) -> Option<i64> {
        let newest_first = self.checkpoints.iter().flat_map(|(changes, _)| changes.iter()).rev();
        let later = newest_first.take_while(|change| change.revision > at);
        (at >= self.since).then(|| later.filter(|change| range.contains(&change.key)).map(|change| change.live).sum())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::engine::MemEngine;
    use crate::env::paths::{self, Path};
    use crate::mvcc::{FlushPolicy, Store};
    use crate::types::{KeyRange, RangeEnd};

    #[test]
    fn old_counts_stay_exact_when_changes_are_forgotten() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false }).unwrap();
        let key = |n: usize| format!("{:04}{}", n % 3000, "x".repeat(300));
        let between = |start, end| KeyRange { start: key(start).into(), end: RangeEnd::Before(key(end).into()) };
        let (range, mut counts) = (between(100, 2900), Vec::new());
        for round in 0..40 {
            let mut write = store.write();
            if round % 3 == 2 {
                write.delete_range(&between(round * 61, round * 61 + 400)).unwrap();
            } else {
                // One round exceeds the memory by itself.
                (0..if round == 0 { 3000 } else { 500 }).for_each(|n| drop(write.put(key(round * 977 + n).as_bytes(), b"", 0)));
                (0..if round == 19 { 4000 } else { 0 }).for_each(|n| drop(write.put(format!("z{}{n}", key(0)).as_bytes(), b"", 0)));
            }
            write.finish();
            let keys = store.page(&range, 0, usize::MAX, usize::MAX, true).unwrap().kvs.len();
            counts.push((store.revision(), keys as i64));
            if round % 2 == 1 {
                store.freeze();
                store.checkpoint(true).unwrap();
            }
            for (revision, count) in counts.iter().rev().step_by(3) {
                assert_eq!(store.count(&range, *revision), Ok(*count), "revision {revision} in round {round}");
            }
        }
        let uses_changes = |round: usize| {
            let before = paths::hits(Path::CountFromRecentChanges);
            store.count(&range, counts[round].0).unwrap();
            paths::hits(Path::CountFromRecentChanges) > before
        };
        assert_eq!([10, 35].map(uses_changes), [false, true]);
    }
}
