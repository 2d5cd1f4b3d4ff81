//! Several clusters under one operator on the hostile platform: pacing, moves and automatic restores.

use std::sync::Arc;

use super::*;
use crate::crd::status::RolloutState;
use crate::fleet::Fleet;
use crate::view::task::automatic_restore_name;

/// A model cluster's part in a fleet.
#[derive(Default)]
pub(super) struct Tenant {
    fleet: Option<(Arc<Fleet>, String)>,
    state: Option<RolloutState>,
    pub(super) movable: Vec<Ordinal>,
    /// Volumes with data that have lost their claims.
    pub(super) detached: BTreeMap<Ordinal, Disk>,
}

impl Model {
    /// Plans as the reconcile does, and checks the fleet's rules against the truth.
    pub(super) fn plan_in_fleet(&mut self, observed: &mut ClusterView) -> Plan {
        let Some((fleet, name)) = self.tenant.fleet.clone() else { return plan(observed) };
        let permit = pacing::claim(observed, self.tenant.state, || fleet.request("ns", &name));
        let plan = plan(observed);
        self.tenant.state = permit.state(observed, &plan, false);
        fleet.record("ns", &name, self.tenant.state);
        let step_id = plan.operation.as_ref().and_then(|operation| operation.step_id);
        let disturbs = [StepId::RestartMember, StepId::RestartLeader, StepId::MoveMember, StepId::RemoveToMoveVolume];
        let is_disturbing = plan.step != Step::Nothing && step_id.is_some_and(|id| disturbs.contains(&id));
        self.require(!is_disturbing || self.has_permit(), "a healthy member is disturbed only with a permit");
        if step_id == Some(StepId::MoveMember) {
            self.require(self.members.iter().all(|member| self.healthy(member)), "a voter moves only while all are healthy");
            self.tenant.movable.clear();
        }
        if plan.task.is_some() && self.task.is_none() {
            self.require(!self.has_any_data(), "an automatic restore begins only after all data is lost");
        }
        plan
    }

    fn has_permit(&self) -> bool {
        matches!(self.tenant.state, Some(RolloutState::Running | RolloutState::Failed))
    }

    fn has_any_data(&self) -> bool {
        !self.tenant.detached.is_empty() || self.volumes.values().any(|volume| volume.disk != Disk::Empty)
    }

    pub(super) fn request_restore(&mut self, cluster_id: &str) {
        self.require(!self.has_any_data(), "a restore is requested only after all data is lost");
        let (name, uid, ask) = (automatic_restore_name(cluster_id), self.id().to_string(), PendingTask::Restore { keep: true });
        self.request.get_or_insert(TaskRequest { name, uid, confirm: Some(cluster_id.into()), ask });
    }

    /// Empties the disks of `slots`, and returns what they held.
    fn wipe(&mut self, slots: impl IntoIterator<Item = Ordinal>) -> BTreeMap<Ordinal, Disk> {
        let disks =
            slots.into_iter().map(|slot| (slot, std::mem::replace(&mut self.volumes.get_mut(&slot).unwrap().disk, Disk::Empty)));
        disks.collect()
    }

    fn reattach(&mut self, disks: BTreeMap<Ordinal, Disk>) {
        disks.into_iter().for_each(|(slot, disk)| self.volumes.get_mut(&slot).unwrap().disk = disk);
    }
}

fn tenants(count: u64, limit: usize) -> Vec<Model> {
    let fleet = Arc::new(Fleet::new(limit));
    let tenant = |number: u64| {
        let mut model = settled(3);
        (model.dice, model.wish.automatic_restore) = (Model::new(number).dice, true);
        model.tenant.fleet = Some((fleet.clone(), number.to_string()));
        model
    };
    (0..count).map(tenant).collect()
}

fn run_all(models: &mut [Model], rounds: u32, limit: usize) {
    for _ in 0..rounds {
        models.iter_mut().for_each(|model| model.run(1));
        assert!(models.iter().filter(|model| model.has_permit()).count() <= limit);
    }
}

