//! The delta: the newest changes in memory, over the durable rows.
//!
//! In come rows from the apply thread, in revision order; out go lookups as of a revision, and, once frozen, the rows a checkpoint
//! writes. Invariants: `log` ascends by revision; a key has at most one row in each main revision; from a key's newest row `older` leads
//! to all others, the newest first.
//!
//! A write looks for the version before its own: that is what `places` is for, since a search by order compares a dozen keys.

use super::VersionRef;
use super::import::UNKNOWN;
use super::key_hash::{Hashed, hash};
use super::sorted_keys::SortedKeys;
use crate::engine::schema::{KvBytes, kv_bytes, sys};
use crate::types::{KeyRange, LeaseId, Revision};
use bytes::Bytes;
use hashbrown::HashTable;
use std::collections::BTreeMap;

/// One change of one key.
#[derive(Clone, Debug)]
pub struct Row {
    pub key: Bytes,
    pub rev: Revision,
    pub tombstone: bool,
    pub create: i64,
    pub version: i64,
    pub lease: LeaseId,
    /// Encoded KeyValue; of a deletion, the key alone.
    pub kv: Bytes,
    /// The version this one superseded.
    pub prev: Option<(Revision, bool)>,
    /// The length of that version's KeyValue, if it is known and both versions are puts.
    pub prev_bytes: Option<KvBytes>,
}

impl Row {
    pub fn found(&self) -> VersionRef {
        VersionRef {
            rev: self.rev,
            tombstone: self.tombstone,
            numbers: Some((self.create, self.version, self.lease)),
            implied_numbers: None,
            kv: Some(self.kv.clone()),
            kv_bytes: kv_bytes(&self.kv),
        }
    }

    /// Bytes this row counts for in the quota: what the history keeps of it.
    pub fn usage(&self) -> i64 {
        super::row_usage(self.tombstone, self.kv.len())
    }
}

impl Row {
    /// What it changes in the number of live keys. A deletion may be all that is known of a key.
    pub fn live(&self) -> i64 {
        let was_live = self.prev.is_some_and(|(rev, tombstone)| !tombstone && rev != UNKNOWN);
        i64::from(!self.tombstone) - i64::from(was_live)
    }
}

/// Rough bytes of memory a row costs beside its KeyValue and the copy of its key.
const ROW_COST: usize = 184;

/// The approximate memory of a `sys` row, beside its key and value.
const SYS_ROW_COST: usize = 112;

/// Returns true if this change of `sys` takes a key off its lease.
fn is_detachment(key: &[u8], value: Option<&Bytes>) -> bool {
    value.is_none() && key.first() == Some(&sys::LEASE_KEY)
}

/// Where a chain of rows ends.
const NONE: u32 = u32::MAX;

#[derive(Clone, Default)]
pub struct Memtable {
    /// The keys in order, each with its place in `newest`.
    keys: SortedKeys,
    /// The same places by the hash of the key.
    places: HashTable<u32>,
    /// For each key the index of its newest row.
    newest: Vec<u32>,
    log: Vec<Row>,
    /// For each row the index of the one before it of the same key.
    older: Vec<u32>,
    /// Rows of the `sys` family; `None` is a deletion.
    sys: BTreeMap<Bytes, Option<Bytes>>,
    /// Rows that changed the number of live keys, ascending.
    turns: Vec<u32>,
    /// The memory of what [`Memtable::take_rows`] takes, and of the rest.
    row_bytes: usize,
    sys_bytes: usize,
    usage: i64,
    live: i64,
    /// This memtable was frozen in the middle of an entry, and has only rows and detachments.
    is_part: bool,
    /// The previous memtable was frozen in the middle of an entry.
    follows_part: bool,
    /// The published revision when it was frozen.
    revision: i64,
}

impl Memtable {
    /// Makes room for so many rows of as many keys. To grow while they come, the table of places would look at every key again.
    pub fn reserve(&mut self, rows: usize) {
        self.log.reserve(rows);
        self.older.reserve(rows);
        self.newest.reserve(rows);
        self.keys.reserve(rows);
        self.places.reserve(rows, |place| hash(self.keys.key(*place)));
    }

