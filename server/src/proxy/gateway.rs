//! `quorate gateway`: hands TCP connections on to the members, in turn, and passes over those that did not answer.
//!
//! It does not look into what passes through, so TLS is between client and member. In: connections. Out: the same bytes to a member.
//! A member that refused a connection is tried again after `--retry-delay`; only when none is left are those tried that refused before.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use super::{connections, discovery};
use crate::exit::ExitError;
use crate::startup::notify_ready;
use quorate_cli::exit_code;

/// The buffers of each connection. A small one costs a large list many system calls.
const REQUEST_BUFFER_BYTES: usize = 8 << 10;
const RESPONSE_BUFFER_BYTES: usize = 64 << 10;

pub const FLAGS: &[Flag] = &[
    flag("endpoints", Kind::List, "Client endpoints of the members, comma-separated").or("127.0.0.1:2379"),
    flag("listen-addr", Kind::Text, "Address to listen on for clients").or("127.0.0.1:23790"),
    flag("retry-delay", Kind::Duration, "Time to wait before retrying an unreachable member").or("1m"),
    flag("discovery-srv", Kind::Text, "DNS domain whose SRV records list the members; replaces --endpoints"),
    flag("discovery-srv-name", Kind::Text, "Suffix of the service name in the SRV lookup"),
    flag("insecure-discovery", Kind::Bool, "Accept discovered members that have no TLS or no certificate for the discovery domain"),
    flag("trusted-ca-file", Kind::Text, "Path to the CA bundle that verifies the certificates of discovered members"),
];

/// How long one member may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(5);
/// How often members are asked for when `--retry-delay` is 0, as in etcd.
const RETRY: Duration = Duration::from_secs(300);
/// Pause after a connection that could not be taken for want of files.
const PAUSE: Duration = Duration::from_millis(100);

/// The members, and which of them refused a connection last time.
#[derive(Debug)]
struct Turns {
    refused: Vec<bool>,
    next: usize,
}

impl Turns {
    fn new(members: usize) -> Self {
        Self { refused: vec![false; members], next: 0 }
    }

    /// The members in the order in which a new connection tries them: each connection begins at the next one, and who refused comes last.
    fn order(&mut self) -> Vec<usize> {
        let count = self.refused.len();
        let begin = self.next;
        self.next = (begin + 1) % count.max(1);
        let mut order: Vec<usize> = (0..count).map(|step| (begin + step) % count).collect();
        order.sort_by_key(|member| self.refused[*member]);
        order
    }
}

struct Gateway {
    members: Vec<String>,
    turns: Mutex<Turns>,
    retry: Duration,
}

/// `host:port` of an endpoint that may be a URL.
fn host_and_port(endpoint: &str) -> Result<(String, u16), ExitError> {
    let bare = endpoint.split_once("://").map_or(endpoint, |(_, rest)| rest).split('/').next().unwrap_or_default();
    let parts = bare.rsplit_once(':').and_then(|(host, port)| Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?)));
    parts.ok_or_else(|| ExitError {
        text: format!("error parsing endpoint {endpoint:?}: expected host:port"),
        code: exit_code::FAILED,
    })
}

fn addresses(host: &str, port: u16, what: &str) -> Result<Vec<IpAddr>, ExitError> {
    if host.is_empty() {
        return Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]);
    }
    let found = (host, port).to_socket_addrs().map(|found| found.map(|address| address.ip()).collect());
    found.map_err(|e| ExitError { text: format!("failed to resolve {what} host: {host}: {e}"), code: exit_code::FAILED })
}

/// Refuses members that are this gateway itself.
fn members(endpoints: &[String], listen: &str) -> Result<Vec<String>, ExitError> {
    let (host, port) = host_and_port(listen)?;
    let own = addresses(&host, port, "listen")?;
    let mut members = Vec::new();
    for endpoint in endpoints {
        let (host, member_port) = host_and_port(endpoint)?;
        let found = addresses(&host, member_port, "endpoint")?;
        if port != 0 && member_port == port && found.iter().any(|address| own.contains(address)) {
            let text = format!("endpoint {endpoint} should not resolve to the gateway listen addr ({listen})");
            return Err(ExitError { text, code: exit_code::FAILED });
        }
        members.push(if host.contains(':') { format!("[{host}]:{member_port}") } else { format!("{host}:{member_port}") });
    }
    if members.is_empty() {
        return Err(ExitError { text: "no endpoints found: name the members with --endpoints".into(), code: exit_code::FAILED });
    }
    Ok(members)
}

