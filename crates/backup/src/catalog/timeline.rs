//! Orders the lines of one cluster. A *branch* is a line that no other line continues, with the lines before it.
//! Each restore, disk rollback and clone adds a branch.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use quorate_client::proto::segment::MAX_CLOCK_SKEW_MS;

use super::line::{Line, State};
use super::{Ancestries, Catalog, FullBackup, History, Segment, format_time};
use crate::restore_plan::RestoreWindow;

pub(super) struct Timeline<'a> {
    pub ancestries: &'a Ancestries,
    /// By their heads, the highest revision first.
    pub lines: Vec<Line<'a>>,
    /// The index of each branch's last line.
    pub branches: Vec<usize>,
    now_ms: i64,
}

/// The part of one branch that another branch lacks.
struct Divergence {
    /// The time of the last state that both have, or 0.
    shared_until_ms: i64,
    /// From its first sighting to its last known time, unless clocks were wrong throughout.
    lifetime: Option<RangeInclusive<i64>>,
    /// The time of its first state after the other branch's end.
    outlived_ms: Option<i64>,
    /// The sequence numbers of its full backups.
    sequences: Option<RangeInclusive<i64>>,
}

/// Orders two ranges, unless they overlap.
fn order(one: &RangeInclusive<i64>, other: &RangeInclusive<i64>) -> Option<Ordering> {
    (one.start() > other.end()).then_some(Ordering::Greater).or((other.start() > one.end()).then_some(Ordering::Less))
}

impl<'a> Timeline<'a> {
    pub fn new(catalog: &'a Catalog, histories: impl IntoIterator<Item = &'a History>) -> Self {
        let (ancestries, now_ms) = (&catalog.ancestries, catalog.now_ms);
        let mut lines: Vec<_> = histories.into_iter().flat_map(|history| Line::all_of(history, ancestries, now_ms)).collect();
        lines.sort_by_cached_key(|line| {
            let State { revision, position, time_ms, .. } = line.head;
            std::cmp::Reverse((revision, position, time_ms, line.base(usize::MAX).is_some(), line.end_ms(), line.points.len()))
        });
        let mut timeline = Self { ancestries, lines, branches: Vec::new(), now_ms };
        timeline.find_branches();
        timeline.exclude_abandoned_periods();
        timeline
    }

    fn find_branches(&mut self) {
        self.branches.clear();
        for (index, line) in self.lines.iter().enumerate() {
            if !self.branches.iter().any(|branch| self.is_on(line, &self.lines[*branch])) {
                self.branches.push(index);
            }
        }
    }

    /// Returns true if `last` continues `line`, possibly after a gap.
    pub fn is_on(&self, line: &Line<'_>, last: &Line<'_>) -> bool {
        // A clone descends from an idle original too, but has writes while the original has none.
        let was_idle_beside_it = || {
            let next = last.points.partition_point(|point| point.state(last.history).revision <= line.head.revision);
            last.times.get(next).is_some_and(|time_ms| (1..line.end_ms() - MAX_CLOCK_SKEW_MS).contains(time_ms))
        };
        self.ancestries.precedes(line.head, last.head)
            && (line.history.directory == last.history.directory || !was_idle_beside_it())
    }

    /// Returns true if the last recorded time of `line` is later than this host's clock.
    pub fn ends_in_the_future(&self, line: &Line<'_>) -> bool {
        let record =
            line.history.coverage.iter().filter(|record| Segment::parse(&record.file) == line.chain.map(|chain| chain.last));
        let full = line.points.last().and_then(|point| point.full()).map(|full| full.manifest.covered_ms);
        record.map(|record| record.covered_ms).chain(full).fold(line.head.time_ms, i64::max)
            > self.now_ms.saturating_add(MAX_CLOCK_SKEW_MS)
    }

    /// Keeps the branches that pass through `state`.
    pub fn choose(&mut self, state: State<'_>) {
        let chosen = || self.branches.iter().map(|at| &self.lines[*at]).filter(|last| self.ancestries.precedes(state, last.head));
        let is_kept = |line: &Line<'_>| self.ancestries.precedes(line.head, state) || chosen().any(|last| self.is_on(line, last));
        let mut kept = self.lines.iter().map(is_kept).collect::<Vec<_>>().into_iter();
        self.lines.retain(|_| kept.next() == Some(true));
        self.find_branches();
    }

    fn divergence(&self, own: &Line<'_>, other: &Line<'_>) -> Divergence {
        let is_past = |time_ms: &i64| (1..=self.now_ms.saturating_add(MAX_CLOCK_SKEW_MS)).contains(time_ms);
        let (mut shared_until_ms, mut sightings, mut outlived, mut sequences) = (0, Vec::new(), Vec::new(), Vec::new());
        for line in self.lines.iter().filter(|line| self.is_on(line, own)) {
            let fork = line.points.partition_point(|point| self.ancestries.precedes(point.state(line.history), other.head));
            shared_until_ms = line.times[..fork].iter().copied().fold(shared_until_ms, i64::max);
            let Some(first) = line.points.get(fork) else { continue };
            // The entry clock does not advance in an idle cluster, so it can be older than the branch.
            let seen_ms = self.ancestries.seen_ms(line.state(fork).position).or(first.full().map(|full| full.manifest.covered_ms));
            let skipped = usize::from(seen_ms.is_none() && fork == 0 && line.points.len() > 1);
            let written_ms = line.times[fork + skipped..].iter().copied().find(is_past);
            sightings.push((seen_ms.filter(is_past), written_ms));
            outlived.extend(line.times[fork..].iter().find(|time_ms| **time_ms > other.end_ms()));
            let fulls = line.fulls().filter(|(at, _)| *at >= fork && line.history.directory == other.history.directory);
            sequences.extend(fulls.map(|(_, full)| i64::from(full.manifest.sequence)).filter(|sequence| *sequence > 0));
        }
        // An epoch that began before the fork proves that its branch has run since the fork.
        let start = |&(seen_ms, written_ms): &(Option<i64>, Option<i64>)| match seen_ms {
            Some(_) if shared_until_ms > 0 => seen_ms,
            _ => seen_ms.max(written_ms),
        };
        let observed = own.fulls().map(|(_, full)| full.manifest.covered_ms).chain(self.ancestries.seen_ms(own.head.position));
        let end_ms = observed.filter(is_past).fold(own.end_ms(), i64::max);
        Divergence {
            shared_until_ms,
            lifetime: sightings.iter().filter_map(start).min().map(|start_ms| start_ms..=end_ms.max(start_ms)),
            outlived_ms: outlived.into_iter().min(),
            sequences: sequences.iter().min().zip(sequences.iter().max()).map(|(first, last)| *first..=*last),
        }
    }

