//! Raises the revision after writes may have been lost, so that no revision gets a second meaning.
//!
//! Members that are restored separately have no common clock. Their restores record a *pending* raise
//! instead, and each member completes it with the timestamp of the cluster's first entry.

use bytes::Bytes;
use quorate_cli::revision::raised_revision;

use super::Store;
use crate::engine::EngineError;
use crate::engine::schema::sys;

/// The key of the empty `sys` row that exists while a raise is pending.
const PENDING: &[u8] = &[sys::COMPACT, 1];

impl Store {
    /// Raises the revision for the Unix time `now_ms` and marks it compacted, which completes a pending
    /// raise. Returns the new revision. The change is durable with the next applied position.
    ///
    /// # Errors
    /// Fails if the revision would overflow.
    pub fn raise_revision(&self, now_ms: i64) -> Result<i64, EngineError> {
        let too_large = || EngineError::Io(format!("revision {} is too large to be raised", self.revision()));
        let revision = raised_revision(self.revision(), now_ms).ok_or_else(too_large)?;
        self.replayed(revision);
        self.compact(revision).map_err(|error| EngineError::Io(error.to_string()))?;
        self.put_sys(Bytes::from_static(PENDING), None);
        Ok(revision)
    }

    /// Records a pending raise.
    pub fn defer_raise(&self) {
        self.put_sys(Bytes::from_static(PENDING), Some(Bytes::new()));
    }

    /// Returns true if the revision must be raised before any client sees it.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub fn has_pending_raise(&self) -> Result<bool, EngineError> {
        Ok(self.sys_get(&Bytes::from_static(PENDING))?.is_some())
    }
}
