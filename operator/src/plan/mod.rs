//! The planner: from one look at a cluster to the one step to take. Pure: no client, no clock, no randomness.
//!
//! In: a [`ClusterView`]. Out: a [`Plan`]: at most one step for the members and one for the store's contents, the journal's next entry,
//! and what stands in the way, if anything does.
//!
//! The store's list of members is the truth and the number of pods follows it. Each call works everything out anew; the journal
//! only tells how long something has been going on, and makes steps that destroy something wait for a second look.
//!
//! Order: what is paused rests; what somebody asked for that stops everything (tasks); forming; sleeping and waking; without a
//! quorum nothing but restarts of what does not work anyway; then a full store, where there is anything to try, a learner under way, lost members, empty slots, volumes
//! of no use, changes of pods, size, storage class, placement, and maintenance last.
//!
//! Invariants, which the tests check over random worlds:
//! - no step takes a working member away when the others are no quorum, except for the only member of a cluster of one;
//! - a form of the pods in which a member does not come up is given to no other member, with or without a quorum;
//! - no step stops a pod whose claim is being deleted, unless a quorum has other copies (`last_copy`);
//! - hibernation waits for the backups, and otherwise reports them (`final_backup`);
//! - at most one learner and one operation;
//! - a pod is forgotten only when its slot has no member;
//! - a volume is deleted only when no member of the list wrote on it; old volumes of a task go only when the new store serves, or
//!   are kept;
//! - the volume of a member is kept if it refused its data, or if the operator did not remove it;
//! - a restore begins unasked only while all data is provably lost (`total_loss`);
//! - the fleet postpones only changes to healthy members, never a repair (`pacing`);
//! - a repair removes no running member whose data differs;
//! - members leave permanently only when the spec has fewer, when they have lost their data or have no space to catch up, or, while all
//!   are well and a spare member has a volume of the new storage class, to join again with one.

mod budget;
mod data;
pub mod final_backup;
mod import;
pub mod last_copy;
mod maintenance;
pub mod pacing;
mod rebalance;
mod repair;
mod rollout;
mod scale;
mod storage_class;
mod task;
#[cfg(test)]
mod tests;
mod total_loss;

use crate::names::{DataStep, Reason};
use crate::view::step_id::StepId;
use crate::view::task::{ActiveTask, TaskResult, TaskStage};
use crate::view::{ClusterView, DesiredState, Kind, Member, Operation, Ordinal, Pod, Seconds, StatefulSetState};
pub use budget::{Budget, budget};
pub use data::auth_blocker;
pub use scale::initial_replicas;

/// How often the leader is asked to hand over before the operator goes on without that.
const HAND_OVER_TRIES: u32 = 10;
/// How long a restarted member must be ready before the next is restarted, seconds: some fail only once they work.
const SETTLED_AFTER: i64 = 5;
/// How long a pod of the old form may be unready before it counts as broken, seconds.
const HOPELESS_AFTER: i64 = 20;
/// The same without a quorum, where one that runs may only be waiting for the others, seconds.
const DEAD_AFTER: i64 = 60;
/// How long a restarted pod is waited for until it is there again, seconds.
const GONE_WITHIN: i64 = 120;

/// What to do about a cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The one step.
    pub step: Step,
    /// The change to the store's contents; to be written to the journal before it is made.
    pub data_step: Option<DataStep>,
    /// The journal's entry; to be written before the step is taken.
    pub operation: Option<Operation>,
    /// What only a person can mend.
    pub blocked: Option<Blocked>,
    /// The task's journal; to be written before the step is taken.
    pub task: Option<ActiveTask>,
    /// How what was asked for ended.
    pub ended: Option<TaskResult>,
    /// Maintenance that is over, or waits.
    pub window: Option<MaintenanceOutcome>,
}

impl Plan {
    /// The members of before may still come back: those of the new store must not be remembered in their place.
    pub fn may_go_back(&self, observed: &ClusterView) -> bool {
        let stage = |task: &Option<ActiveTask>| task.as_ref().map(|task| task.stage);
        stage(&observed.task) == Some(TaskStage::GoingBack)
            || matches!(stage(&self.task), Some(TaskStage::Starting | TaskStage::GoingBack))
    }
}

