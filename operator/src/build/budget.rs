//! The PodDisruptionBudget: drains may take members away only as long as a quorum stays.

use serde_json::{Value, json};

use super::{metadata, selector};
use crate::plan::Budget;
use crate::spec::ValidatedCluster;

/// Returns the object for `budget`, or `None` if the cluster needs none.
pub(super) fn disruption_budget(cluster: &ValidatedCluster, budget: Option<Budget>) -> Option<Value> {
    let Budget { min_available, protects_unready_pods } = budget?;
    Some(json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata(cluster, &cluster.name),
        "spec": {
            "minAvailable": min_available,
            "selector": {"matchLabels": selector(cluster)},
            "unhealthyPodEvictionPolicy": if protects_unready_pods { "IfHealthyBudget" } else { "AlwaysAllow" },
        },
    }))
}
