//! Watches through `quorate grpc-proxy`.

use quorate_client::proto::authpb::{Permission, permission};
use quorate_client::proto::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest, AuthUserGrantRoleRequest,
    AuthUserRevokeRoleRequest, CompactionRequest, WatchCreateRequest,
};
use quorate_client::{Client, EtcdError};

use super::harness::*;

const MEMBERS_WATCHES: (&str, &str) = ("/metrics", "etcd_debugging_mvcc_watcher_total");

/// Many watches of one range are one to the member, and each is told every event once.
#[tokio::test(flavor = "multi_thread")]
async fn equal_watches_are_one() {
    let (member, proxy) = Member::with_proxy(&[]).await;
    let client = proxy.client();
    put(&client, "k/before", "x").await;
    let mut streams = Vec::new();
    for _ in 0..50 {
        streams.push(watch(&proxy.client(), 0).await);
    }
    let mut put_at = Vec::new();
    for n in 0..20 {
        put_at.push(put(&client, &format!("k/{n}"), "x").await);
    }
    for stream in &mut streams {
        assert_eq!(revisions(stream, 20).await, put_at);
    }
    member.process.reaches(MEMBERS_WATCHES.0, MEMBERS_WATCHES.1, 1.0).await;
    assert_eq!(proxy.metric("/proxy/metrics", "etcd_grpc_proxy_watchers_coalescing_total").await, 49.0);
    drop(streams);
    member.process.reaches(MEMBERS_WATCHES.0, MEMBERS_WATCHES.1, 0.0).await;
}

/// A watch that begins in the past gets its history without a gap, and then shares the others' watch; one of another kind does not.
#[tokio::test(flavor = "multi_thread")]
async fn late_watches_catch_up_and_join() {
    let (member, proxy) = Member::with_proxy(&[]).await;
    let (client, direct) = (proxy.client(), member.process.client());
    let mut history = Vec::new();
    for n in 0..30 {
        history.push(put(&direct, &format!("k/{n}"), "x").await);
    }
    let mut now = watch(&client, 0).await;
    let mut late = Vec::new();
    for from in [1, 10, 20] {
        late.push((watch(&proxy.client(), history[from]).await, from));
    }
    member.process.reaches(MEMBERS_WATCHES.0, MEMBERS_WATCHES.1, 1.0).await;
    let last = put(&client, "k/last", "x").await;
    assert_eq!(revisions(&mut now, 1).await, [last]);
    for (stream, from) in &mut late {
        let wanted: Vec<i64> = history[*from..].iter().copied().chain([last]).collect();
        assert_eq!(revisions(stream, wanted.len()).await, wanted);
    }
    let with_previous = WatchCreateRequest { key: "k/".into(), range_end: "k0".into(), prev_kv: true, ..Default::default() };
    let mut other = client.watch(with_previous).await.expect("a stream");
    assert!(next(&mut other).await.created);
    member.process.reaches(MEMBERS_WATCHES.0, MEMBERS_WATCHES.1, 2.0).await;
    put(&client, "k/last", "y").await;
    assert!(next(&mut other).await.events[0].prev_kv.is_some());
}

/// Clients of a proxy whose member is killed and comes back miss nothing and are told nothing twice.
#[tokio::test(flavor = "multi_thread")]
async fn watches_outlive_their_member() {
    let (mut member, proxy) = Member::with_proxy(&[]).await;
    let client = proxy.client();
    let (mut one, mut other) = (watch(&client, 0).await, watch(&client, 0).await);
    let mut wanted = vec![put(&client, "k/a", "x").await];
    assert_eq!(revisions(&mut one, 1).await, wanted);
    member.process.restart();
    // The member itself is asked: it is there again, and the proxy is not told.
    wanted.push(put(&member.process.client(), "k/b", "x").await);
    wanted.push(put(&client, "k/c", "x").await);
    assert_eq!(revisions(&mut one, 2).await, wanted[1..]);
    assert_eq!(revisions(&mut other, 3).await, wanted);
}

