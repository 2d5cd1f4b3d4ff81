//! Robustness on real processes: three members, clients in the shapes of etcd's and of Kubernetes' traffic, watches, and faults from
//! a seed, one at a time with a calm between. In the end everything that a client or a watch was told is checked.
//!
//! [`sandbox`] makes networks and disks, [`member`] runs the processes, [`cluster`] asks for rest; [`traffic`] and [`watch_clients`] use
//! the cluster, [`requests`] speaks for them, [`history`] writes it all down; [`faults`] is what may go wrong, [`inject`] how, and
//! [`report`] the table. The check itself is the simulation's ([`sim::check`], [`sim::watch_check`]): revisions give the order of all that
//! happened.
//!
//! [`large_deletions`] and [`group_reads`] add thousands of keys, which the model sees as [`key_groups`].
//! [`keep_alive`] renews hundreds of leases, and [`renewals`] checks them. [`coverage`] counts this traffic.
//! [`switch`] replaces the faults with switches between etcd and Quorate.
//!
//! The history is what three watches of everything saw, one at each member, which must agree. A seed gives the same faults in the
//! same order; what they meet differs from run to run, as processes do.

mod cluster;
mod coverage;
mod faults;
mod group_client;
mod group_reads;
mod history;
mod inject;
mod keep_alive;
mod key_groups;
mod large_deletions;
mod member;
mod renewals;
mod report;
mod requests;
mod switch;
mod traffic;
mod watch_clients;

#[cfg(test)]
mod tests;

use clap::Parser;
use cluster::{Builds, Cluster};
use coverage::Coverage;
use faults::{Fault, UPGRADE, schedule};
use harness::sandbox;
use history::Book;
use keep_alive::LeaseKeeper;
use large_deletions::Deleter;
use member::Members;
use report::Table;
use sandbox::Ground;
use sim::ops::Response;
use sim::rng::Rng;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use traffic::{Kube, Plain, Shared};
use watch_clients::{Follower, WAYS, Watched, observe, wait_for_followers};

/// Three real members, clients, faults, and a check of all that clients saw.
#[derive(Parser)]
#[command(name = "robustness")]
struct Arguments {
    /// The server to run.
    #[arg(long, env = "QUORATE_BIN")]
    server: PathBuf,
    /// An older build: instead of faults, the members are brought from it to the server and back, one at a time.
    #[arg(long)]
    older: Option<PathBuf>,
    /// An etcd program: instead of faults, the members switch between it and the server. Needs quoratectl next to the server.
    #[arg(long, conflicts_with = "older")]
    etcd: Option<PathBuf>,
    /// The number of members that switch.
    #[arg(long, default_value_t = 3, requires = "etcd", value_parser = clap::value_parser!(u8).range(3..=7))]
    members: u8,
    /// For how long faults happen; a part of a minute is one or two faults.
    #[arg(long, default_value_t = 3.0)]
    minutes: f64,
    /// What faults there are, and in which order.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Memory limit of each member in MiB. Default: 64 for an odd seed; 256 for an even seed or with --older.
    #[arg(long, value_parser = clap::value_parser!(u64).range(64..=1 << 20))]
    memory_limit_mib: Option<u64>,
    /// Clients of etcd's shape.
    #[arg(long, default_value_t = 7)]
    plain: usize,
    /// Clients of Kubernetes' shape.
    #[arg(long, default_value_t = 6)]
    kube: usize,
    /// Only faults whose name holds this text.
    #[arg(long)]
    only: Option<String>,
    /// Send linearizable reads as serializable: a run that must fail, to show that the check can.
    #[arg(long)]
    stale: bool,
    /// Where logs and the table are kept.
    #[arg(long, default_value = "target/robustness")]
    out: PathBuf,
    /// A document that keeps the table of a run without failures.
    #[arg(long)]
    keep: Option<PathBuf>,
}

impl Arguments {
    /// Returns the members' memory limit. Both defaults are small, so that members checkpoint and
    /// trim the log every few megabytes.
    fn memory_limit_mib(&self) -> u64 {
        self.memory_limit_mib.unwrap_or(if self.seed % 2 == 1 && self.older.is_none() { 64 } else { 256 })
    }

