//! What somebody asked for that goes against the rules of the others: recovering the cluster from one member, or a backup takes the place
//! of all data. Both stop every member first, so that no two stores can ever serve side by side.
//!
//! In: the request, then the journal of the task. Out: a step, the journal's next form, or the end. Old data is deleted only when
//! the new store serves; until then its volumes are where they were, or kept aside.

use super::{Decision, Plan, Step, journal, repair, rollout, total_loss};
use crate::names::Reason;
use crate::view::step_id::StepId;
use crate::view::task::{ActiveTask, ExternalStep, PendingTask, ReplacedVolume, TaskPurpose, TaskRequest, TaskResult, TaskStage};
use crate::view::{ClusterView, Kind, Ordinal, Seconds, StatefulSetState};
use quorate_cli::exit_code;

/// How long a quorum must be missing before it counts as lost for good, seconds. Members that start at the same time find each other
/// well within that.
const LOST_FOR: Seconds = 30;
/// How long most pods may be ready while no quorum answers the operator before a recovery is refused, seconds. Kubernetes takes up to a
/// minute to notice that a node is off, and calls its pods ready until then.
const UNHEARD_FOR: Seconds = 90;
/// How often the member that the cluster goes on with may fail to start before a person should look.
const FAILED_STARTS: u32 = 3;

/// The first step of what is asked for, if it is of this kind and can be begun now.
pub(super) fn begin(observed: &ClusterView, request: &TaskRequest) -> Option<Plan> {
    let (purpose, keep) = match request.ask {
        PendingTask::Recover { keep, .. } => (TaskPurpose::RecoverQuorum, keep),
        PendingTask::Restore { keep } => (TaskPurpose::Restore, keep),
        _ => return None,
    };
    if let Some(why) = unfit(observed, request) {
        return Some(refuse(observed, request, why));
    }
    if request.is_automatic() && !total_loss::allows_restore(observed) {
        return None;
    }
    if observed.serves_unheard().is_some() {
        return unheard(observed, request);
    }
    // Asleep, nobody can tell who knows what; the task waits until the cluster is woken.
    let set = observed.set.as_ref().filter(|set| set.replicas > 0 && observed.wish.replicas > 0)?;
    let (slot, note) = match request.ask {
        // One that was scaled away by hand may know more than those that are here.
        PendingTask::Recover { .. } if set.replicas < observed.founders => return None,
        PendingTask::Recover { slot, .. } => match survivor(observed, slot) {
            Ok(found) => found,
            Err(NoSurvivor::Never(why)) => return Some(refuse(observed, request, why)),
            // Whatever keeps members from answering is tried first.
            Err(NoSurvivor::NotYet(_) | NoSurvivor::Named(_)) => return None,
        },
        _ => (0, String::new()),
    };
    let kind = kind(purpose);
    let text = match purpose {
        TaskPurpose::RecoverQuorum => format!("quorum lost: recover the cluster from member {slot} alone"),
        TaskPurpose::Restore => "stop all members to replace their data with the backup".to_string(),
    };
    // Two looks that agree, and for a lost quorum some time between them.
    let seen = Decision::wait(kind, Some(slot), StepId::Begin, text);
    let patience = if purpose == TaskPurpose::RecoverQuorum { LOST_FOR + observed.wish.extra_election_time } else { 0 };
    if seen.lasts(observed).is_none_or(|seconds| seconds < patience) {
        return Some(journal(observed, seen));
    }
    let old = observed.slots.iter().filter_map(|(slot, place)| {
        let volume = place.volume.as_ref().filter(|volume| volume.ours)?;
        Some(ReplacedVolume { slot: *slot, claim: volume.uid.clone(), volume: volume.name.clone() })
    });
    let task = ActiveTask {
        purpose,
        name: request.name.clone(),
        uid: request.uid.clone(),
        slot,
        stage: TaskStage::Stopping,
        keep,
        old: old.collect(),
        revision: observed.revision,
        note,
        started: observed.now,
    };
    Some(stop(observed, set, &task).unwrap_or_else(|| at(observed, &task, StepId::MembersStopped, "all members have stopped")))
}

