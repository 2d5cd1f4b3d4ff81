//! Lagging watchers read history in chunks, together: a chunk serves every watcher of the shard that resumes inside it, and a
//! watcher that has reached `published` is live from that moment.

use std::collections::HashMap;

use super::{Batch, WatchShard};
use crate::mvcc::{Event, ReadHold};
use crate::types::{KeyRange, Revision};
use crate::watch::LongRevision;
use crate::watch::index::{GroupId, WatcherId};
use crate::watch::message::WatchMessage;

/// Where in a long revision each group has events.
#[derive(Default)]
pub(in crate::watch) struct Spans(HashMap<GroupId, Span>);

struct Span {
    first: Revision,
    last: Revision,
    events: u64,
}

impl WatchShard {
    /// The lowest revision at or above `after` from which some watcher could go on.
    pub fn wanted(&self, after: i64) -> Option<i64> {
        self.resumable.range((after, 0)..).next().map(|(from, _)| *from)
    }

    pub fn published(&self) -> i64 {
        self.published
    }

    /// The newest watcher so far.
    pub fn newest(&self) -> u64 {
        self.serial
    }

    /// Returns the keys of the first watcher that resumes at `from`, if it may search for their revisions.
    /// It may search again only after [`WatchShard::catch_up`] has got the result.
    pub fn begin_search(&mut self, from: i64) -> Option<KeyRange> {
        let (_, id) = self.resumable.range((from, 0)..(from + 1, 0)).next()?;
        let watcher = self.watchers[*id as usize].as_mut().expect("resumable holds watchers that exist");
        std::mem::take(&mut watcher.may_search).then(|| self.index.group(watcher.group).range.clone())
    }

    /// Takes in the history of revisions `from..=to`. A chunk that is complete `only` for one range serves no other watchers.
    pub fn catch_up(&mut self, chunk: &Batch, from: i64, to: i64, only: Option<&KeyRange>) {
        // History may be ahead of the batches published here. Those revisions will come that way.
        let to = to.min(self.published);
        if to < from {
            return;
        }
        let mut cohort: Vec<_> = self.resumable.range((from, 0)..(to + 1, 0)).copied().collect();
        if let Some(range) = only {
            cohort.retain(|(_, id)| {
                let watcher = self.watchers[*id as usize].as_mut().expect("resumable holds watchers that exist");
                let is_served = self.index.group(watcher.group).range == *range;
                watcher.may_search |= is_served;
                is_served
            });
        }
        if cohort.is_empty() {
            return;
        }
        let known = chunk.revisions.partition_point(|(revision, _)| *revision <= to);
        self.matches.collect(&self.index, &chunk.revisions[..known]);
        let mut shared = HashMap::new();
        for (from, id) in cohort {
            self.resumable.remove(&(from, id));
            self.advance(id, from, to, &mut shared);
        }
        for group in self.matches.touched.drain(..) {
            self.matches.events[group as usize] = Vec::new();
        }
        self.settle();
    }

    /// Notes whom the next events of a long revision concern.
    pub fn find_spans(&self, events: &[Event], spans: &mut Spans) {
        for event in events {
            self.index.find(event, |group| {
                let span = spans.0.entry(group).or_insert(Span { first: event.revision, last: event.revision, events: 0 });
                span.last = event.revision;
                span.events += 1;
            });
        }
    }

    /// Takes watchers past a long revision, whose `spans` were begun when the watcher `newest` was the newest one. Those who came later wait for
    /// the next round.
    pub fn catch_up_long(&mut self, revision: i64, spans: &Spans, newest: u64, hold: &ReadHold) {
        let cohort: Vec<_> = self.resumable.range((revision, 0)..(revision + 1, 0)).map(|(_, id)| *id).collect();
        for id in cohort {
            let watcher = self.watchers[id as usize].as_ref().expect("resumable holds watchers that exist");
            if watcher.serial > newest {
                continue;
            }
            self.resumable.remove(&(revision, id));
            let told = spans.0.get(&watcher.group).map(|span| {
                let group = self.index.group(watcher.group);
                let events =
                    Box::new(LongRevision::stored(group.range.clone(), group.options, span.first, span.last, hold.clone()));
                (WatchMessage::Long { id: watcher.id, events, revision, fragment: watcher.fragment }, span.events)
            });
            let fits = told.is_none_or(|(message, events)| self.offer_message(id, message, events));
            self.resume_later(id, (!fits).then_some(revision), revision);
        }
        self.settle();
    }

    /// History cannot be read at `from`: the watches that need it end with the reason.
    pub fn fail(&mut self, from: i64, reason: &str) {
        let lost: Vec<_> = self.resumable.range((from, 0)..(from + 1, 0)).map(|(_, id)| *id).collect();
        for id in lost {
            let revision = self.published;
            self.end_watch(id, |id| WatchMessage::canceled(id, revision, reason));
        }
    }

    /// Gives one watcher its part of the chunk. Watchers of a group that resume at the same event share blocks.
    fn advance(&mut self, id: WatcherId, from: i64, to: i64, shared: &mut HashMap<(GroupId, usize), super::Blocks>) {
        let watcher = self.watchers[id as usize].as_ref().expect("resumable holds watchers that exist");
        let group = watcher.group;
        let events = &self.matches.events[group as usize];
        let start = events.partition_point(|event| event.event().revision.main < from);
        let prev_kv = self.index.group(group).options.prev_kv;
        let hold = watcher.hold.as_ref().filter(|_| prev_kv).map(|hold| &hold.history);
        let blocks =
            shared.entry((group, start)).or_insert_with(|| super::blocks(&events[start..], prev_kv, self.block_bytes, hold));
        let stopped = self.offer(id, blocks, to);
        self.resume_later(id, stopped, to);
    }

    /// A watcher was given all up to `to`, unless it `stopped` before for want of room.
    fn resume_later(&mut self, id: WatcherId, stopped: Option<i64>, to: i64) {
        let watcher = self.watchers[id as usize].as_mut().expect("resumable holds watchers that exist");
        let stream = &mut self.streams[watcher.stream as usize];
        watcher.from = stopped.unwrap_or(to + 1);
        let needed = watcher.oldest_needed_revision();
        watcher.hold.take_if(|hold| needed >= hold.compaction_mark);
        if let Some(hold) = &mut watcher.hold {
            hold.history = hold.history.sibling_at(needed);
            hold.history.record_progress();
        }
        if stopped.is_some() {
            stream.parked = true;
        } else if to < self.published {
            self.resumable.insert((watcher.from, id));
            self.effects.catch_up = true;
        } else {
            self.stop_lagging(id);
        }
    }
}
