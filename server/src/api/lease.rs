//! `etcdserverpb.Lease`: grants and revocations through the log, renewals and remaining times from the leader.
//!
//! In: client messages. Out: entries for the node, questions for the [`LeaseService`].
//! A missing lease is no error to whoever renews it or asks for its time: renewing answers TTL 0, asking answers TTL -1.

use std::sync::Arc;

use bytes::Bytes;
use quorate_proto::{entry, etcdserverpb as pb};
use rand::RngExt;
use tonic::{Request, Response, Status, Streaming};

use super::unsettled_writes::Proposed;
use super::{
    ApiContext, Method,
    authz::Caller,
    context::{LearnerPolicy, mismatched},
    keep_alive::keep_alive,
    quota,
    status::ApiError,
    stream::GeneratorStream,
};
use crate::{auth::AccessKind, node::Renewal, state::ApplyResult};

/// The half of leases that only the leader can answer. A member that does not lead asks the leader.
#[tonic::async_trait]
pub trait LeaseService: Send + Sync {
    /// Renews the leases `ids` and returns one result for each. Never waits for a single lease.
    async fn renew(&self, ids: &[i64]) -> Result<Vec<Renewal>, LeaseError>;

    /// The lease's times and, if asked for, the keys that hang on it.
    async fn time_to_live(&self, id: i64, keys: bool) -> Result<LeaseTimes, LeaseError>;
}

/// A lease's times, in seconds, and its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseTimes {
    /// As granted.
    pub granted_ttl: i64,
    /// What is left.
    pub remaining_ttl: i64,
    /// Sorted; empty unless asked for.
    pub keys: Vec<Bytes>,
}

/// Why the leader's half did not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseError {
    /// There is no such lease.
    NotFound,
    /// This member led when it was asked and cannot prove that it still does: the client tries another.
    NotPrimary,
    /// Leadership moved while the answer was made.
    LeaderChanged,
    /// No leader is known.
    NoLeader,
    /// The leader did not answer in time.
    TimedOut,
    /// This server is stopping.
    Stopped,
    /// The lease's keys do not fit in the leader's memory.
    TooManyKeys,
}

impl From<LeaseError> for Status {
    fn from(error: LeaseError) -> Status {
        match error {
            LeaseError::NotFound => ApiError::LeaseNotFound,
            LeaseError::NotPrimary => ApiError::NotPrimaryLessor,
            LeaseError::LeaderChanged => ApiError::LeaderChanged,
            LeaseError::NoLeader => ApiError::NoLeader,
            LeaseError::TimedOut => ApiError::TimedOut,
            LeaseError::Stopped => ApiError::Stopped,
            LeaseError::TooManyKeys => return Status::resource_exhausted(crate::node::ProposeError::TooManyKeys.to_string()),
        }
        .into()
    }
}

/// The service.
pub struct Lease(pub Arc<ApiContext>);

fn refuses<M>(_: &M) -> LearnerPolicy {
    LearnerPolicy::Refuses
}

#[tonic::async_trait]
impl pb::lease_server::Lease for Lease {
    async fn lease_grant(&self, request: Request<pb::LeaseGrantRequest>) -> Result<Response<pb::LeaseGrantResponse>, Status> {
        self.0.unary(Method::LeaseGrant, request, refuses, |request, caller| grant(&self.0, caller, request)).await
    }

    async fn lease_revoke(&self, request: Request<pb::LeaseRevokeRequest>) -> Result<Response<pb::LeaseRevokeResponse>, Status> {
        self.0.unary(Method::LeaseRevoke, request, refuses, |request, caller| revoke(&self.0, caller, request)).await
    }

    type LeaseKeepAliveStream = GeneratorStream<pb::LeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        self.0.stream(Method::LeaseKeepAlive, request, LearnerPolicy::Refuses, keep_alive).await
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        self.0.unary(Method::LeaseTimeToLive, request, refuses, |request, caller| time_to_live(&self.0, caller, request)).await
    }

    async fn lease_leases(&self, request: Request<pb::LeaseLeasesRequest>) -> Result<Response<pb::LeaseLeasesResponse>, Status> {
        self.0.unary(Method::LeaseLeases, request, refuses, |_, caller| leases(&self.0, caller)).await
    }
}

/// Grants a lease, under a random positive id unless the client names one.
pub async fn grant(ctx: &ApiContext, caller: Caller, request: pb::LeaseGrantRequest) -> Result<pb::LeaseGrantResponse, Status> {
    // Checked before the proposal, because a member's own limit must not affect apply. A repeated
    // grant adds no lease, and its caller relies on the error for an existing one.
    let (leases, max) = (ctx.context.shared.lease_count(), ctx.limits.max_leases);
    if leases >= max && ctx.context.shared.lease(request.id).is_none() {
        return Err(Status::resource_exhausted(format!(
            "etcdserver: too many leases: there are {leases}, and this member has memory for {max}; revoke leases or raise --memory-limit"
        )));
    }
    let admitted = ctx.admit_write(&caller, quota::lease_cost(), Vec::new).await?;
    let id = if request.id == 0 { rand::rng().random_range(1..=i64::MAX) } else { request.id };
    let op = entry::command::Op::LeaseGrant(entry::LeaseGrant { id, ttl: request.ttl });
    match Proposed::new(ctx, admitted).settle(ctx.propose(&caller, op).await)? {
        (ApplyResult::LeaseGrant { id, ttl }, header) => {
            Ok(pb::LeaseGrantResponse { header: Some(header), id, ttl, error: String::new() })
        }
        _ => Err(mismatched(Method::LeaseGrant)),
    }
}

/// Revokes a lease and deletes its keys.
pub async fn revoke(ctx: &ApiContext, caller: Caller, request: pb::LeaseRevokeRequest) -> Result<pb::LeaseRevokeResponse, Status> {
    let (_, header) = ctx.propose(&caller, entry::command::Op::LeaseRevoke(entry::LeaseRevoke { ids: vec![request.id] })).await?;
    Ok(pb::LeaseRevokeResponse { header: Some(header) })
}

/// Tells a lease's remaining time.
pub async fn time_to_live(
    ctx: &ApiContext,
    caller: Caller,
    request: pb::LeaseTimeToLiveRequest,
) -> Result<pb::LeaseTimeToLiveResponse, Status> {
    let times = match ctx.context.leases.time_to_live(request.id, request.keys).await {
        Ok(times) => times,
        Err(LeaseError::NotFound) => LeaseTimes { remaining_ttl: -1, ..LeaseTimes::default() },
        Err(error) => return Err(error.into()),
    };
    ctx.allow_reads(&caller, times.keys.iter().map(|key| (&key[..], &[][..]))).await?;
    Ok(pb::LeaseTimeToLiveResponse {
        header: Some(ctx.header_now()),
        id: request.id,
        ttl: times.remaining_ttl,
        granted_ttl: times.granted_ttl,
        keys: times.keys,
    })
}

/// Lists the leases this member knows.
pub async fn leases(ctx: &ApiContext, caller: Caller) -> Result<pb::LeaseLeasesResponse, Status> {
    let ids = ctx.context.shared.lease_ids();
    ctx.authorize_lease_keys(&caller, AccessKind::Read, &ids).await?;
    let leases = ids.into_iter().map(|id| pb::LeaseStatus { id }).collect();
    Ok(pb::LeaseLeasesResponse { header: Some(ctx.header_now()), leases })
}
