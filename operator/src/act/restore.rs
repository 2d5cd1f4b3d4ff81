//! A first volume that gets the data of a backup: of a cluster that begins with one, or whose data a backup takes the place of. A Job
//! fills it before any pod starts, and the other members join the first as they would join any cluster of one.
//!
//! The boot ticket of such a cluster never lets an empty disk found anything: were the filled volume lost again, the cluster would
//! wait rather than begin without its data.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use serde_json::Value;

use crate::agent::job::pod::{AgentJob, object_name};
use crate::agent::job::{self, Progress, follow, job, references, trying};
use crate::context::ReconcileContext;
use crate::crd::backup::QuorateBackupStoreSpec;
use crate::crd::cluster::RestoreSource;
use crate::crd::restore_plan::RestorePlan;
use crate::crd::{QuorateBackup, QuorateBackupStore};
use crate::error::Error;
use crate::kubernetes::apply;
use crate::kubernetes::volume_snapshot::{self, ReadySnapshot, SnapshotState};
use crate::kubernetes::write::{self};
use crate::names::Phase;
use crate::observe::volumes;
use crate::spec::ValidatedCluster;
use crate::{build, kubernetes};
pub use quorate_api::store::default_store;

/// How far it is.
pub enum RestoreStage {
    /// The volume holds the data; the member may start.
    Filled,
    /// What is done or waited for.
    Busy(String),
    /// Only a person can help; why.
    Failed(String),
}

/// What a volume is filled for.
pub struct VolumeRestore<'a> {
    /// Where the data comes from.
    pub source: &'a RestoreSource,
    /// The preflight's plan for `source`. Volume snapshots and older agents have none.
    pub plan: Option<&'a RestorePlan>,
    /// The Job's name.
    pub job: String,
    /// Makes the store's cluster id another one than that of any other restore.
    pub token: &'a str,
    /// How far revisions are raised. None: as far as the agent does by itself.
    pub bump: Option<i64>,
}

/// Where a source is.
pub struct Located {
    /// The store's name.
    pub store_name: String,
    /// The store.
    pub store: QuorateBackupStoreSpec,
    /// The object's name, or its folder with a slash at the end.
    pub location: String,
}

/// Why a source is nowhere.
pub enum NotLocated {
    /// It will be there.
    Yet(String),
    /// Something is not there that somebody may still make.
    Missing(String),
    /// It will never be there.
    Never(String),
}

/// Returns the shortfall of `plan`, unless `source` accepts it.
pub fn unaccepted_loss<'a>(plan: Option<&'a RestorePlan>, source: &RestoreSource) -> Option<&'a str> {
    plan?.shortfall.as_deref().filter(|_| !source.accept_data_loss)
}

/// Looks up where a source is. `cluster` is the name of the restored cluster. A `plan` fixes the store.
///
/// # Errors
/// When the API server fails.
pub async fn locate(
    client: &Client,
    (namespace, cluster): (&str, &str),
    source: &RestoreSource,
    plan: Option<&RestorePlan>,
) -> kube::Result<Result<Located, NotLocated>> {
    let cluster = source.cluster_name.as_deref().unwrap_or(cluster);
    let store = plan.and_then(|plan| plan.store.as_ref()).or(source.store_ref.as_ref().map(|store| &store.name));
    let (store, location) = match (&source.backup_ref, store) {
        (Some(name), _) => {
            let api: Api<QuorateBackup> = Api::namespaced(client.clone(), namespace);
            let Some(backup) = api.get_opt(&name.name).await? else {
                return Ok(Err(NotLocated::Missing(format!("QuorateBackup {} does not exist", name.name))));
            };
            let status = backup.status.unwrap_or_default();
            match (Phase::of(&status.phase), status.location) {
                (Some(Phase::Succeeded), Some(location)) => (backup.spec.store_ref.name, Some(location)),
                (Some(Phase::Failed), _) => return Ok(Err(NotLocated::Never(format!("QuorateBackup {} failed", name.name)))),
                _ => return Ok(Err(NotLocated::Yet(format!("waiting for QuorateBackup {} to complete", name.name)))),
            }
        }
        (None, Some(store)) => (store.clone(), source.location.clone()),
        (None, None) => match default_store(client, (namespace, cluster)).await? {
            Ok(store) => (store, None),
            Err(why) => return Ok(Err(NotLocated::Missing(format!("{why}, and the source has no storeRef")))),
        },
    };
    let stores: Api<QuorateBackupStore> = Api::namespaced(client.clone(), namespace);
    Ok(match stores.get_opt(&store).await? {
        Some(object) if object.spec.volume_snapshot.is_some() && (source.revision.is_some() || source.time.is_some()) => {
            Err(NotLocated::Never("a volume snapshot holds one state: remove the source's revision and time".into()))
        }
        Some(object) if object.spec.volume_snapshot.is_some() && location.is_none() => {
            Err(NotLocated::Never("a store of volume snapshots has no catalog, so the source needs a backupRef".into()))
        }
        Some(object) => {
            let location = location.unwrap_or_else(|| object_name(&object.spec, &format!("{namespace}/{cluster}/")));
            Ok(Located { store_name: store, store: object.spec, location })
        }
        None => Err(NotLocated::Missing(format!("QuorateBackupStore {store} does not exist"))),
    })
}

