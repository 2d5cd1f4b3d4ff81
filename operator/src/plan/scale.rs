//! The number of members: founding, sleeping and waking, and one more or one less at a time.

use super::{Decision, HAND_OVER_TRIES, HOPELESS_AFTER, PlanInput, Step, final_backup, repair, rollout};
use crate::names::Reason;
use crate::view::step_id::StepId;
use crate::view::{ClusterView, Kind, Ordinal, Pod, StatefulSetState, Volume};

/// Volumes that were taken up hold what is not one cluster.
const TWO_STORES: &str = "the volumes hold data of different clusters, for instance from before and after a recovery: set \
    spec.storage.whenDeleted to Retain, delete this QuorateCluster and the volume claims of the unwanted cluster, then create it again";

/// Returns the size of a StatefulSet that must be created. It covers the pods that exist, because only a planned step may stop them.
pub fn initial_replicas(observed: &ClusterView) -> u32 {
    let running = observed.slots.iter().filter(|(_, place)| place.pod.as_ref().is_some_and(|pod| !pod.terminating));
    let running = running.map(|(slot, _)| slot + 1).max().unwrap_or(0);
    // Pods must not even start on another cluster's volumes.
    let has_foreign_volume = observed.slots.values().any(|place| place.volume.as_ref().is_some_and(|volume| !volume.ours));
    let must_wait = observed.wish.replicas == 0 || has_foreign_volume || observed.task.is_some();
    if must_wait { running } else { running.max(observed.founders) }
}

/// The founders start and find each other. Their number is fixed by the first ticket: two tickets could found two stores.
pub(super) fn form(observed: &ClusterView, set: &StatefulSetState) -> Option<Decision> {
    let stopped = Decision::blocked(Kind::Form, None, Reason::DifferentStores, TWO_STORES);
    if observed.stores > 1 || stopped.known(observed).is_some() {
        let step = if set.replicas > 0 { Step::SetReplicas(0) } else { Step::Nothing };
        return Some(Decision { step, ..stopped });
    }
    // One that begins asleep is formed when it is woken.
    if observed.wish.replicas == 0 {
        return hibernate(observed, set);
    }
    Some(start_founders(observed, set))
}

/// Deletes a claim that an earlier installation left and this one cannot reuse. Its PersistentVolume is retained.
pub(super) fn abandoned_claim(observed: &ClusterView) -> Option<Decision> {
    let mut volumes = observed.slots.iter().filter_map(|(slot, place)| Some((*slot, place.volume.as_ref()?)));
    let (slot, volume) = volumes.find(|(_, volume)| volume.is_abandoned)?;
    if volume.terminating {
        let text = format!("wait for volume claim {slot} of an earlier installation to be deleted");
        return Some(Decision::wait(Kind::Form, Some(slot), StepId::WaitForVolume, text));
    }
    let step = Step::RetireVolume { slot, uid: volume.uid.clone(), keep: true };
    let text = format!("delete volume claim {slot} of an earlier installation that never completed, and keep its PersistentVolume");
    Some(Decision::act(Kind::Form, Some(slot), StepId::RetireVolume, step, text))
}

fn start_founders(observed: &ClusterView, set: &StatefulSetState) -> Decision {
    let founders = observed.founders;
    if let Some(slot) = (0..founders).find(|slot| observed.volume(*slot).is_some_and(|volume| !volume.ours)) {
        return repair::foreign(Kind::Form, slot);
    }
    if founders == 0 {
        let message = "spec.bootstrap.fromVolumes: the volume claims no longer exist";
        return Decision::blocked(Kind::Form, None, Reason::NothingToTakeUp, message);
    }
    let refuses = |pod: &Pod| pod.current && pod.refuses() && pod.restarts >= 1 && !pod.running && !pod.terminating;
    if let Some(slot) = (0..founders).find(|slot| observed.pod(*slot).is_some_and(refuses)) {
        let message = format!("pod {slot} rejects the data on its volume; see its log");
        return Decision::blocked(Kind::Form, Some(slot), Reason::DataRefused, message);
    }
    if !observed.can_form && (0..founders).all(|slot| observed.pod(slot).is_some_and(|pod| pod.at_gate)) {
        let message = "all members report empty volumes, so there is no data to continue with. To start without that data, delete this \
            QuorateCluster and its volume claims, and create it again without spec.bootstrap.fromVolumes";
        return Decision::blocked(Kind::Form, None, Reason::VolumesEmpty, message);
    }
    if set.replicas != founders {
        let text = format!("start {founders} members");
        return Decision::act(Kind::Form, None, StepId::StartMembers, Step::SetReplicas(founders), text);
    }
    rollout::restart_hopeless(observed, set, &[]).unwrap_or_else(|| {
        Decision::wait(Kind::Form, None, StepId::WaitForQuorum, "wait for the first members to form the cluster")
    })
}

