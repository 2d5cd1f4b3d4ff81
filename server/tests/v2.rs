//! The v2 keys API of a real member over HTTP: the examples of etcd's documentation, with their numbers.

use std::time::Duration;

use harness::Member;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use quorate_client::proto::authpb::Permission;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config, Credentials};
use serde_json::{Value, json};

/// How long anything may take on a machine that does other things.
const PATIENCE: Duration = Duration::from_secs(120);

/// A member alone.
struct Alone(Member);

struct Answer {
    status: u16,
    index: i64,
    body: Value,
}

impl Alone {
    /// Returns when it serves.
    async fn start(flags: &[&str]) -> Self {
        let alone =
            Self(harness::Cluster::start(env!("CARGO_BIN_EXE_quorate"), 1, &[flags, &["--unsafe-no-fsync"]].concat()).remove(0));
        alone.client(None).range(pb::RangeRequest { key: "ready".into(), ..Default::default() }).await.expect("it serves");
        alone
    }

    fn client(&self, user: Option<&str>) -> Client {
        let credentials = user.map(|user| Credentials::Password { user: user.into(), password: "pw".into() });
        Client::new(Config { timeout: Some(PATIENCE), credentials, ..Config::new([self.0.client.clone()]) }).expect("a client")
    }

    async fn send(&self, method: Method, path: &str, form: &str, user: Option<&str>) -> Response<Incoming> {
        let stream = tokio::net::TcpStream::connect(self.0.client_address()).await.expect("a connection");
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.expect("HTTP");
        tokio::spawn(connection);
        let mut request = Request::builder().method(method).uri(format!("/v2/keys{path}")).header("host", "localhost");
        if !form.is_empty() {
            request = request.header("content-type", "application/x-www-form-urlencoded");
        }
        if let Some(user) = user {
            use base64::Engine;
            let encoded = base64::engine::general_purpose::STANDARD.encode(user);
            request = request.header("authorization", format!("Basic {encoded}"));
        }
        let request = request.body(Full::new(Bytes::from(form.to_owned()))).expect("a request");
        sender.send_request(request).await.expect("an answer")
    }

    /// As `curl -X METHOD -d FORM` asks.
    async fn ask_as(&self, user: Option<&str>, method: Method, path: &str, form: &str) -> Answer {
        let response = self.send(method, path, form, user).await;
        let index = response.headers()["x-etcd-index"].to_str().expect("text").parse().expect("a number");
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.expect("a body").to_bytes();
        Answer { status, index, body: serde_json::from_slice(&body).expect("JSON") }
    }

    async fn ask(&self, method: Method, path: &str, form: &str) -> Answer {
        self.ask_as(None, method, path, form).await
    }

    /// An answer's status and body, without the times of nodes.
    async fn told(&self, method: Method, path: &str, form: &str) -> (u16, Value) {
        let answer = self.ask(method, path, form).await;
        (answer.status, answer.body)
    }
}

const GET: Method = Method::GET;
const PUT: Method = Method::PUT;
const POST: Method = Method::POST;
const DELETE: Method = Method::DELETE;

fn node(key: &str, value: &str, created: i64, modified: i64) -> Value {
    json!({ "key": key, "value": value, "createdIndex": created, "modifiedIndex": modified })
}

fn dir(key: &str, created: i64, modified: i64) -> Value {
    json!({ "key": key, "dir": true, "createdIndex": created, "modifiedIndex": modified })
}

fn refusal(code: i64, message: &str, cause: &str, index: i64) -> Value {
    json!({ "errorCode": code, "message": message, "cause": cause, "index": index })
}

