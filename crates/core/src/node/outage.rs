//! Decides whether this member is unable to serve while other members may be able to. This module performs no I/O.
//!
//! Progress is measured against what a peer has applied. A single member, or members that are equally
//! slow or full, therefore have no outage. The state never affects the result of an admitted call.

use crate::env::mutation::{self, Mutation};
use std::time::Duration;

/// Why a member cannot serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutageCause {
    #[error("its database is corrupt")]
    Corrupt,
    #[error("its disk is full")]
    DiskFull,
    #[error("it is not storing or applying entries")]
    Stalled,
    #[error("it is short of CPU time, or was paused")]
    Starved,
    #[error("it cannot communicate with a leader or a quorum")]
    PeersLost,
    #[error("it is behind the other members")]
    Behind,
    #[error("it is being removed from the cluster")]
    Leaving,
}

/// How long an outage has lasted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutageStage {
    /// It may be an ordinary election or one slow sync.
    Suspected,
    Confirmed,
    /// It has outlasted the request timeout.
    Prolonged,
}

/// The state of a member that cannot serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    pub cause: OutageCause,
    pub stage: OutageStage,
    /// Another voter has recently reported that it serves. Without that, the fault may affect every member.
    pub is_peer_serving: bool,
}

impl Outage {
    /// Returns true if health checks fail. They do not during an ordinary election or removal.
    pub fn is_reported(self) -> bool {
        !matches!(self.cause, OutageCause::PeersLost | OutageCause::Leaving) || self.is_confirmed()
    }

    pub fn is_confirmed(self) -> bool {
        self.stage >= OutageStage::Confirmed
    }
}

/// A member's observations at one tick.
#[derive(Clone, Copy, Default)]
pub(super) struct Symptoms {
    pub applied: u64,
    /// The highest applied index that a peer has recently reported.
    pub peer_applied: u64,
    /// Entries are waiting for this member's WAL or state machine.
    pub has_backlog: bool,
    pub is_disk_full: bool,
    pub is_corrupt: bool,
    pub is_leaving: bool,
    pub is_starved: bool,
    pub is_peer_serving: bool,
    /// This member cannot reach a quorum that the other voters may form.
    pub is_isolated: bool,
}

#[derive(Default)]
pub(super) struct OutageDetector {
    election: Duration,
    request_timeout: Duration,
    applied: u64,
    /// Since when this member has been behind a peer without applying anything.
    stuck_since: Option<Duration>,
    /// An index that a peer had applied, and when. The time to reach it is this member's lag.
    target: (u64, Duration),
    is_lagging: bool,
    /// The cause of the current outage, its start, and when a cause was last observed.
    current: Option<(OutageCause, Duration, Duration)>,
    last_stall_ended: Option<Duration>,
}

impl OutageDetector {
    pub fn new(election: Duration, request_timeout: Duration) -> Self {
        Self { election, request_timeout, ..Self::default() }
    }

    /// Returns the member's state at `now`.
    pub fn tick(&mut self, now: Duration, symptoms: Symptoms) -> Option<Outage> {
        let has_progressed = std::mem::replace(&mut self.applied, symptoms.applied) != symptoms.applied;
        match (self.find_cause(now, symptoms, has_progressed), self.current) {
            (Some(cause), current) => self.current = Some((cause, current.map_or(now, |(_, began, _)| began), now)),
            // Without progress, the next heartbeat may still show that the member is behind.
            (None, Some((cause, _, observed))) if has_progressed || now - observed >= self.election / 4 => {
                (self.current, self.last_stall_ended) =
                    (None, matches!(cause, OutageCause::Stalled | OutageCause::Starved).then_some(now));
            }
            (None, _) => {}
        }
        let (cause, began, _) = self.current?;
        // A slow disk stalls repeatedly. Confirming each stall would starve clients that have no other member.
        let is_recurring = self.last_stall_ended.is_some_and(|ended| began - ended < self.election * 2);
        let stage = match now - began {
            age if age >= self.request_timeout => OutageStage::Prolonged,
            age if (age >= self.election * 2 && !is_recurring) || cause == OutageCause::Corrupt => OutageStage::Confirmed,
            _ => OutageStage::Suspected,
        };
        Some(Outage { cause, stage, is_peer_serving: symptoms.is_peer_serving })
    }

    /// Returns how long the outage has lasted, if the tick at `now` found a cause. An outage briefly outlasts its cause.
    pub fn duration_at(&self, now: Duration) -> Option<Duration> {
        self.current.filter(|(_, _, observed)| *observed == now).map(|(_, began, _)| now - began)
    }

