//! Answers and events that are not in memory as a whole are what they would be if they were.

use super::*;
use crate::api::key_answer::{KeyAnswer, PIECE};
use crate::net::{ConnInfo, Remote};
use bytes::Bytes;
use pb::{request_op::Request as Ask, response_op::Response as Told};
use prost::Message;
use quorate_proto::RawKv;
use quorate_proto::mvccpb::event::EventType;

fn kv(world: &World) -> KvClient<Channel> {
    world.kv().max_decoding_message_size(usize::MAX)
}

fn txn(ops: impl IntoIterator<Item = Ask>) -> pb::TxnRequest {
    pb::TxnRequest { success: ops.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect(), ..Default::default() }
}

fn all() -> pb::RangeRequest {
    pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() }
}

fn delete_all() -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true }
}

/// Writes so many keys from `k` on, and gives their pairs as the store has them.
async fn fill(world: &World, keys: usize, key_bytes: usize, value_bytes: usize) -> Vec<RawKv> {
    let numbers: Vec<_> = (0..keys).collect();
    for some in numbers.chunks(50) {
        let one = |n: &usize| Ask::RequestPut(put(&format!("k{n:0key_bytes$}"), &"v".repeat(value_bytes + n % 100)));
        kv(world).txn(txn(some.iter().map(one))).await.unwrap();
    }
    world.node.handle().store().range(&decode::range(all()).unwrap()).unwrap().kvs
}

/// Asks past the router, and reads nothing yet.
async fn call(world: &World, method: &str, request: &impl Message) -> quorate_http2::UnaryAnswer {
    let client = ConnInfo { listener: "client", remote: Remote::Unix, tls: false, common_name: None };
    let method = world.unary.method(&format!("/etcdserverpb.KV/{method}")).unwrap();
    let body = [&[0], &(request.encoded_len() as u32).to_be_bytes()[..], &request.encode_to_vec()].concat();
    let call = world.unary.call(method, Arc::default(), Arc::new(client), body.into(), None);
    world.memory.open(None).request(0).scope(call).await.unwrap()
}

/// Asks past the router; the answer's bytes are those that an encoder of whole messages makes.
async fn directly<R: Message + Default>(world: &World, method: &str, request: &impl Message) -> R {
    decoded(call(world, method, request).await).await
}

async fn decoded<R: Message + Default>(answer: quorate_http2::UnaryAnswer) -> R {
    let mut bytes = answer.first.to_vec();
    if let Some(mut rest) = answer.rest {
        while let Some(piece) = rest.next().await {
            bytes.extend(piece.unwrap());
        }
    }
    assert_eq!((bytes[0], u32::from_be_bytes(bytes[1..5].try_into().unwrap()) as usize), (0, bytes.len() - 5));
    let answer = R::decode(&bytes[5..]).unwrap();
    assert!(answer.encode_to_vec() == bytes[5..]);
    answer
}

/// The lists of an answer, one after the other.
fn lists(answer: pb::TxnResponse) -> Vec<Vec<RawKv>> {
    let of = |op: pb::ResponseOp| match op.response.unwrap() {
        Told::ResponseRange(range) => vec![range.kvs],
        Told::ResponseDeleteRange(deletion) => vec![deletion.prev_kvs],
        Told::ResponseTxn(nested) => lists(nested),
        Told::ResponsePut(_) => Vec::new(),
    };
    answer.responses.into_iter().flat_map(of).collect()
}

fn keys(pairs: &[RawKv]) -> Vec<Bytes> {
    pairs.iter().map(|pair| pair.decode().unwrap().key).collect()
}

/// However many pairs there are and however long, the pieces together are what the answer is as a whole.
#[tokio::test]
async fn pieces_of_an_answer() {
    let world = World::alone().await;
    for lengths in [&[][..], &[0], &[10; 20_000], &[PIECE, 1, PIECE - 1, 3 * PIECE], &[1 << 20; 3]] {
        let pairs = lengths.iter().enumerate().map(|(at, length)| RawKv(vec![at as u8; *length].into()));
        let answer = pb::RangeResponse { kvs: pairs.collect(), more: true, count: 9, ..Default::default() };
        let whole = answer.encode_to_vec();
        let sent = KeyAnswer::from(answer).encode(&world.ctx).unwrap();
        let mut pieces = vec![sent.first];
        if let Some(rest) = sent.rest {
            pieces.extend(rest.map(Result::unwrap).collect::<Vec<_>>().await);
        }
        assert!(pieces.iter().all(|piece| !piece.is_empty()));
        assert!(pieces.concat() == [&[0], &(whole.len() as u32).to_be_bytes()[..], &whole].concat(), "{} pairs", lengths.len());
    }
    world.stop().await;
}

