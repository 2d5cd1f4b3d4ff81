//! Builds, creates and deletes the Jobs in which the agent runs.
//!
//! Invariant: only one pod of a Job works at a time, because two would write one object or fill one volume.

pub mod deployment;
#[cfg(test)]
mod held_tests;
pub mod image;
pub mod pod;
pub mod progress;
pub mod references;

use k8s_openapi::api::batch::v1::Job;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

pub use quorate_api::job::held;

use self::pod::{AgentJob, template};
pub use self::progress::{Progress, failed_at, follow, progress};
use crate::kubernetes;
use crate::kubernetes::write::{self, Write};
use quorate_cli::exit_code;

/// Tries of a Job before it counts as failed.
const TRIES: u32 = 3;
/// A Job that takes longer than this is given up, seconds.
const DEADLINE: u32 = 6 * 3600;

/// Labels of the agent's pods.
pub fn labels() -> serde_json::Map<String, serde_json::Value> {
    let labels = [("app.kubernetes.io/name", "quorate-agent"), ("app.kubernetes.io/managed-by", "quorate-operator")];
    labels.into_iter().map(|(key, value)| (key.to_string(), value.into())).collect()
}

/// The Job.
pub fn job(worker: &AgentJob<'_>) -> Value {
    job_of(worker, TRIES)
}

/// The Job, tried again so many times.
pub fn job_of(worker: &AgentJob<'_>, tries: u32) -> Value {
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": worker.name, "namespace": worker.cluster.namespace, "labels": worker.labels, "ownerReferences": [worker.owner]},
        "spec": {
            "backoffLimit": tries, "activeDeadlineSeconds": DEADLINE,
            // A pod that is told to end, or whose node is out of reach, may still be at it.
            "podReplacementPolicy": "Failed",
            // What is wrong with the backup itself is so at every try.
            "podFailurePolicy": {"rules": [
                {"action": "FailJob", "onExitCodes": {"containerName": "agent", "operator": "In", "values": [exit_code::REFUTED]}},
                // A node that is drained says nothing of the work.
                {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
            ]},
            "template": template(worker, "Never"),
        },
    });
    crate::build::inherited::workload(worker.cluster, job)
}

/// Creates a Job unless it exists. Returns the reason if the API server rejects it.
pub async fn create(client: &Client, namespace: &str, job: &Value) -> kube::Result<Option<String>> {
    match write::create(client, namespace, job, &PostParams::default()).await {
        Err(error) if kubernetes::is_rejection(&error) => {
            Ok(Some(format!("cannot create the Job: {}", kubernetes::message(&error))))
        }
        other => other.map(|()| None),
    }
}

/// Deletes a Job that has come to its end, so that it can be made anew. What the agent did is found done by the next.
pub async fn forget(client: &Client, job: &Job) -> kube::Result<()> {
    let jobs: Api<Job> = Api::namespaced(client.clone(), &job.namespace().unwrap_or_default());
    jobs.discard(job).await
}

/// What is done, and why it is done once more.
pub fn trying(what: &str, failed: Option<&str>) -> String {
    match failed {
        Some(why) => format!("{what}; retrying because: {why}"),
        None => what.to_string(),
    }
}
