//! `kubectl quorate ctl`: runs the local quoratectl with a cluster's endpoints and certificates.
//!
//! quoratectl connects through a proxy on loopback that forwards ports. It thus sees the members' real names, which their
//! certificates and the member list also have.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};
use quorate_api::crd::QuorateCluster;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::{Exit, Failure, Place, access};

const PROGRAM: &str = "quoratectl";
const MAX_HEADER_BYTES: u64 = 8 << 10;

#[derive(Debug, clap::Args)]
pub struct Ctl {
    /// Name of the QuorateCluster
    name: String,
    /// The arguments of quoratectl, which must be installed beside the plugin or in the PATH
    #[arg(last = true, required = true, value_name = "ARGS")]
    arguments: Vec<OsString>,
}

impl Ctl {
    pub async fn run(&self, place: &Place) -> Result<(), Failure> {
        let cluster = place.api::<QuorateCluster>().get(&self.name).await?;
        let routes = Arc::new(routes(&cluster));
        let mut variables = vec![("endpoints", self.endpoints(&cluster)?.into())];
        // The handlers keep this process alive until it has deleted the key.
        let (mut terminate, mut hangup, _interrupt) =
            (signal(SignalKind::terminate())?, signal(SignalKind::hangup())?, signal(SignalKind::interrupt())?);
        let (credentials, directory) = (access::credentials(place, &cluster).await?, quorate_cli::private::temp_dir()?);
        for (flag, entry) in [("cacert", "ca.crt"), ("cert", "tls.crt"), ("key", "tls.key")] {
            if let Some(content) = credentials.get(entry) {
                std::fs::write(directory.path().join(entry), &content.0)?;
                variables.push((flag, directory.path().join(entry).into_os_string()));
            }
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let mut command = Command::new(program());
        for name in ["https_proxy", "NO_PROXY", "no_proxy"] {
            command.env_remove(name);
        }
        command.args(&self.arguments).env("HTTPS_PROXY", format!("http://{}", listener.local_addr()?)).kill_on_drop(true);
        for (flag, value) in variables {
            let name = format!("ETCDCTL_{}", flag.to_uppercase());
            // quoratectl rejects a flag together with its variable.
            if self.has_argument(&format!("--{flag}")) {
                command.env_remove(name)
            } else {
                command.env(name, value)
            };
        }
        let mut child = command.spawn().map_err(|error| format!("cannot run {PROGRAM}: {error}"))?;
        loop {
            tokio::select! {
                status = child.wait() => return status.map(|status| Err(Exit::from(status).into()))?,
                _ = terminate.recv() => return Err("terminated".into()),
                _ = hangup.recv() => return Err("terminated".into()),
                accepted = listener.accept() => {
                    let (stream, pods, routes) = (accepted?.0, place.api(), routes.clone());
                    tokio::spawn(async move { relay(stream, &pods, &routes).await.inspect_err(|error| eprintln!("warning: {error}")) });
                }
            }
        }
    }

    fn has_argument(&self, wanted: &str) -> bool {
        self.arguments.iter().any(|argument| argument.to_string_lossy().split('=').next() == Some(wanted))
    }

    /// Returns all members' URLs. A snapshot takes exactly one, for which the Service's stands.
    fn endpoints(&self, cluster: &QuorateCluster) -> Result<String, Failure> {
        match cluster.status.as_ref().map(|status| &status.endpoints[..]).unwrap_or_default() {
            _ if cluster.spec.desired_replicas() == 0 => Err(format!("{} is hibernated", self.name).into()),
            [] | [_] => {
                Err(format!("{} lists no members: it is new or still imports, or the operator is outdated", self.name).into())
            }
            [service, ..] if self.has_argument("snapshot") => Ok(service.clone()),
            [_, members @ ..] => Ok(members.join(",")),
        }
    }
}

fn program() -> PathBuf {
    let beside = std::env::current_exe().map(|plugin| plugin.with_file_name(PROGRAM));
    beside.ok().filter(|path| path.exists()).unwrap_or_else(|| PROGRAM.into())
}

/// Returns the pod for each HOST:PORT of the cluster. The Service leads to the leader.
fn routes(cluster: &QuorateCluster) -> BTreeMap<String, String> {
    let status = cluster.status.clone().unwrap_or_default();
    let pods = || (0..).map(|ordinal| format!("{}-{ordinal}", cluster.name_any()));
    let internal = status.endpoints.iter().zip(status.leader.or_else(|| pods().next()).into_iter().chain(pods()));
    let urls = internal.chain(status.external_endpoints.iter().zip(pods()));
    urls.filter_map(|(url, pod)| Some((url.split_once("://")?.1.to_owned(), pod))).collect()
}

/// Serves one CONNECT request.
async fn relay(stream: TcpStream, pods: &Api<Pod>, routes: &BTreeMap<String, String>) -> Result<(), Failure> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    let mut lines = (&mut stream).take(MAX_HEADER_BYTES).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    while lines.next_line().await?.is_some_and(|line| !line.is_empty()) {}
    let Some(authority) = request.strip_prefix("CONNECT ").and_then(|rest| rest.split(' ').next()) else { return Ok(()) };
    // The API server may take longer than quoratectl waits for a proxy.
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    let _ = match routes.get(authority) {
        Some(pod) => copy_bidirectional(&mut stream, &mut access::forward(pods, pod, 2379).await?).await,
        // Such as a bucket, or a host of the command that `lock` runs.
        None => copy_bidirectional(&mut stream, &mut TcpStream::connect(authority).await?).await,
    };
    Ok(())
}