/// Set, get, change, delete; the conditions; and what is refused.
#[tokio::test(flavor = "multi_thread")]
async fn keys() {
    let member = Alone::start(&["--enable-v2"]).await;
    let first = member.ask(PUT, "/message", "value=Hello+world").await;
    let set = |value, index: i64| json!({ "action": "set", "node": node("/message", value, index, index) });
    assert_eq!((first.status, first.index, first.body), (201, 2, set("Hello world", 2)));
    let got = json!({ "action": "get", "node": node("/message", "Hello world", 2, 2) });
    assert_eq!(member.told(GET, "/message?quorum=true", "").await, (200, got));
    let mut changed = set("Hello etcd", 3);
    changed["prevNode"] = node("/message", "Hello world", 2, 2);
    assert_eq!(member.told(PUT, "/message", "value=Hello%20etcd").await, (200, changed));
    let deleted = json!({
        "action": "delete",
        "node": { "key": "/message", "createdIndex": 3, "modifiedIndex": 4 },
        "prevNode": node("/message", "Hello etcd", 3, 3),
    });
    assert_eq!(member.told(DELETE, "/message", "").await, (200, deleted));
    let gone = refusal(100, "Key not found", "/message", 4);
    assert_eq!(member.told(GET, "/message", "").await, (404, gone));

    member.ask(PUT, "/foo", "value=one").await;
    for (method, path, form, status, body) in [
        (PUT, "/foo?prevExist=false", "value=three", 412, refusal(105, "Key already exists", "/foo", 5)),
        (PUT, "/foo?prevValue=two", "value=three", 412, refusal(101, "Compare failed", "[two != one]", 5)),
        (PUT, "/foo?prevIndex=1", "value=three", 412, refusal(101, "Compare failed", "[1 != 5]", 5)),
        (DELETE, "/foo?prevValue=two", "", 412, refusal(101, "Compare failed", "[two != one]", 5)),
        (DELETE, "/foo?prevIndex=1", "", 412, refusal(101, "Compare failed", "[1 != 5]", 5)),
        (PUT, "/foo/bar", "value=x", 400, refusal(104, "Not a directory", "/foo", 5)),
        (PUT, "/none", "value=x&prevExist=true", 404, refusal(100, "Key not found", "/none", 5)),
        (PUT, "/", "value=x", 400, refusal(107, "Root is read only", "/", 5)),
        (DELETE, "/?recursive=true", "", 400, refusal(107, "Root is read only", "/", 5)),
        (PUT, "/foo", "ttl=soon", 400, refusal(202, "The given TTL in POST form is not a number", "invalid value for \"ttl\"", 0)),
    ] {
        assert_eq!(member.told(method, path, form).await, (status, body), "{path} {form}");
    }
    let swapped = json!({
        "action": "compareAndSwap", "node": node("/foo", "two", 5, 6), "prevNode": node("/foo", "one", 5, 5),
    });
    assert_eq!(member.told(PUT, "/foo?prevValue=one", "value=two").await, (200, swapped));
    let updated = json!({ "action": "update", "node": node("/foo", "three", 5, 7), "prevNode": node("/foo", "two", 5, 6) });
    assert_eq!(member.told(PUT, "/foo", "value=three&prevExist=true").await, (200, updated));
    assert_eq!(member.told(PUT, "/foo?noValueOnSuccess=true", "value=one").await, (200, json!({ "action": "set" })));
    let removed = json!({
        "action": "compareAndDelete",
        "node": { "key": "/foo", "createdIndex": 8, "modifiedIndex": 9 },
        "prevNode": node("/foo", "one", 8, 8),
    });
    assert_eq!(member.told(DELETE, "/foo?prevValue=one&prevIndex=8", "").await, (200, removed));
}

