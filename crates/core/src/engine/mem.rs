//! The in-memory twin of the durable rows, for tests and simulation: same order, same atomicity, and a `crash` that forgets what
//! was not flushed.

use super::{Batch, ColumnFamilyId, Cursor, Engine, EngineError, EngineSizes};
use bytes::Bytes;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

type Rows = BTreeMap<Bytes, Bytes>;

#[derive(Default)]
struct Inner {
    families: [Rows; 4],
    /// Batches since the last flush, replayed backwards never: a crash rebuilds from `durable`.
    durable: [Rows; 4],
    unflushed: Vec<Batch>,
    /// Writes that the disk still takes; all when there is no such limit.
    room: Option<usize>,
}

impl Inner {
    fn take_room(&mut self) -> Result<(), EngineError> {
        match &mut self.room {
            Some(0) => Err(EngineError::NoSpace("no space left on the disk in memory".into())),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }
}

/// Rows in memory.
#[derive(Default)]
pub struct MemEngine {
    inner: RwLock<Inner>,
}

fn apply(families: &mut [Rows; 4], batch: &Batch) {
    for (family, key, value) in &batch.rows {
        let rows = &mut families[*family as usize];
        match value {
            Some(value) => rows.insert(key.clone(), value.clone()),
            None => rows.remove(key),
        };
    }
}

impl MemEngine {
    pub fn new() -> Self {
        Self::default()
    }

    /// Power loss: of the batches written since the last flush only the first `kept` survive (a background flush may have saved
    /// some of them).
    pub fn crash(&self, kept: usize) {
        let mut inner = self.inner.write();
        let unflushed = std::mem::take(&mut inner.unflushed);
        for batch in unflushed.iter().take(kept) {
            apply(&mut inner.durable, batch);
        }
        inner.families = inner.durable.clone();
    }

    /// Returns an independent copy of the flushed rows.
    pub fn image(&self) -> Self {
        let durable = self.inner.read().durable.clone();
        Self { inner: RwLock::new(Inner { families: durable.clone(), durable, ..Inner::default() }) }
    }

    /// The rows of a family that are flushed, in order.
    pub fn durable_rows(&self, family: ColumnFamilyId) -> Vec<(Bytes, Bytes)> {
        self.inner.read().durable[family as usize].iter().map(|(k, v)| (k.clone(), v.clone())).collect()
    }

    /// A row as it is read.
    pub fn row(&self, family: ColumnFamilyId, key: &[u8]) -> Option<Bytes> {
        self.inner.read().families[family as usize].get(key).cloned()
    }

    /// Replaces the value of a row where it lies, as damage does that no checksum sees.
    pub fn damage(&self, family: ColumnFamilyId, key: Bytes, value: Bytes) {
        let mut inner = self.inner.write();
        inner.families[family as usize].insert(key.clone(), value.clone());
        inner.durable[family as usize].insert(key, value);
    }

    /// Lets the disk take so many more writes and then no more, or again all.
    pub fn limit(&self, writes: Option<usize>) {
        self.inner.write().room = writes;
    }

    /// Batches that a crash could still lose.
    pub fn unflushed(&self) -> usize {
        self.inner.read().unflushed.len()
    }
}

struct MemCursor {
    rows: Vec<(Bytes, Bytes)>,
    at: usize,
}

impl Cursor for MemCursor {
    fn row(&self) -> Option<(&[u8], &[u8])> {
        self.rows.get(self.at).map(|(k, v)| (k.as_ref(), v.as_ref()))
    }

    fn advance(&mut self) -> Result<(), EngineError> {
        self.at += 1;
        Ok(())
    }

    fn seek(&mut self, key: &[u8]) -> Result<(), EngineError> {
        self.at = self.rows.partition_point(|(k, _)| k.as_ref() < key);
        Ok(())
    }
}

/// A handle on rows that outlive it, as a folder on disk outlives the process that opened it.
impl Engine for Arc<MemEngine> {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.as_ref().get(family, key)
    }

    fn get_many(
        &self,
        family: ColumnFamilyId,
        keys: &[Bytes],
        max_bytes: usize,
    ) -> Result<Option<Vec<Option<Bytes>>>, EngineError> {
        self.as_ref().get_many(family, keys, max_bytes)
    }

    fn cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        self.as_ref().cursor(family, lower, upper)
    }

    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.as_ref().write(batch)
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.as_ref().flush()
    }

    fn sizes(&self) -> EngineSizes {
        self.as_ref().sizes()
    }

    fn view(&self) -> Arc<dyn Engine> {
        self.as_ref().view()
    }

    fn is_in_memory(&self) -> bool {
        true
    }
}

impl Engine for MemEngine {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.inner.read().families[family as usize].get(key).cloned())
    }

    fn get_many(
        &self,
        family: ColumnFamilyId,
        keys: &[Bytes],
        max_bytes: usize,
    ) -> Result<Option<Vec<Option<Bytes>>>, EngineError> {
        let inner = self.inner.read();
        let rows: Vec<_> = keys.iter().map(|k| inner.families[family as usize].get(k).cloned()).collect();
        Ok(Some(rows).filter(|rows| rows.iter().flatten().map(Bytes::len).sum::<usize>() <= max_bytes))
    }

    fn cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        let end = upper.map_or(Bound::Unbounded, Bound::Excluded);
        let rows = if upper.is_some_and(|u| u <= lower) {
            Vec::new()
        } else {
            let inner = self.inner.read();
            let range = inner.families[family as usize].range::<[u8], _>((Bound::Included(lower), end));
            range.map(|(k, v)| (k.clone(), v.clone())).collect()
        };
        Ok(Box::new(MemCursor { rows, at: 0 }))
    }

    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        let mut inner = self.inner.write();
        inner.take_room()?;
        apply(&mut inner.families, &batch);
        inner.unflushed.push(batch);
        Ok(())
    }

    fn flush(&self) -> Result<(), EngineError> {
        let mut inner = self.inner.write();
        inner.take_room()?;
        let unflushed = std::mem::take(&mut inner.unflushed);
        for batch in &unflushed {
            apply(&mut inner.durable, batch);
        }
        Ok(())
    }

    fn view(&self) -> Arc<dyn Engine> {
        Arc::new(Self { inner: RwLock::new(Inner { families: self.inner.read().families.clone(), ..Inner::default() }) })
    }

    fn is_in_memory(&self) -> bool {
        true
    }

    fn sizes(&self) -> EngineSizes {
        let inner = self.inner.read();
        let bytes = inner.families.iter().flat_map(|f| f.iter()).map(|(k, v)| (k.len() + v.len()) as u64).sum();
        EngineSizes { on_disk: bytes, live: bytes, pins: 0 }
    }
}
