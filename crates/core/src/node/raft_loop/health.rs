//! Collects the symptoms for [`OutageDetector`], publishes its result, and exchanges [`Report`]s and [`Notice`]s.

use super::RaftLoop;
use crate::env::mutation::{self, Mutation};
use crate::node::drain::Drain;
use crate::node::handle::RequestLimits;
use crate::node::outage::{Outage, OutageDetector, Symptoms};
use crate::node::peer_notices::{Notice, PeerNotices, probe};
use crate::node::peer_reports::{PeerReports, Report, carries_report, voter_bit};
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
    pub notices: PeerNotices,
    pub outage: Option<Outage>,
    detector: OutageDetector,
    own: Report,
    /// For how long this member has had no working connection to a leader.
    stranded_for: Duration,
    starved_until: Duration,
    /// Until then, the other voters are known to lack a quorum without this member. They may regain one unnoticed.
    needed_until: Duration,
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
            notices: PeerNotices::default(),
            outage: None,
            detector: OutageDetector::new(timeout, limits.timeout),
            own: Report::default(),
            stranded_for: Duration::ZERO,
            starved_until: Duration::ZERO,
            needed_until: Duration::ZERO,
            partial_reads: 0,
            is_cut_off: false,
            drain: Drain::default(),
        }
    }

    /// Returns the current report of a peer, or an empty one.
    pub fn report_of(&self, id: MemberId) -> Report {
        self.peers.get(id, self.timeout / 2)
    }

    /// Returns true for one election timeout after the Raft loop woke late.
    pub fn is_starved(&self) -> bool {
        self.now < self.starved_until
    }

    /// Returns the outage and its duration, if the last tick observed its cause.
    pub fn observed_outage(&self) -> Option<(Outage, Duration)> {
        self.outage.zip(self.detector.duration_at(self.now))
    }
}

