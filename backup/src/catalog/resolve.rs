//! Selects the files that restore a requested state, or explains why none do.

use super::history::{History, Span};
use super::segment::{Chain, RESTART, Segment};
use super::{Catalog, FullBackup, format_time};

/// The requested state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget {
    /// The newest state.
    Newest,
    /// The state at a revision.
    Revision(i64),
    /// The state at a time, in Unix milliseconds.
    Time(i64),
}

/// The files that lead to a state.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    /// The full backup to load.
    pub full: FullBackup,
    /// The incremental files to replay, in order. The last one may extend past the target.
    pub segments: Vec<Segment>,
    /// Set if the target is later than all backups: the time at which they end.
    pub ends_early_ms: Option<i64>,
    /// Users and roles may have changed between the last file and the target.
    pub may_lack_auth: bool,
}

impl Catalog {
    /// Selects the files for `target`, from the history that was live at that point.
    ///
    /// # Errors
    /// If the backups do not hold that state. The message names the nearest restorable points.
    pub fn resolve(&self, target: RestoreTarget) -> Result<Selection, String> {
        let mut spans: Vec<Span<'_>> = self.histories.iter().flat_map(History::spans).collect();
        spans.sort_by_key(|span| (span.full.manifest.time_ms, span.full.manifest.revision, span.until_ms));
        let newest = spans.iter().max_by_key(|span| (span.last_write_ms, span.last_revision));
        let newest = newest.ok_or("the directory holds no full backup")?;
        let (span, ends_early_ms) = match target {
            RestoreTarget::Newest => (self.check_newest(newest)?, None),
            RestoreTarget::Revision(revision) => (at_revision(&spans, revision)?, None),
            RestoreTarget::Time(time_ms) if spans.iter().all(|span| span.until_ms < time_ms) => {
                let unreachable = |why| format!("cannot restore the state at {}: {why}", format_time(time_ms));
                (self.check_newest(newest).map_err(unreachable)?, Some(newest.until_ms))
            }
            RestoreTarget::Time(time_ms) => (at_time(&spans, time_ms)?, None),
        };
        self.check_unique(span, if ends_early_ms.is_some() { RestoreTarget::Newest } else { target })?;
        let may_lack_auth = matches!(target, RestoreTarget::Time(time_ms) if time_ms > span.auth_until_ms);
        Ok(Selection { full: span.full.clone(), segments: files_until(span, target), ends_early_ms, may_lack_auth })
    }

    /// Fails if the store has later writes that no full backup leads to.
    fn check_newest<'a>(&self, span: &'a Span<'a>) -> Result<&'a Span<'a>, String> {
        for history in &self.histories {
            check_later_chains(span, history, history.graph.chains())?;
        }
        Ok(span)
    }

    /// Fails if a cluster in another directory matches `target` too.
    fn check_unique(&self, span: &Span<'_>, target: RestoreTarget) -> Result<(), String> {
        let own = span.history;
        let period = |history: &History| {
            let times = || history.points().map(|(_, time_ms)| time_ms).chain(history.spans().map(|span| span.until_ms));
            times().min()..=times().max()
        };
        let matches = |other: &&History| match target {
            RestoreTarget::Revision(_) => false,
            RestoreTarget::Time(wanted) => period(other).contains(&Some(wanted)),
            // Of two clusters that ran side by side, the one that lasted longer need not be the wanted one.
            RestoreTarget::Newest => period(other).end() > period(own).start(),
        };
        match self
            .histories
            .iter()
            .filter(|other| other.directory != own.directory && other.cluster_id != own.cluster_id)
            .find(matches)
        {
            Some(other) => Err(format!(
                "two different clusters match, in {} and {}: give one of them as the location",
                own.directory, other.directory
            )),
            None => Ok(()),
        }
    }
}

