//! What the state machine asks of whoever has entries applied. None of it changes a result.

use crate::engine::EngineError;
use crate::mvcc::Store;

/// The surroundings of an entry that is being applied.
pub trait ApplyHost {
    /// Whether somebody here waits for the answer to a proposal. What an answer alone would show is not read otherwise: a transaction that
    /// lists everything costs the member that was asked, once, and neither the others nor the next start.
    fn awaits(&self, origin: u64, sequence: u64) -> bool;

    /// A command is done: its name, and whether it was not refused. As in etcd a compacted revision is no refusal.
    fn ran(&self, _op: &'static str, _well: bool) {}

    /// Called when the entry has filled a memtable, so that its rows can be flushed before it ends. It may wait for
    /// the disk, and is never called for a brief entry ([`super::brief()`]).
    fn make_room(&self, _store: &Store) -> Result<(), EngineError> {
        Ok(())
    }
}

/// Applies entries by itself, and wants to know all that they say.
impl ApplyHost for () {
    fn awaits(&self, _: u64, _: u64) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::lease::LeaseTable;
    use crate::mvcc::FlushPolicy;
    use crate::state::outcome::ApplyResponse;
    use crate::state::{ApplyResult, StateMachine, TxnOpOutcome};
    use crate::types::Revision;
    use bytes::Bytes;
    use prost::Message;
    use quorate_proto::entry::{Batch, Command, DeleteRange, DigestBegin, LeaseGrant, LeaseRevoke, Proposal, Put, Range, Txn};
    use quorate_proto::entry::{command::Op, op};
    use std::cell::Cell;
    use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
    use std::sync::Arc;

    /// Writes rows as soon as they may be; and may be cut off after so many times.
    struct Small {
        times: Cell<usize>,
        ends_after: usize,
    }

    impl ApplyHost for Small {
        fn awaits(&self, _: u64, _: u64) -> bool {
            true
        }

        fn make_room(&self, store: &Store) -> Result<(), EngineError> {
            assert!(store.freeze_rows());
            store.checkpoint(true).unwrap();
            self.times.set(self.times.get() + 1);
            if self.times.get() == self.ends_after {
                resume_unwind(Box::new(()));
            }
            Ok(())
        }
    }

    fn entry(ops: impl IntoIterator<Item = Op>) -> Bytes {
        let proposal = |op| Proposal { command: Some(Command { op: Some(op) }), ..Proposal::default() };
        Batch { version: 1, time_ms: 1, proposals: ops.into_iter().map(proposal).collect() }.encode_to_vec().into()
    }

    const KEYS: usize = 300;
    const LEASE: i64 = 7;

    fn put(key: impl Into<Bytes>) -> Put {
        Put { key: key.into(), value: vec![b'v'; 40].into(), ..Put::default() }
    }

    fn leased(key: impl Into<Bytes>) -> Op {
        Op::Put(Put { lease: LEASE, ..put(key) })
    }

    fn delete(key: &'static str, range_end: &'static str) -> DeleteRange {
        DeleteRange { key: key.into(), range_end: range_end.into(), prev_kv: false }
    }

    fn txn(ops: impl IntoIterator<Item = op::Op>) -> Op {
        let success = ops.into_iter().map(|op| quorate_proto::entry::Op { op: Some(op) }).collect();
        Op::Txn(Txn { success, ..Txn::default() })
    }

    /// Applies what the machine has not applied of a log that fills keys from `k` on and has `deletion` between other writes; gives the answers to
    /// that entry.
    fn run(machine: &mut StateMachine, deletion: &Op, host: &dyn ApplyHost) -> Vec<ApplyResponse> {
        let puts = (0..KEYS).step_by(10).map(|first| (first..first + 10).map(|n| leased(format!("k{n:04}"))).collect());
        let around = vec![leased("k0007"), Op::Put(put("a")), deletion.clone(), Op::Put(put("k0001"))];
        let first = vec![Op::DigestBegin(DigestBegin {}), Op::LeaseGrant(LeaseGrant { id: LEASE, ttl: 60 })];
        let entries = std::iter::once(first).chain(puts).chain([around, vec![Op::Put(put("z"))]]);
        let mut answers = Vec::new();
        for (ops, index) in entries.zip(1..).skip(machine.position().index as usize) {
            let is_asked = ops.contains(deletion);
            let results = machine.apply(index, 1, entry(ops), host).unwrap().results;
            answers.extend(results.into_iter().filter(|_| is_asked).map(|result| result.answer));
            if machine.settle(false) {
                machine.store().checkpoint(true).unwrap();
            }
        }
        answers
    }

