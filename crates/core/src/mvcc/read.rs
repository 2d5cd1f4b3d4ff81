//! Point reads: one key as of a revision, and rows of the `sys` family.

use super::key_hash::Hashed;
use super::old_versions::OldVersions;
use super::{ReadError, ReadHold, StoreVersion, VersionRef, corrupt};
use crate::engine::schema::{latest::Latest, log};
use crate::engine::{ColumnFamilyId, EngineError};
use crate::env::mutation::{self, Mutation};
use crate::env::paths::{self, Path};
use crate::types::{LeaseId, Revision};
use bytes::Bytes;
use quorate_proto::RawKv;
use quorate_proto::mvccpb::KeyValue;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

type SysPage = (Vec<(Bytes, Bytes)>, Option<Bytes>);

impl StoreVersion {
    /// The newest version of `key` at or before `at`, a deletion included.
    pub(crate) fn get_at(&self, key: &[u8], at: i64) -> Result<Option<VersionRef>, EngineError> {
        self.find(Hashed::of(key), at)
    }

    pub(super) fn find(&self, key: Hashed<'_>, at: i64) -> Result<Option<VersionRef>, EngineError> {
        Ok(self.find_place(key, at)?.1)
    }

    /// The same for who writes the key: with its place in the delta that takes new rows, if it has one there.
    pub(super) fn find_place(&self, key: Hashed<'_>, at: i64) -> Result<(Option<u32>, Option<VersionRef>), EngineError> {
        match self.find_in_memtables(key, at) {
            (place, None) => Ok((place, self.base_at(key.key, at)?)),
            found => Ok(found),
        }
    }

    /// Returns the key's place in the active memtable, and its version if any memtable has one.
    fn find_in_memtables(&self, key: Hashed<'_>, at: i64) -> (Option<u32>, Option<VersionRef>) {
        let layers = self.layers.read();
        let place = layers.active.place(key.hash, key.key);
        let active = place.and_then(|place| layers.active.version(place, at));
        (place, active.or_else(|| layers.frozen.iter().rev().find_map(|delta| delta.get(key, at))))
    }

    /// Returns the same version as [`StoreVersion::get_at`], through the read cache. A live version
    /// includes its KeyValue. The state machine must not call this; see [`super::Caches`].
    pub(super) fn get_cached(&self, key: &[u8], at: i64) -> Result<Option<VersionRef>, EngineError> {
        let key = Hashed::of(key);
        if let (_, Some(found)) = self.find_in_memtables(key, at) {
            return Ok(Some(found));
        }
        let mut path = Path::ReadCacheHit;
        let found = self.pairs.get_or_load(key, at, || {
            path = Path::ReadCacheMiss;
            let Some(mut found) = self.base_at(key.key, at)? else { return Ok(None) };
            if !found.tombstone {
                found.kv = Some(self.load(&found)?.0);
            }
            Ok(Some(found))
        });
        paths::hit(path);
        found
    }

    /// Returns the newest durable version of `key` at or before `at`.
    fn base_at(&self, key: &[u8], at: i64) -> Result<Option<VersionRef>, EngineError> {
        let Some(row) = self.base.get(ColumnFamilyId::Latest, key)? else { return Ok(None) };
        let row = Latest::decode(&row).ok_or_else(|| corrupt("latest", key))?;
        self.resolve(key, row, at, &mut OldVersions::new(self.base.as_ref(), Some(key.into())))
    }

    /// The version at or before `at`, given the newest durable one.
    pub(super) fn resolve(
        &self,
        key: &[u8],
        row: Latest,
        at: i64,
        old_versions: &mut OldVersions<'_>,
    ) -> Result<Option<VersionRef>, EngineError> {
        let (published, end_of) = (self.revision(), |main| Revision::new(main, i64::MAX));
        let mut last = end_of(at.min(published));
        // The writer also sees its unpublished rows. It must not see those that it has yet to write, which a crash leaves behind.
        if at > published && row.rev > last {
            last = self.layers.read().last_frozen.clamp(last, end_of(at));
        }
        if row.rev <= last {
            let numbers = Some((row.create, row.version, row.lease));
            return Ok(Some(VersionRef {
                rev: row.rev,
                tombstone: row.tombstone,
                numbers,
                kv_bytes: row.kv_bytes,
                ..Default::default()
            }));
        }
        let Some(old) = old_versions.find(key, last)? else { return Ok(None) };
        // What superseded it has no row any more: it was a deletion, and a sweep that has not come as far as this row removed it.
        if old.next <= last && !mutation::is(Mutation::HalfSweptRead) {
            return Ok(None);
        }
        let is_predecessor = old.next == row.rev && old.kv_bytes.is_some() && row.version > 1;
        let implied_numbers = is_predecessor.then(|| (row.create, row.version - 1));
        Ok(Some(VersionRef {
            rev: old.rev,
            tombstone: old.tombstone,
            implied_numbers,
            kv_bytes: old.kv_bytes,
            ..Default::default()
        }))
    }

