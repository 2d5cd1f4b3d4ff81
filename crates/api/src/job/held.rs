//! What keeps a pod from its work: no node takes it, its image does not come, its volume is not there, a quota or a policy refuses it.

use k8s_openapi::api::core::v1::{ContainerStatus, Event, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client};

use crate::container::{self, AGENT, OOM_KILLED};

/// How long a pod may take to start before it is asked why, seconds.
const STARTS_WITHIN: i64 = 30;

/// Reasons of a waiting container that do not pass without a change.
const PERMANENT: [&str; 4] = ["InvalidImageName", "ErrImageNeverPull", "ImagePullBackOff", "CreateContainerConfigError"];

/// Why a pod, or one of its containers, does not start.
#[derive(Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// Names the container and the cause.
    pub message: String,
    /// The cause does not pass without a change.
    pub is_permanent: bool,
}

/// Returns why the agent of the Job or Deployment `maker` has not started, once it should have.
pub async fn why(client: &Client, maker: &ObjectMeta, pods: &[Pod], now: Timestamp) -> Option<String> {
    let alive = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none() && !container::has_ended(pod));
    let newest = alive.max_by_key(|pod| pod.metadata.creation_timestamp.clone());
    let about = newest.map_or(maker, |pod| &pod.metadata);
    let made = about.creation_timestamp.as_ref()?.0;
    let has_started = |pod: &Pod| container::is_running(pod, AGENT) || container::agent_end(pod).is_some();
    if newest.is_some_and(has_started) || now.as_second() - made.as_second() < STARTS_WITHIN {
        return None;
    }
    if let Some(obstacle) = newest.and_then(|pod| obstacle(pod, AGENT)) {
        return Some(obstacle.message);
    }
    let mut init = newest.and_then(|pod| pod.status.as_ref()?.init_container_statuses.as_ref()).into_iter().flatten();
    // A native sidecar keeps running after it has started, so the last running one blocks the pod.
    if let Some(init) = init.rfind(|init| !init.ready && init.state.as_ref().is_some_and(|state| state.running.is_some())) {
        return Some(format!("its pod waits for the init container {}", init.name));
    }
    let warned = warned(client, maker.namespace.as_deref()?, about.uid.as_deref()?).await?;
    Some(match newest {
        Some(_) => format!("its pod does not start: {warned}"),
        None => format!("its pod is rejected: {warned}"),
    })
}

/// Returns the obstacle that the pod's status shows. That of the container `main` takes precedence.
pub fn obstacle(pod: &Pod, main: &str) -> Option<Obstacle> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    if let Some(placed) = conditions.find(|condition| condition.type_ == "PodScheduled" && condition.status == "False") {
        let message = format!("its pod cannot be scheduled: {}", placed.message.as_deref().unwrap_or("no reason given"));
        return Some(Obstacle { message, is_permanent: false });
    }
    let all = container::statuses(pod).filter_map(|status| Some((status.name != main, of_container(pod, status)?)));
    all.min_by_key(|(is_other, _)| *is_other).map(|(_, obstacle)| obstacle)
}

fn of_container(pod: &Pod, status: &ContainerStatus) -> Option<Obstacle> {
    let (name, state) = (&status.name, status.state.as_ref()?);
    let last_end = state.terminated.as_ref().or_else(|| status.last_state.as_ref()?.terminated.as_ref());
    let reason = state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref());
    let reason = reason.filter(|reason| !["ContainerCreating", "PodInitializing"].contains(reason));
    // A crash loop passes through all three states. Once the container has started, the last end is history.
    let crash = last_end.filter(|end| {
        end.exit_code != 0 && status.started != Some(true) && reason.is_none_or(|reason| reason == "CrashLoopBackOff")
    });
    if crash.is_some_and(|end| end.reason.as_deref() == Some(OOM_KILLED)) {
        return Some(Obstacle {
            message: format!("its {}", container::oom_kill(pod, name)),
            is_permanent: status.restart_count > 1,
        });
    }
    let reason = reason?;
    let last_line = crash.and_then(|end| end.message.as_deref()?.lines().last());
    let detail = last_line.or(state.waiting.as_ref()?.message.as_deref()).map(|detail| format!(": {detail}")).unwrap_or_default();
    Some(Obstacle {
        message: format!("its container {name} does not start: {reason}{detail}"),
        is_permanent: PERMANENT.contains(&reason),
    })
}

/// The newest warning about an object. Without the right to read events there is none.
pub async fn warned(client: &Client, namespace: &str, uid: &str) -> Option<String> {
    let events: Api<Event> = Api::namespaced(client.clone(), namespace);
    let about = ListParams::default().fields(&format!("involvedObject.uid={uid},type=Warning"));
    let events = events.list(&about).await.ok()?.items;
    let at = |event: &Event| {
        let series = event.series.as_ref().and_then(|series| series.last_observed_time.as_ref()).map(|time| time.0);
        series.or(event.last_timestamp.as_ref().map(|time| time.0)).or(event.event_time.as_ref().map(|time| time.0))
    };
    let newest = events.into_iter().max_by_key(at)?;
    newest.message.map(|message| message.split_whitespace().collect::<Vec<_>>().join(" "))
}
