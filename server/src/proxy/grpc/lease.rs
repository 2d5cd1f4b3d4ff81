//! `etcdserverpb.Lease`: renewals of one lease by many clients are few to the members, and all renewals share a stream there.
//!
//! A renewal stands for those that follow within a tenth of the lease's time; they are told what is left of it. A client alone asks less
//! often, so each of its renewals is one. An authenticated client gets its own upstream stream, which carries its token.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_http2::Charge;
use quorate_proto::etcdserverpb::{self as pb, lease_client::LeaseClient};
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tonic::{Code, Request, Response, Status, Streaming};

use super::caller::{Identity, passed};
use super::metrics::ProxyMetrics;
use super::namespace::Namespace;
use super::rounds::Rounds;
use super::upstream::Upstream;
use super::upstream_renewer::{Renewal, UpstreamRenewer};
use crate::api::stream::{GeneratorStream, Yielder, generate};

/// Distinct leases that one client stream may be renewing at a time.
const MAX_IN_FLIGHT: usize = 16_384;
/// The memory of a renewal in flight, with its tasks.
const RENEWAL_BYTES: usize = 2560;
/// Renewals that are remembered.
const REMEMBERED: usize = 16_384;
/// Renewals with a longer token are not remembered.
const MAX_REMEMBERED_TOKEN_BYTES: usize = 1 << 10;

/// The service. Clones share all of it.
#[derive(Clone)]
pub struct Lease(Arc<Shared>);

struct Shared {
    upstream: Upstream,
    space: Namespace,
    metrics: Arc<ProxyMetrics>,
    rounds: Rounds<(Identity, i64), Renewal>,
    /// The newest renewals, with the time they were asked for.
    newest: Mutex<HashMap<(Identity, i64), (Instant, pb::LeaseKeepAliveResponse)>>,
    /// Shared by all anonymous clients.
    common: UpstreamRenewer,
}

/// What a renewal of some time ago says to whoever asks now, if it stands for a new one.
fn standing(renewal: &pb::LeaseKeepAliveResponse, age: Duration) -> Option<pb::LeaseKeepAliveResponse> {
    let passed = i64::try_from(age.as_secs()).ok()?.checked_add(1)?;
    (passed <= renewal.ttl / 10).then(|| pb::LeaseKeepAliveResponse { ttl: renewal.ttl - passed, ..*renewal })
}

impl Lease {
    /// Must be called where the shared stream is to live.
    pub fn new(upstream: Upstream, space: Namespace, metrics: Arc<ProxyMetrics>) -> Self {
        let common = UpstreamRenewer::start(upstream.clone(), Identity::default());
        Self(Arc::new(Shared { upstream, space, metrics, rounds: Rounds::default(), newest: Mutex::default(), common }))
    }

    fn members(&self) -> LeaseClient<Upstream> {
        LeaseClient::new(self.0.upstream.clone()).max_decoding_message_size(self.0.upstream.max_receive_bytes())
    }

    fn renewer(&self, asker: Identity) -> UpstreamRenewer {
        if asker.is_anonymous() { self.0.common.share() } else { UpstreamRenewer::start(self.0.upstream.clone(), asker) }
    }

    /// Serves one client stream. Each lease has at most one renewal in flight, so a slow lease and
    /// the client's repeated requests for it do not delay the others.
    async fn keep_alive(
        self,
        renewer: Arc<UpstreamRenewer>,
        mut requests: Streaming<pb::LeaseKeepAliveRequest>,
        mut out: Yielder<pb::LeaseKeepAliveResponse>,
    ) -> Result<(), Status> {
        // For each lease in flight, the requests that arrived after its renewal started.
        let mut queued = HashMap::<i64, usize>::new();
        let (mut renewals, mut is_open, mut successes) = (JoinSet::new(), true, 0u64);
        let start = |id, count: usize, successes_before: u64| {
            let renewal = self.clone().renew(renewer.clone(), id);
            async move { (id, count, successes_before, renewal.await) }
        };
        let mut in_flight = Charge::current();
        while is_open || !renewals.is_empty() {
            in_flight.set(renewals.len() * RENEWAL_BYTES);
            tokio::select! {
                request = requests.next(), if is_open && renewals.len() < MAX_IN_FLIGHT => {
                    let Some(request) = request else {
                        is_open = false;
                        continue;
                    };
                    self.0.metrics.lease_renewals.inc();
                    match queued.entry(request?.id) {
                        Entry::Occupied(mut lease) => *lease.get_mut() += 1,
                        Entry::Vacant(lease) => {
                            renewals.spawn(start(*lease.key(), 1, successes));
                            lease.insert(0);
                        }
                    }
                }
                Some(joined) = renewals.join_next() => {
                    let (id, count, successes_before, renewal) = joined.map_err(|e| Status::internal(e.to_string()))?;
                    let mut unanswered = queued.remove(&id).unwrap_or(0);
                    match renewal {
                        Ok(response) => {
                            successes += 1;
                            for _ in 0..count {
                                out.send(response).await;
                            }
                        }
                        // Other leases were renewed in the meantime, so only this one is retried.
                        Err(error) if error.code() == Code::Unavailable && successes > successes_before => unanswered += count,
                        Err(error) => return Err(error),
                    }
                    if unanswered > 0 {
                        queued.insert(id, 0);
                        renewals.spawn(start(id, unanswered, successes));
                    }
                }
            }
        }
        Ok(())
    }

