//! A revision of one cluster as a transaction of another, which was the same before and is the same after it.
//!
//! Pure. In: the changes of a revision, in order. Out: operations in that order, so that each key gets the numbers it has at the source, and
//! compares that let the transaction happen once and in its turn, however often and early it is sent.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_client::proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use quorate_client::proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, request_op::Request};
use quorate_client::proto::mvccpb::KeyValue;

/// One change of a key.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// The pair since; of a deletion, its key and revision.
    pub pair: KeyValue,
    pub delete: bool,
}

/// By what it is known that a revision has been replayed: a key that it wrote. There is none where it only deleted.
pub type Mark = Option<(Bytes, i64)>;

/// The mark that a revision leaves.
pub fn mark(changes: &[Change]) -> Mark {
    // etcd lets a transaction delete a key that it has put, if the range has no end.
    let deleted: BTreeSet<&Bytes> = changes.iter().filter(|change| change.delete).map(|change| &change.pair.key).collect();
    changes
        .iter()
        .find(|change| !change.delete && !deleted.contains(&change.pair.key))
        .map(|change| (change.pair.key.clone(), change.pair.mod_revision))
}

/// One operation for each change.
pub fn operations(changes: &[Change]) -> Vec<RequestOp> {
    changes
        .iter()
        .map(|change| if change.delete { delete(&change.pair.key, &change.pair.key) } else { put(&change.pair) })
        .collect()
}

/// The same with a deletion of a range for neighbours that went together. `live` are the keys there were before, at least those from the first
/// deleted key to the last.
pub fn operations_by_range(changes: &[Change], mut live: BTreeSet<Bytes>) -> Vec<RequestOp> {
    // What is written meanwhile must not lie in a range either.
    live.extend(changes.iter().filter(|change| !change.delete).map(|change| change.pair.key.clone()));
    let mut out = Vec::new();
    let mut rest = changes;
    while let [first, after @ ..] = rest {
        let mut last = &first.pair.key;
        let mut taken = 0;
        if first.delete {
            let mut neighbours = live.range::<Bytes, _>((std::ops::Bound::Excluded(last), std::ops::Bound::Unbounded));
            while let Some(next) = after.get(taken).filter(|next| next.delete && neighbours.next() == Some(&next.pair.key)) {
                last = &next.pair.key;
                taken += 1;
            }
            out.push(delete(&first.pair.key, last));
        } else {
            out.push(put(&first.pair));
        }
        rest = &after[taken..];
    }
    out
}

fn put(pair: &KeyValue) -> RequestOp {
    let KeyValue { key, value, lease, .. } = pair.clone();
    RequestOp { request: Some(Request::RequestPut(PutRequest { key, value, lease, ..PutRequest::default() })) }
}

/// Deletes from one key to another, that one with it.
fn delete(first: &Bytes, last: &Bytes) -> RequestOp {
    let range_end = if first == last { Bytes::new() } else { [last, &b"\0"[..]].concat().into() };
    RequestOp { request: Some(Request::RequestDeleteRange(DeleteRangeRequest { key: first.clone(), range_end, prev_kv: false })) }
}

/// The transaction that replays a revision after the one that left `before`. Servers take `most` operations in a transaction, those of one within
/// it counted with it; so what is more is spread over transactions within.
pub fn transaction(changes: &[Change], operations: Vec<RequestOp>, before: &Mark, most: usize) -> TxnRequest {
    let number = |key: &Bytes, target, result: CompareResult, number| Compare {
        result: result.into(),
        target: i32::from(target),
        key: key.clone(),
        target_union: Some(number),
        ..Compare::default()
    };
    let in_turn = before
        .iter()
        .map(|(key, revision)| number(key, CompareTarget::Mod, CompareResult::Equal, TargetUnion::ModRevision(*revision)));
    let once = changes.first().map(|Change { pair, delete }| match delete {
        true => number(&pair.key, CompareTarget::Version, CompareResult::Greater, TargetUnion::Version(0)),
        false => number(&pair.key, CompareTarget::Version, CompareResult::Equal, TargetUnion::Version(pair.version - 1)),
    });
    // That does not suffice if the revision both deletes and puts its first key.
    let first_put = changes.iter().skip(1).find(|change| !change.delete && change.pair.key == changes[0].pair.key);
    let not_yet = first_put
        .map(|put| number(&put.pair.key, CompareTarget::Mod, CompareResult::Less, TargetUnion::ModRevision(put.pair.mod_revision)));
    TxnRequest { compare: in_turn.chain(once).chain(not_yet).collect(), success: spread(operations, most), ..TxnRequest::default() }
}

