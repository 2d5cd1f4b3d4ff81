//! From a valid cluster to the objects that make it up, as plain JSON. Pure: the same input gives the same objects.
//!
//! A file per kind of object. Every object carries the cluster's labels and is owned by the QuorateCluster, so that deleting that
//! deletes them without the operator's help.

mod account;
mod bootstrap_config;
mod budget;
mod certificates;
pub mod inherited;
mod merge;
mod network_policy;
mod pod;
pub mod pod_template;
mod scheduling;
mod services;
mod stateful_set;

use serde_json::{Map, Value, json};

use crate::plan::Budget;
use crate::spec::ValidatedCluster;

pub use bootstrap_config::{BootstrapConfig, Recovery, ticket};
pub use certificates::{Leaf, certificates, issued_name, leaves};
pub use merge::{merge, merge_template};
pub use network_policy::open_ports;
pub use pod::{DEFAULT_CONTAINER, EVICTABLE, has_server, resources, template as member_template, whereabouts};
pub use services::members as member_services;
pub use stateful_set::{claim, claim_annotations, claim_hash, hashes, legacy_claim_hash, stateful_set};

/// Label of volume claims of a cluster that went on with another's volumes: what their disks are stamped with.
pub const STAMP_LABEL: &str = "quorate.io/disk-stamp";
/// The label that holds the cluster's UID, on all objects and on volumes.
pub const UID_LABEL: &str = "quorate.io/cluster-uid";
/// The label of a member's own Service, which names its pod.
pub const MEMBER_LABEL: &str = "quorate.io/member";
/// The label that gives a pod's role: voter, learner or operator.
pub const ROLE_LABEL: &str = "quorate.io/role";
/// The annotation of pods that names the template they were made from.
pub const TEMPLATE_ANNOTATION: &str = "quorate.io/template";
/// The annotation of a volume claim with the last image in which all members were ready.
pub const IMAGE_ANNOTATION: &str = "quorate.io/image";
/// Marks a volume claim that a restore fills. It gets [`IMAGE_ANNOTATION`] once a member has served from it.
pub const RESTORE_ANNOTATION: &str = "quorate.io/restored";
/// The ending of the name of the Secret with the revocations.
pub const REVOKED: &str = "revoked";
/// The entry of that Secret that members read.
pub const CRL: &str = "crl.pem";
/// The annotation of the StatefulSet with the hash of its claim template.
pub const CLAIM_ANNOTATION: &str = "quorate.io/claim-template";
/// Names the template without its resources, which a pod may get while it runs.
pub const SHAPE_ANNOTATION: &str = "quorate.io/template-without-resources";

/// Labels that select everything of a cluster, in this namespace.
pub fn selector(cluster: &ValidatedCluster) -> Map<String, Value> {
    let pairs = json!({"app.kubernetes.io/name": "quorate", "app.kubernetes.io/instance": cluster.name});
    pairs.as_object().cloned().unwrap_or_default()
}

/// The selector as text.
pub fn selector_text(cluster: &ValidatedCluster) -> String {
    format!("app.kubernetes.io/name=quorate,app.kubernetes.io/instance={}", cluster.name)
}

/// Returns the operator's own labels of all objects.
pub fn labels(cluster: &ValidatedCluster) -> Map<String, Value> {
    let mut labels = selector(cluster);
    labels.insert("app.kubernetes.io/managed-by".into(), "quorate-operator".into());
    labels.insert(UID_LABEL.into(), cluster.uid.clone().into());
    labels
}

/// The reference that makes an object the cluster's.
pub fn owner(cluster: &ValidatedCluster, controller: bool) -> Value {
    json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "name": cluster.name, "uid": cluster.uid,
        "controller": controller, "blockOwnerDeletion": controller,
    })
}

/// The head of an object.
fn metadata(cluster: &ValidatedCluster, name: &str) -> Value {
    let mut metadata =
        json!({"name": name, "namespace": cluster.namespace, "labels": labels(cluster), "ownerReferences": [owner(cluster, true)]});
    inherited::add(&cluster.spec.inherited_metadata, &mut metadata);
    metadata
}

/// Returns the objects that precede the StatefulSet.
pub fn surroundings(cluster: &ValidatedCluster, ticket: &BootstrapConfig, budget: Option<Budget>) -> Vec<Value> {
    let mut objects = vec![services::peer(cluster), services::client(cluster), bootstrap_config::config_map(cluster, ticket)];
    objects.extend(account::service_account(cluster));
    objects.extend(budget::disruption_budget(cluster, budget).filter(|_| cluster.has_disruption_budget()));
    objects.extend(network_policy::network_policy(cluster));
    objects.extend(member_services(cluster));
    objects
}

/// Objects that may be there from an earlier form of the spec and are not wanted: API version, kind, name.
pub fn unwanted(cluster: &ValidatedCluster, budget: Option<Budget>) -> Vec<(&'static str, &'static str, String)> {
    let mut gone = Vec::new();
    if network_policy::network_policy(cluster).is_none() {
        gone.push(("networking.k8s.io/v1", "NetworkPolicy", cluster.name.clone()));
    }
    if !cluster.has_disruption_budget() || budget::disruption_budget(cluster, budget).is_none() {
        gone.push(("policy/v1", "PodDisruptionBudget", cluster.name.clone()));
    }
    gone
}

#[cfg(test)]
pub(crate) mod tests;
