//! Decides which full backups are superseded. This module performs no I/O.

use crate::catalog::{self, Catalog, FullBackup};
use crate::millis;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use std::time::Duration;

/// The rules that keep a backup. A backup stays if any of them matches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keep {
    /// The number of newest backups.
    pub last: usize,
    /// Every backup from this time on.
    pub since: Option<Timestamp>,
    /// The newest backup of each of this many days that have one.
    pub daily: usize,
    /// The same for ISO weeks.
    pub weekly: usize,
    /// The same for months.
    pub monthly: usize,
    /// The time zone of the calendar; default: UTC.
    pub zone: Option<TimeZone>,
}

/// What retention needs to know of a backup.
pub struct Candidate {
    pub taken: Option<Timestamp>,
    /// False for a backup that is known to be unusable. It takes no other backup's place.
    pub is_sound: bool,
    /// The backup stays regardless of the rules.
    pub is_pinned: bool,
}

impl Keep {
    /// Returns the rules for the existing backups while a newer one is being taken.
    #[must_use]
    pub fn beside_one(self) -> Self {
        Self { last: self.last.saturating_sub(1), ..self }
    }

    /// Returns those of `backups` that no rule keeps. `backups` must be ordered newest first.
    pub fn superseded<'a, T>(&self, backups: &[&'a T], describe: impl Fn(&T) -> Candidate) -> Vec<&'a T> {
        let zone = self.zone.as_ref().unwrap_or(&TimeZone::UTC).clone();
        let periods = |date: Date| {
            let week = date.iso_week_date();
            [(date.year(), date.day_of_year()), (week.year(), week.week().into()), (date.year(), date.month().into())]
        };
        let (mut kept, mut left, mut previous) = (0, [self.daily, self.weekly, self.monthly], None::<[(i16, i16); 3]>);
        let mut is_superseded = |backup: &T| {
            let Candidate { taken, is_sound, mut is_pinned } = describe(backup);
            if let Some(own) = taken.filter(|_| is_sound).map(|taken| periods(zone.to_datetime(taken).date())) {
                for kind in 0..own.len() {
                    if left[kind] > 0 && previous.is_none_or(|previous| previous[kind] != own[kind]) {
                        (left[kind], is_pinned) = (left[kind] - 1, true);
                    }
                }
                previous = Some(own);
            }
            let is_kept = kept < self.last || self.since.is_some_and(|since| taken.is_none_or(|taken| taken >= since));
            kept += usize::from(is_kept && is_sound);
            !is_kept && !is_pinned
        };
        backups.iter().copied().filter(|backup| is_superseded(backup)).collect()
    }
}

/// Returns the full backups of `--backup-url` in `directory` that have expired at `now_ms`, and the time from which on the
/// incremental files are needed.
///
/// A backup stays while it is among the newest by sequence, so a clock that jumps ahead expires at most one. The
/// newest backup of each branch always stays, because it may be the last copy of a cluster that was replaced.
pub(crate) fn expired(
    retention: Duration,
    interval: Duration,
    catalog: &Catalog,
    directory: &str,
    now_ms: i64,
) -> (Vec<String>, i64) {
    let is_own = |full: &&FullBackup| catalog::folder(&full.name) == directory && full.is_continuous();
    let mut fulls: Vec<&FullBackup> = catalog.fulls().filter(is_own).collect();
    fulls.sort_by_key(|full| std::cmp::Reverse((full.manifest.sequence, full.manifest.seen_ms())));
    let (retention_ms, interval_ms) = (millis(retention), millis(interval).max(1));
    let keep = Keep {
        last: usize::try_from(retention_ms / interval_ms).unwrap_or(usize::MAX).saturating_add(2),
        since: Some(Timestamp::from_millisecond(now_ms.saturating_sub(retention_ms)).unwrap_or(Timestamp::MIN)),
        ..Keep::default()
    };
    let start_ms = now_ms.saturating_sub(retention_ms);
    let base = fulls.iter().find(|full| full.is_usable() && full.manifest.seen_ms() <= start_ms).map(|full| &full.name);
    let last_copies = catalog.newest_of_branches(directory);
    let expired = keep.superseded(&fulls, |full| Candidate {
        taken: Timestamp::from_millisecond(full.manifest.seen_ms()).ok(),
        is_sound: full.is_usable(),
        is_pinned: Some(&full.name) == base || last_copies.contains(&full),
    });
    let regular = fulls.iter().filter(|full| full.is_usable()).take(keep.last).map(|full| full.manifest.seen_ms());
    (expired.into_iter().map(|full| full.name.clone()).collect(), regular.fold(start_ms, i64::min))
}
