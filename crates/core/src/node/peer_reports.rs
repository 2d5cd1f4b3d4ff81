//! The health reports that members attach to heartbeats and their responses. This module performs no I/O.
//!
//! A report uses `index` and `reject_hint`, which Raft ignores in those messages.

use crate::types::MemberId;
use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    pub applied: u64,
    /// The sender serves clients, has disk space and has read no corrupt block.
    pub is_healthy: bool,
    /// The sender is neither receiving nor writing entries.
    pub is_idle: bool,
    pub has_corrupt_block: bool,
    /// The sender gets no messages from the recipient.
    pub is_recipient_silent: bool,
    /// The sender has stopped leading in this term.
    pub has_resigned: bool,
    /// The recipient shares the resigned leader's faulty links, and must leave the election to the others.
    pub must_abstain: bool,
    /// The sender has forwarded proposals long ago, and has not seen them commit.
    pub has_overdue_proposals: bool,
    /// The sender is about to propose the recipient's removal.
    pub is_recipient_leaving: bool,
    /// The notices of a quorum of followers have recently reached the sender without a pause.
    pub has_steady_peers: bool,
    /// The sender and the voters whose notices and probes reach it, as a [`voter_bit`] each.
    pub connected_voters: u32,
}

/// Returns the bit for the rank of `id` among the `voters`.
pub(super) fn voter_bit(id: MemberId, voters: &[MemberId]) -> u32 {
    1u32.rotate_left(voters.iter().filter(|voter| **voter < id).count() as u32)
}

pub(super) fn carries_report(message: &Message) -> bool {
    matches!(message.get_msg_type(), MessageType::MsgHeartbeat | MessageType::MsgHeartbeatResponse)
}

impl Report {
    pub fn attach(self, message: &mut Message) {
        let flags = [
            self.is_healthy,
            self.is_idle,
            self.has_corrupt_block,
            self.is_recipient_silent,
            self.has_resigned,
            self.must_abstain,
            self.has_overdue_proposals,
            self.is_recipient_leaving,
            self.has_steady_peers,
        ];
        message.index = self.applied;
        message.reject_hint = flags.into_iter().enumerate().map(|(bit, flag)| u64::from(flag) << bit).sum();
        message.reject_hint |= u64::from(self.connected_voters) << 32;
    }

    fn of(message: &Message) -> Self {
        let flag = |bit: u32| (message.reject_hint >> bit) & 1 == 1;
        Self {
            applied: message.index,
            is_healthy: flag(0),
            is_idle: flag(1),
            has_corrupt_block: flag(2),
            is_recipient_silent: flag(3),
            has_resigned: flag(4),
            must_abstain: flag(5),
            has_overdue_proposals: flag(6),
            is_recipient_leaving: flag(7),
            has_steady_peers: flag(8),
            connected_voters: (message.reject_hint >> 32) as u32,
        }
    }

    /// Returns true if the report says nothing about the sender's health, as when there is no recent one.
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }
}

#[derive(Default)]
struct Peer {
    silence: Duration,
    report: Option<Report>,
    report_age: Duration,
}

/// Recent messages by peer. Ages are sums of ticks, so a pause of this process ages nothing.
#[derive(Default)]
pub(super) struct PeerReports(BTreeMap<MemberId, Peer>);

impl PeerReports {
    pub fn record(&mut self, message: &Message) {
        // A follower keeps sending these while it hears nothing from the leader.
        if message.get_msg_type() == MessageType::MsgReadIndex {
            return;
        }
        let peer = self.0.entry(message.from).or_default();
        peer.silence = Duration::ZERO;
        if carries_report(message) {
            (peer.report, peer.report_age) = (Some(Report::of(message)), Duration::ZERO);
        }
    }

    /// Forgets the reports and the peers that are older than `max_age`.
    pub fn tick(&mut self, tick: Duration, max_age: Duration) {
        self.0.retain(|_, peer| {
            (peer.silence, peer.report_age) = (peer.silence + tick, peer.report_age + tick);
            if peer.report_age > max_age {
                peer.report = None;
            }
            peer.silence <= max_age
        });
    }

    pub fn is_silent(&self, id: MemberId, limit: Duration) -> bool {
        self.0.get(&id).is_none_or(|peer| peer.silence > limit)
    }

    /// Returns the last report of `id`, and its age.
    pub fn last_report(&self, id: MemberId) -> Option<(Report, Duration)> {
        self.0.get(&id).and_then(|peer| Some((peer.report?, peer.report_age)))
    }

    /// Returns the last report of `id`, or an empty one if that is older than `max_age`.
    pub fn get(&self, id: MemberId, max_age: Duration) -> Report {
        self.find(id, max_age).unwrap_or_default()
    }

    /// Returns true if `id` has recently shown that it receives this member's messages.
    pub fn is_receiving(&self, id: MemberId, max_age: Duration) -> bool {
        self.find(id, max_age).is_some_and(|report| !report.is_recipient_silent)
    }

    /// Returns true unless `id` is silent, or reports a fault that can keep it from storing entries.
    pub fn can_store_entries(&self, id: MemberId, max_age: Duration) -> bool {
        self.find(id, max_age).is_some_and(|report| report.is_healthy || report.has_corrupt_block)
    }

    fn find(&self, id: MemberId, max_age: Duration) -> Option<Report> {
        self.0.get(&id).filter(|peer| peer.report_age <= max_age)?.report
    }

    pub fn recent(&self, max_age: Duration) -> impl Iterator<Item = (MemberId, Report)> {
        self.0.keys().map(move |id| (*id, self.get(*id, max_age)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_a_silent_or_unhealthy_peer_cannot_store_entries() {
        let current = Report { applied: 7, ..Report::default() };
        for (peer, report, expected) in [
            ("healthy", Report { is_healthy: true, ..current }, true),
            ("corrupt", Report { has_corrupt_block: true, ..current }, true),
            ("empty", Report::default(), false),
            ("stalled", current, false),
        ] {
            let mut response = Message { from: 2, ..Message::default() };
            response.set_msg_type(MessageType::MsgHeartbeatResponse);
            report.attach(&mut response);
            let mut peers = PeerReports::default();
            peers.record(&response);
            assert_eq!(peers.can_store_entries(2, SECOND), expected, "{peer}");
            peers.tick(SECOND * 2, SECOND * 10);
            assert!(!peers.can_store_entries(2, SECOND), "{peer}, then silent");
        }
    }
}