/// A list is the same whether memory has room for its pairs or they are read while they are sent, by itself or in a transaction that reads.
#[tokio::test]
async fn lists_with_and_without_room() {
    for memory in [8 << 20, 300_000, 0] {
        let mut world = World::alone().await;
        world.leave_room(memory);
        let mut pairs = fill(&world, 150, 4, 700).await;
        kv(&world).put(put("kz", &"v".repeat(200_000))).await.unwrap();
        pairs.extend(kv(&world).range(get("kz")).await.unwrap().into_inner().kvs);
        for (range_end, limit, listed, count) in [("l", 0, 151, 151), ("k0003", 0, 3, 3), ("l", 140, 140, 151), ("k0", 0, 0, 0)] {
            let query = pb::RangeRequest { range_end: range_end.into(), limit, ..all() };
            let answer: pb::RangeResponse = directly(&world, "Range", &query).await;
            assert!(answer.kvs == pairs[..listed], "{memory} bytes of memory, up to {range_end}");
            assert_eq!((answer.count, answer.more, answer.header.unwrap().revision), (count, limit > 0, 5));
            assert!(kv(&world).range(query.clone()).await.unwrap().into_inner() == answer);
            let both = txn([Ask::RequestRange(query), Ask::RequestRange(get("k0001")), Ask::RequestRange(all())]);
            let answer: pb::TxnResponse = directly(&world, "Txn", &both).await;
            assert!(kv(&world).txn(both).await.unwrap().into_inner() == answer);
            assert!(lists(answer) == [&pairs[..listed], &pairs[1..2], &pairs]);
        }
        world.stop().await;
    }
}

#[tokio::test]
async fn large_single_pairs_of_a_read_only_transaction_stay_within_the_account() {
    let mut world = World::alone().await;
    world.leave_room(100_000);
    let pairs = fill(&world, 50, 4, 30_000).await;
    let mut gets: Vec<_> = (0..50).map(|n| Ask::RequestRange(get(&format!("k{n:04}")))).collect();
    gets.push(Ask::RequestRange(pb::RangeRequest { limit: 1, ..all() }));
    let before = world.memory.used();
    let response = call(&world, "Txn", &txn(gets)).await;
    assert!(world.memory.used() < before + 200_000);
    assert!(lists(decoded(response).await).concat() == [&pairs[..], &pairs[..1]].concat());
    world.stop().await;
}

/// Each list of a transaction that writes shows its own moment, though it is read when all is over; so does what a deletion took.
#[tokio::test]
async fn lists_of_writes() {
    let world = World::alone().await;
    let pairs = fill(&world, 600, 3000, 2000).await;
    let keys_only = Ask::RequestRange(pb::RangeRequest { keys_only: true, ..all() });
    let nested = txn([keys_only.clone(), Ask::RequestRange(all()), Ask::RequestDeleteRange(delete_all())]);
    let ops = [keys_only, Ask::RequestPut(put("a", "1")), Ask::RequestTxn(nested), Ask::RequestRange(all())];
    let told = lists(directly(&world, "Txn", &txn(ops)).await);
    assert!(told[0] == told[1] && keys(&told[0]) == keys(&pairs) && value(&told[0][599]).is_empty());
    assert!(told[2..] == [&pairs[..], &pairs, &[]]);

    let pairs = fill(&world, 600, 4, 5000).await;
    let answer = kv(&world).delete_range(delete_all()).await.unwrap().into_inner();
    assert!(answer.deleted == 600 && answer.prev_kvs == pairs);
    world.stop().await;
}

#[tokio::test]
async fn transaction_returns_single_and_previous_pairs_beyond_its_budget() {
    for memory in [8 << 20, 0] {
        let mut world = World::alone().await;
        world.leave_room(memory);
        let pairs = fill(&world, 3, 4, 400_000).await;
        let gets = || ["k0000", "k0001", "k0002", "missing"].map(|key| Ask::RequestRange(get(key)));
        let replace = Ask::RequestPut(pb::PutRequest { prev_kv: true, ..put("k0001", "new") });
        let request = txn(gets().into_iter().chain([replace]).chain(gets()));
        let response = if memory == 0 {
            let caller = crate::api::authz::Caller::default();
            crate::api::kv::txn(&world.ctx, caller, request).await.unwrap()
        } else {
            directly(&world, "Txn", &request).await
        };
        assert!(matches!(&response.responses[4].response, Some(Told::ResponsePut(put)) if put.prev_kv.as_ref() == Some(&pairs[1])));
        let lists = lists(response);
        assert!(lists[..5] == [&pairs[..1], &pairs[1..2], &pairs[2..], &[], &pairs[..1]]);
        assert_eq!(value(&lists[5][0]), "new");
        assert!(lists[6..] == [&pairs[2..], &[]]);
        world.stop().await;
    }
}