    async fn renew(self, renewer: Arc<UpstreamRenewer>, id: i64) -> Renewal {
        let key = (renewer.identity().clone(), id);
        if let Some(standing) = self.0.newest.lock().get(&key).and_then(|(at, renewal)| standing(renewal, at.elapsed())) {
            return Ok(standing);
        }
        let lease = self.clone();
        let put = move |key: (Identity, i64)| {
            let (lease, renewer) = (lease.clone(), renewer.clone());
            async move {
                let begun = Instant::now();
                lease.0.metrics.upstream_lease_renewals.inc();
                let renewal = renewer.renew(key.1).await?;
                lease.remember(key, begun, renewal);
                Ok(renewal)
            }
        };
        self.0.rounds.ask(key, put).await.unwrap_or_else(|| Err(Status::unavailable("the proxy is stopping")))
    }

    fn remember(&self, key: (Identity, i64), at: Instant, renewal: pb::LeaseKeepAliveResponse) {
        let mut newest = self.0.newest.lock();
        if newest.len() >= REMEMBERED {
            newest.retain(|_, (at, renewal)| standing(renewal, at.elapsed()).is_some());
        }
        if newest.len() < REMEMBERED && key.0.token_bytes() <= MAX_REMEMBERED_TOKEN_BYTES {
            newest.insert(key, (at, renewal));
        }
    }
}

#[tonic::async_trait]
impl pb::lease_server::Lease for Lease {
    async fn lease_grant(&self, request: Request<pb::LeaseGrantRequest>) -> Result<Response<pb::LeaseGrantResponse>, Status> {
        self.members().lease_grant(passed(request)).await
    }

    async fn lease_revoke(&self, request: Request<pb::LeaseRevokeRequest>) -> Result<Response<pb::LeaseRevokeResponse>, Status> {
        let id = request.get_ref().id;
        let answer = self.members().lease_revoke(passed(request)).await;
        self.0.newest.lock().retain(|(_, lease), _| *lease != id);
        answer
    }

    type LeaseKeepAliveStream = GeneratorStream<pb::LeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let (lease, renewer) = (self.clone(), Arc::new(self.renewer(Identity::of(request.metadata()))));
        Ok(Response::new(generate(|out| lease.keep_alive(renewer, request.into_inner(), out))))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        let mut answer = self.members().lease_time_to_live(passed(request)).await?;
        let keys = std::mem::take(&mut answer.get_mut().keys);
        answer.get_mut().keys = keys.iter().filter_map(|key| self.0.space.leave(key)).collect();
        Ok(answer)
    }

    async fn lease_leases(&self, request: Request<pb::LeaseLeasesRequest>) -> Result<Response<pb::LeaseLeasesResponse>, Status> {
        self.members().lease_leases(passed(request)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Who asks soon after another is told what is left of the lease; who asks later, or for a short lease, renews it.
    #[test]
    fn renewals_stand_for_a_while() {
        let left = |ttl, age| {
            let renewal = pb::LeaseKeepAliveResponse { ttl, ..Default::default() };
            standing(&renewal, Duration::from_millis(age)).map(|standing| standing.ttl)
        };
        assert_eq!([left(60, 0), left(60, 5900), left(60, 6000)], [Some(59), Some(54), None]);
        assert_eq!([left(9, 0), left(0, 0), left(10, 999), left(10, 1000)], [None, None, Some(9), None]);
    }
}
