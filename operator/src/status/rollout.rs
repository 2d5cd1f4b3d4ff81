//! Records the cluster's place among the operator's rollouts.

use super::StatusInput;
use crate::crd::status::{ClusterStatus, RolloutStatus};
use crate::plan::pacing::Turn;

/// Adds `rollout` to a status from [`super::report`].
pub fn record(status: &mut ClusterStatus, seen: &StatusInput<'_>, turn: Turn) {
    let is_stalled = status.conditions.iter().any(|condition| condition.type_ == "Stalled" && condition.status == "True");
    let state = turn.state(seen.observed, seen.plan, is_stalled, seen.start_failure.is_some());
    status.rollout = state.map(|state| RolloutStatus { state, message: seen.observed.wish.waits_for_fleet.clone() });
}
