//! Sends clients to another member while this one cannot serve.
//!
//! A call is rejected before it is proposed, with the one status after which clientv3 retries a write.
//! Other clients may treat that status as a failure, so they get it only once the outage has
//! outlasted the request timeout.

use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use http::HeaderMap;
use tokio::time::Instant;
use tonic::Status;

use super::status::ApiError;
use super::{ApiContext, Method};
use crate::auth::entry_of;
use crate::node::{Outage, OutageCause, OutageStage};

/// For how many election timeouts a stream that requires a leader survives without one, as in etcd.
pub(super) const LEADERLESS_TIMEOUTS: u32 = 3;
/// clientv3 gives up after this many attempts. Each rejection is delayed by that share of the request
/// timeout, so that a client without another member keeps trying for at least as long.
const CLIENTV3_ATTEMPTS: u32 = 100;
/// Administrators need the other services to diagnose and repair a member.
const REJECTED_SERVICES: [&str; 6] =
    ["etcdserverpb.KV", "etcdserverpb.Watch", "etcdserverpb.Lease", "etcdserverpb.Auth", "v3lockpb.Lock", "v3electionpb.Election"];

/// Returns true if the client that sent `headers` retries a rejected call by itself.
pub(super) fn retries_rejections(headers: &HeaderMap) -> bool {
    let is_go =
        headers.get(http::header::USER_AGENT).and_then(|agent| agent.to_str().ok()).is_some_and(|agent| agent.contains("grpc-go/"));
    (is_go && headers.contains_key("client-api-version")) || headers.contains_key(quorate_proto::FAILOVER_HEADER)
}

/// Wraps the gRPC routes of a member that has no state yet.
pub fn reject_retrying_clients(routes: Router, request_timeout: Duration) -> Router {
    routes.layer(from_fn(move |request: Request, next: Next| async move {
        let service = request.uri().path().split('/').nth(1).unwrap_or_default();
        match REJECTED_SERVICES.contains(&service) && retries_rejections(request.headers()) {
            true => {
                tokio::time::sleep(request_timeout / CLIENTV3_ATTEMPTS).await;
                Status::from(ApiError::NotServing).into_http()
            }
            false => next.run(request).await,
        }
    }))
}

/// The properties of a call that decide whether an outage rejects it.
#[derive(Clone, Copy)]
pub(super) struct CallClass {
    is_affected: bool,
    is_serializable: bool,
    is_retried: bool,
    is_stream: bool,
    is_keep_alive: bool,
    /// The index of the entry that issued the call's token.
    token_index: Option<u64>,
    needs_leader: bool,
}

impl CallClass {
    pub fn of(method: Method, headers: &HeaderMap, is_serializable: bool) -> Self {
        let token = headers.get("token").or(headers.get("authorization"));
        Self {
            is_affected: REJECTED_SERVICES.contains(&method.labels().0),
            is_serializable,
            // Clients reopen only watches and keep-alives.
            is_retried: retries_rejections(headers) && !matches!(method, Method::RangeStream | Method::Observe),
            token_index: token.and_then(|token| entry_of(token.to_str().ok()?.trim_start_matches("Bearer "))),
            is_keep_alive: method == Method::LeaseKeepAlive,
            is_stream: matches!(method, Method::Watch | Method::LeaseKeepAlive),
            needs_leader: headers.get("hasleader").is_some_and(|value| value == "true"),
        }
    }

    fn is_watch(self) -> bool {
        self.is_stream && !self.is_keep_alive
    }

    fn is_rejected_by(self, outage: Outage) -> bool {
        match outage.cause {
            _ if !self.is_affected => false,
            // Other clients get etcd's error for corrupt data.
            OutageCause::Corrupt => self.is_retried,
            // The leader renews leases, so a renewal needs only a connection to it.
            OutageCause::DiskFull | OutageCause::Stalled | OutageCause::Starved | OutageCause::Behind if self.is_keep_alive => {
                false
            }
            // Every member may have lost its peers, and this client would not resume its watch.
            OutageCause::PeersLost if self.is_watch() && !self.is_retried && !outage.is_peer_serving => false,
            _ => !self.is_serializable && (self.is_retried || outage.stage == OutageStage::Prolonged),
        }
    }
}

impl ApiContext {
    /// Returns false in the common case that [`Self::check_outage`] has nothing to do.
    pub(super) fn may_reject(&self) -> bool {
        self.context.node.outage().is_some() || !self.context.led.load(Ordering::Relaxed)
    }

