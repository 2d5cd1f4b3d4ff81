//! The expected history. The writer records a revision here before it applies it.

use super::KEYS;
use parking_lot::RwLock;
use quorate_proto::mvccpb::KeyValue;
use std::collections::BTreeMap;
use std::ops::Range;

/// One change of a key.
#[derive(Clone)]
pub struct Change {
    pub revision: i64,
    /// The position within its revision.
    pub sub: i64,
    /// The index of the key.
    pub index: usize,
    /// `None` for a deletion.
    pub kv: Option<KeyValue>,
}

struct Changes {
    by_key: Vec<Vec<Change>>,
    by_revision: BTreeMap<i64, Vec<Change>>,
}

pub struct Model(RwLock<Changes>);

impl Model {
    pub fn new() -> Self {
        Self(RwLock::new(Changes { by_key: vec![Vec::new(); KEYS], by_revision: BTreeMap::new() }))
    }

    pub fn record(&self, index: usize, revision: i64, kv: Option<KeyValue>) {
        let changes = &mut *self.0.write();
        let siblings = changes.by_revision.entry(revision).or_default();
        let change = Change { revision, sub: siblings.len() as i64, index, kv };
        siblings.push(change.clone());
        changes.by_key[index].push(change);
    }

    /// Returns the last change of a key at or before `revision`.
    pub fn last_change(&self, index: usize, revision: i64) -> Option<Change> {
        self.0.read().by_key[index].iter().rev().find(|change| change.revision <= revision).cloned()
    }

    pub fn get(&self, index: usize, revision: i64) -> Option<KeyValue> {
        self.last_change(index, revision)?.kv
    }

    pub fn list(&self, keys: Range<usize>, revision: i64) -> Vec<KeyValue> {
        keys.filter_map(|index| self.get(index, revision)).collect()
    }

    /// Returns the changes of `keys` in `revisions`, in order.
    pub fn changes(&self, keys: &Range<usize>, revisions: Range<i64>) -> Vec<Change> {
        let changes = self.0.read();
        changes
            .by_revision
            .range(revisions)
            .flat_map(|(_, all)| all)
            .filter(|change| keys.contains(&change.index))
            .cloned()
            .collect()
    }
}
