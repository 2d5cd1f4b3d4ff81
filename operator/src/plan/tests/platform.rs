//! A hostile platform: it deletes and holds generated objects, rejects writes, leaves pods
//! unschedulable, makes sidecars unready, and drains nodes. Backups fail, and an administrator removes members.
//!
//! The platform itself never destroys the data of a quorum, so every loss is the operator's fault.

use std::collections::BTreeSet;

use super::*;
use crate::crd::ClusterStatus;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum SetState {
    #[default]
    Active,
    /// A finalizer holds the deleted StatefulSet, so it creates no pods.
    Held,
    /// The StatefulSet was deleted without its pods.
    Missing,
}

/// The platform's current interference.
#[derive(Clone, Debug, Default)]
pub(super) struct Platform {
    pub(super) set: SetState,
    /// Writes of the StatefulSet are rejected, so it keeps this template.
    pub(super) stuck_template: Option<u64>,
    /// The peer Service, the ServiceAccount or the NetworkPolicy is deleted and cannot be created.
    lacks_pod_dependency: bool,
    /// The ConfigMap is deleted and cannot be created.
    pub(super) lacks_bootstrap_config: bool,
    pub(super) lacks_client_service: bool,
    rejects_volume_writes: bool,
    rejects_budget_writes: bool,
    pub(super) held_pods: BTreeSet<Ordinal>,
    pub(super) held_claims: BTreeSet<Ordinal>,
    /// New pods of these slots find no node.
    unschedulable: BTreeSet<Ordinal>,
    /// The number of nodes, each of which takes one pod. `None` is unlimited.
    nodes: Option<usize>,
    pub(super) has_sidecars: bool,
    unready_sidecars: BTreeSet<Ordinal>,
    /// The sidecar of this template never becomes ready.
    broken_sidecar: Option<u64>,
    /// The PersistentVolumes with the reclaim policy Retain.
    pub(super) retained: BTreeSet<u64>,
    /// The stored PodDisruptionBudget.
    budget: Option<Budget>,
}

impl Platform {
    pub(super) fn is_sidecar_ready(&self, slot: Ordinal, template: u64) -> bool {
        !self.has_sidecars || !(self.unready_sidecars.contains(&slot) || self.broken_sidecar == Some(template))
    }

    pub(super) fn relent(&mut self) {
        let set = if self.set == SetState::Active { SetState::Active } else { SetState::Missing };
        let retained = std::mem::take(&mut self.retained);
        *self = Self {
            set,
            retained,
            has_sidecars: self.has_sidecars,
            broken_sidecar: self.broken_sidecar,
            budget: self.budget,
            ..Self::default()
        };
    }
}

fn toggle(slots: &mut BTreeSet<Ordinal>, slot: Ordinal) {
    if !slots.remove(&slot) {
        slots.insert(slot);
    }
}

impl Model {
    pub(super) fn look_at_set(&self) -> Option<StatefulSetState> {
        let platform = &self.platform;
        let is_current = platform.stuck_template.is_none_or(|template| template == self.template);
        let can_start_pods = platform.set == SetState::Active && !platform.lacks_pod_dependency && !platform.lacks_bootstrap_config;
        (platform.set != SetState::Missing)
            .then_some(StatefulSetState { replicas: self.replicas, observed: is_current && can_start_pods })
    }

    /// Returns true if the slot's pod has a node or gets one. The oldest pending pod is scheduled first.
    pub(super) fn has_node_for(&self, slot: Ordinal) -> bool {
        let pod = &self.pods[&slot];
        let ahead = self.pods.values().filter(|other| other.is_scheduled || other.uid < pod.uid).count();
        pod.is_scheduled || (!self.platform.unschedulable.contains(&slot) && self.platform.nodes.is_none_or(|nodes| ahead < nodes))
    }

    /// Makes the writes that precede the plan, as far as the platform accepts them.
    pub(super) fn keep_up(&mut self) {
        if self.wish.paused {
            return;
        }
        let observed = self.look();
        if !self.platform.rejects_volume_writes {
            self.platform.retained.extend(last_copy::claims_to_retain(&observed).map(|(slot, _)| self.volumes[&slot].name));
        }
        if !self.platform.rejects_budget_writes {
            self.platform.budget = budget(&observed);
        }
        if self.platform.set == SetState::Missing && self.platform.stuck_template.is_none() {
            (self.platform.set, self.replicas) = (SetState::Active, initial_replicas(&observed));
        }
    }

