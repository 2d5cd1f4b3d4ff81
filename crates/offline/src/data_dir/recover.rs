//! Reads a stopped member, and reduces a lost cluster to that member.
//!
//! [`recover`] gives the cluster a new ID, so that it rejects the former members. [`stand_alone`]
//! implements `--force-new-cluster`, which keeps the ID and the revision, as in etcd.
//!
//! A recovery first makes its record and the new state durable in the database, and prepares a new WAL
//! beside the old one. Writing the identity file then commits it, and the new WAL takes its place. A
//! recovery that is interrupted before the commit runs again under the same ID; after the commit, the
//! next start completes it. A database that records a recovery which its identity lacks never serves.

use super::apply_log::{apply, apply_log};
use super::has_data::{has_data, no_data, require_data};
use super::identity::{VolumeOwner, read_stamped, write_identity};
use super::open::{check_consistent, open_for_membership, open_log, open_read_only, open_state, refuse_half_recovered, settle};
use super::raft_types::{conf_state, configuration};
use super::raise::raise_revision;
use super::settings::{DiskSettings, Paths};
use super::start_error::{StartError, no_log};
use crate::env::failpoint::{self, Failpoint};
use crate::env::files::{FileLock, Files};
use crate::mvcc::Store;
use crate::state::{AppliedPosition, StateMachine};
use crate::wal::{Group, HardState, Identity, LogEntry, Replay, SnapshotMark, replace};
use prost::Message as _;
use quorate_proto::state::{Member, Recovery};
use raft::eraftpb::{ConfChangeType, ConfState, EntryType};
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
    /// False while the member waits for its first snapshot.
    pub has_data: bool,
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
    let (replay, lock) = replace::inspect(&paths.wal, identity, files).map_err(|error| no_log(error, &paths.wal))?;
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

impl OfflineMember {
    /// Completes a pending raise in memory, for a copy that etcd is to serve.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub fn complete_raise(&self) -> Result<(), StartError> {
        if self.store.has_pending_raise()? {
            check_consistent(&self.machine)?;
            raise_revision(&self.store)?;
        }
        Ok(())
    }
}

