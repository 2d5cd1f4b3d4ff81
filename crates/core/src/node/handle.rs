//! What the API layer and the peers hold: propose, wait for a fresh read, ask how things stand.

mod errors;
mod inner;
mod leases;
mod outages;

pub use self::errors::ProposeError;
use self::errors::refused;
pub(super) use self::inner::{Gauges, Inner, RequestLimits};
use super::entry_room::entry_bytes;
use super::history_conflict::HistoryConflict;
use super::inbox::{CheckedChange, ECHO, LoopEvent, PROPOSAL, READ, READ_REQUEST};
use super::proposal_claim::{self, WithdrawClaim};
use super::raft_memory::RaftMemory;
use super::timeline::Phase;
use super::wait::{PendingResponse, WaitError};
use crate::env::mutation::{self, Mutation};
use crate::mvcc::Store;
use crate::queue::WakeClass;
use crate::snapshot::{PinnedSnapshot, Receiver, SnapshotError};
use crate::state::{self, ApplyResponse, Shared};
use crate::types::{LeaseId, MemberId};
use bytes::Bytes;
use prost::Message as _;
use quorate_proto::entry::{Command, Proposal, command::Op};
use quorate_proto::peer::BatchId;
use quorate_proto::state::MemberChange;
use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// How the member stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub member_id: u64,
    pub cluster_id: u64,
    /// 0: none.
    pub leader: u64,
    pub term: u64,
    /// Index of the newest committed entry known here.
    pub raft_index: u64,
    pub applied_index: u64,
    /// Index and term of the newest entry in the log, committed or not: what votes are given by.
    pub last_index: u64,
    pub last_term: u64,
    pub is_leader: bool,
    pub is_learner: bool,
}

/// A lease as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderLeaseState {
    pub granted: i64,
    pub remaining: i64,
}

/// The leader's result for the renewal of one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The lease was renewed for this TTL, in seconds.
    Full(i64),
    /// The lease does not exist.
    Gone,
    /// The result depends on a log entry that is not yet applied: a grant, a revocation, an expiry
    /// or the clearing of a remaining-time record. The caller retries.
    Pending,
}

/// Answers that travel through the ports.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    Applied(ApplyResponse),
    Read(Result<(), ProposeError>),
    Transferred(Result<(), ProposeError>),
    /// It did not get into the log, and never will.
    NotProposed(ProposeError),
}

/// The node's handle: cheap to clone, usable from any thread.
#[derive(Clone)]
pub struct NodeHandle(pub(super) Arc<Inner>);

/// Committed entries that may wait for their application; etcd's bound.
const MAX_APPLY_GAP: u64 = 5000;

impl NodeHandle {
    /// Lets the entries this member makes as leader carry a feature level above the cluster's, which raises that; 0 takes it back.
    /// Only who knows that every member's program knows the level may call this.
    pub fn raise_level(&self, level: u32) {
        self.0.gauges.raise_level.store(level, Ordering::Release);
    }

    /// Sets this member's leader priority and returns the previous one. The default is 0.
    pub fn set_leader_priority(&self, priority: i32) -> i32 {
        self.0.gauges.leader_priority.swap(priority, Ordering::Relaxed)
    }

    /// Gives the calling thread an answer port of its own; spawn the returned task on this thread's runtime.
    pub fn attach_thread(&self) -> impl Future<Output = ()> + Send + use<> {
        self.0.ports.attach()
    }

    /// Replicates a command and waits until it is applied here.
    pub async fn propose(&self, command: Command) -> Result<ApplyResponse, ProposeError> {
        self.propose_for(command, String::new(), 0).await
    }

    /// As [`NodeHandle::propose`], for a user who was looked at when users and roles were at `auth_revision`.
    pub async fn propose_for(&self, command: Command, user: String, auth_revision: u64) -> Result<ApplyResponse, ProposeError> {
        self.propose_noting(command, user, auth_revision, &mut None).await
    }

    /// As [`NodeHandle::propose_for`]; with a list it also tells how the command passed through this member.
    pub async fn propose_noting(
        &self,
        command: Command,
        user: String,
        auth_revision: u64,
        phases: &mut Option<Vec<Phase>>,
    ) -> Result<ApplyResponse, ProposeError> {
        let (began, op) = (self.0.time.now(), command.op.as_ref().map_or("", state::op_name));
        let proposal = Proposal { command: Some(command), user, auth_revision, ..Default::default() };
        let answer = self.answer_to(proposal, phases).await;
        // As in etcd a request that was refused when it was applied went well.
        self.0.meter.requested(op, answer.is_ok(), self.0.time.now().saturating_sub(began));
        answer
    }

