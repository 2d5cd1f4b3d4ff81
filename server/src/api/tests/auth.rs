//! Users and roles over a real member: signing in, and what each may do.

use super::*;
use quorate_proto::authpb::{Permission, UserAddOptions, permission::Type};

impl World {
    /// A member whose cluster knows users; root, ann (reads and writes `a` up to `c`), and bob (reads `a`) have their names for
    /// passwords, and authentication is on. Gives their tokens.
    async fn with_users() -> (World, [String; 3]) {
        let world = World::knowing_users(|_| {}).await;
        let mut auth = world.auth();
        for name in ["root", "ann", "bob"] {
            let request = pb::AuthUserAddRequest { name: name.into(), password: name.into(), ..Default::default() };
            auth.user_add(request).await.unwrap();
            auth.role_add(pb::AuthRoleAddRequest { name: name.into() }).await.unwrap();
            auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() }).await.unwrap();
        }
        for (name, kind, key, end) in [("ann", Type::Readwrite, "a", "c"), ("bob", Type::Read, "a", "")] {
            auth.role_grant_permission(allow(name, kind, key, end)).await.unwrap();
        }
        auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
        let tokens = [world.sign_in("root").await, world.sign_in("ann").await, world.sign_in("bob").await];
        (world, tokens)
    }

    async fn knowing_users(edit: impl FnOnce(&mut Context)) -> World {
        let world = World::start_edited(1, |_, _| {}, edit).await;
        let version = entry::ClusterVersion { version: "3.7.0".into() };
        world.node.handle().propose(entry::Command { op: Some(entry::command::Op::ClusterVersion(version)) }).await.unwrap();
        world
    }

    fn auth(&self) -> AuthClient<Channel> {
        AuthClient::new(self.channel.clone())
    }

    async fn sign_in(&self, name: &str) -> String {
        let request = pb::AuthenticateRequest { name: name.into(), password: name.into() };
        self.auth().authenticate(request).await.unwrap().into_inner().token
    }
}

fn allow(role: &str, kind: Type, key: &str, end: &str) -> pb::AuthRoleGrantPermissionRequest {
    let (key, range_end) = (key.to_string().into(), end.to_string().into());
    pb::AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(Permission { perm_type: kind.into(), key, range_end }) }
}

fn by<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}

const DENIED: &str = "etcdserver: permission denied";

#[track_caller]
fn denied<T: std::fmt::Debug>(answer: Result<T, Status>) {
    refused(answer, Code::PermissionDenied, DENIED);
}

/// Without users nothing is asked for and signing in says so; a wrong password, a user without one and a token that is none are refused.
#[tokio::test]
async fn signing_in() {
    let world = World::knowing_users(|_| {}).await;
    let mut auth = world.auth();
    let request = |name: &str, password: &str| pb::AuthenticateRequest { name: name.into(), password: password.into() };
    refused(
        auth.authenticate(request("root", "root")).await,
        Code::FailedPrecondition,
        "etcdserver: authentication is not enabled",
    );
    let enable = auth.auth_enable(pb::AuthEnableRequest {}).await;
    refused(enable, Code::FailedPrecondition, "etcdserver: root user does not exist");
    let add = pb::AuthUserAddRequest { name: "root".into(), password: "root".into(), ..Default::default() };
    auth.user_add(add).await.unwrap();
    let options = Some(UserAddOptions { no_password: true });
    auth.user_add(pb::AuthUserAddRequest { name: "cert".into(), options, ..Default::default() }).await.unwrap();
    auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() }).await.unwrap();
    auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();

    let status = auth.auth_status(pb::AuthStatusRequest {}).await.unwrap().into_inner();
    assert_eq!((status.enabled, status.auth_revision), (true, 4));
    let failed = "etcdserver: authentication failed, invalid user ID or password";
    refused(auth.authenticate(request("root", "toor")).await, Code::InvalidArgument, failed);
    refused(auth.authenticate(request("nobody", "")).await, Code::InvalidArgument, failed);
    let no_password = "auth: authentication failed, password was given for no password user";
    refused(auth.authenticate(request("cert", "x")).await, Code::Unknown, no_password);

    let mut kv = world.kv();
    refused(kv.range(get("a")).await, Code::InvalidArgument, "etcdserver: user name is empty");
    let token = auth.authenticate(request("root", "root")).await.unwrap().into_inner().token;
    kv.put(by(&token, put("a", "1"))).await.unwrap();
    let mut as_http = Request::new(get("a"));
    as_http.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    assert_eq!(kv.range(as_http).await.unwrap().into_inner().count, 1);
    for odd in ["x", "x.99999", "x.y.z"] {
        refused(kv.range(by(odd, get("a"))).await, Code::Unauthenticated, "etcdserver: invalid auth token");
    }
    // Whoever changes a password signs that user out.
    let change = pb::AuthUserChangePasswordRequest { name: "root".into(), password: "new".into(), ..Default::default() };
    auth.user_change_password(by(&token, change)).await.unwrap();
    refused(kv.range(by(&token, get("a"))).await, Code::Unauthenticated, "etcdserver: invalid auth token");
    let token = auth.authenticate(request("root", "new")).await.unwrap().into_inner().token;
    auth.auth_disable(by(&token, pb::AuthDisableRequest {})).await.unwrap();
    assert_eq!(kv.range(get("a")).await.unwrap().into_inner().count, 1);
    world.stop().await;
}

