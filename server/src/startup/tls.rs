//! TLS of the client and peer sides, from settings to those of the listeners.

use crate::config::{self, Config};
use crate::exit::ExitError;
use crate::net::{Address, ClientTls, ServerTls, TlsDialer, tls};
use crate::peer::{Dial, PeerStream};
use quorate_cli::exit_code;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

pub(super) fn server_tls(
    config: &Config,
    side: &config::TlsSettings,
    hosts: &[config::ListenUrl],
    name: &str,
) -> Result<Option<Arc<ServerTls>>, ExitError> {
    if !side.is_on() {
        return Ok(None);
    }
    let settings = tls_settings(config, side, hosts, name)?;
    ServerTls::load(settings).map(Some).map_err(|e| ExitError::new(exit_code::FAILED, e))
}

pub(super) fn tls_settings(
    config: &Config,
    side: &config::TlsSettings,
    hosts: &[config::ListenUrl],
    name: &str,
) -> Result<tls::TlsSettings, ExitError> {
    let version = |v: config::TlsVersion| match v {
        config::TlsVersion::Tls12 => tls::TlsVersion::Tls12,
        config::TlsVersion::Tls13 => tls::TlsVersion::Tls13,
    };
    // Members that a domain named, and that have no authority of their own, prove that they are of this domain, as in etcd.
    let domain = match &config.discovery {
        Some(config::Discovery::Dns { domain, .. }) if name == "peer" && side.trusted_ca.is_none() => Some(domain.clone()),
        _ => None,
    };
    let mut out = tls::TlsSettings {
        server_name: domain,
        trusted_ca: side.trusted_ca.clone(),
        require_client_cert: side.require_client_cert,
        crl: side.crl.clone(),
        allowed_cns: side.allowed_cns.clone(),
        allowed_hostnames: side.allowed_hostnames.clone(),
        scope: side.scope.clone(),
        cipher_suites: config.tls.cipher_suites.iter().map(|s| s.name.to_string()).collect(),
        min_version: Some(version(config.tls.min)),
        max_version: Some(version(config.tls.max)),
        check_address: name == "peer" && !side.skip_client_san_verification,
        ..Default::default()
    };
    match &side.server {
        Some(pair) => (out.cert, out.key) = (pair.cert.clone(), pair.key.clone()),
        None => {
            let mut names: Vec<String> = hosts.iter().filter_map(|u| u.url().host_port().map(|(h, _)| h.to_string())).collect();
            names.dedup();
            let dir = config.data_dir.join("fixtures").join(name);
            let made =
                tls::self_signed(&dir, &names, config.tls.self_signed_years).map_err(|e| ExitError::new(exit_code::FAILED, e))?;
            (out.cert, out.key, out.self_signed) = (made.cert, made.key, true);
        }
    }
    if let Some(pair) = &side.dial {
        (out.client_cert, out.client_key) = (Some(pair.cert.clone()), Some(pair.key.clone()));
    }
    Ok(out)
}

/// Dials peers, encrypted where their URLs say so.
pub(super) struct PeerDial {
    pub tls: Option<Arc<ClientTls>>,
    /// The address of ours that peers are dialed from.
    pub from: Option<IpAddr>,
    pub election_timeout: Duration,
}

/// The first address among our peer URLs that other hosts can reach, when the gate SetMemberLocalAddr asks to dial from there.
pub(super) fn local_address(config: &Config) -> Option<IpAddr> {
    let ip = |url: &config::Url| url.host_port().and_then(|(host, _)| host.parse::<IpAddr>().ok());
    let usable = |ip: &IpAddr| !ip.is_loopback() && !ip.is_unspecified();
    let found = config.advertise_peer_urls.iter().filter_map(ip).find(usable);
    found.filter(|_| config.features.set_member_local_addr)
}

impl Dial for PeerDial {
    fn dial(&self, url: &str) -> crate::peer::Dialing {
        let (url, tls, from, timeout) = (url.to_string(), self.tls.clone(), self.from, self.query_timeout());
        Box::pin(async move {
            let address = Address::parse(&url).map_err(std::io::Error::other)?;
            let dialer = TlsDialer::new(&address, tls, Arc::default()).map_err(std::io::Error::other)?.for_peer(from);
            Ok(Box::new(dialer.with_min_timeout(timeout).dial().await?.into_inner()) as Box<dyn PeerStream>)
        })
    }

    fn query_timeout(&self) -> Duration {
        // A query over TLS takes up to four round trips.
        (2 * self.election_timeout).max(Duration::from_secs(1))
    }
}
