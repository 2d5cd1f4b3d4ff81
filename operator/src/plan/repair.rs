//! Members that are incomplete: learners under way, members without their data, pods without a member, volumes without use.

use super::{Decision, PlanInput, Step, last_copy};
use crate::names::Reason;
use crate::view::step_id::StepId;
use crate::view::{ClusterView, Kind, Member, Ordinal, Pod, Seconds, Volume};

/// How long a voter must be unresponsive on a stopped node, or lack the space for a snapshot, before it is removed.
const GRACE_PERIOD: Seconds = 30;

/// Blocks all changes while members have different histories, because either side may hold the only copy of some writes.
///
/// A member that exits because of its data is still replaced. Its volume is kept.
pub(super) fn history_conflict(view: &PlanInput<'_>) -> Option<Decision> {
    let conflict = view.observed.history_conflict.as_ref()?;
    let first_lost = view.voters().find(|member| is_lost(view.observed, member));
    let is_repairable = first_lost.and_then(|member| member.slot).is_some_and(|slot| view.observed.has_refused_data(slot));
    (!is_repairable).then(|| Decision::blocked(Kind::Replace, None, Reason::HistoryConflict, conflict.as_str()))
}

/// A learner comes first: nothing else is begun until it votes or is gone.
pub(super) fn learner(view: &PlanInput<'_>) -> Option<Decision> {
    let member = view.members.iter().filter(|member| member.learner && member.slot.is_some()).min_by_key(|member| member.slot)?;
    let slot = member.slot?;
    let observed = view.observed;
    let kind = kind_of_join(observed, slot);
    let remove = removal(observed, member, slot);
    if slot >= observed.wish.replicas {
        return Some(Decision::act(
            Kind::ScaleIn,
            Some(slot),
            StepId::RemoveLearner,
            remove,
            format!("remove learner {slot}: it is no longer needed"),
        ));
    }
    if is_lost(observed, member) && ((observed.wish.automatic_repair && !member.is_fenced) || !member.needs_empty_volume) {
        return Some(Decision::act(
            kind,
            Some(slot),
            StepId::ReplaceLearner,
            remove,
            format!("remove learner {slot}, whose data is lost or outdated, to add it again"),
        ));
    }
    if member.started && member.healthy {
        let promote = Step::Promote { member: member.id };
        return Some(Decision::act(
            kind,
            Some(slot),
            StepId::PromoteLearner,
            promote,
            format!("promote member {slot} once it has caught up"),
        ));
    }
    // There is one learner at a time, and a voter that must be replaced needs that place more.
    let needed = view.voters().any(|voter| is_lost(observed, voter) && view.healthy_without(voter.id) >= view.quorum());
    if needed && !member.healthy && observed.wish.automatic_repair {
        let text = format!("remove learner {slot}, which does not start, so that a lost member can be replaced");
        return Some(Decision::act(kind, Some(slot), StepId::WithdrawLearner, remove, text));
    }
    if member.needs_larger_volume || member.needs_empty_volume {
        let message =
            format!("the store does not fit on the volume of member {slot}: raise spec.storage.size, or free space on its disk");
        return Some(Decision::blocked(kind, Some(slot), Reason::VolumeTooSmall, message));
    }
    Some(Decision::wait(
        kind,
        Some(slot),
        StepId::WaitForLearner,
        format!("wait for member {slot} to join: {}", state_of(observed, slot)),
    ))
}

/// What the member knew is gone, of no use, or where nobody reaches it.
fn is_lost(observed: &ClusterView, member: &Member) -> bool {
    has_no_data(observed, member) || observed.damaged(member) || is_off(observed, member) || member.needs_empty_volume
}

fn has_no_data(observed: &ClusterView, member: &Member) -> bool {
    observed.lost_data(member) || last_copy::is_being_deleted(observed, member)
}

fn is_off(observed: &ClusterView, member: &Member) -> bool {
    member.silent && !member.healthy && member.slot.is_some_and(|slot| observed.stranded(slot).is_some())
}