/// Reads and writes need their own rights, on every key they touch, also where only the pair before is shown or compared.
#[tokio::test]
async fn keys_of_users() {
    let (world, [root, ann, bob]) = World::with_users().await;
    let mut kv = world.kv();
    kv.put(by(&ann, put("a", "1"))).await.unwrap();
    denied(kv.put(by(&ann, put("c", "1"))).await);
    denied(kv.put(by(&bob, put("a", "2"))).await);
    assert_eq!(kv.range(by(&bob, get("a"))).await.unwrap().into_inner().count, 1);
    denied(kv.range(by(&bob, get("b"))).await);
    denied(kv.range(by(&bob, pb::RangeRequest { range_end: "b".into(), ..get("a") })).await);
    let all = pb::RangeRequest { range_end: "\0".into(), ..get("a") };
    denied(kv.range(by(&ann, all.clone())).await);
    let mut stream = kv.range_stream(by(&ann, all.clone())).await.unwrap().into_inner();
    denied(stream.message().await);
    assert_eq!(kv.range(by(&root, all)).await.unwrap().into_inner().count, 1);

    // A right to write shows nothing.
    let mut auth = world.auth();
    auth.role_grant_permission(by(&root, allow("bob", Type::Write, "w", ""))).await.unwrap();
    kv.put(by(&bob, put("w", "1"))).await.unwrap();
    denied(kv.put(by(&bob, pb::PutRequest { prev_kv: true, ..put("w", "2") })).await);
    let delete = |prev_kv| pb::DeleteRangeRequest { key: "w".into(), prev_kv, ..Default::default() };
    denied(kv.delete_range(by(&bob, delete(true))).await);
    assert_eq!(kv.delete_range(by(&bob, delete(false))).await.unwrap().into_inner().deleted, 1);

    let of = |success: Vec<pb::RequestOp>| pb::TxnRequest { success, ..Default::default() };
    let nested = |inner: pb::TxnRequest| of(vec![pb::RequestOp { request: Some(pb::request_op::Request::RequestTxn(inner)) }]);
    let write = || concurrency::put(&"w".into(), "1".into(), 0);
    kv.txn(by(&bob, of(vec![write(), concurrency::get(&"a".into())]))).await.unwrap();
    denied(kv.txn(by(&bob, of(vec![concurrency::get(&"b".into())]))).await);
    denied(kv.txn(by(&bob, of(vec![write(), concurrency::get(&"w".into())]))).await);
    denied(kv.txn(by(&bob, nested(nested(of(vec![concurrency::get(&"b".into())]))))).await);
    let compare = vec![concurrency::created_at(&"b".into(), 0)];
    denied(kv.txn(by(&bob, pb::TxnRequest { compare, ..of(vec![write()]) })).await);
    let failure = vec![concurrency::delete(&"a".into())];
    denied(kv.txn(by(&bob, pb::TxnRequest { failure, ..of(vec![write()]) })).await);
    world.stop().await;
}

