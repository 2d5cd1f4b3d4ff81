//! Lines: sequences of states without a gap, and the periods in which their times can be trusted.

use quorate_client::proto::segment::MAX_CLOCK_SKEW_MS;

use super::clock::discard_wrong_times;
use super::{Ancestries, Catalog, Chain, FullBackup, History, Position, RESTART, Segment, format_time};

/// A state of a cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct State<'a> {
    pub cluster_id: &'a str,
    pub revision: i64,
    /// For an incremental file this is an upper bound, because the member may have read it from a backlog.
    pub position: Position,
    /// The entry clock, or 0 if it disagreed with the agent's clock.
    pub time_ms: i64,
}

impl Ancestries {
    /// Returns true if `later` is `earlier`, or descends from it.
    pub(super) fn precedes(&self, earlier: State<'_>, later: State<'_>) -> bool {
        if earlier.position.is_known() && later.position.is_known() {
            return (earlier.revision, earlier.position) <= (later.revision, later.position)
                && self.are_related(earlier.position, later.position);
        }
        // Older releases record no ancestry. These conditions are necessary, but not sufficient.
        earlier.cluster_id == later.cluster_id
            && earlier.revision <= later.revision
            && (earlier.time_ms <= later.time_ms || later.time_ms == 0)
    }
}

/// The object that holds a state.
#[derive(Clone, Copy, Debug)]
pub(super) enum Point<'a> {
    File(&'a Segment),
    Full(&'a FullBackup),
}

impl<'a> Point<'a> {
    pub fn state(self, history: &'a History) -> State<'a> {
        let (revision, position, time_ms) = match self {
            Self::File(file) => (file.revision, file.position, file.time_ms),
            Self::Full(FullBackup { manifest, .. }) => (manifest.revision, manifest.position(), manifest.confirmed_time_ms()),
        };
        State { cluster_id: &history.cluster_id, revision, position, time_ms }
    }

    pub fn file(self) -> Option<&'a Segment> {
        if let Self::File(file) = self { Some(file) } else { None }
    }

    pub fn full(self) -> Option<&'a FullBackup> {
        if let Self::Full(full) = self { Some(full) } else { None }
    }
}

/// The times at which the state is one of the points `first..=last`, or lies between two of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    pub from_ms: i64,
    pub until_ms: i64,
    pub first: usize,
    pub last: usize,
}

/// One chain of incremental files with the full backups that it passes through, or full backups of one revision.
#[derive(Debug)]
pub(super) struct Line<'a> {
    pub history: &'a History,
    pub chain: Option<Chain>,
    /// Oldest first, and never empty.
    pub points: Vec<Point<'a>>,
    /// The time of each point, or 0 if a clock was wrong.
    pub times: Vec<i64>,
    /// The newest state.
    pub head: State<'a>,
    /// The incremental agent saw no change after its last file until this time.
    pub idle_until_ms: i64,
    pub periods: Vec<Period>,
    /// The line ends with times that are behind earlier ones, from this time on. Those may have been ahead instead.
    pub stepped_back_to_ms: Option<i64>,
}

impl<'a> Line<'a> {
    fn new(history: &'a History, chain: Option<Chain>, points: Vec<Point<'a>>) -> Self {
        let head = points[points.len() - 1].state(history);
        Self { history, chain, points, times: Vec::new(), head, idle_until_ms: 0, periods: Vec::new(), stepped_back_to_ms: None }
    }

    /// Returns the lines of `history`. Times after `now_ms` are wrong.
    pub fn all_of(history: &'a History, ancestries: &Ancestries, now_ms: i64) -> Vec<Self> {
        let of_chain = |chain: Chain| {
            let mut files: Vec<_> = history.graph.ancestors(chain.last).map(Point::File).collect();
            files.reverse();
            Self::new(history, Some(chain), files)
        };
        let mut lines: Vec<Self> = history.graph.chains().map(of_chain).collect();
        let mut fulls: Vec<&FullBackup> = history.fulls.iter().collect();
        fulls.sort_by_key(|full| (full.manifest.revision, full.manifest.position(), full.manifest.time_ms));
        for &full in &fulls {
            let joins_whole = |line: &mut Self| line.insert(full, ancestries) && !line.lacks_file_after(full);
            let joined = lines.iter_mut().map(joins_whole).filter(|is_in| *is_in).count();
            if joined == 0 && full.defect.is_none() {
                lines.push(Self::new(history, None, vec![Point::Full(full)]));
            }
        }
        for line in &mut lines {
            let first = line.state(0);
            let lower = fulls[..fulls.partition_point(|full| full.manifest.revision < first.revision)].iter();
            let mut earlier = lower.rev().filter(|full| ancestries.precedes(Point::Full(full).state(history), first));
            let min_ms = line.chain.is_none().then(|| earlier.next()).flatten().map_or(0, |full| full.manifest.covered_ms);
            line.find_periods(min_ms.saturating_sub(MAX_CLOCK_SKEW_MS), now_ms.saturating_add(MAX_CLOCK_SKEW_MS));
        }
        lines
    }

