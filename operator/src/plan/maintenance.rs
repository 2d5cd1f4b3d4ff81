//! Space: a full store gets room, windows of maintenance are used, and what was asked for of this kind is done. Nothing here takes a
//! member away; all of it waits while something else is wrong.

use super::{Decision, MaintenanceOutcome, PlanInput, Step};
use crate::names::Reason;
use crate::view::step_id::StepId;
use crate::view::task::{PendingTask, TaskResult};
use crate::view::{Kind, Member, Ordinal, Seconds};

/// Between two times at which room is made in a full store, seconds: writes fill what little was won at once.
const HEAL_AGAIN: Seconds = 60;
/// The same while nothing but deleting keys or a larger quota can help.
const HOPE_AGAIN: Seconds = 600;
/// How long members may take to let go of what was forgotten, seconds; a healing that goes by what is left waits for that.
const SWEPT_WITHIN: Seconds = 30;
/// How long a task waits for the members to finish defragmenting, in seconds.
const DEFRAGMENTED_WITHIN: Seconds = 3600;
/// How often one thing is tried before the next is done.
const TRIES: u32 = 3;
/// How often leadership is handed over before that counts as failed.
const MOVE_TRIES: u32 = 10;

/// A full store: forget history, give space back, let writes in.
pub(super) fn heal(view: &PlanInput<'_>) -> Option<Decision> {
    let upkeep = &view.observed.upkeep;
    let keep = upkeep.heal_keeping.filter(|_| upkeep.full)?;
    let pause = if upkeep.hopelessly_full().is_some() { HOPE_AGAIN } else { HEAL_AGAIN };
    if upkeep.healed.is_some_and(|at| view.observed.now - at < pause) {
        return None;
    }
    let kind = Kind::HealSpace;
    let known = view.observed.operation.as_ref().filter(|known| known.kind == kind);
    // The revision stays that of the first look.
    let to = known.and_then(|known| known.revision).unwrap_or(view.observed.revision - keep);
    let revision = Some(to);
    if to > 1 && upkeep.compacted.unwrap_or(0) < to && tries(view, kind, None) < TRIES {
        let text = format!("quota exceeded: compact to revision {to}");
        return Some(Decision { revision, ..Decision::act(kind, None, StepId::Compact, Step::Compact { revision: to }, text) });
    }
    if let Some(slot) = next_member(view, kind, |_| true) {
        let text = format!("quota exceeded: defragment member {slot}");
        return Some(Decision { revision, ..Decision::act(kind, Some(slot), StepId::Defragment, Step::Defragment { slot }, text) });
    }
    let slot = known.and_then(|known| known.slot);
    // Everything else has its turn before this is begun anew.
    if upkeep.hopelessly_full().is_some() {
        let text = "quota exceeded: wait for the compaction to free space";
        let swept = Decision { revision, ..Decision::wait(kind, slot, StepId::WaitForCompaction, text) };
        return Some(match swept.lasts(view.observed) {
            Some(SWEPT_WITHIN..) => Decision::end(kind, None, Some(MaintenanceOutcome::Hopeless)),
            _ => swept,
        });
    }
    let disarm = Decision::act(kind, slot, StepId::Disarm, Step::Disarm, "there is free space again: disarm the no-space alarm");
    Some(Decision { revision, window: Some(MaintenanceOutcome::Healed), ..disarm })
}

/// A full store that nothing here gives room: only a person can help. It hinders nothing else.
pub(super) fn hopeless(view: &PlanInput<'_>) -> Option<Decision> {
    let upkeep = &view.observed.upkeep;
    let (taken, quota) = upkeep.hopelessly_full().filter(|_| upkeep.full && upkeep.heal_keeping.is_some())?;
    let message = format!(
        "quota exceeded: the current keys take {} MiB of the quota of {} MiB: delete keys, or raise spec.config.quotaBackendBytes",
        taken >> 20,
        quota >> 20
    );
    Some(Decision::blocked(Kind::HealSpace, None, Reason::StoreFull, message))
}

