//! Reports whether the backups reach the last revision of a cluster that stops or has stopped.

use super::{date, finding};
use crate::crd::ClusterStatus;
use crate::names::Reason;
use crate::plan::{Plan, final_backup};
use crate::view::ClusterView;
use crate::view::step_id::StepId;

const CONDITION: &str = "BackedUp";

/// Returns true if `plan` keeps the members running for the backups.
pub(super) fn is_waiting(plan: &Plan) -> bool {
    plan.operation.as_ref().is_some_and(|operation| operation.step_id == Some(StepId::WaitForBackups))
}

/// Returns true if the members stopped without their last backup.
pub fn lacks_writes(status: &ClusterStatus) -> bool {
    status.conditions.iter().any(|condition| condition.reason == Reason::WritesNotBackedUp.as_str())
}

/// Records the last revision, and sets or removes the condition BackedUp. The missing writes of a
/// stopped cluster stay reported when its last schedule is suspended or deleted.
pub fn record(status: &mut ClusterStatus, observed: &ClusterView, is_waiting: bool) {
    status.final_revision = final_backup::revision(observed);
    let is_stopping = observed.wish.replicas == 0 && (!observed.wish.paused || final_backup::has_stopped(observed));
    status.stop_requested_at = is_stopping.then(|| status.stop_requested_at.take().unwrap_or(super::time(observed.now)));
    if is_stopping && observed.schedules.is_empty() && final_backup::has_stopped(observed) && lacks_writes(status) {
        return;
    }
    if !is_stopping || !observed.formed || observed.schedules.is_empty() {
        return status.conditions.retain(|condition| condition.type_ != CONDITION);
    }
    let (reason, remedy) = match is_waiting {
        true => (Reason::WaitingForBackups, "the members keep running for a while; stop their clients"),
        false => (Reason::WritesNotBackedUp, "keep the volumes; repair the backups, wake the cluster, and hibernate it again"),
    };
    let lagging: Vec<_> = final_backup::lagging(observed).map(|schedule| schedule.name.as_str()).collect();
    let condition = match (status.final_revision, lagging.join(", ")) {
        (None, _) => {
            finding(CONDITION, None, reason, format!("the last revision is unknown, so the backups may lack writes: {remedy}"))
        }
        (Some(last), _) if lagging.is_empty() => {
            finding(CONDITION, true, Reason::BackedUp, format!("the backups reach revision {last}"))
        }
        (Some(last), names) => finding(CONDITION, false, reason, format!("the backups of {names} lack revision {last}: {remedy}")),
    };
    let generation = status.observed_generation;
    date(&mut status.conditions, vec![condition], generation, observed.now);
}
