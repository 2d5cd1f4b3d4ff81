//! One QuorateTask: checks what it names, hands it to its cluster's reconciles by admitting it, and tells how far they are.
//!
//! Nothing is done to a cluster here: only its own reconciles do that, one thing at a time, with the journal in the cluster's status.

use std::time::Duration;

use kube::{Api, ResourceExt};

use crate::conditions::{self, LifecycleFields, PhaseUpdate};
use crate::context::ReconcileContext;
use crate::crd::status::{ClusterStatus, OldVolume};
use crate::crd::task::{QuorateTaskSpec, RetainedVolume, TaskStatus, TaskType};
use crate::crd::{QuorateCluster, QuorateTask};
use crate::error::Error;
use crate::names::{Phase, Reason};
use crate::observe::requests;
use crate::view::Kind;
use crate::{expiry, once};

/// Until the next look at one that waits or runs.
const PACE: Duration = Duration::from_secs(3);
/// A finished one needs no more looks.
const DONE: Duration = Duration::from_secs(3600);

/// One reconcile.
pub async fn reconcile(context: &ReconcileContext, name: &str, namespace: &str) -> Result<Duration, Error> {
    let api: Api<QuorateTask> = Api::namespaced(context.client.clone(), namespace);
    let Some(task) = api.get_opt(name).await? else { return Ok(DONE) };
    let task = once::mark(&api, task).await?;
    let old = task.status.clone().unwrap_or_default();
    if task.metadata.deletion_timestamp.is_some() {
        return Ok(DONE);
    }
    if Phase::of(&old.phase).is_some_and(Phase::is_final) {
        let mut status = old;
        status.observed_generation = task.metadata.generation;
        conditions::summarize(&mut status.conditions, None, crate::now());
        let finished_at = status.finished_at.clone();
        conditions::write(&api, &task, status).await?;
        return Ok(expiry::expire(&api, &task, finished_at, task.spec.ttl_seconds_after_finished).await?.unwrap_or(DONE));
    }
    let clusters: Api<QuorateCluster> = Api::namespaced(context.client.clone(), namespace);
    let cluster = clusters.get_opt(&task.spec.cluster_ref.name).await?;
    let seen = cluster.as_ref().map(|cluster| cluster.status.clone().unwrap_or_default());
    let uid = task.uid().unwrap_or_default();
    let mut next = next(&task.spec, &uid, &old, seen.as_ref());
    let mut stall = conditions::stall_of(cluster.as_ref(), task.uid());
    if once::is_copy(&task) {
        (next.phase, next.step) = (Some(Phase::Failed.as_str().into()), Some(once::NOT_RUN.into()));
    } else if let Some(seen) =
        seen.as_ref().filter(|_| [&old, &next].iter().all(|status| Phase::of(&status.phase) == Some(Phase::Admitted)))
    {
        let first = requests::read(&context.client, (namespace, &task.spec.cluster_ref.name), seen).await?.request;
        let blocker = first
            .filter(|first| first.uid != uid)
            .map(|first| first.name)
            .or(seen.active_task.as_ref().map(|task| task.name.clone()));
        if let Some(blocker) = blocker {
            next.step = Some(format!("waiting for {blocker}, which runs first"));
        } else if task.spec.kind == TaskType::RecoverQuorum {
            let stops = |reason: &str| matches!(Reason::parse(reason), Some(Reason::WritesWouldBeLost | Reason::NoSurvivor));
            stall = seen.conditions.iter().find(|condition| condition.type_ == "Stalled" && stops(&condition.reason));
            next.step = stall.map(|stall| stall.message.clone()).or(next.step);
        }
    }
    let mut status =
        TaskStatus { started_at: old.started_at.clone(), finished_at: None, conditions: old.conditions.clone(), ..next };
    let (phase, message) = (Phase::of(&status.phase).unwrap_or(Phase::Pending), status.step.clone().unwrap_or_default());
    let stamp = LifecycleFields {
        phase: &mut status.phase,
        started_at: &mut status.started_at,
        finished_at: &mut status.finished_at,
        conditions: &mut status.conditions,
    };
    let generation = task.metadata.generation;
    stamp.set(&PhaseUpdate { phase, reason: phase.as_str(), message: &message, generation }, crate::now());
    status.observed_generation = task.metadata.generation;
    conditions::summarize(&mut status.conditions, stall, crate::now());
    conditions::write(&api, &task, status).await?;
    Ok(PACE)
}

