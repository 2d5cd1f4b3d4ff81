//! The boot ticket: what a member with an empty disk reads to learn whether it may found the store or has to wait to be added.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::metadata;
use crate::spec::ValidatedCluster;
use crate::view::Ordinal;

/// The ConfigMap's key for the server's `--prefix-quota-file`.
pub(super) const PREFIX_QUOTAS: &str = "prefix-quotas";
/// With a pod's name appended, the key for its `--leader-priority-file`.
pub(super) const LEADER_PRIORITY: &str = "leader-priority.";

/// A boot ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapConfig {
    /// What disks are stamped with, usually the QuorateCluster's UID; a disk that was used under another one is refused.
    pub cluster: String,
    /// The members below may found the store. True only until the store told its cluster id.
    // The aliases read the ConfigMaps that operators up to 0.4.0 stored.
    #[serde(rename = "allowNewCluster", alias = "form")]
    pub form: bool,
    /// Peer URLs by member name.
    pub members: BTreeMap<String, String>,
    /// A lost quorum is being recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recover: Option<Recovery>,
}

/// Who becomes the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The member's name. It does it once for each id; members that do not know of it refuse to start on their old data.
    #[serde(rename = "member", alias = "slot")]
    pub slot: String,
    /// The id.
    pub id: String,
}

/// The ticket for these slots.
pub fn ticket(cluster: &ValidatedCluster, form: bool, slots: impl IntoIterator<Item = Ordinal>) -> BootstrapConfig {
    let members = slots.into_iter().map(|slot| (cluster.pod(slot), cluster.peer_url(slot))).collect();
    BootstrapConfig { cluster: cluster.stamp.clone(), form, members, recover: None }
}

pub(super) fn config_map(cluster: &ValidatedCluster, ticket: &BootstrapConfig) -> Value {
    let text = serde_json::to_string(ticket).expect("a ticket is plain data");
    // The quota file always exists, because a pod of an earlier spec cannot restart without it.
    let mut data = json!({"ticket.json": text, PREFIX_QUOTAS: crate::crd::prefix_quota::file(&cluster.spec.prefix_quotas)});
    for pod in &cluster.preferred_leaders {
        data[format!("{LEADER_PRIORITY}{pod}")] = "1".into();
    }
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata(cluster, &cluster.named("boot")), "data": data})
}
