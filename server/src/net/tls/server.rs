//! The accepting side: the newest good server configuration.

use std::sync::Arc;

use quorate_client::trust::identity;
use rustls::ServerConfig;
use rustls::crypto::CryptoProvider;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};

use super::lookup::Lookup;
use super::material;
use super::reloader::CertificateReloader;
use super::verify::ClientRules;
use super::{TlsError, TlsSettings, Validity};

/// What was made of the files.
struct Loaded {
    config: Arc<ServerConfig>,
    validity: Option<Validity>,
    #[cfg(test)]
    rules: Option<Arc<ClientRules>>,
}

/// A configuration that follows its files. Cheap to ask, safe to share.
pub struct ServerTls {
    follower: CertificateReloader<Loaded>,
    /// Tells whether a peer's names lead to where it comes from.
    pub(in crate::net) lookup: Lookup,
}

impl ServerTls {
    /// Reads the files; an error here should stop the start.
    pub fn load(settings: TlsSettings) -> Result<Arc<Self>, TlsError> {
        Self::load_with(settings, Lookup::SYSTEM)
    }

    pub(in crate::net) fn load_with(settings: TlsSettings, lookup: Lookup) -> Result<Arc<Self>, TlsError> {
        if !settings.allowed_cns.is_empty() && !settings.allowed_hostnames.is_empty() {
            return Err(TlsError::Allowed);
        }
        Ok(Arc::new(Self { follower: CertificateReloader::new(settings, build)?, lookup }))
    }

    /// The configuration for a handshake that starts at this moment.
    pub fn config(&self) -> Arc<ServerConfig> {
        self.follower.newest().config.clone()
    }

    /// How long the certificate that is shown holds.
    pub fn validity(&self) -> Option<Validity> {
        self.follower.newest().validity
    }

    /// What this configuration is made from.
    pub fn settings(&self) -> &TlsSettings {
        &self.follower.settings
    }

    #[cfg(test)]
    pub(in crate::net) fn check_now(&self) {
        self.follower.check();
        self.follower.newest().rules.iter().for_each(|rules| rules.revoked.check());
    }
}

fn build(settings: &TlsSettings) -> Result<Loaded, TlsError> {
    let provider = material::provider(&settings.cipher_suites)?;
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&material::versions(settings)?)
        .map_err(|e| TlsError::Rules(e.to_string()))?;
    let asks = settings.require_client_cert || settings.trusted_ca.is_some();
    let rules = asks.then(|| rules(settings, provider)).transpose()?;
    let builder = match &rules {
        Some(rules) => builder.with_client_cert_verifier(rules.clone()),
        None => builder.with_no_client_auth(),
    };
    let (chain, key) = (material::certificates(&settings.cert)?, material::key(&settings.key)?);
    let validity = Validity::of(&chain);
    let identity = identity(chain, key).map_err(|e| TlsError::of_pair(&settings.cert, &settings.key, e))?;
    let mut config = builder.with_cert_resolver(identity);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    if asks {
        // A resumed session takes over the certificate of its first connection, and no rule is asked again, not even its end.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(Loaded {
        config: Arc::new(config),
        validity,
        #[cfg(test)]
        rules,
    })
}

fn rules(settings: &TlsSettings, provider: Arc<CryptoProvider>) -> Result<Arc<ClientRules>, TlsError> {
    let trusted = material::roots(settings.trusted_ca.as_deref())?;
    let inner = WebPkiClientVerifier::builder_with_provider(trusted.unconstrained_anchors(), provider)
        .build()
        .map_err(|e| TlsError::Rules(e.to_string()))?;
    // The CRL has its own reloader, so that an invalid certificate or key does not delay a revocation.
    let read_crl = |settings: &TlsSettings| Ok(settings.crl.as_deref().map(material::revoked).transpose()?.unwrap_or_default());
    let revoked = CertificateReloader::watching(settings.clone(), settings.crl.iter().cloned().collect(), read_crl)?;
    Ok(Arc::new(ClientRules { inner, trusted, revoked, names: settings.names() }))
}