/// The store serves and the operator is cut off from it. To go on with one member would take from the others what they alone have, so
/// that is refused; a restore, which would not see its members serve either, waits.
fn unheard(observed: &ClusterView, request: &TaskRequest) -> Option<Plan> {
    let PendingTask::Recover { .. } = request.ask else { return None };
    let text = "most pods are ready, but no quorum answers the operator: wait to see whether that lasts";
    let seen = Decision::wait(Kind::RecoverQuorum, None, StepId::CompareWithPods, text);
    if seen.lasts(observed).is_none_or(|seconds| seconds < UNHEARD_FOR) {
        return Some(journal(observed, seen));
    }
    let message = "most pods are ready, so the cluster has a quorum that the operator cannot reach: nothing was changed, since writes that \
        only the other members have would be lost. See the condition QuorumHealthy for the cause";
    Some(Plan { operation: None, ..refuse(observed, request, message.into()) })
}

/// A recovery is asked for, and there is nobody to go on with.
pub(super) fn nobody(observed: &ClusterView) -> Option<Decision> {
    let request = observed.request.as_ref()?;
    let PendingTask::Recover { slot, .. } = request.ask else { return None };
    match survivor(observed, slot) {
        Err(NoSurvivor::NotYet(why)) => Some(Decision::blocked(Kind::RecoverQuorum, None, Reason::NoSurvivor, why)),
        Err(NoSurvivor::Named(why)) => Some(Decision::blocked(Kind::RecoverQuorum, None, Reason::WritesWouldBeLost, why)),
        _ => None,
    }
}

/// Why a request can never be fulfilled.
fn unfit(observed: &ClusterView, request: &TaskRequest) -> Option<String> {
    if !observed.formed {
        return Some("the cluster has no data yet: to start from a backup, use spec.bootstrap.restore of a new cluster".into());
    }
    if request.confirm.is_some() && request.confirm != observed.cluster_id {
        let id = observed.cluster_id.as_deref().unwrap_or("unknown");
        return Some(format!("spec.confirm is not this cluster's id, which is {id}: nothing was changed"));
    }
    let serves = observed.members.is_some() && (matches!(request.ask, PendingTask::Recover { .. }) || request.is_automatic());
    serves.then(|| "the cluster has a quorum: nothing to recover, nothing was changed".into())
}

fn refuse(observed: &ClusterView, request: &TaskRequest, message: String) -> Plan {
    let ended = TaskResult { uid: request.uid.clone(), done: false, message, kept: Vec::new() };
    Plan { operation: observed.operation.clone(), ended: Some(ended), ..Plan::default() }
}

/// Why there is no member to go on with.
enum NoSurvivor {
    Never(String),
    NotYet(String),
    /// Writes are known that it does not have: whoever wants it must say so.
    Named(String),
}

/// Whom the cluster goes on with, and what may be lost by that: the one that is named, or of those that answer the one whose log
/// reaches furthest, as in an election.
fn survivor(observed: &ClusterView, named: Option<Ordinal>) -> Result<(Ordinal, String), NoSurvivor> {
    let usable = |slot: Ordinal| {
        let volume = observed.volume(slot).is_some_and(|volume| volume.ours && !volume.terminating && !volume.lost);
        let refuses = observed
            .pod(slot)
            .is_some_and(|pod| matches!(pod.exit_code, Some(exit_code::WRONG_DATA | exit_code::REMOVED)) && !pod.running);
        volume && !refuses && !observed.pod(slot).is_some_and(|pod| pod.at_gate)
    };
    let backups_ahead_of = |slot: Ordinal| {
        let ((backed_up, source), own) = (observed.backed_up_revision.as_ref()?, observed.revisions.get(&slot));
        let own_text = own.map_or("an unknown revision".into(), |own| format!("revision {own}"));
        (own < Some(backed_up)).then(|| format!("the backups reach revision {backed_up}, but member {slot} is at {own_text}: a QuorateRestore with the source {source} has these writes"))
    };
    let slot = match named {
        Some(slot) if usable(slot) => slot,
        Some(slot) => {
            return Err(NoSurvivor::Never(format!(
                "cannot recover from member {slot}: its volume is missing or its data is corrupt"
            )));
        }
        None => {
            let best = observed
                .positions
                .iter()
                .filter(|(slot, _)| usable(**slot))
                .max_by_key(|(slot, position)| (**position, u32::MAX - **slot));
            let Some((slot, (_, end))) = best else {
                let why = "no member with data answers: bring one back, or choose one in spec.recoverQuorum.slot of a new task";
                return Err(NoSurvivor::NotYet(why.into()));
            };
            if let Some(ahead) = backups_ahead_of(*slot) {
                return Err(NoSurvivor::Named(format!(
                    "{ahead}. To accept their loss instead, choose a member in \
                        spec.recoverQuorum.slot of a new task"
                )));
            }
            // What a member has applied was acknowledged by a majority.
            let further = observed.applied.iter().filter(|(other, index)| *other != slot && *index > end);
            if let Some((other, index)) = further.max_by_key(|(_, index)| **index) {
                return Err(NoSurvivor::Named(format!(
                    "of the members that answer, member {slot} has the longest log, up to entry {end}, but member {other} had applied \
                        entry {index}: bring that one back, or accept the loss of these writes by choosing a member in \
                        spec.recoverQuorum.slot of a new task"
                )));
            }
            *slot
        }
    };
    let reach = match observed.positions.get(&slot) {
        Some((term, index)) => format!("the log of member {slot} ends at entry {index} of term {term}"),
        None => format!("member {slot} does not answer, so the end of its log is unknown"),
    };
    let others = observed.applied.iter().filter(|(other, _)| **other != slot).max_by_key(|(_, index)| **index);
    let seen = others.map_or(String::new(), |(other, index)| {
        format!("; member {other} had applied at least entry {index}, and may have applied more")
    });
    let ahead = backups_ahead_of(slot).map(|ahead| format!("; {ahead}")).unwrap_or_default();
    Ok((slot, format!("{reach}{seen}{ahead}. Writes acknowledged without this member are lost")))
}

