//! Leases: the table every member keeps alike ([`table`]) and the leader's clockwork ([`clock`]).

pub mod clock;
pub mod expiry_size;
mod table;
mod unapplied;

pub use clock::LeaseClock;
pub use expiry_size::ExpirySize;
pub use table::{Lease, LeaseTable};
pub use unapplied::UnappliedLeaseChanges;

/// Returns the memory of one lease on a leader, in bytes. `has_checkpoints` is the `LeaseCheckpoint`
/// feature gate. The figures hold for half-empty B-tree nodes, which a restart leaves.
pub const fn memory_bytes(has_checkpoints: bool) -> u64 {
    if has_checkpoints { 250 } else { 150 }
}
