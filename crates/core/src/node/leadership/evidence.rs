//! Measures, tick by tick, how long a leader waits for the disk and the link of each voter.
//!
//! A voter that lacks entries and stores none is waiting for its disk if it reports that it is busy, and for
//! its link if it reports that it is idle. The leader measures its own disk in the same way.

use crate::env::mutation::{self, Mutation};
use crate::node::peer_reports::Report;
use crate::types::MemberId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A delay fades this many times more slowly than it grows.
const FADING: u32 = 10;
/// For this many election timeouts, the step-down of a silent member still suspends priorities.
const MAX_SILENT_TIMEOUTS: u32 = 30;

/// The fields of a member's report to the leader that concern leader priorities.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Preference {
    pub priority: i32,
    /// The member recently gave up leadership because of a fault or a request. A restart clears this.
    pub has_stepped_down: bool,
}

/// The state of a follower at one tick.
#[derive(Clone, Copy)]
pub struct Sample {
    pub id: MemberId,
    /// Its bit in [`Report::connected_voters`].
    pub bit: u32,
    pub matched: u64,
    /// The follower accepts connections and is not fenced.
    pub is_eligible: bool,
    pub is_leaving: bool,
    /// Its last report, and the age of that report.
    pub report: Option<(Report, Duration)>,
}

/// Adds up recent waits, so that one long wait and many short ones count alike.
#[derive(Clone, Copy, Default)]
pub struct Delay {
    /// The wait in progress.
    pub current: Duration,
    /// At most two election timeouts, unless `current` is longer.
    pub total: Duration,
    /// The longest waits of the current and the previous period, and the age of the current period.
    peaks: ([Duration; 2], Duration),
}

impl Delay {
    fn update(&mut self, current: Duration, tick: Duration, timeout: Duration) {
        let faded = if current.is_zero() { self.total.saturating_sub(tick / FADING) } else { self.total };
        let total = (faded + current.saturating_sub(self.current)).min(timeout * 2).max(current);
        let ([peak, previous], age) = self.peaks;
        let peaks =
            if age < timeout * FADING { ([peak.max(current), previous], age + tick) } else { ([current, peak], Duration::ZERO) };
        *self = Self { current, total, peaks };
    }

    /// Returns the longest wait of the last 10 to 20 election timeouts. It outlasts a `total` above one
    /// timeout, so equally slow disks do not look fast after their last write.
    pub fn longest(&self) -> Duration {
        self.peaks.0[0].max(self.peaks.0[1])
    }
}

#[derive(Clone, Copy, Default)]
pub struct Voter {
    pub id: MemberId,
    pub matched: u64,
    pub is_eligible: bool,
    pub is_leaving: bool,
    pub preference: Preference,
    pub disk: Delay,
    /// Pauses of its reports that exceed 25% of the election timeout, and two ticks.
    pub link: Delay,
    /// For how long it has been idle although it lacks entries. Latency causes this too, so it is not added up.
    pub blocked: Duration,
    /// For how long its reports have arrived without a pause.
    steady: Duration,
    /// For how long it has kept up with the log.
    pub settled: Duration,
    pub report: Report,
    bit: u32,
    keeps_up: bool,
    silence: Duration,
    busy: Duration,
    /// The longest wait for the disk since `matched` last advanced.
    pending_wait: Duration,
    /// The value of `pending_wait` when `matched` last advanced.
    last_sync_wait: Duration,
    applied: u64,
    /// The commit index that it must store and apply next, and for how long that has been due.
    due: (u64, Duration),
}

impl Voter {
    fn update_disk(&mut self, wait: Duration, matched: u64, tick: Duration, timeout: Duration) {
        if matched > self.matched {
            self.last_sync_wait = std::mem::take(&mut self.pending_wait);
        }
        (self.matched, self.pending_wait) = (matched, self.pending_wait.max(wait));
        self.disk.update(wait, tick, timeout);
    }

    /// Returns the wait for this voter's last sync, or for the pending one if that is longer.
    /// The result expires like [`Delay::longest`].
    pub fn latest_disk_wait(&self) -> Duration {
        self.pending_wait.max(self.last_sync_wait).min(self.disk.longest())
    }

    /// Returns true if the link between this voter and the leader is faulty.
    pub fn is_cut_off(&self, timeout: Duration) -> bool {
        let is_silent = self.link.current >= timeout && !mutation::is(Mutation::SilentQuorumKeepsLeader);
        let is_lossy = self.link.total >= timeout && self.link.current < timeout && !mutation::is(Mutation::LossyLeaderStays);
        is_silent
            || is_lossy
            || (self.blocked >= timeout && self.link.current < timeout && !mutation::is(Mutation::BlockedLeaderStays))
    }

    fn is_reached_within(&self, limit: Duration) -> bool {
        self.link.current.max(self.blocked) < limit
    }

    /// Returns true if this voter's link has one continuous fault instead of recurring pauses.
    /// Pauses that ended before a blockage belong to an earlier fault.
    pub fn has_continuous_fault(&self, timeout: Duration) -> bool {
        self.link.total <= self.link.current || (self.blocked >= timeout && self.steady >= timeout * 2)
    }

    /// Returns false if one of the two followers reports that it does not reach the other.
    pub fn is_connected_to(&self, other: &Self) -> bool {
        let [mine, theirs] = [self, other].map(|voter| voter.report.connected_voters);
        mine == 0 || theirs == 0 || (mine & other.bit != 0 && theirs & self.bit != 0)
    }