/// Serves until the process ends.
pub async fn run(flags: &Parsed) -> Result<(), ExitError> {
    let endpoints =
        discovery::endpoints(flags, "trusted-ca-file").await.map_err(|text| ExitError { text, code: exit_code::FAILED })?;
    let listen = flags.text("listen-addr");
    let members = members(&endpoints, listen)?;
    let cannot = |e: io::Error| ExitError { text: format!("cannot listen on {listen}: {e}"), code: exit_code::FAILED };
    let (host, port) = host_and_port(listen)?;
    let listener =
        crate::net::bind_tcp(&host, port, false).and_then(|(listener, _)| TcpListener::from_std(listener)).map_err(cannot)?;
    let retry = Some(flags.duration("retry-delay")).filter(|delay| !delay.is_zero()).unwrap_or(RETRY);
    tracing::info!(endpoints = ?members, address = %listener.local_addr().map_err(cannot)?, "ready to proxy client requests");
    notify_ready();
    serve(listener, Arc::new(Gateway { turns: Mutex::new(Turns::new(members.len())), members, retry })).await;
    Ok(())
}

async fn serve(listener: TcpListener, gateway: Arc<Gateway>) {
    tokio::spawn(gateway.clone().revive());
    // Each connection takes a file here and one towards its member.
    let places = Arc::new(Semaphore::new((connections() / 2).clamp(1, Semaphore::MAX_PERMITS)));
    loop {
        let Ok(place) = places.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((client, from)) => {
                let gateway = gateway.clone();
                tokio::spawn(async move {
                    gateway.join(client, from).await;
                    drop(place);
                });
            }
            Err(e) if matches!(e.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset) => {}
            Err(e) => {
                tracing::warn!(error = %e, "cannot accept a connection");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

async fn connect(member: &str) -> io::Result<TcpStream> {
    let (host, port) = host_and_port(member).map_err(|error| io::Error::other(error.text))?;
    let connecting = quorate_client::tcp::connect(&host, port, None);
    tokio::time::timeout(CONNECT, connecting).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

impl Gateway {
    /// Joins a client with a member, until one of them hangs up.
    async fn join(&self, mut client: TcpStream, from: SocketAddr) {
        let order = self.turns.lock().order();
        for at in order {
            let member = &self.members[at];
            match connect(member).await {
                Ok(mut stream) => {
                    self.turns.lock().refused[at] = false;
                    let joined = client.set_nodelay(true).map(|()| {
                        tokio::io::copy_bidirectional_with_sizes(
                            &mut client,
                            &mut stream,
                            REQUEST_BUFFER_BYTES,
                            RESPONSE_BUFFER_BYTES,
                        )
                    });
                    if let Ok(copying) = joined
                        && let Err(e) = copying.await
                    {
                        tracing::debug!("remote-addr" = %from, address = member, error = %e, "connection ended");
                    }
                    return;
                }
                Err(e) => {
                    if !std::mem::replace(&mut self.turns.lock().refused[at], true) {
                        tracing::warn!(address = member, interval = ?self.retry, error = %e, "deactivated endpoint");
                    }
                }
            }
        }
        tracing::warn!("remote-addr" = %from, "no endpoint accepts connections: the client's was closed");
    }

    /// Asks for members that refused a connection, every so often.
    async fn revive(self: Arc<Self>) {
        loop {
            tokio::time::sleep(self.retry).await;
            for (at, member) in self.members.iter().enumerate() {
                if !self.turns.lock().refused[at] {
                    continue;
                }
                match connect(member).await {
                    Ok(_) => {
                        self.turns.lock().refused[at] = false;
                        tracing::info!(address = member, "activated");
                    }
                    Err(e) => {
                        tracing::warn!(address = member, interval = ?self.retry, error = %e, "failed to activate endpoint (stay inactive for another interval)")
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connections begin at one member after the other; who refused is tried last, and not left out.
    #[test]
    fn members_take_turns() {
        let mut turns = Turns::new(3);
        assert_eq!([turns.order(), turns.order(), turns.order(), turns.order()], [[0, 1, 2], [1, 2, 0], [2, 0, 1], [0, 1, 2]]);
        turns.refused[1] = true;
        assert_eq!([turns.order(), turns.order()], [[2, 0, 1], [2, 0, 1]]);
        turns.refused = vec![true; 3];
        assert_eq!(turns.order().len(), 3);
    }

    /// Endpoints may be URLs; what is none, and the gateway itself, is refused by name.
    #[test]
    fn endpoints_are_checked() {
        let read = |endpoint: &str, listen: &str| members(&[endpoint.to_owned()], listen).map_err(|refused| refused.text);
        assert_eq!(read("https://127.0.0.1:2379/", "127.0.0.1:1").unwrap(), ["127.0.0.1:2379"]);
        assert_eq!(read("[::1]:2379", "127.0.0.1:2379").unwrap(), ["[::1]:2379"]);
        assert!(read("127.0.0.1", "127.0.0.1:1").unwrap_err().contains("127.0.0.1"));
        assert!(read("127.0.0.1:5", "127.0.0.1:5").unwrap_err().contains("should not resolve to the gateway"));
    }
}
