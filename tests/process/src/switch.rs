//! A cluster of members that supervise etcd, driven with `etcdctl` and `quoratectl`.

use crate::{runtime, text};
use harness::Cluster;
use harness::{Authority, Member, Process, TIMEOUT, initial_cluster, program, quorate, required_path};
use quorate_client::{Client, Config};
use quorate_proto::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use serde_json::{Value, json};
use std::fmt::Debug;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// The values of `quoratectl switch --to`.
pub const QUORATE: &str = "quorate";
pub const ETCD: &str = "etcd";
/// The member ID of the alarm that fences a cluster's first switch.
pub const FIRST_FENCE: u64 = 0x5357_4348_0000_0001;

/// Calls `attempt` until it succeeds. Panics with its last error after [`TIMEOUT`].
#[track_caller]
pub fn eventually<T, E: Debug>(mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "still failing after {TIMEOUT:?}: {error:?}"),
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until `process` has printed `text` at least `times` times.
#[track_caller]
pub fn wait_for_output(process: &Process, text: &str, times: usize) {
    eventually(|| if process.log().matches(text).count() >= times { Ok(()) } else { Err((text, times, process.log())) });
}

/// Waits for `process`, and returns its output as `Ok` for exit status 0 and as `Err` for 1 or 2.
#[track_caller]
pub fn finish(mut process: Process) -> Result<String, String> {
    match process.wait(2 * TIMEOUT).and_then(|status| status.code()) {
        Some(0) => Ok(process.log()),
        Some(1 | 2) => Err(process.log()),
        code => panic!("the command hangs or has the exit status {code:?}: {}", process.log()),
    }
}

/// Asserts that a command failed, and that its output contains `reason`.
#[track_caller]
pub fn assert_rejected(result: Result<String, String>, reason: &str) {
    assert!(result.as_ref().is_err_and(|output| output.contains(reason)), "expected a failure with {reason:?}: {result:?}");
}

/// A cluster whose members supervise etcd.
pub struct Supervised {
    cluster: Cluster,
    /// The etcd program that the members supervise.
    pub etcd: PathBuf,
    /// Flags for every `etcdctl` and `quoratectl` command.
    pub client_flags: Vec<String>,
}

impl Deref for Supervised {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Supervised {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

impl Supervised {
    /// Returns `count` stopped members that supervise the etcd in `ETCD_DIR`.
    #[must_use]
    pub fn new(count: usize) -> Self {
        Self::with_etcd("ETCD_DIR", count)
    }

    /// Returns `count` stopped members that supervise the etcd in the directory that `variable` names.
    #[must_use]
    pub fn with_etcd(variable: &str, count: usize) -> Self {
        let (mut cluster, etcd) = (Cluster::new(quorate(), count), required_path(variable).join("etcd"));
        cluster.iter_mut().for_each(|member| _ = member.supervise(&etcd));
        Self { cluster, etcd, client_flags: Vec::new() }
    }

    /// Requires mutual TLS on the client and peer ports, and appends `flags` to each member's flags.
    #[must_use]
    pub fn with_mutual_tls(mut self, flags: &[&str]) -> Self {
        let dir = self.scratch.path();
        Authority::open(dir, "ca").and_then(|ca| ca.issue("member", &["member"], &["127.0.0.1"])).expect("certificates");
        let [ca, cert, key] = ["ca.crt", "member.crt", "member.key"].map(|name| text(&dir.join(name)).to_owned());
        for member in &mut self.members {
            (member.client, member.peer) = (member.client.replace("http", "https"), member.peer.replace("http", "https"));
            member.args(["--client-cert-auth=true", "--trusted-ca-file", &ca, "--cert-file", &cert, "--key-file", &key]);
            member.args(["--peer-client-cert-auth=true", "--peer-trusted-ca-file", &ca]);
            member.args(["--peer-cert-file", &cert, "--peer-key-file", &key]).args(flags);
        }
        self.client_flags = vec![format!("--cacert={ca}"), format!("--cert={cert}"), format!("--key={key}")];
        self
    }

    /// Starts all members as a new cluster, and waits until they accept writes.
    #[must_use]
    pub fn start(mut self) -> Self {
        self.start_all();
        (0..self.members.len()).for_each(|at| self.put(at));
        self
    }

    /// Adds an empty voting member and starts it.
    pub fn add_member(&mut self) {
        let mut member = Member::new(quorate(), &format!("m{}", self.members.len()));
        member.supervise(&self.etcd);
        self.members.push(member);
        let (at, list) = (self.members.len() - 1, initial_cluster(&self.members));
        // A cluster rejects the change until its members have been connected for five seconds.
        eventually(|| self.etcdctl(0, &["member", "add", &self.members[at].name, "--peer-urls", &self.members[at].peer]));
        self.members[at].initial_cluster = Some(list);
        self.members[at].args(["--initial-cluster-state", "existing"]).start();
    }

    /// Stops member `at` with SIGTERM, starts it again, and waits until it accepts writes.
    pub fn restart(&mut self, at: usize) {
        self.members[at].stop();
        self.members[at].start();
        self.put(at);
    }

    /// Starts `command` with its output in a file of its own.
    pub fn spawn(&self, command: &mut Command) -> Process {
        let (_, log) = tempfile::NamedTempFile::new_in(&self.scratch).expect("a file").keep().expect("the file stays");
        Process::spawn(command, &log).expect("the command starts")
    }

    fn spawn_client(&self, program: PathBuf, members: &[Member], args: &[&str]) -> Process {
        let endpoints: Vec<&str> = members.iter().map(|member| member.client.as_str()).collect();
        self.spawn(
            Command::new(program).env_clear().args(["--endpoints", &endpoints.join(",")]).args(&self.client_flags).args(args),
        )
    }

