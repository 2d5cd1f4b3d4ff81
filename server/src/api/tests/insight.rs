//! What a member tells of its store and of its clients, held against a count that the test keeps itself.

use std::collections::BTreeMap;

use super::*;
use quorate_proto::insight::{self, insight_client::InsightClient};

async fn usage(world: &World, limit: u32) -> insight::UsageResponse {
    let mut client = InsightClient::new(world.channel.clone());
    let mut answers = client.usage(insight::UsageRequest { limit, ..Default::default() }).await.unwrap().into_inner();
    let mut last = None;
    while let Some(answer) = answers.message().await.unwrap() {
        last = Some(answer);
    }
    last.expect("an answer")
}

/// Sizes are those of what was written, by group, old versions apart, and together what the quota counts.
#[tokio::test]
async fn usage_adds_up() {
    let world = World::alone().await;
    let mut kv = world.kv();
    let mut expected: BTreeMap<String, (u64, u64, u64)> = BTreeMap::new();
    let mut newest: BTreeMap<String, u64> = BTreeMap::new();
    let mut revision = 0;
    for round in 0..120usize {
        let group = ["/registry/pods/a/", "/registry/pods/b/", "/registry/minions/", "/app/"][round % 4];
        let key = format!("{group}{}", round % 12);
        let value = "x".repeat(round * 11);
        revision = kv.put(put(&key, &value)).await.unwrap().into_inner().header.unwrap().revision;
        let stored = kv.range(get(&key)).await.unwrap().into_inner().kvs[0].0.len() as u64 + 17;
        let sum = expected.entry(group.to_string()).or_default();
        let old = newest.insert(key, stored);
        sum.0 += u64::from(old.is_none());
        sum.1 = sum.1 + stored - old.unwrap_or(0);
        sum.2 += old.unwrap_or(0);
    }
    let told = usage(&world, 100).await;
    let sizes = |told: &insight::UsageResponse| -> BTreeMap<String, (u64, u64, u64)> {
        let group = |group: &insight::GroupSizes| {
            let sizes = group.sizes.unwrap();
            (String::from_utf8(group.prefix.to_vec()).unwrap(), (sizes.keys, sizes.bytes, sizes.old_bytes))
        };
        told.groups.iter().map(group).collect()
    };
    assert_eq!(sizes(&told), expected);
    let total = told.total.unwrap();
    assert_eq!(total.bytes + total.old_bytes, world.node.handle().store().quota_usage());
    assert_eq!((total.writes, total.written_bytes), (120, total.bytes + total.old_bytes));
    let (largest, size) = newest.iter().max_by_key(|(_, size)| **size).unwrap();
    assert_eq!((&told.biggest[0].key[..], told.biggest[0].bytes), (largest.as_bytes(), *size));

    // After a compaction there is nothing old, and what is written counts anew.
    kv.compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
    kv.delete_range(pb::DeleteRangeRequest { key: "/app/3".into(), ..Default::default() }).await.unwrap();
    let gone = newest["/app/3"];
    for sum in expected.values_mut() {
        sum.2 = 0;
    }
    let app = expected.get_mut("/app/").unwrap();
    *app = (app.0 - 1, app.1 - gone, gone);
    let told = usage(&world, 100).await;
    let deletion = told.most_written[0].clone();
    expected.get_mut("/app/").unwrap().2 += deletion.bytes;
    assert_eq!((sizes(&told), told.compacted), (expected, revision));
    assert_eq!((&deletion.key[..], deletion.writes, told.total.unwrap().writes), (&b"/app/3"[..], 1, 1));
    world.stop().await;
}

/// Clients' calls are told by group, once, and only what happened: writes that were refused are none.
#[tokio::test]
async fn activity_adds_up() {
    let world = World::alone().await;
    let request = insight::ActivityRequest { interval_ms: 300, limit: 100, ..Default::default() };
    let mut told = InsightClient::new(world.channel.clone()).activity(request).await.unwrap().into_inner();
    let mut watches = WatchClient::new(world.channel.clone());
    let create =
        pb::WatchCreateRequest { key: "/registry/pods/".into(), range_end: "/registry/pods0".into(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
    let mut events = watches.watch(tokio_stream::iter([create]).chain(tokio_stream::pending())).await.unwrap().into_inner();
    events.message().await.unwrap();
    // The first interval may have begun before anything was asked.
    told.message().await.unwrap();
    let mut kv = world.kv();
    for round in 0..10 {
        kv.put(put(&format!("/registry/pods/a/{round}"), "12345")).await.unwrap();
        kv.range(get("/app/x")).await.unwrap();
        kv.put(put("", "refused")).await.unwrap_err();
    }
    let (mut pods, mut reads, mut all, mut failed) = (insight::Calls::default(), 0, 0, 0);
    while pods.writes < 10 || reads < 10 || failed < 10 {
        let answer = told.message().await.unwrap().unwrap();
        all += answer.total.unwrap().writes;
        assert!(answer.milliseconds >= 300 && answer.watchers == 1, "{answer:?}");
        for group in answer.groups {
            let calls = group.calls.unwrap();
            match &group.prefix[..] {
                b"/registry/pods/a/" => {
                    assert_eq!(group.watchers, 1);
                    pods.writes += calls.writes;
                    pods.written_bytes += calls.written_bytes;
                }
                b"/app/" => {
                    assert_eq!(group.watchers, 0);
                    reads += calls.reads;
                }
                _ => {
                    failed += calls.failed;
                    assert_eq!(calls, insight::Calls { failed: calls.failed, ..Default::default() });
                }
            }
        }
    }
    assert_eq!((pods.writes, pods.written_bytes, reads, all), (10, 10 * ("/registry/pods/a/0".len() as u64 + 5), 10, 10));
    world.stop().await;
}
