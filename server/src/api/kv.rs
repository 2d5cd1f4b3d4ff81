//! `etcdserverpb.KV`: reads, writes, transactions, compaction.
//!
//! In: client messages. Out: entries for the node, queries for the store, and etcd's answers, with every stored pair spliced in as it is.
//! A read-only transaction takes the read path; one without a linearizable read, or without any operation, needs no quorum.

use std::{future::Future, sync::Arc};

use prost::Message;
use quorate_http2::Charge;
use quorate_proto::{entry, etcdserverpb as pb};
use tonic::{Request, Response, Status};

use super::unsettled_writes::Proposed;
use super::{
    ApiContext, Method,
    activity::Touches,
    authz::Caller,
    call_info::CallInfo,
    context::{LearnerPolicy, mismatched},
    decode,
    key_answer::{KeyAnswer, Lists, PIECE, Stored},
    kv_wire, quota, range_stream,
    stream::GeneratorStream,
};
use crate::{
    mvcc::{RangeResult, Store},
    state::{self, ApplyResult, Deleted, TxnOpOutcome, TxnOutcome},
    telemetry::Read,
};

/// The service.
pub struct Kv(pub Arc<ApiContext>);

/// A call on keys: one request, one answer.
pub trait KeyCall: Message + Touches<Self::Answer> + Default + 'static {
    /// What it is answered with.
    type Answer: Lists + 'static;
    /// Its name.
    const METHOD: Method;

    /// Whether a learner answers it.
    fn learner(&self) -> LearnerPolicy {
        LearnerPolicy::Refuses
    }

    /// Answers it.
    fn serve(self, ctx: &ApiContext, caller: Caller) -> impl Future<Output = Answered<Self::Answer>> + Send;
}

type Answered<R> = Result<KeyAnswer<R>, Status>;

impl KeyCall for pb::RangeRequest {
    type Answer = pb::RangeResponse;
    const METHOD: Method = Method::Range;

    fn learner(&self) -> LearnerPolicy {
        if self.serializable { LearnerPolicy::Serves } else { LearnerPolicy::Refuses }
    }

    fn serve(self, ctx: &ApiContext, caller: Caller) -> impl Future<Output = Answered<pb::RangeResponse>> + Send {
        list(ctx, caller, self)
    }
}

impl KeyCall for pb::PutRequest {
    type Answer = pb::PutResponse;
    const METHOD: Method = Method::Put;

    fn serve(self, ctx: &ApiContext, caller: Caller) -> impl Future<Output = Answered<pb::PutResponse>> + Send {
        put(ctx, caller, self)
    }
}

impl KeyCall for pb::DeleteRangeRequest {
    type Answer = pb::DeleteRangeResponse;
    const METHOD: Method = Method::DeleteRange;

    fn serve(self, ctx: &ApiContext, caller: Caller) -> impl Future<Output = Answered<pb::DeleteRangeResponse>> + Send {
        delete_range(ctx, caller, self)
    }
}

impl KeyCall for pb::TxnRequest {
    type Answer = pb::TxnResponse;
    const METHOD: Method = Method::Txn;

    fn serve(self, ctx: &ApiContext, caller: Caller) -> impl Future<Output = Answered<pb::TxnResponse>> + Send {
        txn_with_lists(ctx, caller, self)
    }
}

/// Answers a call on keys, and counts it for those who follow what clients ask.
pub async fn answer<C: KeyCall>(ctx: &ApiContext, info: CallInfo<'_>, request: C) -> Answered<C::Answer> {
    let serve = |request: C| {
        let learner = request.learner();
        ctx.answer(C::METHOD, info, request, learner, |request, caller| request.serve(ctx, caller))
    };
    ctx.counted(info, request, serve).await
}

impl Kv {
    async fn answer<C: KeyCall>(&self, request: Request<C>) -> Result<Response<C::Answer>, Status> {
        let (metadata, extensions, message) = request.into_parts();
        let answer = answer(&self.0, CallInfo::new(&metadata, &extensions), message).await?;
        Ok(match answer.short_len() {
            Some(_) => Response::new(answer.message),
            None => kv_wire::stand_in(answer.encode(&self.0)?),
        })
    }
}

#[tonic::async_trait]
impl pb::kv_server::Kv for Kv {
    async fn range(&self, request: Request<pb::RangeRequest>) -> Result<Response<pb::RangeResponse>, Status> {
        self.answer(request).await
    }

    type RangeStreamStream = GeneratorStream<pb::RangeStreamResponse>;

