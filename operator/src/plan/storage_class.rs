//! Moves members to another storage class, one by one and the leader last.
//!
//! A spare member joins on a volume of the new class first and leaves last. It proves that the class
//! works, and keeps the number of voters from falling below `spec.replicas`.

use super::{Decision, HAND_OVER_TRIES, PlanInput, Step};
use crate::names::Reason;
use crate::view::step_id::StepId;
use crate::view::{ClusterView, Kind, Member, Ordinal, StatefulSetState};

fn is_outdated(observed: &ClusterView, slot: Ordinal) -> bool {
    observed.volume(slot).is_some_and(|volume| volume.outdated && volume.ours)
}

/// Returns true if a member must move and may do so now.
fn is_due(observed: &ClusterView) -> bool {
    let wish = &observed.wish;
    let may = wish.automatic_update && wish.automatic_repair && wish.may_update_now();
    let moves = |slot| is_outdated(observed, slot) && observed.volume(slot).is_some_and(|volume| !volume.unused);
    // With two voters each is needed for the quorum, so a single member does not move.
    may && wish.replicas >= 3 && (0..wish.replicas).any(moves)
}

/// Returns true if the cluster needs a spare member. One on a volume of the wrong class must leave first.
pub(super) fn needs_spare(observed: &ClusterView) -> bool {
    observed.wish.spare_member && observed.members.is_some() && is_due(observed) && !is_outdated(observed, observed.wish.replicas)
}

/// Deletes a claim that never had a volume and predates the current claim template.
pub(super) fn stale_claim(observed: &ClusterView, set: &StatefulSetState) -> Option<Decision> {
    let mut volumes = observed.slots.iter().filter_map(|(slot, place)| Some((*slot, place.volume.as_ref()?)));
    // A pod that is no longer wanted stops first, or its claim would be created again.
    let is_wanted = |slot: Ordinal| !observed.formed || slot < observed.wish.replicas + u32::from(needs_spare(observed));
    let (slot, volume) =
        volumes.find(|(slot, volume)| volume.stale && volume.ours && !volume.terminating && is_wanted(*slot) && set.observed)?;
    let kind = if observed.formed { Kind::Replace } else { Kind::Form };
    let text = format!("delete volume claim {slot}, which never had a volume, to create it from the current spec");
    Some(Decision::act(kind, Some(slot), StepId::DeleteUnusedClaim, Step::DeleteVolume { slot, uid: volume.uid.clone() }, text))
}

/// Decides when the cluster has no spare member: moves a member if the spec opts out of one, or reports a
/// retained volume in the spare's slot.
pub(super) fn without_spare(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    if !observed.wish.spare_member {
        return is_due(observed).then(|| next(view))?;
    }
    let slot = observed.wish.replicas;
    let is_retained = !observed.wish.delete_scaled_volumes && observed.volume(slot).is_some_and(|volume| !volume.terminating);
    (is_due(observed) && is_retained).then(|| {
        let message = format!(
            "volume claim {slot} holds the data of a removed member, kept by spec.storage.whenScaled: delete it to change the storage class"
        );
        Decision::blocked(Kind::Replace, Some(slot), Reason::LeftoverVolume, message)
    })
}

/// Removes the next member, which then joins again like one that lost its volume. `view` includes the spare, if any.
pub(super) fn next(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    if view.voters().count() < observed.wish.replicas as usize || !view.calm() || !view.set.observed {
        return None;
    }
    let outdated = |member: &&Member| member.slot.is_some_and(|slot| is_outdated(observed, slot));
    let member = view.voters().filter(outdated).max_by_key(|member| (!member.leader, member.slot))?;
    let slot = member.slot?;
    let kind = Kind::Replace;
    let text = format!("transfer leadership from member {slot} before replacing it");
    let hand_over = Decision::wait(kind, Some(slot), StepId::MoveLeader, text);
    if member.leader && hand_over.tries(observed) < HAND_OVER_TRIES {
        let to = view.successor(member)?;
        return Some(Decision { step: Step::MoveLeader { from: member.id, to: to.id }, ..hand_over });
    }
    let text = format!("remove member {slot}, to add it again with a volume of the new storage class");
    Some(Decision::act(kind, Some(slot), StepId::RemoveToMoveVolume, Step::Remove { member: member.id }, text))
}