    /// A branch that began later says nothing about the time between its fork and its own start.
    fn exclude_abandoned_periods(&mut self) {
        let branches = self.branches.clone();
        for (own, other) in branches.iter().flat_map(|own| branches.iter().map(move |other| (*own, *other))) {
            let (own, other) = (&self.lines[own], &self.lines[other]);
            let (later, earlier) = (self.divergence(own, other), self.divergence(other, own));
            let Some((lifetime, _)) = later.lifetime.zip(earlier.lifetime).filter(|(own, other)| own.start() > other.start())
            else {
                continue;
            };
            let start_ms = later.outlived_ms.unwrap_or(i64::MAX).min(*lifetime.start());
            let is_own: Vec<bool> = self.lines.iter().map(|line| self.is_on(line, own) && !self.is_on(line, other)).collect();
            for (line, _) in self.lines.iter_mut().zip(is_own).filter(|(_, is_own)| *is_own) {
                line.exclude(later.shared_until_ms, start_ms);
            }
        }
    }

    /// Returns true if the branch of `own` began after that of `other` had ended. The order that the agents saw in
    /// the store overrides the clocks.
    pub fn is_later(&self, own: &Line<'_>, other: &Line<'_>) -> bool {
        let has_abandoned = |own: &Line<'_>, other: &Line<'_>| {
            other.chain.is_some_and(|chain| self.ancestries.has_abandoned(own.head.position, chain.last.position))
        };
        let by_files = Some(has_abandoned(own, other).cmp(&has_abandoned(other, own))).filter(|order| order.is_ne());
        let (own, other) = (self.divergence(own, other), self.divergence(other, own));
        let by_time = own.lifetime.zip(other.lifetime).map(|(own, other)| order(&own, &other));
        let by_sequence = own.sequences.zip(other.sequences).map(|(own, other)| order(&own, &other));
        by_time != Some(None) && by_sequence.or(by_files.map(Some)).or(by_time) == Some(Some(Ordering::Greater))
    }

    /// Returns the restorable periods of `history`, oldest first.
    pub fn windows(&self, history: &History) -> Vec<RestoreWindow> {
        let mut spans = Vec::new();
        for line in self.lines.iter().filter(|line| std::ptr::eq(line.history, history)) {
            let Some(base) = line.first_exact_base() else { continue };
            for period in line.periods.iter().filter(|period| period.last >= base) {
                let from_ms = period.from_ms.max(if base > period.first { line.times[base] } else { 0 });
                let revision = |time_ms| line.state(line.point_at(period, time_ms)).revision;
                spans.push((from_ms, period.until_ms, revision(from_ms), revision(period.until_ms)));
            }
        }
        spans.retain(|(from_ms, until_ms, ..)| from_ms <= until_ms);
        spans.sort_unstable();
        spans.dedup_by(|(from_ms, until_ms, _, last_revision), earlier| {
            let overlaps = *from_ms <= earlier.1;
            if overlaps && *until_ms > earlier.1 {
                (earlier.1, earlier.3) = (*until_ms, *last_revision);
            }
            overlaps
        });
        let window = |(from_ms, until_ms, first_revision, last_revision)| RestoreWindow {
            cluster_id: history.cluster_id.clone(),
            from: format_time(from_ms),
            until: format_time(until_ms),
            first_revision,
            last_revision,
        };
        spans.into_iter().map(window).collect()
    }
}

impl Catalog {
    /// Returns the timeline of one directory.
    pub(super) fn timeline_of(&self, directory: &str) -> Timeline<'_> {
        Timeline::new(self, self.histories.iter().filter(|history| history.directory == directory))
    }

    /// Returns the newest usable full backup of each branch in `directory`.
    pub fn newest_of_branches(&self, directory: &str) -> Vec<&FullBackup> {
        let timeline = self.timeline_of(directory);
        let newest = |last: &usize| {
            let lines = timeline.lines.iter().filter(|line| timeline.is_on(line, &timeline.lines[*last]));
            lines.flat_map(|line| line.fulls().rev()).map(|(_, full)| full).find(|full| full.is_usable())
        };
        timeline.branches.iter().filter_map(newest).collect()
    }

    /// Returns the restorable periods of `directory`, by history and then oldest first.
    pub fn windows(&self, directory: &str) -> Vec<RestoreWindow> {
        let timeline = self.timeline_of(directory);
        self.histories.iter().flat_map(|history| timeline.windows(history)).collect()
    }
}
