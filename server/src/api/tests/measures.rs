//! What the API layer tells of sizes, slow reads and broken streams, held against etcd's meaning of it.

use super::*;
use crate::telemetry::{Family, Metrics};

/// A member whose limits and metrics a test has a hand on.
async fn measured(edit: impl FnOnce(&mut Limits, &mut Fixed)) -> (World, Arc<Metrics>) {
    let mut metrics = None;
    let world = World::start_edited(1, edit, |context| metrics = Some(context.metrics.clone())).await;
    (world, metrics.unwrap())
}

/// The size that clients are told is the one that the quota is held against: when a write is refused, that write alone was missing.
/// What compaction removes no longer counts, and what is in use is never more than the size.
#[tokio::test]
async fn sizes_are_the_quotas() {
    const QUOTA: i64 = 100_000;
    let world = World::start(1, |limits, _| limits.quota_bytes = QUOTA).await;
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    let mut sizes = async || {
        let status = maintenance.status(pb::StatusRequest {}).await.unwrap().into_inner();
        assert!((1..=status.db_size).contains(&status.db_size_in_use), "{status:?}");
        assert_eq!((status.db_size.max(1), status.db_size_quota), (world.node.handle().store().quota_usage().max(1) as i64, QUOTA));
        status.db_size
    };
    sizes().await;
    let write = put("k", &"x".repeat(2000));
    let cost = quota::put_cost(&write) as i64;
    let mut revision = 1;
    let refusal = loop {
        match world.kv().put(write.clone()).await {
            Ok(answer) => revision = answer.into_inner().header.unwrap().revision,
            Err(status) => break status,
        }
    };
    assert_eq!(refusal.code(), Code::ResourceExhausted);
    let full = sizes().await;
    assert!((QUOTA - cost..QUOTA).contains(&full), "refused {cost} bytes at {full} of {QUOTA}");
    world.kv().compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
    let compacted = sizes().await;
    assert!(compacted < 2 * cost, "{compacted} bytes for one version");
    world.stop().await;
}

/// A read that takes longer than a command may is counted as one, as in etcd.
#[tokio::test]
async fn slow_reads_are_counted() {
    for (slow_read, counted) in [(Duration::ZERO, 2), (Duration::from_secs(60), 0)] {
        let (world, metrics) = measured(|limits, _| limits.slow_read = slow_read).await;
        world.kv().range(get("k")).await.unwrap();
        let read = pb::TxnRequest { success: vec![concurrency::range(get("k"))], ..Default::default() };
        world.kv().txn(read).await.unwrap();
        assert_eq!(metrics.slow_apply.get(), counted);
        world.stop().await;
    }
}

/// A message that cannot be taken is a failure of its stream; a client that goes away is none.
#[tokio::test]
async fn broken_streams_are_counted() {
    let (world, metrics) = measured(|limits, _| limits.max_request_bytes = 1000).await;
    let watch = |key: usize| {
        let create = pb::WatchCreateRequest { key: vec![b'k'; key].into(), ..Default::default() };
        pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) }
    };
    let failures = || metrics.stream_failures.of(&["watch", "receive"]).get();
    let mut client = WatchClient::new(world.channel.clone());
    let (requests, stream) = mpsc::channel(1);
    requests.send(watch(1)).await.unwrap();
    let mut answers = client.watch(ReceiverStream::new(stream)).await.unwrap().into_inner();
    assert!(answers.message().await.unwrap().unwrap().created);
    drop((requests, answers));
    let streams = world.hub.counters();
    while streams.streams() > 0 {
        tokio::task::yield_now().await;
    }
    assert_eq!(failures(), 0);
    let larger = ReceiverStream::new({
        let (requests, stream) = mpsc::channel(1);
        requests.send(watch(1000 + MESSAGE_OVERHEAD_BYTES)).await.unwrap();
        stream
    });
    let mut answers = client.watch(larger).await.unwrap().into_inner();
    assert!(answers.message().await.is_err());
    assert_eq!(failures(), 1);
    world.stop().await;
}