    async fn answer_to(&self, proposal: Proposal, phases: &mut Option<Vec<Phase>>) -> Result<ApplyResponse, ProposeError> {
        let (mut ticket, claim, mut weight) = self.enqueue(proposal, phases.is_some())?;
        // Should this end here, since the client did not wait.
        weight.failed = true;
        let answer = ticket.answer().await;
        weight.failed = matches!(answer, Err(WaitError::Late));
        if let Some(phases) = phases {
            phases.extend(weight.phases());
        }
        match answer {
            Ok(Reply::Applied(answer)) => Ok(answer),
            Ok(Reply::NotProposed(e)) => Err(e),
            Ok(_) | Err(WaitError::Stopped) => Err(ProposeError::Stopped),
            Err(WaitError::Late) => Err(self.expire_proposal(claim)),
        }
    }

    /// Withdraws a proposal that timed out, if that is still possible, and returns its error.
    pub(super) fn expire_proposal(&self, claim: Option<WithdrawClaim>) -> ProposeError {
        let assumes_unsent = mutation::is(Mutation::SentWriteRetried) && !self.has_leader();
        if claim.is_some_and(|claim| claim.take() || assumes_unsent) { ProposeError::Withdrawn } else { self.timed_out() }
    }

    /// Passes a proposal to the loop. Returns its pending response, a claim if it has to wait for a
    /// leader, and the guard that counts it as pending.
    pub(super) fn enqueue(
        &self,
        mut proposal: Proposal,
        is_followed: bool,
    ) -> Result<(PendingResponse<Reply>, Option<WithdrawClaim>, PendingGuard<'_>), ProposeError> {
        if let Some(Command { op: Some(Op::LeaseGrant(grant)) }) = &mut proposal.command {
            // The floor depends on the member's settings, so it is laid here and not where every member must agree.
            grant.ttl = grant.ttl.max(self.0.limits.min_lease_ttl);
        }
        self.admit()?;
        let ticket = self.0.ports.open(self.0.limits.timeout);
        (proposal.origin, proposal.sequence) = (self.0.member_id, ticket.sequence);
        let bytes = Bytes::from(proposal.encode_to_vec());
        let weight = PendingGuard::new(&self.0, bytes.len() as i64, is_followed.then_some(ticket.sequence));
        let (send_claim, withdraw_claim) = (!self.has_leader()).then(proposal_claim::new).unzip();
        self.0.inbox.try_send_as(LoopEvent::Propose(bytes, send_claim), PROPOSAL).map_err(refused)?;
        Ok((ticket, withdraw_claim, weight))
    }

    /// Changes the member list through raft's configuration and waits until it is applied here. Only the leader can.
    /// `voters` are those that the caller's quorum check used. If an earlier change replaces them, this
    /// one fails with `NotLeader`, so that the caller starts again.
    ///
    /// # Errors
    /// `NotLeader` and `TooManyRequests` say that nothing was proposed; after the others the change may happen yet.
    pub async fn change_members(
        &self,
        mut change: MemberChange,
        voters: Option<Arc<BTreeSet<MemberId>>>,
    ) -> Result<ApplyResponse, ProposeError> {
        let mut ticket = self.0.ports.open(self.0.limits.timeout);
        (change.origin, change.sequence) = (self.0.member_id, ticket.sequence);
        self.send(LoopEvent::ChangeMembers(CheckedChange { change, voters }))?;
        match ticket.answer().await {
            Ok(Reply::Applied(answer)) => Ok(answer),
            Ok(Reply::NotProposed(e)) => Err(e),
            Ok(_) | Err(WaitError::Stopped) => Err(ProposeError::Stopped),
            Err(WaitError::Late) => Err(self.timed_out()),
        }
    }

    fn admit(&self) -> Result<(), ProposeError> {
        let gauges = &self.0.gauges;
        let gap = gauges.committed.load(Ordering::Relaxed).saturating_sub(self.0.shared.applied_index());
        if gap > MAX_APPLY_GAP || gauges.pending_bytes.load(Ordering::Relaxed) > self.0.memory.proposals as i64 {
            return Err(ProposeError::TooManyRequests);
        }
        Ok(())
    }

    pub(super) fn send(&self, input: LoopEvent) -> Result<(), ProposeError> {
        self.0.inbox.try_send(input).map_err(refused)
    }

