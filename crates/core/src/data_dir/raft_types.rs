//! Converts between Raft's types and their stored forms.

use crate::wal::LogEntry;
use quorate_proto::state::Configuration;
use raft::eraftpb::{ConfState, Entry};

pub fn conf_state(c: Configuration) -> ConfState {
    ConfState {
        voters: c.voters,
        learners: c.learners,
        voters_outgoing: c.voters_outgoing,
        learners_next: c.learners_next,
        auto_leave: c.auto_leave,
    }
}

pub fn configuration(cs: &ConfState) -> Configuration {
    Configuration {
        voters: cs.voters.clone(),
        learners: cs.learners.clone(),
        voters_outgoing: cs.voters_outgoing.clone(),
        learners_next: cs.learners_next.clone(),
        auto_leave: cs.auto_leave,
    }
}

pub(crate) fn to_log(e: &Entry) -> LogEntry {
    LogEntry { index: e.index, term: e.term, kind: e.entry_type as u8, context: e.context.clone(), data: e.data.clone() }
}

pub(crate) fn from_log(e: LogEntry) -> Entry {
    Entry { entry_type: i32::from(e.kind), term: e.term, index: e.index, data: e.data, context: e.context, ..Default::default() }
}
