//! Crontab's five fields, and the next minute that they name in a time zone. Pure.

use croner::parser::{CronParser, FixedTimeRule, Seconds, Year};
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

const FIELDS: [&str; 5] = ["minute", "hour", "day of month", "month", "day of week"];

/// The bound of a run's delay, in seconds.
const MAX_DELAY: i64 = 600;

/// Returns an object's offset for [`Cron::delayed`], which spreads the work of objects with the same schedule.
pub fn offset(namespace: &str, name: &str) -> i64 {
    i64::from_str_radix(&crate::short_hash(format!("{namespace}/{name}").as_bytes()), 16).unwrap_or(0) % MAX_DELAY
}

/// A schedule in its time zone.
#[derive(Clone, Debug)]
pub struct Cron {
    zone: TimeZone,
    pattern: croner::Cron,
    offset: i64,
}

impl Cron {
    /// Reads five fields or a macro. The default time zone is UTC.
    ///
    /// # Errors
    /// If the schedule or the time zone is invalid.
    pub fn parse(text: &str, zone: Option<&str>) -> Result<Self, String> {
        let known =
            |name: &str| TimeZone::get(name).map_err(|_| format!("unknown time zone {name:?}: use a name such as Europe/Berlin"));
        let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed);
        // `5/10` is valid in a CronJob. No schedule may lose a run to a change of the clocks.
        let parser = parser.sloppy_ranges(true).fixed_time_rule(FixedTimeRule::All).build();
        let parse = |text: &str| parser.parse(&through_sunday(text));
        let pattern = parse(text).map_err(|error| {
            // The library's errors do not name the field, so each is parsed alone.
            let fields = Some(text.split_whitespace()).filter(|fields| fields.clone().count() == FIELDS.len());
            let is_valid = |at, field| parse(&format!("{}{field}{}", "* ".repeat(at), " *".repeat(FIELDS.len() - 1 - at))).is_ok();
            match fields.and_then(|fields| fields.enumerate().position(|(at, field)| !is_valid(at, field))) {
                Some(at) => format!("{text:?} has an invalid {}: {error}", FIELDS[at]),
                None => format!("{text:?} is not five fields as in crontab: {error}"),
            }
        })?;
        Ok(Self { zone: zone.map_or(Ok(TimeZone::UTC), known)?, pattern, offset: 0 })
    }

    /// Delays each run by `offset` seconds, modulo the time to the following run.
    pub fn delayed(self, offset: i64) -> Self {
        Self { offset, ..self }
    }

    /// The start of the first run that is named after `after`. None if there is none, such as on the 30th of February.
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        self.upcoming(after, after)
    }

    /// The first start after `now` of a run that is named after `from`.
    pub fn upcoming(&self, from: Timestamp, now: Timestamp) -> Option<Timestamp> {
        let pending = self.named_until(now).filter(|named| *named > from).map(|named| self.start(named));
        pending.filter(|start| *start > now).or_else(|| Some(self.start(self.named_after(now)?)))
    }

    fn named_after(&self, time: Timestamp) -> Option<Timestamp> {
        timestamp(&self.pattern.find_next_occurrence(&self.zoned(time)?, false).ok()?)
    }

    fn named_until(&self, time: Timestamp) -> Option<Timestamp> {
        timestamp(&self.pattern.find_previous_occurrence(&self.zoned(time)?, true).ok()?)
    }

    fn start(&self, named: Timestamp) -> Timestamp {
        let gap = self.named_after(named).map_or(MAX_DELAY, |next| next.as_second() - named.as_second());
        named + SignedDuration::from_secs(self.offset % gap.max(1))
    }

    fn zoned(&self, time: Timestamp) -> Option<ZonedDateTime> {
        Some(jiff::Timestamp::from_second(time.as_second()).ok()?.to_zoned_datetime(self.zone.clone()))
    }
}

/// Spells out a day of week such as `1/2` as `1-7/2`, because croner would end it on Saturday.
fn through_sunday(text: &str) -> String {
    let Some((rest, days)) = text.trim().rsplit_once(char::is_whitespace) else { return text.into() };
    let spell = |days: &str| match days.split_once('/') {
        Some((first, step)) if !first.contains(['*', '-']) => format!("{first}-7/{step}"),
        _ => days.to_owned(),
    };
    format!("{rest} {}", days.split(',').map(spell).collect::<Vec<_>>().join(","))
}

fn timestamp(time: &ZonedDateTime) -> Option<Timestamp> {
    Timestamp::from_second(time.timestamp().as_second()).ok()
}