/// What a member says of a watch's beginning reaches the client: a compacted one ends it, a range without keys is none.
#[tokio::test(flavor = "multi_thread")]
async fn beginnings_are_judged() {
    let (_member, proxy) = Member::with_proxy(&[]).await;
    let client = proxy.client();
    let mut last = 0;
    for n in 0..5 {
        last = put(&client, "k/a", &n.to_string()).await;
    }
    let mut there = watch(&client, 0).await;
    client.compact(CompactionRequest { revision: last, physical: true }).await.expect("a compaction");
    let mut old = watch(&client, 2).await;
    let ended = next(&mut old).await;
    assert!(ended.canceled && ended.compact_revision == last, "{ended:?}");
    let empty = WatchCreateRequest { key: "k".into(), range_end: "a".into(), ..Default::default() };
    let refused = next(&mut client.watch(empty).await.expect("a stream")).await;
    assert!(refused.created && refused.canceled && refused.watch_id == -1, "{refused:?}");
    let next_put = put(&client, "k/a", "y").await;
    assert_eq!(revisions(&mut there, 1).await, [next_put]);
}

/// Whoever asks how far its stream has come is told a revision no older than the question, after all events before it.
#[tokio::test(flavor = "multi_thread")]
async fn progress_is_told() {
    let (_member, proxy) = Member::with_proxy(&[]).await;
    let client = proxy.client();
    let mut stream = watch(&client, 0).await;
    let event = put(&client, "k/a", "x").await;
    let elsewhere = put(&client, "other", "x").await;
    stream.sender().progress().await.expect("a question");
    let (mut told, mut answer) = (Vec::new(), next(&mut stream).await);
    while answer.watch_id != -1 {
        told.push(answer.header.expect("a header").revision);
        assert_eq!(answer.events.len(), 1);
        answer = next(&mut stream).await;
    }
    assert_eq!(told.len(), 1, "the event of {event} came first");
    assert!(answer.header.expect("a header").revision >= elsewhere);
}

pub async fn user(root: &Client, name: &str, role: &str) {
    let add = AuthUserAddRequest { name: name.into(), password: "pw".into(), ..Default::default() };
    root.user_add(add).await.expect("a user");
    root.user_grant_role(AuthUserGrantRoleRequest { user: name.into(), role: role.into() }).await.expect("a role");
}

/// Watches are shared by people with different rights, and nobody is shown what its own do not allow, also when they change meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn rights_are_each_users_own() {
    let (_member, proxy) = Member::with_proxy(&[]).await;
    let open = proxy.client();
    for role in ["root", "reader", "nobody"] {
        open.role_add(AuthRoleAddRequest { name: role.into() }).await.expect("a role");
    }
    let perm = Permission { perm_type: permission::Type::Read.into(), key: "k/".into(), range_end: "k0".into() };
    open.role_grant_permission(AuthRoleGrantPermissionRequest { name: "reader".into(), perm: Some(perm) }).await.expect("a right");
    for (name, role) in [("root", "root"), ("ann", "reader"), ("ben", "reader"), ("eve", "nobody")] {
        user(&open, name, role).await;
    }
    open.auth_enable(AuthEnableRequest {}).await.expect("authentication");
    let root = proxy.client_as(Some("root"));
    let first = put(&root, "k/a", "secret").await;
    let (ann, ben, eve) = (proxy.client_as(Some("ann")), proxy.client_as(Some("ben")), proxy.client_as(Some("eve")));

    assert_eq!(values(&get(&ann, "k/a", true).await), ["secret"]);
    let request = quorate_client::proto::etcdserverpb::RangeRequest { key: "k/a".into(), serializable: true, ..Default::default() };
    assert_eq!(eve.range(request).await.unwrap_err().etcd(), Some(EtcdError::PermissionDenied));

    let (mut anns, mut bens) = (watch(&ann, 0).await, watch(&ben, 0).await);
    let create = WatchCreateRequest { key: "k/".into(), range_end: "k0".into(), start_revision: first, ..Default::default() };
    let refused = next(&mut eve.watch(create).await.expect("a stream")).await;
    assert!(refused.canceled && refused.events.is_empty() && refused.cancel_reason.ends_with("permission denied"), "{refused:?}");

    let revoke = AuthUserRevokeRoleRequest { name: "ann".into(), role: "reader".into() };
    root.user_revoke_role(revoke).await.expect("a role less");
    // Users and roles are looked at once a second, so she may be told of some more.
    let mut puts = Vec::new();
    let ended = loop {
        puts.push(put(&root, "k/a", "newer").await);
        match tokio::time::timeout(PATIENCE, anns.next()).await.expect("in time") {
            Ok(answer) if !answer.canceled => assert_eq!(answer.events.len(), 1),
            ended => break ended,
        }
    };
    // Her watch is canceled, or her stream ends, since her token went with her role.
    match ended {
        Ok(answer) => assert!(answer.events.is_empty(), "{answer:?}"),
        Err(e) => assert!(e.went_away(), "{e}"),
    }
    assert_eq!(revisions(&mut bens, puts.len()).await, puts);
}