/// What was asked for and stops nobody.
pub(super) fn asked(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let request = observed.request.as_ref()?;
    let ended = |kind: Kind, done: bool, message: String| {
        let ended = TaskResult { uid: request.uid.clone(), done, message, kept: Vec::new() };
        Some(Decision::end(kind, Some(ended), None))
    };
    let kind = match request.ask {
        PendingTask::Compact { .. } => Kind::Compact,
        PendingTask::Defragment => Kind::Defragment,
        PendingTask::MoveLeader { .. } => Kind::MoveLeader,
        PendingTask::Recover { .. } | PendingTask::Restore { .. } | PendingTask::Cutover { .. } => return None,
    };
    if !request.fits(observed.cluster_id.as_ref()) {
        return ended(kind, false, "spec.confirm is not this cluster's id: nothing was changed".into());
    }
    if !view.is_healthy() {
        return None;
    }
    let was_requested = observed.operation.as_ref().is_some_and(|known| known.kind == kind && kind == Kind::Defragment);
    if let Some(why) = observed.step_failure.as_ref().filter(|_| was_requested) {
        return ended(kind, false, format!("a member was not defragmented: {why}"));
    }
    match request.ask {
        PendingTask::Compact { keep } => {
            let known = observed.operation.as_ref().filter(|known| known.kind == kind);
            let to = known.and_then(|known| known.revision).unwrap_or(observed.revision - keep);
            if to <= 1 || observed.upkeep.compacted.is_some_and(|compacted| compacted >= to) {
                return ended(kind, true, format!("compacted to revision {to}"));
            }
            if tries(view, kind, None) >= TRIES {
                return ended(kind, false, format!("the cluster did not compact to revision {to}"));
            }
            let text = format!("compact to revision {to}");
            Some(Decision {
                revision: Some(to),
                ..Decision::act(kind, None, StepId::Compact, Step::Compact { revision: to }, text)
            })
        }
        PendingTask::Defragment => match next_member(view, kind, |_| true) {
            Some(slot) => Some(Decision::act(
                kind,
                Some(slot),
                StepId::Defragment,
                Step::Defragment { slot },
                format!("defragment member {slot}"),
            )),
            None if observed.upkeep.is_defragmenting => {
                let slot = observed.operation.as_ref().and_then(|known| known.slot);
                let wait = Decision::wait(kind, slot, StepId::Defragment, "wait for the members to finish defragmenting");
                match wait.lasts(observed) {
                    Some(DEFRAGMENTED_WITHIN..) => {
                        ended(kind, false, "a member is still defragmenting after an hour, or its metrics are unreadable".into())
                    }
                    _ => Some(wait),
                }
            }
            None => match observed.upkeep.failed_reclaims.first() {
                Some(slot) => ended(kind, false, format!("member {slot} cannot free its disk space: see its status page")),
                None => ended(kind, true, "defragmented every member".into()),
            },
        },
        PendingTask::MoveLeader { slot } => {
            let text = format!("transfer leadership to member {slot}");
            let take_over = Decision::wait(kind, Some(slot), StepId::MoveLeader, text);
            match (view.at(slot), view.members.iter().find(|member| member.leader)) {
                (Some(to), _) if to.leader => ended(kind, true, format!("member {slot} is the leader")),
                (Some(to), Some(from)) if !to.learner && take_over.tries(observed) < MOVE_TRIES => {
                    Some(Decision { step: Step::MoveLeader { from: from.id, to: to.id }, ..take_over })
                }
                (Some(_), _) => ended(kind, false, format!("member {slot} did not become the leader")),
                (None, _) => ended(kind, false, format!("member {slot} does not exist")),
            }
        }
        PendingTask::Recover { .. } | PendingTask::Restore { .. } | PendingTask::Cutover { .. } => None,
    }
}

/// Windows: compaction, then reclaim.
pub(super) fn scheduled(view: &PlanInput<'_>) -> Option<Decision> {
    let observed = view.observed;
    let upkeep = &observed.upkeep;
    let kind = if upkeep.compaction.is_some() { Kind::Compact } else { Kind::Defragment };
    if upkeep.compaction.is_none() && upkeep.reclaim.is_none() {
        return None;
    }
    if !view.is_healthy() {
        let ill: Vec<String> =
            view.members.iter().filter(|member| !member.healthy).filter_map(|member| Some(member.slot?.to_string())).collect();
        let why = match ill.is_empty() {
            true => "not every member is ready".to_string(),
            false => format!("unhealthy: member {}", ill.join(", ")),
        };
        let waits = MaintenanceOutcome::Waits(format!("maintenance is due but waiting: {why}"));
        return Some(Decision::end(kind, None, Some(waits)));
    }
    if let Some(compaction) = &upkeep.compaction {
        let known = observed.operation.as_ref().filter(|known| known.kind == kind);
        let done = |to| Some(Decision::end(kind, None, Some(MaintenanceOutcome::Compacted(compaction.due, to))));
        let Some(to) = known.and_then(|known| known.revision).or(compaction.to).filter(|to| *to > 1) else { return done(None) };
        if upkeep.compacted.is_some_and(|compacted| compacted >= to) {
            return done(Some(to));
        }
        let text = format!("compact to revision {to}");
        return Some(Decision {
            revision: Some(to),
            ..Decision::act(kind, None, StepId::Compact, Step::Compact { revision: to }, text)
        });
    }
    let reclaim = upkeep.reclaim.as_ref()?;
    let worth = |slot: Ordinal| upkeep.sizes.get(&slot).is_some_and(|sizes| reclaim.worth(sizes));
    match next_member(view, kind, worth) {
        Some(slot) => Some(Decision::act(
            kind,
            Some(slot),
            StepId::Defragment,
            Step::Defragment { slot },
            format!("defragment member {slot}"),
        )),
        None => Some(Decision::end(kind, None, Some(MaintenanceOutcome::Reclaimed(reclaim.due)))),
    }
}

/// How often the running step of this kind was tried for this slot.
fn tries(view: &PlanInput<'_>, kind: Kind, slot: Option<Ordinal>) -> u32 {
    view.observed.operation.as_ref().filter(|known| known.kind == kind && known.slot == slot).map_or(0, |known| known.attempt)
}

/// The member whose turn it is: followers by number, then the leader. The journal's slot is the one that was last asked.
fn next_member(view: &PlanInput<'_>, kind: Kind, wanted: impl Fn(Ordinal) -> bool) -> Option<Ordinal> {
    let rank = |member: &Member| (member.leader, member.slot);
    let last = view.observed.operation.as_ref().filter(|known| known.kind == kind && known.slot.is_some());
    let after = last.and_then(|known| view.at(known.slot?)).map(rank);
    let mut rest: Vec<_> =
        view.members.iter().filter(|member| member.slot.is_some() && after.is_none_or(|after| rank(member) > after)).collect();
    rest.sort_by_key(|member| rank(member));
    rest.into_iter().filter_map(|member| member.slot).find(|slot| wanted(*slot))
}
