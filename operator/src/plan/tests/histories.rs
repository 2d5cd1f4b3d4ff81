//! Repairs of members whose volume may hold the only copy of some writes.

use super::*;
use crate::names::Reason;
use quorate_cli::exit_code;

/// Returns the reason why the planner is blocked after `change` to the view of a healthy cluster.
fn blocked_after(change: impl FnOnce(&mut ClusterView)) -> Option<Reason> {
    let mut observed = settled(3).look();
    change(&mut observed);
    plan(&observed).blocked.map(|blocked| blocked.reason)
}

fn last_member(observed: &mut ClusterView) -> &mut Member {
    observed.members.as_mut().unwrap().last_mut().unwrap()
}

#[test]
fn history_conflict_blocks_the_removal_of_a_running_member() {
    let change = |observed: &mut ClusterView| {
        let member = last_member(observed);
        (member.healthy, member.needs_empty_volume) = (false, true);
        observed.history_conflict = Some("why".into());
    };
    assert_eq!(blocked_after(change), Some(Reason::HistoryConflict));
}

#[test]
fn fenced_member_without_space_keeps_its_volume() {
    let change = |observed: &mut ClusterView| {
        let member = last_member(observed);
        (member.healthy, member.needs_empty_volume, member.is_fenced) = (false, true, true);
    };
    assert_eq!(blocked_after(change), Some(Reason::VolumeTooSmall));
}

#[test]
fn member_that_refuses_its_data_is_replaced_and_its_volume_is_kept() {
    let mut model = settled(3);
    let volume = model.volumes.get_mut(&1).unwrap();
    let Disk::Of(id) = volume.disk else { panic!("the volume has no data") };
    volume.disk = Disk::Damaged(id);
    model.pods.get_mut(&1).unwrap().starting = 1;
    let mut has_replaced_despite_conflict = false;
    for _ in 0..300 {
        model.pass();
        let observed = ClusterView { history_conflict: Some("why".into()), ..model.look() };
        has_replaced_despite_conflict |= plan(&observed).step == Step::RemoveAndKeepVolume { member: id, slot: 1 };
        model.operate(false);
    }
    assert!(model.settled() && has_replaced_despite_conflict);
    assert!(model.retained == [Disk::Damaged(id)]);
}

#[test]
fn refused_data_is_kept_after_an_administrator_has_removed_its_member() {
    let mut model = settled(3);
    let volume = model.volumes.get_mut(&1).unwrap();
    let Disk::Of(id) = volume.disk else { panic!("the volume has no data") };
    volume.disk = Disk::Damaged(id);
    model.pods.get_mut(&1).unwrap().starting = 1;
    model.members.retain(|member| member.id != id);
    for _ in 0..300 {
        model.pass();
        model.operate(false);
    }
    assert!(model.settled() && model.aside.values().eq([&Disk::Damaged(id)]));
}

#[test]
fn learner_that_refuses_its_data_keeps_its_volume() {
    let mut observed = settled(3).look();
    let member = last_member(&mut observed);
    (member.learner, member.healthy) = (true, false);
    let (member, slot) = (member.id, member.slot.unwrap());
    let pod = observed.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap();
    (pod.ready, pod.is_server_ready, pod.running, pod.exit_code, pod.restarts) =
        (false, false, false, Some(exit_code::WRONG_DATA), 1);
    assert_eq!(twice(&mut observed).step, Step::RemoveAndKeepVolume { member, slot });
}

#[test]
fn volume_is_kept_only_if_an_administrator_removed_its_member() {
    for (replicas, by_hand) in [(5, 4), (3, 4), (3, 1)] {
        let mut model = settled(5);
        let disk = model.volumes[&by_hand].disk;
        model.remove_by_hand(by_hand);
        model.wish.replicas = replicas;
        steps(&mut model);
        assert!(model.aside.values().eq([&disk]), "{replicas} {by_hand}: {:?}", model.aside);
    }
}