    /// Applies the rules of Kubernetes' eviction API.
    pub(super) fn budget_allows_eviction(&self, slot: Ordinal) -> bool {
        let (Some(budget), pod) = (self.platform.budget, &self.pods[&slot]) else { return true };
        let ready = self.pods.values().filter(|pod| pod.ready && !pod.terminating).count();
        match pod.ready {
            true => ready > budget.min_available,
            false => !budget.protects_unready_pods || ready >= budget.min_available,
        }
    }

    /// Returns the number of voters whose data survives the pods that are stopping, and those in `stopped`.
    fn surviving_copies(&self, stopped: &[Ordinal]) -> usize {
        let would_lose = |slot| stopped.contains(&slot) && self.volumes[&slot].terminating;
        self.voters().filter(|member| self.keeps_data(member) && !would_lose(member.slot)).count()
    }

    fn has_enough_copies(&self, stopped: &[Ordinal]) -> bool {
        !self.formed || self.surviving_copies(stopped) > self.voters().count() / 2
    }

    /// Returns the slots of the voters whose claims are being deleted under pods that run.
    pub(super) fn doomed_voters(&self) -> Vec<Ordinal> {
        let is_running = |slot: &Ordinal| self.pods.get(slot).is_some_and(|pod| !pod.terminating);
        let slots = self.voters().filter(|member| self.holds_data(member)).map(|member| member.slot);
        slots.filter(|slot| self.volumes[slot].terminating).filter(is_running).collect()
    }

    pub(super) fn check_platform_status(&self, status: &ClusterStatus) {
        let is = |kind: &str, value: &str| status.conditions.iter().any(|known| known.type_ == kind && known.status == value);
        let has = |reason: Reason| status.conditions.iter().any(|known| known.reason == reason.as_str());
        let is_doomed = !self.doomed_voters().is_empty();
        self.require(
            !is_doomed || (has(Reason::VolumesBeingDeleted) && !is("Ready", "True")),
            "deleted claims are reported at once",
        );
        self.require(
            !is("Available", "True") || (self.pods.values().any(|pod| pod.ready) && !self.platform.lacks_client_service),
            "Available means that the Service has an endpoint",
        );
        self.require(!has(Reason::QuorumLost) || !self.has_quorum(), "QuorumLost means that no quorum serves");
        let is_ready = is("Ready", "True") && self.wish.replicas > 0;
        self.require(!is_ready || self.voters().all(|member| self.pods[&member.slot].ready), "Ready means that all pods are ready");
    }

    /// Evicts as many pods as the budget allows, as concurrent drains would.
    fn drain(&mut self) {
        let had_quorum = self.has_quorum();
        let mut slots: Vec<Ordinal> = self.pods.iter().filter(|(_, pod)| !pod.terminating).map(|(slot, _)| *slot).collect();
        slots.sort_by_cached_key(|_| self.dice.next());
        for slot in slots {
            if self.budget_allows_eviction(slot) {
                self.pods.get_mut(&slot).unwrap().terminating = true;
                self.note(format!("pod {slot} is drained"));
            }
        }
        let may_stop = self.voters().count() == 1 || self.wish.replicas == 0;
        self.require(!had_quorum || may_stop || self.has_quorum(), "the budget keeps the quorum");
    }

    pub(super) fn harass(&mut self) {
        let slot = self.dice.below(5) as Ordinal;
        let action = self.dice.below(34);
        let platform = &mut self.platform;
        match action {
            0 => toggle(&mut platform.held_pods, slot),
            1 => toggle(&mut platform.held_claims, slot),
            2 => toggle(&mut platform.unschedulable, slot),
            3 => platform.nodes = Some(1 + slot as usize),
            4 | 5 => toggle(&mut platform.unready_sidecars, slot),
            6 => platform.unready_sidecars.extend(0..7),
            7 => platform.set = SetState::Held,
            8 => platform.set = SetState::Missing,
            9 => platform.stuck_template = platform.stuck_template.or(Some(self.template)),
            10 if slot == 0 => platform.lacks_client_service = true,
            10 => platform.lacks_pod_dependency = true,
            11 => platform.lacks_bootstrap_config = true,
            12 => platform.rejects_volume_writes = true,
            13 => (platform.rejects_budget_writes, platform.budget) = (true, platform.budget.filter(|_| slot < 3)),
            14 => (self.rejections.changes, self.rejections.claims) = (slot < 3, slot > 1),
            15 => self.rejections.pods_of = Some(self.template),
            16..=18 => {
                platform.relent();
                self.rejections = Rejections::default();
            }
            19 | 20 => {
                self.template += 1;
                platform.broken_sidecar = (slot < 2).then_some(self.template);
            }
            21 | 22 => self.wish.replicas = [0, 1, 3, 3, 5][slot as usize],
            23 => self.deaf = 1 + self.dice.below(60),
            24 => self.class = self.dice.below(2),
            25 => self.prune(if slot < 3 { slot..slot + 1 } else { 0..7 }),
            26 => self.remove_by_hand(slot),
            27 => self.backups.is_failing ^= true,
            28 => self.backups.has_writers ^= true,
            29 => self.now += final_backup::TIMEOUT,
            _ if self.has_enough_copies(&[slot]) => self.pods.get_mut(&slot).into_iter().for_each(|pod| pod.terminating = true),
            _ => (),
        }
        self.note(format!("action {action} on {slot}: wish {}, template {}", self.wish.replicas, self.template));
    }

