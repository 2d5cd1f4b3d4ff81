//! `quorate grpc-proxy`'s flags, checked once and turned into what its parts are made from.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use quorate_client::{Config, Pem, TlsConfig};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::cluster::Advertised;
use super::upstream::Dialing;
use crate::net::{Http2, TlsSettings, TlsVersion, tls};

macro_rules! flags {
    ($($name:literal $kind:ident $default:literal $text:literal)*) => {
        pub const FLAGS: &[Flag] = &[$(flag($name, Kind::$kind, $text).or($default),)*];
    };
}

flags! {
    "endpoints" List "127.0.0.1:2379" "Client endpoints of the members, comma-separated"
    "endpoints-auto-sync-interval" Duration "0s" "Interval at which the proxy updates its endpoints from the member list; 0 disables the updates"
    "listen-addr" Text "127.0.0.1:23790" "Address to listen on for clients"
    "advertise-client-url" Text "127.0.0.1:23790" "Client URL that the proxy returns in MemberList responses; if empty, the proxy returns the cluster's members"
    "resolver-prefix" Text "" "Key prefix under which proxies register, so that MemberList returns all of them"
    "resolver-ttl" Count "0" "TTL of the proxy's registration under --resolver-prefix, in seconds"
    "namespace" Text "" "Prefix that the proxy adds to all keys in requests and removes from responses"
    "cert" Text "" "Path to the client certificate presented to members; it must have no common name"
    "key" Text "" "Path to the private key of --cert"
    "cacert" Text "" "Path to the CA bundle that verifies the members' certificates"
    "insecure-skip-tls-verify" Bool "" "Do not verify the members' certificates; for tests only"
    "cert-file" Text "" "Path to the server certificate presented to clients"
    "key-file" Text "" "Path to the private key of --cert-file"
    "trusted-ca-file" Text "" "Path to the CA bundle that verifies client certificates; if set, clients must present a certificate"
    "client-crl-file" Text "" "Path to the revocation list (CRL) for client certificates"
    "auto-tls" Bool "" "Generate a self-signed server certificate for client connections"
    "self-signed-cert-validity" Count "1" "Validity of the self-signed certificate, in years"
    "data-dir" Text "default.proxy" "Directory for the certificate that --auto-tls generates; the proxy stores nothing else"
    "listen-cipher-suites" List "" "TLS 1.2 cipher suites allowed for clients, comma-separated; if empty, all supported suites are allowed"
    "tls-min-version" Text "TLS1.2" "Minimum TLS version for clients: TLS1.2 or TLS1.3"
    "tls-max-version" Text "" "Maximum TLS version for clients: TLS1.2 or TLS1.3"
    "metrics-addr" Text "" "Additional URL to listen on for /metrics, /health, /proxy/metrics and /proxy/health"
    "max-concurrent-streams" Count "4294967295" "Maximum number of concurrent streams on one client connection"
    "memory-limit" Text "0" "Memory budget from which client buffers are sized, such as 512MiB; 0 uses the cgroup's limit or the host's memory"
    "max-send-bytes" Bytes "1572864" "Maximum size of a request sent to a member, in bytes"
    "max-recv-bytes" Bytes "2147483647" "Maximum size of a response received from a member, in bytes"
    "dial-keepalive-time" Duration "0s" "Interval between keepalive pings to a member while RPCs are open; 0 uses the proxy's built-in interval"
    "dial-keepalive-timeout" Duration "20s" "Time to wait for a member to respond to a keepalive ping"
    "permit-without-stream" Bool "" "Send keepalive pings to members even when no RPC is open"
    "grpc-keepalive-min-time" Duration "5s" "Accepted without effect: the proxy does not limit the rate of pings"
    "grpc-keepalive-interval" Duration "2h" "Idle time after which the proxy pings a client; 0 disables pings"
    "grpc-keepalive-timeout" Duration "20s" "Time to wait for a client to respond to a ping"
    "debug" Bool "" "Enable debug logging"
    "experimental-enable-grpc-logging" Bool "" "Log each RPC and its status"
    "experimental-serializable-ordering" Bool "" "Ensure that a serializable read never returns an older revision than an earlier read"
    "experimental-leasing-prefix" Text "" "Key prefix under which proxies record key ownership; a key's owner serves linearizable reads of it from memory"
    "enable-pprof" Bool "" "Accepted without effect: Quorate has no Go runtime to profile"
    "discovery-srv" Text "" "DNS domain whose SRV records list the members; replaces --endpoints"
    "discovery-srv-name" Text "" "Suffix of the service name in the SRV lookup"
    "insecure-discovery" Bool "" "Accept discovered members that have no TLS or no certificate for the discovery domain"
}

