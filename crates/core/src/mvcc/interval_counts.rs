//! How many keys are alive among the durable rows, by interval of the key space: a count adds up whole intervals and walks the two ends of
//! its range alone.
//!
//! In come the deltas as they become durable, out go sums. The counts lie beside the rows, under the revision that both are of. Rows without them,
//! as an older build or an import leaves behind, are counted little by little, from the lowest key on. Invariants: the intervals join without
//! gaps; each has the count that a walk as of [`IntervalCounts::revision`] would find.

use super::memtable::Row;
use crate::engine::EngineError;
use crate::env::paths::{self, Path};
use crate::types::{KeyRange, RangeEnd};
use bytes::Bytes;
use prost::Message;
use quorate_proto::state as rows;

/// In a large store there are about so many intervals, and they grow with it.
const MOST: i64 = 4096;
/// A checkpoint counts the keys of this many smallest intervals for the first time, which takes about 30 ms.
const AT_ONCE: i64 = 400;
/// The longest bound of an interval, in bytes.
const LONGEST: usize = 512;

#[derive(Clone, Debug, PartialEq)]
struct Interval {
    start: Bytes,
    keys: i64,
}

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct IntervalCounts {
    revision: i64,
    /// Ascending; the first starts with the lowest key.
    intervals: Vec<Interval>,
    /// Where the last one ends, if it does: what follows is not counted yet.
    end: Option<Bytes>,
}

/// Whole intervals that lie side by side in a range.
pub(super) struct Joined {
    pub range: KeyRange,
    pub keys: i64,
}

/// Gives each live key of a range, in order, until told to stop.
pub(super) type Walk<'a> = &'a dyn Fn(&KeyRange, &mut dyn FnMut(&[u8]) -> bool) -> Result<(), EngineError>;

fn interval(start: &Bytes, end: Option<&Bytes>) -> KeyRange {
    KeyRange { start: start.clone(), end: end.map_or(RangeEnd::Unbounded, |end| RangeEnd::Before(end.clone())) }
}

impl IntervalCounts {
    /// Those of rows that are all there is from now on, if there are none yet; else none is known.
    pub fn of_rows(are_none: bool, revision: i64) -> Self {
        let all = Interval { start: Bytes::new(), keys: 0 };
        let (intervals, end) = if are_none { (vec![all], None) } else { (Vec::new(), Some(Bytes::new())) };
        Self { revision, intervals, end }
    }

    /// From their row; `None` when it is of another revision: who wrote the rows since does not know of it.
    pub fn decode(row: Bytes, revision: i64) -> Option<Self> {
        let row =
            rows::IntervalCounts::decode(row).ok().filter(|row| row.revision == revision && row.start.len() == row.keys.len())?;
        let intervals = row.start.into_iter().zip(row.keys).map(|(start, keys)| Interval { start, keys }).collect();
        Some(Self { revision, intervals, end: row.end })
    }

    /// As the row beside those of a revision.
    pub fn encode(&self, revision: i64) -> Bytes {
        let (start, keys) = self.intervals.iter().map(|interval| (interval.start.clone(), interval.keys)).unzip();
        rows::IntervalCounts { revision, start, keys, end: self.end.clone() }.encode_to_vec().into()
    }

