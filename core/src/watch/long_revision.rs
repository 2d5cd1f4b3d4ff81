//! One watcher's events of a revision that is too long for memory, such as the deletion of a million keys: they are read while they are sent.

use std::collections::VecDeque;
use std::sync::Arc;

use super::History;
use super::index::Options;
use super::message::{EventBlock, SharedEvent};
use crate::mvcc::ReadError;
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
    pub(super) fn stored(range: KeyRange, options: Options, first: Revision, last: Revision) -> Self {
        Self { ahead: VecDeque::new(), stored: Some(Stored { range, options, next: first, last }), prev_kv: options.prev_kv }
    }

    /// Events that are long by the pairs before them alone.
    pub(super) fn with_previous(events: &[Arc<SharedEvent>]) -> Self {
        Self { ahead: events.iter().cloned().collect(), stored: None, prev_kv: true }
    }

    /// True when all were given.
    pub fn is_over(&self) -> bool {
        self.ahead.is_empty() && self.stored.is_none()
    }

    /// The next events: as many as `max_bytes` hold, and at least one unless it is over.
    ///
    /// # Errors
    /// `Compacted` when a compaction has passed the revision meanwhile.
    pub fn read(&mut self, history: &dyn History, max_bytes: usize) -> Result<Arc<EventBlock>, ReadError> {
        let (mut events, mut bytes) = (Vec::new(), 0);
        while !self.is_over() {
            let Some(event) = self.ahead.pop_front() else {
                self.read_page(history)?;
                continue;
            };
            let event = if self.prev_kv { SharedEvent::with_previous(event, history) } else { event };
            bytes += event.told(self.prev_kv);
            if bytes > max_bytes && !events.is_empty() {
                self.ahead.push_front(event);
                break;
            }
            events.push(event);
        }
        Ok(EventBlock::new(events, self.prev_kv))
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
