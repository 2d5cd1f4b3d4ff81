//! Finds the faults and the shortfalls of a replay, so that a restore can be rejected before any member stops.
//!
//! The preflight runs the restore's own replay on an *outline*: a temporary database with the side rows, and the lease of each
//! key under the key's hash. The two therefore cannot disagree.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use quorate_backup::download::{Download, IncrementalFile};
use quorate_proto::backup::Row;
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::state::Applied;
use xxhash_rust::xxh3::xxh3_128;

use super::{ReplayResult, ReplayTarget, SnapshotError, checkpoint_if_full, damaged, replay_with};
use crate::engine::schema::sys;
use crate::engine::{Batch, ColumnFamilyId, Engine};
use crate::mvcc::Store;
use crate::snapshot::scratch::ScratchDatabase;
use crate::snapshot::{file, rows};
use crate::types::LeaseId;

/// The tag of the outline's rows that map a key's hash to its `LEASE_KEY` row. No member's database has it.
const ATTACHMENT: u8 = 0xf0;

/// Reads and checks all files of `download`. Returns the shortfalls that a replay would add to that of the plan.
///
/// # Errors
/// Fails if a file is damaged, or does not continue the one before it.
pub fn preflight(download: Download) -> Result<Vec<String>, SnapshotError> {
    let until = download.replay_target();
    let Download { plan, mut snapshot, files, next_auth_version, .. } = download;
    let name = Path::new(&plan.backup);
    let io = |error| SnapshotError::Io { path: name.into(), error };
    if files.len() == 0 && next_auth_version.is_none() {
        return std::io::copy(&mut snapshot, &mut std::io::sink()).map(|_| Vec::new()).map_err(io);
    }
    let scratch = ScratchDatabase::create()?;
    let ScratchDatabase { base, dir } = &scratch;
    let contents = file::read_verified(name, snapshot, |_, family, chunk| {
        if family != ColumnFamilyId::Sys as u32 {
            return Ok(());
        }
        let mut batch = Batch::default();
        rows::each(chunk, |key, value| {
            outline_sys_row(&mut batch, key, value);
            Ok(())
        })?;
        Ok(base.write(batch)?)
    })?;
    let (applied, files) = (contents.header.applied.unwrap_or_default(), files.map(|file| file.map_err(io)));
    let mut reached = replay_outline(base, contents.header.cluster, applied, files, until, dir.path())?;
    reached.compare_auth(next_auth_version);
    Ok(reached.shortfalls)
}

/// Replays `files` on the outline `base`.
pub(super) fn replay_outline(
    base: &Arc<dyn Engine>,
    cluster: u64,
    mut applied: Applied,
    files: impl ExactSizeIterator<Item = Result<IncrementalFile, SnapshotError>>,
    until: ReplayTarget,
    spool_dir: &Path,
) -> Result<ReplayResult, SnapshotError> {
    replay_with(
        &|store, _, row, _| attach(store, row),
        base,
        cluster,
        &mut applied,
        files.map(|file| outline_file(file?)),
        until,
        Some(spool_dir),
    )
}

fn attachment_key(key: &[u8]) -> Bytes {
    [&[ATTACHMENT][..], &xxh3_128(key).to_be_bytes()].concat().into()
}

/// Adds the outline of a snapshot's `sys` row to `batch`.
fn outline_sys_row(batch: &mut Batch, key: Bytes, value: Bytes) {
    match (key.first(), sys::id_of(&key)) {
        (Some(&sys::LEASE_KEY), Some(id)) => {
            let hashed = attachment_key(&sys::lease_key_of(&key));
            let attached = sys::lease_key(id as LeaseId, &hashed);
            batch.put(ColumnFamilyId::Sys, attached.clone(), Bytes::new());
            batch.put(ColumnFamilyId::Sys, hashed, attached);
        }
        (Some(tag), _) if sys::SIDE.contains(tag) => batch.put(ColumnFamilyId::Sys, key, value),
        _ => {}
    }
}

/// Replaces each row's content with its `LEASE_KEY` row's key, so that a large revision is spooled without its values.
fn outline_file(mut file: IncrementalFile) -> Result<IncrementalFile, SnapshotError> {
    for row in file.content.deltas.iter_mut().flat_map(|delta| &mut delta.rows) {
        let kv = KeyValue::decode(row.kv.clone()).map_err(|why| damaged(format!("{}: revision {}: {why}", file.name, row.main)))?;
        row.kv = sys::lease_key(if row.deletion { 0 } else { kv.lease }, &attachment_key(&kv.key));
    }
    Ok(file)
}

/// Moves the key of a row from [`outline_file`] to its lease.
fn attach(store: &Store, Row { kv: attached, .. }: Row) -> Result<(), SnapshotError> {
    let hashed = sys::lease_key_of(&attached);
    if let Some(previous) = store.sys_get(&hashed)? {
        store.put_sys(previous, None);
        store.put_sys(hashed.clone(), None);
    }
    if sys::id_of(&attached) != Some(0) {
        store.put_sys(attached.clone(), Some(Bytes::new()));
        store.put_sys(hashed, Some(attached));
    }
    Ok(checkpoint_if_full(store)?)
}
