//! Mistakes in the spec: a storage class that gives no volume, pods that never start, and objects
//! that the API server rejects.

use super::*;
use crate::crd::ClusterStatus;
use crate::member_client::ClusterProbe;
use crate::names::Reason;
use crate::spec::tests::sample;
use crate::spec::validate;
use crate::status::{self, StatusInput};

/// The class for which no volume is ever provisioned.
pub(super) const MISSING_CLASS: u64 = 99;

/// What the API server rejects. All but `spec` get past the dry run, as under a policy or quota that is added later.
#[derive(Clone, Copy, Default)]
pub(super) struct Rejections {
    /// The dry run of the current spec fails, so the model's desired state is the last valid one.
    pub(super) spec: bool,
    /// The pods of this template.
    pub(super) pods_of: Option<u64>,
    /// New volume claims.
    pub(super) claims: bool,
    /// The operator's changes to StatefulSets, pods and claims.
    pub(super) changes: bool,
}

impl Rejections {
    pub(super) fn covers(self, step: &Step) -> bool {
        self.changes
            && matches!(
                step,
                Step::SetReplicas(_)
                    | Step::DeletePod { .. }
                    | Step::ResizePod { .. }
                    | Step::ForcePod { .. }
                    | Step::DeleteVolume { .. }
            )
    }
}

impl Model {
    /// Reports the status, and compares its conditions with the model's truth.
    pub(super) fn check_status(&self, observed: &ClusterView, plan: &Plan) {
        let (cluster, survey) = (validate(&sample(), Some("q:1")).unwrap(), ClusterProbe::default());
        let seen = StatusInput {
            cluster: &cluster,
            observed,
            survey: &survey,
            plan,
            standing: None,
            trouble: self
                .rejections
                .spec
                .then(|| (Reason::InvalidSpec, "the API server rejects the pod".into()))
                .into_iter()
                .collect(),
            start_failure: None,
        };
        let status = status::report(&ClusterStatus::default(), Some(1), &seen);
        self.check_platform_status(&status);
        self.check_backup_status(&status);
        let has = |kind: &str, value: &str| status.conditions.iter().any(|known| known.type_ == kind && known.status == value);
        let healthy = self.voters().filter(|member| self.healthy(member)).count();
        let replicas = self.wish.replicas as usize;
        self.require(!has("Available", "True") || self.has_quorum(), "Available means that a quorum serves");
        self.require(!self.rejections.spec || (has("Stalled", "True") && !has("Ready", "True")), "a rejected spec is reported");
        if observed.members.is_some() {
            self.require(has("Degraded", "True") || healthy >= replicas, "missing or unhealthy voters mean Degraded");
        }
        if has("Ready", "True") && replicas == 0 {
            self.require(self.pods.is_empty(), "a hibernated cluster is Ready once its pods are gone");
        } else if has("Ready", "True") && !self.wish.paused && self.wish.update_from.is_none() {
            let has_pods = self.pods.values().all(|pod| pod.template == self.template);
            let has_volumes = self.volumes.iter().all(|(slot, volume)| *slot >= self.replicas || volume.class == self.class);
            self.require(healthy == replicas && has_pods && has_volumes, "Ready means that the cluster matches its spec");
        }
    }

    pub(super) fn run(&mut self, rounds: u32) {
        for _ in 0..rounds {
            self.pass();
            self.operate(false);
        }
    }
}

#[test]
fn missing_class_removes_no_member_and_its_revert_heals() {
    for delete_scaled_volumes in [true, false] {
        let mut model = settled(3);
        model.wish.delete_scaled_volumes = delete_scaled_volumes;
        let members = |model: &Model| model.members.iter().map(|member| member.id).collect::<Vec<_>>();
        let before = members(&model);
        model.class = MISSING_CLASS;
        model.run(200);
        assert_eq!(members(&model), before);
        model.class = 0;
        steps(&mut model);
        assert_eq!(members(&model), before);
    }
}

#[test]
fn spare_that_does_not_start_holds_up_no_rollout() {
    let mut model = settled(3);
    model.class = MISSING_CLASS;
    model.run(50);
    model.template += 1;
    model.run(200);
    assert!(model.pods.values().all(|pod| pod.template == model.template), "{:?}", model.pods);
}

#[test]
fn class_changes_without_a_spare_if_the_spec_opts_out() {
    let mut model = settled(3);
    (model.class, model.wish.spare_member) = (1, false);
    assert!(!steps(&mut model).iter().any(|step| matches!(step, Step::SetReplicas(_))));
}

#[test]
fn corrected_class_lets_a_new_cluster_form() {
    let mut model = Model::new(3);
    model.class = MISSING_CLASS;
    model.run(50);
    assert!(!model.formed);
    model.class = 0;
    steps(&mut model);
}

/// Nothing fails but the spec, which changes and is reverted at any moment.
#[test]
fn mistakes_cost_at_most_one_voter_and_class_changes_cost_none() {
    for seed in 0..60 {
        let replicas = [3, 5][seed as usize % 2];
        let mut model = settled(replicas);
        model.dice = Model::new(seed).dice;
        let changes_pods = seed % 4 >= 2;
        (model.broken, model.checks_status) = (Some(2), true);
        for _ in 0..300 {
            match model.dice.below(40) {
                0 => model.class = MISSING_CLASS,
                1 | 2 => model.class = model.dice.below(3),
                3 | 4 if changes_pods => model.template = 1 + model.dice.below(3),
                _ => {}
            }
            model.pass();
            let dies = model.dice.one_in(8);
            model.operate(dies);
            let healthy = model.voters().filter(|member| model.healthy(member)).count();
            model.require(healthy + usize::from(changes_pods) >= replicas as usize, "enough voters stay healthy");
        }
        (model.class, model.template) = (0, 1);
        steps(&mut model);
    }
}

/// The API server also rejects objects, from any moment and for any time.
#[test]
fn rejected_objects_cost_at_most_one_voter_and_the_cluster_heals() {
    for seed in 0..120 {
        let replicas = [3, 5][seed as usize % 2];
        let mut model = settled(replicas);
        model.dice = Model::new(seed).dice;
        (model.broken, model.checks_status, model.resizes) = (Some(2), true, seed % 3 == 0);
        for _ in 0..400 {
            let rejections = &mut model.rejections;
            match model.dice.below(80) {
                0 => model.class = MISSING_CLASS,
                1 | 2 => model.class = model.dice.below(3),
                3..=5 => model.template = 1 + model.dice.below(4),
                6 => rejections.spec ^= true,
                7 => rejections.pods_of = Some(1 + model.dice.below(4)),
                8 => rejections.claims = true,
                9 => rejections.changes = true,
                10 | 11 => *rejections = Rejections::default(),
                _ => {}
            }
            model.pass();
            let dies = model.dice.one_in(8);
            model.operate(dies);
            let healthy = model.voters().filter(|member| model.healthy(member)).count();
            model.require(healthy + 1 >= replicas as usize, "enough voters stay healthy");
        }
        (model.class, model.template, model.rejections) = (0, 1, Rejections::default());
        steps(&mut model);
    }
}

#[test]
fn rejected_claims_remove_no_member() {
    let mut model = settled(3);
    (model.class, model.rejections.claims) = (1, true);
    model.run(200);
    assert_eq!(model.voters().filter(|member| model.healthy(member)).count(), 3);
    model.rejections.claims = false;
    steps(&mut model);
}
