//! Collects the deltas of the next incremental file, and decides where it ends and whether it is dated.

use std::time::{Duration, Instant};

use quorate_client::proto::backup as bp;
use quorate_client::proto::segment::MAX_CLOCK_SKEW_MS;

/// The memory of a delta and of a row, besides keys and values.
const DELTA_BYTES: usize = 512;
const ROW_BYTES: usize = 64;
/// A slow disk can delay a commit by this long after the leader has dated the write.
const MAX_COMMIT_DELAY_MS: i64 = 10_000;

/// A linearizable read, which bounds the time of all later writes.
#[derive(Debug)]
pub(super) struct Witness {
    pub revision: i64,
    /// The start of the read, by the wall clock and by the monotonic clock.
    pub wall_ms: i64,
    pub at: Instant,
    /// The wall clock jumped before the read, and no file has recorded that.
    pub follows_jump: bool,
    /// The `revision` and `wall_ms` of earlier reads, oldest first. They bound the deltas that this read already saw.
    pub earlier: Vec<(i64, i64)>,
}

impl Witness {
    /// Replaces this read with `next`, and keeps the reads that bound a delta at or after `stored_revision`.
    pub fn renew(&mut self, mut next: Self, stored_revision: i64) {
        if !self.has_jumped(next.wall_ms, next.at) {
            next.earlier = std::mem::take(&mut self.earlier);
            next.earlier.extend((self.revision < next.revision).then_some((self.revision, self.wall_ms)));
            let passed = next.earlier.partition_point(|(revision, _)| *revision < stored_revision);
            next.earlier.drain(..passed.saturating_sub(1));
        }
        *self = next;
    }

    /// Returns the start of the newest read before `revision` was written.
    fn start_before(&self, revision: i64) -> Option<i64> {
        let reads = self.earlier.iter().copied().chain([(self.revision, self.wall_ms)]);
        reads.rev().find(|(seen, _)| *seen < revision).map(|(_, wall_ms)| wall_ms)
    }

    /// Returns true if the wall clock has jumped since the last file.
    pub fn has_jumped(&self, now_ms: i64, now: Instant) -> bool {
        let elapsed_ms = i64::try_from(now.duration_since(self.at).as_millis()).unwrap_or(i64::MAX);
        self.follows_jump || (now_ms - self.wall_ms - elapsed_ms).abs() > MAX_CLOCK_SKEW_MS
    }

    /// Returns how the time of `delta` disagrees with the agent's clock, if it does.
    pub fn clock_error(&self, delta: &bp::Delta, now_ms: i64, now: Instant) -> Option<String> {
        let start_ms = self.start_before(delta.rows.last().map_or(delta.revision, |row| row.main));
        let seconds = (delta.time_ms.saturating_sub(now_ms) / 1000).unsigned_abs();
        if self.has_jumped(now_ms, now) {
            Some("the backup agent's clock jumped".into())
        } else if delta.time_ms > now_ms + MAX_CLOCK_SKEW_MS {
            Some(format!("the leader's clock was {seconds} s ahead of the backup agent's"))
        } else if start_ms.is_some_and(|start_ms| (1..start_ms - MAX_COMMIT_DELAY_MS).contains(&delta.time_ms)) {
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

    /// Returns when to write the file: after `interval`, or at once if it delays a compaction or has `max_bytes`, also inside a revision.
    pub fn due(&self, interval: Duration, max_bytes: usize, stored_revision: i64) -> Option<Instant> {
        let is_urgent = self.bytes >= max_bytes || self.deltas.last().is_some_and(|last| last.compacted > stored_revision);
        self.since.map(|since| if is_urgent { since } else { since + interval })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_BYTES: usize = 8 << 20;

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
        assert_eq!(pending.due(interval, MAX_BYTES, 9), None);
        pending.add(delta(10, 10, 0, 1), None, now);
        assert_eq!(pending.due(interval, MAX_BYTES, 9), Some(now + interval));
        pending.add_heartbeat(&bp::Delta { revision: 10, compacted: 10, ..bp::Delta::default() }, None);
        assert_eq!(pending.due(interval, MAX_BYTES, 9), Some(now));
        let mut pending = Pending::default();
        pending.add(delta(10, 11, 0, MAX_BYTES), None, now);
        assert_eq!(pending.due(interval, MAX_BYTES, 10), Some(now));
    }

    #[test]
    fn witness_finds_a_leader_that_is_ahead_or_behind_and_its_own_jump() {
        let witness = Witness { revision: 9, wall_ms: 100_000, at: Instant::now(), follows_jump: false, earlier: Vec::new() };
        let error = |row, time_ms, now_ms| {
            witness.clock_error(&delta(row, row, time_ms, 1), now_ms, witness.at + Duration::from_secs(5)).unwrap_or_default()
        };
        assert_eq!([error(10, 104_000, 105_000), error(9, 1000, 105_000)], ["", ""]);
        assert!(error(9, 165_000, 105_000).contains("60 s ahead") && error(10, 45_000, 105_000).contains("60 s behind"));
        assert!(error(10, 900_000, 900_000).contains("jumped"));
    }

    #[test]
    fn delta_is_checked_against_the_newest_read_before_it() {
        let began = Instant::now();
        let at = |second: u32| began + Duration::from_secs(second.into());
        let read = |revision, second: u32| Witness {
            revision,
            wall_ms: i64::from(second) * 1000,
            at: at(second),
            follows_jump: false,
            earlier: Vec::new(),
        };
        let mut witness = read(5, 100);
        for (revision, second) in [(9, 200), (9, 202), (12, 300), (14, 302)] {
            witness.renew(read(revision, second), 10);
        }
        assert_eq!(witness.earlier, [(9, 202_000), (12, 300_000)]);
        let is_wrong = |delta| witness.clock_error(&delta, 302_000, at(302)).is_some();
        assert!(is_wrong(delta(11, 11, 150_000, 1)) && is_wrong(delta(14, 14, 241_000, 1)));
        assert!(is_wrong(bp::Delta { revision: 14, time_ms: 241_000, ..bp::Delta::default() }), "a delta without rows");
        assert!(!is_wrong(delta(11, 11, 210_000, 1)), "a delta that is read late");
        assert!(!is_wrong(delta(11, 11, 0, 1)), "a delta without a time");

        witness.renew(Witness { wall_ms: 5000, ..read(15, 304) }, 10);
        assert_eq!(witness.earlier, [], "readings from before a jump of the agent's clock");
    }
}
