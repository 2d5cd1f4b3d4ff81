//! Keeps several hosts that each restored a single member from serving as separate clusters.
//!
//! A member with data ignores `--initial-cluster`, as in etcd. `quorate backups restore` therefore marks a single member
//! until its first start, and that start must not describe a larger cluster.

use std::path::PathBuf;

use super::ExitError;
use crate::config::{Config, cluster::parse_initial_cluster};
use crate::data_dir::RESTORED_ALONE;

fn mark(config: &Config) -> PathBuf {
    config.data_dir.join("member").join(RESTORED_ALONE)
}

/// Fails if the member is marked, and `config` describes other members. A bootstrap config is exempt, because its owner
/// restores only one member.
pub(super) fn check(config: &Config) -> Result<(), ExitError> {
    let lists_others = parse_initial_cluster(&config.initial_cluster).is_ok_and(|members| members.len() > 1);
    if !(lists_others || config.discovery.is_some()) || config.bootstrap_config.is_some() || !mark(config).exists() {
        return Ok(());
    }
    let setting = if config.discovery.is_some() { "discovery is configured" } else { "--initial-cluster lists several members" };
    let text = format!(
        "{} was restored as a cluster of one member, but {setting}: each host would serve a cluster of its own. To restore all \
         members, run `quorate backups restore` on each host with its --name, its --initial-advertise-peer-urls and the same \
         --initial-cluster. To grow the cluster from this member, start it once with an --initial-cluster that lists only itself, and \
         run `quoratectl member add` for each other member",
        config.data_dir.display()
    );
    Err(ExitError::new(1, text))
}

/// Removes the mark before a start that [`check`] accepts.
pub(super) fn admit(config: &Config) -> Result<(), ExitError> {
    check(config)?;
    let mark = mark(config);
    if !mark.exists() {
        return Ok(());
    }
    std::fs::remove_file(&mark).map_err(|error| ExitError::new(5, format!("{}: {error}", mark.display())))
}
