//! What the tests of backups share: real servers on the loopback, gone when their handle is, and the places backups go to.
//!
//! In: nothing but programs. Out: endpoints, stores, and what a server holds. Invariant: a process started here ends with its handle.

mod buckets;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use buckets::Bucket;
use futures::TryStreamExt;
pub use harness::quorate as server;
use harness::{Member, Port, Process, TIMEOUT as PATIENCE, program};
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, ObjectStoreExt};
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config};
use serde_json::Value;

/// The operator, whose other face is the agent.
#[must_use]
pub fn operator() -> PathBuf {
    program("quorate-operator", "OPERATOR_BIN")
}

/// A URL on the loopback that is this process's until it ends.
#[must_use]
pub fn loopback() -> String {
    let port = Port::free();
    let url = port.url();
    std::mem::forget(port);
    url
}

/// A cluster of one.
pub struct Server {
    member: Member,
    /// Its client URL.
    pub endpoint: String,
    /// A client of it.
    pub client: Client,
}

impl Server {
    /// Starts the server on a data directory, which may hold a member already, and waits until it serves.
    pub async fn start(data_dir: &Path) -> Self {
        Self::start_with(data_dir, &[]).await
    }

    /// Works like [`Server::start`], with further environment variables.
    pub async fn start_with(data_dir: &Path, environment: &[(&'static str, String)]) -> Self {
        let mut member = Member::new(server(), "one");
        member.environment.extend_from_slice(environment);
        member.dir = data_dir.into();
        member.inherits_environment = true;
        // The tests restore before they know this member's peer URL.
        let _ = std::fs::remove_file(data_dir.join("member/restored-alone"));
        member.start().assert_ready();
        let endpoint = member.client.clone();
        let client = Client::new(Config::new([endpoint.clone()])).expect("the endpoint can be used");
        let began = Instant::now();
        while client.range(pb::RangeRequest { key: "a".into(), ..Default::default() }).await.is_err() {
            assert!(began.elapsed() < PATIENCE, "the server does not serve");
        }
        Self { member, endpoint, client }
    }

    /// Adds an empty member, and asserts that it gets the same HashKV.
    pub async fn assert_added_member_agrees(self) {
        // The restore recorded a peer URL on which this server does not listen.
        let id = self.client.member_list(pb::MemberListRequest::default()).await.expect("a list").members[0].id;
        self.client
            .member_update(pb::MemberUpdateRequest { id, peer_urls: vec![self.member.peer.clone()] })
            .await
            .expect("an update");
        crate::crash::added_member::assert_added_member_agrees(&self.member, None);
    }

    /// Writes one key; returns the revision.
    pub async fn put(&self, key: &str, value: &str) -> i64 {
        let request = pb::PutRequest { key: key.to_string().into(), value: value.to_string().into(), ..Default::default() };
        self.client.put(request).await.expect("a write").header.expect("a header").revision
    }

    /// Returns the current revision.
    pub async fn revision(&self) -> i64 {
        let request = pb::RangeRequest { key: "a".into(), ..Default::default() };
        self.client.range(request).await.expect("a read").header.expect("a header").revision
    }

    /// Messages that this server has sent on streams of deltas.
    pub async fn deltas_sent(&self) -> u64 {
        let page = http(self.endpoint.trim_start_matches("http://"), "/metrics").await.unwrap_or_default();
        let line = page.lines().find(|line| line.starts_with("grpc_server_msg_sent_total") && line.contains("\"Deltas\""));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(0)
    }

    /// All keys and values at a revision; 0: the newest.
    pub async fn all(&self, revision: i64) -> Vec<(Vec<u8>, Vec<u8>)> {
        let request = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), revision, ..Default::default() };
        let found = self.client.range(request).await.expect("a read");
        let pair = |kv: &quorate_client::proto::RawKv| {
            let kv = kv.decode().expect("a pair");
            (kv.key.to_vec(), kv.value.to_vec())
        };
        found.kvs.iter().map(pair).collect()
    }
}

/// Where backups go, as the agent is told.
#[derive(Clone, Debug, Default)]
pub struct Place {
    /// Flags that name it.
    pub flags: Vec<String>,
    /// Environment with its credentials.
    pub environment: Vec<(&'static str, String)>,
    /// Its objects, past the agent.
    pub store: Option<Arc<dyn ObjectStore>>,
}

impl Place {
    /// A folder.
    #[must_use]
    pub fn folder(folder: &Path) -> Self {
        std::fs::create_dir_all(folder).expect("a folder");
        let store = LocalFileSystem::new_with_prefix(folder).expect("a folder");
        Self { flags: vec![format!("--folder={}", folder.display())], store: Some(Arc::new(store)), ..Self::default() }
    }

