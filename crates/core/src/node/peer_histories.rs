//! Compares this member's history with the stamps on its peers' messages. This module performs no I/O.
//!
//! `crates/core/src/state/ANCESTRY.md` numbers the invariants.

use crate::data_dir::EMPTY_INDEX;
use crate::env::mutation::{self, Mutation};
use crate::state::ancestry::{Ancestry, Epoch, covers, is_same_epoch};
use crate::types::MemberId;
use prost::Message as _;
use quorate_proto::peer::HistoryStamp;
use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeMap;
use std::fmt;

/// The term and index of a log's last entry. Raft's votes use the same order.
pub(super) type LogEnd = (u64, u64);

/// One member's origin and committed position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberHistory {
    pub member: MemberId,
    pub origin: u64,
    pub position: Epoch,
}

/// This member and a peer that must not exchange data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryConflict {
    pub own: MemberHistory,
    pub peer: MemberHistory,
}

impl fmt::Display for MemberHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { member, origin, position: Epoch { term, last_index, .. } } = self;
        write!(f, "member {member:x} (origin {origin:016x}, term {term}, index {last_index})")
    }
}

impl fmt::Display for HistoryConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = match self.own.origin == self.peer.origin {
            true => "have committed different entries, as after a disk rollback",
            false => "were created from different data, as after restores of different snapshots",
        };
        write!(f, "{} and {} {cause}, so they ignore each other", self.own, self.peer)
    }
}

impl HistoryConflict {
    pub const REMEDY: &str = "Keep all data directories, and save a snapshot of each side. Then replace the members of the side that you \
        give up, or restore one snapshot on all members";
}

pub(super) struct PeerHistories {
    /// The ancestry of the whole log, including its uncommitted entries.
    pub log: Ancestry,
    pub committed: u64,
    /// The end of the leader's log, while this member lacks entries that it had acknowledged.
    pub catch_up_target: Option<LogEnd>,
    stamps: BTreeMap<MemberId, HistoryStamp>,
}

fn end_of(position: Epoch) -> LogEnd {
    (position.term, position.last_index)
}

impl PeerHistories {
    pub fn new(log: Ancestry, committed: u64) -> Self {
        Self { log, committed, catch_up_target: None, stamps: BTreeMap::new() }
    }

    fn is_empty(&self) -> bool {
        self.log.position().last_index <= EMPTY_INDEX
    }

    /// Returns 0 while the member is free to take any origin.
    fn origin(&self) -> u64 {
        if self.is_empty() { 0 } else { self.log.origin }
    }

    fn position(&self) -> Epoch {
        self.log.position_at(self.committed)
    }

    pub fn own(&self, member: MemberId) -> MemberHistory {
        MemberHistory { member, origin: self.origin(), position: self.position() }
    }

    /// Attaches this member's stamp to `message`.
    pub fn stamp(&self, message: &mut Message, is_leader: bool) {
        let (position, peer) = (self.position(), self.stamps.get(&message.to));
        let (peer_end, peer) = (peer.and_then(|stamp| stamp.epochs.first().copied()), peer.and_then(|stamp| stamp.committed));
        let positions = [Some(self.log.position()), Some(position), peer, peer_end].into_iter().flatten();
        let snapshot_term = message.get_snapshot().get_metadata().term;
        let matched_terms = message.entries.iter().map(|entry| entry.term).chain([message.log_term, snapshot_term]);
        let mut epochs: Vec<Epoch> = Vec::new();
        for term in positions.map(|position| position.term).chain(matched_terms) {
            if epochs.iter().all(|epoch| epoch.term != term) {
                epochs.extend(self.log.epoch(term));
            }
        }
        let stamp = HistoryStamp {
            origin: self.origin(),
            committed: Some(position),
            epochs,
            oldest_term: self.log.epochs()[0].term,
            is_leader,
            forked: peer.filter(|peer| self.has_forked_from(*peer)),
        };
        message.history = stamp.encode_to_vec().into();
    }

