//! The replicated table of leases. Deterministic: it changes only by commands, and its time is the entries' time.
//!
//! A lease is a small record in memory and a `sys` row; the keys attached to it are `sys` rows alone, so memory does not grow with
//! them.

use crate::engine::EngineError;
use crate::engine::schema::sys;
use crate::mvcc::{Attachment, ReadError, Store};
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

/// The fields that every lease has.
#[derive(Clone, Copy)]
struct Grant {
    ttl: i64,
    granted_at_ms: i64,
}

/// The fields that only a lease with a checkpoint has.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Checkpoint {
    remaining: i64,
    left: i64,
    left_term: u64,
}

/// Every lease there is. [`super::memory_bytes`] depends on the size of the entries.
#[derive(Default)]
pub struct LeaseTable {
    leases: BTreeMap<LeaseId, Grant>,
    checkpoints: BTreeMap<LeaseId, Checkpoint>,
}

fn encode(Lease { id, ttl, remaining, granted_at_ms, left, left_term }: Lease) -> Bytes {
    LeaseRow { id, ttl, remaining_ttl: remaining, granted_at_ms, left, left_term }.encode_to_vec().into()
}

impl LeaseTable {
    /// Reads the table from its rows.
    pub fn load(store: &Store) -> Result<Self, EngineError> {
        let mut table = Self::default();
        store.for_each_sys(sys::tag_range(sys::LEASE), |_, row| {
            let row = LeaseRow::decode(row).map_err(|e| EngineError::Corrupt(format!("a stored lease is damaged: {e}")))?;
            let LeaseRow { id, ttl, remaining_ttl: remaining, granted_at_ms, left, left_term } = row;
            table.insert(Lease { id, ttl, remaining, granted_at_ms, left, left_term });
            Ok::<_, EngineError>(())
        })?;
        Ok(table)
    }

    fn insert(&mut self, Lease { id, ttl, remaining, granted_at_ms, left, left_term }: Lease) {
        self.leases.insert(id, Grant { ttl, granted_at_ms });
        let checkpoint = Checkpoint { remaining, left, left_term };
        if checkpoint == Checkpoint::default() {
            self.checkpoints.remove(&id);
        } else {
            self.checkpoints.insert(id, checkpoint);
        }
    }

    fn assemble(&self, id: LeaseId, Grant { ttl, granted_at_ms }: Grant) -> Lease {
        let Checkpoint { remaining, left, left_term } = self.checkpoints.get(&id).copied().unwrap_or_default();
        Lease { id, ttl, remaining, granted_at_ms, left, left_term }
    }

    pub fn get(&self, id: LeaseId) -> Option<Lease> {
        self.leases.get(&id).map(|grant| self.assemble(id, *grant))
    }

    pub fn all(&self) -> impl Iterator<Item = Lease> + '_ {
        self.starting_at(LeaseId::MIN)
    }

    /// Returns the leases whose ID is at least `first`, in ascending order.
    pub fn starting_at(&self, first: LeaseId) -> impl Iterator<Item = Lease> + '_ {
        self.leases.range(first..).map(|(id, grant)| self.assemble(*id, *grant))
    }

    /// Returns the IDs of all leases, in ascending order.
    pub fn ids(&self) -> Vec<LeaseId> {
        self.leases.keys().copied().collect()
    }

    pub fn len(&self) -> usize {
        self.leases.len()
    }

    pub fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    /// Keeps a lease in memory and in its row.
    pub fn put(&mut self, store: &Store, lease: Lease) {
        store.put_sys(sys::lease(lease.id), Some(encode(lease)));
        self.insert(lease);
    }

    pub fn remove(&mut self, store: &Store, id: LeaseId) -> bool {
        if let Some(lease) = self.get(id) {
            store.note_revoked(id, || encode(lease));
        }
        store.put_sys(sys::lease(id), None);
        self.checkpoints.remove(&id);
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

    /// Passes the keys attached to a lease to `visit`, in order and in bounded memory. `visit` may detach them.
    pub fn for_each_key<E: From<EngineError>>(
        store: &Store,
        id: LeaseId,
        mut visit: impl FnMut(Bytes) -> Result<(), E>,
    ) -> Result<(), E> {
        store.for_each_sys(sys::lease_key_range(id), |row, _| visit(sys::lease_key_of(&row)))
    }

    /// Returns the keys attached to a lease, in order, if one response may hold them.
    pub fn keys(store: &Store, id: LeaseId) -> Result<Vec<Bytes>, ReadError> {
        let (mut keys, mut bytes) = (Vec::new(), 0);
        Self::for_each_key(store, id, |key| {
            // The response has a second copy.
            bytes += 2 * (size_of::<Bytes>() + key.len());
            keys.push(key);
            store.check_selection(bytes)
        })?;
        Ok(keys)
    }
}
