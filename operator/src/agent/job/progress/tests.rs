//! Jobs whose pods have injected containers.

use serde_json::Value;

use super::*;
use crate::kubernetes::fake::Fake;
use quorate_cli::exit_code;

const JOB: &str = "/apis/batch/v1/namespaces/ns/jobs/j";
const PODS: &str = "/api/v1/namespaces/ns/pods";

fn running() -> Value {
    json!({"running": {}})
}

fn waiting(reason: &str) -> Value {
    json!({"waiting": {"reason": reason}})
}

fn exited(code: i32, message: &str) -> Value {
    json!({"terminated": {"exitCode": code, "message": message}})
}

fn status(name: &str, state: Value) -> Value {
    json!({"name": name, "ready": false, "restartCount": 0, "image": "", "imageID": "", "state": state})
}

/// Returns a pod whose first container is an injected proxy.
fn pod(phase: &str, proxy: Value, agent: Value) -> Value {
    json!({
        "metadata": {"name": "p", "namespace": "ns", "uid": "p", "creationTimestamp": "2020-01-01T00:00:00Z"},
        "spec": {"containers": [{"name": "proxy"}, {"name": "agent", "resources": {"limits": {"memory": "64Mi"}}}]},
        "status": {"phase": phase, "containerStatuses": [status("proxy", proxy), status("agent", agent)]},
    })
}

fn with_job(condition: Option<&str>) -> Fake {
    let fake = Fake::default();
    let conditions = Vec::from_iter(condition.map(|kind| json!({"type": kind, "status": "True", "message": "backoff limit"})));
    fake.put(JOB, json!({"metadata": {"name": "j", "namespace": "ns", "uid": "j"}, "status": {"conditions": conditions}}));
    fake
}

async fn follow_with(fake: &Fake, pods: &[Value]) -> Progress {
    fake.put(PODS, json!({"metadata": {}, "items": pods}));
    follow(&fake.client().await, &serde_json::from_value(fake.get(JOB).unwrap()).unwrap()).await.unwrap()
}

fn is_stopped(fake: &Fake) -> bool {
    fake.get(&format!("{PODS}/p")).is_some_and(|pod| pod["spec"]["activeDeadlineSeconds"] == 1)
}

fn is_suspended(fake: &Fake) -> bool {
    fake.get(JOB).unwrap()["spec"]["suspend"] == true
}

#[tokio::test]
async fn pod_that_outlives_a_successful_agent_is_stopped_and_the_result_is_kept() {
    for proxy in [running(), waiting("ImagePullBackOff")] {
        let fake = with_job(None);
        assert_eq!(follow_with(&fake, &[pod("Running", proxy, exited(0, "result"))]).await, Progress::Running(None));
        assert!(is_stopped(&fake) && !is_suspended(&fake));
        assert_eq!(
            follow_with(&fake, &[pod("Failed", exited(143, ""), exited(0, "result"))]).await,
            Progress::Done("result".into())
        );
        assert!(is_suspended(&fake));
        assert_eq!(follow_with(&fake, &[]).await, Progress::Done("result".into()));
    }
}

#[tokio::test]
async fn job_without_a_lasting_sidecar_is_not_changed() {
    let fake = with_job(None);
    assert_eq!(follow_with(&fake, &[pod("Running", exited(0, ""), exited(0, "result"))]).await, Progress::Running(None));
    assert_eq!(follow_with(&fake, &[pod("Succeeded", exited(0, ""), exited(0, "result"))]).await, Progress::Done("result".into()));
    assert_eq!(fake.writes(), Vec::<String>::new());
    assert_eq!(follow_with(&with_job(Some("Complete")), &[]).await, Progress::Unheard);
}

#[tokio::test]
async fn failed_sidecar_neither_fails_nor_repeats_a_successful_agent() {
    let first = pod("Failed", exited(1, "no control plane"), exited(0, "result"));
    assert_eq!(follow_with(&with_job(Some("Failed")), std::slice::from_ref(&first)).await, Progress::Done("result".into()));
    let fake = with_job(None);
    assert_eq!(follow_with(&fake, &[first.clone(), pod("Running", running(), running())]).await, Progress::Running(None));
    assert!(is_suspended(&fake));
    assert_eq!(follow_with(&fake, &[first]).await, Progress::Done("result".into()));
}

#[tokio::test]
async fn pod_that_outlives_a_failed_agent_is_stopped_so_that_the_job_retries() {
    let fake = with_job(None);
    let progress = follow_with(&fake, &[pod("Running", running(), exited(1, "no bucket\n"))]).await;
    assert_eq!(progress, Progress::Running(Some("no bucket".into())));
    assert!(is_stopped(&fake) && !is_suspended(&fake));
    let refuted = pod("Failed", exited(143, "bye"), exited(exit_code::REFUTED, "wrong hash"));
    assert_eq!(follow_with(&with_job(Some("Failed")), &[refuted]).await, Progress::Refuted("wrong hash".into()));
}

#[tokio::test]
async fn rejected_cleanup_does_not_hang_the_result() {
    let fake = with_job(None);
    fake.reject("/", 403);
    assert_eq!(follow_with(&fake, &[pod("Running", running(), exited(0, "result"))]).await, Progress::Done("result".into()));
    let progress = follow_with(&fake, &[pod("Running", running(), exited(1, "no bucket"))]).await;
    assert!(matches!(&progress, Progress::Failed(why) if why.starts_with("no bucket; the Job cannot retry")), "{progress:?}");
}

#[tokio::test]
async fn overloaded_api_server_does_not_end_the_retries() {
    let fake = with_job(None);
    fake.reject("/", 500);
    let progress = follow_with(&fake, &[pod("Running", running(), exited(1, "no bucket"))]).await;
    assert!(
        matches!(&progress, Progress::Running(Some(why)) if why.starts_with("no bucket; the Job cannot retry")),
        "{progress:?}"
    );
}

#[tokio::test]
async fn broken_sidecar_does_not_affect_a_running_agent() {
    for (phase, proxy) in [("Pending", waiting("ImagePullBackOff")), ("Running", exited(1, "crashed"))] {
        let fake = with_job(None);
        assert_eq!(follow_with(&fake, &[pod(phase, proxy, running())]).await, Progress::Running(None));
        assert_eq!(fake.writes(), Vec::<String>::new());
    }
}

#[tokio::test]
async fn init_container_that_blocks_the_agent_is_named() {
    let with_init = |phase, state| {
        let mut pod = pod(phase, waiting("PodInitializing"), waiting("PodInitializing"));
        pod["status"]["initContainerStatuses"] = json!([status("vault", state)]);
        [pod]
    };
    let held = follow_with(&with_job(None), &with_init("Pending", running())).await;
    assert_eq!(held, Progress::Held("its pod waits for the init container vault".into()));
    let failed = follow_with(&with_job(Some("Failed")), &with_init("Failed", exited(exit_code::REFUTED, "sealed"))).await;
    assert_eq!(failed, Progress::Failed(format!("container vault exited with code {}: sealed", exit_code::REFUTED)));
}

#[tokio::test]
async fn oom_kill_of_an_agent_names_the_limit_and_the_field() {
    let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "message": "a line of the log"}});
    let progress = follow_with(&with_job(Some("Failed")), &[pod("Failed", exited(0, ""), killed)]).await;
    let expected = "container agent was OOMKilled at its memory limit of 64Mi: raise spec.pods.resources.limits.memory";
    assert!(matches!(&progress, Progress::Failed(why) if why.starts_with(expected)), "{progress:?}");
}