/// Phase, step and findings, from what the cluster's status says. Pure; times and conditions are not its business.
fn next(spec: &QuorateTaskSpec, uid: &str, old: &TaskStatus, cluster: Option<&ClusterStatus>) -> TaskStatus {
    let mut status = TaskStatus { started_at: None, finished_at: None, conditions: Vec::new(), ..old.clone() };
    let mut say = |phase: Phase, step: String| {
        status.phase = Some(phase.as_str().into());
        status.step = Some(step);
    };
    let name = &spec.cluster_ref.name;
    let Some(cluster) = cluster else {
        say(Phase::Pending, format!("there is no QuorateCluster {name}"));
        return status;
    };
    if let Some(ended) = cluster.last_task.as_ref().filter(|ended| ended.uid == uid) {
        say(if ended.done { Phase::Succeeded } else { Phase::Failed }, ended.message.clone());
        status.kept_volumes = kept(&ended.kept);
        return status;
    }
    let step = || cluster.operation.as_ref().map(|operation| operation.step.clone()).unwrap_or_default();
    if let Some(task) = cluster.active_task.as_ref().filter(|task| task.uid == uid) {
        say(Phase::Running, step());
        status.survivor = Some(format!("{name}-{}", task.slot));
        status.may_be_lost = Some(task.note.clone());
        return status;
    }
    match (&spec.confirm, &cluster.cluster_id) {
        (Some(confirm), Some(id)) if confirm != id => {
            say(Phase::Failed, format!("spec.confirm is not the id of cluster {name}, which is {id}: nothing was changed"));
        }
        (_, None) => say(Phase::Pending, format!("cluster {name} has no data yet")),
        _ if matches!(spec.kind, TaskType::Cutover | TaskType::Failover) && runs(cluster, Kind::Cutover) => {
            say(Phase::Running, step())
        }
        _ => {
            let waits = match spec.kind {
                TaskType::RecoverQuorum => "waiting: the quorum must be missing for half a minute first",
                _ => "waiting until all members are healthy and no other operation is running",
            };
            say(Phase::Admitted, waits.into());
        }
    }
    status
}

/// An operation of this kind is under way.
fn runs(cluster: &ClusterStatus, kind: Kind) -> bool {
    cluster.operation.as_ref().is_some_and(|operation| operation.kind == kind.as_str())
}

/// Volumes as users read them.
pub fn kept(old: &[OldVolume]) -> Vec<RetainedVolume> {
    old.iter().map(|old| RetainedVolume { slot: old.slot, volume: old.volume.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::cluster::NameReference;
    use crate::crd::status::{LastTask, TaskProgress};

    fn spec(confirm: &str) -> QuorateTaskSpec {
        QuorateTaskSpec {
            ttl_seconds_after_finished: None,
            cluster_ref: NameReference { name: "kv".into() },
            kind: TaskType::RecoverQuorum,
            confirm: Some(confirm.into()),
            recover_quorum: None,
            compact: None,
            move_leader: None,
        }
    }

    fn phase(spec: &QuorateTaskSpec, cluster: Option<&ClusterStatus>) -> String {
        next(spec, "u1", &TaskStatus::default(), cluster).phase.unwrap()
    }

    /// A task that names another cluster's id fails; one that fits is admitted, runs with the task, and ends as that ended.
    #[test]
    fn phases() {
        let mut cluster = ClusterStatus { cluster_id: Some("c1".into()), ..ClusterStatus::default() };
        assert_eq!(phase(&spec("c1"), None), "Pending");
        assert_eq!(phase(&spec("c1"), Some(&ClusterStatus::default())), "Pending");
        assert_eq!(phase(&spec("c2"), Some(&cluster)), "Failed");
        assert_eq!(phase(&spec("c1"), Some(&cluster)), "Admitted");
        cluster.active_task =
            Some(TaskProgress { kind: "RecoverQuorum".into(), slot: 2, ..crate::kubernetes::fake::task_progress("u1") });
        let running = next(&spec("c1"), "u1", &TaskStatus::default(), Some(&cluster));
        assert_eq!((running.phase.as_deref(), running.survivor.as_deref()), (Some("Running"), Some("kv-2")));
        assert_eq!(next(&spec("c1"), "u2", &TaskStatus::default(), Some(&cluster)).phase.as_deref(), Some("Admitted"));
        // The recovered store has another id; the task that made it so belongs to it.
        cluster.cluster_id = Some("c3".into());
        cluster.active_task = None;
        cluster.last_task = Some(LastTask { uid: "u1".into(), done: true, ..LastTask::default() });
        assert_eq!(phase(&spec("c1"), Some(&cluster)), "Succeeded");
    }
}
