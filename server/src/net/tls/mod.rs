//! TLS: what files and rules a side of a listener uses, and the configurations made of them.
//!
//! In: paths and rules ([`TlsSettings`]). Out: [`ServerTls`] and [`ClientTls`], which hand out the newest good rustls configuration and read the
//! files again when they change. Invariant: a broken file never replaces a working configuration.

mod client;
mod lookup;
mod material;
mod reloader;
mod self_signed;
pub mod self_test;
mod server;
#[cfg(test)]
pub(in crate::net) mod testing;
mod validity;
mod verify;

pub use client::{ClientTls, TlsConnection, TlsDialer};
#[cfg(test)]
pub(in crate::net) use lookup::Lookup;
pub use material::{TlsVersion, roots as trust_store};
pub(in crate::net) use quorate_client::certificate_names::common_name;
pub use self_signed::{SelfSigned, self_signed};
pub use server::ServerTls;
pub use validity::Validity;
pub(in crate::net) use verify::leads_to;

use std::path::{Path, PathBuf};

/// Files and rules of one kind of TLS traffic (client or peer), as etcd's flags name them.
#[derive(Clone, Debug, Default)]
pub struct TlsSettings {
    /// PEM chain and PEM key shown to those who connect.
    pub cert: PathBuf,
    pub key: PathBuf,
    /// Shown instead when dialing, when both are set.
    pub client_cert: Option<PathBuf>,
    pub client_key: Option<PathBuf>,
    /// PEM bundle: who may connect, and who is believed when dialing. Setting it asks for client certificates, as in etcd.
    pub trusted_ca: Option<PathBuf>,
    /// Ask for client certificates; without `trusted_ca` the system's authorities decide.
    pub require_client_cert: bool,
    /// Revocation list (PEM or DER); a certificate whose serial number it lists is refused.
    pub crl: Option<PathBuf>,
    /// Accepted common names of client certificates, and of servers that are dialed; empty accepts all. Not together with `allowed_hostnames`.
    pub allowed_cns: Vec<String>,
    /// Names of which such a certificate must carry one; empty accepts all.
    pub allowed_hostnames: Vec<String>,
    /// This cluster's domain. Certificates that name another cluster's domain are rejected.
    pub scope: Option<String>,
    /// IANA names of TLS 1.2 suites; empty takes all good ones. TLS 1.3 suites are always on.
    pub cipher_suites: Vec<String>,
    pub min_version: Option<TlsVersion>,
    pub max_version: Option<TlsVersion>,
    /// Name expected of the other side when dialing, instead of the URL's host.
    pub server_name: Option<String>,
    /// The certificate was made by [`self_signed`]: dialing cannot check the other side, which made its own.
    pub self_signed: bool,
    /// A client certificate's names must lead to the address it comes from (peers, unless --peer-skip-client-san-verification).
    pub check_address: bool,
}

impl TlsSettings {
    fn names(&self) -> verify::AllowedNames {
        verify::AllowedNames { cns: self.allowed_cns.clone(), hostnames: self.allowed_hostnames.clone(), scope: self.scope.clone() }
    }
}

/// Why a TLS configuration cannot be made. The text names the file.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("cannot read {0}: {1}")]
    Read(PathBuf, #[source] std::io::Error),
    #[error("{0} holds no {1}")]
    Empty(PathBuf, &'static str),
    #[error("{0} does not hold a valid {1}: {2}")]
    Parse(PathBuf, &'static str, String),
    #[error("certificate {0} and key {1} do not match: {2}")]
    Pair(PathBuf, PathBuf, rustls::Error),
    #[error("cannot use certificate {0} with key {1}: {2}")]
    Unsupported(PathBuf, PathBuf, String),
    #[error("unexpected TLS cipher suite {0:?}")]
    Suite(String),
    #[error("this server supports none of the configured TLS cipher suites")]
    NoSuite,
    #[error("allowed common names and allowed host names are mutually exclusive")]
    Allowed,
    #[error("the TLS settings contradict each other: {0}")]
    Rules(String),
    #[error("cannot make a certificate: {0}")]
    SelfSigned(String),
}

impl TlsError {
    fn of_pair(cert: &Path, key: &Path, error: rustls::Error) -> Self {
        match error {
            rustls::Error::InconsistentKeys(_) => Self::Pair(cert.into(), key.into(), error),
            _ => Self::Unsupported(cert.into(), key.into(), quorate_client::trust::with_remedy(&error)),
        }
    }
}
