//! Applies a write exactly once across leader changes and reconnections. This module performs no I/O.
//!
//! The member that received a write is its *origin*. Three rules together exclude duplicates:
//! 1. A leader appends a forwarded batch only in the term that the batch names.
//! 2. Within that term, the leader accepts each batch number of an origin once.
//! 3. The origin submits a proposal in a later term only after it has seen the committed log pass the
//!    earlier term without that proposal. Terms never decrease along a log, so it can no longer commit.
//!
//! A snapshot hides a part of the log, so the origin then gives up all its submitted proposals.

use crate::env::mutation::{self, Mutation};
use crate::types::MemberId;
use bytes::Bytes;
use prost::Message;
use quorate_proto::peer::BatchId;
use raft::eraftpb::{Entry, EntryType};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The identifying fields of an `entry::Proposal`.
#[derive(Message)]
struct ProposalId {
    #[prost(fixed64, tag = "1")]
    origin: u64,
    #[prost(fixed64, tag = "2")]
    sequence: u64,
}

/// The proposals of an `entry::Batch`, without their commands.
#[derive(Message)]
struct EntryIds {
    #[prost(message, repeated, tag = "3")]
    proposals: Vec<ProposalId>,
}

/// Returns the sequence of the encoded `proposal` if its origin is `member`.
pub(super) fn sequence_of(proposal: &[u8], member: MemberId) -> Option<u64> {
    ProposalId::decode(proposal).ok().filter(|id| id.origin == member).map(|id| id.sequence)
}

pub(super) struct Submitted {
    pub arrived: Duration,
    pub bytes: Bytes,
    term: u64,
    /// `None` if this member appended the proposal as the leader.
    batch: Option<u64>,
}

/// The origin's proposals that were appended or forwarded, and are not known to be committed.
#[derive(Default)]
pub(super) struct InFlight {
    member: MemberId,
    life: u32,
    by_sequence: BTreeMap<u64, Submitted>,
    bytes: usize,
    next_batch: u64,
    /// No batch with a lower number is sent again.
    floor: u64,
    committed_term: u64,
    session: u64,
}

impl InFlight {
    pub fn new(member: MemberId, life: u32) -> Self {
        Self { member, life, ..Self::default() }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns true if a proposal arrived before `time`.
    pub fn has_older(&self, time: Duration) -> bool {
        self.by_sequence.values().any(|proposal| proposal.arrived < time)
    }

    pub fn new_batch(&mut self, term: u64) -> BatchId {
        self.next_batch += 1;
        self.batch_id(term, self.next_batch - 1)
    }

    fn batch_id(&self, term: u64, number: u64) -> BatchId {
        BatchId { term, life: self.life, number, floor: self.floor }
    }

    /// Records a proposal that is submitted in `term`. Ignores proposals of other origins.
    pub fn add(&mut self, arrived: Duration, bytes: Bytes, term: u64, batch: Option<u64>) {
        if let Some(sequence) = sequence_of(&bytes, self.member) {
            self.bytes += bytes.len();
            self.by_sequence.insert(sequence, Submitted { arrived, bytes, term, batch });
        }
    }

    /// Takes the next committed entries. Returns the proposals that can no longer commit, by sequence.
    pub fn commit(&mut self, entries: &[Entry]) -> BTreeMap<u64, Submitted> {
        for entry in entries.iter().filter(|entry| entry.get_entry_type() == EntryType::EntryNormal) {
            if self.by_sequence.is_empty() || mutation::is(Mutation::CommittedWriteResent) {
                break;
            }
            let Ok(ids) = EntryIds::decode(&entry.data[..]) else {
                self.clear();
                break;
            };
            for id in ids.proposals.iter().filter(|id| id.origin == self.member) {
                self.bytes -= self.by_sequence.remove(&id.sequence).map_or(0, |proposal| proposal.bytes.len());
            }
        }
        let Some(term) = entries.last().map(|entry| entry.term).filter(|term| *term > self.committed_term) else {
            return BTreeMap::new();
        };
        self.committed_term = term;
        let lost;
        (lost, self.by_sequence) =
            std::mem::take(&mut self.by_sequence).into_iter().partition(|(_, proposal)| proposal.term < term);
        self.recount();
        lost
    }

    /// Returns the batches of `term` to send again, if `session` is a new connection to the leader.
    pub fn reconnect(&mut self, session: u64, term: u64, is_awaited: impl Fn(u64) -> bool) -> Vec<(BatchId, Vec<Bytes>)> {
        if std::mem::replace(&mut self.session, session) == session {
            return Vec::new();
        }
        let mut batches = BTreeMap::<u64, Vec<Bytes>>::new();
        for (sequence, proposal) in &self.by_sequence {
            if let Some(number) = proposal.batch.filter(|_| proposal.term == term && is_awaited(*sequence)) {
                batches.entry(number).or_default().push(proposal.bytes.clone());
            }
        }
        batches.into_iter().map(|(number, proposals)| (self.batch_id(term, number), proposals)).collect()
    }

    /// Gives up the proposals whose requests have timed out.
    pub fn expire(&mut self, now: Duration, timeout: Duration) {
        self.by_sequence.retain(|_, proposal| now.saturating_sub(proposal.arrived) < timeout);
        self.recount();
    }

    pub fn clear(&mut self) {
        self.by_sequence.clear();
        self.recount();
    }

    fn recount(&mut self) {
        self.bytes = self.by_sequence.values().map(|proposal| proposal.bytes.len()).sum();
        self.floor = self.by_sequence.values().filter_map(|proposal| proposal.batch).min().unwrap_or(self.next_batch);
    }
}

/// The batches that the leader has accepted in its term.
#[derive(Default)]
pub(super) struct AcceptedBatches {
    term: Option<u64>,
    /// By origin and life: the highest floor, and the accepted numbers from there on.
    origins: BTreeMap<(MemberId, u32), (u64, BTreeSet<u64>)>,
}

impl AcceptedBatches {
    /// Sets the term in which this member leads. Returns true if it changed; the caller must then drop
    /// the accepted proposals that it has not appended.
    pub fn set_term(&mut self, term: Option<u64>) -> bool {
        let has_changed = self.term != term;
        if has_changed {
            *self = Self { term, ..Self::default() };
        }
        has_changed
    }

