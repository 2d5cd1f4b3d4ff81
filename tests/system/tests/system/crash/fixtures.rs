//! Data of earlier builds, kept in `tests/released`: each is opened by this build, for ever, and answers as the build that wrote it did.
//!
//! Proves: every format that was ever written can be read: the log's segments, the tables of rows, identities with and without a
//! stamp, the stream of a snapshot. A fixture is never changed; a new format adds one. See `tests/released/README.md`.

use quorate_proto::authpb::{Permission, permission::Type};
use quorate_proto::etcdserverpb as pb;
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use std::path::{Path, PathBuf};
use std::process::Command;
use system_tests::crash::client::Client;
use system_tests::crash::describe::describe;
use system_tests::crash::group::{Group, channel, offline, until};
use system_tests::{runtime, text};

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../released")
}

/// Archives are packed and unpacked by the system's tar, so that they stay readable without this project.
fn tar(arguments: &[&str]) {
    let done = Command::new("tar").args(arguments).output().expect("tar runs");
    assert!(done.status.success(), "tar {arguments:?}: {}", String::from_utf8_lossy(&done.stderr));
}

fn expected(name: &str) -> String {
    std::fs::read_to_string(fixtures().join(format!("{name}.txt"))).expect("the answers beside the fixture")
}

/// The addresses that fixtures were made with: a member keeps its peer URLs.
const PEER: &str = "http://127.0.0.1:42380";

fn opens(name: &str, flags: impl Fn(&Path) -> Vec<String>) {
    let mut group = Group::new(1);
    let archive = fixtures().join(format!("{name}.tar.gz"));
    std::fs::create_dir(group.dir(0)).expect("a folder");
    tar(&["-xzf", text(&archive), "-C", text(group.dir(0))]);
    group.places[0].peer_advertised = Some(PEER.into());
    let flags = flags(group.scratch.path());
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    for start in ["first", "second"] {
        group.spawn(0, &flags, None);
        group.ready(0);
        let found = runtime().block_on(describe(&group.places[0].client, true));
        assert_eq!(found, expected(name), "{name}, {start} start");
        assert!(group.stop(0).success(), "{}", group.log(0));
    }
}

/// Flags of a member that was made by a ticket.
fn ticket(scratch: &Path) -> Vec<String> {
    let file = scratch.join("ticket.json");
    std::fs::write(&file, TICKET.replace("PEER", PEER)).expect("written");
    vec!["--boot-ticket".into(), text(&file).into()]
}

/// A member that was killed: rows, a log with entries behind them, an identity without a stamp.
#[test]
fn a_killed_member_of_level_1() {
    opens("level-1-killed", |_| Vec::new());
}

/// A member made by a ticket, that was stopped: a stamped identity, rows with everything.
#[test]
fn a_stopped_member_of_level_1_with_a_stamp() {
    opens("level-1-stamped", ticket);
}

/// The same two with users and roles, as builds from feature level 3 on write them.
#[test]
fn members_of_level_3() {
    opens("level-3-killed", |_| Vec::new());
    opens("level-3-stamped", ticket);
}

#[test]
fn data_of_every_release_opens() {
    for release in ["2790dfe", "d2b5dd8", "10a6b1c", "0.3.0", "0.4.0"] {
        opens(&format!("{release}-killed"), |_| Vec::new());
        opens(&format!("{release}-stamped"), ticket);
        restores(&format!("{release}-snapshot")).assert_added_member_agrees(0);
    }
}

/// In d2b5dd8, later writes could be acknowledged before a large deletion was complete.
#[test]
fn log_with_an_overtaken_deletion_replays_to_the_same_state() {
    opens("d2b5dd8-deleting", |_| Vec::new());
}

/// See [`restores`].
#[test]
fn a_snapshot_of_level_1() {
    restores("level-1-snapshot").assert_added_member_agrees(0);
}

/// See [`restores`]; its users still have their passwords.
#[test]
fn a_snapshot_of_level_3() {
    let group = restores("level-3-snapshot");
    runtime().block_on(async {
        let mut auth = AuthClient::new(channel(&group.places[0].client));
        auth.auth_enable(pb::AuthEnableRequest {}).await.expect("root is there, with its role");
        let asked = |password: &str| pb::AuthenticateRequest { name: "reader".into(), password: password.into() };
        auth.authenticate(asked("reads")).await.expect("the password is right");
        auth.authenticate(asked("writes")).await.expect_err("the password is wrong");
    });
    system_tests::crash::added_member::assert_added_member_agrees(&group.places[0], Some("root:rules"));
}

