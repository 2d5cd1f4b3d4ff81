//! Writes one revision in bounded memory, however many keys it changes.
//!
//! A deletion may be the only way to free space, and a member that runs out of memory during one
//! meets it again on restart. A large write therefore drops its events and flushes its rows as it
//! goes. Readers see none of it until [`BoundedWrite::finish`] publishes the revision.

use super::Applied;
use crate::engine::EngineError;
use crate::env::paths::{self, Path};
use crate::lease::LeaseTable;
use crate::mvcc::{Event, Store, WriteTxn};
use crate::state::digest::EventsDigest;
use crate::state::host::ApplyHost;
use crate::state::txn::Changes;
use crate::types::{KeyRange, RangeEnd};
use bytes::Bytes;

pub(super) struct BoundedWrite<'a> {
    txn: WriteTxn,
    store: &'a Store,
    host: &'a dyn ApplyHost,
    applied: &'a mut Applied,
    /// The digest of all earlier revisions.
    digest_before: u128,
    /// `None` before the first event.
    digest: Option<EventsDigest>,
    /// The number of events in `txn` that `digest` already covers, and their memory.
    digested: usize,
    event_bytes: usize,
    /// The lowest and the highest key of the dropped events, if any were dropped.
    dropped_keys: Option<(Bytes, Bytes)>,
}

impl<'a> BoundedWrite<'a> {
    pub fn begin(store: &'a Store, host: &'a dyn ApplyHost, applied: &'a mut Applied, digest_before: u128) -> Self {
        let txn = store.write();
        Self { txn, store, host, applied, digest_before, digest: None, digested: 0, event_bytes: 0, dropped_keys: None }
    }

    fn digest_new_events(&mut self) {
        let events = &self.txn.events()[self.digested..];
        if !events.is_empty() {
            self.digest.get_or_insert_with(|| EventsDigest::begin(self.digest_before)).take(events);
            self.digested += events.len();
            self.event_bytes += events.iter().map(Event::memory_bytes).sum::<usize>();
        }
    }

    fn drop_events(&mut self) {
        (self.digested, self.event_bytes) = (0, 0);
        let events = self.txn.take_events();
        let dropped = self.dropped_keys.iter().flat_map(|(lowest, highest)| [lowest, highest]);
        let keys = events.iter().map(|event| &event.key).chain(dropped);
        self.dropped_keys = keys.clone().min().cloned().zip(keys.max().cloned());
    }

    /// Publishes the revision, if anything changed, and returns the new digest.
    pub fn finish(mut self) -> u128 {
        self.digest_new_events();
        if self.dropped_keys.is_some() {
            self.drop_events();
        }
        let (events, attachments) = self.txn.finish();
        LeaseTable::attach(self.store, &attachments);
        let (Some(events), Some(digest)) = (events, self.digest) else { return self.digest_before };
        match self.dropped_keys {
            Some((lowest, highest)) => {
                paths::hit(Path::EventsDropped);
                let (start, end) = (Bytes::copy_from_slice(&lowest), RangeEnd::Before([&highest[..], &[0]].concat().into()));
                self.applied.without_events.push((events.revision, KeyRange { start, end }));
            }
            None => {
                self.applied.event_bytes += self.event_bytes;
                self.applied.events.push(events);
            }
        }
        digest.end()
    }
}

impl Changes for BoundedWrite<'_> {
    fn txn(&mut self) -> &mut WriteTxn {
        &mut self.txn
    }

    fn make_room(&mut self) -> Result<(), EngineError> {
        self.digest_new_events();
        LeaseTable::attach(self.store, &self.txn.take_attachments());
        if self.dropped_keys.is_some() || self.applied.event_bytes + self.event_bytes > self.store.max_event_bytes() {
            self.drop_events();
        }
        if self.store.has_rows_to_freeze() { self.host.make_room(self.store) } else { Ok(()) }
    }
}