/// What became of maintenance that was due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MaintenanceOutcome {
    /// The compaction due at this time is done, up to this revision; None when nothing was old enough.
    Compacted(i64, Option<i64>),
    /// The reclaim due at this time is done.
    Reclaimed(i64),
    /// Room was made in a full store.
    Healed,
    /// Everything was tried, and the store is as full as before.
    Hopeless,
    /// It waits; why.
    Waits(String),
}

/// One change of the world outside.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Step {
    /// Look again later.
    #[default]
    Nothing,
    /// Let the StatefulSet keep this many pods.
    SetReplicas(u32),
    /// Tell the store about the slot's pod, which waits at the gate.
    AddLearner {
        /// Its slot.
        slot: Ordinal,
    },
    /// Let a learner vote; the store refuses while it is behind.
    Promote {
        /// Its id.
        member: u64,
    },
    /// Take a member out for good.
    Remove {
        /// Its id.
        member: u64,
    },
    /// Set the reclaim policy of a member's PersistentVolume to Retain, and then remove the member.
    RemoveAndKeepVolume {
        /// Its ID.
        member: u64,
        /// Its slot.
        slot: Ordinal,
    },
    /// Let another member lead.
    MoveLeader {
        /// Who leads.
        from: u64,
        /// Who shall.
        to: u64,
    },
    /// Delete a pod; its StatefulSet makes it anew.
    DeletePod {
        /// Its slot.
        slot: Ordinal,
        /// Only if it is still this one.
        uid: String,
        /// Its member serves: only after a dry run, and when disruption budgets can spare it.
        evict: bool,
    },
    /// Give a pod that runs its new resources.
    ResizePod {
        /// Its slot.
        slot: Ordinal,
        /// Only if it is still this one.
        uid: String,
    },
    /// Forget a pod that its node does not end. It may still run there; its member is out of the store.
    ForcePod {
        /// Its slot.
        slot: Ordinal,
        /// Only if it is still this one.
        uid: String,
    },
    /// Delete a volume's claim.
    DeleteVolume {
        /// Its slot.
        slot: Ordinal,
        /// Only if it is still this one.
        uid: String,
    },
    /// Delete the claim of a volume with the data of before, after its PersistentVolume was told to stay if it is kept.
    RetireVolume {
        /// Its slot.
        slot: Ordinal,
        /// Only if it is still this one.
        uid: String,
        /// The data stays.
        keep: bool,
    },
    /// Let a volume that was kept go after all, with its data.
    ReleaseVolume {
        /// The PersistentVolume.
        volume: String,
    },
    /// Forget what was superseded before a revision.
    Compact {
        /// The revision.
        revision: i64,
    },
    /// Ask a member to give free space back.
    Defragment {
        /// Its slot.
        slot: Ordinal,
    },
    /// Let writes in again.
    Disarm,
    /// Create a QuorateRestore of the newest backup.
    RequestRestore {
        /// The ID of the lost data.
        cluster_id: String,
    },
}

impl Step {
    /// What metrics call it; nothing is not counted.
    pub fn kind(&self) -> Option<&'static str> {
        Some(match self {
            Step::Nothing => return None,
            Step::SetReplicas(_) => "SetReplicas",
            Step::AddLearner { .. } => "AddLearner",
            Step::Promote { .. } => "Promote",
            Step::Remove { .. } | Step::RemoveAndKeepVolume { .. } => "Remove",
            Step::MoveLeader { .. } => "MoveLeader",
            Step::DeletePod { .. } => "DeletePod",
            Step::ResizePod { .. } => "ResizePod",
            Step::ForcePod { .. } => "ForcePod",
            Step::DeleteVolume { .. } => "DeleteVolume",
            Step::RetireVolume { .. } => "RetireVolume",
            Step::ReleaseVolume { .. } => "ReleaseVolume",
            Step::Compact { .. } => "Compact",
            Step::Defragment { .. } => "Defragment",
            Step::Disarm => "Disarm",
            Step::RequestRestore { .. } => "RequestRestore",
        })
    }

    /// What cannot be taken back waits for a second look.
    fn destroys(&self) -> bool {
        matches!(
            self,
            Self::Remove { .. }
                | Self::RemoveAndKeepVolume { .. }
                | Self::ForcePod { .. }
                | Self::DeleteVolume { .. }
                | Self::RetireVolume { .. }
                | Self::ReleaseVolume { .. }
                | Self::RequestRestore { .. }
        )
    }
}

