//! The planner against a small model of Kubernetes and of the store, over random histories.
//!
//! The model keeps the truth that the planner cannot see: whose data is on which volume. Faults never take a majority's data, so every
//! history must end as wished once the faults stop; and whatever the planner does on the way is judged against the truth.

mod backups;
mod data;
mod fleet;
mod histories;
mod journal;
mod maintenance;
mod mistakes;
mod model;
mod platform;
mod replays;
mod tasks;
mod trouble;

use std::collections::BTreeMap;

use self::backups::Backups;
use self::fleet::Tenant;
use self::mistakes::{MISSING_CLASS, Rejections};
use self::model::*;
use self::platform::{Platform, SetState};

use super::*;
use crate::view::maintenance::MaintenancePlan;
use crate::view::task::{ActiveTask, ExternalStep, PendingTask, TaskPurpose, TaskRequest, TaskStage};
use crate::view::{ClusterView, DesiredState, Kind, Ordinal, Pod, StatefulSetState, Volume, VolumeOwner};
use crate::view::{DataState, Member, MemberResources, ScheduleProgress};
use quorate_cli::exit_code;

/// Random histories: every step is right by the truth, and when the trouble is over all is as wished.
#[test]
fn random_histories() {
    let seeds: u64 = std::env::var("QUORATE_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(400);
    for seed in 0..seeds {
        history(seed, |_| ());
    }
}

/// One of them. Gives all that was done.
fn history(seed: u64, journal: fn(&mut Operation)) -> Vec<String> {
    let mut model = Model { journal, checks_status: seed.is_multiple_of(4), ..Model::new(seed) };
    for _ in 0..250 {
        model.pass();
        model.ask_for_help();
        let dies = model.dice.one_in(8);
        if !model.dice.one_in(10) {
            model.operate(dies);
        }
        if model.dice.one_in(12) {
            model.trouble();
        }
    }
    model.note("the trouble is over".into());
    model.wish.paused = false;
    model.wish.delete_scaled_volumes = true;
    model.wish.replicas = [1, 3, 5, 7][usize::try_from(model.dice.below(4)).unwrap()];
    if model.broken == Some(model.template) {
        model.template += 1;
    }
    if model.class == MISSING_CLASS {
        model.class = 0;
    }
    let mut rounds = 0;
    loop {
        model.pass();
        model.ask_for_help();
        // A restore whose job fails stays as it is until somebody gives it up.
        let restores = model.task.as_ref().is_some_and(|task| task.purpose == TaskPurpose::Restore);
        model.withdrawn |= restores && model.fills_in.is_none();
        let plan = model.operate(false);
        if model.settled() && plan.operation.is_none() {
            break;
        }
        rounds += 1;
        model.require(rounds < 1500, "all is as wished in the end");
    }
    // A settled cluster is left alone.
    for _ in 0..5 {
        model.pass();
        let plan = model.operate(false);
        model.require(plan.step == Step::Nothing && plan.operation.is_none(), "nothing is done without need");
    }
    model.history
}

/// A settled cluster of this size.
fn settled(replicas: u32) -> Model {
    let mut model = Model::new(7);
    (model.wish.replicas, model.replicas, model.founders, model.last_size) = (replicas, replicas, replicas, replicas);
    while !model.settled() {
        model.pass();
        model.operate(false);
    }
    model
}

/// Runs until settled and gives the steps.
fn steps(model: &mut Model) -> Vec<Step> {
    let mut steps = Vec::new();
    for _ in 0..500 {
        model.pass();
        let plan = model.operate(false);
        if plan.step != Step::Nothing {
            steps.push(plan.step);
        }
        if model.settled() && model.operation.is_none() {
            return steps;
        }
    }
    panic!("does not settle: {steps:?}")
}

/// A change restarts every member once, and the leader last, after it handed over.
#[test]
fn the_leader_is_last() {
    let mut model = settled(5);
    let leader = model.members.iter().find(|member| member.id == model.leader).unwrap().slot;
    model.template += 1;
    let steps = steps(&mut model);
    let restarted: Vec<Ordinal> =
        steps.iter().filter_map(|step| if let Step::DeletePod { slot, .. } = step { Some(*slot) } else { None }).collect();
    assert_eq!(restarted.len(), 5);
    assert_eq!(restarted.last(), Some(&leader));
    assert!(steps.iter().any(|step| matches!(step, Step::MoveLeader { .. })));
}

/// A change that does not start stops at the first member; its revert mends that member and restarts no other.
#[test]
fn a_broken_change_halts() {
    let mut model = settled(3);
    let good: Vec<u64> = model.pods.values().map(|pod| pod.uid).collect();
    model.template = 2;
    model.broken = Some(2);
    let mut blocked = None;
    for _ in 0..400 {
        model.pass();
        blocked = model.operate(false).blocked;
    }
    assert_eq!(blocked.map(|blocked| blocked.reason), Some(Reason::RolloutHalted));
    assert_eq!(model.pods.values().filter(|pod| good.contains(&pod.uid)).count(), 2);
    (model.template, model.broken) = (1, Some(2));
    steps(&mut model);
    assert_eq!(model.pods.values().filter(|pod| good.contains(&pod.uid)).count(), 2, "only the broken one was restarted");
}

/// With two of three members' data gone nothing is removed or deleted: that is a person's decision.
#[test]
fn lost_quorum_is_left_alone() {
    let mut model = settled(3);
    for slot in [0, 1] {
        let uid = model.id();
        model.volumes.insert(slot, ModelVolume { uid, name: uid, terminating: false, disk: Disk::Empty, class: 0 });
    }
    for _ in 0..300 {
        model.pass();
        assert_eq!(model.operate(false).step, Step::Nothing);
    }
}

/// Asleep, nothing of the members is touched; they wake as they were, and another size is reached from there.
#[test]
fn sleep_and_wake() {
    let mut model = settled(3);
    let ids: Vec<u64> = model.members.iter().map(|member| member.id).collect();
    model.wish.replicas = 0;
    for _ in 0..60 {
        model.pass();
        let step = model.operate(false).step;
        assert!(matches!(step, Step::Nothing | Step::SetReplicas(0)), "{step:?}");
    }
    assert!(model.pods.is_empty() && model.volumes.len() == 3);
    model.wish.replicas = 5;
    steps(&mut model);
    assert!(ids.iter().all(|id| model.members.iter().any(|member| member.id == *id)));
}

/// Other resources restart nobody, unless Kubernetes refuses them; then it is a change like any other.
#[test]
fn other_resources() {
    for works in [true, false] {
        let mut model = settled(3);
        model.template += 1;
        (model.resizes, model.resize_works) = (true, works);
        let steps = steps(&mut model);
        let count = |wanted: fn(&Step) -> bool| steps.iter().filter(|step| wanted(step)).count();
        let [resized, restarted] =
            [count(|step| matches!(step, Step::ResizePod { .. })), count(|step| matches!(step, Step::DeletePod { .. }))];
        assert_eq!((resized, restarted), if works { (3, 0) } else { (3, 3) }, "{steps:?}");
    }
}

/// For another storage class every member is replaced once, the leader last, and then the spare leaves; while the window is closed none is.
#[test]
fn another_storage_class() {
    let mut model = settled(3);
    let leader = model.leader;
    model.class = 1;
    model.wish.update_from = Some(i64::MAX);
    for _ in 0..20 {
        model.pass();
        assert_eq!(model.operate(false).step, Step::Nothing);
    }
    model.wish.update_from = None;
    let steps = steps(&mut model);
    let removed: Vec<u64> =
        steps.iter().filter_map(|step| if let Step::Remove { member } = step { Some(*member) } else { None }).collect();
    assert_eq!((removed.len(), removed.get(2)), (4, Some(&leader)), "{steps:?}");
    assert!(model.volumes.values().all(|volume| volume.class == 1));
}

/// A member without its volume is replaced with a volume of its own, once the others are a quorum.
#[test]
fn a_lost_volume_is_replaced() {
    let mut model = settled(3);
    model.volumes.get_mut(&1).unwrap().terminating = true;
    model.pods.get_mut(&1).unwrap().terminating = true;
    let steps = steps(&mut model);
    let kinds: Vec<_> = steps.iter().map(std::mem::discriminant).collect();
    let wanted = [Step::Remove { member: 0 }, Step::AddLearner { slot: 0 }, Step::Promote { member: 0 }]
        .map(|step| std::mem::discriminant(&step));
    assert!(kinds.starts_with(&wanted), "{steps:?}");
}

/// A member whose node is off for good: it is waited for, then it leaves the store, and only then its volume and its pod go. Two of
/// three are a person's decision.
#[test]
fn a_node_that_stays_off() {
    let off = |model: &mut Model, slot: Ordinal| {
        let now = model.now;
        let pod = model.pods.get_mut(&slot).unwrap();
        (pod.off, pod.terminating) = (Some(now), true);
    };
    let mut model = settled(3);
    off(&mut model, 1);
    while model.now < model.pods[&1].off.unwrap() + model.wish.repair_after - 2 {
        model.pass();
        assert_eq!(model.operate(false).step, Step::Nothing);
    }
    let steps = steps(&mut model);
    let kinds: Vec<_> = steps.iter().map(std::mem::discriminant).collect();
    let of = |slot| (slot, String::new());
    let ((slot, uid), member) = (of(1), 0);
    let wanted = [
        Step::Remove { member },
        Step::DeleteVolume { slot, uid: uid.clone() },
        Step::ForcePod { slot, uid },
        Step::AddLearner { slot },
        Step::Promote { member },
    ];
    assert_eq!(kinds, wanted.map(|step| std::mem::discriminant(&step)), "{steps:?}");
    let mut model = settled(3);
    off(&mut model, 0);
    off(&mut model, 1);
    for _ in 0..300 {
        model.pass();
        assert_eq!(model.operate(false).step, Step::Nothing);
    }
}

/// A member whose node is off and that still answers stays, however long that lasts and though it misses a question now and then; nor
/// is its pod restarted for a change while nobody could end it.
#[test]
fn a_member_that_answers_is_not_lost() {
    let model = settled(3);
    let mut observed = model.look();
    observed.now += 10_000;
    let pod = observed.slots.get_mut(&1).unwrap().pod.as_mut().unwrap();
    (pod.node_off, pod.terminating, pod.ready) = (Some(0), true, false);
    let member = |observed: &mut ClusterView, healthy, silent| {
        let member = observed.members.as_mut().unwrap().iter_mut().find(|member| member.slot == Some(1)).unwrap();
        (member.healthy, member.silent) = (healthy, silent);
    };
    for (healthy, silent) in [(true, false), (false, false), (false, true), (true, false), (false, true), (false, false)] {
        member(&mut observed, healthy, silent);
        observed.now += 2;
        let plan = plan(&observed);
        assert_eq!(plan.step, Step::Nothing);
        observed.operation = plan.operation;
    }
    member(&mut observed, false, true);
    assert_eq!(twice(&mut observed).step, Step::Nothing);
    observed.now += 40;
    assert!(matches!(plan(&observed).step, Step::Remove { .. }));

    let mut observed = model.look();
    let pod = observed.slots.get_mut(&1).unwrap().pod.as_mut().unwrap();
    (pod.node_off, pod.ready, pod.current, pod.since) = (Some(0), false, false, 0);
    member(&mut observed, false, true);
    observed.now += 10_000;
    assert_eq!(twice(&mut observed).step, Step::Nothing);
}

/// Volumes that were taken up and hold two stores stop for a person, and so do those that are gone or refused.
#[test]
fn volumes_that_do_not_form() {
    let model = settled(3);
    let unformed = ClusterView { formed: false, members: None, founders: 3, ..model.look() };
    let mut two = ClusterView { stores: 2, ..unformed.clone() };
    let first = plan(&two);
    assert_eq!((first.step, first.blocked.unwrap().reason), (Step::SetReplicas(0), Reason::DifferentStores));
    (two.stores, two.set, two.operation) = (0, Some(StatefulSetState { replicas: 0, observed: true }), first.operation);
    let then = plan(&two);
    assert_eq!(
        (then.step, then.blocked.unwrap().reason),
        (Step::Nothing, Reason::DifferentStores),
        "nor when nobody answers any more"
    );
    let gone = plan(&ClusterView { founders: 0, ..unformed.clone() });
    assert_eq!(gone.blocked.unwrap().reason, Reason::NothingToTakeUp);
    let mut refused = unformed;
    let pod = refused.slots.get_mut(&1).unwrap().pod.as_mut().unwrap();
    (pod.running, pod.exit_code, pod.restarts, pod.current) = (false, Some(exit_code::WRONG_DATA), 2, true);
    assert_eq!(plan(&refused).blocked.unwrap().reason, Reason::DataRefused);
}

/// Who is wished away while the node is off leaves nothing behind.
#[test]
fn a_pod_that_is_not_wanted_on_a_node_that_is_off() {
    let mut model = settled(3);
    let now = model.now;
    let pod = model.pods.get_mut(&2).unwrap();
    (pod.off, pod.terminating) = (Some(now), true);
    model.wish.replicas = 1;
    assert!(steps(&mut model).iter().any(|step| matches!(step, Step::ForcePod { slot: 2, .. })));
}

/// Between one member and three the time with two voters is short: the third pod is there before the second votes.
#[test]
fn two_voters_are_soon_three() {
    let mut model = settled(1);
    model.wish.replicas = 3;
    for _ in 0..100 {
        model.pass();
        let plan = model.operate(false);
        if matches!(plan.step, Step::Promote { .. }) && model.voters().count() == 2 {
            assert!(model.pods.contains_key(&2));
            return;
        }
    }
    panic!("no second voter");
}

/// An unwanted learner, from a wish that was taken back, leaves again.
#[test]
fn growth_can_be_taken_back() {
    let mut model = settled(3);
    model.wish.replicas = 5;
    while !model.members.iter().any(|member| member.learner) {
        model.pass();
        model.operate(false);
    }
    model.wish.replicas = 3;
    steps(&mut model);
    assert_eq!((model.members.len(), model.volumes.len()), (3, 3));
}

/// A change that does not start broke one member and stopped there. While another one is away, and the quorum with it, nobody else gets
/// the broken form: whether that one is cut off or starts again, the quorum is back as soon as it is.
#[test]
fn a_broken_change_reaches_nobody_without_a_quorum() {
    for starts_again in [false, true] {
        let mut model = settled(3);
        let good: Vec<u64> = model.pods.values().map(|pod| pod.uid).collect();
        (model.template, model.broken) = (2, Some(2));
        for _ in 0..100 {
            model.pass();
            model.operate(false);
        }
        let away = model.pods.values_mut().find(|pod| good.contains(&pod.uid)).unwrap();
        if starts_again {
            away.starting = 60;
        } else {
            away.cut = 60;
        }
        for _ in 0..100 {
            model.pass();
            model.operate(false);
        }
        assert_eq!(model.pods.values().filter(|pod| good.contains(&pod.uid)).count(), 2, "starts again: {starts_again}");
        assert!(model.has_quorum());
    }
}

/// What mends members that all fail reaches all of them, one after the other, quorum or not.
#[test]
fn a_mend_reaches_all_without_a_quorum() {
    let mut model = settled(3);
    model.broken = Some(1);
    for pod in model.pods.values_mut() {
        pod.starting = 1;
    }
    for _ in 0..20 {
        model.pass();
        assert_eq!(model.operate(false).step, Step::Nothing);
    }
    model.template = 2;
    steps(&mut model);
}

/// A quorum that is missing, by members that run and wait: a change reaches them one by one, and only after a while; those that somebody
/// supervises are left alone.
#[test]
fn running_members_are_not_restarted_in_haste() {
    let model = settled(3);
    let mut observed = model.look();
    observed.members = None;
    observed.set = Some(StatefulSetState { replicas: 3, observed: true });
    for place in observed.slots.values_mut() {
        let pod = place.pod.as_mut().unwrap();
        (pod.ready, pod.is_server_ready, pod.current, pod.since) = (false, false, false, observed.now - 30);
    }
    assert_eq!(plan(&observed).step, Step::Nothing, "an election may take as long");
    observed.now += 100;
    let begun = plan(&observed);
    assert!(matches!(begun.step, Step::DeletePod { slot: 0, .. }));
    let mut after = ClusterView { operation: begun.operation, ..observed.clone() };
    after.slots.get_mut(&0).unwrap().pod.as_mut().unwrap().terminating = true;
    assert_eq!(plan(&after).step, Step::Nothing, "one at a time");
    after.slots.get_mut(&0).unwrap().pod = None;
    assert_eq!(plan(&after).step, Step::Nothing);
    after.now += 1000;
    assert!(matches!(plan(&after).step, Step::DeletePod { slot: 1, .. }), "its node may be gone");
    let first = observed.slots.get_mut(&0).unwrap().pod.as_mut().unwrap();
    (first.current, first.since, first.running) = (true, observed.now, false);
    assert_eq!(plan(&observed).step, Step::Nothing, "the first one shows whether the change is any good");
    observed.slots.get_mut(&0).unwrap().pod.as_mut().unwrap().current = false;
    observed.wish.automatic_update = false;
    assert!(matches!(plan(&observed).step, Step::DeletePod { slot: 0, .. }), "what does not run anyway");
    observed.slots.get_mut(&0).unwrap().pod.as_mut().unwrap().running = true;
    assert_eq!(plan(&observed).step, Step::Nothing);
}

/// Outside its window nobody is restarted for a change; whoever was restarted when it closed is still waited for, and what is broken is
/// mended at any time.
#[test]
fn changes_wait_for_their_window() {
    let model = settled(3);
    let mut observed = model.look();
    for place in observed.slots.values_mut() {
        place.pod.as_mut().unwrap().current = false;
    }
    observed.wish.update_from = Some(observed.now + 1000);
    assert_eq!((plan(&observed).step, plan(&observed).operation), (Step::Nothing, None));
    let open = ClusterView { wish: DesiredState { update_from: None, ..observed.wish.clone() }, ..observed.clone() };
    let begun = plan(&open);
    let Step::DeletePod { slot, .. } = begun.step else { panic!("{:?}", begun.step) };

    observed.operation = begun.operation;
    let now = observed.now;
    let restarted = observed.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap();
    (restarted.current, restarted.ready, restarted.since, restarted.up_since) = (true, false, now, now);
    let waiting = plan(&observed);
    assert!(waiting.step == Step::Nothing && waiting.operation.is_some_and(|known| known.kind == Kind::Rollout));
    observed.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap().ready = true;
    observed.now += 900;
    assert_eq!((plan(&observed).step, plan(&observed).operation), (Step::Nothing, None), "the others have time");
    let broken = observed.slots.get_mut(&((slot + 1) % 3)).unwrap().pod.as_mut().unwrap();
    (broken.ready, broken.running) = (false, false);
    observed
        .members
        .iter_mut()
        .flatten()
        .filter(|member| member.slot == Some((slot + 1) % 3))
        .for_each(|member| member.healthy = false);
    assert!(matches!(plan(&observed).step, Step::DeletePod { slot: chosen, .. } if chosen == (slot + 1) % 3));
}

/// A pod that cannot be placed does not keep a mend from those that fail, whether it has the new form already or not.
#[test]
fn a_pod_without_a_place_is_mended_last() {
    let model = settled(3);
    let mut observed = model.look();
    observed.members = None;
    for (slot, place) in &mut observed.slots {
        let pod = place.pod.as_mut().unwrap();
        (pod.ready, pod.current, pod.running, pod.since) = (false, false, false, observed.now - 300);
        pod.is_server_ready = false;
        pod.exit_code = (*slot > 0).then_some(1);
    }
    assert!(matches!(plan(&observed).step, Step::DeletePod { slot: 1, .. }), "{:?}", plan(&observed).step);
    let first = observed.slots.get_mut(&0).unwrap().pod.as_mut().unwrap();
    (first.current, first.node_lost) = (true, true);
    assert!(matches!(plan(&observed).step, Step::DeletePod { slot: 1, .. }));
    observed.slots.get_mut(&0).unwrap().pod.as_mut().unwrap().node_lost = false;
    assert_eq!(twice(&mut observed).step, Step::Nothing, "it may be the new form that has no place");
    observed.now += 600;
    assert!(twice(&mut observed).blocked.is_some_and(|blocked| blocked.message.contains("delete the pods")));
}

/// Two looks at this world.
fn twice(observed: &mut ClusterView) -> Plan {
    observed.operation = plan(observed).operation;
    plan(observed)
}

/// A member that refused its data once and has run since is not replaced when it is cut off: only one that does not run is.
#[test]
fn an_old_refusal_is_no_damage() {
    let model = settled(3);
    let mut observed = model.look();
    let member = observed.members.as_mut().unwrap().iter_mut().find(|member| !member.leader).unwrap();
    member.healthy = false;
    let (id, slot) = (member.id, member.slot.unwrap());
    let pod = observed.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap();
    (pod.ready, pod.is_server_ready, pod.exit_code, pod.restarts) = (false, false, Some(exit_code::WRONG_DATA), 1);
    assert_eq!(twice(&mut observed).step, Step::Nothing);
    observed.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap().running = false;
    assert_eq!(twice(&mut observed).step, Step::RemoveAndKeepVolume { member: id, slot: 1 });
}

/// An image that refuses what a newer one wrote halts; the member keeps its volume, and taking the change back mends it. Where another
/// works with the same image, the volume is damaged.
#[test]
fn an_image_that_refuses_sound_data_halts() {
    let model = settled(3);
    let mut observed = model.look();
    let member = observed.members.as_mut().unwrap().iter_mut().find(|member| !member.leader).unwrap();
    member.healthy = false;
    let (id, slot) = (member.id, member.slot.unwrap());
    for (at, place) in &mut observed.slots {
        place.pod.as_mut().unwrap().current = *at == slot;
    }
    let pod = observed.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap();
    (pod.ready, pod.running, pod.exit_code, pod.restarts) = (false, false, Some(exit_code::WRONG_DATA), 3);
    (pod.is_server_ready, pod.strange_image, pod.since) = (false, true, observed.now - 1000);
    assert_eq!(twice(&mut observed).blocked.map(|blocked| blocked.reason), Some(Reason::RolloutHalted));
    observed.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap().strange_image = false;
    assert_eq!(twice(&mut observed).step, Step::RemoveAndKeepVolume { member: id, slot: 1 });
}

/// A learner that does not come up does not keep a voter that lost its data from being replaced.
#[test]
fn a_stuck_learner_makes_way_for_a_repair() {
    let mut model = settled(3);
    model.wish.replicas = 5;
    while !model.members.iter().any(|member| member.learner) {
        model.pass();
        model.operate(false);
    }
    let learner = model.members.iter().find(|member| member.learner).unwrap().slot;
    model.pods.get_mut(&learner).unwrap().cut = 100_000;
    let before = model.members.iter().find(|member| member.slot == 1).unwrap().id;
    tasks::lose(&mut model, &[1]);
    for _ in 0..300 {
        model.pass();
        model.operate(false);
    }
    let now = model.members.iter().find(|member| member.slot == 1).unwrap().clone();
    assert!(now.id != before && !now.learner && model.healthy(&now), "{now:?}");
}

/// A pod that waits at the gate joins, though a slot below it stays without a pod that runs.
#[test]
fn who_waits_at_the_gate_joins_first() {
    let mut model = settled(5);
    tasks::lose(&mut model, &[1, 3]);
    for _ in 0..300 {
        model.pass();
        if let Some(pod) = model.pods.get_mut(&1).filter(|pod| !pod.terminating) {
            pod.starting = 60;
        }
        model.operate(false);
    }
    let at = |slot| model.members.iter().find(|member| member.slot == slot);
    assert!(at(1).is_none() && at(3).is_some_and(|member| !member.learner && model.healthy(member)), "{:?}", model.members);
}
