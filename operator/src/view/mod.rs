//! What one look at a cluster shows, as plain values: the wish, the pods and volumes by slot, the members as the store lists them.
//!
//! A slot is a pod's number. The store's members belong to slots by their peer URL, so a slot can lose its member and get another
//! one. `observe` fills this in, `plan` and `report` read it; nothing here knows Kubernetes or the network.

pub mod coverage;
pub mod import_state;
pub mod maintenance;
pub mod step_id;
pub mod task;

use std::collections::BTreeMap;

use crate::names;
pub use crate::types::{Ordinal, Seconds};
use crate::view::maintenance::MaintenancePlan;
use crate::view::step_id::StepId;
use crate::view::task::{ActiveTask, ExternalStep, TaskRequest};
use quorate_cli::exit_code;

/// One look at a cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterView {
    /// When it was taken.
    pub now: Seconds,
    /// What is wanted.
    pub wish: DesiredState,
    /// The store has told its cluster id once.
    pub formed: bool,
    /// Before the store is formed: how many members found it, fixed by the first boot ticket. Afterwards: how many slots the members
    /// need that were last seen.
    pub founders: u32,
    /// The number of voters when a quorum last responded, if the status records it.
    pub last_voters: Option<usize>,
    /// The StatefulSet. None before it is made.
    pub set: Option<StatefulSetState>,
    /// Pods and volumes.
    pub slots: BTreeMap<Ordinal, MemberResources>,
    /// The members, read through a quorum. None when no quorum answers.
    pub members: Option<Vec<Member>>,
    /// Who wrote on which volume.
    pub volumes: Vec<VolumeOwner>,
    /// The operation that runs.
    pub operation: Option<Operation>,
    /// The store's cluster id, as the status has it.
    pub cluster_id: Option<String>,
    /// A revision that the store has reached.
    pub revision: i64,
    /// How far the logs of members reach that answer without a quorum: term and index of the last entry.
    pub positions: BTreeMap<Ordinal, (u64, u64)>,
    /// A lower bound of the last entry that each slot's member has applied.
    pub applied: BTreeMap<Ordinal, u64>,
    /// The revision of each member that responds.
    pub revisions: BTreeMap<Ordinal, i64>,
    /// The highest revision of this cluster ID in any backup, and the restore source that holds it. Read only for a quorum recovery.
    pub backed_up_revision: Option<(i64, String)>,
    /// Why the previous step failed.
    pub step_failure: Option<String>,
    /// What somebody asked for and is under way.
    pub task: Option<ActiveTask>,
    /// The task's resource is gone or going.
    pub withdrawn: bool,
    /// How far the task's outside part is.
    pub outside: Option<ExternalStep>,
    /// What is asked for next.
    pub request: Option<TaskRequest>,
    /// Space and maintenance.
    pub upkeep: MaintenancePlan,
    /// How many different stores answered.
    pub stores: usize,
    /// A member that answers knows no leader.
    pub leaderless: bool,
    /// Describes two members with different histories.
    pub history_conflict: Option<String>,
    /// How the import of another store's data stands, where there is one.
    pub import: Option<ImportState>,
    /// The state of the store's contents.
    pub data: DataState,
    /// The bootstrap config lets empty members form a cluster.
    pub can_form: bool,
    /// The bootstrap config could not be updated, so a new pod could form or join the wrong cluster.
    pub is_bootstrap_config_stale: bool,
    /// The client Service does not exist, and could not be created.
    pub lacks_client_service: bool,
    /// The active backup schedules. Observed only if the cluster stops, or deletes its volumes with it.
    pub schedules: Vec<ScheduleProgress>,
    /// The revision at which the operator stopped the members.
    pub final_revision: Option<i64>,
    /// The voters for which another node would make the quorum depend less on one node or zone.
    pub movable: Vec<Ordinal>,
    /// The PersistentVolumes that members wrote to, and that may still exist. None unless every member is an empty pod.
    pub remaining_volumes: Option<Vec<String>>,
}

/// How far a schedule has backed up the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduleProgress {
    /// The schedule's name.
    pub name: String,
    /// The highest revision that its store can restore.
    pub revision: Option<i64>,
    /// One of its full backups is being taken or verified.
    pub is_running: bool,
}

/// The state of the store's contents. Parts that were not observed are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataState {
    /// Authentication, if the spec has a setting for it.
    pub auth: Option<AuthState>,
    /// Revoked users that exist in the store, as after a restore.
    pub revoked_users: Vec<String>,
    /// Revoked roles that exist in the store.
    pub revoked_roles: Vec<String>,
    /// The import's agent, if the cluster imports or has imported.
    pub import_agent: Option<ImportAgentState>,
}

