//! The members that a domain's SRV records name, for `--discovery-srv` of both proxies.

use std::time::Duration;

use quorate_client::discovery::discover_endpoints;
use quorate_client::{Pem, TlsConfig};

use quorate_cli::flags::Parsed;

/// How long a member may take to show its certificate.
const VERIFY: Duration = Duration::from_secs(5);

/// The endpoints to hand clients on to: those of the domain, if one is named, else those of `--endpoints`. Unless `--insecure-discovery`
/// says otherwise only members count whose certificate names the domain, by the authority in the flag `ca`.
pub async fn endpoints(flags: &Parsed, ca: &str) -> Result<Vec<String>, String> {
    let Some(domain) = flags.some("discovery-srv") else { return Ok(flags.list("endpoints")) };
    let found = discover_endpoints(domain, flags.text("discovery-srv-name")).await.map_err(|e| e.to_string())?;
    let authorities = flags.some(ca).map(|path| Pem::File(path.into()));
    let tls = TlsConfig { authorities, server_name: Some(domain.to_owned()), ..TlsConfig::default() };
    let mut usable = Vec::new();
    for record in found {
        if !flags.bool("insecure-discovery")
            && let Err(error) = record.verify(&tls, VERIFY).await
        {
            tracing::warn!(endpoint = %record, %error, "passing over a discovered endpoint");
            continue;
        }
        usable.push(record.to_string());
    }
    if usable.is_empty() {
        return Err(format!("{domain} names no member with a certificate of that domain; --insecure-discovery takes others too"));
    }
    tracing::info!(domain, endpoints = ?usable, "discovered the members by SRV records");
    Ok(usable)
}
