//! Replaces a leader that Raft's own timers would keep, or would replace late.

use super::RaftLoop;
use super::health::Health;
use crate::env::mutation::{self, Mutation};
use crate::node::lossy_links::LossyLinks;
use crate::node::outage::{Outage, OutageCause};
use crate::node::peer_reports::Report;
use crate::types::MemberId;
use raft::eraftpb::{Message, MessageType};
use std::sync::atomic::Ordering;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// After this many election timeouts without a resignation, the backoff starts again.
const BACKOFF_RESET: u32 = 300;
const MAX_BACKOFF_DOUBLINGS: u32 = 5;
/// For this many election timeouts, a leader that could not commit does not campaign.
const ABSTENTION: u32 = 3;
/// The election timeouts between two transfers by an unhealthy leader.
const TRANSFER_INTERVAL: u32 = 10;
/// More than a jumbo frame.
const PROBE_BYTES: u64 = 10_000;

/// Times are those of [`Health::now`], unless stated otherwise.
#[derive(Default)]
pub(super) struct Failover {
    /// The leader and term of the last message from a leader, and its time by the member's clock.
    contact: (MemberId, u64, Duration),
    /// For how long a quorum of idle followers has acknowledged none of this leader's uncommitted entries.
    pub blocked_for: Duration,
    matched: Vec<(MemberId, u64)>,
    doublings: u32,
    abstains_until: Duration,
    /// The term whose leader told this member to abstain.
    resigned_term: Option<u64>,
    next_transfer: Duration,
    next_probe: Duration,
    lossy_links: LossyLinks,
}

