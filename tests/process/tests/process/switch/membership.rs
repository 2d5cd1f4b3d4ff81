//! Members that are added to a supervised cluster, or that return to a restored one.

use process_tests::switch::{ETCD, QUORATE, Supervised, wait_for_output};
use process_tests::text;
use std::time::{Duration, Instant};

/// Several election timeouts, in which a stale member could disturb the others.
const OBSERVATION: Duration = Duration::from_secs(8);

#[test]
#[ignore = "needs etcd"]
fn empty_member_runs_the_program_of_its_cluster() {
    let mut cluster = Supervised::new(2).start();
    for (program, next) in [(ETCD, QUORATE), (QUORATE, ETCD)] {
        cluster.add_member();
        cluster.assert_serves(program);
        cluster.switch(next);
    }
}

/// The added members have no record of the first switch.
#[test]
#[ignore = "needs etcd"]
fn founder_follows_a_way_back_that_only_added_members_took() {
    let mut cluster = Supervised::new(1).start();
    cluster.switch(QUORATE);
    for added in 1..=2 {
        cluster.add_member();
        // Quorate gives an added member its vote only after the member has caught up.
        wait_for_output(cluster.members[0].process(), "promoted a learner that has caught up", added);
        cluster.assert_serves(QUORATE);
    }
    cluster.members[0].stop();
    cluster.put(1);
    cluster.quoratectl(&["switch", "--to", ETCD]).unwrap();
    cluster.members[0].start();
    cluster.assert_serves(ETCD);
    cluster.switch(QUORATE);
}

/// Restores two members for `program` from a snapshot that precedes a switch to Quorate, and then
/// starts the third on its old files. The restore derives the same cluster and member IDs.
fn assert_stale_member_is_harmless(program: &str, is_stale_member_switched: bool) {
    let mut cluster = Supervised::new(3).start();
    let snapshot = cluster.scratch.path().join("snapshot");
    cluster.etcdctl(0, &["snapshot", "save", text(&snapshot)]).unwrap();
    cluster.etcdctl(2, &["put", "after-snapshot", "stale"]).unwrap();
    if !is_stale_member_switched {
        cluster.members[2].stop();
        cluster.put(0);
    }
    cluster.quoratectl(&["switch"]).unwrap();
    cluster.members.iter_mut().for_each(|member| _ = member.kill());

    (0..2).for_each(|at| cluster.restore(at, program, &snapshot));
    let mut stale = cluster.members.pop().unwrap();
    cluster.members.iter_mut().for_each(|member| _ = member.start());
    cluster.assert_serves(program);
    cluster.etcdctl(0, &["put", "after-restore", "kept"]).unwrap();

    let observe = || {
        let status = &cluster.query(0, &["endpoint", "status"])[0]["Status"];
        let etcd = [0, 1].map(|at| cluster.members[at].etcd_child());
        (status["raftTerm"].clone(), etcd, [0, 1].map(|at| cluster.query(at, &["get", "after-", "--prefix"])["kvs"].take()))
    };
    let before = observe();
    stale.start();
    let deadline = Instant::now() + OBSERVATION;
    while Instant::now() < deadline {
        cluster.etcdctl(1, &["put", "probe", "value"]).unwrap();
        assert_eq!(observe(), before, "the stale member logged:\n{}", stale.log());
        std::thread::sleep(Duration::from_millis(200));
    }
    cluster.assert_serves(program);
}

#[test]
#[ignore = "needs etcd"]
fn stale_switched_member_does_not_disturb_restored_quorate_members() {
    assert_stale_member_is_harmless(QUORATE, true);
}

#[test]
#[ignore = "needs etcd"]
fn stale_switched_member_does_not_disturb_restored_etcd_members() {
    assert_stale_member_is_harmless(ETCD, true);
}

#[test]
#[ignore = "needs etcd"]
fn stale_member_that_missed_the_switch_does_not_disturb_restored_quorate_members() {
    assert_stale_member_is_harmless(QUORATE, false);
}
