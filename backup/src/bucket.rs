//! Where backups are: the kept library for object stores, opened by the agent's flags in the dialect that each service speaks.
//!
//! In: flags and, for credentials, the environment that the pod gives. Nothing is asked of a service here.

mod location;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::multipart::MultipartStore;
use object_store::{ClientOptions, ObjectStore, RetryConfig};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::store_tls::StoreConnector;
use super::{Error, io};
pub use location::resolve_location;

/// Where a bucket's name is in its URL.
#[derive(JsonSchema, Serialize, Deserialize, ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Addressing {
    Path,
    VirtualHost,
}

/// What an upload is checked by.
#[derive(JsonSchema, Serialize, Deserialize, ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Checksum {
    SHA256,
    None,
}

/// Where backups are, as the pod's flags say. Credentials come from the environment.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct StoreFlags {
    /// Local directory that holds the store
    #[arg(long, value_name = "DIR")]
    pub folder: Option<PathBuf>,
    /// Name of the S3 bucket
    #[arg(long, conflicts_with = "folder", value_name = "NAME")]
    pub bucket: Option<String>,
    /// The S3 bucket's region; default: AWS_REGION, AWS_DEFAULT_REGION or us-east-1
    #[arg(long, value_name = "NAME")]
    pub region: Option<String>,
    /// URL of the S3 service
    #[arg(long, value_name = "URL")]
    pub s3_endpoint: Option<String>,
    /// S3 addressing style; default: path
    #[arg(long, value_name = "STYLE")]
    pub s3_addressing: Option<Addressing>,
    /// Checksum to send with uploads; default: sha256 for Amazon's own service, none for others
    #[arg(long, value_name = "KIND")]
    pub s3_checksum: Option<Checksum>,
    /// ID or ARN of the AWS KMS key that encrypts the objects
    #[arg(long, value_name = "ID")]
    pub s3_kms_key: Option<String>,
    /// The bucket of Google Cloud Storage
    #[arg(long, conflicts_with_all = ["folder", "bucket"], value_name = "NAME")]
    pub gcs_bucket: Option<String>,
    /// URL of a service compatible with Google Cloud Storage
    #[arg(long, value_name = "URL")]
    pub gcs_endpoint: Option<String>,
    /// The container of Azure Blob Storage
    #[arg(long, conflicts_with_all = ["folder", "bucket", "gcs_bucket"], value_name = "NAME")]
    pub azure_container: Option<String>,
    /// The storage account of the container
    #[arg(long, value_name = "NAME")]
    pub azure_account: Option<String>,
    /// URL of a service compatible with Azure Blob Storage
    #[arg(long, value_name = "URL")]
    pub azure_endpoint: Option<String>,
    /// An encryption key file, or a directory of them: its file `key` encrypts, all of them decrypt
    #[arg(long, value_name = "PATH")]
    pub keys: Option<PathBuf>,
}

impl StoreFlags {
    /// Returns the number of stores that the flags name.
    fn store_count(&self) -> usize {
        usize::from(self.folder.is_some()) + [&self.bucket, &self.gcs_bucket, &self.azure_container].into_iter().flatten().count()
    }
}

/// A service that keeps objects, and takes them in parts.
pub trait Service: ObjectStore + MultipartStore {}
impl<T: ObjectStore + MultipartStore> Service for T {}

/// An open store.
pub enum Place {
    /// A local directory.
    Folder {
        /// Reads and writes its objects.
        objects: Arc<dyn ObjectStore>,
        /// Its canonical path.
        root: PathBuf,
    },
    /// Any other store, such as one in memory.
    Other(Arc<dyn ObjectStore>),
    /// A service.
    Service {
        /// For small questions, whose asker waits for the answer.
        small: Arc<dyn Service>,
        /// For what carries data. Whoever asks brings the patience.
        large: Arc<dyn Service>,
    },
}

/// How a service is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// With the library's own patience, and less of it than it is used to: whoever waits is told why sooner, and tries everything
    /// again by itself.
    Small,
    /// Once, for as long as it takes.
    Large,
}

impl Asked {
    fn retries(self) -> RetryConfig {
        let max_retries = if self == Self::Small { 5 } else { 0 };
        RetryConfig { max_retries, retry_timeout: Duration::from_secs(30), ..RetryConfig::default() }
    }

    /// How a service at this endpoint is spoken to.
    fn speech(self, endpoint: Option<&String>) -> ClientOptions {
        let mut options = ClientOptions::new().with_allow_http(endpoint.is_some_and(|url| url.starts_with("http://")));
        if self == Self::Large {
            options = options.with_timeout_disabled();
        }
        options
    }
}

