//! Lets one key of the model stand for a group of 100 keys in the store.
//!
//! The model scans all of its keys for each range, so it cannot hold the tens of thousands of keys
//! that a large deletion needs. Clients therefore write and delete these keys in whole groups.
//! [`expand`] turns an operation on groups into the request that is sent. The `collapse_*` functions
//! turn responses and watch events back into groups.
//!
//! Invariant: at every revision, the keys of a group are all absent or are equal except for their
//! names. Collapsing fails if they are not. The model checks everything else, as for any other key:
//! the writer of each revision, values, counts, atomicity across groups and real-time order.

use bytes::Bytes;
use quorate::mvcc::{RangeResult, ReadError};
use quorate::state::{ApplyError, ApplyResponse, ApplyResult, Deleted, TxnOpOutcome, TxnOutcome};
use quorate_proto::RawKv;
use quorate_proto::entry::command::Op;
use quorate_proto::entry::{self, Put, Range, Txn, op};
use quorate_proto::mvccpb::KeyValue;
use sim::ops::Response;
use sim::watch_check::ToldEvent;

pub const GROUP_SIZE: usize = 100;
pub const PREFIX: &str = "k/";
pub const PREFIX_END: &str = "k0";
const GROUP_KEY_BYTES: usize = "k/0000/".len();
/// Long keys make a large deletion overflow the memtable of a member with a small memory limit.
const PADDING: [u8; 200] = [b'p'; 200];

/// Selects the keys that a single-key read of a group fetches.
#[derive(Clone, Copy)]
pub enum PointRead {
    /// One `Range` request for the key with this index.
    OneKey(usize),
    /// A read-only transaction with one single-key read for each key.
    EveryKey,
}

/// Returns the model's key for a group. It sorts directly before the group's keys in the store, so
/// it is also a valid range bound there.
pub fn group_key(group: u64) -> Bytes {
    format!("{PREFIX}{group:04}/").into()
}

pub fn is_grouped(key: &[u8]) -> bool {
    key.starts_with(PREFIX.as_bytes())
}

/// Returns the store's key at `index` in `group`.
pub fn stored_key(group: &[u8], index: usize) -> Bytes {
    [group, &[b'0' + (index / 10) as u8, b'0' + (index % 10) as u8], &PADDING].concat().into()
}

/// Returns the request that executes `operation` on the store's keys.
pub fn expand(operation: &Op, point_read: PointRead) -> Op {
    let txn = |ops: Vec<op::Op>| {
        Op::Txn(Txn { success: ops.into_iter().map(|op| entry::Op { op: Some(op) }).collect(), ..Default::default() })
    };
    match (operation, point_read) {
        (Op::Put(put), _) => {
            txn((0..GROUP_SIZE).map(|index| op::Op::Put(Put { key: stored_key(&put.key, index), ..put.clone() })).collect())
        }
        (Op::Range(range), _) if !range.range_end.is_empty() => {
            Op::Range(Range { limit: range.limit * GROUP_SIZE as i64, ..range.clone() })
        }
        (Op::Range(range), PointRead::OneKey(index)) => Op::Range(Range { key: stored_key(&range.key, index), ..range.clone() }),
        (Op::Range(range), PointRead::EveryKey) => {
            // A leading list of an empty range makes the server run the transaction on a reader
            // thread, where it can race with a checkpoint.
            let list = Range { key: "none/".into(), range_end: "none0".into(), revision: 0, ..range.clone() };
            let gets = (0..GROUP_SIZE).map(|index| Range { key: stored_key(&range.key, index), ..range.clone() });
            txn(std::iter::once(list).chain(gets).map(op::Op::Range).collect())
        }
        (other, _) => other.clone(),
    }
}

/// Converts the `response` to `expand(operation, point_read)` into a response to `operation`.
pub fn collapse_response(operation: &Op, point_read: PointRead, response: Response) -> Result<Response, String> {
    Ok(match (operation, response) {
        (Op::Range(range), Response::Read(Ok(mut read))) => {
            match point_read {
                PointRead::OneKey(index) if range.range_end.is_empty() => {
                    read.kvs = read.kvs.iter().map(|kv| rename(kv, &range.key, index)).collect::<Result<_, _>>()?;
                }
                _ => (read.kvs, read.count) = (collapse_pairs(&read.kvs)?, collapse_count(read.count)?),
            }
            Response::Read(Ok(read))
        }
        (Op::Range(_), Response::Answer(answer)) => Response::Read(match answer.result {
            Ok(ApplyResult::Txn(txn)) => Ok(collapse_gets(txn, answer.revision)?),
            Err(ApplyError::Compacted) => Err(ReadError::Compacted),
            Err(ApplyError::FutureRevision) => Err(ReadError::FutureRevision),
            other => Err(ReadError::Io(format!("{other:?}"))),
        }),
        (_, Response::Answer(ApplyResponse { revision, term, result: Ok(mut result) })) => {
            match (operation, &mut result) {
                (Op::Put(_), _) => result = ApplyResult::Put { prev: None, stored: None },
                (_, ApplyResult::DeleteRange(deleted)) => collapse_deleted(deleted)?,
                (_, ApplyResult::Txn(txn)) => {
                    for outcome in &mut txn.ops {
                        if let TxnOpOutcome::DeleteRange(deleted, _) = outcome {
                            collapse_deleted(deleted)?;
                        }
                    }
                }
                _ => {}
            }
            Response::Answer(ApplyResponse { revision, term, result: Ok(result) })
        }
        (_, other) => other,
    })
}

