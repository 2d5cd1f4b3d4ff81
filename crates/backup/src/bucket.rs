//! Opens the folder or the service that holds the backups.
//!
//! [`resolve_location`] turns a URL into [`StoreFlags`]. [`open`] combines those with the
//! environment, and sends no request.

#[cfg(test)]
mod access_tests;
mod authorities;
mod aws_identity;
mod aws_profile;
mod azure;
mod connector;
mod environment;
mod files;
mod gcs;
mod listing_guard;
mod location;
mod resolved;
mod s3;
mod settings;
#[cfg(test)]
pub(crate) mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::local::LocalFileSystem;
use object_store::multipart::MultipartStore;
use object_store::{ClientOptions, ObjectStore, RetryConfig};
pub use quorate_backup_types::{Addressing, Checksum};

use crate::{Error, io};
pub(crate) use listing_guard::InvalidListing;
pub use location::{canonical_url, resolve_location};
pub(crate) use resolved::Settings;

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
    /// URL of the S3 service; default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or Amazon S3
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
    /// The storage account of the container; default: AZURE_STORAGE_ACCOUNT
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

/// Opens the store that the flags name.
///
/// # Errors
/// If they name no store, or a flag or an environment variable is invalid.
pub fn open(flags: &StoreFlags) -> Result<Place, Error> {
    match &flags.folder {
        Some(folder) if !folder.is_dir() => Err(Error::Refused(format!("--folder {} is not a directory", folder.display()))),
        Some(folder) => {
            let root = folder.canonicalize().map_err(io(folder.display().to_string()))?;
            // Members discard history once it is reported as stored, so each write must be durable.
            Ok(Place::Folder { objects: Arc::new(LocalFileSystem::new_with_prefix(&root)?.with_fsync(true)), root })
        }
        None => open_service(&Settings::resolve(flags, &std::env::vars_os().collect())?, ClientOptions::new()),
    }
}

/// Creates the two clients of a service.
pub(crate) fn open_service(settings: &Settings, options: ClientOptions) -> Result<Place, Error> {
    let retries = |max_retries| RetryConfig { max_retries, retry_timeout: Duration::from_secs(30), ..RetryConfig::default() };
    Ok(Place::Service {
        // Fewer retries than the default, so that the caller can report a failure soon.
        small: settings.connect(options.clone(), retries(5))?,
        // `Patience` retries and limits these requests, which may outlast their signature.
        large: settings.connect(options.with_timeout_disabled(), retries(0))?,
    })
}
