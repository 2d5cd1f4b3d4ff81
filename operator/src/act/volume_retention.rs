//! Volumes put aside and put back: a claim goes, its PersistentVolume stays with the data, and can be claimed again.
//!
//! Invariants: a claim of old data is deleted only after its PersistentVolume was told to stay (reclaim policy Retain), unless deleting
//! is what was asked for. What the policy was before is noted on the volume. Only a volume that belongs to the claim in question is
//! touched: PersistentVolumes are everybody's, and whoever may write the status of a cluster must not come by another's data.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::api::{DeleteParams, ListParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::build;
use crate::kubernetes::apply::Error;
use crate::kubernetes::write::Write;
use crate::spec::ValidatedCluster;
use crate::view::task::{ActiveTask, ExternalStep, ReplacedVolume};

/// What a volume's reclaim policy was before.
const POLICY: &str = "quorate.io/reclaim-policy";
/// Whose data is on a volume that was put aside: NAMESPACE/CLAIM.
const KEPT_OF: &str = "quorate.io/kept-of";

/// Tells a PersistentVolume to stay when its claim goes.
///
/// # Errors
/// When it is another claim's, or when the API server fails.
pub async fn keep(client: &Client, cluster: &ValidatedCluster, volume: &str, claim: &str) -> Result<(), Error> {
    let api: Api<PersistentVolume> = Api::all(client.clone());
    let Some(known) = api.get_opt(volume).await? else { return Ok(()) };
    if !is_of(&known, &cluster.namespace, claim) {
        return Err(Error::Foreign { kind: "PersistentVolume".into(), name: volume.into() });
    }
    let policy = known.spec.as_ref().and_then(|spec| spec.persistent_volume_reclaim_policy.clone()).unwrap_or_default();
    let before = known.annotations().get(POLICY).cloned().unwrap_or_else(|| policy.clone());
    let patch = json!({
        "metadata": {
            "annotations": {POLICY: before, KEPT_OF: format!("{}/{claim}", cluster.namespace)},
            "labels": {build::UID_LABEL: cluster.uid},
        },
        "spec": {"persistentVolumeReclaimPolicy": "Retain"},
    });
    api.merge(volume, &patch).await?;
    Ok(())
}

/// Lets a volume that was kept go with its data, as its class would have.
pub async fn release(client: &Client, cluster: &ValidatedCluster, volume: &str) -> kube::Result<()> {
    let api: Api<PersistentVolume> = Api::all(client.clone());
    let Some(known) = api.get_opt(volume).await? else { return Ok(()) };
    // One that somebody has taken for something else meanwhile is theirs.
    if known.labels().get(build::UID_LABEL) != Some(&cluster.uid) || !is_free(&known) {
        return Ok(());
    }
    let before = known.annotations().get(POLICY).cloned().unwrap_or_else(|| "Retain".into());
    let patch = json!({"spec": {"persistentVolumeReclaimPolicy": before}});
    api.merge(volume, &patch).await.map(drop)
}

/// An old volume that was put aside goes its way, or is not ours to let go.
pub async fn is_released(client: &Client, cluster: &ValidatedCluster, old: &ReplacedVolume) -> kube::Result<bool> {
    let api: Api<PersistentVolume> = Api::all(client.clone());
    let Some(known) = api.get_opt(&old.volume).await? else { return Ok(true) };
    let spec = known.spec.as_ref();
    let policy = spec.and_then(|spec| spec.persistent_volume_reclaim_policy.as_deref()).unwrap_or("Retain");
    let claimed_by = spec.and_then(|spec| spec.claim_ref.as_ref()?.uid.as_deref());
    let theirs = known.labels().get(build::UID_LABEL) != Some(&cluster.uid) || claimed_by.is_some_and(|uid| uid != old.claim);
    Ok(theirs || known.annotations().get(POLICY).is_none_or(|before| before == policy))
}

/// It is bound, or was, to the claim of this name.
fn is_of(volume: &PersistentVolume, namespace: &str, claim: &str) -> bool {
    let bound = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    bound.is_some_and(|bound| bound.namespace.as_deref() == Some(namespace) && bound.name.as_deref() == Some(claim))
}

fn is_free(volume: &PersistentVolume) -> bool {
    let phase = volume.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Released" | "Available"))
}

