//! Restore: durable rows of a new cluster from a snapshot file, and what a file holds.

use super::file::{self, Contents};
use super::history_row::MAX_REVISION;
use super::replay::{self, ChangeFiles, ReplayResult, ReplayTarget};
use super::{SnapshotError, etcd, rows};
use crate::engine::schema::sys;
use crate::engine::{Batch, ColumnFamilyId, Engine, RocksEngine, RocksOptions};
use crate::mvcc::ImportedHistory;
use crate::state::predecessors;
use bytes::Bytes;
use prost::Message;
use quorate_backup::continuous::Binding;
use quorate_backup::download::IncrementalFile;
use quorate_proto::entry::AlarmKind;
use quorate_proto::state::{Applied, SnapshotHeader};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How a restored store differs from the saved one.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// Added to the revision, so that clients who saw revisions after the snapshot never meet them again with other contents.
    pub bump_revision: u64,
    /// Marks everything up to the new revision as compacted: watchers must list anew.
    pub mark_compacted: bool,
    /// Also raises the revision by the clock and marks it compacted, so that two restores never repeat a revision.
    pub raises_revision: bool,
    /// Accepts a data directory of etcd that may have v2 keys, which no restore carries over.
    pub discards_v2_keys: bool,
    /// Take a file without, or with another, sha256.
    pub skip_hash: bool,
    /// Take a snapshot of etcd that has users and roles, and leave them behind.
    pub without_auth: bool,
    /// Fail if the store has a CORRUPT alarm, instead of dropping the alarm.
    pub rejects_corrupt_alarm: bool,
    /// What follows the file, and how far to go.
    pub deltas: ChangeFiles,
    /// Proceeds even if the backups lack a part of the requested state.
    pub accepts_loss: bool,
    /// Marks a single member, so that it does not start with the flags of a larger cluster.
    pub marks_single_member: bool,
    /// The backup location that the member inherits.
    pub binding: Option<Binding>,
}

/// What a snapshot file holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileStatus {
    /// CRC-32C over all rows.
    pub hash: u32,
    pub revision: i64,
    /// Rows of the history: versions, not keys. In one of etcd, keys, as etcdutl counts.
    pub total_keys: u64,
    /// Bytes.
    pub total_size: u64,
    /// Version of Quorate that wrote it; of etcd's storage in one of etcd, empty before 3.6.
    pub made_by: String,
    /// 0 in one of etcd.
    pub cluster_id: u64,
}

/// Reads a file through and says what it holds.
///
/// # Errors
/// As [`file::read`]; a missing sha256 is accepted, a wrong one is not.
pub fn status(path: &Path) -> Result<FileStatus, SnapshotError> {
    let plain = std::fs::metadata(path).is_ok_and(|m| m.len() % 512 == 0);
    if !file::is_ours(path)? {
        return etcd::status(&etcd::Source::open(path, plain)?);
    }
    let mut total_keys = 0;
    let Contents { header, checksum, size, .. } = file::read(path, plain, |_, number, chunk| {
        if number == ColumnFamilyId::Log as u32 {
            rows::each(chunk, |_, _| {
                total_keys += 1;
                Ok(())
            })?;
        }
        Ok(())
    })?;
    let revision = header.applied.as_ref().map_or(0, |a| a.revision);
    Ok(FileStatus { hash: checksum, revision, total_keys, total_size: size, made_by: header.made_by, cluster_id: header.cluster })
}

/// Reads a file through before anything is made of it. `known_level` is the highest feature level of a cluster that this program serves.
///
/// # Errors
/// One sentence on what is wrong: it is empty, was cut short or changed, is of a newer program, or is no snapshot.
pub fn verify(path: &Path, skip_hash: bool, known_level: u32) -> Result<(), SnapshotError> {
    if !file::is_ours(path)? {
        return etcd::Source::open(path, skip_hash)?.is_of_known_version();
    }
    let level = sys::single(sys::FEATURE_LEVEL);
    let read = file::read(path, skip_hash, |_, number, chunk| {
        if number != ColumnFamilyId::Sys as u32 {
            return Ok(());
        }
        rows::each(chunk, |key, value| match value.as_ref().try_into().map(u32::from_be_bytes) {
            Ok(found) if key == level && found > known_level => Err(SnapshotError::Damaged(format!(
                "it was written by a newer Quorate: its cluster is at feature level {found}, this program knows {known_level}"
            ))),
            _ => Ok(()),
        })
    });
    read.map(drop)
}

