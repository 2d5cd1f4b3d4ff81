//! Lists the files that a store reads only when it opens.

use std::path::PathBuf;

use object_store::gcp::GoogleConfigKey;

use super::environment::Environment;
use super::{StoreFlags, authorities, aws_profile};

impl StoreFlags {
    /// Returns the files and directories that hold the store's keys, credentials and CAs. A change
    /// takes effect when the store is opened again. A path may not exist.
    ///
    /// Omits the token files of workload identities, which are read whenever a credential expires.
    pub fn files(&self) -> Vec<PathBuf> {
        self.files_in(&std::env::vars_os().collect())
    }

    pub(super) fn files_in(&self, environment: &Environment) -> Vec<PathBuf> {
        let mut files = Vec::from_iter(self.keys.clone());
        if self.folder.is_some() {
            return files;
        }
        files.extend(environment.path("SSL_CERT_FILE"));
        files.extend(environment.path("SSL_CERT_DIR").iter().flat_map(std::env::split_paths));
        files.extend(authorities::files(self, environment).into_iter().map(|(_, file)| file));
        if self.bucket.is_some() {
            files.extend(aws_profile::files(environment).into_iter().map(|(_, file)| file));
        }
        if self.gcs_bucket.is_some() {
            let is_file = |key: &_| matches!(key, GoogleConfigKey::ServiceAccount | GoogleConfigKey::ApplicationCredentials);
            files.extend(environment.keys("GOOGLE_", is_file).into_iter().flatten().map(|(_, file)| file.value.into()));
            files.extend(environment.path("SERVICE_ACCOUNT"));
            files.extend(environment.path("HOME").map(|home| home.join(".config/gcloud/application_default_credentials.json")));
        }
        files
    }
}
