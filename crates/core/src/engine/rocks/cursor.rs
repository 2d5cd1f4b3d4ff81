//! A cursor over RocksDB's iterator.

use super::database::Database;
use crate::engine::{Cursor, EngineError};
use crate::env::scheduling;
use rocksdb::{DB, DBRawIteratorWithThreadMode};

pub(super) struct RocksCursor<'a> {
    pub it: DBRawIteratorWithThreadMode<'a, DB>,
    pub db: &'a Database,
}

impl RocksCursor<'_> {
    pub fn check(&self) -> Result<(), EngineError> {
        // An iterator with an error is never valid, and `status` visits every file of the merge.
        if self.it.valid() { Ok(()) } else { self.it.status().map_err(|e| self.db.read_error(e)) }
    }
}

impl Cursor for RocksCursor<'_> {
    fn row(&self) -> Option<(&[u8], &[u8])> {
        self.it.item()
    }

    fn advance(&mut self) -> Result<(), EngineError> {
        scheduling::give_way_between_rows();
        self.it.next();
        self.check()
    }

    fn seek(&mut self, key: &[u8]) -> Result<(), EngineError> {
        self.it.seek(key);
        self.check()
    }
}
