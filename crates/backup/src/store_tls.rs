//! Connects to an object store that has its own CA or a pinned certificate.
//!
//! The default connector of `object_store` lets every added certificate issue others, and takes no
//! custom verifier.

use std::sync::Arc;
use std::time::Duration;

use object_store::client::{HttpClient, HttpConnector, ReqwestConnector};
use object_store::{ClientConfigKey, ClientOptions};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::Error;

/// Holds PEM certificates that are trusted in addition to the system's.
const CA_VARIABLE: &str = "QUORATE_STORE_CA";
/// The defaults of `object_store`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct StoreConnector(Option<ClientConfig>);

impl StoreConnector {
    /// Reads [`CA_VARIABLE`]. Fails if it is set but holds no valid certificates.
    pub(super) fn from_env() -> Result<Self, Error> {
        let pem = std::env::var_os(CA_VARIABLE).filter(|pem| !pem.is_empty());
        let config = pem.map(|pem| tls_config(pem.as_encoded_bytes())).transpose();
        config.map(Self).map_err(|error| Error::Authorities(error.to_string()))
    }
}

fn tls_config(pem: &[u8]) -> Result<ClientConfig, Box<dyn std::error::Error>> {
    let certificates = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>()?;
    if certificates.is_empty() {
        return Err("there is no certificate in it".into());
    }
    let mut trusted = quorate_client::system_trust_store();
    certificates.into_iter().try_for_each(|certificate| trusted.add(certificate))?;
    Ok(ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(trusted.into_server_verifier()?)
        .with_no_client_auth())
}

impl HttpConnector for StoreConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let Some(tls) = &self.0 else { return ReqwestConnector::default().connect(options) };
        let mut builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.clone())
            .https_only(options.get_config_value(&ClientConfigKey::AllowHttp).as_deref() != Some("true"))
            .http1_only()
            .user_agent(concat!("quorate-operator/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT);
        if options.get_config_value(&ClientConfigKey::Timeout).is_some() {
            builder = builder.timeout(REQUEST_TIMEOUT);
        }
        // Transparent decompression would hide the size of an object.
        let client = builder.no_gzip().no_brotli().no_zstd().no_deflate().build();
        client.map(HttpClient::new).map_err(|error| object_store::Error::Generic { store: "HTTP client", source: error.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bundle_needs_at_least_one_certificate() {
        let one = || rcgen::generate_simple_self_signed(["s3.example".to_string()]).unwrap().cert.pem();
        assert!(tls_config(format!("{}{}", one(), one()).as_bytes()).is_ok());
        assert!(tls_config(b"nonsense").is_err());
    }
}
