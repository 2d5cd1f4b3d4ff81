//! Reads that wait for the disk or exceed the memory account.

use process_tests::crash::client::{Client, prefix_end};
use process_tests::crash::{case::shim, server::Start};
use quorate_proto::etcdserverpb::{self as pb, request_op, watch_client::WatchClient, watch_request::RequestUnion};
use tokio::task::JoinSet;
use tokio_stream::StreamExt;

fn get(key: usize) -> pb::RangeRequest {
    pb::RangeRequest { key: format!("k{key:04}").into(), ..Default::default() }
}

fn put(key: usize, bytes: usize) -> pb::PutRequest {
    pb::PutRequest { key: get(key).key, value: vec![7; bytes].into(), ..Default::default() }
}

fn txn(get: pb::RangeRequest) -> pb::TxnRequest {
    pb::TxnRequest { success: vec![pb::RequestOp { request: Some(request_op::Request::RequestRange(get)) }], ..Default::default() }
}

/// Writes `keys` values of `bytes` and stops the member, so that the next one reads them from its files.
fn fill(start: &Start, keys: usize, bytes: usize) {
    let mut server = start.serve();
    let client = Client::new(&server.client);
    (0..keys).for_each(|key| drop(client.call(client.kv().put(put(key, bytes))).unwrap()));
    drop(client);
    assert!(server.stop().success());
}

#[test]
fn network_threads_stop_reading_from_a_slow_disk() {
    const KEYS: usize = 40;
    const BYTES: usize = 200_000;
    let dir = tempfile::tempdir().unwrap();
    let (start, log) = (Start::at(&dir.path().join("data")), dir.path().join("reads"));
    fill(&start, 6 * KEYS, BYTES);
    let wrapper =
        vec!["env".into(), format!("LD_PRELOAD={}", shim("slow_reads").display()), format!("SLOW_READS_LOG={}", log.display())];
    // The store is above its quota, so admission reads the value that a put replaces.
    let quota = format!("--quota-backend-bytes={}", 6 * KEYS * BYTES);
    let server = Start { wrapper, ..start }.with(&[&quota, "--quota-protection=on", "--memory-limit=268435456"]).serve();
    let client = Client::new(&server.client);
    // The block cache holds 8 MiB of the 48 MB. Each kind of request has its own keys, from all over the store.
    let mut keys = (0..6).flat_map(|first| (first..6 * KEYS).step_by(6));
    let mut assert_offloaded = |name: &str, request: &mut dyn FnMut(usize)| {
        std::fs::write(&log, "").unwrap();
        keys.by_ref().take(KEYS).for_each(request);
        let threads = std::fs::read_to_string(&log).unwrap();
        let inline = threads.lines().filter(|thread| thread.starts_with("net-") || thread.starts_with("node-")).count();
        // Background work has cached a few values.
        assert!(threads.lines().count() >= KEYS / 2 && inline <= KEYS / 4, "{name} read on these threads:\n{threads}");
    };
    let delete =
        |key| client.call(client.kv().delete_range(pb::DeleteRangeRequest { key: get(key).key, ..Default::default() })).unwrap();

    assert_offloaded("a get", &mut |key| assert_eq!(client.call(client.kv().range(get(key))).unwrap().kvs.len(), 1));
    assert_offloaded("a transaction", &mut |key| assert!(client.call(client.kv().txn(txn(get(key)))).unwrap().succeeded));
    assert_offloaded("admission", &mut |key| drop(client.call(client.kv().put(put(key, BYTES))).unwrap()));
    assert_offloaded("apply", &mut |key| {
        let compare = pb::Compare { key: get(key).key, target: pb::compare::CompareTarget::Value.into(), ..Default::default() };
        let deletion = request_op::Request::RequestDeleteRange(pb::DeleteRangeRequest { key: get(key).key, ..Default::default() });
        let failure = vec![pb::RequestOp { request: Some(deletion) }];
        assert!(
            !client.call(client.kv().txn(pb::TxnRequest { compare: vec![compare], failure, success: vec![] })).unwrap().succeeded
        );
    });

    // With room in the store, no compaction removes a previous value.
    let revision = delete(6 * KEYS - 1).header.unwrap().revision;
    client.call(client.kv().compact(pb::CompactionRequest { revision, physical: true })).ok();
    let create = pb::WatchCreateRequest { key: "k".into(), range_end: prefix_end("k").into(), prev_kv: true, ..Default::default() };
    let requests = tokio_stream::once(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    let mut watch = client.call(WatchClient::new(client.channel.clone()).watch(requests)).unwrap();
    let mut next_response = || client.runtime.block_on(watch.next()).unwrap().unwrap();
    assert!(next_response().created);
    assert_offloaded("a watch", &mut |key| {
        delete(key);
        assert!(prost::Message::encoded_len(&next_response()) > BYTES);
    });
}

#[test]
fn concurrent_large_reads_of_one_connection_all_succeed() {
    const KEYS: usize = 30;
    const BYTES: usize = 1_000_000;
    let dir = tempfile::tempdir().unwrap();
    let start = Start::at(&dir.path().join("data")).with(&["--memory-limit=134217728"]);
    fill(&start, KEYS, BYTES);
    let server = start.serve();
    let client = Client::new(&server.client);
    for shape in ["get", "transaction", "list", "stream"] {
        let mut calls = JoinSet::new();
        for n in 0..400 {
            let (mut kv, one) = (client.kv(), get(n % KEYS));
            let list = pb::RangeRequest { range_end: get(n % KEYS + 1).key, ..one.clone() };
            let call = async move {
                use prost::Message;
                Ok::<_, tonic::Status>(match shape {
                    "get" => kv.range(one).await?.get_ref().encoded_len(),
                    "transaction" => kv.txn(txn(one)).await?.get_ref().encoded_len(),
                    "list" => kv.range(list).await?.get_ref().encoded_len(),
                    _ => kv.range_stream(list).await?.into_inner().message().await?.unwrap().encoded_len(),
                })
            };
            calls.spawn_on(call, client.runtime.handle());
        }
        for bytes in client.runtime.block_on(calls.join_all()) {
            assert!(bytes.unwrap_or_else(|error| panic!("a {shape} failed: {error}")) > BYTES);
        }
    }
}
