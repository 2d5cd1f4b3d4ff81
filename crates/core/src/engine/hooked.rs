//! Rows in memory for tests that look at how they are read, and have something happen in the middle of that.

use crate::engine::{Batch, ColumnFamilyId, Cursor, Engine, EngineError, EngineSizes, MemEngine};
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

type Work = Box<dyn FnOnce() + Send>;

/// What is done before something happens.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum At {
    /// A cursor over the log is made.
    LogCursor,
    /// A cursor over the system rows is opened.
    SysCursor,
    /// Several values are asked for.
    Values,
    /// What was written is made durable.
    Flush,
}

#[derive(Default)]
pub struct Hooked {
    rows: Arc<MemEngine>,
    /// Values asked for.
    pub asked: AtomicUsize,
    work: Mutex<Option<(At, usize, Work)>>,
}

impl Hooked {
    /// Before the `nth` such call from now, counted from 1, `work` is done, once.
    pub fn before(&self, at: At, nth: usize, work: impl FnOnce() + Send + 'static) {
        *self.work.lock() = Some((at, nth, Box::new(work)));
    }

    /// True when it has been done.
    pub fn is_done(&self) -> bool {
        self.work.lock().is_none()
    }

    fn meet(&self, met: At) {
        let due = {
            let mut waiting = self.work.lock();
            match waiting.as_mut().filter(|(at, ..)| *at == met) {
                Some((_, left, _)) if *left > 1 => {
                    *left -= 1;
                    None
                }
                Some(_) => waiting.take(),
                None => None,
            }
        };
        // Outside of the lock: it reads here itself.
        if let Some((.., work)) = due {
            work();
        }
    }
}

impl Engine for Arc<Hooked> {
    fn get(&self, family: ColumnFamilyId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.asked.fetch_add(usize::from(family == ColumnFamilyId::Log), Ordering::SeqCst);
        self.rows.get(family, key)
    }

    fn get_many(
        &self,
        family: ColumnFamilyId,
        keys: &[Bytes],
        max_bytes: usize,
    ) -> Result<Option<Vec<Option<Bytes>>>, EngineError> {
        self.asked.fetch_add(keys.len(), Ordering::SeqCst);
        self.meet(At::Values);
        self.rows.get_many(family, keys, max_bytes)
    }

    fn cursor<'a>(
        &'a self,
        family: ColumnFamilyId,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> Result<Box<dyn Cursor + 'a>, EngineError> {
        match family {
            ColumnFamilyId::Log => self.meet(At::LogCursor),
            ColumnFamilyId::Sys => self.meet(At::SysCursor),
            _ => {}
        }
        self.rows.cursor(family, lower, upper)
    }

    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.rows.write(batch)
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.meet(At::Flush);
        self.rows.flush()
    }

    fn sizes(&self) -> EngineSizes {
        self.rows.sizes()
    }

    fn view(&self) -> Arc<dyn Engine> {
        self.rows.view()
    }
}
