//! What is kept up around the members at each reconcile, whatever the plan's step is: Services, ConfigMaps and the StatefulSet, pods'
//! labels and volumes' sizes; and what fills or returns a volume while no pod is there.

use kube::ResourceExt;

use super::build::IMAGE_ANNOTATION;
use super::task::{ExternalStep, TaskStage};
use super::validate::ValidatedCluster;
use super::{
    Error, ReconcileContext, apply, bootstrap, build, observe, requests, restore, status, view, volume_retention, volumes,
};
use crate::crd::cluster::BootstrapSpec;
use crate::crd::status::{BootstrapStatus, ClusterStatus, RecoveryStatus};
use crate::names::Reason;

/// What came of it.
pub(super) struct Upkeep {
    /// How far the first volume is.
    pub stage: restore::RestoreStage,
    /// How far a task is with what it does besides steps.
    pub outside: Option<ExternalStep>,
    /// What could not be done, and hinders nothing else.
    pub trouble: Vec<(Reason, String)>,
    /// The new value of `status.bootstrap`.
    pub bootstrap: Option<BootstrapStatus>,
}

/// Does all of it, in the order in which pods need it.
pub(super) async fn keep_up(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    observed: &view::ClusterView,
    (asked, status): (&requests::PendingRequests, &ClusterStatus),
) -> Result<Upkeep, Error> {
    surround(context, cluster, objects, observed, status.recovery.as_ref()).await?;
    let mut bootstrap = status.bootstrap.clone();
    let stage = match observed.formed {
        true => restore::RestoreStage::Filled,
        false => bootstrap::advance(context, cluster, objects, &mut bootstrap).await?,
    };
    let outside = task_outside(context, cluster, observed, asked).await?;
    if matches!(stage, restore::RestoreStage::Filled) {
        keep_set(context, cluster, objects, observed).await?;
    }
    Ok(Upkeep { stage, outside, bootstrap, trouble: tend_pods_and_volumes(context, cluster, objects, observed).await })
}

/// What a task does besides steps: the first volume is filled, or put back. Both only while no pod could touch it.
async fn task_outside(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    observed: &view::ClusterView,
    asked: &requests::PendingRequests,
) -> Result<Option<ExternalStep>, Error> {
    let job = observed.task.as_ref().map(|task| cluster.named(&format!("restore-{}", &task.uid[..task.uid.len().min(8)])));
    // The first volume of a new cluster may still be at it.
    if observed.formed && (job.is_some() || context.applied.is_stale(&format!("swept/{}", cluster.uid))) {
        volume_retention::sweep_jobs(&context.client, cluster, job.as_deref()).await?;
    }
    let (Some(task), Some(job)) = (&observed.task, job) else { return Ok(None) };
    if task.stage == TaskStage::Retiring && !task.keep {
        let aside = task.old.iter().find(|old| old.slot == task.slot && !old.volume.is_empty());
        let Some(old) = aside else { return Ok(None) };
        return Ok(volume_retention::is_released(&context.client, cluster, old).await?.then_some(ExternalStep::Done));
    }
    let resting =
        observed.set.as_ref().is_some_and(|set| set.replicas == 0) && observed.slots.values().all(|place| place.pod.is_none());
    if !resting {
        return Ok(None);
    }
    match task.stage {
        TaskStage::GoingBack => Ok(Some(volume_retention::go_back(&context.client, cluster, task, &job).await?)),
        TaskStage::Filling if !observed.withdrawn => {
            let old = observed.volume(task.slot).is_some_and(|volume| task.is_old(&volume.uid));
            let Some(restore) = asked.restore.as_ref().filter(|_| !old) else { return Ok(None) };
            let (source, plan) = (&restore.spec.source, restore.status.as_ref().and_then(|status| status.plan.as_ref()));
            let bump = Some(restore::bump(context, &cluster.namespace, source, plan, task.revision).await?);
            let filling = restore::VolumeRestore { source, plan, job, token: &task.uid, bump };
            Ok(Some(match restore::advance(context, cluster, &filling).await? {
                restore::RestoreStage::Filled => ExternalStep::Done,
                restore::RestoreStage::Busy(what) => ExternalStep::Busy(what),
                restore::RestoreStage::Failed(why) => ExternalStep::Failed(why),
            }))
        }
        _ => Ok(None),
    }
}

