//! A small model of Kubernetes and of the store, which knows what the planner cannot see: whose data is on which volume.

use super::*;
use quorate_cli::exit_code;

/// Numbers that follow from a seed.
pub(super) struct Dice(u64);

impl Dice {
    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound.max(1)
    }

    pub(super) fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }
}

/// What is on a volume.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Disk {
    Empty,
    Of(u64),
    Damaged(u64),
    /// A backup's data, for a member of this id, not started yet.
    Restored(u64),
}

#[derive(Clone, Debug)]
pub(super) struct ModelVolume {
    pub(super) uid: u64,
    /// The PersistentVolume.
    pub(super) name: u64,
    pub(super) terminating: bool,
    pub(super) disk: Disk,
    /// Its storage class.
    pub(super) class: u64,
}

#[derive(Clone, Debug)]
pub(super) struct ModelPod {
    pub(super) uid: u64,
    pub(super) template: u64,
    /// Rounds until the container runs; then until it is up to date.
    pub(super) starting: u64,
    pub(super) terminating: bool,
    pub(super) exit_code: Option<i32>,
    pub(super) restarts: u32,
    /// Rounds for which nobody reaches it.
    pub(super) cut: u64,
    /// Since when its node is off, for good.
    pub(super) off: Option<i64>,
    pub(super) since: i64,
    pub(super) ready: bool,
    pub(super) is_server_ready: bool,
    pub(super) is_scheduled: bool,
    pub(super) at_gate: bool,
    /// What the boot ticket said when the pod was made: who recovers, and the recovery's id.
    pub(super) ticket: Option<(Ordinal, String)>,
}

#[derive(Clone, Debug)]
pub(super) struct ModelMember {
    pub(super) id: u64,
    pub(super) slot: Ordinal,
    pub(super) started: bool,
    pub(super) learner: bool,
    /// Rounds until it has caught up.
    pub(super) behind: u64,
}

/// The value of [`ModelMember::behind`] for a member that has no space for its snapshot.
pub(super) const NEVER_CATCHES_UP: u64 = 1 << 40;

pub(super) struct Model {
    pub(super) seed: u64,
    pub(super) dice: Dice,
    pub(super) now: i64,
    pub(super) wish: DesiredState,
    pub(super) template: u64,
    /// Each round also compares the status with the truth.
    pub(super) checks_status: bool,
    /// The storage class in the spec.
    pub(super) class: u64,
    /// Templates of this number do not start.
    pub(super) broken: Option<u64>,
    pub(super) rejections: Rejections,
    pub(super) platform: Platform,
    pub(super) backups: Backups,
    /// The newest template differs from the one before in resources alone; and whether Kubernetes lets pods have them.
    pub(super) resizes: bool,
    pub(super) resize_works: bool,
    pub(super) replicas: u32,
    pub(super) founders: u32,
    pub(super) formed: bool,
    pub(super) pods: BTreeMap<Ordinal, ModelPod>,
    pub(super) volumes: BTreeMap<Ordinal, ModelVolume>,
    pub(super) members: Vec<ModelMember>,
    pub(super) leader: u64,
    pub(super) written: Vec<VolumeOwner>,
    pub(super) operation: Option<Operation>,
    /// What becomes of the journal on its way through the status.
    pub(super) journal: fn(&mut Operation),
    pub(super) last_size: u32,
    pub(super) ids: u64,
    pub(super) history: Vec<String>,
    /// The store's id: another one after each recovery and restore.
    pub(super) store: u64,
    pub(super) request: Option<TaskRequest>,
    pub(super) task: Option<ActiveTask>,
    pub(super) withdrawn: bool,
    pub(super) ended: Vec<crate::view::task::TaskResult>,
    pub(super) ticket: Option<(Ordinal, String)>,
    pub(super) recovered: Vec<String>,
    /// Members of stores that were replaced.
    pub(super) past: Vec<u64>,
    /// The members and the id of the store before the present one.
    pub(super) former: Option<(Vec<ModelMember>, u64)>,
    /// PersistentVolumes that were put aside.
    pub(super) aside: BTreeMap<u64, Disk>,
    /// The contents of the volumes that repairs have kept.
    pub(super) retained: Vec<Disk>,
    /// The journal's `disposableClaims`.
    pub(super) disposable: Vec<String>,
    /// The members that an administrator removed. Their volumes may hold the only copy of some writes.
    pub(super) removed_by_hand: Vec<u64>,
    /// Rounds until the first volume is filled; None: the job fails.
    pub(super) fills_in: Option<u64>,
    pub(super) upkeep: MaintenancePlan,
    pub(super) revision: i64,
    /// Rounds for which no member is heard by the operator, though all may serve.
    pub(super) deaf: u64,
    pub(super) tenant: Tenant,
}

