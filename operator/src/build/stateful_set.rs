//! The StatefulSet: one for all members. It keeps at most one pod per slot alive, also when nodes are lost.
//!
//! Pods start all at once, since founders need each other, and are replaced only when the operator deletes them. Volumes are never
//! deleted by its controller: the operator does that, after it made sure that nobody needs them.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    CLAIM_ANNOTATION, SHAPE_ANNOTATION, TEMPLATE_ANNOTATION, inherited, labels, merge, metadata, pod, pod_template, selector,
};
use crate::crd::cluster::{QuorateClusterSpec, StorageSpec};
use crate::spec::ValidatedCluster;

/// The StatefulSet with this many pods. `size` is the volume size that it was first made with: Kubernetes does not let it change,
/// so that later growth happens on the claims themselves.
pub fn stateful_set(cluster: &ValidatedCluster, replicas: u32, size: &str) -> (Value, String) {
    let mut template = pod::template(cluster);
    let (hash, shape) = hashes(cluster);
    template["metadata"]["annotations"][TEMPLATE_ANNOTATION] = json!(hash);
    template["metadata"]["annotations"][SHAPE_ANNOTATION] = json!(shape);
    let claim = claim(cluster, "data", size);
    let mut set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata(cluster, &cluster.name),
        "spec": {
            "replicas": replicas,
            "serviceName": cluster.named("peer"),
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "OnDelete"},
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
            "selector": {"matchLabels": selector(cluster)},
            "template": template,
            "volumeClaimTemplates": [claim],
        },
    });
    set["metadata"]["annotations"][CLAIM_ANNOTATION] = json!(claim_hash(cluster));
    (set, hash)
}

/// Returns a hash of what the claim template is made from, except its size.
pub fn claim_hash(cluster: &ValidatedCluster) -> String {
    let (storage, inherited) = (storage_hash(&cluster.spec.storage), &cluster.spec.inherited_metadata);
    if inherited.is_empty() { storage } else { crate::short_hash(json!([storage, inherited]).to_string().as_bytes()) }
}

/// Returns the [`claim_hash`] of a StatefulSet that predates the hash. Its operator set only the class.
pub fn legacy_claim_hash(storage_class_name: Option<String>) -> String {
    storage_hash(&StorageSpec { storage_class_name, ..StorageSpec::default() })
}

fn storage_hash(storage: &StorageSpec) -> String {
    let StorageSpec { storage_class_name, labels, annotations, access_modes, selector, volume_attributes_class_name, .. } = storage;
    let fields = json!([storage_class_name, labels, annotations, access_modes, selector, volume_attributes_class_name]);
    crate::short_hash(fields.to_string().as_bytes())
}

/// Returns the annotations of a claim. Argo CD can mistake a claim for its own by the label
/// `app.kubernetes.io/instance`, and would then prune it. Flux and Helm delete only what they applied.
pub fn claim_annotations(cluster: &ValidatedCluster) -> BTreeMap<String, String> {
    let protection = [
        ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
        ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
    ];
    protection.map(|(key, value)| (key.into(), value.into())).into_iter().chain(cluster.spec.storage.annotations.clone()).collect()
}

/// A member's volume claim.
pub fn claim(cluster: &ValidatedCluster, name: &str, size: &str) -> Value {
    let mut claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": name},
        "spec": {"volumeMode": "Filesystem", "resources": {"requests": {"storage": size}}},
    });
    let storage = &cluster.spec.storage;
    let metadata = json!({"labels": storage.labels, "annotations": claim_annotations(cluster)});
    let access_modes = if storage.access_modes.is_empty() { json!(["ReadWriteOnce"]) } else { json!(storage.access_modes) };
    let spec = json!({
        "accessModes": access_modes, "storageClassName": storage.storage_class_name, "selector": storage.selector,
        "volumeAttributesClassName": storage.volume_attributes_class_name,
    });
    merge(&mut claim, &json!({"metadata": metadata, "spec": spec}));
    merge(&mut claim["metadata"]["labels"], &labels(cluster).into());
    inherited::add_and_record(&cluster.spec.inherited_metadata, &mut claim["metadata"]);
    claim
}

/// Raised when every pod of every cluster has to be made anew for a newer operator to work with them. Templates may change without it:
/// then pods get the new one when they are made anew for another reason.
const GENERATION: u32 = 1;
/// The same for clusters with TLS. Members of generation 1 accept any certificate of their CA on the peer port.
const TLS_GENERATION: u32 = 2;

/// Short names of what is wished of pods, with their resources and without: those that carry another were made for another wish. They go by the spec, not by the
/// template, so that another build of the operator takes clusters over without restarting a pod; and what a spec leaves at its default
/// is left out, so that a field which comes to be changes nothing.
pub fn hashes(cluster: &ValidatedCluster) -> (String, String) {
    let spec = &cluster.spec;
    let (server, peer, _) = cluster.secrets();
    let secrets = if cluster.tls() { json!([server, peer]) } else { Value::Null };
    let defaults = QuorateClusterSpec::default();
    let own = |spec: &QuorateClusterSpec| {
        json!({
            "resources": spec.resources, "scheduling": spec.scheduling, "pod": spec.pod, "config": spec.config,
            "pullPolicy": spec.image.pull_policy, "pullSecrets": spec.image.pull_secrets,
        })
    };
    let mut wishes = own(spec);
    leave_out(&mut wishes, &own(&defaults));
    // What it makes members listen at. Who asks for nothing gets the pods' own families when pods are made anew anyway.
    if spec.service.asks_for_ipv6() {
        wishes["listen"] = json!(cluster.listens_at());
    }
    if spec.pod_template.is_some() {
        wishes["podTemplate"] = pod_template::for_members(cluster);
    }
    if let Some(members) = &spec.service.members {
        wishes["address"] = json!(members.address);
    }
    let files = pod::reloaded_files(cluster);
    if !files.is_empty() {
        wishes["files"] = files.into();
    }
    let generation = if cluster.tls() { TLS_GENERATION } else { GENERATION };
    let mut wish = json!({"generation": generation, "image": cluster.image, "secrets": secrets, "spec": wishes});
    let hash = |wish: &Value| crate::short_hash(wish.to_string().as_bytes());
    let whole = hash(&wish);
    wish["spec"].as_object_mut().and_then(|spec| spec.remove("resources"));
    (whole, hash(&wish))
}

/// Takes out what is as in the other, and objects of which nothing is left. What the other does not have is somebody's wish.
fn leave_out(value: &mut Value, other: &Value) {
    let Some(object) = value.as_object_mut() else { return };
    object.retain(|key, value| {
        let Some(other) = other.get(key) else { return true };
        leave_out(value, other);
        *value != *other && value.as_object().is_none_or(|left| !left.is_empty())
    });
}
