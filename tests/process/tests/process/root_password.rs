//! A member with a root password never serves an anonymous client.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, Instant};

use harness::{Member, TIMEOUT};
use process_tests::text;
use quorate_client::proto::etcdserverpb::{self as pb, watch_client::WatchClient, watch_request::RequestUnion};
use quorate_client::{Client, Config, Credentials};

const PASSWORD: &str = "correct horse";
const MISMATCH_WARNING: &str = "the user root has another password";

/// Returns stopped members of one cluster, one for each password. An empty password is unset.
fn cluster(passwords: &[&str]) -> Vec<Member> {
    let mut members: Vec<_> = (0..passwords.len()).map(|index| Member::new(harness::quorate(), &format!("m{index}"))).collect();
    let listed = harness::initial_cluster(&members);
    for (member, password) in members.iter_mut().zip(passwords) {
        member.initial_cluster = Some(listed.clone());
        member.args(["--bcrypt-cost=4", "--log-level=debug", "--enable-v2", "--audit-log-path=-"]);
        member.env("ETCD_ROOT_PASSWORD", *password);
    }
    members
}

fn client(member: &Member, password: Option<&str>) -> Client {
    let mut config = Config::new([&member.client]);
    config.credentials = password.map(|password| Credentials::Password { user: "root".into(), password: password.into() });
    Client::new(config).unwrap()
}

/// Makes a serializable read, which even a member without a leader can serve.
async fn read(member: &Member, password: Option<&str>) -> Result<(), String> {
    let request = pb::RangeRequest { key: "key".into(), serializable: true, ..Default::default() };
    if password.is_some() {
        return client(member, password).range(request).await.map(drop).map_err(|error| error.to_string());
    }
    // Quorate's client would retry the rejections of a member without a leader.
    let mut client = pb::kv_client::KvClient::connect(member.client.clone()).await.map_err(|error| error.to_string())?;
    client.range(request).await.map(drop).map_err(|status| status.to_string())
}

async fn page(member: &Member, path: &str) -> Result<String, String> {
    quorate_client::page(&Config::new([&member.client]), &member.client, path).await.map_err(|error| error.to_string())
}

/// Reads without credentials until the error contains `rejection`. Panics if a read succeeds.
async fn assert_closed_until(member: &Member, rejection: &str) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let error = read(member, None).await.expect_err("the store is open");
        if error.contains(rejection) {
            let v2 = page(member, "/v2/keys/").await;
            return assert!(!v2.as_ref().is_ok_and(|body| body.contains("\"node\"")), "{v2:?}");
        }
        assert!(Instant::now() < deadline, "{error}\n{}", member.log());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn assert_never_open(members: &[Member]) {
    futures::future::join_all(members.iter().map(|member| assert_closed_until(member, "user name is empty"))).await;
}

