//! Clusters whose members are restored separately.

use std::process::Command;

use process_tests::cluster::{Cluster, small_cluster, until};
use process_tests::crash::client::{Client, revision_of};
use process_tests::crash::server::program;

/// Restores the first two of three members from the stopped member of `source`.
fn restore_two(source: &Cluster, flags: &[&str]) -> Cluster {
    let group = small_cluster(3);
    for place in &group.members[..2] {
        let mut restore = Command::new(program());
        restore.args(["snapshot", "restore"]).arg(source.dir(0)).arg("--data-dir").arg(&place.dir);
        restore.args(["--name", &place.name, "--initial-advertise-peer-urls", &place.peer]).args(flags);
        let output = restore.args(["--initial-cluster", &group.list(&[0, 1, 2])]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    group
}

#[test]
fn separately_restored_members_agree_on_a_revision_that_no_restore_has_used() {
    let mut source = small_cluster(1);
    source.found();
    let mut seen = Client::new(&source.members[0].client).put("key", 0).unwrap();
    source.stop(0);
    for starts_alone in [false, true] {
        let mut group = restore_two(&source, &["--raise-revision"]);
        if starts_alone {
            group.spawn(0, &[], None);
            let client = Client::new(&group.members[0].client);
            until("the member rejects calls", || {
                let error = client.status().expect_err("the old revision is hidden");
                error.message().contains("no leader").then_some(())
            });
            group.stop(0);
        }
        group.found();
        let clients: Vec<_> = group.members.iter().map(|place| Client::new(&place.client)).collect();
        let revision = revision_of(clients[0].count("key", 0).unwrap().header);
        for client in &clients {
            let response = client.count("key", 0).unwrap();
            assert_eq!((response.count, revision_of(response.header)), (1, revision));
            assert!(client.count("key", seen).unwrap_err().message().contains("compacted"));
        }
        seen = clients[1].put("key", 0).unwrap();
        group.kill(1);
        group.spawn(1, &[], None);
        group.ready(1);
        assert_eq!(revision_of(Client::new(&group.members[1].client).count("key", 0).unwrap().header), revision + 1);
    }
}

#[test]
fn listed_member_that_was_not_restored_receives_the_restored_data() {
    let mut source = small_cluster(1);
    source.found();
    Client::new(&source.members[0].client).fill("key-", 300);
    source.stop(0);

    let mut group = restore_two(&source, &[]);
    group.found();
    for place in &group.members {
        assert_eq!(Client::new(&place.client).count("key-", 0).unwrap().count, 300, "{}", place.name);
    }
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
}
