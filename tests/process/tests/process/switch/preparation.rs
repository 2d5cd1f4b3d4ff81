//! The members convert the bulk of their data while etcd serves.

use harness::Signal;
use process_tests::runtime;
use process_tests::switch::{ETCD, QUORATE, Supervised, assert_rejected, eventually, wait_for_output};
use quorate_client::{Client, Config, page};
use quorate_proto::etcdserverpb as pb;

const USED_COPY: &str = "finishing the copy";

/// Puts and deletes keys, some of them with a lease. Returns the revision.
fn change(cluster: &Supervised, round: usize) -> i64 {
    let changed = runtime().block_on(async {
        let client = Client::new(Config::new([&cluster.members[0].client]))?;
        let lease = client.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await?.id;
        for number in 0..60 {
            let (key, lease) = (format!("key-{}", (number * 7 + round) % 50).into(), if number % 3 == 0 { lease } else { 0 });
            client.put(pb::PutRequest { key, value: vec![round as u8; 9000].into(), lease, ..Default::default() }).await?;
        }
        let (key, range_end) = (format!("key-{round}").into(), format!("key-{round}5").into());
        client.delete_range(pb::DeleteRangeRequest { key, range_end, ..Default::default() }).await
    });
    changed.unwrap().header.unwrap().revision
}

fn compact(cluster: &Supervised, revision: i64) {
    cluster.etcdctl(0, &["compact", "--physical", &revision.to_string()]).unwrap();
}

/// Sends the request `number`, like a command that then dies, and waits until all copies are current.
fn prepare(cluster: &Supervised, number: u64) {
    let (action, alarm) = (pb::alarm_request::AlarmAction::Deactivate.into(), pb::AlarmType::Corrupt.into());
    let request = pb::AlarmRequest { action, member_id: 0x5052_4550 << 32 | number, alarm };
    runtime().block_on(async { Client::new(Config::new([&cluster.members[0].client]))?.alarm(request).await }).unwrap();
    for url in cluster.members.iter().map(|member| &member.client) {
        eventually(|| {
            let variables = runtime().block_on(page(&Config::new([url]), url, "/debug/vars")).unwrap();
            let limit = serde_json::from_str::<serde_json::Value>(&variables).unwrap()["file_descriptor_limit"].as_u64().unwrap();
            if limit % 32 == 4 * number { Ok(()) } else { Err(limit) }
        });
    }
}

#[test]
#[ignore = "needs etcd"]
fn switch_without_a_majority_of_copies_needs_consent_to_a_long_pause() {
    let cluster = Supervised::new(1).start();
    let put = |number: u8| pb::PutRequest { key: vec![number].into(), value: vec![number; 1 << 20].into(), ..Default::default() };
    runtime().block_on(async {
        let client = Client::new(Config::new([&cluster.members[0].client])).unwrap();
        for number in 1..80 {
            client.put(put(number)).await.unwrap();
        }
    });
    // A suspended supervisor gives no answer, while its etcd serves.
    cluster.members[0].signal(Signal::STOP);
    assert_rejected(cluster.quoratectl(&["switch"]), "--accept-long-pause");
    cluster.members[0].signal(Signal::CONT);
    cluster.assert_serves(ETCD);
    cluster.quoratectl(&["switch", "--accept-long-pause"]).unwrap();
    cluster.assert_serves(QUORATE);
}

#[test]
#[ignore = "needs etcd"]
fn members_with_and_without_a_copy_agree() {
    let mut cluster = Supervised::new(3).start();
    compact(&cluster, change(&cluster, 1));
    prepare(&cluster, 1);

    let revision = change(&cluster, 2);
    compact(&cluster, revision - 10);
    cluster.members.iter_mut().for_each(|member| wait_for_output(member.process(), "starts over", 1));
    prepare(&cluster, 2);
    cluster.etcdctl(1, &["defrag"]).unwrap();
    cluster.restart(2);
    change(&cluster, 3);
    let before = [0, 1, 2].map(|at| cluster.state(at));
    cluster.fence();

    cluster.members.iter_mut().for_each(|member| wait_for_output(member.process(), "switched this member", 1));
    assert_eq!(cluster.members.iter().map(|member| member.log().contains(USED_COPY)).collect::<Vec<_>>(), [true, true, false]);
    assert_eq!([0, 1, 2].map(|at| cluster.state(at)), before);
    cluster.assert_serves(QUORATE);
    for member in &cluster.members {
        let mut names: Vec<_> = member.dir.read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        assert_eq!(names, ["member", "member.etcd"]);
    }
}
