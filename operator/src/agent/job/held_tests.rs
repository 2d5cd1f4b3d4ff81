//! Tests of `quorate_api::job::held`, which need the fake API server.

use serde_json::{Value, json};

use crate::kubernetes::fake::Fake;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::ObjectMeta;
use quorate_api::job::held::*;

/// Whatever holds a pod up is told once it has had time to start; one that works or is only starting says nothing.
#[tokio::test]
async fn what_is_told() {
    let fake = Fake::default();
    let event = |at: &str, message: &str| json!({"metadata": {}, "involvedObject": {}, "lastTimestamp": at, "message": message});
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
    assert_eq!(ask(Some(waits(json!({"running": {}}))), 1000).await, "");
}

#[test]
fn oom_kill_is_named_in_every_state_of_a_crash_loop() {
    let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    let obstacle_of = |name: &str, state: Value, started: bool| {
        let status = json!({"name": name, "ready": false, "restartCount": 2, "image": "", "imageID": "", "started": started,
            "state": state, "lastState": killed});
        let containers = json!([{"name": "proxy"}, {"name": "quorate", "resources": {"limits": {"memory": "6Mi"}}}]);
        let pod = json!({"spec": {"containers": containers}, "status": {"containerStatuses": [status]}});
        obstacle(&serde_json::from_value(pod).unwrap(), "quorate")
    };
    let message = "its container quorate was OOMKilled at its memory limit of 6Mi: raise spec.resources.limits.memory";
    for state in [json!({"waiting": {"reason": "CrashLoopBackOff"}}), json!({"running": {}}), killed.clone()] {
        assert_eq!(obstacle_of("quorate", state, false), Some(Obstacle { message: message.into(), is_permanent: true }));
    }
    assert_eq!(obstacle_of("quorate", json!({"running": {}}), true), None);
    let pulling = obstacle_of("quorate", json!({"waiting": {"reason": "ImagePullBackOff"}}), false).unwrap();
    assert_eq!(pulling.message, "its container quorate does not start: ImagePullBackOff");
    let sidecar = obstacle_of("proxy", killed.clone(), false).unwrap().message;
    assert_eq!(
        sidecar,
        "its container proxy was OOMKilled without a memory limit: raise that container's resources.requests.memory"
    );
}
