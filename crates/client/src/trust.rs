//! Verifies certificate chains against trusted certificates, by the rules of Go's `crypto/x509`.
//!
//! webpki uses only the name, key and name constraints of a trust anchor, and ignores the key usage
//! of every issuer. This module checks the remaining constraints (RFC 5280, sections 4.2.1.3 and
//! 4.2.1.9). A trusted certificate is also accepted as a leaf by exact match, whether or not it is a CA.

mod adapted;

use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{VerifierBuilderError, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, ExtendedKeyPurpose, OtherError, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter, VerifiedPath};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate, X509Version};
use x509_parser::public_key::PublicKey;

use self::adapted::{Adapted, OverOriginal};
use crate::certificate_names::{matches_host, subject_names};
use rustls_native_certs::load_certs_from_paths;
use std::env;

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));

/// The side of a TLS connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Client,
    Server,
}

/// Unlike webpki's own validator, this one accepts `anyExtendedKeyUsage`.
impl ExtendedKeyUsageValidator for Role {
    fn validate(&self, purposes: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        const ANY: &[usize] = &[2, 5, 29, 37, 0];
        let wanted = if *self == Self::Client { webpki::KeyUsage::CLIENT_AUTH_REPR } else { webpki::KeyUsage::SERVER_AUTH_REPR };
        let present =
            purposes.map(|purpose| purpose.map(|id: KeyPurposeId<'_>| id.to_decoded_oid())).collect::<Result<Vec<_>, _>>()?;
        if present.is_empty() || present.iter().any(|purpose| purpose == wanted || purpose == ANY) {
            return Ok(());
        }
        let required = if *self == Self::Client { webpki::KeyUsage::client_auth() } else { webpki::KeyUsage::server_auth() };
        Err(webpki::Error::RequiredEkuNotFoundContext(webpki::RequiredEkuNotFoundContext { required, present }))
    }
}

/// The errors for certificates that Go accepts, each with its remedy.
const REMEDIES: [(&str, &str); 4] = [
    ("NameConstraintViolation", "the names must satisfy the CA's constraints, and only DNS and IP constraints are supported"),
    ("MalformedDnsIdentifier", "below a CA with DNS constraints, a wildcard needs two further labels"),
    ("BadSignature", "if a key in the chain is RSA with fewer than 2048 bits, replace it"),
    ("failed to parse private key", "use RSA with 2048 to 8192 bits and two primes, P-256, P-384, P-521 or Ed25519"),
];

/// Returns the text of a TLS error, followed by its remedy if one is known.
pub fn with_remedy(error: &dyn std::fmt::Display) -> String {
    let text = error.to_string();
    REMEDIES.iter().find(|(name, _)| text.contains(name)).map(|(_, remedy)| format!("{text}; {remedy}")).unwrap_or(text)
}

/// Returns the form of `leaf` from which rustls can read the key and the names. Its signature is void.
pub fn readable<'a>(leaf: &'a CertificateDer<'_>) -> CertificateDer<'a> {
    Adapted::new(leaf, true).der
}

/// Returns the certificate that one side of a connection presents. Fails if `key` is unusable, or not the leaf's.
pub fn identity(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<Arc<SingleCertAndKey>, rustls::Error> {
    let leaf = chain.first().map(|leaf| readable(leaf).into_owned());
    let key = CertifiedKey::from_der(leaf.into_iter().collect(), key, &PROVIDER)?.key;
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

/// A set of trusted CAs and pinned leaf certificates.
#[derive(Clone, Debug)]
pub struct TrustStore {
    anchors: Arc<RootCertStore>,
    /// The certificate of each anchor, in the same order.
    certificates: Vec<CertificateDer<'static>>,
}

impl Default for TrustStore {
    fn default() -> Self {
        Self { anchors: Arc::new(RootCertStore::empty()), certificates: Vec::new() }
    }
}

impl TrustStore {
    pub fn is_empty(&self) -> bool {
        self.certificates.is_empty()
    }

    /// Returns the CAs of `SSL_CERT_FILE`, or else of the system's bundle, and those of `SSL_CERT_DIR`. Skips invalid ones.
    pub fn system() -> Self {
        let file = env::var_os("SSL_CERT_FILE").filter(|file| !file.is_empty()).map(Into::into);
        let mut certificates = load_certs_from_paths(file.or_else(|| openssl_probe::probe().cert_file).as_deref(), None).certs;
        for directory in env::var_os("SSL_CERT_DIR").iter().flat_map(env::split_paths) {
            certificates.extend(load_certs_from_paths(None, Some(&directory)).certs);
        }
        let mut store = Self::default();
        certificates.into_iter().for_each(|certificate| drop(store.add(certificate)));
        store
    }

    /// Trusts `certificate`. Fails if it is malformed.
    pub fn add(&mut self, certificate: CertificateDer<'static>) -> Result<(), rustls::Error> {
        Arc::make_mut(&mut self.anchors).add(certificate.clone())?;
        self.certificates.push(certificate);
        Ok(())
    }

    /// Returns the anchors without their constraints. A rustls verifier built from them accepts too
    /// much, so it must not replace [`TrustStore::verify`].
    pub fn unconstrained_anchors(&self) -> Arc<RootCertStore> {
        self.anchors.clone()
    }

    /// Checks that `leaf` is pinned, or has a valid chain to a trusted CA. Does not check host names.
    pub fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        if self.certificates.iter().any(|trusted| trusted == leaf) {
            return Ok(check_use(&parse(leaf)?, role, now)?);
        }
        // webpki tries the next path after a rejection, but cannot return the reason.
        let rejection = std::cell::Cell::new(None);
        let check_path = |path: &VerifiedPath<'_>| {
            self.check_issuers(leaf, path, role, now).map_err(|error| {
                rejection.set(Some(error));
                webpki::Error::UnknownIssuer
            })
        };
        let issuers = intermediates.iter().map(|issuer| Adapted::new(issuer, false));
        let chain: Vec<_> = std::iter::once(Adapted::new(leaf, true)).chain(issuers).collect();
        // webpki ignores policies, which Go enforces under such a constraint.
        let constrains_policies = |certificate: &Adapted<'_>| {
            parse(&certificate.der).is_ok_and(|certificate| !matches!(certificate.policy_constraints(), Ok(None)))
        };
        if chain.iter().any(Adapted::is_changed) && chain.iter().any(constrains_policies) {
            return Err(other("policy constraints are not supported").into());
        }
        let intermediates: Vec<CertificateDer<'_>> = chain[1..].iter().map(|issuer| issuer.der.as_ref().into()).collect();
        let algorithms = PROVIDER.signature_verification_algorithms.all.iter();
        let algorithms: Vec<_> = algorithms.map(|&algorithm| OverOriginal { algorithm, chain: &chain }).collect();
        let algorithms: Vec<_> = algorithms.iter().map(|algorithm| algorithm as &dyn SignatureVerificationAlgorithm).collect();
        let verified = EndEntityCert::try_from(&chain[0].der).and_then(|leaf| {
            leaf.verify_for_usage(&algorithms, &self.anchors.roots, &intermediates, now, role, None, Some(&check_path)).map(drop)
        });
        verified.map_err(|error| rejection.take().unwrap_or_else(|| with_alert(error)).into())
    }

    /// Returns why a trusted CA may have issued certificates that Go accepts and [`Self::verify`] rejects.
    /// With `true`, it rejects all that this CA has issued.
    pub fn unsupported_issuers(&self) -> impl Iterator<Item = (String, bool)> {
        self.certificates.iter().filter_map(|der| {
            let issuer = parse(der).ok()?;
            let describe = |what: &str, rejects_all| Some((format!("the CA {} has {what}", issuer.subject()), rejects_all));
            if matches!(issuer.public_key().parsed(), Ok(PublicKey::RSA(key)) if key.key_size() < 2048) {
                return describe("an RSA key below 2048 bits", true);
            }
            let constraints = issuer.name_constraints().ok()??.value;
            let names = || constraints.permitted_subtrees.iter().chain(&constraints.excluded_subtrees).flatten();
            if names().any(|name| matches!(name.base, GeneralName::DirectoryName(_))) {
                return describe("a directory name constraint", true);
            }
            names().find(|name| matches!(name.base, GeneralName::URI(_) | GeneralName::RFC822Name(_)))?;
            describe("a URI or email constraint", false)
        })
    }

    fn check_issuers(
        &self,
        leaf: &CertificateDer<'_>,
        path: &VerifiedPath<'_>,
        role: Role,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let leaf = parse(leaf)?;
        // Compares addresses, because a renewed CA has an equal anchor but other constraints.
        let index = self.anchors.roots.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let root = &self.certificates[index.ok_or(CertificateError::UnknownIssuer)?];
        let issuers = path.intermediate_certificates().map(|issuer| issuer.der()).chain([root.as_ref().into()]);
        for (issuer, intermediates_below) in issuers.zip(0..) {
            let issuer = parse(&issuer)?;
            if is_same_subject(&leaf, &issuer) {
                return Err(CertificateError::UnknownIssuer);
            }
            check_can_issue(&issuer, intermediates_below)
                .and_then(|()| check_use(&issuer, role, now))
                .map_err(|reason| other(format!("the issuer {} cannot sign this certificate: {reason}", issuer.subject())))?;
        }
        Ok(())
    }

    /// Returns a verifier of servers' chains and host names. Fails if the store is empty.
    pub fn into_server_verifier(self) -> Result<Arc<dyn ServerCertVerifier>, VerifierBuilderError> {
        let standard = WebPkiServerVerifier::builder_with_provider(self.anchors.clone(), PROVIDER.clone()).build()?;
        Ok(Arc::new(ServerVerifier { trusted: self, standard }))
    }
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, CertificateError> {
    X509Certificate::from_der(der).map(|(_, certificate)| certificate).map_err(|_| CertificateError::BadEncoding)
}

fn other(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> CertificateError {
    CertificateError::Other(OtherError(error.into().into()))
}

/// Converts `error`, so that rustls sends the usual alert for it.
fn with_alert(error: webpki::Error) -> CertificateError {
    let purpose = |oid: Vec<usize>| match &oid[..] {
        webpki::KeyUsage::CLIENT_AUTH_REPR => ExtendedKeyPurpose::ClientAuth,
        webpki::KeyUsage::SERVER_AUTH_REPR => ExtendedKeyPurpose::ServerAuth,
        _ => ExtendedKeyPurpose::Other(oid),
    };
    match error {
        webpki::Error::BadDer | webpki::Error::BadDerTime | webpki::Error::TrailingData(_) => CertificateError::BadEncoding,
        webpki::Error::CertNotValidYet { time, not_before } => CertificateError::NotValidYetContext { time, not_before },
        webpki::Error::CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
        webpki::Error::InvalidCertValidity => CertificateError::Expired,
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        webpki::Error::RequiredEkuNotFoundContext(usage) => CertificateError::InvalidPurposeContext {
            required: purpose(usage.required.oid_values().collect()),
            presented: usage.present.into_iter().map(purpose).collect(),
        },
        error => other(error),
    }
}

/// Go takes two certificates with the same subject, key and alternative names for a loop in the chain.
fn is_same_subject(one: &X509Certificate<'_>, other: &X509Certificate<'_>) -> bool {
    one.subject().as_raw() == other.subject().as_raw()
        && one.public_key().raw == other.public_key().raw
        && one.subject_alternative_name().ok().flatten().map(|names| names.value)
            == other.subject_alternative_name().ok().flatten().map(|names| names.value)
}

/// Checks the basic constraints and the key usage of `issuer`.
fn check_can_issue(issuer: &X509Certificate<'_>, intermediates_below: u32) -> Result<(), CertificateError> {
    let constraints = issuer.basic_constraints().map_err(other)?.map(|extension| extension.value);
    // Only version 3 has extensions.
    let is_ca = constraints.map_or(issuer.version() != X509Version::V3, |constraints| constraints.ca);
    if !is_ca {
        return Err(other(webpki::Error::EndEntityUsedAsCa));
    }
    if constraints.and_then(|constraints| constraints.path_len_constraint).is_some_and(|max| intermediates_below > max) {
        return Err(other(webpki::Error::PathLenConstraintViolated));
    }
    if issuer.key_usage().map_err(other)?.is_some_and(|usage| usage.value.flags != 0 && !usage.value.key_cert_sign()) {
        return Err(other("its key usage lacks keyCertSign"));
    }
    Ok(())
}

/// Checks the validity period, the critical extensions and the extended key usage of `certificate`.
fn check_use(certificate: &X509Certificate<'_>, role: Role, now: UnixTime) -> Result<(), CertificateError> {
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < certificate.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > certificate.validity().not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    if certificate.extensions().iter().any(|extension| extension.critical && extension.parsed_extension().unsupported()) {
        return Err(CertificateError::UnhandledCriticalExtension);
    }
    let usage = certificate.extended_key_usage().map_err(other)?.map(|extension| extension.value);
    let allows_role =
        usage.is_none_or(|usage| usage.any || if role == Role::Client { usage.client_auth } else { usage.server_auth });
    if allows_role { Ok(()) } else { Err(CertificateError::InvalidPurpose) }
}

#[derive(Debug)]
struct ServerVerifier {
    trusted: TrustStore,
    /// Checks handshake signatures.
    standard: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.trusted.verify(leaf, intermediates, Role::Server, now)?;
        // webpki rejects a wildcard with only one further label, such as `*.etcd`.
        if !subject_names(leaf).is_ok_and(|(names, ips)| matches_host(&names, &ips, &name.to_str())) {
            verify_server_name(&ParsedCertificate::try_from(&readable(leaf))?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.standard.verify_tls12_signature(message, &readable(certificate), signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.standard.verify_tls13_signature(message, &readable(certificate), signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}
