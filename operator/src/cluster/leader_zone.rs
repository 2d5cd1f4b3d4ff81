//! Finds the members in `spec.preferredLeaderZone`.
//!
//! The operator only gives them a higher leader priority. The servers move the leadership.

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use super::observe::ObservedObjects;
use super::validate::ValidatedCluster;

/// Returns the names of the pods whose node is in the zone. A pod keeps its entry while it has no
/// node or its node cannot be read.
pub(super) async fn preferred_pods(client: &Client, cluster: &ValidatedCluster, objects: &ObservedObjects) -> Vec<String> {
    let Some(zone) = &cluster.spec.preferred_leader_zone else { return Vec::new() };
    let (nodes, mut preferred) = (Api::<Node>::all(client.clone()), Vec::new());
    for pod in objects.pods.values() {
        let name = pod.name_any();
        let mut is_in_zone = cluster.preferred_leaders.contains(&name);
        if let Some(node) = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref()) {
            let query = ListParams::default()
                .fields(&format!("metadata.name={node}"))
                .labels(&format!("topology.kubernetes.io/zone={zone}"));
            match nodes.list_metadata(&query).await {
                Ok(found) => is_in_zone = !found.items.is_empty(),
                Err(error) => {
                    tracing::warn!(cluster = %cluster.name, namespace = %cluster.namespace, node, %error, "cannot read the node's zone")
                }
            }
        }
        preferred.extend(is_in_zone.then_some(name));
    }
    preferred
}
