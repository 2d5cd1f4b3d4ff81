//! What the tests of discovery share: a name server, and real programs that end with their handles.
//!
//! In: `QUORATE_BIN` and `QUORATECTL_BIN`, the programs (default: those that cargo built beside the tests).

pub mod name_server;

pub use harness::program;
use quorate_client::proto::etcdserverpb::{MemberListRequest, PutRequest};
use quorate_client::{Client, Config};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Longest wait for anything; a loaded machine takes seconds, a hang takes for ever.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// One member: its place, and its process while it runs.
pub struct Member {
    inner: harness::Member,
    /// Where clients find it, without a scheme.
    pub endpoint: String,
}

impl Member {
    /// A member that was not started yet.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self::of(harness::quorate(), name)
    }

    /// The same of another program that takes etcd's flags.
    #[must_use]
    pub fn of(program: PathBuf, name: &str) -> Self {
        let inner = harness::Member::new(program, name);
        Self { endpoint: inner.client_address().into(), inner }
    }

    /// Where the others find it.
    #[must_use]
    pub fn peer_port(&self) -> u16 {
        self.inner.peer.rsplit(':').next().and_then(|port| port.parse().ok()).expect("the peer URL has a port")
    }

    /// A folder of its own, kept while the member is.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.inner.scratch_dir()
    }

    /// Starts the process. It has its name, folder and ports, and none of the variables around it.
    pub fn start(&mut self, flags: &[&str], variables: &[(&'static str, &str)]) -> &mut Self {
        let scheme = if flags.iter().any(|flag| flag.starts_with("--cert-file")) { "https" } else { "http" };
        self.inner.client = format!("{scheme}://{}", self.endpoint);
        self.inner.environment = variables.iter().map(|&(name, value)| (name, value.into())).collect();
        self.inner.flags.clear();
        self.inner.args(flags).start();
        self
    }

    /// Ends the process at once; its data stays.
    pub fn kill(&mut self) {
        self.inner.kill();
    }

    /// All that its processes have written.
    #[must_use]
    pub fn log(&self) -> String {
        self.inner.full_log()
    }

    /// Waits until its log holds a text.
    pub async fn says(&self, text: &str) {
        let began = Instant::now();
        while !self.log().contains(text) {
            assert!(began.elapsed() < PATIENCE, "{} does not say {text:?}: {}", self.inner.name, self.log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the process ends by itself; its exit code.
    pub async fn ended(&mut self) -> Option<i32> {
        let began = Instant::now();
        loop {
            if let Some(status) = self.inner.exit_status() {
                return status.code();
            }
            assert!(began.elapsed() < PATIENCE, "{} does not end: {}", self.inner.name, self.log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// A client of this member alone.
    #[must_use]
    pub fn client(&self) -> Client {
        let mut config = Config::new([self.endpoint.clone()]);
        config.timeout = Some(PATIENCE);
        Client::new(config).expect("the endpoint can be used")
    }

    /// Writes a pair, once the member serves.
    pub async fn put(&self, key: &str, value: &str) {
        let request = PutRequest { key: key.to_owned().into(), value: value.to_owned().into(), ..PutRequest::default() };
        let began = Instant::now();
        while let Err(error) = self.client().put(request.clone()).await {
            assert!(began.elapsed() < PATIENCE, "{} does not serve: {error}\n{}", self.inner.name, self.log());
        }
    }

    /// Cluster id and names of its members, once all have told theirs.
    pub async fn cluster(&self, size: usize) -> (u64, Vec<String>) {
        let began = Instant::now();
        loop {
            let answer = self.client().member_list(MemberListRequest { linearizable: true }).await;
            if let Ok(answer) = &answer
                && answer.members.len() == size
                && answer.members.iter().all(|member| !member.name.is_empty())
            {
                let mut names: Vec<String> = answer.members.iter().map(|member| member.name.clone()).collect();
                names.sort();
                return (answer.header.as_ref().expect("a header").cluster_id, names);
            }
            assert!(began.elapsed() < PATIENCE, "{}: {answer:?}\n{}", self.inner.name, self.log());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
