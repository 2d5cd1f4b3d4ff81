//! Selects the files that restore a requested state, or explains why none do.

use super::kinship::UNRECORDED_RETENTION_MS;
use super::line::{Line, Period, Point, State};
use super::timeline::Timeline;
use super::{Catalog, FullBackup, Manifest, RESTART, Segment, format_time};

/// The requested state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestoreTarget {
    /// The newest state.
    #[default]
    Newest,
    /// The state at a revision.
    Revision(i64),
    /// The state at a time, in Unix milliseconds.
    Time(i64),
}

/// The user's choice among the branches of a history.
#[derive(Clone, Copy, Debug, Default)]
pub enum Choice<'a> {
    #[default]
    None,
    /// The branches that pass through this full backup. A time may still select another branch, if only that one ran.
    Backup(&'a str),
    /// The branch whose newest epoch has this ID.
    Branch(u64),
}

/// The files that lead to a state.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    /// The full backup to load.
    pub full: FullBackup,
    /// The incremental files to replay, in order. Only the last one may extend past the target.
    pub segments: Vec<Segment>,
    /// The last time at which the state of the selected chain is known, or 0.
    pub covered_ms: i64,
    /// Set if the target is later than all backups: the time at which they end.
    pub ends_early_ms: Option<i64>,
    /// Set if no agent ran between the last file and the target: the `auth_version` of the next full backup, or 0.
    pub next_auth_version: Option<u64>,
    /// The reasons why the state may differ from the requested one.
    pub shortfalls: Vec<String>,
    /// The faults of the store that do not affect the state.
    pub warnings: Vec<String>,
}

/// A line, the last point that the target includes, and the last point that is needed to reach the target.
#[derive(Clone, Copy)]
struct Route<'a> {
    line: &'a Line<'a>,
    reached: usize,
    end: usize,
}

enum Failure {
    Ambiguous(String),
    Unreachable(String),
}

/// The log index at which a cluster that forms empty starts, in term 1. A restored or converted cluster starts later.
const EMPTY_INDEX: u64 = 1;

const NO_ANCESTRY: &str = "these backups are of Quorate 0.3.0 or earlier, which recorded no ancestry";

impl Catalog {
    /// Selects the files for `target`, from the branch that was live at that point.
    ///
    /// # Errors
    /// If the backups do not hold that state, or hold two such states. The message names the alternatives.
    pub fn resolve(&self, target: RestoreTarget, choice: Choice<'_>) -> Result<Selection, String> {
        let mut timeline = Timeline::new(self, &self.histories);
        let unchosen = match (choice, target) {
            (Choice::Backup(_), RestoreTarget::Time(_)) => Some(self.select(&timeline, target)),
            _ => None,
        };
        let result = match unchosen {
            Some(result @ (Ok(_) | Err(Failure::Unreachable(_)))) => result,
            _ => {
                self.chosen_state(choice)?.into_iter().for_each(|state| timeline.choose(state));
                self.select(&timeline, target)
            }
        };
        result.map_err(|(Failure::Ambiguous(why) | Failure::Unreachable(why))| {
            let faults = self.faults().into_iter().map(|fault| fault.text).collect();
            [why].into_iter().chain(super::abridge(faults)).collect::<Vec<_>>().join("; ")
        })
    }

