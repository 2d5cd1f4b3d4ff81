//! Proposes the leader's own lease commands: expiry, checkpoints and the clearing of checkpoints.

use super::RaftLoop;
use crate::lease::ExpirySize;
use crate::types::LeaseId;
use bytes::Bytes;
use quorate_proto::entry::{LeaseCheckpoint, LeaseRemaining, LeaseRevoke, command::Op};
use std::time::Duration;

/// Leases in one `LeaseCheckpoint` command.
const MAX_RECORDS: usize = 1024;
/// Records cleared at once.
const MAX_CLEARED: usize = 16 * MAX_RECORDS;

/// Keeps the leader at one unapplied expiry command, so that a write waits for at most one.
pub(super) struct Expiry {
    /// The entry of the last command, or `None` while that command waits for one.
    pub index: Option<u64>,
    /// Leases may be due, so the next command does not wait for a tick.
    pub has_more: bool,
}

impl Expiry {
    pub const IDLE: Self = Self { index: Some(0), has_more: false };
}

impl RaftLoop {
    /// Proposes to revoke the next expired leases, once the applier has applied the previous command and counted them.
    pub(super) fn continue_expiry(&mut self) {
        if self.expiry.has_more
            && let Some(last) = self.expiry.index
            && let Some((_, size)) = { self.inner.expiry_size.lock().take_if(|(index, _)| *index >= last) }
        {
            self.expire(size);
        }
    }

    fn expire(&mut self, ExpirySize { leases: max_leases, is_cut }: ExpirySize) {
        let ids = {
            let mut clock = self.inner.clock.lock();
            let may_expire = self.driver.is_leader() && !self.inner.is_fenced() && !clock.is_held(self.inner.time.wall());
            if may_expire { clock.expired(self.driver.time(), max_leases) } else { Vec::new() }
        };
        self.expiry.has_more = is_cut && ids.len() == max_leases;
        if !ids.is_empty() {
            self.expiry.index = None;
            self.propose_own(Op::LeaseRevoke(LeaseRevoke { ids }));
        }
    }

    /// Records the lease commands among the `proposals` of the entry that was just appended.
    pub(super) fn track_lease_changes<'a>(&self, proposals: impl Iterator<Item = &'a Bytes>) {
        let (index, _) = self.driver.last();
        let mut unapplied = self.inner.unapplied_leases.lock();
        proposals.for_each(|proposal| unapplied.record(index, proposal));
    }

    pub(super) fn tick_leases(&mut self, now: Duration) {
        self.inner.unapplied_leases.lock().prune(self.inner.shared.applied_index());
        // Checkpoints repeat, so they would pile up while the log accepts no entries.
        let (last_index, _) = self.driver.last();
        let is_log_blocked = std::mem::replace(&mut self.last_index_at_tick, last_index) == last_index && !self.own.is_empty();
        self.continue_expiry();
        if self.expiry.index.is_some_and(|index| index <= self.driver.applied_index()) {
            self.expire(ExpirySize::UNCOUNTED);
        }
        self.clear_lease_records();
        if !self.driver.is_leader() || self.inner.is_fenced() || is_log_blocked {
            return;
        }
        let mut records = {
            let mut clock = self.inner.clock.lock();
            if clock.is_held(self.inner.time.wall()) {
                return;
            }
            clock.notes(now, MAX_RECORDS)
        };
        // A record that follows a revocation in the log could hit a new lease with the same ID.
        records.retain(|(id, _)| self.inner.unapplied_leases.lock().revocation_index(*id) == 0);
        self.propose_lease_records(&records);
    }

    /// Proposes to clear the records of leases that were renewed since they were recorded. The next tick continues.
    pub(super) fn clear_lease_records(&mut self) {
        if self.driver.is_leader() && !self.inner.is_fenced() {
            let ids = self.inner.clock.lock().take_stale_records(MAX_CLEARED);
            self.propose_lease_records(&ids.into_iter().map(|id| (id, 0)).collect::<Vec<_>>());
        }
    }

    /// Proposes the remaining seconds of each lease in `records`. 0 clears the record.
    fn propose_lease_records(&mut self, records: &[(LeaseId, i64)]) {
        for chunk in records.chunks(MAX_RECORDS) {
            let leases = chunk.iter().map(|&(id, left)| LeaseRemaining { id, remaining_ttl: 0, left }).collect();
            self.propose_own(Op::LeaseCheckpoint(LeaseCheckpoint { leases }));
        }
    }
}
