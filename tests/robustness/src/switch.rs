//! Switches supervised members between etcd and Quorate with `quoratectl switch`, and disrupts the switch.

use crate::cluster::Cluster;
use crate::member::{endpoint, leader};
use crate::requests::ask;
use crate::traffic::value;
use harness::{Process, Signal};
use quorate_client::Error;
use quorate_proto::entry::Put;
use quorate_proto::entry::command::Op;
use quorate_proto::etcdserverpb as pb;
use sim::ops::Response;
use sim::rng::Rng;
use std::collections::BTreeSet;
use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// A member that learns the outcome from other members skips this fail point.
const OPTIONAL_FAILPOINT: &str = "switch-proposed";
const FAILPOINTS: [&str; 7] = [
    "switch-stopped",
    "switch-converted",
    "switch-voted",
    OPTIONAL_FAILPOINT,
    "switch-decided",
    "convert-before-exchange",
    "convert-after-exchange",
];
/// Only a switch to Quorate converts before the fence.
const PREPARATION_FAILPOINTS: [&str; 2] = ["switch-preparing", "switch-prepared"];
const TIMEOUT: Duration = Duration::from_secs(120);
/// The time for the other members to reach a fail point after the first. Some cannot without a majority.
const FAILPOINT_GRACE: Duration = Duration::from_secs(2);
/// The time for which the clients write while a member is down.
const ABSENCE: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Program {
    Quorate,
    Etcd,
}

