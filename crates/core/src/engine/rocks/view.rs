//! Read-only views of the database at one moment, which the engine can expire.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::Snapshot;

use super::{Database, RocksEngine};
use crate::engine::{Batch, ColumnFamilyId, Cursor, Engine, EngineError, EngineSizes};

type AnyCursor<'a> = Box<dyn Cursor + 'a>;

self_cell::self_cell! {
    /// A RocksDB snapshot that keeps its database open.
    pub(super) struct OwnedSnapshot {
        owner: Arc<Database>,
        #[covariant]
        dependent: Snapshot,
    }
}

self_cell::self_cell! {
    struct OwnedCursor {
        owner: Arc<RocksEngine>,
        #[covariant]
        dependent: AnyCursor,
    }
}

/// An engine that reads one snapshot. Once it has expired, only its open cursors keep the database open.
#[derive(Clone)]
pub(super) struct View(Arc<ArcSwapOption<RocksEngine>>);

/// The views of one database, oldest first, each with an increasing ID.
#[derive(Default)]
pub(super) struct Views {
    views: Mutex<Vec<(u64, Weak<ArcSwapOption<RocksEngine>>)>>,
    next_id: AtomicU64,
}

impl Views {
    /// Returns the ID and the engine of each open view, oldest first.
    pub fn open(&self) -> Vec<(u64, Arc<RocksEngine>)> {
        self.views.lock().iter().filter_map(|(id, view)| Some((*id, view.upgrade()?.load_full()?))).collect()
    }

    /// Expires all open views, and returns their number. A reader notices at its next row.
    pub fn expire(&self) -> usize {
        let views = std::mem::take(&mut *self.views.lock());
        views.iter().filter_map(|(_, view)| view.upgrade()?.swap(None)).count()
    }
}

impl View {
    pub fn of(engine: &RocksEngine) -> Self {
        let RocksEngine { db, options, .. } = engine;
        let snapshot = Some(OwnedSnapshot::new(db.clone(), |db| db.snapshot()));
        let reader = RocksEngine { db: db.clone(), options: *options, staging: None, bulk_load: Mutex::default(), snapshot };
        let mut views = db.views.views.lock();
        let view = Arc::new(ArcSwapOption::from_pointee((!db.folder.retired.load(Ordering::Acquire)).then_some(reader)));
        views.retain(|(_, view)| view.strong_count() > 0);
        views.push((db.views.next_id.fetch_add(1, Ordering::Relaxed), Arc::downgrade(&view)));
        Self(view)
    }

    fn engine(&self) -> Result<Arc<RocksEngine>, EngineError> {
        self.0.load_full().ok_or(EngineError::ViewExpired)
    }
}

impl Engine for View {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.engine()?.get(family, key)
    }

    fn get_many(
        &self,
        family: ColumnFamilyId,
        keys: &[Bytes],
        max_bytes: usize,
    ) -> Result<Option<Vec<Option<Bytes>>>, EngineError> {
        self.engine()?.get_many(family, keys, max_bytes)
    }

    fn cursor(&self, family: ColumnFamilyId, lower: &[u8], upper: Option<&[u8]>) -> Result<AnyCursor<'_>, EngineError> {
        let rows = OwnedCursor::try_new(self.engine()?, |engine| engine.cursor(family, lower, upper))?;
        Ok(Box::new(ViewCursor { view: self, rows }))
    }

    fn passing_cursor(&self, family: ColumnFamilyId, lower: &[u8], upper: Option<&[u8]>) -> Result<AnyCursor<'_>, EngineError> {
        let rows = OwnedCursor::try_new(self.engine()?, |engine| engine.passing_cursor(family, lower, upper))?;
        Ok(Box::new(ViewCursor { view: self, rows }))
    }

    fn write(&self, _: Batch) -> Result<(), EngineError> {
        Err(EngineError::Io("a view is read-only".into()))
    }

    fn flush(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn sizes(&self) -> EngineSizes {
        self.engine().map(|engine| engine.sizes()).unwrap_or_default()
    }

    fn view(&self) -> Arc<dyn Engine> {
        Arc::new(self.clone())
    }

    fn is_read_only(&self) -> bool {
        true
    }

    fn is_expired(&self) -> bool {
        self.0.load().is_none()
    }

    fn has_slow_reads(&self) -> bool {
        self.engine().is_ok_and(|engine| engine.has_slow_reads())
    }
}

struct ViewCursor<'a> {
    view: &'a View,
    rows: OwnedCursor,
}

impl ViewCursor<'_> {
    fn check(&self) -> Result<(), EngineError> {
        if self.view.is_expired() { Err(EngineError::ViewExpired) } else { Ok(()) }
    }
}

impl Cursor for ViewCursor<'_> {
    fn row(&self) -> Option<(&[u8], &[u8])> {
        self.rows.borrow_dependent().row()
    }

    fn advance(&mut self) -> Result<(), EngineError> {
        self.check()?;
        self.rows.with_dependent_mut(|_, rows| rows.advance())
    }

    fn seek(&mut self, key: &[u8]) -> Result<(), EngineError> {
        self.check()?;
        self.rows.with_dependent_mut(|_, rows| rows.seek(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_view_does_not_keep_a_replaced_database() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("db");
        let engine = RocksEngine::open(&path, crate::engine::RocksOptions::default()).unwrap();
        let view = engine.view().view();
        let mut cursor = view.cursor(ColumnFamilyId::Log, b"", None).unwrap();
        engine.retire();
        assert!(engine.view().is_expired());
        drop(engine);
        assert!(matches!(cursor.seek(b"a"), Err(EngineError::ViewExpired)));
        drop(cursor);
        assert!(!path.exists());
        assert!(matches!(view.get(ColumnFamilyId::Log, b"a"), Err(EngineError::ViewExpired)));
    }
}
