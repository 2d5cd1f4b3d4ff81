//! A cluster that follows another one goes on alone when that one is gone, and closes it when it comes back.

use super::live::{THREE, found, is_closed, kill, migrate, refused};
use super::{client, fill, pb, start, wait};
use process_tests::cluster::{Cluster, small_cluster, until};
use std::fs::File;
use tokio_stream::StreamExt;

/// What was copied is there, under revisions that nobody has seen; whoever saw later ones at the source is told to begin anew. The old side is
/// closed as soon as it is back.
#[test]
fn the_source_is_gone() {
    let mut group = small_cluster(4);
    start(&mut group, 0);
    found(&mut group);
    wait(async { fill(&mut client(&group, 0), 1).await });
    let log = group.scratch.path().join("migrate.log");
    let told = File::create(&log).expect("a file");
    let follows = migrate(&group, &[0], &THREE, &[]).stdout(told).spawn().expect("quoratectl runs");
    until("the copy is followed", || std::fs::read_to_string(&log).is_ok_and(|said| said.contains("behind")).then_some(()));
    let revision = |group: &Cluster, at| wait(async { client(group, at).revision().await });
    let newest = revision(&group, 0);
    until("the copy catches up", || (revision(&group, 1) >= newest).then_some(()));
    let leases = |group: &Cluster, at| {
        let list = async { client(group, at).leases.lease_leases(pb::LeaseLeasesRequest {}).await };
        let mut ids: Vec<i64> = wait(list).expect("leases").into_inner().leases.iter().map(|lease| lease.id).collect();
        ids.sort_unstable();
        ids
    };
    let held = leases(&group, 0);
    until("the copy has the leases", || (leases(&group, 1) == held).then_some(()));
    group.kill(0);
    kill(follows);
    refused(migrate(&group, &[0], &THREE, &["--cutover"]), "the source cannot be reached");

    let output = migrate(&group, &[0], &THREE, &["--failover"]).output().expect("quoratectl runs");
    let said = String::from_utf8_lossy(&output.stdout).to_string();
    assert!(output.status.success() && said.contains(&format!("took over with everything up to revision {newest}:")), "{output:?}");
    let raised = revision(&group, 2);
    assert!(raised > newest + 1_000_000_000, "{raised}");
    assert_eq!(leases(&group, 3), held);
    wait(async {
        let mut client = client(&group, 3);
        let found =
            client.kv.range(pb::RangeRequest { key: "k3".into(), ..Default::default() }).await.expect("a read").into_inner();
        assert_eq!(found.count, 1);
        assert_eq!(client.put("mine", b"x".to_vec(), held[0]).await, raised + 1);
    });
    assert_eq!(compacted(&group, 1, newest + 3), raised);

    start(&mut group, 0);
    refused(migrate(&group, &[0], &THREE, &[]), "--failover closes the source");
    let output = migrate(&group, &[0], &THREE, &["--failover", "-w", "json"]).output().expect("quoratectl runs");
    let said = String::from_utf8_lossy(&output.stdout).to_string();
    assert_eq!(
        said,
        format!("{{\"phase\":\"HandedOver\",\"revision\":{newest},\"sourceOpen\":0,\"lostRevisions\":0}}\n"),
        "{output:?}"
    );
    assert!(is_closed(&group, 0) && !is_closed(&group, 1));
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
}

/// The compaction by which a watch from a revision is ended.
fn compacted(group: &Cluster, at: usize, start_revision: i64) -> i64 {
    let address = tonic::transport::Endpoint::from_shared(group.members[at].client.clone()).expect("an address");
    wait(async {
        let mut watches = pb::watch_client::WatchClient::new(address.connect().await.expect("a connection"));
        let watch = pb::WatchCreateRequest { key: "k3".into(), start_revision, ..Default::default() };
        let watch = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(watch)) };
        let mut answers =
            watches.watch(tokio_stream::iter([watch]).chain(tokio_stream::pending())).await.expect("a stream").into_inner();
        loop {
            let answer = answers.message().await.expect("an answer").expect("an answer");
            if answer.canceled {
                return answer.compact_revision;
            }
        }
    })
}
