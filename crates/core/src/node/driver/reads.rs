//! Read requests: who confirms that this leader still leads, and when they are answered.

use super::*;
use crate::env::paths;

impl RaftDriver {
    /// Starts a read round for so many readers, under `context`, which is never used twice.
    pub fn read_index(&mut self, context: Vec<u8>, readers: usize) {
        let request = read_index::request(context, readers);
        if self.is_leader() { self.read(request) } else { self.confirm(request) }
    }

    /// True while a leader waits for a quorum to confirm reads.
    pub fn confirms_reads(&self) -> bool {
        self.raw.raft.pending_read_count() > 0
    }

    /// Takes a leader's read request: it is answered, begins a round, or joins the one after that which is under way.
    pub(super) fn read(&mut self, request: Message) {
        if self.confirms(request.from) {
            if let Some(request) = self.confirmed.admit(request, false, self.now) {
                self.answer(request);
            }
            return;
        }
        let under_way = self.confirms_reads();
        if let Some(request) = self.rounds.admit(request, under_way, self.now) {
            self.confirm(request);
        }
    }

    /// True when the word of the member that asks is enough. It asks after its readers came, and until then it has not helped to elect
    /// anybody in a later term; nor has this leader, until now. Where the two are a quorum of the voters there was no other leader
    /// before they asked, so what is committed here is all that was acknowledged by then.
    pub(super) fn confirms(&self, from: u64) -> bool {
        let (peers, own) = (self.raw.raft.prs(), self.raw.raft.id);
        let vote = |id| peers.conf().voters().contains(id);
        let quorum = || mutation::is(Mutation::LoneVouch) || peers.has_quorum(&[own, from].into_iter().collect());
        from != own && vote(from) && vote(own) && quorum()
    }

    /// Answers a request that needs no round.
    pub(super) fn answer(&mut self, request: Message) {
        // As raft itself does, a leader that does not know yet what is committed says nothing.
        if !self.may_serve_reads() {
            return;
        }
        self.notice.record_waiter(request.from, self.committed());
        paths::hit(paths::Path::ReadIndexWithoutRound);
        let mut answer = Message { from: self.raw.raft.id, to: request.from, ..Default::default() };
        (answer.term, answer.index, answer.entries) = (self.term(), self.committed(), request.entries);
        answer.set_msg_type(MessageType::MsgReadIndexResp);
        self.raw.raft.msgs.push(answer);
    }

    pub(super) fn confirm(&mut self, request: Message) {
        // Its readers wait until their member has applied what is committed now.
        self.notice.record_waiter(request.from, self.committed());
        if let Err(e) = self.raw.raft.step(request) {
            tracing::debug!(error = %e, "raft rejected a read request");
        }
    }

    /// Begins the round of those that waited for the one before.
    pub(super) fn next_round(&mut self) {
        if !self.is_leader() {
            self.confirmed.clear();
            return self.rounds.clear();
        }
        for request in self.confirmed.next(false, self.now) {
            self.answer(request);
        }
        for request in self.rounds.next(self.confirms_reads(), self.now) {
            self.confirm(request);
        }
    }
}
