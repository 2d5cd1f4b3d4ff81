//! Keeps history from filling a Kubernetes store: near the quota, the leader compacts.
//!
//! kube-apiserver writes a key before each compaction, so it cannot compact a full store itself.
//! `api/quota_reserve.rs` handles a store that is full of live objects.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_proto::entry::{self, Command, Compact, command::Op};

use crate::mvcc::Store;
use crate::node::{NodeHandle, ProposeError};

/// The key through which API servers coordinate their compactions.
pub const COMPACTION_KEY: &[u8] = b"compact_rev_key";
/// Identifies Kubernetes under the default prefix before its first compaction.
const SYSTEM_NAMESPACE_KEY: &[u8] = b"/registry/namespaces/kube-system";

/// The usage from which the leader compacts, in percent of the quota.
const START_PERCENT: u64 = 90;
/// The usage from which a lagging backup may lose history.
const URGENT_PERCENT: u64 = 95;
/// How long a sweep may then be pending. Shorter than the time that a write waits for room.
const MAX_SWEEP_DELAY: Duration = Duration::from_secs(1);
/// The newest history is kept for up to this long, while it takes less than [`RECENT_PERCENT`] of the quota.
/// A client needs it to read a list in pages and to start a watch after it.
const RECENT_AGE: Duration = Duration::from_secs(15);
const RECENT_PERCENT: u64 = 2;
/// The end of the recent history advances in this many steps, which limits the rate of compactions.
const RECENT_STEPS: u32 = 3;

/// Returns true if the protection applies. `setting` is `None` for a store that Kubernetes may use.
pub fn is_on(setting: Option<bool>, store: &Store) -> bool {
    let has = |key| {
        let query = entry::Range { key: Bytes::from_static(key), count_only: true, ..Default::default() };
        store.range(&query).is_ok_and(|found| found.count > 0)
    };
    setting.unwrap_or_else(|| has(COMPACTION_KEY) || has(SYSTEM_NAMESPACE_KEY))
}

/// The store at one moment.
#[derive(Clone, Copy)]
struct Observation {
    now: Instant,
    usage: u64,
    revision: i64,
    compacted: i64,
    swept: i64,
}

#[derive(Debug, PartialEq, Eq)]
enum Action {
    Compact(i64),
    /// Lets the sweep up to this revision start although a backup lacks its history.
    ReleaseBackupHolds(i64),
}

struct Sample {
    at: Instant,
    revision: i64,
    written: u64,
}

/// Decides what to do from a series of observations.
struct Planner {
    one_percent: u64,
    usage: u64,
    /// The sum of all increases of the usage.
    written: u64,
    /// When the pending sweep was first seen.
    sweep_pending_since: Option<Instant>,
    /// The recent history starts at the first sample.
    recent: VecDeque<Sample>,
}

impl Planner {
    fn new(quota: u64, usage: u64) -> Self {
        let one_percent = (quota / 100).max(1);
        Self { one_percent, usage, written: 0, sweep_pending_since: None, recent: VecDeque::new() }
    }

    fn plan(&mut self, seen: Observation) -> Option<Action> {
        self.record(seen);
        let percent = seen.usage / self.one_percent;
        if seen.swept < seen.compacted {
            let is_overdue = seen.now - *self.sweep_pending_since.get_or_insert(seen.now) >= MAX_SWEEP_DELAY;
            return (percent >= URGENT_PERCENT && is_overdue).then_some(Action::ReleaseBackupHolds(seen.compacted));
        }
        self.sweep_pending_since = None;
        // The size of a revision is unknown, so each step removes a part of the revisions.
        let (oldest, parts) = (seen.compacted.max(0), if percent < 100 { 4 } else { 2 });
        let target = self.recent.front()?.revision.min(oldest + (seen.revision - oldest + parts - 1) / parts);
        (percent >= START_PERCENT && target > oldest).then_some(Action::Compact(target))
    }

    fn record(&mut self, Observation { now, usage, revision, .. }: Observation) {
        self.written += usage.saturating_sub(std::mem::replace(&mut self.usage, usage));
        let (written, recent_bytes) = (self.written, RECENT_PERCENT * self.one_percent);
        let is_older = |sample: &Sample, parts: u32| {
            now - sample.at >= RECENT_AGE / parts || written - sample.written >= recent_bytes / u64::from(parts)
        };
        if self.recent.back().is_none_or(|sample| is_older(sample, RECENT_STEPS)) {
            self.recent.push_back(Sample { at: now, revision, written });
        }
        self.recent.retain(|sample| !is_older(sample, 1));
    }
}

