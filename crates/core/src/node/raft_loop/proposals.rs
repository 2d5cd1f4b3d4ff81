//! Proposals, the loop's part: what waits is put into entries, when raft takes them; changes of members go one at a time.
//!
//! In: encoded proposals of clients, this member's own, and changes of members. Out: entries for raft, or the way to the leader.
//! An entry costs every member a message, a write and some wake-ups, whatever is in it. So one of many proposals is followed by a pause in
//! which those of the next gather.

use super::*;
use crate::node::drain::{DrainState, Removal};
use crate::node::forwarding::sequence_of;
use crate::node::proposal_claim::SendClaim;

/// Proposal bytes put into one entry, but for a proposal that is larger by itself.
const MAX_ENTRY: usize = 512 << 10;
/// Changes of members that may wait for one another.
const MAX_CHANGES: usize = 64;
/// Entries that a new voter may lack when it gets its vote: what is on its way under load.
const NEARLY_ALL: u64 = 100;
/// The part of the leader's log that a learner must have before it may vote.
const READY_PART: f64 = 0.9;
/// Limits the proposals that wait for a leader or for the log. Further ones are rejected.
const MAX_WAITING: usize = 65_536;

pub(super) struct Queued {
    pub arrived: Duration,
    pub bytes: Bytes,
    claim: Option<SendClaim>,
    /// It may be appended only in the current term.
    is_for_term: bool,
}

/// Encoded proposals that wait to be put into an entry or sent to the leader.
#[derive(Default)]
pub(super) struct Proposals {
    queue: VecDeque<Queued>,
    bytes: usize,
    /// The part of `bytes` that followers have forwarded. It takes no room from this member's clients.
    forwarded_bytes: usize,
    has_claims: bool,
}

impl Proposals {
    /// Returns the proposal if the queue is full. Unlike the API layer, it also counts those whose clients have left.
    fn push(&mut self, arrived: Duration, bytes: Bytes, claim: Option<SendClaim>, max_bytes: usize) -> Option<Bytes> {
        if self.queue.len() >= MAX_WAITING || self.bytes - self.forwarded_bytes >= max_bytes {
            return Some(bytes);
        }
        self.bytes += bytes.len();
        self.has_claims |= claim.is_some();
        self.queue.push_back(Queued { arrived, bytes, claim, is_for_term: false });
        None
    }

    /// Queues a proposal of an accepted batch. Its origin bounds those, but forgets the ones that time out and then
    /// sends more. Beyond `max_bytes` the proposal is therefore dropped, and times out too.
    pub(super) fn push_for_term(&mut self, arrived: Duration, bytes: Bytes, max_bytes: usize) {
        if self.forwarded_bytes >= max_bytes {
            return;
        }
        self.bytes += bytes.len();
        self.forwarded_bytes += bytes.len();
        self.queue.push_back(Queued { arrived, bytes, claim: None, is_for_term: true });
    }

    pub(super) fn end_term(&mut self) {
        self.retain(|proposal| !proposal.is_for_term);
    }

    /// Drops the withdrawn proposals. The others cannot be withdrawn afterward, so they may be sent.
    pub(super) fn take_claims(&mut self) {
        if std::mem::take(&mut self.has_claims) {
            self.retain(|proposal| proposal.claim.take().is_none_or(SendClaim::take));
        }
    }

    /// Drops those whose clients have been told by now that they timed out.
    pub(super) fn forget(&mut self, now: Duration, timeout: Duration) {
        self.retain(|proposal| now.saturating_sub(proposal.arrived) < timeout);
    }

    fn retain(&mut self, is_kept: impl FnMut(&mut Queued) -> bool) {
        self.queue.retain_mut(is_kept);
        (self.bytes, self.forwarded_bytes) = self.bytes_of_first(usize::MAX);
    }

    /// Returns the size of the first `count` proposals, and of the forwarded ones among them.
    fn bytes_of_first(&self, count: usize) -> (usize, usize) {
        let first = self.queue.iter().take(count);
        let size = |proposal: &Queued| proposal.bytes.len();
        (first.clone().map(size).sum(), first.filter(|proposal| proposal.is_for_term).map(size).sum())
    }

