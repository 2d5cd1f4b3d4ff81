//! The backups of one cluster ID in one directory, and the periods that they can restore.

use super::segment::{Chain, RESTART, Segment, SegmentGraph};
use super::{Coverage, FullBackup, format_time};
use crate::restore_plan::RestoreWindow;

/// The backups of one cluster ID in one directory. A restore or a quorum recovery starts a new history.
#[derive(Debug, Default)]
pub struct History {
    /// The directory, ending in a slash.
    pub directory: String,
    /// The cluster ID, in hexadecimal.
    pub cluster_id: String,
    /// The full backups, oldest first.
    pub fulls: Vec<FullBackup>,
    /// The incremental files.
    pub graph: SegmentGraph,
    /// The incremental agent's last record.
    pub coverage: Option<Coverage>,
}

/// The period that one full backup and its incremental files can restore.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span<'a> {
    pub history: &'a History,
    pub full: &'a FullBackup,
    pub last_file: Option<Segment>,
    pub last_revision: i64,
    /// The entry clock at the last state.
    pub last_write_ms: i64,
    /// The last state is known to have lasted until this time.
    pub until_ms: i64,
    /// The same for users and roles, which change without a new revision.
    pub auth_until_ms: i64,
}

impl History {
    /// Returns one span for each full backup, oldest first.
    pub(super) fn spans(&self) -> impl Iterator<Item = Span<'_>> {
        self.fulls.iter().enumerate().map(|(index, full)| {
            let abandoned_ms = self.abandoned_ms(full).unwrap_or(i64::MAX);
            let chains = self.graph.chains().filter(|chain| chain.last.time_ms < abandoned_ms && continues(chain, full));
            let last_file =
                chains.max_by_key(|chain| (chain.last.revision, chain.last.time_ms, chain.length)).map(|chain| chain.last);
            let last_revision = last_file.map_or(full.manifest.revision, |file| file.revision);
            let last_write_ms = last_file.map_or(0, |file| file.time_ms).max(full.manifest.time_ms);
            // A later backup of the same revision proves that no key changed in between.
            let later = self.fulls[index..].iter().map(|later| &later.manifest).take_while(|later| later.revision <= last_revision);
            let idle = later.filter(|later| later.revision == last_revision);
            let coverage = self.coverage.iter().filter(|coverage| {
                Segment::parse(&coverage.file).is_some_and(|file| file.revision == last_revision && file.time_ms <= last_write_ms)
            });
            let unchanged = idle.clone().filter(|later| later.time_ms <= last_write_ms).map(|later| later.covered_ms);
            let auth_until_ms = unchanged.chain(coverage.map(|coverage| coverage.covered_ms)).fold(last_write_ms, i64::max);
            let until_ms = idle.map(|later| later.time_ms.max(later.covered_ms)).fold(auth_until_ms, i64::max);
            Span { history: self, full, last_file, last_revision, last_write_ms, until_ms, auth_until_ms }
        })
    }

    /// Returns the time of the first file after a rollback that abandoned the state in `full`.
    pub fn abandoned_ms(&self, full: &FullBackup) -> Option<i64> {
        self.graph.chains().filter(|chain| marks_rollback(&chain.first, full)).map(|chain| chain.first.time_ms).min()
    }

    /// Returns the restorable periods, oldest first. The time between two windows is a gap.
    pub fn windows(&self) -> Vec<RestoreWindow> {
        let mut merged: Vec<Span<'_>> = Vec::new();
        for span in self.spans().filter(|span| !span.full.is_missing) {
            match merged.last_mut() {
                Some(last) if span.full.manifest.time_ms <= last.until_ms => {
                    last.until_ms = last.until_ms.max(span.until_ms);
                    last.last_revision = last.last_revision.max(span.last_revision);
                }
                _ => merged.push(span),
            }
        }
        let window = |span: Span<'_>| RestoreWindow {
            cluster_id: self.cluster_id.clone(),
            from: format_time(span.full.manifest.time_ms),
            until: format_time(span.until_ms),
            first_revision: span.full.manifest.revision,
            last_revision: span.last_revision,
        };
        merged.into_iter().map(window).collect()
    }

    /// Returns the revisions and times of the full backups and of both ends of each chain.
    pub(super) fn points(&self) -> impl Iterator<Item = (i64, i64)> {
        let files = self.graph.chains().flat_map(|chain| [chain.first, chain.last]).map(|file| (file.revision, file.time_ms));
        self.fulls.iter().map(|full| (full.manifest.revision, full.manifest.time_ms)).chain(files)
    }
}

/// Returns true if `chain` holds the writes that followed `full`. A cluster whose disks were rolled
/// back keeps its ID and reuses revisions, so the times must agree too.
fn continues(Chain { first, last, .. }: &Chain, full: &FullBackup) -> bool {
    let (revision, time_ms) = (full.manifest.revision, full.manifest.time_ms);
    let is_earlier_history = last.revision > revision && last.time_ms < time_ms;
    (first.after..=last.revision).contains(&revision) && !is_earlier_history
}

/// Returns true if `file` shows that a rollback abandoned the state in `full`. No later file continues that backup.
pub(super) fn marks_rollback(file: &Segment, full: &FullBackup) -> bool {
    file.previous == RESTART && file.revision < full.manifest.revision && file.time_ms > full.manifest.time_ms
}
