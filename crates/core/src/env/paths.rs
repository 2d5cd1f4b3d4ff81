//! Counts how often each optional code path runs, so that the simulator can prove that it reached
//! all of them.
//!
//! The counters are thread-local because a simulated cluster runs on one thread. They exist only with the
//! feature `simulation`. Give every new threshold, cache or fast path a [`Path`].

#[cfg(feature = "simulation")]
use std::cell::Cell;

macro_rules! paths {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A code path that only some sizes, timings or commands select.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Path {
            $($(#[$doc])* $name,)*
        }

        impl Path {
            pub const ALL: &[Path] = &[$(Path::$name),*];
        }
    };
}

paths! {
    /// The raft loop applied an entry on its own thread.
    AppliedOnRaftThread,
    /// The requesting voter completed the quorum for its own ReadIndex request.
    ReadIndexWithoutRound,
    /// A follower sent a batch again after a reconnection.
    BatchResent,
    /// A leader started a transfer because of a fault.
    FaultyLeaderTransfer,
    /// A proposal was lost with its leader, and queued again.
    ProposalResubmitted,
    /// A follower's catch-up used up a turn's WAL reads.
    CatchUpDeferred,
    ReplayedFromDisk,
    EntriesRefused,
    /// An equal log entry identified an epoch without an ID.
    DescentProvedByEntry,
    /// A snapshot replaced a database that the leader's history was not known to continue.
    UnknownDescentReplaced,
    WalSegmentRecycled,
    DeletionInParts,
    DetachmentsWritten,
    AttachmentsRestored,
    /// A large write froze rows before it published its revision.
    RowsFrozenDuringWrite,
    /// A large write dropped its buffered events.
    EventsDropped,
    /// A deletion left part of its `prev_kv` response in the store.
    PreviousPairsStored,
    ListStored,
    KeysOnlyListStored,
    /// The stored part of a write response fitted into the response memory.
    WriteResponseBuffered,
    /// A response was read after a compaction had passed its revision.
    ResponseReadAfterCompaction,
    SweepWaitedForReader,
    ReadHoldExpired,
    ReadCacheHit,
    ReadCacheMiss,
    /// The count of a later page came from the count of the page before it.
    CountOfNextPage,
    CountFromIntervals,
    /// A count at a revision before the last checkpoint used the recent creations and deletions.
    CountFromRecentChanges,
    /// A list took a small value from `latest`.
    ValueListedFromIndex,
    /// A scan skipped intervals without live keys.
    DeletedKeysSkipped,
    IntervalSplit,
    IntervalMerged,
    WatchQueueOverflow,
    /// A watcher outside the keys of a large write stayed live.
    WatcherSkippedLargeWrite,
    /// A lagging watcher read only the revisions that changed its keys.
    WatcherSkippedHistory,
    /// A lagging watcher delayed a sweep instead of being canceled.
    WatcherHeldHistory,
    /// A long revision was read from the history while it was sent.
    LongRevisionStored,
    /// A revision was long because of its `prev_kv` values.
    LongRevisionByPreviousPairs,
    WatchMessageSplit,
    WatchMessageFragmented,
    SnapshotInstalled,
    ImportStaged,
    ImportRestarted,
    ImportDiscarded,
    ImportInstalled,
    LeaseHoldSet,
    LeaseHoldReleased,
    Takeover,
    LeaseRecordWritten,
    LeaseRecordCleared,
}

#[cfg(feature = "simulation")]
thread_local! {
    static HITS: [Cell<u64>; Path::ALL.len()] = const { [const { Cell::new(0) }; Path::ALL.len()] };
}

/// Counts one execution of `path` on this thread.
#[cfg(feature = "simulation")]
pub fn hit(path: Path) {
    HITS.with(|hits| hits[path as usize].set(hits[path as usize].get() + 1));
}

#[cfg(not(feature = "simulation"))]
pub const fn hit(_: Path) {}

/// Returns how often this thread has executed `path`.
#[cfg(feature = "simulation")]
pub fn hits(path: Path) -> u64 {
    HITS.with(|hits| hits[path as usize].get())
}