/// Directories come with their nodes or by themselves, are listed in order, hide what begins with an underscore, and go empty or whole.
#[tokio::test(flavor = "multi_thread")]
async fn directories() {
    let member = Alone::start(&["--enable-v2"]).await;
    let made = json!({ "action": "set", "node": dir("/dir", 2, 2) });
    assert_eq!(member.told(PUT, "/dir", "dir=true").await, (201, made));
    assert_eq!(member.told(PUT, "/dir", "dir=true").await, (403, refusal(102, "Not a file", "/dir", 2)));
    member.ask(PUT, "/foo_dir/sub/foo", "value=bar").await;
    member.ask(PUT, "/_message", "value=hidden").await;
    member.ask(PUT, "/foo", "value=two").await;
    let list = |foo_dir: Value| {
        let nodes = [dir("/dir", 2, 2), node("/foo", "two", 5, 5), foo_dir];
        (200, json!({ "action": "get", "node": { "key": "/", "dir": true, "nodes": nodes } }))
    };
    assert_eq!(member.told(GET, "/", "").await, list(dir("/foo_dir", 3, 3)));
    let (mut whole, mut sub) = (dir("/foo_dir", 3, 3), dir("/foo_dir/sub", 3, 3));
    sub["nodes"] = json!([node("/foo_dir/sub/foo", "bar", 3, 3)]);
    whole["nodes"] = json!([sub]);
    assert_eq!(member.told(GET, "?recursive=true&sorted=true", "").await, list(whole));
    assert_eq!(member.told(GET, "/_message", "").await.1["node"]["value"], "hidden");

    for (path, refused) in [
        ("/foo_dir", refusal(102, "Not a file", "/foo_dir", 5)),
        ("/foo_dir?dir=true", refusal(108, "Directory not empty", "/foo_dir", 5)),
    ] {
        assert_eq!(member.told(DELETE, path, "").await, (403, refused));
    }
    let gone = |key, created, index| json!({ "action": "delete", "node": dir(key, created, index), "prevNode": dir(key, created, created) });
    assert_eq!(member.told(DELETE, "/dir?dir=true", "").await, (200, gone("/dir", 2, 6)));
    assert_eq!(member.told(DELETE, "/foo_dir?recursive=true", "").await, (200, gone("/foo_dir", 3, 7)));
    assert_eq!(member.told(GET, "/foo_dir/sub/foo", "").await, (404, refusal(100, "Key not found", "/foo_dir", 7)));

    let queued =
        |value, index: i64| json!({ "action": "create", "node": node(&format!("/queue/{index:020}"), value, index, index) });
    assert_eq!(member.told(POST, "/queue", "value=Job1").await, (201, queued("Job1", 8)));
    member.ask(PUT, "/other", "value=x").await;
    assert_eq!(member.told(POST, "/queue", "value=Job2").await, (201, queued("Job2", 10)));
    let jobs = member.told(GET, "/queue?recursive=true&sorted=true", "").await.1;
    let values: Vec<&Value> = jobs["node"]["nodes"].as_array().expect("nodes").iter().map(|node| &node["value"]).collect();
    assert_eq!(values, ["Job1", "Job2"]);
}

/// A node with a time of its own shows it, can be kept and refreshed, and goes when it is over; with a directory goes what is in it.
#[tokio::test(flavor = "multi_thread")]
async fn times_to_live() {
    let member = Alone::start(&["--enable-v2"]).await;
    let set = member.ask(PUT, "/foo", "value=bar&ttl=500").await.body;
    assert_eq!((&set["node"]["ttl"], set["node"]["expiration"].is_string()), (&json!(500), true));
    let refreshed = member.ask(PUT, "/foo", "ttl=600&refresh=true&prevExist=true").await.body;
    assert_eq!(
        (&refreshed["action"], &refreshed["node"]["value"], &refreshed["node"]["ttl"]),
        (&json!("update"), &json!("bar"), &json!(600))
    );
    let kept = member.ask(PUT, "/foo", "value=bar&ttl=&prevExist=true").await.body;
    assert_eq!(kept["node"], node("/foo", "bar", 2, 4));
    // The refresh was not told.
    let next = member.told(GET, "/foo?wait=true&waitIndex=3", "").await.1;
    assert_eq!((&next["action"], &next["node"]["modifiedIndex"]), (&json!("update"), &json!(4)));

    member.ask(PUT, "/dir", "dir=true&ttl=500").await;
    member.ask(PUT, "/dir/a", "value=1").await;
    member.ask(PUT, "/dir/b", "value=1&ttl=900").await;
    let short = member.ask(PUT, "/dir", "dir=true&ttl=1&prevExist=true").await;
    assert_eq!((&short.body["action"], &short.body["node"]["createdIndex"]), (&json!("update"), &json!(5)));
    let wait = format!("/dir/a?wait=true&waitIndex={}", short.index + 1);
    let expired = member.told(GET, &wait, "").await.1;
    assert_eq!(
        (&expired["action"], &expired["node"]["key"], &expired["prevNode"]["dir"]),
        (&json!("expire"), &json!("/dir"), &json!(true))
    );
    assert_eq!(member.told(GET, "/dir/b", "").await.0, 404);
    assert_eq!(member.told(GET, "/", "").await.1["node"]["nodes"], json!([node("/foo", "bar", 2, 4)]));
}

