//! Histories with large deletions and reads at explicit revisions, written as the server sends them.

use super::assert_reports;
use crate::coverage::Coverage;
use crate::history::{Book, told};
use crate::key_groups::{GROUP_SIZE, PREFIX, PREFIX_END, PointRead, collapse_response, group_key, stored_key};
use crate::large_deletions::CLIENT;
use quorate::mvcc::{RangeResult, ReadError};
use quorate::state::{ApplyResponse, ApplyResult, Deleted, TxnOpOutcome, TxnOutcome};
use quorate_proto::RawKv;
use quorate_proto::entry::command::Op;
use quorate_proto::entry::{self, DeleteRange, LeaseGrant, LeaseRevoke, Put, Range, Txn, op};
use quorate_proto::mvccpb::{Event, KeyValue, event::EventType};
use sim::ops::{Response, value_of};

const LEASE: i64 = 9;
/// The revisions of the overwrite of group 0 and of the deletion that follows it.
const OVERWRITTEN: i64 = 4;
const DELETED: i64 = 5;

/// A history in which groups 0 and 1 are written at revisions 2 and 3, and group 0 is overwritten.
struct Scenario {
    book: Book,
    /// The first version of group 0.
    stale: Vec<KeyValue>,
    /// The keys of both groups at `OVERWRITTEN`.
    current: Vec<KeyValue>,
}

fn answer(revision: i64, result: ApplyResult) -> Response {
    Response::Answer(ApplyResponse { revision, term: 0, result: Ok(result) })
}

fn range_result(revision: i64, pairs: &[KeyValue], count: usize) -> RangeResult {
    let kvs = pairs.iter().map(RawKv::from).collect();
    RangeResult { kvs, stored: None, more: count > pairs.len(), count: count as i64, revision }
}

fn deleted(count: usize) -> Deleted {
    Deleted { count: count as i64, prev: Vec::new(), stored: None }
}

fn all_groups() -> DeleteRange {
    DeleteRange { key: PREFIX.into(), range_end: PREFIX_END.into(), prev_kv: false }
}

impl Scenario {
    fn new() -> Self {
        let mut scenario = Self { book: Book::new(), stale: Vec::new(), current: Vec::new() };
        let granted = answer(1, ApplyResult::LeaseGrant { id: LEASE, ttl: 60 });
        scenario.record(Op::LeaseGrant(LeaseGrant { id: LEASE, ttl: 60 }), PointRead::EveryKey, granted);
        scenario.stale = scenario.put(0, 2, 2);
        let second = scenario.put(1, 3, 3);
        scenario.current = [scenario.put(0, 2, OVERWRITTEN), second].concat();
        scenario
    }

    /// Returns the scenario after a correct `DeleteRange` of both groups.
    fn after_deletion() -> Self {
        let scenario = Self::new();
        let response = answer(DELETED, ApplyResult::DeleteRange(deleted(2 * GROUP_SIZE)));
        scenario.delete(Op::DeleteRange(all_groups()), 2 * GROUP_SIZE, response);
        scenario
    }

    fn put(&self, group: u64, create_revision: i64, mod_revision: i64) -> Vec<KeyValue> {
        let put = |name: &str| Put { key: group_key(group), value: name.to_string().into(), lease: LEASE, ..Default::default() };
        let (number, op) = self.book.begin(CLIENT, |name| Op::Put(put(name)));
        let version = if create_revision == mod_revision { 1 } else { 2 };
        let pair = |index| {
            let (key, value) = (stored_key(&group_key(group), index), value_of(number).into());
            KeyValue { key, value, create_revision, mod_revision, version, lease: LEASE }
        };
        let pairs: Vec<_> = (0..GROUP_SIZE).map(pair).collect();
        self.publish(EventType::Put, &pairs);
        self.respond(number, &op, PointRead::EveryKey, answer(mod_revision, ApplyResult::Txn(TxnOutcome::default())));
        pairs
    }