    fn timed_out(&self) -> ProposeError {
        // Within an election of having lost a leader, that loss is the likely cause.
        let lost = **self.0.leader_lost.load();
        let window = self.0.limits.timeout + self.0.limits.election;
        if lost.is_some_and(|at| self.0.time.now().saturating_sub(at) < window) {
            ProposeError::TimedOutLeaderFailure
        } else {
            ProposeError::TimedOut
        }
    }

    /// Waits until everything acknowledged before this call, by any member, is visible in this member's store.
    pub async fn read_barrier(&self) -> Result<(), ProposeError> {
        if self.0.gauges.reads_are_fresh.load(Ordering::Acquire) {
            return Ok(());
        }
        let mut ticket = self.0.ports.open(self.0.limits.timeout);
        self.0.inbox.try_send_as(LoopEvent::Read(ticket.sequence), READ).map_err(refused)?;
        match ticket.answer().await {
            Ok(Reply::Read(result)) => result,
            Ok(_) | Err(WaitError::Stopped) => Err(ProposeError::Stopped),
            Err(WaitError::Late) => {
                self.0.meter.slow_read();
                Err(self.timed_out())
            }
        }
    }

    pub fn status(&self) -> Status {
        let g = &self.0.gauges;
        Status {
            member_id: self.0.member_id,
            cluster_id: self.0.cluster_id,
            leader: g.leader.load(Ordering::Acquire),
            term: g.term.load(Ordering::Acquire),
            raft_index: g.committed.load(Ordering::Acquire),
            applied_index: self.0.shared.applied_index(),
            last_index: g.last_index.load(Ordering::Acquire),
            last_term: g.last_term.load(Ordering::Acquire),
            is_leader: g.is_leader.load(Ordering::Acquire),
            is_learner: g.is_learner.load(Ordering::Acquire),
        }
    }

    /// Takes note of a snapshot of the leader that was received and kept; `synced` is the time that making it durable took.
    pub fn snapshot_saved(&self, took: Duration, synced: Duration) {
        self.0.meter.snapshot_saved(took, synced);
    }

    /// Counts the changes of leader this member has seen.
    pub fn leader_change_count(&self) -> Arc<AtomicU64> {
        self.0.gauges.leader_changes.clone()
    }

    /// How often old log could not be read for a follower.
    pub fn log_read_failures(&self) -> u64 {
        self.0.gauges.log_read_failures.load(Ordering::Relaxed)
    }

    /// Proposals waiting for their answer, and those that timed out.
    pub fn proposals(&self) -> (u64, u64) {
        let g = &self.0.gauges;
        (g.pending.load(Ordering::Relaxed).max(0) as u64, g.failed.load(Ordering::Relaxed))
    }

    /// Hands leadership to another voter and waits until it leads. Only the leader can.
    pub async fn transfer_leader(&self, to: MemberId) -> Result<(), ProposeError> {
        if !self.status().is_leader {
            return Err(ProposeError::NotLeader);
        }
        if to == self.0.member_id {
            return Ok(());
        }
        let mut ticket = self.0.ports.open(self.0.limits.election + self.0.limits.election);
        self.send(LoopEvent::Transfer { to, sequence: ticket.sequence })?;
        match ticket.answer().await {
            Ok(Reply::Transferred(result)) => result,
            Ok(_) | Err(WaitError::Stopped) => Err(ProposeError::Stopped),
            Err(WaitError::Late) => Err(ProposeError::TimedOut),
        }
    }

    /// The other voters that could lead at once, those with the highest priority first; none when this member does not lead.
    ///
    /// # Errors
    /// When the member stops or is overwhelmed.
    pub async fn heirs(&self) -> Result<Vec<MemberId>, ProposeError> {
        let (answer, answered) = oneshot::channel();
        self.send(LoopEvent::Heirs(answer))?;
        answered.await.map_err(|_| ProposeError::Stopped)
    }

    /// Returns how long a proposal or a linearizable read may take. It grows with the election timeout.
    pub fn request_timeout(&self) -> Duration {
        self.0.limits.timeout
    }

    pub fn has_leader(&self) -> bool {
        self.0.gauges.leader.load(Ordering::Acquire) != 0
    }

    /// For how long this member has known no leader, and whether it had one before that in this life; `None` while it knows one.
    pub fn leaderless(&self) -> Option<(Duration, bool)> {
        let lost = **self.0.leader_lost.load();
        (!self.has_leader()).then(|| (self.0.time.now().saturating_sub(lost.unwrap_or_default()), lost.is_some()))
    }

