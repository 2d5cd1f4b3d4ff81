//! What every method passes through: counting, the learner rule, who asks, request metadata, headers, and the calls into the node.
//!
//! In: tonic requests. Out: a handler's answer, wrapped and counted.
//! Nothing here allocates for a call that succeeds, and there is no layer: a method that needs none of this pays none of it.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use prost::Message;
use quorate_http2::admission::{self, Lane, MAX_SMALL_WRITE_BYTES, MAX_WRITE_WAIT};
use quorate_proto::entry;
use quorate_proto::etcdserverpb::ResponseHeader;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use super::audit::AuditRecord;
use super::authz::Caller;
use super::call_info::CallInfo;
use super::client_version::{ClientVersions, RpcKind};
use super::counters::Method;
use super::listeners::Listeners;
use super::outage::{CallClass, LEADERLESS_TIMEOUTS, retries_rejections};
use super::status::{ApiError, apply_status, propose_status, read_status};
use super::stream::{GeneratorStream, Yielder, generate};
use super::trace::add_phases;
use super::{Context, Limits, decode, standby};
use crate::mvcc::{RangeResult, ReadError, Store};
use crate::node::{Phase, ProposeError};
use crate::state::{ApplyResponse, ApplyResult};
use crate::telemetry::trace::{Trace, within};
use crate::telemetry::{Family, Read, SlowCall};

/// Ranges that may bring or walk over more keys than this are read on the blocking pool, so that they hold up no other connection of
/// the thread.
const INLINE_KEYS: u64 = 256;

/// The other modules, and the limits: what each service holds.
pub struct ApiContext {
    /// The seam to the other modules.
    pub context: Context,
    /// Numbers fixed at start.
    pub limits: Limits,
    versions: ClientVersions,
    /// Who follows what clients ask.
    pub(super) listeners: Listeners,
    /// By priority: a write waited for room in vain, and none was admitted since. Further writes do not wait.
    pub(super) has_given_up: [AtomicBool; super::write_priority::Priority::COUNT],
    pub(super) unsettled_writes: super::unsettled_writes::UnsettledWrites,
}

/// Whether a learner, which has no vote and may lag, serves the call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LearnerPolicy {
    /// It does.
    Serves,
    /// It does not.
    Refuses,
}

impl ApiContext {
    /// One over `context`.
    pub fn new(context: Context, limits: Limits) -> ApiContext {
        let versions = ClientVersions::new(context.metrics.clone());
        context.store.set_quota(u64::try_from(limits.quota_bytes).unwrap_or(u64::MAX));
        ApiContext {
            context,
            limits,
            versions,
            listeners: Listeners::default(),
            has_given_up: Default::default(),
            unsettled_writes: Default::default(),
        }
    }

    /// Runs a unary method. `learner` looks at the message, since a learner serves some requests of a method and not others.
    pub async fn unary<M: 'static, R: 'static, F>(
        &self,
        method: Method,
        request: Request<M>,
        learner: impl FnOnce(&M) -> LearnerPolicy,
        work: impl FnOnce(M, Caller) -> F,
    ) -> Result<Response<R>, Status>
    where
        F: Future<Output = Result<R, Status>>,
    {
        let (metadata, extensions, message) = request.into_parts();
        let learner = learner(&message);
        self.answer(method, CallInfo::new(&metadata, &extensions), message, learner, work).await.map(Response::new)
    }

