//! What QuorateTasks and QuorateRestores ask of a cluster, read afresh in each reconcile: one at a time, in the order of `rank`.
//!
//! Only what its own controller has admitted counts: that one has checked what it names, and taken the safety backup. Nothing new is
//! taken up before the end of the last one has been told, so that none is done twice.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::core::DeserializeGuard;
use kube::{Api, Client, Resource, ResourceExt};

use crate::crd::status::ClusterStatus;
use crate::crd::task::{OldVolumes, TaskType};
use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateRestore, QuorateTask};
use crate::kubernetes::list_readable;
use crate::names::Phase;
use crate::once::is_copy;
use crate::view::task::{PendingTask, TaskRequest};

/// What is asked.
#[derive(Default)]
pub struct PendingRequests {
    /// What is next.
    pub request: Option<TaskRequest>,
    /// What the running task was made for is gone or going.
    pub withdrawn: bool,
    /// The restore that runs.
    pub restore: Option<QuorateRestore>,
    /// For a quorum recovery: the highest revision of the cluster's ID in any backup, and the restore source that holds it.
    pub backed_up_revision: Option<(i64, String)>,
}

/// Reads it.
pub async fn read(client: &Client, (namespace, name): (&str, &str), status: &ClusterStatus) -> kube::Result<PendingRequests> {
    // One that cannot be read asks for nothing, and hinders nobody.
    let tasks: Api<DeserializeGuard<QuorateTask>> = Api::namespaced(client.clone(), namespace);
    let restores: Api<DeserializeGuard<QuorateRestore>> = Api::namespaced(client.clone(), namespace);
    let all = ListParams::default();
    let (tasks, restores) = match futures::try_join!(tasks.list(&all), restores.list(&all)) {
        // Definitions older than this operator: nobody can have asked for anything, nor taken it back.
        Err(kube::Error::Api(status)) if status.is_not_found() => return Ok(PendingRequests::default()),
        lists => lists?,
    };
    let running = status.active_task.as_ref().map(|active| active.uid.as_str());
    let unreadable =
        restores.items.iter().any(|restore| running.is_some() && restore.0.is_err() && restore.meta().uid.as_deref() == running)
            || tasks.items.iter().any(|task| running.is_some() && task.0.is_err() && task.meta().uid.as_deref() == running);
    let tasks = tasks.items.into_iter().filter_map(|task| task.0.ok());
    let tasks: Vec<_> = tasks.filter(|task| task.spec.cluster_ref.name == name && !is_copy(task)).collect();
    let restores = restores.items.into_iter().filter_map(|restore| restore.0.ok());
    let restores: Vec<_> = restores.filter(|restore| restore.spec.cluster_ref.name == name && !is_copy(restore)).collect();
    if let Some(active) = status.active_task.as_ref() {
        let there = |uid: Option<String>, going: bool| uid.as_ref() == Some(&active.uid) && !going;
        let going = |meta: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta| meta.deletion_timestamp.is_some();
        let restore = restores.into_iter().find(|restore| there(restore.uid(), going(restore.meta())));
        let task = tasks.iter().any(|task| there(task.uid(), going(task.meta())));
        // What cannot be read has not been taken back.
        return Ok(PendingRequests { withdrawn: !task && restore.is_none() && !unreadable, restore, ..PendingRequests::default() });
    }
    let mut open: Vec<(Option<_>, TaskRequest)> = Vec::new();
    let last = status.last_task.as_ref().map(|ended| ended.uid.as_str());
    for task in tasks.iter().filter(|task| task.metadata.deletion_timestamp.is_none()) {
        let phase = task.status.as_ref().and_then(|status| Phase::of(&status.phase));
        let uid = task.uid().unwrap_or_default();
        if Some(uid.as_str()) == last && !phase.is_some_and(Phase::is_final) {
            return Ok(PendingRequests::default());
        }
        if matches!(phase, Some(Phase::Admitted | Phase::Running)) {
            let request = TaskRequest { name: task.name_any(), uid, confirm: task.spec.confirm.clone(), ask: ask(task) };
            open.push((task.metadata.creation_timestamp.clone(), request));
        }
    }
    for restore in restores.iter().filter(|restore| restore.metadata.deletion_timestamp.is_none()) {
        let phase = restore.status.as_ref().and_then(|status| Phase::of(&status.phase));
        let uid = restore.uid().unwrap_or_default();
        // One whose data serves is done here; its own controller waits for the others.
        if Some(uid.as_str()) == last && !phase.is_some_and(Phase::is_final) && phase != Some(Phase::Rejoining) {
            return Ok(PendingRequests::default());
        }
        if matches!(phase, Some(Phase::Admitted | Phase::Running)) {
            let ask = PendingTask::Restore { keep: keeps(restore, crate::now().0) };
            let request = TaskRequest { name: restore.name_any(), uid, confirm: Some(restore.spec.confirm.clone()), ask };
            open.push((restore.metadata.creation_timestamp.clone(), request));
        }
    }
    let order = |(created, request): &(Option<Time>, TaskRequest)| {
        (rank(request, created.as_ref().map_or(0, |at| at.0.as_second())), request.uid.clone())
    };
    let request = open.into_iter().min_by_key(order).map(|(_, request)| request);
    let backed_up_revision = match (&request, &status.cluster_id) {
        (Some(TaskRequest { ask: PendingTask::Recover { .. }, .. }), Some(id)) => backed_up_revision(client, namespace, id).await?,
        _ => None,
    };
    Ok(PendingRequests { request, backed_up_revision, ..PendingRequests::default() })
}

