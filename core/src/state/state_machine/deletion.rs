//! Deletions of many keys, which entries after them may overtake.
//!
//! Whoever only writes other keys need not wait: see [`crate::mvcc`] for what readers see meanwhile. What must go by the order of the log, the
//! digest and the events, waits until the deletion is complete. Anything else that is to be applied has it completed first.

use super::long_write::LongWrite;
use super::{Applied, EntryResult, MANY_KEYS, Requester, StateMachine};
use crate::engine::EngineError;
use crate::env::mutation::{self, Mutation};
use crate::lease::LeaseTable;
use crate::mvcc::{RevisionEvents, Store};
use crate::state::brief::names_other_keys;
use crate::state::digest;
use crate::state::host::ApplyHost;
use crate::state::outcome::{ApplyFailure, ApplyResponse, ApplyResult};
use crate::state::txn;
use crate::types::LeaseId;
use quorate_proto::entry::{self, command::Op};

/// A deletion of which some keys are gone and others are not.
pub(super) struct Deletion {
    parts: txn::Deletion,
    write: LongWrite,
    steps: usize,
    /// Who waits for its answer, and the term of its entry.
    origin: u64,
    sequence: u64,
    term: u64,
    overtook: Vec<Change>,
}

/// What the digest takes in.
pub(super) enum Change {
    Events(RevisionEvents),
    LeaseGranted { id: LeaseId, ttl: i64 },
    LeaseRevoked { id: LeaseId },
}

fn has_few_keys(store: &Store, lease: LeaseId) -> bool {
    LeaseTable::keys(store, lease).is_ok_and(|keys| keys.len() <= MANY_KEYS)
}

impl StateMachine {
    /// Deletes what there is of a range; `None` when that goes on, and the answer comes later.
    pub(super) fn delete_range(
        &mut self,
        command: &entry::DeleteRange,
        asked: &Requester<'_>,
        host: &dyn ApplyHost,
        applied: &mut Applied,
    ) -> Result<Option<ApplyResult>, ApplyFailure> {
        let shows = command.prev_kv && host.awaits(asked.origin, asked.sequence);
        let mut deletion = Deletion {
            parts: txn::Deletion::new(command, shows),
            write: LongWrite::begin(&self.store, self.position.digest),
            steps: txn::delete_steps(command),
            origin: asked.origin,
            sequence: asked.sequence,
            term: asked.term,
            overtook: Vec::new(),
        };
        while deletion.parts.next(&mut deletion.write.txn)? {
            deletion.write.relieve(&self.store, host);
            if host.returns() {
                deletion.write.txn.let_overtake(deletion.parts.range());
                self.deletion = Some(deletion);
                return Ok(None);
            }
        }
        Ok(Some(self.end(deletion, applied)))
    }

    /// True while a deletion is under way, which [`StateMachine::go_on`] completes.
    pub fn is_deleting(&self) -> bool {
        self.deletion.is_some()
    }

