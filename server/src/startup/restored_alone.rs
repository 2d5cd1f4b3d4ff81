//! Keeps several hosts that each restored a single member from serving as separate clusters.
//!
//! A member with data ignores `--initial-cluster`, as in etcd. `quorate backups restore` therefore marks a single member
//! until its first start, and that start must not describe a larger cluster or another member.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::config::{Config, cluster::parse_initial_cluster};
use crate::data_dir::RESTORED_ALONE;
use crate::exit::ExitError;
use quorate_cli::exit_code;

fn mark(config: &Config) -> PathBuf {
    config.data_dir.join("member").join(RESTORED_ALONE)
}

/// Returns `urls` in a form that can be compared. The packaged configuration has 127.0.0.1 where a restore has localhost.
fn normalize(urls: &str) -> BTreeSet<String> {
    urls.split(',').map(|url| url.replace("://localhost:", "://127.0.0.1:")).collect()
}

/// Fails if the member is marked, and `config` describes other members. A bootstrap config is exempt, because its owner
/// restores only one member.
pub(super) fn check(config: &Config) -> Result<(), ExitError> {
    let mark = mark(config);
    if config.bootstrap_config.is_some() || !mark.exists() {
        return Ok(());
    }
    let restored =
        std::fs::read_to_string(&mark).map_err(|error| ExitError::new(exit_code::DISK, format!("{}: {error}", mark.display())))?;
    let advertised = config.advertise_peer_urls.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let (setting, remedy): (String, String) = if config.discovery.is_some() {
        ("discovery is configured".into(), "start it once without discovery".into())
    } else if parse_initial_cluster(&config.initial_cluster).is_ok_and(|members| members.len() > 1) {
        ("--initial-cluster lists several members".into(), "start it once with an --initial-cluster that lists only itself".into())
    } else if config.has_advertise_peer_urls && normalize(&advertised) != normalize(&restored) {
        (
            format!("its peer URL is {restored} and it advertises {advertised}"),
            format!("restore only this host again, into a new directory and with --initial-advertise-peer-urls {advertised}"),
        )
    } else {
        return Ok(());
    };
    let text = format!(
        "{} was restored as a cluster of one member, but {setting}: each host would serve a cluster of its own. To restore all \
         members, run `quorate backups restore` on each host with its --name, its --initial-advertise-peer-urls and the same \
         --initial-cluster. To grow the cluster from this member, {remedy}, and run `quoratectl member add` for each other member",
        config.data_dir.display()
    );
    Err(ExitError::new(exit_code::FAILED, text))
}

/// Removes the mark before a start that [`check`] accepts.
pub(super) fn admit(config: &Config) -> Result<(), ExitError> {
    check(config)?;
    let mark = mark(config);
    if !mark.exists() {
        return Ok(());
    }
    std::fs::remove_file(&mark).map_err(|error| ExitError::new(exit_code::DISK, format!("{}: {error}", mark.display())))
}