/// Nobody is removed: the same members come back with their volumes.
pub(super) fn hibernate(observed: &ClusterView, set: &StatefulSetState) -> Option<Decision> {
    let operation = observed.operation.as_ref().filter(|operation| operation.kind == Kind::Hibernate);
    if final_backup::must_wait(observed, operation.map_or(observed.now, |operation| operation.started)) {
        return Some(Decision::wait(
            Kind::Hibernate,
            None,
            StepId::WaitForBackups,
            "wait for the backups to reach the last revision",
        ));
    }
    if set.replicas > 0 {
        return Some(Decision::act(Kind::Hibernate, None, StepId::StopMembers, Step::SetReplicas(0), "stop all members"));
    }
    let left = observed.slots.values().any(|place| place.pod.is_some());
    left.then(|| Decision::wait(Kind::Hibernate, None, StepId::WaitForStop, "wait for all members to stop"))
}

/// As many pods as there were members; another size is reached from there.
pub(super) fn wake(observed: &ClusterView) -> Decision {
    Decision::act(Kind::Wake, None, StepId::StartMembers, Step::SetReplicas(observed.founders), "start the members again")
}

/// Without a quorum: members that somebody scaled away behind our back are needed.
pub(super) fn refill(observed: &ClusterView, set: &StatefulSetState) -> Option<Decision> {
    (set.replicas < observed.founders).then(|| wake(observed))
}

/// How long members that were started again may take to find each other before that counts as a lost quorum, seconds.
const WAKE_WITHIN: i64 = 120;

/// They have been started a moment ago.
pub(super) fn waking(observed: &ClusterView) -> Option<Decision> {
    let operation = observed.operation.as_ref().filter(|operation| operation.kind == Kind::Wake)?;
    (observed.now - operation.started < WAKE_WITHIN + observed.wish.extra_election_time)
        .then(|| Decision::wait(Kind::Wake, operation.slot, StepId::WaitForQuorum, "wait for the members to elect a leader again"))
}

/// Every member has a pod, whatever was done to the StatefulSet.
pub(super) fn cover(view: &PlanInput<'_>) -> Option<Decision> {
    let needed = view.members.iter().filter_map(|member| member.slot).max().map_or(0, |slot| slot + 1);
    (needed > view.set.replicas).then(|| {
        Decision::act(
            Kind::Wake,
            None,
            StepId::StartMissingPods,
            Step::SetReplicas(needed),
            "start the missing pods of existing members",
        )
    })
}

/// Stops the pods above the last member, if they are the only ones without a member. They compete
/// with a restarted voter for its node and its quota. `towards` starts them again once all voters are healthy.
fn stop_newcomers(view: &PlanInput<'_>, purpose: &str) -> Option<Decision> {
    let first = (0..view.set.replicas).find(|slot| view.at(*slot).is_none())?;
    view.members.iter().all(|member| member.slot < Some(first)).then(|| stop_from(first, purpose))
}

fn stop_from(first: Ordinal, purpose: &str) -> Decision {
    let text = format!("stop pod {first}, which has no member yet, so that {purpose}");
    Decision::act(Kind::ScaleOut, Some(first), StepId::StopPod, Step::SetReplicas(first), text)
}

fn needs_node(observed: &ClusterView, slot: Ordinal) -> bool {
    observed.pod(slot).is_some_and(|pod| pod.is_unschedulable && !pod.node_lost)
}

/// Lets a rollout pass a new pod that does not start. `waiting` is the decision that waits for the pod.
pub(super) fn make_room_for_rollout(view: &PlanInput<'_>, waiting: &Decision) -> Option<Decision> {
    // A resize or a task that passes the pod takes the journal, which then cannot time the wait.
    let is_passed = view.observed.operation.as_ref().is_some_and(|known| {
        known.step_id == Some(StepId::ResizePod) || !matches!(known.kind, Kind::ScaleOut | Kind::Replace | Kind::Rollout)
    });
    let is_stuck = matches!(waiting.id, StepId::WaitForPod | StepId::WaitForVolume)
        && (is_passed || waiting.lasts(view.observed) >= Some(HOPELESS_AFTER));
    let can_restart = || rollout::next(view).is_some_and(|next| next.step != Step::Nothing);
    stop_newcomers(view, "the rollout can start").filter(|_| is_stuck && can_restart())
}

/// Interrupts a scale-out while a voter finds no node. One more than an odd number of voters would tolerate no further failure.
pub(super) fn make_room_for_voter(view: &PlanInput<'_>) -> Option<Decision> {
    let voter = view.voters().filter_map(|member| member.slot).find(|slot| needs_node(view.observed, *slot))?;
    let stop = stop_newcomers(view, &format!("member {voter} gets the next free node"))?;
    (view.voters().count() % 2 == 1 && repair::kind_of_join(view.observed, stop.slot?) == Kind::ScaleOut).then_some(stop)
}

