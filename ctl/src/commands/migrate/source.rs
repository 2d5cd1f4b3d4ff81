//! Connects to the source, and decides whether a failure allows a failover.

use quorate_client::{Client, Config, Error, EtcdError};
use tokio::time::timeout;

use super::cluster;
use crate::failure::{self, CommandError};

pub struct SourceError {
    pub error: CommandError,
    /// The user asked for a failover, and the source may be down.
    pub allows_failover: bool,
}

/// Returns a client of the source, once the source has responded.
pub async fn connect(config: Config, wants_failover: bool) -> Result<Client, SourceError> {
    let describe = |reason| format!("the source cannot be reached: {reason}");
    let limit = config.dial_timeout;
    let from = Client::new(config)
        .map_err(|error| SourceError { error: failure::bad_args(describe(error.to_string())), allows_failover: false })?;
    let contact = async {
        timeout(limit, from.sign_in_first()).await.unwrap_or(Err(Error::Timeout))?;
        cluster::first_status(&from).await
    };
    let Err(error) = contact.await else { return Ok(from) };
    // A source that rejects these credentials may still serve other clients.
    let is_rejection = matches!(error.etcd(), Some(EtcdError::AuthFailed | EtcdError::PermissionDenied | EtcdError::UserEmpty));
    let reason = from.connect_error().filter(|_| !is_rejection).unwrap_or_else(|| error.to_string());
    Err(SourceError { error: failure::bad_connection(describe(reason)), allows_failover: wants_failover && !is_rejection })
}
