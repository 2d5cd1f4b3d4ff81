//! The node's shares of the memory limit.

/// The sizes of Raft's buffers, in bytes. Each takes one item beyond its size.
#[derive(Clone, Copy, Debug)]
pub struct RaftMemory {
    /// The unapplied entries, whether they are unwritten, uncommitted or committed. It also limits what is on its way
    /// to each peer: entries that were read from the WAL, or forwarded proposals.
    pub entries: usize,
    /// The applied entries that are kept for followers.
    pub entry_cache: usize,
    /// The proposals of this member's clients that wait for an entry.
    pub proposals: usize,
}

impl Default for RaftMemory {
    fn default() -> Self {
        Self { entries: 64 << 20, entry_cache: 1 << 20, proposals: 256 << 20 }
    }
}
