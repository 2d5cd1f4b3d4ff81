//! `v3electionpb.Election`: elections that the server waits for on the caller's behalf.
//!
//! In: a name, a lease, a value. Out: the leader's key; its value is what followers observe. The oldest waiter leads, until its key goes.
//! A campaign that ends while it waits takes its place in the line with it.

use std::sync::Arc;

use bytes::Bytes;
use quorate_proto::{RawKv, etcdserverpb as pb, v3electionpb};
use tonic::{Request, Response, Status};

use super::{
    ApiContext, Method,
    authz::Caller,
    concurrency::{self, Cleanup, InternalWatch},
    context::{CountingSender, LearnerPolicy},
    kv,
    stream::GeneratorStream,
};
use crate::{types::KeyRange, watch::Filters};

const NOT_LEADER: &str = "election: not leader";
const NO_LEADER: &str = "election: no leader";
const NO_LEADER_KEY: &str = "\"leader\" field must be provided";

/// The service.
pub struct Election(pub Arc<ApiContext>);

fn refuses<M>(_: &M) -> LearnerPolicy {
    LearnerPolicy::Refuses
}

#[tonic::async_trait]
impl v3electionpb::election_server::Election for Election {
    async fn campaign(
        &self,
        request: Request<v3electionpb::CampaignRequest>,
    ) -> Result<Response<v3electionpb::CampaignResponse>, Status> {
        let work = |request, caller| async { campaign(&self.0, caller, request).await.map_err(concurrency::without_code) };
        self.0.unary(Method::Campaign, request, refuses, work).await
    }

    async fn proclaim(
        &self,
        request: Request<v3electionpb::ProclaimRequest>,
    ) -> Result<Response<v3electionpb::ProclaimResponse>, Status> {
        let work = |request: v3electionpb::ProclaimRequest, caller| async move {
            let mut leader = request.leader.ok_or_else(|| Status::unknown(NO_LEADER_KEY))?;
            leader.lease = concurrency::session_lease(&self.0, &caller, leader.lease).await.map_err(concurrency::without_code)?;
            let header = proclaim(&self.0, caller, &leader, request.value).await.map_err(concurrency::without_code)?;
            Ok(v3electionpb::ProclaimResponse { header })
        };
        self.0.unary(Method::Proclaim, request, refuses, work).await
    }

    async fn leader(
        &self,
        request: Request<v3electionpb::LeaderRequest>,
    ) -> Result<Response<v3electionpb::LeaderResponse>, Status> {
        let work = |request, caller| async { leader(&self.0, caller, request).await.map_err(concurrency::without_code) };
        self.0.unary(Method::Leader, request, refuses, work).await
    }

    type ObserveStream = GeneratorStream<v3electionpb::LeaderResponse>;

    async fn observe(&self, request: Request<v3electionpb::LeaderRequest>) -> Result<Response<Self::ObserveStream>, Status> {
        self.0
            .stream(Method::Observe, request, LearnerPolicy::Refuses, |ctx, caller, request, mut out| async move {
                out.received();
                // As in etcd, an error ends the stream without a status. Only shutdown is reported.
                match observe(&ctx, caller, request, &mut out).await {
                    Err(error) if concurrency::is_shutdown(&error) => return Err(error),
                    Err(error) => tracing::debug!(%error, "an election is no longer observed"),
                    Ok(()) => {}
                }
                Ok(())
            })
            .await
    }

    async fn resign(
        &self,
        request: Request<v3electionpb::ResignRequest>,
    ) -> Result<Response<v3electionpb::ResignResponse>, Status> {
        let work = |request: v3electionpb::ResignRequest, caller| async {
            let leader = request.leader.ok_or_else(|| Status::unknown(NO_LEADER_KEY))?;
            let resign = pb::TxnRequest {
                compare: vec![concurrency::created_at(&leader.key, leader.rev)],
                success: vec![concurrency::delete(&leader.key)],
                failure: vec![],
            };
            let response = kv::txn(&self.0, caller, resign).await.map_err(concurrency::without_code)?;
            Ok(v3electionpb::ResignResponse { header: response.header })
        };
        self.0.unary(Method::Resign, request, refuses, work).await
    }
}

