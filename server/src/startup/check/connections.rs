//! Checks the listeners, the advertised URLs and the TLS handshakes of a member.

use std::net::{IpAddr, TcpListener, UdpSocket};
use std::time::Duration;

use super::{Warn, failed, paths};
use crate::config::{self, Config, ListenUrl, Url};
use crate::exit::ExitError;
use crate::net::tls::self_test;
use crate::net::{Address, BindError, ClientTls, HostOrPath, TlsDialer, TlsSettings};
use crate::startup::tls;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Binds and releases the listen URLs. If `is_running`, the member itself may hold them.
pub(super) fn check_listeners(config: &Config, is_running: bool, warn: Warn<'_>) -> Result<(), ExitError> {
    let (mut bound, mut named, mut untested) = (Vec::new(), Vec::new(), Vec::new());
    for urls in [&config.listen_client_urls, &config.listen_peer_urls, &config.listen_metrics_urls, &config.listen_client_http_urls]
    {
        let (mut free, earlier) = (Vec::new(), named.len());
        for url in urls {
            let address = Address::parse(&url.url().to_string()).map_err(failed)?;
            let is_shared = matches!(address.place, HostOrPath::Tcp { port, .. } if port == 0 || config.socket_reuse_port);
            if !is_shared && named[..earlier].contains(&address.place) {
                return Err(failed(format!("cannot listen on {address}: two settings name this address")));
            }
            named.push(address.place.clone());
            // Without SO_REUSEPORT, this takes no connection from a running member.
            match address.bind() {
                Ok(_) if !is_shared => free.push(address),
                Ok(_) => {}
                Err(BindError::InUse(_)) if is_shared => {}
                Err(BindError::InUse(_)) if is_running => untested.push(address.to_string()),
                Err(BindError::Io(_, error))
                    if error.kind() == std::io::ErrorKind::NotFound && is_beside_data(config, &address) => {}
                Err(error) => return Err(failed(error)),
            }
        }
        bound.extend(Address::bind_all(&free, false).map_err(failed)?);
    }
    if !untested.is_empty() {
        warn(format!("these addresses are in use, and were assumed to belong to the running member: {}", untested.join(", ")));
    }
    Ok(())
}

/// Returns true for a Unix socket in a directory that the start creates.
fn is_beside_data(config: &Config, address: &Address) -> bool {
    matches!(&address.place, HostOrPath::Unix(path) if path.parent().is_some_and(|dir| config.data_dir.starts_with(dir)))
}

/// Checks that clients, and the members at `peer_urls`, could communicate with this member.
pub(super) async fn check_urls(
    config: &Config,
    own_urls: &[Url],
    peer_urls: &[String],
    is_running: bool,
    warn: Warn<'_>,
) -> Result<(), ExitError> {
    let mut scratch = Vec::new();
    let mut load = |side: &config::TlsSettings, urls: &[ListenUrl], name: &str| {
        let (dir, mut config) = (config.data_dir.join("fixtures").join(name), config.clone());
        // A missing self-signed certificate is generated in a temporary directory, which needs the same permissions.
        if side.auto && !(dir.join("cert.pem").exists() && dir.join("key.pem").exists()) {
            let made = paths::nearest_existing(&dir).and_then(tempfile::tempdir_in);
            let made = made.map_err(|error| failed(format!("cannot write {}: {error}", dir.display())))?;
            config.data_dir = made.path().to_owned();
            scratch.push(made);
        }
        Ok::<_, ExitError>(tls::server_tls(&config, side, urls, name)?.map(|tls| tls.settings().clone()))
    };
    let (client, peer) = (
        load(&config.client_tls, &config.listen_client_urls, "client")?,
        load(&config.peer_tls, &config.listen_peer_urls, "peer")?,
    );
    for url in &config.advertise_client_urls {
        let describe = |reason| format!("--advertise-client-urls: clients cannot connect to {url}: {reason}");
        // Clients may use other URLs than the advertised ones.
        check_scheme(url, &config.listen_client_urls).unwrap_or_else(|reason| warn(describe(reason)));
        if let Some(settings) = client.as_ref().filter(|_| url.scheme().is_tls()) {
            check_client_handshake(settings, url, warn).await.map_err(|reason| failed(describe(reason)))?;
        }
    }
    let dial_tls = peer.clone().map(ClientTls::load).transpose().map_err(failed)?;
    let others = peer_urls.iter().map(|url| Address::parse(url)).collect::<Result<Vec<_>, _>>().map_err(failed)?;
    others
        .iter()
        .try_for_each(|other| TlsDialer::new(other, dial_tls.clone(), std::sync::Arc::default()).map(drop))
        .map_err(failed)?;
    let mut problems = Vec::new();
    for url in own_urls {
        let listened = match find_unlistened(url, &config.listen_peer_urls) {
            // A running member's stored URLs cannot be read, and its flag may be stale.
            Some(_) if is_running => {
                warn(format!("--listen-peer-urls does not include {url}; compare it with `quoratectl member list`"));
                Ok(())
            }
            // A forwarder may hold the address.
            Some(address) if TcpListener::bind(address).is_ok() => Err("--listen-peer-urls does not include it".to_owned()),
            _ => Ok(()),
        };
        if let Err(reason) = listened.and(check_peer_url(config, url, peer.as_ref(), &others).await) {
            problems.push(format!(
                "--initial-advertise-peer-urls: a member with the same peer settings cannot connect to {url}: {reason}"
            ));
        }
    }
    if problems.len() == own_urls.len().max(1) && (!others.is_empty() || config.discovery.is_some()) {
        return Err(failed(problems.join("; ")));
    }
    problems.into_iter().for_each(warn);
    Ok(())
}

