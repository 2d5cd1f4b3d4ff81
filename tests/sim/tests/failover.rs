//! Runs each single fault, which only some seeds of the program `sim` choose.

use clap::ValueEnum;
use sim::Settings;
use sim::failover::{self, Fault};

fn check(fault: Fault, seed: u64, members: usize) {
    assert_eq!(failover::run(Settings { seed, members, seconds: 0, trace: false }, fault), [""; 0], "seed {seed}");
}

#[test]
fn healthy_members_serve_during_each_fault() {
    for &fault in Fault::value_variants() {
        check(fault, 1, 3);
        check(fault, 2, 5);
    }
}

/// With these seeds, one write of the leader takes longer than the election timeout.
#[test]
fn equally_slow_disks_keep_their_leader() {
    check(Fault::AllDisksSlow, 8331, 5);
    check(Fault::AllDisksSlow, 8718, 5);
}
