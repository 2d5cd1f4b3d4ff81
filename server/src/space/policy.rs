//! Decides when to compact and when to clear the NOSPACE alarm, and whether the store is full.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::protection::{self, Planner};
use super::reclaimable::Reclaimable;
use crate::config::AutoCompaction;

/// The interval of automatic compactions that keep a number of revisions.
const REVISION_INTERVAL: Duration = Duration::from_secs(300);
/// Automatic compactions per retention period.
const PERIODIC_STEPS: u32 = 10;
/// The usage at which the alarm is cleared, in percent. The next write does not raise it again.
const CLEAR_ALARM_PERCENT: u64 = 90;
/// The time with free space after which the alarm is cleared. Scripts for etcd compact, defragment
/// (up to 3 s per member) and disarm, and expect the last response to list the alarm.
const CLEAR_ALARM_DELAY: Duration = Duration::from_secs(5);
/// A rejected write shows that the store is full only from this usage, in percent.
const MIN_FULL_PERCENT: u64 = 95;
/// The time at the quota after which the store is full. A compaction that can help is quicker.
const FULL_DELAY: Duration = Duration::from_secs(5);

/// The member and its store at one moment.
#[derive(Clone, Copy)]
pub(super) struct Observation {
    pub store: protection::Observation,
    pub revision: i64,
    pub is_leader: bool,
    pub is_protected: bool,
    /// The cluster is the destination of a migration, so it compacts only where its source did.
    pub is_following: bool,
    /// A member has raised the NOSPACE alarm. An alarm that a client raised stays until a client clears it.
    pub has_alarm: bool,
    /// This member has rejected a new object, and the usage has not fallen enough for it since.
    pub is_rejecting: bool,
    /// The member cannot follow a leader, so its usage may not be the cluster's.
    pub is_outdated: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    ClearAlarm,
    AutoCompact(i64),
    Protect(protection::Action),
}

pub(super) struct Policy {
    quota: u64,
    protection: Planner,
    /// The interval of automatic compactions, and the age and the number of revisions that they keep.
    retention: Option<(Duration, Duration, i64)>,
    /// The revision at each such interval, oldest first.
    samples: VecDeque<(Instant, i64)>,
    sampled_at: Instant,
    /// The highest usage since the alarm was last off. An alarm from before the start has the maximum.
    peak_usage: u64,
    /// When to clear the alarm if the space stays free. Space that is free at the start needs no delay.
    clear_at: Option<Instant>,
    at_quota_since: Option<Instant>,
}

impl Policy {
    pub fn new(quota: u64, auto_compaction: AutoCompaction, now: Instant) -> Self {
        let retention = match auto_compaction {
            AutoCompaction::Off => None,
            AutoCompaction::Periodic(age) => {
                Some(((age / PERIODIC_STEPS).clamp(Duration::from_millis(100), Duration::from_secs(3600)), age, 0))
            }
            AutoCompaction::Revision(count) => Some((REVISION_INTERVAL, Duration::ZERO, i64::try_from(count).unwrap_or(i64::MAX))),
        };
        let (protection, samples) = (Planner::new(quota), VecDeque::new());
        Self {
            quota,
            protection,
            retention,
            samples,
            sampled_at: now,
            peak_usage: u64::MAX,
            clear_at: Some(now),
            at_quota_since: None,
        }
    }

    /// Returns the time until the next observation.
    pub fn interval(&self, seen: &Observation) -> Duration {
        let is_near = seen.is_protected && seen.store.usage >= self.quota / 2;
        let interval = Duration::from_millis(if is_near { 50 } else { 1000 });
        self.retention.map_or(interval, |(every, ..)| interval.min(every.saturating_sub(seen.store.now - self.sampled_at)))
    }

    fn is_protecting(&self, seen: &Observation) -> bool {
        seen.is_protected && !seen.is_following && self.protection.is_active(seen.store.usage, seen.store.required_usage)
    }

    /// Returns true if [`Policy::plan`] needs a current measurement of the history. The leader compacts
    /// as the usage grows, and any member compacts for a write that it has blocked.
    pub fn needs_measurement(&self, seen: &Observation) -> bool {
        self.is_protecting(seen) && (seen.is_leader || seen.store.required_usage.is_some())
    }

    /// Returns true if a protected store has no room for new objects. Other stores have the alarm.
    pub fn is_full(&self, seen: &Observation) -> bool {
        let stays_at_quota = self.at_quota_since.is_some_and(|since| seen.store.now - since >= FULL_DELAY);
        let rejects_near_quota = seen.is_rejecting && seen.store.usage >= self.quota / 100 * MIN_FULL_PERCENT;
        seen.is_protected && !seen.is_outdated && (stays_at_quota || rejects_near_quota)
    }

    /// Records `seen`. Every member does, because any of them may become the leader.
    pub fn plan(&mut self, seen: &Observation, reclaimable: &Reclaimable) -> Option<Action> {
        let protection::Observation { now, usage, compacted, .. } = seen.store;
        self.protection.record(now, seen.revision, usage);
        self.at_quota_since = (usage >= self.quota).then(|| self.at_quota_since.unwrap_or(now));
        self.peak_usage = if seen.has_alarm { self.peak_usage.max(usage) } else { usage };
        let expired = self.expired_revision(now, seen.revision).filter(|revision| *revision > compacted.max(0));

        let has_room = usage < self.peak_usage && usage <= self.quota / 100 * CLEAR_ALARM_PERCENT;
        self.clear_at = has_room.then(|| self.clear_at.unwrap_or(now + CLEAR_ALARM_DELAY));
        let is_due = self.clear_at.is_some_and(|at| now >= at);
        // Quota protection replaces the alarm, which an older build or a restored backup may have left.
        let clear = (seen.has_alarm && (is_due || seen.is_protected)).then_some(Action::ClearAlarm);
        expired.map(Action::AutoCompact).or(clear).filter(|_| seen.is_leader).or_else(|| {
            self.needs_measurement(seen).then(|| self.protection.plan(seen.store, reclaimable)).flatten().map(Action::Protect)
        })
    }

