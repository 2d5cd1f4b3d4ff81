//! `kubectl quorate ctl`: runs the local quoratectl with a cluster's endpoints and certificates.
//!
//! quoratectl connects through a proxy on loopback that forwards ports. It thus sees the members' real names, which their
//! certificates and the member list also have. The proxy requires a random password, because other users can reach loopback too.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};
use quorate_api::crd::QuorateCluster;
use quorate_api::store::full_access_secret;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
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
        let secret = full_access_secret(&self.name, &cluster.spec, cluster.spec.auth.is_some_and(|auth| auth.enabled));
        let (credentials, directory) = (access::credentials(place, secret).await?, quorate_cli::private::temp_dir()?);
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
        let login = format!("ctl:{:032x}", rand::random::<u128>());
        command.args(&self.arguments).env("HTTPS_PROXY", format!("http://{login}@{}", listener.local_addr()?)).kill_on_drop(true);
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
                    let (stream, pods, routes, login) = (accepted?.0, place.api(), routes.clone(), login.clone());
                    tokio::spawn(async move {
                        relay(stream, &login, &pods, &routes).await.inspect_err(|error| eprintln!("warning: {error}"))
                    });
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

/// Reads a request, and returns its HOST:PORT if it is a CONNECT with the credentials `login`.
async fn read_connect(stream: impl AsyncBufRead + Unpin, login: &str) -> std::io::Result<Option<String>> {
    let mut lines = stream.take(MAX_HEADER_BYTES).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    let (expected, mut is_authorized) = (format!("Basic {}", BASE64_STANDARD.encode(login)), false);
    while let Some((name, value)) = lines.next_line().await?.as_ref().and_then(|line| line.split_once(':')) {
        is_authorized |= name.eq_ignore_ascii_case("proxy-authorization") && value.trim() == expected;
    }
    Ok(request.strip_prefix("CONNECT ").and_then(|rest| rest.split(' ').next()).filter(|_| is_authorized).map(Into::into))
}

/// Serves one CONNECT request.
async fn relay(stream: TcpStream, login: &str, pods: &Api<Pod>, routes: &BTreeMap<String, String>) -> Result<(), Failure> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    let Some(authority) = read_connect(&mut stream, login).await? else {
        return Ok(stream.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\nProxy-Authenticate: Basic\r\n\r\n").await?);
    };
    // The API server may take longer than quoratectl waits for a proxy.
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    let _ = match routes.get(&authority) {
        Some(pod) => copy_bidirectional(&mut stream, &mut access::forward(pods, pod, 2379).await?).await,
        // Such as a bucket, or a host of the command that `lock` runs.
        None => copy_bidirectional(&mut stream, &mut TcpStream::connect(authority).await?).await,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn proxy_accepts_only_its_own_password() {
        let target = async |header: &str| {
            read_connect(format!("CONNECT kv-0:2379 HTTP/1.1\r\nHost: kv-0\r\n{header}\r\n").as_bytes(), "ctl:a").await.unwrap()
        };
        assert_eq!(target("Proxy-Authorization: Basic Y3RsOmE=\r\n").await.as_deref(), Some("kv-0:2379"));
        assert_eq!(target("Proxy-Authorization: Basic Y3RsOmI=\r\n").await, None);
        assert_eq!(target("").await, None);
    }
}
