//! The dialing side: the newest good client configuration, and a dialer for http(s) and unix(s) URLs.

use std::future::Future;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper_util::rt::TokioIo;
use quorate_client::proxy::{self, Route};
use quorate_client::trust::identity;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio_rustls::TlsConnector;

use super::reloader::CertificateReloader;
use super::verify::{NoServerVerification, ServerRules};
use super::{TlsError, TlsSettings, material};
use crate::net::address::{Address, HostOrPath, keep_alive};
use crate::net::byte_counter::{ByteCounts, Metered};
use crate::net::tls_errors::in_the_fields_words;

/// Bounds connecting and the handshake together.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// A client configuration that follows its files, as [`super::ServerTls`] does.
pub struct ClientTls {
    follower: CertificateReloader<ClientConfig>,
}

impl ClientTls {
    /// Reads the files: authority from `trusted_ca` (or the system), certificate from `client_cert`/`client_key`, else `cert`/`key`, else none.
    pub fn load(settings: TlsSettings) -> Result<Arc<Self>, TlsError> {
        Ok(Arc::new(Self { follower: CertificateReloader::new(settings, build)? }))
    }

    /// The configuration for a handshake that starts at this moment.
    pub fn config(&self) -> Arc<ClientConfig> {
        self.follower.newest()
    }

    /// Speaks TLS on `stream` with the server at `host`.
    pub async fn connect<S>(&self, host: &str, stream: S) -> io::Result<tokio_rustls::client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = self.follower.settings.server_name.as_deref().filter(|n| !n.is_empty()).unwrap_or(host);
        let name = ServerName::try_from(name.to_owned()).map_err(|e| io::Error::new(io::ErrorKind::InvalidInput, e))?;
        TlsConnector::from(self.config()).connect(name, stream).await.map_err(in_the_fields_words)
    }
}

fn build(settings: &TlsSettings) -> Result<ClientConfig, TlsError> {
    let provider = material::provider(&settings.cipher_suites)?;
    let builder = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&material::versions(settings)?)
        .map_err(|e| TlsError::Rules(e.to_string()))?;
    let builder = if settings.self_signed {
        builder.dangerous().with_custom_certificate_verifier(Arc::new(NoServerVerification(provider)))
    } else {
        let roots = material::roots(settings.trusted_ca.as_deref())?;
        let inner = roots.into_server_verifier().map_err(|e| TlsError::Rules(e.to_string()))?;
        let rules = ServerRules { inner, names: settings.names() };
        builder.dangerous().with_custom_certificate_verifier(Arc::new(rules))
    };
    let (cert, key) = match (&settings.client_cert, &settings.client_key) {
        (Some(cert), Some(key)) => (cert, key),
        _ => (&settings.cert, &settings.key),
    };
    let mut config = if cert.as_os_str().is_empty() {
        builder.with_no_client_auth()
    } else {
        let (chain, der) = (material::certificates(cert)?, material::key(key)?);
        builder.with_client_cert_resolver(identity(chain, der).map_err(|e| TlsError::of_pair(cert, key, e))?)
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    // In a resumed session the server's certificate is not looked at.
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Connects to http, https, unix and unixs URLs; a tower service, so tonic's `Endpoint::connect_with_connector` takes it.
///
/// tonic refuses https URIs without its own TLS feature: give it the URL as `http://host:port` and say `secure` here.
#[derive(Clone)]
pub struct TlsDialer {
    place: HostOrPath,
    tls: Option<Arc<ClientTls>>,
    counts: Arc<ByteCounts>,
    from: Option<IpAddr>,
    route: Route,
    timeout: Duration,
}

/// A dialed stream, encrypted or not, counted.
pub type TlsConnection = TokioIo<Metered<Box<dyn Stream>>>;

#[doc(hidden)]
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

impl TlsDialer {
    /// A dialer of `address`; `tls` is used when the address asks for it, and must be there then.
    pub fn new(address: &Address, tls: Option<Arc<ClientTls>>, counts: Arc<ByteCounts>) -> Result<Self, TlsError> {
        if address.tls && tls.is_none() {
            return Err(TlsError::Rules(format!("{address} needs TLS, but no certificate or CA is configured for it")));
        }
        Ok(Self {
            place: address.place.clone(),
            tls: tls.filter(|_| address.tls),
            counts,
            from: None,
            route: Route::Client,
            timeout: DIAL_TIMEOUT,
        })
    }

    /// Makes this a dialer of a peer, from the local address `from`. With `None`, the kernel chooses it.
    pub fn for_peer(self, from: Option<IpAddr>) -> Self {
        Self { from, route: Route::Peer { is_tls: self.tls.is_some() }, ..self }
    }

    /// Raises the timeout of [`TlsDialer::dial`] to at least `timeout`.
    pub fn with_min_timeout(self, timeout: Duration) -> Self {
        Self { timeout: self.timeout.max(timeout), ..self }
    }

    /// Connects, by default within 5 s.
    pub async fn dial(&self) -> io::Result<TlsConnection> {
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "connecting took too long");
        let stream = tokio::time::timeout(self.timeout, self.open()).await.map_err(late)??;
        Ok(TokioIo::new(Metered::new(stream, self.counts.clone())))
    }

    async fn open(&self) -> io::Result<Box<dyn Stream>> {
        match &self.place {
            HostOrPath::Unix(path) => self.secure("localhost", UnixStream::connect(path).await?).await,
            HostOrPath::Tcp { host, port } => {
                let stream = proxy::connect(host, *port, self.from, self.route).await?;
                keep_alive(&stream)?;
                self.secure(host, stream).await
            }
        }
    }

    async fn secure<S: Stream + 'static>(&self, host: &str, stream: S) -> io::Result<Box<dyn Stream>> {
        match &self.tls {
            None => Ok(Box::new(stream)),
            Some(tls) => Ok(Box::new(tls.connect(host, stream).await?)),
        }
    }
}

impl tower::Service<Uri> for TlsDialer {
    type Response = TlsConnection;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<TlsConnection>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// The URI is tonic's idea of where we go; the dialer was told at birth.
    fn call(&mut self, _: Uri) -> Self::Future {
        let dialer = self.clone();
        Box::pin(async move { dialer.dial().await })
    }
}
