//! Advances the entry clock, and records when revisions were written, so that incremental backups
//! can date a backlog.
//!
//! The entry clock is divided into intervals of [`TIME_RESOLUTION_MS`]. The first entry of each
//! interval writes a mark, also after a step backward. Every mark is true by itself, so a missing
//! one only loses precision.
//!
//! Releases up to 0.3.0 never set the clock back. Members of one cluster can therefore disagree on
//! it, and nothing that they compare may depend on it.

use crate::engine::EngineError;
use crate::engine::schema::sys;
use crate::mvcc::Store;
use bytes::Bytes;
use quorate_proto::segment::{MAX_CLOCK_SKEW_MS, TIME_RESOLUTION_MS};

const PRUNE_INTERVAL_MS: i64 = 60_000;
/// Exceeds the number of marks that one `PRUNE_INTERVAL_MS` adds.
const MAX_PRUNED_MARKS: usize = 1000;
/// Marks of compacted revisions stay this long, because a backup agent may still read those revisions.
const MIN_AGE_MS: u64 = 3_600_000;

/// The boundary between two revisions on the entry clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeMark {
    pub revision: i64,
    /// `revision` was written at or before this time.
    pub until_ms: i64,
    /// Later revisions were written at or after this time.
    pub next_ms: i64,
}

impl TimeMark {
    fn decode((key, value): &(Bytes, Bytes)) -> Option<Self> {
        let number = |bytes: &[u8]| bytes.try_into().ok().map(i64::from_be_bytes);
        Some(Self { revision: number(key.get(1..)?)?, until_ms: number(value.get(..8)?)?, next_ms: number(value.get(8..)?)? })
    }
}

/// Returns the entry clock after an entry that its leader stamped with `stamp_ms`; 0 is no stamp.
/// Runs before the entry is applied.
///
/// The clock ignores a step backward of up to [`MAX_CLOCK_SKEW_MS`], as between two leaders. It
/// follows a larger one, so that it recovers from a clock that was ahead.
pub(super) fn advance_clock(store: &Store, clock_ms: i64, stamp_ms: i64) -> Result<i64, EngineError> {
    if stamp_ms == 0 || (clock_ms.saturating_sub(MAX_CLOCK_SKEW_MS)..=clock_ms).contains(&stamp_ms) {
        return Ok(clock_ms);
    }
    record(store, clock_ms, stamp_ms)?;
    Ok(stamp_ms)
}

fn record(store: &Store, old_ms: i64, new_ms: i64) -> Result<(), EngineError> {
    // An interval includes its end, so a restore to a whole second is exact.
    let is_new = |interval_ms: i64| new_ms.saturating_sub(1) / interval_ms != old_ms.saturating_sub(1) / interval_ms;
    if !is_new(TIME_RESOLUTION_MS) {
        return Ok(());
    }
    let key = sys::time_mark(store.revision());
    let known = store.sys_get(&key)?.and_then(|value| TimeMark::decode(&(key.clone(), value)));
    let until_ms = known.map_or(old_ms, |mark| mark.until_ms);
    store.put_sys(key, Some([until_ms.to_be_bytes(), new_ms.to_be_bytes()].concat().into()));
    if is_new(PRUNE_INTERVAL_MS) && store.compact_revision() > 0 {
        for row in store.sys_scan(&sys::time_mark(0), &sys::time_mark(store.compact_revision()), MAX_PRUNED_MARKS)? {
            // Marks in the future would otherwise stay, and fill every scan.
            if TimeMark::decode(&row).is_none_or(|mark| mark.next_ms.abs_diff(new_ms) > MIN_AGE_MS) {
                store.put_sys(row.0, None);
            }
        }
    }
    Ok(())
}

/// Returns the marks from revision `first` on, up to and including the first mark at or after `last`.
pub fn read(store: &Store, first: i64, last: i64) -> Result<Vec<TimeMark>, EngineError> {
    let mut rows = match first < last {
        true => store.sys_scan(&sys::time_mark(first), &sys::time_mark(last), usize::MAX)?,
        false => Vec::new(),
    };
    rows.extend(store.sys_scan(&sys::time_mark(last), &sys::tag_range(sys::TIME_MARK).1, 1)?);
    Ok(rows.iter().filter_map(TimeMark::decode).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Batch, ColumnFamilyId, Engine, MemEngine};
    use crate::mvcc::FlushPolicy;

    #[test]
    fn marks_bound_each_revision_and_are_pruned_when_compacted_and_old() {
        let (engine, mut batch) = (MemEngine::new(), Batch::default());
        batch.put(ColumnFamilyId::Sys, sys::single(sys::COMPACT), 3_i64.to_be_bytes().to_vec());
        engine.write(batch).unwrap();
        let store = Store::open(std::sync::Arc::new(engine), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let mut clock = 900;
        let mut entry = |revision: i64, time_ms: i64| {
            record(&store, std::mem::replace(&mut clock, time_ms), time_ms).unwrap();
            store.replayed(revision);
            read(&store, 0, 9).unwrap().iter().map(|mark| (mark.revision, mark.until_ms, mark.next_ms)).collect::<Vec<_>>()
        };
        assert_eq!(entry(2, 1000), []);
        assert_eq!(entry(2, 1001), [(2, 1000, 1001)]);
        assert_eq!(entry(3, 5000), [(2, 1000, 5000)]);
        assert_eq!(entry(4, 70_000), [(2, 1000, 5000), (3, 5000, 70_000)]);
        assert_eq!(entry(5, 9_000_000), [(3, 5000, 70_000), (4, 70_000, 9_000_000)]);
        store.compact(5).unwrap();
        assert_eq!(entry(6, 80_000), [(3, 5000, 70_000), (5, 9_000_000, 80_000)]);
    }

    #[test]
    fn clock_follows_only_a_large_step_backward() {
        let store =
            Store::open(std::sync::Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let clocks = [10_001, 9999, 8000, 0, 7999].map(|stamp_ms| advance_clock(&store, 10_000, stamp_ms).unwrap());
        assert_eq!(clocks, [10_001, 10_000, 10_000, 10_000, 7999]);
    }
}
