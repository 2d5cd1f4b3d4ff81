//! The nodes that accept new pods, and whether one suits a pod.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{Node, NodeSelector, NodeSelectorTerm, PodSpec, Taint, Toleration};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::ListParams;
use kube::core::{Selector, SelectorExt};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::sync::Mutex;

use crate::kubernetes::pages;

/// How long all clusters share one listing.
const TRUST: Duration = Duration::from_secs(60);
/// A platform can have thousands of nodes.
const PAGE: u32 = 200;

/// A node that is ready and not cordoned.
#[derive(Debug, Default)]
pub struct SchedulableNode {
    pub name: String,
    pub labels: BTreeMap<String, String>,
    pub taints: Vec<Taint>,
}

/// All of them.
#[derive(Debug, Default)]
pub struct Nodes {
    pub all: Vec<SchedulableNode>,
    /// Changes with their names and taints.
    pub hash: String,
}

/// The last listing.
#[derive(Default)]
pub struct NodeCache(Mutex<Option<(Instant, Arc<Nodes>)>>);

impl NodeCache {
    /// Returns no nodes if they cannot be listed.
    pub async fn get(&self, client: &Client) -> Arc<Nodes> {
        let mut cached = self.0.lock().await;
        if let Some((_, nodes)) = cached.as_ref().filter(|(at, _)| at.elapsed() < TRUST) {
            return nodes.clone();
        }
        let nodes = Arc::new(list(client).await.unwrap_or_default());
        cached.insert((Instant::now(), nodes)).1.clone()
    }
}

async fn list(client: &Client) -> kube::Result<Nodes> {
    let params = ListParams::default().fields("spec.unschedulable=false").limit(PAGE);
    let schedulable = |node: Node| {
        is_ready(&node).then(|| SchedulableNode {
            name: node.name_any(),
            labels: node.metadata.labels.unwrap_or_default(),
            taints: node.spec.and_then(|spec| spec.taints).unwrap_or_default(),
        })
    };
    let all = pages::filter_map(&Api::all(client.clone()), params, schedulable).await?;
    let summary: Vec<_> = all.iter().map(|node| (&node.name, &node.taints)).collect();
    Ok(Nodes { hash: crate::short_hash(json!(summary).to_string().as_bytes()), all })
}

fn is_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

impl SchedulableNode {
    /// Returns true if the node's labels and taints admit `pod`. Only the scheduler knows whether it has room.
    pub fn suits(&self, pod: &PodSpec) -> bool {
        let affinity = pod.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
        let is_tolerated = |taint: &Taint| pod.tolerations.iter().flatten().any(|toleration| tolerates(toleration, taint));
        pod.node_selector.iter().flatten().all(|(key, value)| self.labels.get(key) == Some(value))
            && self.matches(affinity.and_then(|affinity| affinity.required_during_scheduling_ignored_during_execution.as_ref()))
            && self.taints.iter().all(|taint| taint.effect == "PreferNoSchedule" || is_tolerated(taint))
    }

    /// Returns true if the node is known to match. A term with fields or numeric comparisons does not.
    pub fn matches(&self, selector: Option<&NodeSelector>) -> bool {
        let matches = |term: &NodeSelectorTerm| {
            let labels = serde_json::from_value::<LabelSelector>(json!({"matchExpressions": term.match_expressions})).ok();
            let selector = labels.and_then(|labels| Selector::try_from(labels).ok());
            term.match_fields.is_none() && selector.is_some_and(|selector| selector.matches(&self.labels))
        };
        selector.is_none_or(|selector| selector.node_selector_terms.iter().any(matches))
    }
}

fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let is_any_or = |field: &Option<String>, value: &str| field.as_deref().is_none_or(|field| field.is_empty() || field == value);
    let has_value = toleration.operator.as_deref() == Some("Exists") || toleration.value == taint.value;
    is_any_or(&toleration.key, &taint.key) && is_any_or(&toleration.effect, &taint.effect) && has_value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_suits_a_pod_by_selector_affinity_and_taints() {
        let taints = serde_json::from_value(json!([{"key": "pool", "value": "db", "effect": "NoSchedule"}])).unwrap();
        let node = SchedulableNode { name: "n".into(), labels: [("disk".into(), "ssd".into())].into(), taints };
        let suits = |mut pod: serde_json::Value| {
            pod["containers"] = json!([]);
            node.suits(&serde_json::from_value(pod).unwrap())
        };
        let tolerations = json!([{"key": "pool", "value": "db"}]);
        let affinity = |operator| {
            let term = json!({"matchExpressions": [{"key": "disk", "operator": operator, "values": ["ssd"]}]});
            json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}})
        };
        assert!(suits(json!({"tolerations": tolerations, "nodeSelector": {"disk": "ssd"}, "affinity": affinity("In")})));
        assert!(suits(json!({"tolerations": [{"operator": "Exists"}]})));
        assert!(!suits(json!({})) && !suits(json!({"tolerations": [{"key": "pool", "value": "web"}]})));
        assert!(!suits(json!({"tolerations": tolerations, "nodeSelector": {"disk": "hdd"}})));
        assert!(
            ["NotIn", "Gt"].into_iter().all(|operator| !suits(json!({"tolerations": tolerations, "affinity": affinity(operator)})))
        );
    }
}
