//! Import: durable rows out of a snapshot of etcd, with the same revisions, history, leases, alarms, users and roles.
//!
//! In: an open snapshot and rows that hold nothing. Out: what [`super::super::restore`] goes on with. Users and roles come along: a store
//! that was protected does not come up open unless that was asked for.

use super::schema::{self, Alarm, Lease};
use super::{SnapshotError, Source, users};
use crate::engine::schema::{log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine};
use crate::mvcc::{HistoryImport, HistoryRow};
use crate::snapshot::history_row::{self, MAX_REVISION};
use bytes::Bytes;
use prost::Message;
use quorate_proto::state::{Applied, LeaseRow};
use std::collections::BTreeSet;

const MAX_BATCH_LEASES: usize = 4096;

/// Writes the rows of a snapshot into `base`. The position names the revision alone: there is no log.
///
/// # Errors
/// When the snapshot is damaged. With `without_auth` users and roles are left behind, and everybody may do everything.
pub fn load(source: &Source, base: &dyn Engine, without_auth: bool) -> Result<Applied, SnapshotError> {
    let leases = side_rows(source, base, without_auth)?;
    let mark = |name| -> Result<i64, SnapshotError> {
        let Some(value) = source.get(schema::META, name)? else { return Ok(-1) };
        let revision = log::parse_key(&value).map(|(revision, _)| revision.main).filter(|revision| *revision <= MAX_REVISION);
        revision.ok_or_else(|| source.damaged(format!("{name} is not a revision")))
    };
    // What etcd does at its start: a compaction that was begun goes on.
    let swept = mark(schema::FINISHED)?;
    let compacted = mark(schema::SCHEDULED)?.max(swept);
    let mut revision = compacted.max(1);
    let mut rows = HistoryImport::new(base);
    source.each(schema::KEY, |key, value| {
        let wrong = |why: &str| source.damaged(format!("revision {:02x?}: {why}", key));
        let (at, tombstone) = log::parse_key(key).ok_or_else(|| wrong("a history row has no such key"))?;
        if !(1..=MAX_REVISION).contains(&at.main) || at.sub < 0 {
            return Err(wrong("no history holds it"));
        }
        revision = revision.max(at.main);
        if value.is_empty() {
            // etcd's tools leave such a row where they raised the revision. It stands for no key.
            return Ok(());
        }
        let row = HistoryRow { revision: at, tombstone, kv: Bytes::copy_from_slice(value) };
        let found = history_row::decode(&row).map_err(|why| wrong(&why))?;
        Ok(rows.row(row, &found)?)
    })?;
    // If the file still has rows that its finished compaction removes, the store runs that compaction again.
    let swept = swept.min(rows.max_swept());
    rows.end(compacted, swept, &leases)?;
    Ok(Applied { revision, ..Applied::default() })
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
