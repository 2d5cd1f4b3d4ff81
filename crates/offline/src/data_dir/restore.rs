//! Restore: a member of a new cluster out of a snapshot file or of another member's data directory, and a store to read where no member is to
//! run.

use super::bootstrap::{BootstrapPlan, discard_unfinished, found};
use super::download;
use super::exactness::replay_loose_files;
use super::identity::holds_etcd_data;
use super::member_rows::{is_member, take_over};
use super::open::open_rows;
use super::raise::raise_revision;
use super::settings::DiskSettings;
use super::start_error::{StartError, io};
use crate::engine::schema::sys;
use crate::engine::{self, ColumnFamilyId, RocksEngine};
use crate::env::files::Files;
use crate::mvcc::Store;
use crate::snapshot::{self, ReplayResult, RestoreOptions, Restoring, SnapshotError, USE_ANOTHER_DIRECTORY, WalOutline};
use crate::state::{ApplyError, FEATURE_LEVEL, StateMachine};
use bytes::Bytes;
use prost::Message;
use quorate_backup::download::Download;
use quorate_backup::restore::BINDING_FILE;
use quorate_cli::exit_code;
use quorate_cli::private;
use quorate_proto::entry::{Batch, command::Op};
use quorate_proto::state::Applied;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

/// The file in `member` that [`RestoreOptions::marks_single_member`] creates. It lists the member's peer URLs.
pub const RESTORED_ALONE: &str = "restored-alone";

/// The input of a [`restore`].
pub enum RestoreSource<'a> {
    /// A snapshot file, or the data directory of a stopped member.
    Path(&'a Path),
    /// The files of a plan, from a backup store.
    Download(Box<Download>),
}

impl<'a, P: AsRef<Path> + ?Sized> From<&'a P> for RestoreSource<'a> {
    fn from(path: &'a P) -> Self {
        Self::Path(path.as_ref())
    }
}

/// Checks a snapshot file before a restore with the same `options`. See [`snapshot::verify_for_restore`].
///
/// # Errors
/// When it is damaged, or of a newer program than this one.
pub fn verify_snapshot(file: &Path, options: &mut RestoreOptions) -> Result<(), StartError> {
    // A member's own rows are looked at when they are taken over, before anything is made of them. What can be read only once is checked while
    // it is restored, and makes no member before its end was read.
    if is_member(file) || snapshot::is_pipe(file) {
        return Ok(());
    }
    Ok(snapshot::verify_for_restore(file, options, FEATURE_LEVEL)?)
}

/// Creates a member of a new cluster from `source`. Every restore is a call of this function, and the member appears only
/// after all its checks. Each initial member of the cluster restores the same source.
///
/// # Errors
/// Fails if the data directory has a member, if `source` is damaged, in use or has a shortfall that `options` do not accept,
/// or if the disk fails. No member is created then.
pub fn restore<'a>(
    source: impl Into<RestoreSource<'a>>,
    settings: &DiskSettings,
    founding: &BootstrapPlan,
    options: &RestoreOptions,
    files: &Arc<dyn Files>,
) -> Result<ReplayResult, StartError> {
    if settings.data_dir.join("member").exists() {
        let dir = settings.data_dir.display();
        return Err(SnapshotError::Refused(format!("{dir} already holds a member; {USE_ANOTHER_DIRECTORY}")).into());
    }
    let mut reached = ReplayResult::default();
    let made = found(settings, founding, founding.restored_index(), files, |db| {
        reached = match source.into() {
            RestoreSource::Download(files) => download::load(*files, db, settings, options)?,
            RestoreSource::Path(dir) if is_member(dir) => replay_loose_files(take_over(dir, db, settings, files)?, options)?,
            RestoreSource::Path(file) => replay_loose_files(read_rows(file, db, settings, options)?, options)?,
        };
        if let ([member], true) = (&founding.members[..], options.marks_single_member) {
            write_durably(&db.with_file_name(RESTORED_ALONE), member.peer_urls.join(",").as_bytes())?;
        }
        if let Some(binding) = &options.binding {
            write_durably(&db.with_file_name(BINDING_FILE), &serde_json::to_vec(binding).expect("plain data"))?;
        }
        if options.raises_revision { raise_restored(db, settings, founding) } else { Ok(()) }
    });
    if made.is_err() {
        let _ = discard_unfinished(settings, files);
    }
    made.map(|()| reached)
}

/// Creates a file of the unfinished member. [`found`] syncs the directory.
fn write_durably(path: &Path, content: &[u8]) -> Result<(), StartError> {
    private::create_file(path).and_then(|mut file| file.write_all(content).and_then(|()| file.sync_all())).map_err(io(path))
}

/// Raises the revision of the restored database in `folder`. Several members must agree on the new
/// revision, so they leave the raise to their first leader.
fn raise_restored(folder: &Path, settings: &DiskSettings, founding: &BootstrapPlan) -> Result<(), StartError> {
    let store = open_rows(folder, settings)?;
    // With other revisions, a restored standby is no copy of its source.
    store.put_sys(sys::single(sys::LEASE_HOLD), None);
    if founding.members.len() == 1 {
        raise_revision(&store)?;
    } else if store.revision() < i64::MAX / 2 {
        store.defer_raise();
    } else {
        // The members would stop at their first entry.
        return Err(SnapshotError::Refused(format!("revision {} is too large to be raised", store.revision())).into());
    }
    StateMachine::open_without_leases(store.clone())?.settle(true);
    store.checkpoint(true)?;
    Ok(())
}

