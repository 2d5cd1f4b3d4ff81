//! Positions in a cluster's log, and which of them descend from which. `crates/core/src/state/ANCESTRY.md` defines epochs.

use std::collections::HashMap;

use quorate_client::proto::descent;
use quorate_client::proto::state::Epoch;
use serde::{Deserialize, Serialize};

/// A log entry, identified by the random ID of its epoch. An ID of 0 is unknown, as in objects of 0.3.0 or earlier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Position {
    pub index: u64,
    pub term: u64,
    pub epoch: u64,
}

impl Position {
    /// Returns the position at which `epoch` ends.
    pub fn of(epoch: &Epoch) -> Self {
        Self { index: epoch.last_index, term: epoch.term, epoch: epoch.id }
    }

    /// Returns the ends of `epochs`, oldest first.
    pub fn list(epochs: &[Epoch]) -> Vec<Self> {
        epochs.iter().map(Self::of).collect()
    }

    /// Returns the position, or the default if it is unknown.
    pub fn or_default(self) -> Self {
        if self.is_known() { self } else { Self::default() }
    }

    /// Returns true if the epoch that ends here contains `earlier`. An unknown ID proves nothing, because an older
    /// release may have reused the term after a rollback.
    pub fn covers(self, earlier: Self) -> bool {
        let epoch = |at: Self| Epoch { term: at.term, id: at.epoch, last_index: at.index };
        earlier.is_known() && descent::covers(epoch(self), epoch(earlier)) == Some(true)
    }

    pub fn is_known(self) -> bool {
        self.epoch != 0
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}-{:016x}-{}", self.term, self.epoch, self.index)
    }
}

impl From<Position> for String {
    fn from(position: Position) -> Self {
        position.to_string()
    }
}

impl TryFrom<String> for Position {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let parse = || {
            let (term, rest) = text.split_once('-')?;
            let (epoch, index) = rest.split_once('-')?;
            Some(Self { index: index.parse().ok()?, term: term.parse().ok()?, epoch: u64::from_str_radix(epoch, 16).ok()? })
        };
        parse().ok_or_else(|| format!("{text:?} is not a log position"))
    }
}

/// The object that the incremental agent writes before its first file of an epoch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EpochRecord {
    /// The ends of the epochs, oldest first. The last one is the record's own, and may grow.
    pub ancestry: Vec<Position>,
    /// When the agent first saw the epoch, by its own clock.
    pub seen_ms: i64,
    /// The last files of the chains that the agent then found in the store, and that the epoch does not continue.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub abandons: Vec<Position>,
}

/// The tree of all recorded epochs.
#[derive(Debug, Default)]
pub struct Ancestries {
    /// The end of the nearest known epoch before each epoch.
    parents: HashMap<u64, Position>,
    seen_ms: HashMap<u64, i64>,
    /// Each abandoned file's position, with that of the epoch which abandoned it.
    abandoned: Vec<(Position, Position)>,
}

impl Ancestries {
    /// Adds one state's `ancestry`. An agent saw that state at `seen_ms`, unless that is 0.
    pub fn add(&mut self, ancestry: &[Position], seen_ms: i64) {
        let known = || ancestry.iter().filter(|position| position.is_known());
        for (parent, child) in known().zip(known().skip(1)) {
            let nearest = self.parents.entry(child.epoch).or_insert(*parent);
            *nearest = (*nearest).max(*parent);
        }
        if let Some(own) = ancestry.last().filter(|own| own.is_known() && seen_ms > 0) {
            let first = self.seen_ms.entry(own.epoch).or_insert(seen_ms);
            *first = seen_ms.min(*first);
        }
    }

    /// Adds the record of an epoch.
    pub fn add_record(&mut self, record: &EpochRecord) {
        self.add(&record.ancestry, record.seen_ms);
        if let Some(own) = record.ancestry.last() {
            self.abandoned.extend(record.abandons.iter().map(|file| (*file, Position { index: 0, ..*own })));
        }
    }

    /// Returns when an agent first saw the epoch of `position`.
    pub fn seen_ms(&self, position: Position) -> Option<i64> {
        self.seen_ms.get(&position.epoch).copied()
    }

    /// Returns true if the file at `position` was already in the store when an epoch before `later` began without it.
    pub fn has_abandoned(&self, later: Position, position: Position) -> bool {
        self.abandoned.iter().any(|(file, epoch)| *file == position && self.contains(later, *epoch))
    }

    /// Returns `position` and the ends of the known epochs before it, newest first.
    fn descent(&self, position: Position) -> impl Iterator<Item = Position> {
        // Terms must fall, so that damaged records cannot form a cycle.
        let parent = |child: &Position| self.parents.get(&child.epoch).copied().filter(|parent| parent.term < child.term);
        std::iter::successors(Some(position), parent)
    }

    /// Returns the oldest known epoch that leads to `position`. All branches of one cluster share it.
    pub fn root(&self, position: Position) -> u64 {
        self.descent(position).last().unwrap_or(position).epoch
    }

    /// Returns true if the log up to `later` is proved to contain `earlier`.
    fn contains(&self, later: Position, earlier: Position) -> bool {
        self.descent(later).find(|end| end.term <= earlier.term).is_some_and(|end| end.covers(earlier))
    }

    /// Returns true if one of the positions descends from the other.
    pub fn are_related(&self, one: Position, other: Position) -> bool {
        self.contains(one, other) || self.contains(other, one)
    }
}
