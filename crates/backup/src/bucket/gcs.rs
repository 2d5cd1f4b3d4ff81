//! Resolves the settings of Google Cloud Storage.

use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Key};

use super::StoreFlags;
use super::environment::{Environment, Setting};
use super::resolved::{Builder, Settings};
use crate::Error;

const EMULATOR_VARIABLE: &str = "STORAGE_EMULATOR_HOST";

pub(super) fn resolve(bucket: &Setting, flags: &StoreFlags, environment: &Environment) -> Result<Settings, Error> {
    // Objects are deleted one at a time, and not every compatible service has the batch API.
    let mut builder = GoogleCloudStorageBuilder::new().with_bucket_name(bucket.check_name("._-")?).with_disable_bulk_delete(true);
    let mut variables = Vec::from_iter(environment.get("SERVICE_ACCOUNT")?.map(|path| (Key::ServiceAccount, path)));
    variables.extend(environment.keys("GOOGLE_", |key| !matches!(key, Key::Bucket | Key::BaseUrl | Key::Client(_)))?);
    for (key, variable) in &variables {
        if matches!(key, Key::ServiceAccount | Key::ApplicationCredentials) {
            // The error of `object_store` would print the key as the name of a missing file.
            variable.require(!variable.value.starts_with('{'), "must be a path; put the JSON in GOOGLE_SERVICE_ACCOUNT_KEY")?;
        }
        builder = builder.with_config(*key, &variable.value);
    }

    let names = ["GOOGLE_BASE_URL", EMULATOR_VARIABLE];
    let mut endpoint = environment.resolve("the endpoint (?endpoint= or --gcs-endpoint)", flags.gcs_endpoint.as_deref(), &names)?;
    if let Some(emulator) = endpoint.as_mut().filter(|endpoint| endpoint.source == EMULATOR_VARIABLE) {
        // As in Google's libraries, an emulator defaults to HTTP and needs no credentials.
        if !emulator.value.contains("://") {
            emulator.value.insert_str(0, "http://");
        }
        if variables.is_empty() {
            builder = builder.with_skip_signature(true);
        }
    } else if variables.is_empty() {
        for name in ["GCE_METADATA_HOST", "GCE_METADATA_ROOT", "GCE_METADATA_IP"] {
            if let Some(host) = environment.untrimmed(name)? {
                host.check_part_of(&format!("http://{}/", host.value))?;
            }
        }
    }
    let endpoint = endpoint.as_ref().map(Setting::check_endpoint).transpose()?;
    if let Some(endpoint) = &endpoint {
        builder = builder.with_base_url(endpoint);
    }
    Ok(Settings::new(Builder::Gcs(builder.into()), endpoint, variables))
}

/// Fails if `variable` gives a service account whose `gcs_base_url` is invalid.
pub(super) fn check_service_account(variable: &Setting) -> Result<(), Error> {
    let json = match variable.source.to_ascii_lowercase().parse() {
        Ok(Key::ServiceAccountKey) => variable.value.clone(),
        Ok(Key::ServiceAccount) => std::fs::read_to_string(&variable.value).unwrap_or_default(),
        _ => return Ok(()),
    };
    if let Some(url) = serde_json::from_str::<serde_json::Value>(&json).unwrap_or_default()["gcs_base_url"].as_str() {
        Setting { source: format!("gcs_base_url in {}", variable.source), value: url.into() }.check_endpoint()?;
    }
    Ok(())
}
