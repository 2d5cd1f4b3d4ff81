//! Linearizable reads stay fresh while members are paused and the set of voters changes.

use process_tests::cluster::{Cluster, remove, small_cluster, until};
use process_tests::crash::client::{Client, revision_of};
use quorate_proto::etcdserverpb::{self as pb, cluster_client::ClusterClient};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// Longer than the election timeout with its jitter, so the other members replace a paused leader.
const PAUSE: Duration = Duration::from_millis(1500);

#[derive(Default)]
struct Load {
    acknowledged: AtomicI64,
    stop: AtomicBool,
}

/// Stops the load when dropped, so that its threads also end after a panic.
struct StopOnDrop(Arc<Load>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop.store(true, Ordering::Release);
    }
}

/// Starts a writer and a reader on one member. Each returns the number of its successful requests.
fn use_member(url: &str, load: &Arc<Load>) -> [JoinHandle<usize>; 2] {
    [true, false].map(|is_writer| {
        let (client, load) = (Client::new(url), load.clone());
        std::thread::spawn(move || {
            let mut succeeded = 0;
            while !load.stop.load(Ordering::Acquire) {
                let floor = load.acknowledged.load(Ordering::Acquire);
                let result = if is_writer { client.put("k", 0) } else { client.count("k", 0).map(|read| revision_of(read.header)) };
                if let Ok(revision) = result {
                    assert!(revision >= floor, "a response had revision {revision} after {floor} was acknowledged");
                    load.acknowledged.fetch_max(revision, Ordering::AcqRel);
                    succeeded += 1;
                }
                std::thread::sleep(Duration::from_millis(20));
            }
            succeeded
        })
    })
}

/// Pauses the leader and then one other founding member.
fn pause_members(group: &Cluster) {
    let leader = group.leader();
    for at in [leader, (leader + 1) % 3] {
        group[at].pause(PAUSE);
        std::thread::sleep(Duration::from_millis(500));
    }
}

#[test]
fn reads_are_fresh_while_a_learner_is_added_promoted_and_removed() {
    let mut group = small_cluster(4);
    let founders = group.list(&[0, 1, 2]);
    (0..3).for_each(|at| group.spawn(at, &["--initial-cluster", &founders], None));
    (0..3).for_each(|at| group.ready(at));
    let load = StopOnDrop(Arc::default());
    let mut clients: Vec<_> = group.members[..3].iter().flat_map(|place| use_member(&place.client, &load.0)).collect();

    let admin = Client::new(&group.members[0].client);
    let mut cluster = ClusterClient::new(admin.channel.clone());
    let add = pb::MemberAddRequest { peer_urls: vec![group.members[3].peer.clone()], is_learner: true };
    let id = until("the learner is added", || admin.call(cluster.member_add(add.clone())).ok()).member.unwrap().id;
    group.spawn(3, &["--initial-cluster", &group.list(&[0, 1, 2, 3]), "--initial-cluster-state", "existing"], None);
    group.ready(3);
    clients.extend(use_member(&group.members[3].client, &load.0));
    pause_members(&group);
    until("the learner is promoted", || admin.call(cluster.member_promote(pb::MemberPromoteRequest { id })).ok());
    pause_members(&group);
    admin.runtime.block_on(remove(&group.members[0].client, &group.members[3].peer));
    pause_members(&group);

    drop(load);
    let succeeded: Vec<_> = clients.into_iter().map(|client| client.join().unwrap()).collect();
    assert!(succeeded[..6].iter().all(|count| *count > 10), "{succeeded:?}");
}