/// What only a person can mend, or only time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocked {
    /// For the condition.
    pub reason: Reason,
    /// What is wrong and what to do.
    pub message: String,
}

/// What a rule found.
struct Decision {
    kind: Kind,
    slot: Option<Ordinal>,
    id: StepId,
    /// The step's own slot, where that is another than the operation's.
    step_slot: Option<Ordinal>,
    step: Step,
    text: String,
    blocked: Option<Blocked>,
    /// For compactions.
    revision: Option<i64>,
    ended: Option<TaskResult>,
    window: Option<MaintenanceOutcome>,
}

impl Decision {
    fn act(kind: Kind, slot: Option<Ordinal>, id: StepId, step: Step, text: impl Into<String>) -> Self {
        let (text, step_slot, blocked, revision, ended, window) = (text.into(), None, None, None, None, None);
        Self { kind, slot, id, step_slot, step, text, blocked, revision, ended, window }
    }

    fn wait(kind: Kind, slot: Option<Ordinal>, id: StepId, text: impl Into<String>) -> Self {
        Self::act(kind, slot, id, Step::Nothing, text)
    }

    fn blocked(kind: Kind, slot: Option<Ordinal>, reason: Reason, message: impl Into<String>) -> Self {
        let message = message.into();
        let blocked = Some(Blocked { reason, message: message.clone() });
        Self { blocked, ..Self::wait(kind, slot, StepId::Blocked(reason), message) }
    }

    /// The end of an operation, which the journal does not keep.
    fn end(kind: Kind, ended: Option<TaskResult>, window: Option<MaintenanceOutcome>) -> Self {
        Self { ended, window, ..Self::wait(kind, None, StepId::End, "") }
    }

    /// The journal's entry, if it stands at this very step.
    fn known<'a>(&self, observed: &'a ClusterView) -> Option<&'a Operation> {
        let same_step =
            |known: &Operation| (known.step_id, known.step_slot, known.revision) == (Some(self.id), self.step_slot, self.revision);
        observed.operation.as_ref().filter(|known| known.kind == self.kind && known.slot == self.slot && same_step(known))
    }

    fn is_safe(&self, observed: &ClusterView) -> bool {
        last_copy::allows(observed, &self.step)
    }

    /// Returns true if this decision only waits for Kubernetes, in a way that no voter depends on.
    fn is_waiting_for_platform(&self, view: &PlanInput<'_>) -> bool {
        match self.id {
            StepId::WaitForPod | StepId::WaitForVolume | StepId::WaitForStop | StepId::WaitForController => true,
            StepId::WaitForLearner => self.slot.and_then(|slot| view.observed.pod(slot)).is_none_or(|pod| !pod.running),
            // Only a sidecar is unready.
            StepId::WaitForReady | StepId::Blocked(Reason::RolloutHalted) => view.is_healthy(),
            _ => false,
        }
    }

    /// For how long the journal has stood at this step, seconds.
    fn lasts(&self, observed: &ClusterView) -> Option<Seconds> {
        self.known(observed).map(|known| observed.now - known.step_started)
    }

    /// How often this step was tried.
    fn tries(&self, observed: &ClusterView) -> u32 {
        self.known(observed).map_or(0, |known| known.attempt)
    }
}

/// What to do next.
pub fn plan(observed: &ClusterView) -> Plan {
    if observed.wish.paused {
        return idle(observed);
    }
    Plan { data_step: data::next_step(observed), ..plan_members(observed) }
}

fn idle(observed: &ClusterView) -> Plan {
    Plan { operation: observed.operation.clone(), task: observed.task.clone(), ..Plan::default() }
}

