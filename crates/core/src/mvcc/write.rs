//! Writing: the changes of one request, all under one main revision.

use super::encode::{self, Deletion};
use super::key_hash::Hashed;
use super::memtable::{Memtable, Row};
use super::scan::Scan;
use super::{
    Caches, Event, Keep, MAX_FROZEN, RangeResult, ReadError, RevisionEvents, StoreVersion, StoredPairs, Thresholds, VersionRef,
};
use crate::engine::EngineError;
use crate::env::paths::{self, Path};
use crate::types::{KeyRange, LeaseId, Revision};
use bytes::Bytes;
use quorate_proto::RawKv;
use quorate_proto::entry::Range;
use quorate_proto::mvccpb::KeyValue;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// A key that moved from one lease to another (0: none).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Attachment {
    pub key: Bytes,
    pub from: LeaseId,
    pub to: LeaseId,
}

/// A part of a deletion has one key for every `PART` bytes of the memtable limit, and at most
/// `LARGEST_PART` keys of about `PART_KEY_BYTES` together. This bounds how far a part can overfill the memtable.
const PART: usize = 4096;
const LARGEST_PART: usize = 2048;
const PART_KEY_BYTES: usize = 256 << 10;

/// The changes of one request. Only the apply thread makes one; nothing of it is visible to readers before [`WriteTxn::finish`].
pub struct WriteTxn {
    store: Arc<StoreVersion>,
    main: i64,
    /// Changes so far.
    changes: i64,
    /// Puts so far, and the bytes of their keys and values.
    puts: u64,
    put_bytes: u64,
    events: Vec<Event>,
    attachments: Vec<Attachment>,
}

impl StoreVersion {
    /// Starts the changes that follow the newest published revision. The caller is the only writer.
    pub fn write(self: &Arc<Self>) -> WriteTxn {
        let main = self.revision() + 1;
        WriteTxn { store: self.clone(), main, changes: 0, puts: 0, put_bytes: 0, events: Vec::new(), attachments: Vec::new() }
    }

    /// Writes or deletes a row of the `sys` family; durable with the next checkpoint, together with the applied position.
    pub(crate) fn put_sys(&self, key: Bytes, value: Option<Bytes>) {
        self.layers.write().active.put_sys(key, value);
    }

    /// Returns true if a checkpoint is due: the active memtable is full, or rows are ahead of the applied position.
    pub(crate) fn wants_freeze(&self) -> bool {
        let active = &self.layers.read().active;
        active.follows_part() || (!active.is_empty() && active.bytes() >= self.freeze_at())
    }

    /// Returns true if the active memtable is full, and [`StoreVersion::freeze_rows`] would take at least half of it.
    pub(crate) fn has_rows_to_freeze(&self) -> bool {
        let active = &self.layers.read().active;
        active.bytes() >= self.freeze_at() && active.row_bytes() >= (self.freeze_at() / 2).max(1)
    }

    fn freeze_at(&self) -> usize {
        self.policy.freeze_at(self.base_usage.load(Ordering::Relaxed))
    }

    /// True when [`StoreVersion::freeze`] would wait for a checkpoint.
    pub(crate) fn freeze_waits(&self) -> bool {
        self.layers.read().frozen.len() >= MAX_FROZEN
    }

    /// Freezes the active delta, which must already hold the applied position. Waits while too many await their checkpoint; but when
    /// the member stops on a full disk no checkpoint will come: it then freezes nothing and says so.
    pub fn freeze(&self) -> bool {
        self.freeze_by(std::mem::take)
    }

    /// Freezes the rows of the active memtable in the middle of an entry. They become durable ahead of the applied
    /// position, as after an interrupted checkpoint. Without a checkpointer, it returns false
    /// if the freeze at the entry's end would then exceed [`MAX_FROZEN`].
    pub(crate) fn freeze_rows(&self) -> bool {
        let may = self.policy.has_keeper || self.layers.read().frozen.len() + 1 < MAX_FROZEN;
        if may {
            paths::hit(Path::RowsFrozenDuringWrite);
        }
        may && self.freeze_by(Memtable::take_rows)
    }

