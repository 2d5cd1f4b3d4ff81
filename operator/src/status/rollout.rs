//! Records the cluster's place among the operator's rollouts.

use super::{StatusInput, slow};
use crate::crd::status::{ClusterStatus, RolloutStatus};
use crate::names::Reason;
use crate::plan::pacing::PermitClaim;

/// Adds `rollout` to a status from [`super::report`].
pub fn record(status: &mut ClusterStatus, seen: &StatusInput<'_>, permit: PermitClaim) {
    let has_lost_quorum =
        status.conditions.iter().any(|known| known.type_ == "Stalled" && known.reason == Reason::QuorumLost.as_str());
    let is_stuck = has_lost_quorum || slow(seen) || seen.start_failure.as_ref().is_some_and(|failure| failure.needs_action);
    let state = permit.state(seen.observed, seen.plan, is_stuck);
    status.rollout = state.map(|state| RolloutStatus { state, message: seen.observed.wish.waits_for_fleet.clone() });
}