    /// Returns the random number generator of the task with this number.
    fn rng(&self, task: usize) -> Rng {
        Rng::new(self.seed.wrapping_mul(1000).wrapping_add(task as u64 + 1))
    }
}

/// Clients at work without faults, at the beginning and between two faults.
const CALM: Duration = Duration::from_millis(1500);

/// Time for the group clients to write keys before the last steps of an upgrade run.
const GROUP_WARM_UP: Duration = Duration::from_secs(10);

/// Answers a second, on average, without which a run is not worth its time.
const LEAST: u64 = 20;

fn main() -> ExitCode {
    let mut arguments = Arguments::parse();
    let fail = |e: String| {
        eprintln!("robustness: {e}");
        ExitCode::from(2)
    };
    match sandbox::enter() {
        Ok(None) => {}
        Ok(Some(code)) => return ExitCode::from(code),
        Err(e) => return fail(e),
    }
    if let Err(e) = std::fs::create_dir_all(&arguments.out) {
        return fail(format!("{}: {e}", arguments.out.display()));
    }
    for path in [&mut arguments.out, &mut arguments.server].into_iter().chain(&mut arguments.older).chain(&mut arguments.etcd) {
        match path.canonicalize() {
            Ok(whole) => *path = whole,
            Err(e) => return fail(format!("{}: {e}", path.display())),
        }
    }
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build() {
        Ok(runtime) => runtime,
        Err(e) => return fail(format!("no runtime: {e}")),
    };
    match runtime.block_on(run(&arguments)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(e) => fail(e),
    }
}

/// Everybody who uses the cluster.
struct Users {
    clients: Vec<JoinHandle<()>>,
    observers: Vec<JoinHandle<()>>,
    followers: Vec<JoinHandle<Watched>>,
    renewer: JoinHandle<()>,
}

impl Users {
    /// Starts the client that makes large deletions and the two clients that read its keys.
    fn start_group_clients(&mut self, arguments: &Arguments, shared: &Arc<Shared>) {
        self.clients.push(tokio::spawn(Deleter::new(shared.clone(), arguments.rng(600)).run()));
        self.clients.extend([601, 602].map(|task| tokio::spawn(group_reads::read_groups(shared.clone(), arguments.rng(task)))));
    }
}

fn users(arguments: &Arguments, shared: &Arc<Shared>) -> Users {
    let chance = |n: usize| arguments.rng(n);
    let plain = (0..arguments.plain).map(|n| tokio::spawn(Plain::new(n, chance(n)).run(shared.clone())));
    let kube = (0..arguments.kube).map(|n| {
        let number = arguments.plain + n;
        tokio::spawn(Kube::new(number, chance(number)).run(shared.clone()))
    });
    // etcd renews the leases of a stream one at a time, so it can starve a renewal.
    let keeper = LeaseKeeper::new(shared.clone(), arguments.etcd.is_none());
    Users {
        clients: plain.chain(kube).chain([tokio::spawn(keeper.clone().grant_leases())]).collect(),
        renewer: tokio::spawn(keeper.renew_leases(chance(700))),
        observers: (0..shared.members).map(|at| tokio::spawn(observe(shared.clone(), at))).collect(),
        followers: WAYS
            .iter()
            .enumerate()
            .map(|(n, way)| tokio::spawn(Follower::new(n, *way, chance(500 + n)).run(shared.clone())))
            .collect(),
    }
}

