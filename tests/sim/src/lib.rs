//! Whole clusters in one thread: the real loop, log, machine, store, watch room and leases of every member, over virtual time, with
//! faults of network, disk, clock and process, all drawn from one seed.
//!
//! [`run`] is the whole of it: a seed in, a [`Report`] out. [`simulation`] has the queue of events; [`scheduler`] the members' steps;
//! [`member`] a member's disk, clock and process; [`net`] the channels between members and [`transport`] what passes over them;
//! [`transfer`] snapshots on their way; [`faults`] what goes wrong and [`damage`] what no checksum sees; [`operator`] who takes members in
//! and out, [`joining`] how they come and go and [`raft_invariants`] whose word counts; [`clients`], [`leases`] and [`watchers`] who uses
//! the cluster; [`model`] what the members agreed on; [`check`] and [`watch_check`] whether what the clients and the watchers saw follows
//! from it, which the tests on real processes ask too; [`final_state`] how it all ended. [`thresholds`] selects the code
//! paths, and [`migration`], [`lease_holder`] and [`stored_responses`] exercise one feature each.
//!
//! What is left out: gRPC and TLS, RocksDB (its in-memory twin crashes as it does: to a prefix of the batches written), the watch
//! room's and the log's own threads (their steps are taken here), and full disks under the rows.

pub mod check;
pub mod clients;
pub mod damage;
pub mod failover;
pub mod faults;
pub mod final_state;
pub mod joining;
pub mod lease_holder;
pub mod leases;
pub mod liveness;
pub mod member;
pub mod migration;
pub mod mistakes;
pub mod model;
pub mod multiplexed_watches;
pub mod net;
pub mod operator;
pub mod ops;
pub mod paged_reads;
pub mod paired;
pub mod raft_invariants;
pub mod retries;
pub mod rng;
pub mod scheduler;
pub mod session_guarantees;
pub mod simulation;
pub mod stored_responses;
pub mod thresholds;
pub mod transfer;
pub mod transport;
pub mod watch_check;
pub mod watchers;

use quorate::env::paths::{self, Path};
use simulation::{Event, SECOND, Simulation};

/// Virtual microseconds since the world began.
pub type Time = u64;

/// What a run is made of. Equal settings give equal runs.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub seed: u64,
    pub members: usize,
    /// Virtual seconds in which clients ask and faults happen; a calm time follows.
    pub seconds: u64,
    /// Prints every event that the trace's hash takes in as text.
    pub trace: bool,
}

/// How a run went.
#[derive(Clone, Debug)]
pub struct Report {
    pub settings: Settings,
    pub violations: Vec<String>,
    /// Equal for two runs of the same settings.
    pub hash: u64,
    pub operations: usize,
    /// Operations that were answered.
    pub answered: usize,
    pub faults: usize,
    pub leader_changes: usize,
    pub revisions: i64,
    pub watched: u64,
    pub bookmarks: u64,
    pub renewals: u64,
    pub snapshots: u32,
    /// Members that were set aside and got other rows.
    pub rebuilt: u32,
    /// Changes of members that were proposed.
    pub changes: usize,
    /// Machines that joined.
    pub joined: u32,
    /// How often each of [`Path::ALL`] was executed.
    pub path_hits: Vec<u64>,
    /// Virtual time.
    pub time: Time,
}

/// Longest that a calm cluster may take until all members agree and all watchers have everything.
const SETTLES: Time = 30 * SECOND;

/// Runs a seed.
pub fn run(settings: Settings) -> Report {
    quorate::env::abort::unwind_here();
    let hits_before: Vec<_> = Path::ALL.iter().map(|path| paths::hits(*path)).collect();
    let mut sim = Simulation::new(settings);
    sim.net.refuses_when_cut = sim.chance.chance(30);
    for at in 0..settings.members {
        sim.start(at);
    }
    if sim.chance.chance(15) {
        sim.begin_migration();
    } else {
        sim.start_clients();
    }
    sim.begin_faults();
    sim.begin_operator();
    let end = settings.seconds * SECOND;
    sim.run_until(end);
    let mut now = end;
    while now < end + SETTLES && sim.violations.is_empty() && !(now >= end + 4 * SECOND && sim.unsettled().is_none()) {
        now += SECOND / 2;
        sim.run_until(now);
    }
    if sim.violations.is_empty() {
        if let Some(why) = sim.unsettled() {
            sim.violation(format!("not settled {} s after the last fault: {why}", SETTLES / SECOND));
        } else {
            rest(&mut sim);
        }
    }
    if settings.members >= 3 && sim.chance.chance(25) {
        let fault = sim.chance.pick(clap::ValueEnum::value_variants());
        sim.violations.extend(failover::run(settings, fault));
    }
    sim.report(Path::ALL.iter().zip(hits_before).map(|(path, before)| paths::hits(*path) - before).collect())
}

/// Runs only the single `fault`, which [`run`] adds to some seeds.
pub fn run_fault(settings: Settings, fault: failover::Fault) -> Report {
    quorate::env::abort::unwind_here();
    let mut sim = Simulation::new(settings);
    sim.violations = failover::run(Settings { members: settings.members.max(3), ..settings }, fault);
    sim.report(vec![0; Path::ALL.len()])
}

/// Asks the members at rest, and looks at how it all ended once they rest again.
fn rest(sim: &mut Simulation) {
    sim.begin_probes();
    let until = sim.now + liveness::ANSWERS;
    while sim.violations.is_empty() && !(sim.probes_are_answered() && sim.unsettled().is_none()) && sim.now < until {
        let now = sim.now + SECOND / 10;
        sim.run_until(now);
    }
    sim.check_probes();
    if let Some(why) = sim.unsettled() {
        sim.violation(format!("not settled {} s after the members were asked: {why}", liveness::ANSWERS / SECOND));
    }
    if sim.violations.is_empty() {
        final_state::check(sim);
    }
}

impl Simulation {
    /// Starts the ordinary clients and watchers.
    pub fn start_clients(&mut self) {
        self.add_clients(8);
        self.add_watchers(6);
        self.add_sharers(2);
        if self.chance.chance(50) {
            self.after(SECOND, Event::HoldLeases);
        }
    }

    fn report(&self, path_hits: Vec<u64>) -> Report {
        use ops::Response;
        let answered = self.operations.iter().filter(|o| matches!(o.told, Response::Answer(_) | Response::Read(_))).count();
        Report {
            settings: self.settings,
            violations: self.violations.clone(),
            hash: self.hash(),
            operations: self.operations.len(),
            answered,
            faults: self.faults.len(),
            leader_changes: self.leaders.len().saturating_sub(1),
            revisions: self.history.head(),
            watched: self.watchers.iter().map(|w| w.follow.delivered).sum::<u64>()
                + self.sharers.iter().map(|s| s.delivered()).sum::<u64>(),
            bookmarks: self.watchers.iter().map(|w| w.bookmarks).sum(),
            renewals: self.leases.renewed + self.holder.renewals,
            snapshots: self.snapshots,
            rebuilt: self.rebuilt,
            changes: self.ledger.changes(),
            joined: self.joined,
            path_hits,
            time: self.now,
        }
    }
}