    /// Removes a member as `quoratectl member remove` would, while the others are healthy.
    pub(super) fn remove_by_hand(&mut self, slot: Ordinal) {
        let is_sound = |member: &ModelMember| !member.learner && self.healthy(member) && !self.volumes[&member.slot].terminating;
        // The operator also means to remove the member of this step, whoever is first.
        let is_leaving = self.volumes.get(&slot).is_some_and(|volume| self.disposable.contains(&volume.uid.to_string()));
        if self.members.len() >= 3 && self.members.iter().all(is_sound) && !is_leaving {
            self.removed_by_hand.extend(self.members.extract_if(.., |member| member.slot == slot).map(|member| member.id));
        }
    }

    /// Deletes the claims of running pods, as a GitOps tool would.
    fn prune(&mut self, slots: std::ops::Range<Ordinal>) {
        for slot in slots {
            if self.pods.get(&slot).is_some_and(|pod| pod.is_scheduled && !pod.terminating && slot < self.replicas) {
                self.volumes.get_mut(&slot).unwrap().terminating = true;
            }
        }
    }

    /// Follows the manual's rescue: with three healthy members, deletes one pod with a deleted claim at a time.
    pub(super) fn rescue(&mut self) {
        let is_whole = self.members.len() >= 3 && self.members.iter().all(|member| !member.learner && self.healthy(member));
        if let Some(slot) = self.doomed_voters().first().filter(|_| is_whole) {
            self.pods.get_mut(slot).unwrap().terminating = true;
        }
    }

    /// Checks a planned step against the truth, even if the platform will reject it.
    pub(super) fn judge(&self, plan: &Plan) {
        let platform = &self.platform;
        let target = match &plan.step {
            Step::SetReplicas(count) => {
                return self
                    .require(*count <= self.replicas || !platform.lacks_bootstrap_config, "new pods get the bootstrap config");
            }
            Step::DeletePod { slot, .. } => self.voters().find(|member| member.slot == *slot),
            Step::Remove { member: id } => self.voters().find(|member| member.id == *id),
            _ => None,
        };
        let Some(target) = target else { return };
        let others = || self.voters().filter(|member| member.id != target.id);
        let is_restart = matches!(plan.step, Step::DeletePod { .. });
        if is_restart {
            self.require(self.look_at_set().is_some_and(|set| set.observed), "a restarted pod can come back");
            self.require(self.has_enough_copies(&[target.slot]), "no restart destroys a last copy");
        }
        if !self.healthy(target) || others().next().is_none() {
            return;
        }
        let pods = || others().filter_map(|member| self.pods.get(&member.slot));
        self.require(!self.pods[&target.slot].ready || pods().any(|pod| pod.ready), "the Service keeps an endpoint");
        if is_restart {
            self.require(pods().all(|pod| pod.ready || pod.template != self.template), "a template that fails does not spread");
        } else {
            let doomed = self.doomed_voters();
            let durable = others().filter(|member| !doomed.contains(&member.slot)).count();
            self.require(durable > others().count() / 2, "a removal leaves a quorum on durable claims");
        }
    }

    pub(super) fn hostile_round(&mut self, dies: bool) {
        self.pass();
        let plan = self.operate(true);
        self.judge(&plan);
        self.judge_stop(&plan);
        if plan.step != Step::Nothing && !dies && !self.rejections.covers(&plan.step) {
            self.note(format!("{:?}", plan.step));
            self.take(&plan);
        }
        self.require(self.has_enough_copies(&[]), "a quorum keeps its data");
    }
}

