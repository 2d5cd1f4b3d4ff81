//! Creates the HTTP clients for a store and for its credentials.
//!
//! The default connector of `object_store` takes no certificate verifier, and has its own rules for `NO_PROXY`.

use std::time::Duration;

use object_store::client::{HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService};
use object_store::{ClientConfigKey, ClientOptions};
use reqwest::{Proxy, Url};
use rustls::ClientConfig;

use crate::proxy::proxy_for;

/// The defaults of `object_store`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const METADATA_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Holds the TLS settings, unless they are the system's.
#[derive(Debug)]
pub(super) struct StoreConnector(pub Option<ClientConfig>);

impl HttpConnector for StoreConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let option = |key| options.get_config_value(&key);
        let fixed_proxy = option(ClientConfigKey::ProxyUrl);
        let is_metadata = option(ClientConfigKey::ConnectTimeout).as_deref() == Some("1s");
        let mut builder = reqwest::Client::builder()
            .proxy(Proxy::custom(move |url| fixed_proxy.clone().or_else(|| Some(proxy_for(url)?.1))))
            .https_only(option(ClientConfigKey::AllowHttp).as_deref() != Some("true"))
            .http1_only()
            .user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(if is_metadata { METADATA_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT });
        if let Some(tls) = &self.0 {
            builder = builder.tls_backend_preconfigured(tls.clone());
        }
        if option(ClientConfigKey::Timeout).is_some() {
            builder = builder.timeout(REQUEST_TIMEOUT);
        }
        // Transparent decompression would hide the size of an object.
        let client = builder.no_gzip().no_brotli().no_zstd().no_deflate().build();
        let client = client.map_err(|error| object_store::Error::Generic { store: "HTTP client", source: error.into() })?;
        Ok(HttpClient::new(StoreClient(client)))
    }
}

/// Names the target of a failed request, which `object_store` omits if the query holds a secret.
#[derive(Debug, thiserror::Error)]
#[error("Error performing {method} {target} - {source}")]
struct RequestFailure {
    method: http::Method,
    target: String,
    source: HttpError,
}

#[derive(Debug)]
struct StoreClient(reqwest::Client);

#[async_trait::async_trait]
impl HttpService for StoreClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let url = Url::parse(&request.uri().to_string()).map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, error))?;
        // reqwest would ignore an invalid proxy, and connect directly.
        if let Some((variable, proxy)) = proxy_for(&url)
            && !Url::parse(&proxy).is_ok_and(|proxy| ["http", "https"].contains(&proxy.scheme()))
        {
            // The URL may hold a password, so the error omits it.
            let reason = format!("{variable} is not an http:// or https:// URL");
            return Err(HttpError::new_boxed(HttpErrorKind::InvalidRequest, reason.into()));
        }
        let method = request.method().clone();
        self.0.call(request).await.map_err(|source| {
            let target = format!("{}{}", url.origin().ascii_serialization(), url.path());
            HttpError::new(source.kind(), RequestFailure { method, target, source })
        })
    }
}
