//! Keeps the last voter able to lead after the removal of the other one.
//!
//! A removed member stops permanently. If the last voter does not know that the removal is committed, it
//! waits forever for that member's vote. It therefore commits the removal itself, and stores the
//! commit index before anything depends on it.

use super::{DriverEffects, RaftDriver};
use prost::Message as _;
use raft::GetEntriesContext;
use raft::eraftpb::{ConfChangeType, ConfChangeV2, Entry, EntryType, Message};

impl RaftDriver {
    fn other_of_two_voters(&self) -> Option<u64> {
        let (voters, own) = (self.conf_state().voters, self.raw.raft.id);
        (voters.len() == 2 && voters.contains(&own)).then(|| voters.into_iter().find(|id| *id != own))?
    }

    /// Returns true if the vote `request` is from a voter whose removal this member can commit itself.
    pub(super) fn is_from_leaving_voter(&self, request: &Message) -> bool {
        let (index, term) = self.last();
        let uncommitted = || self.raw.raft.raft_log.entries(self.committed() + 1, None, GetEntriesContext::empty(false));
        // Without pre-vote, only that request would bring this member up to the other's term.
        self.has_pre_vote()
            && self.other_of_two_voters() == Some(request.from)
            && (request.log_term, request.index) <= (term, index)
            && uncommitted().is_ok_and(|entries| entries.iter().any(|entry| removes(entry, request.from)))
    }

    /// If `effects` commit the other voter's removal, keeps all but their log writes until those are durable.
    pub(super) fn hold_removal(&mut self, mut effects: DriverEffects) -> DriverEffects {
        let mut changes = effects.committed.iter().filter(|entry| entry.get_entry_type() == EntryType::EntryConfChangeV2);
        if !self.is_leader() || !changes.any(|entry| self.other_of_two_voters().is_some_and(|id| removes(entry, id))) {
            return effects;
        }
        let log = std::mem::take(&mut effects.log);
        self.held = Some(effects);
        DriverEffects { log, ..DriverEffects::default() }
    }
}

fn removes(entry: &Entry, id: u64) -> bool {
    entry.get_entry_type() == EntryType::EntryConfChangeV2
        && ConfChangeV2::decode(&entry.data[..]).is_ok_and(|change| {
            change.get_changes().iter().any(|step| step.get_change_type() == ConfChangeType::RemoveNode && step.node_id == id)
        })
}
