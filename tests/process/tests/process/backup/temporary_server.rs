//! The temporary server of a verification leaves the data unchanged, and a skipped comparison is reported.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use process_tests::backup::{Place, Server, server};
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config};
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};

/// Starts a member with history. Returns it with its revision.
async fn member_with_history(dir: &Path) -> (Server, i64) {
    let member = Server::start(&dir.join("member")).await;
    member.put("compact_rev_key", "1").await;
    let revision = member.put("compact_rev_key", "2").await;
    (member, revision)
}

/// Copies the data directory of `member` while it is stopped, and starts it again.
async fn snapshot_volume(member: Server, dir: &Path) -> Server {
    drop(member);
    assert!(Command::new("cp").args(["-a", "member", "copy"]).current_dir(dir).status().unwrap().success());
    Server::start(&dir.join("member")).await
}

fn verify_volume(dir: &Path, endpoint: &str, server: &Path) -> Result<Value, String> {
    let environment = vec![("ETCD_AUTO_COMPACTION_MODE", "periodic".into()), ("ETCD_AUTO_COMPACTION_RETENTION", "1s".into())];
    let arguments = [
        format!("--data-dir={}", dir.join("copy").display()),
        format!("--endpoint={endpoint}"),
        format!("--server={}", server.display()),
        "--expect-revision=1".into(),
    ];
    Place { environment, ..Place::default() }.run("verify-volume", &arguments)
}

async fn compact(member: &Server, revision: i64) {
    member.client.compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
}

/// Writes a server program that records its flags in `server.flags`, and runs `prelude` before it serves.
fn wrapped_server(dir: &Path, prelude: &str) -> PathBuf {
    let (source, path) = (dir.join("server.sh"), dir.join("server"));
    let script = format!("#!/bin/sh\nprintf '%s\\n' \"$@\" >\"$0.flags\"\n{prelude}\nexec '{}' \"$@\"\n", server().display());
    std::fs::write(&source, script).unwrap();
    // A file that this process wrote could still be open in a forked child, and fail with ETXTBSY.
    assert!(Command::new("cp").arg(source).arg(&path).status().unwrap().success());
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
    path
}

/// Delays the running member's response, and meanwhile inspects the temporary server.
async fn assert_slow_verification_changes_nothing(prelude: &str) {
    let dir = tempfile::tempdir().unwrap();
    let (member, earlier) = member_with_history(dir.path()).await;
    let lease = member.client.lease_grant(pb::LeaseGrantRequest { ttl: 2, id: 0 }).await.unwrap().id;
    member.client.put(pb::PutRequest { key: "leased".into(), lease, ..Default::default() }).await.unwrap();
    let member = snapshot_volume(member, dir.path()).await;
    compact(&member, earlier).await;

    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", relay.local_addr().unwrap());
    let (path, program) = (dir.path().to_owned(), wrapped_server(dir.path(), prelude));
    let mut agent = tokio::task::spawn_blocking(move || verify_volume(&path, &endpoint, &program));
    let mut connection = tokio::select! {
        accepted = relay.accept() => accepted.unwrap().0,
        result = &mut agent => panic!("the agent did not call the running member: {result:?}"),
    };
    tokio::time::sleep(Duration::from_secs(4)).await;
    let flags = std::fs::read_to_string(dir.path().join("server.flags")).unwrap();
    let flag = |name: &str| flags.lines().find_map(|flag| flag.strip_prefix(name)).unwrap().to_owned();
    let [ca, certificate, key] =
        ["--trusted-ca-file=", "--cert-file=", "--key-file="].map(|name| quorate_client::Pem::File(flag(name).into()));
    let mut config = Config::new([flag("--listen-client-urls=")]);
    config.tls =
        Some(quorate_client::TlsConfig { authorities: Some(ca), identity: Some((certificate, key)), ..Default::default() });
    let temporary = Client::new(config).unwrap();
    let quota = temporary.status(pb::StatusRequest {}).await.unwrap().db_size_quota;
    let hash = temporary.hash_kv(pb::HashKvRequest { revision: 0 }).await.unwrap();

    let address = member.endpoint.trim_start_matches("http://").to_owned();
    tokio::spawn(async move {
        loop {
            let _ = tokio::io::copy_bidirectional(&mut connection, &mut TcpStream::connect(&address).await.unwrap()).await;
            connection = relay.accept().await.unwrap().0;
        }
    });
    let verified = agent.await.unwrap().unwrap();
    assert_eq!((quota, hash.hash_revision, hash.compact_revision), (-1, earlier + 1, -1), "quota, revision and compaction");
    assert!(verified["isSame"] == true && verified["keys"] == 2 && verified["compacted"] == earlier, "{verified}");
}

#[tokio::test]
async fn server_has_no_quota_no_auto_compaction_and_no_lease_expiry() {
    // Removes the long grace period, which would hide an expiry.
    assert_slow_verification_changes_nothing(r#"set -- "$@" --election-timeout=500"#).await;
}

#[tokio::test]
async fn server_that_cannot_suspend_lease_expiry_keeps_short_leases() {
    assert_slow_verification_changes_nothing("unset QUORATE_SUSPEND_LEASE_EXPIRY").await;
}

#[tokio::test]
async fn volume_that_is_compacted_at_its_newest_revision_is_compared() {
    let dir = tempfile::tempdir().unwrap();
    let (member, revision) = member_with_history(dir.path()).await;
    let member = snapshot_volume(member, dir.path()).await;
    // Only the running member then has the cached hash from before the compaction.
    compact(&member, revision).await;
    compact(&Server::start(&dir.path().join("copy")).await, revision).await;
    let verified = verify_volume(dir.path(), &member.endpoint, &server()).unwrap();
    assert!(verified["isSame"] == true && verified["compacted"] == revision, "{verified}");
}

#[tokio::test]
async fn skipped_comparison_is_reported_with_its_reason() {
    let dir = tempfile::tempdir().unwrap();
    let member = snapshot_volume(member_with_history(dir.path()).await.0, dir.path()).await;
    compact(&member, member.put("later", "1").await).await;
    let verified = verify_volume(dir.path(), &member.endpoint, &server()).unwrap();
    assert!(verified["isSame"].is_null() && verified["notCompared"].to_string().contains("has been compacted"), "{verified}");
}

#[tokio::test]
async fn volume_with_other_data_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let member = snapshot_volume(member_with_history(dir.path()).await.0, dir.path()).await;
    member.put("key", "running").await;
    Server::start(&dir.path().join("copy")).await.put("key", "copy").await;
    let error = verify_volume(dir.path(), &member.endpoint, &server()).unwrap_err();
    assert!(error.contains("differs from that of the running member"), "{error}");
}