    /// Records the stamp of `message`, and returns true if Raft may see the message.
    pub fn admit(&mut self, message: &Message) -> bool {
        let kind = message.get_msg_type();
        let is_campaign = matches!(kind, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        if message.history.is_empty() {
            self.stamps.remove(&message.from);
        } else {
            let Ok(stamp) = HistoryStamp::decode(&message.history[..]) else { return false };
            let is_from_leader = matches!(
                kind,
                MessageType::MsgAppend
                    | MessageType::MsgHeartbeat
                    | MessageType::MsgSnapshot
                    | MessageType::MsgTimeoutNow
                    | MessageType::MsgReadIndexResp
            );
            // Invariants 1 and 2.
            let is_safe = !self.is_in_conflict(&stamp) && (!(is_from_leader || is_campaign) || self.is_contained_in(&stamp));
            self.stamps.insert(message.from, stamp);
            if !is_safe && !mutation::is(Mutation::HistoriesMix) {
                return false;
            }
        }
        !is_campaign || self.is_complete((message.log_term, message.index))
    }

    /// Returns the last stamp of `peer`. A release up to 0.3.0 has none.
    pub fn stamp_of(&self, peer: MemberId) -> Option<&HistoryStamp> {
        self.stamps.get(&peer)
    }

    /// Returns true unless a log that ends at `end` is known to lack committed entries (invariants 3 and 5).
    pub fn is_complete(&self, end: LogEnd) -> bool {
        let is_ahead = |stamp: &&HistoryStamp| end_of(stamp.committed.unwrap_or_default()) > end;
        let mut ahead = self.stamps.values().filter(is_ahead);
        let is_complete = self.catch_up_target.is_none_or(|target| end >= target)
            && !ahead.any(|stamp| self.is_contained_in(stamp) && !self.is_in_conflict(stamp));
        is_complete || mutation::is(Mutation::IncompleteLogElected)
    }

    /// Returns true if the stamp's log has this member's committed position, or began after it.
    fn is_contained_in(&self, stamp: &HistoryStamp) -> bool {
        let position = self.position();
        // A leader may have extended its epoch since it sent this message.
        let extended = stamp.epochs.first().filter(|_| stamp.is_leader).map(|epoch| Epoch { last_index: u64::MAX, ..*epoch });
        self.is_empty()
            || position.term < stamp.oldest_term
            || stamp.epochs.iter().copied().chain(extended).any(|epoch| covers(epoch, position))
    }

    /// Returns true if this member has data, and its position precedes all epochs that `peer` has recorded.
    pub fn is_descent_unknown(&self, peer: MemberId) -> bool {
        !self.is_empty() && self.stamp_of(peer).is_some_and(|stamp| self.position().term < stamp.oldest_term)
    }

    fn has_committed(&self, position: Epoch) -> Option<bool> {
        self.log.contains(position).map(|is_in_log| is_in_log && position.last_index <= self.committed)
    }

    /// Returns true if `peer` is neither an ancestor nor a possible descendant of the committed position.
    fn has_forked_from(&self, peer: Epoch) -> bool {
        let own = self.position();
        let may_descend = covers(peer, own) || (peer.term > own.term && peer.last_index > own.last_index);
        peer.last_index > EMPTY_INDEX && !may_descend && self.has_committed(peer) == Some(false)
    }

    fn is_in_conflict(&self, stamp: &HistoryStamp) -> bool {
        // Only the side that is ahead can see a fork, so it tells the other side.
        let is_forked = self.has_forked_from(stamp.committed.unwrap_or_default())
            || stamp.forked.is_some_and(|own| self.has_committed(own) == Some(true))
            // Raft matches entries by their term, so it cannot even repair uncommitted entries of two leaders of one term.
            || stamp.epochs.iter().any(|theirs| self.log.epoch(theirs.term).is_some_and(|own| !is_same_epoch(own, *theirs)));
        self.origin() != 0 && stamp.origin != 0 && (self.origin() != stamp.origin || is_forked)
    }

    pub fn conflicts_with(&self, peer: MemberId) -> bool {
        self.stamp_of(peer).is_some_and(|stamp| self.is_in_conflict(stamp))
    }

    /// Returns the peers whose last stamp conflicts with this member's history.
    pub fn conflicts(&self, member: MemberId) -> Vec<HistoryConflict> {
        let conflict = |(peer, stamp): (&MemberId, &HistoryStamp)| HistoryConflict {
            own: self.own(member),
            peer: MemberHistory { member: *peer, origin: stamp.origin, position: stamp.committed.unwrap_or_default() },
        };
        self.stamps.iter().filter(|(_, stamp)| self.is_in_conflict(stamp)).map(conflict).collect()
    }

    pub fn forget(&mut self, is_removed: impl Fn(MemberId) -> bool) {
        self.stamps.retain(|peer, _| !is_removed(*peer));
    }
}

#[cfg(test)]
mod tests {
    use super::MessageType::*;
    use super::*;

