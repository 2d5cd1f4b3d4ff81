//! Collects the deltas of the next incremental file, and decides where it ends and whether it is dated.

use std::time::{Duration, Instant};

use quorate_client::proto::backup as bp;
use quorate_client::proto::segment::MAX_CLOCK_SKEW_MS;

/// The memory after which a file is written before its time, also inside a revision.
const MAX_BYTES: usize = 8 << 20;
/// The memory of a delta and of a row, besides keys and values.
const DELTA_BYTES: usize = 512;
const ROW_BYTES: usize = 64;
/// A slow disk can delay a commit by this long after the leader has dated the write.
const MAX_COMMIT_DELAY_MS: i64 = 10_000;

/// A linearizable read, which bounds the time of all later writes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Witness {
    pub revision: i64,
    /// The start of the read, by the wall clock and by the monotonic clock.
    pub wall_ms: i64,
    pub at: Instant,
    /// The wall clock jumped before the read, and no file has recorded that.
    pub follows_jump: bool,
}

impl Witness {
    /// Returns true if the wall clock has jumped since the last file.
    pub fn has_jumped(&self, now_ms: i64, now: Instant) -> bool {
        let elapsed_ms = i64::try_from(now.duration_since(self.at).as_millis()).unwrap_or(i64::MAX);
        self.follows_jump || (now_ms - self.wall_ms - elapsed_ms).abs() > MAX_CLOCK_SKEW_MS
    }

    /// Returns how the time of `delta` disagrees with the agent's clock, if it does.
    pub fn clock_error(&self, delta: &bp::Delta, now_ms: i64, now: Instant) -> Option<String> {
        let is_new = delta.rows.last().is_some_and(|row| row.main > self.revision);
        let seconds = (delta.time_ms.saturating_sub(now_ms) / 1000).unsigned_abs();
        if self.has_jumped(now_ms, now) {
            Some("the backup agent's clock jumped".into())
        } else if delta.time_ms > now_ms + MAX_CLOCK_SKEW_MS {
            Some(format!("the leader's clock was {seconds} s ahead of the backup agent's"))
        } else if is_new && delta.time_ms < self.wall_ms - MAX_COMMIT_DELAY_MS {
            Some(format!("the leader's clock was about {seconds} s behind the backup agent's"))
        } else {
            None
        }
    }
}

/// Returns true if `delta` changes anything that a restore needs.
pub(super) fn has_changes(delta: &bp::Delta) -> bool {
    !delta.rows.is_empty() || !delta.side.is_empty() || delta.side_whole || !delta.leases_from.is_empty()
}

/// Deltas that are not in the store yet.
#[derive(Default)]
pub(super) struct Pending {
    pub deltas: Vec<bp::Delta>,
    /// Set if the deltas' times are not to be trusted.
    pub clock_error: Option<String>,
    /// With these deltas, the store has every write that was acknowledged before this time.
    pub covered_ms: i64,
    bytes: usize,
    since: Option<Instant>,
}

impl Pending {
    /// Returns true if `delta` must start a new file, because the catalog knows only one time of each file.
    pub fn ends_before(&self, delta: &bp::Delta, has_clock_error: bool) -> bool {
        self.deltas.last().is_some_and(|last| has_clock_error != self.clock_error.is_some() || delta.time_ms < last.time_ms)
    }

    /// Adds a delta that has changes.
    pub fn add(&mut self, delta: bp::Delta, clock_error: Option<String>, now: Instant) {
        // A member that catches up sends changes late, so they cover only their own time.
        if clock_error.is_none() && delta.rows.last().is_none_or(|row| row.main <= delta.revision) {
            self.covered_ms = self.covered_ms.max(delta.time_ms);
        }
        self.clock_error = clock_error;
        self.bytes += DELTA_BYTES + delta.rows.iter().map(|row| ROW_BYTES + row.kv.len()).sum::<usize>();
        self.bytes += delta.side.iter().map(|row| ROW_BYTES + row.key.len() + row.value.len()).sum::<usize>();
        self.since.get_or_insert(now);
        self.deltas.push(delta);
    }

    /// Adds a delta without changes, for which the agent has waited since `waited_ms`. One that was already
    /// buffered covers nothing, because changes may be queued behind it.
    pub fn add_heartbeat(&mut self, delta: &bp::Delta, waited_ms: Option<i64>) {
        self.covered_ms = self.covered_ms.max(waited_ms.unwrap_or(0));
        if let Some(last) = self.deltas.last_mut().filter(|last| last.revision == delta.revision) {
            last.compacted = delta.compacted;
        }
    }

    /// Returns when to write the file: after `interval`, or at once if it is large or delays a compaction.
    pub fn due(&self, interval: Duration, stored_revision: i64) -> Option<Instant> {
        let is_urgent = self.bytes >= MAX_BYTES || self.deltas.last().is_some_and(|last| last.compacted > stored_revision);
        self.since.map(|since| if is_urgent { since } else { since + interval })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delta(revision: i64, row: i64, time_ms: i64, bytes: usize) -> bp::Delta {
        let rows = vec![bp::Row { main: row, kv: vec![0; bytes].into(), ..bp::Row::default() }];
        bp::Delta { revision, rows, time_ms, ..bp::Delta::default() }
    }

    #[test]
    fn changes_cover_their_own_time_and_a_heartbeat_covers_the_wait_for_it() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        pending.add(delta(9, 9, 5000, 1), None, now);
        pending.add(delta(9, 10, 6000, 1), None, now);
        pending.add_heartbeat(&bp::Delta::default(), None);
        pending.add(delta(10, 10, 99_000, 1), Some("ahead".into()), now);
        assert_eq!(pending.covered_ms, 5000);
        pending.add_heartbeat(&bp::Delta::default(), Some(60_000));
        assert_eq!(pending.covered_ms, 60_000);
    }

    #[test]
    fn file_is_due_at_once_for_a_compaction_or_inside_a_large_revision() {
        let (interval, mut pending, now) = (Duration::from_secs(5), Pending::default(), Instant::now());
        assert_eq!(pending.due(interval, 9), None);
        pending.add(delta(10, 10, 0, 1), None, now);
        assert_eq!(pending.due(interval, 9), Some(now + interval));
        pending.add_heartbeat(&bp::Delta { revision: 10, compacted: 10, ..bp::Delta::default() }, None);
        assert_eq!(pending.due(interval, 9), Some(now));
        let mut pending = Pending::default();
        pending.add(delta(10, 11, 0, MAX_BYTES), None, now);
        assert_eq!(pending.due(interval, 10), Some(now));
    }

    #[test]
    fn witness_finds_a_leader_that_is_ahead_or_behind_and_its_own_jump() {
        let witness = Witness { revision: 9, wall_ms: 100_000, at: Instant::now(), follows_jump: false };
        let error = |row, time_ms, now_ms| {
            witness.clock_error(&delta(row, row, time_ms, 1), now_ms, witness.at + Duration::from_secs(5)).unwrap_or_default()
        };
        assert_eq!([error(10, 104_000, 105_000), error(9, 1000, 105_000)], ["", ""]);
        assert!(error(9, 165_000, 105_000).contains("60 s ahead") && error(10, 45_000, 105_000).contains("60 s behind"));
        assert!(error(10, 900_000, 900_000).contains("jumped"));
    }
}
