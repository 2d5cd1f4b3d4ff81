//! Replays the side rows: leases, alarms and authentication.
//!
//! A delta has the side rows of one moment, so a lease can come and go between two deltas. If a key
//! is attached to a missing lease at the end, the lease is taken from the delta after or before. If
//! neither has it, it lived only between the two, and gets a short TTL. That is a shortfall.

use super::{SnapshotError, checkpoint_if_full, damaged};
use crate::engine::EngineError;
use crate::engine::schema::sys;
use crate::mvcc::Store;
use crate::state::backup_side::{auth_state_key, auth_version};
use crate::types::LeaseId;
use bytes::Bytes;
use prost::Message;
use quorate_proto::backup::{Delta, SideRow};
use quorate_proto::segment::has_auth_rows;
use quorate_proto::state::LeaseRow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const SHORT_LEASE_SECONDS: i64 = 5;

pub(super) struct SideWriter<'a> {
    store: &'a Store,
    /// Leases that were removed while they still had keys.
    gone: BTreeMap<Bytes, Bytes>,
    /// The first version of each side row after the target.
    later: BTreeMap<Bytes, Bytes>,
}

impl<'a> SideWriter<'a> {
    pub fn new(store: &'a Store) -> Self {
        Self { store, gone: BTreeMap::new(), later: BTreeMap::new() }
    }

    /// Applies the side rows of `delta`, which is in the file `path`.
    pub fn apply(&mut self, path: &Path, delta: &Delta) -> Result<(), SnapshotError> {
        if !delta.side.iter().all(|row| row.key.first().is_some_and(|tag| sys::SIDE.contains(tag))) {
            return Err(damaged(format!("{}: a row of a kind that incremental files never have", path.display())));
        }
        let ranges = replaced_ranges(delta).ok_or_else(|| damaged(format!("{}: an invalid range of leases", path.display())))?;
        let store = self.store;
        // A key that names such a lease after it has lost its keys belongs to a new lease with the same ID.
        for (key, value) in std::mem::take(&mut self.gone) {
            if self.has_keys(&key)? {
                self.gone.insert(key, value);
            }
        }
        if !ranges.is_empty() {
            let listed: BTreeSet<&Bytes> = delta.side.iter().map(|row| &row.key).collect();
            for range in ranges {
                store.for_each_sys(range, |key, _| if listed.contains(&key) { Ok(()) } else { self.write(key, None) })?;
            }
        }
        for row in &delta.side {
            self.write(row.key.clone(), (!row.gone).then(|| row.value.clone()))?;
        }
        Ok(())
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), EngineError> {
        if value.is_some() {
            self.gone.remove(&key);
        } else if self.has_keys(&key)? {
            self.gone.extend(self.store.sys_get(&key)?.map(|value| (key.clone(), value)));
        }
        self.store.put_sys(key, value);
        checkpoint_if_full(self.store)
    }

    /// Returns true if the side row `key` is a lease to which keys are attached.
    fn has_keys(&self, key: &[u8]) -> Result<bool, EngineError> {
        let Some(id) = sys::id_of(key).filter(|_| key[0] == sys::LEASE) else { return Ok(false) };
        let (lower, upper) = sys::lease_key_range(id as LeaseId);
        Ok(!self.store.sys_scan(&lower, &upper, 1)?.is_empty())
    }

    pub fn set_later(&mut self, rows: impl Iterator<Item = SideRow>) {
        for row in rows.filter(|row| !row.gone) {
            self.later.entry(row.key).or_insert(row.value);
        }
    }

