//! Finds Kubernetes' own reason why a member's pod does not start.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{Client, ResourceExt};

use super::{ObservedObjects, volumes};
use crate::agent::job::held;
use crate::build::pod_template::SERVER;
use crate::kubernetes::dry_run;
use crate::spec::ValidatedCluster;
use crate::view::{ClusterView, Kind, Operation, Seconds};
use crate::{build, container, kubernetes, observe};

/// A pod that is younger than this is only starting.
const GRACE: Seconds = 10;

/// Why a pod does not start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartFailure {
    /// Names the pod and the cause.
    pub message: String,
    /// False while the cause may pass by itself, for example when an autoscaler adds a node.
    pub needs_action: bool,
}

/// Returns the first failure, and prefers one that needs action.
pub(crate) async fn find(
    client: &Client,
    cluster: &ValidatedCluster,
    objects: &ObservedObjects,
    observed: &ClusterView,
) -> Option<StartFailure> {
    let mut first = None;
    let may_have_deleted_a_pod =
        |operation: &Operation| operation.kind != Kind::Form && observed.now - operation.step_started < GRACE;
    for slot in 0..observed.replicas() {
        let claim = objects.claims.get(&slot);
        let failure = match objects.pods.get(&slot) {
            Some(_) if observed.pod(slot).is_some_and(|pod| pod.ready || pod.terminating) => None,
            Some(pod) => of_pod(client, cluster, pod, claim, observed.now).await,
            // The quota of a pod that was just deleted is not free yet.
            None if observed.operation.as_ref().is_some_and(may_have_deleted_a_pod) => None,
            None => rejection(client, cluster, objects, claim.is_none()).await.map(|cause| (cause, true)),
        };
        let Some((cause, needs_action)) = failure else { continue };
        let is_spare = slot == cluster.replicas() && objects.claims.values().any(|claim| volumes::is_outdated(claim, cluster));
        let role = if is_spare { ", the spare for the new storage class (spec.storage.spareMember)," } else { "" };
        let message = match objects.pods.get(&slot).is_some_and(has_started_server) {
            true => format!("pod {}{role} is not ready: {cause}", cluster.pod(slot)),
            false => format!("member {}{role} does not start: {cause}", cluster.pod(slot)),
        };
        let failure = StartFailure { message, needs_action };
        if needs_action {
            return Some(failure);
        }
        first = first.or(Some(failure));
    }
    first
}

/// Returns true if the member has passed its startup probe, so that the cause is another container.
fn has_started_server(pod: &Pod) -> bool {
    container::statuses(pod).any(|status| status.name == SERVER && status.started == Some(true))
}

/// Repeats the requests of the StatefulSet's controller. Its events could describe an earlier spec.
async fn rejection(client: &Client, cluster: &ValidatedCluster, objects: &ObservedObjects, needs_claim: bool) -> Option<String> {
    let requests = async {
        if needs_claim {
            let claim = build::claim(cluster, "", &objects.claim_size(cluster));
            dry_run::create(client, cluster, claim, dry_run::Replaces::Nothing).await?;
        }
        dry_run::member(client, cluster, None).await
    };
    requests.await.err().filter(kubernetes::is_rejection).map(|error| kubernetes::message(&error))
}

async fn of_pod(
    client: &Client,
    cluster: &ValidatedCluster,
    pod: &Pod,
    claim: Option<&PersistentVolumeClaim>,
    now: Seconds,
) -> Option<(String, bool)> {
    let age = now - observe::seconds(pod.metadata.creation_timestamp.as_ref()?);
    if age < GRACE {
        return None;
    }
    let is_pending = pod.status.as_ref()?.phase.as_deref() == Some("Pending");
    let is_late = is_pending && age >= cluster.spec.update.deadline_seconds;
    if let Some(claim) = claim.filter(|claim| volumes::is_unused(claim))
        && let Some(warning) = held::warned(client, &cluster.namespace, &claim.uid()?).await
    {
        return Some((format!("volume claim {}: {warning}", claim.name_any()), is_late || warning.ends_with("not found")));
    }
    match held::obstacle(pod, SERVER) {
        Some(obstacle) => Some((obstacle.message, is_late || obstacle.is_permanent)),
        None if is_pending => Some((held::warned(client, &cluster.namespace, &pod.uid()?).await?, is_late)),
        None => None,
    }
}
