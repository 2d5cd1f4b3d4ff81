//! What `--check-config` looks at beside the settings: the files that they name, and the list of members.

use super::{ExitError, sign_in, tls};
use crate::config::Config;
use crate::membership::bootstrap;
use crate::membership::bootstrap_config::BootstrapConfig;
use crate::net::ClientTls;
use crate::node::{holds_etcd_data, read_identity};

/// Reads what a start with this configuration reads before it writes anything.
///
/// # Errors
/// The first thing that would keep the server from starting.
pub fn check(config: &Config) -> Result<(), ExitError> {
    let refused = |e: &dyn std::fmt::Display| ExitError::new(1, e);
    sign_in::sign_in(config)?;
    super::observers::open_space(config)?;
    config.leader_priority_file.as_deref().map(super::leader_priority::read).transpose().map_err(|e| refused(&e))?;
    // A certificate that is to be made is made by the first start.
    if config.client_tls.server.is_some() {
        tls::server_tls(config, &config.client_tls, &config.listen_client_urls, "client")?;
    }
    if config.peer_tls.server.is_some()
        && let Some(tls) = tls::server_tls(config, &config.peer_tls, &config.listen_peer_urls, "peer")?
    {
        ClientTls::load(tls.settings().clone()).map_err(|e| refused(&e))?;
    }
    // The caller has checked whether etcd's data can be converted.
    if holds_etcd_data(&config.data_dir) && (config.converts_etcd_data || crate::snapshot::founding(&config.data_dir).is_some()) {
        return Ok(());
    }
    let has_member = read_identity(&config.data_dir)?.is_some();
    if let Some(path) = &config.bootstrap_config {
        BootstrapConfig::read(path).map_err(|e| refused(&e))?;
    } else if config.discovery.is_none() && !has_member {
        bootstrap::plan_of_flags(config).map_err(|e| refused(&e))?;
    }
    Ok(())
}
