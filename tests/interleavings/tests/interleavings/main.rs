//! Checks the core's synchronization under many thread schedules.
//!
//! A lost wake-up leaves every thread blocked, which shuttle reports as a deadlock. The seeds are
//! fixed, so running a failed test again repeats the failure.

// For the source file that `http2.rs` includes.
extern crate interleavings as parking_lot;

mod http2;
mod queue;
mod snapshot;
mod state;
mod store;
mod watch;

use interleavings::ScheduledEngine;
use interleavings::mvcc::{FlushPolicy, RevisionEvents, Store};
use shuttle::scheduler::{DfsScheduler, PctScheduler, RandomScheduler, Scheduler};
use shuttle::{Config, Runner};
use std::sync::Arc;

const SEED: u64 = 1;
const KEY: &[u8] = b"key";

/// Runs `scenario` under every possible schedule.
fn check_all_schedules(scenario: fn()) {
    run(DfsScheduler::new(None, false), scenario);
}

/// Runs `scenario` under `count` schedules. A third are uniformly random. The rest come from PCT
/// (Burckhardt et al., ASPLOS 2010), which finds faults that need one thread to pause for long.
fn check_schedules(count: usize, scenario: fn()) {
    run(RandomScheduler::new_from_seed(SEED, count / 3), scenario);
    for depth in [2, 4] {
        run(PctScheduler::new_from_seed(SEED, depth, count / 3), scenario);
    }
}

fn run(scheduler: impl Scheduler + 'static, scenario: fn()) {
    let mut config = Config::new();
    // Unoptimized code needs more than shuttle's default.
    config.stack_size = 1 << 20;
    config.silence_warnings = true;
    Runner::new(scheduler, config).run(move || {
        std::time::reset_clock();
        scenario();
    });
}

/// Returns an empty store at revision 1.
fn open_store() -> Arc<Store> {
    let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: true };
    Arc::new(Store::open(Arc::new(ScheduledEngine::default()), policy).unwrap())
}

/// Writes [`KEY`] at the next revision. The value is that revision in decimal.
///
/// The tests use one key because the cache picks a key's shard with a random hash seed.
fn put(store: &Store) -> RevisionEvents {
    let mut write = store.write();
    let revision = write.revision() + 1;
    write.put(KEY, revision.to_string().as_bytes(), 0).unwrap();
    write.finish().0.unwrap()
}
