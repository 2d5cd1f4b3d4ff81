//! Collects the symptoms for [`OutageDetector`], publishes its result, and exchanges [`Report`]s.

use super::RaftLoop;
use crate::env::mutation::{self, Mutation};
use crate::node::drain::Drain;
use crate::node::handle::RequestLimits;
use crate::node::outage::{Outage, OutageDetector, Symptoms};
use crate::node::peer_reports::{PeerReports, Report, carries_report};
use crate::types::MemberId;
use raft::eraftpb::Message;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub(super) struct Health {
    /// The election timeout, but at least 1 s. Ordinary syncs would exceed a fraction of a shorter one.
    pub timeout: Duration,
    /// The sum of all ticks. Unlike the member's clock, it does not advance while the process is paused.
    pub now: Duration,
    pub peers: PeerReports,
    pub outage: Option<Outage>,
    detector: OutageDetector,
    own: Report,
    /// When this member last led, or had a connection for proposals to its leader.
    connected_at: Duration,
    partial_reads: u64,
    /// This member lost its quorum as the leader, and has no evidence that its messages arrive again.
    is_cut_off: bool,
    pub drain: Drain,
}

impl Health {
    pub fn new(limits: RequestLimits) -> Self {
        let timeout = limits.election.max(Duration::from_secs(1));
        Self {
            timeout,
            now: Duration::ZERO,
            peers: PeerReports::default(),
            outage: None,
            detector: OutageDetector::new(timeout, limits.timeout),
            own: Report::default(),
            connected_at: Duration::ZERO,
            partial_reads: 0,
            is_cut_off: false,
            drain: Drain::default(),
        }
    }

    /// Returns the current report of a peer, or an empty one.
    pub fn report_of(&self, id: MemberId) -> Report {
        self.peers.get(id, self.timeout / 2)
    }
}

impl RaftLoop {
    pub(super) fn attach_reports(&self, messages: &mut [Message]) {
        for message in messages.iter_mut().filter(|message| carries_report(message)) {
            let is_recipient_silent = self.health.peers.is_silent(message.to, self.health.timeout / 2);
            let report = Report {
                applied: self.inner.shared.applied_index(),
                is_recipient_silent,
                is_recipient_leaving: self.health.drain.is_leaving(message.to),
                // `own` is up to one tick old, so a slow sync would look like a pause of the link.
                is_idle: self.health.own.is_idle && self.driver.writing() == 0,
                ..self.health.own
            };
            report.attach(message);
        }
    }

    pub(super) fn check_health(&mut self) {
        self.health.now += self.tick;
        self.health.peers.tick(self.tick, self.health.timeout * 2);
        let link = self.peers.link(self.driver.leader());
        if self.driver.is_leader() || link.session.is_some() {
            self.health.connected_at = self.health.now;
        }
        self.health.is_cut_off = self.is_cut_off();
        if !self.driver.is_leader() || (self.changes.is_empty() && !self.driver.is_changing()) {
            self.health.drain.clear();
        }
        let is_receiving = std::mem::replace(&mut self.health.partial_reads, link.partial_reads) != link.partial_reads;
        let (applied, has_corrupt_block) = (self.inner.shared.applied_index(), self.inner.store.has_corrupt_block());
        let reports = || self.health.peers.recent(self.health.timeout / 2);
        let has_healthy_voter = || reports().any(|(id, report)| report.is_healthy && self.inner.shared.voters().contains(&id));
        let symptoms = Symptoms {
            applied,
            peer_applied: reports().map(|(_, report)| report.applied).max().unwrap_or(0),
            has_backlog: self.driver.writing() > 0 || self.driver.committed() > applied,
            is_disk_full: self.inner.waits_for_space(),
            is_corrupt: self.inner.is_fenced() || (has_corrupt_block && has_healthy_voter() && self.can_others_serve()),
            is_leaving: self.health.report_of(self.driver.leader()).is_recipient_leaving,
            is_isolated: (self.health.is_cut_off || self.has_lost_peers()) && self.can_others_serve(),
        };
        let outage = self.health.detector.tick(self.health.now, symptoms);
        self.health.own = Report {
            is_healthy: outage.is_none() && !symptoms.is_disk_full && !has_corrupt_block && !self.health.is_cut_off,
            is_idle: !is_receiving && self.driver.writing() == 0 && !self.driver.is_behind(),
            has_corrupt_block,
            has_overdue_proposals: self.in_flight.has_older(self.driver.time().saturating_sub(self.health.timeout / 2)),
            ..Report::default()
        };
        if outage != self.health.outage {
            self.publish_outage(outage);
        }
        if let Some(outage) = outage.filter(|_| self.driver.is_leader() && self.health.detector.has_cause_at(self.health.now)) {
            self.transfer_if_unhealthy(outage);
        }
    }