impl Model {
    pub(super) fn new(seed: u64) -> Self {
        let mut dice = Dice(seed);
        let replicas = [1, 3, 5, 7][usize::try_from(dice.below(4)).unwrap()];
        Self {
            seed,
            dice,
            now: 1000,
            wish: DesiredState { replicas, ..DesiredState::default() },
            template: 1,
            checks_status: false,
            class: 0,
            broken: None,
            rejections: Rejections::default(),
            platform: Platform::default(),
            backups: Backups::default(),
            resizes: false,
            resize_works: true,
            replicas,
            founders: replicas,
            formed: false,
            pods: BTreeMap::new(),
            volumes: BTreeMap::new(),
            members: Vec::new(),
            leader: 0,
            written: Vec::new(),
            operation: None,
            journal: |_| (),
            last_size: replicas,
            ids: 100,
            history: Vec::new(),
            store: 1,
            request: None,
            task: None,
            withdrawn: false,
            ended: Vec::new(),
            ticket: None,
            recovered: Vec::new(),
            past: Vec::new(),
            former: None,
            aside: BTreeMap::new(),
            retained: Vec::new(),
            disposable: Vec::new(),
            removed_by_hand: Vec::new(),
            fills_in: Some(0),
            upkeep: MaintenancePlan::default(),
            revision: 5000,
            deaf: 0,
            tenant: Tenant::default(),
        }
    }

    pub(super) fn id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    pub(super) fn note(&mut self, text: String) {
        self.history.push(format!("{}: {text}", self.now));
    }

    #[track_caller]
    pub(super) fn require(&self, holds: bool, what: &str) {
        if holds {
            return;
        }
        let tail: Vec<_> = self.history.iter().rev().take(40).rev().cloned().collect();
        panic!(
            "seed {}: {what}\n{}\nmembers {:?}\npods {:?}\nvolumes {:?}\noperation {:?}\nplatform {:?}",
            self.seed,
            tail.join("\n"),
            self.members,
            self.pods,
            self.volumes,
            self.operation,
            self.platform
        );
    }

    /// The member has its data and runs.
    pub(super) fn alive(&self, member: &ModelMember) -> bool {
        let pod = self.pods.get(&member.slot).is_some_and(|pod| {
            pod.starting == 0 && pod.cut == 0 && pod.off.is_none() && !pod.terminating && pod.exit_code.is_none()
        });
        pod && self.holds_data(member)
    }

    pub(super) fn holds_data(&self, member: &ModelMember) -> bool {
        let off = self.pods.get(&member.slot).is_some_and(|pod| pod.off.is_some());
        member.started && !off && self.volumes.get(&member.slot).is_some_and(|volume| volume.disk == Disk::Of(member.id))
    }

