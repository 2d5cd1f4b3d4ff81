//! Chooses among a cluster's members.

use crate::Error;
use quorate_client::{Config, Pem, TlsConfig};
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use quorate_client::Client;
use quorate_client::proto::backup::AncestryRequest;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether `member` knows the ID of its current epoch, or `None` if it does not respond.
async fn knows_epoch(member: &Client) -> Option<bool> {
    let response = tokio::time::timeout(TIMEOUT, member.backup_ancestry(AncestryRequest::default())).await.ok()?.ok()?;
    Some(response.epochs.last().is_some_and(|epoch| epoch.id != 0))
}

/// Returns true if `member` cannot record its position, but one of `all` can. That happens with data of 0.3.0
/// until the next election. Both agents avoid such a member, because objects with and without positions
/// do not continue each other.
pub(crate) async fn should_avoid(member: &Client, all: &[Client]) -> bool {
    all.len() > 1 && knows_epoch(member).await == Some(false) && join_all(all.iter().map(knows_epoch)).await.contains(&Some(true))
}

/// A client of these members, with the certificate in the folder.
pub fn client(endpoints: &[String], tls: Option<&Path>) -> Result<Client, Error> {
    let mut config = Config::new(endpoints.iter().cloned());
    config.timeout = Some(Duration::from_secs(15));
    config.dial_timeout = Duration::from_secs(5);
    config.tls = tls.map(|folder| TlsConfig {
        authorities: Some(Pem::File(folder.join("ca.crt"))),
        identity: Some((Pem::File(folder.join("tls.crt")), Pem::File(folder.join("tls.key")))),
        ..TlsConfig::default()
    });
    Ok(Client::new(config)?)
}