    fn freeze_by(&self, take: impl FnOnce(&mut Memtable) -> Memtable) -> bool {
        let mut gate = self.frozen_gate.lock();
        while self.layers.read().frozen.len() >= MAX_FROZEN {
            if gate.full && gate.closing {
                return false;
            }
            gate.waits.get_or_insert_with(Instant::now);
            self.frozen_changed.wait(&mut gate);
        }
        let mut layers = self.layers.write();
        if !layers.active.is_empty() {
            let mut full = take(&mut layers.active);
            // The next one will be about as large.
            layers.active.reserve(full.keys());
            full.set_revision(self.revision());
            layers.last_frozen = full.last().unwrap_or(layers.last_frozen);
            layers.frozen.push(Arc::new(full));
        }
        true
    }

    /// Checkpoints wait for space on the disk, or go on.
    pub(crate) fn disk_is_full(&self, full: bool) {
        self.frozen_gate.lock().full = full;
        self.frozen_changed.notify_all();
    }

    /// True while checkpoints wait for space on the disk.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.frozen_gate.lock().full
    }

    /// True when the member stops.
    pub(crate) fn is_closing(&self) -> bool {
        self.frozen_gate.lock().closing
    }

    /// The member stops.
    pub fn close(&self) {
        self.frozen_gate.lock().closing = true;
        self.frozen_changed.notify_all();
    }
}

impl WriteTxn {
    /// The newest revision this transaction's reads see.
    pub fn revision(&self) -> i64 {
        if self.changes == 0 { self.main - 1 } else { self.main }
    }

    pub fn thresholds(&self) -> &Thresholds {
        &self.store.thresholds
    }

    /// The live version of `key` as this transaction sees it.
    pub fn current(&self, key: &[u8]) -> Result<Option<VersionRef>, EngineError> {
        Ok(self.store.get_at(key, self.main)?.filter(|f| !f.tombstone))
    }

    pub fn load(&self, found: &VersionRef) -> Result<RawKv, EngineError> {
        self.store.load(found)
    }

    pub fn load_decoded(&self, found: &VersionRef) -> Result<KeyValue, EngineError> {
        self.store.load_decoded(found)
    }

    /// An empty list, for versions that this transaction supersedes.
    pub fn stored_pairs(&self) -> Box<StoredPairs> {
        StoredPairs::empty(&self.store, self.main - 1)
    }

    /// See [`super::Store::check_selection`].
    pub fn check_selection(&self, bytes: usize) -> Result<(), ReadError> {
        self.store.selections.check(bytes)
    }

    /// Executes a range that sees this transaction's writes. The pairs of a list that `keep` has no room
    /// for stay in the store, and are not measured yet.
    pub fn range(&self, query: &Range, keep: Keep) -> Result<RangeResult, ReadError> {
        self.store.range_sparing_at(query, self.revision(), keep, Caches::Apply)
    }

    /// As [`WriteTxn::range`], but leaves all pairs in the store, even a single one.
    pub fn range_stored(&self, query: &Range) -> Result<RangeResult, ReadError> {
        self.store.list_at(query, self.revision(), &mut |_| false, Caches::Apply)
    }