    fn chosen_state(&self, choice: Choice<'_>) -> Result<Option<State<'_>>, String> {
        let points = self.histories.iter().flat_map(|history| {
            let files = history.graph.files().iter().map(Point::File);
            history.fulls.iter().map(Point::Full).chain(files).map(move |point| (point, point.state(history)))
        });
        let mut points = points.filter(|(point, state)| match choice {
            Choice::None => false,
            Choice::Backup(name) => point.full().is_some_and(|full| full.name == name),
            Choice::Branch(epoch) => state.position.is_known() && state.position.epoch == epoch,
        });
        match (points.by_ref().map(|(_, state)| state).max_by_key(|state| (state.revision, state.position)), choice) {
            (None, Choice::Branch(epoch)) => Err(format!("the backups have no branch {epoch:016x}")),
            (state, _) => Ok(state),
        }
    }

    fn select(&self, timeline: &Timeline<'_>, target: RestoreTarget) -> Result<Selection, Failure> {
        if timeline.lines.iter().all(|line| line.base(usize::MAX).is_none()) {
            return Err(Failure::Unreachable("the directory holds no full backup".into()));
        }
        let (route, ends_early_ms) = match target {
            RestoreTarget::Newest => (newest(timeline)?, None),
            RestoreTarget::Revision(revision) => (at_revision(timeline, revision)?, None),
            RestoreTarget::Time(time_ms) if timeline.lines.iter().all(|line| line.end_ms() < time_ms) => {
                let route = newest(timeline).map_err(|failure| failure.at(time_ms))?;
                if route.line.times[route.end] == 0 {
                    return Err(uncovered(timeline, time_ms));
                }
                (route, Some(route.line.end_ms()))
            }
            RestoreTarget::Time(time_ms) => (at_time(timeline, time_ms)?, None),
        };
        let Route { line, reached, end } = route;
        let (base, full) = line.base(reached).expect("every route has a full backup");
        let files = line.points[..=end].iter().filter_map(|point| point.file());
        let (revision, position) = (full.manifest.revision, full.manifest.position());
        let is_included = |file: &&Segment| {
            file.revision < revision || (file.revision == revision && file.position.is_known() && file.position <= position)
        };
        let segments: Vec<Segment> = files.skip_while(is_included).copied().collect();
        let is_recorded = |time_ms: i64| {
            let covered = line.fulls().filter(|(at, _)| *at <= reached).map(|(_, full)| full.manifest.covered_ms);
            end > reached || time_ms <= covered.fold(line.times[reached].max(line.idle_until_ms), i64::max)
        };
        let is_unrecorded = ends_early_ms.is_none() && matches!(target, RestoreTarget::Time(time_ms) if !is_recorded(time_ms));
        let next_full = line.fulls().find(|(at, _)| *at > reached);
        let next_auth_version = is_unrecorded.then(|| next_full.map_or(0, |(_, full)| full.manifest.auth_version));
        let (mut shortfalls, mut warnings) = (Vec::new(), Vec::new());
        let loaded = line.state(line.points[..=end].iter().rposition(|point| point.file().is_some()).unwrap_or(0).max(base));
        let lost_at = match target {
            _ if line.lacks_file_after(full) && !segments.is_empty() => Some(revision),
            RestoreTarget::Revision(wanted) if wanted == loaded.revision => {
                // Retention deletes all files of a revision together, so a remaining one proves a loss.
                let is_retained = line.history.graph.files().iter().any(|file| file.revision == wanted);
                (is_retained && line.history.lacks_file_after(loaded, timeline.ancestries)).then_some(wanted)
            }
            _ => None,
        };
        shortfalls.extend(lost_at.map(|revision| {
            format!("an incremental file at revision {revision} is missing: changes to users, roles and leases may be lost")
        }));
        if !segments.is_empty() && (!full.manifest.position().is_known() || segments.iter().any(|file| !file.position.is_known())) {
            match has_signs_of_rollback(timeline, line) {
                true => shortfalls.push(format!("{NO_ANCESTRY}, and they show a disk rollback: the state may mix two histories")),
                false => warnings.push(format!("{NO_ANCESTRY}: a disk rollback during them may have gone unnoticed")),
            }
        }
        let wants_newest = target == RestoreTarget::Newest || ends_early_ms.is_some();
        if wants_newest && full.is_continuous() && line.history.graph.files().is_empty() {
            shortfalls
                .push(format!("all incremental files of {} are missing or have expired, and may hold a newer state", full.name));
        }
        if let Some(step_ms) =
            line.stepped_back_to_ms.filter(|step_ms| matches!(target, RestoreTarget::Time(wanted) if wanted > *step_ms))
        {
            let step = format_time(step_ms);
            shortfalls.push(format!(
                "the clock later stepped back to {step}: if it was ahead before that, the state is older than requested"
            ));
        }
        let others =
            timeline.branches.iter().map(|at| &timeline.lines[*at]).filter(|other| wants_newest && !std::ptr::eq(*other, line));
        if let Some(other) = others.clone().find(|other| timeline.ends_in_the_future(other)) {
            shortfalls
                .push(format!("another history ends after this host's clock, and may be newer: {}", describe(timeline, other)));
        }
        let replaced = others.clone().filter(|other| may_replace_with_empty(timeline, line, other));
        if let Some(other) = replaced.max_by_key(|other| other.head.revision) {
            if is_established(timeline, line, other) {
                warnings.push(format!("the newest history is unrelated to an earlier one: {}", describe(timeline, other)));
            } else {
                // A plan limits the length of each text.
                shortfalls.push(format!("the newest history may have started empty: {}", describe(timeline, line)));
                shortfalls
                    .push(format!("choose it or the one before it by --branch or by a backup: {}", describe(timeline, other)));
            }
        } else if let Some(other) = others.clone().find(|other| other.head.revision > line.head.revision) {
            warnings.push(format!("an earlier history reached a higher revision: {}", describe(timeline, other)));
        }
        for fault in self.faults() {
            let matters = match fault.state {
                Some(state) if timeline.ancestries.precedes(state, loaded) => false,
                Some(state) if wants_newest => {
                    timeline.ancestries.precedes(loaded, state) || !(1..line.end_ms()).contains(&fault.seen_ms)
                }
                Some(state) => line.fulls().any(|(at, _)| at <= reached && line.state(at) == state),
                None => wants_newest && fault.may_hold_data && !is_named_earlier(fault.name, &full.name),
            };
            match matters {
                true => shortfalls.push(format!("{}, and may hold a newer state", fault.text)),
                false => warnings.push(fault.text),
            }
        }
        Ok(Selection {
            full: full.clone(),
            segments,
            covered_ms: line.end_ms(),
            ends_early_ms,
            next_auth_version,
            shortfalls,
            warnings,
        })
    }
}

/// Returns true if the branch of `own` shares no state with `other`, and may have formed empty, as a member that lost its
/// disk does. Without a record of how it formed, a start above the revision of `other` proves a restore.
fn may_replace_with_empty(timeline: &Timeline<'_>, own: &Line<'_>, other: &Line<'_>) -> bool {
    let lines = || timeline.lines.iter().filter(|line| timeline.is_on(line, own));
    let first = lines().map(|line| line.state(0)).min_by_key(|state| state.revision).unwrap_or(own.head);
    let have_positions = first.position.is_known() && other.head.position.is_known();
    let is_rollback = match have_positions {
        true => timeline.ancestries.root(own.head.position) == timeline.ancestries.root(other.head.position),
        false => timeline.ancestries.precedes(first, other.head),
    };
    let mut starts = lines().flat_map(Line::fulls).filter_map(|(_, full)| full.manifest.ancestry.first());
    let founding = starts.find(|start| start.term == 1);
    !is_rollback && founding.map_or(first.revision < other.head.revision, |start| start.index == EMPTY_INDEX)
}

/// Returns true if the branch of `own` is unlikely to be an accident: it has passed the revision of `other`, or has been
/// backed up for its whole retention. Neither changes when its first files expire.
fn is_established(timeline: &Timeline<'_>, own: &Line<'_>, other: &Line<'_>) -> bool {
    let fulls =
        || timeline.lines.iter().filter(|line| timeline.is_on(line, own)).flat_map(Line::fulls).map(|(_, full)| &full.manifest);
    let retention_ms = fulls().filter_map(|manifest| manifest.retention_ms).max().unwrap_or(UNRECORDED_RETENTION_MS);
    let first_ms = fulls().map(Manifest::seen_ms).filter(|seen_ms| *seen_ms > other.end_ms()).min();
    own.head.revision >= other.head.revision || first_ms.is_some_and(|first_ms| own.end_ms() - first_ms >= retention_ms)
}

/// Returns true if the names of both full backups start with a time, and that of `name` is earlier.
fn is_named_earlier(name: &str, other: &str) -> bool {
    let time = |name: &str| jiff::civil::DateTime::strptime("%Y%m%dT%H%M%S", name.rsplit('/').next()?.get(..15)?).ok();
    time(name).zip(time(other)).is_some_and(|(time, other)| time < other)
}

fn has_signs_of_rollback(timeline: &Timeline<'_>, own: &Line<'_>) -> bool {
    let is_sign = |line: &Line<'_>| {
        line.chain.is_some_and(|chain| chain.first.previous == RESTART)
            || !(line.head.position.is_known() || timeline.is_on(line, own) || timeline.is_on(own, line))
    };
    timeline.lines.iter().filter(|line| line.head.cluster_id == own.head.cluster_id).any(is_sign)
}

