//! Who may connect: the checks that go beyond "signed by an authority we trust".

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;

use super::reloader::CertificateReloader;
use quorate_client::certificate_names::{common_name, matches_host, subject_names};
use quorate_client::trust::{Role, TrustStore, readable};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::lookup::Lookup;
use super::material::serial;
use crate::net::tls_errors::name_not_allowed;

/// A refusal rustls has no name for, carried to the log.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Refused(String);

fn refused(why: String) -> Error {
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(Refused(why)))))
}

/// Checks a client's chain, then revocation, common name and host name.
#[derive(Debug)]
pub(super) struct ClientRules {
    pub(super) trusted: TrustStore,
    /// Checks handshake signatures.
    pub(super) inner: Arc<dyn ClientCertVerifier>,
    pub(super) revoked: CertificateReloader<HashSet<Vec<u8>>>,
    pub(super) names: AllowedNames,
}

/// Who is let pass of those whom an authority vouches for.
#[derive(Clone, Debug, Default)]
pub(super) struct AllowedNames {
    pub(super) cns: Vec<String>,
    /// Host names, addresses or wildcards as they were written.
    pub(super) hostnames: Vec<String>,
    /// This cluster's domain, as [`cluster_domain`] returns it.
    pub(super) scope: Option<String>,
}

impl AllowedNames {
    fn check(&self, leaf: &CertificateDer<'_>) -> Result<(), Error> {
        let cn = common_name(leaf);
        if !self.cns.is_empty() && !self.cns.contains(&cn) {
            return Err(name_not_allowed(vec![cn]));
        }
        if !self.hostnames.is_empty() {
            let (names, ips) = subject_names(leaf).map_err(refused)?;
            if !self.hostnames.iter().any(|allowed| matches_host(&names, &ips, allowed)) {
                return Err(name_not_allowed(names.into_iter().chain(ips.iter().map(IpAddr::to_string)).collect()));
            }
        }
        if let Some(scope) = &self.scope {
            let (names, _) = subject_names(leaf).map_err(refused)?;
            if let Some(other) =
                names.iter().filter_map(|name| cluster_domain(name)).find(|domain| !domain.eq_ignore_ascii_case(scope))
            {
                return Err(refused(format!(
                    "the certificate was issued for the cluster {other}, and this is {scope} (--cert-scope)"
                )));
            }
        }
        Ok(())
    }
}

/// Returns `NAME-peer.NAMESPACE.svc` if `name` marks a certificate that the operator requested for that cluster.
fn cluster_domain(name: &str) -> Option<&str> {
    let domain = name.strip_prefix("*.").or_else(|| name.strip_prefix("client."))?;
    matches!(domain.split('.').collect::<Vec<_>>()[..], [service, _, "svc"] if service.ends_with("-peer")).then_some(domain)
}

impl ClientCertVerifier for ClientRules {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trusted.verify(leaf, chain, Role::Client, now)?;
        // As in etcd, a CRL that cannot be read rejects every certificate.
        let revoked = self.revoked.valid().map_err(refused)?;
        if !revoked.is_empty() {
            for cert in std::iter::once(leaf).chain(chain) {
                let number = serial(parse(cert)?.raw_serial());
                if revoked.contains(&number) {
                    let hex: String = number.iter().map(|b| format!("{b:02x}")).collect();
                    return Err(refused(format!("certificate serial {hex} revoked")));
                }
            }
        }
        self.names.check(leaf)?;
        Ok(ClientCertVerified::assertion())
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        d: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(m, &readable(c), d)
    }

    fn verify_tls13_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        d: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(m, &readable(c), d)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// The authority and name check of `inner`, then whether the server is one of those who are let pass: peers that are dialed must be those who may
/// dial, as in etcd.
#[derive(Debug)]
pub(super) struct ServerRules {
    pub(super) inner: Arc<dyn ServerCertVerifier>,
    pub(super) names: AllowedNames,
}

impl ServerCertVerifier for ServerRules {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.inner.verify_server_cert(leaf, chain, name, ocsp, now)?;
        self.names.check(leaf)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        d: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(m, c, d)
    }

    fn verify_tls13_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        d: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(m, c, d)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// Believes any server: members that made their own certificates have no authority in common. The traffic is still encrypted. Whoever can show
/// any certificate can sign for it as well, so signatures are not looked at.
#[derive(Debug)]
pub(super) struct NoServerVerification(pub(super) Arc<CryptoProvider>);

impl ServerCertVerifier for NoServerVerification {
    fn verify_server_cert(
        &self,
        _leaf: &CertificateDer<'_>,
        _chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

fn parse<'a>(cert: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    X509Certificate::from_der(cert).map(|(_, c)| c).map_err(|_| Error::InvalidCertificate(CertificateError::BadEncoding))
}

/// Whether the certificate's names lead to `remote`, as etcd asks of peers: an IP in it equals the address, the address is known by a DNS name
/// in it, or such a name resolves to the address.
///
/// A certificate without names passes, as in etcd. A wildcard name passes too: etcd wants the address to be known by a name under it, which
/// many clusters' DNS cannot answer; the authority's signature has been checked by then.
pub(in crate::net) async fn leads_to(cert: &CertificateDer<'_>, remote: IpAddr, lookup: Lookup) -> Result<(), String> {
    let (names, ips) = subject_names(cert)?;
    let remote = remote.to_canonical();
    if (ips.is_empty() && names.is_empty()) || ips.contains(&remote) || names.iter().any(|n| n.starts_with("*.")) {
        return Ok(());
    }
    if names.is_empty() {
        let valid: Vec<String> = ips.iter().map(IpAddr::to_string).collect();
        return Err(format!("x509: certificate is valid for {}, not {remote}", valid.join(", ")));
    }
    if lookup.agrees(&names, remote).await {
        return Ok(());
    }
    Err(format!(
        "tls: \"{remote}\" does not match any of DNSNames {names:?} or IPs {ips:?}, looked up in both directions; \
         --peer-skip-client-san-verification leaves this check out"
    ))
}