    /// The same for a message by itself. `work` is told who asks once that matters: while authentication is off it costs a call one look at a
    /// flag.
    pub async fn answer<M: 'static, R: 'static, F>(
        &self,
        method: Method,
        info: CallInfo<'_>,
        message: M,
        learner: LearnerPolicy,
        work: impl FnOnce(M, Caller) -> F,
    ) -> Result<R, Status>
    where
        F: Future<Output = Result<R, Status>>,
    {
        let metadata = info.metadata;
        let call = self.context.counters.start(method).with_metadata(metadata).followed(self.call_span(method, metadata));
        call.received();
        let record = match self.audit(method, info, &message) {
            Some(record) => record.await,
            None => None,
        };
        let available = match self.may_reject() {
            true => Box::pin(self.check_outage(CallClass::of(method, metadata.as_ref(), learner == LearnerPolicy::Serves))).await,
            false => Ok(()),
        };
        let mut caller = match available.and_then(|()| self.admit(method, metadata, learner, RpcKind::Unary)) {
            Ok(_) if self.requires_identity() => {
                let caller = Caller::of(info);
                self.judge(method, &caller).await.map(|()| caller)
            }
            Ok(_) => Ok(Caller::default()),
            Err(refusal) => Err(refusal.into()),
        };
        if let Ok(caller) = &mut caller {
            caller.retries_read = method == Method::Range && retries_rejections(metadata.as_ref());
            caller.is_migration = method != Method::Range && metadata.contains_key(quorate_proto::MIGRATION_HEADER);
        }
        let result = match caller {
            Ok(caller) => match call.trace() {
                None => work(message, caller).await,
                Some(trace) => within(trace, work(message, caller)).await,
            },
            Err(status) => Err(status),
        };
        if result.is_ok() {
            call.sent(1);
        }
        let took = call.elapsed();
        if took >= self.limits.slow_call {
            self.slow(method, took, result.as_ref().err());
        }
        if let Some(record) = record {
            record.finish(result.as_ref().map(|response| response as _), self.context.store.revision());
        }
        call.end(&result);
        result
    }