/// The bucket by the S3 protocol.
///
/// # Errors
/// When the authorities that the environment names are none.
pub fn s3(flags: &StoreFlags, bucket: &str, asked: Asked) -> Result<AmazonS3Builder, Error> {
    let region = flags.region.as_deref().unwrap_or("us-east-1");
    let own = flags.s3_endpoint.is_none();
    let mut builder = AmazonS3Builder::from_env()
        .with_retry(asked.retries())
        .with_client_options(asked.speech(flags.s3_endpoint.as_ref()))
        .with_http_connector(StoreConnector::from_env()?)
        .with_bucket_name(bucket)
        .with_region(region)
        // Many services do not know how to delete several objects at once.
        .with_disable_bulk_delete(!own);
    if flags.s3_checksum.unwrap_or(if own { Checksum::SHA256 } else { Checksum::None }) == Checksum::SHA256 {
        builder = builder.with_checksum_algorithm(object_store::aws::Checksum::SHA256);
    }
    if let Some(key) = &flags.s3_kms_key {
        builder = builder.with_sse_kms_encryption(key);
    }
    let china = region.starts_with("cn-").then(|| format!("{region}.amazonaws.com.cn"));
    if let Some(place) = china.as_ref().filter(|_| builder.get_config_value(&AmazonS3ConfigKey::StsEndpoint).is_none()) {
        builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, format!("https://sts.{place}"));
    }
    let endpoint = flags.s3_endpoint.clone().or_else(|| Some(format!("https://s3.{}", china?)));
    Ok(match (endpoint, flags.s3_addressing.unwrap_or(Addressing::Path)) {
        (Some(endpoint), Addressing::Path) => builder.with_endpoint(endpoint).with_virtual_hosted_style_request(false),
        (Some(endpoint), Addressing::VirtualHost) => {
            builder.with_endpoint(host_of(&endpoint, bucket)).with_virtual_hosted_style_request(true)
        }
        (None, addressing) => builder.with_virtual_hosted_style_request(addressing == Addressing::VirtualHost),
    })
}

/// The URL of a bucket that has a host of its own; who gives that one already has it as it is.
fn host_of(endpoint: &str, bucket: &str) -> String {
    let (scheme, host) = endpoint.split_once("://").unwrap_or(("https", endpoint));
    let host = host.strip_prefix(&format!("{bucket}.")).unwrap_or(host).trim_end_matches('/');
    format!("{scheme}://{bucket}.{host}")
}

/// The bucket of Google Cloud Storage.
///
/// # Errors
/// When the authorities that the environment names are none.
pub fn gcs(flags: &StoreFlags, bucket: &str, asked: Asked) -> Result<GoogleCloudStorageBuilder, Error> {
    let builder = GoogleCloudStorageBuilder::from_env().with_retry(asked.retries()).with_bucket_name(bucket);
    let builder =
        builder.with_client_options(asked.speech(flags.gcs_endpoint.as_ref())).with_http_connector(StoreConnector::from_env()?);
    Ok(match &flags.gcs_endpoint {
        Some(endpoint) => builder.with_base_url(endpoint),
        None => builder,
    })
}

/// The container of Azure Blob Storage.
///
/// # Errors
/// When the authorities that the environment names are none.
pub fn azure(flags: &StoreFlags, container: &str, asked: Asked) -> Result<MicrosoftAzureBuilder, Error> {
    let builder = MicrosoftAzureBuilder::from_env().with_retry(asked.retries()).with_container_name(container);
    let builder =
        builder.with_client_options(asked.speech(flags.azure_endpoint.as_ref())).with_http_connector(StoreConnector::from_env()?);
    let builder = match &flags.azure_account {
        Some(account) => builder.with_account(account),
        None => builder,
    };
    Ok(match &flags.azure_endpoint {
        Some(endpoint) => builder.with_endpoint(endpoint.clone()),
        None => builder,
    })
}

fn service(flags: &StoreFlags, asked: Asked) -> Result<Arc<dyn Service>, Error> {
    Ok(if let Some(bucket) = &flags.bucket {
        Arc::new(s3(flags, bucket, asked)?.build()?)
    } else if let Some(bucket) = &flags.gcs_bucket {
        Arc::new(gcs(flags, bucket, asked)?.build()?)
    } else if let Some(container) = &flags.azure_container {
        Arc::new(azure(flags, container, asked)?.build()?)
    } else {
        return Err(Error::NoStore);
    })
}

/// Opens the store that the flags name.
///
/// # Errors
/// When they name none, or what they say is no store.
pub fn open(flags: &StoreFlags) -> Result<Place, Error> {
    match &flags.folder {
        Some(folder) if !folder.is_dir() => Err(Error::Refused(format!("--folder {} is not a directory", folder.display()))),
        // Members forget what is told to be stored: it must survive the end of this machine.
        Some(folder) => {
            let root = folder.canonicalize().map_err(io(folder.display().to_string()))?;
            Ok(Place::Folder { objects: Arc::new(LocalFileSystem::new_with_prefix(&root)?.with_fsync(true)), root })
        }
        None => Ok(Place::Service { small: service(flags, Asked::Small)?, large: service(flags, Asked::Large)? }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A bucket is found under its own host, whichever of both the endpoint names, and in China at Amazon's hosts there.
    #[test]
    fn addresses() {
        assert_eq!(host_of("https://oss-eu-1.example.com", "b"), "https://b.oss-eu-1.example.com");
        assert_eq!(host_of("http://b.example.com:9000/", "b"), "http://b.example.com:9000");
        let flags = StoreFlags { region: Some("cn-north-1".into()), ..StoreFlags::default() };
        let builder = s3(&flags, "b", Asked::Small).unwrap();
        let value = |key| builder.get_config_value(&key).unwrap_or_default();
        assert_eq!(value(AmazonS3ConfigKey::Endpoint), "https://s3.cn-north-1.amazonaws.com.cn");
        assert_eq!(value(AmazonS3ConfigKey::StsEndpoint), "https://sts.cn-north-1.amazonaws.com.cn");
        assert_eq!(value(AmazonS3ConfigKey::Checksum).to_lowercase(), "sha256");
    }
}