fn host_of(url: &Url) -> &str {
    url.host_port().map_or("localhost", |(host, _)| host)
}

/// Fails if the listeners on the port of `url` have another scheme. Without such a listener, the port may be forwarded.
fn check_scheme(url: &Url, listeners: &[ListenUrl]) -> Result<(), String> {
    let port = |url: &Url| url.host_port().map(|(_, port)| port);
    let on_port = || listeners.iter().filter(|listener| port(listener.url()) == port(url));
    match on_port().next() {
        Some(listener) if on_port().all(|listener| listener.scheme() != url.scheme()) => Err(format!("the listener is {listener}")),
        _ => Ok(()),
    }
}

/// Returns the address of `url`, if it has an IP address that none of the `listeners` covers.
fn find_unlistened(url: &Url, listeners: &[ListenUrl]) -> Option<(IpAddr, u16)> {
    let (host, port) = url.host_port()?;
    let ip: IpAddr = host.parse().ok()?;
    let covers =
        |host: &str| host.parse().map_or(host.is_empty() || ip.is_loopback(), |own: IpAddr| own == ip || own.is_unspecified());
    let is_listened =
        listeners.iter().filter_map(|listener| listener.url().host_port()).any(|(host, own)| own == port && covers(host));
    (!is_listened).then_some((ip, port))
}

/// The clients' CA and certificates are unknown, so this client pins the server's certificate and presents none.
async fn check_client_handshake(settings: &TlsSettings, url: &Url, warn: Warn<'_>) -> Result<(), String> {
    let host = self_test::find_valid_host(settings, host_of(url));
    if !settings.self_signed && host.as_deref() != Some(host_of(url)) {
        warn(format!("--cert-file: clients that verify the certificate cannot use {url}: its host is not a subjectAltName"));
    }
    let server = TlsSettings { trusted_ca: None, require_client_cert: false, ..settings.clone() };
    let self_signed = settings.self_signed || host.is_none();
    let client = TlsSettings { trusted_ca: Some(settings.cert.clone()), self_signed, ..TlsSettings::default() };
    self_test::handshake(server, client, host.as_deref().filter(|_| !self_signed).unwrap_or("localhost")).await
}

async fn check_peer_url(config: &Config, url: &Url, settings: Option<&TlsSettings>, others: &[Address]) -> Result<(), String> {
    check_scheme(url, &config.listen_peer_urls)?;
    let Some(mut settings) = settings.filter(|_| url.scheme().is_tls()).cloned() else { return Ok(()) };
    if let Some(HostOrPath::Tcp { host, port }) = others.iter().find(|other| other.tls).map(|other| &other.place) {
        if let Some(source) = tls::local_address(config).or(find_source_address(host, *port).await) {
            let checked = tokio::time::timeout(LOOKUP_TIMEOUT, self_test::check_source_address(&settings, source)).await;
            checked.map_err(|_| "the lookup of the certificate's names timed out")??;
        }
        // Members that pin each other's certificates need not trust their own.
        if self_test::pins_host(&settings, host) {
            (settings.trusted_ca, settings.client_cert) = (Some(settings.cert.clone()), None);
        }
    }
    self_test::handshake(settings.clone(), settings, host_of(url)).await
}

/// Returns the local address of a connection to `host`, if its addresses agree on one. Sends no packet to it.
async fn find_source_address(host: &str, port: u16) -> Option<IpAddr> {
    let addresses = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, port))).await.ok()?.ok()?;
    let mut sources = addresses.filter_map(|address| {
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
        socket.connect(address).and_then(|()| socket.local_addr()).ok().map(|local| local.ip())
    });
    sources.next().filter(|first| sources.all(|source| source == *first))
}
