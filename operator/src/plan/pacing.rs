//! Decides when a cluster needs one of the fleet's permits, and when it returns the permit.
//!
//! A cluster needs a permit only for a step that a closed update window would also prevent, so no repair waits for one.

use super::{Plan, PlanInput, Step, plan, rollout};
use crate::crd::status::RolloutState;
use crate::names::Reason;
use crate::view::step_id::StepId;
use crate::view::{ClusterView, MemberResources};

/// A cluster's claim to a permit in one reconcile.
#[derive(Clone, Copy)]
pub struct PermitClaim {
    previous: Option<RolloutState>,
    is_needed: bool,
}

fn holds_permit(state: Option<RolloutState>) -> bool {
    matches!(state, Some(RolloutState::Running | RolloutState::Failed))
}

/// Calls `request` if the next step needs a permit that the cluster lacks, and records a refusal in `observed`.
pub fn claim(observed: &mut ClusterView, previous: Option<RolloutState>, request: impl FnOnce() -> Option<String>) -> PermitClaim {
    let next = |observed: &ClusterView| {
        let Plan { step, operation, .. } = plan(observed);
        (step, operation.and_then(|operation| operation.step_id))
    };
    let free = next(observed);
    observed.wish.waits_for_fleet = Some(String::new());
    // A removal is journaled one reconcile before it is made.
    let is_needed = (free.0 != Step::Nothing || free.1 == Some(StepId::RemoveToMoveVolume)) && free != next(observed);
    observed.wish.waits_for_fleet = (is_needed && !holds_permit(previous)).then(request).flatten();
    PermitClaim { previous, is_needed }
}

impl PermitClaim {
    /// Returns the state after `plan`. `is_stuck`: a pod cannot start, the quorum is lost, or the operation makes no progress.
    pub fn state(self, observed: &ClusterView, plan: &Plan, is_stuck: bool) -> Option<RolloutState> {
        if observed.wish.waits_for_fleet.is_some() {
            return Some(RolloutState::Waiting);
        }
        let view =
            observed.set.as_ref().zip(observed.members.as_deref()).map(|(set, members)| PlanInput { observed, set, members });
        let is_calm = view.as_ref().is_some_and(PlanInput::calm);
        let is_outdated = |place: &MemberResources| {
            place.pod.as_ref().is_some_and(|pod| !pod.current) || place.volume.as_ref().is_some_and(|volume| volume.outdated)
        };
        let is_unfinished = !is_calm
            || view.as_ref().and_then(rollout::wait_until_settled).is_some()
            || (plan.operation.is_some() && observed.slots.values().any(is_outdated));
        let is_active = !observed.wish.paused && observed.wish.replicas > 0;
        let is_blocked = plan.blocked.as_ref().is_some_and(|blocked| blocked.reason != Reason::StoreFull);
        let has_failed = is_stuck || is_blocked || (!is_calm && self.previous == Some(RolloutState::Failed));
        let state = if has_failed { RolloutState::Failed } else { RolloutState::Running };
        (self.is_needed || (holds_permit(self.previous) && is_active && is_unfinished)).then_some(state)
    }
}
