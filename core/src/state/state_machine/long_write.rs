//! Changes of many keys under one revision, which do not have to fit into memory together.

use super::{Applied, StateMachine};
use crate::lease::LeaseTable;
use crate::mvcc::{Store, WriteTxn};
use crate::state::digest::EventsDigest;
use crate::state::host::ApplyHost;
use crate::state::txn::Changes;

/// Events of one revision that are kept for watchers. Of a longer one the history tells them.
const MOST_EVENTS: usize = 16_384;

pub(super) struct LongWrite {
    pub txn: WriteTxn,
    digest: EventsDigest,
    /// Events that the digest has taken in, of those that are there.
    digested: usize,
    /// Some events were given up.
    is_unlisted: bool,
}

impl LongWrite {
    /// Begins where the digest is that of the revisions before.
    pub fn begin(store: &Store, digest: u128) -> Self {
        Self { txn: store.write(), digest: EventsDigest::begin(digest), digested: 0, is_unlisted: false }
    }

    fn digest(&mut self) {
        self.digest.take(&self.txn.events()[self.digested..]);
        self.digested = self.txn.events().len();
    }

    /// Deals with the changes so far, so that nothing is left for the end, and lets go of what they hold in memory where that is much: of events,
    /// which the history has, and of rows. A deletion of many keys may be what makes room where there is none, and a member that ends in
    /// the middle of it meets it again at its next start.
    pub fn relieve(&mut self, store: &Store, host: &dyn ApplyHost) {
        self.relieve_of_events(store);
        if store.wants_freeze() {
            host.make_room(store);
        }
    }

    /// The part of [`LongWrite::relieve`] that never waits.
    pub fn relieve_of_events(&mut self, store: &Store) {
        self.digest();
        LeaseTable::attach(store, &self.txn.take_attachments());
        if self.is_unlisted || self.digested >= MOST_EVENTS {
            self.txn.take_events();
            (self.digested, self.is_unlisted) = (0, true);
        }
    }
}

/// A long write that is relieved between the parts of its deletions.
pub(super) struct Relieved<'a> {
    pub write: LongWrite,
    pub store: &'a Store,
    pub host: &'a dyn ApplyHost,
}

impl Changes for Relieved<'_> {
    fn txn(&mut self) -> &mut WriteTxn {
        &mut self.write.txn
    }

    fn between_parts(&mut self) {
        self.write.relieve(self.store, self.host);
    }
}

impl StateMachine {
    /// Publishes what was written.
    pub(super) fn finish_long(&mut self, mut write: LongWrite, applied: &mut Applied) {
        write.digest();
        let (events, attachments) = write.txn.finish();
        LeaseTable::attach(&self.store, &attachments);
        if let Some(events) = events {
            self.position.digest = write.digest.end();
            applied.is_unlisted |= write.is_unlisted;
            applied.events.push(events);
        }
    }
}
