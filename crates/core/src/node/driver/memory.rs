//! Bounds the memory of the unapplied entries, and of those on their way to a follower.

use raft::eraftpb::MessageType;

use super::{MAX_INFLIGHT, MAX_MESSAGE, MAX_UNWRITTEN_GROUPS, RaftDriver};

impl RaftDriver {
    fn entry_bytes(&self) -> usize {
        self.raw.store().unapplied_bytes() + self.taken
    }

    /// Returns true if a leader must not propose another entry yet.
    pub fn is_full(&self) -> bool {
        self.writing.len() >= MAX_UNWRITTEN_GROUPS || self.entry_bytes() >= self.max_entry_bytes
    }

    /// Returns the bytes of entries that this member takes from its leader. It takes a message while any are left.
    pub fn entry_room(&self) -> usize {
        if self.writing.len() >= MAX_UNWRITTEN_GROUPS {
            return 0;
        }
        // A new leader commits only through an entry of its own term, which may follow more uncommitted ones than fit.
        let waits_for_leader = self.taken == 0 && self.writing.is_empty() && self.given <= self.applied;
        self.max_entry_bytes.saturating_sub(self.entry_bytes()).max(waits_for_leader.into())
    }

    /// Returns true while this member takes no entries. Only its own disk and its applier can end that.
    pub fn is_behind(&self) -> bool {
        self.entry_room() == 0
    }

    /// Returns true if more than half of the room is free.
    pub fn has_caught_up(&self) -> bool {
        self.writing.len() < MAX_UNWRITTEN_GROUPS / 2 && self.entry_bytes() < self.max_entry_bytes / 2
    }

    /// Limits the messages to `follower`, which has sent one of `kind`, once they are the only copy of their entries.
    pub(super) fn limit_in_flight(&mut self, follower: u64, kind: MessageType) {
        let Some(progress) = self.raw.raft.prs().get(follower).filter(|_| self.is_leader()) else { return };
        let is_cached = progress.matched + 1 >= self.raw.store().cached_first();
        let messages = if is_cached { MAX_INFLIGHT } else { (self.max_entry_bytes / MAX_MESSAGE as usize).clamp(2, MAX_INFLIGHT) };
        // The follower may have dropped the excess, and each heartbeat response would free only one message.
        if kind == MessageType::MsgHeartbeatResponse && progress.ins.count() > messages {
            self.raw.report_unreachable(follower);
        }
        self.raw.raft.adjust_max_inflight_msgs(follower, messages);
    }
}