/// Fails if one of the `chains` of `history` holds writes that are later than `span`.
pub(super) fn check_later_chains(span: &Span<'_>, history: &History, chains: impl Iterator<Item = Chain>) -> Result<(), String> {
    let is_same = history.cluster_id == span.history.cluster_id;
    let later = chains.filter(|chain| {
        let is_rolled_back = chain.first.previous == RESTART && chain.last.revision < span.last_revision;
        let has_other_data = !is_same || is_rolled_back || chain.last.revision > span.last_revision;
        has_other_data && chain.last.time_ms >= span.last_write_ms
    });
    let Some(after) = later.map(|chain| chain.first.after).min() else { return Ok(()) };
    let cause = match is_same {
        true if after > span.last_revision => missing(span, after),
        true => format!("the incremental file before revision {after} is missing"),
        false => format!("the cluster continued with ID {}", history.cluster_id),
    };
    let (revision, time) = (span.last_revision, format_time(span.until_ms));
    Err(format!("{cause}, and there is no newer full backup; revision {revision} can be restored, at {time}"))
}

fn at_time<'a>(spans: &'a [Span<'a>], time_ms: i64) -> Result<&'a Span<'a>, String> {
    let (earlier, later) = spans.split_at(spans.partition_point(|span| span.full.manifest.time_ms <= time_ms));
    earlier.iter().rfind(|span| span.until_ms >= time_ms).ok_or_else(|| {
        let before = earlier.iter().map(|span| (span.until_ms, span.last_revision)).max();
        let after = later.first().map(|span| (span.full.manifest.time_ms, span.full.manifest.revision));
        not_covered(time_ms, before.into_iter().chain(after))
    })
}

/// Returns the error for a time that no backup covers. `nearest` holds times and revisions.
pub fn not_covered(time_ms: i64, nearest: impl IntoIterator<Item = (i64, i64)>) -> String {
    let points: Vec<_> =
        nearest.into_iter().map(|(time_ms, revision)| format!("{} (revision {revision})", format_time(time_ms))).collect();
    format!("no backup holds the state at {}; nearest restorable points: {}", format_time(time_ms), points.join(" and "))
}

fn at_revision<'a>(spans: &'a [Span<'a>], wanted: i64) -> Result<&'a Span<'a>, String> {
    let mut holders = spans.iter().rev().filter(|span| (span.full.manifest.revision..=span.last_revision).contains(&wanted));
    if let Some(span) = holders.next() {
        return holders.find(|other| other.history.cluster_id != span.history.cluster_id).map_or(Ok(span), |other| {
            Err(format!(
                "the histories of {} and {} both have revision {wanted}: name one of these backups",
                other.full.name, span.full.name
            ))
        });
    }
    let Some(span) = spans.iter().rfind(|span| span.full.manifest.revision <= wanted) else {
        let oldest = spans[0].full.manifest.revision;
        return Err(format!("the oldest full backup is at revision {oldest}, after the wanted revision {wanted}"));
    };
    Err(match span.history.graph.chains().map(|chain| chain.first.after).filter(|after| *after > span.last_revision).min() {
        Some(after) => missing(span, after),
        None => format!("the incremental files end at revision {}, before the wanted revision {wanted}", span.last_revision),
    })
}

fn missing(span: &Span<'_>, last_missing: i64) -> String {
    format!("the incremental files for revisions {} to {last_missing} are missing", span.last_revision + 1)
}

fn files_until(span: &Span<'_>, target: RestoreTarget) -> Vec<Segment> {
    let start = span.full.manifest.revision;
    let files = span.last_file.into_iter().flat_map(|last| span.history.graph.ancestors(last));
    let mut files: Vec<Segment> = files.take_while(|file| file.revision >= start).collect();
    files.reverse();
    let needed = match target {
        RestoreTarget::Newest => None,
        RestoreTarget::Revision(wanted) => files.iter().position(|file| file.after.max(start) >= wanted && file.revision > wanted),
        // The first file that ends later may begin earlier.
        RestoreTarget::Time(wanted) => files.iter().position(|file| file.time_ms > wanted).map(|index| index + 1),
    };
    files.truncate(needed.unwrap_or(usize::MAX));
    files
}