/// What the proxy is made from.
#[derive(Debug)]
pub struct Options {
    pub endpoints: Vec<String>,
    pub follow: Option<Duration>,
    pub listen: String,
    pub metrics: Option<String>,
    pub dialing: Dialing,
    /// For the proxy's own calls.
    pub client: Config,
    pub tls: Option<TlsSettings>,
    pub http2: Http2,
    pub memory_limit: Option<u64>,
    pub own: Advertised,
    pub namespace: String,
    pub ordered: bool,
    pub leasing: Option<String>,
    pub log_calls: bool,
}

impl Options {
    /// Checks the flags; makes the certificate that `--auto-tls` asks for. `endpoints` are the members', listed or discovered.
    pub fn read(flags: &Parsed, endpoints: Vec<String>) -> Result<Self, String> {
        let dialing = dialing(flags)?;
        Ok(Self {
            follow: Some(flags.duration("endpoints-auto-sync-interval")).filter(|every| !every.is_zero()),
            listen: flags.text("listen-addr").to_owned(),
            metrics: flags.some("metrics-addr").map(str::to_owned),
            client: client(flags, &endpoints),
            endpoints,
            dialing,
            tls: listener_tls(flags)?,
            http2: Http2 {
                max_streams: flags.count("max-concurrent-streams"),
                ping_after: flags.duration("grpc-keepalive-interval"),
                ping_timeout: flags.duration("grpc-keepalive-timeout"),
                ..Http2::default()
            },
            memory_limit: memory_limit(flags)?,
            own: advertised(flags)?,
            namespace: flags.text("namespace").to_owned(),
            ordered: flags.bool("experimental-serializable-ordering"),
            leasing: flags.some("experimental-leasing-prefix").map(str::to_owned),
            log_calls: flags.bool("experimental-enable-grpc-logging"),
        })
    }
}

fn memory_limit(flags: &Parsed) -> Result<Option<u64>, String> {
    let text = flags.text("memory-limit");
    match quorate_cli::scalar::parse_bytes(text).map_err(|why| format!("invalid argument {text:?} for --memory-limit: {why}"))? {
        0 => Ok(None),
        bytes if bytes < 64 << 20 => Err(format!("--memory-limit: {bytes} bytes is below the minimum of 64MiB")),
        bytes => Ok(Some(bytes)),
    }
}

fn advertised(flags: &Parsed) -> Result<Advertised, String> {
    let (url, ttl) = (flags.text("advertise-client-url").to_owned(), flags.count("resolver-ttl"));
    match (flags.some("resolver-prefix"), ttl) {
        (None, 0) => Ok(Advertised { url, listed: None }),
        (None, _) => Err("invalid resolver-prefix \"\": --resolver-ttl goes with --resolver-prefix".to_owned()),
        (Some(_), 0) => Err("invalid resolver-ttl 0: say for how many seconds the proxy is listed".to_owned()),
        (Some(_), _) if url.is_empty() => Err("invalid advertise-client-url \"\": it is what --resolver-prefix lists".to_owned()),
        (Some(prefix), ttl) => Ok(Advertised { url, listed: Some((prefix.to_owned(), i64::from(ttl))) }),
    }
}

fn pair(flags: &Parsed, cert: &str, key: &str) -> Result<Option<(PathBuf, PathBuf)>, String> {
    match (flags.some(cert), flags.some(key)) {
        (None, None) => Ok(None),
        (Some(cert), Some(key)) => Ok(Some((cert.into(), key.into()))),
        _ => Err(format!("--{cert} and --{key} go together")),
    }
}

/// A certificate with a common name would make every client that user, where members know users by certificate.
fn refuse_named(cert: &Path) -> Result<(), String> {
    let cannot = |e: &dyn std::fmt::Display| format!("certificate {}: {e}", cert.display());
    let pem = quorate_cli::text::decode_pem(&std::fs::read(cert).map_err(|e| cannot(&e))?);
    for found in CertificateDer::pem_slice_iter(&pem) {
        let found = found.map_err(|e| cannot(&e))?;
        let (_, parsed) = X509Certificate::from_der(&found).map_err(|e| cannot(&e))?;
        if let Some(name) = parsed.subject().iter_common_name().filter_map(|name| name.as_str().ok()).find(|name| !name.is_empty())
        {
            return Err(format!(
                "cert has non empty Common Name ({name}): {}; members would take every client for that user",
                cert.display()
            ));
        }
    }
    Ok(())
}