    /// Returns how many of the first proposals fit into `max_bytes`, but at least 1.
    pub(super) fn count_within(&self, max_bytes: usize) -> usize {
        let fitting = self.iter().scan(max_bytes, |left, proposal| left.checked_sub(proposal.len()).map(|rest| *left = rest));
        fitting.count().max(1)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    fn iter(&self) -> impl Iterator<Item = &Bytes> {
        self.queue.iter().map(|proposal| &proposal.bytes)
    }

    /// Removes the first `count` proposals.
    pub(super) fn take(&mut self, count: usize) -> impl Iterator<Item = Queued> {
        let (bytes, forwarded_bytes) = self.bytes_of_first(count);
        self.bytes -= bytes;
        self.forwarded_bytes -= forwarded_bytes;
        self.queue.drain(..count)
    }
}

/// When entries are made.
#[derive(Default)]
pub(super) struct EntryPace {
    /// The next one is made no sooner.
    not_before: Duration,
}

/// Proposals of one entry that make it a crowd's.
const CROWD: usize = 8;
/// From a crowd's entry to the next. It is felt only beyond 4,000 proposals a second, since fewer make no crowd within it.
const PAUSE: Duration = Duration::from_millis(2);

impl EntryPace {
    fn made(&mut self, now: Duration, proposals: usize, has_followers: bool) {
        if has_followers && proposals >= CROWD {
            self.not_before = now + PAUSE;
        }
    }

    /// Until when proposals gather; `None` when the next entry may be made.
    pub(super) fn gathers(&self, now: Duration) -> Option<Duration> {
        Some(self.not_before).filter(|until| now < *until)
    }
}

impl RaftLoop {
    /// Queues a proposal of this member's clients, or rejects it if the queue is full.
    pub(super) fn enqueue(&mut self, arrived: Duration, proposal: Bytes, claim: Option<SendClaim>) {
        let rejected = self.waiting.push(arrived, proposal, claim, self.inner.memory.proposals);
        if let Some(sequence) = rejected.and_then(|proposal| sequence_of(&proposal, self.inner.member_id)) {
            self.inner.ports.answer([(sequence, Reply::NotProposed(ProposeError::TooManyRequests))]);
        }
    }

    pub(super) fn propose(&mut self) {
        while let Some(change) = self.changes.pop_front() {
            if !self.propose_change(&change) {
                self.changes.push_front(change);
                break;
            }
        }
        if !self.driver.is_leader() {
            // What a leader decided by its clock is not to be carried out under another, whose clients may have kept leases alive.
            let own = std::mem::take(&mut self.own);
            self.expiry = leases::Expiry::IDLE;
            if mutation::is(Mutation::ForwardedExpiry) {
                own.into_iter().for_each(|p| self.enqueue(self.driver.time(), p, None));
            }
        }
        self.drop_batches_of_other_terms();
        if !self.driver.is_leader() {
            return self.forward();
        }
        self.waiting.take_claims();
        while !self.own.is_empty() || !self.waiting.is_empty() {
            let bytes: usize = self.waiting.iter().map(Bytes::len).take(MAX_INPUTS).sum();
            let now = self.driver.time();
            let waits_for_more = self.driver.is_replicating() || self.pace_of_entries.gathers(now).is_some();
            if self.driver.transferring() || self.driver.is_full() || (waits_for_more && bytes < MAX_ENTRY) {
                return;
            }
            let (entry, count) = self.entry();
            if !self.driver.propose(entry) {
                return;
            }
            self.track_lease_changes(self.own.iter().chain(self.waiting.iter()).take(count));
            self.pace_of_entries.made(now, count, !self.driver.alone());
            let own = count.min(self.own.len());
            self.own.drain(..own);
            if self.own.is_empty() {
                self.expiry.index.get_or_insert(self.driver.last().0);
            }
            for proposal in self.waiting.take(count - own).filter(|_| !self.driver.alone()) {
                self.in_flight.add(proposal.arrived, proposal.bytes, self.driver.term(), None);
            }
            for from in &self.forwarders {
                self.driver.is_awaited(*from);
            }
            if self.waiting.is_empty() {
                self.forwarders.clear();
            }
            // Raft hands out what was proposed before the next entry is built, so that the count of groups being written is true.
            let effects = self.driver.ready();
            self.carry_out(effects);
        }
    }

    /// One entry of as many waiting proposals as it takes. The proposals are spliced in as they came.
    pub(super) fn entry(&mut self) -> (Bytes, usize) {
        let mut count = 0;
        let mut size = 0;
        for p in self.own.iter().chain(self.waiting.iter()) {
            if count > 0 && size + p.len() > MAX_ENTRY {
                break;
            }
            size += p.len() + 8;
            count += 1;
        }
        let time_ms = self.inner.time.wall().as_millis() as i64;
        let head = entry::Batch { version: self.inner.entry_level(), time_ms, proposals: Vec::new() };
        let mut out = BytesMut::with_capacity(size + 24);
        head.encode(&mut out).expect("the buffer grows");
        for p in self.own.iter().chain(self.waiting.iter()).take(count) {
            encode_key(3, WireType::LengthDelimited, &mut out);
            encode_varint(p.len() as u64, &mut out);
            out.put_slice(p);
        }
        (out.freeze(), count)
    }

