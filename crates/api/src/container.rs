//! Reads the state of a pod's containers by name, because admission webhooks add and reorder them. Pure.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};

/// The container of backup, restore and import pods.
pub const AGENT: &str = "agent";
/// The container of members.
pub const SERVER: &str = "quorate";
/// Kubernetes' reason for a container that ran out of memory.
pub const OOM_KILLED: &str = "OOMKilled";

/// Returns the statuses of the init containers, and then those of the others.
pub fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|status| status.init_container_statuses.iter().chain(&status.container_statuses).flatten())
}

/// Returns the pod's phase, or an empty string.
pub fn phase(pod: &Pod) -> &str {
    pod.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or_default()
}

/// Returns true if no container of the pod runs or will start.
pub fn has_ended(pod: &Pod) -> bool {
    matches!(phase(pod), "Succeeded" | "Failed")
}

/// Returns true if the container `name` runs.
pub fn is_running(pod: &Pod, name: &str) -> bool {
    statuses(pod).any(|container| container.name == name && container.state.as_ref().is_some_and(|state| state.running.is_some()))
}

/// Returns how the container ended, unless it runs or waits.
pub fn end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.as_ref()?.terminated.as_ref()
}

/// Returns how the pod's agent ended.
pub fn agent_end(pod: &Pod) -> Option<&ContainerStateTerminated> {
    statuses(pod).find(|container| container.name == AGENT).and_then(end)
}

/// Returns true if the agent has ended and another container keeps the pod from ending.
/// The kubelet stops native sidecars, which are init containers, by itself.
pub fn outlives_agent(pod: &Pod) -> bool {
    let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    !has_ended(pod) && agent_end(pod).is_some() && containers.any(|container| end(container).is_none())
}

/// Describes an OOM kill of the container `name`, with its limit and the setting to raise.
pub fn oom_kill(pod: &Pod, name: &str) -> String {
    let containers = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten().chain(&spec.containers));
    let limit = containers
        .filter(|container| container.name == name)
        .find_map(|container| container.resources.as_ref()?.limits.as_ref()?.get("memory"));
    let setting = if limit.is_some() { "limits.memory" } else { "requests.memory" };
    let field = match name {
        SERVER => format!("spec.resources.{setting}"),
        AGENT => format!(
            "spec.pods.resources.{setting} of the backup store, or resources.{setting} of the container agent in spec.podTemplate"
        ),
        _ => format!("that container's resources.{setting}"),
    };
    let cause = limit.map_or("without a memory limit".into(), |limit| format!("at its memory limit of {}", limit.0));
    format!("container {name} was {OOM_KILLED} {cause}: raise {field}")
}

/// Returns why an agent's pod failed. The agent's own failure takes precedence over that of another container.
pub fn failure(pod: &Pod) -> Option<String> {
    // Why the kubelet evicted or rejected the pod.
    let of_pod = || pod.status.as_ref()?.message.clone().filter(|_| phase(pod) == "Failed");
    let failed = statuses(pod).filter_map(|container| Some((container.name.as_str(), end(container)?)));
    let first = failed.filter(|(_, end)| end.exit_code != 0).min_by_key(|(name, _)| *name != AGENT);
    let Some((name, end)) = first.filter(|(name, _)| *name == AGENT || has_ended(pod)) else { return of_pod() };
    let exit = format!("container {name} exited with code {}", end.exit_code);
    Some(match end.message.as_deref().map(str::trim).filter(|message| !message.is_empty()) {
        _ if end.reason.as_deref() == Some(OOM_KILLED) => oom_kill(pod, name),
        Some(message) if name == AGENT => message.into(),
        Some(message) => format!("{exit}: {message}"),
        None => of_pod().map_or(exit.clone(), |why| format!("{exit}: {why}")),
    })
}