fn plan_members(observed: &ClusterView) -> Plan {
    if let Some(task) = &observed.task {
        return task::proceed(observed, task);
    }
    if let Some(plan) = observed.request.as_ref().and_then(|request| task::begin(observed, request)) {
        return plan;
    }
    let Some(verdict) = decide(observed) else {
        // Without a quorum nobody can tell whether the operation is done.
        let unknown = observed.formed && observed.members.is_none() && observed.replicas() > 0;
        let operation = observed.operation.clone().filter(|_| unknown);
        return Plan { operation, ..idle(observed) };
    };
    journal(observed, verdict)
}

/// The plan of a cluster whose first volumes are not there yet, with the reason if that failed: nothing is done here but keeping the
/// journal.
pub fn restoring(observed: &ClusterView, text: String, failed: Option<Reason>) -> Plan {
    journal(
        observed,
        match failed {
            Some(reason) => Decision::blocked(Kind::Restore, Some(0), reason, text),
            None => Decision::wait(Kind::Restore, Some(0), StepId::FillVolume, text),
        },
    )
}

/// Writes a verdict into the journal. A step that destroys something is taken only if the journal holds it already, which means
/// that an earlier look came to the same end.
fn journal(observed: &ClusterView, verdict: Decision) -> Plan {
    let now = observed.now;
    let same_operation = observed.operation.as_ref().filter(|known| known.kind == verdict.kind && known.slot == verdict.slot);
    let same_step = verdict.known(observed);
    let attempt = verdict.tries(observed);
    let adds_pods = matches!(verdict.step, Step::SetReplicas(count) if count > observed.replicas());
    let is_unsafe = !verdict.is_safe(observed) || (adds_pods && observed.is_bootstrap_config_stale);
    let step = match is_unsafe || (verdict.step.destroys() && same_step.is_none()) {
        true => Step::Nothing,
        false => verdict.step,
    };
    let operation = Operation {
        kind: verdict.kind,
        slot: verdict.slot,
        started: same_operation.map_or(now, |known| known.started),
        step_id: Some(verdict.id),
        step_slot: verdict.step_slot,
        step: verdict.text,
        step_started: same_step.map_or(now, |known| known.step_started),
        attempt: attempt + u32::from(step != Step::Nothing),
        revision: verdict.revision,
    };
    // What is over needs no entry in the journal.
    let over = verdict.ended.is_some() || verdict.window.as_ref().is_some_and(|window| *window != MaintenanceOutcome::Healed);
    let operation = Some(operation).filter(|_| !over);
    let Decision { blocked, ended, window, .. } = verdict;
    Plan { step, data_step: None, operation, blocked, task: observed.task.clone(), ended, window }
}

fn decide(observed: &ClusterView) -> Option<Decision> {
    if let Some(decision) = scale::abandoned_claim(observed) {
        return Some(decision);
    }
    let set = observed.set.as_ref()?;
    let wished = observed.wish.replicas;
    if let Some(decision) = storage_class::stale_claim(observed, set) {
        return Some(decision);
    }
    if !observed.formed {
        return scale::form(observed, set);
    }
    let resized = |replicas| ClusterView { wish: DesiredState { replicas, ..observed.wish.clone() }, ..observed.clone() };
    if wished == 0 {
        // Until the members may stop, repairs must continue: they move the data to other claims.
        let must_run = set.replicas > 0 && !last_copy::allows(observed, &Step::SetReplicas(0));
        return if must_run { decide(&resized(set.replicas)) } else { scale::hibernate(observed, set) };
    }
    if set.replicas == 0 {
        return Some(scale::wake(observed));
    }
    let Some(members) = &observed.members else {
        return scale::refill(observed, set)
            .or_else(|| rollout::mend_dead(observed, set))
            .or_else(|| scale::make_room_for_quorum(observed, set))
            .or_else(|| scale::waking(observed))
            .or_else(|| task::nobody(observed))
            .or_else(|| total_loss::request_restore(observed))
            .or_else(|| rollout::wait_for_proof(observed, set));
    };
    let view = PlanInput { observed, set, members };
    let decision = match storage_class::needs_spare(observed) {
        true => with_quorum(&PlanInput { observed: &resized(wished + 1), set, members }, storage_class::next)?,
        false => with_quorum(&view, storage_class::without_spare)?,
    };
    // A pod that cannot start, such as that of a pending scale-out, must not hold up the members that exist.
    let other = || {
        let task = || requested_or_due(&view).filter(|next| !matches!(next.window, Some(MaintenanceOutcome::Waits(_))));
        rollout::resize(&view).or_else(|| scale::make_room_for_rollout(&view, &decision)).or_else(task)
    };
    decision.is_waiting_for_platform(&view).then(other).flatten().or(Some(decision))
}