/// Does what is next.
pub async fn advance(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    filling: &VolumeRestore<'_>,
) -> Result<RestoreStage, Error> {
    let VolumeRestore { source, job: job_name, .. } = filling;
    let client = &context.client;
    let namespace = cluster.namespace.as_str();
    let jobs: Api<Job> = Api::namespaced(client.clone(), namespace);
    if let Some(found) = jobs.get_opt(job_name).await? {
        if found.labels().get(build::UID_LABEL) != Some(&cluster.uid) {
            return Ok(RestoreStage::Busy(format!("waiting for job {job_name} of another cluster to be deleted")));
        }
        // A corrected storage class needs a new claim, and a Job that never ran can be created again.
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
        let is_stale = |claim: &PersistentVolumeClaim| volumes::is_unused(claim) && volumes::is_outdated(claim, cluster);
        if let Some(claim) = claims.get_opt(&cluster.claim(0)).await?.filter(is_stale) {
            apply::delete::<PersistentVolumeClaim>(client, namespace, &claim.name_any(), &claim.uid().unwrap_or_default()).await?;
            job::forget(client, &found).await?;
            return Ok(RestoreStage::Busy("create volume claim 0 again with the new storage class".into()));
        }
        return Ok(match follow(client, &found).await? {
            Progress::Running(failed) => {
                RestoreStage::Busy(trying("restoring the backup to the first member's volume", failed.as_deref()))
            }
            Progress::Held(why) => RestoreStage::Busy(format!("cannot restore the backup to the first member's volume yet; {why}")),
            Progress::Dark(node) => RestoreStage::Busy(format!(
                "node {node}, where a pod of job {job_name} restores the backup, is not reporting: if the node is powered off, \
                    force-delete that pod"
            )),
            Progress::Done(_) | Progress::Unheard => RestoreStage::Filled,
            Progress::Failed(why) | Progress::Refuted(why) => {
                RestoreStage::Failed(format!("cannot restore the backup: {why}; fix that, then delete job {job_name} to try again"))
            }
        });
    }
    let Located { store, location, .. } = match locate(client, (namespace, &cluster.name), source, filling.plan).await? {
        Ok(located) => located,
        Err(NotLocated::Yet(why)) => return Ok(RestoreStage::Busy(why)),
        Err(NotLocated::Missing(why) | NotLocated::Never(why)) => return Ok(RestoreStage::Failed(why)),
    };
    let inputs = references::read(client, namespace, &store, None).await?;
    if let Some(missing) = &inputs.missing {
        return Ok(RestoreStage::Failed(missing.clone()));
    }
    let snapshot = match store.volume_snapshot {
        None => None,
        Some(_) => match volume_snapshot::find(client, namespace, &location).await? {
            None => return Ok(RestoreStage::Failed(format!("VolumeSnapshot {location} does not exist"))),
            Some(SnapshotState::Pending(why)) => {
                return Ok(RestoreStage::Busy(trying(&format!("waiting for VolumeSnapshot {location}"), why.as_deref())));
            }
            Some(SnapshotState::Ready(ready)) => Some(ready),
        },
    };
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    match claims.get_opt(&cluster.claim(0)).await? {
        Some(claim) if claim.labels().get(build::UID_LABEL) != Some(&cluster.uid) => {
            let message = format!(
                "volume claim {} belongs to another cluster of this name: save its data if needed, then delete it",
                claim.name_any()
            );
            return Ok(RestoreStage::Failed(message));
        }
        Some(claim) if claim.metadata.deletion_timestamp.is_some() => {
            return Ok(RestoreStage::Busy("wait for volume claim 0 to be deleted".into()));
        }
        Some(_) => (),
        None => match write::create(client, namespace, &claim(cluster, &location, snapshot.as_ref()), &PostParams::default()).await
        {
            Err(error) if kubernetes::is_rejection(&error) => return Ok(RestoreStage::Failed(kubernetes::message(&error))),
            other => other?,
        },
    }
    let job = restore_job(context, cluster, filling, (&store, &inputs), &location);
    Ok(match job::create(client, namespace, &job).await? {
        Some(why) => RestoreStage::Failed(why),
        None => RestoreStage::Busy("restore the backup to the first member's volume".into()),
    })
}