/// The state of authentication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuthState {
    /// The spec requests authentication.
    pub is_wanted: bool,
    /// The store enforces authentication.
    pub is_enabled: bool,
    /// The operator's certificate authenticates it as `root`.
    pub is_operator_root: bool,
    /// Existing clients need the user `client`, which does not exist.
    pub lacks_client_user: bool,
}

/// The facts that determine the command line of an import's agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ImportAgentState {
    /// The agent's Deployment exists.
    pub exists: bool,
    /// The import is incomplete, or the source of a failover may still accept writes.
    pub is_needed: bool,
    /// The source's Secrets are complete.
    pub has_secrets: bool,
    /// The spec requests a cutover as soon as the copy has caught up.
    pub is_automatic: bool,
    /// The copy follows the source.
    pub has_caught_up: bool,
    /// This cluster took over without the source.
    pub has_failed_over: bool,
}

/// How an import stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportState {
    /// This cluster has taken over.
    pub done: bool,
    /// The copy follows its source and waits for a cutover that somebody must request.
    pub is_standby: bool,
    /// For people.
    pub text: String,
}

/// What is wanted.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredState {
    /// Members; 0 hibernates.
    pub replicas: u32,
    /// Nothing is to be changed.
    pub paused: bool,
    /// Healthy members may be restarted for a change.
    pub automatic_update: bool,
    /// When the next window opens in which healthy members may be restarted for a change. None: they may now.
    pub update_from: Option<Seconds>,
    /// Why other clusters keep this one from restarting healthy members now.
    pub waits_for_fleet: Option<String>,
    /// A restarted member that is not ready by then halts the rollout, seconds.
    pub update_deadline: Seconds,
    /// Members without data may be replaced.
    pub automatic_repair: bool,
    /// A cluster that has lost all its data is restored from its backups.
    pub automatic_restore: bool,
    /// How long to wait for a pod whose node is gone or off, seconds.
    pub repair_after: Seconds,
    /// Volumes of members that scale-in removed are deleted.
    pub delete_scaled_volumes: bool,
    /// A change of the storage class uses a spare member.
    pub spare_member: bool,
    /// How much longer an election can take than with the default election timeout.
    pub extra_election_time: Seconds,
}

impl DesiredState {
    /// Returns true if neither the update window nor the fleet postpones changes to healthy members.
    pub fn may_update_now(&self) -> bool {
        self.update_from.is_none() && self.waits_for_fleet.is_none()
    }
}

impl Default for DesiredState {
    fn default() -> Self {
        Self {
            replicas: 3,
            paused: false,
            automatic_update: true,
            update_from: None,
            waits_for_fleet: None,
            update_deadline: 600,
            automatic_repair: true,
            automatic_restore: false,
            repair_after: 300,
            delete_scaled_volumes: true,
            spare_member: true,
            extra_election_time: 0,
        }
    }
}

/// The StatefulSet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatefulSetState {
    /// Pods that it keeps.
    pub replicas: u32,
    /// A pod that is deleted now comes back with the desired template: the StatefulSet has that
    /// template, its controller has observed it, and the objects that pods need exist.
    pub observed: bool,
}

/// A slot's pod and volume.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberResources {
    /// The pod, if there is one.
    pub pod: Option<Pod>,
    /// The volume, if there is one.
    pub volume: Option<Volume>,
}

/// A pod.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pod {
    /// Which pod of this name it is.
    pub uid: String,
    /// The whole pod is ready, so Services route to it and disruption budgets count it.
    pub ready: bool,
    /// The server's container passes its readiness probe, which reads through a quorum.
    pub is_server_ready: bool,
    /// The pod's readiness also depends on other containers or on readiness gates.
    pub has_sidecars: bool,
    /// When readiness last changed, or when the pod was made.
    pub since: Seconds,
    /// It is being deleted.
    pub terminating: bool,
    /// It was made from the template that is wanted.
    pub current: bool,
    /// It is as wanted but for its resources, which it can get while it runs.
    pub resizable: bool,
    /// Its container runs.
    pub running: bool,
    /// The server says that it has not joined: its disk is empty and it runs and waits to be added to the cluster.
    pub at_gate: bool,
    /// Since when its container runs; without meaning while it does not.
    pub up_since: Seconds,
    /// How the container's last life ended.
    pub exit_code: Option<i32>,
    /// How often the container was started again.
    pub restarts: u32,
    /// The scheduler finds no node for it.
    pub is_unschedulable: bool,
    /// It cannot be placed, and the node that its volume is bound to does not exist.
    pub node_lost: bool,
    /// It is not ready or being deleted, and since then its node has not answered and, if it is being deleted, should have ended it.
    pub node_off: Option<Seconds>,
    /// What its image calls its version: the tag, or the beginning of the digest. Empty when it has neither.
    pub version: String,
    /// Others have another image, and none that works has this one: what it refuses may be sound.
    pub strange_image: bool,
}

