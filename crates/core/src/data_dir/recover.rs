//! Recover: what a member's folder holds, read without changing it, and a cluster of one out of it when its cluster is lost for good.
//!
//! In: folders of members that do not run. Out: a [`MemberDiskState`] of each; and of one of them a member alone, under a new cluster id, so that
//! those left behind are unknown to it. Entries that the log holds count as committed, as in [`super::force_new_cluster`].
//! The order of effects: the rows name the recovery, then take up the log and stand alone, durably; the new log waits beside the old one; the identity names
//! the new cluster, which decides; the new log takes its place. A recovery cut short before the decision is carried out again under
//! the same id; after it, the next start puts the log in place.
//! Invariant: a folder whose rows name a recovery that its identity does not know never serves.

use super::force_new_cluster::{apply, apply_log};
use super::identity::{VolumeOwner, read_stamped, write_identity};
use super::open::{open_log, open_read_only, open_state, settle};
use super::raft_types::{conf_state, configuration};
use super::settings::{DiskSettings, Paths};
use super::start_error::StartError;
use crate::env::failpoint::{self, Failpoint};
use crate::env::files::{FileLock, Files};
use crate::mvcc::Store;
use crate::state::{AppliedPosition, StateMachine};
use crate::wal::{Group, HardState, Identity, Replay, SnapshotMark, replace};
use prost::Message as _;
use quorate_proto::state::{Member, Recovery};
use raft::eraftpb::{ConfChangeType, ConfState};
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// What a member's folder holds.
pub struct MemberDiskState {
    pub identity: Identity,
    pub stamp: VolumeOwner,
    /// Term and index of the newest entry of the log: the larger, the more the member has.
    pub last: (u64, u64),
    /// The newest entry that the member knew to be committed.
    pub committed: u64,
    /// The newest entry in the durable rows.
    pub applied: u64,
    /// The revision once every entry of the log is applied.
    pub revision: i64,
    /// The newest entry's time, in milliseconds since 1970; 0 before the first write.
    pub written_ms: i64,
    /// The members as the log's end has them.
    pub members: Vec<Member>,
    /// Raft's distinct voter sets, from the durable rows to the end of the log. Each is sorted.
    pub voters: Vec<Vec<u64>>,
    /// The recoveries behind this data.
    pub recoveries: Vec<Recovery>,
    /// The cluster has found this member's data to differ from the majority's, and they were not rebuilt since.
    pub fenced: bool,
    /// A recovery of this folder that was begun and cut short.
    pub begun: Option<String>,
    /// Keeps others from opening the folder as long as the survey lives.
    _lock: Box<dyn FileLock>,
}

impl MemberDiskState {
    /// This member on its own list.
    pub fn own(&self) -> Option<&Member> {
        self.members.iter().find(|m| m.id == self.identity.member)
    }
}

pub(super) fn no_member() -> StartError {
    StartError::Raft("it holds no member".into())
}

