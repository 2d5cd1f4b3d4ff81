//! Assigns origins. `crates/core/src/state/ANCESTRY.md` has the design.

use super::start_error::StartError;
use crate::engine::EngineError;
use crate::engine::schema::{log, sys};
use crate::mvcc::ReadError;
use crate::state::StateMachine;
use crate::state::ancestry::Ancestry;
use prost::Message;
use quorate_proto::state::LeaseRow;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// Returns the ancestry of a member of `cluster`. A store that was not restored derives its origin from that ID.
pub fn ancestry_of(machine: &StateMachine, cluster: u64) -> Ancestry {
    let mut ancestry = machine.ancestry().clone();
    if ancestry.origin == 0 {
        ancestry.origin = xxh3_64(&cluster.to_be_bytes()).max(1);
    }
    ancestry
}

/// Returns the origin of a member that starts with the state of `machine`. `seed` identifies its cluster.
///
/// The hash covers what clients can read. It omits what differs between members of one cluster, such as unswept rows.
pub fn hash_content(machine: &StateMachine, seed: u64) -> Result<u64, StartError> {
    let (store, mut hash) = (machine.store(), Xxh3::with_seed(seed));
    let mut add = |key: &[u8], value: &[u8]| {
        for part in [key, value] {
            hash.update(&(part.len() as u64).to_be_bytes());
            hash.update(part);
        }
    };
    add(&store.revision().to_be_bytes(), &store.compact_revision().max(0).to_be_bytes());
    let versions = store.each_kept(|revision, is_deletion, kv| {
        add(&log::key(revision, is_deletion), kv);
        Ok(())
    });
    versions.map_err(unreadable)?;
    for tag in sys::SIDE {
        store.for_each_sys(sys::tag_range(tag), |key, row| {
            if tag == sys::LEASE {
                // The other fields are times, which a snapshot in etcd's format lacks.
                let lease = LeaseRow::decode(row).map_err(|error| EngineError::Corrupt(format!("a lease row: {error}")))?;
                add(&key, &lease.ttl.to_be_bytes());
            } else {
                add(&key, &row);
            }
            Ok::<_, EngineError>(())
        })?;
    }
    for key in [sys::LEASE_HOLD, sys::IMPORT].map(sys::single) {
        add(&key, &store.sys_get(&key)?.unwrap_or_default());
    }
    if store.has_pending_raise()? {
        add(b"pending raise", &[]);
    }
    Ok(hash.digest().max(1))
}

fn unreadable(error: ReadError) -> EngineError {
    match error {
        ReadError::Corrupt(text) => EngineError::Corrupt(text),
        error => EngineError::Io(error.to_string()),
    }
}