/// Puts the task's old volume back in its place: what was filled meanwhile goes, and the claim is made anew for the old volume.
/// To be called while no pod runs.
pub async fn go_back(client: &Client, cluster: &ValidatedCluster, task: &ActiveTask, job: &str) -> kube::Result<ExternalStep> {
    let namespace = cluster.namespace.as_str();
    let jobs: Api<Job> = Api::namespaced(client.clone(), namespace);
    // A namesake's Job of the same name fills nothing of ours.
    if let Some(found) = jobs.get_opt(job).await?.filter(|found| found.labels().get(build::UID_LABEL) == Some(&cluster.uid)) {
        if found.metadata.deletion_timestamp.is_none() {
            jobs.remove(job, found.uid(), DeleteParams::foreground()).await?;
        }
        return Ok(ExternalStep::Busy("waiting for the restore job to finish".into()));
    }
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let name = cluster.claim(task.slot);
    let claim = claims.get_opt(&name).await?;
    let Some(old) = task.old.iter().find(|old| old.slot == task.slot) else {
        // There was no claim to put aside; what is there now is the copy, on which a store of its own would begin.
        let ours = |claim: &PersistentVolumeClaim| claim.labels().get(build::UID_LABEL) == Some(&cluster.uid);
        let copy = claim.filter(|claim| ours(claim) && !task.is_old(claim.metadata.uid.as_deref().unwrap_or_default()));
        return match copy {
            Some(copy) => let_go(&claims, &copy).await,
            None => Ok(ExternalStep::Done),
        };
    };
    match claim {
        Some(claim) => replace_claim(client, cluster, old, &claim).await,
        None if old.volume.is_empty() => Ok(ExternalStep::Done),
        None => claim_again(client, cluster, old, &name).await,
    }
}

/// Deletes the claim of what was restored.
async fn let_go(claims: &Api<PersistentVolumeClaim>, copy: &PersistentVolumeClaim) -> kube::Result<ExternalStep> {
    let name = copy.name_any();
    if copy.metadata.deletion_timestamp.is_none() {
        claims.remove(&name, copy.uid(), DeleteParams::default()).await?;
    }
    Ok(ExternalStep::Busy(format!("waiting for claim {name} of the restored copy to be deleted")))
}

/// The slot has a claim: that of before, a new one for the old volume, or one of the restored copy.
async fn replace_claim(
    client: &Client,
    cluster: &ValidatedCluster,
    old: &ReplacedVolume,
    claim: &PersistentVolumeClaim,
) -> kube::Result<ExternalStep> {
    let (name, uid) = (claim.name_any(), claim.uid().unwrap_or_default());
    let bound = claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()).unwrap_or_default();
    if uid == old.claim && claim.metadata.deletion_timestamp.is_none() {
        return Ok(ExternalStep::Done);
    }
    if bound == old.volume && uid != old.claim && !old.volume.is_empty() {
        let is_bound = claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Bound");
        if !is_bound {
            return Ok(ExternalStep::Busy(format!("waiting for claim {name} to be bound to its old volume")));
        }
        // The volume is in use again, as its class meant it to be.
        let volumes: Api<PersistentVolume> = Api::all(client.clone());
        let known = volumes.get_opt(&old.volume).await?;
        if let Some(before) = known.and_then(|known| known.annotations().get(POLICY).cloned()) {
            let patch = json!({
                "metadata": {"annotations": {POLICY: null, KEPT_OF: null}},
                "spec": {"persistentVolumeReclaimPolicy": before},
            });
            volumes.merge(&old.volume, &patch).await?;
        }
        return Ok(ExternalStep::Done);
    }
    if claim.labels().get(build::UID_LABEL) != Some(&cluster.uid) {
        return Ok(ExternalStep::Failed(format!(
            "volume claim {name} does not belong to this cluster: save its data if needed, then delete it"
        )));
    }
    let_go(&Api::namespaced(client.clone(), &cluster.namespace), claim).await
}

/// The slot has no claim: one is made for the old volume.
async fn claim_again(client: &Client, cluster: &ValidatedCluster, old: &ReplacedVolume, name: &str) -> kube::Result<ExternalStep> {
    let namespace = cluster.namespace.as_str();
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    // It went before it could be put aside, by somebody's hand: the slot is empty, and the others may still be a quorum.
    let Some(volume) = volumes.get_opt(&old.volume).await? else { return Ok(ExternalStep::Done) };
    let kept = volume.labels().get(build::UID_LABEL) == Some(&cluster.uid);
    let unclaimed = volume.spec.as_ref().is_none_or(|spec| spec.claim_ref.is_none());
    if !kept || !(unclaimed || is_of(&volume, namespace, name)) {
        return Ok(ExternalStep::Failed(format!(
            "volume {} with the old data was claimed by something else: if the data is still there, remove its spec.claimRef and set the \
                label {}={}",
            old.volume,
            build::UID_LABEL,
            cluster.uid
        )));
    }
    // Reserved for the claim by name; the claim's UID is filled in when the two are bound.
    let reserved = json!({"spec": {"claimRef": {
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": namespace, "name": name, "uid": null, "resourceVersion": null,
    }}});
    volumes.merge(&old.volume, &reserved).await?;
    let size = volume.spec.as_ref().and_then(|spec| spec.capacity.as_ref()?.get("storage").cloned());
    let mut claim = build::claim(cluster, name, &size.map_or_else(|| cluster.spec.storage.size.clone(), |size| size.0));
    claim["spec"]["volumeName"] = json!(old.volume);
    if let Some(class) = volume.spec.as_ref().and_then(|spec| spec.storage_class_name.clone()) {
        claim["spec"]["storageClassName"] = json!(class);
    }
    // The spec may have changed since the volume was created.
    let of_volume = json!(volume.spec);
    build::merge(
        &mut claim["spec"],
        &json!({"volumeAttributesClassName": of_volume["volumeAttributesClassName"], "selector": null}),
    );
    if of_volume["accessModes"].is_array() {
        claim["spec"]["accessModes"] = of_volume["accessModes"].clone();
    }
    let claim = serde_json::from_value(claim).expect("the claim is well formed");
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    claims.ensure(&claim).await?;
    Ok(ExternalStep::Busy(format!("claim old volume {} again", old.slot)))
}

