//! Keeps [`PeerHistories`] in step with Raft's log, and repairs the effects of a disk that lost entries.

use super::RaftDriver;
use crate::env::mutation::{self, Mutation};
use crate::node::log_store::LogStore;
use crate::node::peer_histories::LogEnd;
use crate::state::ancestry::{Epoch, INITIAL_TERM};
use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use raft::{GetEntriesContext, ProgressState, RaftLog};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Returns the term and hash of the entry at `index`, or `None` if `log` lacks it.
///
/// An entry's data has its leader's time and its proposals' IDs, so it identifies an epoch without an ID. An
/// empty entry identifies nothing, so the hash extends back to the last entry with data.
fn entry_at(log: &RaftLog<LogStore>, index: u64) -> Option<Epoch> {
    let (term, mut hash) = (log.term(index).ok()?, 0);
    for at in (log.first_index()..=index).rev() {
        let entry = (at <= log.last_index()).then(|| log.slice(at, at + 1, None, GetEntriesContext::empty(false)))?.ok()?.pop()?;
        hash = xxh3_64_with_seed(&entry.data, xxh3_64_with_seed(&entry.term.to_be_bytes(), hash));
        if !entry.data.is_empty() {
            return Some(Epoch { term, id: hash, last_index: index });
        }
    }
    (log.term(log.first_index() - 1).ok()? <= INITIAL_TERM).then_some(Epoch { term, id: hash, last_index: index })
}

impl RaftDriver {
    /// Attaches this member's stamp to each of `messages`.
    pub fn stamp(&self, messages: &mut [Message]) {
        messages
            .iter_mut()
            .for_each(|message| self.histories.stamp(message, self.is_leader(), |index| entry_at(&self.raw.raft.raft_log, index)));
    }

    /// Records the stamp of a peer's message, and returns true if the member may act on the message.
    pub fn admit(&mut self, message: &Message) -> bool {
        let is_admitted = self.histories.admit(message, self.raw.raft.term, |index| entry_at(&self.raw.raft.raft_log, index));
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
            self.histories.log.extend(index, term, &[]);
        } else {
            self.name_own_epoch();
            let unstable = &self.raw.raft.raft_log.unstable;
            self.histories.log.truncate(unstable.offset - 1);
            unstable.entries.iter().for_each(|entry| self.histories.log.extend(entry.index, entry.term, &entry.context));
        }
        self.histories.commit(self.committed());
    }

    /// Puts a random ID into a new leader's first entry, which raft-rs has appended and queued for the followers.
    fn name_own_epoch(&mut self) {
        let (term, is_leader) = (self.term(), self.is_leader());
        let raft = &mut self.raw.raft;
        let unstable = &mut raft.r.raft_log.unstable;
        let Some(first) = unstable.entries.iter_mut().find(|entry| is_leader && entry.term == term) else { return };
        let id = self.epoch_seed.map_or(0, |seed| xxh3_64_with_seed(&term.to_be_bytes(), seed));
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

    /// Restarts the ancestry if Raft has just accepted the snapshot of `from`.
    pub(super) fn adopt_snapshot(&mut self, from: u64, index: u64) {
        if let Some(snapshot) = self.raw.snap().map(|snapshot| snapshot.get_metadata()).filter(|snapshot| snapshot.index == index) {
            self.histories.adopt_snapshot(from, snapshot.term, snapshot.index);
        }
    }

    /// Makes Raft replace the whole log with the next snapshot from `index` on, even if an entry seems to match it.
    pub fn await_snapshot(&mut self, index: u64) {
        self.raw.raft.pending_request_snapshot = index;
    }

    /// Returns the response to a dropped heartbeat that requests the awaited snapshot, and postpones the election.
    ///
    /// The sender does not become this member's leader, whose commit index would confirm reads of the old data.
    pub fn request_replacement(&mut self, heartbeat: &Message) -> Option<Message> {
        let (request_snapshot, leader_end) = (self.requested()?, self.histories.stamp_of(heartbeat.from)?.epochs.first()?);
        // Without pre-vote, this member's term may have passed the leader's. The cluster then elects a leader beyond it.
        let (from, to, term) = (heartbeat.to, heartbeat.from, heartbeat.term.max(self.term()));
        // The leader ignores a rejection below its match index.
        let mut request =
            Message { from, to, term, index: leader_end.last_index, reject: true, request_snapshot, ..Message::default() };
        request.set_msg_type(MessageType::MsgAppendResponse);
        self.raw.raft.election_elapsed = 0;
        Some(request)
    }

    /// Turns a rejection from a follower of unknown descent into a snapshot request.
    ///
    /// Raft would search for an entry that matches by its term, and release 0.4.0 would append after it.
    pub(super) fn withhold_entries(&self, message: &mut Message) {
        if message.get_msg_type() == MessageType::MsgAppendResponse
            && message.reject
            && message.request_snapshot == 0
            && self.histories.is_descent_unknown(message.from)
        {
            message.request_snapshot = message.commit.clamp(1, self.committed().max(1));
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
            let end = self.histories.stamp_of(message.from).and_then(|stamp| stamp.epochs.first());
            self.histories.catch_up_target = self.histories.catch_up_target.max(end.map(|end| (end.term, end.last_index)));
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

    /// Makes Raft reject a vote request of a lower term instead of ignoring it, which it does only for a pre-vote.
    ///
    /// The candidate cannot learn this member's term from a campaign that is withheld.
    pub(super) fn reveal_term(&self, message: &mut Message) {
        if message.get_msg_type() == MessageType::MsgRequestVote && message.term < self.term() && !self.has_complete_log() {
            message.set_msg_type(MessageType::MsgRequestPreVote);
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
