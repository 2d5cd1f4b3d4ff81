//! Delays the compaction sweep for responses and watch events in transit, and for backup agents.
//!
//! A compaction rejects new reads below its revision at once, but a reader that started earlier may
//! still need those rows. Such a reader takes a [`ReadHold`], and a sweep does not start while a
//! hold below its target exists. [`HoldLimits`] and the quota bound the delay, so a stalled client
//! cannot fill the store or keep it full.
//!
//! A backup agent's hold has a name, and outlives the agent's connection. It counts until it has
//! not moved for [`MAX_WAIT`] or for [`MAX_WRITTEN_BYTES`]. An agent whose hold expired finds a gap.
//!
//! Invariant: no sweep removes a row that is visible at `floor` or later. `floor` rises before a
//! sweep removes its first row, under the lock that also grants holds.

use crate::env::paths::{self, Path};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How long a physical compaction waits for readers before it responds without the sweep.
const MAX_COMPACT_RESPONSE_DELAY: Duration = Duration::from_secs(2);

const MAX_WAIT: Duration = Duration::from_secs(600);
const MAX_WRITTEN_BYTES: u64 = 512 << 20;
const MAX_BACKUPS: usize = 16;

/// How long a sweep waits when at most 5% of the quota is free, or the wait has used half of the free quota. Shorter than
/// [`MAX_COMPACT_RESPONSE_DELAY`], so that a physical compaction of a full store frees its space.
const MAX_WAIT_WHEN_FULL: Duration = Duration::from_secs(1);

pub(super) fn is_nearly_full(usage: u64, quota: u64) -> bool {
    quota.saturating_sub(usage) <= quota / 20
}

/// Bounds on how long one sweep waits for all of its readers together.
#[derive(Clone, Copy, Debug)]
pub struct HoldLimits {
    /// The time without progress by any of the readers.
    pub max_idle: Duration,
    pub max_wait: Duration,
    /// The growth of the quota usage during the wait. It is also limited to half of the free quota.
    pub max_written_bytes: u64,
}

impl HoldLimits {
    pub const DEFAULT: Self = Self { max_idle: Duration::from_secs(60), max_wait: MAX_WAIT, max_written_bytes: MAX_WRITTEN_BYTES };
}

/// The holds on one set of durable rows.
pub struct ReadHolds {
    limits: HoldLimits,
    state: Mutex<State>,
}

struct State {
    floor: i64,
    /// The revision and serial number of each hold. Holds below `floor` have expired.
    holds: BTreeSet<(i64, u64)>,
    next_serial: u64,
    backups: BTreeMap<String, BackupHold>,
    /// The lowest revision of an unexpired hold that made progress since the sweep last checked.
    lowest_progress: i64,
    wait: Option<Wait>,
}

#[derive(Clone, Copy)]
struct BackupHold {
    /// The agent has stored the history up to this revision.
    revision: i64,
    /// The time and the quota usage when the hold last moved.
    moved_at: Duration,
    usage: u64,
}

impl BackupHold {
    fn is_active(&self, usage: u64, now: Duration) -> bool {
        now.saturating_sub(self.moved_at) < MAX_WAIT && usage.saturating_sub(self.usage) < MAX_WRITTEN_BYTES
    }
}

/// A sweep that waits for readers or backups.
struct Wait {
    started_at: Duration,
    progressed_at: Duration,
    checked_at: Duration,
    usage_at_start: u64,
}

/// Keeps the history from [`ReadHold::revision`] on readable until the last clone is dropped or the
/// limits are exceeded. A reader must therefore still check the sweep position after each read.
#[derive(Clone)]
pub struct ReadHold(Arc<Registration>);

struct Registration {
    holds: Arc<ReadHolds>,
    revision: i64,
    serial: u64,
}

impl ReadHolds {
    /// Creates the holds for rows that may have been swept up to revision `floor`.
    pub fn new(floor: i64, limits: HoldLimits) -> Arc<Self> {
        let state = State {
            floor,
            holds: BTreeSet::new(),
            next_serial: 0,
            backups: BTreeMap::new(),
            lowest_progress: i64::MAX,
            wait: None,
        };
        Arc::new(Self { limits, state: Mutex::new(state) })
    }

    /// Holds the history from `revision` on, or from the sweep position if that is later.
    pub fn hold(self: &Arc<Self>, revision: i64) -> ReadHold {
        let mut state = self.state.lock();
        let (revision, serial) = (revision.max(state.floor), state.next_serial);
        state.next_serial += 1;
        state.holds.insert((revision, serial));
        ReadHold(Arc::new(Registration { holds: self.clone(), revision, serial }))
    }

