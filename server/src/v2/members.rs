//! The read-only membership endpoints, through which v2 clients discover a cluster.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use http::StatusCode;
use quorate_proto::state::Member;
use serde_json::{Value, json};

/// The cluster as this member sees it.
pub struct Membership {
    pub members: Vec<Member>,
    pub own_id: u64,
    /// 0 during an election.
    pub leader_id: u64,
}

type Source = Arc<dyn Fn() -> Membership + Send + Sync>;

/// Returns the routes. As in etcd, they need no credentials.
pub fn routes(source: Source) -> Router {
    Router::new()
        .route("/v2/machines", get(machines))
        .route("/v2/members", get(members))
        .route("/v2/members/", get(members))
        .route("/v2/members/leader", get(leader))
        .route("/v2/stats/self", get(own_stats))
        .with_state(source)
}

async fn machines(State(source): State<Source>) -> String {
    // A learner rejects most requests.
    let mut urls: Vec<_> =
        source().members.into_iter().filter(|member| !member.learner).flat_map(|member| member.client_urls).collect();
    urls.sort();
    urls.join(", ")
}

fn describe(member: &Member) -> Value {
    json!({"id": format!("{:x}", member.id), "name": member.name, "peerURLs": member.peer_urls, "clientURLs": member.client_urls})
}

async fn members(State(source): State<Source>) -> Json<Value> {
    Json(json!({"members": source().members.iter().map(describe).collect::<Vec<_>>()}))
}

async fn leader(State(source): State<Source>) -> (StatusCode, Json<Value>) {
    let Membership { members, leader_id, .. } = source();
    match members.iter().find(|member| member.id == leader_id) {
        Some(leader) => (StatusCode::OK, Json(describe(leader))),
        None => (StatusCode::SERVICE_UNAVAILABLE, Json(json!({"message": "During election"}))),
    }
}

async fn own_stats(State(source): State<Source>) -> Json<Value> {
    let Membership { members, own_id, leader_id } = source();
    Json(json!({
        "name": members.iter().find(|member| member.id == own_id).map_or("", |member| &member.name),
        "id": format!("{own_id:x}"),
        "state": if own_id == leader_id { "StateLeader" } else { "StateFollower" },
        "leaderInfo": {"leader": format!("{leader_id:x}")},
    }))
}