    /// Writes `key`; returns the version it replaced, if one was alive.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: LeaseId) -> Result<Option<VersionRef>, EngineError> {
        let hashed = Hashed::of(key);
        let (place, newest) = self.store.find_place(hashed, self.main)?;
        let prev = newest.as_ref().map(|f| (f.rev, f.tombstone));
        let live = newest.filter(|f| !f.tombstone);
        let (create, version, old_lease) = match &live {
            Some(found) => self.store.numbers(found)?,
            None => (self.main, 0, 0),
        };
        let rev = self.next_revision();
        let version = version + 1;
        let (kv, key) = encode::key_value(key, create, rev.main, version, value, lease);
        if old_lease != lease {
            self.attachments.push(Attachment { key: key.clone(), from: old_lease, to: lease });
        }
        self.events.push(Event {
            key: key.clone(),
            kv: RawKv(kv.clone()),
            delete: false,
            create: version == 1,
            revision: rev,
            prev: live.as_ref().and_then(|f| f.kv.clone()).map(RawKv),
            has_prev: live.is_some(),
            lease,
        });
        self.puts += 1;
        self.put_bytes += (key.len() + value.len()) as u64;
        let prev_bytes = live.as_ref().and_then(|found| found.kv_bytes);
        let row = Row { key, rev, tombstone: false, create, version, lease, kv, prev, prev_bytes };
        self.store.layers.write().active.push_at(place, row, hashed.hash);
        Ok(live)
    }

    fn next_revision(&mut self) -> Revision {
        self.changes += 1;
        Revision { main: self.main, sub: self.changes - 1 }
    }

    /// Gives up the events so far, which are no longer among those of [`WriteTxn::finish`].
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// The events so far that were not given up.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// The keys so far that moved from one lease to another, which are no longer among those of [`WriteTxn::finish`].
    pub fn take_attachments(&mut self) -> Vec<Attachment> {
        std::mem::take(&mut self.attachments)
    }

    /// Deletes every live key of `range`, in key order; returns how many.
    pub fn delete_range(&mut self, range: &KeyRange) -> Result<i64, EngineError> {
        let before = self.changes;
        let mut next = Some(range.start.clone());
        while let Some(from) = next {
            next = self.delete_some(range, &from)?.1;
        }
        Ok(self.changes - before)
    }

    /// As [`WriteTxn::delete_range`], the next keys from `from` on alone, which is where the range starts at first; gives the versions deleted
    /// and where to go on, if there is more. Only then may rows be frozen.
    pub fn delete_some(&mut self, range: &KeyRange, from: &Bytes) -> Result<(Vec<VersionRef>, Option<Bytes>), EngineError> {
        if *from == range.start {
            // One for each deletion asked for, whatever it finds, as in etcd.
            self.store.stats.deletes.fetch_add(1, Ordering::Relaxed);
        }
        if range.is_single() {
            let found = self.current(&range.start)?.map(|f| (Deletion::of(&range.start, self.main), f));
            return Ok((self.delete(found.into_iter().collect())?, None));
        }
        let most = (self.store.policy.freeze_bytes / PART).clamp(1, LARGEST_PART);
        let (mut doomed, mut key_bytes, mut next) = (Vec::new(), 0, None);
        Scan::from(&self.store, range, self.main, from).each(|key, found| {
            if doomed.len() == most || key_bytes > PART_KEY_BYTES {
                next = Some(Bytes::copy_from_slice(key));
                return false;
            }
            key_bytes += key.len();
            doomed.push((Deletion::of(key, self.main), found));
            true
        })?;
        Ok((self.delete(doomed)?, next))
    }

    fn delete(&mut self, doomed: Vec<(Deletion, VersionRef)>) -> Result<Vec<VersionRef>, EngineError> {
        self.events.reserve(doomed.len());
        self.store.layers.write().active.reserve(doomed.len());
        let mut deleted = Vec::with_capacity(doomed.len());
        for (Deletion { event, kept, key }, found) in doomed {
            let (_, _, lease) = self.store.numbers(&found)?;
            let rev = self.next_revision();
            if lease != 0 {
                self.attachments.push(Attachment { key: key.clone(), from: lease, to: 0 });
            }
            self.events.push(Event {
                key: key.clone(),
                kv: RawKv(event),
                delete: true,
                create: false,
                revision: rev,
                prev: found.kv.clone().map(RawKv),
                has_prev: true,
                lease: 0,
            });
            let prev = Some((found.rev, false));
            let row = Row { key, rev, tombstone: true, create: 0, version: 0, lease: 0, kv: kept, prev, prev_bytes: None };
            self.store.layers.write().active.push(row);
            deleted.push(found);
        }
        Ok(deleted)
    }

    /// Publishes the changes; `None` when there are none, and then the revision stays.
    pub fn finish(self) -> (Option<RevisionEvents>, Vec<Attachment>) {
        if self.changes == 0 {
            return (None, self.attachments);
        }
        self.store.stats.puts.fetch_add(self.puts, Ordering::Relaxed);
        self.store.stats.put_bytes.fetch_add(self.put_bytes, Ordering::Relaxed);
        self.store.published.store(self.main, Ordering::Release);
        (Some(RevisionEvents { revision: self.main, events: self.events }), self.attachments)
    }
}
