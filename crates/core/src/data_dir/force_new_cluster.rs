//! Alone: makes a cluster of one out of a member whose cluster is lost (`--force-new-cluster`). The member must not run.
//!
//! In: a member's folder. Out: the same folder, whose rows hold everything its log held, whose only member is this one, and whose log
//! begins there. Entries that the log holds count as committed: one of them may have been acknowledged by the others, and keeping what
//! was never acknowledged does no harm.
//! Invariant: the rows are durable before the log is told; a crash in between leaves a member that starts, alone or as before.

use super::identity::read_identity;
use super::open::{check_consistent, open_log, open_state, refuse_half_recovered};
use super::raft_types::{configuration, from_log};
use super::settings::{DiskSettings, Paths};
use super::start_error::StartError;
use crate::engine::EngineError;
use crate::env::files::Files;
use crate::state::{AppliedPosition, StateMachine};
use crate::wal::{Group, HardState, LogEntry, Replay, SnapshotMark};
use prost::Message as _;
use quorate_proto::state::MemberChange;
use raft::eraftpb::{ConfChangeSingle, ConfChangeV2, ConfState, EntryType};
use std::sync::Arc;

/// Rewrites a member's folder as a cluster of that member alone; what is alone already is left as it is. Where it then stands.
///
/// # Errors
/// As a start on the folder would have, and when the member is not on its own list.
pub fn stand_alone(settings: &DiskSettings, files: &Arc<dyn Files>) -> Result<AppliedPosition, StartError> {
    let identity = read_identity(&settings.data_dir)?
        .ok_or_else(|| StartError::Raft("the data directory holds no member: nothing to make a new cluster from".into()))?;
    let paths = Paths::of(settings, "member");
    let (mut wal, replay) = open_log(&paths, settings, identity, files)?;
    let (store, mut machine) = open_state(&paths, settings, &replay)?;
    refuse_half_recovered(&machine, identity, settings)?;
    let alone = ConfState { voters: vec![identity.member], ..Default::default() };
    let members = machine.shared().members();
    let only_us = members.len() == 1 && members[0].id == identity.member;
    if only_us && machine.configuration()? == Some(configuration(&alone)) {
        return Ok(machine.position());
    }
    let hard_state = replay.hard_state;
    apply_log(&mut machine, &replay)?;
    if !machine.stand_alone(identity.member) {
        let own = identity.member;
        return Err(StartError::Raft(format!("member {own:016x} is not in its own member list: it was removed, or never joined")));
    }
    machine.put_configuration(&configuration(&alone));
    machine.settle(true);
    store.checkpoint(true)?;
    let position = machine.position();
    let group = Group {
        hard_state: Some(HardState { term: hard_state.term.max(position.term), vote: hard_state.vote, commit: position.index }),
        snapshot: Some(SnapshotMark { index: position.index, term: position.term, conf: alone.encode_to_vec().into() }),
        must_sync: true,
        ..Default::default()
    };
    wal.append(&[group])?;
    wal.close()?;
    Ok(position)
}

/// Applies what a log holds beyond the rows, durably as far as memory has to be given back.
/// Never checkpoints the last entry, so that it becomes durable together with the caller's changes.
pub(super) fn apply_log(machine: &mut StateMachine, replay: &Replay) -> Result<(), StartError> {
    for entry in replay.entries_after(machine.position().index) {
        if machine.settle(false) {
            machine.store().checkpoint(true)?;
        }
        apply(machine, entry?)?;
    }
    Ok(check_consistent(machine)?)
}

/// Applies an entry as the apply thread would, but leaves Raft's configuration as it is. Returns the
/// steps that an accepted membership change makes to that configuration.
pub(super) fn apply(machine: &mut StateMachine, entry: LogEntry) -> Result<Vec<ConfChangeSingle>, EngineError> {
    let entry = from_log(entry);
    if entry.get_entry_type() == EntryType::EntryNormal {
        machine.begin_entry(entry.index, entry.term, &entry.context);
        machine.apply(entry.index, entry.term, entry.data, &())?;
        return Ok(Vec::new());
    }
    let corrupt = |e: prost::DecodeError| EngineError::Corrupt(format!("a configuration change: {e}"));
    let change = ConfChangeV2::decode(entry.data).map_err(corrupt)?;
    let member = match change.context.is_empty() {
        true => None,
        false => Some(MemberChange::decode(change.context.clone()).map_err(corrupt)?),
    };
    let is_accepted = machine.apply_change(entry.index, entry.term, member)?.is_none_or(|applied| applied.answer.result.is_ok());
    Ok(if is_accepted { change.get_changes().to_vec() } else { Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::BootstrapPlan;
    use crate::data_dir::open_member;
    use crate::env::files::RealFiles;
    use quorate_proto::state::Member;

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
