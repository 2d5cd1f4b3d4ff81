//! Evicts a follower from a node or zone whose loss would cost the quorum, so that the scheduler places it again.

use super::{Decision, PlanInput, last_copy, rollout};
use crate::view::step_id::StepId;

/// How often a refused eviction is tried. The move is optional, and must not hold up other work.
const TRIES: u32 = 10;

pub(super) fn next(view: &PlanInput<'_>) -> Option<Decision> {
    let (observed, wish) = (view.observed, &view.observed.wish);
    let is_allowed = wish.automatic_update && wish.automatic_repair && wish.may_update_now() && observed.request.is_none();
    let is_whole = view.voters().count() == wish.replicas as usize && view.calm() && view.set.observed;
    if !is_allowed || !is_whole || last_copy::doomed_slots(observed).next().is_some() {
        return None;
    }
    let slot = observed.movable.iter().copied().rfind(|slot| view.at(*slot).is_some_and(|member| !member.leader))?;
    let text = format!("evict pod {slot}, which shares a node or zone with too many voters");
    let eviction = || rollout::restart(view, slot, StepId::MoveMember, text).filter(|decision| decision.tries(observed) < TRIES);
    rollout::wait_until_settled(view).or_else(eviction)
}
