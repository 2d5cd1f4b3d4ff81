//! Reads, writes and transactions, held against etcd's answers.

use super::*;

/// Puts, reads, deletions and compactions carry etcd's headers, values and refusals.
#[tokio::test]
async fn keys() {
    let world = World::alone().await;
    let mut kv = world.kv();
    let header = kv.put(put("a", "1")).await.unwrap().into_inner().header.unwrap();
    assert_eq!((header.cluster_id, header.member_id, header.revision), (CLUSTER, MEMBER, 2));
    assert!(header.raft_term > 0);
    let answer = kv.put(pb::PutRequest { prev_kv: true, ..put("a", "2") }).await.unwrap().into_inner();
    assert_eq!(value(&answer.prev_kv.unwrap()), "1");
    let answer = kv.range(pb::RangeRequest { revision: 2, ..get("a") }).await.unwrap().into_inner();
    assert_eq!((answer.header.unwrap().revision, answer.count, value(&answer.kvs[0])), (3, 1, "1".into()));
    let future = kv.range(pb::RangeRequest { revision: 9, ..get("a") }).await;
    refused(future, Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision");
    refused(kv.put(put("", "")).await, Code::InvalidArgument, "etcdserver: key is not provided");
    let large = kv.put(put("k", &"x".repeat(1536 * 1024))).await;
    refused(large, Code::InvalidArgument, "etcdserver: request is too large");
    let larger = kv.put(put("k", &"x".repeat(3 << 20))).await;
    refused(larger, Code::ResourceExhausted, "grpc: received message larger than max (3145736 vs. 2097152)");
    let deletion = pb::DeleteRangeRequest { key: "a".into(), prev_kv: true, ..Default::default() };
    let answer = kv.delete_range(deletion).await.unwrap().into_inner();
    assert_eq!((answer.deleted, answer.prev_kvs.len(), answer.header.unwrap().revision), (1, 1, 4));
    let answer = kv.compact(pb::CompactionRequest { revision: 3, physical: true }).await.unwrap().into_inner();
    assert_eq!(answer.header.unwrap().revision, 4);
    let again = kv.compact(pb::CompactionRequest { revision: 3, physical: false }).await;
    refused(again, Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted");
    // Every call the handlers saw was counted once; the oversize one never reached a handler.
    let puts = world.row(Method::Put);
    assert_eq!((puts.started, puts.handled[Code::Ok as usize], puts.handled[Code::InvalidArgument as usize]), (4, 2, 2));
    world.stop().await;
}

/// The shapes kube-apiserver sends: compare on a mod revision, then put, else the current pair in the same answer.
#[tokio::test]
async fn transactions() {
    let world = World::alone().await;
    let mut kv = world.kv();
    kv.put(put("a", "1")).await.unwrap();
    let compare = pb::Compare {
        key: "a".into(),
        target: pb::compare::CompareTarget::Mod.into(),
        target_union: Some(pb::compare::TargetUnion::ModRevision(2)),
        ..Default::default()
    };
    let read = concurrency::range(get("a"));
    let update = pb::TxnRequest {
        compare: vec![compare],
        success: vec![concurrency::put(&"a".into(), "2".into(), 0)],
        failure: vec![read.clone()],
    };
    let answer = kv.txn(update.clone()).await.unwrap().into_inner();
    assert_eq!((answer.succeeded, answer.header.unwrap().revision), (true, 3));
    let answer = kv.txn(update).await.unwrap().into_inner();
    assert!(!answer.succeeded);
    let Some(pb::response_op::Response::ResponseRange(inner)) = &answer.responses[0].response else { panic!("{answer:?}") };
    assert_eq!(value(&inner.kvs[0]), "2");
    assert_eq!(inner.header, Some(pb::ResponseHeader { revision: 3, ..Default::default() }));
    let before = world.row(Method::Txn).handled[0];
    let answer = kv.txn(pb::TxnRequest { success: vec![read], ..Default::default() }).await.unwrap().into_inner();
    assert_eq!((answer.succeeded, answer.header.unwrap().revision, answer.responses.len()), (true, 3, 1));
    assert_eq!(world.row(Method::Txn).handled[0], before + 1);
    world.stop().await;
}

/// The metrics of keys count as etcd's do: a transaction is an access of more than one step, a deletion counts once.
#[tokio::test]
async fn counted_transactions() {
    let world = World::alone().await;
    let mut kv = world.kv();
    let counts = || {
        let stats = &world.node.handle().store().stats;
        (stats.txns.load(std::sync::atomic::Ordering::Relaxed), stats.deletes.load(std::sync::atomic::Ordering::Relaxed))
    };
    let of = |success: Vec<pb::RequestOp>| pb::TxnRequest { success, ..Default::default() };
    let (one, two) = (|| concurrency::put(&"a".into(), "1".into(), 0), || concurrency::put(&"b".into(), "1".into(), 0));
    kv.put(put("a", "1")).await.unwrap();
    kv.txn(of(vec![one()])).await.unwrap();
    kv.txn(of(vec![concurrency::range(get("a"))])).await.unwrap();
    assert_eq!(counts(), (0, 0));
    kv.txn(of(vec![one(), two()])).await.unwrap();
    kv.txn(of(vec![concurrency::range(get("a")), concurrency::range(get("b"))])).await.unwrap();
    assert_eq!(counts(), (2, 0));
    kv.put(pb::PutRequest { prev_kv: true, ..put("a", "2") }).await.unwrap();
    assert_eq!(counts(), (3, 0));
    let both = pb::DeleteRangeRequest { key: "a".into(), range_end: "c".into(), ..Default::default() };
    assert_eq!(kv.delete_range(both.clone()).await.unwrap().into_inner().deleted, 2);
    kv.delete_range(both).await.unwrap();
    assert_eq!(counts(), (3, 2));
    world.stop().await;
}

/// The chunks of a streamed range add up to what a range answers, whatever the limit, and only the last has a header.
#[tokio::test]
async fn streamed_range_equals_range() {
    let world = World::start(1, |limits, _| limits.max_request_bytes = 4096).await;
    let mut kv = world.kv();
    for n in 0..120 {
        kv.put(put(&format!("k{n:04}"), &"v".repeat(3 * n))).await.unwrap();
    }
    for limit in [0, 1, 10, 11, 57, 119, 120, 121] {
        let query = pb::RangeRequest { key: "k".into(), range_end: "l".into(), limit, ..Default::default() };
        let whole = kv.range(query.clone()).await.unwrap().into_inner();
        let mut stream = kv.range_stream(query).await.unwrap().into_inner();
        let (mut merged, mut chunks) = (pb::RangeResponse::default(), 0);
        while let Some(chunk) = stream.next().await {
            assert!(merged.header.is_none(), "a chunk after the last");
            let chunk = chunk.unwrap().range_response.unwrap();
            merged.kvs.extend(chunk.kvs);
            (merged.header, merged.more, merged.count) = (chunk.header, chunk.more, chunk.count);
            chunks += 1;
        }
        assert_eq!(merged, whole, "limit {limit}");
        assert!(limit != 0 || chunks > 3, "{chunks} chunks");
    }
    let count = pb::RangeRequest { key: "k".into(), range_end: "l".into(), count_only: true, ..Default::default() };
    let mut stream = kv.range_stream(count).await.unwrap().into_inner();
    let only = stream.next().await.unwrap().unwrap().range_response.unwrap();
    assert_eq!((only.count, only.kvs.len(), only.header.unwrap().revision), (120, 0, 121));
    assert!(stream.next().await.is_none());
    world.stop().await;
}