/// Works like [`verify`] for a file that [`Restoring::begin`] reads next, so that only one of them hashes it.
///
/// # Errors
/// As [`verify`]. For etcd's format, a wrong SHA-256 may fail only the restore, which hashes while it loads.
pub fn verify_for_restore(path: &Path, options: &mut RestoreOptions, known_level: u32) -> Result<(), SnapshotError> {
    if !file::is_ours(path)? && etcd::has_hash(path) && verify(path, true, known_level).is_ok() {
        return Ok(());
    }
    verify(path, options.skip_hash, known_level)?;
    options.skip_hash = true;
    Ok(())
}

/// Rows that are on their way from a snapshot to a new cluster.
pub struct Restoring {
    pub base: Arc<dyn Engine>,
    /// The position of the rows in their cluster. An `index` of 0 is unknown.
    pub applied: Applied,
    /// The cluster they are of; 0 when it was one of etcd, which no deltas follow.
    pub(crate) cluster: u64,
    /// What a stopped etcd has in its log and not in its database yet, in order: to be done to the rows before they are ended.
    pub requests: Vec<Bytes>,
    /// The directory of `base`, for temporary files.
    folder: Option<PathBuf>,
}

impl Restoring {
    /// Writes the rows of a file, or of a stopped etcd's data directory, into a new folder of rows, without what belonged to the old
    /// cluster: members, configuration, agreed version.
    ///
    /// # Errors
    /// When the file is damaged or the folder cannot be written.
    pub fn begin(path: &Path, folder: &Path, rocks: RocksOptions, options: &RestoreOptions) -> Result<Self, SnapshotError> {
        Ok(Self::begin_with(path, || Ok(Arc::new(RocksEngine::open(folder, rocks)?)), options)?.in_folder(folder))
    }

    pub(crate) fn in_folder(self, folder: &Path) -> Self {
        Self { folder: Some(folder.to_owned()), ..self }
    }

    /// Works like [`Restoring::begin`], but writes the rows into the empty engine that `open` returns.
    ///
    /// # Errors
    /// When the file is damaged or the engine cannot be written.
    pub fn begin_with(
        path: &Path,
        open: impl FnOnce() -> Result<Arc<dyn Engine>, SnapshotError>,
        options: &RestoreOptions,
    ) -> Result<Self, SnapshotError> {
        if file::is_ours(path)? {
            let base = open()?;
            let mut applied = Applied::default();
            let load = |_: &SnapshotHeader, family, chunk: &Bytes| load_chunk(base.as_ref(), &mut applied, family, chunk);
            let cluster = file::read(path, options.skip_hash, load)?.header.cluster;
            return Self::of_loaded(base, applied, cluster);
        }
        let (source, base, applied) = etcd::Source::read_while_hashing(path, options.skip_hash, |source| {
            let base = open()?;
            let (applied, _) = etcd::EtcdImport::new(base.clone()).finish(&source, options.without_auth)?;
            Ok((source, base, applied))
        })?;
        Self::of_etcd(path, &source, base, applied, options)
    }

    /// Works like [`Restoring::begin`] for the stopped etcd in `data_dir`, part of whose history `begun` has imported.
    pub(crate) fn resume(
        data_dir: &Path,
        begun: etcd::LiveImport,
        options: &RestoreOptions,
    ) -> Result<(Self, ImportedHistory), SnapshotError> {
        let (source, import) = (etcd::Source::open(data_dir, true)?, begun.into_import());
        let base = import.base.clone();
        let (applied, history) = import.finish(&source, options.without_auth)?;
        Ok((Self::of_etcd(data_dir, &source, base, applied, options)?, history))
    }

