//! The members' logs, each line behind its pod's name.

use futures::stream::SelectAll;
use futures::{AsyncBufReadExt, StreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, LogParams};
use kube::{Api, ResourceExt};

use super::{Failure, Place, say};

/// Which, and how much of them.
#[derive(Debug, clap::Args)]
pub struct Logs {
    /// Name of the QuorateCluster
    name: String,
    /// Stream new log lines
    #[arg(short, long)]
    follow: bool,
    /// Number of recent lines to print per member; default: all, and 10 with --follow
    #[arg(long, value_name = "N")]
    tail: Option<i64>,
}

/// The pods of a cluster's members.
pub async fn pods(place: &Place, name: &str) -> Result<Vec<Pod>, Failure> {
    let pods: Api<Pod> = Api::namespaced(place.client.clone(), &place.namespace);
    let own = format!("app.kubernetes.io/instance={name},app.kubernetes.io/name=quorate");
    let mut found = pods.list(&ListParams::default().labels(&own)).await?.items;
    found.sort_by_key(ResourceExt::name_any);
    Ok(found)
}

impl Logs {
    pub async fn run(&self, place: &Place) -> Result<(), Failure> {
        let found = pods(place, &self.name).await?;
        if found.is_empty() {
            return Err(format!("{} has no pods in namespace {}", self.name, place.namespace).into());
        }
        let api: Api<Pod> = Api::namespaced(place.client.clone(), &place.namespace);
        let tail = self.tail.or(self.follow.then_some(10));
        let params = LogParams { follow: self.follow, tail_lines: tail, container: Some("quorate".into()), ..LogParams::default() };
        let mut all = SelectAll::new();
        for pod in found {
            let name = pod.name_any();
            match api.log_stream(&name, &params).await {
                Ok(lines) => all.push(Box::pin(lines.lines().map(move |line| line.map(|line| format!("{name} {line}"))))),
                Err(error) => eprintln!("{name}: {error}"),
            }
        }
        while let Some(line) = all.next().await {
            say(line?)?;
        }
        Ok(())
    }
}
