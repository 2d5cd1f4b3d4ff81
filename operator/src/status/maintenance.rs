//! Maintenance in the status: when it was done, when it is due, why it waits.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{ConditionUpdate, StatusInput, finding, time};
use crate::crd::status::{ClusterStatus, MaintenanceStatus, RevisionMark};
use crate::cron::Cron;
use crate::names::Reason;
use crate::observe;
use crate::plan::MaintenanceOutcome;
use crate::view::{Kind, Seconds, maintenance};

/// The status tells a revision anew only when the store is this much further, or lower; otherwise it would never rest.
const ROUGHLY: i64 = 1_000_000;

/// Writes it down.
pub(super) fn record(status: &mut ClusterStatus, seen: &StatusInput<'_>) {
    let (observed, spec) = (seen.observed, &seen.cluster.spec.maintenance);
    let told = seen.survey.answers.values().filter_map(|answer| Some(answer.header.as_ref()?.revision)).max();
    if let Some(told) = told.filter(|told| status.revision.is_none_or(|known| !(known..known + ROUGHLY).contains(told))) {
        status.revision = Some(told);
    }
    let mut state = status.maintenance.clone().unwrap_or_default();
    let now = observed.now;
    let window = seen.plan.window.as_ref();
    let schedule = |text: &str| seen.cluster.maintenance_schedule(text).ok();
    let next = |schedule: &Cron, last: &Time| maintenance::due(schedule, observe::seconds(last), now).1.map(time);
    match spec.compaction.as_ref().map(|window| (window, schedule(&window.schedule))) {
        Some((wish, Some(cron))) => {
            // A schedule that was just written begins now: what it named before is not made up for.
            state.next_compaction_at = next(&cron, state.last_compaction_at.get_or_insert_with(|| time(now)));
            if let Some(MaintenanceOutcome::Compacted(due, to)) = window {
                state.last_compaction_at = Some(time(*due));
                state.compacted_revision = to.or(state.compacted_revision);
                let age = wish.keep_for.as_deref().and_then(quorate_cli::scalar::parse_seconds);
                marks(&mut state, now, observed.revision, age);
            }
        }
        _ => {
            (state.last_compaction_at, state.next_compaction_at, state.compacted_revision, state.marks) =
                (None, None, None, Vec::new())
        }
    }
    match spec.reclaim.as_ref().and_then(|window| schedule(&window.schedule)) {
        Some(cron) => {
            state.next_reclaim_at = next(&cron, state.last_reclaim_at.get_or_insert_with(|| time(now)));
            if let Some(MaintenanceOutcome::Reclaimed(due)) = window {
                state.last_reclaim_at = Some(time(*due));
            }
        }
        None => (state.last_reclaim_at, state.next_reclaim_at) = (None, None),
    }
    let due = observed.upkeep.compaction.is_some() || observed.upkeep.reclaim.is_some();
    state.note = match (window, due) {
        (Some(MaintenanceOutcome::Waits(why)), _) => Some(why.clone()),
        (Some(_), _) | (None, false) => None,
        (None, true) => match &seen.plan.operation {
            _ if observed.wish.paused => Some("maintenance is due but waiting: the cluster is paused".into()),
            _ if observed.members.is_none() => Some("maintenance is due but waiting: no quorum answers".into()),
            Some(operation) if !matches!(operation.kind, Kind::Compact | Kind::Defragment) => {
                Some(format!("maintenance is due but waiting for an operation: {}", operation.kind.as_str()))
            }
            _ => None,
        },
    };
    if matches!(window, Some(MaintenanceOutcome::Healed | MaintenanceOutcome::Hopeless)) {
        state.healed_at = Some(time(now));
    }
    status.maintenance = (state != MaintenanceStatus::default()).then_some(state);
}

/// A mark for compaction by age.
fn marks(state: &mut MaintenanceStatus, now: Seconds, revision: i64, age: Option<Seconds>) {
    let Some(age) = age else { return state.marks.clear() };
    let mut known: Vec<_> = state.marks.iter().map(|mark| (observe::seconds(&mark.at), mark.revision)).collect();
    maintenance::mark(&mut known, now, revision, age);
    state.marks = known.into_iter().map(|(at, revision)| RevisionMark { at: time(at), revision }).collect();
}

/// The condition, where there is anything to maintain.
pub(super) fn maintained(status: &ClusterStatus, seen: &StatusInput<'_>) -> Option<ConditionUpdate> {
    let spec = &seen.cluster.spec.maintenance;
    let schedules = [spec.compaction.as_ref().map(|window| &window.schedule), spec.reclaim.as_ref().map(|window| &window.schedule)];
    let scheduled = schedules.iter().any(Option::is_some);
    let bad = schedules.into_iter().flatten().find_map(|text| seen.cluster.maintenance_schedule(text).err());
    if let Some(why) = bad {
        return Some(finding("Maintained", false, Reason::ScheduleUnreadable, why));
    }
    if seen.observed.upkeep.full {
        let healing = seen.observed.upkeep.heal_keeping.is_some();
        let message = match healing {
            true => "quota exceeded: writes are refused while space is being freed",
            false => {
                "quota exceeded: writes are refused. Compact with a QuorateTask, raise spec.config.quotaBackendBytes, or set \
                spec.maintenance.quotaExceeded.action to Heal"
            }
        };
        return Some(finding("Maintained", false, Reason::StoreFull, message));
    }
    if seen.observed.upkeep.rejects_objects {
        let message = "the store is at its quota and rejects new objects: delete objects, or raise spec.config.quotaBackendBytes";
        return Some(finding("Maintained", false, Reason::StoreFull, message));
    }
    let note = status.maintenance.as_ref().and_then(|state| state.note.clone());
    match (note, scheduled) {
        (Some(note), _) => Some(finding("Maintained", false, Reason::Waiting, note)),
        (None, true) => Some(finding("Maintained", true, Reason::AsScheduled, "maintenance is up to date")),
        // Told only where it was once false, so that it can become true again.
        (None, false) => {
            let known = status.conditions.iter().any(|condition| condition.type_ == "Maintained");
            known.then(|| finding("Maintained", true, Reason::NothingDue, "nothing is due"))
        }
    }
}
