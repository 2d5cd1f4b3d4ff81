//! Has the operator start a Job that reads a backup store, so that the caller needs none of its credentials.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use quorate_api::crd::QuorateBackupStore;
use quorate_api::job::{self, Progress};
use quorate_api::store::{KEY_VOLUME, REQUEST, Request, default_store};
use serde_json::json;

use super::{Failure, Place};

pub const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often the store's status is read before the operator counts as absent.
const MAX_STATUS_POLLS: u32 = 120;

/// Returns the `named` store, or that of the cluster.
pub async fn choose_store(place: &Place, named: Option<&str>, cluster: &str) -> Result<String, Failure> {
    match named {
        Some(store) => Ok(store.into()),
        None => {
            Ok(default_store(&place.client, (&place.namespace, cluster)).await?.map_err(|why| format!("{why}: set --store"))?)
        }
    }
}

pub struct StoreJob {
    name: String,
    /// The last obstacle that was printed.
    reported: String,
}

impl StoreJob {
    pub async fn start(place: &Place, store: &str, request: Request<'_>) -> Result<Self, Failure> {
        let (api, request) = (place.api::<QuorateBackupStore>(), request.encode(Timestamp::now().as_microsecond()));
        api.patch(store, &PatchParams::default(), &Patch::Merge(json!({"metadata": {"annotations": {REQUEST: request}}}))).await?;
        for _ in 0..MAX_STATUS_POLLS {
            let listing = api.get(store).await?.status.and_then(|status| status.listing);
            if let Some(listing) = listing.filter(|listing| listing.request == request) {
                let name = listing.job.ok_or_else(|| listing.error.unwrap_or_default())?;
                eprintln!("job {name} reads the backup store");
                return Ok(Self { name, reported: String::new() });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err("the operator did not start the Job: check that it is running, and that it and its CRDs are up to date".into())
    }

    /// Returns the Secret whose key the Job demands of its caller.
    pub async fn required_secret(&self, place: &Place) -> kube::Result<Option<String>> {
        let volumes = place.api::<Job>().get(&self.name).await?.spec.and_then(|spec| spec.template.spec?.volumes);
        Ok(volumes.into_iter().flatten().find(|volume| volume.name == KEY_VOLUME).and_then(|volume| volume.secret?.secret_name))
    }

    pub async fn pods(&self, place: &Place) -> kube::Result<Vec<Pod>> {
        job::pods(&place.client, &place.api::<Job>().get(&self.name).await?).await
    }

    /// Returns true if the Job has succeeded, and an error if it has failed. Prints what holds it up.
    pub async fn has_finished(&mut self, place: &Place) -> Result<bool, Failure> {
        match job::progress(&place.client, &place.api::<Job>().get(&self.name).await?).await? {
            Progress::Done(_) | Progress::Unheard => return Ok(true),
            Progress::Failed(why) | Progress::Refuted(why) => return Err(why.into()),
            Progress::Dark(node) => return Err(format!("node {node} is not reporting").into()),
            Progress::Held(why) if why != self.reported => {
                eprintln!("{why}");
                self.reported = why;
            }
            Progress::Held(_) | Progress::Running(_) => {}
        }
        Ok(false)
    }
}
