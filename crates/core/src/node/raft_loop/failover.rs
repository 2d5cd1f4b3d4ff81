//! Collects the inputs of the [leadership policy](crate::node::leadership), and carries out its decisions.

use super::RaftLoop;
use crate::env::mutation::{self, Mutation};
use crate::env::paths::{self, Path};
use crate::node::leadership::{self, Decision, Evidence, History, Leader, Preference, Reason, Sample};
use crate::node::peer_reports::{Report, voter_bit};
use crate::types::MemberId;
use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use std::sync::atomic::Ordering;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// More than a jumbo frame.
const PADDING_BYTES: u64 = 10_000;

/// Returns bytes that need a large packet. Peer compression cannot shrink them unless a `seed` repeats.
fn padding(seed: u64) -> Bytes {
    (0..PADDING_BYTES / 8).flat_map(|at| xxh3_64_with_seed(&at.to_le_bytes(), seed).to_le_bytes()).collect()
}

pub(super) struct Failover {
    pub evidence: Evidence,
    pub history: History,
    next_probe: Duration,
}

impl Failover {
    pub fn new(timeout: Duration, tick: Duration) -> Self {
        Self { evidence: Evidence::new(timeout, tick), history: History::default(), next_probe: Duration::ZERO }
    }
}

impl RaftLoop {
    pub(super) fn tick_leadership(&mut self) {
        self.failover.history.tick(self.health.now, self.driver.term(), self.health.timeout);
        let Some((_, persisted)) = self.driver.progress(self.inner.member_id) else {
            // An election delays proposals too, so they are no evidence at the start of a term.
            self.failover.next_probe = self.health.now + self.health.timeout;
            return self.failover.evidence.clear();
        };
        let samples = self.sample_followers();
        self.failover.evidence.tick_leader(persisted, self.health.is_starved());
        self.failover.evidence.tick_followers(&samples, self.driver.last().0, self.driver.committed());
        if self.driver.transferring() {
            return self.driver.repeat_transfer();
        }
        let leader = Leader { priority: self.preference().priority, outage: self.health.observed_outage() };
        let decision = leadership::decide(leader, &self.failover.evidence, &self.failover.history);
        self.failover.history.record(decision);
        match decision {
            Decision::Stay => self.probe_large_packets(),
            Decision::Transfer(to, reason @ Reason::Outranked) => {
                tracing::info!(to = format!("{to:016x}"), "{reason}; transferring leadership");
                self.driver.transfer(to);
            }
            Decision::Transfer(to, reason) => {
                paths::hit(Path::FaultyLeaderTransfer);
                tracing::warn!(to = format!("{to:016x}"), "{reason}; transferring leadership");
                self.driver.transfer(to);
            }
            Decision::Resign(reason) => {
                tracing::warn!("{reason}; giving up leadership");
                // This member has the longest log, so it would win the next election.
                self.elections.abstention = self.health.timeout;
                let isolated: Vec<_> =
                    samples.iter().map(|sample| sample.id).filter(|id| self.failover.evidence.shares_isolation(*id)).collect();
                self.resign(|id| isolated.contains(&id));
            }
        }
    }

    fn sample_followers(&self) -> Vec<Sample> {
        let voters = self.driver.conf_state().voters;
        let sample = |(id, matched)| {
            let is_stopped = self.peers.link(id).is_refused && !mutation::is(Mutation::TransferToStoppedVoter);
            let is_eligible = !is_stopped && self.inner.shared.fenced_at(id).is_none();
            Sample {
                id,
                bit: voter_bit(id, &voters),
                matched,
                is_eligible,
                is_leaving: self.health.drain.is_leaving(id),
                report: self.health.peers.last_report(id),
            }
        };
        self.driver.voters().into_iter().map(sample).collect()
    }

    /// Returns the voters that could take over at once, best first. A voter that lacks committed entries would block writes.
    pub(in crate::node) fn transfer_candidates(&mut self) -> Vec<MemberId> {
        let samples = self.sample_followers();
        self.failover.evidence.set_followers(&samples);
        let is_up_to_date =
            |id: &MemberId| self.driver.progress(*id).is_some_and(|(matched, _)| matched >= self.driver.committed());
        leadership::rank(&self.failover.evidence).into_iter().map(|voter| voter.id).filter(is_up_to_date).collect()
    }

    pub(super) fn preference(&self) -> Preference {
        let priority = self.inner.gauges.leader_priority.load(Ordering::Relaxed);
        Preference { priority, has_stepped_down: self.failover.history.has_stepped_down(self.health.timeout) }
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
            self.driver.propose_padding(padding(last));
        }
    }

    /// Stops serving lease requests and leading, and then tells the voters, which campaign at once.
    pub(super) fn resign(&mut self, must_abstain: impl Fn(MemberId) -> bool) {
        self.inner.gauges.sure_until.store(0, Ordering::Release);
        self.driver.step_down();
        let (from, term) = (self.inner.member_id, self.driver.term());
        self.elections.resigned_term = Some(term);
        let notice = |to| {
            let mut message = Message { from, to, term, ..Message::default() };
            message.set_msg_type(MessageType::MsgHeartbeat);
            Report { has_resigned: true, must_abstain: must_abstain(to), ..Report::default() }.attach(&mut message);
            message
        };
        self.send(self.driver.conf_state().voters.into_iter().filter(|id| *id != from).map(notice).collect());
    }
}
