//! Compares this member's history with the stamps on its peers' messages. This module performs no I/O.
//!
//! `crates/core/src/state/ANCESTRY.md` numbers the invariants.

#[cfg(test)]
mod tests;

use super::history_conflict::{ConflictKind, HistoryConflict, MemberHistory};
use crate::data_dir::EMPTY_INDEX;
use crate::env::mutation::{self, Mutation};
use crate::env::paths::{self, Path};
use crate::state::ancestry::{Ancestry, Epoch, MAX_EPOCHS, covers, is_same_epoch, lacks_id};
use crate::types::MemberId;
use prost::Message as _;
use quorate_proto::peer::HistoryStamp;
use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeMap;

/// The term and index of a log's last entry. Raft's votes use the same order.
pub(super) type LogEnd = (u64, u64);

/// A peer's last stamp.
struct Peer {
    stamp: HistoryStamp,
    /// The entries of the stamp that this member's log has too.
    equal_entries: Vec<Epoch>,
    /// This member's log has another entry at the term and index of one in the stamp.
    has_rival_entry: bool,
}

impl Peer {
    fn position(&self) -> Epoch {
        self.stamp.committed.unwrap_or_default()
    }
}

pub(super) struct PeerHistories {
    /// The ancestry of the whole log, including its uncommitted entries.
    pub log: Ancestry,
    pub max_epochs: usize,
    committed: u64,
    /// The end of the leader's log, while this member lacks entries that it had acknowledged.
    pub catch_up_target: Option<LogEnd>,
    /// The sender and the position of the last snapshot that this member took.
    snapshot: Option<(MemberId, Epoch)>,
    peers: BTreeMap<MemberId, Peer>,
}

fn end_of(position: Epoch) -> LogEnd {
    (position.term, position.last_index)
}

impl PeerHistories {
    pub fn new(log: Ancestry, committed: u64) -> Self {
        Self { log, max_epochs: MAX_EPOCHS, committed, catch_up_target: None, snapshot: None, peers: BTreeMap::new() }
    }

    fn is_empty(&self) -> bool {
        self.log.position().last_index <= EMPTY_INDEX
    }

    /// Returns 0 while the member is free to take any origin.
    fn origin(&self) -> u64 {
        if self.is_empty() { 0 } else { self.log.origin }
    }

    /// Returns the committed position.
    pub fn position(&self) -> Epoch {
        self.log.position_at(self.committed)
    }

    /// Moves the commit index, and forgets the oldest epochs.
    pub fn commit(&mut self, index: u64) {
        let term = self.position().term;
        self.committed = index;
        if self.position().term != term {
            self.log.forget(self.max_epochs, index);
            // Only a new stamp may report unknown descent: a learner's can date from an earlier leadership.
            let peers = std::mem::take(&mut self.peers);
            self.peers = peers.into_iter().filter(|(_, peer)| self.conflict(peer) != Some(ConflictKind::Unknown)).collect();
        }
    }

    /// Restarts the ancestry at the snapshot that `sender` has sent. The older epochs follow with its rows.
    pub fn adopt_snapshot(&mut self, sender: MemberId, term: u64, last_index: u64) {
        let stamp = self.stamp_of(sender);
        let id = stamp.and_then(|stamp| stamp.epochs.iter().find(|epoch| epoch.term == term)).map_or(0, |epoch| epoch.id);
        let position = Epoch { term, id, last_index };
        self.log = Ancestry::load(stamp.map_or(0, |stamp| stamp.origin), term, last_index, vec![position]);
        self.snapshot = Some((sender, position));
        // Their entries were compared with the log that is gone.
        self.peers.clear();
    }

    /// Attaches this member's stamp to `message`. `entry_at` returns the term and hash of a log entry.
    pub fn stamp(&self, message: &mut Message, is_leader: bool, entry_at: impl Fn(u64) -> Option<Epoch>) {
        let (position, peer) = (self.position(), self.stamp_of(message.to));
        let (peer_end, peer_position) =
            (peer.and_then(|stamp| stamp.epochs.first().copied()), peer.and_then(|stamp| stamp.committed));
        let positions = [Some(self.log.position()), Some(position), peer_position, peer_end].into_iter().flatten();
        let snapshot_term = message.get_snapshot().get_metadata().term;
        let matched_terms = message.entries.iter().map(|entry| entry.term).chain([message.log_term, snapshot_term]);
        let mut epochs: Vec<Epoch> = Vec::new();
        for term in positions.clone().map(|position| position.term).chain(matched_terms) {
            if epochs.iter().all(|epoch| epoch.term != term) {
                epochs.extend(self.log.epoch(term));
            }
        }
        let mut indexes: Vec<_> =
            peer.into_iter().flat_map(|peer| positions.clone().filter_map(|at| self.index_to_compare(at, peer))).collect();
        indexes.sort_unstable();
        indexes.dedup();
        let stamp = HistoryStamp {
            origin: self.origin(),
            committed: Some(position),
            epochs,
            oldest_term: self.log.epochs()[0].term,
            is_leader,
            forked: peer_position.filter(|peer| self.has_forked_from(*peer)),
            entries: indexes.into_iter().filter_map(entry_at).collect(),
            is_first: peer.is_none(),
        };
        message.history = stamp.encode_to_vec().into();
    }

