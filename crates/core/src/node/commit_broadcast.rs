//! Decides when a leader sends its followers the commit index. This module performs no I/O.
//!
//! Every entry carries the commit index, so frequent writes need no separate message. A follower learns of a commit at once if
//! writes are sparse or one of its clients waits for the entry, and otherwise within [`MAX_DELAY`].

use std::collections::BTreeMap;
use std::time::Duration;

/// How long a commit waits for the next entry. Watchers at followers get their events that much later.
const MAX_DELAY: Duration = Duration::from_millis(1);
/// Writes are sparse above this mean gap. The timer rounds [`MAX_DELAY`] up to about as much.
const SPARSE_GAP: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct CommitBroadcast {
    /// The commit index that all followers were sent.
    sent: u64,
    followers: BTreeMap<u64, Follower>,
    /// When the newest commit index must be sent to the followers that lack it.
    pub due: Option<Duration>,
    /// The newest commit index, and the time of the last entry or commit.
    committed: u64,
    last_change: Duration,
    /// The moving average of the time from a commit to the next entry.
    mean_gap: Duration,
}

#[derive(Default)]
struct Follower {
    /// The commit index that this follower was sent, if that is newer than the others'.
    sent: u64,
    /// One of its clients waits for this entry.
    awaited: u64,
}

impl CommitBroadcast {
    /// Records a new entry, which carries `committed` to all followers.
    pub fn record_entry(&mut self, committed: u64, now: Duration) {
        let gap = now.saturating_sub(std::mem::replace(&mut self.last_change, now));
        self.mean_gap = (self.mean_gap * 3 + gap.min(SPARSE_GAP * 8)) / 4;
        self.mark_sent(committed);
    }

    /// Records that no follower needs a message for `committed`.
    pub fn mark_sent(&mut self, committed: u64) {
        (self.sent, self.due) = (committed, None);
    }

    /// Records that a client of `follower` waits until it has applied `index`.
    pub fn record_waiter(&mut self, follower: u64, index: u64) {
        if index > self.sent {
            let follower = self.followers.entry(follower).or_default();
            follower.awaited = follower.awaited.max(index);
        }
    }

    /// Returns the followers to which the caller must send `committed` now.
    pub fn take_due(&mut self, followers: impl Iterator<Item = u64>, committed: u64, now: Duration) -> Vec<u64> {
        if committed <= self.sent {
            return Vec::new();
        }
        if std::mem::replace(&mut self.committed, committed) != committed {
            self.last_change = now;
        }
        let mut followers = followers.peekable();
        let is_due = followers.peek().is_none() || self.mean_gap > SPARSE_GAP || now >= *self.due.get_or_insert(now + MAX_DELAY);
        let recipients = followers.filter(|id| {
            let follower = self.followers.entry(*id).or_default();
            let is_awaited = (follower.sent.max(self.sent) + 1..=committed).contains(&follower.awaited);
            (is_due || is_awaited) && std::mem::replace(&mut follower.sent, committed) < committed
        });
        let recipients = recipients.collect();
        if is_due {
            self.mark_sent(committed);
            // This also forgets the removed members.
            self.followers.clear();
        }
        recipients
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn due(broadcast: &mut CommitBroadcast, committed: u64, micros: u64) -> Vec<u64> {
        broadcast.take_due([2, 3].into_iter(), committed, Duration::from_micros(micros))
    }

    #[test]
    fn frequent_writes_delay_a_commit_unless_a_client_waits() {
        let mut broadcast = CommitBroadcast::default();
        broadcast.mark_sent(5);
        assert!(due(&mut broadcast, 5, 0).is_empty() && broadcast.due.is_none());
        assert!(due(&mut broadcast, 6, 100).is_empty());
        assert!(due(&mut broadcast, 7, 1_050).is_empty(), "the delay runs from the first commit");
        assert_eq!(due(&mut broadcast, 7, 1_100), [2, 3]);
        assert!(due(&mut broadcast, 7, 9_000).is_empty() && broadcast.due.is_none());

        broadcast.record_waiter(3, 9);
        assert!(due(&mut broadcast, 8, 9_000).is_empty());
        assert_eq!(due(&mut broadcast, 9, 9_010), [3]);
        assert!(due(&mut broadcast, 9, 9_020).is_empty());
        assert_eq!(due(&mut broadcast, 9, 10_000), [2]);
        assert!(due(&mut broadcast, 10, 10_100).is_empty());
        broadcast.mark_sent(10);
        broadcast.record_waiter(2, 10);
        assert!(due(&mut broadcast, 11, 11_000).is_empty(), "the awaited index was already sent");
        assert!(broadcast.due.is_some());
        assert!(broadcast.take_due([].into_iter(), 12, Duration::from_micros(11_100)).is_empty());
        assert_eq!(broadcast.due, None, "a leader without followers needs no timer");
    }

    #[test]
    fn delay_follows_the_rate_of_writes() {
        let (mut broadcast, mut index, mut micros) = (CommitBroadcast::default(), 0, 0);
        let mut is_sent_at_once = |gap: u64| {
            micros += gap;
            broadcast.record_entry(index, Duration::from_micros(micros));
            index += 1;
            // A slow commit does not make the writes sparse.
            micros += 3_000;
            due(&mut broadcast, index, micros) == [2, 3]
        };
        assert!([60_000_000, 5_000, 500, 5_000].map(&mut is_sent_at_once) == [true; 4]);
        assert!([500; 4].map(&mut is_sent_at_once).ends_with(&[false, false]));
        assert!(is_sent_at_once(20_000));
    }
}
