//! Undoes the lease detachments that an unfinished entry has made durable.
//!
//! A large deletion removes the `LEASE_KEY` rows of its keys ahead of the applied position, because they would not
//! fit in memory. A replay of the WAL needs those rows as they were at that position, to find the keys of a lease.
//! The same batch therefore sets [`DETACHED_FORMAT`], and the next open restores the rows from the history.

use bytes::Bytes;
use prost::Message;
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::state::Applied;

use super::import::UNKNOWN;
use super::{StoreVersion, corrupt};
use crate::engine::schema::{log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine, EngineError};
use crate::env::paths::{self, Path};

/// Set in the database's format until the next complete checkpoint or writable open. Releases up to 0.4.0 reject such a format.
pub(crate) const DETACHED_FORMAT: u32 = 1 << 17;
const BATCH_BYTES: usize = 128 << 10;

/// Returns the durable applied position, if there is one.
pub fn read_applied(base: &dyn Engine) -> Result<Option<Applied>, EngineError> {
    let row = base.get(ColumnFamilyId::Sys, &sys::single(sys::APPLIED))?;
    row.map(Applied::decode).transpose().map_err(|error| EngineError::Corrupt(format!("applied position: {error}")))
}

/// Records in `batch` whether detachments are ahead of the applied position.
pub(super) fn mark(base: &dyn Engine, batch: &mut Batch, is_ahead: bool) -> Result<(), EngineError> {
    if let Some(applied) = read_applied(base)? {
        let format = applied.format & !DETACHED_FORMAT | if is_ahead { DETACHED_FORMAT } else { 0 };
        batch.put(ColumnFamilyId::Sys, sys::single(sys::APPLIED), Applied { format, ..applied }.encode_to_vec());
    }
    Ok(())
}

impl StoreVersion {
    /// If detachments are ahead, attaches each key that changed after the applied revision to the lease that it had then.
    /// A read-only database gets the rows in the memtable.
    pub(super) fn restore_attachments(&self) -> Result<(), EngineError> {
        if read_applied(self.base.as_ref())?.is_none_or(|applied| applied.format & DETACHED_FORMAT == 0) {
            return Ok(());
        }
        paths::hit(Path::AttachmentsRestored);
        let (base, revision, mut batch) = (self.base.as_ref(), self.revision(), Batch::default());
        let mut cursor = base.passing_cursor(ColumnFamilyId::Log, &log::lower(revision + 1), None)?;
        while let Some((place, row)) = cursor.row() {
            let key = KeyValue::decode(row).map_err(|_| corrupt("log", place))?.key;
            let version = self.get_at(&key, revision)?.filter(|version| !version.tombstone && version.rev != UNKNOWN);
            match version.map(|version| self.numbers(&version)).transpose()? {
                None | Some((.., 0)) => {}
                Some((.., lease)) if base.is_read_only() => self.put_sys(sys::lease_key(lease, &key), Some(Bytes::new())),
                Some((.., lease)) => batch.put(ColumnFamilyId::Sys, sys::lease_key(lease, &key), Bytes::new()),
            }
            if batch.size() >= BATCH_BYTES {
                base.write(std::mem::take(&mut batch))?;
            }
            cursor.advance()?;
        }
        if base.is_read_only() {
            return Ok(());
        }
        mark(base, &mut batch, false)?;
        base.write(batch)?;
        base.flush()
    }
}