    /// Returns the revision of the counts.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Takes in rows in the order of their keys, and the newest revision among them.
    pub fn add<'a>(&mut self, changes: impl Iterator<Item = &'a Row>) {
        let mut at = 0;
        for row in changes {
            self.revision = self.revision.max(row.rev.main);
            if self.end.as_ref().is_some_and(|end| row.key >= end) {
                continue;
            }
            while self.intervals.get(at + 1).is_some_and(|next| next.start <= row.key) {
                at += 1;
            }
            if let Some(interval) = self.intervals.get_mut(at) {
                interval.keys += row.live();
            }
        }
    }

    /// Splits and merges intervals so that each has about `min_keys` keys or more, and counts some
    /// of the uncounted keys. `walk` reads as of the revision.
    pub fn tend(&mut self, min_keys: i64, walk: Walk) -> Result<(), EngineError> {
        let size = min_keys.max(self.intervals.iter().map(|interval| interval.keys).sum::<i64>() / MOST);
        // Scans skip the empty intervals, so those stay separate unless there are too many intervals.
        let is_crowded = self.intervals.len() as i64 > MOST;
        let can_merge = |a: &Interval, b: &Interval| a.keys + b.keys <= size / 2 && (is_crowded || (a.keys == 0) == (b.keys == 0));
        let mut tended: Vec<Interval> = Vec::with_capacity(self.intervals.len() + 1);
        let ends: Vec<_> = self.intervals.iter().skip(1).map(|next| Some(next.start.clone())).chain([self.end.clone()]).collect();
        for (old, end) in std::mem::take(&mut self.intervals).into_iter().zip(ends) {
            if old.keys > 2 * size {
                paths::hit(Path::IntervalSplit);
                divide(&interval(&old.start, end.as_ref()), size, i64::MAX, walk, &mut tended)?;
            } else if let Some(last) = tended.last_mut().filter(|last| can_merge(last, &old)) {
                paths::hit(Path::IntervalMerged);
                last.keys += old.keys;
            } else {
                tended.push(old);
            }
        }
        if let Some(start) = self.end.take() {
            self.end = divide(&interval(&start, None), size, AT_ONCE * min_keys, walk, &mut tended)?;
        }
        self.intervals = tended;
        Ok(())
    }

    /// The whole intervals inside of a range, if there are any and nothing of it is uncounted.
    pub fn inside(&self, range: &KeyRange) -> Option<Joined> {
        let upper = range.upper();
        let is_counted = match (&self.end, &upper) {
            (None, _) => true,
            (Some(end), Some(upper)) => upper <= end,
            (Some(_), None) => false,
        };
        let first = self.intervals.partition_point(|interval| interval.start < range.start);
        // The last interval has an end only where that of the range is beyond what is counted.
        let past = upper
            .as_ref()
            .map_or(self.intervals.len(), |upper| self.intervals.partition_point(|i| i.start <= upper).saturating_sub(1));
        if !is_counted || first >= past {
            return None;
        }
        let end = self.intervals.get(past).map(|next| &next.start);
        let keys = self.intervals[first..past].iter().map(|interval| interval.keys).sum();
        Some(Joined { range: interval(&self.intervals[first].start, end), keys })
    }

    /// Returns the runs of intervals that overlap `range` and have no key after `changes`, in order.
    pub fn empty_ranges<'a>(&self, range: &KeyRange, changes: impl Iterator<Item = &'a Row>) -> Vec<KeyRange> {
        let upper = range.upper();
        let first = self.intervals.partition_point(|interval| interval.start <= range.start).saturating_sub(1);
        let past = self.intervals.partition_point(|interval| upper.as_ref().is_none_or(|upper| interval.start < upper));
        if first >= past || self.end.as_ref().is_some_and(|end| range.start >= end) {
            return Vec::new();
        }
        let joined = |first: usize, past: usize| {
            interval(&self.intervals[first].start, self.intervals.get(past).map(|next| &next.start).or(self.end.as_ref()))
        };
        let (intervals, all) = (&self.intervals[first..past], joined(first, past));
        let mut keys: Vec<_> = intervals.iter().map(|interval| interval.keys).collect();
        for row in changes.filter(|row| all.contains(&row.key)) {
            keys[intervals.partition_point(|interval| interval.start <= row.key) - 1] += row.live();
        }
        let mut end = first;
        let runs = keys.chunk_by(|a, b| (*a == 0) == (*b == 0)).filter_map(|run| {
            end += run.len();
            (run[0] == 0).then(|| joined(end - run.len(), end))
        });
        runs.collect()
    }
}

