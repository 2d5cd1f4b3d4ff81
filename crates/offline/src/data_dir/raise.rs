//! Raises the revision of a stopped member, or of a copy of a store, by this host's clock.

use super::start_error::StartError;
use crate::mvcc::Store;

/// Raises the revision of `store` and marks it compacted. Returns the new revision.
///
/// # Errors
/// Fails if the revision would overflow.
pub fn raise_revision(store: &Store) -> Result<i64, StartError> {
    Ok(store.raise_revision(jiff::Timestamp::now().as_millisecond())?)
}