/// What is no key is for root; a user sees their own roles, and who is nobody sees nothing.
#[tokio::test]
async fn what_only_root_may() {
    let (world, [root, ann, _]) = World::with_users().await;
    let (mut kv, mut auth) = (world.kv(), world.auth());
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    let empty = "etcdserver: user name is empty";
    let compact = pb::CompactionRequest { revision: 1, physical: false };
    refused(kv.compact(compact).await, Code::InvalidArgument, empty);
    denied(kv.compact(by(&ann, compact)).await);
    kv.compact(by(&root, compact)).await.unwrap();
    refused(maintenance.status(pb::StatusRequest {}).await, Code::InvalidArgument, empty);
    maintenance.status(by(&ann, pb::StatusRequest {})).await.unwrap();
    denied(maintenance.hash_kv(by(&ann, pb::HashKvRequest::default())).await);
    denied(maintenance.snapshot(by(&ann, pb::SnapshotRequest {})).await);
    maintenance.snapshot(by(&root, pb::SnapshotRequest {})).await.unwrap();
    maintenance.alarm(by(&ann, pb::AlarmRequest::default())).await.unwrap();
    denied(maintenance.alarm(by(&ann, pb::AlarmRequest { action: 2, alarm: 1, member_id: 0 })).await);
    let mut backup = quorate_proto::backup::backup_client::BackupClient::new(world.channel.clone());
    denied(backup.deltas(by(&ann, quorate_proto::backup::DeltasRequest::default())).await);
    denied(backup.stored(by(&ann, quorate_proto::backup::StoredRequest::default())).await);
    denied(backup.ancestry(by(&ann, quorate_proto::backup::AncestryRequest::default())).await);

    let user = |name: &str| pb::AuthUserGetRequest { name: name.into() };
    assert_eq!(auth.user_get(by(&ann, user("ann"))).await.unwrap().into_inner().roles, ["ann"]);
    denied(auth.user_get(by(&ann, user("bob"))).await);
    refused(auth.user_get(user("ann")).await, Code::InvalidArgument, empty);
    let role = |role: &str| pb::AuthRoleGetRequest { role: role.into() };
    assert_eq!(auth.role_get(by(&ann, role("ann"))).await.unwrap().into_inner().perm[0].range_end, "c");
    denied(auth.role_get(by(&ann, role("bob"))).await);
    denied(auth.user_list(by(&ann, pb::AuthUserListRequest {})).await);
    denied(auth.role_add(by(&ann, pb::AuthRoleAddRequest { name: "r".into() })).await);
    denied(auth.auth_disable(by(&ann, pb::AuthDisableRequest {})).await);
    assert_eq!(auth.user_list(by(&root, pb::AuthUserListRequest {})).await.unwrap().into_inner().users, ["ann", "bob", "root"]);
    assert_eq!(auth.role_get(by(&root, role("root"))).await.unwrap().into_inner().perm[0].range_end, "\0");
    let delete = auth.user_delete(by(&root, pb::AuthUserDeleteRequest { name: "root".into() })).await;
    refused(delete, Code::InvalidArgument, "etcdserver: invalid auth management");
    world.stop().await;
}

/// Whoever keeps a lease, ends it, or hangs a key on it may write the keys that hang there; who lists its keys may read them.
#[tokio::test]
async fn leases_of_users() {
    let (world, [root, ann, bob]) = World::with_users().await;
    let (mut kv, mut leases) = (world.kv(), LeaseClient::new(world.channel.clone()));
    let grant = |id| pb::LeaseGrantRequest { id, ttl: 100 };
    refused(leases.lease_grant(grant(7)).await, Code::InvalidArgument, "etcdserver: user name is empty");
    leases.lease_grant(by(&bob, grant(7))).await.unwrap();
    kv.put(by(&root, pb::PutRequest { lease: 7, ..put("a", "1") })).await.unwrap();
    kv.put(by(&root, pb::PutRequest { lease: 7, ..put("z", "1") })).await.unwrap();
    denied(kv.put(by(&ann, pb::PutRequest { lease: 7, ..put("b", "1") })).await);
    denied(leases.lease_revoke(by(&ann, pb::LeaseRevokeRequest { id: 7 })).await);
    let alive = |token: &str| by(token, tokio_stream::iter([pb::LeaseKeepAliveRequest { id: 7 }]));
    denied(leases.lease_keep_alive(alive(&ann)).await.unwrap().into_inner().message().await);
    assert_eq!(leases.lease_keep_alive(alive(&root)).await.unwrap().into_inner().message().await.unwrap().unwrap().ttl, 100);
    let ask = |keys| pb::LeaseTimeToLiveRequest { id: 7, keys };
    denied(leases.lease_time_to_live(by(&ann, ask(true))).await);
    leases.lease_time_to_live(by(&ann, ask(false))).await.unwrap();
    denied(leases.lease_leases(by(&ann, pb::LeaseLeasesRequest {})).await);
    kv.delete_range(by(&root, pb::DeleteRangeRequest { key: "z".into(), ..Default::default() })).await.unwrap();
    assert_eq!(leases.lease_time_to_live(by(&ann, ask(true))).await.unwrap().into_inner().keys, ["a"]);
    assert_eq!(leases.lease_leases(by(&ann, pb::LeaseLeasesRequest {})).await.unwrap().into_inner().leases.len(), 1);
    denied(leases.lease_revoke(by(&bob, pb::LeaseRevokeRequest { id: 7 })).await);
    leases.lease_revoke(by(&ann, pb::LeaseRevokeRequest { id: 7 })).await.unwrap();
    world.stop().await;
}