    /// Returns a member that has committed all `epochs`, each given as term, ID and last index.
    fn member(origin: u64, epochs: &[(u64, u64, u64)]) -> PeerHistories {
        let mut log = Ancestry::new(origin, 1, 2);
        epochs.iter().for_each(|(term, id, index)| log.advance(*index, *term, &id.to_be_bytes()));
        let committed = log.position().last_index;
        PeerHistories::new(log, committed)
    }

    /// Sends a message between members that both have the ID 0, and returns whether it is admitted.
    fn send(from: &PeerHistories, kind: MessageType, to: &mut PeerHistories) -> bool {
        let (log_term, index) = end_of(from.log.position());
        let mut message = Message { msg_type: kind.into(), log_term, index, ..Message::default() };
        from.stamp(&mut message, kind == MsgAppend);
        to.admit(&message)
    }

    #[test]
    fn both_sides_report_a_conflict_and_admit_nothing() {
        let survivor = [(2, 0xa, 10), (3, 0xb, 50)];
        for (name, mut other) in [
            ("another origin", member(8, &survivor)),
            ("another leader of the same term", member(9, &[(2, 0xa, 10), (3, 0xc, 50)])),
            ("a shorter branch", member(9, &[(2, 0xa, 10), (4, 0xc, 20)])),
            ("a longer branch", member(9, &[(2, 0xa, 5), (4, 0xc, 60), (5, 0xd, 70), (6, 0xe, 80)])),
        ] {
            let mut survivor = member(9, &survivor);
            for kind in [MsgAppend, MsgRequestVote, MsgSnapshot, MsgHeartbeatResponse] {
                assert!(!send(&other, kind, &mut survivor) && !send(&survivor, kind, &mut other), "{name}: {kind:?}");
            }
            assert_eq!([&survivor, &other].map(|side| side.conflicts(1).len()), [1, 1], "{name}");
            assert!(survivor.is_complete((3, 50)), "{name}");
        }
    }

    #[test]
    fn uncommitted_entries_of_another_leader_of_the_same_term_are_a_conflict() {
        let (leader, mut follower) = (member(9, &[(2, 0xa, 10), (3, 0xb, 20)]), member(9, &[(2, 0xa, 10), (3, 0xc, 15)]));
        follower.committed = 10;
        assert!(!send(&leader, MsgAppend, &mut follower) && follower.conflicts(1).len() == 1);
    }

    #[test]
    fn lagging_follower_accepts_a_leader_once_that_has_seen_its_position() {
        let (mut leader, mut follower) = (member(9, &[(2, 0xa, 10), (3, 0xb, 20), (4, 0xc, 30)]), member(9, &[(2, 0xa, 7)]));
        assert!(!send(&leader, MsgAppend, &mut follower) && follower.conflicts(1).is_empty());
        assert!(send(&follower, MsgReadIndex, &mut leader) && send(&leader, MsgAppend, &mut follower));
        assert_eq!([(2, 7), (4, 29), (4, 30)].map(|end| follower.is_complete(end)), [false, false, true]);
    }

    #[test]
    fn empty_member_accepts_any_origin_and_is_never_elected() {
        let (mut restored, mut empty) = (member(9, &[]), PeerHistories::new(Ancestry::new(8, 1, 1), 1));
        assert!(send(&restored, MsgSnapshot, &mut empty) && !send(&empty, MsgRequestPreVote, &mut restored));
        assert!(restored.conflicts(1).is_empty() && !empty.is_complete((1, 1)));
    }

    #[test]
    fn upgraded_member_without_epochs_conflicts_with_no_ancestor_or_descendant() {
        for mut other in [member(9, &[(2, 0xa, 10)]), member(9, &[(2, 0xa, 10), (3, 0xb, 25), (4, 0xc, 30)])] {
            let mut upgraded = PeerHistories::new(Ancestry::new(9, 3, 20), 20);
            assert!(send(&upgraded, MsgReadIndex, &mut other) && send(&other, MsgReadIndex, &mut upgraded));
            assert!(send(&upgraded, MsgAppend, &mut other) != send(&other, MsgAppend, &mut upgraded));
        }
    }
}
