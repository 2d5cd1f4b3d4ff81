//! Crontab's five fields, and the next minute that they name in a time zone. Pure.

use croner::parser::{CronParser, FixedTimeRule, Seconds, Year};
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;
use k8s_openapi::jiff::Timestamp;

const FIELDS: [&str; 5] = ["minute", "hour", "day of month", "month", "day of week"];

/// A schedule in its time zone.
#[derive(Clone, Debug)]
pub struct Cron {
    zone: TimeZone,
    pattern: croner::Cron,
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
        Ok(Self { zone: zone.map_or(Ok(TimeZone::UTC), known)?, pattern })
    }

    /// The first minute after `after` that the schedule names. None when it names none, such as the 30th of February.
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        timestamp(&self.pattern.find_next_occurrence(&self.zoned(after)?, false).ok()?)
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

/// The last time after `from` and not after `now` at which a backup was due.
pub fn last_due(cron: &Cron, from: Timestamp, now: Timestamp) -> Option<Timestamp> {
    timestamp(&cron.pattern.find_previous_occurrence(&cron.zoned(now)?, true).ok()?).filter(|due| *due > from)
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
}
