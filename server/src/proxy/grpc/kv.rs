//! `etcdserverpb.KV`: reads and writes for the members, and serializable reads from the cache.
//!
//! With `--experimental-leasing-prefix` reads of single keys, and all writes, go by [`Leasing`]. With
//! `--experimental-serializable-ordering` no answer is older than one that this proxy gave before: a member that lags behind is made up for by
//! a linearizable read.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_proto::etcdserverpb::{
    self as pb, kv_client::KvClient, request_op::Request as Operation, response_op::Response as Outcome,
};
use tokio_stream::StreamExt;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use super::cache::{Question, RangeCache};
use super::caller::{Identity, with};
use super::leasing::Leasing;
use super::metrics::ProxyMetrics;
use super::namespace::Namespace;
use super::upstream::Upstream;
use crate::api::stream::GeneratorStream;
use crate::types::KeyRange;

/// The service. Clones share all of it.
#[derive(Clone)]
pub struct Kv(Arc<Shared>);

struct Shared {
    upstream: Upstream,
    space: Namespace,
    cache: Mutex<RangeCache>,
    metrics: Arc<ProxyMetrics>,
    /// The newest revision that was shown; None when answers need no order.
    newest: Option<AtomicI64>,
    leasing: Option<Leasing>,
}

fn revision(header: Option<&pb::ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}

impl Kv {
    pub fn new(upstream: Upstream, space: Namespace, metrics: Arc<ProxyMetrics>, ordered: bool, leasing: Option<Leasing>) -> Self {
        let newest = ordered.then(AtomicI64::default);
        let cache = Mutex::new(RangeCache::new(upstream.memory_limit() / 4));
        Self(Arc::new(Shared { upstream, space, cache, metrics, newest, leasing }))
    }

    fn members(&self) -> KvClient<Upstream> {
        KvClient::new(self.0.upstream.clone()).max_decoding_message_size(self.0.upstream.max_receive_bytes())
    }