    /// The leader's id, each time it changes; 0 for none.
    pub fn leader_changes(&self) -> watch::Receiver<u64> {
        self.0.leader_changes.subscribe()
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.0.store
    }

    /// Calls [`Store::hold_for_backup`] with this member's clock.
    pub fn hold_for_backup(&self, name: &str, revision: i64) -> bool {
        self.0.store.hold_for_backup(name, revision, self.0.time.now())
    }

    pub fn shared(&self) -> &Arc<Shared> {
        &self.0.shared
    }

    /// Returns the sizes of Raft's buffers.
    pub fn memory(&self) -> RaftMemory {
        self.0.memory
    }

    /// Waits up to `timeout` until this member has memory for the entries in `messages`.
    pub async fn wait_for_room(&self, messages: &[Message], timeout: Duration) {
        // Raft ignores the entries of an earlier term.
        if !self.0.entry_room.fits(messages) && messages.iter().any(|message| message.term >= self.status().term) {
            let _ = tokio::time::timeout(timeout, self.0.entry_room.wait_for(messages)).await;
        }
    }

    /// Messages from a peer, in the order it sent them.
    pub fn peer_messages(&self, messages: Vec<Message>) -> Result<(), ProposeError> {
        let (class, bytes) = (class_of(&messages, &self.0.gauges), entry_bytes(&messages));
        self.0.entry_room.enqueue(bytes);
        self.0
            .inbox
            .try_send_as(LoopEvent::Peer(messages), class)
            .map_err(refused)
            .inspect_err(|_| self.0.entry_room.dequeue(bytes))
    }

    /// Proposals that clients of the follower `from` made, each an encoded `Proposal`; what is none is dropped.
    ///
    /// # Errors
    /// If none was taken.
    pub fn forwarded(&self, from: MemberId, id: BatchId, mut proposals: Vec<Bytes>) -> Result<(), ProposeError> {
        // In an entry, one that no member can read or carry out would stop them all, at every start.
        let is_sound = |p: &Bytes| match Proposal::decode(p.clone()) {
            Ok(proposal) if proposal.command.as_ref().is_some_and(|c| c.op.is_some()) => true,
            Ok(_) => {
                tracing::warn!("dropped a forwarded proposal without a command that this build knows");
                false
            }
            Err(e) => {
                tracing::warn!(error = %e, "dropped a forwarded proposal that cannot be read");
                false
            }
        };
        proposals.retain(is_sound);
        self.0.inbox.try_send_as(LoopEvent::Forwarded(from, id, proposals), PROPOSAL).map_err(refused)
    }

    pub fn report_unreachable(&self, id: MemberId) {
        let _ = self.send(LoopEvent::Unreachable(id));
    }

    pub fn report_snapshot(&self, id: MemberId, ok: bool) {
        // Even when much waits: raft does nothing more for that member until it hears this, and there is one such word for each transfer.
        let _ = self.0.inbox.send_over(LoopEvent::SnapshotStatus { id, ok }, WakeClass::URGENT);
    }

    /// True while what this member is to write waits for space on its disk.
    pub fn waits_for_space(&self) -> bool {
        self.0.waits_for_space()
    }

    /// Whether the loop's thread has time for other work beside: no other member waits for it, nor does it wait for its disk.
    pub fn has_time(&self) -> bool {
        !self.0.gauges.writing.load(Ordering::Relaxed) && self.0.shared.members().len() == 1
    }

    // === fences ===

    /// Whether this member is set aside because its data differ, each time that changes.
    pub fn fenced(&self) -> watch::Receiver<bool> {
        self.0.fenced.subscribe()
    }

    /// True while this member is set aside: what it holds must reach nobody.
    pub fn is_fenced(&self) -> bool {
        self.0.is_fenced()
    }

    // === snapshots ===

    /// True when a snapshot at this index has something for this member: entries it has not applied, or rows in place of damaged ones.
    pub fn wants_snapshot(&self, index: u64) -> bool {
        match self.0.rows_wanted.load(Ordering::Acquire) {
            0 => index > self.0.shared.applied_index(),
            wanted => index >= wanted,
        }
    }

    /// Returns true while this member would reject a snapshot, because it has not kept a copy of its database.
    pub fn lacks_copy(&self) -> bool {
        self.0.gauges.lacks_copy.load(Ordering::Relaxed)
    }

