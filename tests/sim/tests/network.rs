//! Simulated clusters on flapping and slow links.

use clap::ValueEnum;
use sim::Settings;
use sim::check::{self, Seen};
use sim::failover::Fault;
use sim::ops::Response;
use sim::simulation::{MS, SECOND, Simulation};

fn cluster(seed: u64, members: usize, seconds: u64) -> Simulation {
    quorate::env::abort::unwind_here();
    Simulation::new(Settings { seed, members, seconds, trace: false })
}

fn assert_no_violation(sim: &Simulation) {
    let found = check::clients(&Seen { history: &sim.history, operations: &sim.operations, leases: &sim.leases.all });
    assert_eq!([&sim.violations[..], &found].concat(), Vec::<String>::new(), "seed {}", sim.settings.seed);
}

#[test]
fn retried_writes_are_applied_once_through_a_flapping_member() {
    let mut retries = 0;
    for seed in 1..=8 {
        let mut sim = cluster(seed, 3, 40);
        (0..3).for_each(|at| sim.start(at));
        sim.add_clients(40);
        for start in [5, 15] {
            sim.run_until(start * SECOND);
            sim.flap((sim.leader().unwrap() + 1) % 3);
        }
        // Writes are withdrawn during a cut that outlasts an election timeout and the request timeout.
        sim.run_until(25 * SECOND);
        sim.set_inbound_cut((sim.leader().unwrap() + 1) % 3, true);
        sim.run_until(45 * SECOND);
        sim.net.heal();
        sim.run_until(60 * SECOND);
        assert_no_violation(&sim);
        retries += sim.retries;
    }
    assert!(retries > 0);
}

#[test]
fn every_member_serves_reads_and_writes_under_constant_high_latency() {
    // In the last two cases, a ReadIndex request is repeated before its response arrives.
    for (members, round_trip, election_timeout) in
        [(5, 350, 3500), (3, 700, 5000), (5, 2000, 20_000), (5, 350, 1000), (5, 1500, 5000)]
    {
        for seed in 1..=3 {
            let (case, election_timeout) = (format!("{members} members, {round_trip} ms, seed {seed}"), election_timeout * MS);
            let mut sim = cluster(seed, members, 0);
            sim.net.latency = round_trip * MS / 2;
            for at in 0..members {
                sim.members[at].election_timeout = election_timeout;
                sim.start(at);
            }
            sim.run_until(20 * election_timeout);
            let (leader, elections) = (sim.leader().expect(&case), sim.leaders.len());
            let mut can_renew_leases = false;
            for _ in 0..40 {
                sim.begin_probes();
                sim.run_until(sim.now + election_timeout / 5);
                can_renew_leases |=
                    matches!(sim.members[leader].running.as_ref().unwrap().node.handle().try_renew(&[]), Ok(Some(_)));
            }
            sim.run_until(sim.now + 5 * election_timeout);
            let served =
                sim.operations.iter().filter(|operation| matches!(operation.told, Response::Answer(_) | Response::Read(_)));
            assert_eq!((served.count(), sim.leaders.len(), can_renew_leases), (40 * 2 * members, elections, true), "{case}");
            assert_no_violation(&sim);
        }
    }
}

#[test]
fn healthy_members_serve_every_write_through_each_single_fault() {
    quorate::env::abort::unwind_here();
    for &fault in Fault::value_variants() {
        for (seed, members) in [(1, 3), (2, 3), (3, 5)] {
            assert_eq!(sim::failover::run(Settings { seed, members, seconds: 0, trace: false }, fault), [""; 0], "seed {seed}");
        }
    }
}

/// Regression seeds, in which several syncs of one write exceeded the election timeout.
#[test]
fn equally_slow_disks_keep_their_leader() {
    for seed in [8331, 8718] {
        let report = sim::run_fault(Settings { seed, members: 5, seconds: 0, trace: false }, Fault::AllDisksSlow);
        assert_eq!(report.violations, [""; 0], "seed {seed}");
    }
}

/// Raft's own quorum check ends the term in about half of these phases.
#[test]
fn leader_without_a_successor_does_not_resign_early_for_a_pause() {
    let keeps_leader = |phase: &u64| {
        let mut sim = cluster(1, 3, 0);
        (0..3).for_each(|at| sim.start(at));
        sim.run_until(8 * SECOND);
        let (leader, elections) = (sim.leader().unwrap(), sim.leaders.len());
        sim.kill((leader + 1) % 3, false);
        sim.run_until(10 * SECOND + phase * 100 * MS);
        sim.net.set_slow((leader + 2) % 3, leader, 1350 * MS);
        sim.run_until(sim.now + 200 * MS);
        sim.net.heal();
        sim.run_until(20 * SECOND);
        sim.leaders.len() == elections
    };
    assert!((0..10).filter(keeps_leader).count() >= 4);
}