    /// Sets or moves the hold of the backup agent `name`, which needs the history after `revision`.
    /// Returns false if part of that history may be gone, or if there are too many agents.
    pub(super) fn hold_for_backup(&self, name: &str, revision: i64, usage: u64, now: Duration) -> bool {
        let mut state = self.state.lock();
        state.backups.retain(|_, hold| hold.is_active(usage, now));
        let is_granted = revision >= state.floor && (state.backups.len() < MAX_BACKUPS || state.backups.contains_key(name));
        if is_granted {
            state.backups.insert(name.to_owned(), BackupHold { revision, moved_at: now, usage });
        }
        is_granted
    }

    /// Takes over the backup holds of the rows that a snapshot replaces.
    pub(super) fn inherit_backups(&self, replaced: &Self) {
        let backups = replaced.state.lock().backups.clone();
        self.state.lock().backups = backups;
    }

    /// Returns the revision up to which sweeps may have begun.
    pub(super) fn floor(&self) -> i64 {
        self.state.lock().floor
    }

    /// Records that the history below `floor` may be gone.
    pub(super) fn raise_floor(&self, floor: i64) {
        let mut state = self.state.lock();
        if floor > state.floor {
            (state.floor, state.wait) = (floor, None);
        }
    }

    /// Returns whether a sweep to `target` may run, and if so expires all holds below `target`.
    /// `usage` and `quota` are in bytes. The caller retries until this returns true.
    pub(super) fn try_begin_sweep(&self, target: i64, usage: u64, quota: u64, now: Duration) -> bool {
        let mut state = self.state.lock();
        if state.floor >= target {
            return true;
        }
        let has_progressed = std::mem::replace(&mut state.lowest_progress, i64::MAX) < target;
        let has_reader = state.holds.range((state.floor, 0)..(target, 0)).next().is_some();
        // A hold below the floor has already lost rows, so waiting for it would protect nothing.
        let has_backup =
            state.backups.values().any(|hold| (state.floor..target).contains(&hold.revision) && hold.is_active(usage, now));
        if has_reader || has_backup {
            let wait = state.wait.get_or_insert_with(|| {
                paths::hit(Path::SweepWaitedForReader);
                Wait { started_at: now, progressed_at: now, checked_at: now, usage_at_start: usage }
            });
            wait.checked_at = now;
            if has_progressed {
                wait.progressed_at = now;
            }
            let waited = now.saturating_sub(wait.started_at);
            let is_full = is_nearly_full(usage, quota);
            let (growth, half_free) = (usage.saturating_sub(wait.usage_at_start), quota.saturating_sub(wait.usage_at_start) / 2);
            let is_within_reader_limits = now.saturating_sub(wait.progressed_at) < self.limits.max_idle
                && waited < self.limits.max_wait
                && growth <= self.limits.max_written_bytes.min(half_free);
            let lacks_space = is_full || growth > half_free;
            if (has_backup || is_within_reader_limits) && !(lacks_space && waited >= MAX_WAIT_WHEN_FULL) {
                return false;
            }
            paths::hit(Path::ReadHoldExpired);
            tracing::warn!(
                compact_revision = target,
                "the compaction no longer waits for slow clients; their unfinished responses, lagging watches and incremental backups may fail"
            );
        }
        (state.floor, state.wait) = (target, None);
        true
    }

    /// Returns whether readers have delayed a sweep for longer than a Compact request should wait.
    pub(super) fn is_sweep_postponed(&self) -> bool {
        let state = self.state.lock();
        state.wait.as_ref().is_some_and(|wait| wait.checked_at.saturating_sub(wait.started_at) >= MAX_COMPACT_RESPONSE_DELAY)
    }
}

impl ReadHold {
    /// Returns the oldest revision that this hold keeps readable.
    pub fn revision(&self) -> i64 {
        self.0.revision
    }

    /// Returns a new hold on the same rows, as [`ReadHolds::hold`] does.
    pub fn sibling_at(&self, revision: i64) -> Self {
        self.0.holds.hold(revision)
    }

    /// Records that the reader made progress, which restarts [`HoldLimits::max_idle`].
    pub fn record_progress(&self) {
        let mut state = self.0.holds.state.lock();
        if self.0.revision >= state.floor {
            state.lowest_progress = state.lowest_progress.min(self.0.revision);
        }
    }
}