/// Reads a member's folder; nothing in it is changed.
///
/// # Errors
/// As a start on the folder: in use, damaged, foreign, or no member at all.
pub fn survey(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<MemberDiskState, StartError> {
    let (identity, stamp) = read_stamped(&settings.data_dir)?.ok_or_else(no_member)?;
    let paths = Paths::of(settings, "member");
    let (replay, lock) = replace::inspect(&paths.wal, identity, files)?;
    let machine = open_read_only(&paths, settings, &replay)?;
    finish_survey((identity, stamp), replay, machine, lock)
}

/// The store of a member that does not run, to be read. Nothing in its folder is changed.
pub struct OfflineMember {
    pub store: Arc<Store>,
    pub(super) machine: StateMachine,
    pub(super) identity: Identity,
    /// As [`MemberDiskState::last`].
    pub(super) last: (u64, u64),
    /// Keeps others from opening the folder meanwhile.
    _lock: Box<dyn FileLock>,
}

/// Opens the store of a member that does not run, with every entry that its log holds.
///
/// # Errors
/// As [`survey`], and when the cluster found the member's data to differ from the others'.
pub fn open_still(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<OfflineMember, StartError> {
    let (identity, _) = read_stamped(&settings.data_dir)?.ok_or_else(no_member)?;
    let paths = Paths::of(settings, "member");
    let (replay, lock) = replace::inspect(&paths.wal, identity, files)?;
    let mut machine = open_read_only(&paths, settings, &replay)?;
    let last = last_position(&machine, &replay);
    catch_up(&mut machine, &replay)?;
    refuse_fenced(&machine, identity.member)?;
    Ok(OfflineMember { store: machine.store().clone(), machine, identity, last, _lock: lock })
}

/// Refuses data that the cluster found to differ from the others'.
pub(super) fn refuse_fenced(machine: &StateMachine, member: u64) -> Result<(), StartError> {
    match machine.shared().fenced_at(member) {
        Some(_) => {
            let why = "this member's data differs from the other members': use another member's data directory";
            Err(StartError::Raft(why.into()))
        }
        None => Ok(()),
    }
}

/// Applies the log after the rows, in memory only. Returns every voter set that Raft had meanwhile.
fn catch_up(machine: &mut StateMachine, replay: &Replay) -> Result<Vec<Vec<u64>>, StartError> {
    let conf = conf_state(machine.configuration()?.unwrap_or_default());
    let mut voters = conf.voters.clone();
    let mut sets = vec![conf.voters, conf.voters_outgoing];
    for entry in replay.entries_after(machine.position().index) {
        for step in apply(machine, entry?)? {
            voters.retain(|id| *id != step.node_id);
            voters.extend((step.get_change_type() == ConfChangeType::AddNode).then_some(step.node_id));
            sets.push(voters.clone());
        }
    }
    Ok(sets)
}

/// Returns the term and index of the newest entry, before `machine` has applied the log.
fn last_position(machine: &StateMachine, replay: &Replay) -> (u64, u64) {
    let (applied, mark) = (machine.position(), replay.snapshot.as_ref().map_or((0, 0), |s| (s.term, s.index)));
    replay.last.unwrap_or(mark.max((applied.term, applied.index)))
}

fn finish_survey(
    (identity, stamp): (Identity, VolumeOwner),
    replay: Replay,
    mut machine: StateMachine,
    lock: Box<dyn FileLock>,
) -> Result<MemberDiskState, StartError> {
    let applied = machine.position();
    let last = last_position(&machine, &replay);
    let mut voters = catch_up(&mut machine, &replay)?;
    let members = machine.shared().members().to_vec();
    voters.iter_mut().for_each(|v| v.sort_unstable());
    voters.sort();
    voters.dedup();
    voters.retain(|v| !v.is_empty());
    let recoveries = machine.shared().recoveries().to_vec();
    Ok(MemberDiskState {
        identity,
        stamp,
        last,
        committed: replay.hard_state.commit.max(applied.index),
        applied: applied.index,
        revision: machine.store().revision(),
        written_ms: machine.position().time_ms,
        members,
        voters,
        fenced: machine.shared().fenced_at(identity.member).is_some(),
        begun: recoveries.iter().find(|r| r.former == identity.cluster).map(|r| r.id.clone()),
        recoveries,
        _lock: lock,
    })
}

/// What a recovery is asked for with.
#[derive(Clone, Debug, Default)]
pub struct RecoveryOptions {
    /// Tells this recovery from others; carried out under the same id again, it is the same one.
    pub id: String,
    /// The member's name from now on; as it was when `None`.
    pub name: Option<String>,
    /// Its peer URLs from now on; as they were when empty.
    pub peer_urls: Vec<String>,
    /// Raises the revision by 1,000,000,000 and marks it compacted.
    pub bumps_revision: bool,
}

/// Exceeds the number of revisions that the surviving member can plausibly have missed.
const REVISION_BUMP: i64 = 1_000_000_000;

/// Returns true if an interrupted run of the recovery `id` has already raised the revision.
///
/// Only a recovery's final checkpoint stores both its record and the entry at `last_index`. That run
/// may have kept the revision, as `quorate recover` does, so this also checks the revision.
fn is_bumped(machine: &StateMachine, id: &str, last_index: u64) -> bool {
    let store = machine.store();
    machine.shared().recoveries().iter().any(|recovery| recovery.id == id && recovery.index == last_index)
        && machine.position().index == last_index
        && store.revision() > REVISION_BUMP
        && store.compact_revision() == store.revision()
}

/// Raises the revision and marks it compacted, so that no revision of a lost write is used again.
///
/// Does nothing while the cluster replicates another one. It must keep the source's revisions, and
/// receives the lost writes again.
fn bump_revision(machine: &StateMachine) -> Result<(), StartError> {
    let (store, shared) = (machine.store(), machine.shared());
    if shared.is_importing() || shared.lease_hold_ms() > shared.time_ms() {
        return Ok(());
    }
    if store.revision() >= i64::MAX - REVISION_BUMP {
        return Err(StartError::Raft(format!("revision {} is too large to be raised: use `quorate recover`", store.revision())));
    }
    let revision = store.revision() + REVISION_BUMP;
    store.replayed(revision);
    store.compact(revision).map_err(|e| StartError::Raft(format!("cannot compact at revision {revision}: {e}")))
}

/// The id of the cluster that follows on another one by a recovery.
pub fn recovered_cluster(former: u64, id: &str) -> u64 {
    (0u8..)
        .map(|salt| {
            let digest = Sha256::new().chain_update(former.to_be_bytes()).chain_update(id).chain_update([salt]).finalize();
            u64::from_be_bytes(digest[..8].try_into().expect("a digest is longer"))
        })
        // 0 stands for no cluster.
        .find(|cluster| *cluster != 0 && *cluster != former)
        .expect("digests differ")
}

/// Makes the member in a folder a cluster of its own under a new id. Where it then stands, and the new id. A folder that went through
/// this very recovery is left as it is.
///
/// # Errors
/// As a start on the folder would have, and when the member is not on its own list or has none of its cluster's data.
pub fn recover(
    settings: &DiskSettings,
    asked: &RecoveryOptions,
    files: &Arc<dyn Files>,
) -> Result<(Option<AppliedPosition>, Identity), StartError> {
    let (former, mut stamp) = read_stamped(&settings.data_dir)?.ok_or_else(no_member)?;
    let paths = Paths::of(settings, "member");
    settle(&paths, settings, former, files)?;
    if stamp.recovered.contains(&asked.id) {
        return Ok((None, former));
    }
    let own = former.member;
    let identity = Identity { cluster: recovered_cluster(former.cluster, &asked.id), member: own };
    let (wal, replay) = open_log(&paths, settings, former, files)?;
    let (position, hard_state) = {
        let (store, mut machine) = open_state(&paths, settings, &replay)?;
        let hard_state = replay.hard_state;
        let begin = machine.position();
        let (term, index) = replay.last.unwrap_or((begin.term, begin.index));
        if index == 0 {
            return Err(StartError::Raft("the member never received any of its cluster's data: nothing to recover".into()));
        }
        let should_bump = asked.bumps_revision && !is_bumped(&machine, &asked.id, index);
        // Before anything else: rows that went further than what was known to be committed must never serve the old cluster.
        machine.begin_recovery(Recovery {
            former: former.cluster,
            cluster: identity.cluster,
            id: asked.id.clone(),
            member: own,
            index,
            term,
        });
        apply_log(&mut machine, &replay)?;
        if !machine.stand_alone_as(own, asked.name.as_deref(), &asked.peer_urls) {
            return Err(StartError::Raft(format!(
                "member {own:016x} is not in its own member list: it was removed, or never joined"
            )));
        }
        if should_bump {
            bump_revision(&machine)?;
        }
        let position = machine.position();
        machine.put_configuration(&configuration(&alone(own)));
        machine.settle(true);
        store.checkpoint(true)?;
        (position, hard_state)
    };
    failpoint::visit(Failpoint::RecoverRows);
    wal.close()?;
    let first = Group {
        hard_state: Some(HardState { term: hard_state.term.max(position.term), vote: 0, commit: position.index }),
        snapshot: Some(SnapshotMark { index: position.index, term: position.term, conf: alone(own).encode_to_vec().into() }),
        must_sync: true,
        ..Default::default()
    };
    replace::prepare(&paths.wal, identity, first, files)?;
    failpoint::visit(Failpoint::RecoverLog);
    stamp.recovered.push(asked.id.clone());
    write_identity(&paths.dir, identity, &stamp)?;
    failpoint::visit(Failpoint::RecoverIdentity);
    replace::settle(&paths.wal, identity, files)?;
    Ok((Some(position), identity))
}

fn alone(own: u64) -> ConfState {
    ConfState { voters: vec![own], ..Default::default() }
}
