//! Decides when a leader with a stalled or slow disk transfers leadership. This module performs no I/O.
//!
//! Heartbeats do not wait for the disk, so the followers would not notice. A disk is *stalled* if one
//! write has waited for an election timeout, and a voter has had its entries for half of that. It is
//! *slow* if the followers keep committing entries at least a tick before it has synced them.
//! Equally slow disks are neither. One write can need several syncs, so a stall must last twice as long
//! after a slow write that the followers did not commit either.
//! A leader makes no transfer soon after its election or its last one.

use crate::env::mutation::{self, Mutation};
use crate::env::paths::{self, Path};
use crate::types::MemberId;
use std::collections::BTreeMap;
use std::time::Duration;

/// Election timeouts between two hand-overs.
const REST: u32 = 3;
/// For this many election timeouts, a slow commit doubles the stall timeout.
const DELAY_MEMORY: u32 = 10;

/// The log's oldest write that is not durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PendingSync {
    /// Its number: it tells this write from the next.
    pub number: u64,
    /// The last entry that it covers.
    pub index: u64,
}

/// What is remembered between two ticks.
#[derive(Default)]
pub(super) struct StallDetector {
    election: Duration,
    /// When this member began to lead, or last tried to hand over.
    changed: Option<Duration>,
    /// The write that is owed, and when it was first seen to be.
    owed: (u64, Duration),
    /// When each voter was first seen to have what is owed.
    has: BTreeMap<MemberId, Duration>,
    /// The followers had committed the entries of `owed` at the last tick.
    is_overtaken: bool,
    /// The time for which the followers were ahead, minus half of the other time.
    deficit: Duration,
    last_tick: Duration,
    /// When a write was last neither durable nor committed after 10% of the election timeout.
    delayed_at: Option<Duration>,
    /// The wait of `owed` that counts as a stall.
    stall_timeout: Duration,
}

impl StallDetector {
    /// `election` is the election timeout.
    pub fn new(election: Duration) -> Self {
        Self { election, stall_timeout: election, ..Self::default() }
    }

    /// This member does not lead.
    pub fn follows(&mut self) {
        *self = Self::new(self.election);
    }

