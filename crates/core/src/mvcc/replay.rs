//! Replay: rows of a copied history are put behind the history there is, as they were, bytes and all.
//!
//! In: rows in order. Out: the same rows in the delta, with the version each supersedes, the attachments of keys to leases brought up
//! to date. What a row says of its key's past must agree with what is there: a gap is an error and never a wrong answer later. Only a history
//! that was compacted elsewhere and is put where there is none may begin with any version of a key, or with its deletion.
//! Nobody else may use the store meanwhile.

use super::history::HistoryRow;
use super::import::UNKNOWN;
use super::memtable::Row;
use super::{ReadError, StoreVersion};
use crate::engine::schema::sys;
use bytes::Bytes;
use prost::Message;
use quorate_proto::mvccpb::KeyValue;
use std::sync::atomic::Ordering;

impl StoreVersion {
    /// Takes up one row. `from_mark`: the history is put where there is none, from its compaction mark on.
    ///
    /// # Errors
    /// `Corrupt` when the row does not follow from those before it.
    pub(super) fn replay(&self, row: &HistoryRow, from_mark: bool) -> Result<(), ReadError> {
        let HistoryRow { revision: rev, tombstone, kv } = row;
        let wrong = |why: &str| ReadError::Corrupt(format!("revision {}: {why}", rev.main));
        let found = KeyValue::decode(kv.clone()).map_err(|e| wrong(&e.to_string()))?;
        let newest = self.get_at(&found.key, rev.main)?.filter(|f| f.rev != UNKNOWN);
        let prev = newest.as_ref().map(|f| (f.rev, f.tombstone)).or((from_mark && *tombstone).then_some((UNKNOWN, false)));
        if prev.is_some_and(|(before, _)| before >= *rev) {
            return Err(wrong("its key was changed later"));
        }
        let prev_bytes = newest.as_ref().filter(|f| !f.tombstone && !tombstone).and_then(|f| f.kv_bytes);
        // (create, version, lease) of what it replaces.
        let live = newest.filter(|f| !f.tombstone).map(|f| self.numbers(&f)).transpose()?;
        let old_lease = live.map_or(0, |l| l.2);
        if from_mark {
            // What there was of the key before need not be known.
        } else if *tombstone {
            live.ok_or_else(|| wrong("it deletes a key that does not exist"))?;
        } else {
            let (create, version, _) = live.unwrap_or((rev.main, 0, 0));
            if (found.create_revision, found.version, found.mod_revision) != (create, version + 1, rev.main) {
                return Err(wrong("it does not follow the newest revision: revisions between are missing"));
            }
        }
        let lease = if *tombstone { 0 } else { found.lease };
        if lease != old_lease {
            if old_lease != 0 {
                self.put_sys(sys::lease_key(old_lease, &found.key), None);
            }
            if lease != 0 {
                self.put_sys(sys::lease_key(lease, &found.key), Some(Bytes::new()));
            }
        }
        let (create, version) = if *tombstone { (0, 0) } else { (found.create_revision, found.version) };
        let row =
            Row { key: found.key, rev: *rev, tombstone: *tombstone, create, version, lease, kv: kv.clone(), prev, prev_bytes };
        self.layers.write().active.push(row);
        Ok(())
    }

    /// Makes what was replayed visible, up to a revision.
    pub(super) fn replayed(&self, revision: i64) {
        self.published.fetch_max(revision, Ordering::AcqRel);
    }

    /// The history that was put here had been compacted and swept at a revision.
    pub(super) fn begin_at(&self, mark: i64) {
        self.compacted.store(mark, Ordering::Release);
        self.read_holds.raise_floor(mark);
        self.sweeping.fetch_max(mark, Ordering::SeqCst);
        *self.swept.lock() = mark;
        for tag in [sys::COMPACT, sys::SWEPT] {
            self.put_sys(sys::single(tag), Some(Bytes::copy_from_slice(&mark.to_be_bytes())));
        }
    }
}
