//! Validates etcd's key-value requests and turns them into commands, for clients' calls and for the entries of etcd's log.
//!
//! The checks run in etcd's order. Keys and values are moved, never copied.

use quorate_proto::{entry, etcdserverpb as pb};

/// Deepest nesting of transactions taken. etcd lets the operation budget bound it; a log entry wraps a transaction in three more messages and
/// its decoder stops at a hundred levels, two to a nesting, so the bound must keep well away from what a member could not read back.
pub const MAX_TXN_DEPTH: usize = 32;

/// Why a request is invalid. The server maps each reason to etcd's error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRequest {
    #[error("a key is empty")]
    EmptyKey,
    #[error("an operation is empty")]
    KeyNotFound,
    #[error("a put has a value and ignores it")]
    ValueProvided,
    #[error("a put has a lease and ignores it")]
    LeaseProvided,
    #[error("a transaction has too many operations")]
    TooManyOps,
    #[error("a sort option is unknown")]
    InvalidSortOption,
    #[error("a compare option is unknown")]
    UnknownCompare,
}

/// Decodes a range query.
pub fn range(request: pb::RangeRequest) -> Result<entry::Range, InvalidRequest> {
    if request.key.is_empty() {
        return Err(InvalidRequest::EmptyKey);
    }
    if pb::range_request::SortOrder::try_from(request.sort_order).is_err()
        || pb::range_request::SortTarget::try_from(request.sort_target).is_err()
    {
        return Err(InvalidRequest::InvalidSortOption);
    }
    Ok(entry::Range {
        key: request.key,
        range_end: request.range_end,
        limit: request.limit,
        revision: request.revision,
        sort_order: request.sort_order,
        sort_target: request.sort_target,
        serializable: request.serializable,
        keys_only: request.keys_only,
        count_only: request.count_only,
        min_mod_revision: request.min_mod_revision,
        max_mod_revision: request.max_mod_revision,
        min_create_revision: request.min_create_revision,
        max_create_revision: request.max_create_revision,
    })
}

/// Decodes a put.
pub fn put(request: pb::PutRequest) -> Result<entry::Put, InvalidRequest> {
    if request.key.is_empty() {
        return Err(InvalidRequest::EmptyKey);
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(InvalidRequest::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(InvalidRequest::LeaseProvided);
    }
    Ok(entry::Put {
        key: request.key,
        value: request.value,
        lease: request.lease,
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    })
}

/// Decodes a deletion.
pub fn delete_range(request: pb::DeleteRangeRequest) -> Result<entry::DeleteRange, InvalidRequest> {
    if request.key.is_empty() {
        return Err(InvalidRequest::EmptyKey);
    }
    Ok(entry::DeleteRange { key: request.key, range_end: request.range_end, prev_kv: request.prev_kv })
}

/// Decodes a transaction of at most `max_ops` operations. Does not check whether its writes overlap.
pub fn txn(request: pb::TxnRequest, max_ops: usize) -> Result<entry::Txn, InvalidRequest> {
    txn_level(request, max_ops, 0)
}

/// Decodes a transaction that another cluster has committed. Its limits and overlap rules were that cluster's.
pub fn accepted_txn(request: pb::TxnRequest) -> Result<entry::Txn, InvalidRequest> {
    txn_level(request, usize::MAX, 0)
}

fn txn_level(request: pb::TxnRequest, max_ops: usize, depth: usize) -> Result<entry::Txn, InvalidRequest> {
    let used = request.compare.len().max(request.success.len()).max(request.failure.len());
    if used > max_ops || depth > MAX_TXN_DEPTH {
        return Err(InvalidRequest::TooManyOps);
    }
    let left = max_ops - used;
    let ops = |ops: Vec<pb::RequestOp>| ops.into_iter().map(|op| request_op(op, left, depth)).collect::<Result<_, _>>();
    Ok(entry::Txn {
        compare: request.compare.into_iter().map(compare).collect::<Result<_, _>>()?,
        success: ops(request.success)?,
        failure: ops(request.failure)?,
    })
}

fn request_op(op: pb::RequestOp, left: usize, depth: usize) -> Result<entry::Op, InvalidRequest> {
    use pb::request_op::Request;
    let op = match op.request {
        Some(Request::RequestRange(request)) => entry::op::Op::Range(range(request)?),
        Some(Request::RequestPut(request)) => entry::op::Op::Put(put(request)?),
        Some(Request::RequestDeleteRange(request)) => entry::op::Op::DeleteRange(delete_range(request)?),
        Some(Request::RequestTxn(request)) => entry::op::Op::Txn(txn_level(request, left, depth + 1)?),
        None => return Err(InvalidRequest::KeyNotFound),
    };
    Ok(entry::Op { op: Some(op) })
}

/// The operand follows the target: an operand of another kind counts as zero or empty, as it does for etcd. Unknown options are refused, since
/// an entry must mean the same to members of every version.
fn compare(compare: pb::Compare) -> Result<entry::Compare, InvalidRequest> {
    use pb::compare::{CompareResult, CompareTarget as Target, TargetUnion as Operand};
    if compare.key.is_empty() {
        return Err(InvalidRequest::EmptyKey);
    }
    let target = Target::try_from(compare.target).map_err(|_| InvalidRequest::UnknownCompare)?;
    CompareResult::try_from(compare.result).map_err(|_| InvalidRequest::UnknownCompare)?;
    let (mut number, mut value) = (0, Default::default());
    match (target, compare.target_union) {
        (Target::Version, Some(Operand::Version(operand)))
        | (Target::Create, Some(Operand::CreateRevision(operand)))
        | (Target::Mod, Some(Operand::ModRevision(operand)))
        | (Target::Lease, Some(Operand::Lease(operand))) => number = operand,
        (Target::Value, Some(Operand::Value(operand))) => value = operand,
        _ => {}
    }
    Ok(entry::Compare {
        result: compare.result,
        target: compare.target,
        key: compare.key,
        range_end: compare.range_end,
        number,
        value,
    })
}
