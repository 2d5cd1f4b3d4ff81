//! Import: durable rows out of a snapshot of etcd, with the same revisions, history, leases, alarms, users and roles.
//!
//! In: an open snapshot and rows that hold nothing. Out: what [`super::super::restore`] goes on with. Users and roles come along: a store
//! that was protected does not come up open unless that was asked for.

use super::schema::{self, Alarm, Lease};
use super::{SnapshotError, Source, users};
use crate::engine::schema::{log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine};
use crate::mvcc::{ContentHash, HistoryImport, HistoryRow, ImportedHistory};
use crate::snapshot::history_row::{self, MAX_REVISION};
use crate::types::Revision;
use bytes::Bytes;
use prost::Message;
use quorate_proto::state::{Applied, LeaseRow};
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

const MAX_BATCH_LEASES: usize = 4096;

/// The revisions up to which etcd has begun and finished a compaction, or -1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Compaction {
    pub scheduled: i64,
    pub finished: i64,
}

impl Compaction {
    pub fn read(source: &Source) -> Result<Self, SnapshotError> {
        let mark = |name| -> Result<i64, SnapshotError> {
            let Some(value) = source.get(schema::META, name)? else { return Ok(-1) };
            let revision = log::parse_key(&value).map(|(revision, _)| revision.main).filter(|revision| *revision <= MAX_REVISION);
            revision.ok_or_else(|| source.damaged(format!("{name} is not a revision")))
        };
        let finished = mark(schema::FINISHED)?;
        Ok(Self { scheduled: mark(schema::SCHEDULED)?.max(finished), finished })
    }
}

/// An import of etcd's database into an empty engine.
pub struct EtcdImport {
    pub base: Arc<dyn Engine>,
    rows: HistoryImport<Arc<dyn Engine>>,
    hash: ContentHash,
    /// The revision of the last imported row.
    last: Option<Revision>,
}

impl EtcdImport {
    pub fn new(base: Arc<dyn Engine>) -> Self {
        Self { rows: HistoryImport::new(base.clone()), base, hash: ContentHash::default(), last: None }
    }

    /// Returns the lower bound of the keys of the rows that are not imported yet.
    pub(super) fn next_key(&self) -> Vec<u8> {
        self.last.map_or_else(Vec::new, |last| [&log::key(last, true)[..], &[0]].concat())
    }

    /// Imports the next row of the history. `damaged` builds the error for an invalid row.
    pub(super) fn add(&mut self, key: &[u8], kv: Bytes, damaged: impl Fn(String) -> SnapshotError) -> Result<(), SnapshotError> {
        let wrong = |why: &str| damaged(format!("revision {key:02x?}: {why}"));
        let (at, tombstone) = log::parse_key(key).ok_or_else(|| wrong("a history row has no such key"))?;
        if !(1..=MAX_REVISION).contains(&at.main) || at.sub < 0 {
            return Err(wrong("no history holds it"));
        }
        self.last = Some(at);
        if kv.is_empty() {
            // etcd's tools leave such a row where they raised the revision. It stands for no key.
            return Ok(());
        }
        let row = HistoryRow { revision: at, tombstone, kv };
        let found = history_row::decode(&row).map_err(|why| wrong(&why))?;
        self.hash.add_version(at, tombstone, &row.kv);
        Ok(self.rows.row(row, &found)?)
    }

    pub(super) fn flush(&mut self) -> Result<(), SnapshotError> {
        Ok(self.rows.flush()?)
    }

    /// Imports the rest of `source`. The position names the revision alone: there is no log.
    ///
    /// # Errors
    /// When the snapshot is damaged. With `without_auth` users and roles are left behind, and everybody may do everything.
    pub fn finish(mut self, source: &Source, without_auth: bool) -> Result<(Applied, ImportedHistory), SnapshotError> {
        let leases = side_rows(source, self.base.as_ref(), without_auth)?;
        // What etcd does at its start: a compaction that was begun goes on.
        let Compaction { scheduled, finished } = Compaction::read(source)?;
        let _ = source.each_from(schema::KEY, &self.next_key(), |key, value| {
            self.add(key, Bytes::copy_from_slice(value), |text| source.damaged(text)).map(ControlFlow::Continue)
        })?;
        let (revision, max_swept) = (self.last.map_or(0, |last| last.main).max(scheduled).max(1), self.rows.max_swept());
        // If the file still has rows that its finished compaction removes, the store runs that compaction again.
        self.rows.end(scheduled, finished.min(max_swept), &leases)?;
        Ok((
            Applied { revision, ..Applied::default() },
            ImportedHistory { hash: self.hash, max_compacted: max_swept.min(revision) },
        ))
    }
}

/// Writes what lies beside the keys; gives the leases' ids.
fn side_rows(source: &Source, base: &dyn Engine, without_auth: bool) -> Result<BTreeSet<i64>, SnapshotError> {
    let mut leases = BTreeSet::new();
    let mut batch = Batch::default();
    source.each(schema::LEASE, |key, value| {
        let lease = Lease::decode(value).ok().filter(|lease| lease.id.to_be_bytes() == key && lease.id != 0);
        let Lease { id, ttl, remaining_ttl } = lease.ok_or_else(|| source.damaged(format!("{key:02x?} is not a lease id")))?;
        // All members of the new cluster must have the same rows: no clock is asked.
        let row = LeaseRow { id, ttl, remaining_ttl, ..Default::default() };
        batch.put(ColumnFamilyId::Sys, sys::lease(id), row.encode_to_vec());
        leases.insert(id);
        if leases.len().is_multiple_of(MAX_BATCH_LEASES) {
            base.write(std::mem::take(&mut batch))?;
        }
        Ok(())
    })?;
    source.each(schema::ALARM, |key, _| {
        let alarm = Alarm::decode(key).map_err(|e| source.damaged(format!("alarm {key:02x?}: {e}")))?;
        batch.put(ColumnFamilyId::Sys, sys::alarm(alarm.kind, alarm.member), Bytes::new());
        Ok(())
    })?;
    if !without_auth {
        users::load(source, &mut batch)?;
    }
    base.write(batch)?;
    Ok(leases)
}
