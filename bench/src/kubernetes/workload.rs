//! The fixed workload: pods that start and end, their Events, node Leases, and watches.
//!
//! Every pod and node has its own schedule, so a slow response does not lower the rate.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, value_parser};
use http::Method;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::body::Body;

use super::api_server::{ApiServer, Client};
use super::{NAMESPACES, namespace};
use crate::Failure;
use crate::summary::Report;

#[derive(Args, Clone, Debug)]
#[group(id = "workload")]
pub struct Options {
    /// The output of bench/pods.py
    #[arg(long)]
    templates: PathBuf,
    /// Duration of the workload
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u32).range(10..=100_000))]
    seconds: u32,
    /// New pods per second; each gets an Event, two status updates and a deletion
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..=10_000))]
    pod_rate: u32,
    /// Nodes that renew a Lease every 10 s
    #[arg(long, default_value_t = 1000, value_parser = value_parser!(u32).range(1..))]
    nodes: u32,
    /// Nodes that receive the new pods and watch their own
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    watching_nodes: u32,
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let Self { seconds, pod_rate, nodes, watching_nodes, .. } = self;
        write!(f, "{seconds} s with {pod_rate} new pods per second, {nodes} Leases and {watching_nodes} watching nodes")
    }
}

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
const LEASE_SECONDS: u32 = 10;
/// The time between two steps of a pod's life.
const STEP: Duration = Duration::from_secs(1);
/// The watches of all pods, like those of the scheduler and the controller manager.
const CLUSTER_WATCHES: usize = 2;
const MAX_WATCH_OPENS: usize = 100;
/// The time after the schedule's end by which all responses and events must have arrived.
const GRACE: Duration = Duration::from_secs(120);

/// The latencies of a task's writes, in µs.
type Latencies = Result<Vec<u32>, Failure>;

pub struct Workload {
    options: Options,
    templates: Vec<Value>,
}

impl Workload {
    pub fn new(options: &Options) -> Result<Self, Failure> {
        let path = options.templates.display();
        let text = std::fs::read(&options.templates).map_err(|error| format!("{path}: {error}"))?;
        let list: Value = serde_json::from_slice(&text).map_err(|error| format!("{path}: {error}"))?;
        let is_pod = |pod: &Value| ["metadata", "spec", "status"].iter().all(|field| pod[field].is_object());
        let templates = list["items"].as_array().filter(|pods| !pods.is_empty() && pods.iter().all(is_pod));
        let templates = templates.ok_or_else(|| format!("{path} is not a list of pods; run bench/pods.py"))?.clone();
        Ok(Self { options: options.clone(), templates })
    }

    /// Creates the namespaces, their service accounts and the Leases.
    pub async fn prepare(&self, server: &ApiServer) -> Result<(), Failure> {
        let (client, named) = (server.connect().await?, |name: &str| json!({"metadata": {"name": name}}));
        for name in (0..NAMESPACES).map(namespace) {
            client.write(Method::POST, "/api/v1/namespaces", &named(&name)).await?;
            client.write(Method::POST, &format!("/api/v1/namespaces/{name}/serviceaccounts"), &named("default")).await?;
        }
        for node in (0..self.options.nodes).map(node_name) {
            let lease = json!({"metadata": {"name": node}, "spec": {"holderIdentity": node, "leaseDurationSeconds": 40}});
            client.write(Method::POST, LEASES, &lease).await?;
        }
        Ok(())
    }

    /// Runs the workload and returns the writes' latencies. Fails if a request fails or a watch
    /// misses a pod's deletion or a Lease's renewal.
    pub async fn run(&self, server: &ApiServer) -> Result<Report, Failure> {
        let Options { seconds, pod_rate, nodes, watching_nodes, .. } = self.options;
        let (pods, renewals) = (seconds * pod_rate, seconds / LEASE_SECONDS);
        let (client, mut tasks) = (server.connect().await?, JoinSet::new());
        let leases: Value = serde_json::from_slice(&client.open(LEASES).await?.collect().await?.to_bytes())?;
        let revision = leases["metadata"]["resourceVersion"].as_str().ok_or("the list of Leases has no resourceVersion")?;

        let mut watches = vec![("/api/v1/pods?".to_owned(), "DELETED", pods); CLUSTER_WATCHES];
        watches.push((format!("{LEASES}?"), "MODIFIED", nodes * renewals));
        for node in 0..watching_nodes.min(pods) {
            let path = format!("/api/v1/pods?fieldSelector=spec.nodeName={}&", node_name(node));
            watches.push((path, "DELETED", (pods - node).div_ceil(watching_nodes)));
        }
        for (path, event_type, count) in watches {
            let path = format!("{path}watch=true&resourceVersion=");
            let client = server.connect().await?;
            let events = client.open(&format!("{path}{revision}")).await?;
            let watch = Watch { client, path, revision: revision.to_owned() };
            tasks.spawn(watch.expect_events(events, event_type, count));
        }

        let (began, lease_period) = (Instant::now() + STEP, Duration::from_secs(LEASE_SECONDS.into()));
        for (node, lease) in (0..).zip(leases["items"].as_array().into_iter().flatten()) {
            let times = (0..renewals).map(move |round| began + lease_period * round + lease_period * node / nodes);
            tasks.spawn(renew_lease(Writer::new(&client), lease.clone(), times));
        }
        for (n, template) in (0..pods).zip(self.templates.iter().cycle()) {
            let mut pod = template.clone();
            pod["spec"]["nodeName"] = node_name(n % watching_nodes).into();
            tasks.spawn(run_pod(Writer::new(&client), pod, n, began + Duration::from_secs(n.into()) / pod_rate));
        }
        let (deadline, mut latencies) = (began + Duration::from_secs(seconds.into()) + GRACE, Vec::new());
        while let Some(task) = timeout_at(deadline, tasks.join_next()).await.map_err(|_| "responses or watch events are missing")? {
            latencies.extend(task??);
        }
        Ok(Report::new("kubernetes", latencies.len() as u64, began.elapsed().as_secs_f64(), latencies))
    }
}

