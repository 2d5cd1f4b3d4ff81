//! Applies incremental files to a restored snapshot, up to a revision or a time.
//!
//! The result has the rows that the cluster had at that point, so HashKV agrees. Files may begin
//! before the snapshot; what it already has is skipped. A file that is missing, damaged, foreign or
//! out of order fails the replay, and the caller must then discard the database.
//!
//! [`chain`] reads the files, [`partial`] holds a revision until it is complete, and [`side`]
//! restores leases, alarms and authentication. [`preflight()`] runs the same replay without the keys and
//! values, and [`scan()`] only reports them. Memory is bounded by the largest file.

mod chain;
mod partial;
mod preflight;
mod scan;
mod side;
#[cfg(test)]
mod tests;

use self::chain::Chain;
use self::partial::PartialRevision;
pub use self::preflight::preflight;
pub(super) use self::scan::{Scanned, scan};
use self::side::SideWriter;
use super::{SnapshotError, history_row};
use crate::engine::schema::sys;
use crate::engine::{ColumnFamilyId, Engine, EngineError};
use crate::mvcc::{FlushPolicy, HistoryRow, ReadError, Store};
use crate::state::backup_side::{auth_state_key, auth_version};
use crate::types::Revision;
use prost::Message;
use quorate_backup::download::IncrementalFile;
use quorate_backup::store::LocalFile;
use quorate_proto::backup::{Delta, Row};
use quorate_proto::segment;
use quorate_proto::state::Applied;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) use chain::read_file;

/// Where to stop. A time applies only to the last file, because a wrong clock may have dated earlier ones in the future.
pub use quorate_backup::catalog::RestoreTarget as ReplayTarget;

/// Bytes of rows in memory before they are written. Tests use a small limit.
const FREEZE: usize = if cfg!(test) { 16 << 10 } else { 16 << 20 };

/// Files of deltas, in order, and where to stop.
#[derive(Clone, Debug, Default)]
pub struct ChangeFiles {
    pub files: Vec<PathBuf>,
    pub until: ReplayTarget,
}

impl ChangeFiles {
    /// Reads the files one at a time.
    pub(crate) fn read(&self) -> impl ExactSizeIterator<Item = Result<IncrementalFile, SnapshotError>> {
        self.files.iter().map(|path| read_file(&LocalFile::loose(path)))
    }
}

/// How far a restored state is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplayResult {
    pub revision: i64,
    /// The time of the last applied delta, or of the snapshot.
    pub time_ms: i64,
    /// Files of deltas that were used.
    pub deltas: usize,
    /// The restored store has a NOSPACE alarm.
    pub has_nospace_alarm: bool,
    /// The reasons why the state may differ from the requested one.
    pub shortfalls: Vec<String>,
    /// The faults of the backups that do not affect the state.
    pub warnings: Vec<String>,
    /// The [`segment::auth_version`] of the state.
    pub auth_version: u64,
}

impl ReplayResult {
    /// Adds a shortfall if the target lies in a period without an agent, at whose end the users and roles had another version.
    /// `next_version` is `None` outside such a period, and 0 if it is unknown.
    pub(crate) fn compare_auth(&mut self, next_version: Option<u64>) {
        if next_version.is_some_and(|next| next != self.auth_version) && !self.shortfalls.iter().any(|text| text == UNDATED_AUTH) {
            self.shortfalls.push(UNDATED_AUTH.into());
        }
    }
}

const UNDATED_AUTH: &str =
    "no incremental backup was running at that point: the keys are exact, but recent changes to users and roles may be missing";

/// Applies one row of a complete revision, which is in the named file and was written within the period, in Unix milliseconds.
type ApplyRow<'a> = &'a dyn Fn(&Store, &Path, Row, &RangeInclusive<i64>) -> Result<(), SnapshotError>;

fn damaged(text: impl Into<String>) -> SnapshotError {
    SnapshotError::Damaged(text.into())
}

fn failed(path: &Path, e: ReadError) -> SnapshotError {
    match e {
        ReadError::Corrupt(text) => damaged(format!("{}: {text}", path.display())),
        e => EngineError::Io(e.to_string()).into(),
    }
}

/// Puts the deltas behind the rows of a snapshot of `cluster` at `applied`, and moves `applied` along.
///
/// A large revision waits in a temporary file in `spool_dir`, or in memory if there is none.
///
/// # Errors
/// `Refused` if the target revision is outside the files, or if there are no files and the snapshot
/// is later than the target time. `Damaged` names the file that cannot be applied.
pub(super) fn replay(
    base: &Arc<dyn Engine>,
    cluster: u64,
    applied: &mut Applied,
    files: impl ExactSizeIterator<Item = Result<IncrementalFile, SnapshotError>>,
    until: ReplayTarget,
    spool_dir: Option<&Path>,
) -> Result<ReplayResult, SnapshotError> {
    replay_with(&|store, path, row, _| apply_row(store, path, row), base, cluster, applied, files, until, spool_dir)
}

