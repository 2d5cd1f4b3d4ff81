//! What the HTTP pages read of the other modules.

use super::cluster_view::ClusterObserver;
use super::health::HealthState;
use crate::api;
use crate::config::{self, Config};
use crate::gateway::{StatusSources, Versions};
use crate::node::NodeHandle;
use crate::telemetry::Metrics;
use crate::v2::{Position, members::Membership};
use std::sync::Arc;

pub(super) fn pages(config: &Config, node: &NodeHandle, metrics: &Arc<Metrics>, cluster: ClusterObserver) -> StatusSources {
    let versions = versions(node);
    let live = {
        let (node, client_cert_auth, backups) = (node.clone(), config.client_tls.cert_auth, cluster.backups.clone());
        move || {
            let (s, store) = (node.status(), node.store());
            let sizes = store.sizes();
            serde_json::json!({
                "version": config::VERSION,
                "member_id": format!("{:016x}", s.member_id),
                "cluster_id": format!("{:016x}", s.cluster_id),
                "leader": format!("{:016x}", s.leader),
                "term": s.term,
                "committed_index": s.raft_index,
                "applied_index": s.applied_index,
                "revision": store.revision(),
                "last_change": api::age::last_change(&node).map(|at| at.to_string()),
                "leaderless": api::age::of(&node),
                "compact_revision": store.compact_revision(),
                "gc_revision": store.swept_revision(),
                "bytes_on_disk": sizes.on_disk,
                "bytes_in_use": sizes.live,
                "quota_usage_bytes": sizes.quota_usage,
                "leases": node.shared().lease_count(),
                "members": node.shared().members().len(),
                "feature_level": node.shared().feature_level(),
                "recoveries": node.shared().recoveries().iter().map(|r| r.id.clone()).collect::<Vec<_>>(),
                "client_cert_auth": client_cert_auth,
                "pending_proposals": node.proposals().0,
                "log_read_failures": node.log_read_failures(),
                "backup": backups.as_ref().map(|backups| backups.status().to_json()),
            })
        }
    };
    StatusSources {
        health: Arc::new(HealthState(node.clone(), cluster.sign_in.clone())),
        metrics: metrics.clone(),
        versions,
        live: Arc::new(live),
        cluster: Arc::new(cluster),
    }
}

/// Where this member stands, as the headers of the v2 API say it.
pub(super) fn position(node: &NodeHandle) -> Arc<dyn Fn() -> Position + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let status = node.status();
        Position { cluster_id: status.cluster_id, raft_index: status.raft_index, raft_term: status.term }
    })
}

/// Returns the source of the v2 API's membership endpoints.
pub(super) fn membership(node: &NodeHandle) -> Arc<dyn Fn() -> Membership + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let status = node.status();
        Membership { members: node.shared().members().to_vec(), own_id: status.member_id, leader_id: status.leader }
    })
}

/// What /version says of this member.
pub(super) fn versions(node: &NodeHandle) -> Arc<dyn Fn() -> Versions + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let cluster = Some(node.shared().cluster_version().to_string()).filter(|v| !v.is_empty());
        Versions { server: config::ETCD_VERSION.to_string(), storage: cluster.clone(), cluster }
    })
}

/// The member list as peers and tools read it from the peer port.
pub(super) fn members(node: &NodeHandle) -> Arc<dyn Fn() -> serde_json::Value + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let member = |m: &quorate_proto::state::Member| {
            let mut out = serde_json::json!({ "id": m.id, "peerURLs": m.peer_urls, "name": m.name, "clientURLs": m.client_urls });
            if m.learner {
                out["isLearner"] = true.into();
            }
            out
        };
        node.shared().members().iter().map(member).collect()
    })
}
