//! Reads the certificates that vouch for a store in addition to the system's.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::StoreFlags;
use super::environment::Environment;
use crate::Error;
use crate::terms::term;

/// Holds PEM text or a path.
const CA_VARIABLE: &str = "QUORATE_STORE_CA";
/// Holds a path, and applies only to S3.
const AWS_VARIABLE: &str = "AWS_CA_BUNDLE";

type AnyError = Box<dyn std::error::Error>;

/// Returns the value of [`CA_VARIABLE`] if it is not a path.
fn pem_text(environment: &Environment) -> Result<Option<String>, Error> {
    let value = environment.untrimmed(CA_VARIABLE)?.map(|variable| variable.value);
    Ok(value.filter(|value| value.contains("-----BEGIN") || value.trim().contains(char::is_control)))
}

/// Returns the CA files, each with the variable that names it.
pub(super) fn files(flags: &StoreFlags, environment: &Environment) -> Vec<(&'static str, PathBuf)> {
    let variables = [(CA_VARIABLE, matches!(pem_text(environment), Ok(None))), (AWS_VARIABLE, flags.bucket.is_some())];
    variables.into_iter().filter(|(_, is_path)| *is_path).filter_map(|(name, _)| Some((name, environment.path(name)?))).collect()
}

/// Returns the TLS settings, or `None` if only the system's certificates are trusted.
///
/// Skips an unusable [`AWS_VARIABLE`] if the store `is_plaintext`, because it may be set for other programs.
pub(super) fn tls_config(flags: &StoreFlags, environment: &Environment, is_plaintext: bool) -> Result<Option<ClientConfig>, Error> {
    let invalid = |setting: String| move |error: AnyError| Error::Authorities { setting, reason: error.to_string() };
    let shown = |variable| if variable == CA_VARIABLE { term(variable, "the entry ca.crt of its Secret") } else { variable };
    let mut certificates = Vec::new();
    if let Some(text) = pem_text(environment)? {
        certificates.extend(parse(text.into()).map_err(invalid(shown(CA_VARIABLE).into()))?);
    }
    if flags.bucket.is_some() && !is_plaintext {
        // `files` omits a malformed value.
        environment.get(AWS_VARIABLE)?;
    }
    for (variable, path) in files(flags, environment) {
        let read = std::fs::read(&path).map_err(AnyError::from).and_then(parse);
        if read.is_err() && is_plaintext && variable == AWS_VARIABLE {
            continue;
        }
        certificates.extend(read.map_err(invalid(format!("{}: {}", shown(variable), path.display())))?);
    }
    if certificates.is_empty() {
        return Ok(None);
    }
    trust(certificates).map(Some).map_err(invalid("the trusted certificates".into()))
}

fn parse(pem: Vec<u8>) -> Result<Vec<CertificateDer<'static>>, AnyError> {
    let certificates = CertificateDer::pem_slice_iter(&quorate_cli::text::decode_pem(&pem)).collect::<Result<Vec<_>, _>>()?;
    if certificates.is_empty() {
        return Err("there is no PEM certificate in it".into());
    }
    let mut anchors = rustls::RootCertStore::empty();
    certificates.iter().try_for_each(|certificate| anchors.add(certificate.clone()))?;
    Ok(certificates)
}

/// Uses the client crate's verifier, because reqwest's lets a pinned certificate issue others.
fn trust(certificates: Vec<CertificateDer<'static>>) -> Result<ClientConfig, AnyError> {
    let mut trusted = quorate_client::trust::TrustStore::system();
    certificates.into_iter().try_for_each(|certificate| trusted.add(certificate))?;
    Ok(ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(trusted.into_server_verifier()?)
        .with_no_client_auth())
}
