//! The init container of the chart `quorate`, which runs without the operator.
//!
//! A rendered chart cannot remember anything, so the pods record two facts in objects that the
//! chart does not contain: the generated credentials, and that the cluster has formed. No sync
//! replaces or prunes those objects.

mod credentials;
mod formation;
mod objects;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use kube::Client;

use self::objects::Objects;

/// The time for the records that a member does not need for its start.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// Settings of `prepare-member`.
#[derive(Clone, Debug, Args)]
pub struct PrepareMember {
    /// Name of the StatefulSet
    #[arg(long, value_name = "NAME")]
    statefulset: String,
    /// Name of this pod
    #[arg(long, value_name = "NAME")]
    pod: String,
    /// Data directory of the member
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Allow a first cluster to form, by creating this file on the volume of member 0
    #[arg(long, value_name = "FILE")]
    new_cluster_permit: Option<PathBuf>,
    /// Write the generated root password to this directory
    #[arg(long, value_name = "DIR")]
    password_dir: Option<PathBuf>,
    /// Write the generated peer certificate to this directory
    #[arg(long, value_name = "DIR")]
    peer_tls_dir: Option<PathBuf>,
}

/// Prepares this pod's member, and reports a failure on stderr.
#[tokio::main(flavor = "current_thread")]
pub async fn run(settings: &PrepareMember) -> ExitCode {
    let result = match Client::try_default().await {
        Ok(client) => prepare(settings, client).await,
        Err(error) => Err(format!("cannot connect to the Kubernetes API server: {error}")),
    };
    result.inspect_err(|error| eprintln!("error: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn prepare(settings: &PrepareMember, client: Client) -> Result<(), String> {
    let objects = Objects::new(client, &settings.statefulset);
    let member_dir = settings.data_dir.join("member");
    let has_data = member_dir.try_exists().map_err(|error| format!("cannot read {}: {error}", member_dir.display()))?;
    let permit = settings.new_cluster_permit.as_deref().filter(|_| !has_data);
    if let Some(dir) = settings.password_dir.as_deref().filter(|dir| !credentials::has_password(dir)) {
        // Member 0 creates the password before the record, so the record is read first.
        let is_new_cluster = match permit {
            Some(permit) => permit.exists() || !formation::is_recorded(&objects).await?,
            None => false,
        };
        credentials::write_password(&objects, dir, is_new_cluster).await?;
    }
    if let Some(dir) = settings.peer_tls_dir.as_deref().filter(|dir| !credentials::has_peer_certificate(dir)) {
        credentials::write_peer_certificate(&objects, dir).await?;
    }
    if let Some(permit) = permit.filter(|_| settings.pod == objects.name("0")) {
        formation::request_permit(&objects, permit).await?;
    }
    // An unreachable API server must not keep a member down. It cannot issue a permit either.
    let records = async {
        if has_data {
            formation::record(&objects).await?;
        }
        objects.protect_claim(&format!("data-{}", settings.pod)).await
    };
    let timeout = |_| Err("the Kubernetes API server did not respond".into());
    if let Err(error) = tokio::time::timeout(RECORD_TIMEOUT, records).await.unwrap_or_else(timeout) {
        eprintln!("warning: {error}; the next start of this pod tries again");
    }
    Ok(())
}