fn replay_with(
    apply_row: ApplyRow<'_>,
    base: &Arc<dyn Engine>,
    cluster: u64,
    applied: &mut Applied,
    files: impl ExactSizeIterator<Item = Result<IncrementalFile, SnapshotError>>,
    until: ReplayTarget,
    spool_dir: Option<&Path>,
) -> Result<ReplayResult, SnapshotError> {
    let mut full = ReplayResult { revision: applied.revision, time_ms: applied.time_ms, ..ReplayResult::default() };
    let count = files.len();
    match until {
        ReplayTarget::Revision(wanted) if wanted < full.revision => {
            return Err(SnapshotError::Refused(format!(
                "the snapshot is at revision {}, after the wanted revision {wanted}: restore an older snapshot",
                full.revision
            )));
        }
        ReplayTarget::Time(wanted) if wanted < full.time_ms && count == 0 => {
            return Err(SnapshotError::Refused(format!("the snapshot is of {} ms already, after {wanted} ms", full.time_ms)));
        }
        _ => {}
    }
    if count == 0 {
        full.auth_version = auth_version(base.get(ColumnFamilyId::Sys, &auth_state_key())?);
        return at_target(full, until);
    }
    // The store takes its revision from this row.
    let mut batch = crate::engine::Batch::default();
    batch.put(ColumnFamilyId::Sys, sys::single(sys::APPLIED), applied.encode_to_vec());
    base.write(batch)?;
    let store = Store::open(base.clone(), FlushPolicy { freeze_bytes: FREEZE, has_keeper: false })?;
    let mut chain = Chain::new(cluster, full.revision);
    let mut writer = ReplayWriter {
        store: &store,
        snapshot: applied,
        reached: full,
        partial: PartialRevision::new(spool_dir),
        side: SideWriter::new(&store),
        early: None,
        next_auth_version: None,
        apply_row,
    };
    for (file, number) in files.zip(1..) {
        let file = file?;
        chain.add(&file)?;
        let until = match until {
            ReplayTarget::Time(_) if number < count => ReplayTarget::Newest,
            until => until,
        };
        if writer.apply_file(Path::new(&file.name), file.content.deltas, until)? {
            break;
        }
    }
    let mut reached = at_target(writer.reached, until)?;
    reached.shortfalls.extend(side::lease_shortfall(writer.side.add_missing_leases(reached.time_ms)?));
    reached.auth_version = auth_version(store.sys_get(&auth_state_key())?);
    reached.compare_auth(writer.next_auth_version);
    checkpoint(&store)?;
    (applied.revision, applied.time_ms) = (reached.revision, reached.time_ms);
    store.put_sys(sys::single(sys::APPLIED), Some(applied.encode_to_vec().into()));
    store.freeze();
    store.checkpoint(false)?;
    Ok(reached)
}

fn at_target(reached: ReplayResult, until: ReplayTarget) -> Result<ReplayResult, SnapshotError> {
    match until {
        ReplayTarget::Revision(wanted) if wanted > reached.revision => Err(SnapshotError::Refused(format!(
            "the incremental files end at revision {}, before the wanted revision {wanted}",
            reached.revision
        ))),
        _ => Ok(reached),
    }
}

/// Writes the replayed rows, and removes the history that the cluster had compacted by then.
/// The incremental files can be much larger than the volume.
fn checkpoint(store: &Store) -> Result<(), EngineError> {
    store.freeze();
    store.checkpoint(false)?;
    store.sweep_offline()
}

fn checkpoint_if_full(store: &Store) -> Result<(), EngineError> {
    if store.wants_freeze() { checkpoint(store) } else { Ok(()) }
}

/// Applies one row of a revision that is known to be complete.
fn apply_row(store: &Store, path: &Path, Row { main, sub, deletion, kv }: Row) -> Result<(), SnapshotError> {
    let row = HistoryRow { revision: Revision::new(main, sub), tombstone: deletion, kv };
    history_row::decode(&row).map_err(|why| damaged(format!("{}: revision {main}: {why}", path.display())))?;
    store.replay(&row).map_err(|e| failed(path, e))?;
    // The store has no readers. Publishing the revision early allows a checkpoint between its rows.
    store.replayed(main);
    Ok(checkpoint_if_full(store)?)
}