    /// The encoded KeyValue of a version.
    pub fn load(&self, found: &VersionRef) -> Result<RawKv, EngineError> {
        if let Some(kv) = &found.kv {
            return Ok(RawKv(kv.clone()));
        }
        self.base.get(ColumnFamilyId::Log, &log::key(found.rev, found.tombstone))?.map(RawKv).ok_or_else(|| missing(found.rev))
    }

    pub(super) fn load_decoded(&self, found: &VersionRef) -> Result<KeyValue, EngineError> {
        self.load(found)?.decode().map_err(|e| EngineError::Corrupt(format!("a KeyValue of the history: {e}")))
    }

    /// (create, version, lease) of a live version; its row is read only where nothing else tells.
    pub(super) fn numbers(&self, found: &VersionRef) -> Result<(i64, i64, LeaseId), EngineError> {
        match found.numbers {
            Some(numbers) => Ok(numbers),
            None => self.load_decoded(found).map(|kv| (kv.create_revision, kv.version, kv.lease)),
        }
    }

    /// Works like [`StoreVersion::numbers`] without the lease, and so reads fewer rows.
    pub(super) fn create_and_version(&self, found: &VersionRef) -> Result<(i64, i64), EngineError> {
        found.implied_numbers.map_or_else(|| self.numbers(found).map(|(create, version, _)| (create, version)), Ok)
    }

    /// The KeyValues of several versions, in order.
    pub(super) fn load_all(&self, found: &[VersionRef]) -> Result<Vec<RawKv>, EngineError> {
        self.load_prefix(found, usize::MAX)
    }

    /// Returns the key-values of the first versions, at least one. Returns fewer than all if that would
    /// read more than `max_bytes`, because the size of a value may be unknown until it is read.
    pub(super) fn load_prefix(&self, mut found: &[VersionRef], max_bytes: usize) -> Result<Vec<RawKv>, EngineError> {
        let mut rows = loop {
            let wanted: Vec<Bytes> = found.iter().filter(|f| f.kv.is_none()).map(|f| log::key(f.rev, f.tombstone)).collect();
            let max_bytes = if found.len() > 1 { max_bytes } else { usize::MAX };
            match self.base.get_many(ColumnFamilyId::Log, &wanted, max_bytes)? {
                Some(rows) => break rows.into_iter(),
                None => found = &found[..found.len().div_ceil(8)],
            }
        };
        let mut next = |f: &VersionRef| match &f.kv {
            Some(kv) => Ok(RawKv(kv.clone())),
            None => rows.next().flatten().map(RawKv).ok_or_else(|| missing(f.rev)),
        };
        found.iter().map(&mut next).collect()
    }

    /// See [`super::Store::previous`].
    pub fn previous(&self, key: &[u8], before: i64, hold: Option<&ReadHold>) -> Result<Option<RawKv>, ReadError> {
        self.read_previous(key, before, hold, |found| self.load(found))
    }

    /// See [`super::Store::previous_bytes`].
    pub fn previous_bytes(&self, key: &[u8], before: i64, hold: Option<&ReadHold>) -> Result<Option<usize>, ReadError> {
        self.read_previous(key, before, hold, |found| match found.pair_bytes() {
            Some(bytes) => Ok(bytes),
            None => Ok(self.load(found)?.0.len()),
        })
    }

    fn read_previous<T>(
        &self,
        key: &[u8],
        before: i64,
        hold: Option<&ReadHold>,
        read: impl FnOnce(&VersionRef) -> Result<T, EngineError>,
    ) -> Result<Option<T>, ReadError> {
        let is_gone = || match hold {
            Some(hold) => before - 1 < hold.revision().max(self.sweeping.load(Ordering::SeqCst)),
            None => before - 1 < self.compact_revision(),
        };
        if is_gone() {
            return Ok(None);
        }
        match self.get_at(key, before - 1)? {
            Some(found) if !found.tombstone => match read(&found) {
                Ok(kv) => Ok(Some(kv)),
                Err(_) if is_gone() => Ok(None),
                Err(e) => Err(e.into()),
            },
            _ => Ok(None),
        }
    }

