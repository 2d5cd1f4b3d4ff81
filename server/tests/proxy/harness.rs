//! One member and proxies before it, as processes, and clients of either.

use std::process::Command;
use std::time::{Duration, Instant};

use harness::{Port, Signal};
use quorate_client::proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, WatchCreateRequest, WatchResponse};
use quorate_client::{Client, Config, Credentials, WatchStream, page};
use tempfile::NamedTempFile;

/// How long anything may take on a machine that does other things.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// A process of the server's program; it is killed when this is dropped.
pub struct Process {
    running: harness::Process,
    command: Command,
    log: NamedTempFile,
    pub port: Port,
}

impl Process {
    pub fn run(mut command: Command, port: Port) -> Self {
        let log = NamedTempFile::new().expect("a log file");
        Self { running: harness::Process::spawn(&mut command, log.path()).expect("it starts"), command, log, port }
    }

    /// A proxy of this kind on a port of its own. `{listen}` in the flags stands for its address.
    pub fn proxy(kind: &str, endpoints: &str, flags: &[&str]) -> Self {
        let port = Port::free();
        let listen = format!("127.0.0.1:{}", port.number());
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.env_clear().args([kind, "start", "--endpoints", endpoints, "--listen-addr", &listen]);
        command.args(flags.iter().map(|flag| flag.replace("{listen}", &listen)));
        Self::run(command, port)
    }

    pub fn url(&self) -> String {
        self.port.url()
    }

    pub fn client(&self) -> Client {
        self.client_as(None)
    }

    pub fn client_as(&self, user: Option<&str>) -> Client {
        let credentials = user.map(|user| Credentials::Password { user: user.into(), password: "pw".into() });
        Client::new(Config { timeout: Some(PATIENCE), credentials, ..Config::new([self.url()]) }).expect("a client")
    }

    /// Ends it at once and starts it again on its port.
    pub fn restart(&mut self) {
        self.kill();
        self.running = harness::Process::spawn(&mut self.command, self.log.path()).expect("it starts");
    }

    /// Suspends the process. Its connections stay open.
    pub fn freeze(&self) {
        self.running.signal(Signal::STOP);
    }

    pub fn kill(&mut self) {
        self.running.kill();
    }

    /// A number on one of its pages of metrics.
    pub async fn metric(&self, path: &str, name: &str) -> f64 {
        let text = page(&Config { timeout: Some(PATIENCE), ..Config::new([self.url()]) }, &self.url(), path).await.expect("a page");
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).expect("it is shown");
        line.parse().expect("a number")
    }

    /// Waits until a number is as it should be.
    pub async fn reaches(&self, path: &str, name: &str, wanted: f64) {
        let begun = Instant::now();
        loop {
            let found = self.metric(path, name).await;
            if found == wanted {
                return;
            }
            assert!(begun.elapsed() < PATIENCE, "{name} is {found} and not {wanted}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// A member alone, its data in a folder that goes with it.
pub struct Member {
    pub process: Process,
    /// Holds the data directory and the peer port.
    _config: harness::Member,
}

impl Member {
    /// Returns when it serves.
    pub async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// Starts a member with the additional flags `extra` and returns when it serves.
    pub async fn start_with(extra: &[(&str, &str)]) -> Self {
        let (mut config, port) = (harness::Member::new(env!("CARGO_BIN_EXE_quorate"), "m"), Port::free());
        config.client = port.url();
        config.args(["--unsafe-no-fsync"]).args(extra.iter().map(|(flag, value)| format!("{flag}={value}")));
        let member = Self { process: Process::run(config.command(), port), _config: config };
        get(&member.process.client(), "ready", false).await;
        member
    }

    /// The member and a proxy before it.
    pub async fn with_proxy(flags: &[&str]) -> (Self, Process) {
        let member = Self::start().await;
        let proxy = Process::proxy("grpc-proxy", &member.process.url(), flags);
        (member, proxy)
    }
}

/// Puts a key; the revision that did it.
pub async fn put(client: &Client, key: &str, value: &str) -> i64 {
    let request = PutRequest { key: key.to_owned().into(), value: value.to_owned().into(), ..Default::default() };
    client.put(request).await.expect("a put").header.expect("a header").revision
}

pub async fn get(client: &Client, key: &str, serializable: bool) -> RangeResponse {
    client.range(RangeRequest { key: key.to_owned().into(), serializable, ..Default::default() }).await.expect("a read")
}

/// The values that were read.
pub fn values(answer: &RangeResponse) -> Vec<String> {
    answer.kvs.iter().map(|pair| String::from_utf8_lossy(&pair.decode().expect("a pair").value).into_owned()).collect()
}

/// A watch of all keys below `k/` from a revision on, once it is there.
pub async fn watch(client: &Client, from: i64) -> WatchStream {
    let (key, range_end) = ("k/".into(), "k0".into());
    let mut stream =
        client.watch(WatchCreateRequest { key, range_end, start_revision: from, ..Default::default() }).await.expect("a stream");
    let created = next(&mut stream).await;
    assert!(created.created && !created.canceled, "{created:?}");
    stream
}

pub async fn next(stream: &mut WatchStream) -> WatchResponse {
    tokio::time::timeout(PATIENCE, stream.next()).await.expect("in time").expect("an answer")
}

/// Reads events until there are as many; their revisions.
pub async fn revisions(stream: &mut WatchStream, count: usize) -> Vec<i64> {
    let mut found = Vec::new();
    while found.len() < count {
        let answer = next(stream).await;
        assert!(!answer.canceled, "{answer:?}");
        found.extend(answer.events.iter().map(|event| event.kv.as_ref().expect("a pair").decode().expect("a pair").mod_revision));
    }
    found
}
