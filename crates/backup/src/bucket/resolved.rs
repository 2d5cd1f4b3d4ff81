//! The result of resolving one service's settings.

use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;

use super::environment::Setting;

/// The validated settings of one service.
pub(crate) struct Settings {
    pub(super) builder: Builder,
    /// `None` selects the provider's own service.
    pub(super) endpoint: Option<String>,
    /// The credentials and options that `object_store` validates further.
    pub(super) variables: Vec<Setting>,
    /// `None` trusts only the system's certificates.
    pub(super) tls: Option<rustls::ClientConfig>,
}

impl Settings {
    pub(super) fn new<K>(builder: Builder, endpoint: Option<String>, variables: Vec<(K, Setting)>) -> Self {
        Self { builder, endpoint, variables: variables.into_iter().map(|(_, variable)| variable).collect(), tls: None }
    }

    /// Returns true if the store's requests use no TLS.
    pub(super) fn is_plaintext(&self) -> bool {
        self.endpoint.as_ref().is_some_and(|url| url.starts_with("http://"))
    }
}

pub(super) enum Builder {
    S3(Box<AmazonS3Builder>),
    Gcs(Box<GoogleCloudStorageBuilder>),
    Azure(Box<MicrosoftAzureBuilder>),
}