impl RaftLoop {
    pub(super) fn attach_reports(&self, messages: &mut [Message]) {
        for message in messages.iter_mut().filter(|message| carries_report(message)) {
            let is_recipient_silent = self.health.peers.is_silent(message.to, self.health.timeout / 4);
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
        let (health, leader, conf) = (&mut self.health, self.driver.leader(), self.driver.conf_state());
        health.notices.tick(self.tick, health.timeout, &conf.voters);
        let link = self.peers.link(leader);
        let has_contact = link.session.is_some()
            && !health.peers.is_silent(leader, health.timeout / 4)
            && !health.report_of(leader).is_recipient_silent;
        health.stranded_for = if self.driver.is_leader() || has_contact { Duration::ZERO } else { health.stranded_for + self.tick };
        self.health.is_cut_off = self.is_cut_off();
        let is_leader_serving =
            if self.driver.is_leader() { !self.health.is_cut_off } else { has_contact && self.health.report_of(leader).is_healthy };
        if is_leader_serving {
            let is_needed = !self.driver.is_quorum(|id| id != self.inner.member_id && !self.has_gone(id));
            self.health.needed_until = if is_needed { self.health.now + self.health.timeout * 2 } else { Duration::ZERO };
        }
        if !self.driver.is_leader() || (self.changes.is_empty() && !self.driver.is_changing()) {
            self.health.drain.clear();
        }
        let is_receiving = std::mem::replace(&mut self.health.partial_reads, link.partial_reads) != link.partial_reads;
        let (applied, has_corrupt_block) = (self.inner.shared.applied_index(), self.inner.store.has_corrupt_block());
        let reports = || self.health.peers.recent(self.health.timeout / 2);
        let is_peer_serving = reports().any(|(id, report)| report.is_healthy && self.inner.shared.voters().contains(&id));
        let symptoms = Symptoms {
            applied,
            peer_applied: reports().map(|(_, report)| report.applied).max().unwrap_or(0),
            has_backlog: self.driver.writing() > 0 || self.driver.committed() > applied,
            is_disk_full: self.inner.waits_for_space(),
            is_corrupt: self.inner.is_fenced() || (has_corrupt_block && is_peer_serving && self.can_others_serve()),
            is_leaving: self.health.report_of(self.driver.leader()).is_recipient_leaving,
            is_starved: self.health.is_starved(),
            is_peer_serving,
            is_isolated: (self.health.is_cut_off || self.has_lost_peers())
                && self.health.now >= self.health.needed_until
                && self.can_others_serve(),
        };
        let outage = self.health.detector.tick(self.health.now, symptoms);
        let (own_id, notices) = (self.inner.member_id, &self.health.notices);
        let (is_probing, limit) = (self.has_leader_outage(), self.health.timeout / 2);
        let needs_probe = is_probing && !mutation::is(Mutation::ProbesIgnored);
        let is_connected = |id| notices.get(id, limit).is_some() && (!needs_probe || notices.has_probe(id, limit));
        let connected = conf.voters.iter().filter(|id| **id == own_id || is_connected(**id));
        self.health.own = Report {
            has_steady_peers: self.driver.is_quorum(|id| id == own_id || notices.is_steady(id)),
            connected_voters: connected.fold(0, |bits, id| bits | voter_bit(*id, &conf.voters)),
            is_healthy: outage.is_none() && !symptoms.is_disk_full && !has_corrupt_block && !self.health.is_cut_off,
            is_idle: !is_receiving && self.driver.writing() == 0 && !self.driver.is_behind(),
            has_corrupt_block,
            has_overdue_proposals: self.in_flight.has_older(self.driver.time().saturating_sub(self.health.timeout / 2)),
            ..Report::default()
        };
        if outage != self.health.outage {
            self.publish_outage(outage);
        }
        // A message from a resigned leader would delay the campaigns of older releases.
        if self.driver.is_voter() && !self.driver.is_leader() && !self.has_resigned() {
            let notice = Notice { is_stranded: !self.health.stranded_for.is_zero(), is_syncing_vote: self.is_syncing_vote() };
            let is_other = |id: &&MemberId| **id != own_id && **id != leader;
            let notices = conf.voters.iter().chain(&conf.learners).filter(is_other).map(|to| notice.into_message(own_id, *to));
            let probes = conf.voters.iter().filter(|id| is_probing && is_other(id)).map(|to| probe(own_id, *to));
            self.send(notices.chain(probes).collect());
        }
    }

    /// Returns true if this member's leader reports that it cannot serve.
    fn has_leader_outage(&self) -> bool {
        let report = self.health.report_of(self.driver.leader());
        !report.is_healthy && !report.is_empty()
    }

    /// Returns true if voter `id` has been silent for an election timeout. A follower knows that only of a voter that has sent it notices.
    fn has_gone(&self, id: MemberId) -> bool {
        let health = &self.health;
        health.peers.is_silent(id, health.timeout) && (self.driver.is_leader() || health.notices.has_ceased(id, health.timeout))
    }

    /// Records that the idle loop woke `delay` after its timer. A single member may share its thread with clients.
    pub(in crate::node) fn record_wake_delay(&mut self, delay: Duration) {
        if delay > self.health.timeout / 10 && !self.driver.alone() {
            if !self.health.is_starved() {
                tracing::warn!(?delay, "the Raft loop woke late; this member is short of CPU time, or was paused");
            }
            self.health.starved_until = self.health.now + self.health.timeout;
            self.health.notices.record_own_pause(self.health.timeout);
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

    /// Returns true if a leader has lost its quorum, or a follower its leader. A follower waits for the others' notices first.
    fn has_lost_peers(&self) -> bool {
        match self.driver.is_leader() {
            true => !self.failover.evidence.can_commit_within(self.health.timeout / 2),
            false => self.health.stranded_for > self.health.timeout / 3,
        }
    }

    /// Returns false if the other voters are known to lack a quorum or a leader, so that clients may as well wait here.
    fn can_others_serve(&self) -> bool {
        let (health, leader) = (&self.health, self.health.report_of(self.driver.leader()));
        // Connections that a firewall refuses say nothing about the peers of a leader that serves without this member.
        let is_running = |id| !self.peers.link(id).is_refused || (leader.is_healthy && leader.is_recipient_silent);
        // The voters that replace a resigned or cut-off leader will serve without it.
        let is_being_replaced = self.driver.is_leader() || health.is_cut_off || !self.elections.abstention.is_zero();
        let has_lost_leader = |id| health.notices.get(id, health.timeout / 2).is_some_and(|notice| notice.is_stranded);
        let is_stranded = |id| !is_being_replaced && has_lost_leader(id) && !mutation::is(Mutation::StrandedPeersServe);
        let has_outage = |id| id == self.driver.leader() && self.has_leader_outage();
        self.driver.is_quorum(|id| id != self.inner.member_id && is_running(id) && !is_stranded(id) && !has_outage(id))
    }

    fn is_quorum_silent(&self, limit: Duration) -> bool {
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
