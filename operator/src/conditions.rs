//! How far something is that somebody asked for: phase, beginning and end stamped in one way for tasks, restores and backups, and
//! statuses written in one way.
//!
//! In: what was found in this reconcile. Out: the status' common fields. Invariants: a beginning and an end are stamped once; a condition's
//! time changes only with its status.

use std::fmt::Debug;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::core::object::HasStatus;
use kube::{Api, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::crd::QuorateCluster;
use crate::crd::restore_plan::RestorePlan;
use crate::kubernetes::write::Write;
use crate::names::{Phase, Reason};

/// What was found in this reconcile.
pub struct PhaseUpdate<'a> {
    /// The phase.
    pub phase: Phase,
    /// The reason of the condition `Complete`.
    pub reason: &'a str,
    /// Its message: what is done or waited for, or why it ended.
    pub message: &'a str,
    /// The generation of the spec that was looked at.
    pub generation: Option<i64>,
}

/// The fields that every such status has.
pub struct LifecycleFields<'a> {
    /// The phase.
    pub phase: &'a mut Option<String>,
    /// When work on it began.
    pub started_at: &'a mut Option<Time>,
    /// When it was done, or given up.
    pub finished_at: &'a mut Option<Time>,
    /// Its conditions.
    pub conditions: &'a mut Vec<Condition>,
}

impl LifecycleFields<'_> {
    /// Stamps what was found. What only waits, or failed before anything was done, has no beginning.
    pub fn set(self, found: &PhaseUpdate<'_>, now: Time) {
        let begun = !matches!(found.phase, Phase::Pending | Phase::Admitted | Phase::Failed);
        if begun && self.started_at.is_none() {
            *self.started_at = Some(now.clone());
        }
        if found.phase.is_final() && self.finished_at.is_none() {
            *self.finished_at = Some(now.clone());
        }
        let done = found.phase == Phase::Succeeded;
        set_condition(self.conditions, "Complete", done, found.reason, found.message, found.generation, now);
        *self.phase = Some(found.phase.as_str().into());
    }
}

/// Derives Ready, Stalled and Failed, which kstatus and `kubectl wait` read, from Complete and Verified.
/// `stall` is a condition of another object that blocks this one.
pub fn summarize(conditions: &mut Vec<Condition>, stall: Option<&Condition>, now: Time) {
    let find = |kind: &str| conditions.iter().find(|condition| condition.type_ == kind).cloned();
    let Some(complete) = find("Complete") else { return };
    let unverified = find("Verified").filter(|verified| verified.status != "True");
    let has_failed =
        complete.reason == Phase::Failed.as_str() || unverified.as_ref().is_some_and(|verified| verified.status == "False");
    let outcome = unverified.as_ref().unwrap_or(&complete);
    let stall = stall.filter(|_| !has_failed && complete.status != "True");
    let summary = [
        ("Ready", outcome.status == "True", outcome),
        ("Stalled", has_failed || stall.is_some(), stall.unwrap_or(outcome)),
        ("Failed", has_failed, outcome),
    ];
    for (kind, status, cause) in summary {
        set_condition(conditions, kind, status, &cause.reason, &cause.message, complete.observed_generation, now.clone());
    }
}

/// Returns the cluster's condition Stalled, if it is true while the cluster works on the task with `uid`.
pub fn stall_of(cluster: Option<&QuorateCluster>, uid: Option<String>) -> Option<&Condition> {
    let status = cluster?
        .status
        .as_ref()
        .filter(|status| status.active_task.as_ref().is_some_and(|task| Some(&task.uid) == uid.as_ref()))?;
    status.conditions.iter().find(|condition| condition.type_ == "Stalled" && condition.status == "True")
}

/// Writes a status in place of the one that was read, if it says something new. Who wrote meanwhile wins.
/// Returns the object if it was written.
///
/// # Errors
/// When the API server refuses, a conflict among that.
pub async fn write<K>(api: &Api<K>, object: &K, status: K::Status) -> kube::Result<Option<K>>
where
    K: Resource + HasStatus + Clone + Debug + Serialize + DeserializeOwned,
    K::Status: PartialEq + Default + Clone,
{
    if object.status().cloned().unwrap_or_default() == status {
        return Ok(None);
    }
    let mut next = object.clone();
    next.meta_mut().managed_fields = None;
    *next.status_mut() = Some(status);
    api.update_status(&object.name_any(), &next).await.map(Some)
}

/// Sets one condition; its time changes only with its status. True when anything changed.
pub fn set_condition(
    conditions: &mut Vec<Condition>,
    kind: &str,
    status: bool,
    reason: &str,
    message: &str,
    generation: Option<i64>,
    now: Time,
) -> bool {
    set_condition_to(conditions, kind, if status { "True" } else { "False" }, reason, message, generation, now)
}

/// The same, with the status by its name: True, False or Unknown.
pub fn set_condition_to(
    conditions: &mut Vec<Condition>,
    kind: &str,
    status: &str,
    reason: &str,
    message: &str,
    generation: Option<i64>,
    now: Time,
) -> bool {
    let old = conditions.iter().position(|condition| condition.type_ == kind);
    let since = old.map(|at| &conditions[at]).filter(|old| old.status == status).map(|old| old.last_transition_time.clone());
    let new = Condition {
        type_: kind.into(),
        status: status.into(),
        reason: reason.into(),
        message: message.into(),
        observed_generation: generation,
        last_transition_time: since.unwrap_or(now),
    };
    match old {
        Some(at) if conditions[at] == new => false,
        Some(at) => {
            conditions[at] = new;
            true
        }
        None => {
            conditions.push(new);
            true
        }
    }
}

/// Returns the status, reason and message of the condition TargetCovered.
pub fn target_covered(plan: &RestorePlan) -> (bool, Reason, String) {
    (plan.shortfall.is_none(), if plan.shortfall.is_none() { Reason::Covered } else { Reason::Shortfall }, plan.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::jiff::Timestamp;

    fn at(second: i64) -> Time {
        Time(Timestamp::from_second(second).unwrap())
    }

    /// Waiting is no beginning, the first work is, and the end is stamped once; what failed untouched never began.
    #[test]
    fn stamps() {
        let run = |phases: &[Phase]| {
            let (mut phase, mut started_at, mut finished_at, mut conditions) = (None, None, None, Vec::new());
            for (second, step) in phases.iter().enumerate() {
                let stamp = LifecycleFields {
                    phase: &mut phase,
                    started_at: &mut started_at,
                    finished_at: &mut finished_at,
                    conditions: &mut conditions,
                };
                let found = PhaseUpdate { phase: *step, reason: step.as_str(), message: "", generation: None };
                stamp.set(&found, at(i64::try_from(second).unwrap()));
            }
            let seconds = |time: Option<Time>| time.map(|time| time.0.as_second());
            (seconds(started_at), seconds(finished_at), conditions[0].status.clone(), phase.unwrap())
        };
        let worked = [Phase::Pending, Phase::Admitted, Phase::Running, Phase::Running, Phase::Succeeded, Phase::Succeeded];
        assert_eq!(run(&worked), (Some(2), Some(4), "True".into(), "Succeeded".into()));
        assert_eq!(run(&[Phase::Pending, Phase::Failed]), (None, Some(1), "False".into(), "Failed".into()));
        assert_eq!(run(&[Phase::BackingUp, Phase::Admitted]), (Some(0), None, "False".into(), "Admitted".into()));
    }
}
