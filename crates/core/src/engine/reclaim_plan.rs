//! Decides which SST file of the `log` column family to rewrite next.
//!
//! A sweep only writes tombstones. RocksDB schedules compactions by the number of tombstones, so it
//! does not notice a few large dead values among many small live ones. The [`Ledger`] therefore
//! tracks the dead bytes of each file. A file is rewritten when 80% of it is dead, or when it is
//! the worst file and more than 9% of the store is garbage. The newest files rank lower, because
//! the next sweep usually deletes most of their remaining rows.
//!
//! The ledger is only in memory. The total garbage is always known exactly, so the planner measures
//! files whenever the ledger cannot explain it, such as after a restart.

use std::collections::HashMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

const MIB: u64 = 1 << 20;
/// The garbage above which the worst file is rewritten: a share of the store, and a minimum.
const MAX_GARBAGE_PERCENT: u64 = 9;
const MIN_EXCESS_BYTES: u64 = 8 * MIB;
/// No file with less garbage is rewritten, which bounds the bytes written per byte freed.
const MIN_DEAD_PERCENT: u64 = 7;
/// A file with this share and this amount of garbage is always rewritten.
const MOSTLY_DEAD_PERCENT: u64 = 80;
const MIN_DEAD_BYTES: u64 = MIB;
/// Among this many newest files, the garbage of a file is weighted by its age.
const YOUNG_FILES: usize = 12;
/// At least this many adjacent small files are merged.
const MERGED_FILES: usize = 4;
/// The free space that a rewrite leaves for the WAL and for RocksDB's metadata.
pub(super) const MARGIN_BYTES: u64 = 4 * MIB;
/// The space of two WAL segments and the largest checkpoint.
const WRITE_RESERVE_BYTES: u64 = (64 + 32) * MIB;

/// An SST file. `start` and `end` are its first and last key.
#[derive(Clone, Debug)]
pub(super) struct Table {
    pub name: String,
    pub start: Vec<u8>,
    pub end: Vec<u8>,
    pub bytes: u64,
}

impl Table {
    pub fn is_among(&self, tables: &[Self]) -> bool {
        tables.iter().any(|table| table.name == self.name)
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        self.start <= other.end && other.start <= self.end
    }
}

/// Returns those of `tables` that overlap `other`. `tables` must be disjoint and in key order.
pub(super) fn overlapping<'a>(tables: &'a [Table], other: &Table) -> &'a [Table] {
    let rest = &tables[tables.partition_point(|table| table.end < other.start)..];
    &rest[..rest.partition_point(|table| table.start <= other.end)]
}

/// The column family and its disk at one moment.
pub(super) struct Observation {
    /// The files that hold values, in key order.
    pub tables: Arc<[Table]>,
    /// The uncompressed size of all rows in all files, and of the dead rows among them.
    pub raw_bytes: u64,
    pub garbage_bytes: u64,
    pub free_bytes: u64,
    /// Whether a view is open. A rewrite keeps the rows that a view can read.
    pub has_views: bool,
}

impl Observation {
    pub fn has_excess_garbage(&self) -> bool {
        self.garbage_bytes > MIN_EXCESS_BYTES.max(self.raw_bytes / 100 * MAX_GARBAGE_PERCENT)
    }

    /// Returns the free space that writes need while the largest file is rewritten.
    pub fn reserve_bytes(&self) -> u64 {
        WRITE_RESERVE_BYTES + self.tables.iter().map(|table| table.bytes).fold(target_file_bytes(self.disk_bytes()), u64::max)
    }

    /// Returns the sizes for a rewrite that ends before the file at `end`.
    ///
    /// A file is only about as large as all newer data together. Recent rows are often deleted soon,
    /// and each sweep would otherwise rewrite the large file that the previous rewrite put them in.
    pub fn file_sizes(&self, end: usize) -> FileSizes {
        let usual = FileSizes::of_store(self.disk_bytes());
        let newer_bytes: u64 = self.tables[end..].iter().map(|table| table.bytes).sum();
        FileSizes { output_bytes: newer_bytes.next_power_of_two().clamp(target_file_bytes(0), usual.output_bytes), ..usual }
    }

    fn disk_bytes(&self) -> u64 {
        self.tables.iter().map(|table| table.bytes).sum()
    }
}