    /// Records `op`, whose revision deletes the first `keys` keys.
    fn delete(&self, op: Op, keys: usize, response: Response) {
        let (number, op) = self.book.begin(CLIENT, |_| op);
        let tombstone = |pair: &KeyValue| KeyValue { key: pair.key.clone(), mod_revision: DELETED, ..Default::default() };
        self.publish(EventType::Delete, &self.current[..keys].iter().map(tombstone).collect::<Vec<_>>());
        self.respond(number, &op, PointRead::EveryKey, response);
    }

    fn publish(&self, kind: EventType, pairs: &[KeyValue]) {
        let event = |pair| Event { r#type: kind.into(), kv: Some(RawKv::from(pair)), prev_kv: None };
        if let Err(error) = told(&pairs.iter().map(event).collect::<Vec<_>>()).and_then(|events| self.book.observe(&events)) {
            self.book.violation(error);
        }
    }

    fn record(&self, op: Op, point_read: PointRead, response: Response) {
        let (number, op) = self.book.begin(CLIENT, |_| op);
        self.respond(number, &op, point_read, response);
    }

    fn respond(&self, number: usize, op: &Op, point_read: PointRead, response: Response) {
        match collapse_response(op, point_read, response) {
            Ok(response) => self.book.end(number, response),
            Err(error) => self.book.violation(error),
        }
    }

    /// Records a read of key 7 of group 0 at `revision`.
    fn get(&self, revision: i64, result: Result<RangeResult, ReadError>) {
        self.record(
            Op::Range(Range { key: group_key(0), revision, ..Default::default() }),
            PointRead::OneKey(7),
            Response::Read(result),
        );
    }

    /// Records a transaction that reads each key of group 0 and returns `pairs`.
    fn get_every_key(&self, store_revision: i64, pairs: &[KeyValue]) {
        let ops = pairs.chunks(1).map(|pair| TxnOpOutcome::Range(range_result(store_revision, pair, 1))).collect();
        let response = answer(store_revision, ApplyResult::Txn(TxnOutcome { succeeded: true, ops }));
        self.record(Op::Range(Range { key: group_key(0), ..Default::default() }), PointRead::EveryKey, response);
    }

    /// Records a read of all groups at `revision` with a limit of one group.
    fn list(&self, revision: i64, result: RangeResult) {
        let range = Range { key: PREFIX.into(), range_end: PREFIX_END.into(), limit: 1, revision, ..Default::default() };
        self.record(Op::Range(range), PointRead::EveryKey, Response::Read(Ok(result)));
    }

    fn violations(&self) -> Vec<String> {
        self.book.check();
        self.book.violations()
    }
}

#[test]
fn correct_reads_around_a_deletion_are_accepted_and_counted() {
    let scenario = Scenario::after_deletion();
    scenario.get(3, Ok(range_result(DELETED, &scenario.stale[7..8], 1)));
    scenario.get(0, Ok(range_result(DELETED, &[], 0)));
    scenario.get_every_key(DELETED, &[]);
    scenario.list(OVERWRITTEN, range_result(DELETED, &scenario.current[..GROUP_SIZE], 2 * GROUP_SIZE));
    scenario.list(0, range_result(DELETED, &[], 0));
    assert_eq!(scenario.violations(), Vec::<String>::new());
    let coverage = scenario.book.with(|pages| Coverage::count(pages));
    assert_eq!(coverage.missing(), ["large deletion", "lease renewal"]);
    assert!(coverage.to_string().contains("1 sent, 1 applied and checked (200 keys)"), "{coverage}");
}

#[test]
fn single_key_read_at_an_older_revision_with_a_newer_value_is_rejected() {
    let scenario = Scenario::new();
    scenario.get(3, Ok(range_result(OVERWRITTEN, &scenario.current[7..8], 1)));
    assert_reports(&scenario.violations(), "at revision 3 it is");
}

#[test]
fn single_key_read_that_returns_another_key_is_rejected() {
    let scenario = Scenario::new();
    scenario.get(0, Ok(range_result(OVERWRITTEN, &scenario.current[8..9], 1)));
    assert_reports(&scenario.violations(), "expected key 7");
}

#[test]
fn range_at_an_older_revision_that_counts_later_keys_is_rejected() {
    let scenario = Scenario::new();
    scenario.list(2, range_result(OVERWRITTEN, &scenario.stale, 2 * GROUP_SIZE));
    assert_reports(&scenario.violations(), "at revision 2 it is");
}

#[test]
fn compacted_error_without_a_compaction_is_rejected() {
    let scenario = Scenario::new();
    scenario.get(3, Err(ReadError::Compacted));
    assert_reports(&scenario.violations(), "failed");
}

#[test]
fn one_overwritten_value_in_a_group_is_rejected() {
    let scenario = Scenario::new();
    let mut pairs = scenario.current[..GROUP_SIZE].to_vec();
    pairs[42] = scenario.stale[42].clone();
    scenario.get_every_key(OVERWRITTEN, &pairs);
    assert_reports(&scenario.violations(), "key 42 of a group");
}

#[test]
fn read_that_sees_part_of_a_deletion_is_rejected() {
    for (remaining, expected) in [(GROUP_SIZE + 1, "the count is 101"), (GROUP_SIZE, "at revision 4 it is")] {
        let scenario = Scenario::new();
        scenario.list(0, range_result(OVERWRITTEN, &scenario.current[..GROUP_SIZE], remaining));
        assert_reports(&scenario.violations(), expected);
    }
}

#[test]
fn deleted_key_that_returns_is_rejected() {
    let scenario = Scenario::after_deletion();
    scenario.get(0, Ok(range_result(DELETED, &scenario.current[7..8], 1)));
    assert_reports(&scenario.violations(), "at revision 5 it is");

    let scenario = Scenario::after_deletion();
    scenario.get_every_key(DELETED, &scenario.current[7..8]);
    assert_reports(&scenario.violations(), "has 1 of its 100 keys");
}

#[test]
fn deletion_with_a_wrong_count_is_rejected() {
    for (count, expected) in [(2 * GROUP_SIZE - 1, "the count is 199"), (GROUP_SIZE, "deleted: 1")] {
        let scenario = Scenario::new();
        scenario.delete(Op::DeleteRange(all_groups()), 2 * GROUP_SIZE, answer(DELETED, ApplyResult::DeleteRange(deleted(count))));
        assert_reports(&scenario.violations(), expected);

        let scenario = Scenario::new();
        let txn = Txn { success: vec![entry::Op { op: Some(op::Op::DeleteRange(all_groups())) }], ..Default::default() };
        let outcome = TxnOutcome { succeeded: true, ops: vec![TxnOpOutcome::DeleteRange(deleted(count), DELETED)] };
        scenario.delete(Op::Txn(txn), 2 * GROUP_SIZE, answer(DELETED, ApplyResult::Txn(outcome)));
        assert_reports(&scenario.violations(), expected);
    }
}

#[test]
fn deletion_whose_revision_lacks_events_is_rejected() {
    for (events, expected) in [(2 * GROUP_SIZE - 1, "has 99 of its 100 keys"), (GROUP_SIZE, "revision 5 should be")] {
        let scenario = Scenario::new();
        scenario.delete(Op::DeleteRange(all_groups()), events, answer(DELETED, ApplyResult::DeleteRange(deleted(2 * GROUP_SIZE))));
        assert_reports(&scenario.violations(), expected);
    }
}

#[test]
fn revocation_is_accepted_only_if_it_deletes_all_keys_of_the_lease() {
    let revoke = |keys, revision| {
        let scenario = Scenario::new();
        scenario.delete(Op::LeaseRevoke(LeaseRevoke { ids: vec![LEASE] }), keys, answer(revision, ApplyResult::LeaseRevoke));
        scenario.violations()
    };
    assert_eq!(revoke(2 * GROUP_SIZE, DELETED), Vec::<String>::new());
    assert_reports(&revoke(GROUP_SIZE, DELETED), "still exists");
    assert_reports(&revoke(0, OVERWRITTEN), "still exists");
}
