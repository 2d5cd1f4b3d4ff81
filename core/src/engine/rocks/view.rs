//! Read-only views of the database at one moment, which the engine can expire.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use rocksdb::Snapshot;

use super::{Database, RocksEngine};
use crate::engine::EngineError;

self_cell::self_cell! {
    /// A RocksDB snapshot that keeps its database open.
    pub(super) struct OwnedSnapshot {
        owner: Arc<Database>,
        #[covariant]
        dependent: Snapshot,
    }
}

/// The snapshot of one view, until the view expires.
pub(super) struct Pin(ArcSwapOption<OwnedSnapshot>);

impl Pin {
    pub fn snapshot(&self) -> Result<Arc<OwnedSnapshot>, EngineError> {
        self.0.load_full().ok_or(EngineError::ViewExpired)
    }

    pub fn check(&self) -> Result<(), EngineError> {
        if self.0.load().is_some() { Ok(()) } else { Err(EngineError::ViewExpired) }
    }
}

/// The views of one database, oldest first, each with an increasing ID.
#[derive(Default)]
pub(super) struct Views {
    pins: Mutex<Vec<(u64, Weak<Pin>)>>,
    next_id: AtomicU64,
}

impl Views {
    /// Returns the ID and the snapshot of each open view, oldest first.
    pub fn open(&self) -> Vec<(u64, Arc<OwnedSnapshot>)> {
        self.pins.lock().iter().filter_map(|(id, pin)| Some((*id, pin.upgrade()?.0.load_full()?))).collect()
    }

    /// Releases the snapshots of all open views, and returns their number. A reader notices at its next row.
    pub fn expire(&self) -> usize {
        let pins = std::mem::take(&mut *self.pins.lock());
        pins.iter().filter_map(|(_, pin)| pin.upgrade()?.0.swap(None)).count()
    }
}

impl RocksEngine {
    /// See [`crate::engine::Engine::view`].
    pub(super) fn open_view(&self) -> Self {
        let pin = self.pin.clone().unwrap_or_else(|| {
            let snapshot = OwnedSnapshot::new(self.db.clone(), |db| db.snapshot());
            let pin = Arc::new(Pin(ArcSwapOption::from_pointee(snapshot)));
            let mut pins = self.db.views.pins.lock();
            pins.retain(|(_, pin)| pin.strong_count() > 0);
            pins.push((self.db.views.next_id.fetch_add(1, Ordering::Relaxed), Arc::downgrade(&pin)));
            pin
        });
        Self { db: self.db.clone(), options: self.options, cache: self.cache.clone(), staging: None, pin: Some(pin) }
    }
}
