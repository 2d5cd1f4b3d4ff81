//! Notice: when a leader tells its followers what is committed.
//!
//! In: the commit index, the time, and what somebody at a follower waits for. Out: the followers that are to be told now. The next entries
//! carry the commit index too: while writes follow each other, a message of its own would only cost a follower a wake-up.
//! Invariant: a follower hears of a commit within [`PAUSE`], and at once when a client of its own waits for it.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long the next entries may take before the commit index travels alone. Watchers at followers are told that much later.
const PAUSE: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(super) struct CommitBroadcast {
    /// Every follower was told that everything up to here is committed.
    told: u64,
    followers: BTreeMap<u64, Follower>,
    /// When those that do not know of the newest commit are to be told; `None` when all do.
    pub due: Option<Duration>,
}

#[derive(Default)]
struct Follower {
    /// What this one was told, when that is more than the others were.
    told: u64,
    /// A client of its own waits for this entry.
    awaited: u64,
}

impl CommitBroadcast {
    /// A message with this commit index is on its way to all followers.
    pub fn told(&mut self, committed: u64) {
        (self.told, self.due) = (committed, None);
    }

    /// Somebody at this follower waits until it has applied `index`.
    pub fn awaits(&mut self, follower: u64, index: u64) {
        if index > self.told {
            let follower = self.followers.entry(follower).or_default();
            follower.awaited = follower.awaited.max(index);
        }
    }

    /// Those of the followers that a message for the commit index alone is due to; they count as told.
    pub fn owed(&mut self, followers: impl Iterator<Item = u64>, committed: u64, now: Duration) -> Vec<u64> {
        if committed <= self.told {
            return Vec::new();
        }
        let mut followers = followers.peekable();
        if followers.peek().is_none() {
            // Nobody is to be told, and nothing is to be woken for.
            self.told(committed);
            return Vec::new();
        }
        let is_late = now >= *self.due.get_or_insert(now + PAUSE);
        let all = self.told;
        let mut owed = Vec::new();
        for id in followers {
            let awaits = self.followers.get(&id).is_some_and(|f| (f.told.max(all) + 1..=committed).contains(&f.awaited));
            if awaits || (is_late && self.followers.get(&id).is_none_or(|f| f.told < committed)) {
                self.followers.entry(id).or_default().told = committed;
                owed.push(id);
            }
        }
        if is_late {
            self.told(committed);
            // Whoever has left the cluster leaves this list, too.
            self.followers.clear();
        }
        owed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A commit waits for the next entries for a while, but not where somebody waits for it, and is told each follower once.
    #[test]
    fn a_commit_is_told_in_time_and_once() {
        let mut notice = CommitBroadcast::default();
        let owed = |notice: &mut CommitBroadcast, committed, micros| {
            notice.owed([2, 3].into_iter(), committed, Duration::from_micros(micros))
        };
        notice.told(5);
        assert!(owed(&mut notice, 5, 0).is_empty() && notice.due.is_none());
        assert!(owed(&mut notice, 6, 100).is_empty());
        assert!(owed(&mut notice, 7, 1_050).is_empty(), "the first of them counts");
        assert_eq!(owed(&mut notice, 7, 1_100), [2, 3]);
        assert!(owed(&mut notice, 7, 9_000).is_empty() && notice.due.is_none());

        notice.awaits(3, 9);
        assert!(owed(&mut notice, 8, 9_000).is_empty(), "not the one that is awaited");
        assert_eq!(owed(&mut notice, 9, 9_010), [3]);
        assert!(owed(&mut notice, 9, 9_020).is_empty(), "it knows");
        assert_eq!(owed(&mut notice, 9, 10_000), [2]);
        assert!(owed(&mut notice, 10, 10_100).is_empty());
        notice.told(10);
        notice.awaits(2, 10);
        assert!(owed(&mut notice, 11, 11_000).is_empty(), "all knew of what it waits for");
        assert!(notice.due.is_some());
        assert!(notice.owed([].into_iter(), 12, Duration::from_micros(11_100)).is_empty());
        assert_eq!(notice.due, None, "a leader without followers waits for nothing");
    }
}
