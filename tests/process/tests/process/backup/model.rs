//! Compares restores with what real members held, over random histories of writes, agent outages, disk rollbacks,
//! clones, wrong clocks, restores, and lost or damaged objects. The real agents write every object.
//!
//! A restore must equal a state that existed at the requested time, be rejected, or state a shortfall.
//! `MODEL_SEEDS=FIRST..END` runs other seeds.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use jiff::Timestamp;
use process_tests::backup::{Follower, Place, Server, server};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

const SHIFTED_CLOCK: &str = r#"
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = syscall(SYS_clock_gettime, clock, now);
  if (clock == CLOCK_REALTIME) now->tv_sec += atol(getenv("CLOCK_SHIFT"));
  return result;
}"#;

type Keys = Vec<(Vec<u8>, Vec<u8>)>;
type Environment = Vec<(&'static str, String)>;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Rollback,
    Clone,
    WrongClock,
    Restore,
    Outage,
    FullBackup,
}

/// A member and its agent.
struct Node {
    data: PathBuf,
    directory: String,
    server: Server,
    agent: Option<Follower>,
}

/// The states that existed at one time.
struct Probe {
    time: Timestamp,
    states: Vec<Keys>,
    /// No fault touches this time, so its restore must be exact.
    is_clear: bool,
}

struct Model {
    dir: PathBuf,
    place: Place,
    random: StdRng,
    names: u32,
    probes: Vec<Probe>,
    /// The highest revision that an agent has stored.
    highest: i64,
    log: Vec<String>,
}

