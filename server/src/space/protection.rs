//! Decides when quota protection compacts, and how far.
//!
//! A compaction breaks the lists and watches that still need its history. Each one must therefore
//! free a useful share of the quota, and recent history is compacted only if it does not fit.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::reclaimable::Reclaimable;

/// The age up to which history is recent. kube-apiserver's own compactions keep as much.
const RECENT_AGE: Duration = Duration::from_secs(300);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The least that a compaction frees, in percent of the quota.
const USEFUL_PERCENT: u64 = 1;
/// The usage from which history that is not recent is compacted.
const START_PERCENT: u64 = 90;
/// The usage from which recent history does not fit. The rest is room for writes during the sweep.
const FULL_PERCENT: u64 = 98;
/// The size of a history whose sweep can take longer than a write waits for room.
const LARGE_HISTORY_BYTES: u64 = 128 << 20;
/// How long before reaching the quota a fast-growing store compacts such a history.
const LEAD_TIME: Duration = Duration::from_secs(15);
/// The minimum time that a sweep waits for a hold while it blocks a write. Shorter than the time that a write waits for room.
const MIN_SWEEP_DELAY: Duration = Duration::from_secs(1);

/// The store at one moment.
#[derive(Clone, Copy)]
pub(super) struct Observation {
    pub now: Instant,
    pub usage: u64,
    pub compacted: i64,
    pub swept: i64,
    /// The usage at which a blocked write would fit.
    pub required_usage: Option<u64>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Compact(i64),
    /// Lets the sweep up to this revision start although a backup or a reader needs its history.
    ExpireHolds(i64),
}

pub(super) struct Planner {
    one_percent: u64,
    /// The swept revision while a sweep is pending, and when that was first observed.
    pending_sweep: Option<(i64, Instant)>,
    /// Samples of the revision and the usage within [`RECENT_AGE`], oldest first.
    samples: VecDeque<(Instant, i64, u64)>,
    /// The newest revision that is known to be older than that.
    last_old_revision: i64,
}

impl Planner {
    pub fn new(quota: u64) -> Self {
        Self { one_percent: (quota / 100).max(1), pending_sweep: None, samples: VecDeque::new(), last_old_revision: 0 }
    }

    pub fn record(&mut self, now: Instant, revision: i64, usage: u64) {
        if self.samples.back().is_none_or(|(at, ..)| now - *at >= SAMPLE_INTERVAL) {
            self.samples.push_back((now, revision, usage));
        }
        while let Some((_, revision, _)) = self.samples.pop_front_if(|(at, ..)| now - *at >= RECENT_AGE) {
            self.last_old_revision = revision;
        }
    }

    /// Returns the usage in percent after [`LEAD_TIME`], if it grows as it did during the last such period.
    fn projected_percent(&self, usage: u64) -> u64 {
        let count = (LEAD_TIME.as_secs() / SAMPLE_INTERVAL.as_secs()) as usize;
        let lowest = self.samples.iter().rev().take(count).map(|(.., usage)| *usage).fold(usage, u64::min);
        (2 * usage - lowest) / self.one_percent
    }

    /// Returns false if the store has so much room that its history need not be measured yet.
    pub fn is_active(&self, usage: u64, required_usage: Option<u64>) -> bool {
        self.projected_percent(usage) >= START_PERCENT || required_usage.is_some_and(|required| usage > required)
    }

