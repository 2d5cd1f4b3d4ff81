//! Deletes a finished task or restore when its `ttlSecondsAfterFinished` has passed.

use crate::kubernetes::write::{Object, Write};
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Api;

/// The controllers' timers cannot wait for years.
const MAX_WAIT: Duration = Duration::from_secs(3600);

/// Returns the time until the next check, or `None` if there is nothing to wait for.
pub async fn expire<K>(
    api: &Api<K>,
    object: &K,
    finished_at: Option<Time>,
    ttl_seconds: Option<i64>,
) -> kube::Result<Option<Duration>>
where
    K: Object,
{
    let (Some(finished_at), Some(ttl_seconds)) = (finished_at, ttl_seconds) else { return Ok(None) };
    let remaining = finished_at.0.as_second().saturating_add(ttl_seconds) - crate::now().0.as_second();
    if remaining > 0 {
        return Ok(Some(Duration::from_secs(remaining.unsigned_abs()).min(MAX_WAIT)));
    }
    api.discard(object).await.map(|()| None)
}
