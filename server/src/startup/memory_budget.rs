//! Divides `--memory-limit` among the caches, queues and buffers. `docs/reference/limits.md` shows the shares.

use std::sync::Arc;
use std::time::Duration;

use super::available_memory::limit_or_available;
use crate::config::{Config, MIN_MEMORY_BYTES};
use crate::env::memory::is_nearly_full;
use crate::lease;
use crate::net::MemoryAccount;
use crate::node::RaftMemory;
use crate::state::Shared;

const MIB: usize = 1 << 20;
/// The part of the limit that clients and leases never get.
const RESERVED: usize = 32 * MIB;
/// What a member needs besides the caches of blocks and of open files.
const FIXED: usize = 48 * MIB;
/// Leases cannot be evicted, so they also leave room for the smallest size of every other share.
const RESERVED_FROM_LEASES: usize = 60 * MIB;
/// What a member and a backup agent need with their smallest buffers.
const MIN_PROCESS: usize = MIN_MEMORY_BYTES as usize;
const MIN_AGENT: usize = 32 * MIB;

/// The shares of one memory limit, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryBudget {
    /// The backup agent's process, which shares the container. It is 0 without `--backup-url`.
    pub backup_agent: usize,
    /// The rest of the limit, from which all other shares are taken.
    process: usize,
    /// The buffers of all clients, while there are no leases.
    clients: usize,
    /// The gRPC calls on the peer port. They have their own account, so that clients cannot displace peers.
    peer_calls: usize,
    /// The keys that one response sorts or filters.
    pub selection: usize,
    pub raft: RaftMemory,
    /// One memtable. There are up to three, and the SST file of the oldest.
    pub memtable: usize,
    pub write_buffer: usize,
    pub block_cache: usize,
    /// RocksDB's table readers.
    pub open_files: usize,
    /// The events that wait for the fan-out thread.
    pub watch_queue: usize,
    /// The number of snapshot downloads, and the memory in which each finds the versions to leave out.
    pub downloads: usize,
    pub download_window: usize,
    /// One revision that a migration replays. Any of its values must fit in a message of a snapshot transfer.
    pub replayed_revision: usize,
    /// How long the allocator keeps freed memory. Returning it at once makes a put 20% slower, and after 1 s, 5%.
    pub keeps_freed_for: Duration,
}

fn client_bytes(process: usize, lease_bytes: usize) -> usize {
    process.saturating_sub(RESERVED + lease_bytes).max(RESERVED) / 3
}

/// Fails if the memory limit has no room for the backup agent that `config` asks for.
pub(super) fn check_backup_agent(config: &Config) -> Result<(), String> {
    let (limit, needed) = (limit_or_available(config.memory_limit_bytes) >> 20, ((MIN_PROCESS + MIN_AGENT) / MIB) as u64);
    if config.backup.is_some() && limit < needed {
        return Err(format!("--backup-url needs a memory limit of at least {needed} MiB, but the limit is {limit} MiB"));
    }
    Ok(())
}

impl MemoryBudget {
    pub fn of(config: &Config) -> Self {
        Self::new(config.memory_limit_bytes, config.backup.is_some())
    }

    /// Divides the value of `--memory-limit`, or without it the memory that the kernel allows.
    pub fn new(flag: Option<u64>, has_backup_agent: bool) -> Self {
        let limit = usize::try_from(limit_or_available(flag)).unwrap_or(usize::MAX);
        let backup_agent = if has_backup_agent { (limit / 8).clamp(MIN_AGENT, 384 * MIB) } else { 0 };
        let process = limit.saturating_sub(backup_agent).max(MIN_PROCESS);
        let share = |divisor: usize, min_mib: usize, max_mib: usize| (process / divisor).clamp(min_mib * MIB, max_mib * MIB);
        let (clients, downloads) = (client_bytes(process, 0), (process / (256 * MIB)).clamp(2, 32));
        Self {
            backup_agent,
            process,
            clients,
            peer_calls: (process / 16).max(16 * MIB),
            selection: clients.max(16 * MIB),
            raft: RaftMemory { entries: share(32, 2, 64), entry_cache: share(256, 1, 8), proposals: clients.min(256 * MIB) },
            // Smaller ones mean more checkpoints, so only limits below 128 MiB get less than 4 MiB.
            memtable: share(64, 2, 32).max(share(32, 2, 4)),
            write_buffer: share(32, 2, 64),
            block_cache: ((process - FIXED) / 8).max(4 * MIB),
            open_files: (process - FIXED) / 10,
            watch_queue: share(64, 1, 32),
            downloads,
            download_window: share(32 * downloads, 1, 64),
            replayed_revision: share(16, 0, 30),
            keeps_freed_for: Duration::from_secs(match process / MIB {
                ..128 => 0,
                128..512 => 1,
                512.. => 10,
            }),
        }
    }

