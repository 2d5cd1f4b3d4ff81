//! Members with `--backup-url`, and their backup agents.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use harness::{Member, Signal, TIMEOUT};
use jiff::Timestamp;
use process_tests::text;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config, Credentials};
use rustix::process::{Pid, kill_process};
use serde_json::Value;

pub(super) async fn until<T>(members: &[Member], mut probe: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = probe().await {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out:\n{}", members.iter().map(Member::log).collect::<String>());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns the index of the first member whose backup status satisfies `condition`.
pub(super) async fn member_with(members: &[Member], condition: impl Fn(&Value) -> bool) -> usize {
    until(members, async || {
        for (index, member) in members.iter().enumerate() {
            let page = quorate_client::page(&Config::new([&member.client]), &member.client, "/debug/quorate").await;
            if page.is_ok_and(|page| condition(&serde_json::from_str::<Value>(&page).unwrap()["backup"])) {
                return Some(index);
            }
        }
        None
    })
    .await
}

/// Waits until all writes so far are backed up. Returns the leader's index.
pub(super) async fn backed_up(members: &[Member]) -> usize {
    let now = Timestamp::now();
    member_with(members, |backup| backup["covered_until"].as_str().is_some_and(|time| time.parse::<Timestamp>().unwrap() > now))
        .await
}

/// Returns a client that signs in as root if authentication is on.
pub(super) fn client(members: &[Member]) -> Client {
    let mut config = Config::new(members.iter().map(|member| member.client.clone()));
    config.credentials = Some(Credentials::Password { user: "root".into(), password: "secret".into() });
    Client::new(config).unwrap()
}

pub(super) async fn put(members: &[Member], key: &'static str) {
    let request = pb::PutRequest { key: key.into(), ..Default::default() };
    until(members, async || client(members).put(request.clone()).await.ok()).await;
}

async fn enable_auth(members: &[Member]) {
    let client = Client::new(Config::new([&members[0].client])).unwrap();
    client.user_add(pb::AuthUserAddRequest { name: "root".into(), password: "secret".into(), ..Default::default() }).await.unwrap();
    client.user_grant_role(pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() }).await.unwrap();
    client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
}

/// Restores the newest state in `store`, and returns its number of keys.
async fn restored_keys(store: &Path) -> i64 {
    let mut member = Member::new(harness::quorate(), "restored");
    let output = Command::new(harness::quorate())
        .env_clear()
        .args(["backups", "restore", text(store), "--data-dir", text(&member.dir), "--name", &member.name])
        .args(["--initial-advertise-peer-urls", &member.peer, "--initial-cluster", &harness::initial_cluster([&member])])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    member.start().assert_ready();
    let all = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    client(std::slice::from_ref(&member)).range(all).await.unwrap().count
}

fn coverage_record(store: &Path) -> Value {
    let mut entries = store.join("deltas").read_dir().unwrap().map(|entry| entry.unwrap().path());
    let record = entries.find(|path| path.extension().is_some_and(|extension| extension == "json"));
    serde_json::from_slice(&std::fs::read(record.unwrap()).unwrap()).unwrap()
}

/// Returns the PID of the agent that `member` started last.
fn agent(member: &Member) -> Option<Pid> {
    let log = member.log();
    let line = log.lines().rfind(|line| line.contains("started the backup agent"))?;
    Pid::from_raw(serde_json::from_str::<Value>(line).ok()?["pid"].as_i64()? as i32)
}

fn proc_file(pid: Pid, name: &str) -> PathBuf {
    format!("/proc/{}/{name}", pid.as_raw_pid()).into()
}

/// A zombie has no executable.
async fn has_exited(members: &[Member], pid: Pid) {
    until(members, async || proc_file(pid, "exe").read_link().err()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_follow_the_leader_with_authentication_on() {
    let store = tempfile::tempdir().unwrap();
    let mut members = harness::Cluster::start(harness::quorate(), 3, &["--backup-url", text(store.path()), "--bcrypt-cost=4"]);
    members.iter_mut().for_each(Member::assert_ready);
    enable_auth(&members).await;
    put(&members, "before").await;

    let old = backed_up(&members).await;
    let (old_agent, next) = (agent(&members[old]).unwrap(), &members[(old + 1) % 3]);
    let status = client(std::slice::from_ref(next)).status(pb::StatusRequest {}).await.unwrap();
    let transfer = pb::MoveLeaderRequest { target_id: status.header.unwrap().member_id };
    client(&members[old..=old]).move_leader(transfer).await.unwrap();
    has_exited(&members, old_agent).await;
    assert!(coverage_record(store.path())["isFinal"].is_null(), "the cluster is still running");
    put(&members, "between").await;

    let leader = backed_up(&members).await;
    let mut leader = members.remove(leader);
    let orphan = agent(&leader).unwrap();
    leader.kill();
    has_exited(&members, orphan).await;
    put(&members, "after").await;
    backed_up(&members).await;
    drop(members);
    assert_eq!(restored_keys(store.path()).await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_that_stops_at_once_backs_up_its_last_write() {
    let store = tempfile::tempdir().unwrap();
    let mut members = harness::Cluster::start(harness::quorate(), 3, &["--backup-url", text(store.path())]);
    backed_up(&members).await;
    put(&members, "last").await;
    members.iter().for_each(|member| member.signal(Signal::TERM));
    members.iter_mut().for_each(|member| assert!(member.wait().success()));
    assert_eq!(restored_keys(store.path()).await, 1, "{}", members.iter().map(Member::log).collect::<String>());
}

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_backs_up_its_last_write_without_a_quorum() {
    let store = tempfile::tempdir().unwrap();
    let mut members = harness::Cluster::start(harness::quorate(), 3, &["--backup-url", text(store.path())]);
    let old = backed_up(&members).await;
    let new = (old + 1) % 3;
    let status = client(&members[new..=new]).status(pb::StatusRequest {}).await.unwrap();
    let transfer = pb::MoveLeaderRequest { target_id: status.header.unwrap().member_id };
    client(&members[old..=old]).move_leader(transfer).await.unwrap();
    members[old].kill();
    put(&members[new..=new], "last").await;
    members[(old + 2) % 3].kill();
    assert!(members[new].stop().success());
    assert_eq!(restored_keys(store.path()).await, 1, "{}", members[new].log());
}

#[tokio::test(flavor = "multi_thread")]
async fn short_leadership_keeps_the_coverage_of_an_idle_period() {
    let store = tempfile::tempdir().unwrap();
    let covered_ms = || coverage_record(store.path())["coveredMs"].as_i64().unwrap();
    let mut members = harness::Cluster::start(harness::quorate(), 1, &["--backup-url", text(store.path())]);
    members[0].assert_ready();
    backed_up(&members).await;
    members[0].stop();
    assert_eq!(coverage_record(store.path())["isFinal"], true);
    let before = covered_ms();
    members[0].start().assert_ready();
    members[0].stop();
    assert!(covered_ms() >= before, "{}", members[0].log());
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_keys_does_not_continue_encrypted_backups() {
    let mut members = [Member::new(harness::quorate(), "single")];
    let (store, key) = (members[0].scratch_dir().join("store"), members[0].scratch_dir().join("key"));
    std::fs::write(&key, "ab".repeat(32)).unwrap();
    members[0].args(["--backup-url", text(&store), "--backup-keys", text(&key)]).start().assert_ready();
    backed_up(&members).await;
    members[0].stop();
    members[0].flags.truncate(2);
    members[0].start().assert_ready();
    member_with(&members, |backup| backup["error"].as_str().is_some_and(|error| error.contains("set --backup-keys"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_member_restarts_its_agent_and_backs_up_its_last_write() {
    let mut members = [Member::new(harness::quorate(), "single")];
    let (store, program) = (members[0].scratch_dir().join("store"), members[0].scratch_dir().join("etcd"));
    std::fs::create_dir(&store).unwrap();
    std::os::unix::fs::symlink(harness::quorate(), &program).unwrap();
    members[0].program = program.clone();
    members[0].env("ETCD_ROOT_PASSWORD", "secret").args(["--bcrypt-cost=4"]);
    members[0].env("NOTIFY_SOCKET", text(&store.join("absent"))).args(["--backup-url", text(&store)]).start().assert_ready();
    backed_up(&members).await;

    let first = agent(&members[0]).unwrap();
    let read = |name| std::fs::read_to_string(proc_file(first, name)).unwrap();
    let own_score = std::fs::read_to_string("/proc/self/oom_score_adj").unwrap();
    assert_eq!((read("oom_score_adj"), read("environ").as_str()), (own_score, ""));
    let mut files = proc_file(first, "fd").read_dir().unwrap().filter_map(|entry| entry.ok()?.path().read_link().ok());
    assert_eq!(files.find(|file| file.starts_with(&members[0].dir)), None);

    std::fs::remove_file(program).unwrap();
    kill_process(first, Signal::KILL).unwrap();
    member_with(&members, |backup| backup["error"].as_str().is_some_and(|error| error.contains("SIGKILL"))).await;
    backed_up(&members).await;
    put(&members, "last").await;
    assert!(members[0].stop().success());
    assert_eq!(restored_keys(&store).await, 1, "{}", members[0].log());
}

#[tokio::test(flavor = "multi_thread")]
async fn member_serves_and_stops_while_its_store_hangs() {
    let store = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut members = [Member::new(harness::quorate(), "single")];
    // Only the first formation waits for the store.
    members[0].start().assert_ready();
    members[0].stop();
    members[0]
        .env("AWS_ENDPOINT_URL", format!("http://{}", store.local_addr().unwrap()))
        .env("AWS_ACCESS_KEY_ID", "tester")
        .env("AWS_SECRET_ACCESS_KEY", "test-secret")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .args(["--backup-url=s3://bucket/prefix"])
        .start()
        .assert_ready();
    let _unanswered = tokio::time::timeout(TIMEOUT, store.accept()).await.expect("the agent connects");
    put(&members, "key").await;
    member_with(&members, |backup| backup["active"] == true && backup["covered_until"].is_null()).await;

    // A suspended agent never exits, however the store's client handles the hang.
    let pid = agent(&members[0]).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    assert!(members[0].stop().success());
    assert!(members[0].log().contains("did not finish in time"));
    has_exited(&members, pid).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_keys_stop_the_start() {
    let mut members = [Member::new(harness::quorate(), "single")];
    let (store, keys) = (tempfile::tempdir().unwrap(), members[0].scratch_dir().join("keys"));
    members[0].args(["--backup-url", text(store.path()), "--backup-keys", text(&keys)]);
    let mut assert_refused = |reason: &str| {
        let (status, log) = (members[0].start().wait(), members[0].log());
        assert!(status.code() == Some(1) && log.contains(reason) && !log.contains("fatal"), "{log}");
    };
    assert_refused("No such file");
    std::fs::create_dir(&keys).unwrap();
    assert_refused("needs a file named key");
    std::fs::write(keys.join("key"), "ab".repeat(31)).unwrap();
    assert_refused("64 hexadecimal digits");
    std::fs::write(keys.join("key"), "ab".repeat(32)).unwrap();
    members[0].start().assert_ready();
    backed_up(&members).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_forms_only_once_its_store_shows_no_backups() {
    let mut members = [Member::new(harness::quorate(), "single")];
    let store = members[0].scratch_dir().join("store");
    // A link to itself cannot be listed.
    std::os::unix::fs::symlink(&store, &store).unwrap();
    let own_host = members[0].client.trim_start_matches("http://").split_once(':').unwrap().0.to_string();
    members[0].args(["--backup-url", text(&store), "--host-whitelist", &own_host]).start();
    until(&members, async || members[0].log().contains("cannot tell whether").then_some(())).await;
    let page = |host: &str| {
        let (header, url) = (format!("Host: {host}"), format!("{}/debug/quorate", members[0].client));
        String::from_utf8(Command::new("curl").args(["--silent", "--noproxy", "*", "-H", &header, &url]).output().unwrap().stdout)
            .unwrap()
    };
    until(&members, async || page(&own_host).contains(r#""error":"cannot tell whether"#).then_some(())).await;
    assert!(page("other.example").contains("--host-whitelist"));
    assert!(!members[0].dir.join("member").exists());
    std::fs::remove_file(&store).unwrap();
    backed_up(&members).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_stands_in_until_a_leader_can_back_up() {
    let store = tempfile::tempdir().unwrap();
    let mut members: Vec<_> = (0..2).map(|index| Member::new(harness::quorate(), &format!("m{index}"))).collect();
    let list = harness::initial_cluster(&members);
    members[0].args(["--leader-priority=1"]);
    members[1].args(["--backup-url", text(store.path())]);
    for member in &mut members {
        member.initial_cluster = Some(list.clone());
        member.start();
    }
    let leads = async |index: usize| {
        let status = client(&members[index..=index]).status(pb::StatusRequest {}).await.ok()?;
        (status.leader == status.header?.member_id).then_some(())
    };
    until(&members, async || leads(0).await).await;
    put(&members, "as-follower").await;
    assert_eq!(backed_up(&members).await, 1);
    assert!(leads(0).await.is_some());

    members[0].stop();
    members[0].args(["--backup-url", text(store.path())]).start().assert_ready();
    until(&members, async || (member_with(&members, |backup| backup["active"] == false).await == 1).then_some(())).await;
    put(&members, "as-leader").await;
    assert_eq!(backed_up(&members).await, 0);
    drop(members);
    assert_eq!(restored_keys(store.path()).await, 2);
}
