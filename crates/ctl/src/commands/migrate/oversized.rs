//! Replays a revision that does not fit the destination's limits as a plain transaction.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;
use quorate_client::proto::etcdserverpb::{LeaseTimeToLiveRequest, PutRequest, RangeRequest, TxnRequest, request_op::Request};
use quorate_client::proto::mvccpb::KeyValue;
use quorate_client::{Client, Code, Error};

use super::cluster::answered;
use super::revision::Change;

/// Smaller values are not worth a read.
const MIN_OMITTED_BYTES: usize = 1 << 10;

async fn read(to: &Client, key: &Bytes) -> Result<Option<KeyValue>, Error> {
    let response = answered(async || to.range(RangeRequest { key: key.clone(), ..RangeRequest::default() }).await).await?;
    Ok(response.kvs.first().and_then(|pair| pair.decode().ok()))
}

/// Returns the lease whose revocation at the destination causes exactly `changes`.
pub async fn ended_lease(to: &Client, changes: &[Change]) -> Result<Option<i64>, Error> {
    // A revocation deletes its keys in ascending order.
    if !changes.iter().all(|change| change.delete) || !changes.is_sorted_by_key(|change| &change.pair.key) {
        return Ok(None);
    }
    let Some(id) = read(to, &changes[0].pair.key).await?.map(|pair| pair.lease).filter(|id| *id != 0) else { return Ok(None) };
    let patient = to.timeout(None);
    let mut keys = answered(async || patient.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true }).await).await?.keys;
    keys.sort_unstable();
    Ok(keys.iter().eq(changes.iter().map(|change| &change.pair.key)).then_some(id))
}

/// Omits the values that the destination already has. The source's request may have omitted them with
/// `ignore_value`, so its revision can be far larger than any request.
pub async fn omit_unchanged_values(to: &Client, txn: &mut TxnRequest) -> Result<(), Error> {
    let (mut puts, mut deleted, mut levels) = (Vec::<&mut PutRequest>::new(), BTreeSet::new(), vec![txn]);
    while let Some(level) = levels.pop() {
        for request in level.success.iter_mut().filter_map(|op| op.request.as_mut()) {
            match request {
                Request::RequestPut(put) => puts.push(put),
                Request::RequestDeleteRange(delete) => drop(deleted.insert((delete.key.clone(), delete.range_end.clone()))),
                Request::RequestTxn(inner) => levels.push(inner),
                Request::RequestRange(_) => {}
            }
        }
    }
    for put in puts.into_iter().filter(|put| put.value.len() >= MIN_OMITTED_BYTES) {
        let is_deleted = deleted.iter().any(|(first, end)| *first == put.key || (first..end).contains(&&put.key));
        if !is_deleted && read(to, &put.key).await?.is_some_and(|pair| pair.value == put.value) {
            (put.value, put.ignore_value) = (Bytes::new(), true);
        }
    }
    Ok(())
}

/// Sends `txn` past the limits of a Quorate `leader`, or as it is to any other. Returns whether its
/// comparisons held, and the revision.
pub async fn send(leader: &Client, txn: &TxnRequest) -> Result<(bool, i64), Error> {
    match leader.migration_replay(&txn.encode_to_vec().into()).await {
        Err(error) if error.code() == Some(Code::Unimplemented) => {
            let response = leader.timeout(None).txn(txn.clone()).await?;
            Ok((response.succeeded, response.header.map_or(0, |header| header.revision)))
        }
        response => response.map(|response| (response.succeeded, response.revision)),
    }
}
