//! The leadership policy: decides whether a leader stays, transfers or resigns. This module performs no I/O.
//!
//! Every automatic reason passes the same guard, the same choice of target and the same back-off, in [`decide`].
//! All times are sums of ticks, and all limits are multiples of the election timeout.

mod evidence;
#[cfg(test)]
mod tests;

pub(super) use self::evidence::{Evidence, Preference, Sample};

use self::evidence::Voter;
use super::outage::{Outage, OutageCause};
use crate::env::mutation::{self, Mutation};
use crate::types::MemberId;
use std::cmp::Reverse;
use std::time::Duration;

/// A voter with a higher priority must keep up with the log for at least this many election timeouts.
const SETTLE_TIMEOUTS: u32 = 10;
/// For this many election timeouts, a step-down suspends priorities. A term of twice this length resets the back-off.
const MEMORY_TIMEOUTS: u32 = 300;
/// Two votes and the first commit, each of which may wait for an earlier sync.
const SYNCS_PER_ELECTION: u32 = 5;
/// Each attempt multiplies the back-off by 4, up to 256 election timeouts.
const MAX_BACKOFF_STEPS: u32 = 4;

/// Why a leader gives up leadership. Each text states only what the leader has observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Reason {
    #[error("the leader cannot serve: {0}")]
    Outage(OutageCause),
    #[error("the leader's WAL writes are slow")]
    SlowDisk,
    #[error("the followers' responses are late or missing, or acknowledge no entries")]
    Links,
    #[error("another voter has a higher leader priority")]
    Outranked,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Stay,
    Transfer(MemberId, Reason),
    Resign(Reason),
}

/// The leader's own state at one tick.
#[derive(Clone, Copy, Default)]
pub(super) struct Leader {
    pub priority: i32,
    /// The current outage, and how long it has lasted.
    pub outage: Option<(Outage, Duration)>,
}

/// This member's earlier attempts to give up leadership. It outlasts a term.
#[derive(Default)]
pub(super) struct History {
    now: Duration,
    /// The current term, and when it began.
    term: (u64, Duration),
    attempts: u32,
    attempted_at: Duration,
    /// The term in which this member last began a transfer because of a fault.
    transfer_term: Option<u64>,
    stepped_down_at: Option<Duration>,
}

impl History {
    pub fn tick(&mut self, now: Duration, term: u64, timeout: Duration) {
        self.now = now;
        if term != self.term.0 {
            self.term = (term, now);
        }
        if now - self.term.1.max(self.attempted_at) >= timeout * MEMORY_TIMEOUTS * 2 {
            self.attempts = 0;
        }
    }

    /// Records a decision that the leader carries out.
    pub fn record(&mut self, decision: Decision) {
        let (Decision::Transfer(_, reason) | Decision::Resign(reason)) = decision else { return };
        // A resignation after a failed transfer belongs to the same attempt.
        if self.transfer_term != Some(self.term.0) || decision != Decision::Resign(reason) {
            (self.attempts, self.attempted_at) = (MAX_BACKOFF_STEPS.min(self.attempts + 1), self.now);
        }
        self.transfer_term = (reason != Reason::Outranked).then_some(self.term.0);
        if reason != Reason::Outranked {
            self.step_down();
        }
    }

    /// Suspends priorities, which would otherwise move leadership back to this member.
    pub fn step_down(&mut self) {
        self.stepped_down_at = Some(self.now);
    }

    pub fn has_stepped_down(&self, timeout: Duration) -> bool {
        self.stepped_down_at.is_some_and(|at| self.now - at < timeout * MEMORY_TIMEOUTS)
    }

    /// Returns true if a back-off of `steps` has passed since the last attempt.
    fn has_waited(&self, steps: u32, timeout: Duration) -> bool {
        steps == 0 || self.now - self.attempted_at >= timeout * 4u32.pow(steps)
    }

    fn is_backing_off(&self, reason: Reason, timeout: Duration) -> bool {
        // A leader that is itself at fault has no lease service to lose by leaving, so this back-off does not grow.
        let steps = if matches!(reason, Reason::Outage(_)) { self.attempts.min(1) } else { self.attempts };
        !self.has_waited(steps, timeout)
    }
}