/// A client that waits hears of the next change, of one of the past, and of all that follow; what was compacted is refused.
#[tokio::test(flavor = "multi_thread")]
async fn waits() {
    let member = Alone::start(&["--enable-v2"]).await;
    let mut waiting = member.send(GET, "/foo?wait=true", "", None).await;
    assert_eq!(waiting.headers()["x-etcd-index"], "1");
    member.ask(PUT, "/other", "value=x").await;
    member.ask(PUT, "/foo/a", "value=bar").await;
    member.ask(DELETE, "/foo?recursive=true", "").await;
    let told = waiting.body_mut().collect().await.expect("a body").to_bytes();
    let told: Value = serde_json::from_slice(&told).expect("one event");
    assert_eq!(
        (&told["action"], &told["node"]["key"], &told["node"]["modifiedIndex"]),
        (&json!("delete"), &json!("/foo"), &json!(4))
    );
    let past = member.told(GET, "/?wait=true&recursive=true&waitIndex=3", "").await;
    assert_eq!(past, (200, json!({ "action": "set", "node": node("/foo/a", "bar", 3, 3) })));

    let mut stream = member.send(GET, "/?wait=true&recursive=true&stream=true&waitIndex=2", "", None).await;
    let mut lines = String::new();
    while lines.matches('\n').count() < 3 {
        let frame = tokio::time::timeout(PATIENCE, stream.frame()).await.expect("in time").expect("more").expect("a frame");
        lines.push_str(std::str::from_utf8(frame.data_ref().expect("data")).expect("text"));
    }
    let actions: Vec<Value> =
        lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("an event")["action"].take()).collect();
    assert_eq!(actions, ["set", "set", "delete"]);

    member.client(None).compact(pb::CompactionRequest { revision: 4, physical: false }).await.expect("a compaction");
    let cleared = member.told(GET, "/foo?wait=true&waitIndex=2", "").await;
    let message = "The event in requested index is outdated and cleared";
    assert_eq!(cleared, (400, refusal(401, message, "the requested history has been cleared [2]", 4)));
}

/// Changes of one node by many at once are as if one came after the other.
#[tokio::test(flavor = "multi_thread")]
async fn changes_are_atomic() {
    let member = std::sync::Arc::new(Alone::start(&["--enable-v2"]).await);
    let tasks = (0..8).map(|n| {
        let member = member.clone();
        tokio::spawn(async move {
            let mut won = 0;
            for round in 0..5 {
                won += usize::from(
                    member.ask(PUT, &format!("/dir{round}/lock?prevExist=false"), &format!("value={n}")).await.status == 201,
                );
                assert_eq!(member.ask(POST, "/queue", "value=x").await.status, 201);
            }
            won
        })
    });
    let mut won = 0;
    for task in tasks.collect::<Vec<_>>() {
        won += task.await.expect("it ends");
    }
    assert_eq!(won, 5);
    let queue = member.told(GET, "/queue", "").await.1;
    assert_eq!(queue["node"]["nodes"].as_array().expect("nodes").len(), 40);
}

