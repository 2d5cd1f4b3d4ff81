//! Decides when a leader whose links lose packets gives up leadership. This module performs no I/O.
//!
//! TCP turns packet loss into repeated pauses, which delay every write but are too short for an
//! election. If the links to a quorum of followers have such pauses, the leader is the likely cause.

use crate::types::MemberId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A link is lossy if it has paused twice within this many election timeouts.
const WINDOW: u32 = 10;
/// The election timeouts between a member's transfers. This bounds them if all links are lossy.
const TRANSFER_INTERVAL: u32 = 600;

#[derive(Default)]
struct Link {
    /// The follower has once acknowledged an entry within a tick. Otherwise, latency could look like pauses.
    is_fast: bool,
    /// When the link was last responsive, or `None` during a pause.
    responded_at: Option<Duration>,
    /// The times of the last two pauses, oldest first.
    pauses: [Option<Duration>; 2],
}

#[derive(Default)]
pub(super) struct LossyLinks {
    links: BTreeMap<MemberId, Link>,
    next_transfer: Duration,
    /// When this member began a transfer in its current term.
    transferred_at: Option<Duration>,
    last_index: Option<u64>,
    /// When the pauses last left the leader without a quorum.
    stalled_at: Option<Duration>,
}

impl LossyLinks {
    /// Forgets the pauses. Call this while the member does not lead.
    pub fn clear(&mut self) {
        self.links.clear();
        (self.transferred_at, self.last_index) = (None, None);
    }

    /// Records the leader's last index, and the match index and state of each follower.
    pub fn tick(
        &mut self,
        now: Duration,
        election: Duration,
        last_index: u64,
        matched: &[(MemberId, u64)],
        is_responsive: impl Fn(MemberId) -> bool,
    ) {
        let previous_index = self.last_index.replace(last_index).unwrap_or(last_index);
        for (id, matched) in matched {
            let link = self.links.entry(*id).or_default();
            link.is_fast |= *matched > previous_index;
            if is_responsive(*id) {
                link.responded_at = link.is_fast.then_some(now);
            } else if link.responded_at.take_if(|at| now - *at > election / 4).is_some() {
                link.pauses = [link.pauses[1], Some(now)];
            }
        }
        let responding = self.links.values().filter(|link| link.responded_at.is_some_and(|at| now - at <= election / 8));
        let has_paused = self.links.values().any(|link| link.pauses[1].is_some());
        if has_paused && responding.count() < matched.len().div_ceil(2) {
            self.stalled_at = Some(now);
        }
    }

    /// Returns false if pauses have delayed no commit.
    pub fn is_lossy(&self, now: Duration, election: Duration, id: MemberId) -> bool {
        let is_recent = |time: Option<Duration>| time.is_some_and(|time| now - time < election * WINDOW);
        is_recent(self.stalled_at) && is_recent(self.links.get(&id).and_then(|link| link.pauses[0]))
    }

    /// Records a transfer and returns true, unless the last one was too recent.
    pub fn begin_transfer(&mut self, now: Duration, election: Duration) -> bool {
        let is_allowed = now >= self.next_transfer;
        if is_allowed {
            (self.transferred_at, self.next_transfer) = (Some(now), now + election * TRANSFER_INTERVAL);
        }
        is_allowed
    }

    /// Returns true if the member has kept leading since a recent [`Self::begin_transfer`], and pauses still delay commits.
    pub fn has_failed_transfer(&self, now: Duration, election: Duration) -> bool {
        self.transferred_at.is_some_and(|at| now - at < election * WINDOW)
            && self.stalled_at.is_some_and(|at| now - at < election * 3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_a_fast_link_with_repeated_pauses_is_lossy() {
        let mut links = LossyLinks::default();
        let lossy_ticks = (0..600).filter(|tick| {
            let now = SECOND * *tick / 10;
            let (last, is_responsive) = (u64::from(*tick) + 4, !matches!(tick, 0..10 | 30..200 | 298..301 | 320..322 | 348..351));
            links.tick(now, SECOND, last, &[(2, last), (3, last - 4)], |_| is_responsive);
            assert!(!links.is_lossy(now, SECOND, 3));
            links.is_lossy(now, SECOND, 2)
        });
        assert!(lossy_ticks.eq(350..400));
    }

    #[test]
    fn pauses_that_leave_a_quorum_are_ignored() {
        let mut links = LossyLinks::default();
        for tick in 0..600 {
            let now = Duration::from_millis(100 * tick);
            links.tick(now, SECOND, tick, &[(1, tick), (3, tick)], |id| tick / 7 % 4 != id);
            assert!(!links.is_lossy(now, SECOND, 1));
        }
    }

    #[test]
    fn failed_transfer_counts_while_it_and_a_stall_are_recent() {
        let mut links = LossyLinks::default();
        assert!(links.begin_transfer(SECOND, SECOND));
        for (stalled_at, now, has_failed) in [(1, 2, true), (1, 5, false), (5, 6, true), (11, 11, false)] {
            links.stalled_at = Some(SECOND * stalled_at);
            assert_eq!(links.has_failed_transfer(SECOND * now, SECOND), has_failed, "at {now} s");
        }
    }

    #[test]
    fn transfers_are_limited_across_terms() {
        let mut links = LossyLinks::default();
        let transfers = (10..700).filter(|second| {
            links.clear();
            !links.has_failed_transfer(SECOND * *second, SECOND) && links.begin_transfer(SECOND * *second, SECOND)
        });
        assert!(transfers.eq([10, 610]));
    }
}
