//! Raft's view of the log: recent entries in memory, older ones on disk.

use crate::data_dir::raft_types::from_log;
use crate::env::mutation::{self, Mutation};
use crate::wal::{ReadError, WalReader};
#[cfg(test)]
use bytes::Bytes;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

/// The log as raft reads it. Invariants: `entries` is contiguous and ends at the last index; everything before it, from `first` on,
/// is on disk; the entry `applied` and all after it are in `entries`, so that the disk is read for followers alone.
pub(super) struct LogStore {
    hard_state: HardState,
    conf_state: ConfState,
    /// Index and term just before the first readable entry.
    before: (u64, u64),
    entries: VecDeque<Entry>,
    cached_bytes: usize,
    /// The last entry that Raft takes for applied, and the memory of those after it.
    applied: u64,
    unapplied_bytes: usize,
    /// Bytes of entries kept in memory for followers.
    cache_limit: usize,
    reader: Option<WalReader>,
    unreadable: Cell<u64>,
    failures: Cell<u64>,
    /// The reads of old entries for followers in this turn of the Raft loop.
    catch_up_reads: Cell<u32>,
    /// What a lagging follower is told a snapshot would hold; made by the checkpointer when raft asks.
    snapshot: RefCell<SnapshotState>,
}

/// The WAL reads of up to 1 MiB in one turn. They run on the thread that sends heartbeats.
const MAX_CATCH_UP_READS: u32 = 2;

#[derive(Default)]
pub(super) struct SnapshotState {
    pub wanted: bool,
    pub ready: Option<Snapshot>,
}

/// Bytes that an entry takes in memory.
pub(super) fn weight(e: &Entry) -> usize {
    e.data.len() + e.context.len() + 64
}

impl LogStore {
    pub fn new(hard_state: HardState, conf_state: ConfState, before: (u64, u64), entries: Vec<Entry>, cache_limit: usize) -> Self {
        let cached_bytes = entries.iter().map(weight).sum();
        Self {
            hard_state,
            conf_state,
            before,
            applied: entries.first().map_or(before.0, |first| first.index - 1),
            unapplied_bytes: cached_bytes,
            entries: entries.into(),
            cached_bytes,
            cache_limit,
            reader: None,
            unreadable: Cell::new(0),
            failures: Cell::new(0),
            catch_up_reads: Cell::new(0),
            snapshot: RefCell::default(),
        }
    }

    pub fn begin_turn(&mut self) {
        self.catch_up_reads.set(0);
    }

    pub fn set_reader(&mut self, reader: WalReader) {
        self.reader = Some(reader);
    }

    /// Takes entries that the log is about to write; they replace what they overlap.
    pub fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first().map(|e| e.index) else { return };
        while self.entries.back().is_some_and(|e| e.index >= first) {
            let gone = self.entries.pop_back().expect("back was there");
            self.cached_bytes -= weight(&gone);
            self.unapplied_bytes -= weight(&gone);
        }
        for e in entries {
            self.cached_bytes += weight(e);
            self.unapplied_bytes += weight(e);
            self.entries.push_back(e.clone());
        }
    }

    pub fn set_hard_state(&mut self, hs: HardState) {
        self.hard_state = hs;
    }

    pub fn set_conf_state(&mut self, cs: ConfState) {
        self.conf_state = cs;
    }

    /// Gives memory back: entries before `done`, the last that is applied and on disk, beyond the cache's limit; all of them when there is
    /// nobody to send them to. Raft keeps asking for the term of `done` itself, and ends the process when there is none.
    pub fn trim(&mut self, done: u64) {
        self.set_applied(done);
        let members = self.conf_state.voters.len() + self.conf_state.voters_outgoing.len() + self.conf_state.learners.len();
        let limit = if members > 1 { self.cache_limit } else { 0 };
        while self.cached_bytes > limit && self.entries.front().is_some_and(|e| e.index < done) {
            let gone = self.entries.pop_front().expect("front was there");
            self.cached_bytes -= weight(&gone);
        }
    }

    fn set_applied(&mut self, index: u64) {
        let unapplied = self.entries.range(self.entries.partition_point(|e| e.index <= self.applied)..);
        self.unapplied_bytes -= unapplied.take_while(|e| e.index <= index).map(weight).sum::<usize>();
        self.applied = self.applied.max(index);
    }

    /// Returns the memory of the entries that are not applied.
    pub fn unapplied_bytes(&self) -> usize {
        self.unapplied_bytes
    }

    /// Followers get none of the entries up to this one, since an old one could not be read; 0 when the log has no such entry.
    pub fn unreadable(&self) -> u64 {
        Some(self.unreadable.get()).filter(|index| *index > self.before.0).unwrap_or_default()
    }

    /// How often an old entry could not be read.
    pub fn read_failures(&self) -> u64 {
        self.failures.get()
    }

    /// The newest entry that is forgotten.
    pub fn before(&self) -> u64 {
        self.before.0
    }

    /// The first entry of as much of the log as the disk has room for; see [`WalReader::first_affordable`].
    pub fn first_affordable(&self) -> u64 {
        self.reader.as_ref().map_or(0, WalReader::first_affordable)
    }

    /// The first entry of the newest part of the log that takes so many bytes at most; see [`WalReader::first_within`].
    pub fn first_within(&self, bytes: u64) -> u64 {
        self.reader.as_ref().map_or(0, |reader| reader.first_within(bytes))
    }

    /// Forgets everything at or before `index`: it lives in a snapshot.
    pub fn compact(&mut self, index: u64, term: u64) {
        if index <= self.before.0 {
            return;
        }
        self.set_applied(index);
        while self.entries.front().is_some_and(|e| e.index <= index) {
            let gone = self.entries.pop_front().expect("front was there");
            self.cached_bytes -= weight(&gone);
        }
        self.before = (index, term);
    }

    /// Replaces everything by a snapshot.
    pub fn install(&mut self, index: u64, term: u64, conf: ConfState) {
        self.entries.clear();
        (self.cached_bytes, self.unapplied_bytes, self.applied) = (0, 0, index);
        self.before = (index, term);
        self.conf_state = conf;
        self.hard_state.commit = self.hard_state.commit.max(index);
        self.hard_state.term = self.hard_state.term.max(term);
    }

    pub fn snapshot_state(&self) -> std::cell::RefMut<'_, SnapshotState> {
        self.snapshot.borrow_mut()
    }

    fn last(&self) -> u64 {
        self.entries.back().map_or(self.before.0, |e| e.index)
    }

    /// Returns the first entry that is in memory.
    pub fn cached_first(&self) -> u64 {
        self.entries.front().map_or(self.last() + 1, |e| e.index)
    }

    /// Entries for followers. Raft answers `Compacted` with a snapshot, and takes most other errors for the end of everything.
    fn read_disk(&self, low: u64, high: u64, max: u64) -> Result<Vec<Entry>> {
        let compacted = Error::Store(StorageError::Compacted);
        let Some(reader) = self.reader.as_ref().filter(|_| low > self.unreadable.get()) else { return Err(compacted) };
        match reader.read(low, high, max) {
            Ok(found) => return Ok(found.into_iter().map(from_log).collect()),
            Err(ReadError::Purged { .. }) => {}
            Err(e) if mutation::is(Mutation::UnreadableLogEnds) => {
                return Err(Error::Store(StorageError::Other(e.to_string().into())));
            }
            Err(e) => {
                self.unreadable.set(high - 1);
                self.failures.set(self.failures.get() + 1);
                tracing::error!(
                    error = %e,
                    "cannot read old log entries; followers that need them get a snapshot instead. Check this member's disk"
                );
            }
        }
        Err(compacted)
    }
}

