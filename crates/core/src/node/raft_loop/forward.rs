//! Sends proposals to the leader and accepts them there, by the rules of [`crate::node::forwarding`].

use super::RaftLoop;
use crate::env::mutation::{self, Mutation};
use crate::env::paths::{self, Path};
use crate::node::driver::DriverEffects;
use crate::types::MemberId;
use bytes::Bytes;
use quorate_proto::peer::BatchId;

/// A larger proposal is a batch by itself.
const MAX_BATCH_BYTES: usize = 1 << 20;
/// A leader queues the forwarded proposals of this many followers.
const MAX_WINDOWS: usize = 8;

impl RaftLoop {
    /// Sends the waiting proposals to the leader, as far as the connection takes them.
    pub(super) fn forward(&mut self) {
        if self.waiting.is_empty() && self.in_flight.bytes() == 0 {
            return;
        }
        let (leader, term) = (self.driver.leader(), self.driver.term());
        let link = self.peers.link(leader);
        let Some(session) = link.session else { return };
        for (id, proposals) in self.in_flight.reconnect(session, term, |sequence| self.inner.ports.is_awaited(sequence)) {
            paths::hit(Path::BatchResent);
            self.peers.forward(leader, id, proposals);
        }
        self.waiting.take_claims();
        let mut sent_bytes = self.in_flight.bytes().max(link.queued_bytes);
        // Further proposals wait here, so that the forwarded ones fit in the memory of both members.
        let max_bytes = link.max_forwarded_bytes.unwrap_or(u64::MAX).min(self.inner.memory.entries as u64);
        while !self.waiting.is_empty() && (sent_bytes as u64) < max_bytes {
            let id = self.in_flight.new_batch(term);
            let mut proposals = Vec::new();
            for proposal in self.waiting.take(self.waiting.count_within(MAX_BATCH_BYTES)) {
                self.in_flight.add(proposal.arrived, proposal.bytes.clone(), term, Some(id.number));
                sent_bytes += proposal.bytes.len();
                proposals.push(proposal.bytes);
            }
            self.peers.forward(leader, id, proposals);
        }
    }

    /// Queues the proposals of the follower `from`.
    pub(super) fn accept_forwarded(&mut self, from: MemberId, id: BatchId, proposals: Vec<Bytes>) {
        self.drop_batches_of_other_terms();
        if self.driver.histories.conflicts_with(from) || !self.accepted.accept(from, id) {
            return;
        }
        if !self.forwarders.contains(&from) {
            self.forwarders.push(from);
        }
        for proposal in proposals {
            self.waiting.push_for_term(self.driver.time(), proposal, MAX_WINDOWS * self.inner.memory.entries);
        }
    }

    pub(super) fn drop_batches_of_other_terms(&mut self) {
        if self.accepted.set_term(self.driver.is_leader().then(|| self.driver.term()))
            && !mutation::is(Mutation::DeposedLeaderForwards)
        {
            self.waiting.end_term();
        }
    }

    /// Queues the proposals again that the committed entries in `effects` prove to be lost.
    pub(super) fn requeue_lost(&mut self, effects: &DriverEffects) {
        if effects.snapshot.is_some() && !mutation::is(Mutation::ResentAfterSnapshot) {
            self.in_flight.clear();
        }
        for (sequence, proposal) in self.in_flight.commit(&effects.committed) {
            if self.inner.ports.is_awaited(sequence) {
                paths::hit(Path::ProposalResubmitted);
                self.enqueue(proposal.arrived, proposal.bytes, None);
                self.has_requeued = true;
            }
        }
    }
}
