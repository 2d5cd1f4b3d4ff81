//! Writes that change many keys in one revision, in bounded memory.
//!
//! A deletion may be the only way to free space, and a member that runs out of memory during one
//! meets it again on restart. A long write therefore drops its events and flushes its rows as it
//! goes. Readers see none of it until [`LongWrite::finish`] publishes the revision.

use super::Applied;
use crate::lease::LeaseTable;
use crate::mvcc::{Store, WriteTxn};
use crate::state::digest::EventsDigest;
use crate::state::host::ApplyHost;
use crate::state::txn::Changes;

/// Events of one revision that are kept for watchers. Of a longer one the history tells them.
const MOST_EVENTS: usize = 16_384;

pub(super) struct LongWrite<'a> {
    pub txn: WriteTxn,
    store: &'a Store,
    host: &'a dyn ApplyHost,
    /// The digest of all earlier revisions.
    digest_before: u128,
    digest: EventsDigest,
    /// The number of events in `txn` that `digest` already covers.
    digested: usize,
    /// Some events were given up.
    is_unlisted: bool,
}

impl<'a> LongWrite<'a> {
    pub fn begin(store: &'a Store, host: &'a dyn ApplyHost, digest_before: u128) -> Self {
        let digest = EventsDigest::begin(digest_before);
        Self { txn: store.write(), store, host, digest_before, digest, digested: 0, is_unlisted: false }
    }

    fn digest_new_events(&mut self) {
        self.digest.take(&self.txn.events()[self.digested..]);
        self.digested = self.txn.events().len();
    }

    /// Drops the buffered events and flushes the memtable if they exceed their limits. May wait
    /// for a checkpoint.
    pub fn spill(&mut self) {
        self.digest_new_events();
        LeaseTable::attach(self.store, &self.txn.take_attachments());
        if self.is_unlisted || self.digested >= MOST_EVENTS {
            self.txn.take_events();
            (self.digested, self.is_unlisted) = (0, true);
        }
        if self.store.wants_freeze() {
            self.host.make_room(self.store);
        }
    }

    /// Publishes the revision, if anything changed, and returns the new digest.
    pub fn finish(mut self, applied: &mut Applied) -> u128 {
        self.digest_new_events();
        let (events, attachments) = self.txn.finish();
        LeaseTable::attach(self.store, &attachments);
        let Some(events) = events else { return self.digest_before };
        applied.is_unlisted |= self.is_unlisted;
        applied.events.push(events);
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
