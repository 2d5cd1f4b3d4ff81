//! Leases that last for two seconds and are renewed, as long as the member can.

use std::sync::atomic::Ordering;

use quorate_client::proto::etcdserverpb::lease_server::Lease;
use quorate_client::proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use tokio_stream::StreamExt;
use tonic::{Request, Response, Status, Streaming};

use super::{Answers, Service, no_leader};

/// Seconds that a lease lasts.
pub const TTL: i64 = 2;

#[tonic::async_trait]
impl Lease for Service {
    async fn lease_grant(&self, _: Request<LeaseGrantRequest>) -> Result<Response<LeaseGrantResponse>, Status> {
        Ok(Response::new(LeaseGrantResponse { id: 7, ttl: TTL, ..LeaseGrantResponse::default() }))
    }

    type LeaseKeepAliveStream = Answers<LeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let state = self.0.clone();
        let answers = request.into_inner().filter_map(move |asked| {
            let id = asked.ok()?.id;
            if state.silent.load(Ordering::SeqCst) {
                return None;
            }
            if state.cut_off.load(Ordering::SeqCst) {
                return Some(Err(no_leader()));
            }
            state.renewals.fetch_add(1, Ordering::SeqCst);
            Some(Ok(LeaseKeepAliveResponse { id, ttl: TTL, ..LeaseKeepAliveResponse::default() }))
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn lease_revoke(&self, _: Request<LeaseRevokeRequest>) -> Result<Response<LeaseRevokeResponse>, Status> {
        Err(Status::unimplemented("not asked for here"))
    }

    async fn lease_time_to_live(&self, _: Request<LeaseTimeToLiveRequest>) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        Err(Status::unimplemented("not asked for here"))
    }

    async fn lease_leases(&self, _: Request<LeaseLeasesRequest>) -> Result<Response<LeaseLeasesResponse>, Status> {
        Err(Status::unimplemented("not asked for here"))
    }
}