/// Returns the largest size of rewritten files in a store of `disk_bytes`. It also bounds the extra space
/// of one compaction.
///
/// Larger stores get larger files, so that the number of tombstone files stays below about 256.
/// The first rewrite after a sweep writes and syncs all of them, while checkpoints wait.
pub(super) fn target_file_bytes(disk_bytes: u64) -> u64 {
    (disk_bytes / 256).next_power_of_two().clamp(16 * MIB, 128 * MIB)
}

/// The sizes that bound one compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FileSizes {
    /// The values that one tombstone file covers. A rewrite of any of them rewrites them all.
    pub span_bytes: u64,
    /// The size of the files that a rewrite produces.
    pub output_bytes: u64,
}

impl FileSizes {
    /// Returns the sizes for old rows in a store of `disk_bytes`.
    pub fn of_store(disk_bytes: u64) -> Self {
        let bytes = target_file_bytes(disk_bytes);
        Self { span_bytes: bytes, output_bytes: bytes }
    }
}

/// The next step. Indexes refer to [`Observation::tables`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Plan {
    Rewrite(Range<usize>),
    Measure(usize),
    /// There is too much garbage, and the cheapest useful rewrite needs this many free bytes.
    NeedsSpace(u64),
    Nothing,
}

#[derive(Clone, Copy, Default)]
struct Entry {
    /// The dead bytes on disk at the last measurement.
    measured: Option<u64>,
    /// The uncompressed size of the rows that were deleted since then.
    deleted: u64,
}

/// The dead bytes of each file, by file name.
#[derive(Default)]
pub(super) struct Ledger {
    entries: HashMap<String, Entry>,
    /// The deleted bytes that views can still read, by the IDs of those views.
    pinned: HashMap<RangeInclusive<u64>, HashMap<String, u64>>,
}

impl Ledger {
    /// Records the deletion of the row `key`, which had `bytes` before compression. `views` spans
    /// the IDs of the views that can read the row.
    pub fn record_deletion(&mut self, tables: &[Table], key: &[u8], bytes: u64, views: Option<RangeInclusive<u64>>) {
        let before = &tables[..tables.partition_point(|table| table.start.as_slice() <= key)];
        let Some(table) = before.last().filter(|table| key <= table.end.as_slice()) else { return };
        *match views {
            Some(views) => self.pinned.entry(views).or_default().entry(table.name.clone()).or_default(),
            None => &mut self.entries.entry(table.name.clone()).or_default().deleted,
        } += bytes;
    }

    /// Records that a rewrite of `table` would produce `live_bytes`.
    pub fn record_measurement(&mut self, table: &Table, live_bytes: u64) {
        self.entries.insert(table.name.clone(), Entry { measured: Some(table.bytes.saturating_sub(live_bytes)), deleted: 0 });
    }

    /// Counts the rows that none of `open_views` can read as dead, and removes the entries of files
    /// that no longer exist.
    pub fn update(&mut self, tables: &[Table], open_views: &[u64]) {
        let released = self.pinned.extract_if(|views, _| !open_views.iter().any(|id| views.contains(id)));
        for (name, bytes) in released.flat_map(|(_, files)| files) {
            self.entries.entry(name).or_default().deleted += bytes;
        }
        self.entries = tables.iter().filter_map(|table| self.entries.remove_entry(&table.name)).collect();
    }