/// Opens the store of a member that does not run, with every entry that its log holds.
///
/// # Errors
/// As [`survey`], and if the member has no data yet, or the cluster found its data to differ from the others'.
pub fn open_still(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<OfflineMember, StartError> {
    let member = open_even_if_empty(settings, files)?;
    require_data(&member.machine, &settings.data_dir).map(|()| member)
}

/// Works like [`open_still`], but accepts a member without data.
pub(super) fn open_even_if_empty(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<OfflineMember, StartError> {
    let (identity, _) = read_stamped(&settings.data_dir)?.ok_or_else(no_member)?;
    let paths = Paths::of(settings, "member");
    let (replay, lock) = replace::inspect(&paths.wal, identity, files)?;
    let mut machine = open_read_only(&paths, settings, &replay)?;
    let last = last_position(&machine, &replay);
    catch_up(&mut machine, &replay, |_| {})?;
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

/// Applies the WAL in memory, each entry as `edit` leaves it. Returns the distinct voter sets that Raft had meanwhile, sorted.
fn catch_up(machine: &mut StateMachine, replay: &Replay, edit: impl Fn(&mut LogEntry)) -> Result<Vec<Vec<u64>>, StartError> {
    let conf = conf_state(machine.configuration()?.unwrap_or_default());
    let mut voters = conf.voters.clone();
    let mut sets = vec![conf.voters, conf.voters_outgoing];
    for entry in replay.entries_after(machine.position().index) {
        let mut entry = entry?;
        edit(&mut entry);
        for step in apply(machine, entry)? {
            voters.retain(|id| *id != step.node_id);
            voters.extend((step.get_change_type() == ConfChangeType::AddNode).then_some(step.node_id));
            sets.push(voters.clone());
        }
    }
    sets.iter_mut().for_each(|set| set.sort_unstable());
    sets.sort();
    sets.dedup();
    sets.retain(|set| !set.is_empty());
    Ok(sets)
}

/// The membership at the end of a stopped member's WAL.
pub struct Membership {
    pub identity: Identity,
    pub recoveries: Vec<Recovery>,
    members: Vec<Member>,
    voters: Vec<Vec<u64>>,
    has_data: bool,
    last: (u64, u64),
}

impl Membership {
    /// Works like [`survey`], but stays within the member's memory limit, because it applies no command.
    ///
    /// # Errors
    /// As [`survey`].
    pub fn read(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<Self, StartError> {
        let (identity, _) = read_stamped(&settings.data_dir)?.ok_or_else(no_member)?;
        let paths = Paths::of(settings, "member");
        let (replay, _lock) = replace::inspect(&paths.wal, identity, files).map_err(|error| no_log(error, &paths.wal))?;
        let mut machine = open_for_membership(&paths, settings, &replay)?;
        let last = last_position(&machine, &replay);
        let voters = catch_up(&mut machine, &replay, drop_commands)?;
        let (recoveries, members) = (machine.shared().recoveries().to_vec(), machine.shared().members().to_vec());
        Ok(Self { identity, recoveries, members, voters, has_data: has_data(&machine), last })
    }

    /// Works like [`Self::read`], and fails unless a cluster can continue from this member.
    ///
    /// # Errors
    /// As [`survey`], and if the member has no data yet, or was removed.
    pub fn of_survivor(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<Self, StartError> {
        let found = Some(Self::read(settings, files)?).filter(|found| found.has_data).ok_or_else(|| no_data(&settings.data_dir))?;
        let own = found.identity.member;
        if found.members.iter().any(|member| member.id == own) { Ok(found) } else { Err(not_listed(own)) }
    }
}

fn not_listed(member: u64) -> StartError {
    StartError::Raft(format!("member {member:016x} is not in its own member list: it was removed, or never joined"))
}

fn drop_commands(entry: &mut LogEntry) {
    if i32::from(entry.kind) == EntryType::EntryNormal as i32 {
        entry.data.clear();
    }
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
    let voters = catch_up(&mut machine, &replay, |_| {})?;
    let members = machine.shared().members().to_vec();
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
        has_data: has_data(&machine),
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
    /// Keeps the revision and the history, although lost writes may have used later revisions.
    pub keeps_revision: bool,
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
    Membership::of_survivor(settings, files)?;
    let identity = Identity { cluster: recovered_cluster(former.cluster, &asked.id), member: former.member };
    let (wal, replay) = open_log(&paths, settings, former, files)?;
    let (position, first) = reduce_to_member(settings, former, &replay, Some(asked))?;
    failpoint::visit(Failpoint::RecoverRows);
    wal.close()?;
    replace::prepare(&paths.wal, identity, first, files)?;
    failpoint::visit(Failpoint::RecoverLog);
    stamp.recovered.push(asked.id.clone());
    write_identity(&paths.dir, identity, &stamp)?;
    failpoint::visit(Failpoint::RecoverIdentity);
    replace::settle(&paths.wal, identity, files)?;
    Ok((Some(position), identity))
}

/// Removes all other members from the cluster of the member in `settings.data_dir`, unless it has none.
/// Returns the member's position. After a crash, the member starts either alone or as before.
///
/// # Errors
/// As [`recover`].
pub fn stand_alone(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<AppliedPosition, StartError> {
    let Membership { identity, last: (term, index), members, voters, .. } = Membership::of_survivor(settings, files)?;
    // The flag often stays set for later starts, which need no rewrite.
    if members.len() == 1 && voters == [[identity.member]] {
        return Ok(AppliedPosition { index, term, ..AppliedPosition::default() });
    }
    let (mut wal, replay) = open_log(&Paths::of(settings, "member"), settings, identity, files)?;
    let (position, first) = reduce_to_member(settings, identity, &replay, None)?;
    wal.append(&[first])?;
    wal.close()?;
    Ok(position)
}

/// Applies the whole WAL, removes the other members, and makes that durable in the database. Returns
/// the position reached, and the record after which the WAL continues.
fn reduce_to_member(
    settings: &DiskSettings,
    former: Identity,
    replay: &Replay,
    recovery: Option<&RecoveryOptions>,
) -> Result<(AppliedPosition, Group), StartError> {
    let (own, paths) = (former.member, Paths::of(settings, "member"));
    let (store, mut machine) = open_state(&paths, settings, replay)?;
    let (term, index) = last_position(&machine, replay);
    let committed = if let Some(RecoveryOptions { id, .. }) = recovery {
        // This comes first: a database with uncommitted entries must never serve the former cluster.
        let cluster = recovered_cluster(former.cluster, id);
        machine.begin_recovery(Recovery { former: former.cluster, cluster, id: id.clone(), member: own, index, term });
        machine.settle(true);
        store.checkpoint(true)?;
        index
    } else {
        refuse_half_recovered(&machine, former, settings)?;
        replay.hard_state.commit
    };
    apply_log(&mut machine, replay, committed)?;
    let (name, peer_urls) = recovery.map_or((None, &[][..]), |asked| (asked.name.as_deref(), &asked.peer_urls));
    if !machine.stand_alone_as(own, name, peer_urls) {
        return Err(not_listed(own));
    }
    // A standby must keep its source's revisions, and receives the lost writes again.
    let shared = machine.shared();
    let is_standby = shared.is_importing() || shared.is_standby();
    if recovery.is_some_and(|asked| !asked.keeps_revision) && !is_standby {
        raise_revision(&store)?;
    }
    let (position, alone) = (machine.position(), ConfState { voters: vec![own], ..Default::default() });
    machine.put_configuration(&configuration(&alone));
    machine.settle(true);
    store.checkpoint(true)?;
    let HardState { term, vote, .. } = replay.hard_state;
    let vote = if recovery.is_some() { 0 } else { vote };
    let first = Group {
        hard_state: Some(HardState { term: term.max(position.term), vote, commit: position.index }),
        snapshot: Some(SnapshotMark { index: position.index, term: position.term, conf: alone.encode_to_vec().into() }),
        must_sync: true,
        ..Default::default()
    };
    Ok((position, first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::BootstrapPlan;
    use crate::data_dir::open_member;
    use crate::env::files::RealFiles;
    use quorate_proto::state::Member;

    /// Returns the applied index that a crash leaves, after `apply_log` has applied the entries 2 to 21.
    /// Each fills half a memtable, except the one at `change`, which adds a learner.
    fn index_after_a_crash(committed: u64, change: Option<u64>) -> u64 {
        use quorate_proto::entry::{Batch, Command, Proposal, Put, command::Op};
        use raft::eraftpb::{ConfChangeSingle, ConfChangeV2};

        let (dir, files, identity) = (tempfile::tempdir().unwrap(), RealFiles::shared(), Identity { cluster: 1, member: 7 });
        let members = [7, 8].map(|id| Member { id, ..Default::default() }).into();
        let (settings, founding) =
            (DiskSettings::small(dir.path()), BootstrapPlan { cluster_id: 1, member_id: 7, members, ..Default::default() });
        drop(open_member(&settings, Some(&founding), &files).unwrap());
        let entry = |index: u64| {
            let put = Put { key: index.to_string().into(), value: vec![0; 512 << 10].into(), ..Default::default() };
            let proposals = vec![Proposal { command: Some(Command { op: Some(Op::Put(put)) }), ..Default::default() }];
            let changes = vec![ConfChangeSingle { change_type: ConfChangeType::AddLearnerNode.into(), node_id: 9 }];
            let (kind, data) = match change == Some(index) {
                true => (EntryType::EntryConfChangeV2, ConfChangeV2 { changes, ..Default::default() }.encode_to_vec()),
                false => (EntryType::EntryNormal, Batch { version: 1, time_ms: 0, proposals }.encode_to_vec()),
            };
            LogEntry { index, term: 1, kind: kind as u8, context: Default::default(), data: data.into() }
        };
        let paths = Paths::of(&settings, "member");
        let mut wal = open_log(&paths, &settings, identity, &files).unwrap().0;
        wal.append(&[Group { entries: (2..22).map(entry).collect(), must_sync: true, ..Default::default() }]).unwrap();
        wal.close().unwrap();
        let (_wal, replay) = open_log(&paths, &settings, identity, &files).unwrap();
        apply_log(&mut open_state(&paths, &settings, &replay).unwrap().1, &replay, committed).unwrap();
        open_state(&paths, &settings, &replay).unwrap().1.position().index
    }

    #[test]
    fn crash_leaves_no_uncommitted_entry_and_no_membership_change_applied() {
        assert!(index_after_a_crash(21, None) > 15);
        assert!((2..=10).contains(&index_after_a_crash(10, None)));
        assert!((2..10).contains(&index_after_a_crash(21, Some(10))));
    }

    /// A list of files that is damaged where it was relied on is refused and stays as it is: somebody may still mend it.
    #[test]
    fn a_damaged_list_is_left_as_it_is() {
        let dir = tempfile::tempdir().unwrap();
        let founding = BootstrapPlan {
            cluster_id: 1,
            member_id: 7,
            members: vec![Member { id: 7, ..Default::default() }],
            ..Default::default()
        };
        drop(open_member(&DiskSettings::small(dir.path()), Some(&founding), &RealFiles::shared()).unwrap());
        let rows = dir.path().join("member/db");
        let list = rows.join(std::fs::read_to_string(rows.join("CURRENT")).unwrap().trim_end());
        let mut bytes = std::fs::read(&list).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&list, &bytes).unwrap();
        assert!(stand_alone(&DiskSettings::small(dir.path()), &RealFiles::shared()).is_err());
        assert_eq!(std::fs::read(&list).unwrap(), bytes);
    }
}
