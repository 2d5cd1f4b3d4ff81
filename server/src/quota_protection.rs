//! Keeps history from filling a Kubernetes store by compacting it near the quota.
//!
//! kube-apiserver writes a key before each compaction, so it cannot compact a full store itself.
//! `api/quota_reserve.rs` handles a store that is full of live objects.

mod planner;
mod reclaimable;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_proto::entry::{self, Command, Compact, command::Op};

use self::planner::{Action, Observation, Planner};
use self::reclaimable::Reclaimable;
use crate::mvcc::Store;
use crate::node::{NodeHandle, ProposeError};

/// The key through which API servers coordinate their compactions.
pub const COMPACTION_KEY: &[u8] = b"compact_rev_key";
/// Identifies Kubernetes under the default prefix before its first compaction.
const SYSTEM_NAMESPACE_KEY: &[u8] = b"/registry/namespaces/kube-system";

/// The longest measurement between two decisions.
const MEASUREMENT_SLICE: Duration = Duration::from_millis(200);
/// The pause after a failed measurement or compaction.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns true if the protection applies. `setting` is `None` for a store that Kubernetes may use.
pub fn is_on(setting: Option<bool>, store: &Store) -> bool {
    let has = |key| {
        let query = entry::Range { key: Bytes::from_static(key), count_only: true, ..Default::default() };
        store.range(&query).is_ok_and(|found| found.count > 0)
    };
    setting.unwrap_or_else(|| has(COMPACTION_KEY) || has(SYSTEM_NAMESPACE_KEY))
}

/// The highest usage at which one of this member's blocked writes would fit, or 0.
#[derive(Default)]
pub struct BlockedWrites(AtomicU64);

impl BlockedWrites {
    /// Records a write that fits only if the usage falls to `max_usage`.
    pub fn record(&self, max_usage: u64) {
        self.0.fetch_max(max_usage, Ordering::Relaxed);
    }

    fn take(&self) -> Option<u64> {
        Some(self.0.swap(0, Ordering::Relaxed)).filter(|max_usage| *max_usage > 0)
    }
}

/// Runs until the node stops. The leader compacts as the usage grows, and any member compacts for a
/// write that it has had to block.
pub async fn run(node: NodeHandle, quota: Option<u64>, setting: Option<bool>, blocked: Arc<BlockedWrites>) {
    let Some(quota) = quota.filter(|_| setting != Some(false)) else { return };
    let store = node.store();
    let (mut planner, mut reclaimable) = (Planner::new(quota), Reclaimable::new(quota));
    loop {
        let is_near = store.quota_usage() >= quota / 2 && is_on(setting, store);
        tokio::time::sleep(Duration::from_millis(if is_near { 50 } else { 1000 })).await;
        planner.record(Instant::now(), store.revision(), store.quota_usage());
        let required_usage = blocked.take();
        // The destination of a migration compacts only where its source did.
        if !planner.is_active(store.quota_usage(), required_usage) || node.shared().lease_hold_ms() != 0 || !is_on(setting, store) {
            continue;
        }
        let may_compact = node.status().is_leader || required_usage.is_some();
        if may_compact {
            let (measured_store, until) = (store.clone(), Instant::now() + MEASUREMENT_SLICE);
            let measure = move || (reclaimable.measure(&measured_store, || Instant::now() < until), reclaimable);
            let Ok((result, measured)) = tokio::task::spawn_blocking(measure).await else { return };
            reclaimable = measured;
            if let Err(error) = result {
                tracing::warn!(%error, "cannot measure the history near the quota");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        // In this order, the usage reflects every sweep that the planner takes as complete.
        let (swept, usage, compacted) = (store.swept_revision(), store.quota_usage(), store.compact_revision());
        if let Some(max_usage) = required_usage.filter(|_| !reclaimable.is_complete() || swept < compacted) {
            blocked.record(max_usage);
        }
        reclaimable.discard_through(compacted);
        match planner.plan(Observation { now: Instant::now(), usage, compacted, swept, required_usage }, &reclaimable) {
            Some(Action::ReleaseBackupHolds(revision)) => store.release_holds(revision),
            Some(Action::Compact(revision)) if may_compact => {
                let error =
                    match node.propose(Command { op: Some(Op::Compact(Compact { revision })) }).await.map(|done| done.result) {
                        Ok(Ok(_)) => {
                            tracing::info!(revision, usage, quota, "compacted the history, because the store is near its quota");
                            continue;
                        }
                        Err(ProposeError::Stopped) => return,
                        // Another member or a client compacted first.
                        _ if store.compact_revision() >= revision => continue,
                        Ok(Err(error)) => error.to_string(),
                        Err(error) => error.to_string(),
                    };
                tracing::warn!(revision, error, "cannot compact the history near the quota");
                tokio::time::sleep(RETRY_DELAY).await;
            }
            _ => {}
        }
    }
}
