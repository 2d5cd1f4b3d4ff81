//! `restore-object` over several full backups, with the real server and agents.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use process_tests::backup::{Place, Server, loopback, server};
use quorate_backup::objects::{ObjectSelector, Reply, Request, proof};
use quorate_client::proto::etcdserverpb as pb;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::point_in_time::{back_up, catch_up, quiet_moment};

const NAMESPACE: &str = "/registry/namespaces/web";

struct Tenant {
    server: Server,
    place: Place,
    dir: TempDir,
}

impl Tenant {
    /// Starts a server with the namespace `web` and a first full backup.
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tenant =
            Self { server: Server::start(&dir.path().join("data")).await, place: Place::folder(&dir.path().join("store")), dir };
        tenant.put_namespace(Value::Null).await;
        tenant.put("settings", "first").await;
        tenant.put("revoked", "first").await;
        back_up(&tenant.place, &tenant.server, "1");
        tenant.catch_up().await;
        tenant
    }

    async fn put_namespace(&self, deleted_at: Value) {
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "web", "deletionTimestamp": deleted_at}});
        self.server.put(NAMESPACE, &namespace.to_string()).await;
    }

    async fn put(&self, name: &str, value: &str) {
        let map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "web"}, "data": {name: value}});
        self.server.put(&format!("/registry/configmaps/web/{name}"), &map.to_string()).await;
    }

    async fn delete(&self, name: &str) {
        let key = if name.starts_with('/') { name.into() } else { format!("/registry/configmaps/web/{name}") };
        self.server.client.delete_range(pb::DeleteRangeRequest { key: key.into(), ..Default::default() }).await.unwrap();
    }

    async fn catch_up(&self) {
        catch_up(&self.place, &self.server, self.dir.path()).await;
    }

    /// Takes a full backup without any history.
    async fn compact_and_back_up(&self, name: &str) {
        let revision = self.server.put("other", "").await;
        // The agent's hold would keep the history.
        self.catch_up().await;
        self.server.client.compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
        back_up(&self.place, &self.server, name);
    }

    /// Returns standard output, or `None` after a failure, and standard error.
    fn objects(&self, flags: &[&str]) -> (Option<String>, String) {
        let url = format!("file://{}/store/ns/kv", self.dir.path().display());
        let mut command = Command::new(server());
        let output =
            command.arg0("etcdutl").args(["snapshot", "objects", &url, "--namespace", "web"]).args(flags).output().unwrap();
        (output.status.success().then(|| String::from_utf8(output.stdout).unwrap()), String::from_utf8(output.stderr).unwrap())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_namespace_is_found_behind_later_full_backups() {
    let tenant = Tenant::start().await;
    let before = quiet_moment().await;
    tenant.put("settings", "last").await;
    tenant.delete("revoked").await;
    tenant.server.put("/registry/secrets/web/sealed", "k8s:enc:aescbc:v1:key1:data").await;
    tenant.put_namespace("2027-01-01T00:00:00Z".into()).await;
    for name in ["settings", "/registry/secrets/web/sealed", NAMESPACE] {
        tenant.delete(name).await;
    }
    for name in ["2", "3"] {
        tenant.compact_and_back_up(name).await;
    }
    tenant.catch_up().await;
    let (manifests, notes) = tenant.objects(&[]);
    let manifests = manifests.expect(&notes);
    assert!(manifests.contains("kind: Namespace") && manifests.contains("settings: last"), "{manifests}");
    assert!(!manifests.contains("revoked") && !manifests.contains("deletionTimestamp"), "{manifests}");
    for note in ["1.snapshot", "web/settings was deleted ", "before its namespace", "web/sealed is left out: it is encrypted"] {
        assert!(notes.contains(note) && !notes.contains("lack"), "{notes}");
    }
    let (manifests, notes) = tenant.objects(&[&format!("--time={before}")]);
    let manifests = manifests.expect(&notes);
    assert!(manifests.contains("settings: first") && manifests.contains("revoked: first"), "{manifests}");
}

#[tokio::test(flavor = "multi_thread")]
async fn search_uses_the_files_before_a_gap_and_names_a_damaged_backup() {
    let tenant = Tenant::start().await;
    tenant.put("settings", "last").await;
    tenant.catch_up().await;
    let first = tenant.place.objects().await;
    tenant.delete("settings").await;
    tenant.catch_up().await;
    let is_lost = |name: &&String| !first.contains(name) && !name.ends_with(".json");
    let lost: Vec<String> = tenant.place.objects().await.iter().filter(is_lost).cloned().collect();
    back_up(&tenant.place, &tenant.server, "2");
    tenant.catch_up().await;
    for name in &lost {
        tenant.place.remove(name).await;
    }
    let (manifests, notes) = tenant.objects(&["--name", "settings"]);
    assert!(manifests.expect(&notes).contains("settings: last") && notes.contains("reading revision 5 "), "{notes}");

    let mut backup = tenant.place.read("ns/kv/uid/1.snapshot").await;
    backup.reverse();
    tenant.place.write("ns/kv/uid/1.snapshot", backup).await;
    let (manifests, notes) = tenant.objects(&["--name", "settings"]);
    assert!(manifests.expect(&notes).contains("settings: last") && notes.contains("without an unusable backup"), "{notes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_file_hides_only_the_changes_from_its_own_on() {
    let tenant = Tenant::start().await;
    tenant.delete("revoked").await;
    tenant.put("settings", "last").await;
    tenant.catch_up().await;
    let intact = tenant.place.objects().await;
    tenant.put_namespace("2027-01-01T00:00:00Z".into()).await;
    tenant.delete("settings").await;
    tenant.delete(NAMESPACE).await;
    tenant.catch_up().await;
    let mut later = tenant.place.objects().await;
    later.retain(|name| !intact.contains(name) && !name.ends_with(".json"));
    for name in ["2", "3"] {
        tenant.compact_and_back_up(name).await;
    }
    tenant.catch_up().await;
    let mut file = tenant.place.read(&later[0]).await;
    file.reverse();
    tenant.place.write(&later[0], file).await;
    let (manifests, notes) = tenant.objects(&[]);
    let manifests = manifests.expect(&notes);
    assert!(manifests.contains("settings: last") && !manifests.contains("revoked"), "{manifests}{notes}");
    assert!(notes.contains("the backups lack"), "{notes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pod_serves_only_a_caller_with_the_key_and_logs_no_object() {
    let tenant = Tenant::start().await;
    tenant.put("settings", "topsecret").await;
    tenant.delete("settings").await;
    tenant.catch_up().await;
    let (key, address) = (tenant.dir.path().join("tls.key"), loopback());
    std::fs::write(&key, "key").unwrap();
    let port = address.rsplit(':').next().unwrap();
    let mut command = tenant.place.agent("serve-objects");
    command.args(["--object=ns/kv/", "--port", port, "--client-key"]).arg(&key).stdout(Stdio::piped()).stderr(Stdio::piped());
    let pod = command.spawn().unwrap();
    let ask = |key: &[u8]| -> Vec<Reply> {
        let connect =
            |_| TcpStream::connect(format!("127.0.0.1:{port}")).inspect_err(|_| std::thread::sleep(Duration::from_millis(50))).ok();
        let mut stream = (0..600).find_map(connect).unwrap();
        let selector = ObjectSelector { namespace: "web".into(), ..ObjectSelector::default() };
        writeln!(stream, "{}", json!(Request { proof: proof(key), selector, time: None, accepts_loss: false })).unwrap();
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        BufReader::new(stream).lines().map(|line| serde_json::from_str(&line.unwrap()).unwrap()).collect()
    };
    let (refused, replies) = (ask(b"other"), ask(b"key"));
    let log = format!("{:?}", pod.wait_with_output().unwrap());
    assert!(matches!(refused[..], [Reply::Failed(_)]), "{refused:?}");
    let has_object = replies.iter().any(|reply| matches!(reply, Reply::Manifest(text) if text.contains("topsecret")));
    assert!(has_object && replies.last() == Some(&Reply::Done), "{replies:?}");
    assert!(log.contains("served") && !log.contains("topsecret") && !log.contains("settings"), "{log}");
}
