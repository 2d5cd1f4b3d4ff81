//! Connects through the proxy that `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` select, by Go's rules.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use parking_lot::Mutex;
use quorate_cli::proxy::from_env;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::tcp;

const MAX_RESPONSE_BYTES: usize = 8 << 10;

/// For this long, a refusal means that a peer has stopped, which a member must learn at once to replace its leader.
const REFUSAL_TRUST: Duration = Duration::from_secs(3);

/// The addresses that accepted a direct connection, each with the time of the first refusal since.
static REACHED_DIRECTLY: Mutex<BTreeMap<(String, u16), Option<Instant>>> = Mutex::new(BTreeMap::new());
static IS_DISABLED: AtomicBool = AtomicBool::new(false);

/// Makes [`connect`] ignore the proxy variables in this process.
pub fn disable() {
    IS_DISABLED.store(true, Ordering::Relaxed);
}

/// How a connection uses a proxy. Both kinds also try a direct connection, so a host that is missing
/// from `NO_PROXY` stays reachable.
#[derive(Clone, Copy, Debug)]
pub enum Route {
    /// Tries `HTTPS_PROXY` first. gRPC uses that variable with and without TLS.
    Client,
    /// Tries the direct connection first, because a peer checks the source address.
    Peer {
        /// Selects `HTTPS_PROXY` instead of `HTTP_PROXY`.
        is_tls: bool,
    },
}

/// Works like [`tcp::connect`], but follows the proxy variables.
pub async fn connect(host: &str, port: u16, source: Option<IpAddr>, route: Route) -> io::Result<TcpStream> {
    // The second attempt must fit into a dial timeout of 1 s.
    let (is_tls, uses_proxy, delay) = match route {
        Route::Client => (true, [true, false], Duration::from_millis(750)),
        Route::Peer { is_tls } => (is_tls, [false, true], Duration::from_millis(500)),
    };
    let Some(url) = from_env(is_tls, host, port).filter(|_| !IS_DISABLED.load(Ordering::Relaxed)) else {
        return tcp::connect(host, port, source).await;
    };
    let has_stopped = Arc::new(AtomicBool::new(false));
    let attempt = |uses_proxy: bool| {
        let (url, host, has_stopped) = (url.clone(), host.to_owned(), has_stopped.clone());
        async move {
            if has_stopped.load(Ordering::Relaxed) {
                return Err(io::Error::other("the proxy was not tried"));
            }
            if uses_proxy {
                return open_tunnel(url, &host, port, source).await;
            }
            let connected = tcp::connect(&host, port, source).await;
            let mut reached = REACHED_DIRECTLY.lock();
            match connected.as_ref().map_err(io::Error::kind) {
                Ok(_) => _ = reached.insert((host, port), None),
                Err(io::ErrorKind::ConnectionRefused) => {
                    let since = reached.get_mut(&(host, port)).map(|since| *since.get_or_insert_with(Instant::now));
                    has_stopped.store(since.is_some_and(|since| since.elapsed() < REFUSAL_TRUST), Ordering::Relaxed);
                }
                Err(_) => {}
            }
            connected
        }
    };
    tcp::race(uses_proxy.map(attempt).into(), delay).await
}

async fn open_tunnel(url: String, host: &str, port: u16, source: Option<IpAddr>) -> io::Result<TcpStream> {
    let authority = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let target: Uri = format!("https://{authority}").parse().map_err(io::Error::other)?;
    let is_http = |proxy: &Intercept| proxy.uri().scheme_str() == Some("http");
    // The URL may hold a password, so no error shows it.
    let proxy = Matcher::builder().all(url).build_lossy().intercept(&target).filter(is_http);
    let proxy = proxy.ok_or_else(|| io::Error::other("the proxy variable is not an http:// URL"))?;
    let credentials = proxy.basic_auth().and_then(|value| value.to_str().ok());
    let credentials = credentials.map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
    let request = format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n{credentials}\r\n");
    send_connect(proxy.uri(), source, &request).await.map_err(|error| io::Error::other(format!("proxy {}: {error}", proxy.uri())))
}

async fn send_connect(proxy: &Uri, source: Option<IpAddr>, request: &str) -> io::Result<TcpStream> {
    let host = proxy.host().unwrap_or_default().trim_matches(['[', ']']);
    let (mut stream, mut head) = (tcp::connect(host, proxy.port_u16().unwrap_or(80), source).await?, Vec::new());
    stream.write_all(request.as_bytes()).await?;
    // A larger read, as in hyper-util's tunnel, could lose the first frame of an HTTP/2 server.
    while !head.ends_with(b"\r\n\r\n") {
        if head.len() >= MAX_RESPONSE_BYTES {
            return Err(io::Error::other("the response is too long"));
        }
        head.push(stream.read_u8().await?);
    }
    match String::from_utf8_lossy(&head).lines().next().unwrap_or_default() {
        status if status.split(' ').nth(1) == Some("200") => Ok(stream),
        status => Err(io::Error::other(format!("{status:?}"))),
    }
}