/// Returns a name that no stored pod has as its node.
fn node_name(n: u32) -> String {
    format!("worker-{n}")
}

/// Sends the writes of one task and keeps their latencies.
struct Writer {
    client: Client,
    latencies: Vec<u32>,
}

impl Writer {
    fn new(client: &Client) -> Self {
        Self { client: client.clone(), latencies: Vec::new() }
    }

    async fn write_at(&mut self, time: Instant, method: Method, path: &str, object: &Value) -> Result<Bytes, Failure> {
        sleep_until(time).await;
        let sent = Instant::now();
        let response = self.client.write(method, path, object).await?;
        self.latencies.push(sent.elapsed().as_micros().try_into()?);
        Ok(response)
    }
}

async fn renew_lease(mut writer: Writer, mut lease: Value, times: impl Iterator<Item = Instant>) -> Latencies {
    let path = format!("{LEASES}/{}", lease["metadata"]["name"].as_str().unwrap_or_default());
    for (round, time) in times.enumerate() {
        lease["spec"]["renewTime"] = format!("2025-01-01T00:00:00.{round:06}Z").into();
        lease = serde_json::from_slice(&writer.write_at(time, Method::PUT, &path, &lease).await?)?;
    }
    Ok(writer.latencies)
}

async fn run_pod(mut writer: Writer, mut pod: Value, n: u32, start: Instant) -> Latencies {
    let (name, namespace) = (format!("pod-{n}"), namespace(n as usize));
    let base = format!("/api/v1/namespaces/{namespace}");
    let (pod_path, status_path) = (format!("{base}/pods/{name}"), format!("{base}/pods/{name}/status"));
    let running = json!({"status": pod["status"].take()});
    let stopping = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    let event = json!({
        "metadata": {"name": name},
        "involvedObject": {"kind": "Pod", "namespace": namespace, "name": name},
        "type": "Normal", "reason": "Started", "message": "Started container",
    });
    (pod["metadata"]["name"], pod["metadata"]["namespace"]) = (name.into(), namespace.into());
    let steps = [
        (Method::POST, format!("{base}/pods"), pod),
        (Method::POST, format!("{base}/events"), event),
        (Method::PATCH, status_path.clone(), running),
        (Method::PATCH, status_path, stopping),
        (Method::DELETE, pod_path, json!({"gracePeriodSeconds": 0})),
    ];
    for (step, (method, path, object)) in (0..).zip(steps) {
        writer.write_at(start + STEP * step, method, &path, &object).await?;
    }
    Ok(writer.latencies)
}

struct Watch {
    client: Client,
    /// The request's path and query, up to the value of `resourceVersion`.
    path: String,
    /// The revision from which the watch was last opened.
    revision: String,
}

impl Watch {
    /// Reads `events` until `count` events of `event_type` have arrived. The API server closes a
    /// watch whose short queue overflows, so this then resumes after the last event, as informers do.
    async fn expect_events(mut self, mut events: Body, event_type: &str, count: u32) -> Latencies {
        let (wanted, mut seen) = (format!(r#"{{"type":"{event_type}""#), 0);
        for _ in 0..MAX_WATCH_OPENS {
            let (mut line, mut last_line) = (Vec::new(), Vec::new());
            while let Some(frame) = events.frame().await {
                for part in frame?.into_data().unwrap_or_default().split_inclusive(|byte| *byte == b'\n') {
                    line.extend_from_slice(part);
                    if line.ends_with(b"\n") {
                        if line.starts_with(br#"{"type":"ERROR""#) {
                            return Err(format!("a watch failed: {}", String::from_utf8_lossy(&line)).into());
                        }
                        seen += u32::from(line.starts_with(wanted.as_bytes()));
                        last_line = std::mem::take(&mut line);
                    }
                }
                if seen >= count {
                    return Ok(Vec::new());
                }
            }
            if !last_line.is_empty() {
                let event: Value = serde_json::from_slice(&last_line)?;
                let revision = event["object"]["metadata"]["resourceVersion"].as_str();
                self.revision = revision.ok_or("a watch event has no resourceVersion")?.to_owned();
            }
            let path = format!("{}{}", self.path, self.revision);
            eprintln!("the API server closed a watch; resuming with {path}");
            events = self.client.open(&path).await?;
        }
        Err(format!("the API server closed a watch {MAX_WATCH_OPENS} times, after {seen} of {count} events").into())
    }
}
