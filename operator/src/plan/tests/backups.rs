//! Hibernation of a cluster whose backups lag or fail.

use super::*;
use crate::crd::ClusterStatus;

/// The model's schedule, and the clients whose writes it backs up.
#[derive(Clone, Debug, Default)]
pub(super) struct Backups {
    pub(super) has_schedule: bool,
    pub(super) is_failing: bool,
    pub(super) has_writers: bool,
    /// A full backup takes long.
    is_running: bool,
    revision: Option<i64>,
    /// The journal's `finalRevision`.
    pub(super) final_revision: Option<i64>,
}

impl Backups {
    pub(super) fn schedules(&self) -> Vec<ScheduleProgress> {
        let progress = ScheduleProgress { name: "nightly".into(), revision: self.revision, is_running: self.is_running };
        self.has_schedule.then_some(progress).into_iter().collect()
    }
}

impl Model {
    /// Backs up the writes of earlier rounds, and accepts new ones.
    pub(super) fn write_and_back_up(&mut self) {
        if self.backups.has_schedule && self.has_quorum() {
            if !self.backups.is_failing && self.dice.one_in(3) {
                self.backups.revision = Some(self.revision);
            }
            self.revision += i64::from(self.backups.has_writers && self.dice.one_in(2));
        }
    }

    fn lacks_writes(&self) -> bool {
        self.backups.has_schedule && self.backups.revision != Some(self.revision)
    }

    pub(super) fn check_backup_status(&self, status: &ClusterStatus) {
        let reported = status.conditions.iter().find(|known| known.type_ == "BackedUp").map(|known| known.status.as_str());
        let is_missing = self.wish.replicas == 0 && self.lacks_writes();
        self.require(!is_missing || matches!(reported, Some("False" | "Unknown")), "writes without a backup are reported");
    }

    /// Checks that `plan` stops the members only after their backups, or after the deadline.
    pub(super) fn judge_stop(&self, plan: &Plan) {
        let has_waited = plan.operation.as_ref().is_some_and(|operation| self.now - operation.started >= final_backup::TIMEOUT);
        self.require(plan.step != Step::SetReplicas(0) || !self.lacks_writes() || has_waited, "hibernation waits for the backups");
    }
}

/// Returns a cluster that has been asked to hibernate for 200 s.
fn hibernating(backups: Backups) -> Model {
    let mut model = settled(3);
    (model.backups, model.wish.replicas, model.checks_status) = (Backups { has_schedule: true, ..backups }, 0, true);
    model.run(100);
    model
}

#[test]
fn hibernation_continues_once_the_backups_recover() {
    let mut model = hibernating(Backups { is_failing: true, ..Backups::default() });
    assert!(model.has_quorum() && budget(&model.look()).is_some());
    model.backups.is_failing = false;
    model.run(50);
    assert!(model.pods.is_empty() && final_backup::lagging(&model.look()).next().is_none());
}

#[test]
fn failing_backups_delay_hibernation_until_the_deadline_or_their_end() {
    let mut model = hibernating(Backups { is_failing: true, is_running: true, ..Backups::default() });
    model.run(300);
    assert!(model.has_quorum());
    model.backups.is_running = false;
    model.run(50);
    assert!(model.pods.is_empty() && final_backup::lagging(&model.look()).count() == 1);
}

#[test]
fn backup_that_never_ends_does_not_block_the_stop_forever() {
    let model = hibernating(Backups { is_failing: true, is_running: true, ..Backups::default() });
    let observed = model.look();
    assert!(final_backup::must_wait(&observed, observed.now - 3600) && !final_backup::must_wait(&observed, observed.now - 86_400));
}

#[test]
fn missing_writes_stay_reported_without_the_schedule_until_the_cluster_wakes() {
    let mut model = hibernating(Backups { is_failing: true, ..Backups::default() });
    model.run(300);
    let mut status = ClusterStatus::default();
    let mut lacks_writes = |model: &Model| {
        crate::status::backups::record(&mut status, &model.look(), false);
        crate::status::backups::lacks_writes(&status)
    };
    assert!(model.pods.is_empty() && lacks_writes(&model));
    model.backups.has_schedule = false;
    assert!(lacks_writes(&model));
    model.wish.replicas = 3;
    assert!(!lacks_writes(&model));
}
