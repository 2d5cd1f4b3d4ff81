//! Leases among real members: who is told what, and what is left of them when leaders change.

use crate::harness::{Cluster, Tuning, eventually, must, put};
use prost::Message;
use quorate::engine::schema::sys;
use quorate::node::{LeaderLeaseState, ProposeError, Renewal};
use quorate_proto::entry::{self, Command, command::Op, import};
use quorate_proto::state::LeaseRow;
use std::time::{Duration, Instant};

async fn grant(cluster: &Cluster, ttl: i64) {
    let grant = entry::LeaseGrant { id: 7, ttl };
    must(cluster.handle(cluster.leader()), Command { op: Some(Op::LeaseGrant(grant)) }).await;
}

/// The lease as the leader knows it.
async fn view(cluster: &Cluster) -> LeaderLeaseState {
    let leases = cluster.running(cluster.leader()).peers.leases(Duration::from_secs(30));
    leases.time_to_live(7, false).await.expect("an answer").expect("the lease").0
}

/// Renews a lease at the member `at` and retries while the renewal is pending.
async fn renew(cluster: &Cluster, at: usize, id: i64) -> Renewal {
    let leases = cluster.running(at).peers.leases(Duration::from_secs(30));
    for _ in 0..3000 {
        match leases.renew(&[id]).await.expect("a response")[0] {
            Renewal::Pending => tokio::time::sleep(Duration::from_millis(10)).await,
            decided => return decided,
        }
    }
    panic!("the renewal of lease {id} stays pending");
}