/// How members are dialed.
fn dialing(flags: &Parsed) -> Result<Dialing, String> {
    if let Some(name) = ["max-send-bytes", "max-recv-bytes"].into_iter().find(|name| flags.text(name).starts_with('-')) {
        return Err(format!("--{name} must not be negative"));
    }
    let pair = pair(flags, "cert", "key")?;
    if let Some((cert, _)) = &pair {
        refuse_named(cert)?;
    }
    let trusted_ca = flags.some("cacert").map(PathBuf::from);
    let skip = flags.bool("insecure-skip-tls-verify");
    if skip {
        tracing::warn!("--insecure-skip-tls-verify was given: whoever answers as a member can read and change everything");
    }
    let wants_tls = pair.is_some() || trusted_ca.is_some() || skip;
    let (cert, key) = pair.unwrap_or_default();
    Ok(Dialing {
        tls: wants_tls.then(|| TlsSettings { cert, key, trusted_ca, self_signed: skip, ..Default::default() }),
        keep_alive: flags.duration("dial-keepalive-time"),
        keep_alive_timeout: flags.duration("dial-keepalive-timeout"),
        while_idle: flags.bool("permit-without-stream"),
        max_send_bytes: flags.bytes("max-send-bytes"),
        max_receive_bytes: flags.bytes("max-recv-bytes"),
    })
}

fn client(flags: &Parsed, endpoints: &[String]) -> Config {
    let file = |name: &str| flags.some(name).map(|path| Pem::File(path.into()));
    let tls = TlsConfig {
        authorities: file("cacert"),
        identity: file("cert").zip(file("key")),
        insecure_skip_verify: flags.bool("insecure-skip-tls-verify"),
        ..Default::default()
    };
    let wants_tls = tls.authorities.is_some() || tls.identity.is_some() || tls.insecure_skip_verify;
    Config { tls: wants_tls.then_some(tls), ..Config::new(endpoints.to_vec()) }
}

fn version(flags: &Parsed, name: &str) -> Result<Option<TlsVersion>, String> {
    flags.some(name).map(|text| text.parse().map_err(|e| format!("{name} is invalid: {e}"))).transpose()
}

/// What clients are shown; None serves them in the clear.
fn listener_tls(flags: &Parsed) -> Result<Option<TlsSettings>, String> {
    let (min, max) = (version(flags, "tls-min-version")?, version(flags, "tls-max-version")?);
    if let (Some(low), Some(high)) = (min, max)
        && low > high
    {
        let (low, high) = (flags.text("tls-min-version"), flags.text("tls-max-version"));
        return Err(format!("min version ({low}) is greater than max version ({high})"));
    }
    let cipher_suites = flags.list("listen-cipher-suites");
    if min == Some(TlsVersion::Tls13) && !cipher_suites.is_empty() {
        return Err("cipher suites cannot be configured when only TLS1.3 is enabled".to_owned());
    }
    let trusted_ca = flags.some("trusted-ca-file").map(PathBuf::from);
    let (cert, key, self_signed) = match pair(flags, "cert-file", "key-file")? {
        Some((cert, key)) => (cert, key, false),
        None if flags.bool("auto-tls") => {
            let host = flags.text("listen-addr").rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']).to_owned();
            let dir = Path::new(flags.text("data-dir")).join("fixtures").join("proxy");
            let made = tls::self_signed(&dir, &[host], flags.count("self-signed-cert-validity")).map_err(|e| e.to_string())?;
            (made.cert, made.key, true)
        }
        None if trusted_ca.is_some() => return Err("--trusted-ca-file needs --cert-file and --key-file".to_owned()),
        None => return Ok(None),
    };
    let crl = flags.some("client-crl-file").map(PathBuf::from);
    let (min_version, max_version) = (min, max);
    Ok(Some(TlsSettings { cert, key, trusted_ca, crl, cipher_suites, min_version, max_version, self_signed, ..Default::default() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Options, String> {
        let flags = crate::proxy::read_flags(FLAGS, line.split_whitespace().map(Into::into))?;
        Options::read(&flags, flags.list("endpoints"))
    }

    /// Flags that do not fit together, and those that are not offered, are refused by name.
    #[test]
    fn what_does_not_fit_is_refused() {
        let plain = read("").unwrap();
        assert!(plain.tls.is_none() && plain.dialing.tls.is_none() && plain.follow.is_none());
        assert_eq!((plain.own.url.as_str(), plain.dialing.max_send_bytes), ("127.0.0.1:23790", 1_572_864));
        assert_eq!(read("--resolver-prefix p --resolver-ttl 60").unwrap().own.listed, Some(("p".to_owned(), 60)));
        for (line, words) in [
            ("--resolver-prefix p", "invalid resolver-ttl"),
            ("--resolver-ttl 5", "invalid resolver-prefix"),
            ("--resolver-prefix p --resolver-ttl 5 --advertise-client-url=", "invalid advertise-client-url"),
            ("--tls-min-version TLS1.3 --tls-max-version TLS1.2", "greater than max version"),
            ("--tls-min-version TLS1.3 --listen-cipher-suites X", "cipher suites cannot be configured"),
            ("--tls-min-version SSL3", "tls-min-version is invalid"),
            ("--cert-file a", "--cert-file"),
            ("--trusted-ca-file a", "--cert-file"),
        ] {
            let refused = read(line).unwrap_err();
            assert!(refused.contains(words), "{line}: {refused}");
        }
    }
}
