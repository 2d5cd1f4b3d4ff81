//! Decides for how long a cluster needs no full reconcile.

use std::time::Duration;

use crate::context::ReconcileContext;
use crate::crd::ClusterStatus;
use crate::crd::cluster::TlsMode;
use crate::crd::import::ImportStatus;
use crate::observe::seconds;
use crate::pki::certificates::Rotation;
use crate::pki::secrets::CertificateStatus;
use crate::spec::ValidatedCluster;
use crate::view::{ClusterView, Seconds, import_state};

/// The limit while certificates need attention, in seconds.
const ROTATION_PACE: Seconds = 60;

/// Returns the time until the next check if the cluster is idle, and nothing has changed.
pub async fn check_idle(context: &ReconcileContext, namespace: &str, name: &str) -> Option<Duration> {
    let idle = context.idle_clusters.get(namespace, name)?;
    let is_unchanged = (idle.waits_for_fleet.is_none() || idle.waits_for_fleet == context.fleet.request(namespace, name))
        && (idle.nodes.is_none() || idle.nodes.as_ref() == Some(&context.nodes.get(&context.client).await.hash))
        && idle.has_same_members().await;
    (is_unchanged && context.idle_clusters.get(namespace, name).is_some()).then(|| idle.pace())
}

/// Returns false if the cluster depends on a user's Secrets or ConfigMap, or on an import, which no watch reports.
pub(super) fn is_watched(cluster: &ValidatedCluster, import: Option<&ImportStatus>) -> bool {
    cluster.spec.tls.mode != TlsMode::Secret && cluster.spec.tls.ca_bundle_ref.is_none() && !import_state::is_under_way(import)
}

/// Returns the time until something is due by the clock.
pub(super) fn limit(status: &ClusterStatus, observed: &ClusterView, certificates: Option<&CertificateStatus>) -> Duration {
    let is_steady = matches!(
        certificates,
        None | Some(
            CertificateStatus::Made { rotation: Rotation::Steady, .. }
                | CertificateStatus::Given { handed: Some((Rotation::Steady, ..)), flaw: None, .. }
        )
    );
    let maintenance = status.maintenance.iter().flat_map(|state| [&state.next_compaction_at, &state.next_reclaim_at]).flatten();
    let due = maintenance.map(seconds).chain(observed.wish.update_from).chain((!is_steady).then(|| observed.now + ROTATION_PACE));
    due.min().map_or(Duration::MAX, |due| Duration::from_secs((due - observed.now).max(0).unsigned_abs()))
}
