//! Updates the members' volume claims: their contents record, labels and size.

use crate::build;
use crate::build::{IMAGE_ANNOTATION, UID_LABEL};
use crate::crd::ClusterStatus;
use crate::crd::cluster::VolumePolicy;
use crate::kubernetes::write::{Write, gone};
use crate::observe::ObservedObjects;
use crate::observe::abandoned_claims::{CONTENTS_ANNOTATION, Contents, annotated, current};
use crate::observe::volumes::{is_unused, wants_size};
use crate::spec::ValidatedCluster;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

/// Updates the annotation of one of this cluster's claims, and labels a reused claim as this cluster's.
/// Returns true if the claim was changed.
pub async fn record(
    client: &Client,
    cluster: &ValidatedCluster,
    claim: &PersistentVolumeClaim,
    status: &ClusterStatus,
    has_formed: bool,
) -> kube::Result<bool> {
    let contents = current(cluster, claim, status, has_formed);
    let is_reused = cluster.stamp == cluster.uid && claim.labels().get(UID_LABEL) != Some(&cluster.uid);
    if claim.metadata.deletion_timestamp.is_some() || (contents == annotated(claim) && !is_reused) {
        return Ok(false);
    }
    let mut patch = json!({"metadata": {"uid": claim.uid(), "annotations": {CONTENTS_ANNOTATION: contents.map(Contents::as_str)}}});
    if is_reused {
        patch["metadata"]["labels"] = json!({UID_LABEL: cluster.uid});
    }
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &cluster.namespace);
    gone(api.merge(&claim.name_any(), &patch).await).map(|()| true)
}

/// Brings a volume claim to the wished size and policy. The policy is an owner: with `whenDeleted: Delete` the claim belongs to the
/// cluster and goes with it, without anybody's help. `is_image_proven` records the cluster's image on the claim.
pub async fn tend(
    client: &Client,
    cluster: &ValidatedCluster,
    claim: &PersistentVolumeClaim,
    delete_with_cluster: bool,
    is_image_proven: bool,
) -> kube::Result<()> {
    if claim.metadata.deletion_timestamp.is_some() {
        return Ok(());
    }
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &cluster.namespace);
    let write = async |patch: Value| gone(api.merge(&claim.name_any(), &patch).await);
    let head = json!({"uid": claim.uid(), "resourceVersion": claim.resource_version()});
    let wanted = build::claim(cluster, "", "");
    let mut metadata = build::inherited::changes(&claim.metadata, &wanted["metadata"]).unwrap_or_else(|| json!({}));
    (metadata["uid"], metadata["resourceVersion"]) = (head["uid"].clone(), head["resourceVersion"].clone());
    if cluster.stamp != cluster.uid {
        for (label, wanted) in [(build::UID_LABEL, &cluster.uid), (build::STAMP_LABEL, &cluster.stamp)] {
            if claim.labels().get(label) != Some(wanted) {
                metadata["labels"][label] = json!(wanted);
            }
        }
    }
    let (storage, own_labels) = (&cluster.spec.storage, build::labels(cluster));
    for (key, wanted) in storage.labels.iter().filter(|(key, _)| !own_labels.contains_key(*key) && *key != build::STAMP_LABEL) {
        if claim.labels().get(key) != Some(wanted) {
            metadata["labels"][key] = json!(wanted);
        }
    }
    let image = is_image_proven.then_some((IMAGE_ANNOTATION, &cluster.image));
    for (key, wanted) in build::claim_annotations(cluster).iter().map(|(key, value)| (key.as_str(), value)).chain(image) {
        if claim.annotations().get(key) != Some(wanted) {
            metadata["annotations"][key] = json!(wanted);
        }
    }
    let mut owners: Vec<_> =
        claim.owner_references().iter().filter(|owner| owner.uid != cluster.uid).map(|owner| json!(owner)).collect();
    let owned = owners.len() != claim.owner_references().len();
    if owned != delete_with_cluster {
        if delete_with_cluster {
            owners.push(build::owner(cluster, false));
        }
        metadata["ownerReferences"] = json!(owners);
    }
    if metadata != head {
        // The size waits for the next look: its refusal must not keep the rest from being written.
        return write(json!({"metadata": metadata})).await;
    }
    if wants_size(claim, &cluster.spec.storage.size) && !is_unused(claim) {
        let amount = json!({"resources": {"requests": {"storage": cluster.spec.storage.size}}});
        return write(json!({"metadata": head, "spec": amount})).await;
    }
    Ok(())
}

/// Returns true if a deletion of the cluster must wait for its backups.
pub fn needs_finalizer(cluster: &ValidatedCluster, objects: &ObservedObjects, status: &ClusterStatus) -> bool {
    let has_backups = status.cluster_id.is_some() && !objects.schedules.is_empty();
    cluster.spec.storage.when_deleted == VolumePolicy::Delete && (has_backups || cluster.has_backup_finalizer)
}
