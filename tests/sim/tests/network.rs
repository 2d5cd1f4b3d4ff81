//! Simulated clusters on flapping and slow links.

use sim::Settings;
use sim::check::{self, Seen};
use sim::simulation::{SECOND, Simulation};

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
        // Writes are withdrawn during a longer cut.
        sim.run_until(25 * SECOND);
        sim.set_inbound_cut((sim.leader().unwrap() + 1) % 3, true);
        sim.run_until(35 * SECOND);
        sim.net.heal();
        sim.run_until(50 * SECOND);
        assert_no_violation(&sim);
        retries += sim.retries;
    }
    assert!(retries > 0);
}