/// A saved snapshot: its checksum is right, and what is restored from it has the saved data.
fn restores(name: &str) -> Group {
    let mut group = Group::new(1);
    let file = group.scratch.path().join("snapshot");
    let archive = fixtures().join(format!("{name}.tar.gz"));
    tar(&["-xzf", text(&archive), "-C", text(group.scratch.path())]);
    let status = offline(&["snapshot", "status", text(&file)]);
    assert!(status.status.success(), "{}", String::from_utf8_lossy(&status.stderr));
    let place = &group.places[0];
    let cluster = format!("m0={}", place.peer);
    let restored = offline(&[
        "snapshot",
        "restore",
        text(&file),
        "--data-dir",
        text(&place.dir),
        "--name",
        "m0",
        "--initial-cluster",
        &cluster,
        "--initial-advertise-peer-urls",
        &place.peer,
    ]);
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    group.spawn(0, &[], None);
    group.ready(0);
    assert_eq!(runtime().block_on(describe(&group.places[0].client, false)), expected(name));
    group
}

const TICKET: &str = r#"{"cluster": "uid-1", "form": true, "members": {"m0": "PEER"}}"#;

/// Writes what fixtures hold: keys of several versions, deletions, transactions, leases, a compaction, and more after a checkpoint.
async fn fill(endpoint: &str) {
    let channel = channel(endpoint);
    let mut kv = pb::kv_client::KvClient::new(channel.clone());
    let mut leases = pb::lease_client::LeaseClient::new(channel);
    for id in [7, 8] {
        leases.lease_grant(pb::LeaseGrantRequest { id, ttl: 100_000_000 * id }).await.expect("a lease");
    }
    for n in 0..160u32 {
        let key = format!("key-{:02}", n % 40).into_bytes();
        let value = format!("value {n} ").repeat(40 + n as usize % 7).into_bytes();
        let lease = if n % 10 == 0 { 7 } else { 0 };
        let put = pb::PutRequest { key: key.clone().into(), value: value.into(), lease, ..Default::default() };
        match n % 8 {
            5 => drop(kv.delete_range(pb::DeleteRangeRequest { key: key.into(), ..Default::default() }).await.expect("a deletion")),
            6 => {
                let ops = [put, pb::PutRequest { key: format!("other-{n}").into_bytes().into(), ..Default::default() }];
                let success = ops.map(|p| pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(p)) }).to_vec();
                drop(kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("a transaction"));
            }
            _ => drop(kv.put(put).await.expect("a put")),
        }
        if n == 90 {
            kv.compact(pb::CompactionRequest { revision: 60, physical: true }).await.expect("a compaction");
        }
    }
}

/// Two users with a role each, one of them root.
async fn add_users(endpoint: &str) {
    let mut auth = AuthClient::new(channel(endpoint));
    let begun = std::time::Instant::now();
    // The feature level is raised a moment after the start.
    while let Err(e) = auth.role_add(pb::AuthRoleAddRequest { name: "root".into() }).await {
        assert!(begun.elapsed().as_secs() < 30, "no roles: {e}");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    auth.role_add(pb::AuthRoleAddRequest { name: "keys".into() }).await.expect("a role");
    let mut perm = Permission { key: "key-".into(), range_end: "key.".into(), ..Default::default() };
    perm.set_perm_type(Type::Read);
    auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: "keys".into(), perm: Some(perm) })
        .await
        .expect("a right");
    for (user, password, role) in [("root", "rules", "root"), ("reader", "reads", "keys")] {
        let request = pb::AuthUserAddRequest { name: user.into(), password: password.into(), ..Default::default() };
        auth.user_add(request).await.expect("a user");
        auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() }).await.expect("its role");
    }
}