    /// Takes a change of members to propose, when this member leads; whoever asked looks for the leader when not.
    pub(super) fn take_change(&mut self, checked: CheckedChange) {
        let refused = if !self.driver.is_leader() {
            Some(ProposeError::NotLeader)
        } else {
            (self.changes.len() >= MAX_CHANGES).then_some(ProposeError::TooManyRequests)
        };
        match refused {
            Some(e) => self.inner.ports.answer([(checked.change.sequence, Reply::NotProposed(e))]),
            None => self.changes.push_back(checked),
        }
    }

    /// Proposes a change. Returns false if it must wait for another change, or for a member to drain.
    pub(super) fn propose_change(&mut self, CheckedChange { change, voters }: &CheckedChange) -> bool {
        let is_check_stale =
            voters.as_ref().is_some_and(|voters| **voters != self.driver.conf_state().voters.into_iter().collect());
        if !self.driver.is_leader() || is_check_stale {
            self.inner.ports.answer([(change.sequence, Reply::NotProposed(ProposeError::NotLeader))]);
            return true;
        }
        let id = change.member.as_ref().map_or(0, |m| m.id);
        if change.kind() == MemberChangeKind::Promote
            && let Err(e) = self.may_promote(id)
        {
            self.refuse_change(change, e);
            return true;
        }
        // A leader removes itself only if two voters remain. They can elect a leader even if they miss
        // the commit of the removal; a single voter would wait forever for this member's vote.
        let removes_leader = change.kind() == MemberChangeKind::Remove && id == self.inner.member_id;
        if removes_leader && self.driver.conf_state().voters.len() <= 2 {
            self.refuse_change(change, ApplyError::Unhealthy);
            return true;
        }
        match (change.kind() == MemberChangeKind::Remove).then(|| self.drain_before_removal(id)) {
            Some(DrainState::Pending) => return false,
            Some(DrainState::Interrupted) => {
                self.inner.ports.answer([(change.sequence, Reply::NotProposed(ProposeError::NotLeader))]);
                return true;
            }
            Some(DrainState::Done) | None => {}
        }
        let mut single = ConfChangeSingle { node_id: id, ..Default::default() };
        single.set_change_type(self.step_of(change.kind(), id));
        let mut v2 = ConfChangeV2 { context: change.encode_to_vec().into(), ..Default::default() };
        v2.set_changes(vec![single]);
        self.driver.propose_change(&v2)
    }

    fn drain_before_removal(&mut self, member: MemberId) -> DrainState {
        if self.driver.is_changing() {
            return DrainState::Pending;
        }
        let is_reachable = |id| self.is_reachable(id, self.health.timeout / 2);
        let others_have_quorum = self.driver.is_quorum(|id| id != member && (id == self.inner.member_id || is_reachable(id)));
        let removal = Removal { member, is_reachable: is_reachable(member), others_have_quorum };
        self.health.drain.advance(self.health.now, self.tick, removal)
    }

    fn refuse_change(&self, change: &MemberChange, e: ApplyError) {
        let answer = ApplyResponse { revision: self.inner.store.revision(), term: self.driver.term(), result: Err(e) };
        self.inner.ports.answer([(change.sequence, Reply::Applied(answer))]);
    }

    /// What a change is to raft. A new voter is a learner to it until it has caught up, whatever the list of members says: a quorum that
    /// counts on a member that has not started, or is sought at a wrong address, could stop every write, and its removal too.
    fn step_of(&self, kind: MemberChangeKind, id: MemberId) -> ConfChangeType {
        match kind {
            MemberChangeKind::Add | MemberChangeKind::AddLearner => ConfChangeType::AddLearnerNode,
            MemberChangeKind::Promote => ConfChangeType::AddNode,
            MemberChangeKind::Remove => ConfChangeType::RemoveNode,
            // Raft knows nothing of addresses, and takes no change without a step: the member stays what it is, or gets its vote.
            MemberChangeKind::Update if self.driver.conf_state().learners.contains(&id) && !self.is_to_vote(id) => {
                ConfChangeType::AddLearnerNode
            }
            MemberChangeKind::Update => ConfChangeType::AddNode,
        }
    }

    /// Whether a member was added as a voter and has caught up.
    fn is_to_vote(&self, id: MemberId) -> bool {
        let is_listed = self.inner.shared.members().iter().any(|m| m.id == id && !m.learner);
        let matched = self.driver.progress(id).map_or(0, |(matched, _)| matched);
        is_listed && matched > 0 && matched + NEARLY_ALL >= self.driver.last().0
    }

