//! Rejects the peer messages that no correct member sends, and on which raft-rs would panic.

use raft::eraftpb::{ConfState, Message, MessageType};
use std::collections::BTreeSet;

/// Leaves raft-rs room to add to a term or an index.
const MAX_NUMBER: u64 = 1 << 62;

/// Returns true if raft-rs can process `message`. `last_index` is the end of the recipient's log.
pub(super) fn is_well_formed(message: &Message, last_index: u64) -> bool {
    let is_valid = match message.get_msg_type() {
        // A follower forwards this request, which raft-rs allows only without a term.
        MessageType::MsgReadIndex => return message.term == 0 && message.entries.len() == 1,
        MessageType::MsgAppend => has_consecutive_entries(message),
        MessageType::MsgAppendResponse => message.reject_hint < MAX_NUMBER && (message.reject || message.index <= last_index),
        MessageType::MsgSnapshot => {
            let metadata = message.get_snapshot().get_metadata();
            (1..=message.term).contains(&metadata.term) && metadata.index < MAX_NUMBER && is_restorable(metadata.get_conf_state())
        }
        MessageType::MsgHeartbeat
        | MessageType::MsgHeartbeatResponse
        | MessageType::MsgRequestVote
        | MessageType::MsgRequestVoteResponse
        | MessageType::MsgRequestPreVote
        | MessageType::MsgRequestPreVoteResponse
        | MessageType::MsgTimeoutNow
        | MessageType::MsgReadIndexResp => true,
        _ => false,
    };
    is_valid
        && message.term > 0
        && [message.term, message.index, message.commit, message.request_snapshot].iter().all(|number| *number < MAX_NUMBER)
}

fn has_consecutive_entries(message: &Message) -> bool {
    // raft-rs reports term 0 for an index beyond its log, so only the start of a log may have that term.
    let mut previous = (message.index, message.log_term);
    message.index < MAX_NUMBER
        && (message.log_term > 0 || message.index == 0)
        && message.entries.iter().all(|entry| {
            let (index, term) = std::mem::replace(&mut previous, (entry.index, entry.term));
            entry.index == index + 1 && (term.max(1)..=message.term).contains(&entry.term)
        })
}

/// Quorate changes one member at a time, so a snapshot never has a joint configuration.
fn is_restorable(conf: &ConfState) -> bool {
    let ids: BTreeSet<_> = conf.voters.iter().chain(&conf.learners).filter(|id| **id != 0).collect();
    let is_joint = conf.auto_leave || !conf.voters_outgoing.is_empty() || !conf.learners_next.is_empty();
    !is_joint && !conf.voters.is_empty() && ids.len() == conf.voters.len() + conf.learners.len()
}