/// Lines up with a value and waits to lead.
pub async fn campaign(
    ctx: &Arc<ApiContext>,
    caller: Caller,
    request: v3electionpb::CampaignRequest,
) -> Result<v3electionpb::CampaignResponse, Status> {
    let lease = concurrency::session_lease(ctx, &caller, request.lease).await?;
    let prefix = concurrency::waiters_prefix(&request.name);
    let key = concurrency::waiter_key(&prefix, lease);
    let line_up = pb::TxnRequest {
        compare: vec![concurrency::created_at(&key, 0)],
        success: vec![concurrency::put(&key, request.value.clone(), lease)],
        failure: vec![concurrency::get(&key)],
    };
    let (response, made) = concurrency::line_up(ctx, &caller, &key, line_up).await?;
    let mut leader = v3electionpb::LeaderKey {
        name: request.name,
        key: key.clone(),
        rev: concurrency::revision(response.header.as_ref()),
        lease,
    };
    let cleanup;
    if let Some(made) = made {
        cleanup = made;
    } else {
        let waiter = concurrency::first_pair(&response, 0)?.ok_or_else(|| Status::unknown(NOT_LEADER))?;
        leader.rev = waiter.create_revision;
        cleanup = Cleanup::of(ctx, &caller, &key, leader.rev);
        if waiter.value != request.value {
            proclaim(ctx, caller.clone(), &leader, request.value).await?;
        }
    }
    concurrency::wait_for_older(ctx, &caller, &prefix, leader.rev - 1).await?;
    cleanup.keep();
    Ok(v3electionpb::CampaignResponse { header: response.header, leader: Some(leader) })
}

/// Changes the value of a key that still leads.
async fn proclaim(
    ctx: &ApiContext,
    caller: Caller,
    leader: &v3electionpb::LeaderKey,
    value: Bytes,
) -> Result<Option<pb::ResponseHeader>, Status> {
    let proclaim = pb::TxnRequest {
        compare: vec![concurrency::created_at(&leader.key, leader.rev)],
        success: vec![concurrency::put(&leader.key, value, leader.lease)],
        failure: vec![],
    };
    let response = kv::txn(ctx, caller, proclaim).await?;
    if response.succeeded { Ok(response.header) } else { Err(Status::unknown(NOT_LEADER)) }
}

/// The oldest waiter and its value.
pub async fn leader(
    ctx: &ApiContext,
    caller: Caller,
    request: v3electionpb::LeaderRequest,
) -> Result<v3electionpb::LeaderResponse, Status> {
    let response = kv::range(ctx, caller, concurrency::oldest_waiter(&concurrency::waiters_prefix(&request.name))).await?;
    match response.kvs.into_iter().next() {
        Some(kv) => Ok(v3electionpb::LeaderResponse { header: response.header, kv: Some(kv) }),
        None => Err(Status::unknown(NO_LEADER)),
    }
}

/// Sends the leader's value, each value it proclaims after that, and each leader that follows.
async fn observe(
    ctx: &ApiContext,
    caller: Caller,
    request: v3electionpb::LeaderRequest,
    out: &mut CountingSender<v3electionpb::LeaderResponse>,
) -> Result<(), Status> {
    let prefix = concurrency::waiters_prefix(&request.name);
    loop {
        let response = kv::range(ctx, caller.clone(), concurrency::oldest_waiter(&prefix)).await?;
        let asked_at = concurrency::revision(response.header.as_ref());
        let (kv, seen_at) = match response.kvs.into_iter().next() {
            Some(kv) => (kv, asked_at),
            None => first_put(ctx, &prefix, asked_at).await?,
        };
        let key = concurrency::decode(&kv)?.key;
        out.send(v3electionpb::LeaderResponse { header: Some(ctx.header(seen_at)), kv: Some(kv) }).await;
        let mut changes = InternalWatch::open(ctx, KeyRange::from_request(&key, &Bytes::new()), seen_at + 1, Filters::default());
        'leads: loop {
            let seen = changes.next().await?;
            for event in seen.events.iter() {
                if event.delete {
                    break 'leads;
                }
                let message = v3electionpb::LeaderResponse { header: Some(ctx.header(seen.revision)), kv: Some(event.kv.clone()) };
                out.send(message).await;
            }
        }
    }
}

/// Waits for the first waiter of an election that has none, from `revision` on.
async fn first_put(ctx: &ApiContext, prefix: &Bytes, revision: i64) -> Result<(RawKv, i64), Status> {
    let range = KeyRange::from_request(prefix, &concurrency::prefix_end(prefix));
    let mut puts = InternalWatch::open(ctx, range, revision, Filters { no_put: false, no_delete: true });
    loop {
        let seen = puts.next().await?;
        if let Some(event) = seen.events.iter().next() {
            return Ok((event.kv.clone(), event.revision.main));
        }
    }
}
