//! Open files: how many this process may have, and how they are shared out.
//!
//! In: the limits that the kernel keeps for this process. Out: how many connections of each kind may be open. Invariants: what the store and the log
//! need is not given to connections; however low the limit, each kind has a few places, and the metrics port its own: probes come by it.

use super::database_files::{self, file_limit};
use super::memory_budget::MemoryBudget;
use super::node_settings::disk_settings;
use crate::config::Config;
use crate::net::{ConnectionLimit, MemoryAccount};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::sync::Arc;

/// Files for the log, peers that are dialed and everything else that is no connection of ours, as in etcd.
const RESERVED: u64 = 150;
/// Connections to the metrics port: scrapers and probes.
const METRICS: u64 = 64;
/// Fewest and most connections that peers are left: a few for each of them.
const PEERS: (u64, u64) = (32, 4096);
/// Fewest connections that clients are left.
const CLIENTS: u64 = 64;

/// Lets this process open as many files as it may, as etcd does: what is set for it at first is a habit of shells.
pub fn raise_limit() {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum
        && let Err(e) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })
    {
        tracing::warn!(error = %e, current = limit.current, maximum = limit.maximum, "cannot raise the limit of open files");
    }
}

/// How many connections of each kind may be open at a time, and their memory.
#[derive(Clone)]
pub(super) struct ConnectionLimits {
    pub clients: Arc<ConnectionLimit>,
    pub peers: Arc<ConnectionLimit>,
    pub metrics: Arc<ConnectionLimit>,
    /// Also that of the metrics port.
    pub client_memory: Arc<MemoryAccount>,
    pub peer_memory: Arc<MemoryAccount>,
}

/// Shares out what this process may open now.
pub(super) fn places(config: &Config) -> ConnectionLimits {
    let (files, budget) = (file_limit(), MemoryBudget::of(config));
    let (clients, peers) = shares(files, disk_settings(config).rocks.max_open_files.unsigned_abs().into());
    if clients <= CLIENTS {
        tracing::warn!(
            limit = files,
            wanted = RESERVED + database_files::MIN_FILES + METRICS + PEERS.0 + CLIENTS + 1,
            "the limit of open files is low; clients may have to wait. Raise it (ulimit -n, LimitNOFILE)"
        );
    }
    let limit = |most: u64| ConnectionLimit::new(usize::try_from(most).unwrap_or(usize::MAX));
    ConnectionLimits {
        clients: limit(clients),
        peers: limit(peers),
        metrics: limit(METRICS),
        client_memory: budget.client_account(),
        peer_memory: budget.peer_account(),
    }
}

/// Connections of clients and of peers, of as many files as may be open.
fn shares(files: u64, database_files: u64) -> (u64, u64) {
    let free = files.saturating_sub(RESERVED + database_files + METRICS);
    let peers = (free / 8).clamp(PEERS.0, PEERS.1);
    (free.saturating_sub(peers).max(CLIENTS), peers)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients get most, peers enough, and nobody nothing.
    #[test]
    fn shared_out() {
        assert_eq!(shares(1024, 512), (261, 37));
        assert_eq!(shares(65_536, 512), (60_714, 4096));
        assert_eq!(shares(65_536, 5120), (56_106, 4096));
        assert_eq!(shares(0, 0), (64, 32));
        assert_eq!(shares(u64::MAX, 512).1, 4096);
    }

    /// All that may be opened is asked for.
    #[test]
    fn raised() {
        raise_limit();
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
    }
}