    /// Adds `full` and returns true, if the files pass through it, or no key changed and no file was lost since the head.
    fn insert(&mut self, full: &'a FullBackup, ancestries: &Ancestries) -> bool {
        let (history, state) = (self.history, Point::Full(full).state(self.history));
        // Nothing relates an object that has a position to one that has none, and a rollback may lie between them.
        let is_comparable = |point: &Point<'a>| point.state(history).position.is_known() == state.position.is_known();
        let from = self.points.partition_point(|point| point.state(history).revision < state.revision);
        if !self.points[from..].iter().any(is_comparable) {
            return false;
        }
        if state.revision == self.head.revision
            && ancestries.precedes(self.head, state)
            && !history.lacks_file_after(self.head, ancestries)
        {
            self.head = state;
        } else if !self.chain.is_some_and(|chain| passes_through(history, &chain, state, ancestries)) {
            return false;
        }
        let end = self.points.partition_point(|point| point.state(history).revision <= state.revision);
        let is_later = |point: &&Point<'a>| match point.state(history) {
            other if other.revision != state.revision => false,
            other if other.position.is_known() && state.position.is_known() => {
                other.position > state.position && !(1..state.time_ms).contains(&other.time_ms)
            }
            other => other.time_ms > state.time_ms,
        };
        self.points.insert(end - self.points[..end].iter().rev().take_while(is_later).count(), Point::Full(full));
        true
    }

    /// No time is later than `max_ms`. An earlier backup has shown that no write of this line precedes `min_ms`.
    fn find_periods(&mut self, min_ms: i64, max_ms: i64) {
        let plausible = |time_ms: i64| if time_ms <= max_ms { time_ms } else { 0 };
        let time = |point: &Point<'_>| match (point.state(self.history).time_ms, point.full()) {
            (time_ms, Some(full)) if (1..min_ms).contains(&time_ms) => full.manifest.covered_ms,
            (time_ms, _) => time_ms,
        };
        self.times = self.points.iter().map(time).map(plausible).collect();
        self.stepped_back_to_ms = discard_wrong_times(&mut self.times);
        // The writes before a full backup are dated by the file that passes through it.
        let mut is_file_dated = true;
        for at in (1..self.points.len()).rev() {
            match self.points[at] {
                Point::File(_) => is_file_dated = self.times[at] != 0,
                Point::Full(_) if !is_file_dated && self.state(at - 1).revision < self.state(at).revision => self.times[at] = 0,
                Point::Full(_) => {}
            }
        }
        for (at, &time_ms) in self.times.iter().enumerate().filter(|(_, time_ms)| **time_ms != 0) {
            match self.periods.last_mut() {
                Some(period) if period.last + 1 == at => (period.last, period.until_ms) = (at, period.until_ms.max(time_ms)),
                _ => self.periods.push(Period { from_ms: time_ms, until_ms: time_ms, first: at, last: at }),
            }
        }
        let newest = || self.points.iter().rev().take_while(|point| point.state(self.history).revision == self.head.revision);
        let names_head = |name: &str| Segment::parse(name).is_some_and(|named| newest().any(|point| point.file() == Some(&named)));
        let record = self.history.coverage.as_ref().filter(|record| names_head(&record.file));
        let idle_until_ms = record.map_or(0, |record| plausible(record.covered_ms));
        let fulls = newest().filter_map(|point| point.full());
        let until_ms = fulls.map(|full| plausible(full.manifest.covered_ms)).fold(idle_until_ms, i64::max);
        self.idle_until_ms = idle_until_ms;
        if let Some(period) = self.periods.last_mut().filter(|period| period.last + 1 == self.points.len()) {
            period.until_ms = period.until_ms.max(until_ms);
        }
    }

    /// Removes the times between `after_ms` and `before_ms` from the periods.
    pub fn exclude(&mut self, after_ms: i64, before_ms: i64) {
        if after_ms.saturating_add(1) < before_ms {
            let split = |period: &Period| {
                [
                    Period { until_ms: period.until_ms.min(after_ms), ..*period },
                    Period { from_ms: period.from_ms.max(before_ms), ..*period },
                ]
            };
            self.periods = self.periods.iter().flat_map(split).filter(|period| period.from_ms <= period.until_ms).collect();
        }
    }

    pub fn state(&self, at: usize) -> State<'a> {
        self.points[at].state(self.history)
    }

    /// Returns the full backups with their indexes, oldest first.
    pub fn fulls(&self) -> impl DoubleEndedIterator<Item = (usize, &'a FullBackup)> {
        self.points.iter().enumerate().filter_map(|(at, point)| Some((at, point.full()?)))
    }

    /// Returns the newest usable full backup up to the point `at`.
    pub fn base(&self, at: usize) -> Option<(usize, &'a FullBackup)> {
        self.fulls().rfind(|(index, full)| *index <= at && full.defect.is_none())
    }

    /// Returns the index of the oldest usable full backup from which the files lead on without a loss.
    pub fn first_exact_base(&self) -> Option<usize> {
        self.fulls().find(|(_, full)| full.is_usable() && !self.lacks_file_after(full)).map(|(at, _)| at)
    }

    /// Returns true if a file between `full` and the line's first file may be lost.
    pub fn lacks_file_after(&self, full: &FullBackup) -> bool {
        self.chain.is_some_and(|chain| follows_lost_file(&chain.first, Point::Full(full).state(self.history)))
    }

    /// Returns the last point of `period` that is not later than `time_ms`.
    pub fn point_at(&self, period: &Period, time_ms: i64) -> usize {
        period.first + self.times[period.first + 1..=period.last].iter().take_while(|time| **time <= time_ms).count()
    }

    /// Returns the last time at which the line's state is known, or 0.
    pub fn end_ms(&self) -> i64 {
        self.periods.last().map_or(0, |period| period.until_ms)
    }

    /// Returns the time of the head for messages.
    pub fn format_end(&self) -> String {
        if self.times.last() == Some(&0) { "an unknown time".into() } else { format_time(self.end_ms()) }
    }
}

