//! Decides which incremental files a schedule no longer needs.

use super::history::marks_rollback;
use super::{Catalog, FullBackup, History, Segment, SegmentGraph};

impl History {
    /// Removes and returns the first `count` files, except those that separate a full backup from the files after a rollback.
    pub fn remove_expired(&mut self, count: usize) -> Vec<Segment> {
        let mut expired = std::mem::take(&mut self.graph).into_files();
        let mut kept = expired.split_off(count);
        kept.extend(expired.extract_if(.., |file| self.fulls.iter().any(|full| marks_rollback(file, full))));
        self.graph = SegmentGraph::new(kept);
        expired
    }
}

impl Catalog {
    /// Returns, for each history, how many of its first files have expired for `schedule`.
    ///
    /// Every time from `since_ms` on stays restorable. The default is the time of the oldest full
    /// backup of any schedule. Nothing is deleted while the schedule has no full backup.
    pub fn expired_files(&self, schedule: &str, since_ms: Option<i64>) -> Vec<usize> {
        let fulls = || self.histories.iter().flat_map(|history| &history.fulls).filter(|full| !full.is_missing);
        let own = || fulls().filter(|full| full.manifest.schedule.as_deref() == Some(schedule)).map(|full| full.manifest.time_ms);
        let scheduled = fulls().filter(|full| full.manifest.schedule.is_some()).map(|full| full.manifest.time_ms);
        let Some((oldest_ms, newest_ms)) = scheduled.min().zip(own().max()) else { return vec![0; self.histories.len()] };
        let since_ms = since_ms.unwrap_or(oldest_ms);
        let count = |history: &History| {
            let (files, end_ms) = (history.graph.files(), history.points().map(|(_, time_ms)| time_ms).max());
            let bases: Vec<&FullBackup> = history.fulls.iter().filter(|full| !full.is_missing).collect();
            let is_superseded = end_ms < Some(newest_ms);
            if is_superseded && history.spans().all(|span| span.until_ms < since_ms) {
                return files.len();
            }
            let first = bases.iter().rposition(|full| full.manifest.time_ms <= since_ms).unwrap_or(0);
            let needed = bases[first..].iter().map(|full| full.manifest.revision).min().unwrap_or(0);
            files.partition_point(|file| file.revision < needed)
        };
        self.histories.iter().map(count).collect()
    }
}