impl Failover {
    fn abstain(&mut self, health: &Health) {
        self.abstains_until = health.now + health.timeout * ABSTENTION;
    }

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
                self.failover.abstain(&self.health);
                self.failover.resigned_term = Some(self.driver.term());
            }
            // The resigned leader's last entries can arrive after its notice.
            if self.failover.resigned_term == Some(self.driver.term()) {
                self.driver.forget_leader();
            }
        }
    }

    /// Advances Raft's clock by one tick.
    pub(super) fn tick_raft(&mut self, now: Duration) {
        if !self.driver.is_leader() {
            self.failover.blocked_for = Duration::ZERO;
            self.failover.lossy_links.clear();
            // The resigned leader and the followers that it reached have the longest logs, so they would win the election.
            if self.driver.leader() != 0 || !self.failover.is_abstaining(self.health.now) {
                self.driver.tick();
                self.campaign_early(now);
            }
            return;
        }
        self.driver.tick();
        let stuck = self.find_stuck_voters();
        if !self.driver.is_leader() || self.check_silent() {
            self.resign(|_| false);
        } else if self.check_blocked(&stuck) {
            self.resign(|id| !stuck.contains(&id));
        } else {
            self.probe_large_packets();
            self.driver.repeat_transfer();
            self.step_down_if_lossy(now, &stuck);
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

    /// Returns the followers that last reported being idle, although they lack entries and have acknowledged none since the last tick.
    fn find_stuck_voters(&mut self) -> Vec<MemberId> {
        let (state, health, last) = (&mut self.failover, &self.health, self.driver.last().0);
        let before = std::mem::replace(&mut state.matched, self.driver.voters());
        // Packet loss also delays the reports.
        let max_age = if mutation::is(Mutation::PauseEndsBlockage) { health.timeout / 2 } else { health.timeout * 3 / 2 };
        let is_stuck =
            |voter: &&(MemberId, u64)| voter.1 < last && before.contains(voter) && health.peers.get(voter.0, max_age).is_idle;
        state.matched.iter().filter(is_stuck).map(|(id, _)| *id).collect()
    }

    /// Returns true if this leader must resign, because it receives no messages from a quorum. Raft's own
    /// check takes up to two election timeouts, which is soon enough if no successor can be elected.
    fn check_silent(&self) -> bool {
        let must_resign = self.is_quorum_silent(self.health.timeout * 5 / 4)
            && self.can_elect(|id| !self.peers.link(id).is_refused)
            && !mutation::is(Mutation::SilentQuorumKeepsLeader);
        if must_resign {
            tracing::warn!("no messages arrive from a quorum; giving up leadership");
        }
        must_resign
    }

    /// Returns true if the other voters for which `is_able` holds form a quorum.
    fn can_elect(&self, is_able: impl Fn(MemberId) -> bool) -> bool {
        self.driver.is_quorum(|id| id != self.inner.member_id && is_able(id)) || mutation::is(Mutation::ResignWithoutSuccessor)
    }

    /// Returns true if this leader must resign, because a quorum of followers has long been `stuck`.
    fn check_blocked(&mut self, stuck: &[MemberId]) -> bool {
        let can_elect = self.can_elect(|id| stuck.contains(&id) && self.is_reachable(id, self.health.timeout / 2));
        let (state, health, last) = (&mut self.failover, &self.health, self.driver.last().0);
        let is_blocked = self.driver.committed() < last && self.driver.is_quorum(|id| stuck.contains(&id));
        state.blocked_for = if is_blocked { state.blocked_for + self.tick } else { Duration::ZERO };
        if health.now > state.abstains_until + health.timeout * BACKOFF_RESET || mutation::is(Mutation::ResignWithoutBackoff) {
            state.doublings = 0;
        }
        if !can_elect || state.blocked_for < health.timeout * (2 << state.doublings) || mutation::is(Mutation::BlockedLeaderStays) {
            return false;
        }
        tracing::warn!(duration = ?state.blocked_for, "the followers receive heartbeats but acknowledge no entries; giving up leadership. Check the network's MTU");
        state.doublings = MAX_BACKOFF_DOUBLINGS.min(state.doublings + 1);
        state.abstain(health);
        self.integrity.placement.step_down(self.driver.time());
        true
    }

    /// Appends a large entry without effect if a follower's proposals do not arrive. If large packets are
    /// lost, the entry shows whether this leader or that follower is cut off.
    fn probe_large_packets(&mut self) {
        let (health, last) = (&self.health, self.driver.last().0);
        if health.now >= self.failover.next_probe
            && self.driver.writing() == 0
            && self.driver.committed() == last
            && health.peers.recent(health.timeout / 2).any(|(_, report)| report.is_idle && report.has_overdue_proposals)
            && !mutation::is(Mutation::LostProposalsIgnored)
        {
            self.failover.next_probe = health.now + health.timeout * 2;
            // Peer compression must not shrink the padding.
            let word = |at: u64| xxh3_64_with_seed(&at.to_le_bytes(), last).to_le_bytes();
            self.driver.propose_padding((0..PROBE_BYTES / 8).flat_map(word).collect());
        }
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

    /// Transfers leadership away from lossy links, and resigns if they make the transfer fail.
    fn step_down_if_lossy(&mut self, now: Duration, stuck: &[MemberId]) {
        let health = &self.health;
        let is_responsive = |id| health.peers.get(id, self.tick) != Report::default() && !stuck.contains(&id);
        self.failover.lossy_links.tick(health.now, health.timeout, self.driver.last().0, &self.failover.matched, is_responsive);
        if self.driver.transferring() || mutation::is(Mutation::LossyLeaderStays) {
            return;
        }
        let has_failed = self.failover.lossy_links.has_failed_transfer(health.now, health.timeout)
            && !mutation::is(Mutation::FailedTransferKeepsLeader);
        let is_lossy = |id| self.failover.lossy_links.is_lossy(health.now, health.timeout, id);
        if !self.driver.is_quorum(|id| (has_failed || is_lossy(id)) && self.is_reachable(id, health.timeout)) {
            return;
        }
        if has_failed {
            tracing::warn!("the transfer failed, and the links to the followers keep pausing; giving up leadership");
            self.failover.abstain(health);
            self.resign(|_| false);
        } else if let Some(to) = self.transfer_candidates().into_iter().find(|id| is_lossy(*id) && health.report_of(*id).is_healthy)
            && self.failover.lossy_links.begin_transfer(health.now, health.timeout)
        {
            tracing::warn!(
                to = format!("{to:016x}"),
                "the links to the followers keep pausing; transferring leadership. Check for packet loss"
            );
            self.integrity.placement.step_down(now);
            self.driver.transfer(to);
        }
    }

    pub(super) fn transfer_if_unhealthy(&mut self, outage: Outage) {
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
            self.integrity.placement.step_down(self.driver.time());
            self.driver.transfer(to);
        }
    }
}
