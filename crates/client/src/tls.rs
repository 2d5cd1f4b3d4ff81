//! The client's half of TLS.
//!
//! In: [`TlsConfig`]. Out: a rustls configuration that offers h2 only, unless its user changes that. It is built anew for each
//! connection, because the files behind it may have been renewed since the last one; connections are rare.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};

use crate::config::{Pem, TlsConfig};
use crate::error::{Error, Result, system_text};
use crate::trust::{Role, TrustStore, identity, with_remedy};

/// Reads the PEM sources and makes the configuration. Errors name the source that could not be used.
pub(crate) fn client_config(settings: &TlsConfig) -> Result<ClientConfig> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| Error::Config(format!("tls versions: {error}")))?;
    let builder = if settings.insecure_skip_verify {
        builder.dangerous().with_custom_certificate_verifier(Arc::new(NoServerVerification(provider)))
    } else {
        let trusted = match &settings.authorities {
            Some(pem) => authorities(pem)?,
            None => TrustStore::system(),
        };
        let verifier = trusted.into_server_verifier().map_err(|error| Error::Config(format!("authorities: {error}")))?;
        builder.dangerous().with_custom_certificate_verifier(verifier)
    };
    let mut config = match &settings.identity {
        Some((chain, key)) => {
            builder.with_client_cert_resolver(identity(certificates(chain)?, private_key(key)?).map_err(|error| {
                Error::Config(format!("client certificate {chain:?} with key {key:?}: {}", with_remedy(&error)))
            })?)
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    // In a resumed session the server's certificate is not looked at, not even its end.
    config.resumption = Resumption::disabled();
    Ok(config)
}

impl TlsConfig {
    /// Returns why a Quorate member would reject the client's certificate, if `authorities` have issued it.
    pub fn identity_problem(&self) -> Option<String> {
        let (chain, trusted) = (certificates(&self.identity.as_ref()?.0).ok()?, authorities(self.authorities.as_ref()?).ok()?);
        let error = trusted.verify(&chain[0], &chain[1..], Role::Client, UnixTime::now()).err()?;
        // The members may trust other CAs for their clients, so only errors of a chain with valid signatures count.
        matches!(error, rustls::Error::InvalidCertificate(CertificateError::Other(_))).then(|| with_remedy(&error))
    }
}

fn authorities(pem: &Pem) -> Result<TrustStore> {
    let mut roots = TrustStore::default();
    for certificate in certificates(pem)? {
        roots.add(certificate).map_err(|error| Error::Config(format!("CA certificate in {pem:?}: {error}")))?;
    }
    Ok(roots)
}

fn certificates(pem: &Pem) -> Result<Vec<CertificateDer<'static>>> {
    let text = read(pem)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
    let found = found.map_err(|error| Error::Config(format!("certificate {pem:?}: {error}")))?;
    if found.is_empty() {
        return Err(Error::Config(format!("certificate {pem:?}: no certificate in it")));
    }
    Ok(found)
}

fn private_key(pem: &Pem) -> Result<PrivateKeyDer<'static>> {
    PrivateKeyDer::from_pem_slice(&read(pem)?).map_err(|error| Error::Config(format!("private key {pem:?}: {error}")))
}

fn read(pem: &Pem) -> Result<Vec<u8>> {
    let bytes = match pem {
        Pem::File(path) => {
            &std::fs::read(path).map_err(|error| Error::Config(format!("open {}: {}", path.display(), system_text(&error))))?
        }
        Pem::Text(text) => text,
    };
    Ok(quorate_cli::text::decode_pem(bytes))
}

/// Takes any certificate. Whoever can show any can also sign for it, so signatures are not looked at either.
#[derive(Debug)]
struct NoServerVerification(Arc<CryptoProvider>);

impl ServerCertVerifier for NoServerVerification {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
