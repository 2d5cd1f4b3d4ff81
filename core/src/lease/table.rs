//! The replicated table of leases. Deterministic: it changes only by commands, and its time is the entries' time.
//!
//! A lease is a small record in memory and a `sys` row; the keys attached to it are `sys` rows alone, so memory does not grow with
//! them.

use crate::engine::EngineError;
use crate::engine::schema::sys;
use crate::mvcc::{Attachment, Store};
use crate::types::LeaseId;
use bytes::Bytes;
use prost::Message;
use quorate_proto::state::LeaseRow;
use std::collections::BTreeMap;

/// One lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lease {
    pub id: LeaseId,
    /// Granted time to live, in seconds.
    pub ttl: i64,
    /// Remaining seconds at the last checkpoint of an etcd that it came from; 0: none.
    pub remaining: i64,
    /// The entry clock's milliseconds at grant.
    pub granted_at_ms: i64,
    /// Seconds that the leader of `left_term` last wrote down; 0: its owner was heard of since.
    pub left: i64,
    pub left_term: u64,
}

impl Lease {
    /// Seconds that the lease has under a new leader, whose predecessor led in the term `before`. What an earlier one wrote down does not count:
    /// the predecessor may have renewed the lease and, if its build does not write such things down, left that there.
    pub fn seconds_after(&self, before: u64) -> i64 {
        match self {
            Lease { remaining: 1.., .. } => self.remaining,
            Lease { left: 1.., left_term, .. } if *left_term == before => self.left,
            _ => self.ttl,
        }
    }

    /// Whether something is written down that a renewal takes off.
    pub fn has_record(&self) -> bool {
        self.remaining > 0 || self.left > 0
    }
}

/// Every lease there is.
#[derive(Default)]
pub struct LeaseTable {
    leases: BTreeMap<LeaseId, Lease>,
}

impl LeaseTable {
    /// Reads the table from its rows.
    pub fn load(store: &Store) -> Result<Self, EngineError> {
        let (lower, upper) = sys::tag_range(sys::LEASE);
        let mut table = Self::default();
        for (_, row) in store.sys_scan(&lower, &upper, usize::MAX)? {
            let row = LeaseRow::decode(row).map_err(|e| EngineError::Corrupt(format!("a stored lease is damaged: {e}")))?;
            let LeaseRow { id, ttl, remaining_ttl: remaining, granted_at_ms, left, left_term } = row;
            let lease = Lease { id, ttl, remaining, granted_at_ms, left, left_term };
            table.leases.insert(lease.id, lease);
        }
        Ok(table)
    }

    pub fn get(&self, id: LeaseId) -> Option<Lease> {
        self.leases.get(&id).copied()
    }

    pub fn all(&self) -> impl Iterator<Item = Lease> + '_ {
        self.leases.values().copied()
    }

    /// Returns the leases whose ID is at least `first`, in ascending order.
    pub fn starting_at(&self, first: LeaseId) -> impl Iterator<Item = Lease> + '_ {
        self.leases.range(first..).map(|(_, lease)| *lease)
    }

    pub fn len(&self) -> usize {
        self.leases.len()
    }

    pub fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    /// Keeps a lease in memory and in its row.
    pub fn put(&mut self, store: &Store, lease: Lease) {
        let Lease { id, ttl, remaining, granted_at_ms, left, left_term } = lease;
        let row = LeaseRow { id, ttl, remaining_ttl: remaining, granted_at_ms, left, left_term };
        store.put_sys(sys::lease(lease.id), Some(row.encode_to_vec().into()));
        self.leases.insert(lease.id, lease);
    }

    pub fn remove(&mut self, store: &Store, id: LeaseId) -> bool {
        store.put_sys(sys::lease(id), None);
        self.leases.remove(&id).is_some()
    }

    /// Writes down which keys changed their lease.
    pub fn attach(store: &Store, changes: &[Attachment]) {
        for change in changes {
            if change.from != 0 {
                store.put_sys(sys::lease_key(change.from, &change.key), None);
            }
            if change.to != 0 {
                store.put_sys(sys::lease_key(change.to, &change.key), Some(Bytes::new()));
            }
        }
    }

    /// The keys attached to a lease, in order.
    pub fn keys(store: &Store, id: LeaseId) -> Result<Vec<Bytes>, EngineError> {
        let (lower, upper) = sys::lease_key_range(id);
        let rows = store.sys_scan(&lower, &upper, usize::MAX)?;
        Ok(rows.into_iter().map(|(row, _)| sys::lease_key_of(&row)).collect())
    }
}