    /// Starts `quoratectl` with the endpoints of all members.
    #[must_use]
    pub fn spawn_quoratectl(&self, args: &[&str]) -> Process {
        self.spawn_client(program("quoratectl", "QUORATECTL_BIN"), &self.members, args)
    }

    /// Starts `etcdctl` with the endpoint of member `at`.
    #[must_use]
    pub fn spawn_etcdctl(&self, at: usize, args: &[&str]) -> Process {
        self.spawn_client(required_path("ETCD_DIR").join("etcdctl"), &self.members[at..=at], args)
    }

    pub fn quoratectl(&self, args: &[&str]) -> Result<String, String> {
        finish(self.spawn_quoratectl(args))
    }

    pub fn etcdctl(&self, at: usize, args: &[&str]) -> Result<String, String> {
        finish(self.spawn_etcdctl(at, args))
    }

    /// Returns the JSON output of `etcdctl`. Retries until the command succeeds.
    #[must_use]
    pub fn query(&self, at: usize, args: &[&str]) -> Value {
        let output = eventually(|| self.etcdctl(at, &[args, &["-w", "json"]].concat()));
        // Warnings about retries can precede the result.
        serde_json::from_str(output.lines().last().unwrap_or_default()).expect("JSON")
    }

    /// Waits until member `at` acknowledges a write.
    #[track_caller]
    pub fn put(&self, at: usize) {
        eventually(|| self.etcdctl(at, &["put", "probe", &at.to_string(), "--dial-timeout=500ms", "--command-timeout=1s"]));
    }

    /// Waits until every member acknowledges a write, and asserts that all run `program` without an alarm.
    #[track_caller]
    pub fn assert_serves(&self, program: &str) {
        for (at, member) in self.members.iter().enumerate() {
            self.put(at);
            assert_eq!(member.etcd_child().map_or(QUORATE, |_| ETCD), program, "the program of {}", member.name);
        }
        assert_eq!(self.query(0, &["alarm", "list"])["alarms"], Value::Null);
    }

    /// Returns the IDs, the members, and the keys with their revisions and history that member `at` reports.
    #[must_use]
    pub fn state(&self, at: usize) -> Value {
        let keys = self.query(at, &["get", "", "--prefix"]);
        let mut members = self.query(at, &["member", "list"])["members"].take();
        members.as_array_mut().expect("a list").sort_by_key(|member| member["ID"].as_u64());
        let (header, hash) = (&keys["header"], &self.query(at, &["endpoint", "hashkv"])[0]["HashKV"]["hash"]);
        assert!(hash.is_number());
        json!([header["cluster_id"], header["member_id"], header["revision"], members, keys["kvs"], hash])
    }

    /// Raises an alarm for `member_id` through the first member.
    pub fn raise_alarm(&self, member_id: u64, alarm: AlarmType) {
        let request = AlarmRequest { action: AlarmAction::Activate.into(), member_id, alarm: alarm.into() };
        runtime().block_on(async { Client::new(Config::new([&self.members[0].client]))?.alarm(request).await }).expect("the alarm");
    }

    /// Raises the fence of a first switch to Quorate, like a command that then dies.
    pub fn fence(&self) {
        self.raise_alarm(FIRST_FENCE, AlarmType::Corrupt);
        // etcd's WAL shows the fence as committed only with the next entry.
        let _ = self.etcdctl(0, &["alarm", "list", "--command-timeout=1s"]);
    }

    /// Replaces the data of the stopped member `at` with `snapshot`, in the format of `program`.
    pub fn restore(&self, at: usize, program: &str, snapshot: &Path) {
        let (member, list) = (&self.members[at], initial_cluster(&self.members));
        std::fs::remove_dir_all(&member.dir).expect("the member has data");
        let mut restore = Command::new(if program == ETCD { self.etcd.with_file_name("etcdutl") } else { quorate() });
        restore.args(["snapshot", "restore", text(snapshot), "--data-dir", text(&member.dir), "--name", &member.name]);
        restore.args(["--initial-advertise-peer-urls", &member.peer, "--initial-cluster", &list]);
        finish(self.spawn(&mut restore)).expect("the restore succeeds");
    }

    /// Asserts that both `--check` and the switch to `program` fail with `reason`.
    #[track_caller]
    pub fn assert_switch_rejected(&self, program: &str, reason: &str) {
        assert_rejected(self.quoratectl(&["switch", "--to", program, "--check"]), reason);
        assert_rejected(self.quoratectl(&["switch", "--to", program]), reason);
    }

    /// Switches to `program`, and asserts that each member keeps its state and its process.
    #[track_caller]
    pub fn switch(&mut self, program: &str) {
        let states = || (0..self.members.len()).map(|at| self.state(at)).collect::<Vec<_>>();
        let before = states();
        let output = self.quoratectl(&["switch", "--to", program]).expect("the switch succeeds");
        println!("{output}");
        assert!(!output.contains("no copy"));
        assert!(output.contains("estimated pause: ") && output.to_lowercase().contains(&format!("switched to {program}")));
        assert_eq!(states(), before);
        self.assert_serves(program);
        assert!(self.members.iter_mut().all(|member| member.exit_status().is_none()), "a supervisor exited");
    }
}

impl Drop for Supervised {
    fn drop(&mut self) {
        for member in self.members.iter().filter(|_| std::thread::panicking()) {
            let log = member.full_log();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("---- {}\n{}", member.name, lines[lines.len().saturating_sub(60)..].join("\n"));
        }
    }
}
