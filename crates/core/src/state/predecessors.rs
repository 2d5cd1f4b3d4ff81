//! The states that a store was restored from. They prove that a backup location is the restored cluster's.

use bytes::Bytes;
use prost::Message;
use quorate_proto::state::{Epoch, Predecessor, Predecessors};

use crate::engine::EngineError;
use crate::engine::schema::sys;
use crate::mvcc::Store;

/// Older predecessors are forgotten.
const MAX_PREDECESSORS: usize = 32;
const MAX_EPOCHS: usize = 32;

/// Returns the part of `epochs` that identifies a predecessor.
pub fn newest_epochs(epochs: &[Epoch]) -> Vec<Epoch> {
    epochs[epochs.len().saturating_sub(MAX_EPOCHS)..].to_vec()
}

/// Returns the predecessors of `store`, oldest first.
pub fn of(store: &Store) -> Result<Vec<Predecessor>, EngineError> {
    decode(store.sys_get(&sys::single(sys::PREDECESSORS))?)
}

fn decode(row: Option<Bytes>) -> Result<Vec<Predecessor>, EngineError> {
    let row = Predecessors::decode(row.unwrap_or_default());
    Ok(row.map_err(|error| EngineError::Corrupt(format!("the row of predecessors: {error}")))?.states)
}

/// Returns `row` with the state of `cluster` that has `epochs` added.
pub fn add(row: Option<Bytes>, cluster: u64, epochs: &[Epoch]) -> Result<Vec<u8>, EngineError> {
    let mut states = decode(row)?;
    states.push(Predecessor { cluster, epochs: newest_epochs(epochs) });
    states.drain(..states.len().saturating_sub(MAX_PREDECESSORS));
    Ok(Predecessors { states }.encode_to_vec())
}
