//! Restores into memory and checks the resulting store.

use bytes::Bytes;
use quorate::snapshot::{RestoreOptions, Restoring, SnapshotError};
use quorate_core::auth::AuthTable;
use quorate_core::engine::schema::sys;
use quorate_core::engine::{ColumnFamilyId, Engine, MemEngine};
use quorate_core::mvcc::{FlushPolicy, Store};
use quorate_core::types::{KeyRange, RangeEnd, Revision};
use std::error::Error;
use std::path::Path;
use std::sync::Arc;

/// Returns the most memory that restoring a file of `file_bytes` may use. The fixed part covers the
/// read buffer and the Bloom filter of the history import.
pub fn memory_limit(file_bytes: usize) -> usize {
    (12 << 20) + 64 * file_bytes
}

pub fn begin_restore(path: &Path) -> Result<Restoring, SnapshotError> {
    Restoring::begin_with(path, || Ok(Arc::new(MemEngine::new())), &RestoreOptions::default())
}

pub fn restore(path: &Path) -> Result<Arc<dyn Engine>, SnapshotError> {
    let restoring = begin_restore(path)?;
    let engine = restoring.base.clone();
    restoring.end(&RestoreOptions::default())?;
    Ok(engine)
}

pub fn open(engine: Arc<dyn Engine>) -> Result<Store, Box<dyn Error>> {
    Ok(Store::open(engine, FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false })?)
}

/// Returns the rows of all column families in order.
pub fn rows(engine: &dyn Engine) -> Vec<(ColumnFamilyId, Bytes, Bytes)> {
    let mut rows = Vec::new();
    for family in ColumnFamilyId::ALL {
        let mut cursor = engine.cursor(family, &[], None).unwrap();
        while let Some((key, value)) = cursor.row() {
            // The snapshot format cannot represent an empty key.
            assert!(!key.is_empty(), "a row in {family:?} has an empty key");
            rows.push((family, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            cursor.advance().unwrap();
        }
    }
    rows
}

/// Reads all keys and the whole history, and returns the keys.
pub fn read(store: &Store) -> Result<Vec<Bytes>, Box<dyn Error>> {
    let revision = store.revision();
    let all_keys = KeyRange { start: Bytes::new(), end: RangeEnd::Unbounded };
    let page = store.page(&all_keys, revision, 1 << 20, 1 << 30, false)?;
    if store.compact_revision() < revision {
        store.hash_kv(revision)?;
        store.events(Revision::new(store.compact_revision().max(1), 0), revision, 1 << 30)?;
    }
    page.kvs.iter().map(|kv| Ok(kv.decode()?.key)).collect()
}

/// Reads the whole store and then overwrites every key.
pub fn read_and_write(store: &Store) -> Result<(), Box<dyn Error>> {
    let (revision, keys) = (store.revision(), read(store)?);
    let mut write = store.write();
    for key in keys {
        write.put(&key, b"new", 0)?;
    }
    write.put(b"new", b"new", 0)?;
    write.finish();
    assert!(store.revision() > revision, "the revision did not increase after a write");
    Ok(())
}

pub fn load_auth(store: &Store) -> Result<AuthTable, Box<dyn Error>> {
    Ok(AuthTable::load(store.side_rows()?.into_iter().filter(|(key, _)| key[0] == sys::AUTH))?)
}
