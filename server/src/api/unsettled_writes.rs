//! Keeps the reservations of writes that timed out or lost their client, because they may still be applied.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tonic::Status;

use super::{ApiContext, admission::Admitted, status::ApiError};
use crate::node::NodeHandle;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_WAIT: Duration = Duration::from_secs(60);

/// The writes that no task waits for yet. One task takes all writes of a [`POLL_INTERVAL`].
pub(super) type UnsettledWrites = Arc<Mutex<Vec<Admitted>>>;

/// An admitted write while it is proposed.
pub(super) struct Proposed<'a> {
    ctx: &'a ApiContext,
    admitted: Option<Admitted>,
}

impl<'a> Proposed<'a> {
    pub fn new(ctx: &'a ApiContext, admitted: Admitted) -> Self {
        Self { ctx, admitted: Some(admitted) }
    }

    /// Returns `result`, and ends the reservations unless it is a timeout.
    pub fn settle<T>(mut self, result: Result<T, Status>) -> Result<T, Status> {
        let timeouts = [ApiError::TimedOut, ApiError::TimedOutLeaderFailure];
        if !result.as_ref().is_err_and(|status| timeouts.iter().any(|error| error.text() == status.message())) {
            self.admitted = None;
        }
        result
    }
}

impl Drop for Proposed<'_> {
    fn drop(&mut self) {
        let Some(admitted) = self.admitted.take().filter(|_| self.ctx.context.space.has_reserve()) else { return };
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let mut writes = self.ctx.unsettled_writes.lock();
        writes.push(admitted);
        if writes.len() == 1 {
            let (writes, node) = (self.ctx.unsettled_writes.clone(), self.ctx.context.node.clone());
            runtime.spawn(async move {
                tokio::time::sleep(POLL_INTERVAL).await;
                let _reserved = std::mem::take(&mut *writes.lock());
                let _ = tokio::time::timeout(MAX_WAIT, apply_earlier_proposals(&node)).await;
            });
        }
    }
}

async fn apply_earlier_proposals(node: &NodeHandle) {
    // The round trip to the leader brings forwarded proposals into this member's log.
    while !node.has_leader() || node.read_barrier().await.is_err() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let last_index = node.status().last_index;
    // A new leader may truncate the log.
    while node.shared().applied_index() < last_index.min(node.status().last_index) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
