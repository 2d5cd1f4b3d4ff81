//! Watches: tells every stream about each change of the keys it watches, in order, once, whole revisions at a time.
//!
//! In: batches of applied revisions ([`WatchHub::publish`]), compaction marks, snapshot installs, and what clients ask of their
//! streams (create, cancel, progress). Out: [`WatchMessage`]s on each stream's [`StreamReceiver`].
//!
//! ```text
//!  apply ──publish──▶ queue ──▶ fan-out thread ──▶ shard 0..n  (core: index, watchers, outboxes) ──▶ StreamReceiver
//!                                                     ▲  │ lagging watchers: one integer each
//!  History (mvcc) ──events(from, to)──▶ catch-up thread ─┘
//! ```
//!
//! Invariants:
//! - A watcher is *live* (fed by publish) or *lagging* (a revision to resume from); it changes from one to the other under its
//!   shard's lock, so that no revision is missed or seen twice at the border.
//! - Publish waits for nobody. A stream whose client is slow holds at most its byte budget and one oversized message; what is
//!   beyond it is read from history again when the client has caught up.
//! - A revision that is too long for memory stays in history; its message only says where ([`LongRevision`]).
//! - A compaction does not cancel a watcher that exists. A lagging watcher or a long revision delays
//!   the sweep instead, and fails only beyond the limits of its [`ReadHold`].
//! - A progress message follows every event at or below its revision on that stream.
//!
//! The core ([`core`]) knows neither threads nor clocks; [`hub`] adds both. Encoding is left to the API layer.

mod chunk;
mod core;
mod counters;
mod hub;
mod index;
mod interval_index;
mod long_revision;
mod message;
mod shared;
mod stream;
#[cfg(test)]
mod tests;
mod turns;

use quorate_proto::RawKv;

use crate::mvcc::{ChangedRevisions, EventPage, ReadError, ReadHold, Store};
use crate::types::{KeyRange, Revision};

pub use self::core::Limits;
pub use self::counters::Counters;
pub use self::hub::{HubOptions, WatchHub};
pub use self::long_revision::LongRevision;
pub use self::message::{CreateWatch, EventBlock, EventView, Filters, SharedEvent, WatchMessage};
pub use self::stream::{StreamHandle, StreamReceiver};

/// The read side of the store, as watches need it. Calls may block for a short read and come from any thread.
///
/// The store makes a revision readable here before it is published to the hub.
pub trait History: Send + Sync {
    /// The newest readable revision.
    fn revision(&self) -> i64;

    /// The newest compaction mark; zero or less when the store was never compacted.
    fn compact_revision(&self) -> i64;

    /// The events from `from` on, up to main revision `to`, ending at any event once about `max_bytes` were read.
    ///
    /// # Errors
    /// Returns `Compacted` if a sweep has passed `from`.
    fn events(&self, from: Revision, to: i64, max_bytes: usize) -> Result<EventPage, ReadError>;

    /// See [`Store::changed_revisions`].
    ///
    /// # Errors
    /// Returns `Compacted` if a sweep has passed `from`.
    fn changed_revisions(
        &self,
        _: &KeyRange,
        _from: i64,
        _to: i64,
        _readers: usize,
    ) -> Result<Option<ChangedRevisions>, ReadError> {
        Ok(None)
    }

    /// The pair as it stood just before the main revision `before`; none when there was none or it is compacted.
    /// With a `hold`, a compacted pair stays readable until it is swept.
    fn previous(&self, key: &[u8], before: i64, hold: Option<&ReadHold>) -> Result<Option<RawKv>, ReadError>;

    /// Delays sweeps of the history from `revision` on, or from the sweep position if that is later.
    fn hold(&self, revision: i64) -> ReadHold;
}

impl History for Store {
    fn revision(&self) -> i64 {
        Store::revision(self)
    }

    fn compact_revision(&self) -> i64 {
        Store::compact_revision(self)
    }

    fn events(&self, from: Revision, to: i64, max_bytes: usize) -> Result<EventPage, ReadError> {
        Store::events(self, from, to, max_bytes)
    }

    fn changed_revisions(
        &self,
        range: &KeyRange,
        from: i64,
        to: i64,
        readers: usize,
    ) -> Result<Option<ChangedRevisions>, ReadError> {
        Store::changed_revisions(self, range, from, to, readers)
    }

    fn previous(&self, key: &[u8], before: i64, hold: Option<&ReadHold>) -> Result<Option<RawKv>, ReadError> {
        Store::previous(self, key, before, hold)
    }

    fn hold(&self, revision: i64) -> ReadHold {
        self.hold_for_reading(revision)
    }
}