fn with_quorum(view: &PlanInput<'_>, move_volume: fn(&PlanInput<'_>) -> Option<Decision>) -> Option<Decision> {
    let if_safe = |decision: Option<Decision>| decision.filter(|decision| decision.is_safe(view.observed));
    scale::cover(view)
        .or_else(|| rollout::mend(view.observed, view.set, view.members))
        .or_else(|| maintenance::heal(view))
        .or_else(|| repair::history_conflict(view))
        .or_else(|| repair::learner(view))
        .or_else(|| repair::lost_member(view))
        .or_else(|| scale::make_room_for_voter(view))
        .or_else(|| repair::empty_slot(view))
        .or_else(|| scale::drop_unused(view))
        .or_else(|| repair::stray_pod(view))
        .or_else(|| repair::unused_volume(view))
        .or_else(|| rollout::resize(view))
        .or_else(|| rollout::next(view))
        .or_else(|| if_safe(scale::towards(view)))
        .or_else(|| scale::leaving(view))
        .or_else(|| if_safe(move_volume(view)))
        .or_else(|| rebalance::next(view))
        .or_else(|| requested_or_due(view))
}

/// The cutover of an import, and maintenance.
fn requested_or_due(view: &PlanInput<'_>) -> Option<Decision> {
    import::cutover(view.observed)
        .or_else(|| maintenance::asked(view))
        .or_else(|| maintenance::scheduled(view).filter(|_| !import::is_open(view.observed)))
        .or_else(|| maintenance::hopeless(view))
}

/// A world whose members are known.
struct PlanInput<'a> {
    observed: &'a ClusterView,
    set: &'a StatefulSetState,
    members: &'a [Member],
}

impl PlanInput<'_> {
    fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.learner)
    }

    /// How many voters must agree.
    fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// Voters that work, without this one.
    fn healthy_without(&self, id: u64) -> usize {
        self.voters().filter(|member| member.healthy && member.id != id).count()
    }

    fn at(&self, slot: Ordinal) -> Option<&Member> {
        self.members.iter().find(|member| member.slot == Some(slot))
    }

    /// Returns true if all voters are healthy, and none is stopping. Sidecars do not matter.
    fn is_healthy(&self) -> bool {
        self.voters().all(|member| member.healthy) && self.voter_pods_are(|pod| pod.is_server_ready)
    }

    /// Returns true if all voters are healthy and their pods are ready, so that clients can do without any one of them.
    fn calm(&self) -> bool {
        self.is_healthy() && self.voter_pods_are(|pod| pod.ready)
    }

    fn voter_pods_are(&self, is_wanted: fn(&Pod) -> bool) -> bool {
        let mut pods = self.voters().filter_map(|member| member.slot).map(|slot| self.observed.pod(slot));
        pods.all(|pod| pod.is_some_and(|pod| is_wanted(pod) && !pod.terminating))
    }

    /// Who should lead instead of the one that leads: a healthy voter in the lowest slot whose pod stays as it is.
    fn successor(&self, leader: &Member) -> Option<&Member> {
        let able = |member: &&Member| member.healthy && member.id != leader.id && member.slot.is_some();
        let stays =
            |member: &Member| member.slot.and_then(|slot| self.observed.pod(slot)).is_some_and(|pod| pod.current && pod.ready);
        self.voters().filter(able).min_by_key(|member| (!stays(member), member.slot))
    }
}
