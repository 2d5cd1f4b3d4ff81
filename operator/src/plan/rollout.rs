//! Changes of pods: what is broken first, since it cannot hurt; then one follower after the other; the leader last.

use super::{DEAD_AFTER, Decision, GONE_WITHIN, HAND_OVER_TRIES, HOPELESS_AFTER, PlanInput, SETTLED_AFTER, Step, last_copy};
use crate::names::Reason;
use crate::view::step_id::StepId;
use crate::view::{ClusterView, Kind, Member, Ordinal, Pod, Seconds, StatefulSetState};

/// How often a resize is tried before the pod is restarted instead.
const RESIZE_TRIES: u32 = 3;

/// Restarts an outdated pod that is unready, so that a corrected spec reaches it even when other members are in trouble.
/// If only a sidecar is unready, the other members must have a quorum.
pub(super) fn restart_hopeless(observed: &ClusterView, set: &StatefulSetState, members: &[Member]) -> Option<Decision> {
    restart_broken(observed, set, members, HOPELESS_AFTER)
}

/// The same while members have data: only once those that got the new form have come up in it. A form in which nobody works would
/// otherwise reach whoever is away for a moment, and take the quorum with it.
pub(super) fn mend(observed: &ClusterView, set: &StatefulSetState, members: &[Member]) -> Option<Decision> {
    let open = unproven(observed, set, members).is_none() && !is_under_way(observed);
    open.then(|| restart_hopeless(observed, set, members))?
}

/// The same without a quorum, where each that runs may be the one that brings it back: those are given more time, and are left alone
/// where somebody supervises changes.
pub(super) fn mend_dead(observed: &ClusterView, set: &StatefulSetState) -> Option<Decision> {
    if unproven(observed, set, &[]).is_some() || is_under_way(observed) {
        return None;
    }
    let patience = if observed.wish.automatic_update { DEAD_AFTER } else { Seconds::MAX };
    restart_broken(observed, set, &[], patience)
}

/// Why nobody else gets the new form, where somebody could do with it.
pub(super) fn wait_for_proof(observed: &ClusterView, set: &StatefulSetState) -> Option<Decision> {
    let slot = unproven(observed, set, &[])?;
    let old = |slot: Ordinal| observed.pod(slot).is_some_and(|pod| !pod.current && !pod.ready);
    (0..set.replicas).any(old).then(|| match late(observed, slot) {
        true => {
            let message = format!("{}, or delete the pods that should get the change anyway", halted_text(slot));
            Decision::blocked(Kind::Rollout, Some(slot), Reason::RolloutHalted, message)
        }
        false => Decision::wait(
            Kind::Rollout,
            Some(slot),
            StepId::WaitForProof,
            format!("wait for member {slot} to start with the new pod template"),
        ),
    })
}

/// `patience` is how long one that runs may be unready, seconds.
fn restart_broken(observed: &ClusterView, set: &StatefulSetState, members: &[Member], patience: Seconds) -> Option<Decision> {
    if !set.observed {
        return None;
    }
    let serves = |slot: Ordinal| is_serving(observed, members, slot);
    let pods = (0..set.replicas).filter_map(|slot| Some((slot, observed.pod(slot)?)));
    let hopeless = pods.filter(|(slot, pod)| {
        let broken = !pod.running || observed.now - pod.since >= patience.saturating_add(observed.wish.extra_election_time);
        let can_stop = last_copy::can_stop(observed, *slot) && (!serves(*slot) || can_spare(observed, members, *slot));
        !pod.current && !pod.ready && !pod.terminating && pod.node_off.is_none() && broken && can_stop
    });
    // One that never ran, such as one that cannot be placed, shows least of whether the new form is any good.
    let (slot, pod) = hopeless.min_by_key(|(slot, pod)| (serves(*slot), !pod.running && pod.exit_code.is_none(), *slot))?;
    let step = Step::DeletePod { slot, uid: pod.uid.clone(), evict: serves(slot) };
    Some(Decision::act(
        Kind::Rollout,
        Some(slot),
        StepId::RestartBrokenMember,
        step,
        format!("restart broken member {slot} to apply the new pod template"),
    ))
}

/// Returns true if the slot's member works, by the operator's probe or by the kubelet's. Its pod may still be unready.
fn is_serving(observed: &ClusterView, members: &[Member], slot: Ordinal) -> bool {
    let is_healthy = members.iter().any(|member| member.slot == Some(slot) && member.healthy);
    is_healthy || (members.is_empty() && observed.pod(slot).is_some_and(|pod| pod.is_server_ready))
}