    /// Returns true if this voter could take over now.
    pub fn is_ready(&self, timeout: Duration) -> bool {
        let is_healthy = self.report.is_healthy || self.report.is_empty();
        is_healthy && !self.is_leaving && self.keeps_up && self.link.current.max(self.blocked) <= timeout / 4
    }
}

/// What the leader has measured in its term.
pub struct Evidence {
    /// The election timeout.
    pub(super) timeout: Duration,
    tick: Duration,
    pub(super) own: Voter,
    pub(super) followers: BTreeMap<MemberId, Voter>,
    /// The leader's last index at the previous tick.
    last_index: u64,
}

impl Evidence {
    pub fn new(timeout: Duration, tick: Duration) -> Self {
        Self { timeout, tick, own: Voter { is_eligible: true, ..Voter::default() }, followers: BTreeMap::new(), last_index: 0 }
    }

    pub fn clear(&mut self) {
        *self = Self::new(self.timeout, self.tick);
    }

    /// Records the part of a follower's report that arrives with its digest.
    pub fn record_preference(&mut self, id: MemberId, preference: Preference, applied: u64) {
        if let Some(voter) = self.followers.get_mut(&id) {
            (voter.preference, voter.applied) = (preference, applied);
        }
    }

    /// Sets the followers and their current states. Measures nothing, so it may be called between ticks.
    pub fn set_followers(&mut self, samples: &[Sample]) {
        self.followers.retain(|id, _| samples.iter().any(|sample| sample.id == *id));
        for &Sample { id, is_eligible, is_leaving, matched, .. } in samples {
            let voter = self.followers.entry(id).or_insert(Voter { id, matched, ..Voter::default() });
            (voter.is_eligible, voter.is_leaving) = (is_eligible, is_leaving);
        }
    }

    /// Measures the leader's own disk. A wait of a starved leader says nothing about its disk.
    pub fn tick_leader(&mut self, persisted: u64, is_starved: bool) {
        let is_stuck = self.own.matched == persisted && persisted < self.last_index;
        let wait = extend(self.own.disk.current, is_stuck && !is_starved, self.tick);
        self.own.update_disk(wait, persisted, self.tick, self.timeout);
    }

    /// Measures the followers. Call this after [`Self::tick_leader`].
    pub fn tick_followers(&mut self, samples: &[Sample], last_index: u64, committed: u64) {
        self.set_followers(samples);
        let (tick, timeout, due_index) = (self.tick, self.timeout, std::mem::replace(&mut self.last_index, last_index));
        for sample in samples {
            let Some(voter) = self.followers.get_mut(&sample.id) else { continue };
            let is_stuck = voter.matched == sample.matched && sample.matched < due_index;
            let (report, age) = sample.report.unwrap_or((Report::default(), Duration::MAX));
            let is_fresh = age <= tick;
            voter.silence = if is_fresh { tick } else { voter.silence + tick };
            voter.is_eligible &= sample.report.is_some();
            (voter.report, voter.bit) = (report, sample.bit);
            voter.link.update(
                if voter.silence > (timeout / 4).max(tick * 2) { voter.silence } else { Duration::ZERO },
                tick,
                timeout,
            );
            voter.steady = extend(voter.steady, voter.link.current.is_zero(), tick);
            let is_idle = report.is_idle && (is_fresh || !mutation::is(Mutation::PauseEndsBlockage));
            voter.blocked = extend(voter.blocked, is_stuck && is_idle, tick);
            // A pause of the reports counts as a wait for the disk once the next report is still busy.
            voter.busy = extend(voter.busy, is_stuck && sample.report.is_some() && !report.is_idle, tick);
            voter.update_disk(if is_fresh { voter.busy } else { Duration::ZERO }, sample.matched, tick, timeout);
            let has_caught_up = voter.matched.min(voter.applied) >= voter.due.0;
            voter.due = if has_caught_up { (committed, Duration::ZERO) } else { (voter.due.0, voter.due.1 + tick) };
            voter.settled = extend(voter.settled, voter.due.1.max(voter.silence) <= timeout, tick);
            voter.keeps_up = voter.matched >= committed || !voter.settled.is_zero();
        }
    }

    /// Returns true if the voters that satisfy `counts` form a quorum. The leader is one of the voters.
    pub(super) fn is_quorum(&self, counts: impl Fn(&Voter) -> bool) -> bool {
        let count = self.followers.values().chain([&self.own]).filter(|voter| counts(voter)).count();
        count * 2 > self.followers.len() + 1
    }

    /// Returns false if the links have kept the leader from a quorum for `limit`.
    pub fn can_commit_within(&self, limit: Duration) -> bool {
        self.is_quorum(|voter| voter.is_reached_within(limit))
    }

    /// Returns true if follower `id` is on the leader's side of faulty links. It has the leader's
    /// entries, so it would win the next election and have the same fault.
    pub fn shares_isolation(&self, id: MemberId) -> bool {
        !self.can_commit_within(self.timeout) && self.followers.get(&id).is_some_and(|voter| voter.is_reached_within(self.timeout))
    }

    pub(super) fn has_follower_stepped_down(&self) -> bool {
        self.followers
            .values()
            .any(|voter| voter.preference.has_stepped_down && voter.silence <= self.timeout * MAX_SILENT_TIMEOUTS)
    }
}

/// Returns for how long a condition has held without a break.
fn extend(duration: Duration, holds: bool, tick: Duration) -> Duration {
    if holds { duration + tick } else { Duration::ZERO }
}
