//! Keeps [`PeerHistories`] in step with Raft's log, and repairs the effects of a disk that lost entries.

use super::RaftDriver;
use crate::env::mutation::{self, Mutation};
use crate::node::peer_histories::LogEnd;
use crate::state::ancestry::Ancestry;
use bytes::Bytes;
use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};
use xxhash_rust::xxh3::xxh3_64_with_seed;

impl RaftDriver {
    /// Attaches this member's stamp to each of `messages`.
    pub fn stamp(&self, messages: &mut [Message]) {
        messages.iter_mut().for_each(|message| self.histories.stamp(message, self.is_leader()));
    }

    /// Records the stamp of a peer's message, and returns true if the member may act on the message.
    pub fn admit(&mut self, message: &Message) -> bool {
        let is_admitted = self.histories.admit(message);
        if self.is_leader() && !self.has_complete_log() {
            self.step_down();
        }
        // Lease requests and proposals must not go to a leader whose disk was replaced.
        if !is_admitted && self.histories.conflicts_with(self.leader()) {
            self.forget_leader();
        }
        is_admitted
    }

    pub fn log_end(&self) -> LogEnd {
        let (index, term) = self.last();
        (term, index)
    }

    /// Returns false if this member is known to lack committed entries.
    pub fn has_complete_log(&self) -> bool {
        self.histories.is_complete(self.log_end())
    }

    /// Extends the ancestry to the end of the log. Must follow every call that changes the log or the commit index.
    pub(super) fn update_ancestry(&mut self) {
        let (term, index) = self.log_end();
        let known = self.histories.log.position();
        if term == known.term && index >= known.last_index {
            self.histories.log.advance(index, term, &[]);
        } else {
            self.name_own_epoch();
            let unstable = &self.raw.raft.raft_log.unstable;
            self.histories.log.truncate(unstable.offset - 1);
            unstable.entries.iter().for_each(|entry| self.histories.log.advance(entry.index, entry.term, &entry.context));
        }
        self.histories.committed = self.committed();
    }

    /// Puts a random ID into a new leader's first entry, which raft-rs has appended and queued for the followers.
    fn name_own_epoch(&mut self) {
        let (term, is_leader) = (self.term(), self.is_leader());
        let raft = &mut self.raw.raft;
        let unstable = &mut raft.r.raft_log.unstable;
        let Some(first) = unstable.entries.iter_mut().find(|entry| is_leader && entry.term == term) else { return };
        let id = if mutation::is(Mutation::EpochsWithoutId) { 0 } else { xxh3_64_with_seed(&term.to_be_bytes(), self.epoch_seed) };
        unstable.entries_size -= raft::util::entry_approximate_size(first);
        first.context = Bytes::copy_from_slice(&id.to_be_bytes());
        unstable.entries_size += raft::util::entry_approximate_size(first);
        let appends = raft.msgs.iter_mut().filter(|message| message.get_msg_type() == MessageType::MsgAppend);
        for entry in
            appends.flat_map(|message| &mut message.entries).filter(|entry| (entry.term, entry.index) == (term, first.index))
        {
            entry.context = first.context.clone();
        }
    }

    /// Restarts the ancestry if Raft has just accepted the snapshot of `from`. Its epochs follow with its rows.
    pub(super) fn adopt_snapshot(&mut self, from: u64, index: u64) {
        if let Some(snapshot) = self.raw.snap().map(|snapshot| snapshot.get_metadata()).filter(|snapshot| snapshot.index == index) {
            let origin = self.histories.stamp_of(from).map_or(0, |stamp| stamp.origin);
            self.histories.log = Ancestry::new(origin, snapshot.term, snapshot.index);
        }
    }

    /// Clears the commit index of a heartbeat if this member's log may differ from the leader's. Returns true if it did.
    ///
    /// The leader derives that index from acknowledgements, which a rolled-back disk has forgotten.
    pub(super) fn distrust_commit(&mut self, message: &mut Message) -> bool {
        let (term, index) = self.log_end();
        let is_unproved = message.get_msg_type() == MessageType::MsgHeartbeat
            && message.term >= self.term()
            && message.commit > self.committed()
            && (term != message.term || message.commit > index)
            && !mutation::is(Mutation::HeartbeatCommitTrusted);
        if is_unproved && std::mem::take(&mut message.commit) > index {
            match self.histories.stamp_of(message.from).and_then(|stamp| stamp.epochs.first()) {
                Some(end) => {
                    self.histories.catch_up_target = self.histories.catch_up_target.max(Some((end.term, end.last_index)));
                }
                None => self.cannot_catch_up = true,
            }
        }
        is_unproved
    }

    /// Marks the queued response to a heartbeat, so that the leader forgets this member's acknowledgements.
    pub(super) fn request_progress_reset(&mut self) {
        let is_response = |message: &&mut Message| message.get_msg_type() == MessageType::MsgHeartbeatResponse;
        if let Some(response) = self.raw.raft.msgs.last_mut().filter(is_response) {
            response.reject = true;
        }
    }

    /// Lowers a follower's match index to its commit index, if `message` requests that.
    pub(super) fn reset_progress(&mut self, message: &Message) {
        if message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && message.reject
            && message.term == self.term()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(message.from)
            && progress.matched > message.commit
        {
            progress.matched = message.commit;
            if progress.state != ProgressState::Snapshot {
                progress.become_probe();
            }
        }
    }

    /// Drops this member's vote requests while it lacks committed entries.
    pub(super) fn withhold_campaign(&mut self) {
        let is_campaign =
            |message: &Message| matches!(message.get_msg_type(), MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        if self.raw.raft.msgs.iter().any(is_campaign) && !self.has_complete_log() {
            self.raw.raft.msgs.retain(|message| !is_campaign(message));
        }
    }
}
