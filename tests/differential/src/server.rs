//! One server process: its flags, its ports, its life.
//!
//! In: a program that takes etcd's flags, an empty folder, and its place in its cluster. Out: an address that answers, and a process
//! that can be ended and started again on the same data. The members of both clusters get the same names, advertised URLs and token,
//! so that member and cluster ids must be the same; only the ports they listen on for clients differ. Members of one cluster find
//! each other by sockets in the cluster's folder, whose names are the same in both.
//! Invariant: the process ends when this value is dropped, however that comes about.

use crate::generate::MAX_TXN_OPS;
use harness::Member;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tonic::transport::{Channel, Endpoint};

/// Longest wait for a server to answer its first read, and for one to end after SIGTERM.
const PATIENCE: Duration = Duration::from_secs(30);

/// How servers are run.
#[derive(Clone, Debug)]
pub struct Program {
    pub label: &'static str,
    pub binary: PathBuf,
    /// Whether writes wait for the disk.
    pub fsync: bool,
}

pub struct Server {
    label: &'static str,
    member: Member,
}

impl Server {
    /// Starts the member with this number of a cluster whose folder is empty at first.
    pub async fn start(program: &Program, dir: PathBuf, index: usize, members: usize) -> Result<Self, String> {
        std::fs::create_dir_all(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let peer = |n: usize| format!("unix://m{n}.peer:1");
        let mut member = Member::new(&program.binary, &format!("m{index}"));
        member.dir = dir.join(format!("data-{index}"));
        member.log_file = dir.join(format!("log-{index}"));
        member.working_dir = Some(dir);
        member.peer = peer(index);
        member.client_advertised = Some(format!("http://127.0.0.1:{}", 2379 + 10 * index));
        member.initial_cluster = Some((0..members).map(|n| format!("m{n}={}", peer(n))).collect::<Vec<_>>().join(","));
        member.args(["--initial-cluster-token=differential", "--heartbeat-interval=50", "--election-timeout=500"]);
        member.args([format!("--quota-backend-bytes={}", 8_u64 << 30), format!("--max-txn-ops={MAX_TXN_OPS}")]);
        member.args((!program.fsync).then_some("--unsafe-no-fsync"));
        member.try_start().map_err(|e| e.to_string())?;
        Ok(Self { label: program.label, member })
    }

    /// The last lines the server wrote, or those from its last panic on, for a report.
    pub fn log_tail(&self) -> String {
        let text = self.member.full_log();
        let lines: Vec<&str> = text.lines().collect();
        let panic = lines.iter().rposition(|l| l.contains("panic"));
        let from = panic.unwrap_or(lines.len().saturating_sub(15));
        lines[from..lines.len().min(from + 15)].join("\n")
    }

    /// Waits for the first linearizable answer; the channel that gave it.
    pub async fn ready(&mut self) -> Result<Channel, String> {
        let endpoint = Endpoint::from_shared(self.member.client.clone()).map_err(|e| e.to_string())?;
        let endpoint = endpoint.initial_stream_window_size(8 << 20).initial_connection_window_size(16 << 20).tcp_nodelay(true);
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = self.exited() {
                return Err(format!("{} ended at its start: {status}\n{}", self.label, self.log_tail()));
            }
            if let Ok(channel) = endpoint.connect().await {
                let probe = pb::RangeRequest { key: "probe".into(), ..Default::default() };
                if KvClient::new(channel.clone()).range(probe).await.is_ok() {
                    return Ok(channel);
                }
            }
            if Instant::now() > deadline {
                return Err(format!("{} did not answer within {PATIENCE:?}\n{}", self.label, self.log_tail()));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// How the process ended, if it has.
    pub fn exited(&mut self) -> Option<String> {
        self.member.exit_status().map(|status| status.to_string())
    }

    /// Ends the process, by SIGKILL or SIGTERM, and waits for it.
    pub async fn stop(&mut self, kill: bool) -> Result<(), String> {
        if kill {
            self.member.kill();
        }
        // The wait is asynchronous so that both clusters can stop at the same time.
        self.member.process().stop(Duration::ZERO);
        let deadline = Instant::now() + PATIENCE;
        while self.exited().is_none() {
            if Instant::now() > deadline {
                return Err(format!("{} did not end within {PATIENCE:?} of SIGTERM\n{}", self.label, self.log_tail()));
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    /// Starts the stopped process again on its data.
    pub fn restart(&mut self) -> Result<(), String> {
        self.member.try_start().map_err(|e| e.to_string())
    }
}
