//! Servers that the SRV records of a domain name, as etcd's programs find them.
//!
//! In: a service, a domain. Out: [`SrvRecord`]s, first those to try first. `_etcd-client-ssl._tcp.DOMAIN` names servers that speak TLS,
//! `_etcd-client._tcp.DOMAIN` those that do not; members stand under `etcd-server`, and a suffix tells clusters of one domain apart.
//!
//! Invariant: the system's resolv.conf says whom to ask. Only where [`NAME_SERVER`] is set is it another, which each error then names.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};

use crate::address::Address;
use crate::config::TlsConfig;
use crate::connector::Connector;
use crate::error::{Error, Result};

/// The variable that names a name server to ask in place of the system's, such as one that a registry of services brings along:
/// `127.0.0.1:8600`.
pub const NAME_SERVER: &str = "QUORATE_NAME_SERVER";

/// One server of a service. It prints as an endpoint: `https://HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SrvRecord {
    /// Found under the service's `-ssl` name.
    pub tls: bool,
    /// Without the point that ends names in records: files such as /etc/hosts know names without it.
    pub host: String,
    /// Where it listens.
    pub port: u16,
    /// Lower ones are to be tried first.
    pub priority: u16,
    /// The share of clients it wants among those of the same priority.
    pub weight: u16,
}

impl fmt::Display for SrvRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}:{}", if self.tls { "https" } else { "http" }, self.host, self.port)
    }
}

impl SrvRecord {
    /// Connects once, to see that the server is there, speaks TLS, and has a certificate that these settings accept. etcd's gateways
    /// expect the domain that was asked for in it: [`TlsConfig::server_name`].
    pub async fn verify(&self, tls: &TlsConfig, timeout: Duration) -> Result<()> {
        if !self.tls {
            return Err(Error::Config(format!("{self} is insecure")));
        }
        let connector = Connector { address: Address::parse(&self.to_string())?, tls: Some(Arc::new(tls.clone())), timeout };
        connector.connect_http().await.map(drop).map_err(|failure| Error::Connect(failure.0))
    }
}

/// The endpoints for clients of the cluster in this domain. `name` is the suffix of the service, or empty.
pub async fn discover_endpoints(domain: &str, name: &str) -> Result<Vec<SrvRecord>> {
    discover("etcd-client", domain, name).await
}

/// The servers of a service, those with TLS first. An error when neither of its two names has a record.
pub async fn discover(service: &str, domain: &str, name: &str) -> Result<Vec<SrvRecord>> {
    let (resolver, asked) = resolver()?;
    let suffix = if name.is_empty() { String::new() } else { format!("-{name}") };
    let (secure, plain) = (format!("_{service}-ssl{suffix}._tcp.{domain}"), format!("_{service}{suffix}._tcp.{domain}"));
    match tokio::join!(lookup(&resolver, &secure, true), lookup(&resolver, &plain, false)) {
        (Err(secure), Err(plain)) => Err(Error::Connect(format!("dns lookup errors: {secure} and {plain}{asked}"))),
        (secure, plain) => Ok(secure.into_iter().chain(plain).flatten().collect()),
    }
}

/// Who answers, and how errors name it when it is not the system's choice.
fn resolver() -> Result<(TokioResolver, String)> {
    let failed = |error: NetError| Error::Config(format!("name servers of /etc/resolv.conf: {error}"));
    let Some(text) = std::env::var(NAME_SERVER).ok().filter(|text| !text.is_empty()) else {
        return Ok((TokioResolver::builder_tokio().and_then(|builder| builder.build()).map_err(failed)?, String::new()));
    };
    let address: SocketAddr = text
        .parse()
        .map_err(|_| Error::Config(format!("{NAME_SERVER}={text}: expected an address and a port, as in 127.0.0.1:53")))?;
    let at_port = |mut connection: ConnectionConfig| {
        connection.port = address.port();
        connection
    };
    let connections = [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(at_port).to_vec();
    let config = ResolverConfig::from_name_servers(vec![NameServerConfig::new(address.ip(), true, connections)]);
    let resolver = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).build().map_err(failed)?;
    Ok((resolver, format!(" (asked {address}, set by {NAME_SERVER})")))
}

async fn lookup(resolver: &TokioResolver, name: &str, tls: bool) -> Result<Vec<SrvRecord>, String> {
    let found = resolver.lookup(name, RecordType::SRV).await.map_err(|error| match error.is_no_records_found() {
        true => format!("lookup {name}: no SRV records"),
        false => format!("lookup {name}: {error}"),
    })?;
    let records = found.answers().iter().filter_map(|record| match &record.data {
        RData::SRV(srv) => {
            let host = srv.target.to_string().trim_end_matches('.').to_string();
            Some(SrvRecord { tls, host, port: srv.port, priority: srv.priority, weight: srv.weight })
        }
        _ => None,
    });
    Ok(in_order(records.collect()))
}

/// By priority; within one by chance, in which a record counts by its weight.
fn in_order(records: Vec<SrvRecord>) -> Vec<SrvRecord> {
    let place = |record: &SrvRecord| -rand::random::<f64>().ln() / f64::from(record.weight).max(0.01);
    let mut placed: Vec<(f64, SrvRecord)> = records.into_iter().map(|record| (place(&record), record)).collect();
    placed.sort_by(|(a, one), (b, other)| one.priority.cmp(&other.priority).then(a.total_cmp(b)));
    placed.into_iter().map(|(_, record)| record).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Priority counts first; a heavy record comes before a light one nearly always, and both come.
    #[test]
    fn order() {
        let record = |priority, weight| SrvRecord { tls: true, host: "a".into(), port: 1, priority, weight };
        let mut heavy_first = 0;
        for _ in 0..1000 {
            let ordered = in_order(vec![record(2, 9), record(1, 1), record(1, 60_000), record(0, 0)]);
            let keys: Vec<u16> = ordered.iter().map(|r| r.priority).collect();
            assert_eq!(keys, [0, 1, 1, 2]);
            heavy_first += usize::from(ordered[1].weight == 60_000);
        }
        assert!(heavy_first > 900, "{heavy_first}");
        assert_eq!(record(0, 0).to_string(), "https://a:1");
    }
}