    /// Returns the last index that both logs may have in the term of `position`, if either lacks that epoch's ID.
    fn index_to_compare(&self, position: Epoch, peer: &HistoryStamp) -> Option<u64> {
        let epochs =
            peer.epochs.iter().copied().find(|epoch| epoch.term == position.term).into_iter().chain(self.log.epoch(position.term));
        epochs.clone().map(|epoch| epoch.last_index).min().filter(|_| epochs.clone().any(lacks_id))
    }

    /// Records the stamp of `message`, and returns true if Raft may see the message. `term` is this member's.
    pub fn admit(&mut self, message: &Message, term: u64, entry_at: impl Fn(u64) -> Option<Epoch>) -> bool {
        use MessageType::*;
        let kind = message.get_msg_type();
        let is_campaign = matches!(kind, MsgRequestVote | MsgRequestPreVote);
        if message.history.is_empty() {
            self.peers.remove(&message.from);
        } else {
            let Ok(stamp) = HistoryStamp::decode(&message.history[..]) else { return false };
            let peer = self.compare_entries(message.from, stamp, entry_at);
            let is_from_leader = matches!(kind, MsgAppend | MsgHeartbeat | MsgSnapshot | MsgTimeoutNow | MsgReadIndexResp);
            // Invariants 1 and 2.
            let is_safe = match self.conflict(&peer) {
                None => !(is_from_leader || is_campaign) || self.is_contained_in(&peer),
                // A leader sends such a follower a snapshot, if necessary in a term that the follower accepts.
                Some(ConflictKind::Unknown) => {
                    matches!(kind, MsgAppendResponse | MsgHeartbeatResponse)
                        && (message.term == term || message.request_snapshot > 0)
                }
                Some(_) => false,
            };
            self.peers.insert(message.from, peer);
            if !is_safe && !mutation::is(Mutation::HistoriesMix) {
                return false;
            }
        }
        !is_campaign || self.is_complete((message.log_term, message.index))
    }

    fn compare_entries(&self, from: MemberId, stamp: HistoryStamp, entry_at: impl Fn(u64) -> Option<Epoch>) -> Peer {
        // The sender of a snapshot may be unable to identify its epoch, and this member has no entry to compare yet.
        let snapshot = self.snapshot.filter(|(sender, position)| *sender == from && position.last_index == self.committed);
        let equal_entries = snapshot.into_iter().map(|(_, position)| position).collect();
        let mut peer = Peer { stamp, equal_entries, has_rival_entry: false };
        for theirs in &peer.stamp.entries {
            match entry_at(theirs.last_index).filter(|own| own.term == theirs.term) {
                Some(own) if own == *theirs => {
                    paths::hit(Path::DescentProvedByEntry);
                    peer.equal_entries.push(own);
                }
                Some(_) => peer.has_rival_entry = true,
                None => {}
            }
        }
        peer
    }

    /// Returns the last stamp of `peer`.
    pub fn stamp_of(&self, peer: MemberId) -> Option<&HistoryStamp> {
        self.peers.get(&peer).map(|peer| &peer.stamp)
    }

    /// Returns true unless a log that ends at `end` is known to lack committed entries (invariants 3 and 5).
    pub fn is_complete(&self, end: LogEnd) -> bool {
        let mut ahead = self.peers.values().filter(|peer| end_of(peer.position()) > end);
        let is_complete = self.catch_up_target.is_none_or(|target| end >= target)
            && !ahead.any(|peer| self.is_contained_in(peer) && self.conflict(peer).is_none());
        is_complete || mutation::is(Mutation::IncompleteLogElected)
    }

    /// Returns this member's epoch of the same term, if it is known to have had the same leader as `theirs`.
    fn shared_epoch(&self, theirs: Epoch, peer: &Peer) -> Option<Epoch> {
        let has_equal_entry = || peer.equal_entries.iter().any(|entry| entry.term == theirs.term);
        self.log.epoch(theirs.term).filter(|own| is_same_epoch(*own, theirs).unwrap_or_else(has_equal_entry))
    }

    /// Returns the index up to which the two logs are known to be equal.
    fn common_index(&self, peer: &Peer) -> u64 {
        let epochs = peer.stamp.epochs.iter().enumerate().filter_map(|(at, theirs)| {
            // A leader may have extended its epoch since it sent this message.
            let end = if at == 0 && peer.stamp.is_leader { u64::MAX } else { theirs.last_index };
            Some(self.shared_epoch(*theirs, peer)?.last_index.min(end))
        });
        // This member may have replaced an uncommitted entry since the comparison.
        let entries = peer.equal_entries.iter().filter(|entry| self.log.contains(Epoch { id: 0, ..**entry }) != Some(false));
        epochs.chain(entries.map(|entry| entry.last_index)).max().unwrap_or(0)
    }

