//! Founding: an empty folder becomes a member's.
//!
//! In: who founds the cluster, the settings. Out: a folder with identity, log and rows, made whole or not at all.

use super::identity::{VolumeOwner, read_unfinished, write_identity};
use super::open::open_rows;
use super::origin::hash_content;
use super::raft_types::configuration;
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, io};
use crate::env::failpoint::{self, Failpoint};
use crate::env::files::Files;
use crate::mvcc::Store;
use crate::state::StateMachine;
use crate::wal::{Group, HardState as LogHardState, Identity, Replay, SnapshotMark, Wal, WalError, replace};
use prost::Message as _;
use quorate_proto::state::Member;
use raft::eraftpb::ConfState;
use std::path::Path;
use std::sync::Arc;

/// The index of the Raft snapshot with which an empty cluster starts.
pub const EMPTY_INDEX: u64 = 1;
/// The index with which a restored cluster starts. Raft assumes equal state at equal positions, so
/// a listed member that starts empty must be behind the restored ones in order to get their data.
pub(super) const RESTORED_INDEX: u64 = 2;

/// How an empty folder becomes a member. The founding of a cluster is the same on each of its first members.
#[derive(Clone, Debug, Default)]
pub struct BootstrapPlan {
    pub cluster_id: u64,
    pub member_id: u64,
    /// The first members; of a cluster that is joined, its members as one of them told.
    pub members: Vec<Member>,
    /// The cluster exists already and lists this member: everything comes from there.
    pub joins: bool,
    pub stamp: VolumeOwner,
    /// The lowest Raft term of a new cluster. Clients may take a lower term under a known cluster ID for a stale member.
    pub term: u64,
    /// The lowest Raft index of a restored cluster. etcd's tokens contain an index, and its clients may remember one.
    pub index: u64,
    /// The origin of a restored cluster, if the caller has hashed the content.
    pub origin: Option<u64>,
}

impl BootstrapPlan {
    /// Returns the index at which the log of a restored member starts.
    pub fn restored_index(&self) -> u64 {
        self.index.max(RESTORED_INDEX)
    }

    /// Returns the seed of a restored cluster's origin. Equal content at different indexes, as after two switches of an idle
    /// cluster, starts different histories.
    pub fn origin_seed(&self, index: u64) -> u64 {
        self.cluster_id ^ index.saturating_sub(RESTORED_INDEX)
    }

    /// Who joins has no vote and no say before the cluster's own log tells it the configuration.
    pub fn conf_state(&self) -> ConfState {
        let counts = |learner: bool| {
            let members = self.members.iter().filter(|m| !self.joins && m.learner == learner);
            members.map(|m| m.id).collect()
        };
        ConfState { voters: counts(false), learners: counts(true), ..Default::default() }
    }
}

/// What a founding member's log begins with. The cluster's log begins after a snapshot that every founding member makes for itself,
/// so that one that starts empty later can only join by a real snapshot.
pub(super) fn first_group(conf: &ConfState, term: u64, index: u64) -> Group {
    Group {
        hard_state: Some(LogHardState { term: term.max(1), vote: 0, commit: index }),
        snapshot: Some(SnapshotMark { index, term: 1, conf: conf.encode_to_vec().into() }),
        must_sync: true,
        ..Default::default()
    }
}

/// Writes the rows that a founding member begins with, durably.
pub(super) fn found_rows(store: &Arc<Store>, founding: &BootstrapPlan, conf: &ConfState, index: u64) -> Result<(), StartError> {
    let mut machine = StateMachine::open_without_leases(store.clone())?;
    let origin = match founding.origin {
        Some(origin) => origin,
        None if index > EMPTY_INDEX => hash_content(&machine, founding.origin_seed(index))?,
        None => 0,
    };
    machine.put_configuration(&configuration(conf));
    // The members of a cluster that is joined are written down as well: this one must be able to answer them before it has their rows.
    let (index, term) = if founding.joins { (0, 0) } else { (index, 1) };
    machine.found(founding.members.clone(), index, term, origin);
    machine.settle(true);
    store.checkpoint(true)?;
    Ok(())
}