    /// Adds a row for each lease that has keys but no row. `time_ms` is the time of the restored state.
    /// Returns the number of leases whose TTL is unknown.
    pub fn add_missing_leases(&self, time_ms: i64) -> Result<usize, EngineError> {
        let mut unknown = 0;
        let mut previous = None;
        self.store.for_each_sys(sys::tag_range(sys::LEASE_KEY), |attachment, _| {
            let Some(id) = sys::id_of(&attachment).map(|id| id as LeaseId) else { return Ok(()) };
            let key = sys::lease(id);
            if previous.replace(id) == Some(id) || self.store.sys_get(&key)?.is_some() {
                return Ok(());
            }
            let short = || LeaseRow { id, ttl: SHORT_LEASE_SECONDS, granted_at_ms: time_ms, ..Default::default() };
            let known = self.later.get(&key).or_else(|| self.gone.get(&key)).cloned();
            unknown += usize::from(known.is_none());
            self.store.put_sys(key, Some(known.unwrap_or_else(|| short().encode_to_vec().into())));
            checkpoint_if_full(self.store)
        })?;
        Ok(unknown)
    }
}

/// Returns the shortfall of a state in which the TTL of `count` leases is unknown.
pub(super) fn lease_shortfall(count: usize) -> Option<String> {
    (count > 0).then(|| {
        format!("the backups lack the TTL of {count} of the leases, so their keys expire {SHORT_LEASE_SECONDS} s after the restore")
    })
}

/// If no agent ran just before the deltas `skipped`, returns the auth version at its reconnection, or 0 if that is unknown.
pub(super) fn auth_gap_before(skipped: &[Delta]) -> Option<u64> {
    let recorded = |delta: &Delta| {
        let state = delta.side.iter().find(|row| row.key == auth_state_key());
        let of_rows = state.map(|row| auth_version((!row.gone).then(|| row.value.clone())));
        of_rows.or((delta.auth_version != 0).then_some(delta.auth_version))
    };
    // Older files mark only the first delta after a reconnection.
    let is_gap = skipped.first().is_some_and(|first| first.has_undated_auth || (first.side_whole && has_auth_rows(&first.side)));
    is_gap.then(|| skipped.iter().find_map(recorded).unwrap_or(0))
}

/// Works like [`auth_gap_before`] for a replay that ends with `delta`, which may be a part of a backlog.
pub(super) fn auth_gap_after(delta: &Delta) -> Option<u64> {
    (delta.has_undated_auth && !has_auth_rows(&delta.side)).then_some(delta.auth_version)
}

/// Returns the key ranges of which `delta` has every row, or `None` if its page of leases has invalid bounds.
fn replaced_ranges(delta: &Delta) -> Option<Vec<(Bytes, Bytes)>> {
    if !delta.side_whole && delta.leases_from.is_empty() {
        return Some(Vec::new());
    }
    let (first, end) = sys::tag_range(sys::LEASE);
    let from = if delta.side_whole { &first } else { &delta.leases_from };
    let until = if delta.leases_until.is_empty() { &end } else { &delta.leases_until };
    let mut ranges = vec![(from.clone(), until.clone())];
    if delta.side_whole {
        ranges.extend([sys::ALARM, sys::AUTH].map(sys::tag_range));
    }
    [&first, from, until, &end].is_sorted().then_some(ranges)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::hooked::{At, Hooked};
    use crate::mvcc::FlushPolicy;
    use std::sync::Arc;

    #[test]
    fn only_a_list_scans_the_stored_leases_and_only_removed_leases_with_keys_are_kept() {
        let engine = Arc::new(Hooked::default());
        let store = Store::open(Arc::new(engine.clone()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let mut writer = SideWriter::new(&store);
        let lease = |id: LeaseId| (sys::lease(id), Bytes::from(id.to_string()));
        let mut apply = |id, side_whole| {
            let (key, value) = lease(id);
            let delta = Delta { side: vec![SideRow { key, value, gone: false }], side_whole, ..Delta::default() };
            writer.apply(Path::new("file"), &delta).unwrap();
        };

        store.put_sys(sys::lease_key(2, b"key"), Some(Bytes::new()));
        engine.before(At::SysCursor, 1, || {});
        apply(1, false);
        apply(2, false);
        assert!(!engine.is_done(), "a single change scanned all leases");
        apply(3, true);
        assert!(engine.is_done());
        assert_eq!((writer.gone, store.side_rows().unwrap()), ([lease(2)].into(), [lease(3)].into()));
    }
}
