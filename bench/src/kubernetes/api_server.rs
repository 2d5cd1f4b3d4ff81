//! A kube-apiserver process on loopback, and a JSON client for it.

use std::collections::HashSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, Request, header};
use http_body_util::{BodyExt, Full};
use serde_json::Value;
use tonic::{body::Body, transport::Channel};
use tower::ServiceExt;

use super::Options;
use crate::certificates::Certificates;
use crate::link::Link;
use crate::{Failure, process};

const START_TIMEOUT: Duration = Duration::from_secs(900);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const JSON: &str = "application/json";
/// Only the watch cache serves this list. It fails with 429 until the cache has all pods.
const CACHED_LIST: &str = "/api/v1/pods?resourceVersion=0&fieldSelector=spec.nodeName=none";

/// A running API server. Dropping it kills the process.
pub struct ApiServer {
    process: Child,
    link: Link,
    token: String,
}

impl ApiServer {
    /// Starts the API server, and waits until it is ready and serves pods from its watch cache.
    pub async fn start(options: &Options, directory: &Path, tls: &Certificates, store: &Link, port: u16) -> Result<Self, Failure> {
        let (tokens, log) = (directory.join("tokens.csv"), directory.join("kube-apiserver.log"));
        let token = format!("{:x}", std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), port));
        fs::write(&tokens, format!("{token},bench,bench,system:masters\n"))?;
        let mut command = Command::new(&options.api_server);
        let files = [
            ("--etcd-cafile", store.cacert.as_ref()),
            ("--etcd-certfile", store.cert.as_ref()),
            ("--etcd-keyfile", store.key.as_ref()),
            ("--tls-cert-file", Some(&tls.server.0)),
            ("--tls-private-key-file", Some(&tls.server.1)),
            ("--service-account-key-file", Some(&tls.server.0)),
            ("--service-account-signing-key-file", Some(&tls.server.1)),
            ("--token-auth-file", Some(&tokens)),
        ];
        for (flag, file) in files.into_iter().filter_map(|(flag, file)| Some((flag, file?))) {
            command.arg(flag).arg(file);
        }
        command.args([format!("--etcd-servers={}", store.endpoints.join(",")), format!("--secure-port={port}")]);
        // The endpoint reconciler rejects a loopback address.
        command.args(["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"]);
        command.arg("--service-account-issuer=bench").args(&options.api_flag);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&log)?);
        let process = command.spawn().map_err(|error| format!("cannot start {}: {error}", options.api_server.display()))?;
        let link =
            Link { endpoints: vec![format!("https://127.0.0.1:{port}")], cacert: Some(tls.ca.clone()), cert: None, key: None };
        let mut server = Self { process, link, token };
        server.wait_until_ready().await.map_err(|error| format!("{error}; see {}", log.display()))?;
        Ok(server)
    }

    async fn wait_until_ready(&mut self) -> Result<(), Failure> {
        let began = Instant::now();
        // /readyz alone is not enough, because it waits for the watch caches for only one minute.
        for path in ["/readyz", CACHED_LIST] {
            while let Err(error) = async { self.connect().await?.open(path).await }.await {
                if let Some(status) = self.process.try_wait()? {
                    return Err(format!("kube-apiserver ended with {status}").into());
                }
                if began.elapsed() > START_TIMEOUT {
                    return Err(format!("kube-apiserver is not ready after {START_TIMEOUT:?}: {error}").into());
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Opens a new connection.
    pub async fn connect(&self) -> Result<Client, Failure> {
        Ok(Client { channel: self.link.connect(0).await?, authorization: format!("Bearer {}", self.token) })
    }

    pub fn cpu_us(&self) -> Result<f64, Failure> {
        Ok(process::usage(self.process.id())?.cpu_us)
    }

    /// Runs Go's garbage collector, which takes seconds with many pods. Otherwise the garbage of
    /// the start would decide whether a collection falls into the workload.
    pub async fn collect_garbage(&self) -> Result<(), Failure> {
        self.connect().await?.open("/debug/pprof/heap?gc=1").await?.collect().await?;
        Ok(())
    }

    /// Returns the number of distinct pod names in the watch cache.
    pub async fn count_cached_pods(&self) -> Result<usize, Failure> {
        let request = Request::get("/api/v1/pods?resourceVersion=0&includeObject=None");
        let request = request.header(header::ACCEPT, "application/json;as=Table;v=v1;g=meta.k8s.io");
        let table = self.connect().await?.send(request, Vec::new()).await?.collect().await?.to_bytes();
        let table: Value = serde_json::from_slice(&table)?;
        let rows = table["rows"].as_array().into_iter().flatten();
        Ok(rows.filter_map(|row| row["cells"][0].as_str()).collect::<HashSet<_>>().len())
    }
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// One HTTP/2 connection. A request fails on any status but 2xx, and is never retried.
#[derive(Clone)]
pub struct Client {
    channel: Channel,
    authorization: String,
}

impl Client {
    /// Sends a GET, and returns the response's body as a stream.
    pub async fn open(&self, path: &str) -> Result<Body, Failure> {
        self.send(Request::get(path), Vec::new()).await
    }

    /// Sends `object`, and returns the whole response. A PATCH is a strategic merge patch.
    pub async fn write(&self, method: Method, path: &str, object: &Value) -> Result<Bytes, Failure> {
        let content_type = if method == Method::PATCH { "application/strategic-merge-patch+json" } else { JSON };
        let request = Request::builder().method(method).uri(path).header(header::CONTENT_TYPE, content_type);
        Ok(self.send(request, serde_json::to_vec(object)?).await?.collect().await?.to_bytes())
    }

    async fn send(&self, request: http::request::Builder, body: Vec<u8>) -> Result<Body, Failure> {
        let request = request.header(header::AUTHORIZATION, &self.authorization).body(Body::new(Full::new(Bytes::from(body))))?;
        let name = format!("{} {}", request.method(), request.uri());
        let response = tokio::time::timeout(REQUEST_TIMEOUT, self.channel.clone().oneshot(request)).await;
        let response = response.map_err(|_| format!("{name} timed out"))?.map_err(|error| format!("{name}: {error:?}"))?;
        let (head, body) = response.into_parts();
        if !head.status.is_success() {
            let text = body.collect().await?.to_bytes();
            return Err(format!("{name} returned {}: {}", head.status, String::from_utf8_lossy(&text)).into());
        }
        Ok(body)
    }
}