/// Returns true if the serving member in `slot` can restart: updates are automatic, the other voters are a quorum,
/// and the new template has broken none of them.
fn can_spare(observed: &ClusterView, members: &[Member], slot: Ordinal) -> bool {
    let is_voter =
        |other: &Ordinal| members.is_empty() || members.iter().any(|member| member.slot == Some(*other) && !member.learner);
    let others = || observed.slots.keys().copied().filter(|other| *other != slot).filter(is_voter);
    let stays = |other: &Ordinal| is_serving(observed, members, *other) && observed.pod(*other).is_some_and(|pod| !pod.terminating);
    let is_new = |pod: &&Pod| pod.current && pod.node_off.is_none();
    let is_suspect = |other: Ordinal| observed.pod(other).filter(is_new).is_some_and(|pod| !pod.ready || !stays(&other));
    let has_quorum = observed.voter_count() == 1 || others().filter(stays).count() > observed.voter_count() / 2;
    let is_allowed = observed.wish.automatic_update;
    is_allowed && has_quorum && !others().any(is_suspect) && last_copy::endangered_slots(observed).next().is_none()
}

/// A member that got the new form and has not come up in it, or not for long enough to tell. One that refuses what is on its volume
/// says nothing of the form, unless nobody works with this image; nor does one whose volume's node is gone.
fn unproven(observed: &ClusterView, set: &StatefulSetState, members: &[Member]) -> Option<Ordinal> {
    let owned = |slot: Ordinal| match members {
        [] => observed.volumes.iter().any(|written| written.slot == slot),
        members => members.iter().any(|member| member.slot == Some(slot)),
    };
    let up = |pod: &Pod| pod.running && observed.now - pod.up_since >= HOPELESS_AFTER;
    let new = |pod: &Pod| {
        pod.current
            && !pod.ready
            && !pod.terminating
            && !pod.node_lost
            && pod.node_off.is_none()
            && (!pod.refuses() || pod.strange_image)
    };
    (0..set.replicas).find(|slot| owned(*slot) && observed.pod(*slot).is_some_and(|pod| new(pod) && !up(pod)))
}

/// The one that was restarted last is still on its way out, or not made anew yet. On a node that is gone it may be so for ever.
fn is_under_way(observed: &ClusterView) -> bool {
    let Some(known) = observed.operation.as_ref().filter(|known| known.kind == Kind::Rollout) else { return false };
    let gone = known.slot.is_some_and(|slot| observed.pod(slot).is_none_or(|pod| pod.terminating));
    gone && observed.now - known.step_started < GONE_WITHIN
}

/// A pod that only gets other resources runs on. Where that is refused it is restarted like any other.
pub(super) fn resize(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let able = |pod: &Pod| pod.resizable && pod.running && !pod.terminating;
    let slot = (0..view.set.replicas).find(|slot| observed.pod(*slot).is_some_and(able))?;
    let uid = observed.pod(slot)?.uid.clone();
    let text = format!("resize pod {slot} without a restart");
    let resize = Decision::act(Kind::Rollout, Some(slot), StepId::ResizePod, Step::ResizePod { slot, uid }, text);
    // Once members are restarted for the change, all are.
    let begun =
        observed.operation.as_ref().is_some_and(|known| known.kind == Kind::Rollout && known.step_id != Some(StepId::ResizePod));
    // The new resources may be why a resized member is down.
    let is_safe = unproven(observed, view.set, view.members).is_none() && view.voter_pods_are(|_| true);
    (observed.wish.automatic_update && !begun && is_safe && resize.tries(observed) < RESIZE_TRIES).then_some(resize)
}

