//! Members come and go while a client writes: nothing acknowledged is lost.

use crate::harness::{Cluster, Running, Tuning, eventually, must, put, value};
use quorate::api::{MemberError, Membership};
use quorate::data_dir::stand_alone;
use quorate::env::files::RealFiles;
use quorate::membership::{MembershipService, MembershipSettings};
use quorate::node::NodeHandle;
use quorate::state::ApplyError;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A client that writes one key after the other through whichever member takes it, and remembers what was acknowledged.
struct Writer {
    handles: Arc<Mutex<Vec<NodeHandle>>>,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<Mutex<u64>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Writer {
    fn start(cluster: &Cluster) -> Self {
        let (handles, stop, acknowledged) =
            (Arc::<Mutex<Vec<NodeHandle>>>::default(), Arc::<AtomicBool>::default(), Arc::default());
        let mut writer = Self { handles, stop, acknowledged, thread: None };
        writer.look(cluster);
        let (handles, stop, acknowledged) = (writer.handles.clone(), writer.stop.clone(), writer.acknowledged.clone());
        writer.thread = Some(std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async {
                let (mut n, mut turn) = (0u64, 0);
                while !stop.load(Ordering::Acquire) {
                    let handle = {
                        let handles = handles.lock().unwrap();
                        handles[turn % handles.len()].clone()
                    };
                    let write = handle.propose(put(&format!("w-{n}"), n.to_string().as_bytes()));
                    match tokio::time::timeout(Duration::from_secs(2), write).await {
                        Ok(Ok(answer)) => {
                            answer.result.expect("the machine takes it");
                            n += 1;
                            *acknowledged.lock().unwrap() = n;
                        }
                        // It may have happened: the same again does no harm.
                        _ => turn += 1,
                    }
                }
            });
        }));
        writer
    }

    /// The client finds out who serves now.
    fn look(&self, cluster: &Cluster) {
        *self.handles.lock().unwrap() = cluster.up().iter().map(|at| cluster.handle(*at).clone()).collect();
    }

    /// Waits until it has written some more.
    fn goes_on(&self) {
        let before = *self.acknowledged.lock().unwrap();
        eventually("writes go on", || *self.acknowledged.lock().unwrap() > before + 20);
    }

    fn finish(mut self) -> u64 {
        self.stop.store(true, Ordering::Release);
        self.thread.take().expect("it runs").join().expect("the writer");
        *self.acknowledged.lock().unwrap()
    }
}

fn check(cluster: &Cluster, written: u64) {
    cluster.agree();
    for at in cluster.up() {
        for n in 0..written {
            let found = value(cluster.handle(at), &format!("w-{n}"));
            assert_eq!(found.as_deref(), Some(n.to_string().as_bytes()), "write {n} at member {at}");
        }
    }
}

