//! Reads, the loop's part: readers gather into rounds, and are let go when a round is confirmed and the machine has come that far.
//!
//! In: readers by their sequence, confirmed rounds, what is applied. Out: answers.
//! Invariant: a reader is answered only by a round that began after it came.

use super::*;

/// The ReadIndex requests for one group of readers. Each was sent after the readers arrived, so the
/// response to any of them serves the readers.
pub(super) struct ReadIndexRequest {
    /// The requests have the contexts from this one to [`RaftLoop::next_context`].
    first_context: u64,
    first_sent: Duration,
    last_sent: Duration,
    pub(super) readers: Vec<(Duration, u64)>,
}

/// When a lone voter's store may be read as it is: once everything that was committed when its term began is applied. From then on a
/// write is acknowledged only after it is applied, so the published store is never behind an acknowledgement; before, the writes of
/// an earlier life may still wait in the log.
#[derive(Default)]
pub(super) struct LocalReadState {
    /// The term, and the committed index when it was first seen to serve.
    since: Option<(u64, u64)>,
}

impl LocalReadState {
    pub(super) fn at(&mut self, serves: bool, term: u64, committed: u64, applied: u64) -> bool {
        if !serves {
            self.since = None;
            return false;
        }
        if self.since.is_none_or(|(t, _)| t != term) {
            self.since = Some((term, committed));
        }
        self.since.is_some_and(|(_, index)| applied >= index)
    }
}

impl RaftLoop {
    pub(super) fn start_round(&mut self) {
        if self.readers.is_empty() || self.round.is_some() || self.driver.leader() == 0 {
            return;
        }
        // Before its first commit a leader drops rounds without a word.
        if self.driver.is_leader() && !self.driver.may_serve_reads() {
            return;
        }
        if mutation::is(Mutation::StaleReadIndex) && self.driver.is_leader() {
            let readers = self.readers.drain(..).map(|(_, sequence)| sequence).collect();
            self.answered.push((self.driver.committed(), readers));
            return self.release_reads(self.inner.shared.applied_index());
        }
        self.next_context += 1;
        let readers = std::mem::take(&mut self.readers);
        self.driver.read_index(self.next_context.to_be_bytes().to_vec(), readers.len());
        let now = self.inner.time.now();
        self.round = Some(ReadIndexRequest { first_context: self.next_context, first_sent: now, last_sent: now, readers });
    }

    /// Repeats a request that has had no response for half an election timeout. The repetition has a new
    /// context, because a delayed heartbeat response for the old one could confirm a later round.
    pub(super) fn retry_reads(&mut self, now: Duration) {
        let limits = self.inner.limits;
        let is_due = |round: &mut ReadIndexRequest| {
            now.saturating_sub(round.last_sent) >= limits.election / 2 && !mutation::is(Mutation::LostRound)
        };
        let Some(mut round) = self.round.take_if(is_due) else { return };
        round.readers.retain(|(arrived, _)| now.saturating_sub(*arrived) < limits.timeout);
        if !round.readers.is_empty() {
            self.next_context += 1;
            self.driver.read_index(self.next_context.to_be_bytes().to_vec(), round.readers.len());
            self.round = Some(ReadIndexRequest { last_sent: now, ..round });
        }
    }

    pub(super) fn answer_rounds(&mut self, reads: Vec<(Vec<u8>, u64)>) {
        for (context, index) in reads {
            let Ok(context) = context.try_into().map(u64::from_be_bytes) else { continue };
            if let Some(round) = self.round.take_if(|round| (round.first_context..=self.next_context).contains(&context)) {
                self.led(round.first_sent);
                self.answered.push((index, round.readers.into_iter().map(|(_, sequence)| sequence).collect()));
            }
        }
        self.release_reads(self.inner.shared.applied_index());
        self.start_round();
    }

    /// Returns for how long after a heartbeat a follower votes for no other member, except in a transfer.
    ///
    /// Raft counts the election timeout in ticks. The first tick may come at once, a late one is followed
    /// by another at once, and a fraction of a tick is dropped. Three ticks are therefore subtracted.
    pub(super) fn confirmation_period(&self) -> Duration {
        self.inner.limits.election.saturating_sub(self.tick * 3)
    }

    /// Records that a quorum confirmed this member as the leader after `asked`.
    pub(super) fn led(&mut self, asked: Duration) {
        if self.driver.is_leader() && !self.driver.transferring() {
            let until = asked + self.confirmation_period();
            self.inner.gauges.sure_until.store(u64::try_from(until.as_nanos()).unwrap_or(0), Ordering::Release);
        }
    }

    pub(super) fn release_reads(&mut self, applied: u64) {
        if self.answered.is_empty() {
            return;
        }
        let applied = if mutation::is(Mutation::ReadBeforeApply) { u64::MAX } else { applied };
        let (ready, rest): (Vec<_>, Vec<_>) = std::mem::take(&mut self.answered).into_iter().partition(|(i, _)| *i <= applied);
        self.answered = rest;
        let sequences = ready.into_iter().flat_map(|(_, readers)| readers);
        self.inner.ports.answer(sequences.map(|s| (s, Reply::Read(Ok(())))));
    }
}

#[cfg(test)]
mod tests {
    use super::LocalReadState;

    /// What an earlier life acknowledged and this one has not replayed yet is not missed by a read.
    #[test]
    fn a_lone_voter_is_fresh_once_its_first_entry_is_applied() {
        let mut fresh = LocalReadState::default();
        assert!(!fresh.at(false, 2, 100, 40), "no leader yet");
        assert!(!fresh.at(true, 3, 101, 40), "entries of the earlier life wait in the log");
        assert!(!fresh.at(true, 3, 105, 100));
        assert!(fresh.at(true, 3, 105, 101), "what came after was not acknowledged before it was applied");
        assert!(fresh.at(true, 3, 200, 150));
        assert!(!fresh.at(true, 4, 210, 150), "a new term begins anew");
        assert!(!fresh.at(false, 4, 210, 210));
    }
}
