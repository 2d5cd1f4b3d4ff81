//! Resolves the settings of a service: a flag overrides a variable, which overrides a default.
//!
//! Variables for the HTTP client of `object_store`, such as `AWS_TIMEOUT`, are ignored.

use std::sync::Arc;

use object_store::{ClientOptions, RetryConfig};

use super::connector::StoreConnector;
use super::environment::{Environment, Setting};
use super::listing_guard::GuardedConnector;
use super::resolved::{Builder, Settings};
use super::{Service, StoreFlags, authorities, azure, gcs, s3};
use crate::Error;
use crate::error::describe;

impl Settings {
    /// Resolves the service that `flags` name. Reads the profile and the CA files that `environment` names.
    pub(crate) fn resolve(flags: &StoreFlags, environment: &Environment) -> Result<Self, Error> {
        let settings = if let Some(bucket) = &flags.bucket {
            s3::resolve(&Setting::new("the bucket (in the URL or --bucket)", bucket)?, flags, environment)
        } else if let Some(bucket) = &flags.gcs_bucket {
            gcs::resolve(&Setting::new("the bucket (in the URL or --gcs-bucket)", bucket)?, flags, environment)
        } else if let Some(container) = &flags.azure_container {
            azure::resolve(&Setting::new("the container (in the URL or --azure-container)", container)?, flags, environment)
        } else {
            Err(Error::NoStore)
        }?;
        Ok(Self { tls: authorities::tls_config(flags, environment, settings.is_plaintext())?, ..settings })
    }

    /// Creates a client. Reads credential files, but sends no request.
    pub(crate) fn connect(&self, options: ClientOptions, retries: RetryConfig) -> Result<Arc<dyn Service>, Error> {
        fn shared(service: impl Service) -> Arc<dyn Service> {
            Arc::new(service)
        }
        self.variables.iter().try_for_each(|variable| s3::check_token_file(variable).and(gcs::check_service_account(variable)))?;
        let options = options.with_allow_http(self.is_plaintext());
        let connector = GuardedConnector(StoreConnector(self.tls.clone()));
        let service = match &self.builder {
            Builder::S3(s3) => {
                s3.clone().with_client_options(options).with_retry(retries).with_http_connector(connector).build().map(shared)
            }
            Builder::Gcs(gcs) => {
                gcs.clone().with_client_options(options).with_retry(retries).with_http_connector(connector).build().map(shared)
            }
            Builder::Azure(azure) => {
                azure.clone().with_client_options(options).with_retry(retries).with_http_connector(connector).build().map(shared)
            }
        };
        service.map_err(|error| {
            let names: Vec<_> = self.variables.iter().map(|variable| variable.source.as_str()).collect();
            let advice = if names.is_empty() { String::new() } else { format!("; check {}", names.join(", ")) };
            Error::Refused(format!("cannot open the backup store: {}{advice}", describe(&error)))
        })
    }
}
