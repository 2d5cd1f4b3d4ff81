//! An ordered walk over the live keys of an interval as of a revision: deltas merged over the durable rows.
//!
//! The deltas are read in chunks of keys, each under a short lock, so that a long walk never holds up the writer. A durable cursor
//! sees the rows as they were when it was made; when a delta was dropped since (its rows are durable now), the cursor is made anew.
//! After a long run of deleted keys, a client's walk skips the [intervals](super::interval_counts) that have no live key.

use super::corrupt;
use super::old_versions::OldVersions;
use super::{Caches, StoreVersion, VersionRef};
use crate::engine::schema::latest::Latest;
use crate::engine::{ColumnFamilyId, Cursor, EngineError};
use crate::env::paths::{self, Path};
use crate::types::{KeyRange, RangeEnd};
use bytes::Bytes;
use std::cmp::Ordering;
use std::ops::Range;

const FIRST_CHUNK: usize = 64;
/// The writer waits while a chunk is read.
const LARGEST_CHUNK: usize = 512;
/// Finding the empty intervals reads every creation and deletion in the memtables, so more of those require a longer run.
const CHANGES_PER_DELETED_KEY: usize = 64;

pub(super) trait Visit: FnMut(&[u8], VersionRef, Option<&[u8]>) -> bool {}
impl<F: FnMut(&[u8], VersionRef, Option<&[u8]>) -> bool> Visit for F {}

/// Why [`Scan::merge`] returned.
enum Merged {
    Complete,
    Stopped,
    /// Many deleted keys precede this key, which is not visited yet.
    Sparse(Vec<u8>),
}

