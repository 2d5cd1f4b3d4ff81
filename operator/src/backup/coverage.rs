//! Determines how far a schedule has backed up a cluster that is about to stop. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use super::SCHEDULE_LABEL;
use super::retention::{succeeded, verdict};
use crate::cluster::step_id::StepId;
use crate::cluster::view::ScheduleProgress;
use crate::crd::backup::ScheduleStatus;
use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateCluster};
use crate::names::Phase;

/// Returns true if `schedule` takes backups of the cluster `name`.
pub fn is_active(schedule: &QuorateBackupSchedule, name: &str) -> bool {
    schedule.spec.cluster_ref.name == name && !schedule.spec.suspend && schedule.metadata.deletion_timestamp.is_none()
}

/// Returns since when `cluster` waits for its backups before it hibernates or is deleted.
pub fn waiting_since(cluster: &QuorateCluster) -> Option<&Time> {
    let operation = cluster.status.as_ref()?.operation.as_ref();
    let waiting = operation.filter(|operation| operation.step_id.as_deref() == Some(StepId::WaitForBackups.as_str()));
    cluster.metadata.deletion_timestamp.as_ref().or(waiting.map(|operation| &operation.started_at))
}

/// Returns the highest revision of `cluster_id` that the schedule's store can restore. `status` is the schedule's.
pub fn revision(
    schedule: &QuorateBackupSchedule,
    status: &ScheduleStatus,
    backups: &[QuorateBackup],
    cluster_id: &str,
) -> Option<i64> {
    let (cluster, store) = (&schedule.spec.cluster_ref, &schedule.spec.store_ref);
    let own = backups.iter().filter(|backup| backup.spec.cluster_ref == *cluster && backup.spec.store_ref == *store);
    let full = own
        .filter(|backup| succeeded(backup) && verdict(backup) != Some(false))
        .filter_map(|backup| backup.status.as_ref().filter(|status| status.cluster_id.as_deref() == Some(cluster_id))?.revision);
    // A window needs a full backup too, and describes the store of the observed generation.
    let is_refuted = status.conditions.iter().any(|condition| condition.type_ == "Verified" && condition.status == "False");
    let is_usable = !is_refuted && status.observed_generation == schedule.metadata.generation;
    let windows = status.windows.iter().filter(|window| is_usable && window.cluster_id == cluster_id);
    full.chain(windows.map(|window| window.last_revision)).max()
}

/// Returns what the planner needs to know of `schedule`.
pub fn progress(schedule: &QuorateBackupSchedule, backups: &[QuorateBackup], cluster_id: Option<&str>) -> ScheduleProgress {
    let (name, status) = (schedule.name_any(), schedule.status.clone().unwrap_or_default());
    let mut own = backups.iter().filter(|backup| backup.labels().get(SCHEDULE_LABEL) == Some(&name));
    let is_running =
        own.any(|backup| backup.status.as_ref().is_some_and(|status| Phase::of(&status.phase) == Some(Phase::Running)));
    ScheduleProgress { revision: cluster_id.and_then(|id| revision(schedule, &status, backups, id)), is_running, name }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::build::merge;

    #[test]
    fn only_sound_backups_of_this_data_in_this_store_count() {
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "@daily"});
        let window = |id: &str| json!([{"clusterID": id, "from": "", "until": "", "firstRevision": 1, "lastRevision": 9}]);
        let refuted =
            json!([{"type": "Verified", "status": "False", "reason": "", "message": "", "lastTransitionTime": crate::now()}]);
        let reached = |status: Value, change: Value| {
            let mut backup =
                json!({"metadata": {}, "spec": spec, "status": {"phase": "Succeeded", "clusterID": "c", "revision": 5}});
            merge(&mut backup, &change);
            let schedule = serde_json::from_value(json!({"metadata": {"name": "n"}, "spec": spec, "status": status})).unwrap();
            progress(&schedule, &[serde_json::from_value(backup).unwrap()], Some("c")).revision
        };
        assert_eq!(reached(json!({"windows": window("c")}), json!({})), Some(9));
        for status in [
            json!({"windows": window("other")}),
            json!({"windows": window("c"), "conditions": refuted}),
            json!({"windows": window("c"), "observedGeneration": 1}),
            json!({"incremental": {"clusterID": "c", "revision": 9}}),
        ] {
            assert_eq!(reached(status.clone(), json!({})), Some(5), "{status}");
        }
        for change in [
            json!({"status": {"phase": "Running"}}),
            json!({"status": {"clusterID": "other"}}),
            json!({"status": {"conditions": refuted}}),
            json!({"spec": {"storeRef": {"name": "other"}}}),
        ] {
            assert_eq!(reached(json!({}), change.clone()), None, "{change}");
        }
    }
}