impl Failure {
    fn at(self, time_ms: i64) -> Self {
        let prefix = |why| format!("cannot restore the state at {}: {why}", format_time(time_ms));
        match self {
            Self::Ambiguous(why) => Self::Ambiguous(prefix(why)),
            Self::Unreachable(why) => Self::Unreachable(prefix(why)),
        }
    }
}

/// Names the branch of `line`.
fn describe(timeline: &Timeline<'_>, line: &Line<'_>) -> String {
    let last = timeline.branches.iter().map(|at| &timeline.lines[*at]).find(|last| timeline.is_on(line, last)).unwrap_or(line);
    let place = last.fulls().next_back().map_or(&last.history.directory, |(_, full)| &full.name);
    let epoch = last.head.position.epoch;
    let branch = if epoch == 0 { String::new() } else { format!("branch {epoch:016x}, ") };
    format!("{place} ({branch}up to revision {} at {})", last.head.revision, last.format_end())
}

/// Returns the error for two lines between which only the user can decide.
fn ambiguous(timeline: &Timeline<'_>, what: &str, lines: [&Line<'_>; 2]) -> Failure {
    let [one, other] = lines.map(|line| describe(timeline, line));
    let advice = "give a directory or a backup that only one of them has as the location, or use --branch";
    Failure::Ambiguous(format!("{what}: {one} and {other}; {advice}"))
}