    /// Gives new voters their vote once they have caught up, one at a time.
    pub(super) fn enfranchise(&mut self) {
        if !self.driver.is_leader() || !self.changes.is_empty() || self.driver.is_changing() {
            return;
        }
        let Some(id) = self.driver.conf_state().learners.into_iter().find(|id| self.is_to_vote(*id)) else { return };
        if let Some(member) = self.inner.shared.members().iter().find(|m| m.id == id) {
            tracing::info!(member_id = format!("{id:016x}"), "promoted a learner that has caught up to a voting member");
            let change = MemberChange { kind: MemberChangeKind::Update.into(), member: Some(member.clone()), ..Default::default() };
            self.changes.push_back(CheckedChange { change, voters: None });
        }
    }

    /// A learner votes only once it has nine tenths of the log, as in etcd: before, the quorum would wait for it. That a member is no
    /// learner is said when the change is applied, however far it is.
    pub(super) fn may_promote(&self, id: MemberId) -> Result<(), ApplyError> {
        let (matched, own) = self.driver.progress(id).ok_or(ApplyError::MemberNotFound)?;
        let behind = self.driver.conf_state().learners.contains(&id) && (matched as f64) < own as f64 * READY_PART;
        if behind { Err(ApplyError::LearnerNotReady) } else { Ok(()) }
    }

    /// Puts a command of this member's own among those to propose, which count only while it leads.
    pub(super) fn propose_own(&mut self, op: Op) {
        let command = Command { op: Some(op) };
        self.own.push_back(Proposal { command: Some(command), ..Default::default() }.encode_to_vec().into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only a crowd's entry holds up the next, and only where followers are to have it.
    #[test]
    fn a_crowd_gathers_for_the_next_entry() {
        let mut pace = EntryPace::default();
        let now = Duration::from_secs(1);
        pace.made(now, CROWD - 1, true);
        pace.made(now, 1000, false);
        assert_eq!(pace.gathers(now), None);
        pace.made(now, CROWD, true);
        assert_eq!(pace.gathers(now + PAUSE / 2), Some(now + PAUSE));
        assert_eq!(pace.gathers(now + PAUSE), None);
    }

    /// A proposal leaves with its client's patience, however long there is no leader, and what came later stays.
    #[test]
    fn proposals_are_not_kept_longer_than_their_clients_wait() {
        let mut waiting = Proposals::default();
        let timeout = Duration::from_secs(7);
        for n in 0..10u8 {
            waiting.push(Duration::from_secs(u64::from(n)), Bytes::copy_from_slice(&[n]), None, usize::MAX);
        }
        waiting.forget(Duration::from_secs(11), timeout);
        assert_eq!(waiting.iter().map(|p| p[0]).collect::<Vec<_>>(), [5, 6, 7, 8, 9]);
        assert_eq!(waiting.take(2).count(), 2);
        waiting.forget(Duration::from_secs(60), timeout);
        assert!(waiting.is_empty());
    }

    /// Proposals whose clients went away early take a bounded part of the memory.
    #[test]
    fn proposals_that_wait_are_bounded_in_bytes() {
        let mut waiting = Proposals::default();
        let proposal = Bytes::from(vec![0; 1 << 20]);
        for _ in 0..300 {
            waiting.push(Duration::ZERO, proposal.clone(), None, 256 << 20);
        }
        assert_eq!(waiting.queue.len(), 256);
        assert_eq!(waiting.take(6).count(), 6);
        for _ in 0..10 {
            waiting.push(Duration::from_secs(1), proposal.clone(), None, 256 << 20);
        }
        assert_eq!(waiting.queue.len(), 256);
        waiting.forget(Duration::from_secs(7), Duration::from_secs(7));
        assert_eq!((waiting.queue.len(), waiting.bytes), (6, 6 << 20));
    }

    #[test]
    fn forwarded_proposals_have_a_bound_of_their_own() {
        let (mut waiting, proposal) = (Proposals::default(), Bytes::from(vec![0; 10]));
        (0..5).for_each(|_| waiting.push_for_term(Duration::ZERO, proposal.clone(), 30));
        assert_eq!(waiting.push(Duration::ZERO, proposal.clone(), None, 30), None);
        assert_eq!(waiting.take(1).count(), 1);
        assert_eq!((waiting.bytes, waiting.forwarded_bytes), (30, 20));
    }

    #[test]
    fn proposal_is_either_sent_or_withdrawn() {
        let mut waiting = Proposals::default();
        let [timed_out, canceled, sent] = ["timed out", "canceled", "sent"].map(|name| {
            let (send_claim, withdraw_claim) = crate::node::proposal_claim::new();
            waiting.push(Duration::ZERO, name.into(), Some(send_claim), usize::MAX);
            withdraw_claim
        });
        assert!(timed_out.take());
        drop(canceled);
        waiting.take_claims();
        assert!(!sent.take());
        assert!(waiting.iter().eq(["sent"]) && waiting.bytes == 4);
    }
}