async fn run(arguments: &Arguments) -> Result<bool, String> {
    let count = usize::from(arguments.members);
    let ground = Ground::lay(&arguments.out.join("disks"), count)?;
    let first = arguments.older.as_ref().unwrap_or(&arguments.server);
    let mut members = Members::new(count, first, arguments.etcd.clone(), &arguments.out, arguments.memory_limit_mib());
    let _ = std::fs::remove_file(members.switch_log());
    for at in 0..count {
        let _ = std::fs::remove_file(members.log(at));
        members.start(&ground, at, false)?;
    }
    let shared = Arc::new(Shared {
        book: Book::new(),
        all: member::client(count, Duration::from_secs(3))?,
        members: count,
        stale: arguments.stale,
        stop: AtomicBool::new(false),
        over: AtomicBool::new(false),
        can_compact: AtomicBool::new(true),
        is_deleting: AtomicBool::new(false),
        follower_positions: Default::default(),
    });
    let builds = Builds { newer: arguments.server.clone(), older: arguments.older.clone() };
    let mut cluster = Cluster { ground, members, shared: shared.clone(), builds, comparisons: 0, next_comparison: Instant::now() };
    let went = drive(arguments, &mut cluster).await;
    cluster.members.end();
    went
}

async fn drive(arguments: &Arguments, cluster: &mut Cluster) -> Result<bool, String> {
    let shared = cluster.shared.clone();
    cluster.settle().await?;
    let mut users = users(arguments, &shared);
    if arguments.older.is_none() {
        users.start_group_clients(arguments, &shared);
    }
    sleep(CALM).await;
    let mut table = Table::default();
    let mut chance = Rng::new(arguments.seed);
    let began = Instant::now();
    let (mut count, mut passed) = (0, 0);
    let mut windows = Vec::new();
    for fault in UPGRADE.into_iter().filter(|_| arguments.older.is_some()) {
        let from = shared.book.now();
        let good = one(cluster, fault, &mut chance, &mut table).await;
        windows.push((fault, from, shared.book.now()));
        count += 1;
        passed += u32::from(good);
        // Older builds can return stale keys and wrong hashes during a large deletion.
        if fault == Fault::AllUpgraded {
            users.start_group_clients(arguments, &shared);
            sleep(GROUP_WARM_UP).await;
        }
    }
    let is_wanted = |fault: &Fault| arguments.only.as_ref().is_none_or(|text| fault.name().contains(text.as_str()));
    for fault in switch::steps().map(Fault::Switch).filter(|fault| arguments.etcd.is_some() && is_wanted(fault)) {
        let from = shared.book.now();
        let good = one(cluster, fault, &mut chance, &mut table).await;
        windows.push((fault, from, shared.book.now()));
        count += 1;
        // Each step needs the result of the step before it.
        if !good {
            break;
        }
        passed += 1;
    }
    let lasts = Duration::try_from_secs_f64(arguments.minutes * 60.0).map_err(|e| format!("--minutes: {e}"))?;
    while arguments.older.is_none() && arguments.etcd.is_none() && began.elapsed() < lasts {
        for fault in schedule(&mut chance) {
            if !is_wanted(&fault) || began.elapsed() >= lasts {
                continue;
            }
            let from = shared.book.now();
            let good = one(cluster, fault, &mut chance, &mut table).await;
            windows.push((fault, from, shared.book.now()));
            count += 1;
            passed += u32::from(good);
        }
        sleep(CALM).await;
    }
    finish(cluster, users, &windows, &mut table).await?;
    let coverage = shared.book.with(|p| Coverage::count(p));
    for name in coverage.missing() {
        shared.book.violation(format!("too little happened: the run checked no {name}"));
    }
    if arguments.etcd.is_some() && count == 0 {
        shared.book.violation("too little happened: --only matches no switch".into());
    }
    let is_fenced = |told: &Response| matches!(told, Response::Refused(text) if text == requests::CORRUPT);
    if arguments.etcd.is_none() && shared.book.with(|p| p.operations.iter().any(|o| is_fenced(&o.told))) {
        shared.book.violation("a member rejected a request because of a CORRUPT alarm".into());
    }
    let panics = cluster.members.panics();
    panics.iter().for_each(|line| shared.book.violation(line.clone()));
    let violations = shared.book.violations();
    for text in &violations {
        println!("violation: {text}");
    }
    let (operations, answered, revisions) = shared.book.with(|p| {
        let answered = p.operations.iter().filter(|o| matches!(o.told, Response::Answer(_) | Response::Read(_))).count();
        (p.operations.len(), answered, p.history.head())
    });
    let figures = format!(
        "seed {}, {} s: {operations} operations ({answered} answered), {revisions} revisions, {} violations\n\n\
         - memory limit: {} MiB\n- HashKV comparisons: {}\n{coverage}",
        arguments.seed,
        began.elapsed().as_secs(),
        violations.len(),
        arguments.memory_limit_mib(),
        cluster.comparisons
    );
    println!("{figures}\n{}", table.markdown());
    let good = violations.is_empty() && passed == count;
    if let Some(document) = arguments.keep.as_ref().filter(|_| good) {
        table.keep(document, figures.trim_end())?;
    }
    // What no fault can be blamed for counts as one failure more.
    let failed = (count - passed).max(u32::from(!good));
    println!("{count} faults, {operations} operations, {} passed, {failed} failed", count - failed.min(count));
    Ok(good)
}