/// Applies everything that has no life of its own.
async fn surround(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    observed: &view::ClusterView,
    known: Option<&RecoveryStatus>,
) -> Result<(), Error> {
    let (client, applied) = (&context.client, &context.applied);
    // No member has read the ticket before these exist, so it can still follow a change of `spec.bootstrap`.
    let is_in_use = objects.set.is_some() || objects.has_pods_or_claims(cluster);
    let ticket = match (objects.ticket.as_ref().filter(|_| is_in_use), observed.formed) {
        // The first ticket stands until it is used: two different ones could found two stores. What disks are stamped with is no
        // choice: no pod of an earlier ticket got further than to a volume that was not its own.
        (Some(ticket), false) if ticket.cluster == cluster.stamp => ticket.clone(),
        (Some(_), false) => build::ticket(cluster, false, 0..observed.founders),
        (None, false) => {
            let founds =
                !cluster.spec.bootstrap.as_ref().is_some_and(BootstrapSpec::fills_a_volume) && cluster.stamp == cluster.uid;
            build::ticket(cluster, founds, 0..observed.founders)
        }
        (_, true) => build::ticket(cluster, false, 0..observed.replicas().max(cluster.replicas()).max(observed.founders)),
    };
    let recover = observed.task.as_ref().filter(|task| task.in_ticket());
    let recover = recover.map(|task| build::Recovery { slot: cluster.pod(task.slot), id: task.uid.clone() });
    let recover = recover.or_else(|| Some(build::Recovery { slot: known?.member.clone(), id: known?.id.clone() }));
    let ticket = build::BootstrapConfig { recover, ..ticket };
    let voters = observed.members.iter().flatten().filter(|member| !member.learner).count();
    let voters = if observed.members.is_some() { voters } else { usize::try_from(observed.founders).unwrap_or(0) };
    for object in build::surroundings(cluster, &ticket, voters) {
        apply::apply(client, cluster, applied, &object).await?;
    }
    for (version, kind, name) in build::unwanted(cluster, voters) {
        apply::remove(client, cluster, applied, version, kind, &name).await?;
    }
    Ok(())
}

/// Applies the StatefulSet with the number of pods that it has, or begins with.
async fn keep_set(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    observed: &view::ClusterView,
) -> Result<(), Error> {
    if let Some(set) = &objects.set
        && !objects.has_claim_template(cluster)
        && observed.task.is_none()
    {
        // What claims are made from cannot be changed, so another StatefulSet takes the pods over.
        return Ok(apply::release_pods(&context.client, cluster, set).await?);
    }
    // Pods must not even start on volumes that hold somebody else's data.
    let foreign = observed.slots.values().any(|place| place.volume.as_ref().is_some_and(|volume| !volume.ours));
    let replicas = match &objects.set {
        Some(_) => observed.replicas(),
        None if cluster.replicas() == 0 || foreign || observed.task.is_some() => 0,
        None => observed.founders,
    };
    let (set, _) = objects.applicable_set(cluster, replicas);
    apply::apply(&context.client, cluster, &context.applied, &set).await?;
    Ok(())
}

/// Labels pods with their roles and brings volumes to size and policy. A failure here hinders nothing else; it is told.
async fn tend_pods_and_volumes(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    observed: &view::ClusterView,
) -> Vec<(Reason, String)> {
    let mut trouble = None;
    for member in observed.members.iter().flatten() {
        if let Some(pod) = member.slot.and_then(|slot| objects.pods.get(&slot))
            && let Err(error) = apply::label_role(&context.client, pod, status::role(member)).await
        {
            tracing::debug!(%error, pod = pod.name_any(), "cannot label the pod");
        }
    }
    let with_cluster = cluster.spec.storage.when_deleted == crate::crd::cluster::VolumePolicy::Delete;
    let is_updated = |slot| observed.pod(slot).is_some_and(|pod| pod.ready && pod.current);
    // A cluster from an earlier operator has no record yet, and its members may wait for an update.
    let is_first_record = objects.claims.values().all(|claim| !claim.annotations().contains_key(IMAGE_ANNOTATION))
        && objects.images().all(|image| image == cluster.image);
    let is_image_proven = observed.members.is_some() && (is_first_record || (0..observed.replicas()).all(is_updated));
    for (slot, claim) in &objects.claims {
        if observed.volume(*slot).is_none_or(|volume| !volume.ours) {
            continue;
        }
        if let Some(why) = volumes::stays(claim, cluster).or_else(|| volumes::refusal(claim, &cluster.spec.storage.size)) {
            trouble = Some((Reason::VolumeRefused, why));
        }
        match volumes::tend(&context.client, cluster, claim, with_cluster, is_image_proven).await {
            Err(kube::Error::Api(status)) if status.is_forbidden() || status.is_invalid() => {
                trouble = Some((
                    Reason::VolumeRefused,
                    format!(
                        "cannot change volume claim {}: {}; check that its StorageClass allows volume expansion",
                        claim.name_any(),
                        status.message
                    ),
                ));
            }
            Err(error) => tracing::debug!(%error, claim = claim.name_any(), "cannot update the volume claim"),
            Ok(()) => (),
        }
    }
    trouble.into_iter().chain(objects.node_untold.clone().map(|why| (Reason::VolumeNodeUnknown, why))).collect()
}