/// Counts the keys of a range into intervals of `size`; after `most` keys it stops, and gives the key where that was.
fn divide(range: &KeyRange, size: i64, most: i64, walk: Walk, into: &mut Vec<Interval>) -> Result<Option<Bytes>, EngineError> {
    let (mut keys, mut all, mut rest) = (0, 0, None);
    let mut start = range.start.clone();
    walk(range, &mut |key| {
        if keys >= size && key.len() <= LONGEST {
            let next = Bytes::copy_from_slice(key);
            into.push(Interval { start: std::mem::replace(&mut start, next.clone()), keys });
            all += keys;
            keys = 0;
            if all >= most {
                rest = Some(next);
                return false;
            }
        }
        keys += 1;
        true
    })?;
    if rest.is_none() {
        into.push(Interval { start, keys });
    }
    Ok(rest)
}

#[cfg(test)]
mod tests {
    use crate::engine::{Engine, MemEngine};
    use crate::env::paths::{self, Path};
    use crate::mvcc::{FlushPolicy, Store};
    use crate::types::{KeyRange, RangeEnd};
    use quorate_proto::entry::Range;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use std::sync::Arc;

    fn key(n: u32) -> String {
        format!("{}/{n:06}", n % 7)
    }

    fn count(store: &Store, start: &str, end: &str) -> i64 {
        let range = Range { key: start.to_owned().into(), range_end: end.to_owned().into(), count_only: true, ..Range::default() };
        store.range(&range).unwrap().count
    }

    fn save(store: &Store) {
        // As the state machine does.
        let applied = quorate_proto::state::Applied { revision: store.revision(), ..Default::default() };
        let row = prost::Message::encode_to_vec(&applied);
        store.put_sys(crate::engine::schema::sys::single(crate::engine::schema::sys::APPLIED), Some(row.into()));
        store.freeze();
        while store.checkpoint(true).unwrap().is_some() {}
    }