    /// Returns true if the batch must be appended.
    pub fn accept(&mut self, origin: MemberId, batch: BatchId) -> bool {
        if self.term != Some(batch.term) {
            return mutation::is(Mutation::BatchTermIgnored);
        }
        let (floor, numbers) = self.origins.entry((origin, batch.life)).or_default();
        if batch.floor > *floor {
            (*floor, *numbers) = (batch.floor, numbers.split_off(&batch.floor));
        }
        (batch.number >= *floor && numbers.insert(batch.number)) || mutation::is(Mutation::BatchAcceptedTwice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::entry::{Batch, Proposal};

    fn proposal(origin: u64, sequence: u64) -> Proposal {
        Proposal { origin, sequence, user: "user".into(), ..Default::default() }
    }

    fn entry(term: u64, proposals: Vec<Proposal>) -> Entry {
        Entry { term, data: Batch { version: 5, time_ms: 1, proposals }.encode_to_vec().into(), ..Default::default() }
    }

    fn forward(origin: &mut InFlight, sequence: u64, term: u64) -> BatchId {
        let batch = origin.new_batch(term);
        origin.add(Duration::from_secs(sequence), proposal(7, sequence).encode_to_vec().into(), term, Some(batch.number));
        batch
    }

    #[test]
    fn proposal_is_lost_only_after_a_later_term_commits_without_it() {
        let mut origin = InFlight::new(7, 1);
        for (sequence, term) in [(1, 2), (2, 2), (3, 3)] {
            forward(&mut origin, sequence, term);
        }
        assert!(origin.commit(&[entry(2, vec![proposal(8, 2)])]).is_empty());
        assert!(origin.commit(&[entry(2, vec![proposal(7, 1)]), entry(3, vec![])]).into_keys().eq([2]));
        assert!(origin.commit(&[entry(3, vec![proposal(7, 3)]), entry(4, vec![])]).is_empty());
        assert_eq!(origin.bytes(), 0);
    }

    #[test]
    fn leader_accepts_a_batch_once_and_only_in_its_term() {
        let (mut origin, mut leader) = (InFlight::new(7, 1), AcceptedBatches::default());
        let [delivered, dropped, _abandoned] = [1, 2, 3].map(|sequence| forward(&mut origin, sequence, 2));
        assert!(!leader.accept(7, delivered) && leader.set_term(Some(2)) && leader.accept(7, delivered));
        let resent = origin.reconnect(1, 2, |sequence| sequence != 3);
        assert!(resent.iter().map(|(batch, _)| leader.accept(7, *batch)).eq([false, true]));
        assert!(origin.reconnect(1, 2, |_| true).is_empty());

        origin.expire(Duration::from_secs(10), Duration::from_secs(7));
        assert!(leader.accept(7, forward(&mut origin, 10, 2)) && !leader.accept(7, dropped));
        assert_eq!(leader.origins[&(7, 1)].1.len(), 1);
        assert!(leader.accept(7, forward(&mut InFlight::new(7, 2), 11, 2)));
        assert!(leader.set_term(Some(4)) && !leader.accept(7, forward(&mut origin, 12, 2)));
    }
}