    pub fn push(&mut self, row: Row) {
        let hashed = hash(&row.key);
        let place = self.place(hashed, &row.key);
        self.push_at(place, row, hashed);
    }

    /// As [`Memtable::push`], with the place of the row's key, if it has one, and its hash.
    pub fn push_at(&mut self, place: Option<u32>, row: Row, hashed: u64) {
        debug_assert!(self.log.last().is_none_or(|l| l.rev < row.rev));
        self.row_bytes += row.kv.len() + ROW_COST;
        self.usage += row.usage();
        let (at, live) = (self.log.len() as u32, row.live());
        if live != 0 {
            self.live += live;
            self.turns.push(at);
        }
        let older = if let Some(place) = place {
            std::mem::replace(&mut self.newest[place as usize], at)
        } else {
            self.row_bytes += row.key.len();
            let place = self.keys.insert(&row.key);
            self.places.insert_unique(hashed, place, |place| hash(self.keys.key(*place)));
            self.newest.push(at);
            NONE
        };
        self.older.push(older);
        self.log.push(row);
    }

    pub fn put_sys(&mut self, key: Bytes, value: Option<Bytes>) {
        let bytes = if is_detachment(&key, value.as_ref()) { &mut self.row_bytes } else { &mut self.sys_bytes };
        *bytes += key.len() + value.as_ref().map_or(0, Bytes::len) + SYS_ROW_COST;
        self.sys.insert(key, value);
    }

    /// Where the rows of `key` are found.
    pub fn place(&self, hashed: u64, key: &[u8]) -> Option<u32> {
        self.places.find(hashed, |place| self.keys.key(*place) == key).copied()
    }

    /// The rows of the key at `place`, the newest first.
    fn rows(&self, place: u32) -> impl Iterator<Item = &Row> {
        let known = |at: u32| (at != NONE).then_some(at as usize);
        std::iter::successors(known(self.newest[place as usize]), move |at| known(self.older[*at])).map(|at| &self.log[at])
    }

    /// The newest row of `key` at or before main revision `at`.
    pub fn get(&self, key: Hashed<'_>, at: i64) -> Option<VersionRef> {
        self.version(self.place(key.hash, key.key)?, at)
    }

    /// The newest row at `place` at or before main revision `at`.
    pub fn version(&self, place: u32, at: i64) -> Option<VersionRef> {
        self.rows(place).find(|row| row.rev.main <= at).map(Row::found)
    }