    #[test]
    fn lists_skip_deleted_intervals_and_miss_no_key() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false }).unwrap();
        let (name, mut alive) = (|n: u32| format!("{n:05}"), std::collections::BTreeSet::new());
        let mut states = Vec::new();
        // The keys to delete, the keys to put, whether a checkpoint follows, and whether the newest list skips keys.
        let steps = [
            (0..0, 0..9000, true, false),
            (5..3000, 0..0, false, true),
            (4000..9000, 1500..1501, false, true),
            (0..0, 0..0, true, true),
            (0..0, 8999..9001, false, true),
            (0..9001, 0..0, true, true),
            (0..0, 0..9000, false, false),
        ];
        for (deleted, put, is_saved, skips) in steps {
            let mut write = store.write();
            write
                .delete_range(&KeyRange { start: name(deleted.start).into(), end: RangeEnd::Before(name(deleted.end).into()) })
                .unwrap();
            write.finish();
            alive.retain(|n| !deleted.contains(n));
            let mut write = store.write();
            put.clone().for_each(|n| drop(write.put(name(n).as_bytes(), b"", 0).unwrap()));
            write.finish();
            alive.extend(put);
            if is_saved {
                save(&store);
            }
            states.push((store.revision(), alive.clone()));
            let mut has_skipped = false;
            for (at, alive) in &states {
                for (start, end) in [(2000, Some(8000)), (0, None)] {
                    let range = KeyRange {
                        start: name(start).into(),
                        end: end.map_or(RangeEnd::Unbounded, |end| RangeEnd::Before(name(end).into())),
                    };
                    let before = paths::hits(Path::DeletedKeysSkipped);
                    let listed = store.reader_at(*at).unwrap().page(&store, &range, usize::MAX, usize::MAX, true).unwrap().kvs;
                    has_skipped = paths::hits(Path::DeletedKeysSkipped) > before;
                    let expected = alive.range(start..end.unwrap_or(u32::MAX)).map(|n| name(*n));
                    assert!(listed.iter().map(|kv| kv.decode().unwrap().key).eq(expected), "revision {at} from {start}");
                }
            }
            assert_eq!(has_skipped, skips, "revision {}", store.revision());
        }
    }

    #[test]
    fn list_beyond_the_counted_keys_stays_in_its_range() {
        let (base, name) = (Arc::<MemEngine>::default(), |n: u32| bytes::Bytes::from(format!("{n:05}")));
        let between = |start, end| KeyRange { start: name(start), end: RangeEnd::Before(name(end)) };
        let open = || {
            let thresholds = crate::mvcc::Thresholds { interval_keys: 2, ..crate::mvcc::Thresholds::DEFAULT };
            Store::open_with(Arc::new(base.clone()), FlushPolicy { freeze_bytes: 64 << 20, has_keeper: false }, thresholds).unwrap()
        };
        let store = open();
        let mut write = store.write();
        (0..2000).for_each(|n| drop(write.put(&name(n), b"", 0).unwrap()));
        write.finish();
        save(&store);
        // As after an import, the next checkpoint counts only the first 800 keys.
        let (mut batch, row) = (crate::engine::Batch::default(), crate::engine::schema::sys::INTERVAL_COUNTS);
        batch.delete(crate::engine::ColumnFamilyId::Sys, crate::engine::schema::sys::single(row));
        base.write(batch).unwrap();
        let store = open();
        save(&store);
        let mut write = store.write();
        for deleted in [between(700, 900), between(1500, 1600)] {
            write.delete_range(&deleted).unwrap();
        }
        write.finish();
        for (range, skips) in [(between(1490, 1700), false), (between(690, 1700), true)] {
            let before = paths::hits(Path::DeletedKeysSkipped);
            let listed = store.reader_at(0).unwrap().page(&store, &range, usize::MAX, usize::MAX, true).unwrap().kvs;
            assert!(listed == store.page(&range, 0, usize::MAX, usize::MAX, true).unwrap().kvs);
            assert_eq!(paths::hits(Path::DeletedKeysSkipped) > before, skips);
        }
    }

    /// Counts are those of a walk, whatever was written, deleted and made durable in between, in this life and the next, also where an older
    /// build wrote the rows.
    #[test]
    fn counts_are_those_of_a_walk() {
        let base = Arc::<MemEngine>::default();
        let open = || {
            Store::open(Arc::new(base.clone()) as Arc<dyn Engine>, FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false })
                .unwrap()
        };
        let (mut store, mut random, mut alive) = (open(), StdRng::seed_from_u64(7), std::collections::BTreeSet::new());
        let mut known = 0;
        for round in 0..60 {
            let mut write = store.write();
            match round % 6 {
                5 => {
                    let (start, end) = (key(random.random_range(0..50_000)), "3/02".to_owned());
                    let range = KeyRange { start: start.clone().into(), end: RangeEnd::Before(end.clone().into()) };
                    write.delete_range(&range).unwrap();
                    alive.retain(|key| *key < start || *key >= end);
                }
                _ => {
                    for _ in 0..1500 {
                        let key = key(random.random_range(0..50_000));
                        write.put(key.as_bytes(), b"", 0).unwrap();
                        alive.insert(key);
                    }
                }
            }
            write.finish();
            match round % 8 {
                1 | 4 | 6 => save(&store),
                7 => {
                    save(&store);
                    if round == 31 {
                        let mut batch = crate::engine::Batch::default();
                        let row = crate::engine::schema::sys::single(crate::engine::schema::sys::INTERVAL_COUNTS);
                        batch.delete(crate::engine::ColumnFamilyId::Sys, row);
                        base.write(batch).unwrap();
                    }
                    store = open();
                }
                _ => {}
            }
            for (start, end) in [("0", "\0"), ("1/", "10"), ("2/01", "4/03"), ("5/", "5/0001"), ("8", "9")] {
                let range = if end == "\0" { start.to_owned()..String::from("~") } else { start.to_owned()..end.to_owned() };
                assert_eq!(count(&store, start, end), alive.range(range).count() as i64, "{start} to {end} in round {round}");
            }
            let inner = KeyRange { start: "2".into(), end: RangeEnd::Before("6/04".into()) };
            if let Some(count) = store.with_rows(|rows| rows.counted(&inner, rows.revision())).unwrap() {
                assert_eq!(count, alive.range(String::from("2")..String::from("6/04")).count() as i64, "round {round}");
                known += 1;
            }
        }
        assert!(known > 50, "{known}");
    }
}
