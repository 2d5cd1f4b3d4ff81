//! Reports whether the Secrets and the volume claim of a QuorateBackupStore exist, and starts requested listings.

use std::time::Duration;

use kube::{Api, ResourceExt};

use super::listing;
use crate::agent::job::references;
use crate::conditions::{self, set_condition};
use crate::context::ReconcileContext;
use crate::crd::QuorateBackupStore;
use crate::error::Error;
use crate::names::Reason;

/// The referenced objects are not watched.
const READY_INTERVAL: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Updates the status of one store and returns the time until the next check.
pub async fn reconcile(context: &ReconcileContext, name: &str, namespace: &str) -> Result<Duration, Error> {
    let api: Api<QuorateBackupStore> = Api::namespaced(context.client.clone(), namespace);
    let Some(store) = api.get_opt(name).await? else { return Ok(READY_INTERVAL) };
    let inputs = references::read(&context.client, namespace, &store.spec, None).await?;
    let mut status = store.status.clone().unwrap_or_default();
    status.observed_generation = store.metadata.generation;
    let request = store.annotations().get(quorate_api::store::REQUEST);
    if let Some(request) = request.filter(|_| request != status.listing.as_ref().map(|listing| &listing.request)) {
        status.listing = Some(listing::start(context, &store, &inputs, request).await?);
    }
    let missing = inputs.missing;
    let (reason, message) = match &missing {
        Some(missing) => (Reason::ReferenceMissing.as_str(), missing.as_str()),
        None => (Reason::ReferencesResolved.as_str(), "the referenced objects exist; only a backup tests access to the storage"),
    };
    set_condition(&mut status.conditions, "Ready", missing.is_none(), reason, message, store.metadata.generation, crate::now());
    conditions::write(&api, &store, status.clone()).await?;
    let is_listing = match &status.listing {
        Some(listing) => listing::is_running(context, namespace, listing).await?,
        None => false,
    };
    Ok(if missing.is_none() && !is_listing { READY_INTERVAL } else { RETRY_INTERVAL })
}