/// The next pod to get its new form.
pub(super) fn next(view: &PlanInput<'_>) -> Option<Decision> {
    let (observed, set) = (view.observed, view.set);
    // No member can restart then, and a waiting rollout would block the scale-out that rescues the data.
    if last_copy::endangered_slots(observed).next().is_some() {
        return None;
    }
    let old = |slot: &Ordinal| view.at(*slot).is_some() && observed.pod(*slot).is_some_and(|pod| !pod.current);
    let outdated: Vec<Ordinal> = (0..set.replicas).filter(old).collect();
    let halted = halted(view);
    let restarting = observed.operation.as_ref().is_some_and(|known| known.kind == Kind::Rollout);
    if outdated.is_empty() {
        // The last one is on its way up.
        let slot = observed.operation.as_ref().and_then(|known| known.slot);
        return (restarting && !view.calm())
            .then(|| halted.unwrap_or_else(|| Decision::wait(Kind::Rollout, slot, StepId::WaitForReady, wait_text(slot))));
    }
    let voters = view.voters().count();
    // Of two, each is needed; they are two only on the way to another size, which goes on.
    let closed = !observed.wish.may_update_now();
    if !observed.wish.automatic_update || voters == 2 || (closed && !restarting) {
        return None;
    }
    let slot = observed.operation.as_ref().filter(|_| restarting).and_then(|known| known.slot);
    if !set.observed {
        return Some(Decision::wait(
            Kind::Rollout,
            slot,
            StepId::WaitForController,
            "wait for the StatefulSet controller to observe the change",
        ));
    }
    if !view.calm() {
        return Some(halted.unwrap_or_else(|| Decision::wait(Kind::Rollout, slot, StepId::WaitForReady, wait_text(slot))));
    }
    if let Some(wait) = wait_until_settled(view) {
        return Some(wait);
    }
    // The others are restarted in the next window.
    if closed {
        return None;
    }
    let leads = |slot: Ordinal| view.at(slot).is_some_and(|member| member.leader);
    let chosen = outdated.iter().rev().find(|slot| !leads(**slot)).copied();
    if let Some(slot) = chosen {
        return restart(view, slot, StepId::RestartMember, format!("restart member {slot} to apply the new pod template"));
    }
    let slot = *outdated.first()?;
    let leader = view.at(slot)?;
    let text = format!("transfer leadership from member {slot} before restarting it");
    let hand_over = Decision::wait(Kind::Rollout, Some(slot), StepId::MoveLeader, text);
    match view.successor(leader) {
        Some(to) if hand_over.tries(observed) < HAND_OVER_TRIES => {
            Some(Decision { step: Step::MoveLeader { from: leader.id, to: to.id }, ..hand_over })
        }
        _ => {
            restart(view, slot, StepId::RestartLeader, format!("restart member {slot}, the leader, to apply the new pod template"))
        }
    }
}

/// Waits while a member has only just become ready.
pub(super) fn wait_until_settled(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let is_fresh = |slot: &Ordinal| observed.pod(*slot).is_some_and(|pod| pod.current && observed.now - pod.since < SETTLED_AFTER);
    let slot = (0..view.set.replicas).find(is_fresh)?;
    Some(Decision::wait(Kind::Rollout, Some(slot), StepId::WaitForSettled, format!("wait for member {slot} to stay ready")))
}

pub(super) fn restart(view: &PlanInput<'_>, slot: Ordinal, id: StepId, text: String) -> Option<Decision> {
    let member = view.at(slot)?;
    let alone = view.voters().count() == 1;
    if !alone && !member.learner && view.healthy_without(member.id) < view.quorum() {
        return Some(Decision::wait(Kind::Rollout, Some(slot), StepId::WaitForHealth, "wait for enough healthy members"));
    }
    let uid = view.observed.pod(slot)?.uid.clone();
    Some(Decision::act(Kind::Rollout, Some(slot), id, Step::DeletePod { slot, uid, evict: true }, text))
}

/// A pod of the new form that does not get ready stops the rollout, until another change replaces it.
fn halted(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let waits = |slot: &Ordinal| view.at(*slot).is_some() && late(observed, *slot);
    let slot = (0..view.set.replicas).find(waits)?;
    Some(Decision::blocked(Kind::Rollout, Some(slot), Reason::RolloutHalted, halted_text(slot)))
}

/// It got the new form and has had its time.
fn late(observed: &ClusterView, slot: Ordinal) -> bool {
    let late = |pod: &Pod| pod.current && !pod.ready && observed.now - pod.since >= observed.wish.update_deadline;
    observed.pod(slot).is_some_and(late)
}

fn halted_text(slot: Ordinal) -> String {
    format!(
        "member {slot} did not become ready after the update, so the rollout is halted: check its log, then fix or revert the spec"
    )
}

fn wait_text(slot: Option<Ordinal>) -> String {
    match slot {
        Some(slot) => format!("wait for member {slot} to be ready again"),
        None => "wait for all members to be ready".to_string(),
    }
}