/// The next step of one under way.
pub(super) fn proceed(observed: &ClusterView, task: &ActiveTask) -> Plan {
    let Some(set) = &observed.set else { return at(observed, task, StepId::WaitForStatefulSet, "wait for the StatefulSet") };
    match task.stage {
        TaskStage::Stopping if observed.withdrawn => withdrawn(observed, task, "withdrawn before anything was changed"),
        TaskStage::Stopping => stop(observed, set, task).unwrap_or_else(|| {
            let stage = if task.purpose == TaskPurpose::Restore { TaskStage::Filling } else { TaskStage::Starting };
            at(observed, &ActiveTask { stage, ..task.clone() }, StepId::MembersStopped, "all members have stopped")
        }),
        TaskStage::Filling => fill(observed, set, task),
        TaskStage::Starting => start(observed, set, task),
        TaskStage::Retiring => retire(observed, set, task),
        TaskStage::GoingBack => stop(observed, set, task).unwrap_or_else(|| match &observed.outside {
            Some(ExternalStep::Done) => withdrawn(observed, task, "withdrawn: the old data is restored"),
            Some(ExternalStep::Failed(why)) => blocked(observed, task, Reason::RestoreFailed, why.clone()),
            Some(ExternalStep::Busy(what)) => at(observed, task, StepId::PutBack, what.clone()),
            None => at(observed, task, StepId::PutBack, "put the old data back"),
        }),
    }
}

/// Ends a withdrawn task with `message`, unless a claim of the old data was deleted meanwhile.
fn withdrawn(observed: &ClusterView, task: &ActiveTask, message: &str) -> Plan {
    let is_bound =
        |old: &ReplacedVolume| old.volume.is_empty() || observed.volume(old.slot).is_some_and(|volume| volume.name == old.volume);
    let incomplete =
        "withdrawn, but volume claims of the old data were deleted: see docs/troubleshooting.md#volume-claims-are-being-deleted";
    end(task, false, if task.old.iter().all(is_bound) { message } else { incomplete }, Vec::new())
}

/// Every process ends. A pod that cannot be seen to have ended keeps everything waiting: its member may still serve somebody.
fn stop(observed: &ClusterView, set: &StatefulSetState, task: &ActiveTask) -> Option<Plan> {
    if set.replicas > 0 {
        return Some(with(
            observed,
            task,
            Decision::act(kind(task.purpose), Some(task.slot), StepId::StopMembers, Step::SetReplicas(0), "stop all members"),
        ));
    }
    let (slot, _) = observed.slots.iter().find(|(_, place)| place.pod.is_some())?;
    let text = format!("wait for pod {slot} to stop; if its node is powered off, force-delete the pod");
    Some(with(observed, task, Decision::wait(kind(task.purpose), Some(*slot), StepId::WaitForStop, text)))
}

