//! `kubectl quorate backups`: prints a backup store's catalog, which a Job of the operator reads.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{LogParams, Patch, PatchParams};
use quorate_api::crd::QuorateBackupStore;
use quorate_api::job::{self, Progress};
use quorate_api::store::{REQUEST, default_store, object_name};
use serde_json::{Map, Value, json};

use super::status::Format;
use super::{Failure, Place, say};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often the store's status is read before the operator counts as absent.
const MAX_STATUS_POLLS: u32 = 60;

#[derive(Debug, clap::Args)]
pub struct Backups {
    /// Name of the cluster, which need not exist; default: all clusters of the namespace
    name: Option<String>,
    /// The QuorateBackupStore; default: that of the cluster's schedule, or the only one
    #[arg(long, value_name = "NAME")]
    store: Option<String>,
    /// List this directory of the store instead; / is the whole store
    #[arg(long, value_name = "DIR", conflicts_with = "name")]
    location: Option<String>,
    /// Print the catalog as an object
    #[arg(short, long, value_name = "FORMAT")]
    output: Option<Format>,
}

impl Backups {
    pub async fn run(&self, place: &Place) -> Result<(), Failure> {
        let cluster = self.name.as_deref().unwrap_or_default();
        let store = match &self.store {
            Some(store) => store.clone(),
            None => {
                default_store(&place.client, (&place.namespace, cluster)).await?.map_err(|why| format!("{why}: set --store"))?
            }
        };
        let spec = place.api::<QuorateBackupStore>().get(&store).await?.spec;
        let directory = self.location.clone().unwrap_or_else(|| object_name(&spec, &format!("{}/{cluster}", place.namespace)));
        let job = request_job(place, &store, &format!("{}/", directory.trim_matches('/'))).await?;
        let log = wait_for_log(place, &job).await?;
        let mut summary: Map<String, Value> = serde_json::from_str(log.lines().next_back().unwrap_or_default())?;
        let text = summary.remove("text");
        Ok(say(match self.output {
            Some(Format::Json) => format!("{:#}", json!(summary)),
            Some(Format::Yaml) => serde_yaml_ng::to_string(&summary)?,
            None => text.as_ref().and_then(Value::as_str).ok_or("upgrade the operator, or pass --output")?.to_owned(),
        })?)
    }
}

/// Returns the name of the Job that lists `directory`.
async fn request_job(place: &Place, store: &str, directory: &str) -> Result<String, Failure> {
    let (api, request) = (place.api::<QuorateBackupStore>(), format!("{}:{directory}", Timestamp::now().as_microsecond()));
    api.patch(store, &PatchParams::default(), &Patch::Merge(json!({"metadata": {"annotations": {REQUEST: request}}}))).await?;
    for _ in 0..MAX_STATUS_POLLS {
        if let Some(listing) =
            api.get(store).await?.status.and_then(|status| status.listing).filter(|listing| listing.request == request)
        {
            return listing.job.ok_or_else(|| listing.error.unwrap_or_default().into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err("the operator did not start the listing: check that it is running, and that it and its CRDs are up to date".into())
}

/// Returns the Job's log once it has succeeded. The Job's deadline bounds the wait.
async fn wait_for_log(place: &Place, job: &str) -> Result<String, Failure> {
    eprintln!("job {job} reads the backup store");
    let mut reported = String::new();
    loop {
        match job::progress(&place.client, &place.api::<Job>().get(job).await?).await? {
            Progress::Done(_) | Progress::Unheard => break,
            Progress::Failed(why) | Progress::Refuted(why) => return Err(why.into()),
            Progress::Dark(node) => return Err(format!("node {node} is not reporting").into()),
            Progress::Held(why) if why != reported => {
                eprintln!("{why}");
                reported = why;
            }
            Progress::Held(_) | Progress::Running(_) => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let pods = job::pods(&place.client, &place.api::<Job>().get(job).await?).await?;
    let pod = pods.into_iter().find(job::has_succeeded).ok_or("the Job's pod was deleted")?;
    Ok(place.api::<Pod>().logs(&pod.name_any(), &LogParams { container: Some("agent".into()), ..LogParams::default() }).await?)
}
