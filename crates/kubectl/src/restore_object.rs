//! `kubectl quorate restore-object`: prints Kubernetes objects from a cluster's backups.
//!
//! A Job reads the backups. Its result arrives through a forwarded port, so no object reaches a log or a status.

use std::io::Write;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use quorate_api::container::{self, AGENT};
use quorate_api::crd::QuorateCluster;
use quorate_api::objects::{ObjectSelector, PORT, Reply, Request, SECRET_KEY, proof};
use quorate_api::store;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};

use super::store_job::{POLL_INTERVAL, StoreJob, choose_store};
use super::{Failure, Place, access};

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("selection").required(true).multiple(true))]
pub struct RestoreObject {
    /// Name of the QuorateCluster
    #[arg(value_name = "NAME")]
    cluster_name: String,
    /// Namespace of the QuorateCluster; default: the kubeconfig context's namespace
    // This ID replaces the global flag, whose long name selects the objects here.
    #[arg(id = "namespace", short = 'n', long = "cluster-namespace", value_name = "NAME")]
    _cluster_namespace: Option<String>,
    /// Select the objects in this namespace, and the namespace itself
    #[arg(long = "namespace", value_name = "NAME", group = "selection")]
    object_namespace: Option<String>,
    /// Select this resource or kind, such as secrets or Deployment
    #[arg(long, value_name = "NAME", group = "selection")]
    resource: Option<String>,
    /// Select the objects with this name
    #[arg(long, value_name = "NAME", group = "selection")]
    name: Option<String>,
    /// Print the objects as they were at this time, such as 2026-12-01T12:00:00Z; default: print the deleted objects
    #[arg(long, value_name = "TIME", value_parser = quorate_cli::point_in_time::parse)]
    time: Option<Timestamp>,
    /// The API server's --etcd-prefix
    #[arg(long, value_name = "PREFIX", default_value = "/registry")]
    etcd_prefix: String,
    /// The QuorateBackupStore; default: that of the cluster's schedule, or the only one
    #[arg(long, value_name = "NAME")]
    store: Option<String>,
    /// Proceed even if the backups lack a part of the requested state
    #[arg(long)]
    accept_data_loss: bool,
}

impl RestoreObject {
    pub async fn run(self, place: &Place) -> Result<(), Failure> {
        let store = choose_store(place, self.store.as_deref(), &self.cluster_name).await?;
        let created =
            place.api::<QuorateCluster>().get_opt(&self.cluster_name).await?.and_then(|cluster| cluster.creation_timestamp());
        let wanted = match self.time.zip(created) {
            Some((time, created)) if time < created.0 => store::Request::EarlierObjects(&self.cluster_name),
            _ => store::Request::Objects(&self.cluster_name),
        };
        let mut job = StoreJob::start(place, &store, wanted).await?;
        let credentials = access::credentials(place, job.required_secret(place).await?).await.map_err(|error| {
            format!(
                "{error}. The client Secret suffices only for the cluster's own backups, while it serves without authentication"
            )
        })?;
        let proof = credentials.get(SECRET_KEY).map(|key| proof(&key.0)).unwrap_or_default();
        let [namespace, resource, name] = [self.object_namespace, self.resource, self.name].map(Option::unwrap_or_default);
        let selector = ObjectSelector { namespace, resource, name, etcd_prefix: self.etcd_prefix };
        let request =
            Request { proof, selector, time: self.time.map(|time| time.to_string()), accepts_loss: self.accept_data_loss };
        while !job.has_finished(place).await? {
            if let Some(pod) = job.pods(place).await?.iter().find(|pod| container::is_running(pod, AGENT))
                && exchange(access::forward(&place.api(), &pod.name_any(), PORT).await?, &request).await?
            {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err("the Job ended without a result: check that the operator is up to date".into())
    }
}

/// Sends `request` and prints the result. Returns false if the pod does not listen yet.
async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &Request) -> Result<bool, Failure> {
    if stream.write_all(format!("{}\n", serde_json::to_string(request)?).as_bytes()).await.is_err() {
        return Ok(false);
    }
    let (mut lines, mut has_begun) = (BufReader::new(stream).lines(), false);
    while let Some(reply) = lines.next_line().await.ok().flatten().and_then(|line| serde_json::from_str(&line).ok()) {
        has_begun = true;
        match reply {
            Reply::Note(note) => eprintln!("{note}"),
            Reply::Manifest(document) => quorate_cli::private::stdout()?.write_all(document.as_bytes())?,
            Reply::Failed(why) => return Err(why.into()),
            Reply::Done => return Ok(true),
        }
    }
    if has_begun { Err("the connection to the Job ended early, so the output is incomplete".into()) } else { Ok(false) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_complete_result_succeeds() {
        let request = Request { proof: String::new(), selector: ObjectSelector::default(), time: None, accepts_loss: false };
        let outcome = async |replies: &'static str| {
            let result = exchange(tokio::io::join(replies.as_bytes(), tokio::io::sink()), &request).await;
            result.map_err(|error| error.to_string())
        };
        assert_eq!(outcome("").await, Ok(false));
        assert_eq!(outcome("{\"Note\":\"a\"}\n\"Done\"\n").await, Ok(true));
        assert_eq!(outcome("{\"Failed\":\"why\"}\n").await, Err("why".into()));
        assert!(outcome("{\"Note\":\"a\"}\n{\"Mani").await.unwrap_err().contains("incomplete"));
    }
}
