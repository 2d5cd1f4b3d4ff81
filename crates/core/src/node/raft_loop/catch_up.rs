//! Keeps the log for followers that replay the writes made during their snapshot transfer.
//!
//! That backlog grows with the store and can exceed the ordinary retention. Without it, a follower
//! would need another snapshot, which would leave the same backlog.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::types::MemberId;

const MAX_STALL: Duration = Duration::from_secs(60);

/// The last stored index of each follower that is catching up, and when the leader first saw it.
#[derive(Default)]
pub(super) struct CatchUps(BTreeMap<MemberId, (u64, Duration)>);

impl CatchUps {
    /// Records that follower `id` has received a snapshot.
    pub fn begin(&mut self, id: MemberId, now: Duration) {
        self.0.insert(id, (0, now));
    }

    /// Returns the index up to which the log may be trimmed: the lowest follower's index in `range`,
    /// or `range.end`. Forgets followers that have reached `range.end`, stalled or left.
    pub fn trim_limit(&mut self, range: Range<u64>, now: Duration, matched: impl Fn(MemberId) -> Option<u64>) -> u64 {
        self.0.retain(|id, (index, since)| {
            let Some(matched) = matched(*id) else { return false };
            if matched > *index {
                (*index, *since) = (matched, now);
            }
            matched < range.end && now.saturating_sub(*since) <= MAX_STALL
        });
        self.0.values().map(|(index, _)| *index).filter(|index| range.contains(index)).min().unwrap_or(range.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit after each of a follower's positions.
    fn limits<const N: usize>(steps: [(Option<u64>, Range<u64>); N]) -> [u64; N] {
        let mut followers = CatchUps::default();
        followers.begin(1, Duration::ZERO);
        steps.map(|(matched, range)| followers.trim_limit(range, Duration::ZERO, |_| matched))
    }

    #[test]
    fn follower_below_the_range_holds_no_log_until_it_acknowledges_its_snapshot() {
        assert_eq!(limits([(Some(3), 10..90), (Some(10), 10..90), (Some(11), 12..90)]), [90, 10, 90]);
    }

    #[test]
    fn follower_that_caught_up_or_left_is_forgotten() {
        assert_eq!(limits([(Some(90), 10..90), (Some(91), 90..200)]), [90, 200]);
        assert_eq!(limits([(None, 10..90), (Some(91), 90..200)]), [90, 200]);
    }
}