    /// Runs a streaming method: `work` writes its messages to the [`CountingSender`] it gets. A stream that asked for a leader is cut when there has
    /// been none for too long.
    pub async fn stream<M: 'static, T, F>(
        self: &Arc<Self>,
        method: Method,
        request: Request<M>,
        learner: LearnerPolicy,
        work: impl FnOnce(Arc<ApiContext>, Caller, M, CountingSender<T>) -> F,
    ) -> Result<Response<GeneratorStream<T>>, Status>
    where
        T: Send + 'static,
        F: Future<Output = Result<(), Status>> + Send + 'static,
    {
        let (metadata, extensions, message) = request.into_parts();
        let span = self.call_span(method, &metadata);
        let call = Arc::new(self.context.counters.start(method).with_metadata(&metadata).followed(span));
        // A stream may outlive the time when nobody had to say who they are.
        let info = CallInfo::new(&metadata, &extensions);
        let caller = Caller::of(info);
        let record: Option<Arc<AuditRecord>> = match self.audit(method, info, &message) {
            Some(record) => record.await.map(Arc::from),
            None => None,
        };
        let class = CallClass::of(method, metadata.as_ref(), learner == LearnerPolicy::Serves);
        let admitted = match self.check_outage(class).await.and_then(|()| self.admit(method, &metadata, learner, RpcKind::Stream)) {
            Ok(need_leader) => self.judge(method, &caller).await.map(|()| need_leader),
            Err(refusal) => Err(refusal.into()),
        };
        let need_leader = match admitted {
            Ok(need_leader) => need_leader,
            Err(status) => {
                self.end_stream_record(record, Some(&status));
                let refused = Err(status);
                if let Some(call) = Arc::into_inner(call) {
                    call.end(&refused);
                }
                return refused;
            }
        };
        if let Some(record) = &record {
            record.log_event("open", &(), None, self.context.store.revision());
        }
        let ctx = self.clone();
        let shows_data = method.shows_data();
        Ok(Response::new(generate(|yielder| {
            let work = work(ctx.clone(), caller, message, CountingSender { yielder, call: call.clone(), audit: record.clone() });
            async move {
                let result = tokio::select! {
                    result = work => result,
                    () = ctx.leader_lost(), if need_leader => Err(ApiError::NoLeader.into()),
                    () = ctx.evicted(class) => Err(ApiError::NotServing.into()),
                    () = ctx.fenced(), if shows_data => Err(ApiError::Corrupt.into()),
                };
                // The block's half of the call is gone with the block, so this is the last one.
                if let Some(call) = Arc::into_inner(call) {
                    call.end(&result);
                }
                ctx.end_stream_record(record, result.as_ref().err());
                result
            }
        })))
    }

    fn end_stream_record(&self, record: Option<Arc<AuditRecord>>, error: Option<&Status>) {
        if let Some(record) = record.and_then(Arc::into_inner) {
            record.finish(error.map_or(Ok(&()), Err), self.context.store.revision());
        }
    }

    /// The checks before any handler, in etcd's order. Ok says whether the client asked for a leader to be known.
    fn admit(&self, method: Method, metadata: &MetadataMap, learner: LearnerPolicy, shape: RpcKind) -> Result<bool, ApiError> {
        if method.shows_data() && (self.context.node.is_fenced() || self.context.shared.is_importing()) {
            return Err(ApiError::Corrupt);
        }
        if learner == LearnerPolicy::Refuses && self.context.node.status().is_learner {
            return Err(ApiError::NotSupportedForLearner);
        }
        let version = metadata.get("client-api-version").map(|version| version.as_encoded_bytes());
        self.versions.count(shape, version)?;
        if metadata.is_empty() {
            return Ok(false);
        }
        let need_leader = metadata.get("hasleader").is_some_and(|value| value.as_encoded_bytes() == b"true");
        if need_leader && !self.context.node.has_leader() {
            return Err(ApiError::NoLeader);
        }
        Ok(need_leader)
    }

    /// Names a call that took long, with the line etcd has for it.
    #[cold]
    fn slow(&self, method: Method, took: Duration, error: Option<&Status>) {
        let (service, name, _) = method.labels();
        let error = error.map(|status| status.message().to_string());
        let method = format!("/{service}/{name}");
        let call = SlowCall { ended: Timestamp::now(), method: method.clone(), took, failed: error.is_some() };
        self.context.metrics.slow_calls.add(call);
        tracing::warn!(
            "time spent" = ?took,
            "expected duration" = ?self.limits.slow_call,
            "response type" = method,
            error,
            "request stats"
        );
    }

    /// Completes when this member has known no leader for [`LEADERLESS_TIMEOUTS`] election timeouts on end.
    async fn leader_lost(&self) {
        let patience: Duration = self.limits.election_timeout * LEADERLESS_TIMEOUTS;
        let mut leader = self.context.node.leader_changes();
        loop {
            if leader.wait_for(|&leader| leader == 0).await.is_err() {
                // The node is gone, which ends the server and this stream with it; until then there is nothing to say.
                std::future::pending::<()>().await;
            }
            tokio::select! {
                () = tokio::time::sleep(patience) => return,
                _ = leader.wait_for(|&leader| leader != 0) => {}
            }
        }
    }

    /// Completes when this member is set aside because its data differ.
    async fn fenced(&self) {
        if self.context.node.fenced().wait_for(|fenced| *fenced).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// The header of an answer at `revision`, with the term this member is in.
    pub fn header(&self, revision: i64) -> ResponseHeader {
        let status = self.context.node.status();
        ResponseHeader { cluster_id: status.cluster_id, member_id: status.member_id, revision, raft_term: status.term }
    }

    /// The header of an answer that names the newest revision.
    pub fn header_now(&self) -> ResponseHeader {
        self.header(self.context.store.revision())
    }

    /// The header of an answer without a revision, as the member calls give.
    pub fn header_bare(&self) -> ResponseHeader {
        self.header(0)
    }

    /// Refuses until this member has met a leader.
    fn led(&self) -> Result<(), ApiError> {
        if self.context.led.load(Ordering::Relaxed) { Ok(()) } else { Err(ApiError::NoLeader) }
    }

    /// Waits until reads here are as fresh as the cluster.
    pub async fn barrier(&self) -> Result<(), ApiError> {
        self.led()?;
        let _span = self.span("read_index");
        Ok(self.context.node.read_barrier().await?)
    }

    /// As [`ApiContext::barrier`], for what etcd proposes and this server only reads: without a leader its time runs out in the same words.
    pub async fn barrier_as_proposal(&self) -> Result<(), Status> {
        self.led()?;
        let node = &self.context.node;
        let led = node.has_leader();
        node.read_barrier().await.map_err(|error| match error {
            ProposeError::TimedOut | ProposeError::TimedOutLeaderFailure if !led && !node.has_leader() => {
                ApiError::Withdrawn.into()
            }
            error => propose_status(error),
        })
    }

    /// Proposes `op` for the caller, within the request limit, and waits for its outcome, given with the answer's header.
    pub async fn propose(&self, caller: &Caller, op: entry::command::Op) -> Result<(ApplyResult, ResponseHeader), Status> {
        let (user, auth_revision) = match self.requires_identity() {
            true => self.identity(caller).await.map(|who| (who.user.to_string(), who.revision))?,
            false => (String::new(), 0),
        };
        if caller.is_migration {
            Box::pin(self.require_root(caller)).await?;
        }
        standby::admit(&self.context.shared, &op, caller.is_migration)?;
        self.propose_for(user, auth_revision, op).await
    }

    /// Works like [`ApiContext::propose`] without the request limit. Returns the result and its revision.
    pub async fn propose_of_any_size(&self, caller: &Caller, op: entry::command::Op) -> Result<(ApplyResult, i64), Status> {
        let who = self.identity(caller).await?;
        standby::admit(&self.context.shared, &op, caller.is_migration)?;
        let response = self.propose_large(entry::Command { op: Some(op) }, who.user.to_string(), who.revision, &mut None).await?;
        let ApplyResponse { revision, result, .. } = response.map_err(propose_status)?;
        Ok((result.map_err(apply_status)?, revision))
    }

    /// As [`ApiContext::propose`], for a user who was looked at when users and roles were at `auth_revision`.
    pub async fn propose_for(
        &self,
        user: String,
        auth_revision: u64,
        op: entry::command::Op,
    ) -> Result<(ApplyResult, ResponseHeader), Status> {
        let ApplyResponse { revision, result, .. } = self.ask_for(user, auth_revision, op).await?;
        let outcome = result.map_err(apply_status)?;
        Ok((outcome, self.header(revision)))
    }

    /// The same, for who looks into a refusal.
    pub async fn ask_for(&self, user: String, auth_revision: u64, op: entry::command::Op) -> Result<ApplyResponse, Status> {
        let span = self.command_span(&op);
        let command = decode::command(op, self.limits.max_request_bytes)?;
        self.led()?;
        let node = &self.context.node;
        let mut phases = span.as_ref().map(|_| Vec::new());
        let answer = if command.encoded_len() <= MAX_SMALL_WRITE_BYTES {
            node.propose_noting(command, user, auth_revision, &mut phases).await
        } else {
            Box::pin(self.propose_large(command, user, auth_revision, &mut phases)).await?
        };
        if let Some((span, phases)) = span.zip(phases) {
            add_phases(&span, &phases);
        }
        answer.map_err(propose_status)
    }

    /// Proposes `command` when the earlier large writes leave room for its copies.
    async fn propose_large(
        &self,
        command: entry::Command,
        user: String,
        auth_revision: u64,
        phases: &mut Option<Vec<Phase>>,
    ) -> Result<Result<ApplyResponse, ProposeError>, ApiError> {
        let (node, bytes, mut noted) = (self.context.node.clone(), command.encoded_len(), phases.take());
        let write = async move { (node.propose_noting(command, user, auth_revision, &mut noted).await, noted) };
        let written = admission::run_write(bytes, MAX_WRITE_WAIT, write).await.map_err(|_| ApiError::Stopped)?;
        let (answer, noted) = written.ok_or(ApiError::TimedOut)?;
        *phases = noted;
        Ok(answer)
    }

    /// Reads `query`, first agreeing with the cluster unless it is serializable.
    pub async fn range(&self, caller: &Caller, query: entry::Range) -> Result<RangeResult, Status> {
        self.range_by(caller, query, Store::range).await
    }

    /// The same, by a way to read that the caller chooses.
    pub async fn range_by<T: Send + 'static>(
        &self,
        caller: &Caller,
        query: entry::Range,
        read: impl FnOnce(&Store, &entry::Range) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Status> {
        let _span = self.range_span("range", &query);
        self.timed(Read::Range, self.agree_and_range(caller, query, read)).await
    }

    /// Waits for `read`, and counts it among the requests as etcd does, with its time. The log names one that took too long.
    pub async fn timed<T>(&self, kind: Read, read: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let began = Instant::now();
        let result = read.await;
        let (took, metrics) = (began.elapsed(), &self.context.metrics);
        metrics.read_times(kind, result.is_ok()).observe(took.as_secs_f64());
        if took > self.limits.slow_read && kind != Read::Alarm {
            metrics.slow_apply.inc();
            tracing::warn!(?took, "expected-duration" = ?self.limits.slow_read, request = ?kind, "apply request took too long");
        }
        result
    }

    /// Counts a rejected message of a client's stream, such as one that is too large. A client that
    /// disconnects causes `Unknown`, which is not counted.
    pub fn refused_message(&self, api: &str, error: Status) -> Status {
        if error.code() != Code::Unknown {
            self.context.metrics.stream_failures.of(&[api, "receive"]).inc();
        }
        error
    }

    async fn agree_and_range<T: Send + 'static>(
        &self,
        caller: &Caller,
        query: entry::Range,
        read: impl FnOnce(&Store, &entry::Range) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Status> {
        if !query.serializable {
            self.barrier_for(caller).await?;
        }
        let allowed = match self.requires_identity() {
            true => Some(self.allow_reads(caller, [(&query.key[..], &query.range_end[..])]).await?),
            false => None,
        };
        // However few keys a range brings, to count, to sort and to filter it may have to walk over all there are.
        let small = query.range_end.is_empty() || self.context.store.live_keys() <= INLINE_KEYS;
        let began = Instant::now();
        let result = self.read(small, move |store| read(store, &query)).await;
        self.context.metrics.range_times(result.is_ok()).observe(began.elapsed().as_secs_f64());
        if let Some(allowed) = allowed {
            self.still_allowed(&allowed)?;
        }
        result
    }

    /// Runs a read: at once if it is small and the disk is fast, else on the blocking pool. What a member that is set aside holds is not shown.
    pub async fn read<T: Send + 'static>(
        &self,
        small: bool,
        work: impl FnOnce(&Store) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Status> {
        let _span = self.span("mvcc_read");
        let result = self.look(small, work).await;
        if self.context.node.is_fenced() {
            return Err(ApiError::Corrupt.into());
        }
        result
    }

    /// As [`ApiContext::read`], whatever the cluster thinks of this member's data.
    pub async fn look<T: Send + 'static>(
        &self,
        small: bool,
        work: impl FnOnce(&Store) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, Status> {
        if small && !self.context.store.has_slow_reads() {
            return work(&self.context.store).map_err(read_status);
        }
        let (store, lane) = (self.context.store.clone(), if small { Lane::Short } else { Lane::Long });
        // Boxed, because every small read would copy this large future.
        match Box::pin(admission::run_in_lane(lane, move || work(&store))).await {
            Ok(result) => result.map_err(read_status),
            Err(error) => Err(Status::unknown(format!("read did not finish: {error}"))),
        }
    }
}

/// The error when apply answered with an outcome of another kind than was asked for: a mistake of ours, told and not hidden.
pub fn mismatched(method: Method) -> Status {
    Status::internal(format!("{method:?} was answered with an outcome of another kind"))
}

/// Where a streaming handler writes; counts what it sends.
pub struct CountingSender<T> {
    yielder: Yielder<T>,
    call: Arc<super::counters::Call>,
    pub(super) audit: Option<Arc<AuditRecord>>,
}

impl<T> CountingSender<T> {
    /// Sends one message; completes when the client's connection asks for more.
    pub async fn send(&mut self, message: T) {
        self.send_many(1, message).await;
    }

    /// The same for something that stands for so many messages.
    pub async fn send_many(&mut self, count: usize, messages: T) {
        self.call.sent(count as u64);
        self.yielder.send(messages).await;
    }

    /// Counts one message from the client.
    pub fn received(&self) {
        self.call.received();
    }

    /// Where the call's own spans belong, if it is followed.
    pub fn trace(&self) -> Option<Arc<Trace>> {
        self.call.trace()
    }
}
