//! Decides which incremental files a schedule no longer needs.

use std::collections::HashSet;

use super::line::Line;
use super::{Catalog, Manifest, RESTART, Segment, SegmentGraph, coverage_name, epoch_record_name, segment_directory};

impl Catalog {
    /// Removes the files and records of `directory` that have expired for `schedule`, and returns their names.
    ///
    /// Every time from `since_ms` on stays restorable. By default, every time from the oldest full backup of any
    /// schedule on does. Nothing expires while the schedule has no full backup.
    pub fn remove_expired(
        &mut self,
        directory: &str,
        schedule: &str,
        since_ms: Option<i64>,
    ) -> impl Iterator<Item = String> + use<> {
        let needed = self.needed_files(directory, schedule, since_ms);
        let mut expired = Vec::new();
        for history in self.histories.iter_mut().filter(|history| history.directory == directory) {
            let Some(needed) = &needed else { break };
            let files = std::mem::take(&mut history.graph).into_files().into_iter();
            let (kept, files): (Vec<Segment>, Vec<Segment>) = files.partition(|file| needed.contains(&(file.revision, file.own)));
            let mut epochs: HashSet<u64> = kept.iter().map(|file| file.position.epoch).chain([0]).collect();
            let place = segment_directory(directory, &history.cluster_id);
            let ended = files.iter().filter(|file| epochs.insert(file.position.epoch));
            let mut records: Vec<String> = ended.map(|file| epoch_record_name(&place, file.position)).collect();
            if history.coverage.take_if(|record| Segment::parse(&record.file).is_some_and(|file| files.contains(&file))).is_some() {
                records.push(coverage_name(directory, &history.cluster_id));
            }
            history.graph = SegmentGraph::new(kept);
            expired.push(files.into_iter().map(move |file| format!("{place}{file}")).chain(records));
        }
        expired.into_iter().flatten()
    }

    /// Returns the revision and the hash of each file to keep, or `None` to keep all.
    fn needed_files(&self, directory: &str, schedule: &str, since_ms: Option<i64>) -> Option<HashSet<(i64, u64)>> {
        let timeline = self.timeline_of(directory);
        let usable = || {
            timeline
                .lines
                .iter()
                .flat_map(|line| line.fulls().map(move |(_, full)| (line, full)))
                .filter(|(_, full)| full.is_usable())
        };
        let own = usable().filter(|(_, full)| full.manifest.schedule.as_deref() == Some(schedule));
        let (current, newest) = own.max_by_key(|(line, full)| (full.manifest.sequence, full.manifest.seen_ms(), line.end_ms()))?;
        let scheduled = usable().filter(|(_, full)| full.manifest.schedule.is_some()).map(|(_, full)| full.manifest.seen_ms());
        let oldest_ms = since_ms.or(scheduled.min())?;
        let first_needed = |line: &Line<'_>| {
            let bases: Vec<&Manifest> = line.fulls().filter(|(_, full)| full.is_usable()).map(|(_, full)| &full.manifest).collect();
            if let Some(oldest) = bases.iter().find(|base| since_ms.is_none() && base.schedule.is_some()) {
                return oldest.revision;
            }
            let is_superseded = match timeline.is_on(line, current) {
                true => line.head.revision < newest.manifest.revision,
                false => !timeline.is_on(current, line) && timeline.is_later(current, line),
            };
            // Distrusted times count too, because this host's clock may be the wrong one.
            let times = (0..line.points.len()).map(|at| line.state(at).time_ms).chain(bases.iter().map(|base| base.seen_ms()));
            if is_superseded && times.fold(line.end_ms(), i64::max) < oldest_ms {
                return i64::MAX;
            }
            // A wrong clock may have dated a later backup earlier, or an earlier one after the newest.
            let dated = bases.iter().filter(|base| base.seen_ms() <= newest.manifest.seen_ms());
            dated.take_while(|base| base.seen_ms() <= oldest_ms).last().or(bases.first()).map_or(0, |base| base.revision)
        };
        let needed = timeline.lines.iter().flat_map(|line| {
            let first = first_needed(line);
            // Without ancestry, only this mark separates an abandoned backup from the files after a rollback.
            let keeps_mark = line.history.fulls.iter().any(|full| !full.manifest.position().is_known());
            let is_needed = move |file: &&Segment| file.revision >= first || (keeps_mark && file.previous == RESTART);
            line.points.iter().filter_map(|point| point.file()).filter(is_needed)
        });
        Some(needed.map(|file| (file.revision, file.own)).collect())
    }
}
