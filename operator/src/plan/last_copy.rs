//! Protects data that may be a last copy: that of removed members, and that on deleted claims.
//!
//! Kubernetes keeps a deleted claim only until its pod stops. If the claim or its PersistentVolume is
//! removed by force, only the running pod still has the data. Stopping the pod is therefore harmless
//! only while a quorum of voters has healthy copies on other claims.

use super::Step;
use crate::view::task::{TaskPurpose, TaskStage};
use crate::view::{ClusterView, Member, Ordinal, Volume};

/// Returns the UIDs of the claims whose data may be deleted after `step`, for the journal.
pub fn disposable_claims(observed: &ClusterView, members: &[Member], step: &Step) -> Vec<String> {
    let claims = observed.slots.iter().filter_map(|(slot, place)| {
        let volume = place.volume.as_ref()?;
        let is_disposable = match members.iter().find(|member| member.slot == Some(*slot)) {
            Some(member) => *step == Step::Remove { member: member.id },
            None if *step == (Step::AddLearner { slot: *slot }) => false,
            None => volume.is_disposable || place.pod.as_ref().is_some_and(|pod| pod.at_gate),
        };
        is_disposable.then(|| volume.uid.clone())
    });
    claims.collect()
}

/// Returns the slots in which only the pod keeps a member's data from being deleted.
pub fn doomed_slots(observed: &ClusterView) -> impl Iterator<Item = Ordinal> {
    observed.slots.keys().copied().filter(|slot| is_doomed(observed, *slot))
}

/// Returns the doomed slots whose data the cluster cannot afford to lose.
pub fn endangered_slots(observed: &ClusterView) -> impl Iterator<Item = Ordinal> {
    doomed_slots(observed).filter(|_| !has_durable_quorum(observed, None))
}

/// Returns the claims whose PersistentVolumes need the reclaim policy Retain, even if their pods are already stopping.
pub fn claims_to_retain(observed: &ClusterView) -> impl Iterator<Item = (Ordinal, &Volume)> {
    let slots = observed.slots.keys().copied().filter(|slot| depends_on_pod(observed, *slot));
    slots.filter(|_| !has_durable_quorum(observed, None)).filter_map(|slot| Some((slot, bound_claim(observed, slot)?)))
}

fn bound_claim(observed: &ClusterView, slot: Ordinal) -> Option<&Volume> {
    observed.volume(slot).filter(|volume| !volume.lost && !volume.name.is_empty())
}

fn is_doomed(observed: &ClusterView, slot: Ordinal) -> bool {
    depends_on_pod(observed, slot) && observed.pod(slot).is_some_and(|pod| !pod.terminating)
}

fn depends_on_pod(observed: &ClusterView, slot: Ordinal) -> bool {
    let Some(pod) = observed.pod(slot).filter(|pod| !pod.at_gate) else { return false };
    // Without a quorum, any claim may belong to a member.
    let has_member = observed.members.as_ref().is_none_or(|members| members.iter().any(|member| member.slot == Some(slot)));
    has_member
        && match observed.volume(slot) {
            Some(volume) if volume.lost => pod.running,
            Some(volume) => volume.terminating && !volume.unused,
            None => pod.running && observed.volumes.iter().any(|written| written.slot == slot),
        }
}

fn has_durable_claim(observed: &ClusterView, member: &Member) -> bool {
    member.slot.is_none_or(|slot| !depends_on_pod(observed, slot) && observed.volume(slot).is_none_or(|volume| !volume.terminating))
}

fn voters(observed: &ClusterView, except: Option<u64>) -> impl Iterator<Item = &Member> {
    observed.members.iter().flatten().filter(move |member| !member.learner && Some(member.id) != except)
}

/// Returns true if most voters, after the removal of the member `except`, are healthy and keep their claims.
fn has_durable_quorum(observed: &ClusterView, except: Option<u64>) -> bool {
    let durable = voters(observed, except).filter(|member| member.healthy && has_durable_claim(observed, member));
    durable.count() > voters(observed, except).count() / 2
}

/// Returns true if the member has stopped responding while Kubernetes deletes its claim and its pod, and a quorum has other copies.
pub(super) fn is_being_deleted(observed: &ClusterView, member: &Member) -> bool {
    let is_deleted = |slot| {
        observed.volume(slot).is_some_and(|volume| volume.terminating && !volume.unused)
            && observed.pod(slot).is_none_or(|pod| pod.terminating)
    };
    member.started && member.silent && member.slot.is_some_and(is_deleted) && has_durable_quorum(observed, None)
}

/// Returns true if the slot's pod can stop without destroying a last copy.
pub(super) fn can_stop(observed: &ClusterView, slot: Ordinal) -> bool {
    // A task gives up this data on request. The retained PersistentVolume, if there is one, remains as the way back.
    let is_given_up = observed.task.as_ref().is_some_and(|task| {
        let is_survivor = task.purpose == TaskPurpose::RecoverQuorum && task.slot == slot;
        let is_saved = |volume: &Volume| volume.is_retained && (task.is_old(&volume.uid) || task.stage == TaskStage::GoingBack);
        !is_survivor && bound_claim(observed, slot).is_none_or(is_saved)
    });
    is_given_up || !endangered_slots(observed).any(|endangered| endangered == slot)
}

/// Returns true if `step` destroys no last copy, and does not leave one on a claim that is being deleted.
pub(super) fn allows(observed: &ClusterView, step: &Step) -> bool {
    match step {
        Step::SetReplicas(count) => observed.slots.range(count..).all(|(slot, _)| can_stop(observed, *slot)),
        Step::DeletePod { evict: true, .. } => endangered_slots(observed).next().is_none(),
        Step::DeletePod { slot, .. } | Step::ForcePod { slot, .. } => can_stop(observed, *slot),
        Step::Remove { member: id } | Step::RemoveAndKeepVolume { member: id, .. } => {
            let is_copy = voters(observed, None).any(|member| member.id == *id && member.healthy);
            !is_copy
                || voters(observed, Some(*id)).all(|member| has_durable_claim(observed, member))
                || has_durable_quorum(observed, Some(*id))
        }
        _ => true,
    }
}