/// A volume, or rather the claim to it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Volume {
    /// Which claim of this name it is.
    pub uid: String,
    /// It is being deleted.
    pub terminating: bool,
    /// What it was bound to is gone.
    pub lost: bool,
    /// It was made for this very cluster, not for a namesake.
    pub ours: bool,
    /// The PersistentVolume; empty when there is none.
    pub name: String,
    /// What the claim asks for, as Kubernetes writes amounts; empty when it does not say.
    pub size: String,
    /// It is of another storage class than the one that is wished for.
    pub outdated: bool,
    /// The claim never had a volume, so it holds no data.
    pub unused: bool,
    /// It is unused, and was created from an earlier spec.
    pub stale: bool,
    /// The claim is being deleted, and its PersistentVolume has the reclaim policy Retain.
    pub is_retained: bool,
    /// An earlier installation left the claim without any cluster's data, and this cluster cannot reuse it.
    pub is_abandoned: bool,
    /// The operator removed the claim's member itself, or saw the claim empty.
    pub is_disposable: bool,
}

/// A member of the store.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// The slot whose peer URL it has. None for a member that is none of ours.
    pub slot: Option<Ordinal>,
    /// It has been started once.
    pub started: bool,
    /// It does not vote yet.
    pub learner: bool,
    /// It leads.
    pub leader: bool,
    /// It does not answer at all.
    pub silent: bool,
    /// It answers, knows a leader, and has applied nearly all that is committed.
    pub healthy: bool,
    /// It needs a snapshot that does not fit alongside its outdated data.
    pub needs_empty_volume: bool,
    /// It has no data, and its snapshot still does not fit.
    pub needs_larger_volume: bool,
    /// Its data differs from the majority's, so it may be the only copy.
    pub is_fenced: bool,
}

/// A volume that a member wrote on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VolumeOwner {
    /// The slot.
    pub slot: Ordinal,
    /// The claim's UID.
    pub volume: String,
    /// The member's id.
    pub member: u64,
}

/// The operation that runs, as the journal remembers it.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// What for.
    pub kind: Kind,
    /// Which slot it is about.
    pub slot: Option<Ordinal>,
    /// When it began.
    pub started: Seconds,
    /// The step; another one starts `step_started` and `attempt` anew. None in the journal of an operator that knows more steps.
    pub step_id: Option<StepId>,
    /// The slot that the step is about, where it is another one.
    pub step_slot: Option<Ordinal>,
    /// The step in words, for people.
    pub step: String,
    /// When the step began.
    pub step_started: Seconds,
    /// How often the step was tried.
    pub attempt: u32,
    /// For compactions: up to which revision.
    pub revision: Option<i64>,
}

names! {
    /// What operations are for.
    Kind {
        /// The initial members form the cluster.
        Form,
        /// The operator adds a member.
        ScaleOut,
        /// The operator removes a member.
        ScaleIn,
        /// The operator replaces a member and its volume.
        Replace,
        /// The operator restarts or resizes a member to apply a change.
        Rollout,
        /// The operator stops all members.
        Hibernate,
        /// The operator starts the members after hibernation.
        Wake,
        /// The operator restores a backup to the first member.
        Restore,
        /// The operator rebuilds the cluster from one member.
        RecoverQuorum,
        /// The operator frees space because the quota is exceeded.
        HealSpace,
        /// The cluster discards old revisions.
        Compact,
        /// The members release unused disk space.
        Defragment,
        /// The operator transfers leadership.
        MoveLeader,
        /// The cluster takes over from the source of its import.
        Cutover,
    }
}

impl Pod {
    /// It ended since it may not serve with what is on its volume.
    pub fn refuses(&self) -> bool {
        matches!(self.exit_code, Some(exit_code::WRONG_DATA | exit_code::REMOVED))
    }
}

impl ClusterView {
    /// The slot's pod.
    pub fn pod(&self, slot: Ordinal) -> Option<&Pod> {
        self.slots.get(&slot)?.pod.as_ref()
    }

    /// The slot's volume.
    pub fn volume(&self, slot: Ordinal) -> Option<&Volume> {
        self.slots.get(&slot)?.volume.as_ref()
    }