    fn of_etcd(
        path: &Path,
        source: &etcd::Source,
        base: Arc<dyn Engine>,
        applied: Applied,
        options: &RestoreOptions,
    ) -> Result<Self, SnapshotError> {
        let requests = source.requests()?;
        let origin = source.origin(applied.revision)?.filter(|_| requests.is_empty());
        if origin.is_none() && !options.deltas.files.is_empty() {
            return Err(SnapshotError::Refused(format!(
                "{} is a snapshot of etcd: incremental files cannot be applied to it",
                path.display()
            )));
        }
        let SnapshotHeader { cluster, applied: position, .. } = origin.unwrap_or_default();
        let Applied { index, term, time_ms, epochs, .. } = position.unwrap_or_default();
        let applied = Applied { index, term, time_ms, epochs, ..applied };
        Ok(Self { base, applied, cluster, requests, folder: None })
    }

    /// Works like [`Restoring::begin`] for the snapshot `name` in Quorate's format, whose `input` verifies the SHA-256.
    pub(crate) fn begin_verified(name: &Path, input: impl Read, folder: &Path, rocks: RocksOptions) -> Result<Self, SnapshotError> {
        let (base, mut applied) = (Arc::new(RocksEngine::open(folder, rocks)?), Applied::default());
        let contents = file::read_verified(name, input, |_, family, chunk| load_chunk(base.as_ref(), &mut applied, family, chunk))?;
        Ok(Self::of_loaded(base, applied, contents.header.cluster)?.in_folder(folder))
    }

    fn of_loaded(base: Arc<dyn Engine>, applied: Applied, cluster: u64) -> Result<Self, SnapshotError> {
        base.flush()?;
        Ok(Self { base, applied, cluster, requests: Vec::new(), folder: None })
    }

    /// Goes on from a member's own rows, which are complete, and lets go of what belonged to its cluster, as above.
    ///
    /// # Errors
    /// When they cannot be read or written.
    pub fn of_member(base: Arc<dyn Engine>, cluster: u64) -> Result<Self, SnapshotError> {
        let mut applied = Applied::default();
        let mut batch = Batch::default();
        let mut cursor = base.cursor(ColumnFamilyId::Sys, &[], None)?;
        while let Some((key, value)) = cursor.row() {
            if key == sys::single(sys::APPLIED) {
                applied = Applied::decode(value).map_err(|e| SnapshotError::Damaged(format!("applied position: {e}")))?;
            }
            if !is_kept(key) {
                batch.delete(ColumnFamilyId::Sys, Bytes::copy_from_slice(key));
            }
            cursor.advance()?;
        }
        drop(cursor);
        base.write(batch)?;
        Ok(Self { base, applied, cluster, requests: Vec::new(), folder: None })
    }

    /// Goes on with the deltas, raises the revision as asked, and lets go of what would stop a new cluster. Durable on return, which says
    /// how far the state is that clients will see, before it was bumped.
    ///
    /// # Errors
    /// As [`replay::replay`], or when the folder cannot be written.
    pub fn end(self, options: &RestoreOptions) -> Result<ReplayResult, SnapshotError> {
        self.end_with(options.deltas.read(), options.deltas.until, options)
    }

    /// Works like [`Restoring::end`], but replays `files` up to `until` instead of the files in `options`.
    pub(crate) fn end_with(
        self,
        files: impl ExactSizeIterator<Item = Result<IncrementalFile, SnapshotError>>,
        until: ReplayTarget,
        options: &RestoreOptions,
    ) -> Result<ReplayResult, SnapshotError> {
        let Self { base, mut applied, cluster, folder, .. } = self;
        let (saved_revision, saved_epochs) = (applied.revision, applied.epochs.clone());
        let reached = replay::replay(&base, cluster, &mut applied, files, until, folder.as_deref())?;
        if !(0..=MAX_REVISION).contains(&applied.revision) {
            return Err(SnapshotError::Damaged(format!("its revision {} is out of range", applied.revision)));
        }
        let bump = i64::try_from(options.bump_revision).ok().filter(|bump| *bump <= MAX_REVISION - applied.revision);
        applied.revision = bump.map(|bump| applied.revision + bump).ok_or_else(|| {
            SnapshotError::Refused(format!(
                "revision {} cannot be raised by {}: the result is too large",
                applied.revision, options.bump_revision
            ))
        })?;
        let mut batch = Batch::default();
        if options.mark_compacted {
            batch.put(ColumnFamilyId::Sys, sys::single(sys::COMPACT), Bytes::copy_from_slice(&applied.revision.to_be_bytes()));
        }
        batch.put(ColumnFamilyId::Sys, sys::single(sys::APPLIED), applied.encode_to_vec());
        if cluster != 0 {
            let key = sys::single(sys::PREDECESSORS);
            let row = predecessors::add(base.get(ColumnFamilyId::Sys, &key)?, cluster, &saved_epochs)?;
            batch.put(ColumnFamilyId::Sys, key, row);
        }
        if applied.revision != saved_revision {
            // A standby's snapshot may be followed by its hand-over, and a raised revision is not its source's.
            batch.delete(ColumnFamilyId::Sys, sys::single(sys::LEASE_HOLD));
        }
        let has_nospace_alarm = drop_corrupt_alarms(base.as_ref(), &mut batch, options)?;
        base.write(batch)?;
        base.flush()?;
        Ok(ReplayResult { has_nospace_alarm, ..reached })
    }
}

