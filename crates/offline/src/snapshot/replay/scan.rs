//! Reports the changes in a download without building its store.

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::path::Path;

use bytes::Bytes;
use quorate_backup::download::Download;
use quorate_proto::backup::Row;
use quorate_proto::mvccpb::KeyValue;

use super::{SnapshotError, damaged, replay_with};
use crate::engine::ColumnFamilyId;
use crate::engine::schema::{latest::Latest, log};
use crate::mvcc::{HistoryRow, Store};
use crate::snapshot::scratch::ScratchDatabase;
use crate::snapshot::{file, history_row, rows};
use crate::types::Revision;

/// An observation about one key.
pub enum Scanned {
    /// A change in the full backup's history, or in an incremental file, which also has its `period` in Unix milliseconds.
    Change { revision: i64, is_deletion: bool, pair: KeyValue, period: Option<RangeInclusive<i64>> },
    /// The key exists in the full backup. Its history cannot show that, because a sweep may have removed only a part of it.
    Live { key: Bytes, revision: i64 },
}

/// Passes the full backup's history to `visit`, then its live keys, and then the changes up to the download's target.
pub fn scan(download: Download, visit: impl FnMut(Scanned) -> Result<(), SnapshotError>) -> Result<(), SnapshotError> {
    let (until, visit) = (download.replay_target(), RefCell::new(visit));
    let Download { plan, snapshot, files, .. } = download;
    let name = Path::new(&plan.backup);
    let change = |path: &Path, row: HistoryRow, period| {
        let revision = row.revision.main;
        let pair = history_row::decode(&row).map_err(|why| damaged(format!("{}: revision {revision}: {why}", path.display())))?;
        visit.borrow_mut()(Scanned::Change { revision, is_deletion: row.tombstone, pair, period })
    };
    let contents = file::read_verified(name, snapshot, |_, family, chunk| match rows::family(family) {
        Some(ColumnFamilyId::Log) => rows::each(chunk, |key, kv| {
            let (revision, tombstone) = log::parse_key(&key).ok_or_else(|| damaged("a history row has an invalid key"))?;
            change(name, HistoryRow { revision, tombstone, kv }, None)
        }),
        Some(ColumnFamilyId::Latest) => rows::each(chunk, |key, row| match Latest::decode(&row) {
            Some(row) if row.tombstone => Ok(()),
            Some(row) => visit.borrow_mut()(Scanned::Live { key, revision: row.rev.main }),
            None => Err(damaged("an index row is invalid")),
        }),
        _ => Ok(()),
    })?;
    let apply = |_: &Store, path: &Path, Row { main, sub, deletion, kv }, period: &RangeInclusive<i64>| {
        change(path, HistoryRow { revision: Revision::new(main, sub), tombstone: deletion, kv }, Some(period.clone()))
    };
    let files = files.map(|file| file.map_err(|error| SnapshotError::Io { path: name.into(), error }));
    let (scratch, mut applied) = (ScratchDatabase::create()?, contents.header.applied.unwrap_or_default());
    replay_with(&apply, &scratch.base, contents.header.cluster, &mut applied, files, until, Some(scratch.dir.path())).map(drop)
}