    /// Learns where the order of answers begins, once a quorum answers.
    pub async fn find_order(&self) {
        let read = pb::RangeRequest { key: "_".into(), keys_only: true, ..Default::default() };
        while let Err(e) = self.ordered(&MetadataMap::new(), read.clone()).await {
            if e.code() == Code::PermissionDenied || e.code() == Code::InvalidArgument {
                return;
            }
            tracing::warn!(error = e.message(), "ordering recovery failed, retrying in 1s");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// True when the answer is not older than what was shown before; it is shown from here on.
    fn in_order(&self, header: Option<&pb::ResponseHeader>) -> bool {
        let revision = revision(header);
        self.0.newest.as_ref().is_none_or(|newest| newest.fetch_max(revision, Ordering::Relaxed) <= revision)
    }

    /// A range from the members, by their keys.
    async fn ordered(&self, metadata: &MetadataMap, request: pb::RangeRequest) -> Result<pb::RangeResponse, Status> {
        let answer = self.members().range(with(metadata, request.clone())).await?.into_inner();
        if self.in_order(answer.header.as_ref()) || !request.serializable {
            return Ok(answer);
        }
        let request = pb::RangeRequest { serializable: false, ..request };
        let answer = self.members().range(with(metadata, request)).await?.into_inner();
        self.in_order(answer.header.as_ref());
        Ok(answer)
    }

    /// Forgets what a write went over.
    fn wrote(&self, ranges: impl IntoIterator<Item = KeyRange>, at: Option<i64>) {
        let mut cache = self.0.cache.lock();
        ranges.into_iter().for_each(|range| cache.wrote(range, at));
        self.0.metrics.cache_keys.set(cache.len() as f64);
    }

    /// Sees to it that what a write did is not hidden by the cache, whether or not it is known to have been done.
    fn after<T>(&self, range: KeyRange, answer: &Result<Response<T>, Status>, header: impl Fn(&T) -> Option<&pb::ResponseHeader>) {
        match answer {
            Ok(answer) => {
                let header = header(answer.get_ref());
                self.in_order(header);
                self.wrote([range], Some(revision(header)));
            }
            Err(_) => self.wrote([range], None),
        }
    }
}

fn mixed_up() -> Status {
    Status::internal("a member answered something else than it was asked")
}

/// All that a transaction may have written or compared: whoever compares may have been misled by an answer that is kept.
fn touched(txn: &pb::TxnRequest, found: &mut Vec<KeyRange>) {
    found.extend(txn.compare.iter().map(|compare| KeyRange::from_request(&compare.key, &compare.range_end)));
    for operation in txn.success.iter().chain(&txn.failure) {
        match &operation.request {
            Some(Operation::RequestPut(put)) => found.push(KeyRange::from_request(&put.key, &Default::default())),
            Some(Operation::RequestDeleteRange(delete)) => found.push(KeyRange::from_request(&delete.key, &delete.range_end)),
            Some(Operation::RequestTxn(txn)) => touched(txn, found),
            Some(Operation::RequestRange(_)) | None => {}
        }
    }
}

#[tonic::async_trait]
impl pb::kv_server::Kv for Kv {
    async fn range(&self, request: Request<pb::RangeRequest>) -> Result<Response<pb::RangeResponse>, Status> {
        let (metadata, _, request) = request.into_parts();
        if let Some(leasing) = &self.0.leasing
            && let Some(answer) = leasing.range(&metadata, &request).await?
        {
            self.in_order(answer.header.as_ref());
            return Ok(Response::new(answer));
        }
        let question = Question::new(Identity::of(&metadata), &request);
        let kept = if request.serializable { self.0.cache.lock().get(&question, Instant::now()) } else { None };
        if let Some((answer, true)) = &kept
            && self.in_order(answer.header.as_ref())
        {
            self.0.metrics.cache_hits.add(1.0);
            return Ok(Response::new(answer.clone()));
        }
        if request.serializable {
            self.0.metrics.cache_misses.add(1.0);
        }
        let mut inner = request.clone();
        self.0.space.enter_range(&mut inner.key, &mut inner.range_end);
        match (self.ordered(&metadata, inner).await, kept) {
            (Ok(mut answer), _) => {
                self.0.space.leave_range(&mut answer);
                let mut cache = self.0.cache.lock();
                cache.add(question, &request, &answer, Instant::now());
                self.0.metrics.cache_keys.set(cache.len() as f64);
                Ok(Response::new(answer))
            }
            // Nobody answers, so what was true last is as good as what a member that is cut off would say.
            (Err(e), Some((answer, _))) if e.code() == Code::Unavailable && self.0.newest.is_none() => Ok(Response::new(answer)),
            (Err(e), _) => Err(e),
        }
    }

    type RangeStreamStream = GeneratorStream<pb::RangeStreamResponse>;

    async fn range_stream(&self, request: Request<pb::RangeRequest>) -> Result<Response<Self::RangeStreamStream>, Status> {
        let (metadata, _, mut request) = request.into_parts();
        self.0.space.enter_range(&mut request.key, &mut request.range_end);
        let answers = self.members().range_stream(with(&metadata, request)).await?.into_inner();
        let space = self.0.space.clone();
        Ok(Response::new(Box::pin(answers.map(move |answer| {
            answer.map(|mut part| {
                part.range_response.iter_mut().for_each(|range| space.leave_range(range));
                part
            })
        }))))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>, Status> {
        let (metadata, _, mut request) = request.into_parts();
        let range = KeyRange::from_request(&request.key, &Default::default());
        if let Some(leasing) = &self.0.leasing {
            let answer = match leasing.write_one(&metadata, Operation::RequestPut(request)).await {
                Ok((header, Some(Outcome::ResponsePut(put)))) => Ok(Response::new(pb::PutResponse { header, ..put })),
                Ok(_) => Err(mixed_up()),
                Err(e) => Err(e),
            };
            self.after(range, &answer, |put| put.header.as_ref());
            return answer;
        }
        self.0.space.enter(&mut request.key);
        let mut answer = self.members().put(with(&metadata, request)).await;
        self.after(range, &answer, |put| put.header.as_ref());
        let previous = answer.iter_mut().filter_map(|put| put.get_mut().prev_kv.as_mut());
        previous.for_each(|pair| self.0.space.leave_pair(pair));
        answer
    }

    async fn delete_range(&self, request: Request<pb::DeleteRangeRequest>) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let (metadata, _, mut request) = request.into_parts();
        let range = KeyRange::from_request(&request.key, &request.range_end);
        if let Some(leasing) = &self.0.leasing {
            let answer = match leasing.write_one(&metadata, Operation::RequestDeleteRange(request)).await {
                Ok((header, Some(Outcome::ResponseDeleteRange(delete)))) => {
                    Ok(Response::new(pb::DeleteRangeResponse { header, ..delete }))
                }
                Ok(_) => Err(mixed_up()),
                Err(e) => Err(e),
            };
            self.after(range, &answer, |delete| delete.header.as_ref());
            return answer;
        }
        self.0.space.enter_range(&mut request.key, &mut request.range_end);
        let mut answer = self.members().delete_range(with(&metadata, request)).await;
        self.after(range, &answer, |delete| delete.header.as_ref());
        answer.iter_mut().for_each(|delete| self.0.space.leave_delete(delete.get_mut()));
        answer
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> Result<Response<pb::TxnResponse>, Status> {
        let (metadata, _, mut request) = request.into_parts();
        let mut ranges = Vec::new();
        touched(&request, &mut ranges);
        if let Some(leasing) = &self.0.leasing {
            let answer = leasing.write(&metadata, request).await;
            let header = answer.as_ref().ok().and_then(|txn| txn.header.as_ref());
            self.in_order(header);
            self.wrote(ranges, answer.as_ref().ok().map(|_| revision(header)));
            return answer.map(Response::new);
        }
        self.0.space.enter_txn(&mut request);
        let mut answer = self.members().txn(with(&metadata, request)).await;
        let at = answer.as_ref().ok().map(|txn| revision(txn.get_ref().header.as_ref()));
        self.wrote(ranges, at);
        if let Ok(txn) = &mut answer {
            self.in_order(txn.get_ref().header.as_ref());
            self.0.space.leave_txn(txn.get_mut());
        }
        answer
    }

    async fn compact(&self, request: Request<pb::CompactionRequest>) -> Result<Response<pb::CompactionResponse>, Status> {
        let (metadata, _, request) = request.into_parts();
        let answer = self.members().compact(with(&metadata, request)).await?;
        self.0.cache.lock().compacted(request.revision);
        Ok(answer)
    }
}