impl fmt::Debug for ReadHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ReadHold").field(&self.0.revision).finish()
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.holds.state.lock().holds.remove(&(self.revision, self.serial));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: HoldLimits = HoldLimits { max_idle: seconds(60), max_wait: seconds(600), max_written_bytes: 1000 };

    const NO_QUOTA: u64 = u64::MAX;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn sweep_waits_until_the_last_clone_of_an_older_hold_is_dropped() {
        let holds = ReadHolds::new(-1, LIMITS);
        let hold = holds.hold(10);
        let clone = hold.clone();
        assert!(holds.try_begin_sweep(10, 0, NO_QUOTA, seconds(0)));
        drop(hold);
        assert!(!holds.try_begin_sweep(11, 0, NO_QUOTA, seconds(0)));
        drop(clone);
        assert!(holds.try_begin_sweep(11, 0, NO_QUOTA, seconds(0)));
        assert_eq!(holds.hold(5).revision(), 11);
    }

    #[test]
    fn stalled_reader_delays_one_sweep_by_the_idle_limit() {
        let holds = ReadHolds::new(-1, LIMITS);
        let (_stalled, newer) = (holds.hold(10), holds.hold(30));
        assert!(!holds.try_begin_sweep(20, 0, NO_QUOTA, seconds(100)) && !holds.is_sweep_postponed());
        assert!(!holds.try_begin_sweep(20, 0, NO_QUOTA, seconds(159)) && holds.is_sweep_postponed());
        newer.record_progress();
        assert!(holds.try_begin_sweep(20, 0, NO_QUOTA, seconds(160)) && !holds.is_sweep_postponed());
        assert!(holds.try_begin_sweep(30, 0, NO_QUOTA, seconds(160)));
    }

    #[test]
    fn slow_reader_delays_a_sweep_by_the_total_limit() {
        let holds = ReadHolds::new(-1, LIMITS);
        let hold = holds.hold(10);
        let started = (0..).step_by(50).find(|now| {
            hold.record_progress();
            holds.try_begin_sweep(20, 0, NO_QUOTA, seconds(*now))
        });
        assert_eq!(started, Some(600));
    }

    #[test]
    fn store_growth_ends_the_wait() {
        let holds = ReadHolds::new(-1, LIMITS);
        let _hold = holds.hold(10);
        assert_eq!([500, 1500, 1501].map(|usage| holds.try_begin_sweep(20, usage, NO_QUOTA, seconds(0))), [false, false, true]);
    }

    #[test]
    fn wait_ends_when_half_of_the_free_quota_is_used() {
        let holds = ReadHolds::new(-1, LIMITS);
        let _hold = holds.hold(10);
        assert_eq!([600, 800, 801].map(|usage| holds.try_begin_sweep(20, usage, 1000, seconds(0))), [false, false, true]);
    }

    #[test]
    fn sweep_waits_for_a_backup_until_it_moves_or_expires() {
        let holds = ReadHolds::new(-1, LIMITS);
        let may_sweep = |target, usage, now| holds.try_begin_sweep(target, usage, NO_QUOTA, seconds(now));
        assert!(holds.hold_for_backup("agent", 10, 0, seconds(0)) && may_sweep(10, 0, 0) && !may_sweep(11, 0, 0));
        assert!(holds.hold_for_backup("agent", 12, 0, seconds(0)) && may_sweep(11, 0, 0));
        assert!(!may_sweep(13, MAX_WRITTEN_BYTES - 1, 0) && may_sweep(13, MAX_WRITTEN_BYTES, 0));
        assert!(holds.hold_for_backup("agent", 13, 0, seconds(0)) && !may_sweep(20, 0, 0) && !may_sweep(20, 0, 599));
        assert!(may_sweep(20, 0, 600));
    }

    #[test]
    fn stalled_backup_uses_at_most_half_of_the_free_quota() {
        let holds = ReadHolds::new(-1, LIMITS);
        assert!(holds.hold_for_backup("agent", 10, 0, seconds(0)));
        let may_sweep = |(usage, now)| holds.try_begin_sweep(20, usage, 1000, seconds(now));
        assert_eq!([(200, 0), (601, 0), (600, 5), (601, 5)].map(may_sweep), [false, false, false, true]);
    }

    #[test]
    fn expired_backup_hold_delays_no_later_sweep() {
        let holds = ReadHolds::new(-1, LIMITS);
        assert!(holds.hold_for_backup("agent", 10, 0, seconds(0)));
        assert_eq!(
            [(949, 0), (949, 5), (950, 5)].map(|(usage, now)| holds.try_begin_sweep(20, usage, 1000, seconds(now))),
            [false, false, true]
        );
        assert!(holds.try_begin_sweep(30, 0, 1000, seconds(5)));
    }

    #[test]
    fn backup_holds_are_limited_in_number_and_to_the_unswept_history() {
        let holds = ReadHolds::new(5, LIMITS);
        let hold = |name: &str, revision, now| holds.hold_for_backup(name, revision, 0, seconds(now));
        assert!(!hold("late", 4, 0) && hold("late", 5, 0));
        assert!((1..MAX_BACKUPS).all(|n| hold(&n.to_string(), 9, 0)));
        assert!(!hold("one more", 9, 0) && hold("late", 9, 0) && hold("one more", 9, 600));
        holds.raise_floor(30);
        assert!(!hold("late", 29, 600));
    }

    #[test]
    fn full_store_waits_less_than_a_physical_compaction() {
        let holds = ReadHolds::new(-1, LIMITS);
        let _hold = holds.hold(10);
        assert_eq!([0, 1].map(|now| holds.try_begin_sweep(20, 1200, 1000, seconds(now))), [false, true]);
    }
}
