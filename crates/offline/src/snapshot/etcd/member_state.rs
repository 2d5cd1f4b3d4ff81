//! A member's pinned rows as a state to save, read in order from end to end.
//!
//! What a compaction hides and its sweep has not removed yet is left out. Deletions tell by their keys; superseded versions are named by
//! `hist`, which is read for a window of revisions at a time, so that memory stays bounded however much waits for the sweep.

use super::SnapshotError;
use super::save::{SavedState, Visitor, corrupt};
use crate::engine::schema::{hist, log, sys};
use crate::engine::{ColumnFamilyId, Engine, EngineError};
use crate::types::Revision;
use std::cell::RefCell;

pub(super) struct MemberState<'a> {
    rows: &'a dyn Engine,
    revision: i64,
    compacted: i64,
    /// Nothing when the sweep is through.
    superseded: Option<RefCell<Superseded<'a>>>,
}

impl<'a> MemberState<'a> {
    /// The rows as of a revision; there may be newer ones, which a member that starts again writes anew.
    /// The superseded versions take at most `window_bytes`. Each further window costs a pass over `hist`.
    pub fn new(rows: &'a dyn Engine, revision: i64, window_bytes: usize) -> Result<Self, EngineError> {
        // Up to two windows are held while the versions are looked for.
        Self::with_window(rows, revision, (window_bytes / size_of::<Revision>() / 2).max(1))
    }

    fn with_window(rows: &'a dyn Engine, revision: i64, most: usize) -> Result<Self, EngineError> {
        let mark = |tag| -> Result<i64, EngineError> {
            let row = rows.get(ColumnFamilyId::Sys, &sys::single(tag))?;
            let number = row.map(|row| row.as_ref().try_into().map(i64::from_be_bytes)).transpose();
            Ok(number.map_err(|_| EngineError::Corrupt(format!("the row {tag:#x}")))?.unwrap_or(0))
        };
        let (compacted, swept) = (mark(sys::COMPACT)?, mark(sys::SWEPT)?);
        let superseded = Superseded { rows, compacted, most, from: Revision::default(), to: None, found: Vec::new() };
        Ok(Self { rows, revision, compacted, superseded: (swept < compacted).then(|| RefCell::new(superseded)) })
    }

    fn is_hidden(&self, at: Revision, tombstone: bool) -> Result<bool, EngineError> {
        match &self.superseded {
            _ if at.main > self.compacted => Ok(false),
            // A watch may begin at the mark itself.
            _ if tombstone => Ok(at.main < self.compacted),
            Some(superseded) => superseded.borrow_mut().has(at),
            None => Ok(false),
        }
    }
}

impl SavedState for MemberState<'_> {
    fn revision(&self) -> i64 {
        self.revision
    }

    fn compacted(&self) -> i64 {
        self.compacted
    }

    fn history(&self, visit: &mut Visitor) -> Result<(), SnapshotError> {
        let mut cursor = self.rows.passing_cursor(ColumnFamilyId::Log, &[], None)?;
        while let Some((key, kv)) = cursor.row() {
            let (at, tombstone) = log::parse_key(key).ok_or_else(|| corrupt("a key of the history", format!("{key:02x?}")))?;
            if at.main > self.revision {
                break;
            }
            if !self.is_hidden(at, tombstone)? {
                visit(key, kv)?;
            }
            cursor.advance()?;
        }
        Ok(())
    }

    fn side(&self, tag: u8, visit: &mut Visitor) -> Result<(), SnapshotError> {
        let mut cursor = self.rows.passing_cursor(ColumnFamilyId::Sys, &[tag], None)?;
        while let Some((key, row)) = cursor.row().filter(|(key, _)| key[0] == tag) {
            visit(key, row)?;
            cursor.advance()?;
        }
        Ok(())
    }
}

/// Versions that were superseded at or before the compaction mark.
struct Superseded<'a> {
    rows: &'a dyn Engine,
    compacted: i64,
    most: usize,
    /// What is known: those of revisions from `from` on, up to and with `to`, or all of them.
    from: Revision,
    to: Option<Revision>,
    found: Vec<Revision>,
}