/// With checkpoints, the remaining time of a lease survives leader changes until it is renewed.
async fn time_goes_on(size: u64) {
    const TTL: i64 = 12;
    let mut cluster = Cluster::start(size, Tuning { lease_checkpoints: true, ..Tuning::default() });
    grant(&cluster, TTL).await;
    while view(&cluster).await.remaining > TTL / 3 {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for _ in 0..2 {
        change_leader(&mut cluster);
        let LeaderLeaseState { granted, remaining } = view(&cluster).await;
        assert!(granted == TTL && remaining <= TTL / 2, "{remaining} s are left");
        // A leader hands on what it has written down, which it does with its first tick.
        let handle = cluster.handle(cluster.leader());
        eventually("it is written down", || handle.shared().lease(7).is_some_and(|l| l.left_term == handle.status().term));
    }
    assert_eq!(renew(&cluster, cluster.leader(), 7).await, Renewal::Full(TTL));
    change_leader(&mut cluster);
    assert!(view(&cluster).await.remaining > TTL / 2);
}

/// The leader ends, another one follows if there is one, and it comes back.
fn change_leader(cluster: &mut Cluster) {
    let leader = cluster.leader();
    cluster.stop(leader);
    if !cluster.up().is_empty() {
        cluster.leader();
    }
    cluster.run(leader);
    cluster.leader();
}

#[tokio::test]
async fn time_goes_on_over_restarts() {
    time_goes_on(1).await;
}

#[tokio::test]
async fn time_goes_on_over_elections() {
    time_goes_on(3).await;
}

#[tokio::test]
async fn by_default_a_new_leader_grants_the_full_ttl() {
    const TTL: i64 = 12;
    let mut cluster = Cluster::start(1, Tuning::default());
    grant(&cluster, TTL).await;
    while view(&cluster).await.remaining > TTL / 3 {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(!cluster.handle(0).shared().lease(7).expect("the lease").has_record());
    change_leader(&mut cluster);
    assert!(view(&cluster).await.remaining > TTL / 2);
}

/// Only the leases with an unapplied grant or revocation wait for the leader's apply thread.
#[tokio::test]
#[expect(clippy::await_holding_lock, reason = "the lock blocks the leader's apply thread")]
async fn renewals_continue_while_the_leader_cannot_apply() {
    const TTL: i64 = 4;
    let (live, revoked, granted, unknown) = (1, 2, 3, 4);
    // The blocked leader would transfer leadership to another voter.
    let mut cluster = Cluster::start(1, Tuning::default());
    let (leader, follower) = (cluster.leader(), cluster.add(0, true, None).await);
    cluster.agree();
    let propose = |op| must(cluster.handle(follower), Command { op: Some(op) });
    propose(Op::LeaseGrant(entry::LeaseGrant { id: revoked, ttl: 600 })).await;
    propose(Op::LeaseGrant(entry::LeaseGrant { id: live, ttl: TTL })).await;
    assert_eq!(renew(&cluster, leader, live).await, Renewal::Full(TTL));

    let blocked = cluster.running(leader).told.lock().unwrap();
    must(cluster.handle(follower), put("key", b"its event blocks the leader")).await;
    propose(Op::LeaseRevoke(entry::LeaseRevoke { ids: vec![revoked] })).await;
    propose(Op::LeaseGrant(entry::LeaseGrant { id: granted, ttl: 600 })).await;
    let start = Instant::now();
    while start.elapsed().as_secs() <= TTL as u64 {
        for at in [leader, follower] {
            let renewals =
                cluster.running(at).peers.leases(Duration::from_secs(30)).renew(&[live, revoked, granted, unknown]).await;
            assert_eq!(renewals.unwrap(), [Renewal::Full(TTL), Renewal::Pending, Renewal::Pending, Renewal::Gone]);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    drop(blocked);
    assert_eq!(renew(&cluster, follower, live).await, Renewal::Full(TTL));
    assert_eq!(renew(&cluster, follower, revoked).await, Renewal::Gone);
}

/// The lease already exists on a follower, so the leader must not report it as expired.
#[tokio::test]
#[expect(clippy::await_holding_lock, reason = "the lock blocks the leader's apply thread")]
async fn renewal_waits_until_the_leader_has_applied_an_import() {
    let cluster = Cluster::start(3, Tuning::default());
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let propose = |op| must(cluster.handle(follower), Command { op: Some(op) });
    let blocked = cluster.running(leader).told.lock().unwrap();
    // An import needs an empty store, so a compaction blocks the leader instead of a put.
    propose(Op::Compact(entry::Compact { revision: 1 })).await;
    let row = LeaseRow { id: 7, ttl: 600, ..Default::default() };
    let side = vec![entry::ImportedRow { key: sys::lease(7), value: row.encode_to_vec().into() }];
    for step in [
        import::Op::Begin(entry::ImportBegin { id: 1 }),
        import::Op::Rows(entry::ImportRows { id: 1, side, ..Default::default() }),
        import::Op::Seal(entry::ImportSeal { id: 1, count: 1, revision: 1, compacted: 1 }),
        import::Op::Step(entry::ImportStep {}),
    ] {
        propose(Op::Import(entry::Import { op: Some(step) })).await;
    }
    assert_eq!([follower, leader].map(|at| cluster.handle(at).shared().lease(7).is_some()), [true, false]);
    let early = cluster.running(follower).peers.leases(Duration::from_millis(500)).renew(&[7]).await;
    drop(blocked);
    assert!(early.is_err(), "{early:?}");
    assert_eq!(renew(&cluster, follower, 7).await, Renewal::Full(600));
}

/// The deletion shares a log entry with the release, so ticks pass while that entry is applied.
#[tokio::test]
async fn overdue_lease_survives_a_slow_release_of_a_migration_hold() {
    const TTL: i64 = 3;
    let cluster = Cluster::start(1, Tuning::default());
    let handle = cluster.handle(cluster.leader());
    let txn = |ops: Vec<entry::op::Op>| {
        let success = ops.into_iter().map(|op| entry::Op { op: Some(op) }).collect();
        Command { op: Some(Op::Txn(entry::Txn { success, ..Default::default() })) }
    };
    let hold = |seconds| Command { op: Some(Op::LeaseHold(entry::LeaseHold { seconds })) };
    for batch in 0..100 {
        let put = |n| entry::op::Op::Put(entry::Put { key: format!("junk/{batch}/{n}").into(), ..Default::default() });
        must(handle, txn((0..1000).map(put).collect())).await;
    }
    must(handle, hold(600)).await;
    grant(&cluster, TTL).await;
    tokio::time::sleep(Duration::from_secs(TTL as u64)).await;

    let delete = entry::DeleteRange { key: "junk/".into(), range_end: "junk0".into(), ..Default::default() };
    // The large put keeps the log busy, so the next two proposals are appended together.
    let commands = [put("large", &[0; 1 << 20]), hold(0), txn(vec![entry::op::Op::DeleteRange(delete)])];
    let encode = |command| entry::Proposal { command: Some(command), ..Default::default() }.encode_to_vec().into();
    let id = quorate_proto::peer::BatchId { term: handle.status().term, number: 1, ..Default::default() };
    handle.forwarded(2, id, commands.map(encode).to_vec()).unwrap();
    must(handle, put("after", b"the release")).await;
    assert_eq!(renew(&cluster, 0, 7).await, Renewal::Full(TTL));
}

/// A leader that lost the others says so to whoever asks it for a lease, as soon as they had the time to elect another.
#[tokio::test]
async fn a_leader_left_alone_sends_its_clients_on() {
    let mut cluster = Cluster::start(3, Tuning::default());
    let leader = cluster.leader();
    grant(&cluster, 60).await;
    for at in (0..3).filter(|at| *at != leader) {
        cluster.stop(at);
    }
    let patience = Duration::from_secs(600);
    let leases = cluster.running(leader).peers.leases(patience);
    // As long as nobody else can lead it still answers.
    let renewing = async { while leases.renew(&[7]).await.inspect_err(|e| assert_eq!(*e, ProposeError::NoLeader)).is_ok() {} };
    let asking =
        async { while leases.time_to_live(7, false).await.inspect_err(|e| assert_eq!(*e, ProposeError::NoLeader)).is_ok() {} };
    let both = async { tokio::join!(renewing, asking) };
    tokio::time::timeout(patience / 10, both).await.expect("long before a client gives up");
}
