//! The notices that each voter without leadership sends to the other followers at every tick. This module performs no I/O.
//!
//! Raft connects followers only to their leader. Notices show whether the followers could do without it.
//! A notice is a ReadIndex request without a context, which every release drops before it reaches Raft.
//! While their leader has an outage, the followers also exchange *probes*, which show whether their links carry entries.

use crate::types::MemberId;
use raft::eraftpb::{Entry, Message, MessageType};
use std::collections::BTreeMap;
use std::time::Duration;

/// A pause of a peer's notices is remembered for this many election timeouts.
const PAUSE_MEMORY: u32 = 10;

/// Returns a message for the connection that carries entries. Raft ignores its outdated term.
///
/// The message is small, because a successor needs only a small entry to commit. If all links lose large
/// packets, a leader change discards the large entry that blocks the log.
pub(super) fn probe(from: MemberId, to: MemberId) -> Message {
    let mut message = Message { from, to, term: 1, entries: vec![Entry::default()], ..Message::default() };
    message.set_msg_type(MessageType::MsgAppendResponse);
    message
}

/// Returns a message that has no effect but to carry the sender's history stamp.
pub(super) fn stamp_carrier(from: MemberId, to: MemberId) -> Message {
    Message { reject: true, ..Notice::default().into_message(from, to) }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Notice {
    /// The sender has no working connection to a leader.
    pub is_stranded: bool,
    /// The sender's vote in an election waits for its disk.
    pub is_syncing_vote: bool,
}

impl Notice {
    pub fn into_message(self, from: MemberId, to: MemberId) -> Message {
        let reject_hint = u64::from(self.is_stranded) | u64::from(self.is_syncing_vote) << 1;
        let mut message = Message { from, to, reject_hint, ..Message::default() };
        message.set_msg_type(MessageType::MsgReadIndex);
        message
    }

    fn of(message: &Message) -> Option<Self> {
        let is_notice = message.get_msg_type() == MessageType::MsgReadIndex && message.entries.is_empty() && !message.reject;
        is_notice.then_some(Self { is_stranded: message.reject_hint & 1 != 0, is_syncing_vote: message.reject_hint & 2 != 0 })
    }
}

#[derive(Default)]
struct Peer {
    notice: Notice,
    age: Duration,
    probe_age: Option<Duration>,
    unsteady_for: Duration,
}

/// The last notice of each peer. Ages are sums of ticks, so a pause of this process ages nothing.
#[derive(Default)]
pub(super) struct PeerNotices(BTreeMap<MemberId, Peer>);

impl PeerNotices {
    /// Records `message` if it is a notice or a probe.
    pub fn record(&mut self, message: &Message) {
        if let Some(notice) = Notice::of(message) {
            let peer = self.0.entry(message.from).or_default();
            (peer.notice, peer.age) = (notice, Duration::ZERO);
        } else if message.get_msg_type() == MessageType::MsgAppendResponse && !message.entries.is_empty() {
            self.0.entry(message.from).or_default().probe_age = Some(Duration::ZERO);
        }
    }

    /// Ages the notices, and forgets the peers that are not `voters`. `timeout` is the election timeout.
    pub fn tick(&mut self, tick: Duration, timeout: Duration, voters: &[MemberId]) {
        self.0.retain(|id, peer| {
            (peer.age, peer.probe_age) = (peer.age + tick, peer.probe_age.map(|age| age + tick));
            let is_paused = peer.age > (timeout / 4).max(tick * 2);
            peer.unsteady_for = if is_paused { timeout * PAUSE_MEMORY } else { peer.unsteady_for.saturating_sub(tick) };
            voters.contains(id)
        });
    }

    /// Records a pause of this process, which hides the pauses of peers that are starved at the same time.
    pub fn record_own_pause(&mut self, timeout: Duration) {
        self.0.values_mut().for_each(|peer| peer.unsteady_for = timeout * PAUSE_MEMORY);
    }

    /// Returns the last notice of `id`, unless it is older than `max_age`.
    pub fn get(&self, id: MemberId, max_age: Duration) -> Option<Notice> {
        self.0.get(&id).filter(|peer| peer.age <= max_age).map(|peer| peer.notice)
    }

    pub fn has_probe(&self, id: MemberId, max_age: Duration) -> bool {
        self.0.get(&id).and_then(|peer| peer.probe_age).is_some_and(|age| age <= max_age)
    }

    /// Returns true if the notices of `id` have ended more than `limit` ago.
    pub fn has_ceased(&self, id: MemberId, limit: Duration) -> bool {
        self.0.get(&id).is_some_and(|peer| peer.age > limit)
    }

    /// Returns true if the notices of `id` have recently arrived without a pause.
    pub fn is_steady(&self, id: MemberId) -> bool {
        self.0.get(&id).is_some_and(|peer| peer.unsteady_for.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(100);
    const TIMEOUT: Duration = Duration::from_secs(1);

    #[test]
    fn pause_makes_a_peer_unsteady_for_ten_timeouts() {
        let (mut notices, notice) = (PeerNotices::default(), Notice { is_stranded: false, is_syncing_vote: true });
        let unsteady = (0..200).filter(|tick| {
            if !matches!(tick, 10 | 50..52) {
                notices.record(&notice.into_message(2, 1));
            }
            notices.tick(TICK, TIMEOUT, &[1, 2, 3]);
            !notices.is_steady(2)
        });
        assert!(unsteady.eq(51..151));
        assert_eq!([2, 3].map(|id| notices.get(id, TICK)), [Some(notice), None]);
        assert_eq!([2, 3].map(|id| notices.has_ceased(id, Duration::ZERO)), [true, false]);
    }
}
