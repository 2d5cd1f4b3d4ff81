//! What is kept up around the members at each reconcile, whatever the plan's step is: Services, ConfigMaps and the StatefulSet, pods'
//! labels and volumes' sizes; and what fills or returns a volume while no pod is there.

use futures::StreamExt;
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use super::{bootstrap, claims, restore, volume_retention};
use crate::build::IMAGE_ANNOTATION;
use crate::context::ReconcileContext;
use crate::crd::cluster::{BootstrapSpec, VolumePolicy};
use crate::crd::status::{BootstrapStatus, ClusterStatus, RecoveryStatus};
use crate::error::Error;
use crate::kubernetes::apply;
use crate::kubernetes::write::Write;
use crate::names::Reason;
use crate::observe::{self, requests, volumes};
use crate::plan::{self, last_copy};
use crate::spec::ValidatedCluster;
use crate::view::task::{ExternalStep, TaskStage};
use crate::{build, status, view};

/// What came of it.
pub(crate) struct Upkeep {
    /// How far the first volume is.
    pub stage: restore::RestoreStage,
    /// How far a task is with what it does besides steps.
    pub outside: Option<ExternalStep>,
    /// What could not be done, and hinders nothing else.
    pub trouble: Vec<(Reason, String)>,
    /// The new value of `status.bootstrap`.
    pub bootstrap: Option<BootstrapStatus>,
    /// The writes that failed.
    pub failures: Failures,
}

/// The writes that failed. They do not end the reconcile, because a rejected object must not block a repair.
#[derive(Default)]
pub(crate) struct Failures {
    pub errors: Vec<Error>,
    /// An object that a new pod needs does not exist.
    pub lacks_pod_dependency: bool,
    /// The client Service does not exist.
    pub lacks_client_service: bool,
    /// The stored bootstrap config allows another formation or recovery than the desired one.
    pub is_bootstrap_config_stale: bool,
    /// A new server may refuse the stored bootstrap config, so an existing pod template must not change.
    keeps_template: bool,
}

impl Failures {
    /// Records an error. A conflict ends the reconcile, because its observations are outdated.
    fn note<T>(&mut self, result: Result<T, impl Into<Error>>) -> Result<Option<T>, Error> {
        match result.map_err(Into::into) {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.is_conflict() => Err(error),
            Err(error) => {
                self.errors.push(error);
                Ok(None)
            }
        }
    }
}

/// Does all of it, in the order in which pods need it.
pub(crate) async fn keep_up(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    observed: &view::ClusterView,
    (asked, status): (&requests::PendingRequests, &ClusterStatus),
) -> Result<Upkeep, Error> {
    let mut failures = Failures::default();
    for (slot, volume) in Vec::from_iter(last_copy::claims_to_retain(observed)) {
        failures.note(volume_retention::keep(&context.client, cluster, &volume.name, &cluster.claim(slot)).await)?;
    }
    surround(context, cluster, objects, observed, status.recovery.as_ref(), &mut failures).await?;
    let mut bootstrap = status.bootstrap.clone();
    let has_abandoned_claims = observed.slots.values().any(|place| place.volume.as_ref().is_some_and(|volume| volume.is_abandoned));
    let stage = match observed.formed || has_abandoned_claims {
        true => restore::RestoreStage::Filled,
        false => bootstrap::advance(context, cluster, objects, &mut bootstrap).await?,
    };
    // A new cluster may still need its restore Job. The key changes when a task ends, so that its Job goes at once.
    let sweep = format!("swept/{}/{}", cluster.uid, status.last_task.as_ref().map_or("", |task| &task.uid));
    if observed.formed && (observed.task.is_some() || context.applied.is_stale(&sweep)) {
        failures.note(volume_retention::sweep_jobs(&context.client, cluster, restore_job(cluster, observed).as_deref()).await)?;
    }
    let outside = failures.note(task_outside(context, cluster, observed, asked).await)?.flatten();
    if matches!(stage, restore::RestoreStage::Filled) && !has_abandoned_claims && !failures.keeps_template {
        failures.note(keep_set(context, cluster, objects, observed).await)?;
    }
    let trouble = tend_pods_and_volumes(context, cluster, objects, observed, status).await;
    Ok(Upkeep { stage, outside, bootstrap, trouble, failures })
}

/// Returns true if every Secret that a new member's pod mounts is known to exist.
pub(crate) async fn has_member_secrets(client: &Client, cluster: &ValidatedCluster) -> bool {
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &cluster.namespace);
    let template = build::member_template(cluster);
    let mounted =
        template["spec"]["volumes"].as_array().into_iter().flatten().filter(|volume| volume["secret"]["optional"] != true);
    let names = mounted.filter_map(|volume| volume["secret"]["secretName"].as_str());
    futures::future::join_all(names.map(|name| secrets.get_metadata(name))).await.iter().all(Result::is_ok)
}

fn restore_job(cluster: &ValidatedCluster, observed: &view::ClusterView) -> Option<String> {
    observed.task.as_ref().map(|task| cluster.named(&format!("restore-{}", &task.uid[..task.uid.len().min(8)])))
}