fn fill(observed: &ClusterView, set: &StatefulSetState, task: &ActiveTask) -> Plan {
    if observed.withdrawn {
        return at(
            observed,
            &ActiveTask { stage: TaskStage::GoingBack, ..task.clone() },
            StepId::Withdraw,
            "withdrawn: go back to the old data",
        );
    }
    if let Some(plan) = stop(observed, set, task) {
        return plan;
    }
    let slot = task.slot;
    if let Some(volume) = observed.volume(slot).filter(|volume| task.is_old(&volume.uid)) {
        if volume.terminating {
            return at(observed, task, StepId::WaitForVolume, format!("wait for the claim of old volume {slot} to be deleted"));
        }
        // Kept whatever was asked for: it goes, if it goes, when the restored data serves.
        let step = Step::RetireVolume { slot, uid: volume.uid.clone(), keep: true };
        return with(
            observed,
            task,
            Decision::act(Kind::Restore, Some(slot), StepId::RetireVolume, step, format!("keep old volume {slot}")),
        );
    }
    match &observed.outside {
        Some(ExternalStep::Done) => at(
            observed,
            &ActiveTask { stage: TaskStage::Starting, ..task.clone() },
            StepId::VolumeFilled,
            "the first volume holds the backup",
        ),
        Some(ExternalStep::Failed(why)) => blocked(observed, task, Reason::RestoreFailed, why.clone()),
        Some(ExternalStep::Busy(what)) => at(observed, task, StepId::FillVolume, what.clone()),
        None => at(observed, task, StepId::FillVolume, "restore the backup to the first volume"),
    }
}

fn start(observed: &ClusterView, set: &StatefulSetState, task: &ActiveTask) -> Plan {
    let slot = task.slot;
    if let Some(members) = &observed.members {
        let alone = |slot| members.iter().all(|member| member.slot == Some(slot)) && !members.is_empty();
        if alone(slot) {
            return at(
                observed,
                &ActiveTask { stage: TaskStage::Retiring, ..task.clone() },
                StepId::MemberServes,
                format!("member {slot} is ready, alone"),
            );
        }
        // Nobody took the recovery up; those of before are back, with all they had.
        return end(task, false, "the recovery did not start: the old members are back with all their data", Vec::new());
    }
    if observed.withdrawn && task.purpose == TaskPurpose::Restore {
        return at(
            observed,
            &ActiveTask { stage: TaskStage::GoingBack, ..task.clone() },
            StepId::Withdraw,
            "withdrawn: go back to the old data",
        );
    }
    if set.replicas != slot + 1 {
        let step = Step::SetReplicas(slot + 1);
        return with(
            observed,
            task,
            Decision::act(kind(task.purpose), Some(slot), StepId::StartMember, step, format!("start member {slot}")),
        );
    }
    if let Some(verdict) = rollout::restart_hopeless(observed, set, &[]) {
        return with(observed, task, verdict);
    }
    let fails = observed.pod(slot).is_some_and(|pod| !pod.running && pod.exit_code.is_some() && pod.restarts >= FAILED_STARTS);
    if fails {
        let back = match task.purpose {
            TaskPurpose::Restore => format!(", or delete QuorateRestore {} to go back to the old data", task.name),
            TaskPurpose::RecoverQuorum => String::new(),
        };
        let reason = if task.purpose == TaskPurpose::Restore { Reason::RestoreFailed } else { Reason::RecoveryFailed };
        return blocked(observed, task, reason, format!("member {slot} does not start: look at its pod's log{back}"));
    }
    at(observed, task, StepId::WaitForMember, format!("wait for member {slot} to become ready, alone"))
}

