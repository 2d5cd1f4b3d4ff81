//! Salvage: what can still be read of a damaged snapshot.
//!
//! In: a file that [`super::restore`] refuses. Out: rows that hold each version that was read whole, and a list of what was not. No member is
//! ever made of them: they are for looking things up.

use super::{SnapshotError, etcd, file, history_row, rows};
use crate::engine::schema::latest::Latest;
use crate::engine::schema::{log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine};
use crate::mvcc::{HistoryImport, HistoryRow};
use crate::types::Revision;
use bytes::Bytes;
use prost::Message;
use quorate_proto::state::Applied;
use std::collections::BTreeSet;
use std::path::Path;

/// Faults that are told one by one; of a file that is damaged throughout nobody reads them all.
const TOLD: usize = 10_000;

/// Writes what can be read of the file into `base`, which holds nothing. Says what is lost, as far as it has a name.
///
/// # Errors
/// When nothing of the file can be read, or `base` fails.
pub fn salvage(path: &Path, base: &dyn Engine) -> Result<Vec<String>, SnapshotError> {
    let mut lost = Vec::new();
    let mut unread = 0u64;
    let mut tell = |what: String| {
        unread += 1;
        if lost.len() < TOLD {
            lost.push(what);
        }
    };
    let is_ours = file::is_ours(path)?;
    let mut history = HistoryImport::new(base);
    let mut newest = Revision::new(1, 0);
    let mut wrong = Vec::new();
    let mut row = |key: &[u8], kv: Bytes| -> Result<(), SnapshotError> {
        let row = log::parse_key(key).map(|(revision, tombstone)| HistoryRow { revision, tombstone, kv });
        let row = row.filter(|row| row.revision > newest);
        let Some((found, row)) = row.and_then(|row| Some((history_row::decode(&row).ok()?, row))) else {
            wrong.push(log::parse_key(key).map_or(0, |(at, _)| at.main));
            return Ok(());
        };
        newest = row.revision;
        Ok(history.row(row, &found)?)
    };
    if is_ours {
        let log_rows = |family, chunk: &Bytes| match rows::family(family) {
            Some(ColumnFamilyId::Log) => rows::each(chunk, |key, value| row(&key, value)),
            _ => Ok(()),
        };
        file::readable_rows(path, log_rows, &mut tell)?;
    } else {
        let each = |key: &[u8], value: &[u8]| row(key, Bytes::copy_from_slice(value));
        etcd::Source::open(path, true)?.readable_history(each, &mut tell)?;
    }
    wrong.into_iter().for_each(|revision| tell(format!("a change of revision {revision}: it is not as it was written")));
    history.end(0, 0, &BTreeSet::new())?;
    if is_ours {
        // Another part of the file has the names of what the history should hold.
        let latest_rows = |family, chunk: &Bytes| match rows::family(family) {
            Some(ColumnFamilyId::Latest) => rows::each(chunk, |key, value| {
                let latest = Latest::decode(&value).filter(|latest| !latest.tombstone);
                if let Some(latest) = latest
                    && base.get(ColumnFamilyId::Log, &log::key(latest.rev, false))?.is_none()
                {
                    tell(format!("{}, as of revision {}", String::from_utf8_lossy(&key), latest.rev.main));
                }
                Ok(())
            }),
            _ => Ok(()),
        };
        file::readable_rows(path, latest_rows, |_| {})?;
    }
    if unread > TOLD as u64 {
        lost.push(format!("{} more", unread - TOLD as u64));
    }
    let mut batch = Batch::default();
    batch.put(
        ColumnFamilyId::Sys,
        sys::single(sys::APPLIED),
        Applied { revision: newest.main, ..Default::default() }.encode_to_vec(),
    );
    base.write(batch)?;
    Ok(lost)
}