/// Writes a `chunk` of the column family `number` into `base`, without the rows that belong to the old cluster.
/// Stores the snapshot's position in `applied`.
fn load_chunk(base: &dyn Engine, applied: &mut Applied, number: u32, chunk: &Bytes) -> Result<(), SnapshotError> {
    let family = rows::family(number).expect("checked by read");
    let mut batch = Batch::default();
    rows::each(chunk, |key, value| {
        if family != ColumnFamilyId::Sys || is_kept(&key) {
            batch.put(family, key, value);
        } else if key == sys::single(sys::APPLIED) {
            *applied = Applied::decode(value).map_err(|e| SnapshotError::Damaged(format!("applied position: {e}")))?;
        }
        Ok(())
    })?;
    Ok(base.load(batch)?)
}

/// Deletes the CORRUPT alarms, under which the new cluster would serve no client. Returns true if a
/// NOSPACE alarm remains.
fn drop_corrupt_alarms(base: &dyn Engine, batch: &mut Batch, options: &RestoreOptions) -> Result<bool, SnapshotError> {
    let (lower, upper) = sys::tag_range(sys::ALARM);
    let (mut cursor, mut has_nospace_alarm) = (base.cursor(ColumnFamilyId::Sys, &lower, Some(&upper))?, false);
    while let Some((key, _)) = cursor.row() {
        let kind = sys::alarm_of(key).map(|(kind, _)| kind);
        if kind == Some(AlarmKind::Corrupt as i32) {
            if options.rejects_corrupt_alarm {
                let why = "the store has a CORRUPT alarm: its data is damaged, or a migration closed it and it is stale";
                return Err(SnapshotError::Refused(format!("{why}. To use it anyway, start etcd and run `etcdctl alarm disarm`")));
            }
            batch.delete(ColumnFamilyId::Sys, Bytes::copy_from_slice(key));
        }
        has_nospace_alarm |= kind == Some(AlarmKind::Nospace as i32);
        cursor.advance()?;
    }
    Ok(has_nospace_alarm)
}

fn is_kept(key: &[u8]) -> bool {
    let gone = [
        sys::APPLIED,
        sys::MEMBER,
        sys::REMOVED_MEMBER,
        sys::CONFIGURATION,
        sys::CLUSTER_VERSION,
        sys::RECOVERY,
        sys::DOWNGRADE,
        sys::TIME_MARK,
        sys::ORIGIN,
        // Its entries are of another log.
        sys::FENCE,
    ];
    key.first().is_some_and(|tag| !gone.contains(tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What belongs to the cluster that was backed up, and to its log, stays behind; what belongs to the data comes along.
    #[test]
    fn rows_of_the_former_cluster_stay_behind() {
        for tag in [sys::APPLIED, sys::MEMBER, sys::CONFIGURATION, sys::RECOVERY, sys::FENCE] {
            assert!(!is_kept(&[tag, 1]), "{tag:#x}");
        }
        for tag in [sys::LEASE, sys::COMPACT] {
            assert!(is_kept(&[tag, 1]), "{tag:#x}");
        }
    }
}