/// The others' old volumes make room. Their pods, where there are any, refuse to start on them.
fn retire(observed: &ClusterView, set: &StatefulSetState, task: &ActiveTask) -> Plan {
    let kind = kind(task.purpose);
    if observed.members.is_none() {
        if set.replicas <= task.slot {
            let step = Step::SetReplicas(task.slot + 1);
            return with(
                observed,
                task,
                Decision::act(kind, Some(task.slot), StepId::StartMember, step, format!("start member {}", task.slot)),
            );
        }
        return match rollout::restart_hopeless(observed, set, &[]) {
            Some(verdict) => with(observed, task, verdict),
            None => at(observed, task, StepId::WaitForMember, format!("wait for member {} to become ready", task.slot)),
        };
    }
    let still = |old: &ReplacedVolume| observed.volume(old.slot).filter(|volume| old.slot != task.slot && volume.uid == old.claim);
    if let Some((slot, volume)) = task.old.iter().find_map(|old| Some((old.slot, still(old)?))) {
        if !volume.terminating {
            let step = Step::RetireVolume { slot, uid: volume.uid.clone(), keep: task.keep };
            let text = match task.keep {
                true => format!("keep old volume {slot}"),
                false => format!("delete old volume {slot}"),
            };
            return with(observed, task, Decision::act(kind, Some(slot), StepId::RetireVolume, step, text));
        }
        let listed = observed.members.iter().flatten().any(|member| member.slot == Some(slot));
        if let Some(pod) = observed.stranded(slot).filter(|_| observed.members.is_some() && !listed) {
            return with(observed, task, repair::forget(kind, slot, pod));
        }
        return match observed.pod(slot).filter(|pod| !pod.terminating) {
            Some(pod) => {
                let step = Step::DeletePod { slot, uid: pod.uid.clone(), evict: false };
                let text = format!("delete pod {slot}, so that its old volume claim can be deleted");
                with(observed, task, Decision::act(kind, Some(slot), StepId::DeletePod, step, text))
            }
            None => {
                let text = format!("wait for old volume {slot} to be deleted");
                with(observed, task, Decision::wait(kind, Some(slot), StepId::WaitForVolume, text))
            }
        };
    }
    let mine = task.old.iter().find(|old| old.slot == task.slot && task.purpose == TaskPurpose::Restore && !old.volume.is_empty());
    if let Some(old) = mine.filter(|_| !task.keep) {
        // By what is seen of it: that it was once decided does not say that it was done.
        if observed.outside != Some(ExternalStep::Done) {
            let text = format!("delete old volume {}", old.volume);
            let step = Step::ReleaseVolume { volume: old.volume.clone() };
            return with(observed, task, Decision::act(kind, Some(task.slot), StepId::ReleaseVolume, step, text));
        }
    }
    let kept = |old: &&ReplacedVolume| {
        task.keep && !old.volume.is_empty() && (old.slot != task.slot || task.purpose == TaskPurpose::Restore)
    };
    let kept: Vec<ReplacedVolume> = task.old.iter().filter(kept).cloned().collect();
    let message = match task.purpose {
        TaskPurpose::RecoverQuorum => format!("recovered from member {}; the others are joining with empty volumes", task.slot),
        TaskPurpose::Restore => "the backup is restored; the other members are joining with empty volumes".to_string(),
    };
    end(task, true, message, kept)
}

fn kind(purpose: TaskPurpose) -> Kind {
    match purpose {
        TaskPurpose::RecoverQuorum => Kind::RecoverQuorum,
        TaskPurpose::Restore => Kind::Restore,
    }
}

/// A verdict about any slot, as a step of the task, with the task's journal in this form.
fn with(observed: &ClusterView, task: &ActiveTask, verdict: Decision) -> Plan {
    let step_slot = verdict.slot.filter(|slot| *slot != task.slot);
    let verdict = Decision { kind: kind(task.purpose), slot: Some(task.slot), step_slot, ..verdict };
    Plan { task: Some(task.clone()), ..journal(observed, verdict) }
}

fn at(observed: &ClusterView, task: &ActiveTask, id: StepId, text: impl Into<String>) -> Plan {
    with(observed, task, Decision::wait(kind(task.purpose), Some(task.slot), id, text))
}

fn blocked(observed: &ClusterView, task: &ActiveTask, reason: Reason, message: impl Into<String>) -> Plan {
    with(observed, task, Decision::blocked(kind(task.purpose), Some(task.slot), reason, message))
}

fn end(task: &ActiveTask, done: bool, message: impl Into<String>, kept: Vec<ReplacedVolume>) -> Plan {
    let ended = TaskResult { uid: task.uid.clone(), done, message: message.into(), kept };
    Plan { ended: Some(ended), ..Plan::default() }
}
