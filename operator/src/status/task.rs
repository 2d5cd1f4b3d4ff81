//! The journal of what was asked for, and its end, in the status.

use super::time;
use crate::crd::status::{ClusterStatus, LastTask, OldVolume, RecoveryStatus, TaskProgress};
use crate::plan::Plan;
use crate::spec::ValidatedCluster;
use crate::view::ClusterView;
use crate::view::task::{ActiveTask, ReplacedVolume, TaskPurpose, TaskStage};

/// Writes both down.
pub(super) fn record(status: &mut ClusterStatus, cluster: &ValidatedCluster, observed: &ClusterView, plan: &Plan) {
    status.active_task = plan.task.as_ref().map(journal);
    // A restored store has no recovery behind it.
    if plan.task.as_ref().is_some_and(|task| task.purpose == TaskPurpose::Restore && task.stage == TaskStage::Starting) {
        status.recovery = None;
    }
    let Some(ended) = &plan.ended else { return };
    if let Some(task) = observed.task.as_ref().filter(|task| task.purpose == TaskPurpose::RecoverQuorum && ended.done) {
        status.recovery = Some(RecoveryStatus { member: cluster.pod(task.slot), id: task.uid.clone() });
    }
    status.last_task = Some(LastTask {
        uid: ended.uid.clone(),
        done: ended.done,
        message: ended.message.clone(),
        kept: ended.kept.iter().map(old).collect(),
    });
    // A volume that was put back is the member's as before, under another claim.
    if let Some(task) = observed.task.as_ref().filter(|task| task.stage == TaskStage::GoingBack)
        && let Some(before) = task.old.iter().find(|old| old.slot == task.slot)
        && let Some(now) = observed.volume(task.slot)
    {
        for known in status.volumes.iter_mut().filter(|known| known.uid == before.claim) {
            known.uid.clone_from(&now.uid);
        }
    }
}

fn journal(task: &ActiveTask) -> TaskProgress {
    TaskProgress {
        kind: task.purpose.as_str().into(),
        name: task.name.clone(),
        uid: task.uid.clone(),
        slot: i32::try_from(task.slot).unwrap_or(i32::MAX),
        stage: task.stage.as_str().into(),
        keep: task.keep,
        old: task.old.iter().map(old).collect(),
        revision: task.revision,
        note: task.note.clone(),
        started_at: time(task.started),
    }
}

fn old(old: &ReplacedVolume) -> OldVolume {
    OldVolume { slot: i32::try_from(old.slot).unwrap_or(i32::MAX), claim: old.claim.clone(), volume: old.volume.clone() }
}