impl Program {
    /// Returns the value of `--to`.
    fn name(self) -> &'static str {
        if self == Self::Etcd { "etcd" } else { "quorate" }
    }

    fn other(self) -> Self {
        if self == Self::Etcd { Self::Quorate } else { Self::Etcd }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Disruption {
    None,
    KillCommand,
    MemberDown,
    MemberDownForRoundTrip,
    KillOne(&'static str),
    KillAll(&'static str),
}

/// One switch and the fault that disrupts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Step {
    disruption: Disruption,
    to: Program,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.disruption {
            Disruption::None => write!(f, "undisturbed"),
            Disruption::KillCommand => write!(f, "command killed after the fence"),
            Disruption::MemberDown => write!(f, "one member down"),
            Disruption::MemberDownForRoundTrip => write!(f, "one member down until after the way back"),
            Disruption::KillOne(failpoint) => write!(f, "one member killed at {failpoint}"),
            Disruption::KillAll(failpoint) => write!(f, "all members killed at {failpoint}"),
        }?;
        write!(f, ", to {}", self.to.name())
    }
}

/// Returns every disruption in each direction that has it.
pub fn steps() -> impl Iterator<Item = Step> {
    let preparing = PREPARATION_FAILPOINTS.into_iter().flat_map(|name| [Disruption::KillOne(name), Disruption::KillAll(name)]);
    [Disruption::None, Disruption::KillCommand, Disruption::MemberDown, Disruption::MemberDownForRoundTrip]
        .into_iter()
        .chain(FAILPOINTS.map(Disruption::KillOne))
        .chain(FAILPOINTS.map(Disruption::KillAll))
        .flat_map(|disruption| [Program::Quorate, Program::Etcd].map(|to| Step { disruption, to }))
        .chain(preparing.map(|disruption| Step { disruption, to: Program::Quorate }))
}

/// Polls `is_done` for at most `timeout`, and returns its last result.
async fn poll(timeout: Duration, mut is_done: impl AsyncFnMut() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !is_done().await {
        if Instant::now() > deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

async fn wait_for_success(mut command: Process) -> Result<(), String> {
    poll(TIMEOUT, async || command.exit_status().is_some()).await;
    match command.exit_status() {
        Some(status) if status.success() => Ok(()),
        status => Err(format!("quoratectl switch did not succeed ({status:?}): {}", command.log())),
    }
}

impl Cluster {
    /// Runs `step`. Afterwards all members must serve with the same program and their former IDs.
    pub async fn run_switch_step(&mut self, Step { disruption, mut to }: Step, rng: &mut Rng) -> Result<(), String> {
        let ids = self.ids().await?;
        let victim = rng.below(self.shared.members as u64) as usize;
        if self.program(0) == to {
            self.switch(to.other()).await?;
        }
        match disruption {
            Disruption::None => self.switch(to).await?,
            Disruption::KillCommand => self.kill_command_after_fence(to).await?,
            Disruption::MemberDown | Disruption::MemberDownForRoundTrip => {
                self.members.kill(victim)?;
                self.wait_serving(to.other()).await?;
                self.switch(to).await?;
                sleep(ABSENCE).await;
                if disruption == Disruption::MemberDownForRoundTrip {
                    to = to.other();
                    self.switch(to).await?;
                    sleep(ABSENCE).await;
                }
            }
            Disruption::KillOne(failpoint) => self.kill_one_at(failpoint, victim, to).await?,
            Disruption::KillAll(failpoint) => self.kill_all_at(failpoint, victim, to).await?,
        }
        self.start_stopped_members()?;
        self.wait_serving(to).await?;
        let now = self.ids().await?;
        if now != ids {
            return Err(format!("the cluster and member IDs changed from {ids:x?} to {now:x?}"));
        }
        // The disks are too small for the former files of every switch.
        (0..self.shared.members).try_for_each(|at| self.delete_former_files(at).map_err(|error| error.to_string()))
    }

    async fn switch(&mut self, to: Program) -> Result<(), String> {
        wait_for_success(self.spawn_switch(to)?).await?;
        self.wait_serving(to).await
    }

    fn spawn_switch(&self, to: Program) -> Result<Process, String> {
        let mut command = Command::new(self.builds.newer.with_file_name("quoratectl"));
        command.args(["switch", "--to", to.name(), "--endpoints", &self.all().endpoints().collect::<Vec<_>>().join(",")]);
        Process::spawn(&mut command, &self.members.switch_log()).map_err(|error| error.to_string())
    }

    async fn kill_command_after_fence(&self, to: Program) -> Result<(), String> {
        let at = leader(self.all()).await.ok_or("there is no leader")?;
        let client = self.all().only(&endpoint(at)).ok_or("the leader has no endpoint")?;
        let mut command = self.spawn_switch(to)?;
        // The leader reports the alarm only briefly, and then stops serving.
        let is_fenced = async || match client.timeout(Some(Duration::from_secs(1))).status(pb::StatusRequest {}).await {
            Ok(status) => !status.errors.is_empty(),
            Err(error) => !matches!(error, Error::Timeout) || self.program(at) == to,
        };
        // A status call that is retried can outlast a short pause.
        let has_reported = async || command.log().contains("raised the fence");
        let is_raised = tokio::select! { seen = poll(TIMEOUT, is_fenced) => seen, seen = poll(TIMEOUT, has_reported) => seen };
        if !is_raised || command.kill().signal().is_none() {
            return Err(format!("the command raised no fence, or exited before it was killed: {}", command.log()));
        }
        Ok(())
    }

    /// Kills `victim` at `failpoint`, and restarts it at once.
    async fn kill_one_at(&mut self, failpoint: &str, victim: usize, to: Program) -> Result<(), String> {
        self.arm(failpoint, &[victim], to.other()).await?;
        let mut command = self.spawn_switch(to)?;
        let mut end = None;
        poll(TIMEOUT, async || {
            end = self.members.ended(victim);
            end.is_some() || command.exit_status().is_some_and(|status| !status.success() || failpoint == OPTIONAL_FAILPOINT)
        })
        .await;
        match end {
            Some(status) if status.signal() == Some(Signal::KILL.as_raw()) => {}
            None if failpoint == OPTIONAL_FAILPOINT => {
                println!("  member {} skipped the fail point", victim + 1);
                self.members.kill(victim)?;
            }
            _ => return Err(format!("member {} was not killed at the fail point ({end:?}): {}", victim + 1, command.log())),
        }
        self.start_stopped_members()?;
        wait_for_success(command).await
    }

    /// Kills all members at `failpoint`. Restarts only a majority, from `first` on, which must serve.
    async fn kill_all_at(&mut self, failpoint: &str, first: usize, to: Program) -> Result<(), String> {
        let all: Vec<usize> = (0..self.shared.members).collect();
        self.arm(failpoint, &all, to.other()).await?;
        let mut command = self.spawn_switch(to)?;
        let mut ends = Vec::new();
        for (timeout, count) in [(TIMEOUT, 1), (FAILPOINT_GRACE, all.len())] {
            poll(timeout, async || {
                ends.extend(all.iter().filter_map(|at| self.members.ended(*at)));
                ends.len() >= count || command.exit_status().is_some()
            })
            .await;
        }
        if ends.is_empty() || ends.iter().any(|status| status.signal() != Some(Signal::KILL.as_raw())) {
            return Err(format!("the members were not killed at the fail point ({ends:?}): {}", command.log()));
        }
        println!("  {} of {} members reached the fail point", ends.len(), all.len());
        for at in self.running() {
            self.members.kill(at)?;
        }
        for at in all.iter().cycle().skip(first).take(all.len() / 2 + 1) {
            self.members.start(&self.ground, *at, true)?;
        }
        self.wait_serving(to).await?;
        sleep(ABSENCE).await;
        self.start_stopped_members()?;
        wait_for_success(command).await
    }

    /// Restarts `members` with `failpoint` set, and waits until they serve with `program` again.
    async fn arm(&mut self, failpoint: &str, members: &[usize], program: Program) -> Result<(), String> {
        for at in members {
            self.members.kill(*at)?;
            self.members.set_next_failpoint(failpoint);
            self.members.start(&self.ground, *at, true)?;
        }
        self.wait_serving(program).await?;
        self.settle().await
    }

    fn running(&self) -> Vec<usize> {
        (0..self.shared.members).filter(|at| self.members.is_up(*at)).collect()
    }

    fn start_stopped_members(&mut self) -> Result<(), String> {
        let running = self.running();
        (0..self.shared.members).filter(|at| !running.contains(at)).try_for_each(|at| self.members.start(&self.ground, at, true))
    }

    fn program(&self, at: usize) -> Program {
        if self.members.has_etcd_child(at) { Program::Etcd } else { Program::Quorate }
    }

    /// Waits until each running member acknowledges a write with `program`.
    async fn wait_serving(&mut self, program: Program) -> Result<(), String> {
        for at in self.running() {
            let client = self.all().only(&endpoint(at)).ok_or("the member has no endpoint")?;
            let mut last = Response::Nothing;
            let is_serving = async || {
                let put = |name: &str| Op::Put(Put { key: "switch".into(), value: value(name, 0), ..Default::default() });
                let (number, op) = self.shared.book.begin(usize::MAX, put);
                last = ask(&client, &op).await;
                self.shared.book.end(number, last.clone());
                matches!(&last, Response::Answer(answer) if answer.result.is_ok()) && self.program(at) == program
            };
            if !poll(TIMEOUT, is_serving).await {
                let end = self.members.ended(at);
                return Err(format!("member {} does not serve with {program:?}: last response {last:?}, exit {end:?}", at + 1));
            }
        }
        Ok(())
    }

    /// Returns the cluster ID, the member's own ID and the listed IDs, as each member reports them.
    async fn ids(&self) -> Result<Vec<(u64, u64, BTreeSet<u64>)>, String> {
        let mut ids = Vec::new();
        for client in self.all().endpoints().filter_map(|endpoint| self.all().only(endpoint)) {
            let list = client.timeout(Some(TIMEOUT)).member_list(Default::default()).await.map_err(|error| error.to_string())?;
            let header = list.header.unwrap_or_default();
            ids.push((header.cluster_id, header.member_id, list.members.iter().map(|member| member.id).collect()));
        }
        Ok(ids)
    }

    fn delete_former_files(&self, at: usize) -> std::io::Result<()> {
        for entry in std::fs::read_dir(self.ground.disk(at).join("data"))? {
            let entry = entry?;
            if ["member.etcd", "member.quorate"].iter().any(|name| entry.file_name().to_string_lossy().starts_with(name)) {
                std::fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
    }
}
