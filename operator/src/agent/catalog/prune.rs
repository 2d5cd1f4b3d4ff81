//! Decides which incremental files a schedule no longer needs.

use super::history::is_later_history;
use super::{Catalog, FullBackup, History};

impl Catalog {
    /// Returns, for each history, how many of its first files `schedule` can delete.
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
            let needed = keep_rollback_marks(history, needed);
            files.partition_point(|file| file.revision < needed)
        };
        self.histories.iter().map(count).collect()
    }
}

/// Lowers `needed`, the revision from which files are kept, to keep the first file after a rollback.
/// Without that file, the rest of its chain would appear to continue a backup of the abandoned history.
fn keep_rollback_marks(history: &History, needed: i64) -> i64 {
    let mut chains: Vec<_> = history.graph.chains().collect();
    chains.sort_by_key(|chain| std::cmp::Reverse(chain.first.revision));
    chains.iter().fold(needed, |needed, chain| {
        let Some(abandoned) =
            history.fulls.iter().filter(|full| is_later_history(chain, full)).map(|full| full.manifest.revision).max()
        else {
            return needed;
        };
        let mut kept = history.graph.ancestors(chain.last).take_while(|file| file.revision >= needed);
        if kept.any(|file| file.after <= abandoned) { needed.min(chain.first.revision) } else { needed }
    })
}