struct ReplayWriter<'a> {
    store: &'a Store,
    snapshot: &'a Applied,
    reached: ReplayResult,
    partial: PartialRevision<'a>,
    side: SideWriter<'a>,
    /// The last delta with side rows that seems to precede the snapshot, if positions are unknown.
    /// Its side rows may be newer than its revision, and so than the snapshot. If they are older, the next delta corrects them.
    early: Option<Delta>,
    /// See [`ReplayResult::compare_auth`].
    next_auth_version: Option<u64>,
    apply_row: ApplyRow<'a>,
}

impl ReplayWriter<'_> {
    /// Applies the deltas of one file. Returns true if it stopped at `until`.
    fn apply_file(&mut self, path: &Path, deltas: Vec<Delta>, until: ReplayTarget) -> Result<bool, SnapshotError> {
        self.reached.deltas += 1;
        let mut deltas = deltas.into_iter();
        while let Some(mut delta) = deltas.next() {
            let snapshot = self.snapshot;
            let position = delta.position.filter(|_| snapshot.index != 0);
            let has_newer_side = match position {
                Some(position) => position.last_index > snapshot.index,
                // Users, roles and leases change without a new revision, so the time counts too.
                None => (delta.revision, delta.time_ms) >= (snapshot.revision, snapshot.time_ms),
            };
            // The time of a delta that the snapshot includes is irrelevant, and may be wrong.
            let is_newer = delta.revision > snapshot.revision || (delta.revision == snapshot.revision && has_newer_side);
            let is_beyond = match until {
                ReplayTarget::Time(wanted) if is_newer && segment::hides_time(&delta, self.reached.time_ms, wanted) => {
                    return Err(SnapshotError::Refused(format!(
                        "{} does not record when the revisions after {} were written: use --to-revision",
                        path.display(),
                        self.reached.revision
                    )));
                }
                ReplayTarget::Time(wanted) => is_newer && delta.time_ms > wanted,
                ReplayTarget::Revision(wanted) => delta.revision > wanted,
                ReplayTarget::Newest => false,
            };
            let rows = std::mem::take(&mut delta.rows);
            let period = delta.earliest_ms.unwrap_or(self.reached.time_ms).min(delta.time_ms)..=delta.time_ms;
            if is_beyond {
                if let ReplayTarget::Revision(wanted) = until {
                    self.apply_rows(path, rows.into_iter().take_while(|row| row.main <= wanted), wanted, &period)?;
                }
                let skipped: Vec<Delta> = std::iter::once(delta).chain(deltas).collect();
                self.next_auth_version = side::auth_gap_before(&skipped);
                self.side.set_later(skipped.into_iter().flat_map(|delta| delta.side));
                return Ok(true);
            }
            let is_only_a_part = rows.first().is_some_and(|row| row.main > delta.revision);
            self.apply_rows(path, rows.into_iter(), delta.revision, &period)?;
            if is_newer && !is_only_a_part {
                self.reached.time_ms = delta.time_ms;
            }
            if has_newer_side {
                // In a backlog, the delta that would correct outdated rows may lie beyond the target.
                if let Some(early) = self.early.take().filter(|_| !delta.has_undated_auth) {
                    self.side.apply(path, &early)?;
                }
                self.side.apply(path, &delta)?;
                self.next_auth_version = side::auth_gap_after(&delta);
                if delta.compacted > self.store.compact_revision() && delta.compacted <= self.reached.revision {
                    self.store.compact(delta.compacted).map_err(|e| failed(path, e))?;
                }
            } else if position.is_some() {
                self.early = None;
            } else if delta.side_whole || !delta.side.is_empty() {
                self.early = Some(delta);
            }
        }
        Ok(false)
    }

    /// Applies the revisions up to `complete`, and keeps the rows of a later one.
    fn apply_rows(
        &mut self,
        path: &Path,
        rows: impl Iterator<Item = Row>,
        complete: i64,
        period: &RangeInclusive<i64>,
    ) -> Result<(), SnapshotError> {
        let (store, known, apply_row) = (self.store, self.reached.revision, self.apply_row);
        let mut rows = rows.skip_while(|row| row.main <= known).peekable();
        if let Some(first) = rows.peek() {
            self.partial.continue_with(path, first)?;
        }
        self.partial.drain_through(complete, |row| apply_row(store, path, row, period))?;
        for row in rows {
            match row.main <= complete {
                true => apply_row(store, path, row, period)?,
                false => self.partial.push(path, &row)?,
            }
        }
        self.reached.revision = known.max(complete);
        store.replayed(self.reached.revision);
        Ok(())
    }
}
