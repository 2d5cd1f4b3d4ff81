//! Space and scheduled maintenance as plain values, and what follows from schedules and thresholds alone. Pure.
//!
//! A window is due from the minute that its schedule names until it was done or the next one comes; windows that were missed while
//! nothing could be done are not made up for one by one.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;

use crate::crd::cluster::UpdateWindow;
use crate::cron::Cron;
use crate::names::Reason;
use crate::types::{Ordinal, Seconds};
use quorate_cli::scalar::parse_seconds;

/// What the planner is told.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MaintenancePlan {
    /// The NOSPACE alarm is on.
    pub full: bool,
    /// The store rejects new objects, with or without the alarm.
    pub rejects_objects: bool,
    /// The members that report a failure to free disk space.
    pub failed_reclaims: Vec<Ordinal>,
    /// A member is still defragmenting, after it has responded to the request.
    pub is_defragmenting: bool,
    /// A full store is given room by itself; so many of the newest revisions stay.
    pub heal_keeping: Option<i64>,
    /// When it was last done, or found to be of no use.
    pub healed: Option<Seconds>,
    /// Everything before this revision is forgotten. None when nobody told.
    pub compacted: Option<i64>,
    /// Sizes by slot.
    pub sizes: BTreeMap<Ordinal, Sizes>,
    /// A compaction is due.
    pub compaction: Option<Compaction>,
    /// A reclaim is due.
    pub reclaim: Option<Reclaim>,
}

/// A member's space, bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sizes {
    /// What its store takes on disk.
    pub on_disk: i64,
    /// What of that is live data.
    pub in_use: i64,
    /// What counts against the quota: on a store whose data compresses well it is more than what is in use. None: it does not tell.
    pub counted: Option<i64>,
    /// How much may count; 0 when there is no limit.
    pub quota: i64,
}

impl Sizes {
    /// What the quota goes by, or what comes nearest to it.
    pub fn taken(&self) -> i64 {
        self.counted.unwrap_or(self.in_use)
    }
}

/// A compaction that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// Since when.
    pub due: Seconds,
    /// Up to which revision. None: nothing is old enough.
    pub to: Option<i64>,
}

/// A reclaim that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reclaim {
    /// Since when.
    pub due: Seconds,
    /// Members with less free space than this many hundredths of their size are left alone.
    pub min_free_percent: i64,
    /// Members with less free space than this many bytes are left alone.
    pub min_free_bytes: i64,
}

impl Reclaim {
    /// It is worth the work.
    pub fn worth(&self, sizes: &Sizes) -> bool {
        let free = sizes.on_disk.saturating_sub(sizes.in_use);
        free >= self.min_free_bytes && free.saturating_mul(100) >= sizes.on_disk.saturating_mul(self.min_free_percent)
    }
}

/// Free space that makes it worth while to let writes in again, hundredths of the quota.
const ROOM: i64 = 5;

impl MaintenancePlan {
    /// What is kept leaves so little of the quota that the alarm would be back at once: so much of so much.
    pub fn hopelessly_full(&self) -> Option<(i64, i64)> {
        let worst = self.sizes.values().filter(|sizes| sizes.quota > 0).max_by_key(|sizes| sizes.taken())?;
        let taken = worst.taken();
        (taken.saturating_mul(100) >= worst.quota.saturating_mul(100 - ROOM)).then_some((taken, worst.quota))
    }
}

/// The last minute after `done` and not after `now` that a schedule names, and the next one after `now`.
pub fn due(schedule: &Cron, done: Seconds, now: Seconds) -> (Option<Seconds>, Option<Seconds>) {
    let stamp = |seconds: Seconds| Timestamp::from_second(seconds).unwrap_or(Timestamp::UNIX_EPOCH);
    let last = crate::cron::last_due(schedule, stamp(done), stamp(now)).map(|due| due.as_second());
    (last, schedule.upcoming(stamp(done), stamp(now)).map(|next| next.as_second()))
}

/// When a window for changes opens next. None: it is open. One whose schedule cannot be read or names no minute never opens.
pub fn closed_until(window: &UpdateWindow, now: Seconds) -> Option<Seconds> {
    let schedule = Cron::parse(&window.schedule, window.time_zone.as_deref()).ok();
    let Some((schedule, length)) = schedule.zip(parse_seconds(&window.duration)) else { return Some(Seconds::MAX) };
    let (opened, next) = due(&schedule, now - length, now);
    opened.is_none().then_some(next.unwrap_or(Seconds::MAX))
}