fn newest<'a>(timeline: &'a Timeline<'a>) -> Result<Route<'a>, Failure> {
    let branches = || timeline.branches.iter().map(|at| &timeline.lines[*at]);
    let last = branches().reduce(|last, line| if timeline.is_later(line, last) { line } else { last });
    let last = last.expect("there is a line");
    if let Some(rival) = branches().find(|line| !std::ptr::eq(*line, last) && !timeline.is_later(last, line)) {
        return Err(ambiguous(
            timeline,
            "two different clusters match, and neither began after the other had ended",
            [last, rival],
        ));
    }
    // A host whose clock is behind has discarded the times that show an overlap.
    if let Some(rival) = branches().find(|line| !std::ptr::eq(*line, last) && timeline.ends_in_the_future(last)) {
        return Err(ambiguous(timeline, "cannot order two histories, because this host's clock is behind theirs", [last, rival]));
    }
    let end = last.points.len() - 1;
    if last.base(end).is_some() {
        return Ok(Route { line: last, reached: end, end });
    }
    let restorable = timeline.lines.iter().filter(|line| line.base(usize::MAX).is_some());
    let before = restorable.max_by_key(|line| (timeline.is_on(line, last).then_some(line.head.revision), line.end_ms()));
    Err(Failure::Unreachable(gap(timeline, before.expect("there is a full backup"), last)))
}

/// Explains why the line `after`, which has no usable full backup, cannot be reached from `before`.
pub(super) fn gap(timeline: &Timeline<'_>, before: &Line<'_>, after: &Line<'_>) -> String {
    let start = after.chain.map_or(after.head.revision, |chain| chain.first.after);
    let cause = if after.head.cluster_id != before.head.cluster_id {
        format!("the cluster continued with ID {}", after.head.cluster_id)
    } else if after.head.position.is_known() != before.head.position.is_known() {
        format!("an upgrade or a downgrade of the members separates the files after revision {start} from the full backup")
    } else if !timeline.is_on(before, after) {
        format!("the cluster continued from another state at revision {start}, as after a disk rollback")
    } else if start > before.head.revision {
        missing(before, start)
    } else {
        format!("the incremental file before revision {start} is missing")
    };
    let (revision, time) = (before.head.revision, before.format_end());
    format!("{cause}, and there is no newer full backup; revision {revision} can be restored, at {time}")
}

fn missing(line: &Line<'_>, last_missing: i64) -> String {
    format!("the incremental files for revisions {} to {last_missing} are missing", line.head.revision + 1)
}

/// Returns the restorable one of `routes` that comes closest to the target, if all of them lead to the same state.
fn agreed<'a>(timeline: &Timeline<'_>, routes: &[Route<'a>], what: &str) -> Result<Option<Route<'a>>, Failure> {
    let rank = |route: &&Route<'a>| {
        let (_, base) = route.line.base(route.reached)?;
        let state = route.line.state(route.reached);
        let is_whole = !route.line.lacks_file_after(base);
        Some((state.revision, state.position, state.time_ms, is_whole, base.manifest.revision, route.line.end_ms()))
    };
    let Some(best) = routes.iter().filter(|route| rank(route).is_some()).max_by_key(rank) else { return Ok(None) };
    let is_shared = |one: &Route<'_>, other: &Route<'_>| timeline.ancestries.precedes(one.line.state(one.end), other.line.head);
    let overlaps =
        |one: &Route<'_>, other: &Route<'_>| one.line.state(one.reached).revision <= other.line.state(other.end).revision;
    let agrees = |other| (is_shared(best, other) || is_shared(other, best)) && overlaps(best, other) && overlaps(other, best);
    match routes.iter().find(|other| !agrees(other)) {
        Some(other) => Err(ambiguous(timeline, what, [best.line, other.line])),
        None => Ok(Some(*best)),
    }
}

