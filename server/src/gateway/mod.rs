//! The gateway: everything HTTP that is not gRPC.
//!
//! In: requests that the listeners did not find to be gRPC's. Out: health, version, metrics and debug pages, and etcd's JSON form of the gRPC calls.
//! Invariants: a JSON call takes the very path of a gRPC call (the same router, in process), so it cannot be judged differently; a client
//! certificate's name is not used as a user here, as in etcd.

mod access;
mod health;
mod json;
mod json_answers;
mod json_stream;
mod pages;
mod route_table;
mod status_page;
mod websocket;

pub use access::{Access, AllowList};
pub use health::{Alarm, HealthSource, ReadFuture};
pub use json::JsonTranscoder;
pub use pages::{Versions, form_fields, unescape};
pub use route_table::{ROUTES, Route};
pub use status_page::{ClusterSource, ClusterView, MemberAnswer, MemberView, Usage, ViewFuture};

use std::sync::Arc;

use axum::Router;
use axum::routing::{any, get};
use http::StatusCode;

use crate::telemetry::Metrics;

/// What the pages are made from.
#[derive(Clone)]
pub struct StatusSources {
    pub health: Arc<dyn HealthSource>,
    pub metrics: Arc<Metrics>,
    /// Asked at every request.
    pub versions: Arc<dyn Fn() -> Versions + Send + Sync>,
    /// The page of live state, asked at every request.
    pub live: Arc<dyn Fn() -> serde_json::Value + Send + Sync>,
    /// Asked for the status page.
    pub cluster: Arc<dyn ClusterSource>,
}

/// The client listener's HTTP side; `calls` is there when the JSON gateway is on (--enable-grpc-gateway), `more` when another API is.
pub fn client_routes(pages: &StatusSources, calls: Option<JsonTranscoder>, more: Option<Router>, access: Access) -> Router {
    let mut router = probe_routes(pages)
        .route("/version", any(pages::version).with_state(pages.versions.clone()))
        .route("/debug/vars", any(pages::vars).with_state(pages.live.clone()))
        .route("/debug/quorate", get(pages::live).with_state(pages.live.clone()));
    if let Some(calls) = calls {
        router = router.route("/v3/{*path}", any(websocket::serve).with_state(Arc::new(calls)));
    }
    if let Some(more) = more {
        router = router.merge(more);
    }
    access.guard(router.fallback(not_found))
}

/// The metrics listener's routes (--listen-metrics-urls): metrics, health and the status page, which is its front page too.
pub fn metrics_routes(pages: &StatusSources) -> Router {
    probe_routes(pages).route("/", get(status_page::serve).with_state(pages.cluster.clone())).fallback(not_found)
}

/// What the peer listener answers besides gRPC.
pub fn peer_routes(
    versions: Arc<dyn Fn() -> Versions + Send + Sync>,
    members: Arc<dyn Fn() -> serde_json::Value + Send + Sync>,
) -> Router {
    Router::new()
        .route("/version", any(pages::version).with_state(versions))
        .route("/members", get(pages::live).with_state(members))
        .fallback(not_found)
}

/// The client listener of a member that waits, for the reason given: probes and metrics are answered as ever where there is a member to be
/// asked; before that it is alive, and neither ready nor healthy. Everything else is refused for now.
pub fn waiting_routes(reason: &'static str, site: Option<&StatusSources>) -> Router {
    let refuse = |body: String| move || async move { (StatusCode::SERVICE_UNAVAILABLE, pages::PLAIN, body) };
    if let Some(site) = site {
        return probe_routes(site).fallback(refuse(format!("{reason}\n")));
    }
    let health = serde_json::json!({ "health": "false", "reason": reason });
    let [content, sniff] = pages::PLAIN;
    // The operator tells by it who waits to be added.
    let unjoined = [content, sniff, ("quorate-state", "unjoined")];
    Router::new()
        .route("/livez", any(|| async { (pages::PLAIN, "ok\n") }))
        .route(
            "/readyz",
            any(move || async move { (StatusCode::SERVICE_UNAVAILABLE, unjoined, format!("[-]serving failed: {reason}\n\n")) }),
        )
        .route("/health", any(refuse(format!("{health}\n"))))
        .fallback(refuse(format!("{reason}\n")))
}

/// What gRPC clients of a member that waits are told.
pub fn waiting_calls(reason: &'static str) -> Router {
    Router::new().fallback(move || async move {
        tonic::Status::unavailable(format!("etcdserver: {reason}")).into_http::<axum::body::Body>()
    })
}

fn probe_routes(pages: &StatusSources) -> Router {
    health::routes(pages.health.clone(), pages.metrics.clone())
        .route("/metrics", any(pages::metrics).with_state(pages.metrics.clone()))
        .route("/status", get(status_page::serve).with_state(pages.cluster.clone()))
}

async fn not_found() -> (StatusCode, [(&'static str, &'static str); 2], &'static str) {
    (StatusCode::NOT_FOUND, pages::PLAIN, "404 page not found\n")
}

#[cfg(test)]
mod tests;
