//! Deprecated: names that fields had in 0.1.0, beside today's. What users write under either name counts; what the operator writes stands
//! under both, and is read under the old one where an operator of that release wrote it last.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::backup::{BackupStatus, IncrementalSpec, IncrementalStatus, QuorateBackupScheduleSpec, ScheduleStatus};
use super::maintenance::{MaintenanceSpec, QuotaExceededAction};
use super::status::{ClusterStatus, LastTask, TaskProgress};

impl ClusterStatus {
    /// The QuorateTask or QuorateRestore in progress.
    pub fn active_task(&self) -> Option<&TaskProgress> {
        self.active_task.as_ref().or(self.errand.as_ref())
    }

    /// The result of the last QuorateTask or QuorateRestore.
    pub fn last_task(&self) -> Option<&LastTask> {
        self.last_task.as_ref().or(self.last_errand.as_ref())
    }

    /// Writes the first.
    pub fn set_active_task(&mut self, task: Option<TaskProgress>) {
        self.errand.clone_from(&task);
        self.active_task = task;
    }

    /// Writes the second.
    pub fn set_last_task(&mut self, ended: LastTask) {
        self.last_errand = Some(ended.clone());
        self.last_task = Some(ended);
    }
}

impl MaintenanceSpec {
    /// Returns how many revisions the compaction of a full store keeps, or `None` if the spec requests no compaction.
    pub fn revisions_kept_when_full(&self) -> Option<i64> {
        let policy = self.quota_exceeded.as_ref().or(self.full_store.as_ref())?;
        (policy.action == QuotaExceededAction::Heal).then_some(policy.keep_revisions)
    }
}

impl QuorateBackupScheduleSpec {
    /// How changes between backups are kept, if they are.
    pub fn incremental(&self) -> Option<&IncrementalSpec> {
        self.incremental.as_ref().or(self.deltas.as_ref())
    }
}

impl ScheduleStatus {
    /// Progress of the incremental backups.
    pub fn incremental(&self) -> Option<&IncrementalStatus> {
        self.incremental.as_ref().or(self.deltas.as_ref())
    }

    /// Writes it.
    pub fn set_incremental(&mut self, kept: Option<IncrementalStatus>) {
        self.deltas.clone_from(&kept);
        self.incremental = kept;
    }

    /// The last time a scheduled verification was started.
    pub fn last_verification_due_at(&self) -> Option<&Time> {
        self.last_verification_due_at.as_ref().or(self.last_proof_due_at.as_ref())
    }

    /// Writes it.
    pub fn set_last_verification_due_at(&mut self, at: Time) {
        self.last_proof_due_at = Some(at.clone());
        self.last_verification_due_at = Some(at);
    }
}

impl BackupStatus {
    /// What the last verification was asked for by; empty: by nothing but the spec.
    pub fn verification_request(&self) -> &str {
        self.verification_request.as_deref().or(self.proof.as_deref()).unwrap_or_default()
    }

    /// Writes it.
    pub fn set_verification_request(&mut self, asked: String) {
        let asked = Some(asked).filter(|asked| !asked.is_empty());
        self.proof.clone_from(&asked);
        self.verification_request = asked;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, from_value, json, to_value};

    /// The new name wins where users wrote both, and each alone counts.
    #[test]
    fn both_names_are_read() {
        let keeps = |maintenance: Value| from_value::<MaintenanceSpec>(maintenance).unwrap().revisions_kept_when_full();
        let (old, new) = (json!({"action": "Heal", "keepRevisions": 5}), json!({"keepRevisions": 7}));
        assert_eq!(keeps(json!({})), None, "history is discarded only on request");
        assert_eq!(keeps(json!({"fullStore": old, "quotaExceeded": {"action": "Report"}})), None);
        assert_eq!(keeps(json!({"fullStore": old})), Some(5));
        assert_eq!(keeps(json!({"fullStore": old, "quotaExceeded": new})), Some(7));
        let schedule = |mut spec: Value| {
            for (name, value) in
                [("clusterRef", json!({"name": "kv"})), ("storeRef", json!({"name": "s"})), ("schedule", json!("@"))]
            {
                spec[name] = value;
            }
            from_value::<QuorateBackupScheduleSpec>(spec).unwrap().incremental().map(|spec| spec.interval.clone())
        };
        assert_eq!(schedule(json!({})), None);
        assert_eq!(schedule(json!({"deltas": {"interval": "9s"}})).as_deref(), Some("9s"));
        assert_eq!(schedule(json!({"deltas": {"interval": "9s"}, "incremental": {}})).as_deref(), Some("5s"));
    }

    /// What the operator writes stands under both names, and what one of before wrote is understood.
    #[test]
    fn both_names_are_written() {
        let same = |value: Value, pairs: &[(&str, &str)]| {
            for (old, new) in pairs {
                assert!(!value[old].is_null() && value[old] == value[new], "{old} and {new} in {value}");
            }
        };
        let task = TaskProgress::sample("u");
        let mut cluster = ClusterStatus::default();
        cluster.set_active_task(Some(task.clone()));
        cluster.set_last_task(LastTask::default());
        same(to_value(&cluster).unwrap(), &[("errand", "activeTask"), ("lastErrand", "lastTask")]);
        let before = ClusterStatus { errand: Some(task), ..ClusterStatus::default() };
        assert_eq!(before.active_task(), cluster.active_task());
        cluster.set_active_task(None);
        assert_eq!(cluster.active_task(), None);
        let mut schedule = ScheduleStatus::default();
        schedule.set_incremental(Some(IncrementalStatus { revision: Some(3), ..IncrementalStatus::default() }));
        schedule.set_last_verification_due_at(crate::now());
        same(to_value(&schedule).unwrap(), &[("deltas", "incremental"), ("lastProofDueAt", "lastVerificationDueAt")]);
        let mut backup = BackupStatus::default();
        backup.set_verification_request("1200".into());
        same(to_value(&backup).unwrap(), &[("proof", "verificationRequest")]);
    }
}