/// A voter that is added at a wrong address stops neither writes nor its own removal, though one of two is no majority. One that comes gets
/// its vote by itself.
#[tokio::test]
async fn a_voter_at_a_wrong_address_costs_nothing() {
    let mut cluster = Cluster::start(1, Tuning::default());
    cluster.leader();
    let writer = Writer::start(&cluster);
    writer.goes_on();
    let nowhere = vec!["http://127.0.0.1:1".to_string()];
    let (wrong, members) = cluster.running(0).membership.add(nowhere, false).await.expect("it is added");
    assert!(members.len() == 2 && members.iter().all(|m| !m.learner));
    writer.goes_on();
    let left = cluster.running(0).membership.remove(wrong.id).await.expect("it is removed");
    assert_eq!(left.len(), 1);
    let at = cluster.add(0, false, None).await;
    writer.goes_on();
    eventually("writes through the new member", || value(cluster.handle(at), "w-0").is_some());
    assert!(!cluster.handle(at).status().is_learner);
    // Only who votes can lead.
    let begun = std::time::Instant::now();
    while cluster.handle(0).transfer_leader(cluster.slots[at].id).await.is_err() {
        assert!(begun.elapsed() < Duration::from_secs(20), "the new member never gets its vote");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    writer.look(&cluster);
    writer.goes_on();
    let written = writer.finish();
    check(&cluster, written);
}

/// One member grows to three by learners, loses its leader for good, and replaces a member whose disk is gone, under a writer.
#[tokio::test]
async fn members_come_and_go_under_a_writer() {
    let mut cluster = Cluster::start(1, Tuning::default());
    cluster.leader();
    let writer = Writer::start(&cluster);
    writer.goes_on();
    for _ in 0..2 {
        let at = cluster.add(0, true, None).await;
        // Any member can be asked; a learner knows the leader as well.
        eventually("the learner knows the leader", || cluster.handle(at).status().leader != 0);
        assert!(cluster.handle(at).status().is_learner);
        cluster.promote(at, at).await;
        writer.look(&cluster);
        writer.goes_on();
    }
    eventually("all vote", || cluster.up().iter().all(|at| !cluster.handle(*at).status().is_learner));
    assert_eq!(cluster.handle(2).shared().members().len(), 3);

    // The leader leaves: it hands over, learns that it is out, and its id is never a member's again.
    let leader = cluster.leader();
    let gone = cluster.slots[leader].id;
    let asked = (leader + 1) % 3;
    let left = cluster.running(asked).membership.remove(gone).await.expect("the leader is removed");
    assert_eq!(left.len(), 2);
    eventually("the removed member learns it", || {
        cluster.handle(leader).shared().is_removed(gone) || cluster.running(leader).peers.removed().is_cancelled()
    });
    cluster.stop(leader);
    writer.look(&cluster);
    writer.goes_on();
    let again = cluster.running(asked).membership.remove(gone).await;
    assert!(matches!(again, Err(MemberError::Refused(ApplyError::MemberNotFound))), "{again:?}");

    // Its machine comes back with a new disk, as another member.
    cluster.add(asked, true, Some(leader)).await;
    assert_ne!(cluster.slots[leader].id, gone);
    cluster.promote(asked, leader).await;
    writer.look(&cluster);
    writer.goes_on();

    // A member loses its disk: it is removed while it is down, and replaced.
    let lost = cluster.follower();
    let id = cluster.slots[lost].id;
    cluster.stop(lost);
    writer.look(&cluster);
    let asked = cluster.leader();
    cluster.running(asked).membership.remove(id).await.expect("a member that is down is removed");
    cluster.add(asked, false, Some(lost)).await;
    writer.look(&cluster);
    writer.goes_on();
    let written = writer.finish();
    check(&cluster, written);
}

/// A member that was down while another was added comes back under that one as its leader: it answers a leader that is not on its
/// list yet, and catches up.
#[tokio::test]
async fn a_member_follows_a_leader_that_it_does_not_know_yet() {
    let mut cluster = Cluster::start(3, Tuning::default());
    let down = cluster.follower();
    cluster.stop(down);
    let leader = cluster.leader();
    let added = cluster.add(leader, true, None).await;
    cluster.promote(leader, added).await;
    let id = cluster.slots[added].id;
    let reaches = |at: usize| at == added || cluster.running(at).peers.connected().contains(&id);
    eventually("all that are up reach it", || cluster.up().into_iter().all(reaches));
    eventually("it votes", || !cluster.handle(added).status().is_learner);
    let begun = std::time::Instant::now();
    while !cluster.handle(added).status().is_leader && begun.elapsed() < Duration::from_secs(20) {
        let leader = cluster.leader();
        let _ = cluster.handle(leader).transfer_leader(id).await;
    }
    must(cluster.handle(added), put("k", b"v")).await;
    cluster.run(down);
    eventually("it catches up", || value(cluster.handle(down), "k").as_deref() == Some(b"v"));
    assert_eq!(cluster.handle(down).status().leader, cluster.slots[added].id);
    // Rows that came by a snapshot are seen a moment before the list that came with them.
    eventually("it knows the new member", || cluster.handle(down).shared().members().len() == 4);
}

/// A removed member that was down when it was removed is told by the first member it reaches.
#[tokio::test]
async fn a_removed_member_is_told_when_it_comes_back() {
    let mut cluster = Cluster::start(3, Tuning::default());
    let down = cluster.follower();
    cluster.stop(down);
    let leader = cluster.leader();
    let id = cluster.slots[down].id;
    cluster.running(leader).membership.remove(id).await.expect("it is removed");
    cluster.run(down);
    eventually("it is told", || cluster.running(down).peers.removed().is_cancelled());
    assert_eq!(cluster.handle(leader).shared().members().len(), 2);
    cluster.stop(down);
}

/// What is refused: a second learner beyond the bound, an address twice, a learner that cannot be reached, the last voter, strangers.
/// Changes that come at once are made one after the other.
#[tokio::test]
async fn refusals_and_order_of_changes() {
    let cluster = Cluster::start(3, Tuning::default());
    cluster.leader();
    let follower = cluster.follower();
    let membership = &cluster.running(follower).membership;
    let url = |n: u32| vec![format!("http://127.0.0.1:{n}")];
    let (learner, _) = membership.add(url(1), true).await.expect("the first learner");
    let refused = |e: MemberError| match e {
        MemberError::Refused(e) => e,
        other => panic!("{other:?}"),
    };
    assert_eq!(refused(membership.add(url(2), true).await.unwrap_err()), ApplyError::TooManyLearners);
    assert_eq!(refused(membership.add(url(1), false).await.unwrap_err()), ApplyError::PeerUrlExists);
    assert_eq!(refused(membership.promote(learner.id).await.unwrap_err()), ApplyError::LearnerNotReady);
    assert_eq!(refused(membership.promote(999).await.unwrap_err()), ApplyError::MemberNotFound);
    assert_eq!(refused(membership.promote(1).await.unwrap_err()), ApplyError::NotLearner);
    assert_eq!(refused(membership.update(999, url(3)).await.unwrap_err()), ApplyError::MemberNotFound);
    let updated = membership.update(learner.id, url(3)).await.expect("an address changes");
    assert!(updated.iter().any(|m| m.id == learner.id && m.learner && m.peer_urls == url(3)));
    membership.remove(learner.id).await.expect("a learner leaves");

    // Three concurrent changes through three members are all applied. Each member keeps its working
    // URL, because a follower opens a new connection to the leader for its change.
    let members = cluster.handle(follower).shared().members();
    let urls = |at: usize| [members[at].peer_urls.clone(), url(40 + at as u32)].concat();
    let adding = cluster.up().into_iter().map(|at| {
        let (membership, urls) = (cluster.running(at).membership.clone(), urls(at));
        tokio::spawn(async move { membership.update(at as u64 + 1, urls).await })
    });
    for change in adding.collect::<Vec<_>>() {
        change.await.expect("the task").expect("the change");
    }
    eventually("all three are applied everywhere", || {
        let moved = |at: usize| cluster.handle(at).shared().members().iter().map(|m| m.peer_urls.clone()).eq((0..3).map(urls));
        cluster.up().into_iter().all(moved)
    });
}

/// A change is judged as the member that was asked is told to judge, whatever the leader is told.
#[tokio::test]
async fn strictness_is_the_asked_member_s() {
    let mut cluster = Cluster::start(3, Tuning::default());
    let (leader, down) = (cluster.leader(), cluster.follower());
    // With one of three away strict members take no new ones.
    cluster.stop(down);
    let asked = cluster.follower();
    let membership = |at: usize, strict: bool| {
        let Running { peers, .. } = cluster.running(at);
        let settings = MembershipSettings { strict, max_learners: 1, token: "t".into(), timeout: Duration::from_secs(10) };
        let membership = MembershipService::new(cluster.handle(at).clone(), peers.clone(), settings);
        peers.attach_membership(Arc::new(membership.clone()));
        membership
    };
    membership(leader, false);
    let refused = membership(asked, true).add(vec!["http://127.0.0.1:1".into()], true).await;
    assert!(matches!(refused, Err(MemberError::Refused(ApplyError::Unhealthy))), "{refused:?}");
    membership(leader, true);
    membership(asked, false).add(vec!["http://127.0.0.1:1".into()], true).await.expect("nobody minds");
}

/// Of a lost cluster one member goes on alone, with everything it had; the others, should they come back, are told that they are out.
#[tokio::test]
async fn one_member_goes_on_alone() {
    let mut cluster = Cluster::start(3, Tuning { freeze_bytes: 64 << 10, ..Tuning::default() });
    let leader = cluster.leader();
    for n in 0..200 {
        must(cluster.handle(leader), put(&format!("k-{n}"), &[7; 1000])).await;
    }
    cluster.agree();
    for at in cluster.up() {
        cluster.stop(at);
    }
    let before = stand_alone(&cluster.settings(0).disk, &RealFiles::shared()).expect("it is rewritten");
    assert_eq!(stand_alone(&cluster.settings(0).disk, &RealFiles::shared()).expect("it is alone already").index, before.index);
    cluster.run(0);
    eventually("it leads", || cluster.handle(0).status().is_leader);
    must(cluster.handle(0), put("after", b"1")).await;
    assert_eq!(cluster.handle(0).shared().members().len(), 1);
    for n in 0..200 {
        assert_eq!(value(cluster.handle(0), &format!("k-{n}")).as_deref(), Some(&[7; 1000][..]));
    }
    cluster.stop(0);
    cluster.run(0);
    eventually("it leads again", || cluster.handle(0).status().is_leader);
    assert_eq!(value(cluster.handle(0), "after").as_deref(), Some(&b"1"[..]));
    cluster.run(1);
    eventually("the other is told", || cluster.running(1).peers.removed().is_cancelled());
    cluster.stop(1);
    let at = cluster.add(0, true, Some(1)).await;
    cluster.promote(0, at).await;
    cluster.agree();
}
