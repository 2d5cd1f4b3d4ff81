//! Rejects writes that would grow a key prefix beyond its quota.
//!
//! The member that receives the request decides. Writes that are in flight can exceed the limit.

use std::collections::BTreeMap;

use quorate_cli::go_format::{quote, size};
use quorate_insight::usage::ROW;
use quorate_proto::etcdserverpb as pb;
use tonic::Status;

use super::quota_reserve::{Priority, priority, stored_bytes};
use super::{ApiContext, authz::Caller, status::ApiError};
use crate::auth::AccessKind;
use crate::mvcc::Store;
use crate::space::{PrefixQuotas, QuotaUsage};

impl ApiContext {
    /// Returns an error if the request's `puts` exceed a prefix quota. `cost` is an upper bound on their size.
    pub(super) async fn check_prefix_quotas<'a>(
        &self,
        caller: &Caller,
        cost: u64,
        puts: impl FnOnce() -> Vec<&'a pb::PutRequest>,
    ) -> Result<(), Status> {
        let (quotas, store) = (&self.context.space.quotas, &self.context.store);
        if cost == 0 || quotas.is_empty() {
            return Ok(());
        }
        let mut puts = puts();
        puts.retain(|put| !quotas.certainly_fits(store, &put.key, cost));
        if puts.is_empty() { Ok(()) } else { Box::pin(self.check_exactly(caller, puts)).await }
    }

    async fn check_exactly(&self, caller: &Caller, puts: Vec<&pb::PutRequest>) -> Result<(), Status> {
        // The error reveals a quota, and the outcome reveals the size of a value.
        let (who, users) = (self.identity(caller).await?, self.context.shared.auth().table());
        let mut checked = Vec::new();
        for put in puts {
            users.permits(&who, AccessKind::Write, &put.key, &[]).map_err(ApiError::from)?;
            checked.push((put.clone(), users.permits(&who, AccessKind::Read, &put.key, &[]).is_ok()));
        }
        let space = self.context.space.clone();
        let Some(quota) = self.look(false, move |store| Ok(exceeded_quota(&space.quotas, store, &checked))).await? else {
            return Ok(());
        };
        self.context.metrics.prefix_quota_rejections.with(&[&String::from_utf8_lossy(&quota.prefix)]).inc();
        let (text, prefix) = (ApiError::NoSpace.text(), quote(&quota.prefix));
        Err(Status::resource_exhausted(format!("{text}: prefix {prefix} has reached its quota of {}", size(quota.limit))))
    }
}

/// Returns a quota that `puts` exceed. Each put comes with whether the caller may read its key.
fn exceeded_quota(quotas: &PrefixQuotas, store: &Store, puts: &[(pb::PutRequest, bool)]) -> Option<QuotaUsage> {
    quotas.catch_up(store);
    let mut growths = BTreeMap::new();
    for (put, is_readable) in puts {
        let stored = is_readable.then(|| stored_bytes(store, put)).flatten();
        let growth = match stored {
            Some(bytes) => put.value.len().saturating_sub(bytes) as u64,
            None => ROW + (put.key.len() + put.value.len()) as u64,
        };
        for quota in quotas.covering(&put.key).into_iter().filter(|_| growth > 0) {
            let (_, total, lowest) = growths.entry(quota.prefix.clone()).or_insert((quota, 0, Priority::Renewal));
            (*total, *lowest) = (*total + growth, priority(store, put, stored).min(*lowest));
        }
    }
    let is_exceeded = |(quota, growth, priority): &(QuotaUsage, u64, Priority)| {
        let limit = if *priority == Priority::Growth { quota.limit } else { priority.limit(quota.reserve_start) };
        quota.usage + growth > limit
    };
    growths.into_values().find(is_exceeded).map(|(quota, ..)| quota)
}
