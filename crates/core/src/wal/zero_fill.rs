//! Zero filling: writes zeros ahead of the log's end, so that most small syncs need no commit of the file system's journal.
//!
//! The zeros share the sync of the records before them. They never add a sync, which a slow disk would make writes wait for.

use std::io;

use super::recover::LiveRange;
use super::segment::IN_BULK;

/// Bytes of zeros written at once.
const STEP_BYTES: u64 = 256 << 10;
/// Zeros are written page by page. A larger write gets a large folio in the page cache, all of which each later record would dirty.
const PAGE: &[u8] = &[0; 4096];

/// Decides from the size of recent syncs whether zeros are worth writing.
#[derive(Default)]
pub(super) struct ZeroFill {
    /// An exponential moving average.
    bytes_per_sync: u64,
}

impl ZeroFill {
    pub(super) fn record_sync(&mut self, bytes: u64) {
        self.bytes_per_sync = (7 * self.bytes_per_sync + bytes) / 8;
    }

    /// Follows a write to `segment` that ended at `end`. Changes no byte before `end`.
    pub(super) fn extend(&self, segment: &mut LiveRange, end: u64) -> io::Result<()> {
        if end <= segment.written {
            return Ok(());
        }
        let first_page = end.next_multiple_of(PAGE.len() as u64);
        let ahead = if self.bytes_per_sync < IN_BULK { STEP_BYTES } else { 0 };
        let limit = segment.header.size.min(first_page + ahead);
        segment.written = limit;
        let write_page = |offset| segment.file.write_at(&PAGE[..PAGE.len().min((limit - offset) as usize)], offset);
        match (first_page..limit).step_by(PAGE.len()).try_for_each(write_page) {
            // On a copy-on-write file system, the record can fit although the zeros do not.
            Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => Ok(()),
            result => result,
        }
    }
}
