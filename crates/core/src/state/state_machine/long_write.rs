//! Writes that change many keys in one revision, in bounded memory.
//!
//! A deletion may be the only way to free space, and a member that runs out of memory during one
//! meets it again on restart. A long write therefore drops its events and flushes its rows as it
//! goes. Readers see none of it until [`LongWrite::finish`] publishes the revision.

use super::Applied;
use crate::env::paths::{self, Path};
use crate::lease::LeaseTable;
use crate::mvcc::{Store, WriteTxn};
use crate::state::digest::EventsDigest;
use crate::state::host::ApplyHost;
use crate::state::txn::Changes;
use crate::types::{KeyRange, RangeEnd};
use bytes::Bytes;

pub(super) struct LongWrite<'a> {
    pub txn: WriteTxn,
    store: &'a Store,
    host: &'a dyn ApplyHost,
    /// The digest of all earlier revisions.
    digest_before: u128,
    digest: EventsDigest,
    /// The number of events in `txn` that `digest` already covers.
    digested: usize,
    /// The lowest and the highest key of the dropped events, if any were dropped.
    dropped_keys: Option<(Bytes, Bytes)>,
}

impl<'a> LongWrite<'a> {
    pub fn begin(store: &'a Store, host: &'a dyn ApplyHost, digest_before: u128) -> Self {
        let digest = EventsDigest::begin(digest_before);
        Self { txn: store.write(), store, host, digest_before, digest, digested: 0, dropped_keys: None }
    }

    fn digest_new_events(&mut self) {
        self.digest.take(&self.txn.events()[self.digested..]);
        self.digested = self.txn.events().len();
    }

    fn drop_events(&mut self) {
        self.digested = 0;
        let events = self.txn.take_events();
        let dropped = self.dropped_keys.iter().flat_map(|(lowest, highest)| [lowest, highest]);
        let keys = events.iter().map(|event| &event.key).chain(dropped);
        self.dropped_keys = keys.clone().min().cloned().zip(keys.max().cloned());
    }

    /// Drops the buffered events and flushes the memtable if they exceed their limits. May wait
    /// for a checkpoint.
    pub fn spill(&mut self) {
        self.digest_new_events();
        LeaseTable::attach(self.store, &self.txn.take_attachments());
        if self.dropped_keys.is_some() || self.digested >= self.store.thresholds().max_buffered_events {
            self.drop_events();
        }
        if self.store.wants_freeze() {
            self.host.make_room(self.store);
        }
    }

    /// Publishes the revision, if anything changed, and returns the new digest.
    pub fn finish(mut self, applied: &mut Applied) -> u128 {
        self.digest_new_events();
        if self.dropped_keys.is_some() {
            self.drop_events();
        }
        let (events, attachments) = self.txn.finish();
        LeaseTable::attach(self.store, &attachments);
        let Some(events) = events else { return self.digest_before };
        match self.dropped_keys {
            Some((lowest, highest)) => {
                paths::hit(Path::EventsDropped);
                let end = RangeEnd::Before([&highest[..], &[0]].concat().into());
                applied.without_events.push((events.revision, KeyRange { start: lowest, end }));
            }
            None => applied.events.push(events),
        }
        self.digest.end()
    }
}

impl Changes for LongWrite<'_> {
    fn txn(&mut self) -> &mut WriteTxn {
        &mut self.txn
    }

    fn between_parts(&mut self) {
        self.spill();
    }
}
