//! Runs every example against a three-member cluster, and kills the leader while they run.

use process_tests::discovery::{Member, PATIENCE};
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;
use tempfile::TempDir;

/// A running example and its output file. Dropping this value kills the process.
struct Running {
    child: Child,
    printed: PathBuf,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Running {
    fn lines(&self) -> Vec<String> {
        std::fs::read_to_string(&self.printed).expect("its output").lines().map(str::to_string).collect()
    }

    /// Waits until the output satisfies `wanted`.
    async fn shows(&self, what: &str, wanted: impl Fn(&[String]) -> bool) {
        let began = Instant::now();
        while !wanted(&self.lines()) {
            assert!(began.elapsed() < PATIENCE, "{what}: {:#?}", self.lines());
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }

    async fn says(&self, line: &str) {
        self.shows(line, |lines| lines.iter().any(|said| said.starts_with(line))).await;
    }

    /// Waits for the process to exit successfully, and returns its output.
    async fn done(mut self) -> Vec<String> {
        let began = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().expect("a status") {
                assert!(status.success(), "{status}: {:#?}", self.lines());
                return self.lines();
            }
            assert!(began.elapsed() < PATIENCE, "it does not end: {:#?}", self.lines());
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }
}

struct Examples {
    endpoints: String,
    outputs: TempDir,
    started: std::cell::Cell<u32>,
}

impl Examples {
    fn run(&self, program: &str, arguments: &[&str]) -> Running {
        self.started.set(self.started.get() + 1);
        let printed = self.outputs.path().join(format!("{program}-{}", self.started.get()));
        let child = Command::new(program_path(program))
            .args(arguments)
            .env("ENDPOINTS", &self.endpoints)
            .stdin(Stdio::piped())
            .stdout(File::create(&printed).expect("a file"))
            .spawn()
            .expect("the example starts");
        Running { child, printed }
    }
}

fn program_path(name: &str) -> &'static str {
    match name {
        "coordination" => env!("CARGO_BIN_EXE_coordination"),
        "distributed_lock" => env!("CARGO_BIN_EXE_distributed_lock"),
        "leader_election" => env!("CARGO_BIN_EXE_leader_election"),
        "load_balancing" => env!("CARGO_BIN_EXE_load_balancing"),
        "monitoring" => env!("CARGO_BIN_EXE_monitoring"),
        "publish_subscribe" => env!("CARGO_BIN_EXE_publish_subscribe"),
        "queue" => env!("CARGO_BIN_EXE_queue"),
        "service_discovery" => env!("CARGO_BIN_EXE_service_discovery"),
        other => panic!("no example is called {other}"),
    }
}

#[tokio::test]
async fn examples_outlive_a_leader() {
    let mut members = ["a", "b", "c"].map(Member::new);
    let list: Vec<String> =
        ["a", "b", "c"].iter().zip(&members).map(|(name, m)| format!("{name}=http://127.0.0.1:{}", m.peer_port())).collect();
    let list = format!("--initial-cluster={}", list.join(","));
    for member in &mut members {
        member.start(&[&list], &[]);
    }
    members[0].cluster(3).await;
    let endpoints = members.iter().map(|member| member.endpoint.clone()).collect::<Vec<_>>().join(",");
    let examples = Examples { endpoints, outputs: tempfile::tempdir().expect("a folder"), started: 0.into() };

    // Start every example before the leader fails.
    let first_server = examples.run("service_discovery", &["register", "web", "one:80"]);
    let servers = examples.run("service_discovery", &["watch", "web"]);
    servers.says("one:80").await;
    let mut balancer = examples.run("load_balancing", &["web"]);
    let subscriber = examples.run("publish_subscribe", &["subscribe", "news"]);
    subscriber.says("subscribed").await;
    examples.run("publish_subscribe", &["publish", "news", "before"]).done().await;
    let early = examples.run("coordination", &["run", "2"]);
    early.says("ready").await;
    let counters = [examples.run("distributed_lock", &["stock", "15"]), examples.run("distributed_lock", &["stock", "15"])];
    let workers = [examples.run("queue", &["work", "mail"]), examples.run("queue", &["work", "mail"])];
    examples.run("queue", &["put", "mail", "job 0"]).done().await;
    let leader = examples.run("leader_election", &["billing", "host-1"]);
    leader.says("host-1 leads since").await;
    let successor = examples.run("leader_election", &["billing", "host-2"]);
    let monitor = examples.run("monitoring", &[]);
    monitor.shows("a leader and two followers", |lines| lines.len() >= 3).await;

    let leads = |line: &String| line.strip_suffix(" leads").map(str::to_string);
    let killed = monitor.lines().iter().rev().find_map(leads).expect("a member that leads");
    let at = ["a", "b", "c"].iter().position(|name| *name == killed).expect("one of three");
    members[at].kill();

    // Every example must continue after the leader fails.
    monitor.says(&format!("{killed} is away")).await;
    monitor.shows("another leader", |lines| lines.iter().filter_map(leads).any(|name| name != killed)).await;
    let _second_server = examples.run("service_discovery", &["register", "web", "two:80"]);
    servers
        .shows("both servers", |lines| lines.last().is_some_and(|line| line.contains("one:80") && line.contains("two:80")))
        .await;
    drop(first_server);
    servers.shows("the server that is left", |lines| lines.last().is_some_and(|line| line == "two:80")).await;
    balancer.child.stdin.take().expect("its input").write_all(b"r1\nr2\n").expect("requests");
    let balanced = balancer.done().await;
    assert!(balanced.len() == 2 && balanced[1].ends_with(" r2"), "{balanced:?}");
    examples.run("publish_subscribe", &["publish", "news", "after"]).done().await;
    subscriber
        .shows("both messages, once", |lines| lines.len() == 3 && lines[1].ends_with(" before") && lines[2].ends_with(" after"))
        .await;
    assert!(examples.run("coordination", &["run", "2"]).done().await.contains(&"all 2 are ready".to_string()));
    early.done().await;
    for job in 1..=5 {
        examples.run("queue", &["put", "mail", &format!("job {job}")]).done().await;
    }
    let mut counted: Vec<u32> = Vec::new();
    for counter in counters {
        counted.extend(counter.done().await.iter().map(|line| line.parse::<u32>().expect("a number")));
    }
    counted.sort_unstable();
    assert_eq!(counted, (1..=30).collect::<Vec<_>>(), "nobody counted twice, and no count was lost");
    for job in 0..=5 {
        let job = format!("job {job}");
        let began = Instant::now();
        while !workers.iter().any(|worker| worker.lines().contains(&job)) {
            assert!(began.elapsed() < PATIENCE, "{job} is not done");
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }
    drop(leader);
    successor.says("host-2 leads since").await;
}