/// Fails if `dir` is etcd's data directory and may have v2 keys, which no conversion carries over.
///
/// # Errors
/// The text names a key, or the reason why the v2 store is unreadable.
pub fn check_v2_keys(dir: &Path) -> Result<(), StartError> {
    check_v2_keys_with(dir, &WalOutline::default())
}

pub(super) fn check_v2_keys_with(dir: &Path, wal: &WalOutline) -> Result<(), StartError> {
    if !holds_etcd_data(dir) {
        return Ok(());
    }
    let why = match snapshot::etcd_v2_keys(dir, wal) {
        Ok(keys) if keys.is_empty() => return Ok(()),
        Ok(keys) => format!("etcd's v2 store has {} keys, such as {:?}, which would be lost", keys.len(), keys[0]),
        Err(running @ SnapshotError::Refused(_)) => return Err(running.into()),
        Err(error) => format!("etcd's v2 store may have keys that would be lost, and cannot be read ({error})"),
    };
    let remedy = "Save them through etcd's v2 API, and pass --discard-v2-keys (to a member, QUORATE_DISCARD_V2_KEYS=true)";
    Err(StartError::Conversion { text: format!("{why}; nothing was changed. {remedy}"), code: exit_code::WRONG_DATA })
}

fn read_rows(file: &Path, folder: &Path, settings: &DiskSettings, options: &RestoreOptions) -> Result<Restoring, StartError> {
    if !options.discards_v2_keys {
        check_v2_keys(file)?;
    }
    private::create_dir(folder).map_err(io(folder))?;
    let mut rows = Restoring::begin(file, folder, settings.rocks, options)?;
    apply_requests(&mut rows, settings)?;
    Ok(rows)
}

/// Applies the entries of etcd's WAL that its database lacks.
pub(super) fn apply_requests(rows: &mut Restoring, settings: &DiskSettings) -> Result<(), SnapshotError> {
    let requests = std::mem::take(&mut rows.requests);
    if !requests.is_empty() {
        rows.applied = take_up(rows, requests, settings)?;
    }
    Ok(())
}

/// The store of a snapshot file, read without making a member of it: its rows lie in `folder`, which the caller removes afterwards.
///
/// # Errors
/// When the file is damaged or the folder cannot be written.
pub fn open_snapshot(
    file: &Path,
    folder: &Path,
    settings: &DiskSettings,
    options: &RestoreOptions,
) -> Result<Arc<Store>, StartError> {
    Ok(load_snapshot(file, folder, settings, options)?.0)
}

/// Works like [`open_snapshot`], and also returns the state that was reached.
///
/// # Errors
/// As [`open_snapshot`].
pub fn load_snapshot(
    file: &Path,
    folder: &Path,
    settings: &DiskSettings,
    options: &RestoreOptions,
) -> Result<(Arc<Store>, ReplayResult), StartError> {
    let reached = replay_loose_files(read_rows(file, folder, settings, options)?, options)?;
    let store = open_rows(folder, settings)?;
    if options.raises_revision {
        raise_revision(&store)?;
    }
    Ok((store, reached))
}

/// The store of what can still be read of a damaged snapshot, to look things up in, and what is lost. Its rows lie in `folder`, as above.
///
/// # Errors
/// When nothing of the file can be read, or the folder cannot be written.
pub fn open_damaged_snapshot(file: &Path, folder: &Path, settings: &DiskSettings) -> Result<(Arc<Store>, Vec<String>), StartError> {
    // What an attempt to read it as a whole one has left.
    let _ = std::fs::remove_dir_all(folder);
    private::create_dir(folder).map_err(io(folder))?;
    let base = Arc::new(RocksEngine::open(folder, settings.rocks)?);
    let lost = snapshot::salvage(file, base.as_ref())?;
    Ok((Arc::new(Store::open(base, settings.delta)?), lost))
}

/// Does what etcd's log has beyond its database, as a member here would.
fn take_up(rows: &Restoring, requests: Vec<Bytes>, settings: &DiskSettings) -> Result<Applied, SnapshotError> {
    let refused = |why: String| {
        let text = "the log of that etcd is ahead of its database, with entries that cannot be converted";
        SnapshotError::Refused(format!("{text} ({why}): start that etcd, write one key and stop it. Then its database is complete"))
    };
    // The store takes its revision from this row.
    let mut batch = engine::Batch::default();
    batch.put(ColumnFamilyId::Sys, sys::single(sys::APPLIED), rows.applied.encode_to_vec());
    rows.base.write(batch)?;
    let store = Arc::new(Store::open(rows.base.clone(), settings.delta)?);
    let mut machine = StateMachine::open(store.clone())?;
    for (request, index) in requests.into_iter().zip(1..) {
        let Some(proposal) = snapshot::etcd_proposal(request).map_err(refused)? else { continue };
        let is_txn = matches!(proposal.command.as_ref().and_then(|command| command.op.as_ref()), Some(Op::Txn(_)));
        let batch = Batch { version: 1, time_ms: 0, proposals: vec![proposal] };
        let results = machine.apply(index, 1, batch.encode_to_vec().into(), &())?.results;
        // Older versions of etcd check fewer permissions of a transaction, and may have acknowledged this one.
        if is_txn && results.iter().any(|result| result.answer.result.as_ref().is_err_and(ApplyError::is_permission_denied)) {
            return Err(refused("a transaction that only some versions of etcd permit".into()));
        }
        if machine.settle(false) {
            store.checkpoint(false)?;
        }
    }
    machine.settle(true);
    store.checkpoint(false)?;
    Ok(Applied { revision: store.revision(), ..rows.applied.clone() })
}
