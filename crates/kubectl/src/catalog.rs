//! `kubectl quorate backups`: prints a backup store's catalog, which a Job of the operator reads.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::LogParams;
use quorate_api::crd::QuorateBackupStore;
use quorate_api::job;
use quorate_api::store::{Request, object_name};
use serde_json::{Map, Value, json};

use super::status::Format;
use super::store_job::{POLL_INTERVAL, StoreJob, choose_store};
use super::{Failure, Place, say};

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
        let store = choose_store(place, self.store.as_deref(), cluster).await?;
        let spec = place.api::<QuorateBackupStore>().get(&store).await?.spec;
        let directory = self.location.clone().unwrap_or_else(|| object_name(&spec, &format!("{}/{cluster}", place.namespace)));
        let job = StoreJob::start(place, &store, Request::Catalog(&format!("{}/", directory.trim_matches('/')))).await?;
        let log = wait_for_log(place, job).await?;
        let mut summary: Map<String, Value> = serde_json::from_str(log.lines().next_back().unwrap_or_default())?;
        let text = summary.remove("text");
        Ok(say(match self.output {
            Some(Format::Json) => format!("{:#}", json!(summary)),
            Some(Format::Yaml) => serde_yaml_ng::to_string(&summary)?,
            None => text.as_ref().and_then(Value::as_str).ok_or("upgrade the operator, or pass --output")?.to_owned(),
        })?)
    }
}

/// Returns the Job's log once it has succeeded. The Job's deadline bounds the wait.
async fn wait_for_log(place: &Place, mut job: StoreJob) -> Result<String, Failure> {
    while !job.has_finished(place).await? {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let pod = job.pods(place).await?.into_iter().find(job::has_succeeded).ok_or("the Job's pod was deleted")?;
    Ok(place.api::<Pod>().logs(&pod.name_any(), &LogParams { container: Some("agent".into()), ..LogParams::default() }).await?)
}