    /// The same with encryption keys from a folder.
    #[must_use]
    pub fn sealed(&self, keys: &Path) -> Self {
        let mut place = self.clone();
        place.flags.push(format!("--keys={}", keys.display()));
        place
    }

    /// A command of the agent.
    #[must_use]
    pub fn agent(&self, work: &str) -> Command {
        let mut command = Command::new(operator());
        command.args(["agent", work]).args(&self.flags).envs(self.environment.iter().cloned());
        command
    }

    /// Lets the agent work to its end: its last words, or why it failed.
    ///
    /// # Errors
    /// The agent's own.
    pub fn run(&self, work: &str, arguments: &[String]) -> Result<Value, String> {
        self.try_run(work, arguments).map_err(|(_, words)| words)
    }

    /// The same; with why it failed comes the exit code.
    ///
    /// # Errors
    /// The agent's own.
    pub fn try_run(&self, work: &str, arguments: &[String]) -> Result<Value, (Option<i32>, String)> {
        let output = self.agent(work).args(arguments).output().expect("the agent runs");
        let said = String::from_utf8_lossy(&output.stdout);
        let last = said.lines().next_back().unwrap_or_default();
        match output.status.success() {
            true => Ok(serde_json::from_str(last).unwrap_or_else(|error| panic!("{error}: {said}"))),
            false => Err((output.status.code(), last.to_string())),
        }
    }

    fn store(&self) -> &dyn ObjectStore {
        self.store.as_deref().expect("a place with objects")
    }

    /// Names of all objects, in order.
    pub async fn objects(&self) -> Vec<String> {
        let mut names: Vec<String> =
            self.store().list(None).map_ok(|object| object.location.to_string()).try_collect().await.expect("a list");
        names.sort();
        names
    }

    /// What an object holds.
    pub async fn read(&self, name: &str) -> Vec<u8> {
        self.store().get(&name.into()).await.expect("an object").bytes().await.expect("its bytes").to_vec()
    }

    /// Puts an object there, over one that has the name.
    pub async fn write(&self, name: &str, bytes: impl Into<Vec<u8>>) {
        self.store().put(&name.into(), bytes.into().into()).await.expect("an object is written");
    }

    /// Takes an object away.
    pub async fn remove(&self, name: &str) {
        self.store().delete(&name.into()).await.expect("an object is removed");
    }
}

/// The body that a page of this address has.
async fn http(address: &str, path: &str) -> Option<String> {
    let answer = ask(address, &format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n")).await?;
    Some(answer.split_once("\r\n\r\n")?.1.to_string())
}

/// The answer to a request by HTTP/1, head and body.
async fn ask(address: &str, request: &str) -> Option<String> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut stream = tokio::net::TcpStream::connect(address).await.ok()?;
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.ok()?;
    Some(answer)
}

/// The long-lived agent.
pub struct Follower {
    process: Process,
    address: String,
}

impl Follower {
    /// Starts it.
    #[must_use]
    pub fn start(place: &Place, folder: &str, endpoints: &[&str], log: &Path) -> Self {
        Self::start_every(place, folder, endpoints, log, 1)
    }

    /// Starts one that writes a file each so many seconds.
    #[must_use]
    pub fn start_every(place: &Place, folder: &str, endpoints: &[&str], log: &Path, seconds: u32) -> Self {
        let address = loopback().trim_start_matches("http://").to_string();
        let mut command = place.agent("incremental");
        command.args([
            format!("--prefix={folder}"),
            "--gc-hold=test".into(),
            format!("--interval={seconds}"),
            format!("--listen={address}"),
        ]);
        command.args(endpoints.iter().map(|endpoint| format!("--endpoint={endpoint}")));
        Self { process: Process::spawn(&mut command, log).expect("the agent starts"), address }
    }

    /// The agent's page, once it says what is wanted.
    ///
    /// # Panics
    /// When it does not in time.
    pub async fn until(&self, wanted: impl Fn(&Value) -> bool) -> Value {
        let began = Instant::now();
        let mut last = Value::Null;
        while began.elapsed() < PATIENCE {
            if let Some(page) = self.page().await {
                if wanted(&page) {
                    return page;
                }
                last = page;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("the agent's page stays at {last}");
    }

    async fn page(&self) -> Option<Value> {
        serde_json::from_str(&http(&self.address, "/status").await?).ok()
    }

    /// Tells it to stop and waits until it has written what it read.
    pub fn stop(mut self) {
        let ended = self.process.stop(PATIENCE).expect("the agent exits");
        assert!(ended.success(), "the agent ended with {ended}");
    }
}