    /// Holds members with little memory, some of which end in the middle of the deletion, against one with much; gives how often the first wrote
    /// rows on the way.
    fn same_with_little_memory(deletion: &Op, other_events: usize) -> usize {
        let open = |base: &Arc<MemEngine>, freeze_bytes| {
            let policy = FlushPolicy { freeze_bytes, has_keeper: false };
            StateMachine::open(Arc::new(Store::open(Arc::new(base.clone()), policy).unwrap())).unwrap()
        };
        let state = |machine: &StateMachine| {
            let store = machine.store();
            let history = store.events(Revision::new(2, 0), i64::MAX, usize::MAX).unwrap().events;
            assert_eq!(history.len(), 2 * KEYS + 4 + other_events);
            let hash = store.hash_kv(store.revision()).unwrap().hash;
            assert_eq!(LeaseTable::keys(store, LEASE).unwrap(), Vec::<Bytes>::new());
            (machine.position(), store.revision(), store.live_keys(), store.quota_usage(), hash, history)
        };
        let mut large = open(&Arc::default(), 1 << 20);
        let answers = run(&mut large, deletion, &());
        assert_eq!(answers.len(), 4);
        let deleted_by = |op: &TxnOpOutcome| if let TxnOpOutcome::DeleteRange(deleted, _) = op { deleted.count } else { 0 };
        let deleted = match &answers[2].result {
            Ok(ApplyResult::DeleteRange(deleted)) => deleted.count,
            Ok(ApplyResult::Txn(outcome)) => outcome.ops.iter().map(deleted_by).sum(),
            // The history shows what a revocation has deleted.
            Ok(_) => KEYS as i64,
            other => panic!("{other:?}"),
        };
        assert_eq!(deleted, KEYS as i64);
        let times = |ends_after| {
            let base = Arc::default();
            let host = Small { times: Cell::new(0), ends_after };
            let mut machine = open(&base, 6 << 10);
            let ended = catch_unwind(AssertUnwindSafe(|| run(&mut machine, deletion, &host)));
            assert_eq!(ended.is_err(), ends_after > 0);
            let found = ended.unwrap_or_else(|_| {
                machine = open(&base, 6 << 10);
                let store = machine.store();
                assert_eq!(LeaseTable::keys(store, LEASE).unwrap().len() as u64, store.live_keys(), "ended after {ends_after}");
                run(&mut machine, deletion, &host)
            });
            assert_eq!(format!("{found:?}"), format!("{answers:?}"), "ended after {ends_after}");
            assert!(state(&machine) == state(&large), "ended after {ends_after}");
            host.times.get()
        };
        let whole = times(0);
        (1..=whole).map(times).for_each(|times| assert!(times > 8, "{times} times"));
        whole
    }

    /// A deletion of more rows than memory may hold is one revision like any other, on a member that writes them on the way, and on one that
    /// ends in the middle of it.
    #[test]
    fn a_deletion_larger_than_memory() {
        assert!(same_with_little_memory(&Op::DeleteRange(delete("k", "l")), 0) > 8);
    }

    /// So is a transaction with such deletions, between reads and writes of other keys.
    #[test]
    fn a_transaction_larger_than_memory() {
        let list = |key: &'static str, range_end: &'static str| {
            op::Op::Range(Range { key: key.into(), range_end: range_end.into(), ..Range::default() })
        };
        let (high, low) = (op::Op::DeleteRange(delete("k0100", "l")), op::Op::DeleteRange(delete("k", "k0100")));
        let ops = [list("k", "l"), op::Op::Put(put("a")), high.clone(), op::Op::Put(put("b")), low, list("c", "k")];
        assert!(same_with_little_memory(&txn(ops), 2) > 8);
        // It also sees those of its own changes that are already flushed.
        let all = op::Op::DeleteRange(delete("k", "l"));
        let nested = Txn { success: vec![quorate_proto::entry::Op { op: Some(list("k", "l")) }], ..Txn::default() };
        for after in [list("k0299", ""), list("b", "\0"), high, op::Op::Txn(nested)] {
            assert!(same_with_little_memory(&txn([all.clone(), after]), 0) > 8);
        }
    }

    /// A restart finds all keys of the lease again, although their detachments were flushed.
    #[test]
    fn revocation_larger_than_memory() {
        assert!(same_with_little_memory(&Op::LeaseRevoke(LeaseRevoke { ids: vec![LEASE] }), 0) > 8);
    }