/// Interrupts a scale-out while a member finds no node and there is no quorum, without which no new pod can join.
pub(super) fn make_room_for_quorum(observed: &ClusterView, set: &StatefulSetState) -> Option<Decision> {
    let first = observed.founders;
    let member = (0..first).find(|slot| needs_node(observed, *slot))?;
    let is_new = |slot: Ordinal| {
        observed.pod(slot).is_none_or(|pod| pod.at_gate || !pod.running)
            && observed.volumes.iter().all(|written| written.slot != slot)
    };
    let has_newcomers = observed.last_voters.is_some() && first < set.replicas && (first..set.replicas).all(is_new);
    has_newcomers.then(|| stop_from(first, &format!("member {member} gets the next free node")))
}

/// A pod beyond the wished number that has no member.
pub(super) fn drop_unused(view: &PlanInput<'_>) -> Option<Decision> {
    let slot = view.set.replicas.checked_sub(1)?;
    (slot >= view.observed.wish.replicas && view.at(slot).is_none())
        .then(|| Decision::act(Kind::ScaleIn, Some(slot), StepId::StopPod, Step::SetReplicas(slot), format!("stop pod {slot}")))
}

/// A pod beyond the wished number is still on its way out; its volume goes after it.
pub(super) fn leaving(view: &PlanInput<'_>) -> Option<Decision> {
    let (slot, _) = view.observed.slots.iter().find(|(slot, place)| **slot >= view.set.replicas && place.pod.is_some())?;
    Some(Decision::wait(Kind::ScaleIn, Some(*slot), StepId::WaitForStop, format!("wait for pod {slot} to stop")))
}

/// One step towards the wished number.
pub(super) fn towards(view: &PlanInput<'_>) -> Option<Decision> {
    let (have, wished) = (view.set.replicas, view.observed.wish.replicas);
    match have.cmp(&wished) {
        std::cmp::Ordering::Less => Some(grow(view)),
        std::cmp::Ordering::Equal => None,
        std::cmp::Ordering::Greater => shrink(view),
    }
}

/// The pod comes first and waits at the gate; a pod that cannot be placed costs nothing then.
fn grow(view: &PlanInput<'_>) -> Decision {
    let (observed, slot) = (view.observed, view.set.replicas);
    let kind = Kind::ScaleOut;
    if let Some(volume) = observed.volume(slot) {
        if !volume.ours {
            return repair::foreign(kind, slot);
        }
        if volume.terminating {
            return Decision::wait(kind, Some(slot), StepId::WaitForVolume, format!("wait for volume claim {slot} to be deleted"));
        }
        if observed.volumes.iter().any(|written| written.slot == slot && written.volume == volume.uid) {
            if !observed.wish.delete_scaled_volumes {
                let message = format!(
                    "volume claim {slot} holds the data of a removed member, kept by spec.storage.whenScaled: delete it to scale out"
                );
                return Decision::blocked(kind, Some(slot), Reason::LeftoverVolume, message);
            }
            if !repair::owned(view, &volume.uid) {
                return repair::delete_claim(observed, kind, slot, volume);
            }
        }
    }
    if !view.is_healthy() {
        return Decision::wait(
            kind,
            Some(slot),
            StepId::WaitForHealth,
            "wait for all members to be healthy before adding another one",
        );
    }
    // Two voters bear no failure at all, so from one on the next two pods are started together: when the second votes, the third already
    // waits at the gate.
    let is_empty = |volume: &Volume| volume.ours && observed.volumes.iter().all(|written| written.volume != volume.uid);
    let alone = view.voters().count() == 1 && observed.volume(slot + 1).is_none_or(is_empty);
    match alone && slot + 2 <= observed.wish.replicas {
        true => {
            let text = format!("start pods {slot} and {}", slot + 1);
            Decision::act(kind, Some(slot), StepId::StartTwoPods, Step::SetReplicas(slot + 2), text)
        }
        false => Decision::act(kind, Some(slot), StepId::StartPod, Step::SetReplicas(slot + 1), format!("start pod {slot}")),
    }
}

/// The member leaves first, its pod next, its volume last.
fn shrink(view: &PlanInput<'_>) -> Option<Decision> {
    let slot = view.set.replicas.checked_sub(1)?;
    let kind = Kind::ScaleIn;
    let member = view.at(slot)?;
    let mut others = view.voters().filter(|other| other.id != member.id).peekable();
    let is_ready = |slot: Ordinal| view.observed.pod(slot).is_some_and(|pod| pod.ready);
    let is_only_endpoint = is_ready(slot) && !(0..slot).any(is_ready);
    if others.peek().is_none() || others.any(|other| !other.healthy) || is_only_endpoint {
        return Some(Decision::wait(
            kind,
            Some(slot),
            StepId::WaitForHealth,
            "wait for the remaining members to be healthy before removing one",
        ));
    }
    let hand_over =
        Decision::wait(kind, Some(slot), StepId::MoveLeader, format!("transfer leadership from member {slot} before removing it"));
    if member.leader && hand_over.tries(view.observed) < HAND_OVER_TRIES {
        let to = view.successor(member)?;
        return Some(Decision { step: Step::MoveLeader { from: member.id, to: to.id }, ..hand_over });
    }
    Some(Decision::act(kind, Some(slot), StepId::RemoveMember, Step::Remove { member: member.id }, format!("remove member {slot}")))
}
