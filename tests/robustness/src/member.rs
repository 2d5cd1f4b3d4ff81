//! The members' processes: started, stopped, killed and paused by number, and what each says of itself.

use harness::Cluster;
use harness::sandbox::{Ground, address, wrapper};
use harness::{Member, Signal};
use quorate_client::{Client, Config};
use quorate_proto::etcdserverpb as pb;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

/// Entries kept for followers. Few, so that a member that was away for a while needs a snapshot.
const KEPT: &str = "100";
/// Longest that a member may take to stop.
const STOPS: Duration = Duration::from_secs(30);

pub struct Members {
    cluster: Cluster,
    /// Whether each member was started, and has not been seen to end.
    is_up: Vec<bool>,
    logs: PathBuf,
    next_failpoint: Option<String>,
}

/// Where clients reach a member.
pub fn endpoint(at: usize) -> String {
    format!("http://{}:2379", address(at))
}

/// Where members reach a member.
pub fn peer(at: usize) -> String {
    format!("http://{}:2380", address(at))
}

/// A client of every member, with this time limit for its calls.
pub fn client(members: usize, limit: Duration) -> Result<Client, String> {
    let mut config = Config::new((0..members).map(endpoint));
    config.timeout = Some(limit);
    config.dial_timeout = Duration::from_secs(1);
    Client::new(config).map_err(|e| e.to_string())
}

impl Members {
    pub fn new(count: usize, program: &Path, etcd: Option<PathBuf>, logs: &Path, memory_limit_mib: u64) -> Self {
        let member = |at: usize| {
            let mut member = Member::with_urls(program, &format!("m{}", at + 1), PathBuf::new(), endpoint(at), peer(at));
            (member.log_file, member.wrapper, member.inherits_environment) =
                (logs.join(format!("m{}.log", at + 1)), wrapper(at), true);
            etcd.as_ref().map(|etcd| member.supervise(etcd));
            member
        };
        let mut cluster: Cluster = (0..count).map(member).collect();
        cluster.list_all();
        cluster.flags = vec!["--initial-cluster-token", "robustness", "--max-request-bytes", "1572864"];
        // etcd rejects a flag that it does not know, but ignores such a variable.
        cluster.environment = vec![
            ("QUORATE_MEMORY_LIMIT", (memory_limit_mib << 20).to_string()),
            ("ETCD_SNAPSHOT_CATCHUP_ENTRIES", KEPT.into()),
            ("ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL", "1s".into()),
        ];
        Self { cluster, is_up: vec![false; count], logs: logs.to_path_buf(), next_failpoint: None }
    }

    /// Makes the next member that starts kill itself at the fail point `name`.
    pub fn set_next_failpoint(&mut self, name: &str) {
        self.next_failpoint = Some(format!("{name}=kill:1"));
    }

    pub fn has_etcd_child(&self, at: usize) -> bool {
        self.is_up[at] && self.cluster[at].etcd_child().is_some()
    }

    /// Returns the file with the output of every `quoratectl switch`.
    pub fn switch_log(&self) -> PathBuf {
        self.logs.join("switch.log")
    }

    /// What a member runs from its next start on.
    pub fn set_program(&mut self, at: usize, program: &Path) {
        self.cluster[at].program = program.to_path_buf();
    }

    pub fn runs(&self, at: usize, program: &Path) -> bool {
        self.cluster[at].program == program
    }

    pub fn log(&self, at: usize) -> PathBuf {
        self.cluster[at].log_file.clone()
    }

    /// Starts a member: of a cluster that is to be formed, or of one that exists and lists `members`.
    pub fn start(&mut self, ground: &Ground, at: usize, existing: bool) -> Result<(), String> {
        self.cluster[at].dir = ground.disk(at).join("data");
        let state = if existing { "existing" } else { "new" };
        self.cluster.spawn(at, &["--initial-cluster-state", state], self.next_failpoint.take().as_deref());
        self.is_up[at] = true;
        Ok(())
    }

    fn running(&self, at: usize) -> Result<&Member, String> {
        self.is_up[at].then(|| &self.cluster[at]).ok_or_else(|| format!("member {} does not run", at + 1))
    }

    pub fn signal(&self, at: usize, signal: Signal) -> Result<(), String> {
        self.running(at).map(|member| member.signal(signal))
    }

    /// Kills a member at once and waits until it is gone.
    pub fn kill(&mut self, at: usize) -> Result<(), String> {
        self.signal(at, Signal::KILL)?;
        self.wait(at).map(|_| ())
    }

    /// Waits until a member has ended by itself, or by a signal it was sent.
    pub fn wait(&mut self, at: usize) -> Result<ExitStatus, String> {
        self.running(at)?;
        self.is_up[at] = false;
        let status = self.cluster[at].process().wait(STOPS);
        self.cluster.kill(at);
        status.ok_or_else(|| format!("member {} did not stop within {} s", at + 1, STOPS.as_secs()))
    }

    /// How a member ended that nobody stopped; `None` while it runs.
    pub fn ended(&mut self, at: usize) -> Option<ExitStatus> {
        self.running(at).ok()?;
        self.cluster[at].exit_status().inspect(|_| self.is_up[at] = false)
    }

    /// Whether a member was started and has not been seen to end since.
    pub fn is_up(&self, at: usize) -> bool {
        self.is_up[at]
    }

    /// How many snapshots a member has installed, by its log.
    pub fn installs(&self, at: usize) -> usize {
        let text = std::fs::read(self.log(at)).unwrap_or_default();
        String::from_utf8_lossy(&text).lines().filter(|l| l.contains("\"msg\":\"installed a snapshot\"")).count()
    }

    /// Lines of the members' logs that tell of a panic.
    pub fn panics(&self) -> Vec<String> {
        let mut found = Vec::new();
        for at in 0..self.cluster.len() {
            let text = std::fs::read(self.log(at)).unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            found.extend(text.lines().filter(|l| l.contains("panicked at")).map(|l| format!("member {}: {l}", at + 1)));
        }
        found
    }

    /// Stops everyone, the last thing in a run.
    pub fn end(&mut self) {
        (0..self.cluster.len()).for_each(|at| self.cluster.kill(at));
        self.is_up.fill(false);
    }
}

/// What a member says of itself, `None` when it does not answer.
pub async fn status(all: &Client, at: usize) -> Option<pb::StatusResponse> {
    all.only(&endpoint(at))?.timeout(Some(Duration::from_secs(1))).status(pb::StatusRequest {}).await.ok()
}

/// The member that the others take for their leader, in the newest term.
pub async fn leader(all: &Client) -> Option<usize> {
    let mut newest = None;
    for at in 0..all.endpoints().count() {
        let Some(s) = status(all, at).await else { continue };
        let me = s.header.as_ref().map_or(0, |h| h.member_id);
        if s.leader != 0 && s.leader == me && newest.is_none_or(|(term, _)| term < s.raft_term) {
            newest = Some((s.raft_term, at));
        }
    }
    newest.map(|(_, at)| at)
}