/// A voter that lost what it knew is taken out when the others are a quorum without it; its slot is filled anew afterwards.
pub(super) fn lost_member(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let member = view.voters().find(|member| is_lost(observed, member))?;
    let slot = member.slot?;
    let (id, what) = match has_no_data(observed, member) {
        _ if is_off(observed, member) => (StepId::RemoveSilentMember, "its node is permanently down"),
        _ if member.needs_empty_volume => (StepId::RemoveOutdatedMember, "it needs a snapshot that does not fit on its volume"),
        true => (StepId::RemoveEmptyMember, "its volume is deleted or empty"),
        false if observed.pod(slot).is_some_and(|pod| pod.node_lost) => {
            (StepId::RemoveStrandedMember, "the node of its local volume no longer exists")
        }
        false => (StepId::RemoveDamagedMember, "its data is corrupt"),
    };
    if !observed.wish.automatic_repair {
        let message = format!(
            "member {slot} must be repaired or replaced ({what}): remove it with `quoratectl member remove`, or set spec.repair.mode to Auto"
        );
        return Some(Decision::blocked(Kind::Replace, Some(slot), Reason::RepairIsManual, message));
    }
    if member.is_fenced && member.needs_empty_volume {
        let message =
            format!("member {slot} has no space to rebuild its data, which differs from the others': raise spec.storage.size");
        return Some(Decision::blocked(Kind::Replace, Some(slot), Reason::VolumeTooSmall, message));
    }
    if view.healthy_without(member.id) < view.quorum() {
        let message = format!(
            "member {slot} must be replaced ({what}), but the other members have no quorum: bring another member back first"
        );
        return Some(Decision::blocked(Kind::Replace, Some(slot), Reason::RepairNeedsQuorum, message));
    }
    let seen = Decision::wait(Kind::Replace, Some(slot), id, format!("remove member {slot}: {what}"));
    // It may only have missed a few probes, or its volume may be growing.
    if (is_off(observed, member) || member.needs_empty_volume) && seen.lasts(observed).is_none_or(|seconds| seconds < GRACE_PERIOD)
    {
        return Some(seen);
    }
    Some(Decision { step: removal(observed, member, slot), ..seen })
}

/// Returns the step that removes `member`. Data that may differ from the cluster's is kept.
fn removal(observed: &ClusterView, member: &Member, slot: Ordinal) -> Step {
    match member.is_fenced || observed.has_refused_data(slot) {
        true => Step::RemoveAndKeepVolume { member: member.id, slot },
        false => Step::Remove { member: member.id },
    }
}

/// A pod whose slot has no member: give it an empty volume if it has a used one, then add it.
pub(super) fn empty_slot(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let empty = || (0..view.set.replicas.min(observed.wish.replicas)).filter(|slot| view.at(*slot).is_none());
    // One that is there goes before one that may never be.
    let at_gate = |slot: &Ordinal| observed.pod(*slot).is_some_and(|pod| pod.at_gate && pod.running && !pod.terminating);
    let usable = |slot: &Ordinal| {
        let volume = observed.volume(*slot).is_some_and(|volume| volume.ours && !volume.terminating && !volume.lost);
        volume && observed.leftover(*slot, view.members).is_none()
    };
    let slot = empty().find(|slot| at_gate(slot) && usable(slot)).or_else(|| empty().next())?;
    let decision = fill_slot(view, slot);
    if decision.step != Step::Nothing || decision.blocked.is_some() {
        return Some(decision);
    }
    // A pod that does not stop or start must not delay the deletion of another slot's pod or claim.
    let is_deletion = |other: &Decision| !matches!(other.step, Step::Nothing | Step::AddLearner { .. });
    empty().map(|slot| fill_slot(view, slot)).find(is_deletion).or(Some(decision))
}

fn fill_slot(view: &PlanInput<'_>, slot: Ordinal) -> Decision {
    let observed = view.observed;
    let kind = kind_of_join(observed, slot);
    let stranded = observed.stranded(slot);
    // Where its member is out, a volume on a node that is off serves nobody.
    let out_of_reach = || observed.volume(slot).filter(|volume| stranded.is_some() && volume.ours && !owned(view, &volume.uid));
    if let Some(volume) = observed.leftover(slot, view.members).or_else(out_of_reach) {
        if !observed.wish.automatic_repair && kind == Kind::Replace {
            let message = format!(
                "volume claim {slot} holds the data of a removed member: delete it and the pod, or set spec.repair.mode to Auto"
            );
            return Decision::blocked(kind, Some(slot), Reason::RepairIsManual, message);
        }
        if !volume.terminating {
            return delete_claim(observed, kind, slot, volume);
        }
    }
    if let Some(pod) = stranded {
        return forget(kind, slot, pod);
    }
    if let Some(volume) = observed.volume(slot) {
        if !volume.ours {
            return foreign(kind, slot);
        }
        if volume.terminating || volume.lost {
            return match observed.pod(slot).filter(|pod| !pod.terminating) {
                // A volume goes when nobody uses it.
                Some(pod) => {
                    let step = Step::DeletePod { slot, uid: pod.uid.clone(), evict: false };
                    Decision::act(
                        kind,
                        Some(slot),
                        StepId::DeletePod,
                        step,
                        format!("delete pod {slot}, so that its volume can be deleted"),
                    )
                }
                None => {
                    Decision::wait(kind, Some(slot), StepId::WaitForVolume, format!("wait for volume claim {slot} to be deleted"))
                }
            };
        }
    }
    let ready_to_join = observed.pod(slot).is_some_and(|pod| pod.running && !pod.is_server_ready && !pod.terminating)
        && observed.volume(slot).is_some();
    // Another learner, of somebody else's making, comes first. The server decides about an unstarted one, which may be a new voter.
    if ready_to_join && !view.members.iter().any(|member| member.learner && member.started) {
        return Decision::act(
            kind,
            Some(slot),
            StepId::AddLearner,
            Step::AddLearner { slot },
            format!("add member {slot} as a learner"),
        );
    }
    Decision::wait(kind, Some(slot), StepId::WaitForPod, format!("wait for pod {slot}: {}", state_of(observed, slot)))
}

