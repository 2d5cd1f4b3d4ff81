//! Sockets: the ports that the settings name, and the TLS that is spoken there and to other members. They are taken before anything of the
//! data directory is read: a second server on the same addresses must not touch it.

use super::tls;
use crate::config::{self, Config};
use crate::exit::ExitError;
use crate::net::{Address, ClientTls, Listener, ServerTls};
use crate::peer::Dial;
use quorate_cli::exit_code;
use std::sync::Arc;

/// Listeners that accept nobody yet.
pub(super) struct Sockets {
    pub client: Vec<Listener>,
    /// Ports of HTTP alone; TLS as for clients.
    pub http: Vec<Listener>,
    pub metrics: Vec<Listener>,
    pub peer: Vec<Listener>,
    pub client_tls: Option<Arc<ServerTls>>,
    pub peer_tls: Option<Arc<ServerTls>>,
    /// Opens connections to other members.
    pub dial: Arc<dyn Dial>,
}

impl Sockets {
    pub fn open(config: &Config) -> Result<Self, ExitError> {
        let bind = |urls| bind(urls, config.socket_reuse_port);
        let (client, peer) = (bind(&config.listen_client_urls)?, bind(&config.listen_peer_urls)?);
        let client_tls = tls::server_tls(config, &config.client_tls, &config.listen_client_urls, "client")?;
        let peer_tls = tls::server_tls(config, &config.peer_tls, &config.listen_peer_urls, "peer")?;
        let dial = dial_with(config, peer_tls.as_deref())?;
        let (metrics, http) = (bind(&config.listen_metrics_urls)?, bind(&config.listen_client_http_urls)?);
        Ok(Self { client, http, metrics, peer, client_tls, peer_tls, dial })
    }
}

/// Returns the dialer for other members, without opening a port.
///
/// # Errors
/// Fails if the peer certificates cannot be read.
pub fn peer_dial(config: &Config) -> Result<Arc<dyn Dial>, ExitError> {
    dial_with(config, tls::server_tls(config, &config.peer_tls, &config.listen_peer_urls, "peer")?.as_deref())
}

fn dial_with(config: &Config, server: Option<&ServerTls>) -> Result<Arc<dyn Dial>, ExitError> {
    let tls = server
        .map(|server| ClientTls::load(server.settings().clone()))
        .transpose()
        .map_err(|e| ExitError::new(exit_code::FAILED, e))?;
    Ok(Arc::new(tls::PeerDial { tls, from: tls::local_address(config), election_timeout: config.election_timeout }))
}

fn bind(urls: &[config::ListenUrl], shared: bool) -> Result<Vec<Listener>, ExitError> {
    let parsed: Result<Vec<Address>, _> = urls.iter().map(|url| Address::parse(&url.url().to_string())).collect();
    parsed.and_then(|addresses| Address::bind_all(&addresses, shared)).map_err(|e| ExitError::new(exit_code::FAILED, e))
}
