//! Applies the WAL of a stopped member. All its entries count as committed: the other members may have
//! acknowledged one of them, and keeping an unacknowledged one does no harm.

use super::open::check_consistent;
use super::raft_types::from_log;
use super::start_error::StartError;
use crate::engine::EngineError;
use crate::mvcc::Store;
use crate::state::{ApplyHost, StateMachine};
use crate::wal::{LogEntry, Replay};
use prost::Message as _;
use quorate_proto::state::MemberChange;
use raft::eraftpb::{ConfChangeSingle, ConfChangeV2, EntryType};

/// Writes the rows of a large committed entry while it is applied.
struct Checkpointing {
    /// After a crash, the member may rejoin a cluster that has replaced an uncommitted entry.
    is_committed: bool,
}

impl ApplyHost for Checkpointing {
    fn awaits(&self, _: u64, _: u64) -> bool {
        false
    }

    fn make_room(&self, store: &Store) -> Result<(), EngineError> {
        if self.is_committed && store.freeze_rows() { store.checkpoint(false).map(drop) } else { Ok(()) }
    }
}

/// Applies the WAL's entries after the applied index. Checkpoints bound the memory of those up to index `committed`.
/// Later entries, and the last index, become durable only with the caller's changes.
pub fn apply_log(machine: &mut StateMachine, replay: &Replay, committed: u64) -> Result<(), StartError> {
    // Raft's stored configuration lacks the changes applied here, so the applied index must stay before them.
    let mut has_changed_members = false;
    for entry in replay.entries_after(machine.position().index) {
        let entry = entry?;
        // The stored commit index lags. Rows of a later revision show that the member had reached this entry.
        let host = Checkpointing { is_committed: entry.index <= committed || machine.has_rows_ahead()? };
        if has_changed_members && machine.store().has_rows_to_freeze() {
            host.make_room(machine.store())?;
        } else if host.is_committed && !has_changed_members && machine.settle(false) {
            machine.store().checkpoint(true)?;
        }
        has_changed_members |= !apply_with(machine, entry, &host)?.is_empty();
    }
    Ok(check_consistent(machine)?)
}

/// Applies an entry as the apply thread would, but leaves Raft's configuration as it is. Returns the
/// steps that an accepted membership change makes to that configuration.
pub fn apply(machine: &mut StateMachine, entry: LogEntry) -> Result<Vec<ConfChangeSingle>, EngineError> {
    apply_with(machine, entry, &())
}

fn apply_with(machine: &mut StateMachine, entry: LogEntry, host: &dyn ApplyHost) -> Result<Vec<ConfChangeSingle>, EngineError> {
    let entry = from_log(entry);
    if entry.get_entry_type() == EntryType::EntryNormal {
        machine.begin_entry(entry.index, entry.term, &entry.context);
        machine.apply(entry.index, entry.term, entry.data, host)?;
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