    fn find_cause(&mut self, now: Duration, symptoms: Symptoms, has_progressed: bool) -> Option<OutageCause> {
        let is_behind = symptoms.peer_applied > symptoms.applied;
        self.stuck_since = is_behind.then(|| self.stuck_since.filter(|_| !has_progressed).unwrap_or(now));
        let needs_no_wait = symptoms.is_disk_full || self.current.is_some();
        let is_stuck = !has_progressed
            && self.stuck_since.is_some_and(|since| needs_no_wait || now - since >= self.election / 2)
            && !mutation::is(Mutation::StuckMemberServes);
        let is_late = is_behind && now - self.target.1 >= self.request_timeout;
        self.is_lagging |= is_late;
        if !is_behind || symptoms.applied >= self.target.0 {
            (self.target, self.is_lagging) = ((symptoms.peer_applied, now), is_late);
        }
        let causes = [
            (symptoms.is_corrupt, OutageCause::Corrupt),
            (is_stuck && symptoms.is_disk_full, OutageCause::DiskFull),
            (is_stuck && symptoms.has_backlog && symptoms.is_starved, OutageCause::Starved),
            (is_stuck && symptoms.has_backlog, OutageCause::Stalled),
            (symptoms.is_leaving, OutageCause::Leaving),
            (symptoms.is_isolated && !mutation::is(Mutation::IsolatedMemberServes), OutageCause::PeersLost),
            (is_stuck || self.is_lagging, OutageCause::Behind),
        ];
        causes.into_iter().find_map(|(applies, cause)| applies.then_some(cause))
    }
}

#[cfg(test)]
mod tests {
    use super::OutageCause::*;
    use super::OutageStage::*;
    use super::*;

    /// Runs 30 s of ticks, and returns the number of each tick that changed the state.
    fn changes(symptoms: impl Fn(u64) -> Symptoms) -> Vec<(u64, Option<(OutageCause, OutageStage)>)> {
        let mut detector = OutageDetector::new(Duration::from_secs(1), Duration::from_secs(7));
        let state = |tick| (tick, detector.tick(Duration::from_millis(100 * tick), symptoms(tick)).map(|o| (o.cause, o.stage)));
        let mut states: Vec<_> = (0..300).map(state).collect();
        states.dedup_by_key(|(_, state)| *state);
        states.split_off(1)
    }

    fn at(applied: u64, peer_applied: u64) -> Symptoms {
        Symptoms { applied, peer_applied, has_backlog: true, ..Symptoms::default() }
    }

    #[test]
    fn stall_passes_through_the_stages_and_ends_with_the_catch_up() {
        let applied = |tick: u64| if tick < 200 { tick.min(10) } else { tick.min((tick - 198) * 10) };
        let stalled = [(16, Some((Stalled, Suspected))), (36, Some((Stalled, Confirmed))), (86, Some((Stalled, Prolonged)))];
        assert_eq!(
            changes(|tick| at(applied(tick), tick)),
            [&stalled[..], &[(200, Some((Behind, Prolonged))), (218, None)]].concat()
        );
    }

    #[test]
    fn full_disk_is_an_outage_as_soon_as_a_peer_is_ahead() {
        assert_eq!(changes(|tick| Symptoms { is_disk_full: true, ..at(10, tick) })[0], (11, Some((DiskFull, Suspected))));
    }

    #[test]
    fn stall_of_a_starved_member_is_reported_as_starvation() {
        assert_eq!(changes(|tick| Symptoms { is_starved: true, ..at(10, tick) })[0], (16, Some((Starved, Suspected))));
    }

    #[test]
    fn single_equally_slow_or_steadily_lagging_member_has_no_outage() {
        assert_eq!(changes(|_| Symptoms { is_disk_full: true, ..at(10, 0) }), []);
        assert_eq!(changes(|tick| at(tick / 40, (tick + 3) / 40)), []);
        assert_eq!(changes(|tick| at(tick, tick + 30)), []);
    }

    #[test]
    fn slow_disk_serves_after_each_sync_and_is_confirmed_only_once() {
        let states = changes(|tick| at(tick / 30 * 30, tick));
        let count = |wanted| states.iter().filter(|(_, state)| *state == wanted).count();
        assert_eq!((count(None), count(Some((Stalled, Confirmed)))), (9, 1));
    }

    #[test]
    fn removal_does_not_hide_a_stall() {
        assert_eq!(changes(|tick| Symptoms { is_leaving: tick > 20, ..at(10, tick) }), changes(|tick| at(10, tick)));
    }

    #[test]
    fn brief_contact_does_not_end_an_isolation() {
        let states = changes(|tick| Symptoms { is_isolated: (1..15).contains(&tick) && tick != 8, ..at(1, 1) });
        assert_eq!(states, [(1, Some((PeersLost, Suspected))), (17, None)]);
    }
}