    /// True when commands may be applied without having a deletion completed first.
    pub fn may_apply<'a>(&self, ops: impl IntoIterator<Item = &'a Op>) -> bool {
        let Some(deletion) = &self.deletion else { return true };
        let range = deletion.parts.range();
        let overtakes = |op: &Op| match op {
            Op::LeaseGrant(_) | Op::LeaseCheckpoint(_) => true,
            Op::Put(_) | Op::Txn(_) | Op::Range(_) | Op::DeleteRange(_) => names_other_keys(op, range),
            // Those of its keys that are in the range are deleted already.
            Op::LeaseRevoke(revoke) => revoke.ids.iter().all(|id| has_few_keys(&self.store, *id)),
            _ => false,
        };
        !self.store.is_overtaken_by_much() && ops.into_iter().all(overtakes)
    }

    /// True when [`StateMachine::go_on`] would wait for a checkpoint, and hold up whoever may overtake the deletion.
    pub fn awaits_checkpoint(&self) -> bool {
        self.store.freeze_waits() && self.store.wants_freeze()
    }

    /// Goes on with a deletion, by one part; tells what it did when it is complete.
    ///
    /// # Errors
    /// When the rows cannot be read.
    pub fn go_on(&mut self, host: &dyn ApplyHost) -> Result<Option<Applied>, EngineError> {
        let Some(mut deletion) = self.deletion.take() else { return Ok(None) };
        // Before the part, where the caller can foresee a wait.
        if self.store.wants_freeze() {
            host.make_room(&self.store);
        }
        if deletion.parts.next(&mut deletion.write.txn)? {
            deletion.write.relieve_of_events(&self.store);
            self.deletion = Some(deletion);
            return Ok(None);
        }
        let mut applied = Applied::default();
        let (origin, sequence, term) = (deletion.origin, deletion.sequence, deletion.term);
        let revision = deletion.write.txn.revision();
        let result = Ok(self.end(deletion, &mut applied));
        host.ran("DeleteRange", true);
        applied.results.push(EntryResult { origin, sequence, answer: ApplyResponse { revision, term, result } });
        Ok(Some(applied))
    }

    /// Completes a deletion that is under way, and adds what it did.
    pub(super) fn complete(&mut self, host: &dyn ApplyHost, applied: &mut Applied) -> Result<(), EngineError> {
        while self.is_deleting() {
            if let Some(done) = self.go_on(host)? {
                applied.results.extend(done.results);
                applied.events.extend(done.events);
                applied.is_unlisted |= done.is_unlisted;
            }
        }
        Ok(())
    }

    fn end(&mut self, deletion: Deletion, applied: &mut Applied) -> ApplyResult {
        txn::count(&self.store, &[deletion.steps]);
        self.finish_long(deletion.write, applied);
        for change in deletion.overtook {
            self.take_in(change, applied);
        }
        ApplyResult::DeleteRange(deletion.parts.done())
    }

    /// Takes a change into the digest and its events to the watches, in the order of the log.
    pub(super) fn take_in(&mut self, change: Change, applied: &mut Applied) {
        if let Some(deletion) = &mut self.deletion
            && !mutation::is(Mutation::EarlyEvents)
        {
            return deletion.overtook.push(change);
        }
        match change {
            Change::Events(events) => {
                self.position.digest = digest::events(self.position.digest, &events.events);
                applied.events.push(events);
            }
            Change::LeaseGranted { id, ttl } => self.position.digest = digest::granted(self.position.digest, id, ttl),
            Change::LeaseRevoked { id } => self.position.digest = digest::revoked(self.position.digest, id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::mvcc::FlushPolicy;
    use bytes::Bytes;
    use proptest::prelude::*;
    use prost::Message;
    use quorate_proto::entry::{Batch, Command, Compact, DigestBegin, LeaseGrant, LeaseRevoke, Proposal, Put, Range, Txn, op};
    use std::sync::Arc;

    struct Returning;

    impl ApplyHost for Returning {
        fn awaits(&self, _: u64, _: u64) -> bool {
            true
        }
        fn returns(&self) -> bool {
            true
        }
        fn make_room(&self, store: &Store) {
            if store.freeze_rows() {
                store.checkpoint(true).unwrap();
            }
        }
    }

    fn machine(freeze_bytes: usize) -> StateMachine {
        let policy = FlushPolicy { freeze_bytes, has_keeper: false };
        StateMachine::open(Arc::new(Store::open(Arc::new(MemEngine::new()), policy).unwrap())).unwrap()
    }

    fn key(n: u8) -> Bytes {
        format!("{}{:02}", if n < 30 { 'a' } else { 'b' }, n).into()
    }

    /// A command made of three numbers; half of them write to some key.
    fn command((kind, one, other): (u8, u8, u8)) -> Op {
        let put = |n, lease| Put { key: key(n), value: vec![other; 9].into(), lease, prev_kv: true, ..Put::default() };
        let lease = 7 + i64::from(one % 3);
        match kind {
            0..=6 => Op::Put(put(one, 0)),
            7 => Op::Put(put(one, lease)),
            8 | 9 => Op::DeleteRange(entry::DeleteRange { key: "a".into(), range_end: "b".into(), prev_kv: kind == 9 }),
            10 => Op::DeleteRange(entry::DeleteRange { key: key(one.min(other)), range_end: key(one.max(other)), prev_kv: false }),
            11 => Op::DeleteRange(entry::DeleteRange { key: key(one), ..Default::default() }),
            12 => Op::LeaseGrant(LeaseGrant { id: lease, ttl: 5 }),
            13 => Op::LeaseRevoke(LeaseRevoke { ids: vec![lease] }),
            14 => Op::Compact(Compact { revision: i64::from(other) }),
            _ => {
                let get = op::Op::Range(Range { key: key(other), ..Range::default() });
                let success = [op::Op::Put(put(one, 0)), get].map(|op| entry::Op { op: Some(op) }).into();
                Op::Txn(Txn { success, ..Txn::default() })
            }
        }
    }

    /// All that a client may see now.
    fn seen(machine: &StateMachine) -> impl PartialEq + std::fmt::Debug + use<> {
        let store = machine.store();
        let all = Range { key: "a".into(), range_end: "\0".into(), ..Range::default() };
        let first = Range { limit: 3, ..all.clone() };
        let one = |n| store.range(&Range { key: key(n), ..Range::default() }).unwrap();
        let leases: Vec<_> = (7..10).map(|id| LeaseTable::keys(store, id).unwrap()).collect();
        (store.range(&all).unwrap(), store.range(&first).unwrap(), (0..60).map(one).collect::<Vec<_>>(), leases)
    }

    /// Leaves checkpoints to the test, and must never have to wait for one.
    struct SlowDisk;

    impl ApplyHost for SlowDisk {
        fn awaits(&self, _: u64, _: u64) -> bool {
            true
        }
        fn returns(&self) -> bool {
            true
        }
        fn make_room(&self, store: &Store) {
            assert!(!store.freeze_waits(), "the apply thread waits for a checkpoint");
            store.freeze_rows();
        }
    }

    /// A deletion that is faster than the disk waits between two parts, where others are applied.
    #[test]
    fn writes_overtake_a_deletion_that_awaits_the_disk() {
        let policy = FlushPolicy { freeze_bytes: 16 << 10, has_keeper: true };
        let mut machine = StateMachine::open(Arc::new(Store::open(Arc::new(MemEngine::new()), policy).unwrap())).unwrap();
        let apply = |machine: &mut StateMachine, op| {
            let index = machine.position().index + 1;
            let proposals = vec![Proposal { sequence: index, command: Some(Command { op: Some(op) }), ..Proposal::default() }];
            let batch = Batch { version: 1, time_ms: 1, proposals };
            machine.apply(index, 1, batch.encode_to_vec().into(), &SlowDisk).unwrap().results.len()
        };
        for n in 0..1000 {
            apply(&mut machine, Op::Put(Put { key: format!("a{n:03}").into(), ..Put::default() }));
        }
        machine.settle(true);
        machine.store().checkpoint(true).unwrap();
        assert_eq!(apply(&mut machine, command((8, 0, 0))), 0);
        let mut waits = 0;
        while machine.is_deleting() {
            if machine.awaits_checkpoint() {
                waits += 1;
                assert_eq!((apply(&mut machine, command((0, 59, 0))), machine.is_deleting()), (1, true));
                machine.store().checkpoint(true).unwrap();
            }
            machine.go_on(&SlowDisk).unwrap();
        }
        assert!(waits > 2, "{waits}");
        assert_eq!(machine.store().live_keys(), 1);
    }

    proptest! {
        /// Whatever overtakes a deletion, clients see the same at each moment as where it was done at once, and in the end answers, events, history
        /// and digest are the same.
        #[test]
        fn overtaking_changes_nothing(
            entries in prop::collection::vec((prop::collection::vec((0u8..18, 0u8..60, 0u8..60), 1..4), 0usize..4), 1..60)
        ) {
            let (mut whole, mut parts) = (machine(1 << 20), machine(3 << 10));
            let fill = (0..60).map(|n| (0, n, n)).collect();
            let (mut told, mut told_late) = (Applied::default(), Applied::default());
            let begin = vec![(8, 0, 0)];
            for ((commands, steps), index) in [(fill, 0), (begin, 0)].into_iter().chain(entries).zip(1..) {
                let first = (index == 1).then_some(Op::DigestBegin(DigestBegin {}));
                let ops = first.into_iter().chain(commands.into_iter().map(command));
                let proposal = |(op, n)| Proposal { sequence: 100 * index + n, command: Some(Command { op: Some(op) }), ..Proposal::default() };
                let batch = Batch { version: 1, time_ms: 1, proposals: ops.zip(0..).map(proposal).collect() };
                let data = Bytes::from(batch.encode_to_vec());
                for (machine, host, told) in [(&mut whole, &() as &dyn ApplyHost, &mut told), (&mut parts, &Returning, &mut told_late)] {
                    let applied = machine.apply(index, 1, data.clone(), host).unwrap();
                    told.results.extend(applied.results);
                    told.events.extend(applied.events);
                }
                prop_assert_eq!(seen(&whole), seen(&parts));
                prop_assert!(index != 2 || parts.is_deleting());
                for _ in 0..steps {
                    if let Some(applied) = parts.go_on(&Returning).unwrap() {
                        told_late.results.extend(applied.results);
                        told_late.events.extend(applied.events);
                    }
                }
                prop_assert_eq!(seen(&whole), seen(&parts));
            }
            parts.complete(&Returning, &mut told_late).unwrap();
            told_late.results.sort_by_key(|result| result.sequence);
            let answers = |told: &Applied| format!("{:?}", told.results);
            prop_assert_eq!(answers(&told), answers(&told_late));
            let events = |told: &Applied| told.events.iter().map(|e| (e.revision, e.events.len())).collect::<Vec<_>>();
            prop_assert_eq!(events(&told), events(&told_late));
            prop_assert_eq!(whole.position(), parts.position());
            let state = |machine: &StateMachine| {
                let store = machine.store();
                (store.hash_kv(0).unwrap().hash, store.live_keys(), store.quota_usage(), seen(machine))
            };
            prop_assert_eq!(state(&whole), state(&parts));
        }
    }
}