    /// Returns the origin of this member's store.
    pub fn origin(&self) -> u64 {
        self.0.origin.load(Ordering::Relaxed)
    }

    /// Returns the peers whose history conflicts with this member's.
    pub fn history_conflicts(&self) -> Arc<Vec<HistoryConflict>> {
        self.0.history_conflicts.load_full()
    }

    /// Returns true if this member still needs a snapshot that did not fit on its disk.
    pub fn lacks_space_for_snapshot(&self) -> bool {
        self.receiver().index_without_space().is_some_and(|index| self.is_fenced() || self.wants_snapshot(index))
    }

    /// The view that was announced to a follower as a snapshot at this index, while it is kept.
    pub fn announced_view(&self, index: u64) -> Option<Arc<PinnedSnapshot>> {
        self.0.view.lock().clone().filter(|v| v.applied.index == index)
    }

    /// Pins everything applied so far, made durable first. The view costs disk space for as long as it is held: rows that are
    /// compacted meanwhile stay.
    ///
    /// # Errors
    /// When the rows cannot be read or the member stops.
    pub async fn pin(&self) -> Result<Arc<PinnedSnapshot>, SnapshotError> {
        let (answer, answered) = oneshot::channel();
        let stopped = || SnapshotError::Refused(ProposeError::Stopped.to_string());
        self.send(LoopEvent::Pin(answer)).map_err(|e| SnapshotError::Refused(e.to_string()))?;
        answered.await.map_err(|_| stopped())?
    }

    /// Where a snapshot's rows are received.
    pub fn receiver(&self) -> &Receiver {
        &self.0.receiver
    }

    /// Hands raft a snapshot; true when it takes it, and the folder of its rows with it. Without `complete` there are no rows: raft is
    /// only to answer with where this member stands.
    ///
    /// # Errors
    /// When the member stops or is overwhelmed.
    pub async fn offer_snapshot(&self, message: Message, complete: bool) -> Result<bool, ProposeError> {
        let (answer, answered) = oneshot::channel();
        self.send(LoopEvent::Snapshot { message, complete, answer })?;
        answered.await.map_err(|_| ProposeError::Stopped)
    }
}

/// How urgent a peer's messages are. Who answers that it has exactly what is committed moves nothing: the quorum was complete without
/// it; nor does a second answer to a round that one has confirmed.
fn class_of(messages: &[Message], gauges: &Gauges) -> WakeClass {
    let committed = gauges.committed.load(Ordering::Acquire);
    let confirming = gauges.confirming.load(Ordering::Acquire);
    let is_echo = |m: &Message| match m.get_msg_type() {
        MessageType::MsgAppendResponse => !m.reject && m.context.is_empty() && m.index == committed,
        MessageType::MsgHeartbeatResponse => !m.context.is_empty() && !confirming,
        _ => false,
    };
    if messages.iter().all(is_echo) {
        return ECHO;
    }
    let asks = |m: &Message| m.get_msg_type() == MessageType::MsgReadIndex;
    if messages.iter().all(asks) { READ_REQUEST } else { WakeClass::URGENT }
}

/// Counts a proposal among those pending for as long as it lives, and then among the failed ones if it is one: as in etcd, when its time
/// was up or its client did not wait for the answer.
pub(super) struct PendingGuard<'a> {
    inner: &'a Inner,
    bytes: i64,
    failed: bool,
    /// The sequence of one that is followed, and when it was made.
    followed: Option<(u64, Duration)>,
}

impl<'a> PendingGuard<'a> {
    fn new(inner: &'a Inner, bytes: i64, followed: Option<u64>) -> Self {
        inner.gauges.pending_bytes.fetch_add(bytes, Ordering::Relaxed);
        inner.gauges.pending.fetch_add(1, Ordering::Relaxed);
        let followed = followed.map(|sequence| {
            inner.timeline.follow(sequence);
            (sequence, inner.time.now())
        });
        Self { inner, bytes, failed: false, followed }
    }

    fn phases(&self) -> Vec<Phase> {
        self.followed.map(|(sequence, made)| self.inner.timeline.phases(sequence, made)).unwrap_or_default()
    }
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.inner.gauges.pending_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        self.inner.gauges.pending.fetch_sub(1, Ordering::Relaxed);
        if self.failed {
            self.inner.gauges.failed.fetch_add(1, Ordering::Relaxed);
        }
        if let Some((sequence, _)) = self.followed {
            self.inner.timeline.forget(sequence);
        }
    }
}
