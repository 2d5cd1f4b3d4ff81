//! Linearizable reads from memory: proxies with one `--experimental-leasing-prefix` respect each other.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use harness::Port;
use quorate_client::Client;
use quorate_client::proto::etcdserverpb::{
    DeleteRangeRequest, LeaseGrantRequest, PutRequest, RequestOp, TxnRequest, request_op::Request,
};

use super::harness::*;

const LEASING: [&str; 1] = ["--experimental-leasing-prefix=own/"];

/// Reads a key until its claim is there, so that what follows comes from memory.
async fn own(client: &Client, direct: &Client, key: &str) {
    let begun = std::time::Instant::now();
    while get(direct, &format!("own/{key}"), false).await.count == 0 {
        get(client, key, false).await;
        assert!(begun.elapsed() < PATIENCE, "{key} is not claimed");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    get(client, key, false).await;
}

async fn delete(client: &Client, key: &str, range_end: &str) -> i64 {
    let (key, range_end) = (key.to_owned().into(), range_end.to_owned().into());
    client.delete_range(DeleteRangeRequest { key, range_end, prev_kv: false }).await.expect("a deletion").deleted
}

/// Whoever owns a key answers for it, also when it is not there, and when no member does; what a lease may end is left to the members.
#[tokio::test(flavor = "multi_thread")]
async fn an_owner_answers_from_memory() {
    let (mut member, proxy) = Member::with_proxy(&LEASING).await;
    let (client, direct) = (proxy.client(), member.process.client());
    put(&client, "a", "1").await;
    own(&client, &direct, "a").await;
    own(&client, &direct, "nothing").await;
    put(&client, "a", "2").await;
    assert_eq!(values(&get(&client, "a", false).await), ["2"]);
    let lease = client.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    client.put(PutRequest { key: "leased".into(), value: "x".into(), lease, ..Default::default() }).await.expect("a put");
    get(&client, "leased", false).await;
    assert_eq!(get(&direct, "own/leased", false).await.count, 0);
    member.process.kill();
    assert_eq!(values(&get(&client, "a", false).await), ["2"]);
    assert_eq!(get(&client, "nothing", false).await.count, 0);
}

/// A write through another proxy is seen at once by the readers of the owner's, whichever way it is made.
#[tokio::test(flavor = "multi_thread")]
async fn writers_wait_for_the_owner() {
    let (member, one) = Member::with_proxy(&[&LEASING[..], &["--namespace=team/"]].concat()).await;
    let two = Process::proxy("grpc-proxy", &member.process.url(), &["--experimental-leasing-prefix=own/", "--namespace=team/"]);
    let plain = Process::proxy("grpc-proxy", &member.process.url(), &["--namespace=team/"]);
    let (owner, other, direct) = (one.client(), two.client(), plain.client());
    for key in ["a", "b", "c"] {
        put(&owner, key, "1").await;
        own(&owner, &direct, key).await;
    }
    put(&other, "a", "2").await;
    assert_eq!(values(&get(&owner, "a", false).await), ["2"]);
    let write = PutRequest { key: "b".into(), value: "2".into(), ..Default::default() };
    let success = vec![RequestOp { request: Some(Request::RequestPut(write)) }];
    other.txn(TxnRequest { success, ..Default::default() }).await.expect("a transaction");
    assert_eq!(values(&get(&owner, "b", false).await), ["2"]);
    assert_eq!(delete(&other, "b", "d").await, 2);
    assert_eq!((get(&owner, "b", false).await.count, get(&owner, "c", false).await.count), (0, 0));
    own(&owner, &direct, "c").await;
    // Its own claims are in nobody's way.
    assert_eq!(delete(&owner, "a", "\0").await, 1);
    assert_eq!(get(&other, "a", false).await.count, 0);
}

/// Through two proxies at once, each with a writer and some readers of the same keys: no read is older than a write that had ended when it
/// began.
async fn race(proxies: [(Client, usize); 2]) {
    const KEYS: usize = 3;
    let newest: Arc<[AtomicI64; KEYS]> = Arc::default();
    let (mut writers, mut readers) = (Vec::new(), Vec::new());
    for (at, (client, count)) in proxies.into_iter().enumerate() {
        for n in 0..count {
            let (written, reader) = (newest.clone(), client.clone());
            readers.push(tokio::spawn(async move {
                for key in (0..KEYS).cycle().skip(n) {
                    let known = written[key].load(Ordering::SeqCst);
                    if known == i64::MAX {
                        return;
                    }
                    let found = get(&reader, &format!("r{key}"), false).await;
                    let there = found.kvs.first().map_or(0, |pair| pair.decode().expect("a pair").mod_revision);
                    assert!(there >= known, "r{key} at {there}, and it was written at {known}");
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
            }));
        }
        let written = newest.clone();
        writers.push(tokio::spawn(async move {
            for n in 0..40 {
                let key = (n + at) % KEYS;
                let revision = put(&client, &format!("r{key}"), "x").await;
                written[key].fetch_max(revision, Ordering::SeqCst);
                // Long enough, now and then, for the key to have an owner again.
                tokio::time::sleep(Duration::from_millis(if n % 10 == 0 { 2100 } else { 5 })).await;
            }
        }));
    }
    for writer in writers {
        writer.await.expect("writes go on");
    }
    newest.iter().for_each(|written| written.store(i64::MAX, Ordering::SeqCst));
    for reader in readers {
        reader.await.expect("no read is too old");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_are_linearizable() {
    let (member, one) = Member::with_proxy(&LEASING).await;
    let two = Process::proxy("grpc-proxy", &member.process.url(), &LEASING);
    race([(one.client(), 2), (two.client(), 2)]).await;
}

/// etcd's own proxy and this one share a prefix. `ETCD_DIR` names the folder of a real etcd.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real etcd"]
async fn beside_etcds_proxy() {
    let (member, ours) = Member::with_proxy(&LEASING).await;
    let program = std::path::PathBuf::from(std::env::var_os("ETCD_DIR").expect("ETCD_DIR names a folder")).join("etcd");
    let (port, dir) = (Port::free(), tempfile::TempDir::new().expect("a folder"));
    let listen = format!("127.0.0.1:{}", port.number());
    let mut command = Command::new(program);
    command.args(["grpc-proxy", "start", "--endpoints", &member.process.url(), "--listen-addr", &listen, LEASING[0]]);
    command.current_dir(dir.path());
    let etcd_proxy = Process::run(command, port);
    let theirs = etcd_proxy.client();
    let (client, direct) = (ours.client(), member.process.client());
    put(&client, "a", "1").await;
    own(&client, &direct, "a").await;
    put(&theirs, "a", "2").await;
    assert_eq!(values(&get(&client, "a", false).await), ["2"]);
    own(&theirs, &direct, "b").await;
    put(&client, "b", "1").await;
    assert_eq!(values(&get(&theirs, "b", false).await), ["1"]);
    own(&theirs, &direct, "b").await;
    assert_eq!(delete(&client, "b", "c").await, 1);
    assert_eq!(get(&theirs, "b", false).await.count, 0);
    // Of two readers of a key that nobody owns, etcd's proxy takes both for its owner: the slower one's answer is kept though others have written
    // since, until the claim's end is heard.
    race([(client, 2), (theirs, 1)]).await;
}
