//! Replaces a leader that Raft's own timers would keep, or would replace late.

use super::RaftLoop;
use crate::env::mutation::{self, Mutation};
use crate::node::outage::OutageCause;
use crate::node::peer_reports::Report;
use crate::types::MemberId;
use raft::eraftpb::{Message, MessageType};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// After this many election timeouts without a resignation, the backoff starts again.
const BACKOFF_RESET: u32 = 300;
const MAX_BACKOFF_DOUBLINGS: u32 = 5;
/// For this many election timeouts, a leader that could not commit does not campaign.
const ABSTENTION: u32 = 3;
/// The election timeouts between two transfers by an unhealthy leader.
const TRANSFER_INTERVAL: u32 = 10;

/// Times are those of [`super::health::Health::now`], unless stated otherwise.
#[derive(Default)]
pub(super) struct Failover {
    /// The leader and term of the last message from a leader, and its time by the member's clock.
    contact: (MemberId, u64, Duration),
    /// For how long a quorum of idle followers has acknowledged none of this leader's uncommitted entries.
    pub blocked_for: Duration,
    matched: Vec<(MemberId, u64)>,
    doublings: u32,
    abstains_until: Duration,
    next_transfer: Duration,
}

impl Failover {
    pub fn is_abstaining(&self, now: Duration) -> bool {
        now < self.abstains_until
    }
}

impl RaftLoop {
    /// Passes a peer's message to Raft.
    pub(super) fn step_message(&mut self, message: Message) {
        let (from, now) = (message.from, self.inner.time.now());
        self.health.peers.record(&message);
        if matches!(message.get_msg_type(), MessageType::MsgRequestPreVote) && self.leader_gone_for(now).is_some() {
            self.driver.forget_leader();
        }
        let is_heartbeat = message.get_msg_type() == MessageType::MsgHeartbeat && message.term == self.driver.term();
        self.driver.step(message);
        if from == self.driver.leader() {
            self.failover.contact = (from, self.driver.term(), now);
            if is_heartbeat && self.health.report_of(from).must_abstain && !mutation::is(Mutation::ResignedZoneCampaigns) {
                self.failover.abstains_until = self.health.now + self.health.timeout * ABSTENTION;
                self.driver.forget_leader();
            }
        }
    }

    /// Advances Raft's clock by one tick.
    pub(super) fn tick_raft(&mut self, now: Duration) {
        if !self.driver.is_leader() {
            self.failover.blocked_for = Duration::ZERO;
            // The resigned leader and the followers that it reached have the longest logs, so they would win the election.
            if self.driver.leader() != 0 || !self.failover.is_abstaining(self.health.now) {
                self.driver.tick();
                self.campaign_early(now);
            }
            return;
        }
        self.driver.tick();
        if !self.driver.is_leader() || self.is_quorum_silent(self.health.timeout * 3 / 2) {
            self.resign(|_| false);
        } else if let Some(stuck) = self.find_blocked_quorum() {
            self.resign(|id| !stuck.contains(&id));
        } else {
            self.transfer_if_unhealthy(now);
        }
    }

    /// Returns for how long this member has been free to replace a leader that resigned or refuses connections.
    ///
    /// A firewall can refuse connections to a running leader. This member therefore waits until its last
    /// heartbeat response can no longer confirm that leader for lease requests.
    fn leader_gone_for(&self, now: Duration) -> Option<Duration> {
        let (leader, term, heard_at) = self.failover.contact;
        let wait = if mutation::is(Mutation::VoteWhileLeaderConfirmed) { self.tick } else { self.confirmation_period() };
        let elapsed = now.checked_sub(heard_at + wait + self.tick / 2)?;
        let is_gone = self.peers.link(leader).is_refused || self.health.peers.get(leader, Duration::MAX).has_resigned;
        (is_gone && term == self.driver.term() && self.driver.has_pre_vote()).then_some(elapsed)
    }

    /// The remaining voters take turns, one per tick, until Raft's own timeout takes over.
    fn campaign_early(&mut self, now: Duration) {
        let Some(elapsed) = self.leader_gone_for(now).filter(|elapsed| *elapsed < self.inner.limits.election / 2) else { return };
        let mut voters = self.driver.conf_state().voters;
        voters.retain(|id| *id != self.failover.contact.0);
        voters.sort_unstable();
        if voters.iter().cycle().nth(elapsed.div_duration_f64(self.tick) as usize) == Some(&self.inner.member_id) {
            self.driver.campaign();
        }
    }

    /// Returns the followers that have long received heartbeats but no entries, if they can elect a leader among themselves.
    fn find_blocked_quorum(&mut self) -> Option<Vec<MemberId>> {
        let (state, health, last) = (&mut self.failover, &self.health, self.driver.last().0);
        let before = std::mem::replace(&mut state.matched, self.driver.voters());
        let is_stuck = |voter: &&(MemberId, u64)| voter.1 < last && before.contains(voter) && health.report_of(voter.0).is_idle;
        let stuck: Vec<_> = state.matched.iter().filter(is_stuck).map(|(id, _)| *id).collect();
        let is_blocked = self.driver.committed() < last && self.driver.is_quorum(|id| stuck.contains(&id));
        state.blocked_for = if is_blocked { state.blocked_for + self.tick } else { Duration::ZERO };
        if health.now > state.abstains_until + health.timeout * BACKOFF_RESET || mutation::is(Mutation::ResignWithoutBackoff) {
            state.doublings = 0;
        }
        if state.blocked_for < health.timeout * (2 << state.doublings) || mutation::is(Mutation::BlockedLeaderStays) {
            return None;
        }
        tracing::warn!(duration = ?state.blocked_for, "the followers receive heartbeats but acknowledge no entries; giving up leadership. Check the network's MTU");
        state.doublings = MAX_BACKOFF_DOUBLINGS.min(state.doublings + 1);
        state.abstains_until = health.now + health.timeout * ABSTENTION;
        self.integrity.placement.step_down(self.driver.time());
        Some(stuck)
    }

    fn resign(&mut self, must_abstain: impl Fn(MemberId) -> bool) {
        self.inner.gauges.sure_until.store(0, Ordering::Release);
        self.driver.step_down();
        let (from, term) = (self.inner.member_id, self.driver.term());
        let notice = |to| {
            let mut message = Message { from, to, term, ..Message::default() };
            message.set_msg_type(MessageType::MsgHeartbeat);
            Report { has_resigned: true, must_abstain: must_abstain(to), ..Report::default() }.attach(&mut message);
            message
        };
        self.peers.send(self.driver.conf_state().voters.into_iter().filter(|id| *id != from).map(notice).collect());
    }

    fn transfer_if_unhealthy(&mut self, now: Duration) {
        let Some(outage) = self.health.outage else { return };
        let is_healthy = |id| self.health.report_of(id).is_healthy;
        let should_transfer = match outage.cause {
            OutageCause::Corrupt => true,
            // This member may be unable to store its vote.
            cause => (cause == OutageCause::DiskFull || outage.is_confirmed()) && self.driver.is_quorum(is_healthy),
        };
        if should_transfer
            && self.health.now >= self.failover.next_transfer
            && !self.driver.transferring()
            && let Some(to) = self.transfer_candidates().into_iter().find(|id| is_healthy(*id))
        {
            tracing::warn!(to = format!("{to:016x}"), cause = %outage.cause, "the leader cannot serve; transferring leadership");
            self.failover.next_transfer = self.health.now + self.health.timeout * TRANSFER_INTERVAL;
            self.integrity.placement.step_down(now);
            self.driver.transfer(to);
        }
    }
}
