//! Finds the faults and the shortfall of a replay without a database, so that a restore can be rejected before any member stops.

use std::collections::{HashMap, HashSet};
use std::path::Path;

use prost::Message;
use quorate_backup::download::Download;
use quorate_proto::backup::Delta;
use quorate_proto::mvccpb::KeyValue;
use xxhash_rust::xxh3::xxh3_128;

use super::SnapshotError;
use super::chain::Chain;
use super::side::lease_shortfall;
use crate::engine::ColumnFamilyId;
use crate::engine::schema::sys;
use crate::snapshot::{file, rows};
use crate::types::LeaseId;

/// Reads and checks all files of `download`. Returns the shortfall that a replay would add to that of the plan.
///
/// # Errors
/// Fails if a file is damaged, or does not continue the one before it.
pub fn preflight(download: Download) -> Result<Option<String>, SnapshotError> {
    let Download { plan, mut snapshot, files, .. } = download;
    let name = Path::new(&plan.backup);
    let io = |error| SnapshotError::Io { path: name.into(), error };
    if files.len() == 0 {
        return std::io::copy(&mut snapshot, &mut std::io::sink()).map(|_| None).map_err(io);
    }
    let mut leases = LeaseAudit::default();
    let contents = file::read_verified(name, snapshot, |_, family, chunk| {
        if family != ColumnFamilyId::Sys as u32 {
            return Ok(());
        }
        rows::each(chunk, |key, _| {
            leases.add_sys_row(&key);
            Ok(())
        })
    })?;
    let start = contents.header.applied.map_or(0, |applied| applied.revision);
    let mut chain = Chain::new(contents.header.cluster, start);
    for file in files {
        let file = file.map_err(io)?;
        chain.add(&file)?;
        file.content.deltas.iter().for_each(|delta| leases.add_delta(delta, start, plan.revision.unwrap_or(i64::MAX)));
    }
    Ok(lease_shortfall(leases.count_unknown()))
}

/// Finds the leases that have keys, but no row in any file.
#[derive(Default)]
pub(super) struct LeaseAudit {
    known: HashSet<LeaseId>,
    /// The lease of each key that was attached to an unknown one, by the key's hash.
    attached: HashMap<u128, LeaseId>,
}

impl LeaseAudit {
    fn add_sys_row(&mut self, key: &[u8]) {
        if key.first() == Some(&sys::LEASE) {
            self.known.extend(sys::id_of(key).map(|id| id as LeaseId));
        }
    }

    /// Adds the leases of `delta`, and its writes after the revision `start` and up to `end`.
    pub fn add_delta(&mut self, delta: &Delta, start: i64, end: i64) {
        delta.side.iter().filter(|row| !row.gone).for_each(|row| self.add_sys_row(&row.key));
        for row in delta.rows.iter().filter(|row| start < row.main && row.main <= end) {
            let KeyValue { key, lease, .. } = KeyValue::decode(row.kv.clone()).unwrap_or_default();
            if row.deletion || lease == 0 || self.known.contains(&lease) {
                self.attached.remove(&xxh3_128(&key));
            } else {
                self.attached.insert(xxh3_128(&key), lease);
            }
        }
    }

    pub fn count_unknown(&self) -> usize {
        self.attached.values().filter(|lease| !self.known.contains(lease)).collect::<HashSet<_>>().len()
    }
}