#[test]
fn hostile_fleet_keeps_its_limit_and_every_last_copy_and_converges() {
    const LIMIT: usize = 2;
    let seeds: u64 = std::env::var("QUORATE_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(60);
    for seed in 0..seeds {
        let mut models = tenants(4, LIMIT);
        for (number, model) in (4 * seed..).zip(&mut models) {
            (model.seed, model.dice, model.platform.has_sidecars) = (number, Model::new(number).dice, number % 3 != 0);
        }
        for round in 0..200 {
            if round % 50 == 49 {
                // Another operator takes over, and knows only the statuses.
                let fleet = Arc::new(Fleet::new(LIMIT));
                for Tenant { fleet: own, state, .. } in models.iter_mut().map(|model| &mut model.tenant) {
                    let (own, name) = own.as_mut().unwrap();
                    fleet.record("ns", name, *state);
                    *own = fleet.clone();
                }
            }
            for at in 0..models.len() {
                let is_halted = models.iter().any(|model| model.tenant.state == Some(RolloutState::Failed));
                let model = &mut models[at];
                let (had_permit, dies) = (model.has_permit(), model.dice.one_in(8));
                model.hostile_round(dies);
                model.require(had_permit || !is_halted || !model.has_permit(), "no rollout starts after one has failed");
                if model.dice.one_in(8) {
                    model.harass();
                }
                if model.dice.one_in(30) {
                    model.tenant.movable = vec![0, 1];
                }
            }
            assert!(models.iter().filter(|model| model.has_permit()).count() <= LIMIT, "seed {seed}");
        }
        for model in &mut models {
            model.platform.relent();
            (model.rejections, model.wish.replicas, model.template) = (Rejections::default(), 3, model.template + 1);
        }
        let is_done = |model: &Model| model.settled() && model.tenant.state.is_none() && model.doomed_voters().is_empty();
        for round in 0.. {
            let Some(late) = models.iter().find(|model| !is_done(model)) else { break };
            late.require(round < 3000, "the fleet converges");
            for model in &mut models {
                model.hostile_round(false);
                model.rescue();
            }
        }
    }
}

#[test]
fn failed_rollout_halts_the_others_but_no_repair_or_restore() {
    let mut models = tenants(5, 2);
    (models[0].template, models[0].broken) = (2, Some(2));
    run_all(&mut models, 400, 2);
    assert_eq!(models[0].tenant.state, Some(RolloutState::Failed));
    models[1..].iter_mut().for_each(|model| model.template = 2);
    tasks::lose(&mut models[1], &[1]);
    models[2].wipe(0..3);
    models[3].wish.replicas = 5;
    run_all(&mut models, 200, 1);
    for model in &models[1..] {
        assert_eq!(model.voters().filter(|member| model.healthy(member)).count(), model.wish.replicas as usize);
    }
    assert_eq!((models[2].store, models[4].tenant.state), (2, Some(RolloutState::Waiting)));
    assert!(models[4].pods.values().all(|pod| pod.template == 1));
    models[0].wish.paused = true;
    run_all(&mut models, 300, 2);
    assert!(models[1..].iter().all(|model| model.settled() && model.tenant.state.is_none()));
}

#[test]
fn automatic_restore_needs_proof_on_a_hostile_platform() {
    for seed in 0..200 {
        let mut model = tenants(1, 1).remove(0);
        (model.seed, model.dice) = (seed, Model::new(seed).dice);
        // One copy survives on a claim, or detached, or none does.
        let mut lost = model.wipe(u32::from(seed % 3 == 0)..3);
        model.tenant.detached.extend(lost.pop_last().filter(|_| seed % 3 == 1));
        for _ in 0..100 {
            model.pass();
            let dies = model.dice.one_in(8);
            model.operate(dies);
            let slot = model.dice.below(3) as Ordinal;
            match (model.dice.below(12), model.pods.get_mut(&slot)) {
                (0, Some(pod)) => pod.terminating = true,
                (1, Some(pod)) => pod.cut = 10,
                (2, _) => model.deaf = 5,
                _ => (),
            }
        }
        model.run(200);
        model.require(
            (model.store, model.settled()) == if seed % 3 == 2 { (2, true) } else { (1, false) },
            "only a total loss is restored",
        );
    }
}

#[test]
fn automatic_restore_is_refused_if_the_data_returns_first() {
    let mut model = tenants(1, 1).remove(0);
    let disks = model.wipe(0..3);
    while model.request.is_none() {
        model.run(1);
    }
    model.reattach(disks);
    model.run(50);
    assert!(model.store == 1 && model.settled() && !model.ended[0].done);
}

#[test]
fn total_loss_without_bootstrap_auto_waits_for_a_person() {
    let mut model = settled(3);
    model.wipe(0..3);
    model.run(100);
    assert!(model.request.is_none() && model.store == 1);
}

#[test]
fn move_evicts_a_follower_and_gives_up_if_that_is_refused() {
    let mut observed = settled(3).look();
    let leader = observed.members.iter().flatten().find(|member| member.leader).unwrap().slot.unwrap();
    (observed.now, observed.movable) = (observed.now + 60, vec![leader]);
    assert_eq!(plan(&observed).operation, None);
    observed.movable.push((leader + 1) % 3);
    let mut tries = 0;
    while let Plan { step: Step::DeletePod { slot, evict: true, .. }, operation, .. } = plan(&observed) {
        assert!(slot != leader && tries < 20);
        (observed.operation, tries) = (operation, tries + 1);
    }
    assert_eq!((tries, plan(&observed).operation), (10, None));
}
