//! Derives a Job's result from the container `agent`, and stops the containers that outlive it.
//!
//! Kubernetes judges a Job by all containers of its pods, including injected ones. Two rules correct that:
//! - A pod that outlives its agent gets a deadline. The kubelet then stops it, which frees its volumes and
//!   quota, and keeps its status and logs. The Job counts the pod as failed, and so retries a failed agent.
//! - A Job whose agent succeeded in a failed pod is suspended, so that it does not run again.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::container::{self, has_ended, outlives_agent};
use crate::kubernetes;
use crate::kubernetes::write::Write;
pub use quorate_api::job::{Progress, failed_at, has_finished, has_succeeded, pods, progress};
use quorate_api::job::{RESULT, dark, read};

/// Works like [`progress`], and applies the rules of this module. Reports success once the Job's pods
/// have ended, so that the caller need not look at the Job again.
pub async fn follow(client: &Client, job: &Job) -> kube::Result<Progress> {
    let pods = pods(client, job).await?;
    let progress = read(client, job, &pods).await;
    let rejection = stop_sidecars(client, &pods).await?;
    let message = match (&progress, &rejection) {
        (Progress::Done(message), _) => message.as_str(),
        (Progress::Unheard, _) => "",
        (Progress::Running(Some(why)), Some(error)) => {
            let why = format!("{why}; the Job cannot retry, because its pod cannot be stopped: {}", kubernetes::message(error));
            return Ok(if kubernetes::is_rejection(error) { Progress::Failed(why) } else { Progress::Running(Some(why)) });
        }
        _ => return Ok(progress),
    };
    let can_wait = rejection.is_none() && dark(client, &pods).await.is_none();
    // Suspending deletes the pods that have not ended, and with them the agent's log.
    if can_wait && pods.iter().any(|pod| has_succeeded(pod) && !has_ended(pod)) {
        return Ok(Progress::Running(None));
    }
    let is_final =
        has_finished(job) || job.annotations().contains_key(RESULT) || pods.iter().any(|pod| container::phase(pod) == "Succeeded");
    let rejection = if is_final { None } else { suspend(client, job, message).await? };
    // A retry that has already started must not touch a restored volume while its member runs.
    let has_retry = can_wait && rejection.is_none() && !pods.iter().all(has_ended);
    Ok(if has_retry { Progress::Running(None) } else { progress })
}

/// Gives each pod that outlives its agent a deadline that has passed. Returns the error if that is rejected.
pub async fn stop_sidecars(client: &Client, pods: &[Pod]) -> kube::Result<Option<kube::Error>> {
    let has_deadline = |pod: &Pod| pod.spec.as_ref().is_some_and(|spec| spec.active_deadline_seconds == Some(1));
    let mut first = None;
    for pod in pods.iter().filter(|pod| outlives_agent(pod) && !has_deadline(pod)) {
        let api: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
        let patch = json!({"metadata": {"uid": pod.uid()}, "spec": {"activeDeadlineSeconds": 1}});
        first = first.or(rejection(&pod.name_any(), api.merge(&pod.name_any(), &patch).await)?);
    }
    Ok(first)
}

/// Records `message` on the Job and suspends it. Returns the error if the API server rejects that.
async fn suspend(client: &Client, job: &Job, message: &str) -> kube::Result<Option<kube::Error>> {
    let api: Api<Job> = Api::namespaced(client.clone(), &job.namespace().unwrap_or_default());
    let patch = json!({"metadata": {"uid": job.uid(), "annotations": {RESULT: message}}, "spec": {"suspend": true}});
    rejection(&job.name_any(), api.merge(&job.name_any(), &patch).await)
}

fn rejection<T>(name: &str, result: kube::Result<T>) -> kube::Result<Option<kube::Error>> {
    match result {
        Err(error) if kubernetes::is_denial(&error) => {
            tracing::warn!(name, %error, "cannot stop the pod or Job of a finished agent");
            Ok(Some(error))
        }
        other => other.map(|_| None),
    }
}

#[cfg(test)]
mod tests;