/// The last start, not after `now`, of a run that is named after `from`.
pub fn last_due(cron: &Cron, from: Timestamp, now: Timestamp) -> Option<Timestamp> {
    let mut named = cron.named_until(now)?;
    if cron.start(named) > now {
        named = cron.named_until(named - SignedDuration::from_secs(1))?;
    }
    (named > from).then(|| cron.start(named))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(schedule: &str, after: &str, next: Option<&str>) {
        check_in(None, schedule, after, next);
    }

    #[track_caller]
    fn check_in(zone: Option<&str>, schedule: &str, after: &str, next: Option<&str>) {
        let found = Cron::parse(schedule, zone).unwrap().next(after.parse().unwrap());
        if let Some(found) = found {
            let cron = Cron::parse(schedule, zone).unwrap();
            assert_eq!(last_due(&cron, after.parse().unwrap(), found), Some(found), "{schedule} before {found}");
        }
        assert_eq!(found.map(|at| at.to_string()).as_deref(), next, "{schedule} after {after}");
    }

    /// Each kind of field leads to the right minute, across hours, days, months and leap years.
    #[test]
    fn next_times() {
        check("*/15 * * * *", "2026-11-21T10:07:30Z", Some("2026-11-21T10:15:00Z"));
        check("*/15 * * * *", "2026-11-21T10:15:00Z", Some("2026-11-21T10:30:00Z"));
        check("0 3 * * *", "2026-12-31T03:00:00Z", Some("2027-01-01T03:00:00Z"));
        check("30 1-5/2 * * 1", "2026-11-21T00:00:00Z", Some("2026-11-23T01:30:00Z"));
        check("0 0 1 * 0", "2026-11-21T00:00:00Z", Some("2026-11-22T00:00:00Z"));
        check("0 0 * * 7", "2026-11-21T00:00:00Z", Some("2026-11-22T00:00:00Z"));
        check("0 3 * JAN sat", "2026-11-21T00:00:00Z", Some("2027-01-02T03:00:00Z"));
        check("5/20 * * * *", "2026-11-21T00:06:00Z", Some("2026-11-21T00:25:00Z"));
        check("0 3 * * 1/2", "2026-11-21T00:00:00Z", Some("2026-11-22T03:00:00Z"));
        check("0 3 * * mon/2", "2026-11-21T00:00:00Z", Some("2026-11-22T03:00:00Z"));
        check("@weekly", "2026-11-21T00:00:00Z", Some("2026-11-22T00:00:00Z"));
        check("0 0 29 2 *", "2026-11-21T00:00:00Z", Some("2028-02-29T00:00:00Z"));
        check("0 0 30 2 *", "2026-11-21T00:00:00Z", None);
        check("5 4 31 * *", "2026-11-21T00:00:00Z", Some("2026-12-31T04:05:00Z"));
    }

    /// Times are those of the zone's clocks, also in the nights in which these are changed.
    #[test]
    fn time_zones() {
        let berlin = Some("Europe/Berlin");
        check_in(berlin, "0 3 * * *", "2026-07-01T00:00:00Z", Some("2026-07-01T01:00:00Z"));
        check_in(berlin, "0 3 * * *", "2026-12-01T00:00:00Z", Some("2026-12-01T02:00:00Z"));
        // Half past two is left out in March, and comes twice in October.
        check_in(berlin, "30 2 * * *", "2026-03-28T23:00:00Z", Some("2026-03-29T01:00:00Z"));
        check_in(berlin, "30 2 * * *", "2026-10-24T23:00:00Z", Some("2026-10-25T00:30:00Z"));
        check_in(berlin, "30 2 * * *", "2026-10-25T00:30:00Z", Some("2026-10-26T01:30:00Z"));
        check_in(berlin, "30 2/12 * * *", "2026-03-28T23:00:00Z", Some("2026-03-29T01:00:00Z"));
        check_in(berlin, "*/30 * * * *", "2026-10-25T01:10:00Z", Some("2026-10-25T02:00:00Z"));
        assert!(Cron::parse("0 3 * * *", Some("Berlin")).unwrap_err().contains("time zone"));
    }

    #[test]
    fn error_names_the_invalid_field() {
        let fields = ["60 * * * *", "* 5-1 * * *", "* * 0 * *", "* * * */0 *", "* * * * x"].into_iter().zip(FIELDS);
        for (schedule, cause) in fields.chain([("* * * *", "five fields"), ("0 * * * * *", "five fields")]) {
            let error = Cron::parse(schedule, None).unwrap_err();
            assert!(error.contains(schedule) && error.contains(cause), "{error}");
        }
    }

    #[test]
    fn delayed_schedule_loses_and_repeats_no_run() {
        let time = |second| Timestamp::from_second(second).unwrap();
        for (text, period, delay) in [("0 * * * *", 3600, 437), ("* * * * *", 60, 17)] {
            let cron = Cron::parse(text, None).unwrap().delayed(437);
            // The first run was recorded without a delay.
            let (mut last, mut starts) = (time(period), Vec::new());
            for now in (period..4 * period).step_by(7).map(time) {
                if let Some(due) = last_due(&cron, last, now) {
                    starts.push(due.as_second());
                    last = due;
                }
                assert_eq!(cron.upcoming(last, now), Some(time((starts.len() as i64 + 2) * period + delay)));
            }
            assert_eq!(starts, [2 * period + delay, 3 * period + delay]);
        }
        let offsets: std::collections::BTreeSet<_> = (0..100).map(|tenant| offset(&format!("tenant-{tenant}"), "kv")).collect();
        assert!(offsets.len() > 80 && offsets.iter().all(|offset| (0..MAX_DELAY).contains(offset)));
    }
}