    pub fn plan(&mut self, seen: Observation, reclaimable: &Reclaimable) -> Option<Action> {
        let percent = seen.usage / self.one_percent;
        let shortfall = seen.required_usage.map(|required| seen.usage.saturating_sub(required)).filter(|bytes| *bytes > 0);
        self.pending_sweep.take_if(|(swept, _)| *swept != seen.swept);
        if seen.swept < seen.compacted {
            let (_, since) = *self.pending_sweep.get_or_insert((seen.swept, seen.now));
            return (shortfall.is_some() && seen.now - since >= MIN_SWEEP_DELAY).then_some(Action::ExpireHolds(seen.compacted));
        }

        let useful = USEFUL_PERCENT * self.one_percent;
        let first_freeing = |wanted: u64| reclaimable.candidates().find(|(_, bytes)| *bytes >= wanted);
        let is_filling_fast =
            percent >= START_PERCENT && reclaimable.total() >= LARGE_HISTORY_BYTES && self.projected_percent(seen.usage) >= 100;
        let is_full = percent >= FULL_PERCENT || is_filling_fast;
        let old_history = reclaimable.candidates().take_while(|(revision, _)| *revision <= self.last_old_revision).last();
        // Without urgency, one compaction after the measurement is cheaper than several during it.
        let is_old_due = is_full || shortfall.is_some() || (percent >= START_PERCENT && reclaimable.covers(self.last_old_revision));
        let half = reclaimable.total() / 2;
        old_history
            .filter(|(_, bytes)| is_old_due && *bytes >= useful)
            .or_else(|| first_freeing(shortfall?.max(half).max(useful)))
            .or_else(|| first_freeing(half).filter(|_| is_full && half >= useful))
            .map(|(revision, _)| Action::Compact(revision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUOTA: u64 = 1_000_000;
    const STEPS_PER_MINUTE: i64 = 600;

    /// A store with one revision every 100 ms.
    struct Model {
        planner: Planner,
        reclaimable: Reclaimable,
        seen: Observation,
        revision: i64,
        unswept_bytes: u64,
        is_sweep_held: bool,
        compactions: u32,
    }

    impl Model {
        fn new(live_bytes: u64) -> Self {
            let seen = Observation { now: Instant::now(), usage: live_bytes, compacted: -1, swept: -1, required_usage: None };
            let (planner, reclaimable) = (Planner::new(QUOTA), Reclaimable::new(QUOTA));
            Self { planner, reclaimable, seen, revision: 1, unswept_bytes: 0, is_sweep_held: false, compactions: 0 }
        }

        /// Writes a revision that adds `written` bytes and replaces `replaced` bytes, and follows the planner.
        fn step(&mut self, written: u64, replaced: u64) {
            let seen = &mut self.seen;
            if !self.is_sweep_held {
                (seen.swept, seen.usage) = (seen.compacted, seen.usage - std::mem::take(&mut self.unswept_bytes));
            }
            (seen.now, seen.usage, self.revision) =
                (seen.now + Duration::from_millis(100), seen.usage + written, self.revision + 1);
            self.reclaimable.add(self.revision, replaced);
            self.planner.record(seen.now, self.revision, seen.usage);
            match self.planner.plan(*seen, &self.reclaimable) {
                Some(Action::Compact(revision)) => {
                    let before = self.reclaimable.total();
                    self.reclaimable.discard_through(revision);
                    self.unswept_bytes = before - self.reclaimable.total();
                    assert!(self.unswept_bytes >= QUOTA / 100, "a compaction freed only {} bytes", self.unswept_bytes);
                    (seen.compacted, self.compactions) = (revision, self.compactions + 1);
                }
                Some(Action::ExpireHolds(_)) => self.is_sweep_held = false,
                None => {}
            }
        }
    }

    #[test]
    fn five_minutes_of_history_are_kept_whenever_they_fit() {
        for (live_bytes, write_bytes) in [(100_000, 280), (850_000, 30), (920_000, 1), (920_000, 15), (1_010_000, 2)] {
            let mut model = Model::new(live_bytes);
            for _ in 0..30 * STEPS_PER_MINUTE {
                model.step(write_bytes, write_bytes);
                assert!(model.compactions == 0 || model.revision - model.seen.compacted >= 5 * STEPS_PER_MINUTE, "{live_bytes}");
            }
            assert!(model.compactions > 0, "{live_bytes}");
        }
    }

    #[test]
    fn history_that_does_not_fit_is_halved_before_the_quota() {
        for live_bytes in [100_000, 920_000] {
            let mut model = Model::new(live_bytes);
            for _ in 0..10 * STEPS_PER_MINUTE {
                model.step(1000, 1000);
                let least = if model.compactions == 0 { 0 } else { (live_bytes + 980_000) / 2 - 1000 };
                assert!((least..=981_000).contains(&model.seen.usage), "{}", model.seen.usage);
            }
        }
    }

    #[test]
    fn store_that_fills_with_live_objects_is_not_compacted() {
        let mut model = Model::new(0);
        model.seen.required_usage = Some(QUOTA - 1000);
        (0..10_500).for_each(|_| model.step(100, 0));
        assert_eq!(model.compactions, 0);
    }

    #[test]
    fn blocked_write_costs_recent_history_only_if_it_then_fits() {
        let mut model = Model::new(QUOTA);
        (0..15).for_each(|_| model.step(0, 1000));
        for (required_usage, usage) in [(None, QUOTA), (Some(QUOTA - 16_000), QUOTA), (Some(QUOTA - 12_000), QUOTA - 12_000)] {
            model.seen.required_usage = required_usage;
            (0..5).for_each(|_| model.step(0, 0));
            assert_eq!(model.seen.usage, usage);
        }
    }

    #[test]
    fn hold_expires_only_if_it_blocks_a_write() {
        let mut model = Model::new(100_000);
        model.is_sweep_held = true;
        (0..8500).for_each(|_| model.step(100, 100));
        assert_eq!((model.compactions, model.seen.usage), (1, 950_000));
        model.seen.required_usage = Some(940_000);
        (0..2).for_each(|_| model.step(0, 0));
        assert!(model.seen.usage < 900_000, "{}", model.seen.usage);
    }

    #[test]
    fn large_history_that_grows_fast_is_compacted_early_enough_for_its_sweep() {
        let quota = 2_000_000_000;
        let mut model = Model { planner: Planner::new(quota), reclaimable: Reclaimable::new(quota), ..Model::new(quota / 2) };
        while model.compactions == 0 && model.seen.usage < quota {
            model.step(2_000_000, 2_000_000);
        }
        assert_eq!(model.seen.usage, quota / 100 * 90);
    }
}