/// Orders the requests, lowest first. Maintenance waits for a healthy cluster, so it must not delay a
/// remedy. A newer recovery replaces an older one that cannot start. A person's remedy precedes the operator's.
fn rank(request: &TaskRequest, created: i64) -> (u8, i64) {
    match request.ask {
        _ if request.is_automatic() => (3, created),
        PendingTask::Restore { .. } => (0, created),
        PendingTask::Recover { .. } => (1, -created),
        PendingTask::Cutover { failover: true } => (2, created),
        _ => (4, created),
    }
}

/// Returns the highest revision of this cluster ID in any backup, and the restore source that holds it.
pub async fn backed_up_revision(client: &Client, namespace: &str, cluster_id: &str) -> kube::Result<Option<(i64, String)>> {
    let all = ListParams::default();
    let schedules: Vec<QuorateBackupSchedule> = list_readable(Api::namespaced(client.clone(), namespace), &all).await?;
    let backups: Vec<QuorateBackup> = list_readable(Api::namespaced(client.clone(), namespace), &all).await?;
    let incremental = schedules.iter().filter_map(|schedule| {
        let status =
            schedule.status.as_ref()?.incremental.as_ref().filter(|status| status.cluster_id.as_deref() == Some(cluster_id))?;
        Some((
            status.revision?,
            format!("{{clusterName: {}, storeRef: {{name: {}}}}}", schedule.spec.cluster_ref.name, schedule.spec.store_ref.name),
        ))
    });
    let full = backups.iter().filter_map(|backup| {
        let status = backup.status.as_ref().filter(|status| status.cluster_id.as_deref() == Some(cluster_id))?;
        let has_failed = status.conditions.iter().any(|condition| condition.type_ == "Failed" && condition.status == "True");
        Some((status.revision.filter(|_| !has_failed)?, format!("{{backupRef: {{name: {}}}}}", backup.name_any())))
    });
    Ok(incremental.chain(full).max())
}

fn ask(task: &QuorateTask) -> PendingTask {
    let slot = |slot: i32| u32::try_from(slot).unwrap_or(u32::MAX);
    let spec = &task.spec;
    match spec.kind {
        TaskType::RecoverQuorum => {
            let wish = spec.recover_quorum.clone().unwrap_or_default();
            PendingTask::Recover { slot: wish.slot.map(slot), keep: wish.old_volumes == OldVolumes::Keep }
        }
        TaskType::Compact => PendingTask::Compact { keep: spec.compact.as_ref().map_or(0, |compact| compact.keep_revisions) },
        TaskType::Defragment => PendingTask::Defragment,
        TaskType::Cutover | TaskType::Failover => PendingTask::Cutover { failover: spec.kind == TaskType::Failover },
        TaskType::MoveLeader => {
            PendingTask::MoveLeader { slot: spec.move_leader.as_ref().map_or(u32::MAX, |wish| slot(wish.slot)) }
        }
    }
}

/// A safety backup that is older than this, seconds, is taken anew.
const FRESH_FOR: i64 = 600;

/// A safety backup of this moment holds what the restore will replace, or nearly so.
pub fn is_fresh(taken: Option<&Time>, now: Timestamp) -> bool {
    taken.is_some_and(|taken| now.as_second() - taken.0.as_second() < FRESH_FOR)
}

/// The old volumes are kept: the user says so, or the safety backup that was wanted is not there or too old to take their place.
pub fn keeps(restore: &QuorateRestore, now: Timestamp) -> bool {
    let taken = restore.status.as_ref().and_then(|status| status.safety_backup_at.as_ref());
    let safe = !restore.spec.safety_backup.enabled || is_fresh(taken, now);
    restore.spec.old_volumes == OldVolumes::Keep || !safe
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::kubernetes::fake::Fake;
    use crate::spec::tests::sample;
    use crate::spec::validate;

    fn restore(name: &str, time: &str) -> Value {
        json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateRestore",
            "metadata": {"name": name, "namespace": "ns", "uid": format!("uid-{name}")},
            "spec": {"clusterRef": {"name": "kv"}, "confirm": "1", "source": {"backupRef": {"name": "b"}, "time": time}},
            "status": {"phase": "Admitted"},
        })
    }

    /// A restore that cannot be read, such as one to a day that no calendar has, is left out, and one that runs is not taken for
    /// withdrawn by that; the others of its namespace are done.
    #[tokio::test]
    async fn unreadable_ones_hinder_nobody() {
        let (fake, cluster) = (Fake::default(), validate(&sample(), Some("q:1")).unwrap());
        let client = fake.client().await;
        let list =
            |kind: &str, items: Value| json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {}, "items": items});
        let items = json!([restore("bad", "2026-02-30T10:00:00Z"), restore("good", "2026-02-28T10:00:00Z")]);
        fake.put("/apis/quorate.io/v1alpha1/namespaces/ns/quoraterestores", list("QuorateRestoreList", items));
        fake.put("/apis/quorate.io/v1alpha1/namespaces/ns/quoratetasks", list("QuorateTaskList", json!([])));
        let asked = read(&client, (&cluster.namespace, &cluster.name), &ClusterStatus::default()).await.unwrap();
        assert_eq!(asked.request.map(|request| request.name).as_deref(), Some("good"));
        let active = |name: &str| crate::kubernetes::fake::task_progress(&format!("uid-{name}"));
        for (name, withdrawn) in [("bad", false), ("good", false), ("gone", true)] {
            let status = ClusterStatus { active_task: Some(active(name)), ..ClusterStatus::default() };
            assert_eq!(read(&client, (&cluster.namespace, &cluster.name), &status).await.unwrap().withdrawn, withdrawn, "{name}");
        }
    }
}
