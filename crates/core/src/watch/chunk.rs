//! What lagging watchers read of the history at a time: whole revisions, up to one that is too long to be held.

use super::History;
use super::message::OVERHEAD;
use crate::mvcc::{ChangedRevisions, Event, EventPage, ReadError, RevisionEvents};
use crate::types::Revision;

/// A revision is long from so many chunks on.
const LONG: usize = 8;

pub(super) enum Chunk {
    /// All that have events, up to revision `to`.
    Revisions { revisions: Vec<RevisionEvents>, to: i64 },
    /// The first revision is long.
    Long,
}

/// Reads about `bytes` of the revisions `from..=head`.
pub(super) fn read(history: &dyn History, from: i64, head: i64, bytes: usize) -> Result<Chunk, ReadError> {
    let EventPage { mut events, mut next } = history.events(Revision::new(from, 0), head, bytes)?;
    let mut to = next.map_or(head, |next| next.main);
    let before_last = events.partition_point(|event| event.revision.main < to);
    while let Some(rest) = next {
        if events[before_last..].iter().map(|event| OVERHEAD + event.kv.0.len()).sum::<usize>() > LONG * bytes {
            if to == from {
                return Ok(Chunk::Long);
            }
            events.truncate(before_last);
            to -= 1;
            break;
        }
        let page = history.events(rest, to, bytes)?;
        events.extend(page.events);
        next = page.next;
    }
    Ok(Chunk::Revisions { revisions: by_revision(events), to })
}

/// Reads about `bytes` of the `changed` revisions, up to a long one. Returns them with the last revision that they cover.
pub(super) fn read_changed(
    history: &dyn History,
    changed: ChangedRevisions,
    bytes: usize,
) -> Result<(Vec<RevisionEvents>, i64), ReadError> {
    let (mut all, mut total) = (Vec::new(), 0);
    for revision in changed.revisions {
        let Chunk::Revisions { revisions, .. } = read(history, revision, revision, bytes)? else { return Ok((all, revision - 1)) };
        total += revisions.iter().flat_map(|revision| &revision.events).map(|event| event.kv.0.len()).sum::<usize>();
        all.extend(revisions);
        if total >= bytes {
            return Ok((all, revision));
        }
    }
    Ok((all, changed.to))
}

fn by_revision(events: Vec<Event>) -> Vec<RevisionEvents> {
    let mut out: Vec<RevisionEvents> = Vec::new();
    for event in events {
        match out.last_mut() {
            Some(last) if last.revision == event.revision.main => last.events.push(event),
            _ => out.push(RevisionEvents { revision: event.revision.main, events: vec![event] }),
        }
    }
    out
}