/// Makes the fixtures anew with the program in `QUORATE_BIN`; run by hand, once for each format, never for one that is kept already.
#[test]
#[ignore = "writes the fixtures; see tests/released/README.md"]
fn make() {
    let level = std::env::var("FIXTURE_LEVEL").expect("FIXTURE_LEVEL names what is made, such as level-1");
    assert!(!fixtures().join(format!("{level}-killed.tar.gz")).exists(), "{level} exists, and fixtures are never regenerated");
    for kind in ["killed", "stamped"] {
        let name = format!("{level}-{kind}");
        let mut group = Group::new(1);
        group.places[0].peer_advertised = Some(PEER.into());
        // Only the sizes that every release knows.
        group.places[0].environment = vec![("QUORATE_TEST_SIZES", "delta=65536,segment=65536".into())];
        let flags = match kind {
            "killed" => vec!["--initial-cluster".to_string(), format!("m0={PEER}")],
            _ => ticket(group.scratch.path()),
        };
        group.spawn(0, &flags.iter().map(String::as_str).collect::<Vec<_>>(), None);
        group.ready(0);
        runtime().block_on(fill(&group.places[0].client));
        until("the cluster's version is agreed on", || group.log(0).contains("updated cluster version").then_some(()));
        runtime().block_on(add_users(&group.places[0].client));
        let answers = runtime().block_on(describe(&group.places[0].client, true));
        if kind == "killed" {
            let file = group.scratch.path().join("snapshot");
            runtime().block_on(save(&group.places[0].client, &file));
            let archive = fixtures().join(format!("{level}-snapshot.tar.gz"));
            tar(&["-czf", text(&archive), "-C", text(group.scratch.path()), "snapshot"]);
            let plain = runtime().block_on(describe(&group.places[0].client, false));
            std::fs::write(fixtures().join(format!("{level}-snapshot.txt")), plain).expect("written");
            group.kill(0);
        } else {
            assert!(group.stop(0).success());
        }
        std::fs::write(fixtures().join(format!("{name}.txt")), answers).expect("written");
        let archive = fixtures().join(format!("{name}.tar.gz"));
        tar(&["-czf", text(&archive), "-C", text(group.dir(0)), "member"]);
    }
}

/// Kills a build that lets writes overtake a deletion while it does so. The expected responses are
/// those of the same build after a restart.
#[test]
#[ignore = "writes a fixture; see tests/released/README.md"]
fn make_overtaken_deletion() {
    assert!(!fixtures().join("d2b5dd8-deleting.tar.gz").exists(), "the fixture exists, and fixtures are never regenerated");
    let mut group = Group::new(1);
    group.places[0].peer_advertised = Some(PEER.into());
    group.places[0].environment = vec![("QUORATE_TEST_SIZES", "delta=49152,segment=32768".into())];
    group.spawn(0, &["--initial-cluster", &format!("m0={PEER}")], None);
    group.ready(0);
    let url = group.places[0].client.clone();
    let client = Client::new(&url);
    client.fill("k/", 5000);
    let deletion = std::thread::spawn(move || Client::new(&url).delete_prefix("k/"));
    until("the deletion is visible", || (client.count("k/", 0).expect("a count").count == 0).then_some(()));
    (0..20).for_each(|n| _ = client.put(&format!("other/{n}"), 0).expect("a put"));
    group.kill(0);
    deletion.join().expect("the client's thread").expect_err("the deletion is incomplete");
    tar(&["-czf", text(&fixtures().join("d2b5dd8-deleting.tar.gz")), "-C", text(group.dir(0)), "member"]);
    group.spawn(0, &[], None);
    group.ready(0);
    let responses = runtime().block_on(describe(&group.places[0].client, true));
    std::fs::write(fixtures().join("d2b5dd8-deleting.txt"), responses).expect("written");
}

/// Saves a snapshot of our own form, as backups are kept.
async fn save(endpoint: &str, file: &Path) {
    let mut maintenance = pb::maintenance_client::MaintenanceClient::new(channel(endpoint));
    let mut request = tonic::Request::new(pb::SnapshotRequest {});
    request.metadata_mut().insert("quorate-snapshot-format", tonic::metadata::MetadataValue::from_static("quorate"));
    let mut stream = maintenance.snapshot(request).await.expect("a snapshot").into_inner();
    let mut bytes = Vec::new();
    while let Some(part) = stream.message().await.expect("a part") {
        bytes.extend_from_slice(&part.blob);
    }
    std::fs::write(file, bytes).expect("written");
}