/// Runs until the node stops.
pub async fn run(node: NodeHandle, quota: Option<u64>, setting: Option<bool>) {
    let Some(quota) = quota.filter(|_| setting != Some(false)) else { return };
    let store = node.store();
    let mut planner = Planner::new(quota, store.quota_usage());
    loop {
        let is_near = planner.usage >= quota / 2 && is_on(setting, store);
        tokio::time::sleep(Duration::from_millis(if is_near { 50 } else { 1000 })).await;
        // In this order, the usage reflects the sweep, and the revision is not below the compaction.
        let (swept, compacted) = (store.swept_revision(), store.compact_revision());
        let (usage, revision) = (store.quota_usage(), store.revision());
        let action = planner.plan(Observation { now: Instant::now(), usage, revision, compacted, swept });
        // The destination of a migration compacts only where its source did.
        match action.filter(|_| node.shared().lease_hold_ms() == 0 && is_on(setting, store)) {
            Some(Action::ReleaseBackupHolds(revision)) => store.release_holds(revision),
            Some(Action::Compact(revision)) if node.status().is_leader => {
                match node.propose(Command { op: Some(Op::Compact(Compact { revision })) }).await {
                    Ok(_) => tracing::info!(revision, usage, quota, "compacted the history, because the store is near its quota"),
                    Err(ProposeError::Stopped) => return,
                    Err(error) => tracing::warn!(revision, %error, "cannot compact the history near the quota"),
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUOTA: u64 = 100_000;

    /// A store in which each revision overwrites one key, beside `live` bytes of other keys.
    struct Model {
        planner: Planner,
        seen: Observation,
        live: u64,
        sizes: Vec<u64>,
        is_sweep_held: bool,
        compactions: u32,
    }

    impl Model {
        fn new(live: u64) -> Self {
            let seen = Observation { now: Instant::now(), usage: live, revision: 0, compacted: -1, swept: -1 };
            Self { planner: Planner::new(QUOTA, live), seen, live, sizes: Vec::new(), is_sweep_held: false, compactions: 0 }
        }

        /// Writes `count` revisions of `size` bytes within 50 ms, and performs the planner's action.
        fn step(&mut self, count: usize, size: u64) {
            self.sizes.extend(vec![size; count]);
            let seen = &mut self.seen;
            seen.now += Duration::from_millis(50);
            seen.revision = self.sizes.len() as i64;
            seen.swept = if self.is_sweep_held { seen.swept } else { seen.compacted };
            seen.usage = self.live + self.sizes[seen.swept.max(0) as usize..].iter().sum::<u64>();
            match self.planner.plan(*seen) {
                Some(Action::Compact(revision)) => {
                    assert!(revision > seen.compacted && revision <= seen.revision);
                    (seen.compacted, self.compactions) = (revision, self.compactions + 1);
                }
                Some(Action::ReleaseBackupHolds(_)) => self.is_sweep_held = false,
                None => {}
            }
        }
    }

    #[test]
    fn steady_writes_keep_most_history_and_never_reach_the_quota() {
        let mut model = Model::new(10_000);
        for step in 0..2000 {
            model.step(2, 100);
            assert!(model.seen.usage < 91_000 && (step < 400 || model.seen.usage > 65_000), "{step}: {}", model.seen.usage);
        }
    }

    #[test]
    fn burst_after_many_small_revisions_is_compacted_within_a_second() {
        let mut model = Model::new(10_000);
        model.step(10_000, 1);
        model.step(40, 2400);
        (0..20).for_each(|_| model.step(0, 0));
        assert!((40_000..90_000).contains(&model.seen.usage), "{}", model.seen.usage);
    }

    #[test]
    fn store_full_of_live_objects_keeps_recent_history_and_compacts_rarely() {
        let mut model = Model::new(101_000);
        for step in 0..2000 {
            model.step(1, 1);
            let kept = model.seen.revision - model.seen.compacted;
            assert!(step < 400 || (200..=301).contains(&kept), "{step}: {kept}");
        }
        assert!(model.compactions <= 21, "{}", model.compactions);
    }

    #[test]
    fn stalled_backup_holds_the_sweep_only_until_the_store_is_nearly_full() {
        let mut model = Model::new(10_000);
        model.is_sweep_held = true;
        while model.is_sweep_held {
            model.step(2, 100);
        }
        assert_eq!(model.seen.usage, 95_000);
    }

    #[test]
    fn stalled_backup_is_released_although_a_full_store_admits_no_more_writes() {
        let mut model = Model::new(10_000);
        model.is_sweep_held = true;
        model.step(40, 2400);
        (0..30).for_each(|_| model.step(0, 0));
        assert!(model.seen.usage < 90_000, "{}", model.seen.usage);
    }
}