    /// Returns the newest revision that automatic compaction does not keep, once per interval.
    fn expired_revision(&mut self, now: Instant, revision: i64) -> Option<i64> {
        let (_, age, count) = self.retention.filter(|(every, ..)| now - self.sampled_at >= *every)?;
        self.sampled_at = now;
        self.samples.push_back((now, revision));
        let expired = std::iter::from_fn(|| self.samples.pop_front_if(|(at, _)| now - *at >= age));
        expired.last().map(|(_, revision)| revision.saturating_sub(count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A leader with a quota of 1,000 bytes and no quota protection.
    struct Model {
        policy: Policy,
        seen: Observation,
    }

    impl Model {
        fn new(auto_compaction: AutoCompaction) -> Self {
            let store = protection::Observation { now: Instant::now(), usage: 0, compacted: -1, swept: -1, required_usage: None };
            let [is_protected, is_following, has_alarm, is_rejecting, is_outdated] = [false; 5];
            let seen = Observation {
                store,
                revision: 1,
                is_leader: true,
                is_protected,
                is_following,
                has_alarm,
                is_rejecting,
                is_outdated,
            };
            Self { policy: Policy::new(1000, auto_compaction, store.now), seen }
        }

        fn after(&mut self, seconds: u64, revision: i64, usage: u64) -> Option<Action> {
            self.seen.store.now += Duration::from_secs(seconds);
            (self.seen.revision, self.seen.store.usage) = (revision, usage);
            self.policy.plan(&self.seen, &Reclaimable::new(1000))
        }
    }

    #[test]
    fn periodic_compaction_takes_the_newest_revision_that_is_old_enough() {
        let mut model = Model::new(AutoCompaction::Periodic(Duration::from_secs(10)));
        let actions = [(1, 5), (4, 9), (11, 30), (1, 31)].map(|(seconds, revision)| model.after(seconds, revision, 0));
        assert_eq!(actions, [None, None, Some(Action::AutoCompact(9)), None]);
        model.seen.is_leader = false;
        assert_eq!(model.after(20, 40, 0), None);
    }

    #[test]
    fn compaction_by_count_runs_every_five_minutes() {
        let mut model = Model::new(AutoCompaction::Revision(100));
        let actions = [(300, 50), (299, 500), (1, 500)].map(|(seconds, revision)| model.after(seconds, revision, 0));
        assert_eq!(actions, [None, None, Some(Action::AutoCompact(400))]);
    }

    #[test]
    fn alarm_is_cleared_after_space_became_free_or_a_restart() {
        let mut model = Model::new(AutoCompaction::Off);
        for (usage, has_alarm, clears) in [
            (100, true, true),
            (100, false, false),
            (950, false, false),
            (1000, true, false),
            (900, true, false),
            (901, true, false),
            (900, true, false),
            (900, true, true),
            (900, true, true),
            (800, false, false),
            // One large write did not fit.
            (800, true, false),
            (700, true, false),
            (700, true, true),
        ] {
            model.seen.has_alarm = has_alarm;
            assert_eq!(model.after(5, 1, usage), clears.then_some(Action::ClearAlarm), "{usage} {has_alarm}");
        }
    }

    #[test]
    fn client_that_frees_space_has_time_to_disarm_the_alarm() {
        let mut model = Model::new(AutoCompaction::Off);
        model.seen.has_alarm = true;
        let actions = [(1, 1000), (60, 100), (4, 100), (1, 100)].map(|(seconds, usage)| model.after(seconds, 1, usage));
        assert_eq!(actions, [None, None, None, Some(Action::ClearAlarm)]);
    }

    #[test]
    fn alarm_is_cleared_without_delay_at_the_start_and_under_quota_protection() {
        for (usage, is_protected) in [(100, false), (1000, true)] {
            let mut model = Model::new(AutoCompaction::Off);
            (model.seen.has_alarm, model.seen.is_protected) = (true, is_protected);
            assert_eq!(model.after(0, 1, usage), Some(Action::ClearAlarm));
        }
    }

    #[test]
    fn store_is_full_if_it_stays_at_the_quota_or_rejects_objects_near_it() {
        let mut model = Model::new(AutoCompaction::Off);
        model.seen.is_protected = true;
        for (seconds, usage, is_rejecting, is_full) in [
            (1, 1000, false, false),
            (4, 1010, false, false),
            (1, 1010, false, true),
            (1, 999, false, false),
            (1, 999, true, true),
            (1, 600, true, false),
        ] {
            model.seen.is_rejecting = is_rejecting;
            model.after(seconds, 1, usage);
            assert_eq!(model.policy.is_full(&model.seen), is_full, "{usage}");
            assert!(!model.policy.is_full(&Observation { is_outdated: true, ..model.seen }));
        }
    }
}