impl Storage for LogStore {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(RaftState { hard_state: self.hard_state.clone(), conf_state: self.conf_state.clone() })
    }

    fn entries(&self, low: u64, high: u64, max: impl Into<Option<u64>>, context: GetEntriesContext) -> Result<Vec<Entry>> {
        let max = max.into().unwrap_or(u64::MAX);
        if low <= self.before.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        if high > self.last() + 1 {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let cached = self.cached_first();
        if low < cached {
            // Raft tries again at the follower's next response.
            if context.can_async() && self.catch_up_reads.replace(self.catch_up_reads.get() + 1) >= MAX_CATCH_UP_READS {
                crate::env::paths::hit(crate::env::paths::Path::CatchUpDeferred);
                return Err(Error::Store(StorageError::LogTemporarilyUnavailable));
            }
            return self.read_disk(low, high.min(cached), max);
        }
        let mut out = Vec::new();
        let mut bytes = 0u64;
        for e in self.entries.range((low - cached) as usize..(high - cached) as usize) {
            bytes += weight(e) as u64;
            if !out.is_empty() && bytes > max {
                break;
            }
            out.push(e.clone());
        }
        Ok(out)
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.before.0 {
            return Ok(self.before.1);
        }
        if index < self.before.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        if index > self.last() {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let cached = self.cached_first();
        if index >= cached {
            return Ok(self.entries[(index - cached) as usize].term);
        }
        let found = self.read_disk(index, index + 1, u64::MAX)?;
        found.first().map(|e| e.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.before.0 + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> Result<Snapshot> {
        let mut state = self.snapshot.borrow_mut();
        match &state.ready {
            Some(s) if s.get_metadata().index >= request_index.max(self.before.0).max(self.unreadable.get() + 1) => Ok(s.clone()),
            _ => {
                state.wanted = true;
                Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
            }
        }
    }
}

/// An entry of bytes for tests and bootstrap.
#[cfg(test)]
pub(super) fn entry(index: u64, term: u64, data: &[u8]) -> Entry {
    Entry { index, term, data: Bytes::copy_from_slice(data), ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A conflicting suffix replaces what it overlaps; compaction moves the first index; terms answer at the boundary.
    #[test]
    fn append_overlap_and_compact() {
        let mut log = LogStore::new(HardState::default(), ConfState::default(), (1, 1), vec![], 1 << 20);
        log.append(&[entry(2, 1, b"a"), entry(3, 1, b"b"), entry(4, 1, b"c")]);
        log.append(&[entry(3, 2, b"x")]);
        assert_eq!((log.last_index().unwrap(), log.term(3).unwrap()), (3, 2));
        log.compact(2, 1);
        assert_eq!((log.first_index().unwrap(), log.term(2).unwrap()), (3, 1));
        assert!(matches!(log.term(1), Err(Error::Store(StorageError::Compacted))));
        let got = log.entries(3, 4, None, GetEntriesContext::empty(false)).unwrap();
        assert_eq!(got[0].data.as_ref(), b"x");
    }

    /// However little is to be kept in memory, raft finds the last applied entry there: without its term it would end the process.
    #[test]
    fn the_last_applied_entry_stays() {
        let mut log = LogStore::new(HardState::default(), ConfState::default(), (1, 1), vec![], 0);
        log.append(&[entry(2, 1, b"a"), entry(3, 1, b"b"), entry(4, 1, b"c")]);
        log.trim(3);
        assert!(matches!(log.term(2), Err(Error::Store(StorageError::Compacted))));
        assert_eq!((log.term(3).unwrap(), log.term(4).unwrap()), (1, 1));
    }
}