    #[test]
    fn expiry_is_sized_by_the_keys_of_its_leases() {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let mut machine = StateMachine::open(Arc::new(Store::open(Arc::new(MemEngine::new()), policy).unwrap())).unwrap();
        let puts = (0..10).map(|n| leased(format!("k{n}")));
        machine.apply(1, 1, entry([Op::LeaseGrant(LeaseGrant { id: LEASE, ttl: 60 })].into_iter().chain(puts)), &()).unwrap();
        let count = |ids: &[i64], max_keys| crate::lease::ExpirySize::count(machine.store(), ids, max_keys).unwrap().leases;
        assert_eq!([count(&[1, 2, LEASE, 3], 10), count(&[1, 2, LEASE, 3], 9), count(&[LEASE, 3], 9), count(&[], 9)], [4, 2, 1, 0]);
    }

    #[test]
    fn events_of_many_small_commands_are_bounded() {
        let policy = FlushPolicy { freeze_bytes: 6 << 10, has_keeper: false };
        let mut machine = StateMachine::open(Arc::new(Store::open(Arc::new(MemEngine::new()), policy).unwrap())).unwrap();
        let keys = || (0..KEYS).map(|n| Bytes::from(format!("k{n:04}")));
        let host = Small { times: Cell::new(0), ends_after: 0 };
        machine.apply(1, 1, entry(keys().map(|key| Op::Put(put(key)))), &()).unwrap();
        let deletions =
            keys().map(|key| Op::DeleteRange(DeleteRange { range_end: [&key[..], b"z"].concat().into(), key, prev_kv: false }));
        let applied = machine.apply(2, 1, entry(deletions), &host).unwrap();
        let buffered: usize = applied.events.iter().flat_map(|revision| &revision.events).map(|event| event.memory_bytes()).sum();
        assert!(buffered <= policy.freeze_bytes, "{buffered}");
        assert_eq!(applied.events.len() + applied.without_events.len(), KEYS);
    }

    /// What a transaction reads is read where somebody waits for it, and changes nothing elsewhere.
    #[test]
    fn answers_are_for_those_who_wait() {
        struct Nobody;
        impl ApplyHost for Nobody {
            fn awaits(&self, _: u64, _: u64) -> bool {
                false
            }
        }
        let hosts: [(&dyn ApplyHost, usize); 2] = [(&(), 2), (&Nobody, 0)];
        let digests = hosts.map(|(host, shown)| {
            let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
            let mut machine = StateMachine::open(Arc::new(Store::open(Arc::new(MemEngine::new()), policy).unwrap())).unwrap();
            let put = |prev_kv| op::Op::Put(Put { key: "a".into(), prev_kv, ..Put::default() });
            let list = op::Op::Range(Range { key: "a".into(), range_end: "b".into(), ..Range::default() });
            let success = [put(false), put(true), list].into_iter().map(|op| quorate_proto::entry::Op { op: Some(op) }).collect();
            let txn = Op::Txn(Txn { success, ..Txn::default() });
            let results = machine.apply(1, 1, entry([Op::DigestBegin(DigestBegin {}), txn]), host).unwrap().results;
            let Ok(ApplyResult::Txn(outcome)) = &results[1].answer.result else { panic!("{results:?}") };
            let pairs = outcome.ops.iter().map(|op| match op {
                TxnOpOutcome::Put { prev, .. } => usize::from(prev.is_some()),
                TxnOpOutcome::Range(range) => range.kvs.len(),
                _ => 0,
            });
            assert_eq!(pairs.sum::<usize>(), shown);
            machine.position().digest
        });
        assert!(digests[0] == digests[1] && digests[0] != 0);
    }

    /// What is applied on the thread of the consensus loop never comes to where it would wait for the disk.
    #[test]
    fn a_brief_entry_makes_no_room() {
        struct Loop;
        impl ApplyHost for Loop {
            fn awaits(&self, _: u64, _: u64) -> bool {
                true
            }
            fn make_room(&self, _: &Store) -> Result<(), EngineError> {
                panic!("the loop would wait");
            }
        }
        let policy = FlushPolicy { freeze_bytes: 1, has_keeper: true };
        let mut machine = StateMachine::open(Arc::new(Store::open(Arc::new(MemEngine::new()), policy).unwrap())).unwrap();
        let put = Op::Put(Put { key: "a".into(), ..Put::default() });
        let delete = Op::DeleteRange(DeleteRange { key: "a".into(), ..DeleteRange::default() });
        let entry = entry([put, delete]);
        assert!(crate::state::brief(&entry).is_some());
        machine.apply(1, 1, entry, &Loop).unwrap();
        assert!(machine.store().wants_freeze());
    }
}
