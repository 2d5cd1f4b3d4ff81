//! One server process: its flags, its ports, its life.
//!
//! In: a program that takes etcd's flags, an empty folder, and its place in its cluster. Out: an address that answers, and a process
//! that can be ended and started again on the same data. The members of both clusters get the same names, advertised URLs and token,
//! so that member and cluster ids must be the same; only the ports they listen on for clients differ. Members of one cluster find
//! each other by sockets in the cluster's folder, whose names are the same in both.
//! Invariant: the process ends when this value is dropped, however that comes about.

use crate::generate::MAX_TXN_OPS;
use harness::Cluster;
use harness::Member;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use std::path::Path;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tonic::transport::{Channel, Endpoint};

/// Longest wait for a server to answer its first read, and for one to end after SIGTERM.
const PATIENCE: Duration = Duration::from_secs(30);

/// How servers are run.
#[derive(Clone, Debug)]
pub struct Program {
    pub binary: PathBuf,
    /// Whether writes wait for the disk.
    pub fsync: bool,
}

impl Program {
    /// Starts a cluster in `dir`, which is empty.
    pub fn start(&self, dir: &Path, members: usize) -> Result<Cluster, String> {
        std::fs::create_dir_all(dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let mut cluster = Cluster::new(&self.binary, members);
        for (index, member) in cluster.iter_mut().enumerate() {
            (member.dir, member.log_file) = (dir.join(format!("data-{index}")), dir.join(format!("log-{index}")));
            member.working_dir = Some(dir.into());
            member.peer = format!("unix://m{index}.peer:1");
            member.client_advertised = Some(format!("http://127.0.0.1:{}", 2379 + 10 * index));
            member.args(["--initial-cluster-token=differential", "--heartbeat-interval=50", "--election-timeout=500"]);
            member.args([format!("--quota-backend-bytes={}", 8_u64 << 30), format!("--max-txn-ops={MAX_TXN_OPS}")]);
            member.args((!self.fsync).then_some("--unsafe-no-fsync"));
        }
        cluster.start_all();
        Ok(cluster)
    }
}

/// The waits for a member, which are asynchronous so that both clusters proceed at the same time.
pub trait Server {
    /// The last lines the server wrote, or those from its last panic on, for a report.
    fn log_tail(&self) -> String;
    /// Waits for the first linearizable answer; the channel that gave it.
    async fn ready(&mut self) -> Result<Channel, String>;
    /// How the process ended, if it has.
    fn exited(&mut self) -> Option<String>;
    /// Ends the process, by SIGKILL or SIGTERM, and waits for it.
    async fn end(&mut self, kill: bool) -> Result<(), String>;
}

impl Server for Member {
    fn log_tail(&self) -> String {
        let text = self.full_log();
        let lines: Vec<&str> = text.lines().collect();
        let panic = lines.iter().rposition(|l| l.contains("panic"));
        let from = panic.unwrap_or(lines.len().saturating_sub(15));
        lines[from..lines.len().min(from + 15)].join("\n")
    }

    async fn ready(&mut self) -> Result<Channel, String> {
        let endpoint = Endpoint::from_shared(self.client.clone()).map_err(|e| e.to_string())?;
        let endpoint = endpoint.initial_stream_window_size(8 << 20).initial_connection_window_size(16 << 20).tcp_nodelay(true);
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = self.exited() {
                return Err(format!("{} ended at its start: {status}\n{}", self.program.display(), self.log_tail()));
            }
            if let Ok(channel) = endpoint.connect().await {
                let probe = pb::RangeRequest { key: "probe".into(), ..Default::default() };
                if KvClient::new(channel.clone()).range(probe).await.is_ok() {
                    return Ok(channel);
                }
            }
            if Instant::now() > deadline {
                return Err(format!("{} did not answer within {PATIENCE:?}\n{}", self.program.display(), self.log_tail()));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn exited(&mut self) -> Option<String> {
        self.exit_status().map(|status| status.to_string())
    }

    async fn end(&mut self, kill: bool) -> Result<(), String> {
        if kill {
            self.kill();
        }
        // The wait is asynchronous so that both clusters can stop at the same time.
        self.process().stop(Duration::ZERO);
        let deadline = Instant::now() + PATIENCE;
        while self.exited().is_none() {
            if Instant::now() > deadline {
                return Err(format!("{} did not end within {PATIENCE:?} of SIGTERM\n{}", self.program.display(), self.log_tail()));
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }
}