    /// Returns true if peer `id` accepts connections, and has sent a message within `limit`.
    pub(super) fn is_reachable(&self, id: MemberId, limit: Duration) -> bool {
        !self.peers.link(id).is_refused && !self.health.peers.is_silent(id, limit)
    }

    /// A leader that can only receive still sees the next election, which must not end its outage.
    fn is_cut_off(&self) -> bool {
        let limit = self.health.timeout / 2;
        let is_receiving = |id| id == self.inner.member_id || self.health.peers.is_receiving(id, limit);
        match (self.health.is_cut_off && !mutation::is(Mutation::ElectionEndsOutage), self.driver.is_leader()) {
            (false, is_leader) => is_leader && self.is_quorum_silent(limit),
            (true, true) => !self.driver.is_quorum(is_receiving),
            (true, false) => !is_receiving(self.driver.leader()),
        }
    }

    fn has_lost_peers(&self) -> bool {
        let (health, leader, limit) = (&self.health, self.driver.leader(), self.health.timeout / 2);
        if self.driver.is_leader() {
            return self.failover.blocked_for >= limit;
        }
        // A leader transfer leaves a member briefly without a leader, which must not start an outage.
        let is_leader_silent = if leader == 0 { health.outage.is_some() } else { health.peers.is_silent(leader, limit) };
        is_leader_silent || health.report_of(leader).is_recipient_silent || health.now - health.connected_at > limit
    }

    /// Returns false if the other voters are known to lack a quorum or a leader, so that clients may as well wait here.
    fn can_others_serve(&self) -> bool {
        let leader = self.health.report_of(self.driver.leader());
        if leader.is_healthy && leader.is_recipient_silent {
            return true;
        }
        // The voters that replace a resigned or cut-off leader will serve without it.
        let may_have_leader = self.health.is_cut_off
            || self.failover.is_abstaining(self.health.now)
            || !self.health.peers.is_silent(self.driver.leader(), self.health.timeout / 2);
        let is_leaderless = |id| !may_have_leader && self.health.peers.is_electing(id);
        self.driver.is_quorum(|id| id != self.inner.member_id && !self.peers.link(id).is_refused && !is_leaderless(id))
    }

    pub(super) fn is_quorum_silent(&self, limit: Duration) -> bool {
        !self.driver.is_quorum(|id| id == self.inner.member_id || !self.health.peers.is_silent(id, limit))
    }

    fn publish_outage(&mut self, outage: Option<Outage>) {
        let reported = |outage: Option<Outage>| outage.filter(|outage| outage.is_reported()).map(|outage| outage.cause);
        match (reported(std::mem::replace(&mut self.health.outage, outage)), reported(outage)) {
            (None, Some(cause)) => tracing::warn!(%cause, "this member cannot serve clients"),
            (Some(_), None) if outage.is_none() => tracing::info!("this member accepts clients again"),
            _ => {}
        }
        let outage = outage.filter(|_| !self.inner.gauges.hides_outages.load(Ordering::Relaxed));
        self.inner.gauges.has_outage.store(outage.is_some(), Ordering::Release);
        self.inner.outage.send_replace(outage);
    }
}
