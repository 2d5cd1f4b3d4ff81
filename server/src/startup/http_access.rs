//! Turns `--cors` and `--host-whitelist` into the access rules of the HTTP pages.

use crate::config::{self, Config};
use crate::gateway;

pub(super) fn rules(config: &Config) -> gateway::Access {
    gateway::Access { origins: allow(&config.cors), hosts: allow(&config.host_whitelist) }
}

fn allow(list: &config::AllowList) -> gateway::AllowList {
    match list {
        config::AllowList::All => gateway::AllowList::All,
        config::AllowList::Only(words) => gateway::AllowList::Only(words.clone()),
    }
}
