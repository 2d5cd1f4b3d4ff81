//! Bounds the key-values that apply loads for the responses to the commands of one entry.
//!
//! Pairs beyond the budget stay in the store, and the API layer reads them later. The budget never
//! changes what a command writes.

use super::host::ApplyHost;
use crate::engine::EngineError;
use crate::env::paths::{self, Path};
use crate::mvcc::{RangeResult, ReadError, Store, StoredPairs, VersionRef, WriteTxn};
use quorate_proto::{RawKv, entry};

/// The memory that is left for the responses of one entry.
pub(super) struct ResponseBudget<'a> {
    host: &'a dyn ApplyHost,
    /// The origin and the sequence number of the command that is being applied.
    command: (u64, u64),
    /// The pair that exhausts the budget is still loaded, so one large value needs no second read.
    remaining_bytes: usize,
    /// The memory of the lists that stay in the store.
    selected_bytes: usize,
}

impl<'a> ResponseBudget<'a> {
    pub fn new(store: &Store, host: &'a dyn ApplyHost) -> Self {
        Self { host, command: (0, 0), remaining_bytes: store.thresholds().max_applied_response_bytes, selected_bytes: 0 }
    }

    pub fn begin_command(&mut self, origin: u64, sequence: u64) {
        self.command = (origin, sequence);
    }

    /// Returns true if a client of this member waits for the current command.
    pub fn is_awaited(&self) -> bool {
        self.host.awaits(self.command.0, self.command.1)
    }

    fn spend(&mut self, pair: &RawKv) {
        self.remaining_bytes = self.remaining_bytes.saturating_sub(size_of::<RawKv>() + pair.0.len());
    }

    /// Returns the pair of `previous`, or appends it to `stored` if the budget is exhausted.
    pub fn load_previous(
        &mut self,
        write: &WriteTxn,
        previous: VersionRef,
        stored: &mut Option<Box<StoredPairs>>,
    ) -> Result<Option<RawKv>, EngineError> {
        if self.remaining_bytes == 0 {
            paths::hit(Path::PreviousPairsStored);
            let stored = stored.get_or_insert_with(|| write.stored_pairs());
            self.selected_bytes -= stored.selected_bytes();
            stored.push(previous);
            match write.check_selection(self.selected_bytes + stored.selected_bytes()) {
                Ok(()) => self.selected_bytes += stored.selected_bytes(),
                Err(error) => stored.fail(error),
            }
            return Ok(None);
        }
        let pair = write.load(&previous)?;
        self.spend(&pair);
        Ok(Some(pair))
    }

    /// Executes a range inside `write`. Returns an empty result if no client waits for it.
    pub fn read_range(&mut self, write: &WriteTxn, query: &entry::Range) -> Result<RangeResult, ReadError> {
        if !self.is_awaited() {
            return Ok(RangeResult::default());
        }
        let result = if self.remaining_bytes == 0 && !query.count_only {
            write.range_stored(query)
        } else {
            let mut loaded = 0;
            write.range(query, &mut |bytes| {
                loaded += bytes;
                loaded <= self.remaining_bytes
            })
        };
        match result.and_then(|result| write.check_selection(self.selected_bytes + result.selected_bytes()).map(|()| result)) {
            // The transaction must be applied as on the other members, so only its response fails.
            Err(error @ ReadError::SelectionTooLarge) => {
                let mut stored = write.stored_pairs();
                stored.fail(error);
                Ok(RangeResult { stored: Some(stored), ..RangeResult::default() })
            }
            result => result.inspect(|result| {
                self.selected_bytes += result.selected_bytes();
                result.kvs.iter().for_each(|pair| self.spend(pair));
            }),
        }
    }
}