fn spread(operations: Vec<RequestOp>, most: usize) -> Vec<RequestOp> {
    let width = most / 2;
    if operations.len() <= most || width == 0 {
        return operations;
    }
    let part = operations.len().div_ceil(width);
    let inner = |part: &[RequestOp]| {
        let success = spread(part.to_vec(), most - width);
        RequestOp { request: Some(Request::RequestTxn(TxnRequest { success, ..TxnRequest::default() })) }
    };
    operations.chunks(part).map(inner).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(key: &str, version: i64) -> Change {
        let pair = KeyValue { key: key.to_string().into(), mod_revision: 9, version, ..KeyValue::default() };
        Change { pair, delete: version == 0 }
    }

    /// `P key` for a put, `D first last` for a deletion, transactions within in brackets.
    fn shown(operations: &[RequestOp]) -> String {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).replace('\0', "+");
        let one = |operation: &RequestOp| match operation.request.as_ref().unwrap() {
            Request::RequestPut(put) => format!("P{}", text(&put.key)),
            Request::RequestDeleteRange(delete) => format!("D{}-{}", text(&delete.key), text(&delete.range_end)),
            Request::RequestTxn(txn) => format!("[{}]", shown(&txn.success)),
            Request::RequestRange(_) => unreachable!(),
        };
        operations.iter().map(one).collect::<Vec<_>>().join(" ")
    }

    /// Neighbours go in one deletion, in their order; neither what stays nor what is written lies within.
    #[test]
    fn neighbours_are_one_range() {
        let live: BTreeSet<Bytes> = ["a", "b", "c", "d", "e", "g"].map(Bytes::from_static_str).into();
        let ranges = |changes: &[(&str, i64)]| {
            let changes: Vec<Change> = changes.iter().map(|(key, version)| change(key, *version)).collect();
            shown(&operations_by_range(&changes, live.clone()))
        };
        assert_eq!(ranges(&[("a", 0), ("b", 0), ("c", 0), ("e", 0), ("g", 0)]), "Da-c+ De-g+");
        assert_eq!(ranges(&[("a", 0), ("x", 1), ("b", 0), ("d", 0), ("c", 0)]), "Da- Px Db- Dd- Dc-");
        assert_eq!(ranges(&[("e", 0), ("g", 0), ("f", 1)]), "De- Dg- Pf");
        assert_eq!(ranges(&[("c", 2), ("d", 0), ("e", 0)]), "Pc Dd-e+");
    }

    trait FromStaticStr {
        fn from_static_str(text: &'static str) -> Bytes;
    }

    impl FromStaticStr for Bytes {
        fn from_static_str(text: &'static str) -> Bytes {
            Bytes::from_static(text.as_bytes())
        }
    }

    /// However many there are, all are there in order, and no level takes more than the budget leaves it.
    #[test]
    fn operations_are_spread_over_the_budget() {
        fn depth(operations: &[RequestOp], budget: usize, keys: &mut Vec<Bytes>) {
            assert!(operations.len() <= budget);
            for operation in operations {
                match operation.request.as_ref().unwrap() {
                    Request::RequestTxn(txn) => depth(&txn.success, budget - operations.len(), keys),
                    Request::RequestPut(put) => keys.push(put.key.clone()),
                    _ => unreachable!(),
                }
            }
        }
        for count in [1, 128, 129, 4000, 20_000] {
            let changes: Vec<Change> = (0..count).map(|n| change(&format!("{n:05}"), 1)).collect();
            let mut keys = Vec::new();
            depth(&transaction(&changes, operations(&changes), &None, 128).success, 128, &mut keys);
            assert!(keys.iter().eq(changes.iter().map(|change| &change.pair.key)), "{count}");
        }
    }

    /// A transaction asks for what the one before left, and for its own not to be there.
    #[test]
    fn a_revision_is_replayed_once_and_in_its_turn() {
        let before = [change("d", 0), change("k", 3)];
        assert_eq!(mark(&before), Some(("k".into(), 9)));
        let changes = [change("a", 5)];
        let compares = transaction(&changes, operations(&changes), &mark(&before), 128).compare;
        let [in_turn, once] = &compares[..] else { panic!("{compares:?}") };
        assert_eq!((&in_turn.key[..], &in_turn.target_union), (&b"k"[..], &Some(TargetUnion::ModRevision(9))));
        assert_eq!((&once.key[..], &once.target_union), (&b"a"[..], &Some(TargetUnion::Version(4))));
        let gone = [change("a", 0)];
        assert_eq!(mark(&gone), None);
        let compares = transaction(&gone, operations(&gone), &None, 128).compare;
        assert_eq!((compares.len(), compares[0].result()), (1, CompareResult::Greater));
    }
}