    /// Rejects a new call, unless the outage ends within a short time.
    pub(super) async fn check_outage(&self, class: CallClass) -> Result<(), ApiError> {
        let node = &self.context.node;
        // A member that is behind cannot check a token that was issued meanwhile.
        let is_token_ahead = class.token_index.is_some_and(|index| index > self.context.shared.applied_index());
        let class = if is_token_ahead { CallClass { is_keep_alive: false, is_serializable: false, ..class } } else { class };
        if !self.rejects(class) {
            // A starting member would fail this call, although it may catch up in time.
            let deadline = Instant::now() + node.request_timeout();
            let is_catching_up = || !self.context.led.load(Ordering::Relaxed) && node.has_leader();
            while class.is_affected
                && !class.is_serializable
                && !class.is_keep_alive
                && is_catching_up()
                && Instant::now() < deadline
            {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            return Ok(());
        }
        // The detector takes up to a third of an election timeout to notice the end of an outage.
        let delay = if class.is_retried { node.request_timeout() / CLIENTV3_ATTEMPTS } else { self.limits.election_timeout / 2 };
        let ended = node.wait_for_outage(|outage| outage.is_none() && self.context.led.load(Ordering::Relaxed));
        if tokio::time::timeout(delay, ended).await.is_ok() { Ok(()) } else { Err(ApiError::NotServing) }
    }

    fn rejects(&self, class: CallClass) -> bool {
        let node = &self.context.node;
        // A call that requires a leader gets `no leader` instead. A stream first has some time to move.
        let grace = if class.is_stream { self.limits.election_timeout * LEADERLESS_TIMEOUTS } else { Duration::ZERO };
        if class.needs_leader && node.leaderless().is_some_and(|(duration, _)| duration >= grace) {
            return false;
        }
        let cause = if node.has_leader() { OutageCause::Behind } else { OutageCause::PeersLost };
        let starting = Outage { cause, stage: OutageStage::Suspected, is_peer_serving: false };
        let outage =
            if self.context.led.load(Ordering::Relaxed) { node.outage() } else { (!node.hides_outages()).then_some(starting) };
        outage.is_some_and(|outage| class.is_rejected_by(outage))
    }

    /// Completes when a watch or keep-alive stream must move to another member.
    pub(super) async fn evicted(&self, class: CallClass) {
        if !class.is_stream {
            return std::future::pending().await;
        }
        self.context
            .node
            .wait_for_outage(|outage| outage.is_some_and(|outage| outage.is_confirmed() && class.is_rejected_by(outage)))
            .await;
    }

    /// Works like [`Self::barrier`] for a call that writes nothing. A confirmed outage ends the wait of a client that retries.
    pub(super) async fn barrier_for(&self, caller: &super::authz::Caller) -> Result<(), ApiError> {
        tokio::select! {
            biased;
            result = self.barrier() => result,
            _ = self.context.node.wait_for_outage(|outage| outage.is_some_and(Outage::is_confirmed)), if caller.retries_read => {
                Err(ApiError::NotServing)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tower::ServiceExt;

    fn retrying() -> HeaderMap {
        HeaderMap::from_iter([(http::HeaderName::from_static(quorate_proto::FAILOVER_HEADER), http::HeaderValue::from_static("1"))])
    }

    #[test]
    fn lost_peers_end_a_watch_only_if_it_resumes_or_another_member_serves() {
        let rejects = |method, headers: HeaderMap, is_peer_serving| {
            let outage = Outage { cause: OutageCause::PeersLost, stage: OutageStage::Prolonged, is_peer_serving };
            CallClass::of(method, &headers, false).is_rejected_by(outage)
        };
        assert!(!rejects(Method::Watch, HeaderMap::new(), false));
        assert!(rejects(Method::Watch, HeaderMap::new(), true));
        assert!(rejects(Method::Watch, retrying(), false));
        assert!(rejects(Method::LeaseKeepAlive, HeaderMap::new(), false));
    }

    #[tokio::test]
    async fn member_without_state_delays_each_rejection() {
        let routes = reject_retrying_clients(Router::new().fallback(async || ""), Duration::from_secs(7));
        let mut request = Request::post("/etcdserverpb.KV/Put").body(axum::body::Body::empty()).unwrap();
        *request.headers_mut() = retrying();
        let began = Instant::now();
        let status = Status::from_header_map(routes.oneshot(request).await.unwrap().headers()).unwrap();
        assert_eq!(status.message(), quorate_proto::NOT_SERVING_MESSAGE);
        assert!(began.elapsed() >= Duration::from_millis(70));
    }
}