#[tokio::test]
async fn oversized_selection_fails_only_the_response_of_a_write() {
    let world = World::alone().await;
    fill(&world, 100, 4, 1000).await;
    world.node.handle().store().set_max_selection_bytes(5000);
    let by_value = pb::RangeRequest { sort_target: pb::range_request::SortTarget::Value.into(), ..all() };
    for query in [by_value.clone(), pb::RangeRequest { keys_only: true, limit: 90, ..all() }] {
        assert_eq!(kv(&world).range(query).await.unwrap_err().code(), Code::ResourceExhausted);
    }
    for query in [all(), pb::RangeRequest { keys_only: true, ..all() }, pb::RangeRequest { limit: 2, ..by_value.clone() }] {
        assert_eq!(kv(&world).range(query).await.unwrap().into_inner().count, 100);
    }
    let ops = [Ask::RequestPut(put("a", "1")), Ask::RequestRange(by_value), Ask::RequestPut(put("b", "2"))];
    let error = kv(&world).txn(txn(ops)).await.unwrap_err();
    assert!(error.message().contains("was applied") && error.message().contains("too large to select"), "{error}");
    assert_eq!(kv(&world).range(get("b")).await.unwrap().into_inner().count, 1);
    world.stop().await;
}

async fn compact_physically(world: &World) {
    let revision = world.node.handle().store().revision();
    kv(world).compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
}

fn is_swept(world: &World) -> bool {
    let store = world.node.handle().store();
    store.swept_revision() == store.compact_revision()
}

async fn wait_for_sweep(world: &World) {
    let swept = async {
        while !is_swept(world) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), swept).await.expect("the sweep runs once no reader needs its rows");
}

/// Covers a write and a list, each with and without room in the response memory.
#[tokio::test]
async fn response_in_transit_survives_a_physical_compaction() {
    let take = txn([Ask::RequestDeleteRange(delete_all()), Ask::RequestPut(put("taken", "yes"))]);
    for (request, memory) in [take, txn([Ask::RequestRange(all())])].iter().flat_map(|txn| [(txn, 0), (txn, 64 << 20)]) {
        let mut world = World::alone().await;
        world.leave_room(memory);
        let pairs = fill(&world, 600, 4, 20_000).await;
        // Moves the pairs out of the memtable, whose values the response would keep alive.
        compact_physically(&world).await;
        let response = call(&world, "Txn", request).await;
        kv(&world).delete_range(pb::DeleteRangeRequest { prev_kv: false, ..delete_all() }).await.unwrap();
        kv(&world).put(put("other", "1")).await.unwrap();
        compact_physically(&world).await;
        assert_eq!(is_swept(&world), memory > 0, "only a response outside memory delays the sweep");
        assert!(lists(decoded(response).await) == [pairs]);
        wait_for_sweep(&world).await;
        world.stop().await;
    }
}

#[tokio::test]
async fn stalled_watcher_does_not_fill_the_quota() {
    let world = World::start(1, |limits, _| limits.quota_bytes = 32 << 20).await;
    let _stalled = watch(&world, 0, false, false).await;
    // The stalled stream must not use up the flow-control window of the writer's connection.
    let mut writer = KvClient::connect(world.url.clone()).await.unwrap();
    for number in 1..=600 {
        let revision = writer.put(put("k", &"v".repeat(100 << 10))).await.unwrap().into_inner().header.unwrap().revision;
        if number % 40 == 0 {
            writer.compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
        }
    }
    world.stop().await;
}

/// Covers the three large writes: a range deletion, a transaction and a lease revocation.
#[tokio::test]
async fn compaction_after_a_large_deletion_cancels_no_watch() {
    const KEYS: usize = 20_000;
    for kind in ["range", "txn", "lease"] {
        let world = World::alone().await;
        let mut leases = pb::lease_client::LeaseClient::new(world.channel.clone());
        let lease = leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.unwrap().into_inner().id;
        for first in (0..KEYS).step_by(125) {
            let one = |n| Ask::RequestPut(pb::PutRequest { lease, ..put(&format!("k{n:05}"), "v") });
            kv(&world).txn(txn((first..first + 125).map(one))).await.unwrap();
        }
        let mut inside = watch(&world, 0, false, false).await;
        let mut outside = watch_with(&world, pb::WatchCreateRequest { key: "app".into(), ..Default::default() }).await;
        let deletion = pb::DeleteRangeRequest { prev_kv: false, ..delete_all() };
        let deleted = match kind {
            "range" => kv(&world).delete_range(deletion).await.map(drop),
            "txn" => kv(&world).txn(txn([Ask::RequestDeleteRange(deletion)])).await.map(drop),
            _ => leases.lease_revoke(pb::LeaseRevokeRequest { id: lease }).await.map(drop),
        };
        deleted.unwrap();
        kv(&world).put(put("other", "1")).await.unwrap();
        let revision = world.node.handle().store().revision();
        kv(&world).compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
        kv(&world).put(put("app", "1")).await.unwrap();
        assert_eq!(inside.next().await.unwrap().unwrap().events.len(), KEYS, "{kind}");
        assert_eq!(outside.next().await.unwrap().unwrap().events.len(), 1, "{kind}");
        wait_for_sweep(&world).await;
        world.stop().await;
    }
}