pub(super) struct Scan<'a> {
    store: &'a StoreVersion,
    at: i64,
    /// Every key before this one has been given out.
    from: Vec<u8>,
    upper: Option<Bytes>,
    /// The parts of the interval that follow `upper`, last first, each with its start and end.
    later_parts: Vec<(Bytes, Option<Bytes>)>,
    /// The deleted keys since the last live one; `None` if the walk will not look up the empty intervals.
    deleted_run: Option<i64>,
    max_deleted_run: i64,
    caches: Caches,
    cursor: Option<(Box<dyn Cursor + 'a>, OldVersions<'a>)>,
    dropped: u64,
    /// The keys of `chunk`, side by side.
    keys: Vec<u8>,
    /// Keys from the memtables in order, each with its version unless that is a deletion.
    chunk: Vec<(Range<usize>, Option<VersionRef>)>,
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
            later_parts: Vec::new(),
            deleted_run: None,
            max_deleted_run: 0,
            caches: Caches::Bypass,
            cursor: None,
            dropped: 0,
            keys: Vec::new(),
            chunk: Vec::new(),
            chunk_size: FIRST_CHUNK,
            done: range.is_empty(),
        }
    }

    /// With [`Caches::Use`], the walk skips empty intervals and shows the copies of small values.
    pub fn with(self, caches: Caches) -> Self {
        Self { caches, deleted_run: (caches == Caches::Use).then_some(0), ..self }
    }

    /// Gives each live key with its version to `visit`, in key order, until that returns false or the interval ends.
    pub fn each(&mut self, mut visit: impl FnMut(&[u8], VersionRef) -> bool) -> Result<(), EngineError> {
        self.each_with_copy(|key, found, _| visit(key, found))
    }

    /// Works like [`Scan::each`]. `visit` also gets the version's KeyValue if `latest` has a copy of it.
    pub fn each_with_copy(&mut self, mut visit: impl Visit) -> Result<(), EngineError> {
        while !self.done {
            let bound = self.fill()?;
            match (self.merge(bound.as_deref(), &mut visit)?, bound) {
                (Merged::Stopped, _) => self.done = true,
                (Merged::Complete, Some(bound)) => self.from = bound,
                (Merged::Complete, None) => self.begin_next_part(),
                (Merged::Sparse(key), _) => self.skip_empty_intervals(key.into()),
            }
        }
        Ok(())
    }

    /// Divides the rest of the interval, which starts at `start`, into the parts that may have live keys.
    fn skip_empty_intervals(&mut self, start: Bytes) {
        let rest = KeyRange { start: start.clone(), end: self.upper.clone().map_or(RangeEnd::Unbounded, RangeEnd::Before) };
        let empty = {
            let layers = self.store.layers.read();
            let changes = layers.deltas().flat_map(|memtable| memtable.count_changes()).take_while(|row| row.rev.main <= self.at);
            if self.at >= layers.counts.revision() { layers.counts.empty_ranges(&rest, changes) } else { Vec::new() }
        };
        let mut end = self.upper.take();
        for range in empty.into_iter().rev() {
            paths::hit(Path::DeletedKeysSkipped);
            let after = range.upper().filter(|after| end.as_ref().is_none_or(|end| after < end));
            self.later_parts.extend(after.map(|after| (after.max(start.clone()), end)));
            end = Some(range.start.max(start.clone()));
        }
        self.later_parts.push((start, end));
        self.deleted_run = None;
        self.begin_next_part();
    }

    fn begin_next_part(&mut self) {
        self.cursor = None;
        match self.later_parts.pop() {
            Some((start, end)) => (self.from, self.upper) = (start.into(), end),
            None => self.done = true,
        }
    }

    /// Reads the next chunk of the deltas and returns the key before which it is complete; `None`: to the end of the interval.
    fn fill(&mut self) -> Result<Option<Vec<u8>>, EngineError> {
        let (upper, keys, chunk) = (self.upper.as_deref(), &mut self.keys, &mut self.chunk);
        let (mut bound, mut sources) = (None::<Vec<u8>>, 0);
        keys.clear();
        let dropped = {
            let layers = self.store.layers.read();
            for delta in layers.deltas().rev() {
                let (mut rows, before) = (delta.scan(&self.from, bound.as_deref().or(upper), self.at), chunk.len());
                for (key, row) in rows.by_ref().take(self.chunk_size).filter_map(|(key, row)| Some((key, row?))) {
                    keys.extend_from_slice(key);
                    chunk.push((keys.len() - key.len()..keys.len(), (!row.tombstone).then(|| row.found())));
                }
                bound = rows.next().map(|(key, _)| key.to_vec()).or(bound);
                sources += usize::from(chunk.len() > before);
            }
            let changes: usize = layers.deltas().map(|memtable| memtable.count_changes().len()).sum();
            self.max_deleted_run = self.store.thresholds.interval_keys + (changes / CHANGES_PER_DELETED_KEY) as i64;
            layers.dropped
        };
        self.chunk_size = (self.chunk_size * 4).min(LARGEST_CHUNK);
        let key = |place: &Range<usize>| &keys[place.clone()];
        if sources > 1 {
            // The sort is stable, so the version of the newest memtable comes first, and stays.
            chunk.sort_by_key(|(place, _)| key(place));
            chunk.dedup_by_key(|(place, _)| key(place));
        }
        if let Some(bound) = &bound {
            chunk.truncate(chunk.partition_point(|(place, _)| key(place) < bound.as_slice()));
        }
        if self.cursor.is_none() || self.dropped != dropped {
            let old_versions = OldVersions::new(self.store.base.as_ref(), upper.map(|upper| upper.to_vec().into()));
            self.cursor = Some((self.store.base.cursor(ColumnFamilyId::Latest, &self.from, upper)?, old_versions));
            self.dropped = dropped;
        }
        Ok(bound)
    }

    /// Walks both sources up to `bound`.
    fn merge(&mut self, bound: Option<&[u8]>, visit: &mut impl Visit) -> Result<Merged, EngineError> {
        let (cursor, old_versions) = self.cursor.as_mut().expect("fill made a cursor");
        let mut chunk = self.chunk.drain(..).map(|(place, found)| (&self.keys[place], found)).peekable();
        loop {
            let row = cursor.row();
            let (order, key) = match (chunk.peek(), row) {
                (Some((newer, _)), Some((key, _))) => match newer.cmp(&key) {
                    Ordering::Greater => (Ordering::Greater, key),
                    order => (order, *newer),
                },
                (Some((newer, _)), None) => (Ordering::Less, *newer),
                (None, Some((key, _))) if bound.is_none_or(|bound| key < bound) => (Ordering::Greater, key),
                (None, _) => return Ok(Merged::Complete),
            };
            if self.deleted_run.is_some_and(|run| run >= self.max_deleted_run) {
                return Ok(Merged::Sparse(key.to_vec()));
            }
            let (found, copy) = match chunk.next_if(|_| order.is_le()) {
                Some((_, found)) => (found, None),
                None => {
                    let (_, value) = row.expect("one of the two is there");
                    let (latest, copy) = Latest::decode_with_copy(value).ok_or_else(|| corrupt("latest", key))?;
                    let found = self.store.resolve(key, latest, self.at, old_versions)?.filter(|found| !found.tombstone);
                    let copy =
                        copy.filter(|_| self.caches == Caches::Use && found.as_ref().is_some_and(|found| found.rev == latest.rev));
                    (found, copy)
                }
            };
            self.deleted_run = self.deleted_run.map(|run| if found.is_some() { 0 } else { run + 1 });
            if found.is_some_and(|found| !visit(key, found, copy)) {
                return Ok(Merged::Stopped);
            }
            if order.is_ge() {
                cursor.advance()?;
            }
        }
    }
}
