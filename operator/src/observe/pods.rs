//! Interprets the status of a pod. Pure.

use super::{resize, seconds};
use crate::build::{self, TEMPLATE_ANNOTATION};
use crate::spec::version_of;
use crate::{container, view};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

pub(super) fn pod_view(pod: &Pod, template: &str) -> view::Pod {
    let status = pod.status.clone().unwrap_or_default();
    let ready = ready_condition(pod);
    let container = status.container_statuses.iter().flatten().find(|container| container.name == "quorate");
    let ended = container.and_then(|container| {
        let last =
            |state: &Option<k8s_openapi::api::core::v1::ContainerState>| Some(state.as_ref()?.terminated.as_ref()?.exit_code);
        last(&container.state).or_else(|| last(&container.last_state))
    });
    let made = pod.metadata.creation_timestamp.as_ref();
    let since = ready.and_then(|condition| condition.last_transition_time.as_ref()).or(made);
    view::Pod {
        uid: pod.uid().unwrap_or_default(),
        ready: is_ready(pod),
        is_server_ready: is_server_ready(pod),
        has_sidecars: has_sidecars(pod),
        since: since.map_or(0, seconds),
        terminating: pod.metadata.deletion_timestamp.is_some(),
        current: pod.annotations().get(TEMPLATE_ANNOTATION).map(String::as_str) == Some(template)
            && !resize::is_refused(pod)
            && image_of(pod).is_some(),
        resizable: false,
        running: running(pod),
        at_gate: false,
        up_since: container
            .and_then(|container| container.state.as_ref()?.running.as_ref()?.started_at.as_ref())
            .map_or(0, seconds),
        exit_code: ended,
        restarts: container.map_or(0, |container| u32::try_from(container.restart_count).unwrap_or(0)),
        is_unschedulable: unschedulable(pod),
        node_lost: false,
        node_off: None,
        version: image_of(pod).map(version_of).unwrap_or_default(),
        strange_image: false,
    }
}

pub(super) fn ready_condition(pod: &Pod) -> Option<&k8s_openapi::api::core::v1::PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == "Ready")
}

/// A pod without the server's container does not count, even if Kubernetes calls it ready.
pub fn is_ready(pod: &Pod) -> bool {
    image_of(pod).is_some() && ready_condition(pod).is_some_and(|condition| condition.status == "True")
}

/// Returns true if the server passes its readiness probe. When a node stops reporting, Kubernetes
/// resets only the pod's condition, so the container's status counts only if a sidecar or a
/// readiness gate explains the unready pod.
pub(super) fn is_server_ready(pod: &Pod) -> bool {
    let (Some(spec), Some(status)) = (&pod.spec, &pod.status) else { return false };
    let containers = || container::statuses(pod);
    let is_met = |gate: &str| status.conditions.iter().flatten().any(|known| known.type_ == gate && known.status == "True");
    let is_held_back = containers().any(|container| !container.ready)
        || spec.readiness_gates.iter().flatten().any(|gate| !is_met(&gate.condition_type));
    is_ready(pod) || (is_held_back && containers().any(|container| container.name == "quorate" && container.ready))
}

pub(super) fn has_sidecars(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| {
        spec.containers.len() > 1
            || spec.init_containers.iter().flatten().any(|container| container.restart_policy.as_deref() == Some("Always"))
            || spec.readiness_gates.as_ref().is_some_and(|gates| !gates.is_empty())
    })
}

pub(super) fn image_of(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.containers.iter().find(|container| container.name == "quorate")?.image.as_deref()
}

/// The container runs.
pub(super) fn running(pod: &Pod) -> bool {
    container::is_running(pod, build::pod_template::SERVER)
}

pub(super) fn unschedulable(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    let mut placed = conditions.into_iter().flatten().filter(|condition| condition.type_ == "PodScheduled");
    placed.any(|condition| condition.status == "False" && condition.reason.as_deref() == Some("Unschedulable"))
}
