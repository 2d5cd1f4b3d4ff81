//! The Services: a headless one for members to find each other before they are ready, one for clients, and optionally one for
//! each member.

use serde_json::{Value, json};

use super::{MEMBER_LABEL, labels, merge, metadata, selector};
use crate::crd::cluster::ServiceKind;
use crate::spec::ValidatedCluster;

/// Both have the families that are asked for: names of members lead to addresses of these.
fn with_families(cluster: &ValidatedCluster, mut service: Value) -> Value {
    let wish = &cluster.spec.service;
    if let Some(policy) = wish.ip_family_policy {
        service["spec"]["ipFamilyPolicy"] = json!(policy);
    }
    if !wish.ip_families.is_empty() {
        service["spec"]["ipFamilies"] = json!(wish.ip_families);
    }
    service
}

pub(super) fn peer(cluster: &ValidatedCluster) -> Value {
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata(cluster, &cluster.named("peer")),
        "spec": {
            "type": "ClusterIP",
            "clusterIP": "None",
            "publishNotReadyAddresses": true,
            "selector": selector(cluster),
            "ports": [
                {"name": "peer", "port": 2380, "targetPort": "peer", "protocol": "TCP"},
                {"name": "client", "port": 2379, "targetPort": "client", "protocol": "TCP"},
            ],
        },
    });
    with_families(cluster, service)
}

/// A label that no pod has: a Service that selects it leads nowhere.
const NOBODY: &str = "quorate.io/handed-over";

/// Only ready members are behind it, and learners never are ready. It does not select by role: that label is the operator's, and
/// clients must not depend on the operator. While another store is imported it leads nowhere, since a write by anybody else would part both.
pub(super) fn client(cluster: &ValidatedCluster) -> Value {
    for_clients(cluster, "client", &json!(cluster.spec.service.annotations))
}

/// Returns the Services of `spec.service.members`.
pub fn members(cluster: &ValidatedCluster) -> Vec<Value> {
    let Some(members) = &cluster.spec.service.members else { return Vec::new() };
    let service = |slot| {
        let mut service = for_clients(cluster, &format!("client-{slot}"), &json!(members.annotations_for(slot)));
        service["metadata"]["labels"][MEMBER_LABEL] = cluster.pod(slot).into();
        service["spec"]["selector"]["statefulset.kubernetes.io/pod-name"] = cluster.pod(slot).into();
        let port = members.port(slot);
        let ports = match cluster.spec.service.kind {
            ServiceKind::NodePort => json!({"nodePort": port}),
            _ => json!({"port": port, "nodePort": null}),
        };
        merge(&mut service["spec"]["ports"][0], &ports);
        service
    };
    (0..cluster.size).map(service).collect()
}

fn for_clients(cluster: &ValidatedCluster, ending: &str, annotations: &Value) -> Value {
    let kind = match cluster.spec.service.kind {
        ServiceKind::ClusterIp => "ClusterIP",
        ServiceKind::NodePort => "NodePort",
        ServiceKind::LoadBalancer => "LoadBalancer",
    };
    let mut metadata = metadata(cluster, &cluster.named(ending));
    if *annotations != json!({}) {
        merge(&mut metadata["annotations"], annotations);
    }
    let mut selector = selector(cluster);
    if cluster.awaits_import {
        selector.insert(NOBODY.into(), "true".into());
    }
    let mut service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata,
        "spec": {
            "type": kind,
            "selector": selector,
            "ports": [{"name": "client", "port": 2379, "targetPort": "client", "protocol": "TCP"}],
        },
    });
    let wanted = &cluster.spec.service;
    let ranges = Some(&wanted.load_balancer_source_ranges).filter(|ranges| !ranges.is_empty());
    let fields = json!({
        "trafficDistribution": wanted.traffic_distribution, "externalTrafficPolicy": wanted.external_traffic_policy,
        "loadBalancerClass": wanted.load_balancer_class, "loadBalancerSourceRanges": ranges,
    });
    merge(&mut service["spec"], &fields);
    merge(&mut service["spec"]["ports"][0], &json!({"nodePort": wanted.node_port}));
    merge(&mut service["metadata"]["labels"], &json!(wanted.labels));
    merge(&mut service["metadata"]["labels"], &labels(cluster).into());
    with_families(cluster, service)
}
