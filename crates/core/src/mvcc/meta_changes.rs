//! Rows beside the key space that a copy of it needs: leases, alarms, auth; and which of them changed since a copier looked last.
//!
//! In: keys of such rows as they are written. Out, to each copier: everything at first, then the rows that were touched, with their
//! values now. A row that changed and changed back is told as well: a snapshot may have caught it in between.
//!
//! Invariants: a key is noted after its row can be read, so a value that is told is never older than the note; what a copier has not
//! fetched is bounded by [`KEYS`], beyond that it is told everything again.
//!
//! A copier may read a write after its lease was revoked. The log therefore keeps the rows of up to [`KEYS`] revoked leases for
//! each copier, until that has read the writes before the revocation.

use crate::engine::schema::sys;
use crate::types::LeaseId;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Keys that wait for a copier.
const KEYS: usize = 100_000;

#[derive(Default)]
struct Inner {
    next: u64,
    /// `None`: everything may have changed.
    by_copier: BTreeMap<u64, Option<BTreeSet<Bytes>>>,
    /// Each copier's rows of revoked leases, by their ID and the revision at their revocation.
    revoked: BTreeMap<u64, BTreeMap<(LeaseId, i64), Bytes>>,
}

/// Who copies, and what each has not seen.
#[derive(Default)]
pub(super) struct MetaChangeLog {
    copiers: AtomicUsize,
    inner: Mutex<Inner>,
}

impl MetaChangeLog {
    /// A row was written or deleted.
    pub fn note(&self, key: &Bytes) {
        if self.copiers.load(Ordering::Acquire) == 0 || !key.first().is_some_and(|tag| sys::SIDE.contains(tag)) {
            return;
        }
        for waiting in self.inner.lock().by_copier.values_mut() {
            if let Some(keys) = waiting {
                keys.insert(key.clone());
                if keys.len() > KEYS {
                    *waiting = None;
                }
            }
        }
    }

    /// Keeps the `row` of the lease `id`, which is about to be revoked at `revision`.
    pub fn note_revoked(&self, id: LeaseId, revision: i64, row: impl Fn() -> Bytes) {
        if self.copiers.load(Ordering::Acquire) == 0 {
            return;
        }
        for rows in self.inner.lock().revoked.values_mut().filter(|rows| rows.len() < KEYS) {
            rows.entry((id, revision)).or_insert_with(&row);
        }
    }

    /// Other rows took the place of all there were.
    pub fn replaced(&self) {
        self.inner.lock().by_copier.values_mut().for_each(|waiting| *waiting = None);
    }
}

/// One who copies; what it has not seen is kept while it lives.
pub struct MetaChangeCursor {
    journal: Arc<MetaChangeLog>,
    id: u64,
}

impl MetaChangeCursor {
    pub(super) fn new(journal: &Arc<MetaChangeLog>) -> Self {
        let mut inner = journal.inner.lock();
        inner.next += 1;
        let id = inner.next;
        inner.by_copier.insert(id, None);
        inner.revoked.insert(id, BTreeMap::new());
        journal.copiers.store(inner.by_copier.len(), Ordering::Release);
        Self { journal: journal.clone(), id }
    }

    /// Returns whether a row of `tag` has changed since the last fetch, or `None` if any row may have.
    pub fn has_changes(&self, tag: u8) -> Option<bool> {
        let (inner, (lower, upper)) = (self.journal.inner.lock(), sys::tag_range(tag));
        Some(inner.by_copier.get(&self.id)?.as_ref()?.range(lower..upper).next().is_some())
    }

    /// Returns the row that the lease `id` had at `revision`, if the lease was revoked since.
    pub fn revoked_lease(&self, id: LeaseId, revision: i64) -> Option<Bytes> {
        let inner = self.journal.inner.lock();
        inner.revoked.get(&self.id)?.range((id, revision)..=(id, i64::MAX)).next().map(|(_, row)| row.clone())
    }

    /// Drops the leases that were revoked before `revision`.
    pub fn forget_revoked_before(&self, revision: i64) {
        if let Some(rows) = self.journal.inner.lock().revoked.get_mut(&self.id) {
            rows.retain(|(_, revoked_at), _| *revoked_at >= revision);
        }
    }

    /// Makes the next fetch include `key`.
    pub fn repeat(&self, key: Bytes) {
        if let Some(Some(keys)) = self.journal.inner.lock().by_copier.get_mut(&self.id) {
            keys.insert(key);
        }
    }

    /// The keys touched since it was asked last; `None`: everything.
    pub(super) fn fetch(&self) -> Option<BTreeSet<Bytes>> {
        let mut inner = self.journal.inner.lock();
        inner.by_copier.get_mut(&self.id).and_then(|waiting| waiting.replace(BTreeSet::new()))
    }
}

impl Drop for MetaChangeCursor {
    fn drop(&mut self) {
        let mut inner = self.journal.inner.lock();
        inner.by_copier.remove(&self.id);
        inner.revoked.remove(&self.id);
        self.journal.copiers.store(inner.by_copier.len(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each copier is told everything once, then what was touched, then nothing; rows of other kinds are nobody's business.
    #[test]
    fn what_was_touched() {
        let journal = Arc::<MetaChangeLog>::default();
        journal.note(&sys::lease(1));
        let copier = MetaChangeCursor::new(&journal);
        assert_eq!(copier.fetch(), None);
        journal.note(&sys::lease(2));
        journal.note(&sys::lease(2));
        journal.note(&sys::lease_key(2, b"k"));
        let late = MetaChangeCursor::new(&journal);
        journal.note(&sys::alarm(1, 7));
        assert_eq!(copier.fetch().unwrap(), BTreeSet::from([sys::lease(2), sys::alarm(1, 7)]));
        assert_eq!((copier.fetch().unwrap().len(), late.fetch()), (0, None));
        drop(late);
        for n in 0..=KEYS {
            journal.note(&sys::lease(n as i64));
        }
        assert_eq!((copier.fetch(), copier.fetch().unwrap().len()), (None, 0));
        journal.replaced();
        assert_eq!(copier.fetch(), None);
    }

    #[test]
    fn revoked_leases_are_bounded_and_kept_until_their_writes_are_read() {
        let journal = Arc::<MetaChangeLog>::default();
        let copier = MetaChangeCursor::new(&journal);
        journal.note_revoked(7, 10, || "first".into());
        journal.note_revoked(7, 20, || "second".into());
        assert_eq!(
            [10, 11, 21].map(|revision| copier.revoked_lease(7, revision)),
            [Some("first".into()), Some("second".into()), None]
        );
        copier.forget_revoked_before(20);
        assert_eq!(copier.revoked_lease(7, 10), Some("second".into()));
        (0..KEYS as i64).for_each(|id| journal.note_revoked(id, 30, Bytes::new));
        assert_eq!(journal.inner.lock().revoked[&copier.id].len(), KEYS);
        drop(copier);
        assert!(journal.inner.lock().revoked.is_empty());
    }
}