    /// Returns true if the member has its data, and Kubernetes is not deleting both its pod and its claim.
    pub(super) fn keeps_data(&self, member: &ModelMember) -> bool {
        let is_stopping = self.pods.get(&member.slot).is_none_or(|pod| pod.terminating);
        self.holds_data(member) && !(self.volumes[&member.slot].terminating && is_stopping)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &ModelMember> {
        self.members.iter().filter(|member| !member.learner)
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.formed && self.voters().filter(|member| self.alive(member)).count() > self.voters().count() / 2
    }

    pub(super) fn healthy(&self, member: &ModelMember) -> bool {
        self.has_quorum() && self.alive(member) && member.behind == 0
    }

    /// Time passes: the controllers of Kubernetes and the members do their part.
    pub(super) fn pass(&mut self) {
        self.now += 2;
        self.deaf = self.deaf.saturating_sub(1);
        let slots: Vec<Ordinal> = (0..self.replicas).collect();
        for slot in slots {
            if self.pods.contains_key(&slot) || self.volumes.get(&slot).is_some_and(|volume| volume.terminating) {
                continue;
            }
            if self.platform.set != SetState::Active || (self.rejections.claims && !self.volumes.contains_key(&slot)) {
                continue;
            }
            if self.dice.one_in(3) {
                let (uid, volume, name) = (self.id(), self.id(), self.id());
                self.volumes.entry(slot).or_insert(ModelVolume {
                    uid: volume,
                    name,
                    terminating: false,
                    disk: Disk::Empty,
                    class: self.class,
                });
                let template = self.platform.stuck_template.unwrap_or(self.template);
                if self.rejections.pods_of == Some(template) {
                    continue;
                }
                let starting = 1 + self.dice.below(4);
                let pod = ModelPod {
                    uid,
                    template,
                    starting,
                    terminating: false,
                    exit_code: None,
                    restarts: 0,
                    cut: 0,
                    off: None,
                    since: self.now,
                    ready: false,
                    is_server_ready: false,
                    is_scheduled: false,
                    at_gate: false,
                    ticket: self.ticket.clone(),
                };
                self.pods.insert(slot, pod);
            }
        }
        let beyond: Vec<Ordinal> = self.pods.keys().copied().filter(|slot| *slot >= self.replicas).collect();
        for slot in beyond {
            self.pods.get_mut(&slot).unwrap().terminating = true;
        }
        let ends = |pod: &ModelPod| pod.terminating && pod.cut == 0 && pod.off.is_none();
        let ended: Vec<Ordinal> = self.pods.iter().filter(|(_, pod)| ends(pod)).map(|(slot, _)| *slot).collect();
        for slot in ended {
            if self.dice.one_in(2) && !self.platform.held_pods.contains(&slot) {
                self.pods.remove(&slot);
            }
        }
        let (pods, volumes) = (&self.pods, &mut self.volumes);
        volumes.retain(|slot, volume| !volume.terminating || pods.contains_key(slot) || self.platform.held_claims.contains(slot));
        // The claim of a pod that was never scheduled goes at once, and the StatefulSet creates it again.
        for slot in 0..self.replicas {
            if self.volumes.get(&slot).is_some_and(|volume| volume.terminating && volume.class == MISSING_CLASS) {
                let uid = self.id();
                self.volumes.insert(slot, ModelVolume { uid, name: uid, terminating: false, disk: Disk::Empty, class: self.class });
            }
        }
        self.run_pods();
        self.write_and_back_up();
        if !self.formed {
            let all = (0..self.founders).all(|slot| self.pods.get(&slot).is_some_and(|pod| pod.at_gate));
            if all && self.founders > 0 {
                for slot in 0..self.founders {
                    let id = self.id();
                    self.volumes.get_mut(&slot).unwrap().disk = Disk::Of(id);
                    self.members.push(ModelMember { id, slot, started: true, learner: false, behind: 0 });
                }
                self.formed = true;
                self.note("formed".into());
                self.run_pods();
            }
        }
        for at in 0..self.members.len() {
            if self.members[at].behind > 0 && self.alive(&self.members[at].clone()) {
                self.members[at].behind -= 1;
            }
        }
        let leads = self.members.iter().any(|member| member.id == self.leader && !member.learner && self.alive(member));
        if !leads {
            let able: Vec<u64> = self.voters().filter(|member| self.alive(member)).map(|member| member.id).collect();
            self.leader = match able.len() {
                0 => 0,
                count => able[usize::try_from(self.dice.below(count as u64)).unwrap()],
            };
        }
        self.probe();
    }

    pub(super) fn run_pods(&mut self) {
        let slots: Vec<Ordinal> = self.pods.keys().copied().collect();
        for slot in slots {
            let broken = self.broken;
            self.recover(slot);
            let quorum = self.has_quorum();
            let has_node = self.has_node_for(slot);
            let (pods, volumes) = (&mut self.pods, &mut self.volumes);
            let Some(volume) = volumes.get_mut(&slot) else { continue };
            let pod = pods.get_mut(&slot).unwrap();
            pod.cut = pod.cut.saturating_sub(1);
            pod.at_gate = false;
            if volume.class == MISSING_CLASS || !has_node {
                pod.starting = 1;
                continue;
            }
            pod.is_scheduled = true;
            if pod.starting > 1 {
                pod.starting -= 1;
                continue;
            }
            pod.starting = 0;
            if Some(pod.template) == broken {
                pod.exit_code = Some(1);
                pod.restarts += 1;
                continue;
            }
            match volume.disk {
                Disk::Empty => {
                    let listed = self.members.iter_mut().find(|member| member.slot == slot && !member.started);
                    match listed.filter(|_| quorum && pod.cut == 0 && !pod.terminating) {
                        Some(member) => {
                            volume.disk = Disk::Of(member.id);
                            member.started = true;
                        }
                        None => pod.at_gate = pod.cut == 0 && pod.off.is_none(),
                    }
                }
                Disk::Of(id) if !self.formed || self.members.iter().any(|member| member.id == id) => (),
                Disk::Of(_) => {
                    let told = pod.ticket.as_ref().is_some_and(|(_, id)| self.recovered.contains(id));
                    pod.exit_code = Some(if told { exit_code::WRONG_DATA } else { exit_code::REMOVED });
                    pod.restarts += 1;
                }
                Disk::Restored(_) => (),
                Disk::Damaged(_) => {
                    pod.exit_code = Some(exit_code::WRONG_DATA);
                    pod.restarts += 1;
                }
            }
        }
    }

    pub(super) fn probe(&mut self) {
        let states: Vec<(Ordinal, bool)> = self
            .pods
            .keys()
            .map(|slot| {
                let member = self.members.iter().find(|member| member.slot == *slot && !member.learner);
                (*slot, member.is_some_and(|member| self.healthy(member)))
            })
            .collect();
        for (slot, is_server_ready) in states {
            let now = self.now;
            let pod = self.pods.get_mut(&slot).unwrap();
            let ready = is_server_ready && self.platform.is_sidecar_ready(slot, pod.template);
            pod.is_server_ready = is_server_ready;
            if pod.ready != ready {
                (pod.ready, pod.since) = (ready, now);
            }
        }
    }

    pub(super) fn look(&self) -> ClusterView {
        let mut slots: BTreeMap<Ordinal, MemberResources> = BTreeMap::new();
        for (slot, pod) in &self.pods {
            let running = pod.starting == 0 && pod.exit_code.is_none();
            slots.entry(*slot).or_default().pod = Some(Pod {
                uid: pod.uid.to_string(),
                ready: pod.ready,
                is_server_ready: pod.is_server_ready,
                has_sidecars: self.platform.has_sidecars,
                since: pod.since,
                terminating: pod.terminating,
                current: pod.template == self.template,
                resizable: pod.template != self.template && self.resizes,
                running,
                at_gate: pod.at_gate,
                up_since: pod.since,
                exit_code: pod.exit_code,
                restarts: pod.restarts,
                is_unschedulable: !pod.is_scheduled,
                node_lost: false,
                node_off: pod.off,
                version: String::new(),
                strange_image: false,
            });
        }
        for (slot, volume) in &self.volumes {
            slots.entry(*slot).or_default().volume = Some(Volume {
                uid: volume.uid.to_string(),
                terminating: volume.terminating,
                lost: false,
                ours: true,
                name: volume.name.to_string(),
                size: "8Gi".into(),
                outdated: volume.class != self.class,
                unused: volume.class == MISSING_CLASS,
                stale: volume.class == MISSING_CLASS && self.class != MISSING_CLASS,
                is_retained: self.platform.retained.contains(&volume.name),
                is_abandoned: false,
                is_disposable: self.disposable.contains(&volume.uid.to_string()),
            });
        }
        let member = |member: &ModelMember| Member {
            id: member.id,
            slot: Some(member.slot),
            started: member.started,
            learner: member.learner,
            leader: member.id == self.leader,
            silent: !self.alive(member),
            healthy: self.healthy(member),
            needs_empty_volume: member.behind > NEVER_CATCHES_UP / 2 && !member.learner,
            needs_larger_volume: member.behind > NEVER_CATCHES_UP / 2 && member.learner,
            is_fenced: false,
        };
        let heard = self.deaf == 0;
        ClusterView {
            history_conflict: None,
            now: self.now,
            wish: self.wish.clone(),
            formed: self.formed,
            founders: if self.formed { self.last_size } else { self.founders },
            last_voters: self.formed.then(|| self.voters().count()),
            set: self.look_at_set(),
            slots,
            members: (heard && self.has_quorum()).then(|| self.members.iter().map(member).collect()),
            volumes: self.written.clone(),
            operation: self.operation.clone(),
            cluster_id: self.formed.then(|| self.store.to_string()),
            revision: self.revision,
            positions: self.positions(),
            applied: BTreeMap::new(),
            revisions: self
                .members
                .iter()
                .filter(|member| heard && self.alive(member))
                .map(|member| (member.slot, self.revision))
                .collect(),
            backed_up_revision: None,
            step_failure: None,
            task: self.task.clone(),
            withdrawn: self.withdrawn,
            outside: None,
            request: self.request.clone().filter(|_| self.task.is_none()),
            upkeep: self.upkeep.clone(),
            stores: 1,
            leaderless: heard && !self.has_quorum() && self.members.iter().any(|member| self.alive(member)),
            import: None,
            data: DataState::default(),
            can_form: !self.formed,
            lacks_client_service: self.platform.lacks_client_service,
            is_bootstrap_config_stale: self.platform.lacks_bootstrap_config,
            schedules: self.backups.schedules(),
            final_revision: self.backups.final_revision,
            movable: self.tenant.movable.clone(),
            remaining_volumes: Some(self.tenant.detached.keys().map(Ordinal::to_string).collect()),
        }
    }

    /// What the status remembers of a look.
    pub(super) fn remember(&mut self, observed: &ClusterView, plan: &Plan) {
        let Some(members) = observed.members.as_ref().filter(|_| !plan.may_go_back(observed)) else { return };
        self.disposable = last_copy::disposable_claims(observed, members, &plan.step);
        self.last_size = members.iter().filter_map(|member| member.slot).max().map_or(self.last_size, |slot| slot + 1);
        let there = |written: &VolumeOwner| observed.volume(written.slot).is_some_and(|volume| volume.uid == written.volume);
        self.written.retain(|written| members.iter().any(|member| member.id == written.member) || there(written));
        for member in members.iter().filter(|member| member.started && member.healthy) {
            let slot = member.slot.unwrap();
            let Some(volume) = observed.volume(slot) else { continue };
            self.written.retain(|written| written.volume != volume.uid && written.member != member.id);
            self.written.push(VolumeOwner { slot, volume: volume.uid.clone(), member: member.id });
        }
    }

    /// One round of the operator; it may die after the journal was written.
    pub(super) fn operate(&mut self, dies: bool) -> Plan {
        self.write_ticket();
        self.keep_up();
        let outside = if self.wish.paused { None } else { self.outside() };
        let mut observed = ClusterView { outside, ..self.look() };
        let plan = self.plan_in_fleet(&mut observed);
        if self.checks_status {
            self.check_status(&observed, &plan);
        }
        self.record(&observed, &plan);
        if plan.step != Step::Nothing && !dies && !self.rejections.covers(&plan.step) {
            self.note(format!(
                "{:?} for {:?}",
                plan.step,
                plan.operation.as_ref().map(|operation| (operation.kind, operation.step.clone(), operation.attempt))
            ));
            self.take(&plan);
        }
        plan
    }

    /// What the status keeps of a round.
    pub(super) fn record(&mut self, observed: &ClusterView, plan: &Plan) {
        self.remember(observed, plan);
        self.backups.final_revision = final_backup::revision(observed);
        self.keep_task(observed, plan);
        self.operation.clone_from(&plan.operation);
        self.operation.iter_mut().for_each(self.journal);
        match &plan.window {
            Some(MaintenanceOutcome::Compacted(..)) => self.upkeep.compaction = None,
            Some(MaintenanceOutcome::Reclaimed(_)) => self.upkeep.reclaim = None,
            Some(MaintenanceOutcome::Healed | MaintenanceOutcome::Hopeless) => self.upkeep.healed = Some(self.now),
            Some(MaintenanceOutcome::Waits(_)) | None => (),
        }
    }

    /// Takes a step after judging it by the truth.
    pub(super) fn take(&mut self, plan: &Plan) {
        let kind = plan.operation.as_ref().map(|operation| operation.kind);
        self.require(!self.wish.paused, "a paused cluster is left alone");
        match &plan.step {
            Step::Nothing => (),
            Step::SetReplicas(count) => {
                let dropped = self.members.iter().filter(|member| (*count..self.replicas).contains(&member.slot)).count();
                let rests = *count == 0 && (self.wish.replicas == 0 || self.task.is_some());
                self.require(dropped == 0 || rests, "pods of members stay, unless all sleep");
                self.replicas = *count;
            }
            Step::AddLearner { slot } => {
                self.require(self.members.iter().all(|member| !member.learner), "at most one learner");
                self.require(self.members.iter().all(|member| member.slot != *slot), "one member a slot");
                let id = self.id();
                let behind = 1 + self.dice.below(5);
                self.members.push(ModelMember { id, slot: *slot, started: false, learner: true, behind });
            }
            Step::Promote { member } => {
                let at = self.members.iter().position(|known| known.id == *member);
                if let Some(at) = at.filter(|at| self.members[*at].behind == 0 && self.has_quorum()) {
                    self.members[at].learner = false;
                }
            }
            Step::Remove { member } => self.judge_removal(*member, kind),
            Step::MoveLeader { to, .. } => {
                if self.dice.one_in(2) && self.voters().any(|member| member.id == *to && self.alive(member)) {
                    self.leader = *to;
                }
            }
            Step::DeletePod { slot, evict: true, .. } if self.pods[slot].ready && !self.budget_allows_eviction(*slot) => (),
            Step::DeletePod { slot, uid, .. } => {
                if self.pods.get(slot).is_some_and(|pod| pod.uid.to_string() == *uid) {
                    let voter = self.voters().find(|member| member.slot == *slot).cloned();
                    if let Some(member) = voter.filter(|member| self.healthy(member)) {
                        let others = self.voters().filter(|other| other.id != member.id && self.healthy(other)).count();
                        let voters = self.voters().count();
                        self.require(
                            voters == 1 || others > voters / 2,
                            "a working member is restarted only when the others are a quorum",
                        );
                    }
                    self.pods.get_mut(slot).unwrap().terminating = true;
                }
            }
            Step::ResizePod { slot, uid } => {
                let template = self.template;
                if let Some(pod) = self.pods.get_mut(slot).filter(|pod| self.resize_works && pod.uid.to_string() == *uid) {
                    pod.template = template;
                }
            }
            Step::ForcePod { slot, uid } => {
                self.require(self.members.iter().all(|member| member.slot != *slot), "no pod of a member is forgotten");
                if self.pods.get(slot).is_some_and(|pod| pod.uid.to_string() == *uid) {
                    self.pods.remove(slot);
                }
            }
            Step::DeleteVolume { slot, uid } => {
                if let Some(volume) = self.volumes.get(slot).filter(|volume| volume.uid.to_string() == *uid).cloned() {
                    let owner = match volume.disk {
                        Disk::Empty => None,
                        Disk::Of(id) | Disk::Damaged(id) | Disk::Restored(id) => Some(id),
                    };
                    let owned = owner.is_some_and(|id| self.members.iter().any(|member| member.id == id));
                    self.require(!owned, "no volume of a member is deleted");
                    let is_last_copy = owner.is_some_and(|id| self.removed_by_hand.contains(&id));
                    self.require(!is_last_copy, "the volume of a member that an administrator removed is kept");
                    self.volumes.get_mut(slot).unwrap().terminating = true;
                }
            }
            Step::RemoveAndKeepVolume { member, slot } => {
                self.retained.extend(self.volumes.get(slot).map(|volume| volume.disk));
                self.take(&Plan { step: Step::Remove { member: *member }, ..plan.clone() });
            }
            Step::RetireVolume { slot, uid, keep } => self.judge_retirement(*slot, uid, *keep),
            Step::ReleaseVolume { volume } => {
                self.require(self.has_quorum(), "old data goes only when the new store serves");
                self.aside.remove(&volume.parse::<u64>().unwrap());
            }
            Step::Compact { revision } => self.upkeep.compacted = Some(*revision),
            Step::Defragment { .. } => (),
            Step::Disarm => self.upkeep.full = false,
            Step::RequestRestore { cluster_id } => self.request_restore(cluster_id),
        }
    }

    pub(super) fn judge_removal(&mut self, id: u64, kind: Option<Kind>) {
        let Some(at) = self.members.iter().position(|member| member.id == id) else { return };
        let member = self.members[at].clone();
        let lost = !self.keeps_data(&member) || (member.behind > NEVER_CATCHES_UP / 2 && !member.learner);
        let makes_way = member.learner && !self.healthy(&member) && self.voters().any(|voter| !self.keeps_data(voter));
        let moves = self.volumes.get(&member.slot).is_some_and(|volume| volume.class != self.class)
            && (self.voters().count() > self.wish.replicas as usize || !self.wish.spare_member)
            && self.members.iter().all(|one| self.healthy(one));
        self.require(
            lost || makes_way || moves || member.slot >= self.wish.replicas,
            "members leave only when fewer are wished for, when their data is lost, for one whose data is, or to get another volume",
        );
        if !member.learner {
            let (all, left) = (self.voters().count(), self.voters().filter(|other| other.id != id && self.healthy(other)).count());
            self.require(left > (all - 1) / 2, "the members that stay are a quorum");
            self.require(left > all / 2 || kind == Some(Kind::ScaleIn), "a quorum commits the removal without the one that leaves");
        }
        self.members.remove(at);
    }

    pub(super) fn settled(&self) -> bool {
        let wished = self.wish.replicas;
        let slots = || 0..wished;
        let pods = slots().all(|slot| self.pods.get(&slot).is_some_and(|pod| pod.ready && pod.template == self.template));
        let members = self.members.len() == slots().len()
            && self.members.iter().all(|member| !member.learner && member.slot < wished && self.healthy(member));
        let volumes = self.volumes.keys().copied().eq(slots());
        // The only member has nobody to learn from.
        let moved = wished == 1 || self.volumes.values().all(|volume| volume.class == self.class);
        let asked = self.task.is_some() || self.request.is_some();
        !asked && moved && self.replicas == wished && pods && members && volumes && self.pods.len() == slots().len()
    }
}
