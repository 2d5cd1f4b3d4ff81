//! Delays a member's removal until it has sent its clients away. This module performs no I/O.
//!
//! A removed member cannot learn the outcome of the writes that it has forwarded.

use crate::env::mutation::{self, Mutation};
use crate::types::MemberId;
use std::time::Duration;

/// Covers the next heartbeat, the member's next tick, and the commit of its last writes.
const DRAIN_TICKS: u32 = 4;
/// A longer drain could outlast the client's timeout, so it is skipped.
const MAX_DRAIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(super) struct Removal {
    pub member: MemberId,
    pub is_reachable: bool,
    /// The member may stop during the drain, so the removal must be able to commit without it.
    pub others_have_quorum: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum DrainState {
    Pending,
    Done,
    /// Another voter has failed, so the removal must be checked again.
    Interrupted,
}

/// The member whose removal this leader is about to propose, and since when.
#[derive(Default)]
pub(super) struct Drain(Option<(MemberId, Duration)>);

impl Drain {
    pub fn is_leaving(&self, member: MemberId) -> bool {
        self.0.is_some_and(|(id, _)| id == member)
    }

    pub fn clear(&mut self) {
        self.0 = None;
    }

    /// Starts or continues the drain for `removal`.
    pub fn advance(&mut self, now: Duration, tick: Duration, removal: Removal) -> DrainState {
        let duration = tick * DRAIN_TICKS;
        match self.0.filter(|(id, _)| *id == removal.member) {
            _ if mutation::is(Mutation::RemovalWithoutDrain) => DrainState::Done,
            None if removal.others_have_quorum && removal.is_reachable && duration <= MAX_DRAIN => {
                self.0 = Some((removal.member, now));
                DrainState::Pending
            }
            Some(_) if !removal.others_have_quorum => {
                self.clear();
                DrainState::Interrupted
            }
            Some((_, since)) if now - since < duration => DrainState::Pending,
            _ => DrainState::Done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DrainState::*;
    use super::*;

    const TICK: Duration = Duration::from_millis(100);
    const REMOVAL: Removal = Removal { member: 2, is_reachable: true, others_have_quorum: true };
    const NO_QUORUM: Removal = Removal { others_have_quorum: false, ..REMOVAL };

    #[test]
    fn member_stays_drained_until_the_removal_ends() {
        let mut drain = Drain::default();
        assert_eq!([1, 4, 5].map(|tick| drain.advance(TICK * tick, TICK, REMOVAL)), [Pending, Pending, Done]);
        assert!(drain.is_leaving(2) && !drain.is_leaving(3));
    }

    #[test]
    fn failure_of_another_voter_interrupts_the_drain() {
        let mut drain = Drain::default();
        assert_eq!([REMOVAL, NO_QUORUM].map(|removal| drain.advance(TICK, TICK, removal)), [Pending, Interrupted]);
        assert!(!drain.is_leaving(2));
    }

    #[test]
    fn slow_useless_or_unsafe_drain_is_skipped() {
        for (tick, removal) in [(TICK * 3, REMOVAL), (TICK, Removal { is_reachable: false, ..REMOVAL }), (TICK, NO_QUORUM)] {
            let mut drain = Drain::default();
            assert_eq!((drain.advance(tick, tick, removal), drain.is_leaving(2)), (Done, false));
        }
    }
}