fn at_time<'a>(timeline: &'a Timeline<'a>, time_ms: i64) -> Result<Route<'a>, Failure> {
    let route = |line: &'a Line<'a>| {
        let period = line.periods.iter().rfind(|period| (period.from_ms..=period.until_ms).contains(&time_ms))?;
        let reached = line.point_at(period, time_ms);
        // The first file that ends later may begin earlier.
        let next_file = (reached + 1..=period.last).find(|at| line.points[*at].file().is_some());
        Some(Route { line, reached, end: next_file.unwrap_or(reached) })
    };
    let routes: Vec<_> = timeline.lines.iter().filter_map(route).collect();
    let what = format!("two different clusters match {}", format_time(time_ms));
    agreed(timeline, &routes, &what)?.ok_or_else(|| uncovered(timeline, time_ms))
}

fn uncovered(timeline: &Timeline<'_>, time_ms: i64) -> Failure {
    let (mut edges, mut is_undated) = (Vec::new(), false);
    for line in &timeline.lines {
        let Some(base) = line.first_exact_base() else { continue };
        for period in line.periods.iter().filter(|period| period.last >= base) {
            let from_ms = period.from_ms.max(if base > period.first { line.times[base] } else { 0 });
            edges.extend([from_ms, period.until_ms].map(|edge| (edge, line.state(line.point_at(period, edge)).revision)));
        }
        let last_before = line.periods.iter().rfind(|period: &&Period| period.until_ms < time_ms);
        is_undated |= line.times.get(last_before.map_or(0, |period| period.last + 1)) == Some(&0);
    }
    let (before, after) = (edges.iter().filter(|edge| edge.0 < time_ms).max(), edges.iter().filter(|edge| edge.0 > time_ms).min());
    let mut why = not_covered(time_ms, before.into_iter().chain(after).copied());
    if is_undated {
        why += ". A clock of the cluster, of the backup agent or of this host was wrong, so some writes can be restored only by revision";
    }
    Failure::Unreachable(why)
}

/// Returns the error for a time that no backup covers. `nearest` holds times and revisions.
pub fn not_covered(time_ms: i64, nearest: impl IntoIterator<Item = (i64, i64)>) -> String {
    let points: Vec<_> =
        nearest.into_iter().map(|(time_ms, revision)| format!("{} (revision {revision})", format_time(time_ms))).collect();
    let points = if points.is_empty() { "none".into() } else { points.join(" and ") };
    format!("no backup holds the state at {}; nearest restorable points: {points}", format_time(time_ms))
}

fn at_revision<'a>(timeline: &'a Timeline<'a>, wanted: i64) -> Result<Route<'a>, Failure> {
    let route = |line: &'a Line<'a>| {
        let reached = line.points.partition_point(|point| point.state(line.history).revision <= wanted).checked_sub(1)?;
        let next_file = (reached + 1..line.points.len()).find(|at| line.points[*at].file().is_some());
        let end = if line.state(reached).revision == wanted { reached } else { next_file? };
        Some(Route { line, reached, end })
    };
    let routes: Vec<_> = timeline.lines.iter().filter_map(route).collect();
    if let Some(route) = agreed(timeline, &routes, &format!("two histories both have revision {wanted}"))? {
        return Ok(route);
    }
    let first_base = |line: &Line<'_>| line.fulls().find(|(_, full)| full.defect.is_none()).map(|(_, full)| full.manifest.revision);
    let Some(before) = timeline.lines.iter().find(|line| first_base(line).is_some_and(|revision| revision <= wanted)) else {
        let oldest = timeline.lines.iter().filter_map(first_base).min().unwrap_or_default();
        return Err(Failure::Unreachable(format!(
            "the oldest full backup is at revision {oldest}, after the wanted revision {wanted}"
        )));
    };
    let later = timeline.lines.iter().filter(|line| line.head.cluster_id == before.head.cluster_id).filter_map(|line| line.chain);
    Err(Failure::Unreachable(match later.map(|chain| chain.first.after).filter(|after| *after > before.head.revision).min() {
        Some(after) => missing(before, after),
        None => format!("the incremental files end at revision {}, before the wanted revision {wanted}", before.head.revision),
    }))
}
