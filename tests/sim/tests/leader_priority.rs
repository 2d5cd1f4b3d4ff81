//! Leader priorities in simulated clusters: where leadership ends up, and how often it moves.

use sim::Settings;
use sim::simulation::{SECOND, Simulation};

/// Returns a running cluster in which member `at` has the priority `priorities[at]`.
fn cluster(seed: u64, seconds: u64, priorities: &[i32]) -> Simulation {
    quorate::env::abort::unwind_here();
    let mut sim = Simulation::new(Settings { seed, members: priorities.len(), seconds, trace: false });
    for (at, priority) in priorities.iter().enumerate() {
        sim.members[at].leader_priority = *priority;
        sim.start(at);
    }
    sim
}

/// Runs for `seconds` and returns the members that became leader meanwhile.
fn run(sim: &mut Simulation, seconds: u64) -> Vec<usize> {
    let before = sim.leaders.len();
    sim.run_until(sim.now + seconds * SECOND);
    assert_eq!(sim.violations, Vec::<String>::new(), "seed {}", sim.settings.seed);
    sim.leaders.values().skip(before).copied().collect()
}

fn settled(seed: u64) -> Simulation {
    let mut sim = cluster(seed, 0, &[-1, 0, 1]);
    assert!(run(&mut sim, 20).len() <= 2 && sim.leader() == Some(2), "seed {seed}: {:?}", sim.leaders);
    sim
}

#[test]
fn move_leader_holds_for_five_minutes_or_until_the_old_leader_restarts() {
    for seed in 1..=4 {
        let mut sim = settled(seed);
        let small = sim.members[0].id;
        drop(sim.members[2].running.as_ref().unwrap().node.transfer(small));
        sim.settle(2);
        assert_eq!(run(&mut sim, 290), [0]);
        if seed % 2 == 0 {
            sim.kill(2, false);
            sim.start(2);
            assert_eq!(run(&mut sim, 5), [2], "the member kept up throughout");
        }
        run(&mut sim, 20);
        assert_eq!((sim.leader(), run(&mut sim, 60)), (Some(2), vec![]));
    }
}

#[test]
fn lowest_priority_wins_an_election_and_hands_over_later() {
    let mut low_wins = 0;
    for seed in 1..=12 {
        let mut sim = settled(seed);
        sim.kill(2, true);
        let elected = run(&mut sim, 8);
        assert_eq!(elected.len(), 1, "seed {seed}");
        low_wins += usize::from(elected == [0]);
        assert!(run(&mut sim, 30).len() <= 1 && sim.leader() == Some(1), "seed {seed}: {:?}", sim.leaders);
    }
    assert!(low_wins > 0);
}

#[test]
fn crash_looping_voter_causes_few_leader_changes() {
    let mut sim = settled(1);
    let mut changes = 0;
    for _ in 0..30 {
        sim.kill(2, true);
        changes += run(&mut sim, 5).len();
        sim.start(2);
        changes += run(&mut sim, 15).len();
    }
    assert!(changes <= 10, "{changes} leader changes in 30 crashes");
}

#[test]
fn random_faults_end_with_the_highest_priority_leading() {
    for seed in 1..=16 {
        let priorities = if seed % 4 == 0 { &[3, -1, 0, 5, 5][..] } else { &[0, 5, -1] };
        let mut sim = cluster(seed, 60, priorities);
        sim.add_clients(3);
        sim.begin_faults();
        let during = run(&mut sim, 75).len();
        assert!(during <= 2 * sim.faults.len(), "seed {seed}: {during} leader changes for {:?}", sim.faults);
        assert!(run(&mut sim, 320).len() <= 2, "seed {seed}: {:?}", sim.leaders);
        let running = (0..priorities.len()).filter(|at| sim.members[*at].running.is_some());
        assert_eq!(sim.leader().map(|at| priorities[at]), running.map(|at| priorities[at]).max(), "seed {seed}");
        assert!(run(&mut sim, 60).is_empty(), "seed {seed}");
    }
}