/// Makes a new member's log and rows where there are none, without a folder round them: for a simulation.
#[cfg(feature = "simulation")]
pub(crate) fn found_in_place(
    founding: &BootstrapPlan,
    is_restored: bool,
    dir: &Path,
    files: Arc<dyn Files>,
    options: crate::wal::Options,
    store: &Arc<Store>,
) -> Result<(), StartError> {
    let conf = founding.conf_state();
    let index = if is_restored { founding.restored_index() } else { EMPTY_INDEX };
    let identity = Identity { cluster: founding.cluster_id, member: founding.member_id };
    let mut wal = Wal::create_with(dir, identity, files, options)?;
    if !founding.joins {
        wal.append(&[first_group(&conf, founding.term, index)])?;
    }
    wal.close()?;
    found_rows(store, founding, &conf, index)
}

/// Fails if the WAL in `dir` holds more than an interrupted [`found`] at `index` leaves.
pub(super) fn check_leftover_wal(dir: &Path, replay: &Replay, index: u64) -> Result<(), StartError> {
    match replay.last.is_some() || replay.snapshot.as_ref().is_some_and(|mark| mark.index > index) {
        true => Err(StartError::OrphanedWal { dir: dir.to_owned() }),
        false => Ok(()),
    }
}

/// Returns true if the WAL belongs to an unfinished [`found`] in this data directory, and no member has used it.
pub(super) fn has_unfinished_wal(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<bool, StartError> {
    let new = Paths::of(settings, "member.new");
    let Some(identity) = read_unfinished(&new.dir) else { return Ok(false) };
    match replace::inspect(&new.wal, identity, files) {
        Ok((replay, _lock)) => Ok(check_leftover_wal(&new.wal, &replay, RESTORED_INDEX).is_ok()),
        Err(error @ WalError::Locked { .. }) => Err(error.into()),
        Err(_) => Ok(false),
    }
}

/// Removes the files of a [`found`] that failed or was interrupted. The next one may have another identity.
///
/// # Errors
/// Fails if another process is still creating the member, or if the disk fails.
pub fn discard_unfinished(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<(), StartError> {
    let new = Paths::of(settings, "member.new");
    let is_own_wal = match settings.wal_dir {
        Some(_) => has_unfinished_wal(settings, files)?,
        None => Wal::exists(&new.wal, files).map_err(io(&new.wal))?,
    };
    let _lock = is_own_wal.then(|| replace::discard(&new.wal, files)).transpose()?;
    match std::fs::remove_dir_all(&new.dir) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(io(&new.dir)(e)),
        _ => Ok(()),
    }
}

/// Writes a founding member's files and gives the folder its name. `rows` may put rows into the folder it is told first.
/// The log starts after a snapshot at `index`.
pub fn found(
    settings: &DiskSettings,
    founding: &BootstrapPlan,
    index: u64,
    files: &Arc<dyn Files>,
    rows: impl FnOnce(&Path) -> Result<(), StartError>,
) -> Result<(), StartError> {
    let new = Paths::of(settings, "member.new");
    discard_unfinished(settings, files)?;
    files.create_dir(&new.dir).map_err(io(&new.dir))?;
    let conf = founding.conf_state();
    let identity = Identity { cluster: founding.cluster_id, member: founding.member_id };
    let mut wal = match settings.wal_dir {
        // A log in a folder of its own is not under the name that comes last: one without entries was left by a start cut short.
        Some(_) if Wal::exists(&new.wal, files).map_err(io(&new.wal))? => {
            let (wal, replay) = Wal::open(&new.wal, identity, files.clone())?;
            check_leftover_wal(&new.wal, &replay, index)?;
            wal
        }
        _ => {
            // This file proves to `discard_unfinished` that a WAL in a separate directory is this attempt's.
            if settings.wal_dir.is_some() {
                write_identity(&new.dir, identity, &founding.stamp)?;
            }
            Wal::create(&new.wal, identity, files.clone())?
        }
    };
    // A failed restore must leave no snapshot in a separate WAL directory.
    rows(&new.db())?;
    if !founding.joins {
        wal.append(&[first_group(&conf, founding.term, index)])?;
    }
    failpoint::visit(Failpoint::FoundLog);
    let store = open_rows(&new.db(), settings)?;
    found_rows(&store, founding, &conf, index)?;
    drop(store);
    write_identity(&new.dir, identity, &founding.stamp)?;
    // Until here, the WAL's lock keeps another process from discarding these files.
    wal.close()?;
    let real = Paths::of(settings, "member");
    failpoint::visit(Failpoint::FoundBeforeRename);
    std::fs::rename(&new.dir, &real.dir).map_err(io(&real.dir))?;
    failpoint::visit(Failpoint::FoundAfterRename);
    std::fs::File::open(&settings.data_dir).and_then(|f| f.sync_all()).map_err(io(&settings.data_dir))
}