/// Returns the leader's next action. No transfer may be in progress.
pub(super) fn decide(leader: Leader, evidence: &Evidence, history: &History) -> Decision {
    let timeout = evidence.timeout;
    let outage = leader.outage.map(|(outage, _)| outage).filter(|outage| match outage.cause {
        OutageCause::PeersLost | OutageCause::Leaving => false,
        cause => cause == OutageCause::DiskFull || outage.is_confirmed(),
    });
    let reasons = [
        evidence.is_quorum(|voter| voter.is_cut_off(timeout)).then_some(Reason::Links),
        outage.map(|outage| Reason::Outage(outage.cause)),
        (evidence.own.disk.total >= timeout && !mutation::is(Mutation::SlowLeaderStays)).then_some(Reason::SlowDisk),
        (!history.has_stepped_down(timeout) && !evidence.has_follower_stepped_down()).then_some(Reason::Outranked),
    ];
    reasons.into_iter().flatten().find_map(|reason| act_on(reason, leader, evidence, history)).unwrap_or(Decision::Stay)
}

/// Returns the action for `reason`, if there is evidence that it helps.
fn act_on(reason: Reason, leader: Leader, evidence: &Evidence, history: &History) -> Option<Decision> {
    let (timeout, can_commit) = (evidence.timeout, evidence.can_commit_within(evidence.timeout));
    let is_backing_off = history.is_backing_off(reason, timeout);
    let has_failed =
        is_backing_off && history.transfer_term == Some(history.term.0) && !mutation::is(Mutation::FailedTransferKeepsLeader);
    // A leader that cannot serve ignores the voters' earlier disk stalls. A new attempt of this kind always
    // gets the growing back-off, because stalls that recur on all disks would repeat it.
    let is_urgent = match reason {
        Reason::Links => !can_commit,
        Reason::Outage(_) => has_failed || history.has_waited(history.attempts, timeout),
        Reason::SlowDisk | Reason::Outranked => false,
    };

    // The guard: some follower must reach a quorum that does not share the fault, and its election must be
    // shorter than the waits that the fault causes.
    let least_harm = if reason == Reason::SlowDisk { timeout / 2 } else { timeout };
    let harm = least_harm.max(evidence.own.disk.longest()).max(leader.outage.map_or(Duration::ZERO, |(_, duration)| duration));
    let can_elect = |voter: &Voter| {
        let is_present = voter.is_eligible && voter.link.current <= if can_commit { timeout / 2 } else { timeout * 2 };
        // Nothing is known of a disk until it has stored an entry of this leader.
        let is_measured = voter.matched > 0 || !can_commit;
        let sync_time = if is_urgent { voter.latest_disk_wait() } else { voter.disk.longest() };
        let is_fast = (is_measured && sync_time * SYNCS_PER_ELECTION <= harm) || mutation::is(Mutation::SlowVotersElect);
        // A sudden loss of the quorum needs no report on the followers' own links. Recurring pauses do.
        let is_sudden = !can_commit && voter.has_continuous_fault(timeout);
        let has_better_links = voter.is_cut_off(timeout) && (voter.report.has_steady_peers || is_sudden);
        is_present && is_fast && (reason != Reason::Links || has_better_links)
    };
    let can_win = |candidate: &&Voter| {
        (can_elect(candidate) && evidence.is_quorum(|voter| can_elect(voter) && voter.is_connected_to(candidate)))
            || mutation::is(Mutation::ResignWithoutSuccessor)
    };
    let mut candidates = rank(evidence).into_iter().filter(can_win).peekable();
    candidates.peek()?;

    let target = candidates.find(|voter| voter.is_ready(timeout));
    // Nothing is wrong with an outranked leader, so its successor must outlast the back-off that the transfer would start.
    let settle_time = timeout * 4u32.pow(MAX_BACKOFF_STEPS.min(history.attempts + 1)).max(SETTLE_TIMEOUTS);
    match target {
        _ if reason == Reason::Outranked => target
            .filter(|voter| voter.preference.priority > leader.priority && voter.settled >= settle_time && !is_backing_off)
            .map(|voter| Decision::Transfer(voter.id, reason)),
        None if can_commit => None,
        _ if has_failed => Some(Decision::Resign(reason)),
        _ if is_backing_off => None,
        Some(voter) => Some(Decision::Transfer(voter.id, reason)),
        None => Some(Decision::Resign(reason)),
    }
}

/// Returns the followers that may receive leadership, best first. A shutdown uses the same order.
pub(super) fn rank(evidence: &Evidence) -> Vec<&Voter> {
    let mut voters: Vec<_> = evidence.followers.values().filter(|voter| voter.is_eligible).collect();
    voters.sort_by_key(|voter| {
        (voter.is_leaving, Reverse((voter.is_ready(evidence.timeout), voter.preference.priority, voter.matched)))
    });
    voters
}
