//! The files that Quorate writes for etcd behave like etcd's own.

use std::process::Command;

use harness::quorate;
use process_tests::switch::{ETCD, QUORATE, Supervised, eventually, finish};
use process_tests::{runtime, text};
use quorate_client::{Client, Config, page};
use quorate_proto::etcdserverpb::{self as pb, request_op::Request};

const PUTS_PER_TXN: usize = 100;

/// Puts every `step`th of `keys` keys, and then compacts. Returns the size of the database.
fn put_and_compact(cluster: &Supervised, keys: usize, step: usize, value_bytes: usize) -> i64 {
    let put = |number: usize| {
        let put =
            pb::PutRequest { key: format!("key-{number:08}").into(), value: vec![7; value_bytes].into(), ..Default::default() };
        pb::RequestOp { request: Some(Request::RequestPut(put)) }
    };
    let puts: Vec<_> = (0..keys).step_by(step).map(put).collect();
    let size = runtime().block_on(async {
        let (client, mut revision) = (Client::new(Config::new([&cluster.members[0].client]))?, 0);
        for success in puts.chunks(PUTS_PER_TXN) {
            revision = client.txn(pb::TxnRequest { success: success.into(), ..Default::default() }).await?.header.unwrap().revision;
        }
        client.compact(pb::CompactionRequest { revision, physical: true }).await?;
        client.status(pb::StatusRequest {}).await
    });
    size.unwrap().db_size
}

fn cluster_version(cluster: &Supervised) -> String {
    let url = &cluster.members[0].client;
    let version = eventually(|| runtime().block_on(page(&Config::new([url]), url, "/version")));
    serde_json::from_str::<serde_json::Value>(&version).unwrap()["etcdcluster"].as_str().unwrap().into()
}

#[test]
#[ignore = "needs etcd"]
fn file_grows_like_that_of_an_etcd_that_never_switched() {
    for value_bytes in [64, 500, 2500, 6000] {
        let keys = (8 << 20) / (value_bytes + 60);
        let [plain, returned] = [&[][..], &[QUORATE, ETCD]].map(|programs| {
            let cluster = Supervised::new(1).start();
            put_and_compact(&cluster, keys, 1, value_bytes);
            programs.iter().for_each(|program| drop(cluster.quoratectl(&["switch", "--to", program]).unwrap()));
            [20, 19, 7].map(|step| put_and_compact(&cluster, keys, step, value_bytes))[2]
        });
        assert!(returned < plain * 11 / 10, "values of {value_bytes} bytes: {returned} bytes instead of {plain}");
    }
}

#[test]
#[ignore = "needs etcd"]
fn way_back_is_rejected_near_the_quota() {
    let mut cluster = Supervised::new(1);
    cluster.members[0].args(["--quota-backend-bytes=4194304"]);
    let mut cluster = cluster.start();
    cluster.switch(QUORATE);
    cluster.quoratectl(&["switch", "--to", ETCD, "--check"]).unwrap();
    // Each of these values takes a whole page in etcd's file.
    assert!(put_and_compact(&cluster, 1000, 1, 2100) < 3 << 20);
    cluster.assert_switch_rejected(ETCD, "raise --quota-backend-bytes");
    cluster.members[0].args(["--quota-backend-bytes=8388608"]);
    cluster.restart(0);
    cluster.switch(ETCD);
}

#[test]
#[ignore = "needs etcd"]
fn etcd_has_a_cluster_version_while_a_member_is_down() {
    let mut cluster = Supervised::new(3).start();
    let [saved, exported] = ["saved", "exported"].map(|name| cluster.scratch.path().join(name));
    cluster.switch(QUORATE);
    cluster.etcdctl(0, &["snapshot", "save", text(&saved)]).unwrap();
    cluster.members[2].stop();
    finish(cluster.spawn(Command::new(quorate()).args([
        "snapshot",
        "export",
        text(&cluster.members[2].dir),
        "--out",
        text(&exported),
    ])))
    .unwrap();
    cluster.put(0);
    cluster.quoratectl(&["switch", "--to", ETCD]).unwrap();
    assert_eq!(cluster_version(&cluster), "3.6.0");
    for file in [saved, exported] {
        cluster.members.iter_mut().for_each(|member| _ = member.kill());
        (0..3).for_each(|at| cluster.restore(at, ETCD, &file));
        cluster.members[..2].iter_mut().for_each(|member| _ = member.start());
        cluster.put(0);
        assert_eq!(cluster_version(&cluster), "3.5.0");
        cluster.restart(0);
        cluster.members[2].start();
        eventually(|| Some(cluster_version(&cluster)).filter(|version| version == "3.7.0").ok_or("etcd keeps the old version"));
        cluster.assert_serves(ETCD);
    }
    cluster.switch(QUORATE);
}
