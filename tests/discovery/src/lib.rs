//! What the tests of discovery share: a name server, and real programs that end with their handles.
//!
//! In: `QUORATE_BIN` and `QUORATECTL_BIN`, the programs (default: those that cargo built beside the tests).

pub mod name_server;

use harness::Port;
use quorate_client::proto::etcdserverpb::{MemberListRequest, PutRequest};
use quorate_client::{Client, Config};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Longest wait for anything; a loaded machine takes seconds, a hang takes for ever.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// A program: the one that the variable names, or the one built beside the test.
#[must_use]
pub fn program(name: &str, variable: &str) -> PathBuf {
    let beside = || Some(std::env::current_exe().ok()?.parent()?.parent()?.join(name));
    let path = std::env::var_os(variable).map(PathBuf::from).or_else(beside).expect("a test program has a place");
    assert!(path.is_file(), "{} is not there: build it, or name it in {variable}", path.display());
    path
}

/// One member: its place, and its process while it runs.
pub struct Member {
    dir: TempDir,
    name: String,
    client: Port,
    peer: Port,
    process: Option<Child>,
    program: PathBuf,
    /// Where clients find it, without a scheme.
    pub endpoint: String,
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Member {
    /// A member that was not started yet.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self::of(program("quorate", "QUORATE_BIN"), name)
    }

    /// The same of another program that takes etcd's flags.
    #[must_use]
    pub fn of(program: PathBuf, name: &str) -> Self {
        let (client, peer) = (Port::free(), Port::free());
        let endpoint = format!("127.0.0.1:{}", client.number());
        let dir = tempfile::tempdir().expect("a folder");
        Self { dir, name: name.into(), client, peer, process: None, program, endpoint }
    }

    /// Where the others find it.
    #[must_use]
    pub fn peer_port(&self) -> u16 {
        self.peer.number()
    }

    /// A folder of its own, kept while the member is.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.dir.path()
    }

    /// Starts the process. It has its name, folder and ports, and none of the variables around it.
    pub fn start(&mut self, flags: &[&str], variables: &[(&str, &str)]) -> &mut Self {
        assert!(self.process.is_none(), "{} runs already", self.name);
        let scheme = if flags.iter().any(|flag| flag.starts_with("--cert-file")) { "https" } else { "http" };
        let log = File::options().create(true).append(true).open(self.dir.path().join("log")).expect("a log");
        let peer = format!("http://127.0.0.1:{}", self.peer_port());
        let child = Command::new(&self.program)
            .args([format!("--name={}", self.name), format!("--data-dir={}", self.dir.path().join("data").display())])
            .args(["listen", "advertise"].map(|what| format!("--{what}-client-urls={scheme}://127.0.0.1:{}", self.client.number())))
            .args([format!("--listen-peer-urls={peer}"), format!("--initial-advertise-peer-urls={peer}")])
            .args(flags)
            .env_clear()
            .envs(variables.iter().copied())
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a log"))
            .stderr(log)
            .spawn()
            .expect("the program starts");
        self.process = Some(child);
        self
    }

    /// Ends the process at once; its data stays.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// All that its processes have written.
    #[must_use]
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.dir.path().join("log")).unwrap_or_default()).into_owned()
    }

    /// Waits until its log holds a text.
    pub async fn says(&self, text: &str) {
        let began = Instant::now();
        while !self.log().contains(text) {
            assert!(began.elapsed() < PATIENCE, "{} does not say {text:?}: {}", self.name, self.log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the process ends by itself; its exit code.
    pub async fn ended(&mut self) -> Option<i32> {
        let began = Instant::now();
        loop {
            if let Some(status) = self.process.as_mut().expect("a process").try_wait().expect("a status") {
                self.process = None;
                return status.code();
            }
            assert!(began.elapsed() < PATIENCE, "{} does not end: {}", self.name, self.log());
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
            assert!(began.elapsed() < PATIENCE, "{} does not serve: {error}\n{}", self.name, self.log());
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
            assert!(began.elapsed() < PATIENCE, "{}: {answer:?}\n{}", self.name, self.log());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
