//! Limits an expiry command by its keys, because other writes wait while it is applied.

use super::LeaseTable;
use crate::mvcc::{ReadError, Store};
use crate::types::LeaseId;

/// The number of due leases that the next command takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpirySize {
    pub leases: usize,
    /// Further leases may be due.
    pub is_cut: bool,
}

impl ExpirySize {
    /// The size before any keys are counted. kube-apiserver attaches up to 1,000 keys to a lease.
    pub const UNCOUNTED: Self = Self { leases: 8, is_cut: true };
    pub const MAX_LEASES: usize = 1024;
    /// Deleting these keys takes about 0.1 s.
    pub const MAX_KEYS: usize = 8192;

    /// Takes the first leases in `due` that have at most `max_keys` keys together, but at least one.
    pub fn count(store: &Store, due: &[LeaseId], max_keys: usize) -> Result<Self, ReadError> {
        let mut keys = 0;
        for (leases, id) in due.iter().enumerate() {
            let counted = LeaseTable::for_each_key(store, *id, |_| {
                keys += 1;
                if keys > max_keys { Err(ReadError::SelectionTooLarge) } else { Ok(()) }
            });
            match counted {
                Err(ReadError::SelectionTooLarge) => return Ok(Self { leases: leases.max(1), is_cut: true }),
                counted => counted?,
            }
        }
        Ok(Self { leases: due.len(), is_cut: due.len() >= Self::MAX_LEASES })
    }
}