    /// Pods that the set keeps.
    pub fn replicas(&self) -> u32 {
        self.set.as_ref().map_or(0, |set| set.replicas)
    }

    /// Returns the number of voters: now, when a quorum last responded, or at formation.
    pub fn voter_count(&self) -> usize {
        match &self.members {
            Some(members) => members.iter().filter(|member| !member.learner).count(),
            None => self.last_voters.unwrap_or(self.founders as usize),
        }
    }

    /// Returns how many servers are ready, if they are a majority of the voters although no quorum
    /// responds to the operator. The cluster then serves, and the operator is cut off from it.
    pub fn serves_unheard(&self) -> Option<usize> {
        let pods = self.slots.values().filter_map(|place| place.pod.as_ref());
        let ready = pods.filter(|pod| pod.is_server_ready && !pod.terminating).count();
        (self.members.is_none() && !self.leaderless && ready > self.voter_count() / 2).then_some(ready)
    }

    /// Returns true if every member and every volume has a running server that reports an empty disk.
    pub fn are_all_empty(&self) -> bool {
        let is_empty = |slot| self.pod(slot).is_some_and(|pod| pod.at_gate && pod.running && !pod.terminating);
        let written = self.volumes.iter().map(|written| written.slot);
        let mut slots = (0..self.founders).chain(written).chain(self.slots.keys().copied());
        self.formed && self.members.is_none() && !self.volumes.is_empty() && slots.all(is_empty)
    }

    /// Returns true if servers are ready but no pod is, so that the client Service has no endpoints.
    pub fn lacks_endpoints(&self) -> bool {
        let pods = || self.slots.values().filter_map(|place| place.pod.as_ref());
        pods().any(|pod| pod.is_server_ready && !pod.terminating) && !pods().any(|pod| pod.ready)
    }

    /// The member wrote on a volume that is no longer the slot's, so what it knew is gone.
    pub fn lost_data(&self, member: &Member) -> bool {
        let Some(slot) = member.slot.filter(|_| member.started && !member.healthy) else { return false };
        if self.pod(slot).is_some_and(|pod| pod.at_gate && pod.running && !pod.terminating) {
            return true;
        }
        let Some(written) = self.volumes.iter().find(|written| written.slot == slot && written.member == member.id) else {
            return false;
        };
        match self.volume(slot) {
            Some(volume) => volume.lost || (volume.uid != written.volume && !volume.terminating),
            // While the pod lives, its volume cannot vanish; without both, the set will make an empty one.
            None => self.pod(slot).is_none_or(|pod| !pod.running),
        }
    }

    /// The member's volume is there but of no use: damaged, or on a node that is gone.
    pub fn damaged(&self, member: &Member) -> bool {
        let Some(slot) = member.slot.filter(|_| !member.healthy) else { return false };
        let (Some(pod), Some(volume)) = (self.pod(slot), self.volume(slot)) else { return false };
        if pod.terminating || pod.is_server_ready || !volume.ours || volume.terminating {
            return false;
        }
        // How an earlier life ended says nothing of one that runs. And a build may refuse what a newer one wrote: that is the image's
        // fault, and taking the change back mends it.
        let refused = pod.refuses() && pod.restarts >= 1 && !pod.running && !pod.strange_image;
        let unreachable = pod.node_lost && self.now - pod.since >= self.wish.repair_after;
        refused || unreachable
    }

    /// Returns true if the slot's server last exited because of its data, which nobody could then compare with the cluster's.
    pub fn has_refused_data(&self, slot: Ordinal) -> bool {
        self.pod(slot).is_some_and(|pod| pod.exit_code == Some(exit_code::WRONG_DATA) && !pod.is_server_ready)
    }

    /// The slot's pod is to end and cannot: its node has been off for so long that nobody waits for it any more.
    pub fn stranded(&self, slot: Ordinal) -> Option<&Pod> {
        let pod = self.pod(slot).filter(|pod| pod.terminating)?;
        pod.node_off.filter(|since| self.now - since >= self.wish.repair_after).map(|_| pod)
    }

    /// Nobody in the list of members owns what is on the slot's volume, and somebody did write on it.
    pub fn leftover(&self, slot: Ordinal, members: &[Member]) -> Option<&Volume> {
        let volume = self.volume(slot).filter(|volume| volume.ours)?;
        if members.iter().any(|member| member.slot == Some(slot)) {
            return None;
        }
        let written = self.volumes.iter().any(|written| {
            written.slot == slot && written.volume == volume.uid && !members.iter().any(|member| member.id == written.member)
        });
        let refused = self.pod(slot).is_some_and(Pod::refuses);
        (written || refused).then_some(volume)
    }
}
