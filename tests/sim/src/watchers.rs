//! Clients that watch. Each checks every message against the history as it comes, and resumes where it stopped.
//!
//! What is checked is in [`crate::watch_check`].

use crate::simulation::{Event, MS, SECOND, Simulation};
use crate::watch_check::{Following, ToldEvent};
use bytes::Bytes;
use quorate::env::paths::{self, Path};
use quorate::mvcc::ReadError;
use quorate::types::KeyRange;
use quorate::watch::{CreateWatch, EventBlock, Filters, Limits, StreamHandle, StreamReceiver, WatchMessage};
use std::sync::Arc;

struct Stream {
    handle: StreamHandle,
    receiver: StreamReceiver,
    at: usize,
    life: u32,
    id: Option<i64>,
    /// The watch asked for a revision that was already compacted.
    starts_compacted: bool,
    /// The counts of [`Path::ReadHoldExpired`] and of the member's resets when the stream was opened.
    expired_holds: u64,
    resets: u32,
    /// A long revision that was measured and is sent on the next turn, with its measured content.
    measured: Option<(WatchMessage, String)>,
}

/// A client that watches.
pub struct Watcher {
    pub follow: Following,
    progress: bool,
    stream: Option<Stream>,
    pub bookmarks: u64,
    pub resumed: u64,
}

impl Watcher {
    pub fn next(&self) -> i64 {
        self.follow.next
    }
}

/// Returns the key-values and previous pairs of a message as text, for comparison.
fn content(message: &WatchMessage) -> String {
    let WatchMessage::Events { events, .. } = message else { return String::new() };
    format!("{:?}", events.iter().map(|event| (event.kv, event.prev)).collect::<Vec<_>>())
}

fn prefix(p: &'static str, end: &'static str) -> KeyRange {
    KeyRange::from_request(&Bytes::from_static(p.as_bytes()), &Bytes::from_static(end.as_bytes()))
}

impl Simulation {
    pub fn add_watchers(&mut self, count: usize) {
        for watcher in 0..count {
            let range = match watcher % 4 {
                0 => prefix("a", "\0"),
                1 => prefix("a", "b"),
                2 => prefix("b", "c"),
                _ => prefix("a2", "b5"),
            };
            let filters = match watcher {
                2 => Filters { no_put: false, no_delete: false },
                5 => Filters { no_put: true, no_delete: false },
                _ => Filters::default(),
            };
            self.watchers.push(Watcher {
                follow: Following {
                    range,
                    filters,
                    prev_kv: watcher % 2 == 0,
                    next: if watcher == 1 { 0 } else { 2 },
                    delivered: 0,
                },
                progress: watcher != 3,
                stream: None,
                bookmarks: 0,
                resumed: 0,
            });
            let delay = SECOND + self.chance.below(SECOND);
            self.after(delay, Event::Watch { watcher });
        }
    }

    /// A watcher reads what has come, or opens a stream.
    pub fn watch(&mut self, watcher: usize) {
        let pause = match self.chance.below(100) {
            0..2 if !self.calm => self.chance.between(500 * MS, 4 * SECOND),
            2..30 => self.chance.between(MS, 20 * MS),
            _ => self.chance.between(20 * MS, 150 * MS),
        };
        self.after(pause, Event::Watch { watcher });
        let leave = !self.calm && self.chance.rarely(12);
        let stream = self.watchers[watcher].stream.take();
        let gone = |sim: &Self, s: &Stream| sim.members[s.at].life != s.life || sim.members[s.at].running.is_none();
        match stream {
            Some(s) if leave || gone(self, &s) => {
                self.note(&format!("watcher {watcher} leaves member {}", s.at));
            }
            Some(s) if self.members[s.at].paused_until.is_some() => self.watchers[watcher].stream = Some(s),
            Some(s) => self.read(watcher, s),
            None => self.open(watcher),
        }
    }

    fn open(&mut self, watcher: usize) {
        let at = self.endpoint();
        let member = &self.members[at];
        let (Some(running), None) = (&member.running, member.paused_until) else { return };
        if self.is_learner(at) || self.is_importing(at) {
            return;
        }
        let w = &self.watchers[watcher];
        // A small budget: a client that is slow to read lags and catches up from history.
        let limits = Limits { stream_bytes: 900, ..Limits::default() };
        let (handle, receiver) = running.hub.open(limits);
        handle.create(&CreateWatch {
            id: None,
            range: w.follow.range.clone(),
            start_revision: w.follow.next,
            progress_notify: w.progress,
            filters: w.follow.filters,
            prev_kv: w.follow.prev_kv,
            fragment: false,
        });
        running.published.lock().stirred = true;
        let life = member.life;
        let next = w.follow.next;
        let starts_compacted = next > 0 && next < running.node.handle().store().compact_revision();
        let (expired_holds, resets) = (paths::hits(Path::ReadHoldExpired), running.published.lock().resets);
        self.watchers[watcher].resumed += 1;
        self.watchers[watcher].stream =
            Some(Stream { handle, receiver, at, life, id: None, starts_compacted, expired_holds, resets, measured: None });
        self.note(&format!("watcher {watcher} watches from {next} at member {at}"));
        self.settle(at);
    }