    pub fn plan(&self, seen: &Observation) -> Plan {
        let tables = &seen.tables;
        let entry = |at: usize| self.entries.get(&tables[at].name).copied().unwrap_or_default();
        let compression = (seen.disk_bytes() as f64 / seen.raw_bytes.max(1) as f64).min(1.0);
        let dead = |at: usize| {
            let Entry { measured, deleted } = entry(at);
            tables[at].bytes.min(measured.unwrap_or(0) + (deleted as f64 * compression) as u64)
        };
        let percent = |at: usize, bytes: u64| bytes.saturating_mul(100) / tables[at].bytes.max(1);
        let needed = |at: usize| tables[at].bytes - dead(at) + MARGIN_BYTES;
        let share = |at: usize| percent(at, dead(at));
        let is_mostly_dead = |at: usize| share(at) >= MOSTLY_DEAD_PERCENT && dead(at) >= MIN_DEAD_BYTES;
        let is_due = |at: &usize| is_mostly_dead(*at) || (share(*at) >= MIN_DEAD_PERCENT && seen.has_excess_garbage());
        let weight = |at: usize| if is_mostly_dead(at) { YOUNG_FILES } else { YOUNG_FILES.min(tables.len() - at) };
        let due = || (0..tables.len()).filter(is_due);
        if let Some(at) = due().filter(|at| needed(*at) <= seen.free_bytes).max_by_key(|at| share(*at) * weight(*at) as u64) {
            return Plan::Rewrite(at..at + 1);
        }
        // A measurement also counts the rows that a view keeps, which no rewrite can free.
        if seen.has_excess_garbage() && !seen.has_views {
            let is_uncertain = |at: &usize| entry(*at).measured.is_none() || percent(*at, entry(*at).deleted) >= MIN_DEAD_PERCENT;
            // The newest files have the most garbage.
            if let Some(at) = (0..tables.len()).rfind(is_uncertain) {
                return Plan::Measure(at);
            }
            if let Some(bytes) = due().map(needed).min() {
                return Plan::NeedsSpace(bytes);
            }
        }
        let bytes = |run: &Range<usize>| tables[run.clone()].iter().map(|table| table.bytes).sum::<u64>();
        let max_merged = (target_file_bytes(seen.disk_bytes()) / 2).min(seen.free_bytes.saturating_sub(MARGIN_BYTES));
        // A run that fits one output file is merged only once.
        let is_small = |run: &Range<usize>| bytes(run) <= max_merged && bytes(run) <= seen.file_sizes(run.end).output_bytes / 2;
        // A merge often rewrites a large neighbour too, so young files wait until more of them can join.
        let start = (0..tables.len().saturating_sub(YOUNG_FILES - 1)).find(|at| is_small(&(*at..at + MERGED_FILES)));
        let run = start.and_then(|start| (start + MERGED_FILES..=tables.len()).map(|end| start..end).take_while(is_small).last());
        run.map_or(Plan::Nothing, Plan::Rewrite)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a store of incompressible values, in which file `n` holds the key `[n]`.
    fn store(file_mib: &[u64], garbage_mib: u64) -> Observation {
        let table = |(n, mib): (u8, &u64)| Table { name: n.to_string(), start: vec![n], end: vec![n], bytes: mib * MIB };
        let tables = (0..).zip(file_mib).map(table).collect();
        let raw_bytes = file_mib.iter().sum::<u64>() * MIB;
        Observation { tables, raw_bytes, garbage_bytes: garbage_mib * MIB, free_bytes: u64::MAX, has_views: false }
    }

    fn ledger(seen: &Observation, deleted_mib: &[u64]) -> Ledger {
        let mut ledger = Ledger::default();
        (0..).zip(deleted_mib).for_each(|(n, mib)| ledger.record_deletion(&seen.tables, &[n], mib * MIB, None));
        ledger
    }

    #[test]
    fn reserve_covers_a_rewrite_of_the_largest_file() {
        assert_eq!([&[][..], &[1, 2], &[32, 128, 16]].map(|files| store(files, 0).reserve_bytes() / MIB), [112, 112, 224]);
        assert_eq!(store(&[32; 200], 0).reserve_bytes() / MIB, 128);
    }

    #[test]
    fn recent_rows_of_a_large_store_are_rewritten_into_small_files() {
        let sizes = |seen: &Observation, ends: [usize; 4]| {
            ends.map(|end| seen.file_sizes(end)).map(|sizes| (sizes.span_bytes / MIB, sizes.output_bytes / MIB))
        };
        let large = store(&[&[128; 160][..], &[40, 12, 12]].concat(), 0);
        assert_eq!(sizes(&large, [1, 160, 162, 163]), [(128, 128), (128, 64), (128, 16), (128, 16)]);
        assert_eq!(sizes(&store(&[16; 100], 0), [1, 50, 99, 100]), [(16, 16); 4]);
    }

    #[test]
    fn overlapping_tables_include_those_that_only_touch_the_range() {
        let tables = store(&[1; 4], 0).tables;
        for (start, end) in [(&[0][..], &[9][..]), (&[1], &[2]), (&[1, 0], &[1, 9]), (&[], &[0]), (&[3, 0], &[9])] {
            let range = Table { name: String::new(), start: start.to_vec(), end: end.to_vec(), bytes: 0 };
            let expected = tables.iter().filter(|table| table.overlaps(&range)).map(|table| &table.name);
            assert!(overlapping(&tables, &range).iter().map(|table| &table.name).eq(expected), "{range:?}");
        }
    }

    #[test]
    fn only_mostly_dead_files_are_rewritten_while_the_garbage_is_small() {
        let seen = store(&[32; 20], 55);
        assert_eq!(ledger(&seen, &[1, 25, 8]).plan(&seen), Plan::Nothing);
        assert_eq!(ledger(&seen, &[1, 26, 28]).plan(&seen), Plan::Rewrite(2..3));
    }

    #[test]
    fn worst_file_is_rewritten_when_the_garbage_exceeds_its_share() {
        let seen = store(&[32; 4], 14);
        assert_eq!(ledger(&seen, &[3, 6, 5]).plan(&seen), Plan::Rewrite(1..2));
    }

    #[test]
    fn young_file_waits_for_older_ones_unless_it_is_mostly_dead() {
        let seen = store(&[32; 14], 50);
        for (old_mib, young_mib, expected) in [(6, 21, 0), (6, 26, 12), (2, 21, 12)] {
            let mut deleted_mib = [2; 14];
            (deleted_mib[0], deleted_mib[12]) = (old_mib, young_mib);
            assert_eq!(ledger(&seen, &deleted_mib).plan(&seen), Plan::Rewrite(expected..expected + 1));
        }
    }

    #[test]
    fn unexplained_garbage_is_measured_from_the_newest_file_and_only_once() {
        let (mut seen, mut ledger) = (store(&[32; 3], 30), Ledger::default());
        for at in [2, 1, 0] {
            assert_eq!(ledger.plan(&seen), Plan::Measure(at));
            ledger.record_measurement(&seen.tables[at], 32 * MIB);
        }
        assert_eq!(ledger.plan(&seen), Plan::Nothing);
        seen.has_views = true;
        assert_eq!(Ledger::default().plan(&seen), Plan::Nothing);
    }

    #[test]
    fn incompressible_garbage_in_a_compressible_store_is_measured_again() {
        let seen = Observation { raw_bytes: 3200 * MIB, ..store(&[32], 400) };
        let mut ledger = Ledger::default();
        ledger.record_measurement(&seen.tables[0], 32 * MIB);
        ledger.record_deletion(&seen.tables, &[0], 20 * MIB, None);
        assert_eq!(ledger.plan(&seen), Plan::Measure(0));
    }

    #[test]
    fn full_disk_starts_with_a_file_whose_live_rows_fit() {
        let mut seen = Observation { free_bytes: 10 * MIB, ..store(&[128, 16], 110) };
        let mut ledger = Ledger::default();
        [28, 6].iter().zip(seen.tables.iter()).for_each(|(live, table)| ledger.record_measurement(table, live * MIB));
        assert_eq!(ledger.plan(&seen), Plan::Rewrite(1..2));
        seen.free_bytes = 9 * MIB;
        assert_eq!(ledger.plan(&seen), Plan::NeedsSpace(10 * MIB));
    }

    #[test]
    fn rows_count_as_dead_only_after_their_views_have_closed() {
        let (seen, mut ledger) = (Observation { has_views: true, ..store(&[32], 30) }, Ledger::default());
        ledger.record_deletion(&seen.tables, &[0], 30 * MIB, Some(6..=7));
        for (open_views, plan) in [([5, 7], Plan::Nothing), ([5, 8], Plan::Rewrite(0..1))] {
            ledger.update(&seen.tables, &open_views);
            assert_eq!(ledger.plan(&seen), plan);
        }
    }

    #[test]
    fn files_are_not_merged_if_the_rewrite_would_split_them_again() {
        let plan = |newer_mib: u64| Ledger::default().plan(&store(&[&[128; 160][..], &[16; 4], &[newer_mib; 8]].concat(), 0));
        assert_eq!(plan(3), Plan::Nothing);
        assert_eq!(plan(16), Plan::Rewrite(160..164));
    }

    #[test]
    fn adjacent_small_files_are_merged_once_the_first_is_old() {
        let plan = |file_mib: &[u64], newer: usize| Ledger::default().plan(&store(&[file_mib, &vec![16; newer]].concat(), 0));
        assert_eq!(plan(&[16, 1, 1, 1, 16, 1], 12), Plan::Nothing);
        assert_eq!(plan(&[16, 5, 1, 1, 1], 7), Plan::Nothing);
        assert_eq!(plan(&[16, 5, 1, 1, 1], 8), Plan::Rewrite(1..5));
        assert_eq!(plan(&[1; 12], 0), Plan::Rewrite(0..8));
    }
}