    fn lease_bytes(&self) -> usize {
        (2 * self.clients).min(self.process - RESERVED_FROM_LEASES)
    }

    /// Returns the number of leases that fit.
    pub fn max_leases(&self, has_checkpoints: bool) -> usize {
        self.lease_bytes() / lease::memory_bytes(has_checkpoints) as usize
    }

    /// Makes the clients' `account` shrink by the memory of the leases in `shared`. A follower counts
    /// them as a leader does, because it can become one at any time.
    pub fn charge_leases(&self, has_checkpoints: bool, account: &MemoryAccount, shared: Arc<Shared>) {
        let (process, bytes) = (self.process, lease::memory_bytes(has_checkpoints) as usize);
        account.follow_limit(move || client_bytes(process, shared.lease_count() * bytes));
    }

    pub fn client_account(&self) -> Arc<MemoryAccount> {
        self.account(self.clients)
    }

    pub fn peer_account(&self) -> Arc<MemoryAccount> {
        self.account(self.peer_calls)
    }

    fn account(&self, bytes: usize) -> Arc<MemoryAccount> {
        let process = self.process as u64;
        MemoryAccount::new(bytes, move || is_nearly_full(process))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(mib: u64, has_backup_agent: bool) -> MemoryBudget {
        MemoryBudget::new(Some(mib << 20), has_backup_agent)
    }

    #[test]
    fn manual_shows_the_shares() {
        type Share = fn(&MemoryBudget) -> usize;
        let manual = include_str!("../../../docs/reference/limits.md");
        let shares: [(&str, Share); 12] = [
            ("[Clients]", |budget| budget.clients),
            ("[Leases]", MemoryBudget::lease_bytes),
            ("Raft entries", |budget| budget.raft.entries),
            ("For each peer", |budget| budget.raft.entries),
            ("Applied entries", |budget| budget.raft.entry_cache),
            ("Each of three memtables", |budget| budget.memtable),
            ("Each of RocksDB's", |budget| budget.write_buffer),
            ("Block cache", |budget| budget.block_cache),
            ("[Open files]", |budget| budget.open_files),
            ("Events", |budget| budget.watch_queue),
            ("All snapshot downloads", |budget| budget.downloads * budget.download_window),
            ("Calls on the peer port", |budget| budget.peer_calls),
        ];
        for (name, share) in shares {
            let cells = [64, 256, 8192].map(|mib| format!("| {} ", share(&budget(mib, false)) / MIB)).concat();
            let row = manual.lines().find(|line| line.starts_with(&format!("| {name}"))).expect(name);
            assert!(row.ends_with(&format!("{cells}|")), "{name}: {cells}");
        }
        assert_eq!([64, 256, 8192].map(|mib| budget(mib, true).backup_agent / MIB), [32, 32, 384]);
    }

    #[test]
    fn shares_of_three_members_fit_without_leases() {
        for mib in (256..=65_536).step_by(16) {
            let budget = budget(mib, false);
            let raft = 5 * budget.raft.entries + budget.raft.entry_cache + budget.peer_calls;
            let store = 5 * budget.memtable + 2 * budget.write_buffer + budget.block_cache + budget.open_files;
            let clients = budget.clients + budget.watch_queue + (budget.downloads + 1) * (budget.download_window + 2 * MIB);
            assert!(raft + store + clients <= budget.process, "{mib} MiB");
        }
    }

    #[test]
    fn leases_and_clients_share_the_memory_limit() {
        assert_eq!([64, 256, 2048].map(|mib| budget(mib, false).max_leases(false)), [27_962, 1_043_915, 9_395_240]);
        assert_eq!([budget(96, true), budget(16, false)].map(|budget| budget.max_leases(false)), [27_962; 2]);
        assert_eq!(budget(256, false).max_leases(true), 626_349);
        assert_eq!([0, 149, 999].map(|mib| client_bytes(256 * MIB, mib * MIB) >> 20), [74, 25, 10]);
    }
}