/// A watch of all keys from `start_revision` on, once it is created.
async fn watch(world: &World, start_revision: i64, fragment: bool, prev_kv: bool) -> tonic::Streaming<pb::WatchResponse> {
    let (key, range_end) = ("k".into(), "l".into());
    watch_with(world, pb::WatchCreateRequest { key, range_end, start_revision, fragment, prev_kv, ..Default::default() }).await
}

async fn watch_with(world: &World, create: pb::WatchCreateRequest) -> tonic::Streaming<pb::WatchResponse> {
    let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
    let mut client = WatchClient::new(world.channel.clone()).max_decoding_message_size(usize::MAX);
    let mut stream = client.watch(tokio_stream::once(create).chain(tokio_stream::pending())).await.unwrap().into_inner();
    assert!(stream.next().await.unwrap().unwrap().created);
    stream
}

/// A long revision reaches a watcher as one message, or in fragments, between the revisions around it: as it happens and from the history.
#[tokio::test]
async fn events_of_a_long_revision() {
    for (count, key_bytes, value_bytes) in [(1500, 2000, 0), (300, 4, 20_000)] {
        let world = World::alone().await;
        let pairs = fill(&world, count, key_bytes, value_bytes).await;
        let revision = world.node.handle().store().revision() + 1;
        let watch = |fragment, prev_kv| watch(&world, revision, fragment, prev_kv);
        let mut live = Some(watch(false, true).await);
        kv(&world).delete_range(pb::DeleteRangeRequest { prev_kv: false, ..delete_all() }).await.unwrap();
        kv(&world).put(put("kz", "1")).await.unwrap();
        for (fragment, prev_kv) in [(false, true), (false, true), (true, true), (false, false)] {
            let mut stream = match live.take() {
                Some(stream) => stream,
                None => watch(fragment, prev_kv).await,
            };
            let mut answers = vec![stream.next().await.unwrap().unwrap()];
            while answers.last().unwrap().fragment {
                answers.push(stream.next().await.unwrap().unwrap());
            }
            assert_eq!(answers.len() > 1, fragment);
            assert!(!fragment || answers.iter().all(|answer| answer.encoded_len() <= 2 << 20));
            let mut events: Vec<_> = answers.into_iter().flat_map(|answer| answer.events).collect();
            if events.len() == count {
                events.extend(stream.next().await.unwrap().unwrap().events);
            }
            assert_eq!((events.len(), value(events.pop().unwrap().kv.as_ref().unwrap())), (count + 1, "1".to_owned()));
            for (event, pair) in events.iter().zip(&pairs) {
                let gone = event.kv.as_ref().unwrap().decode().unwrap();
                assert_eq!(
                    (event.r#type(), gone.mod_revision, gone.key),
                    (EventType::Delete, revision, pair.decode().unwrap().key)
                );
                assert!(event.prev_kv.as_ref() == prev_kv.then_some(pair));
            }
        }
        world.stop().await;
    }
}

#[tokio::test]
async fn long_revision_in_transit_survives_a_physical_compaction() {
    let world = World::alone().await;
    let pairs = fill(&world, 600, 4, 20_000).await;
    let deletion = pb::DeleteRangeRequest { prev_kv: false, ..delete_all() };
    let revision = kv(&world).delete_range(deletion).await.unwrap().into_inner().header.unwrap().revision;
    // The client does not read, so the message stops where its window is full.
    let mut stream = watch(&world, revision, false, true).await;
    while world.row(Method::Watch).sent < 2 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    compact_physically(&world).await;
    assert!(!is_swept(&world));
    let events = stream.next().await.unwrap().unwrap().events;
    assert!(events.into_iter().map(|event| event.prev_kv.unwrap()).eq(pairs));
    wait_for_sweep(&world).await;
    let events = watch(&world, revision, false, true).await.next().await.unwrap().unwrap().events;
    assert!(events.len() == 600 && events.iter().all(|event| event.prev_kv.is_none()));
    world.stop().await;
}