/// Why a window for changes never opens.
pub fn window_trouble(window: &UpdateWindow) -> Option<(Reason, String)> {
    let why = match (Cron::parse(&window.schedule, window.time_zone.as_deref()), parse_seconds(&window.duration)) {
        (Err(why), _) => format!("schedule cannot be read: {why}"),
        (_, None) => "duration is invalid: use a value such as 4h".into(),
        _ => return None,
    };
    Some((Reason::ScheduleUnreadable, format!("spec.update.window.{why}. Until then members are not restarted for changes")))
}

/// Most marks that are kept: a day of one each quarter of an hour.
const MARKS: usize = 100;

/// Adds a mark; of too many every second old one goes, so that the oldest and the newest stay.
pub fn mark(marks: &mut Vec<(Seconds, i64)>, at: Seconds, revision: i64, age: Seconds) {
    if marks.last().is_some_and(|(last, _)| *last >= at) {
        return;
    }
    marks.push((at, revision));
    // Of those that are old enough only the newest is ever used.
    let old = marks.iter().filter(|(known, _)| *known <= at - age).count();
    marks.drain(..old.saturating_sub(1));
    if marks.len() > MARKS {
        let mut at = 0;
        marks.retain(|_| {
            at += 1;
            at % 2 == 1 || at > MARKS
        });
    }
}

/// The newest revision that the store had reached an age ago.
pub fn older_than(marks: &[(Seconds, i64)], now: Seconds, age: Seconds) -> Option<i64> {
    marks.iter().rev().find(|(at, _)| *at <= now - age).map(|(_, revision)| *revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both thresholds must be passed.
    #[test]
    fn thresholds() {
        let reclaim = Reclaim { due: 0, min_free_percent: 40, min_free_bytes: 100 };
        let worth = |on_disk, in_use| reclaim.worth(&Sizes { on_disk, in_use, ..Sizes::default() });
        assert!(worth(1000, 600) && !worth(1000, 601) && !worth(200, 101) && worth(200, 100));
    }

    /// Fullness goes by what counts against the quota, not by what compression makes of it; a member that does not tell is judged by
    /// what is in use.
    #[test]
    fn fullness() {
        let full = |in_use, counted| {
            let sizes = Sizes { on_disk: 500, in_use, counted, quota: 1000 };
            MaintenancePlan { sizes: [(0, sizes)].into(), ..MaintenancePlan::default() }.hopelessly_full()
        };
        assert_eq!((full(10, Some(990)), full(10, Some(900)), full(990, Some(10))), (Some((990, 1000)), None, None));
        assert_eq!((full(950, None), full(949, None)), (Some((950, 1000)), None));
    }

    /// Marks stay few, the newest of those that are old enough is found, and older ones are let go.
    #[test]
    fn marks() {
        let mut marks = Vec::new();
        for minute in 0..1000 {
            mark(&mut marks, minute * 60, minute, 6000);
            assert!(marks.len() <= MARKS + 1);
        }
        let found = older_than(&marks, 999 * 60, 6000).unwrap();
        assert!((880..=899).contains(&found), "{found}");
        assert_eq!(older_than(&marks[1..], 10, 6000), None);
        assert!(marks.iter().filter(|(at, _)| *at <= 999 * 60 - 6000).count() <= 1);
    }

    /// A window is due until it was done, and the next one is known.
    #[test]
    fn windows() {
        let hourly = Cron::parse("0 * * * *", None).unwrap();
        assert_eq!(due(&hourly, 0, 3599), (None, Some(3600)));
        assert_eq!(due(&hourly, 0, 7300), (Some(7200), Some(10_800)));
        assert_eq!(due(&hourly, 7200, 7300), (None, Some(10_800)));
    }

    /// Changes wait for their window, which is open for exactly its length.
    #[test]
    fn windows_for_changes() {
        let window = |schedule: &str, duration: &str| UpdateWindow {
            schedule: schedule.into(),
            duration: duration.into(),
            time_zone: Some("Europe/Berlin".into()),
        };
        // Thursday, the first of January 1970; Saturday at two in Berlin is one in UTC.
        let (saturday, week) = (2 * 86_400 + 3600, 7 * 86_400);
        let at = |now| closed_until(&window("0 2 * * 6", "4h"), now);
        assert_eq!([at(0), at(saturday - 1), at(saturday)], [Some(saturday), Some(saturday), None]);
        assert_eq!([at(saturday + 4 * 3600 - 1), at(saturday + 4 * 3600)], [None, Some(saturday + week)]);
        assert_eq!(closed_until(&window("0 0 30 2 *", "4h"), 0), Some(Seconds::MAX), "there is no 30th of February");
        assert_eq!(closed_until(&window("often", "4h"), 0), Some(Seconds::MAX));
        let trouble = |schedule: &str| window_trouble(&window(schedule, "4h"));
        assert!(
            trouble("0 2 * * 6").is_none()
                && trouble("often").unwrap().1.starts_with("spec.update.window.schedule cannot be read: ")
        );
    }
}