/// A pod beyond the set's size that its node does not end.
pub(super) fn stray_pod(view: &PlanInput<'_>) -> Option<Decision> {
    if !view.observed.wish.automatic_repair {
        return None;
    }
    let beyond = view.observed.slots.keys().copied().filter(|slot| *slot >= view.set.replicas && view.at(*slot).is_none());
    let (slot, pod) = beyond.filter_map(|slot| Some((slot, view.observed.stranded(slot)?))).next()?;
    Some(forget(Kind::ScaleIn, slot, pod))
}

pub(super) fn forget(kind: Kind, slot: Ordinal, pod: &Pod) -> Decision {
    let step = Step::ForcePod { slot, uid: pod.uid.clone() };
    Decision::act(kind, Some(slot), StepId::ForceDeletePod, step, format!("force-delete pod {slot}: its node is down"))
}

/// A volume beyond the wished size that no member owns any more.
pub(super) fn unused_volume(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let beyond = view.set.replicas.max(observed.wish.replicas);
    let unused = observed.slots.iter().find_map(|(slot, place)| {
        let volume = place.volume.as_ref()?;
        let free = *slot >= beyond && place.pod.is_none() && view.at(*slot).is_none();
        let free = free && (observed.wish.delete_scaled_volumes || volume.unused);
        (free && volume.ours && !volume.terminating && !owned(view, &volume.uid)).then_some((*slot, volume))
    });
    let (slot, volume) = unused?;
    Some(delete_claim(observed, Kind::ScaleIn, slot, volume))
}

/// Deletes the claim of a slot without a member. Keeps its PersistentVolume if that may hold the only copy of some writes.
pub(super) fn delete_claim(observed: &ClusterView, kind: Kind, slot: Ordinal, volume: &Volume) -> Decision {
    let (uid, text) = (volume.uid.clone(), format!("delete volume claim {slot}, whose member was removed"));
    let (step, text) = match volume.unused || (volume.is_disposable && !observed.has_refused_data(slot)) {
        true => (Step::DeleteVolume { slot, uid }, text),
        false => (Step::RetireVolume { slot, uid, keep: true }, format!("{text}, and keep its PersistentVolume {}", volume.name)),
    };
    Decision::act(kind, Some(slot), StepId::DeleteVolume, step, text)
}

/// A member of the list wrote on this volume.
pub(super) fn owned(view: &PlanInput<'_>, volume: &str) -> bool {
    let observed = view.observed;
    let mut written = observed.volumes.iter().filter(|written| written.volume == volume);
    written.any(|written| view.members.iter().any(|member| member.id == written.member))
}

/// The slot holds a volume that was made for somebody else.
pub(super) fn foreign(kind: Kind, slot: Ordinal) -> Decision {
    let message = format!(
        "volume claim {slot} belongs to another cluster of this name: adopt a deleted QuorateCluster's data with spec.bootstrap.fromVolumes, or use another name. To move an etcd, use another name with spec.bootstrap.importFrom"
    );
    Decision::blocked(kind, Some(slot), Reason::ForeignVolume, message)
}

/// Joining goes on under the name of the operation that made the slot empty.
pub(super) fn kind_of_join(observed: &ClusterView, slot: Ordinal) -> Kind {
    match &observed.operation {
        Some(known) if known.slot == Some(slot) && matches!(known.kind, Kind::Replace | Kind::ScaleOut) => known.kind,
        _ if observed.volumes.iter().any(|written| written.slot == slot) => Kind::Replace,
        _ => Kind::ScaleOut,
    }
}

/// A slot's pod, in words.
fn state_of(observed: &ClusterView, slot: Ordinal) -> &'static str {
    match observed.pod(slot) {
        None => "it has no pod yet",
        Some(pod) if pod.terminating && pod.node_off.is_some() => "its pod is being deleted, but its node is down",
        Some(pod) if pod.terminating => "its pod is being deleted",
        Some(pod) if pod.node_lost => "its pod cannot be scheduled: the node of its volume no longer exists",
        Some(pod) if !pod.running && pod.exit_code.is_some() => "its container keeps crashing",
        Some(pod) if !pod.running => "its pod is not running yet",
        Some(pod) if pod.at_gate => "it runs and waits to be added to the cluster",
        Some(_) => "it is not ready yet",
    }
}
