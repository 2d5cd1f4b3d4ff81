//! The Deployment around an agent that lives long, and the page on which it shows how it stands.
//!
//! The agent has no rights in Kubernetes: the operator reads its page.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::held;
use super::pod::{AgentJob, template};
use crate::container::{self, AGENT};

/// Where the agent shows its page.
pub const PORT: u16 = 8081;
/// The longest an answer may take.
const PATIENCE: Duration = Duration::from_secs(3);
/// A node that is gone is given up after so many seconds; Kubernetes' own habit is five minutes.
const LEAVES_AFTER: u32 = 30;

/// The Deployment with so many pods, one at a time. `selector` are those of the worker's labels by which its pods are known.
pub fn deployment(worker: &AgentJob<'_>, selector: &Value, replicas: i32) -> Value {
    let mut template = template(worker, "Always");
    let spec = &mut template["spec"];
    let container = &mut spec["containers"][0];
    container["ports"] = json!([{"name": "status", "containerPort": PORT, "protocol": "TCP"}]);
    container["readinessProbe"] = json!({"httpGet": {"path": "/healthz", "port": "status"}, "periodSeconds": 10});
    // With its node its work rests until it runs elsewhere; two for a while do no harm.
    let leave = |key: &str| json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": LEAVES_AFTER});
    let leaves = [leave("node.kubernetes.io/not-ready"), leave("node.kubernetes.io/unreachable")];
    let tolerated = spec["tolerations"].as_array().cloned().unwrap_or_default();
    spec["tolerations"] = json!(tolerated.into_iter().chain(leaves).collect::<Vec<_>>());
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": worker.name, "namespace": worker.cluster.namespace, "labels": worker.labels, "ownerReferences": [worker.owner]},
        "spec": {
            "replicas": replicas,
            "strategy": {"type": "Recreate"},
            "selector": {"matchLabels": selector},
            "template": template,
        },
    });
    crate::build::inherited::workload(worker.cluster, deployment)
}

/// The page of the agent in this Deployment, or why it cannot be read. `selector`: labels of its pods.
///
/// # Errors
/// When the API server fails.
pub async fn read<T: DeserializeOwned>(
    client: &Client,
    namespace: &str,
    name: &str,
    selector: &str,
) -> kube::Result<Result<T, NoReport>> {
    Ok(match address(client, namespace, name, selector).await? {
        Ok(address) => report(address).await.map_err(NoReport::Unreachable),
        Err(why) => Err(why),
    })
}

/// Returns the address of the page that [`read`] reads.
pub async fn address(client: &Client, namespace: &str, name: &str, selector: &str) -> kube::Result<Result<SocketAddr, NoReport>> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let pods = pods.list(&ListParams::default().labels(selector)).await?;
    let alive = pods.items.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    // Another container gives the pod an address even if the agent does not run.
    let address = alive.clone().filter(|pod| container::is_running(pod, AGENT)).find_map(|pod| pod.status.as_ref()?.pod_ip.clone());
    let Some(address) = address else {
        let deployments: Api<Deployment> = Api::namespaced(client.clone(), namespace);
        let made = deployments.get_opt(name).await?.unwrap_or_default();
        let refused = made.status.and_then(|status| status.conditions).into_iter().flatten().find(|c| c.type_ == "ReplicaFailure");
        let why = match refused.and_then(|refused| refused.message) {
            Some(refused) => Some(format!("its pod is rejected: {refused}")),
            None => match alive.filter(|pod| !container::has_ended(pod)).find_map(container::failure) {
                None => held::why(client, &made.metadata, &pods.items, Timestamp::now()).await,
                crash => crash,
            },
        };
        return Ok(Err(why.map_or(NoReport::Starting, NoReport::Blocked)));
    };
    Ok(address.parse::<IpAddr>().map(|ip| (ip, PORT).into()).map_err(|error| NoReport::Unreachable(format!("{address}: {error}"))))
}

/// Why an agent's status page was not read.
#[derive(Debug, thiserror::Error)]
pub enum NoReport {
    /// The pod is expected to start by itself.
    #[error("the agent's pod is not running yet")]
    Starting,
    /// The pod cannot start for this reason.
    #[error("the agent does not run: {0}")]
    Blocked(String),
    /// The pod runs, but the request failed.
    #[error("{0}")]
    Unreachable(String),
}

/// Reads the page at `address`.
pub async fn report<T: DeserializeOwned>(address: SocketAddr) -> Result<T, String> {
    let response = crate::pod_page::get(address, "/status", PATIENCE).await;
    let response = response.map_err(|error| format!("cannot reach the agent: {error}"))?;
    if !response.status().is_success() {
        return Err(format!("the agent responded with {}", response.status()));
    }
    serde_json::from_str(response.body()).map_err(|error| format!("cannot parse the agent's status: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod_page::serve;
    use quorate_backup::Report;

    #[tokio::test]
    async fn error_status_is_no_report() {
        assert_eq!(report(serve("7").await).await, Ok(7));
        assert!(report::<u8>(serve((axum::http::StatusCode::NOT_FOUND, "7")).await).await.unwrap_err().contains("404"));
    }

    #[tokio::test]
    async fn crashing_agent_is_reported_although_a_sidecar_gives_its_pod_an_address() {
        let fake = crate::kubernetes::fake::Fake::default();
        let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
        for state in [json!({"waiting": {"reason": "CrashLoopBackOff"}}), killed.clone()] {
            let agent = json!({"name": "agent", "ready": false, "restartCount": 1, "image": "", "imageID": "", "state": state,
                "lastState": killed});
            let pod = json!({"metadata": {"creationTimestamp": "2020-01-01T00:00:00Z"},
                "status": {"phase": "Running", "podIP": "127.0.0.1", "containerStatuses": [agent]}});
            fake.put("/api/v1/namespaces/ns/pods", json!({"metadata": {}, "items": [pod]}));
            let report = read::<Report>(&fake.client().await, "ns", "d", "a=b").await.unwrap();
            assert!(matches!(&report, Err(NoReport::Blocked(why)) if why.contains("container agent was OOMKilled")), "{report:?}");
        }
    }
}