    fn read(&mut self, watcher: usize, mut s: Stream) {
        let mut over = false;
        let most = self.chance.between(1, 40);
        for _ in 0..most {
            let (message, measured) = match s.measured.take() {
                Some((message, measured)) => (message, Some(measured)),
                None => match s.receiver.try_recv() {
                    Some(message @ WatchMessage::Long { .. }) => {
                        let measured =
                            s.receiver.whole(message.clone()).map_or_else(|error| error.to_string(), |whole| content(&whole));
                        s.measured = Some((message, measured));
                        break;
                    }
                    Some(message) => (message, None),
                    None => break,
                },
            };
            match self.message(watcher, &mut s, message, measured) {
                Ok(true) => {}
                Ok(false) => {
                    over = true;
                    break;
                }
                Err(e) => {
                    self.violation(format!("watcher {watcher} at member {}: {e}", s.at));
                    return;
                }
            }
        }
        if self.chance.chance(4) {
            s.handle.progress();
        }
        // What was read makes room, and a watcher that lagged may go on.
        if let Some(running) = &self.members[s.at].running {
            running.published.lock().stirred = true;
        }
        let at = s.at;
        if !over {
            self.watchers[watcher].stream = Some(s);
        }
        self.settle(at);
    }

    /// Returns whether the member may have removed history that the stream's watcher still needed.
    fn may_have_lost_history(&self, s: &Stream) -> bool {
        let was_reset = self.members[s.at].running.as_ref().is_some_and(|running| running.published.lock().resets > s.resets);
        was_reset || self.is_installing(s.at) || paths::hits(Path::ReadHoldExpired) > s.expired_holds
    }

    fn is_installing(&self, at: usize) -> bool {
        self.members[at].running.as_ref().is_some_and(|running| running.node.is_installing())
    }

    /// Checks one message; false when the watch is over and begins anew. `measured` is the content
    /// that a long revision had on its first reading.
    fn message(&mut self, watcher: usize, s: &mut Stream, message: WatchMessage, measured: Option<String>) -> Result<bool, String> {
        let may_have_lost_history = self.may_have_lost_history(s);
        let Some(message) = self.whole(&s.receiver, message, may_have_lost_history)? else { return Ok(false) };
        if measured.is_some_and(|measured| measured != content(&message)) && !may_have_lost_history {
            return Err("a long revision changed after it was measured".into());
        }
        match message {
            WatchMessage::Long { .. } => unreachable!("it was read whole"),
            WatchMessage::Created { id, revision } => {
                s.id = Some(id);
                self.check_created(revision)?;
                self.watch_told(s.at, revision);
                if self.watchers[watcher].follow.next == 0 {
                    self.watchers[watcher].follow.next = revision + 1;
                }
            }
            WatchMessage::Refused { reason, .. } => return Err(format!("refused: {reason}")),
            WatchMessage::Canceled { compact_revision: 0, reason, .. } => return Err(format!("canceled: {reason}")),
            WatchMessage::Canceled { compact_revision, .. } => {
                let next = self.watchers[watcher].follow.next;
                if compact_revision <= next || compact_revision > self.compact_asked {
                    return Err(format!("canceled for a compaction at {compact_revision}, it was to resume at {next}"));
                }
                if !s.starts_compacted && !may_have_lost_history {
                    return Err(format!("canceled by the compaction at {compact_revision}, which should have waited for it"));
                }
                self.note(&format!("watcher {watcher} was compacted to {compact_revision}"));
                self.watchers[watcher].follow.next = compact_revision;
                return Ok(false);
            }
            WatchMessage::Events { events, revision, fragment, .. } => {
                if fragment {
                    return Err("a fragment nobody asked for".into());
                }
                self.events(watcher, &events)?;
                self.nothing_before(watcher, revision).map_err(|e| format!("{e} ({} events)", events.len()))?;
                self.watch_told(s.at, revision);
            }
            WatchMessage::Progress { id, revision } => {
                self.nothing_before(watcher, revision).map_err(|e| format!("{e} (progress of {id})"))?;
                self.watch_told(s.at, revision);
                self.watchers[watcher].bookmarks += 1;
            }
        }
        Ok(true)
    }

    /// A message with a long revision read; `None` when that was swept while it waited, which ends the stream.
    pub fn whole(
        &self,
        receiver: &StreamReceiver,
        message: WatchMessage,
        may_be_swept: bool,
    ) -> Result<Option<WatchMessage>, String> {
        let may_be_gone = may_be_swept && matches!(message, WatchMessage::Long { revision, .. } if revision < self.compact_asked);
        match receiver.whole(message) {
            Ok(message) => Ok(Some(message)),
            Err(ReadError::Compacted) if may_be_gone => Ok(None),
            Err(e) => Err(format!("a long revision cannot be read: {e:?}")),
        }
    }

    fn nothing_before(&mut self, watcher: usize, revision: i64) -> Result<(), String> {
        self.watchers[watcher].follow.progress(&self.history, revision)
    }

    fn events(&mut self, watcher: usize, block: &Arc<EventBlock>) -> Result<(), String> {
        let told: Vec<_> = block
            .iter()
            .map(|e| ToldEvent {
                key: e.key.clone(),
                kv: e.kv.clone(),
                delete: e.delete,
                revision: e.revision.main,
                prev: e.prev.cloned(),
            })
            .collect();
        self.watchers[watcher].follow.events(&self.history, &told, self.compact_asked)
    }

    /// True when every watcher has everything.
    pub fn watchers_are_done(&self) -> bool {
        let head = self.history.head();
        !self.watchers.iter().any(|w| w.follow.waits(&self.history, head))
    }
}
