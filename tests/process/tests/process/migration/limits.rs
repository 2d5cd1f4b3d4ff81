//! Live migration from sources that are old, full, compacted often, or allow more than the destination.

use std::fs::File;
use std::path::PathBuf;
use std::process::Child;
use std::sync::atomic::{AtomicBool, Ordering};

use process_tests::cluster::{Cluster, small_cluster, until};

use super::live::{THREE, found, is_closed, migrate, moved, refused, state};
use super::{Client, client, ctl, etcd, fill, old_etcd, pb, put_v2, wait};
use pb::request_op::Request;

/// Place 0 runs `source`, and places 1 to 3 are for the program under test.
fn group(source: PathBuf, flags: &[&str]) -> Cluster {
    let mut group = small_cluster(4);
    group.members[0].program = source;
    let list = group.list(&[0]);
    group.spawn(0, &[&["--initial-cluster", &list], flags].concat(), None);
    group.ready(0);
    group
}

fn start_one(group: &mut Cluster, flags: &[&str]) {
    let list = group.list(&[1]);
    group.spawn(1, &[&["--initial-cluster", &list], flags].concat(), None);
    group.ready(1);
}

/// Starts a migration and waits until it has caught up with the source.
fn follow(group: &Cluster, to: &[usize], flags: &[&str]) -> Child {
    let log = group.scratch.path().join("migrate.log");
    // Text reports to a file are 10 s apart.
    let flags = [flags, &["--write-out=json"]].concat();
    let child = migrate(group, &[0], to, &flags).stdout(File::create(&log).expect("a file")).spawn().expect("quoratectl runs");
    until("the copy is followed", || std::fs::read_to_string(&log).is_ok_and(|said| said.contains(r#""behind":0"#)).then_some(()));
    child
}

fn cut_over(group: &Cluster, to: &[usize], flags: &[&str]) -> String {
    moved(&migrate(group, &[0], to, &[flags, &["--cutover"]].concat()).output().expect("quoratectl runs"))
}

fn put(key: String, value: Vec<u8>, lease: i64) -> Request {
    Request::RequestPut(pb::PutRequest {
        key: key.into(),
        ignore_value: value.is_empty(),
        value: value.into(),
        lease,
        ..Default::default()
    })
}

async fn commit(client: &mut Client, requests: impl IntoIterator<Item = Request>) {
    let success = requests.into_iter().map(|request| pb::RequestOp { request: Some(request) }).collect();
    client.kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("a transaction");
}

#[test]
#[ignore = "needs a real etcd"]
fn revisions_beyond_the_destination_s_limits_are_replayed() {
    let mut group = group(etcd("etcd"), &["--max-request-bytes=10000000", "--max-txn-ops=10000"]);
    found(&mut group);
    wait(async { fill(&mut client(&group, 0), 1).await });
    super::live::kill(follow(&group, &THREE, &[]));
    wait(async {
        let client = &mut client(&group, 0);
        // The keys of a lease lie between others, so no range covers them.
        client.lease(7, 100_000).await;
        for part in 0..10 {
            commit(client, (0..2560).map(|n| put(format!("{:0130}", part * 2560 + n), vec![1], 7 * (n % 2)))).await;
        }
        client.leases.lease_revoke(pb::LeaseRevokeRequest { id: 7 }).await.expect("a revocation");
        client.lease(7, 100_000).await;
        client.put("the lease's ID is used again", Vec::new(), 7).await;
    });
    // The large values must not share a watch response with these events: etcd's time to fragment
    // a response is quadratic in their number.
    super::live::kill(follow(&group, &THREE, &[]));
    wait(async {
        let client = &mut client(&group, 0);
        // Values above the destination's request limit, and then one small request that rewrites 40 MB.
        for n in 0..8 {
            client.put(&format!("z{n}"), vec![n; 5_000_000], 0).await;
        }
        commit(client, (0..8).map(|n| put(format!("z{n}"), Vec::new(), 0))).await;
        // etcd does not detect an overlap with a range that has no end.
        let delete =
            Request::RequestDeleteRange(pb::DeleteRangeRequest { key: "z".into(), range_end: "\0".into(), prev_kv: false });
        commit(client, [delete.clone(), put("z0".into(), vec![1], 0)]).await;
        commit(client, [put("z1".into(), vec![2], 0), delete]).await;
        client.put("last", Vec::new(), 0).await;
    });
    cut_over(&group, &THREE, &[]);
    let expected = state(&group, 0);
    THREE.iter().for_each(|at| assert_eq!(state(&group, *at), expected, "{at}"));
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
}

#[test]
#[ignore = "needs a real etcd"]
fn source_may_be_compacted_during_the_copy() {
    let mut group = group(etcd("etcd"), &[]);
    start_one(&mut group, &[]);
    wait(async {
        let mut client = client(&group, 0);
        for n in 0..400 {
            client.put(&format!("large-{n}"), vec![b'v'; 100_000], 0).await;
        }
    });
    let is_done = AtomicBool::new(false);
    let write = || {
        wait(async {
            let (mut client, mut revisions) = (client(&group, 0), Vec::new());
            while !is_done.load(Ordering::Relaxed) {
                let Ok(response) = client.kv.put(pb::PutRequest { key: "busy".into(), ..Default::default() }).await else { break };
                revisions.extend(response.into_inner().header.map(|header| header.revision));
                // The history lasts about 0.5 s, far less than the copy.
                if let Some(revision) = revisions.iter().rev().nth(10) {
                    let _ = client.kv.compact(pb::CompactionRequest { revision: *revision, physical: false }).await;
                }
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            }
        });
    };
    let output = std::thread::scope(|scope| {
        scope.spawn(write);
        let output = migrate(&group, &[0], &[1], &["--cutover"]).output();
        is_done.store(true, Ordering::Relaxed);
        output
    });
    moved(&output.expect("quoratectl runs"));
    assert_eq!(state(&group, 1), state(&group, 0));
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
}

#[test]
#[ignore = "needs a real etcd"]
fn full_source_is_checked_first_and_leaves_a_writable_destination() {
    let mut group = group(etcd("etcd"), &["--quota-backend-bytes=2000000"]);
    wait(async {
        let put = |n: usize| pb::PutRequest { key: n.to_string().into(), value: vec![1; 50_000].into(), ..Default::default() };
        let (mut client, mut count) = (client(&group, 0), 0);
        while client.kv.put(put(count)).await.is_ok() {
            count += 1;
        }
    });
    start_one(&mut group, &["--quota-backend-bytes=1000000"]);
    refused(migrate(&group, &[0], &[1], &["--check"]), "cannot start");
    refused(migrate(&group, &[0], &[1], &["--cutover"]), "raise its --quota-backend-bytes");
    assert!(!ctl(&group, 0, &["alarm", "list"]).contains("CORRUPT"));
    group.stop(1);
    start_one(&mut group, &[]);
    let size = |group: &Cluster| {
        wait(async { client(group, 1).maintenance.status(pb::StatusRequest {}).await }).expect("a status").get_ref().db_size
    };
    let before = size(&group);
    let checked = migrate(&group, &[0], &[1], &["--check"]).output().expect("quoratectl runs");
    let report = String::from_utf8_lossy(&checked.stdout);
    assert!(
        checked.status.success() && report.contains("warning: the source has a NOSPACE") && report.contains("is empty"),
        "{checked:?}"
    );
    assert_eq!(size(&group), before);
    assert!(cut_over(&group, &[1], &[]).contains("NOSPACE"));
    assert!(!is_closed(&group, 1));

    let file = super::save(&group, 0, "full");
    let flags = super::restore(&group, 2, &file);
    let restored = process_tests::cluster::offline(&flags.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(String::from_utf8_lossy(&restored.stderr).contains("NOSPACE"), "{restored:?}");
    super::start(&mut group, 2);
    until("the alarm is cleared", || (!is_closed(&group, 2)).then_some(()));
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
}

#[test]
#[ignore = "needs a real etcd"]
fn etcd_3_4_hands_over_with_its_users_and_without_its_v2_keys() {
    const ROOT: &str = "--user=root:pw";
    let mut group = group(old_etcd(), &["--enable-v2", "--bcrypt-cost=4"]);
    start_one(&mut group, &[]);
    wait(async { fill(&mut client(&group, 0), 1).await });
    put_v2(&group, 0, "/network/config");
    for line in [
        "user add root:pw",
        "user grant-role root root",
        "role add app",
        "role grant-permission app read k --prefix",
        "auth enable",
    ] {
        ctl(&group, 0, &line.split(' ').collect::<Vec<_>>());
    }
    super::live::kill(follow(&group, &[1], &[ROOT, "--discard-v2-keys"]));
    ctl(&group, 0, &[ROOT, "role", "grant-permission", "app", "write", "other"]);
    refused(migrate(&group, &[0], &[1], &[ROOT, "--cutover"]), "v2 store");
    ctl(&group, 0, &[ROOT, "put", "still", "open"]);
    cut_over(&group, &[1], &[ROOT, "--discard-v2-keys"]);
    assert!(ctl(&group, 1, &[ROOT, "role", "get", "app"]).contains("other"));
    assert_eq!(ctl(&group, 1, &[ROOT, "get", "still"]), "still\nopen\n");
    process_tests::crash::added_member::assert_added_member_agrees(&group.members[1], Some("root:pw"));
}