/// One fault, until the members are at rest again and alike.
async fn one(cluster: &mut Cluster, fault: Fault, chance: &mut Rng, table: &mut Table) -> bool {
    let book = &cluster.shared.clone().book;
    let before = book.violations().len();
    println!("{:>7} ms  {}", book.now() / 1000, fault.name());
    book.measure();
    if let Err(e) = cluster.fault(fault, chance).await {
        book.violation(format!("{}: {e}", fault.name()));
    }
    let ended = Instant::now();
    if let Err(e) = cluster.settle().await {
        book.violation(format!("after {}: {e}", fault.name()));
    }
    let rest = u64::try_from(ended.elapsed().as_millis()).unwrap_or(u64::MAX);
    sleep(CALM).await;
    if cluster.is_comparison_due()
        && let Err(e) = cluster.compare().await
    {
        book.violation(format!("after {}: {e}", fault.name()));
    }
    let row = table.0.entry(fault).or_default();
    row.times += 1;
    row.longest_gap = row.longest_gap.max(book.measured() / 1000);
    row.longest_rest = row.longest_rest.max(rest);
    let good = book.violations().len() == before;
    row.failed += u32::from(!good);
    good
}

/// Clients stop, leases run out, watches get what is left; then all is checked.
async fn finish(cluster: &mut Cluster, users: Users, windows: &[(Fault, u64, u64)], table: &mut Table) -> Result<(), String> {
    let shared = cluster.shared.clone();
    shared.stop.store(true, Ordering::Relaxed);
    for client in users.clients {
        client.await.map_err(|e| format!("a client: {e}"))?;
    }
    cluster.settle().await?;
    // Leases that are not renewed live for six seconds at most, and as long again after a leader change.
    sleep(Duration::from_secs(13)).await;
    for at in 0..shared.members {
        if let Err(e) = cluster.holds(at).await {
            shared.book.violation(e);
        }
    }
    if let Err(e) = cluster.compare().await {
        shared.book.violation(e);
    }
    wait_for_followers(&shared).await;
    shared.over.store(true, Ordering::Relaxed);
    let mut seen = Watched::default();
    for follower in users.followers {
        let one = follower.await.map_err(|e| format!("a watcher: {e}"))?;
        seen.events += one.events;
        seen.bookmarks += one.bookmarks;
        seen.opened += one.opened;
        seen.compacted += one.compacted;
    }
    users.renewer.await.map_err(|e| format!("the keep-alive client: {e}"))?;
    users.observers.iter().for_each(JoinHandle::abort);
    shared.book.check();
    for (fault, from, to) in windows {
        if let Some(row) = table.0.get_mut(fault) {
            row.lost += shared.book.lost(*from, *to);
        }
    }
    // A run in which little happened proves little.
    let answered =
        shared.book.with(|p| p.operations.iter().filter(|o| matches!(o.told, Response::Answer(_) | Response::Read(_))).count());
    let seconds = shared.book.now() / sim::simulation::SECOND;
    if (answered as u64) < LEAST * seconds || seen.events == 0 || seen.bookmarks == 0 {
        shared.book.violation(format!("too little happened: {answered} answers in {seconds} s, {seen:?}"));
    }
    println!(
        "watches: {} events, {} bookmarks, {} streams opened, {} ended by a compaction",
        seen.events, seen.bookmarks, seen.opened, seen.compacted
    );
    Ok(())
}