/// Deletes the Jobs that have filled a volume of this cluster, except the one that may be at it: the pods they leave behind would keep
/// their claim from ever going.
pub async fn sweep_jobs(client: &Client, cluster: &ValidatedCluster, current: Option<&str>) -> kube::Result<()> {
    let jobs: Api<Job> = Api::namespaced(client.clone(), &cluster.namespace);
    let labels = format!("{}={},app.kubernetes.io/name=quorate-agent", build::UID_LABEL, cluster.uid);
    let start = cluster.named("restore");
    for job in jobs.list(&ListParams::default().labels(&labels)).await?.items {
        let name = job.name_any();
        let going = job.metadata.deletion_timestamp.is_some();
        if !name.starts_with(&start) || Some(name.as_str()) == current || going {
            continue;
        }
        jobs.remove(&name, job.uid(), DeleteParams::background()).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::fake::Fake;
    use crate::spec::tests::sample;
    use crate::spec::validate;
    use crate::view::task::{TaskPurpose, TaskStage};

    const VOLUME: &str = "/api/v1/persistentvolumes/pv-1";

    fn task() -> ActiveTask {
        let old = ReplacedVolume { slot: 0, claim: "c1".into(), volume: "pv-1".into() };
        ActiveTask {
            purpose: TaskPurpose::Restore,
            name: "back".into(),
            uid: "e1".into(),
            slot: 0,
            stage: TaskStage::GoingBack,
            keep: true,
            old: vec![old],
            revision: 0,
            note: String::new(),
            started: 0,
        }
    }

    fn volume(namespace: &str, claim: &str, phase: &str) -> serde_json::Value {
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv-1"},
            "spec": {
                "persistentVolumeReclaimPolicy": "Delete", "capacity": {"storage": "1Gi"},
                "claimRef": {"namespace": namespace, "name": claim, "uid": "c1"},
            },
            "status": {"phase": phase},
        })
    }

    /// A volume of this cluster's is kept, and claimed again on the way back. One that is another's, or that somebody has taken for
    /// something else meanwhile, is neither marked nor claimed.
    #[tokio::test]
    async fn only_own_volumes_are_touched() {
        let (fake, cluster) = (Fake::default(), validate(&sample(), Some("q:1")).unwrap());
        let client = fake.client().await;
        fake.put(VOLUME, volume("other", "data-kv-0", "Bound"));
        let theirs = fake.get(VOLUME);
        let error = keep(&client, &cluster, "pv-1", "data-kv-0").await.unwrap_err();
        assert!(matches!(error, Error::Foreign { .. }), "{error}");
        assert!(matches!(go_back(&client, &cluster, &task(), "job").await.unwrap(), ExternalStep::Failed(_)));
        assert_eq!(fake.get(VOLUME), theirs);

        fake.put(VOLUME, volume("ns", "data-kv-0", "Bound"));
        keep(&client, &cluster, "pv-1", "data-kv-0").await.unwrap();
        let kept = fake.get(VOLUME).unwrap();
        assert_eq!(kept["spec"]["persistentVolumeReclaimPolicy"], "Retain");
        let mut taken = kept.clone();
        taken["spec"]["claimRef"] = json!({"namespace": "ns", "name": "somebody", "uid": "c2"});
        fake.put(VOLUME, taken.clone());
        assert!(matches!(go_back(&client, &cluster, &task(), "job").await.unwrap(), ExternalStep::Failed(_)));
        assert_eq!(fake.get(VOLUME).unwrap()["spec"], taken["spec"]);

        fake.put(VOLUME, kept);
        assert!(matches!(go_back(&client, &cluster, &task(), "job").await.unwrap(), ExternalStep::Busy(_)));
        assert_eq!(fake.get(VOLUME).unwrap()["spec"]["claimRef"]["uid"], serde_json::Value::Null);
        assert!(fake.get("/api/v1/namespaces/ns/persistentvolumeclaims/data-kv-0").is_some());
    }
}
