//! Deletes a finished task or restore when its `ttlSecondsAfterFinished` has passed.

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{DeleteParams, Preconditions};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;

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
    K: Resource + Clone + Debug + DeserializeOwned,
{
    let (Some(finished_at), Some(ttl_seconds)) = (finished_at, ttl_seconds) else { return Ok(None) };
    let remaining = finished_at.0.as_second().saturating_add(ttl_seconds) - crate::now().0.as_second();
    if remaining > 0 {
        return Ok(Some(Duration::from_secs(remaining.unsigned_abs()).min(MAX_WAIT)));
    }
    let preconditions = Some(Preconditions { uid: object.uid(), resource_version: None });
    match api.delete(&object.name_any(), &DeleteParams { preconditions, ..DeleteParams::background() }).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
        other => other.map(|_| None),
    }
}