fn directory(uid: u32) -> String {
    format!("ns/kv/{uid:08}-0000-0000-0000-000000000000/")
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

impl Model {
    fn next_name(&mut self) -> u32 {
        self.names += 1;
        self.names
    }

    fn new_path(&mut self) -> PathBuf {
        let name = self.next_name().to_string();
        self.dir.join(name)
    }

    async fn start(&self, data: PathBuf, directory: String, environment: &Environment) -> Node {
        Node { server: Server::start_with(&data, environment).await, data, directory, agent: None }
    }

    /// Starts the agent if necessary, and waits until it has stored everything.
    async fn catch_up(&mut self, node: &mut Node, environment: &Environment) {
        let place = Place { environment: environment.clone(), ..self.place.clone() };
        let log = node.data.with_extension("log");
        let agent = node.agent.get_or_insert_with(|| Follower::start(&place, &node.directory, &[&node.server.endpoint], &log));
        let revision = node.server.revision().await;
        agent.until(|page| page["revision"] == revision && page["segments"] != 0).await;
        self.highest = self.highest.max(revision);
    }

    async fn write(&mut self, node: &Node) {
        for _ in 0..self.random.random_range(1..=3) {
            node.server.put(&format!("key-{}", self.random.random_range(0..4)), &self.next_name().to_string()).await;
        }
    }

    /// Records the states of `nodes` at a time that is further from the last write than the resolution of restores.
    async fn probe(&mut self, nodes: &[&Node], is_clear: bool) {
        tokio::time::sleep(Duration::from_millis(270)).await;
        let (time, mut states) = (Timestamp::now(), Vec::new());
        for node in nodes {
            states.push(node.server.all(0).await);
        }
        self.log.push(format!("probe {time}"));
        self.probes.push(Probe { time, states, is_clear });
        tokio::time::sleep(Duration::from_millis(5)).await;
    }

    /// Writes before and after a probe.
    async fn work(&mut self, node: &Node, is_clear: bool) {
        self.write(node).await;
        self.probe(&[node], is_clear).await;
        self.write(node).await;
    }

    fn back_up(&mut self, node: &Node, environment: &Environment) {
        let object = format!("--object={}{:03}.snapshot", node.directory, self.next_name());
        let arguments =
            [object, format!("--endpoint={}", node.server.endpoint), "--schedule=s".into(), "--prune-incremental".into()];
        Place { environment: environment.clone(), ..self.place.clone() }.run("backup", &arguments).unwrap();
    }

    /// Stops the node, and returns its data directory and its directory in the store.
    fn stop(node: Node) -> (PathBuf, String) {
        node.agent.into_iter().for_each(Follower::stop);
        (node.data, node.directory)
    }

    /// Restarts the node, and returns it with a copy of its disk.
    async fn take_image(&mut self, node: Node) -> (Node, PathBuf) {
        let ((data, directory), image) = (Self::stop(node), self.new_path());
        copy(&data, &image);
        (self.start(data, directory, &Vec::new()).await, image)
    }

    async fn apply(&mut self, event: Event, mut node: Node) -> Node {
        let (right, choice) = (&Vec::new(), self.random.random_range(0..24_usize));
        self.log.push(format!("{event:?} {choice}"));
        match event {
            Event::FullBackup => self.back_up(&node, right),
            Event::Outage => {
                node.agent.take().into_iter().for_each(Follower::stop);
                self.work(&node, false).await;
            }
            Event::Rollback => {
                let (mut abandoned, image) = self.take_image(node).await;
                self.work(&abandoned, false).await;
                if choice % 2 == 0 {
                    self.back_up(&abandoned, right);
                }
                if choice % 4 != 0 {
                    self.catch_up(&mut abandoned, right).await;
                }
                node = self.start(image, Self::stop(abandoned).1, right).await;
                // The cluster may pass its former revision before the agent returns.
                for _ in 0..choice % 3 {
                    self.work(&node, false).await;
                }
            }
            Event::Clone => {
                let image;
                (node, image) = self.take_image(node).await;
                let directory = if choice % 2 == 0 { node.directory.clone() } else { directory(self.next_name()) };
                let mut clone = self.start(image, directory, right).await;
                self.catch_up(&mut node, right).await;
                self.catch_up(&mut clone, right).await;
                self.back_up(&clone, right);
                self.write(&node).await;
                self.write(&clone).await;
                self.probe(&[&node, &clone], false).await;
                self.write(&node).await;
                self.write(&clone).await;
                self.catch_up(&mut clone, right).await;
                Self::stop(clone);
            }
            Event::WrongClock => {
                let shift = [31_536_000, 28_800, 900, -900, -28_800, -31_536_000][choice % 6].to_string();
                let wrong = &vec![("LD_PRELOAD", self.dir.join("clock.so").display().to_string()), ("CLOCK_SHIFT", shift)];
                let (data, directory) = Self::stop(node);
                node = self.start(data, directory, wrong).await;
                // The agent has the right clock, has the member's clock, or reads the writes later.
                let agent = [Some(right), Some(wrong), None, Some(right)][choice / 6];
                if let Some(agent) = agent {
                    self.catch_up(&mut node, agent).await;
                }
                self.work(&node, false).await;
                if let Some(agent) = agent {
                    self.catch_up(&mut node, agent).await;
                    self.back_up(&node, agent);
                }
                let (data, directory) = Self::stop(node);
                node = self.start(data, directory, right).await;
            }
            Event::Restore => {
                let time = self.probes.iter().filter(|probe| probe.is_clear).map(|probe| probe.time).next().unwrap();
                let (_, old) = Self::stop(node);
                let (data, _) = self.restore(Some(time)).unwrap_or_else(|error| panic!("{error}\n{:#?}", self.log));
                let directory = if choice % 2 == 0 { old } else { directory(self.next_name()) };
                node = self.start(data, directory, right).await;
                self.catch_up(&mut node, right).await;
                self.back_up(&node, right);
            }
        }
        self.catch_up(&mut node, right).await;
        self.work(&node, false).await;
        self.catch_up(&mut node, right).await;
        node
    }

    /// Returns the restored data directory and the plan.
    fn restore(&mut self, time: Option<Timestamp>) -> Result<(PathBuf, Value), String> {
        let (data, mut command) = (self.new_path(), Command::new(server()));
        command.args(["backups", "restore", "-ojson"]).arg(self.dir.join("store/ns/kv")).arg("--data-dir").arg(&data);
        let output = command.args(time.map(|time| format!("--time={time}"))).output().unwrap();
        match output.status.code() {
            Some(0) => Ok((data, serde_json::from_slice::<Value>(&output.stdout).unwrap()["plan"].take())),
            Some(10) => Err(String::from_utf8_lossy(&output.stderr).into()),
            _ => panic!("{output:?}\n{:#?}", self.log),
        }
    }

    /// Asserts that a restore without a shortfall gives one of `states`. Returns why it was not exact.
    async fn check(&mut self, time: Option<Timestamp>, states: &[Keys]) -> Result<(), String> {
        let (data, plan) = self.restore(time)?;
        if let Some(shortfall) = plan["shortfall"].as_str() {
            return Err(shortfall.into());
        }
        let restored = Server::start(&data).await;
        assert!(
            states.contains(&restored.all(0).await),
            "wrong state at {time:?}: {plan}\n{:#?}\n{:#?}",
            self.log,
            self.place.objects().await
        );
        assert!(restored.revision().await > self.highest, "{plan}");
        Ok(())
    }
}

async fn run(seed: u64) {
    let (scratch, right) = (tempfile::tempdir().unwrap(), &Vec::new());
    let dir = scratch.path().to_path_buf();
    std::fs::write(dir.join("clock.c"), SHIFTED_CLOCK).unwrap();
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-oclock.so", "clock.c"]).current_dir(&dir).status().unwrap().success());
    let (place, random, log) = (Place::folder(&dir.join("store")), StdRng::seed_from_u64(seed), vec![format!("seed {seed}")]);
    let mut model = Model { dir, place, random, names: 0, probes: Vec::new(), highest: 0, log };
    let data = model.new_path();
    let mut node = model.start(data, directory(0), right).await;
    model.catch_up(&mut node, right).await;
    model.back_up(&node, right);
    model.work(&node, true).await;
    model.catch_up(&mut node, right).await;

    let all = [Event::Rollback, Event::Clone, Event::WrongClock, Event::Restore, Event::Outage, Event::FullBackup];
    let events = [all[seed as usize % 4], *all.choose(&mut model.random).unwrap(), *all.choose(&mut model.random).unwrap()];
    for event in events {
        node = model.apply(event, node).await;
    }
    model.back_up(&node, right);
    model.work(&node, true).await;
    model.catch_up(&mut node, right).await;
    let newest = [node.server.all(0).await];
    Model::stop(node);

    let probes = std::mem::take(&mut model.probes);
    let mut exact = 0;
    for Probe { time, states, is_clear } in &probes {
        let result = model.check(Some(*time), states).await;
        assert!(result.is_ok() || !is_clear, "{time}: {result:?}\n{:#?}\n{:#?}", model.log, model.place.objects().await);
        exact += usize::from(result.is_ok());
    }
    let result = model.check(None, &newest).await;
    assert!(result.is_ok() || events.contains(&Event::Clone), "{result:?}\n{:#?}\n{:#?}", model.log, model.place.objects().await);
    println!("seed {seed}: {events:?}: {exact} of {} times are exact; the newest state: {result:?}", probes.len());

    for _ in 0..3 {
        let name = model.place.objects().await.choose(&mut model.random).unwrap().clone();
        let content = model.place.read(&name).await;
        model.log.push(format!("damaged {name}"));
        match model.random.random() {
            true => model.place.remove(&name).await,
            false => model.place.write(&name, &content[..content.len() / 2]).await,
        }
        let Probe { time, states, .. } = probes.choose(&mut model.random).unwrap();
        let _ = (model.check(Some(*time), states).await, model.check(None, &newest).await);
        model.place.write(&name, content).await;
    }
}

#[test]
fn restore_equals_a_real_state_or_is_rejected_or_states_its_shortfall() {
    for_each_seed("0..4", run);
}

/// Runs the seeds of `MODEL_SEEDS`, or else those of `default`, on seven threads.
pub(super) fn for_each_seed(default: &str, run: impl AsyncFn(u64) + Sync) {
    let range = std::env::var("MODEL_SEEDS").unwrap_or_else(|_| default.into());
    let (first, end) = range.split_once("..").expect("MODEL_SEEDS is FIRST..END");
    let seeds = std::sync::Mutex::new(first.parse::<u64>().unwrap()..end.parse().unwrap());
    let next = || seeds.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..7 {
            scope.spawn(|| {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
                std::iter::from_fn(next).for_each(|seed| runtime.block_on(run(seed)));
            });
        }
    });
}
