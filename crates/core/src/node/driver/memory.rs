//! Bounds the memory of the unapplied entries.

use super::{MAX_UNWRITTEN_GROUPS, RaftDriver};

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
}
