//! Takes the plan's step for the members.

pub mod adoption;
pub mod authentication;
mod automatic_restore;
pub mod bootstrap;
pub mod claims;
pub mod contents;
pub mod event;
pub mod import;
pub mod journal;
pub mod metadata;
pub mod preflight;
pub mod resizing;
pub mod restore;
pub mod surroundings;
pub mod volume_retention;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};

use crate::context::ReconcileContext;
use crate::error::Error;
use crate::kubernetes::{apply, dry_run, eviction};
use crate::member_client::{ClusterProbe, Members, Promotion};
use crate::observe;
use crate::plan::{Plan, Step};
use crate::spec::ValidatedCluster;

/// Takes the plan's step for the members.
pub(crate) async fn act(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    members: &Members,
    survey: &ClusterProbe,
    plan: &Plan,
) -> Result<(), Error> {
    let (client, namespace) = (&context.client, cluster.namespace.as_str());
    if plan.step != Step::Nothing {
        tracing::info!(cluster = %cluster.name, namespace, step = ?plan.step, "step");
        plan.step.kind().into_iter().for_each(|kind| context.metrics.step(kind));
    }
    match &plan.step {
        Step::Nothing => (),
        Step::SetReplicas(replicas) => {
            if let Some(set) = &objects.set {
                apply::set_replicas(client, set, *replicas).await?;
            }
        }
        Step::AddLearner { slot } => members.add_learner(survey, &cluster.peer_url(*slot)).await?,
        Step::Promote { member } => {
            if members.promote(survey, *member).await? == Promotion::NotYet {
                tracing::debug!(cluster = %cluster.name, member, "the learner is still behind");
            }
        }
        Step::Remove { member } => members.remove(survey, *member).await?,
        Step::RemoveAndKeepVolume { member, slot } => {
            if let Some(volume) = objects.claims.get(slot).and_then(|claim| claim.spec.as_ref()?.volume_name.as_ref()) {
                volume_retention::keep(client, cluster, volume, &cluster.claim(*slot)).await?;
            }
            members.remove(survey, *member).await?;
        }
        Step::MoveLeader { to, .. } => members.move_leader(survey, *to).await?,
        Step::DeletePod { slot, uid, evict: true } => {
            // Quotas and policies may have changed since the spec was admitted.
            dry_run::member(client, cluster, objects.pods.get(slot)).await?;
            match objects.pods.get(slot).is_some_and(observe::is_ready) {
                true => eviction::evict(client, namespace, &cluster.pod(*slot), uid).await?,
                // A budget does not count an unready pod, and could block the restart that repairs it.
                false => apply::delete::<Pod>(client, namespace, &cluster.pod(*slot), uid).await?,
            }
        }
        Step::DeletePod { slot, uid, evict: false } => apply::delete::<Pod>(client, namespace, &cluster.pod(*slot), uid).await?,
        Step::ResizePod { slot, uid } => crate::act::resizing::resize(client, cluster, &cluster.pod(*slot), uid).await?,
        Step::ForcePod { slot, uid } => apply::forget_pod(client, namespace, &cluster.pod(*slot), uid).await?,
        Step::DeleteVolume { slot, uid } => {
            apply::delete::<PersistentVolumeClaim>(client, namespace, &cluster.claim(*slot), uid).await?;
        }
        Step::RetireVolume { slot, uid, keep } => {
            let name = cluster.claim(*slot);
            let known = plan.task.iter().flat_map(|task| &task.old).find(|old| old.claim == *uid);
            let claim = objects.claims.get(slot).filter(|claim| claim.metadata.uid.as_ref() == Some(uid));
            let volume = known.map(|old| &old.volume).or_else(|| claim?.spec.as_ref()?.volume_name.as_ref());
            if let Some(volume) = volume.filter(|volume| *keep && !volume.is_empty()) {
                volume_retention::keep(client, cluster, volume, &name).await?;
            }
            apply::delete::<PersistentVolumeClaim>(client, namespace, &name, uid).await?;
        }
        Step::ReleaseVolume { volume } => volume_retention::release(client, cluster, volume).await?,
        Step::Compact { revision } => members.compact(survey, *revision).await?,
        Step::Defragment { slot } => members.defragment(*slot).await?,
        Step::Disarm => members.disarm(survey).await?,
        Step::RequestRestore { cluster_id } => automatic_restore::request(client, cluster, cluster_id).await?,
    }
    Ok(())
}