    /// Returns true if the peer's log is known to have this member's committed position.
    fn is_contained_in(&self, peer: &Peer) -> bool {
        self.is_empty()
            || self.common_index(peer) >= self.committed
            || (mutation::is(Mutation::UnknownDescentTrusted) && self.is_undecided(peer))
    }

    /// Returns true if either log goes on beyond the common part, in a term that the other member cannot identify.
    fn is_undecided(&self, peer: &Peer) -> bool {
        let (common, oldest_term) = (self.common_index(peer), self.log.epochs()[0].term);
        let first_term = self.position().term.min(peer.position().term);
        let is_unidentified = |theirs: &Epoch| match self.log.epoch(theirs.term) {
            Some(own) => own.last_index > common && self.shared_epoch(*theirs, peer).is_none(),
            None => theirs.term < oldest_term,
        };
        let next = self.log.position_at(self.committed.max(common + 1));
        (next.last_index > common && next.term < peer.stamp.oldest_term)
            || peer
                .stamp
                .epochs
                .iter()
                .filter(|theirs| theirs.term >= first_term && theirs.last_index > common)
                .any(is_unidentified)
    }

    /// Returns true if `peer` is known to be neither an ancestor nor a descendant of the committed position.
    fn has_forked_from(&self, peer: Epoch) -> bool {
        let own = self.position();
        let may_descend = covers(peer, own) != Some(false) || (peer.term > own.term && peer.last_index > own.last_index);
        let may_precede = peer.last_index <= self.committed && self.log.contains(peer) != Some(false);
        peer.last_index > EMPTY_INDEX && !may_descend && !may_precede
    }

    fn conflict(&self, peer: &Peer) -> Option<ConflictKind> {
        let stamp = &peer.stamp;
        let has_committed =
            |position: Epoch| position.last_index <= self.committed && self.log.position_at(position.last_index) == position;
        // Only the side that is ahead can see a fork, so it tells the other side.
        let is_forked = || {
            self.has_forked_from(peer.position())
                || stamp.forked.is_some_and(has_committed)
                // Raft matches entries by their term, so it cannot even repair uncommitted entries of two leaders of one term.
                || peer.has_rival_entry
                || stamp.epochs.iter().any(|theirs| self.log.epoch(theirs.term).is_some_and(|own| is_same_epoch(own, *theirs) == Some(false)))
        };
        match self.origin() {
            own if own == 0 || stamp.origin == 0 => None,
            own if own != stamp.origin => Some(ConflictKind::Unrelated),
            _ if is_forked() => Some(ConflictKind::Forked),
            _ => (self.is_undecided(peer) && !mutation::is(Mutation::UnknownDescentTrusted)).then_some(ConflictKind::Unknown),
        }
    }

    /// Works like [`Self::conflict`], but omits an unknown descent that the peer's next stamps may settle.
    fn reported_conflict(&self, peer: &Peer) -> Option<ConflictKind> {
        let (stamp, position) = (&peer.stamp, peer.position());
        // Release 0.4.0 knows the ID of a snapshot's epoch only after it has installed the snapshot.
        let is_installing = || {
            lacks_id(position)
                && !stamp.is_leader
                && stamp.entries.is_empty()
                && self.log.epoch(position.term).is_some_and(|own| !lacks_id(own))
        };
        self.conflict(peer).filter(|kind| *kind != ConflictKind::Unknown || !(stamp.is_first || is_installing()))
    }

    pub fn is_descent_unknown(&self, peer: MemberId) -> bool {
        self.peers.get(&peer).is_some_and(|peer| self.conflict(peer) == Some(ConflictKind::Unknown))
    }

    pub fn conflicts_with(&self, peer: MemberId) -> bool {
        self.peers.get(&peer).is_some_and(|peer| self.reported_conflict(peer).is_some())
    }

    /// Returns the peers whose last stamp conflicts with this member's history.
    pub fn conflicts(&self, member: MemberId) -> Vec<HistoryConflict> {
        let own = MemberHistory { member, origin: self.origin(), position: self.position() };
        let conflict = |(id, peer): (&MemberId, &Peer)| {
            let history = MemberHistory { member: *id, origin: peer.stamp.origin, position: peer.position() };
            Some(HistoryConflict { kind: self.reported_conflict(peer)?, own, peer: history })
        };
        self.peers.iter().filter_map(conflict).collect()
    }

    /// Returns the least index of a snapshot from `leader` that may replace a log of unknown descent (invariant 6).
    ///
    /// If the descent is real, the snapshot must cover every entry that this member has acknowledged to `leader`.
    pub fn replacement_index(&self, leader: MemberId) -> Option<u64> {
        let peer = self.peers.get(&leader).filter(|peer| self.reported_conflict(peer) == Some(ConflictKind::Unknown))?;
        let (end, theirs) = (self.log.position(), peer.position());
        (end_of(theirs) >= end_of(end) && theirs.last_index >= self.committed).then(|| end.last_index.min(theirs.last_index))
    }

    pub fn forget(&mut self, is_removed: impl Fn(MemberId) -> bool) {
        self.peers.retain(|peer, _| !is_removed(*peer));
    }
}
