//! Decides which full backups are superseded. This module performs no I/O.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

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
