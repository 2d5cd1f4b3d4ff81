//! Tests a member's TLS files against each other, for `--check-config`.

use std::net::IpAddr;

use quorate_client::certificate_names::{matches_host, subject_names};
use tokio_rustls::TlsAcceptor;

use super::lookup::Lookup;
use super::{ClientTls, ServerTls, TlsSettings, material, verify};
use crate::net::tls_errors::in_the_fields_words;

const BUFFER_BYTES: usize = 256 << 10;

/// Performs a handshake in memory, in which a client with the settings `client` dials `host`.
pub async fn handshake(server: TlsSettings, client: TlsSettings, host: &str) -> Result<(), String> {
    let acceptor = TlsAcceptor::from(ServerTls::load(server).map_err(|e| e.to_string())?.config());
    let client = ClientTls::load(client).map_err(|e| e.to_string())?;
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let (dialed, accepted) = tokio::join!(client.connect(host, near), acceptor.accept(far));
    match (dialed, accepted.map_err(in_the_fields_words)) {
        (Ok(_), Ok(_)) => Ok(()),
        (Err(dialer), Err(listener)) => Err(format!("the dialer reports: {dialer}; the listener reports: {listener}")),
        (Err(error), _) | (_, Err(error)) => Err(error.to_string()),
    }
}

/// Fails if a peer would reject this member's client certificate on a connection from `source`.
pub async fn check_source_address(settings: &TlsSettings, source: IpAddr) -> Result<(), String> {
    if !settings.check_address || !settings.require_client_cert {
        return Ok(());
    }
    let chain = material::certificates(settings.client_cert.as_ref().unwrap_or(&settings.cert)).map_err(|e| e.to_string())?;
    verify::leads_to(&chain[0], source, Lookup::SYSTEM).await
}

/// Returns true if the trusted file holds a certificate of `host` itself.
pub fn pins_host(settings: &TlsSettings, host: &str) -> bool {
    let trusted = settings.trusted_ca.as_deref().and_then(|path| material::certificates(path).ok()).unwrap_or_default();
    trusted.iter().any(|cert| subject_names(cert).is_ok_and(|(names, ips)| matches_host(&names, &ips, host)))
}

/// Returns a host for which the server certificate is valid: `preferred`, or else one of its names.
pub fn find_valid_host(settings: &TlsSettings, preferred: &str) -> Option<String> {
    let (names, ips) = subject_names(material::certificates(&settings.cert).ok()?.first()?).ok()?;
    let mut hosts = names.iter().map(|name| name.replace('*', "any")).chain(ips.iter().map(IpAddr::to_string));
    if matches_host(&names, &ips, preferred) { Some(preferred.to_owned()) } else { hosts.next() }
}
