//! The in-memory engine with a scheduling point before each read and write.

use crate::engine::{Batch, ColumnFamilyId, Cursor, Engine, EngineError, EngineSizes, MemEngine};
use bytes::Bytes;
use std::sync::Arc;
use std::thread::scheduling_point;

#[derive(Default)]
pub struct ScheduledEngine(MemEngine);

impl ScheduledEngine {
    fn scheduled(&self) -> &MemEngine {
        scheduling_point();
        &self.0
    }
}

impl Engine for ScheduledEngine {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.scheduled().get(family, key)
    }

    fn get_many(
        &self,
        family: ColumnFamilyId,
        keys: &[Bytes],
        max_bytes: usize,
    ) -> Result<Option<Vec<Option<Bytes>>>, EngineError> {
        self.scheduled().get_many(family, keys, max_bytes)
    }

    fn cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        self.scheduled().cursor(family, lower, upper)
    }

    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.scheduled().write(batch)
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.scheduled().flush()
    }

    fn sizes(&self) -> EngineSizes {
        self.0.sizes()
    }

    fn view(&self) -> Arc<dyn Engine> {
        self.scheduled().view()
    }
}
