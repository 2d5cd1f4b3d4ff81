//! Measures which keys use the store's space, for prefix quotas and growth warnings.
//!
//! Both read the history after it is applied. They add no work to apply and store nothing.

mod growth;
mod prefix_usage;
pub mod quota_file;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_insight::usage::ROW;

pub use self::growth::{Forecast, Growth};
pub use self::prefix_usage::{PrefixQuotas, QuotaUsage};
use crate::mvcc::{Event, ReadError, ReadHold, Store};
use crate::quota_protection::BlockedWrites;

/// The interval for reloading the quota file and for sampling the growth.
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval for counting new writes while there are quotas. They are then still in the memtable.
const COUNT_INTERVAL: Duration = Duration::from_millis(100);

/// The measurements of one member.
#[derive(Default)]
pub struct Space {
    pub quotas: PrefixQuotas,
    pub growth: Mutex<Growth>,
    pub blocked_writes: Arc<BlockedWrites>,
    /// Why the quota file is not in force.
    pub file_error: Mutex<Option<String>>,
}

/// Returns the size of the key after `event`, which is 0 after a deletion.
fn live_bytes(event: &Event) -> i64 {
    if event.delete { 0 } else { row_bytes(&event.kv.0) }
}

/// Reads the size of the version that `event` replaced. Returns `Compacted` if that version is gone.
fn read_replaced_bytes(store: &Store, event: &Event, hold: Option<&ReadHold>) -> Result<i64, ReadError> {
    if event.create {
        return Ok(0);
    }
    store.previous(&event.key, event.revision.main, hold)?.map(|kv| row_bytes(&kv.0)).ok_or(ReadError::Compacted)
}

/// Returns the size of an encoded KeyValue as `du` and the store's quota count it.
fn row_bytes(kv: &[u8]) -> i64 {
    ROW as i64 + kv.len() as i64
}

impl Space {
    fn reload(&self, path: &std::path::Path) {
        let error = quota_file::read(path).map(|rules| self.quotas.set_rules(rules)).err();
        let mut known = self.file_error.lock();
        if let Some(error) = error.as_ref().filter(|_| *known != error) {
            tracing::error!(error, "cannot reload the prefix quotas; the previous rules stay in force");
        }
        *known = error;
    }
}

/// Keeps `space` current until the task is aborted. `protection` is `--quota-protection`.
pub async fn run(space: Arc<Space>, store: Arc<Store>, file: Option<PathBuf>, protection: Option<bool>) {
    let mut sampled_at = Instant::now();
    let mut pause = Duration::ZERO;
    loop {
        tokio::time::sleep(pause).await;
        let began = Instant::now();
        let is_due = began - sampled_at >= INTERVAL;
        if is_due {
            sampled_at = began;
        }
        let (shared, store, file) = (space.clone(), store.clone(), file.clone());
        let step = tokio::task::spawn_blocking(move || {
            if is_due {
                file.inspect(|path| shared.reload(path));
                let is_protected = crate::quota_protection::is_on(protection, &store);
                Growth::sample(&shared.growth, &store, began, is_protected);
            }
            shared.quotas.count_next_page(&store)
        });
        pause = match step.await {
            // The first count takes at most half of a core.
            Ok(true) => began.elapsed(),
            _ if space.quotas.is_empty() => INTERVAL,
            _ => COUNT_INTERVAL,
        };
    }
}

#[cfg(test)]
mod tests;