/// Returns the first member's claim. `location` names the `snapshot`, if it is restored from one.
pub fn claim(cluster: &ValidatedCluster, location: &str, snapshot: Option<&ReadySnapshot>) -> Value {
    let mut claim = build::claim(cluster, &cluster.claim(0), &cluster.spec.storage.size);
    claim["metadata"]["annotations"][build::RESTORE_ANNOTATION] = "true".into();
    if let Some(snapshot) = snapshot {
        volume_snapshot::begin_with(&mut claim["spec"], location, snapshot);
    }
    claim
}

/// Returns the labels of a Job that belongs to `cluster`.
pub fn job_labels(cluster: &ValidatedCluster) -> serde_json::Map<String, Value> {
    let mut labels = build::labels(cluster);
    // The Services select members by these labels; this pod is none.
    labels.insert("app.kubernetes.io/name".into(), "quorate-agent".into());
    labels
}

/// Returns the Job that fills the first member's volume.
pub fn restore_job(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    filling: &VolumeRestore<'_>,
    (store, inputs): (&QuorateBackupStoreSpec, &references::ReferencedObjects),
    location: &str,
) -> Value {
    let VolumeRestore { source, plan, job: job_name, token, bump } = filling;
    let snapshot = &store.volume_snapshot;
    let arguments = vec![
        if snapshot.is_some() { "restore-volume" } else { "restore" }.to_string(),
        "--data-dir=/var/lib/quorate/data".into(),
        format!("--name={}", cluster.pod(0)),
        format!("--peer-url={}", cluster.peer_url(0)),
        format!("--token={token}"),
    ];
    let bump = bump.map(|bump| format!("--bump-revision={bump}"));
    let arguments = arguments.into_iter().chain(bump).chain(source.arguments()).collect();
    let claim = cluster.claim(0);
    let worker = AgentJob {
        labels: job_labels(cluster),
        plan: *plan,
        accepts_loss: source.accept_data_loss,
        image: context.default_image.as_deref(),
        object: snapshot.is_none().then_some(location),
        data: Some(&claim),
        ..AgentJob::new(job_name, build::owner(cluster, true), cluster, (store, inputs), arguments)
    };
    job(&worker)
}

/// Returns the amount that takes the restored revision above `reached`. The restore raises it further by the clock.
///
/// # Errors
/// When the API server fails.
pub async fn bump(
    context: &ReconcileContext,
    namespace: &str,
    source: &RestoreSource,
    plan: Option<&RestorePlan>,
    reached: i64,
) -> Result<i64, Error> {
    if let Some(plan) = plan {
        return Ok(quorate_backup::restore::revision_bump(plan, reached));
    }
    let mut begins = 0;
    if let Some(backup) = &source.backup_ref {
        let api: Api<QuorateBackup> = Api::namespaced(context.client.clone(), namespace);
        let status = api.get_opt(&backup.name).await?.and_then(|backup| backup.status);
        begins = status.and_then(|status| status.revision).unwrap_or(0);
    }
    Ok((reached - begins).max(0).saturating_add(1))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::fake::Fake;
    use crate::spec::tests::sample;
    use crate::spec::validate;

    #[tokio::test]
    async fn restore_job_has_only_a_command_and_flags_that_release_0_4_0_knows() {
        let (context, cluster) = (Fake::default().context().await, validate(&sample(), Some("q:1")).unwrap());
        let source = RestoreSource { accept_data_loss: true, ..RestoreSource::default() };
        let filling = VolumeRestore { source: &source, plan: None, job: "j".into(), token: "t", bump: None };
        let job = restore_job(&context, &cluster, &filling, (&Default::default(), &Default::default()), "ns/kv/");
        let container = &job["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container["command"], json!(["/usr/bin/quorate-operator"]));
        assert!(!container["args"].to_string().contains("accept"), "{container}");
        assert_eq!(container["env"], json!([{"name": "QUORATE_ACCEPT_DATA_LOSS", "value": "true"}]));
    }
}