/// Replaces each whole group in `pairs` with one pair. Keeps pairs that belong to no group.
pub fn collapse_pairs(pairs: &[RawKv]) -> Result<Vec<RawKv>, String> {
    let mut collapsed = Vec::new();
    let mut rest = pairs;
    while let Some(first) = rest.first() {
        let key = decode(first)?.key;
        let length = if is_grouped(&key) { GROUP_SIZE.min(rest.len()) } else { 1 };
        collapsed.push(if is_grouped(&key) { collapse_group(&key, rest[..length].iter())? } else { first.clone() });
        rest = &rest[length..];
    }
    Ok(collapsed)
}

/// Replaces the events of each whole group with one event. Keeps events that belong to no group.
pub fn collapse_events(events: &[ToldEvent]) -> Result<Vec<ToldEvent>, String> {
    let mut collapsed = Vec::new();
    let mut rest = events;
    while let Some(first) = rest.first() {
        let length = if is_grouped(&first.key) { GROUP_SIZE.min(rest.len()) } else { 1 };
        collapsed.push(if is_grouped(&first.key) { collapse_group_events(&rest[..length])? } else { first.clone() });
        rest = &rest[length..];
    }
    Ok(collapsed)
}

fn collapse_group_events(events: &[ToldEvent]) -> Result<ToldEvent, String> {
    let first = &events[0];
    let kv = collapse_group(&first.key, events.iter().map(|event| &event.kv))?;
    let key = decode(&kv)?.key;
    if events.iter().any(|event| event.delete != first.delete) {
        return Err(format!("revision {} both puts and deletes keys of group {key:?}", first.revision));
    }
    // A compaction can remove previous values while a revision is being sent. The watch check
    // accepts a missing previous value only if a compaction explains it.
    let previous: Option<Vec<&RawKv>> = events.iter().map(|event| event.prev.as_ref()).collect();
    let prev = previous.map(|pairs| collapse_group(&first.key, pairs.into_iter())).transpose()?;
    Ok(ToldEvent { key, kv, delete: first.delete, revision: first.revision, prev })
}

/// Returns the model's pair for `pairs`, which must be all keys of the group of `first_key`.
fn collapse_group<'a>(first_key: &[u8], pairs: impl ExactSizeIterator<Item = &'a RawKv>) -> Result<RawKv, String> {
    let group = Bytes::copy_from_slice(first_key.get(..GROUP_KEY_BYTES).unwrap_or(first_key));
    if pairs.len() != GROUP_SIZE {
        return Err(format!("group {group:?} has {} of its {GROUP_SIZE} keys", pairs.len()));
    }
    let mut common = None;
    for (index, raw) in pairs.enumerate() {
        let pair = decode_as_group(raw, &group, index)?;
        match &common {
            Some(first) if *first != pair => return Err(format!("key {index} of a group is {pair:?}, but key 0 is {first:?}")),
            Some(_) => {}
            None => common = Some(pair),
        }
    }
    Ok(RawKv::from(&common.unwrap_or_default()))
}

/// Decodes `raw`, which must be the key at `index` in `group`, and gives it the group's name.
fn decode_as_group(raw: &RawKv, group: &Bytes, index: usize) -> Result<KeyValue, String> {
    let pair = decode(raw)?;
    if pair.key != stored_key(group, index) {
        let name = pair.key.slice(..pair.key.len().min(GROUP_KEY_BYTES + 2));
        return Err(format!("expected key {index} of group {group:?}, got {name:?} with mod_revision {}", pair.mod_revision));
    }
    Ok(KeyValue { key: group.clone(), ..pair })
}

fn rename(raw: &RawKv, group: &Bytes, index: usize) -> Result<RawKv, String> {
    Ok(RawKv::from(&decode_as_group(raw, group, index)?))
}

fn collapse_gets(txn: TxnOutcome, revision: i64) -> Result<RangeResult, String> {
    let (mut pairs, mut count) = (Vec::new(), 0);
    for outcome in txn.ops {
        if let TxnOpOutcome::Range(read) = outcome {
            pairs.extend(read.kvs);
            count += read.count;
        }
    }
    Ok(RangeResult { kvs: collapse_pairs(&pairs)?, count: collapse_count(count)?, stored: None, more: false, revision })
}

fn collapse_deleted(deleted: &mut Deleted) -> Result<(), String> {
    (deleted.count, deleted.prev) = (collapse_count(deleted.count)?, collapse_pairs(&deleted.prev)?);
    Ok(())
}

fn collapse_count(keys: i64) -> Result<i64, String> {
    match keys % GROUP_SIZE as i64 {
        0 => Ok(keys / GROUP_SIZE as i64),
        _ => Err(format!("the count is {keys}, but keys are only written and deleted in groups of {GROUP_SIZE}")),
    }
}

fn decode(raw: &RawKv) -> Result<KeyValue, String> {
    raw.decode().map_err(|error| format!("cannot decode a key-value: {error}"))
}
