//! Counts the bytes of writes that are admitted but not yet applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// The most that all members of a cluster have in flight once half of a quota is used, in percent.
/// It bounds the overshoot if one member's writes are delayed while the others fill the room.
const MAX_IN_FLIGHT_PERCENT: u64 = 4;

/// The bytes in flight under one quota.
#[derive(Clone, Default)]
pub struct InFlight(Arc<AtomicU64>);

/// Counts in its [`InFlight`] until it is dropped.
pub struct Reservation {
    total: InFlight,
    bytes: u64,
    /// The bytes that other writes had reserved before this one.
    earlier_bytes: u64,
}

impl InFlight {
    /// Reserves `bytes`. Read the usage afterwards: a write is applied before its reservation ends,
    /// so one of the two figures includes it.
    pub fn reserve(&self, bytes: u64) -> Reservation {
        Reservation { total: self.clone(), bytes, earlier_bytes: self.0.fetch_add(bytes, SeqCst) }
    }
}

impl Reservation {
    /// Returns true if the earlier writes fit into this member's share of `room`, which is what the
    /// applied writes and this one leave of `limit`. A write that may use the reserve is not
    /// subject to [`MAX_IN_FLIGHT_PERCENT`], so that new objects cannot starve it.
    pub fn fits(&self, room: u64, limit: u64, members: u64, may_use_reserve: bool) -> bool {
        let max_bytes =
            if members > 1 && !may_use_reserve && room < limit / 2 { limit / 100 * MAX_IN_FLIGHT_PERCENT } else { u64::MAX };
        self.earlier_bytes * members <= room.min(max_bytes)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.total.0.fetch_sub(self.bytes, SeqCst);
    }
}
