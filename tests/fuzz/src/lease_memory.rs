//! Checks the memory of leases against the figure that the budget uses. It needs this crate's allocator.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::engine::MemEngine;
use quorate_core::lease::{self, Lease, LeaseClock, LeaseTable};
use quorate_core::mvcc::{FlushPolicy, Store};

use crate::memory::bounded;

const LEASES: u64 = 30_000;

/// Ascending IDs, as after a restart, leave the nodes of all maps half empty.
#[test]
fn new_leader_loads_and_inherits_leases_within_their_budget() {
    for has_checkpoints in [false, true] {
        let store = Store::open(Arc::<MemEngine>::default(), FlushPolicy { freeze_bytes: 1 << 30, has_keeper: false }).unwrap();
        for id in 1..=LEASES as i64 {
            LeaseTable::default().put(&store, Lease { id, ttl: 3600, left: has_checkpoints.into(), ..Lease::default() });
        }
        store.freeze();
        store.checkpoint(true).unwrap();
        bounded((LEASES * lease::memory_bytes(has_checkpoints)) as usize, || {
            let (table, mut clock) = (LeaseTable::load(&store).unwrap(), LeaseClock::new(has_checkpoints));
            clock.lead(1, Duration::ZERO, Duration::ZERO);
            while clock.inherit(|first| table.starting_at(first).take(100).collect()) {}
            assert!(clock.renew(LEASES as i64, Duration::from_secs(1), false));
        });
    }
}