/// What a task does besides steps: the first volume is filled, or put back. Both only while no pod could touch it.
async fn task_outside(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    observed: &view::ClusterView,
    asked: &requests::PendingRequests,
) -> Result<Option<ExternalStep>, Error> {
    let (Some(task), Some(job)) = (&observed.task, restore_job(cluster, observed)) else { return Ok(None) };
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
    failures: &mut Failures,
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
    let budget = plan::budget(observed);
    let wanted = build::surroundings(cluster, &ticket, budget);
    let writes = Vec::from_iter(wanted.iter().map(|object| apply::apply(client, cluster, applied, object)));
    // A new cluster must create nothing after a name collision, because its selectors would match another's pods.
    let mut results = futures::stream::iter(writes).buffered(if observed.formed { wanted.len() } else { 1 });
    for object in &wanted {
        let Some(Err(error)) = results.next().await else { continue };
        let is_for_clients = object["metadata"]["name"] == cluster.named("client");
        let is_for_member_clients = !object["metadata"]["labels"][build::MEMBER_LABEL].is_null();
        let is_for_pods = object["kind"] != "PodDisruptionBudget" && !is_for_clients && !is_for_member_clients;
        // A cluster without members has nothing to repair, and must not form from a wrong bootstrap config.
        if !observed.formed && (is_for_pods || !matches!(error, apply::Error::Kube(_))) {
            return Err(error.into());
        }
        failures.note::<()>(Err(error))?;
        let exists = apply::exists(client, cluster, object).await;
        failures.lacks_pod_dependency |= is_for_pods && exists != Some(true);
        failures.lacks_client_service |= is_for_clients && exists == Some(false);
        if object["kind"] == "ConfigMap" {
            failures.lacks_pod_dependency |= !objects.is_ticket_current;
            failures.keeps_template = !objects.is_ticket_current && objects.set.is_some();
            let is_equivalent = |stored: &build::BootstrapConfig| (stored.form, &stored.recover) == (ticket.form, &ticket.recover);
            failures.is_bootstrap_config_stale = !objects.ticket.as_ref().is_some_and(is_equivalent);
        }
    }
    for (version, kind, name) in build::unwanted(cluster, budget) {
        failures.note(apply::remove(client, cluster, applied, version, kind, &name).await)?;
    }
    failures.note(remove_surplus_services(client, cluster).await)?;
    Ok(())
}

/// Deletes the members' own Services that the spec no longer has.
async fn remove_surplus_services(client: &Client, cluster: &ValidatedCluster) -> kube::Result<()> {
    let api: Api<Service> = Api::namespaced(client.clone(), &cluster.namespace);
    let own = ListParams::default().labels(&format!("{},{}={}", build::MEMBER_LABEL, build::UID_LABEL, cluster.uid));
    let wanted = build::member_services(cluster);
    for service in api.list(&own).await? {
        if !wanted.iter().any(|wanted| wanted["metadata"]["name"] == service.name_any()) {
            api.discard(&service).await?;
        }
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
    let replicas = if objects.set.is_some() { observed.replicas() } else { plan::initial_replicas(observed) };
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
    status: &ClusterStatus,
) -> Vec<(Reason, String)> {
    let mut trouble = None;
    for member in observed.members.iter().flatten() {
        if let Some(pod) = member.slot.and_then(|slot| objects.pods.get(&slot))
            && let Err(error) = apply::label_role(&context.client, pod, status::role(member)).await
        {
            tracing::debug!(%error, pod = pod.name_any(), "cannot label the pod");
        }
    }
    let with_cluster =
        cluster.spec.storage.when_deleted == VolumePolicy::Delete && !claims::needs_finalizer(cluster, objects, status);
    let is_updated = |slot| observed.pod(slot).is_some_and(|pod| pod.is_server_ready && pod.current);
    // A cluster from an earlier operator has no record yet, and its members may wait for an update.
    let is_first_record = objects.claims.values().all(|claim| !claim.annotations().contains_key(IMAGE_ANNOTATION))
        && objects.images().all(|image| image == cluster.image);
    let are_updated =
        |members: &[view::Member]| members.iter().filter(|member| !member.learner).filter_map(|member| member.slot).all(is_updated);
    let is_image_proven = observed.members.as_deref().is_some_and(|members| is_first_record || are_updated(members));
    let has_formed =
        observed.formed || observed.slots.values().any(|place| place.pod.as_ref().is_some_and(|pod| pod.is_server_ready));
    for (slot, claim) in &objects.claims {
        // A reused claim keeps its labels until the cluster forms. If it holds data after all, it can then still be adopted.
        let is_reused = cluster.stamp == cluster.uid && objects.abandoned.contains_key(slot);
        if observed.volume(*slot).is_none_or(|volume| !volume.ours) || (is_reused && !has_formed) {
            continue;
        }
        if let Some(why) = volumes::stays(claim, cluster).or_else(|| volumes::refusal(claim, &cluster.spec.storage.size)) {
            trouble = Some((Reason::VolumeRefused, why));
        }
        let result = match claims::record(&context.client, cluster, claim, status, has_formed).await {
            Ok(false) => claims::tend(&context.client, cluster, claim, with_cluster, is_image_proven).await,
            other => other.map(drop),
        };
        match result {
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

#[cfg(test)]
mod tests;