/// A watch needs the right to read its whole range, and ends at once when the right does; others of the stream go on.
#[tokio::test]
async fn watches_of_users() {
    use pb::watch_request::RequestUnion;
    let (world, [root, ann, _]) = World::with_users().await;
    let (requests, asked) = mpsc::channel(8);
    let watch = |key: &str, end: &str| pb::WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: key.to_string().into(),
            range_end: end.to_string().into(),
            ..Default::default()
        })),
    };
    for (key, end) in [("a", ""), ("x", ""), ("a", "\0"), ("b", "c")] {
        requests.send(watch(key, end)).await.unwrap();
    }
    let mut answers =
        WatchClient::new(world.channel.clone()).watch(by(&ann, ReceiverStream::new(asked))).await.unwrap().into_inner();
    let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    for (id, refused) in [(0, false), (-1, true), (-1, true), (1, false)] {
        let answer = answers.message().await.unwrap().unwrap();
        assert_eq!((answer.created, answer.canceled, answer.watch_id), (true, refused, id));
        assert_eq!(answer.cancel_reason, if refused { reason } else { "" });
    }
    let mut auth = world.auth();
    auth.role_grant_permission(by(&root, allow("ann", Type::Read, "b", "c"))).await.unwrap();
    let (key, range_end) = ("a".into(), "c".into());
    let revoke = pb::AuthRoleRevokePermissionRequest { role: "ann".into(), key, range_end };
    auth.role_revoke_permission(by(&root, revoke)).await.unwrap();
    let answer = answers.message().await.unwrap().unwrap();
    assert_eq!((answer.canceled, answer.watch_id, answer.cancel_reason.as_str()), (true, 0, reason));
    let mut kv = world.kv();
    kv.put(by(&root, put("a", "1"))).await.unwrap();
    kv.put(by(&root, put("b", "1"))).await.unwrap();
    let answer = answers.message().await.unwrap().unwrap();
    assert_eq!((answer.watch_id, answer.events.len()), (1, 1));
    world.stop().await;
}

/// With signed tokens there is nothing to remember; one of before a change is old, and who cannot sign still reads.
#[tokio::test]
async fn signed_tokens() {
    use crate::auth::{Identity, Jwt, since_1970};
    let jwt = || Jwt::new(crate::auth::JwtMethod::Hs256, None, Some(b"secret"), Duration::from_secs(60)).unwrap();
    let signed = |context: &mut Context| {
        context.sign_in = Arc::new(SignIn::new(TokenKind::Signed(Box::new(jwt())), false, 4));
    };
    let world = World::knowing_users(signed).await;
    let mut auth = world.auth();
    let add = pb::AuthUserAddRequest { name: "root".into(), password: "root".into(), ..Default::default() };
    auth.user_add(add).await.unwrap();
    auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() }).await.unwrap();
    auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    let mut kv = world.kv();
    let token = world.sign_in("root").await;
    kv.put(by(&token, put("a", "1"))).await.unwrap();
    auth.role_add(by(&token, pb::AuthRoleAddRequest { name: "r".into() })).await.unwrap();
    let old = "etcdserver: revision of auth store is old";
    refused(kv.put(by(&token, put("a", "2"))).await, Code::InvalidArgument, old);
    refused(kv.range(by(&token, get("a"))).await, Code::InvalidArgument, old);
    let revision = auth.auth_status(pb::AuthStatusRequest {}).await.unwrap().into_inner().auth_revision;
    let elsewhere = jwt().sign_in(&Identity { user: "root".into(), revision }, since_1970()).unwrap();
    kv.put(by(&elsewhere, put("a", "2"))).await.unwrap();
    world.stop().await;
}
