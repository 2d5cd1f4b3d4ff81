//! Decides when the leader transfers leadership to a voter with a higher priority. Pure.
//!
//! Priorities never affect votes, so they cannot block an election. They are suspended while any
//! reachable member reports that it stepped down for another reason, such as `move-leader` or a
//! stalled disk. A restart clears that report, so leadership returns soon after a rollout.

use crate::types::MemberId;
use std::collections::BTreeMap;
use std::time::Duration;

/// For how many election timeouts a voter must keep up before it receives leadership.
const MIN_SETTLE_ROUNDS: u32 = 10;
/// For how many election timeouts a step-down suspends priorities. Also the longest settle time.
const SUSPENSION_ROUNDS: u32 = 300;
/// For how many election timeouts the step-down of a silent member still suspends priorities.
const MAX_SILENT_ROUNDS: u32 = 30;

/// The fields of a member's report to the leader that concern leader placement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Preference {
    pub priority: i32,
    pub has_stepped_down: bool,
}

#[derive(Default)]
struct Follower {
    preference: Preference,
    applied: u64,
    /// The rounds that have ended since its last report.
    report_age: u32,
    /// Consecutive rounds in which it stored and applied what was committed when the round began.
    settled_rounds: u32,
}

/// The state of one member. The leader checks its followers in rounds of one election timeout.
pub(super) struct LeaderPlacement {
    election: Duration,
    followers: BTreeMap<MemberId, Follower>,
    /// The time and the commit index at the start of the round.
    round: (Duration, u64),
    stepped_down_at: Option<Duration>,
    /// The time of the last transfer by priority, and the settle time that the next one requires.
    backoff: (Duration, u32),
}

impl LeaderPlacement {
    pub fn new(election: Duration) -> Self {
        let (round, backoff) = ((Duration::ZERO, 0), (Duration::ZERO, MIN_SETTLE_ROUNDS));
        Self { election, followers: BTreeMap::new(), round, stepped_down_at: None, backoff }
    }

    /// Records that this member transfers leadership for another reason than its priority.
    pub fn step_down(&mut self, now: Duration) {
        self.stepped_down_at = Some(now);
    }

    pub fn has_stepped_down(&self, now: Duration) -> bool {
        self.stepped_down_at.is_some_and(|at| now.saturating_sub(at) < self.election * SUSPENSION_ROUNDS)
    }

    /// Records a report that the leader received from `member`.
    pub fn record(&mut self, member: MemberId, preference: Preference, applied: u64) {
        let follower = self.followers.entry(member).or_default();
        (follower.preference, follower.applied, follower.report_age) = (preference, applied, 0);
    }

    /// Forgets all reports, because this member is not the leader.
    pub fn reset(&mut self) {
        self.followers.clear();
    }

    pub fn priority_of(&self, member: MemberId) -> i32 {
        self.followers.get(&member).map_or(0, |follower| follower.preference.priority)
    }

    /// Returns the voter that should take over from this leader, whose priority is `own`. `voters`
    /// are the eligible other voters with their match indexes.
    pub fn tick(&mut self, now: Duration, own: i32, committed: u64, voters: &[(MemberId, u64)]) -> Option<MemberId> {
        if now.saturating_sub(self.round.0) < self.election {
            return None;
        }
        let (_, due) = std::mem::replace(&mut self.round, (now, committed));
        self.followers
            .retain(|_, follower| follower.report_age <= MAX_SILENT_ROUNDS * u32::from(follower.preference.has_stepped_down));
        for (id, follower) in &mut self.followers {
            follower.report_age += 1;
            let has_stored = voters.iter().any(|(voter, matched)| voter == id && *matched >= due);
            let keeps_up = follower.report_age == 1 && follower.applied >= due && has_stored;
            follower.settled_rounds = if keeps_up { follower.settled_rounds.saturating_add(1) } else { 0 };
        }
        if self.has_stepped_down(now) || self.followers.values().any(|follower| follower.preference.has_stepped_down) {
            return None;
        }
        // Each transfer doubles the settle time, so an unstable voter causes few leader changes.
        let is_recent = now.saturating_sub(self.backoff.0) < self.election * SUSPENSION_ROUNDS * 2;
        let required = if is_recent { self.backoff.1 } else { MIN_SETTLE_ROUNDS };
        let settled = self.followers.iter().filter(|(_, follower)| follower.settled_rounds >= required);
        let (_, to) = settled.map(|(id, follower)| (follower.preference.priority, *id)).max().filter(|(best, _)| *best > own)?;
        self.backoff = (now, SUSPENSION_ROUNDS.min(2 * required));
        self.reset();
        Some(to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the seconds at which a leader of priority 0 transfers to member 2, within 1,000 s. One
    /// entry is committed per second. `report` returns member 2's preference, applied index and match index.
    fn transfers(report: impl Fn(u64) -> Option<(Preference, u64, u64)>) -> Vec<u64> {
        let mut placement = LeaderPlacement::new(SECOND);
        let mut tick = |second| {
            let report = report(second);
            report.inspect(|(preference, applied, _)| placement.record(2, *preference, *applied));
            placement.tick(Duration::from_secs(second), 0, second, &[(2, report.map_or(0, |report| report.2))])
        };
        (1..=1000).filter(|second| tick(*second).is_some()).collect()
    }

    const NONE: [u64; 0] = [];
    const HIGH: Preference = Preference { priority: 1, has_stepped_down: false };

    #[test]
    fn failed_transfers_are_retried_with_backoff() {
        assert_eq!(transfers(|second| Some((HIGH, second, second))), [10, 30, 70, 150, 310, 610, 910]);
    }

    #[test]
    fn equal_lagging_and_flapping_voters_get_no_transfer() {
        assert_eq!(transfers(|second| Some((Preference::default(), second, second))), NONE);
        assert_eq!(transfers(|second| Some((HIGH, second / 2, second))), NONE);
        assert_eq!(transfers(|second| Some((HIGH, second, second / 2))), NONE);
        assert_eq!(transfers(|second| (second % 10 != 0).then_some((HIGH, second, second))), NONE);
    }

    #[test]
    fn step_down_of_a_follower_suspends_priorities() {
        let report = |second| Some((Preference { has_stepped_down: second < 995, ..HIGH }, second, second));
        assert_eq!(transfers(report), [995]);
    }

    #[test]
    fn suspension_outlasts_a_short_silence_of_the_former_leader() {
        let mut placement = LeaderPlacement::new(SECOND);
        placement.record(3, Preference { has_stepped_down: true, ..HIGH }, 0);
        let transfer = (1..100).find(|second| {
            placement.record(2, HIGH, 0);
            placement.tick(Duration::from_secs(*second), 0, 0, &[(2, 0), (3, 0)]) == Some(2)
        });
        assert_eq!(transfer, Some(32));
    }
}
