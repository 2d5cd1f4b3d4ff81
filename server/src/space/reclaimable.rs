//! Measures how many bytes a compaction at each revision would free.
//!
//! A compaction frees the versions that the changes up to its revision replaced, and the tombstones
//! before its revision. The measurement reads each change once, oldest first.

use std::collections::VecDeque;

use quorate_insight::usage::ROW;

use crate::mvcc::{ReadError, Store};
use crate::types::Revision;

const PAGE_BYTES: usize = 128 << 10;
/// The measurement pauses at this share of the quota, which is more than one compaction needs to free.
const MAX_PERCENT: u64 = 40;
/// The resolution of the measurement, in spans per quota.
const SPANS: u64 = 2000;

pub(super) struct Reclaimable {
    quota: u64,
    /// Consecutive spans of revisions: the last revision of each, and the bytes that compacting it frees.
    spans: VecDeque<(i64, u64)>,
    /// The next change to measure.
    next: Revision,
    /// The last measured revision and the size of its tombstones, which only a later revision frees.
    tombstones: (i64, u64),
    is_complete: bool,
}

impl Reclaimable {
    pub fn new(quota: u64) -> Self {
        Self { quota, spans: VecDeque::new(), next: Revision::new(1, 0), tombstones: (0, 0), is_complete: true }
    }

    /// Returns false if the last measurement stopped early.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns true if further measuring cannot change the result for `revision`.
    pub fn covers(&self, revision: i64) -> bool {
        self.is_complete || self.next.main > revision
    }

    /// Returns the candidate revisions in ascending order, each with the bytes that it frees.
    pub fn candidates(&self) -> impl Iterator<Item = (i64, u64)> {
        self.spans.iter().scan(0, |sum, (revision, bytes)| {
            *sum += bytes;
            Some((*revision, *sum))
        })
    }

    pub fn total(&self) -> u64 {
        self.spans.iter().map(|(_, bytes)| bytes).sum()
    }

    /// Records that a compaction at `revision` or later frees `bytes` more. Revisions must not descend.
    pub fn add(&mut self, revision: i64, bytes: u64) {
        match self.spans.back_mut() {
            _ if bytes == 0 => {}
            Some(span) if span.0 == revision || span.1 < self.quota / SPANS => *span = (revision, span.1 + bytes),
            _ => self.spans.push_back((revision, bytes)),
        }
    }

    /// Discards what the compaction at `compacted` frees.
    pub fn discard_through(&mut self, compacted: i64) {
        self.spans.retain(|(revision, _)| *revision > compacted);
        self.next = self.next.max(Revision::new(compacted, 0));
        if self.tombstones.0 < compacted {
            self.tombstones = (compacted, 0);
        }
    }

    /// Measures new changes page by page, while `has_time` returns true.
    pub fn measure(&mut self, store: &Store, has_time: impl Fn() -> bool) -> Result<(), ReadError> {
        loop {
            self.discard_through(store.compact_revision());
            self.is_complete = self.total() > self.quota / 100 * MAX_PERCENT;
            if !self.is_complete {
                match self.measure_page(store) {
                    // The next page starts after the new compaction.
                    Err(ReadError::Compacted) => {}
                    result => self.is_complete = result?,
                }
            }
            if self.is_complete || !has_time() {
                return Ok(());
            }
        }
    }

    /// Returns true if the page reached the current revision.
    fn measure_page(&mut self, store: &Store) -> Result<bool, ReadError> {
        let page = store.events(self.next, store.revision(), PAGE_BYTES)?;
        for event in page.events {
            let Revision { main, sub } = event.revision;
            let replaced = if event.has_prev { store.previous_bytes(&event.key, main, None)? } else { None };
            if self.tombstones.0 < main {
                let (_, bytes) = std::mem::replace(&mut self.tombstones, (main, 0));
                self.add(main, bytes);
            }
            if event.delete {
                self.tombstones.1 += ROW + event.key.len() as u64;
            }
            self.add(main, replaced.map_or(0, |bytes| ROW + bytes as u64));
            self.next = Revision::new(main, sub + 1);
        }
        Ok(page.next.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::FlushPolicy;
    use crate::types::KeyRange;
    use std::sync::Arc;

    #[test]
    fn measurement_counts_replaced_versions_and_older_tombstones_but_no_live_data() {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Store::open(Arc::new(quorate_core::engine::MemEngine::new()), policy).unwrap();
        let put = |key: usize, bytes: usize| {
            let mut write = store.write();
            write.put(format!("{key:0100}").as_bytes(), &vec![0; bytes], 0).unwrap();
            write.finish();
        };
        let measured = |reclaimable: &mut Reclaimable| {
            assert!((0..100).any(|_| reclaimable.measure(&store, || false).is_ok() && reclaimable.is_complete()));
            reclaimable.total()
        };
        let mut reclaimable = Reclaimable::new(100 << 20);
        (0..2000).for_each(|key| put(key, 1000));
        let created = store.quota_usage();
        assert_eq!(measured(&mut reclaimable), 0);

        store.freeze();
        store.checkpoint(true).unwrap();
        (0..2000).for_each(|key| put(key, 10));
        let updated = store.quota_usage();
        assert_eq!(measured(&mut reclaimable), created);

        let mut write = store.write();
        write.delete_range(&KeyRange::all()).unwrap();
        write.finish();
        let tombstones = store.quota_usage() - updated;
        assert_eq!(measured(&mut reclaimable), updated);

        store.compact(store.revision()).unwrap();
        assert_eq!(measured(&mut reclaimable), 0);
        put(0, 0);
        for mut reclaimable in [reclaimable, Reclaimable::new(100 << 20)] {
            assert!((tombstones * 95 / 100..=tombstones).contains(&measured(&mut reclaimable)));
        }
    }
}
