//! Finds what a switch would take away from clients: v2 keys and short leases.

use std::time::Duration;

use quorate_cli::switch::Program;
use quorate_client::proto::etcdserverpb::{LeaseLeasesRequest, LeaseTimeToLiveRequest};
use quorate_client::{Client, Config, Error, page};
use tokio::task::JoinSet;

use super::check::{self, MemberView};

/// The leases that are read at a time.
const CONCURRENT_LEASES: usize = 256;

/// Returns a problem if etcd lists v2 keys that a member may not discard. The members' own checks date
/// from etcd's start, and their conversions also find the keys that etcd does not list.
pub async fn v2_problem(config: &Config, views: &[MemberView]) -> Option<String> {
    let keeps_keys = |view: &&MemberView| {
        view.readiness().is_some_and(|readiness| readiness.program == Program::Etcd && !readiness.discards_v2_keys)
    };
    for view in views.iter().filter(keeps_keys) {
        let Ok(listing) = page(config, &view.urls[0], "/v2/keys/?recursive=true").await else { continue };
        let listing = serde_json::from_str::<serde_json::Value>(&listing).unwrap_or_default();
        return check::first_v2_key(&listing["node"]).map(|key| {
            format!(
                "etcd's v2 store has keys, such as {key:?}, which would be lost. Save them through etcd's v2 API, and restart each \
                 member with QUORATE_DISCARD_V2_KEYS=true, the variable of --discard-v2-keys"
            )
        });
    }
    None
}

/// Returns the TTL and the ID of each lease that is shorter than `pause`, the shortest first.
pub async fn short_leases(cluster: &Client, pause: Duration) -> Result<Vec<(i64, i64)>, Error> {
    let mut short = Vec::new();
    for leases in cluster.lease_leases(LeaseLeasesRequest {}).await?.leases.chunks(CONCURRENT_LEASES) {
        let read = |id| {
            let cluster = cluster.clone();
            async move { cluster.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await }
        };
        for lease in leases.iter().map(|lease| read(lease.id)).collect::<JoinSet<_>>().join_all().await {
            // A lease that has expired meanwhile has no TTL.
            let lease = Some(lease?).filter(|lease| lease.granted_ttl > 0 && (lease.granted_ttl as f64) < pause.as_secs_f64());
            short.extend(lease.map(|lease| (lease.granted_ttl, lease.id)));
        }
    }
    short.sort_unstable();
    Ok(short)
}
