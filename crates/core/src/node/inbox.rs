//! Inbox: what the node's threads are told, by each other and from outside. The loop takes [`LoopEvent`]s, the thread that applies
//! [`ApplyTask`]s, the checkpointer [`CheckpointTask`]s.

use super::peer_histories::LogEnd;
use super::proposal_claim::SendClaim;
use crate::lease::LeaseClock;
use crate::queue::{Sender, WakeClass};
use crate::snapshot::{PinnedSnapshot, SnapshotError};
use crate::state::AppliedPosition;
use crate::state::ancestry::Ancestry;
use crate::types::MemberId;
use crate::wal::Replay;
use bytes::Bytes;
use quorate_proto::peer::BatchId;
use quorate_proto::state::MemberChange;
use raft::eraftpb::{ConfChangeV2, ConfState, Entry, Message, Snapshot};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Inputs for which the loop does not always wake, see `RaftLoop::wakes_for`.
pub(super) const PROPOSAL: WakeClass = WakeClass::patient(1);
/// Word from the log.
pub(super) const PERSISTED: WakeClass = WakeClass::patient(2);
/// A reader, or another member's request to read.
pub(super) const READ: WakeClass = WakeClass::patient(3);
pub(super) const READ_REQUEST: WakeClass = WakeClass::patient(4);
/// An answer that changes nothing: it is taken with the next input, at the latest with the next tick.
pub(super) const ECHO: WakeClass = WakeClass::patient(5);

/// A membership change, and the voters for which it was found to keep a quorum.
pub(super) struct CheckedChange {
    pub change: MemberChange,
    /// `None` if the change does not depend on the voters.
    pub voters: Option<Arc<BTreeSet<MemberId>>>,
}

pub(super) enum LoopEvent {
    /// An encoded proposal, with a claim if its request can still withdraw it.
    Propose(Bytes, Option<SendClaim>),
    /// Proposals of this follower's clients.
    Forwarded(MemberId, BatchId, Vec<Bytes>),
    ChangeMembers(CheckedChange),
    /// A reader waits under this sequence.
    Read(u64),
    /// Renewals wait for remaining-time records to be cleared.
    ClearLeaseRecords,
    Transfer {
        to: MemberId,
        sequence: u64,
    },
    /// Who could lead in this member's place.
    Heirs(oneshot::Sender<Vec<MemberId>>),
    Peer(Vec<Message>),
    Persisted(u64),
    Applied(u64),
    /// A snapshot with this ancestry is in place.
    Installed(Ancestry),
    /// A copy of the database is kept under this index.
    DatabaseKept(u64),
    /// The machine allowed a committed configuration change; the new state goes back.
    ApplyChange {
        change: ConfChangeV2,
        reply: Sender<ConfState>,
    },
    /// A checkpoint made everything up to `index` durable.
    Checkpointed {
        index: u64,
        store_bytes: u64,
    },
    /// A disk has no space for the log or the rows: log that is kept for followers alone goes.
    DiskFull,
    Unreachable(MemberId),
    SnapshotStatus {
        id: MemberId,
        ok: bool,
    },
    /// The view that was asked for on behalf of followers; `None` when it could not be made.
    ViewReady(Option<Arc<PinnedSnapshot>>),
    /// Somebody wants a view of their own.
    Pin(oneshot::Sender<Result<Arc<PinnedSnapshot>, SnapshotError>>),
    /// A snapshot, its rows complete or none there; told whether raft takes it.
    Snapshot {
        message: Message,
        complete: bool,
        answer: oneshot::Sender<bool>,
    },
    Stop,
}

pub(super) enum ApplyTask {
    Entries(Vec<Entry>),
    /// Apply the committed entries that a start has left on disk.
    Replay(Box<Replay>),
    Install(Snapshot),
    /// Freeze now: a physical compaction waits for its checkpoint.
    Freeze,
    /// Make everything applied so far durable, then pin it.
    View(SnapshotConsumer),
    /// Set the deadlines of the next batch of a new leader's leases.
    InheritLeases,
    /// Free the lease deadlines of a former leader.
    DropDeadlines(Box<LeaseClock>),
    /// Write a checkpoint, and then keep a copy of the database under this index.
    KeepDatabase(u64),
    /// Passed on to the checkpointer.
    StoreCatchUpTarget(Option<LogEnd>),
    Stop,
}

pub(super) enum CheckpointTask {
    /// A delta is frozen; after it is durable the log up to this position may go. None: the delta holds rows alone, of an entry that is still
    /// being applied.
    Checkpoint(Option<AppliedPosition>),
    /// The compaction mark moved.
    Sweep,
    /// Pin the rows as they are: everything asked for before is durable by then.
    View(SnapshotConsumer),
    /// Take up the complete folder of rows of a snapshot at this index; answers when the store reads them.
    Install {
        index: u64,
        done: Sender<()>,
    },
    /// Keep a copy of the database under this index.
    KeepDatabase(u64),
    StoreCatchUpTarget(Option<LogEnd>),
    Stop,
}

/// Who wants a view.
pub(super) enum SnapshotConsumer {
    /// Raft, for followers that are too far behind.
    Followers,
    Reader(oneshot::Sender<Result<Arc<PinnedSnapshot>, SnapshotError>>),
}