async fn wait_for_log(member: &Member, line: &str) {
    let deadline = Instant::now() + TIMEOUT;
    while !member.log().contains(line) {
        assert!(Instant::now() < deadline, "no {line:?} in\n{}", member.log());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn new_cluster_is_never_open_and_keeps_its_password_when_a_member_starts_late() {
    let mut members = cluster(&[PASSWORD, PASSWORD, "another"]);
    members[..2].iter_mut().for_each(|member| _ = member.start());
    assert_never_open(&members[..2]).await;
    members[2].start();
    assert_never_open(&members[2..]).await;
    wait_for_log(&members[2], MISMATCH_WARNING).await;
    for member in &mut members {
        member.assert_ready();
        read(member, Some(PASSWORD)).await.unwrap();
        for path in ["/health", "/livez", "/readyz", "/metrics", "/status", "/debug/quorate"] {
            assert!(!page(member, path).await.unwrap().contains(PASSWORD), "{path}");
        }
        assert!(!member.log().contains(PASSWORD), "{}", member.log());
    }
}

#[tokio::test]
async fn members_with_different_passwords_agree_on_one() {
    let passwords = ["a", "b", "c", "d", "e"];
    let mut members = cluster(&passwords);
    members.iter_mut().for_each(|member| _ = member.start());
    assert_never_open(&members).await;
    members.iter_mut().for_each(Member::assert_ready);
    let mut accepted = Vec::new();
    for (member, password) in members.iter().zip(passwords) {
        match read(&members[0], Some(password)).await {
            Ok(()) => accepted.push(password),
            Err(_) => wait_for_log(member, MISMATCH_WARNING).await,
        }
    }
    assert_eq!(accepted.len(), 1);
}

#[tokio::test]
async fn follower_enables_authentication_under_a_leader_without_the_password() {
    let mut members = cluster(&["", PASSWORD, PASSWORD]);
    members[0].args(["--heartbeat-interval=50", "--election-timeout=500"]);
    members[1..].iter_mut().for_each(|member| _ = member.args(["--election-timeout=10000"]));
    members.iter_mut().for_each(|member| _ = member.start());
    assert_never_open(&members[1..]).await;
    members.iter_mut().for_each(Member::assert_ready);
    assert!(members[0].log().contains("became leader"), "{}", members[0].log());
    read(&members[1], Some(PASSWORD)).await.unwrap();
}

/// Returns the error of a watch that is open on `member` after `change`, or that it does not open.
async fn watch_error(member: &Member, token: Option<&str>, change: impl AsyncFnOnce()) -> String {
    let create = RequestUnion::CreateRequest(pb::WatchCreateRequest { key: "key".into(), ..Default::default() });
    let mut request = tonic::Request::new(futures::stream::iter([pb::WatchRequest { request_union: Some(create) }]));
    token.inspect(|token| _ = request.metadata_mut().insert("token", token.parse().unwrap()));
    let mut watch = WatchClient::connect(member.client.clone()).await.unwrap().watch(request).await.unwrap().into_inner();
    let created = watch.message().await.unwrap().unwrap();
    if created.canceled {
        return created.cancel_reason;
    }
    change().await;
    tokio::time::timeout(TIMEOUT, watch.message()).await.unwrap().unwrap_err().to_string()
}

#[tokio::test]
async fn auth_disable_is_rejected_and_through_another_member_opens_nothing() {
    let mut members = cluster(&[PASSWORD, ""]);
    members.iter_mut().for_each(|member| _ = member.start());
    members.iter_mut().for_each(Member::assert_ready);
    let (closed, other) = (&members[0], &members[1]);
    let error = client(closed, Some(PASSWORD)).auth_disable(pb::AuthDisableRequest {}).await.unwrap_err().to_string();
    assert!(error.contains("ETCD_ROOT_PASSWORD") && error.contains("restart every member"), "{error}");
    assert!(client(closed, None).auth_status(pb::AuthStatusRequest {}).await.unwrap().enabled);

    let login = pb::AuthenticateRequest { name: "root".into(), password: PASSWORD.into() };
    let mut auth = pb::auth_client::AuthClient::connect(closed.client.clone()).await.unwrap();
    let token = auth.authenticate(login).await.unwrap().into_inner().token;
    let disable = async || _ = client(other, Some(PASSWORD)).auth_disable(pb::AuthDisableRequest {}).await.unwrap();
    let mut errors = vec![watch_error(closed, Some(&token), disable).await, watch_error(closed, None, async || ()).await];
    let anonymous = client(closed, None);
    errors.extend([
        anonymous.put(pb::PutRequest { key: "key".into(), ..Default::default() }).await.unwrap_err().to_string(),
        anonymous.txn(pb::TxnRequest::default()).await.unwrap_err().to_string(),
        anonymous.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap_err().to_string(),
        anonymous.user_list(pb::AuthUserListRequest {}).await.unwrap_err().to_string(),
        anonymous.auth_enable(pb::AuthEnableRequest {}).await.unwrap_err().to_string(),
    ]);
    let mut maintenance = pb::maintenance_client::MaintenanceClient::connect(closed.client.clone()).await.unwrap();
    errors.push(maintenance.snapshot(pb::SnapshotRequest::default()).await.unwrap_err().to_string());
    assert!(errors.iter().all(|error| error.contains("user name is empty")), "{errors:?}");
    assert_closed_until(closed, "user name is empty").await;
    wait_for_log(closed, "this member serves no client").await;
    assert!(page(closed, "/readyz").await.is_err() && page(closed, "/livez").await.is_ok());
    assert!(page(closed, "/status").await.unwrap().contains("this member serves no client"));

    // The other member's response stays true until an administrator changes that.
    read(other, None).await.unwrap();
    client(other, None).auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    page(closed, "/readyz").await.unwrap();
    read(closed, Some(PASSWORD)).await.unwrap();
}

#[tokio::test]
async fn crash_at_any_write_of_the_bootstrap_leaves_the_store_closed() {
    let syncs = (1..=7).map(|visit| format!("wal-after-sync=kill:{visit}"));
    for failpoint in syncs.chain(["found-after-rename=kill:1".into()]) {
        let member = &mut cluster(&[PASSWORD])[0];
        member.env("QUORATE_FAILPOINT", &failpoint).start();
        let _ = member.wait_ready();
        member.environment.pop();
        member.start();
        assert_closed_until(member, "user name is empty").await;
        member.assert_ready();
        read(member, Some(PASSWORD)).await.expect(&failpoint);
    }
}

#[tokio::test]
async fn member_without_a_leader_serves_nothing_after_a_crash_during_the_bootstrap() {
    let mut members = cluster(&[PASSWORD; 2]);
    members[0].env("QUORATE_FAILPOINT", "found-after-rename=kill:1").start();
    members[1].start();
    members[0].wait();
    members[1].kill();
    members[0].environment.pop();
    members[0].start();
    assert_closed_until(&members[0], "no leader").await;
    members[1].start();
    assert_never_open(&members).await;
}

#[tokio::test]
async fn existing_and_restored_data_get_authentication_before_they_are_served() {
    let member = &mut cluster(&[""])[0];
    member.start().assert_ready();
    let snapshot = member.scratch_dir().join("snapshot");
    member.stop();
    member.env("ETCD_ROOT_PASSWORD", PASSWORD);
    let check = member.command().arg("--check-config").output().unwrap();
    let output = String::from_utf8([check.stdout, check.stderr].concat()).unwrap();
    assert!(!check.status.success() && output.contains("lock out all anonymous clients") && !output.contains(PASSWORD), "{output}");

    let mut restored = cluster(&[PASSWORD]).remove(0);
    let run = |args: &[&str]| {
        let output = std::process::Command::new(harness::quorate()).env_clear().args(args).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    run(&["snapshot", "export", text(&member.dir), "--out", text(&snapshot)]);
    let (name, listed) =
        (format!("--name={}", restored.name), format!("--initial-cluster={}", harness::initial_cluster([&restored])));
    let peer = format!("--initial-advertise-peer-urls={}", restored.peer);
    run(&["snapshot", "restore", text(&snapshot), "--data-dir", text(&restored.dir), &name, &listed, &peer]);

    for member in [member, &mut restored] {
        member.start();
        assert_closed_until(member, "user name is empty").await;
        member.assert_ready();
        read(member, Some(PASSWORD)).await.unwrap();
    }
}

#[tokio::test]
async fn existing_user_root_keeps_its_password_and_must_match_the_setting() {
    for existing in ["", "another", PASSWORD] {
        let member = &mut cluster(&[""])[0];
        member.start().assert_ready();
        let options = Some(quorate_client::proto::authpb::UserAddOptions { no_password: existing.is_empty() });
        let root = pb::AuthUserAddRequest { name: "root".into(), password: existing.into(), options, ..Default::default() };
        client(member, None).user_add(root).await.unwrap();
        member.stop();
        member.env("ETCD_ROOT_PASSWORD", PASSWORD).start();
        if existing == PASSWORD {
            assert_closed_until(member, "user name is empty").await;
            member.assert_ready();
            read(member, Some(PASSWORD)).await.unwrap();
            continue;
        }
        assert_eq!(member.wait().code(), Some(1));
        assert!(member.log().contains(MISMATCH_WARNING) && !member.log().contains("fatal"), "{}", member.log());
        member.environment.pop();
        member.start().assert_ready();
        let status = client(member, None).auth_status(pb::AuthStatusRequest {}).await.unwrap();
        assert_eq!((status.enabled, status.auth_revision), (false, 2));
    }
}

#[tokio::test]
async fn copy_of_an_open_cluster_does_not_start_with_a_password() {
    use quorate_client::proto::migration::{HoldRequest, migration_client::MigrationClient};
    let member = &mut cluster(&[""])[0];
    member.start().assert_ready();
    let mut migration = MigrationClient::connect(member.client.clone()).await.unwrap();
    migration.hold(HoldRequest { seconds: 3600, ..Default::default() }).await.unwrap();
    member.stop();
    assert_eq!(member.env("ETCD_ROOT_PASSWORD", PASSWORD).start().wait().code(), Some(1));
    assert!(member.log().contains("this cluster is a copy"), "{}", member.log());
}

#[tokio::test]
async fn new_cluster_does_not_start_with_an_unusable_password() {
    let member = &mut cluster(&[""])[0];
    let file = member.scratch_dir().join("password");
    member.args(["--root-password-file", text(&file)]);
    for (content, error) in [(None, "cannot read"), (Some("\n"), "is empty")] {
        content.inspect(|content| std::fs::write(&file, content).unwrap());
        assert_eq!(member.command().arg("--check-config").output().unwrap().status.code(), Some(1));
        assert_eq!(member.start().wait().code(), Some(1));
        assert!(member.log().contains(error) && !member.log().contains("ready to serve"), "{}", member.log());
    }
    std::fs::write(&file, format!("\u{feff}{PASSWORD}\r\n")).unwrap();
    member.start().assert_ready();
    read(member, Some(PASSWORD)).await.unwrap();
}

#[tokio::test]
async fn existing_cluster_does_not_start_with_an_unusable_password() {
    let member = &mut cluster(&[PASSWORD])[0];
    member.start().assert_ready();
    member.stop();
    for (name, value) in [("ETCD_ROOT_PASSWORD", PASSWORD.repeat(6)), ("ETCD_ROOT_PASSWORD_FILE", "/dev/null/absent".into())] {
        member.env(name, value);
        assert_eq!(member.command().arg("--check-config").output().unwrap().status.code(), Some(1));
        assert_eq!(member.start().wait().code(), Some(1));
        assert!(member.log().contains(name) && !member.log().contains(PASSWORD), "{}", member.log());
    }
    let mut check = member.command();
    check.env_remove("ETCD_ROOT_PASSWORD_FILE").env("ETCD_ROOT_PASSWORD", OsStr::from_bytes(b"\xff"));
    assert_eq!(check.arg("--check-config").output().unwrap().status.code(), Some(1));
}

#[test]
fn supervised_etcd_does_not_start_empty_with_a_password() {
    let member = &mut cluster(&[PASSWORD])[0];
    assert_eq!(member.supervise("/bin/true".as_ref()).start().wait().code(), Some(1));
    assert!(member.log().contains("ETCD_ROOT_PASSWORD cannot be applied"), "{}", member.log());
}

#[tokio::test]
async fn members_that_join_the_only_founder_are_never_open() {
    let mut members = cluster(&[PASSWORD; 3]);
    let urls: serde_json::Map<_, _> = members.iter().map(|member| (member.name.clone(), member.peer.clone().into())).collect();
    for (index, member) in members.iter_mut().enumerate() {
        let config = serde_json::json!({"cluster": "c", "allowNewCluster": index == 0, "requireAllMembers": true, "members": urls});
        let file = member.scratch_dir().join("bootstrap.json");
        std::fs::write(&file, config.to_string()).unwrap();
        member.initial_cluster = None;
        member.args(["--bootstrap-config", text(&file)]).start();
    }
    assert_never_open(&members).await;
}