impl Catalog {
    /// Returns true if the growing chain from `first` to `last` passes through `full`, or will once it gets there.
    pub fn will_continue(&self, history: &History, full: &FullBackup, first: &Segment, last: &Segment) -> bool {
        let [state, tip] = [Point::Full(full), Point::File(last)].map(|point| point.state(history));
        // Without ancestry, a backup that is ahead of a restarted chain may be an abandoned one.
        let is_ahead = self.ancestries.precedes(tip, state) && (tip.position.is_known() || first.previous != RESTART);
        let chain = Chain { first: *first, last: *last, length: 0 };
        // An upgrade or a downgrade needs a new backup.
        state.position.is_known() == tip.position.is_known()
            && !follows_lost_file(first, state)
            && (is_ahead || passes_through(history, &chain, state, &self.ancestries))
    }
}

impl History {
    /// Returns true if a lost file may hold a later state with the revision of `state`.
    pub(super) fn lacks_file_after(&self, state: State<'_>, ancestries: &Ancestries) -> bool {
        self.graph.chains().any(|Chain { first, .. }| {
            follows_lost_file(&first, state) && ancestries.precedes(state, Point::File(&first).state(self))
        })
    }
}

/// Returns true if the file before `first`, which starts a chain, is lost and may be newer than `state`. It has the same
/// revision, so it changed no key since then, but it may have changed users, roles or leases.
fn follows_lost_file(first: &Segment, state: State<'_>) -> bool {
    !matches!(first.previous, 0 | RESTART)
        && first.after == state.revision
        && state.position.is_known()
        && first.position > state.position
}

/// Returns true if `chain` holds the writes that followed the full backup of `state`.
fn passes_through(history: &History, chain: &Chain, state: State<'_>, ancestries: &Ancestries) -> bool {
    let last = Point::File(&chain.last).state(history);
    // Without ancestry, a lower revision at a later time proves a rollback.
    let is_proof = |Chain { first, .. }: Chain| {
        first.revision < state.revision && (1..first.time_ms).contains(&state.time_ms) && first.time_ms <= last.time_ms
    };
    let is_rolled_back = !(state.position.is_known() && last.position.is_known()) && history.graph.chains().any(is_proof);
    chain.first.after <= state.revision && ancestries.precedes(state, last) && !is_rolled_back
}
