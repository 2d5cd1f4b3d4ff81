//! The members convert the bulk of their data while etcd serves.

use quorate_client::{Client, Config};
use quorate_proto::etcdserverpb as pb;
use system_tests::runtime;
use system_tests::switch::{Cluster, QUORATE, wait_for_output};

const USED_COPY: &str = "finishing the copy";

/// Puts and deletes keys, some of them with a lease. Returns the revision.
fn change(cluster: &Cluster, round: usize) -> i64 {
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

fn compact(cluster: &Cluster, revision: i64) {
    cluster.etcdctl(0, &["compact", "--physical", &revision.to_string()]).unwrap();
}

#[test]
#[ignore = "needs etcd"]
fn members_with_and_without_a_copy_agree() {
    let mut cluster = Cluster::new(3).start();
    compact(&cluster, change(&cluster, 1));
    let output = cluster.quoratectl(&["switch", "--check"]).unwrap();
    assert!(!output.contains("no copy"), "{output}");

    let revision = change(&cluster, 2);
    compact(&cluster, revision - 10);
    cluster.members.iter_mut().for_each(|member| wait_for_output(member.process(), "starts over", 1));
    cluster.quoratectl(&["switch", "--check"]).unwrap();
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