#[test]
fn hostile_platform_destroys_no_last_copy_and_the_cluster_converges() {
    let seeds: u64 = std::env::var("QUORATE_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(300);
    for seed in 0..seeds {
        let mut model = settled([1, 3, 3, 5][seed as usize % 4]);
        (model.seed, model.dice, model.checks_status) = (seed, Model::new(seed).dice, seed % 3 == 0);
        model.platform.has_sidecars = seed % 5 != 0;
        model.backups.has_schedule = seed % 7 < 4;
        for _ in 0..200 {
            let dies = model.dice.one_in(8);
            model.hostile_round(dies);
            // A budget protects only as well as the operator can observe the cluster and write the budget.
            if model.dice.one_in(15) && model.deaf == 0 && !model.platform.rejects_budget_writes {
                model.probe();
                model.keep_up();
                model.drain();
            }
            if model.dice.one_in(6) {
                model.harass();
            }
        }
        model.note("the platform relents".into());
        model.platform.relent();
        (model.rejections, model.wish.replicas) = (Rejections::default(), 3);
        model.template += u64::from(model.platform.broken_sidecar == Some(model.template));
        let mut rounds = 0;
        while !(model.settled() && model.operation.is_none() && model.doomed_voters().is_empty()) {
            model.hostile_round(false);
            model.rescue();
            rounds += 1;
            model.require(rounds < 1000, "the cluster converges");
        }
    }
}

#[test]
fn deleted_claims_block_hibernation_rollouts_and_scale_in() {
    let changes: [fn(&mut Model); 3] =
        [|model| model.wish.replicas = 0, |model| model.template += 1, |model| model.wish.replicas = 1];
    for (replicas, change) in [1, 3].into_iter().flat_map(|replicas| changes.map(|change| (replicas, change))) {
        let mut model = settled(replicas);
        model.checks_status = true;
        model.prune(0..replicas);
        change(&mut model);
        model.run(100);
        assert_eq!(model.doomed_voters().len(), replicas as usize);
        assert_eq!(model.platform.retained.len(), replicas as usize);
    }
}

#[test]
fn repair_waits_for_the_deletion_of_a_pod_and_its_claim_only_if_other_claims_are_deleted() {
    for (deleted_claims, voters) in [(0..1, 2), (0..2, 3)] {
        let mut model = settled(3);
        model.prune(deleted_claims);
        model.platform.held_pods.insert(0);
        model.pods.get_mut(&0).unwrap().terminating = true;
        model.run(2);
        assert_eq!(model.voters().count(), voters);
        model.platform.relent();
        model.run(200);
        assert_eq!(model.voters().filter(|member| model.healthy(member)).count(), 3);
    }
}

#[test]
fn member_that_responds_stays_although_its_pod_and_claim_are_deleted() {
    let mut observed = settled(3).look();
    let MemberResources { pod: Some(pod), volume: Some(volume) } = observed.slots.get_mut(&0).unwrap() else { panic!() };
    (pod.terminating, volume.terminating) = (true, true);
    assert_eq!(plan(&observed).operation, None);
}

#[test]
fn pod_that_does_not_stop_or_start_delays_no_other_repair() {
    for does_stop in [false, true] {
        let mut model = settled(5);
        model.prune(0..1);
        model.pods.get_mut(&0).unwrap().terminating = true;
        if does_stop { &mut model.platform.unschedulable } else { &mut model.platform.held_pods }.insert(0);
        model.run(40);
        let damaged = model.members.iter().find(|member| member.slot == 3).unwrap().id;
        model.volumes.get_mut(&3).unwrap().disk = Disk::Damaged(damaged);
        model.run(200);
        assert_eq!(model.voters().filter(|member| model.healthy(member)).count(), 4, "{does_stop}");
    }
}

#[test]
fn scale_in_does_not_leave_the_last_copy_on_a_deleted_claim() {
    let mut model = settled(3);
    model.prune(0..1);
    model.wish.replicas = 1;
    model.run(100);
    assert_eq!(model.voters().count(), 3);
}

#[test]
fn restore_stops_members_with_deleted_claims_only_after_their_volumes_are_retained() {
    let mut model = settled(3);
    model.prune(0..3);
    model.platform.rejects_volume_writes = true;
    tasks::request(&mut model, PendingTask::Restore { keep: true });
    model.run(50);
    assert_eq!(model.doomed_voters().len(), 3);
    model.platform.relent();
    steps(&mut model);
    assert!(model.ended[0].done);
}

#[test]
fn withdrawn_restore_reports_claims_that_were_deleted() {
    let mut model = settled(3);
    model.prune(0..3);
    model.fills_in = None;
    tasks::request(&mut model, PendingTask::Restore { keep: true });
    model.run(50);
    model.withdrawn = true;
    model.run(10);
    assert!(model.ended[0].message.contains("were deleted"), "{:?}", model.ended);
}

#[test]
fn reverted_spec_reaches_a_pod_with_a_broken_sidecar() {
    for replicas in [1, 3] {
        let mut model = settled(replicas);
        (model.platform.has_sidecars, model.platform.broken_sidecar, model.template) = (true, Some(2), 2);
        model.run(100);
        assert_eq!(model.pods.values().filter(|pod| pod.template == 2).count(), 1);
        model.template = 1;
        steps(&mut model);
    }
}

#[test]
fn unready_sidecars_and_a_locked_out_operator_start_no_recovery() {
    let mut model = settled(3);
    (model.platform.has_sidecars, model.platform.unready_sidecars, model.deaf) = (true, (0..3).collect(), 1000);
    model.checks_status = true;
    tasks::request(&mut model, PendingTask::Recover { slot: Some(0), keep: true });
    model.run(200);
    assert!(!model.ended[0].done && model.store == 1);
}

#[test]
fn pending_scale_out_blocks_no_drain_rollout_or_task() {
    let mut model = settled(3);
    (model.wish.replicas, model.platform.nodes) = (5, Some(3));
    model.run(30);
    assert!(model.budget_allows_eviction(0));
    model.template += 1;
    tasks::request(&mut model, PendingTask::Defragment);
    model.run(200);
    assert!(model.pods.values().all(|pod| pod.template == model.template) && model.ended[0].done, "{:?}", model.pods);
    assert!(model.members.len() == 3 && model.members.iter().all(|member| model.healthy(member)), "{:?}", model.members);
}

#[test]
fn evicted_voter_gets_its_node_back_from_a_pending_scale_out() {
    let mut model = settled(3);
    (model.wish.replicas, model.platform.nodes) = (5, Some(3));
    model.run(30);
    model.platform.nodes = Some(2);
    model.pods.get_mut(&1).unwrap().terminating = true;
    model.run(30);
    model.platform.nodes = Some(3);
    model.run(50);
    assert!(model.members.len() == 3 && model.members.iter().all(|member| model.healthy(member)), "{:?}", model.members);
}

#[test]
fn pending_scale_out_does_not_keep_the_node_that_the_quorum_needs() {
    for replicas in [1, 3] {
        let mut model = settled(replicas);
        (model.wish.replicas, model.platform.nodes) = (replicas + 2, Some(replicas as usize));
        model.run(60);
        model.pods.values_mut().filter(|pod| pod.is_scheduled).take(2).for_each(|pod| pod.terminating = true);
        model.run(100);
        assert!(model.members.iter().all(|member| model.healthy(member)), "{replicas}: {:?}", model.pods);
    }
}

#[test]
fn rollout_passes_a_pending_scale_out_despite_a_second_problem() {
    let problems: [fn(&mut Model); 3] = [
        |model| (model.resizes, model.resize_works) = (true, false),
        |model| {
            maintenance::sizes(model, [980; 3]);
            (model.upkeep.full, model.upkeep.heal_keeping) = (true, Some(0));
            model.run(50);
        },
        |model| {
            model.platform.held_claims = [3].into();
            model.volumes.get_mut(&3).unwrap().terminating = true;
        },
    ];
    for (index, cause) in problems.into_iter().enumerate() {
        let mut model = settled(3);
        (model.wish.replicas, model.platform.nodes) = (5, Some(3));
        model.run(30);
        cause(&mut model);
        model.template += 1;
        model.run(200);
        assert!(model.pods.values().all(|pod| pod.template == model.template), "{index}: {:?}", model.operation);
    }
}

#[test]
fn interrupted_growth_from_one_member_starts_both_pods_again() {
    let mut model = settled(1);
    (model.wish.replicas, model.platform.nodes) = (3, Some(1));
    model.run(30);
    model.template += 1;
    model.run(100);
    assert_eq!((model.pods[&0].template, model.replicas), (model.template, 3));
}

#[test]
fn repair_continues_while_secondary_objects_are_rejected() {
    let mut model = settled(3);
    model.platform.stuck_template = Some(1);
    (model.platform.rejects_budget_writes, model.platform.rejects_volume_writes, model.template) = (true, true, 2);
    tasks::lose(&mut model, &[1]);
    model.run(100);
    assert_eq!(model.voters().filter(|member| model.healthy(member)).count(), 3);
}

#[test]
fn empty_adopted_volumes_are_reported() {
    let mut observed = ClusterView { formed: false, members: None, can_form: false, ..settled(3).look() };
    observed.slots.values_mut().for_each(|slot| slot.pod.as_mut().unwrap().at_gate = true);
    assert_eq!(plan(&observed).blocked.map(|blocked| blocked.reason), Some(Reason::VolumesEmpty));
    observed.can_form = true;
    assert_eq!(plan(&observed).blocked, None);
}

#[test]
fn server_that_outlives_its_claim_or_volume_is_not_stopped() {
    let losses: [fn(&mut MemberResources); 2] = [|slot| slot.volume = None, |slot| slot.volume.as_mut().unwrap().lost = true];
    for lose in losses {
        let model = settled(3);
        let mut observed = model.look();
        observed.now += 100;
        observed.slots.values_mut().for_each(lose);
        observed.slots.values_mut().for_each(|slot| slot.pod.as_mut().unwrap().current = false);
        for replicas in [3, 0] {
            observed.wish.replicas = replicas;
            assert_eq!(twice(&mut observed).step, Step::Nothing);
        }
        assert_eq!(budget(&observed).unwrap().min_available, 3);
        // No volume can be retained, and a restore must not wait for that.
        observed.wish.replicas = 3;
        observed.request =
            Some(TaskRequest { name: "r".into(), uid: "r".into(), confirm: None, ask: PendingTask::Restore { keep: true } });
        observed.task = twice(&mut observed).task;
        assert_eq!(plan(&observed).step, Step::SetReplicas(0));
    }
}

#[test]
fn volumes_are_retained_when_claims_and_pods_are_deleted_together() {
    let mut model = settled(3);
    model.prune(0..3);
    model.pods.values_mut().for_each(|pod| pod.terminating = true);
    model.operate(false);
    assert_eq!(model.platform.retained.len(), 3);
}

#[test]
fn supervised_update_restarts_no_healthy_member_with_an_unready_sidecar() {
    let mut model = settled(3);
    (model.platform.has_sidecars, model.platform.unready_sidecars) = (true, [1].into());
    (model.wish.automatic_update, model.template) = (false, 2);
    model.run(100);
    assert!(model.pods.values().all(|pod| pod.template == 1));
}

#[test]
fn held_pod_of_a_removed_member_blocks_no_task() {
    let mut model = settled(5);
    (model.wish.replicas, model.platform.held_pods) = (3, [4].into());
    model.run(100);
    tasks::request(&mut model, PendingTask::Defragment);
    model.run(100);
    assert_eq!(model.ended.len(), 1);
}

#[test]
fn budget_does_not_count_the_ready_pod_of_a_removed_member() {
    let mut observed = settled(3).look();
    observed.members.as_mut().unwrap().pop();
    assert_eq!(budget(&observed).unwrap().min_available, 3);
}

#[test]
fn refused_hibernation_or_scale_in_blocks_no_task() {
    for replicas in [0, 1] {
        let mut model = settled(3);
        model.prune(0..3);
        model.wish.replicas = replicas;
        tasks::request(&mut model, PendingTask::Defragment);
        model.run(100);
        assert_eq!(model.ended.len(), 1, "{replicas}");
    }
}

#[test]
fn recovery_does_not_stop_a_survivor_whose_claim_is_being_deleted() {
    let mut model = settled(3);
    tasks::lose(&mut model, &[1, 2]);
    tasks::request(&mut model, PendingTask::Recover { slot: Some(0), keep: true });
    while model.task.is_none() {
        model.pass();
        model.operate(true);
    }
    model.prune(0..1);
    model.run(50);
    assert_eq!(model.doomed_voters(), [0]);
}

#[test]
fn budget_covers_the_next_promotion() {
    let mut observed = settled(3).look();
    observed.members.as_mut().unwrap().push(Member { slot: Some(3), learner: true, healthy: true, ..Member::default() });
    assert_eq!(budget(&observed).unwrap().min_available, 3);
}