    async fn range_stream(&self, request: Request<pb::RangeRequest>) -> Result<Response<Self::RangeStreamStream>, Status> {
        let chunks = self.0.stream(Method::RangeStream, request, LearnerPolicy::Refuses, range_stream::serve).await?;
        Ok(kv_wire::stand_in_stream(range_stream::encode(self.0.clone(), chunks.into_inner())))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>, Status> {
        self.answer(request).await
    }

    async fn delete_range(&self, request: Request<pb::DeleteRangeRequest>) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        self.answer(request).await
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> Result<Response<pb::TxnResponse>, Status> {
        self.answer(request).await
    }

    async fn compact(&self, request: Request<pb::CompactionRequest>) -> Result<Response<pb::CompactionResponse>, Status> {
        let refuses = |_: &pb::CompactionRequest| LearnerPolicy::Refuses;
        self.0.unary(Method::Compact, request, refuses, |request, caller| compact(&self.0, caller, request)).await
    }
}

/// Returns the whole response to a small range, for the services that are built on KV.
pub async fn range(ctx: &ApiContext, caller: Caller, request: pb::RangeRequest) -> Result<pb::RangeResponse, Status> {
    list(ctx, caller, request).await?.whole(ctx).await
}

/// Answers a range; its pairs are in memory only if there is room for them.
async fn list(ctx: &ApiContext, caller: Caller, request: pb::RangeRequest) -> Answered<pb::RangeResponse> {
    let mut memory = Charge::current();
    let read = move |store: &Store, query: &entry::Range| {
        // A list that does not fit keeps none of its pairs.
        let mut keep = |bytes| {
            // Streaming a value of at most one piece would save no memory.
            let fits = (query.range_end.is_empty() && bytes <= PIECE) || memory.try_add(bytes);
            if !fits {
                memory.set(0);
            }
            fits
        };
        Ok((store.range_sparing(query, &mut keep)?, memory))
    };
    let (mut result, memory) = ctx.range_by(&caller, decode::range(request)?, read).await?;
    let (header, stored) = (ctx.header(result.revision), result.stored.take().map(Some).into_iter().collect());
    Ok(KeyAnswer { message: range_response(result, header), stored, memory: Some(memory) })
}

fn range_response(result: RangeResult, header: pb::ResponseHeader) -> pb::RangeResponse {
    pb::RangeResponse { header: Some(header), kvs: result.kvs, more: result.more, count: result.count }
}

async fn put(ctx: &ApiContext, caller: Caller, request: pb::PutRequest) -> Answered<pb::PutResponse> {
    let (cost, puts) = (quota::put_cost(&request), || vec![&request]);
    let admitted = ctx.admit_write(&caller, cost, puts).await?;
    let op = entry::command::Op::Put(decode::put(request)?);
    match Proposed::new(ctx, admitted).settle(ctx.propose(&caller, op).await)? {
        (ApplyResult::Put { prev, stored: None }, header) => Ok(pb::PutResponse { header: Some(header), prev_kv: prev }.into()),
        (ApplyResult::Put { stored, .. }, header) => {
            let message = pb::PutResponse { header: Some(header), prev_kv: None };
            Box::pin(KeyAnswer { message, stored: [stored].into(), memory: None }.measured(ctx)).await
        }
        _ => Err(mismatched(Method::Put)),
    }
}

/// Answers a deletion.
pub async fn delete_range(ctx: &ApiContext, caller: Caller, request: pb::DeleteRangeRequest) -> Answered<pb::DeleteRangeResponse> {
    let (ApplyResult::DeleteRange(deleted), header) =
        ctx.propose(&caller, entry::command::Op::DeleteRange(decode::delete_range(request)?)).await?
    else {
        return Err(mismatched(Method::DeleteRange));
    };
    let mut stored = Stored::new();
    KeyAnswer { message: delete_response(deleted, header, &mut stored), stored, memory: None }.measured(ctx).await
}

fn delete_response(deleted: Deleted, header: pb::ResponseHeader, stored: &mut Stored) -> pb::DeleteRangeResponse {
    stored.push_back(deleted.stored);
    pb::DeleteRangeResponse { header: Some(header), deleted: deleted.count, prev_kvs: deleted.prev }
}

/// Returns the whole response to a small transaction, for the services that are built on KV.
pub async fn txn(ctx: &ApiContext, caller: Caller, request: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
    txn_with_lists(ctx, caller, request).await?.whole(ctx).await
}

async fn txn_with_lists(ctx: &ApiContext, caller: Caller, request: pb::TxnRequest) -> Answered<pb::TxnResponse> {
    let (cost, puts) = (quota::txn_cost(&request), || super::write_priority::puts_of(&request));
    let admitted = ctx.admit_write(&caller, cost, puts).await?;
    let txn = decode::txn(request, ctx.limits.max_txn_ops)?;
    if decode::is_read_only(&txn) {
        return read_txn(ctx, caller, txn).await;
    }
    let (ApplyResult::Txn(outcome), header) =
        Proposed::new(ctx, admitted).settle(ctx.propose(&caller, entry::command::Op::Txn(txn)).await)?
    else {
        return Err(mismatched(Method::Txn));
    };
    let mut stored = Stored::new();
    KeyAnswer { message: txn_response(outcome, header, &mut stored), stored, memory: None }.measured(ctx).await
}

async fn read_txn(ctx: &ApiContext, caller: Caller, txn: entry::Txn) -> Answered<pb::TxnResponse> {
    let _span = ctx.read_txn_span(&txn);
    if !decode::is_serializable(&txn) {
        ctx.barrier().await?;
    }
    let allowed = ctx.allow_reads(&caller, ranges_of(&txn)).await?;
    let mut memory = Charge::current();
    let read = ctx.read(reads_single_keys(&txn), move |store| {
        let before = store.revision();
        let outcome = state::read_txn(store, &txn, &mut |bytes| memory.try_add(bytes))?;
        // Every read of the transaction was at one revision, which is the header's; a transaction without reads shows none.
        let read_at = outcome.ops.iter().find_map(|op| match op {
            TxnOpOutcome::Range(result) => Some(result.revision),
            _ => None,
        });
        Ok((outcome, read_at.unwrap_or(before), memory))
    });
    let (outcome, revision, memory) = ctx.timed(Read::ReadonlyTxn, read).await?;
    ctx.still_allowed(&allowed)?;
    let mut stored = Stored::new();
    Ok(KeyAnswer { message: txn_response(outcome, ctx.header(revision), &mut stored), stored, memory: Some(memory) })
}

/// The keys and range ends that a transaction that only reads looks at, on either branch, comparisons included.
fn ranges_of(txn: &entry::Txn) -> impl Iterator<Item = (&[u8], &[u8])> {
    fn read(op: &entry::Op) -> Option<(&[u8], &[u8])> {
        match &op.op {
            Some(entry::op::Op::Range(range)) => Some((&range.key, &range.range_end)),
            _ => None,
        }
    }
    let compared = txn.compare.iter().map(|compare| (&compare.key[..], &compare.range_end[..]));
    compared.chain(txn.success.iter().chain(&txn.failure).filter_map(read))
}

/// Whether a transaction that only reads looks at single keys alone.
fn reads_single_keys(txn: &entry::Txn) -> bool {
    ranges_of(txn).all(|(_, range_end)| range_end.is_empty())
}

/// Inner headers carry a revision and nothing else.
fn inner_header(revision: i64) -> pb::ResponseHeader {
    pb::ResponseHeader { revision, ..Default::default() }
}

/// What of its lists is not in memory is added to `stored`.
fn txn_response(outcome: TxnOutcome, header: pb::ResponseHeader, stored: &mut Stored) -> pb::TxnResponse {
    let responses = outcome.ops.into_iter().map(|op| pb::ResponseOp { response: Some(op_response(op, stored)) }).collect();
    pb::TxnResponse { header: Some(header), succeeded: outcome.succeeded, responses }
}

fn op_response(outcome: TxnOpOutcome, stored: &mut Stored) -> pb::response_op::Response {
    use pb::response_op::Response as R;
    match outcome {
        TxnOpOutcome::Range(mut result) => {
            stored.push_back(result.stored.take());
            let header = inner_header(result.revision);
            R::ResponseRange(range_response(result, header))
        }
        TxnOpOutcome::Put { prev, stored: stored_prev, revision } => {
            stored.push_back(stored_prev);
            R::ResponsePut(pb::PutResponse { header: Some(inner_header(revision)), prev_kv: prev })
        }
        TxnOpOutcome::DeleteRange(deleted, revision) => {
            R::ResponseDeleteRange(delete_response(deleted, inner_header(revision), stored))
        }
        // The header of a nested transaction is there and says nothing.
        TxnOpOutcome::Txn(outcome, _) => R::ResponseTxn(txn_response(outcome, inner_header(0), stored)),
    }
}

/// Handles a compaction. With `physical`, waits until the superseded rows are gone, unless slow
/// readers postpone their removal.
pub async fn compact(ctx: &ApiContext, caller: Caller, request: pb::CompactionRequest) -> Result<pb::CompactionResponse, Status> {
    let compact = entry::Compact { revision: request.revision };
    match ctx.propose(&caller, entry::command::Op::Compact(compact)).await? {
        (ApplyResult::Compact, _) => {}
        _ => return Err(mismatched(Method::Compact)),
    }
    if request.physical {
        ctx.context.store.compaction_done(request.revision).await;
    }
    Ok(pb::CompactionResponse { header: Some(ctx.header_now()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A comparison over a range counts as much as a range that is read.
    #[test]
    fn ranges_of_a_transaction() {
        let range = |end: &'static str| entry::Op {
            op: Some(entry::op::Op::Range(entry::Range { key: "a".into(), range_end: end.into(), ..Default::default() })),
        };
        let compare = |end: &'static str| entry::Compare { key: "a".into(), range_end: end.into(), ..Default::default() };
        let txn = |compared: &'static str, read: &'static str| entry::Txn {
            compare: vec![compare(""), compare(compared)],
            success: vec![range("")],
            failure: vec![range(read)],
        };
        assert!(reads_single_keys(&txn("", "")));
        assert!(!reads_single_keys(&txn("b", "")));
        assert!(!reads_single_keys(&txn("", "b")));
    }
}