    /// Whom to hand leadership to now. `voters` are the other voters, each with the last entry that is durable there.
    pub fn tick(
        &mut self,
        now: Duration,
        owed: Option<PendingSync>,
        committed: u64,
        voters: impl Iterator<Item = (MemberId, u64)>,
    ) -> Option<MemberId> {
        let changed = *self.changed.get_or_insert(now);
        let elapsed = now.saturating_sub(std::mem::replace(&mut self.last_tick, now));
        let was_overtaken = std::mem::replace(&mut self.is_overtaken, owed.is_some_and(|owed| owed.index <= committed));
        self.deficit = match was_overtaken && owed.is_some_and(|owed| owed.number == self.owed.0) {
            true => self.deficit + elapsed,
            false => self.deficit.min(self.election * 3).saturating_sub(elapsed / 2),
        };
        let Some(owed) = owed else {
            self.has.clear();
            return None;
        };
        if owed.number != self.owed.0 {
            self.owed = (owed.number, now);
            self.has.clear();
            let was_delayed = self.delayed_at.is_some_and(|at| now.saturating_sub(at) < self.election * DELAY_MEMORY)
                && !mutation::is(Mutation::StallTimeoutNotDoubled);
            self.stall_timeout = if was_delayed { self.election * 2 } else { self.election };
        }
        let mut best = Vec::new();
        for (voter, durable) in voters {
            if durable >= owed.index {
                self.has.entry(voter).or_insert(now);
                best.push((durable, voter));
            }
        }
        let waited = now.saturating_sub(self.owed.1);
        if waited >= self.election / 10 && owed.index > committed {
            self.delayed_at = Some(now);
        }
        let waits = waited >= self.stall_timeout;
        let rested = now.saturating_sub(changed) >= self.election * REST;
        let is_slow = self.deficit >= self.election * 2 && !mutation::is(Mutation::SlowLeaderStays);
        if !(waits || is_slow) || !rested {
            return None;
        }
        let long = |voter: &MemberId| self.has.get(voter).is_some_and(|seen| now.saturating_sub(*seen) >= self.election / 2);
        best.retain(|(_, voter)| is_slow || long(voter));
        let (_, to) = best.into_iter().max()?;
        if waits {
            paths::hit(Path::StalledLeaderTransfer);
        }
        self.changed = Some(now);
        Some(to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn disk() -> StallDetector {
        StallDetector::new(1000 * MS)
    }

    fn owed(number: u32) -> Option<PendingSync> {
        Some(PendingSync { number: u64::from(number), index: 50 })
    }

    /// Runs ticks of 100 ms from `from` on and gives the time and the voter of the first hand-over.
    fn first(
        disk: &mut StallDetector,
        from: u32,
        owed: impl Fn(u32) -> Option<PendingSync>,
        voters: impl Fn(u32) -> Vec<(u64, u64)>,
    ) -> Option<(u32, u64)> {
        (from / 100..300).map(|n| n * 100).find_map(|at| {
            let committed = voters(at).into_iter().map(|(_, matched)| matched).min().unwrap_or(0);
            disk.tick(at * MS, owed(at), committed, voters(at).into_iter()).map(|to| (at, to))
        })
    }

    /// A disk that stands still for an election timeout is noticed, and leadership goes to the voter that has most.
    #[test]
    fn a_still_disk_is_left() {
        let mut disk = disk();
        let stands = |at| if at >= 7000 { owed(3) } else { None };
        let voters = |at| if at >= 7100 { vec![(2, 51), (3, if at >= 7300 { 50 } else { 49 })] } else { vec![(2, 49), (3, 49)] };
        assert_eq!(first(&mut disk, 0, stands, voters), Some((8000, 2)));
    }

    /// Alone, with nobody who has everything, with one that is slow as well, or soon after it began to lead, a leader stays.
    #[test]
    fn a_leader_stays() {
        let stands = |at: u32| if at >= 7000 { owed(3) } else { None };
        assert_eq!(first(&mut disk(), 0, stands, |_| vec![]), None);
        assert_eq!(first(&mut disk(), 0, stands, |_| vec![(2, 49), (3, 12)]), None);
        let all_slow = |at: u32| owed(at / 1500);
        let after_a_while = |at: u32| vec![(2, if at % 1500 >= 1200 { 50 } else { 49 })];
        assert_eq!(first(&mut disk(), 0, all_slow, after_a_while), None, "every disk takes more than a second");
        assert_eq!(first(&mut disk(), 0, |_| owed(1), |_| vec![(2, 50)]), Some((3000, 2)), "it has led for a while by then");
    }

    #[test]
    fn stall_takes_twice_as_long_only_if_the_followers_were_slow_too() {
        let writes = |at: u32| owed(1 + at.min(6000) / 300);
        assert_eq!(first(&mut disk(), 0, writes, |_| vec![(2, 50), (3, 49)]), Some((8000, 2)));
        let one_slow_write = |at| writes(at).filter(|_| at >= 5700);
        assert_eq!(first(&mut disk(), 0, one_slow_write, |_| vec![(2, 50), (3, 50)]), Some((7000, 3)));
    }

    #[test]
    fn leadership_moves_only_if_the_followers_are_persistently_faster() {
        let fast = |_| vec![(2, 50), (3, 50)];
        assert_eq!(first(&mut disk(), 0, |at| owed(at / 900), fast), Some((3000, 3)));
        assert_eq!(first(&mut disk(), 0, |at| owed(at / 3000).filter(|_| at % 3000 < 900), fast), None);
        assert_eq!(first(&mut disk(), 0, owed, fast), None);
    }
}