impl Superseded<'_> {
    fn has(&mut self, at: Revision) -> Result<bool, EngineError> {
        let known = self.to.is_some_and(|to| (self.from..=to).contains(&at));
        if !known {
            self.look(at)?;
        }
        Ok(self.found.binary_search(&at).is_ok())
    }

    /// Finds the first ones from a revision on.
    fn look(&mut self, from: Revision) -> Result<(), EngineError> {
        self.found.clear();
        let mut to = Revision::new(i64::MAX, i64::MAX);
        let mut cursor = self.rows.passing_cursor(ColumnFamilyId::Hist, &[], None)?;
        while let Some((key, value)) = cursor.row() {
            let (_, old) = hist::parse(key, value).ok_or_else(|| EngineError::Corrupt("a hist row".into()))?;
            if old.next.main <= self.compacted && (from..=to).contains(&old.rev) {
                self.found.push(old.rev);
            }
            if self.found.len() == 2 * self.most {
                to = *self.found.select_nth_unstable(self.most - 1).1;
                self.found.truncate(self.most);
            }
            cursor.advance()?;
        }
        self.found.sort_unstable();
        (self.from, self.to) = (from, Some(to));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Engine, MemEngine};
    use crate::mvcc::{FlushPolicy, Store};
    use crate::types::{KeyRange, RangeEnd};
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use std::sync::Arc;

    fn kept(store: &Store) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut rows = Vec::new();
        let walked = store.each_kept(|at, tombstone, kv| {
            rows.push((log::key(at, tombstone).to_vec(), kv.to_vec()));
            Ok(())
        });
        walked.map(|()| rows).unwrap()
    }

    /// Wherever the sweep of a compaction is, and however few versions are looked at a time, what is saved is what the compaction keeps.
    #[test]
    fn a_sweep_under_way_does_not_show() {
        for seed in 0..40 {
            let random = &mut StdRng::seed_from_u64(seed);
            let base = Arc::<MemEngine>::default();
            let open = |base: Arc<MemEngine>| Store::open(base, FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
            let (store, unswept) = (open(base.clone()), open(Arc::default()));
            for round in 0..3 {
                for _ in 0..60 {
                    let (key, value) = (format!("k{}", random.random_range(0..9)), random.random::<u8>());
                    let deletes = random.random_bool(0.3);
                    for store in [&store, &unswept] {
                        let mut write = store.write();
                        match deletes {
                            true => drop(write.delete_range(&KeyRange { start: key.clone().into(), end: RangeEnd::Single })),
                            false => write.put(key.as_bytes(), &[value], 0).map(drop).unwrap(),
                        }
                        write.finish();
                    }
                }
                let mark = random.random_range(store.compact_revision().max(0) + 1..=store.revision());
                [&store, &unswept].iter().for_each(|store| store.compact(mark).unwrap());
                let whole = kept(&unswept);
                store.freeze();
                store.checkpoint(true).unwrap();
                let mut sweep = store.next_sweep().unwrap();
                loop {
                    let rows = base.view();
                    for most in [1, 5, 1000] {
                        let state = MemberState::with_window(rows.as_ref(), store.revision(), most).unwrap();
                        let mut found = Vec::new();
                        let mut visit = |key: &[u8], kv: &[u8]| {
                            found.push((key.to_vec(), kv.to_vec()));
                            Ok(())
                        };
                        // As often as is wished.
                        state.history(&mut visit).unwrap();
                        state.history(&mut visit).unwrap();
                        let twice = [whole.clone(), whole.clone()].concat();
                        assert!(found == twice, "seed {seed}, round {round}, {most} at a time");
                    }
                    assert!(kept(&store) == whole, "seed {seed}, round {round}");
                    if store.swept_revision() >= mark {
                        break;
                    }
                    if store.sweep(&mut sweep, random.random_range(1..30)).unwrap() {
                        // Makes the mark of the sweep durable.
                        store.freeze();
                        store.checkpoint(true).unwrap();
                    }
                }
            }
        }
    }
}
