//! Assigns origins. `crates/core/src/state/ANCESTRY.md` has the design.

use super::start_error::StartError;
use crate::engine::EngineError;
use crate::mvcc::{ContentHash, ImportedHistory, ReadError, Store};
use crate::state::StateMachine;
use crate::state::ancestry::Ancestry;
use xxhash_rust::xxh3::xxh3_64;

/// Returns the ancestry of a member of `cluster`. A store that was not restored derives its origin from that ID.
pub fn ancestry_of(machine: &StateMachine, cluster: u64) -> Ancestry {
    let mut ancestry = machine.ancestry().clone();
    if ancestry.origin == 0 {
        ancestry.origin = xxh3_64(&cluster.to_be_bytes()).max(1);
    }
    ancestry
}

/// Returns the origin of a member that starts with the state of `machine`. `seed` identifies its cluster.
pub fn hash_content(machine: &StateMachine, seed: u64) -> Result<u64, StartError> {
    Ok(ContentHash::of(machine.store(), seed).map_err(unreadable)?)
}

/// Returns the origin of a member that starts with `store`, into which `imported` was imported.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn hash_imported(store: &Store, imported: ImportedHistory, seed: u64) -> Result<u64, StartError> {
    Ok(imported.hash(store, seed).map_err(unreadable)?)
}

fn unreadable(error: ReadError) -> EngineError {
    match error {
        ReadError::Corrupt(text) => EngineError::Corrupt(text),
        error => EngineError::Io(error.to_string()),
    }
}