/// With users on, v3's roles decide: nobody gets in without a password that is right now, nor where a role does not lead.
#[tokio::test(flavor = "multi_thread")]
async fn users() {
    let member = Alone::start(&["--enable-v2", "--bcrypt-cost=4"]).await;
    member.ask(PUT, "/foo", "value=bar").await;
    let client = member.client(None);
    for (user, role) in [("root", "root"), ("reader", "reader"), ("stranger", "none")] {
        client.role_add(pb::AuthRoleAddRequest { name: role.into() }).await.expect("a role");
        client
            .user_add(pb::AuthUserAddRequest { name: user.into(), password: "pw".into(), ..Default::default() })
            .await
            .expect("a user");
        client.user_grant_role(pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() }).await.expect("a grant");
    }
    let permission = Permission { perm_type: 0, key: "/_v2/".into(), range_end: "/_v20".into() };
    client
        .role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: "reader".into(), perm: Some(permission) })
        .await
        .expect("a permission");
    client.auth_enable(pb::AuthEnableRequest {}).await.expect("users are on");
    let (read, write) = (("/foo", GET, ""), ("/foo", PUT, "value=x"));
    for (user, (path, method, form), status) in [
        (None, read.clone(), 401),
        (None, write.clone(), 401),
        (None, ("/foo?wait=true", GET, ""), 401),
        (Some("root:wrong"), read.clone(), 401),
        (Some("stranger:pw"), read.clone(), 401),
        (Some("reader:pw"), read.clone(), 200),
        (Some("reader:pw"), write.clone(), 401),
        (Some("reader:pw"), ("/foo?wait=true&waitIndex=2", GET, ""), 200),
        (Some("root:pw"), write.clone(), 200),
    ] {
        let answer = member.ask_as(user, method, path, form).await;
        assert_eq!(answer.status, status, "{user:?} {path} {form}");
        if status == 401 {
            assert_eq!(answer.body, refusal(110, "The request requires user authentication", "Insufficient credentials", 0));
        }
    }
    let root = member.client(Some("root"));
    let change = pb::AuthUserChangePasswordRequest { name: "reader".into(), password: "new".into(), ..Default::default() };
    root.user_change_password(change).await.expect("another password");
    assert_eq!(member.ask_as(Some("reader:pw"), GET, "/foo", "").await.status, 401);
    assert_eq!(member.ask_as(Some("reader:new"), GET, "/foo", "").await.status, 200);
}

/// Without the flag there is no such API.
#[tokio::test(flavor = "multi_thread")]
async fn off_by_default() {
    let member = Alone::start(&[]).await;
    assert_eq!(member.send(GET, "/foo", "", None).await.status(), 404);
}

#[tokio::test]
async fn clients_discover_the_members_and_the_leader() {
    let member = Alone::start(&["--enable-v2"]).await;
    let url = member.0.client.clone();
    let config = Config::new([url.clone()]);
    let page = async |path| quorate_client::page(&config, &url, path).await.expect("a page");
    let json = async |path| serde_json::from_str::<Value>(&page(path).await).expect("JSON");
    assert_eq!(page("/v2/machines").await, url);
    let listed = json("/v2/members").await["members"][0].clone();
    assert_eq!(listed["clientURLs"], json!([url]));
    assert_eq!(json("/v2/stats/self").await["leaderInfo"]["leader"], listed["id"]);
    assert_eq!(json("/v2/members/leader").await, listed);
}

#[tokio::test]
async fn refresh_of_a_large_directory_moves_all_its_nodes() {
    const NODES: usize = 300;
    let member = Alone::start(&["--enable-v2"]).await;
    member.ask(Method::PUT, "/dir", "dir=true&ttl=1000").await;
    for n in 0..NODES {
        member.ask(Method::PUT, &format!("/dir/{n}"), "value=v").await;
    }
    let client = member.client(None);
    let old = client.lease_leases(pb::LeaseLeasesRequest {}).await.expect("leases").leases[0].id;
    let refreshed = member.ask(Method::PUT, "/dir", "dir=true&ttl=2000&refresh=true&prevExist=true").await;
    assert_eq!(refreshed.status, 200, "{}", refreshed.body);
    client.lease_revoke(pb::LeaseRevokeRequest { id: old }).await.expect("a revocation");
    assert_eq!(member.ask(Method::GET, "/dir", "").await.body["node"]["nodes"].as_array().map(Vec::len), Some(NODES));
    let new = client.lease_leases(pb::LeaseLeasesRequest {}).await.expect("leases").leases[0].id;
    client.lease_revoke(pb::LeaseRevokeRequest { id: new }).await.expect("a revocation");
    let all = pb::RangeRequest { key: "/_v2/keys".into(), range_end: "/_v2/keyt".into(), ..Default::default() };
    assert_eq!(client.range(all).await.expect("a range").count, 0);
}