    pub fn sys_get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        {
            let layers = self.layers.read();
            for delta in std::iter::once(&layers.active).chain(layers.frozen.iter().rev().map(|d| d.as_ref())) {
                if let Some(value) = delta.sys().get(key) {
                    return Ok(value.clone());
                }
            }
        }
        self.base.get(ColumnFamilyId::Sys, key)
    }

    /// Rows of `[lower, upper)` in order, at most `max`.
    pub(crate) fn sys_scan(&self, lower: &Bytes, upper: &Bytes, max: usize) -> Result<Vec<(Bytes, Bytes)>, EngineError> {
        Ok(self.sys_page(lower, upper, max, usize::MAX)?.0)
    }

    /// Returns the first rows of `[lower, upper)`, and where the next page starts. A page has at most `max` rows, and
    /// reads about `max_bytes` from the database.
    pub(super) fn sys_page(&self, lower: &Bytes, upper: &Bytes, max: usize, max_bytes: usize) -> Result<SysPage, EngineError> {
        let mut changed: BTreeMap<Bytes, Option<Bytes>> = BTreeMap::new();
        // Deltas are read before the durable rows: one that is dropped in between has its rows there already.
        {
            let layers = self.layers.read();
            for delta in layers.deltas().rev() {
                // Once a delta has given `max` rows that no newer one overrides, its other rows lie beyond the result.
                let mut live = 0;
                for (key, value) in delta.sys().range(lower.clone()..upper.clone()) {
                    if live == max {
                        break;
                    }
                    live += usize::from(changed.entry(key.clone()).or_insert_with(|| value.clone()).is_some());
                }
            }
        }
        let mut out: BTreeMap<Bytes, Bytes> = BTreeMap::new();
        let mut cursor = self.base.cursor(ColumnFamilyId::Sys, lower, Some(upper))?;
        let deleted = changed.values().filter(|v| v.is_none()).count();
        let (mut bytes, mut next) = (0, None);
        while let Some((k, v)) = cursor.row() {
            if out.len() >= max.saturating_add(deleted) || bytes >= max_bytes {
                next = Some(Bytes::copy_from_slice(k));
                break;
            }
            bytes += k.len() + v.len();
            out.insert(Bytes::copy_from_slice(k), Bytes::copy_from_slice(v));
            cursor.advance()?;
        }
        for (k, v) in changed {
            match v {
                Some(v) => out.insert(k, v),
                None => out.remove(&k),
            };
        }
        let rows: Vec<_> = out.into_iter().take_while(|(key, _)| next.as_ref().is_none_or(|next| key < next)).take(max).collect();
        let after_last = rows.last().filter(|_| rows.len() == max).map(|(key, _)| [key, &[0][..]].concat().into());
        Ok((rows, after_last.or(next)))
    }
}

pub(super) fn missing(rev: Revision) -> EngineError {
    EngineError::Corrupt(format!("revision {}_{} is missing from the history", rev.main, rev.sub))
}

#[cfg(test)]
mod tests {
    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, Store};
    use quorate_proto::entry::Range;
    use std::sync::Arc;

    #[test]
    fn limited_sys_scan_is_a_prefix_of_the_whole_scan() {
        use crate::engine::schema::sys;
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let mut expected = std::collections::BTreeMap::new();
        for (layer, step) in [2, 3, 1, 5].into_iter().enumerate() {
            store.freeze();
            if layer == 1 {
                store.checkpoint(false).unwrap();
            }
            for id in (0..40).step_by(step) {
                let value = (id % 4 != layer as i64).then(|| bytes::Bytes::from(vec![layer as u8]));
                store.put_sys(sys::lease(id), value.clone());
                expected.insert(sys::lease(id), value);
            }
            let (lower, upper) = sys::tag_range(sys::LEASE);
            for max in 0..40 {
                let live = expected.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
                assert_eq!(store.sys_scan(&lower, &upper, max).unwrap(), live.take(max).collect::<Vec<_>>());
            }
        }
    }

    /// While a sweep is under way a deletion may be gone and what it deleted not yet: that must not show.
    #[test]
    fn a_half_swept_key_shows_nothing_from_before_its_deletion() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let put = |key: &[u8]| {
            let mut write = store.write();
            write.put(key, b"v", 0).unwrap();
            write.finish();
        };
        put(b"k");
        let mut write = store.write();
        write.delete_range(&crate::types::KeyRange::all()).unwrap();
        write.finish();
        put(b"other");
        put(b"k");
        store.compact(4).unwrap();
        store.freeze();
        store.checkpoint(true).unwrap();
        let mut sweep = store.next_sweep().unwrap();
        let read = || store.range(&Range { key: "k".into(), revision: 4, ..Default::default() }).unwrap().count;
        loop {
            assert_eq!(read(), 0);
            if store.sweep(&mut sweep, 1).unwrap() {
                break;
            }
        }
        assert_eq!(read(), 0);
    }
}
