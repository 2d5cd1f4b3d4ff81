//! Derives a Job's result from its container `agent`.

pub mod held;

use k8s_openapi::api::batch::v1::{Job, JobCondition};
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::container::{self, agent_end, has_ended};
use quorate_cli::exit_code;

/// Seconds for which a node may be silent before its work starts again elsewhere.
const DARK_AFTER: i64 = 300;

/// The annotation of a suspended Job that holds the termination message of its successful agent.
pub const RESULT: &str = "quorate.io/agent-result";

/// The state of a Job's agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The agent runs or is about to. Holds the cause of the previous attempt's failure.
    Running(Option<String>),
    /// The agent should have started, and has not for this reason.
    Held(String),
    /// The agent's node, which has this name, stopped reporting long ago.
    Dark(String),
    /// The agent succeeded with this termination message.
    Done(String),
    /// The agent succeeded without a message, or its pod was deleted before the message was read.
    Unheard,
    /// The last attempt failed for this reason.
    Failed(String),
    /// The agent found the backup's contents wrong, for this reason.
    Refuted(String),
}

/// Returns the state of the Job's agent. Changes nothing.
pub async fn progress(client: &Client, job: &Job) -> kube::Result<Progress> {
    Ok(read(client, job, &pods(client, job).await?).await)
}

/// Returns the Job's pods.
pub async fn pods(client: &Client, job: &Job) -> kube::Result<Vec<Pod>> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &job.namespace().unwrap_or_default());
    // An earlier Job may have had the same name.
    let own = format!("batch.kubernetes.io/controller-uid={}", job.uid().unwrap_or_default());
    Ok(api.list(&ListParams::default().labels(&own)).await?.items)
}

/// Returns true if the pod's agent has exited with 0.
pub fn has_succeeded(pod: &Pod) -> bool {
    agent_end(pod).is_some_and(|end| end.exit_code == 0)
}

/// Returns true if the Job is complete or has failed.
pub fn has_finished(job: &Job) -> bool {
    condition(job, "Complete").or(condition(job, "Failed")).is_some()
}

/// Returns when the Job failed.
pub fn failed_at(job: &Job) -> Option<Timestamp> {
    condition(job, "Failed")?.last_transition_time.as_ref().map(|time| time.0)
}

fn condition<'a>(job: &'a Job, kind: &str) -> Option<&'a JobCondition> {
    job.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == kind && condition.status == "True")
}

pub async fn read(client: &Client, job: &Job, pods: &[Pod]) -> Progress {
    let created = |pod: &&Pod| pod.creation_timestamp();
    let success = pods.iter().filter(|pod| has_succeeded(pod)).min_by_key(created).and_then(agent_end);
    let recorded = job.annotations().get(RESULT);
    if recorded.is_some() || success.is_some() || condition(job, "Complete").is_some() {
        let message = recorded.or_else(|| success?.message.as_ref());
        return message.filter(|message| !message.trim().is_empty()).cloned().map_or(Progress::Unheard, Progress::Done);
    }
    let last_failed = pods.iter().filter(|pod| container::failure(pod).is_some()).max_by_key(created);
    let why = last_failed.and_then(container::failure);
    if let Some(failed) = condition(job, "Failed") {
        let why = why.or(failed.message.clone()).unwrap_or_default();
        let is_refuted = last_failed.and_then(agent_end).is_some_and(|end| end.exit_code == exit_code::REFUTED);
        return if is_refuted { Progress::Refuted(why) } else { Progress::Failed(why) };
    }
    // Kubernetes marks the pods of a silent node as not ready, so a ready pod needs no check.
    if job.status.as_ref().and_then(|status| status.ready).unwrap_or(0) == 0 {
        if let Some(node) = dark(client, pods).await {
            return Progress::Dark(node);
        }
        if let Some(why) = held::why(client, &job.metadata, pods, Timestamp::now()).await {
            return Progress::Held(why);
        }
    }
    Progress::Running(why)
}

/// Returns the node of an unfinished pod that has been silent for [`DARK_AFTER`].
pub async fn dark(client: &Client, pods: &[Pod]) -> Option<String> {
    for pod in pods.iter().filter(|pod| !has_ended(pod)) {
        if node_off_since(client, pod).await.is_some_and(|since| Timestamp::now().as_second() - since >= DARK_AFTER) {
            return pod.spec.as_ref()?.node_name.clone();
        }
    }
    None
}

/// Since when the node of a pod has not been heard of (its condition Ready is Unknown). None while it answers, and without the right to
/// list nodes.
pub async fn node_off_since(client: &Client, pod: &Pod) -> Option<i64> {
    let name = pod.spec.as_ref()?.node_name.as_ref()?;
    let named = ListParams::default().fields(&format!("metadata.name={name}")).limit(1);
    let node = Api::<Node>::all(client.clone()).list(&named).await.ok()?.items.pop()?;
    let ready = node.status?.conditions?.into_iter().find(|condition| condition.type_ == "Ready")?;
    let since = ready.last_transition_time.as_ref().filter(|_| ready.status == "Unknown").map(|time| time.0.as_second())?;
    // Whoever has been waiting for the node does not give it up in the moment in which somebody deletes the pod.
    Some(pod.metadata.deletion_timestamp.as_ref().map_or(since, |at| since.max(at.0.as_second())))
}
