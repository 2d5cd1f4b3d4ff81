//! Reads the node and the zone of each member's pod.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::kubernetes;
use crate::view::Ordinal;

/// The label of a node that names its zone.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// Where the pods run.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The node of each pod that has one.
    pub nodes: BTreeMap<Ordinal, String>,
    /// The zones of those nodes.
    pub zones: Result<Zones, ZonesUnknown>,
}

/// The zones of the pods' nodes.
#[derive(Clone, Debug, Default)]
pub struct Zones {
    /// The zone of each node that has the label.
    pub by_node: BTreeMap<String, String>,
    /// The platform has nodes in more than one zone.
    pub has_several: bool,
}

/// Why the operator cannot read nodes.
#[derive(Clone, Debug)]
pub struct ZonesUnknown {
    /// The API server's error.
    pub message: String,
    /// A retry may succeed.
    pub is_temporary: bool,
}

impl Placement {
    /// Reads the placement of `pods`.
    pub async fn read(client: &Client, pods: &BTreeMap<Ordinal, Pod>) -> Self {
        let nodes: BTreeMap<_, _> =
            pods.iter().filter_map(|(slot, pod)| Some((*slot, pod.spec.as_ref()?.node_name.clone()?))).collect();
        let zones = read_zones(client, nodes.values().collect()).await.map_err(|error| ZonesUnknown {
            message: kubernetes::message(&error),
            is_temporary: !kubernetes::is_rejection(&error),
        });
        Self { nodes, zones }
    }

    /// Returns the zone of the slot's pod.
    pub fn zone(&self, slot: Ordinal) -> Option<&String> {
        self.zones.as_ref().ok()?.by_node.get(self.nodes.get(&slot)?)
    }

    /// Returns true if a temporary error left the zones unknown.
    pub fn needs_retry(&self) -> bool {
        self.zones.as_ref().is_err_and(|unknown| unknown.is_temporary)
    }
}

/// Lists nodes one at a time: the operator's role cannot get a node, and a platform can have thousands.
async fn read_zones(client: &Client, nodes: BTreeSet<&String>) -> kube::Result<Zones> {
    let api: Api<Node> = Api::all(client.clone());
    let mut by_node = BTreeMap::new();
    for name in nodes {
        let found = api.list_metadata(&ListParams::default().fields(&format!("metadata.name={name}")).match_any()).await?;
        let zone = found.iter().find(|node| node.name_any() == *name).and_then(|node| node.labels().get(ZONE_LABEL));
        by_node.extend(zone.filter(|zone| !zone.is_empty()).map(|zone| (name.clone(), zone.clone())));
    }
    let has_several = match by_node.values().next() {
        None => false,
        Some(first) if by_node.values().any(|zone| zone != first) => true,
        Some(only) => {
            let elsewhere = ListParams::default().labels(&format!("{ZONE_LABEL},{ZONE_LABEL}!={only}")).limit(1);
            let found = api.list_metadata(&elsewhere).await?;
            found.iter().filter_map(|node| node.labels().get(ZONE_LABEL)).any(|zone| zone != only && !zone.is_empty())
        }
    };
    Ok(Zones { by_node, has_several })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::fake::Fake;

    #[tokio::test]
    async fn zones_include_nodes_without_members_and_an_error_is_not_an_absent_label() {
        let fake = Fake::default();
        let client = fake.client().await;
        let pod = |node: Option<&str>| serde_json::from_value(json!({"spec": {"containers": [], "nodeName": node}})).unwrap();
        let pods = BTreeMap::from([(0, pod(Some("n0"))), (1, pod(Some("n1"))), (2, pod(None))]);
        let unreadable = Placement::read(&client, &pods).await;
        assert!(unreadable.needs_retry() && unreadable.nodes.len() == 2);
        for (zones, has_several) in
            [(["a", "a", "a"], false), (["a", "a", "b"], true), (["a", "b", "b"], true), (["a", "", ""], false)]
        {
            let node = |(at, zone)| json!({"metadata": {"name": format!("n{at}"), "labels": {ZONE_LABEL: zone}}});
            fake.put("/api/v1/nodes", json!({"metadata": {}, "items": zones.iter().enumerate().map(node).collect::<Vec<_>>()}));
            let placement = Placement::read(&client, &pods).await;
            assert_eq!((placement.zone(0).unwrap().as_str(), placement.zone(2)), ("a", None));
            assert_eq!(placement.zones.unwrap().has_several, has_several, "{zones:?}");
        }
    }
}
