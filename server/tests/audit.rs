//! The audit log of a real member.

use std::path::Path;
use std::time::Duration;

use harness::Member;
use quorate::api::Method;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config, Credentials};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::transport::Endpoint;

const TIMEOUT: Duration = Duration::from_secs(120);
const SECRET: &str = "s3cr3t";

fn client(member: &Member, user: Option<&str>) -> Client {
    let credentials = user.map(|user| Credentials::Password { user: user.into(), password: SECRET.into() });
    Client::new(Config { timeout: Some(TIMEOUT), credentials, ..Config::new([member.client.clone()]) }).unwrap()
}

async fn start(log: &Path, flags: &[&str]) -> Member {
    let own = ["--unsafe-no-fsync", "--enable-v2", "--bcrypt-cost=4", "--audit-log-path", log.to_str().unwrap()];
    let member = harness::Cluster::start(env!("CARGO_BIN_EXE_quorate"), 1, &[flags, &own].concat()).remove(0);
    client(&member, None).range(pb::RangeRequest { key: "ready".into(), ..Default::default() }).await.unwrap();
    member
}

fn put(key: impl Into<bytes::Bytes>) -> pb::PutRequest {
    pb::PutRequest { key: key.into(), value: SECRET.into(), ..Default::default() }
}

async fn http(member: &Member, line: &str, headers: &str, body: &str) -> String {
    let mut stream = tokio::net::TcpStream::connect(member.client_address()).await.unwrap();
    let request =
        format!("{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

fn records(log: &Path) -> Vec<Value> {
    let text = match std::fs::read_to_string(log) {
        // Rotation renames the file before it creates the next one.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Vec::new(),
        text => text.unwrap(),
    };
    text.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Waits for a record that has all `fields`, and returns it.
async fn find(log: &Path, fields: Value) -> Value {
    let has_fields = |record: &Value| fields.as_object().unwrap().iter().all(|(name, value)| record[name] == *value);
    for _ in 0..TIMEOUT.as_millis() / 20 {
        if let Some(record) = records(log).into_iter().find(has_fields) {
            return record;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("no record has {fields}: {:#?}", records(log));
}

#[tokio::test]
async fn every_method_is_logged() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("audit.log");
    let member = start(&log, &[]).await;
    let mut grpc = tonic::client::Grpc::new(Endpoint::from_shared(member.client.clone()).unwrap().connect_lazy());
    for method in Method::ALL {
        let (service, name, _) = method.labels();
        grpc.ready().await.unwrap();
        let (path, codec) = (format!("/{service}/{name}").parse().unwrap(), tonic_prost::ProstCodec::<(), ()>::default());
        // A call that waits, such as Campaign, is logged when it is canceled.
        let _response =
            tokio::time::timeout(Duration::from_secs(5), grpc.server_streaming(tonic::Request::new(()), path, codec)).await;
        let record = find(&log, json!({"service": service, "method": name, "api": "grpc"})).await;
        assert!(record["address"].as_str().unwrap().starts_with("127.0.0.1:") && record["result"].is_string(), "{record}");
    }
}

#[tokio::test]
async fn records_show_users_keys_and_results_but_no_secret() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("audit.log");
    let member = start(&log, &["--audit-exclude-users=apiserver,other"]).await;
    let (anonymous, strange) = (client(&member, None), "a\"b\n\u{1b}ü");
    for name in ["root", "apiserver", strange] {
        anonymous
            .user_add(pb::AuthUserAddRequest { name: name.into(), password: SECRET.into(), ..Default::default() })
            .await
            .unwrap();
    }
    for user in ["root", "apiserver"] {
        anonymous.user_grant_role(pb::AuthUserGrantRoleRequest { user: user.into(), role: "root".into() }).await.unwrap();
    }
    anonymous.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    client(&member, Some("apiserver")).put(put("excluded")).await.unwrap();
    client(&member, Some(strange)).put(put(strange)).await.unwrap_err();
    find(&log, json!({"user": strange, "keys": [{"op": "put", "key": strange}], "result": "PermissionDenied"})).await;
    find(&log, json!({"method": "UserAdd", "targetUser": strange, "result": "OK"})).await;

    let root = client(&member, Some("root"));
    let revision = root.put(put(&b"\xff"[..])).await.unwrap().header.unwrap().revision;
    find(&log, json!({"user": "root", "keys": [{"op": "put", "keyBase64": "/w=="}], "revision": revision, "result": "OK"})).await;
    root.put(put("ü".repeat(5000))).await.unwrap();
    find(&log, json!({"keys": [{"op": "put", "key": "ü".repeat(512)}], "truncated": true})).await;
    let compare = pb::Compare {
        key: "c".into(),
        target: 3,
        target_union: Some(pb::compare::TargetUnion::Value(SECRET.into())),
        ..Default::default()
    };
    let failure = vec![pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put("t"))) }];
    root.txn(pb::TxnRequest { compare: vec![compare], success: vec![], failure }).await.unwrap();
    find(
        &log,
        json!({"keys": [{"op": "put", "key": "t", "branch": "failure"}, {"op": "compare", "key": "c"}], "succeeded": false}),
    )
    .await;

    root.lease_grant(pb::LeaseGrantRequest { id: 0xabc, ttl: 60 }).await.unwrap();
    find(&log, json!({"method": "LeaseGrant", "lease": "abc"})).await;

    // JSON escapes each of these bytes as six.
    let op = |request| pb::RequestOp { request: Some(request) };
    let read = op(pb::request_op::Request::RequestRange(pb::RangeRequest { key: vec![1; 1024].into(), ..Default::default() }));
    let nest = |success| op(pb::request_op::Request::RequestTxn(pb::TxnRequest { success, ..Default::default() }));
    let mut success = vec![nest(vec![read; 100]); 8];
    success.push(nest(vec![op(pb::request_op::Request::RequestPut(put("padded")))]));
    let (padded, write) =
        (pb::TxnRequest { success, ..Default::default() }, json!({"op": "put", "key": "padded", "branch": "success/success"}));
    anonymous.txn(padded.clone()).await.unwrap_err();
    find(&log, json!({"user": "", "keys": [write], "omittedKeys": 800})).await;
    root.txn(padded).await.unwrap();
    let record = find(&log, json!({"user": "root", "method": "Txn", "succeeded": true})).await;
    assert_eq!(record["keys"][0], write);
    assert_eq!(record["keys"].as_array().unwrap().len() as u64 + record["omittedKeys"].as_u64().unwrap(), 801);

    let long_put = |n: u8| op(pb::request_op::Request::RequestPut(put([vec![1; 1020], vec![n]].concat())));
    let compare =
        vec![pb::Compare { key: "absent".into(), result: pb::compare::CompareResult::Greater.into(), ..Default::default() }];
    let failure = vec![op(pb::request_op::Request::RequestPut(put("executed")))];
    let response = root.txn(pb::TxnRequest { compare, success: (0..100).map(long_put).collect(), failure }).await.unwrap();
    let record = find(&log, json!({"method": "Txn", "revision": response.header.unwrap().revision, "succeeded": false})).await;
    assert!(record["keys"].as_array().unwrap().contains(&json!({"op": "put", "key": "executed", "branch": "failure"})));

    let response = http(&member, "POST /v3/auth/authenticate", "", &json!({"name": "root", "password": SECRET}).to_string()).await;
    let token = response.split("\"token\":\"").nth(1).unwrap().split('"').next().unwrap();
    http(&member, "POST /v3/kv/range", &format!("Authorization: {token}\r\n"), r#"{"key":"YQ==","range_end":"eg=="}"#).await;
    find(&log, json!({"api": "json", "user": "root", "keys": [{"op": "get", "key": "a", "rangeEnd": "z"}]})).await;
    let basic = "Authorization: Basic cm9vdDpzM2NyM3Q=\r\n";
    http(&member, &format!("PUT /v2/keys/old?value={SECRET}"), basic, "").await;
    let record = find(&log, json!({"api": "v2", "user": "root", "method": "Txn"})).await;
    assert!(
        record["keys"].to_string().contains("/_v2/keys//old") && record["address"].as_str().unwrap().starts_with("127."),
        "{record}"
    );

    let mut watch = pb::watch_client::WatchClient::connect(member.client.clone()).await.unwrap();
    let create = pb::watch_request::RequestUnion::CreateRequest(pb::WatchCreateRequest { key: "w".into(), ..Default::default() });
    let stream = watch.watch(tokio_stream::once(pb::WatchRequest { request_union: Some(create) })).await.unwrap();
    find(&log, json!({"event": "create", "user": "", "keys": [{"op": "watch", "key": "w"}], "result": "PermissionDenied"})).await;
    drop(stream);
    find(&log, json!({"method": "Watch", "result": "Canceled"})).await;
    let text = std::fs::read_to_string(&log).unwrap();
    assert!(!text.contains(SECRET) && !text.contains("czNjcjN0") && !text.contains(token) && !text.contains("excluded"), "{text}");
}

#[tokio::test]
async fn full_or_stalled_log_blocks_no_request() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("pipe");
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
    let _idle_reader = std::fs::OpenOptions::new().read(true).write(true).open(&pipe).unwrap();
    for log in [Path::new("/dev/full"), &pipe] {
        let member = start(log, &[]).await;
        let read =
            |n| pb::request_op::Request::RequestRange(pb::RangeRequest { key: format!("{n:01000}").into(), ..Default::default() });
        let txn =
            pb::TxnRequest { success: (0..100).map(|n| pb::RequestOp { request: Some(read(n)) }).collect(), ..Default::default() };
        for _ in 0..100 {
            client(&member, None).txn(txn.clone()).await.unwrap();
        }
        let metrics = http(&member, "GET /metrics", "", "").await;
        assert!(
            metrics.contains("\nquorate_audit_records_dropped_total ") && !metrics.contains("audit_records_dropped_total 0"),
            "{log:?}"
        );
    }
}

#[tokio::test]
async fn log_is_rotated_at_its_size_limit() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("audit.log");
    let member = start(&log, &["--audit-log-max-size=1KiB", "--audit-log-max-backups=0"]).await;
    for n in 0..20 {
        client(&member, None).put(put(n.to_string())).await.unwrap();
        find(&log, json!({"keys": [{"op": "put", "key": n.to_string()}]})).await;
    }
    let files: Vec<_> = std::fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(
        files.len() > 2 && files.iter().flat_map(|file| records(file)).filter(|record| record["method"] == "Put").count() == 20
    );
}
