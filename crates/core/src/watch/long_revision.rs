//! One watcher's events of a revision that is too long for memory, such as the deletion of a million keys: they are read while they are sent.

use std::collections::VecDeque;
use std::sync::Arc;

use super::History;
use super::index::Options;
use super::message::{EventBlock, SharedEvent};
use crate::env::paths::{self, Path};
use crate::mvcc::{ReadError, ReadHold};
use crate::types::{KeyRange, Revision};

/// Bytes of history read at once.
const PAGE_BYTES: usize = 64 << 10;

/// The events that are left. A clone reads them again.
#[derive(Clone, Debug)]
pub struct LongRevision {
    /// Those that were read and not given yet.
    ahead: VecDeque<Arc<SharedEvent>>,
    /// Those that follow.
    stored: Option<Stored>,
    prev_kv: bool,
    /// Keeps the events and their previous pairs, so that every clone reads the same.
    hold: ReadHold,
}

#[derive(Clone, Debug)]
struct Stored {
    range: KeyRange,
    options: Options,
    next: Revision,
    /// The watcher's last event.
    last: Revision,
}

impl LongRevision {
    /// The events in the history from `first` to `last` that a watcher of `range` wants, as it does these two.
    pub(super) fn stored(range: KeyRange, options: Options, first: Revision, last: Revision, hold: ReadHold) -> Self {
        paths::hit(Path::LongRevisionStored);
        Self { ahead: VecDeque::new(), stored: Some(Stored { range, options, next: first, last }), prev_kv: options.prev_kv, hold }
    }

    /// Events that are long by the pairs before them alone.
    pub(super) fn with_previous(events: &[Arc<SharedEvent>], hold: ReadHold) -> Self {
        paths::hit(Path::LongRevisionByPreviousPairs);
        // The events are copied. Another watcher could otherwise find a previous pair compacted and
        // store that result in the shared event, between the measuring and the sending of this one.
        Self { ahead: events.iter().cloned().map(SharedEvent::unshared).collect(), stored: None, prev_kv: true, hold }
    }

    /// True when all were given.
    pub fn is_over(&self) -> bool {
        self.ahead.is_empty() && self.stored.is_none()
    }

    /// The next events: as many as `max_bytes` hold, and at least one unless it is over.
    ///
    /// # Errors
    /// Returns `Compacted` if the hold has expired and a sweep has passed the revision.
    pub fn read(&mut self, history: &dyn History, max_bytes: usize) -> Result<Arc<EventBlock>, ReadError> {
        self.hold.record_progress();
        let (mut events, mut bytes) = (Vec::new(), 0);
        while !self.is_over() {
            let Some(event) = self.ahead.pop_front() else {
                self.read_page(history)?;
                continue;
            };
            let event = if self.prev_kv { SharedEvent::with_previous(event, history, &self.hold) } else { event };
            bytes += event.told(self.prev_kv);
            if bytes > max_bytes && !events.is_empty() {
                self.ahead.push_front(event);
                break;
            }
            events.push(event);
        }
        Ok(EventBlock::new(events, self.prev_kv, None))
    }

    fn read_page(&mut self, history: &dyn History) -> Result<(), ReadError> {
        let Some(Stored { range, options, next, last }) = &mut self.stored else { return Ok(()) };
        let bytes = if next == last { 1 } else { PAGE_BYTES };
        let page = history.events(*next, last.main, bytes)?;
        let wanted = page.events.into_iter().filter(|event| range.contains(&event.key) && !options.filters.drops(event));
        self.ahead.extend(wanted.map(SharedEvent::new));
        match page.next.filter(|following| following <= last) {
            Some(following) => *next = following,
            None => self.stored = None,
        }
        Ok(())
    }
}
