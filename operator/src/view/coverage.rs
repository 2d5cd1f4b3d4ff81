//! Determines how far a schedule has backed up a cluster that is about to stop. Pure.
//!
//! A backup's resource outlives its files, and a revision does not show changes to users or leases.
//! A stop therefore needs a full backup that was taken after its request. The deletion of a stopped
//! cluster also needs a later verification of that backup.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use super::step_id::StepId;
use super::{ScheduleProgress, Seconds};
use crate::backup_state::{self, SCHEDULE_LABEL, succeeded, verdict};
use crate::crd::backup::ScheduleStatus;
use crate::crd::{ClusterStatus, QuorateBackup, QuorateBackupSchedule, QuorateCluster};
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

/// The earliest times of a backup that counts for a stop.
#[derive(Clone, Copy, Debug)]
pub struct Since {
    taken: Seconds,
    /// When it was last known to be in the store.
    seen: Seconds,
}

impl Since {
    /// Returns the times for a cluster with `status`. A request that is not recorded yet was made `now`.
    pub fn new(status: &ClusterStatus, deleted_at: Option<&Time>, now: Seconds) -> Self {
        let stopped_at = status.stop_requested_at.as_ref().map_or(now, seconds);
        let seen = deleted_at.map_or(stopped_at, seconds);
        Self { taken: if status.replicas == 0 { stopped_at } else { seen }, seen }
    }
}

fn seconds(time: &Time) -> Seconds {
    time.0.as_second()
}

/// Returns the highest revision of `cluster_id` that the schedule's store is known to restore. `status` is the schedule's.
pub fn revision(
    schedule: &QuorateBackupSchedule,
    status: &ScheduleStatus,
    backups: &[QuorateBackup],
    cluster_id: &str,
    since: Since,
) -> Option<i64> {
    let (cluster, store) = (&schedule.spec.cluster_ref, &schedule.spec.store_ref);
    let own = backups.iter().filter(|backup| backup.spec.cluster_ref == *cluster && backup.spec.store_ref == *store);
    // A verification that could not run may have replaced a refutation.
    let needs_verdict = |backup: &QuorateBackup| backup.spec.verify || backup.status.as_ref().is_some_and(backup_state::is_open);
    let sound = own.filter(|backup| succeeded(backup) && verdict(backup).unwrap_or(!needs_verdict(backup)));
    let counted = sound.filter_map(|backup| {
        let status = backup.status.as_ref().filter(|status| status.cluster_id.as_deref() == Some(cluster_id))?;
        let taken = seconds(status.started_at.as_ref()?);
        let seen = status.verified_at.as_ref().map_or(taken, seconds).max(taken);
        (taken >= since.taken && seen >= since.seen).then_some((status.revision?, taken))
    });
    let (full, taken) = counted.max()?;
    // Taking a backup lists the incremental files. A verification also passes without them.
    if taken < since.seen {
        return Some(full);
    }
    // A window describes the store of the observed generation.
    let is_refuted = status.conditions.iter().any(|condition| condition.type_ == "Verified" && condition.status == "False");
    let is_usable = !is_refuted && status.observed_generation == schedule.metadata.generation;
    let windows = status.windows.iter().filter(|window| is_usable && window.cluster_id == cluster_id);
    windows.map(|window| window.last_revision).chain([full]).max()
}

/// Returns true while `backup` is being taken or verified.
pub fn is_running(backup: &QuorateBackup) -> bool {
    backup_state::is_running(backup)
        || backup.status.as_ref().is_some_and(|status| Phase::of(&status.phase) == Some(Phase::Running))
}

/// Returns what the planner needs to know of `schedule`, for a stop.
pub fn progress(
    schedule: &QuorateBackupSchedule,
    backups: &[QuorateBackup],
    cluster_id: Option<&str>,
    since: Since,
) -> ScheduleProgress {
    let (name, status) = (schedule.name_any(), schedule.status.clone().unwrap_or_default());
    let is_running = backups.iter().any(|backup| backup.labels().get(SCHEDULE_LABEL) == Some(&name) && is_running(backup));
    ScheduleProgress { revision: cluster_id.and_then(|id| revision(schedule, &status, backups, id, since)), is_running, name }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::build::merge;

    #[test]
    fn only_sound_backups_of_this_data_in_this_store_count() {
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "@daily"});
        let window = |id: &str| json!([{"clusterID": id, "from": "", "until": "", "firstRevision": 1, "lastRevision": 9}]);
        let refuted =
            json!([{"type": "Verified", "status": "False", "reason": "", "message": "", "lastTransitionTime": crate::now()}]);
        let reached = |status: Value, change: Value| {
            let mut backup = json!({"metadata": {}, "spec": spec, "status": {"phase": "Succeeded", "clusterID": "c", "revision": 5, "startedAt": crate::now()}});
            merge(&mut backup, &change);
            let schedule = serde_json::from_value(json!({"metadata": {"name": "n"}, "spec": spec, "status": status})).unwrap();
            progress(&schedule, &[serde_json::from_value(backup).unwrap()], Some("c"), Since { taken: 1000, seen: 2000 }).revision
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
            json!({"spec": {"verify": true}}),
            json!({"status": {"conditions": [{"type": "Verified", "status": "Unknown", "reason": "", "message": "", "lastTransitionTime": crate::now()}]}}),
            json!({"status": {"startedAt": "1970-01-01T00:00:01Z"}}),
        ] {
            assert_eq!(reached(json!({"windows": window("c")}), change.clone()), None, "{change}");
        }
        let verified = |started: &str| json!({"status": {"startedAt": started, "verifiedAt": crate::now()}});
        assert_eq!(reached(json!({"windows": window("c")}), verified("1970-01-01T00:20:00Z")), Some(5));
        assert_eq!(reached(json!({}), verified("1970-01-01T00:00:01Z")), None, "it precedes the stop");
    }
}