    /// Returns the keys of `[from, upper)` in order, each with its newest row at or before `at`, if it has one.
    pub fn scan(&self, from: &[u8], upper: Option<&[u8]>, at: i64) -> impl Iterator<Item = (&[u8], Option<&Row>)> + use<'_> {
        let past = upper.and_then(|upper| self.keys.places(upper.max(from)).next());
        let places = self.keys.places(from).take_while(move |place| Some(*place) != past);
        places.map(move |place| (self.keys.key(place), self.rows(place).find(|row| row.rev.main <= at)))
    }

    /// Rows from main revision `from` on, ascending.
    pub fn log_from(&self, from: i64) -> &[Row] {
        &self.log[self.log.partition_point(|r| r.rev.main < from)..]
    }

    /// The newest row of each key at or after `from`, in the order of the keys.
    pub fn newest_rows(&self, from: &[u8]) -> impl Iterator<Item = &Row> + use<'_> {
        self.keys.places(from).map(|place| &self.log[self.newest[place as usize] as usize])
    }

    /// All rows in the order in which the families of durable rows sort: by key, a key's newest first.
    pub fn by_key(&self) -> impl Iterator<Item = &Row> {
        self.keys.places(b"").flat_map(|place| self.rows(place))
    }

    pub fn sys(&self) -> &BTreeMap<Bytes, Option<Bytes>> {
        &self.sys
    }

    /// How many keys it has rows of.
    pub fn keys(&self) -> usize {
        self.newest.len()
    }

    /// Where its rows begin.
    pub fn first(&self) -> Option<Revision> {
        self.log.first().map(|r| r.rev)
    }

    pub fn last(&self) -> Option<Revision> {
        self.log.last().map(|row| row.rev)
    }

    /// Takes its rows and detachments. What must become durable together with the applied position stays: the other
    /// `sys` rows, and what all rows count for.
    pub fn take_rows(&mut self) -> Self {
        let Self { usage, live, sys_bytes, .. } = *self;
        let (detachments, sys) =
            std::mem::take(&mut self.sys).into_iter().partition(|(key, value)| is_detachment(key, value.as_ref()));
        let rest = Self { sys, sys_bytes, usage, live, follows_part: true, ..Self::default() };
        Self { sys: detachments, sys_bytes: 0, usage: 0, live: 0, is_part: true, ..std::mem::replace(self, rest) }
    }

    pub fn follows_part(&self) -> bool {
        self.follows_part
    }

    pub fn set_revision(&mut self, revision: i64) {
        self.revision = revision;
    }

    /// The published revision when it was frozen.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    pub fn is_empty(&self) -> bool {
        self.log.is_empty() && self.sys.is_empty()
    }

    /// Rough bytes of memory held.
    pub fn bytes(&self) -> usize {
        self.row_bytes + self.sys_bytes
    }

    /// Returns the memory of the rows and the detachments.
    pub fn row_bytes(&self) -> usize {
        self.row_bytes
    }

    /// Change of the number of live keys by these rows.
    pub fn live(&self) -> i64 {
        self.live
    }

    /// The same of the rows at or before `at` whose keys are in `range`.
    pub fn live_in(&self, range: &KeyRange, at: i64) -> i64 {
        self.count_changes().take_while(|row| row.rev.main <= at).filter(|row| range.contains(&row.key)).map(Row::live).sum()
    }

    /// Returns the rows that create or delete a key, oldest first.
    pub fn count_changes(&self) -> impl ExactSizeIterator<Item = &Row> {
        self.turns.iter().map(|turn| &self.log[*turn as usize])
    }

    /// Returns true if it was frozen in the middle of an entry.
    pub fn is_part(&self) -> bool {
        self.is_part
    }

    /// Change of the quota's usage by these rows, in bytes.
    pub fn usage(&self) -> i64 {
        self.usage
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn row(key: u8, main: i64) -> Row {
        let key = Bytes::from(vec![key; 3]);
        let (rev, kv) = (Revision { main, sub: 0 }, key.clone());
        Row { key, rev, tombstone: false, create: 1, version: 1, lease: 0, kv, prev: None, prev_bytes: None }
    }

    proptest! {
        /// Lookups by hash, by order and by chain all find what a plain list of the writes says.
        #[test]
        fn every_way_to_a_row_agrees(keys in prop::collection::vec(0u8..40, 0..200), at in 0i64..200, lower in 0u8..20, upper in 0u8..50) {
            let mut table = Memtable::default();
            for (main, key) in (1..).zip(&keys) {
                table.push(row(*key, main));
            }
            let written: Vec<(u8, i64)> = keys.iter().copied().zip(1..).collect();
            let newest = |key: u8, at: i64| written.iter().rev().find(|(other, main)| *other == key && *main <= at).map(|(_, main)| *main);
            for key in 0..40 {
                prop_assert_eq!(table.get(Hashed::of(&[key; 3]), at).map(|found| found.rev.main), newest(key, at));
            }
            let scanned = table.scan(&[lower], Some(&[upper]), at).filter_map(|(key, row)| Some((key[0], row?.rev.main)));
            let scanned: Vec<_> = scanned.collect();
            let expected: Vec<_> = (lower..upper).filter_map(|key| Some((key, newest(key, at)?))).collect();
            prop_assert_eq!(scanned, expected);
            let mut sorted = written.clone();
            sorted.sort_unstable_by_key(|(key, main)| (*key, -main));
            prop_assert_eq!(table.by_key().map(|row| (row.key[0], row.rev.main)).collect::<Vec<_>>(), sorted.clone());
            sorted.dedup_by_key(|(key, _)| *key);
            prop_assert_eq!(table.newest_rows(b"").map(|row| (row.key[0], row.rev.main)).collect::<Vec<_>>(), sorted);
        }
    }
}
