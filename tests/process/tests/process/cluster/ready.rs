//! What holds once a member says that it is ready, with real processes.

use process_tests::cluster::{Cluster, add, members, small_cluster};

/// The log shows the order of the two whatever the timing; the list shows what was published.
async fn is_published(group: &Cluster, at: usize) {
    let (place, log) = (&group.members[at], group.log(at));
    let (before, _) = log.split_once("ready to serve client requests").expect("it is ready");
    assert!(before.contains("local member to cluster through raft"), "{log}");
    let listed = members(&place.client).await;
    assert!(listed.iter().any(|m| m.name == place.name && m.client_urls == [place.client.clone()]), "{listed:?}");
}

#[tokio::test]
async fn founders_and_joiners_are_listed_by_name() {
    let mut group = small_cluster(3);
    let founders = group.list(&[0, 1]);
    (0..2).for_each(|at| group.spawn(at, &["--initial-cluster", &founders], None));
    for at in 0..2 {
        group.ready(at);
        is_published(&group, at).await;
    }
    add(&group.members[0].client, &group.members[2].peer).await;
    let all = group.list(&[0, 1, 2]);
    group.spawn(2, &["--initial-cluster", &all, "--initial-cluster-state", "existing"], None);
    group.ready(2);
    is_published(&group, 2).await;
}
