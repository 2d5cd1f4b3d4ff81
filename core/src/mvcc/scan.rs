//! An ordered walk over the live keys of an interval as of a revision: deltas merged over the durable rows.
//!
//! The deltas are read in chunks of keys, each under a short lock, so that a long walk never holds up the writer. A durable cursor
//! sees the rows as they were when it was made; when a delta was dropped since (its rows are durable now), the cursor is made anew.

use super::old_versions::OldVersions;
use super::corrupt;
use super::{StoreVersion, VersionRef};
use crate::engine::schema::latest::Latest;
use crate::engine::{ColumnFamilyId, Cursor, EngineError};
use crate::types::KeyRange;
use bytes::Bytes;
use std::collections::VecDeque;

const FIRST_CHUNK: usize = 64;
/// The writer waits while a chunk is read.
const LARGEST_CHUNK: usize = 512;

pub(super) struct Scan<'a> {
    store: &'a StoreVersion,
    at: i64,
    /// Every key before this one has been given out.
    from: Vec<u8>,
    upper: Option<Bytes>,
    cursor: Option<(Box<dyn Cursor + 'a>, OldVersions<'a>)>,
    dropped: u64,
    chunk: VecDeque<(Bytes, VersionRef)>,
    chunk_size: usize,
    done: bool,
}

impl<'a> Scan<'a> {
    pub fn new(store: &'a StoreVersion, range: &KeyRange, at: i64) -> Self {
        Self::from(store, range, at, &range.start)
    }

    /// A walk over the part of `range` that starts at `from`.
    pub fn from(store: &'a StoreVersion, range: &KeyRange, at: i64, from: &[u8]) -> Self {
        Self {
            store,
            at,
            from: from.max(range.start.as_ref()).to_vec(),
            upper: range.upper(),
            cursor: None,
            dropped: 0,
            chunk: VecDeque::new(),
            chunk_size: FIRST_CHUNK,
            done: range.is_empty(),
        }
    }

    /// Gives each live key with its version to `visit`, in key order, until that returns false or the interval ends.
    pub fn each(&mut self, mut visit: impl FnMut(&[u8], VersionRef) -> bool) -> Result<(), EngineError> {
        while !self.done {
            let bound = self.fill()?;
            if !self.merge(bound.as_deref(), &mut visit)? {
                self.done = true;
                return Ok(());
            }
            match bound {
                Some(bound) => self.from = bound.to_vec(),
                None => self.done = true,
            }
        }
        Ok(())
    }

    /// Reads the next chunk of the deltas and returns the key before which it is complete; `None`: to the end of the interval.
    fn fill(&mut self) -> Result<Option<Bytes>, EngineError> {
        let upper = self.upper.as_deref();
        let mut bound: Option<Bytes> = None;
        let mut rows = Vec::new();
        let dropped;
        {
            let layers = self.store.layers.read();
            dropped = layers.dropped;
            for delta in layers.deltas() {
                let next = delta.scan(&self.from, upper, self.at, self.chunk_size, &mut rows);
                bound = bound.into_iter().chain(next).min();
            }
        }
        self.chunk_size = (self.chunk_size * 4).min(LARGEST_CHUNK);
        // The sort is stable: of a key's versions that of the newest delta comes first, and stays.
        rows.reverse();
        rows.sort_by(|(a, _), (b, _)| a.cmp(b));
        rows.dedup_by(|(a, _), (b, _)| a == b);
        self.chunk = rows.into_iter().take_while(|(k, _)| bound.as_ref().is_none_or(|b| k < b)).collect();
        if self.cursor.is_none() || self.dropped != dropped {
            let old_versions = OldVersions::new(self.store.base.as_ref(), upper.map(|upper| upper.to_vec().into()));
            self.cursor = Some((self.store.base.cursor(ColumnFamilyId::Latest, &self.from, upper)?, old_versions));
            self.dropped = dropped;
        }
        Ok(bound)
    }

    /// Walks both sources up to `bound`; false when `visit` wants no more.
    fn merge(&mut self, bound: Option<&[u8]>, visit: &mut impl FnMut(&[u8], VersionRef) -> bool) -> Result<bool, EngineError> {
        let (cursor, old_versions) = self.cursor.as_mut().expect("fill made a cursor");
        loop {
            let row = cursor.row().filter(|(k, _)| bound.is_none_or(|b| *k < b));
            let newer = self.chunk.front();
            let take_newer = match (&row, newer) {
                (None, None) => return Ok(true),
                (None, Some(_)) => true,
                (Some(_), None) => false,
                (Some((k, _)), Some((n, _))) => n.as_ref() <= *k,
            };
            if take_newer {
                let (key, found) = self.chunk.pop_front().expect("front was there");
                if row.is_some_and(|(k, _)| k == key.as_ref()) {
                    cursor.advance()?;
                }
                if !found.tombstone && !visit(&key, found) {
                    return Ok(false);
                }
                continue;
            }
            let (key, value) = row.expect("one of the two is there");
            let latest = Latest::decode(value).ok_or_else(|| corrupt("latest", key))?;
            if let Some(found) = self.store.resolve(key, latest, self.at, old_versions)?
                && !found.tombstone
                && !visit(key, found)
            {
                return Ok(false);
            }
            cursor.advance()?;
        }
    }
}
