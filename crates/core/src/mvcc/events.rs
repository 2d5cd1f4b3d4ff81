//! The history as events, for watchers.

use super::{HistoryRow, ReadError, StoreVersion, encode};
use crate::types::{KeyRange, LeaseId, Revision};
use bytes::Bytes;
use prost::Message;
use quorate_proto::RawKv;
use quorate_proto::mvccpb::KeyValue;

/// One change, as a watcher sees it. Cheap to clone: its bytes are shared.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    pub key: Bytes,
    /// The KeyValue after the change; of a deletion, its key and revision.
    pub kv: RawKv,
    pub delete: bool,
    /// The key did not exist before.
    pub create: bool,
    pub revision: Revision,
    /// The KeyValue before the change, when it was in memory; else ask [`super::Store::previous`].
    pub prev: Option<RawKv>,
    /// False: there surely is no previous KeyValue.
    pub has_prev: bool,
    pub lease: LeaseId,
}

impl Event {
    /// Returns the memory that this event keeps alive.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.kv.0.len() + self.prev.as_ref().map_or(0, |prev| prev.0.len())
    }
}

/// All events of one main revision, in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RevisionEvents {
    pub revision: i64,
    pub events: Vec<Event>,
}

/// Events that follow one another, cut at any of them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EventPage {
    pub events: Vec<Event>,
    /// Where the next page starts, which may be inside of a revision; `None` at the end.
    pub next: Option<Revision>,
}

/// Whoever wants to know what was applied; calls are in order and must not block.
pub trait EventSink: Send {
    fn publish(&self, events: Vec<RevisionEvents>);
    /// Publishes a revision whose events are only in the history. All of them lie within `keys`.
    fn publish_without_events(&self, revision: i64, keys: KeyRange);
    /// Reports a compaction. Called before its sweep can start.
    fn compacted(&self, revision: i64);
    /// A snapshot put other rows in place: everything up to this revision is there, and was not published one by one.
    fn reset(&self, revision: i64);
}

impl EventSink for () {
    fn publish(&self, _: Vec<RevisionEvents>) {}
    fn publish_without_events(&self, _: i64, _: KeyRange) {}
    fn compacted(&self, _: i64) {}
    fn reset(&self, _: i64) {}
}

fn event_of(HistoryRow { revision, tombstone, kv: stored }: HistoryRow) -> Result<Event, ReadError> {
    let kv = KeyValue::decode(stored.clone()).map_err(|e| ReadError::Corrupt(format!("revision {}: {e}", revision.main)))?;
    let (raw, key) = if tombstone { encode::key_value(&kv.key, 0, revision.main, 0, &[], 0) } else { (stored, kv.key) };
    Ok(Event {
        key,
        kv: RawKv(raw),
        delete: tombstone,
        create: kv.version == 1,
        revision,
        prev: None,
        has_prev: tombstone || kv.version > 1,
        lease: kv.lease,
    })
}

impl StoreVersion {
    /// See [`super::Store::events`]. A sweep keeps the events of its own target revision.
    pub fn events(&self, from: Revision, to: i64, max_bytes: usize) -> Result<EventPage, ReadError> {
        self.check_not_swept(from.main)?;
        let history = self.history(from, to, max_bytes)?;
        self.check_not_swept(from.main)?;
        let next = history.rows.last().filter(|_| history.more).map(|row| Revision::new(row.revision.main, row.revision.sub + 1));
        Ok(EventPage { events: history.rows.into_iter().map(event_of).collect::<Result<_, _>>()?, next })
    }
}
