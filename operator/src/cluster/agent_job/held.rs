//! What keeps a pod from its work: no node takes it, its image does not come, its volume is not there, a quota or a policy refuses it.

use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client};

/// How long a pod may take to start before it is asked why, seconds.
const STARTS_WITHIN: i64 = 30;

/// Why the pod of this Job or Deployment does not work, when it should by now. None while it does, or nobody knows.
pub async fn why(client: &Client, maker: &ObjectMeta, pods: &[Pod], now: Timestamp) -> Option<String> {
    let phase = |pod: &Pod| pod.status.as_ref().and_then(|status| status.phase.clone()).unwrap_or_default();
    let alive = pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none() && !["Succeeded", "Failed"].contains(&phase(pod).as_str()));
    let newest = alive.max_by_key(|pod| pod.metadata.creation_timestamp.clone());
    let about = newest.map_or(maker, |pod| &pod.metadata);
    let made = about.creation_timestamp.as_ref()?.0;
    if newest.is_some_and(|pod| phase(pod) == "Running") || now.as_second() - made.as_second() < STARTS_WITHIN {
        return None;
    }
    if let Some(told) = newest.and_then(told) {
        return Some(told);
    }
    let warned = warned(client, maker.namespace.as_deref()?, about.uid.as_deref()?).await?;
    Some(match newest {
        Some(_) => format!("its pod does not start: {warned}"),
        None => format!("its pod is rejected: {warned}"),
    })
}

/// What the pod itself tells.
pub fn told(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let placed =
        status.conditions.iter().flatten().find(|condition| condition.type_ == "PodScheduled" && condition.status == "False");
    if let Some(placed) = placed {
        return Some(format!("its pod cannot be scheduled: {}", placed.message.as_deref().unwrap_or("no reason given")));
    }
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    containers.find_map(|container| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting.reason.as_deref().filter(|reason| !["ContainerCreating", "PodInitializing"].contains(reason))?;
        let last_line = || container.last_state.as_ref()?.terminated.as_ref()?.message.as_deref()?.lines().last();
        let message = last_line().filter(|_| reason == "CrashLoopBackOff").or(waiting.message.as_deref());
        let message = message.map(|message| format!(": {message}")).unwrap_or_default();
        Some(format!("its container {} does not start: {reason}{message}", container.name))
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::fake::Fake;

    /// Whatever holds a pod up is told once it has had time to start; one that works or is only starting says nothing.
    #[tokio::test]
    async fn what_is_told() {
        let fake = Fake::default();
        let event =
            |at: &str, message: &str| json!({"metadata": {}, "involvedObject": {}, "lastTimestamp": at, "message": message});
        let events = [event("2026-12-01T10:00:02Z", "exceeded quota:\n limits.cpu"), event("2026-12-01T10:00:01Z", "older")];
        fake.put("/api/v1/namespaces/ns/events", json!({"kind": "EventList", "apiVersion": "v1", "metadata": {}, "items": events}));
        let client = fake.client().await;
        let made = json!({"name": "x", "namespace": "ns", "uid": "u", "creationTimestamp": "2026-12-01T10:00:00Z"});
        let job: ObjectMeta = serde_json::from_value(made.clone()).unwrap();
        let ask = async |status: Option<Value>, after: i64| {
            let now = Timestamp::from_second("2026-12-01T10:00:00Z".parse::<Timestamp>().unwrap().as_second() + after).unwrap();
            let pods = status.map(|status| serde_json::from_value::<Pod>(json!({"metadata": made, "status": status})).unwrap());
            why(&client, &job, pods.as_slice(), now).await.unwrap_or_default()
        };
        let waits = |state: Value| json!({"phase": "Pending", "containerStatuses": [{"name": "agent", "ready": false, "restartCount": 0, "image": "", "imageID": "", "state": state}]});
        let unplaced = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available"}]});
        let pulling = waits(json!({"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}));
        let creating = waits(json!({"waiting": {"reason": "ContainerCreating"}}));
        assert_eq!(ask(None, 31).await, "its pod is rejected: exceeded quota: limits.cpu");
        assert_eq!(ask(Some(unplaced.clone()), 31).await, "its pod cannot be scheduled: 0/3 nodes are available");
        assert_eq!(ask(Some(pulling), 31).await, "its container agent does not start: ImagePullBackOff: no such image");
        assert_eq!(ask(Some(creating), 31).await, "its pod does not start: exceeded quota: limits.cpu");
        assert_eq!(ask(Some(unplaced), 29).await, "");
        assert_eq!(ask(Some(json!({"phase": "Running"})), 1000).await, "");
    }
}
