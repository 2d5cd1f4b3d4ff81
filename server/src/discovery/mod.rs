//! Discovery: who the first members are, when no list on the command line names them.
//!
//! In: the settings of a member without data. Out: what `--initial-cluster` would have said, as a [`BootstrapSource`]. Whether a cluster
//! is formed of it is decided elsewhere, as for any other list (`membership/bootstrap.rs`); a member with data never comes here.

mod dns;
mod registry;

use crate::config::{BootstrapSource, ClusterState, Config, ConfigError, Discovery, Url};
use quorate_client::Error;

/// Why the members could not be found.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    #[error("{0}")]
    Client(#[from] Error),
    #[error("what discovery found cannot be used: {0}")]
    List(#[from] ConfigError),
    #[error("an SRV record cannot be used: {0}")]
    Record(String),
    #[error(
        "cannot find local etcd member {name:?} in SRV records: none of {found} is where --initial-advertise-peer-urls={advertised} leads"
    )]
    NotInDns { name: String, found: String, advertised: String },
    #[error("{record} from DNS has scheme mismatch with expected peer {advertised} of --initial-advertise-peer-urls")]
    Scheme { record: String, advertised: String },
    #[error("--initial-advertise-peer-urls has {0}, which no SRV record names; the other members would not know of it")]
    Unnamed(String),
    #[error("{0} and {1} both lead to this member, and the others would take them for two: leave one SRV record for each member")]
    Twice(String, String),
    #[error("discovery URL should not be set when joining existing initial cluster; list its members with --initial-cluster")]
    Existing,
    #[error("discovery: size key not found: put the number of members to {0} first")]
    NoSize(String),
    #[error("discovery: size key is bad: {0} holds {1:?}, and a number of members above 0 is needed")]
    BadSize(String, String),
    #[error(
        "discovery: cluster is full: {0} members are there; do not reuse a discovery token, generate a new one to form a cluster"
    )]
    Full(usize),
    #[error(
        "discovery: this member formed its cluster of one by this token before, and its data is gone: generate a new token to form \
         another cluster, or join the one there is with --initial-cluster-state=existing"
    )]
    Used,
    #[error("discovery: members at {0} and {1} have one name, {2:?}: give each its own with --name, and generate a new token")]
    SameName(String, String, String),
    #[error("discovery: {0} is no longer registered with its own name and URLs: another member has the same URLs")]
    Replaced(String),
}

/// Checks the settings and files of the discovery, without a request.
///
/// # Errors
/// Returns the error with which [`find`] would fail.
pub fn check(config: &Config, discovery: &Discovery) -> Result<(), DiscoveryError> {
    match discovery {
        Discovery::Service(_) if config.initial_cluster_state == ClusterState::Existing => Err(DiscoveryError::Existing),
        Discovery::Service(service) => Ok(registry::client(service).map(drop)?),
        Discovery::Dns { .. } => Ok(()),
    }
}

/// Finds the members. Waits for a discovery service as long as it takes.
///
/// # Errors
/// Why there is no list that this member could start with.
pub async fn find(config: &Config, discovery: &Discovery) -> Result<BootstrapSource, DiscoveryError> {
    check(config, discovery)?;
    let existing = config.initial_cluster_state == ClusterState::Existing;
    let (members, token) = match discovery {
        Discovery::Service(service) => {
            (registry::join(service, &config.name, &config.advertise_peer_urls).await?, service.token.as_str())
        }
        Discovery::Dns { domain, name } => {
            let records = quorate_client::discovery::discover("etcd-server", domain, name).await?;
            (dns::members(records, &config.name, &config.advertise_peer_urls).await?, config.initial_cluster_token.as_str())
        }
    };
    tracing::info!(members = ?members.keys().collect::<Vec<_>>(), "discovery found the initial cluster");
    Ok(if existing {
        BootstrapSource::Join(members)
    } else {
        BootstrapSource::Form(crate::config::form(&config.name, members, token)?)
    })
}

fn texts(urls: &[Url]) -> String {
    urls.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
