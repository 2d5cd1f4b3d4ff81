//! Memory budgets and the node's settings, from flags.

use super::database_files::{file_limit, max_open_files};
use super::metrics_observer::MetricsObserver;
use crate::config::Config;
use crate::data_dir::DiskSettings;
use crate::engine::RocksOptions;
use crate::env::{failpoint, memory::is_nearly_full};
use crate::lease;
use crate::mvcc::FlushPolicy;
use crate::net::MemoryAccount;
use crate::node::{CompactionThrottle, CorruptionSettings, NodeSettings};
use crate::state::Shared;
use crate::telemetry::Metrics;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Bytes of memory that the kernel leaves this process, by what `read` gives for a path: the least of the machine's memory and of the
/// limits of its control groups. Those are its own, be it a container's or a service's, and all above it.
fn memory(read: impl Fn(&str) -> Option<String>) -> Option<u64> {
    let text = read("/proc/meminfo").unwrap_or_default();
    let machine = text.lines().find_map(|line| line.strip_prefix("MemTotal:")?.split_whitespace().next()?.parse::<u64>().ok());
    let mut least = machine.map(|kib| kib << 10);
    // A line is `number:controllers:path`; version 2 has one without controllers.
    for line in read("/proc/self/cgroup").unwrap_or_default().lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else { continue };
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => continue,
        };
        for group in Path::new(path).ancestors() {
            let file = Path::new(root).join(group.strip_prefix("/").unwrap_or(group)).join(file);
            let limit = read(&file.to_string_lossy()).and_then(|text| text.trim().parse::<u64>().ok());
            least = least.into_iter().chain(limit).min();
        }
    }
    least
}

/// Bytes of memory this process may plan with: the flag, else what the kernel leaves it.
fn memory_limit(config: &Config) -> u64 {
    limit_or_available(config.memory_limit_bytes)
}

pub(crate) fn limit_or_available(flag: Option<u64>) -> u64 {
    flag.or_else(|| memory(|path| std::fs::read_to_string(path).ok())).unwrap_or(1 << 30)
}

const MIB: u64 = 1 << 20;

/// How long the allocator may keep freed memory in case it is asked for more. To give it back at once takes a fifth more time for a put, within a
/// second a twentieth.
pub(super) fn keeps_freed_for(config: &Config) -> Duration {
    match memory_limit(config) / MIB {
        ..128 => Duration::ZERO,
        128..512 => Duration::from_secs(1),
        512.. => Duration::from_secs(10),
    }
}

/// What a member takes whatever its limit: the program's pages and the least of its caches.
const FIXED: u64 = 32 * MIB;

/// Returns the size of the clients' account under `limit`, while leases take `lease_bytes`.
fn client_bytes_beside(limit: u64, lease_bytes: u64) -> usize {
    usize::try_from(limit.saturating_sub(FIXED).saturating_sub(lease_bytes).max(FIXED) / 3).unwrap_or(usize::MAX)
}

/// Returns the size of the clients' account without leases, given the value of `--memory-limit`.
fn client_bytes(flag: Option<u64>) -> usize {
    client_bytes_beside(limit_or_available(flag), 0)
}

/// Returns the number of leases that fit under `limit`. They leave the clients' account 33% of its size.
fn leases_under(limit: u64, has_checkpoints: bool) -> usize {
    2 * client_bytes_beside(limit, 0) / lease::memory_bytes(has_checkpoints) as usize
}

pub(super) fn max_leases(config: &Config) -> usize {
    leases_under(memory_limit(config), config.features.lease_checkpoint)
}

/// Makes the clients' `account` shrink by the memory of the leases in `shared`. A follower counts
/// them as a leader does, because it can become one at any time.
pub(super) fn charge_leases(config: &Config, account: &MemoryAccount, shared: Arc<Shared>) {
    let (limit, bytes) = (memory_limit(config), lease::memory_bytes(config.features.lease_checkpoint));
    account.follow_limit(move || client_bytes_beside(limit, shared.lease_count() as u64 * bytes));
}

/// Returns the memory in which one list may be sorted. The minimum suffices for 250,000 keys.
pub(super) fn selection_bytes(flag: Option<u64>) -> usize {
    client_bytes(flag).max(16 * MIB as usize)
}

/// Returns the account of the client ports.
pub(crate) fn client_account(flag: Option<u64>) -> Arc<MemoryAccount> {
    account(client_bytes(flag) as u64, limit_or_available(flag))
}

/// Returns the account of the peer ports. It is separate, so that clients cannot displace peers.
pub(super) fn peer_account(flag: Option<u64>) -> Arc<MemoryAccount> {
    let limit = limit_or_available(flag);
    // A snapshot transfer buffers several chunks of 1 MiB.
    account((limit / 16).max(16 * MIB), limit)
}

fn account(bytes: u64, process_limit: u64) -> Arc<MemoryAccount> {
    MemoryAccount::new(usize::try_from(bytes).unwrap_or(usize::MAX), move || is_nearly_full(process_limit))
}

pub(super) fn node_settings(config: &Config, metrics: &Arc<Metrics>) -> NodeSettings {
    let memory = memory_limit(config);
    NodeSettings {
        disk: disk_settings(config),
        heartbeat: config.heartbeat_interval,
        election: config.election_timeout,
        pre_vote: config.pre_vote,
        request_timeout: config.request_timeout(),
        lease_checkpoints: config.features.lease_checkpoint,
        catch_up_entries: config.snapshot_catchup_entries,
        no_sync: config.unsafe_no_fsync,
        entry_cache: failpoint::entry_bytes().map_or_else(|| share(memory, 256, 2, 8), |bytes| bytes as usize),
        sweep: CompactionThrottle { rows: config.compaction_batch_limit, pause: config.compaction_sleep_interval },
        meter: MetricsObserver::new(metrics.clone(), config.warning_apply_duration),
        checks: CorruptionSettings {
            history: config.corrupt_check_interval,
            compactions: Some(config.compact_hash_check_interval).filter(|_| config.features.compact_hash_check),
        },
    }
}

pub(crate) fn disk_settings(config: &Config) -> DiskSettings {
    let memory = memory_limit(config);
    // Three are in memory at most. Smaller ones mean more checkpoints, so only limits below 128 MiB get less than 4 MiB.
    let delta =
        failpoint::delta_bytes().map_or_else(|| share(memory, 64, 2, 32).max(share(memory, 32, 2, 4)), |bytes| bytes as usize);
    DiskSettings {
        data_dir: config.data_dir.clone(),
        wal_dir: config.wal_dir.clone(),
        rocks: RocksOptions {
            block_cache: share(memory, 32, 8, 64),
            write_buffer: (2 * delta).max(MIB as usize),
            max_open_files: max_open_files(file_limit(), memory, config.quota_bytes, delta as u64),
            ..RocksOptions::default()
        },
        delta: FlushPolicy { freeze_bytes: delta, has_keeper: true },
    }
}

/// Returns one `part` of `memory` in bytes, within limits in MiB.
fn share(memory: u64, part: u64, least: u64, most: u64) -> usize {
    (memory / part).clamp(least * MIB, most * MIB) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_and_clients_share_the_memory_limit() {
        assert_eq!([64, 256, 2048].map(|mib| leases_under(mib * MIB, false)), [149_130, 1_043_915, 9_395_240]);
        assert_eq!(leases_under(256 * MIB, true), 626_349);
        assert_eq!([0, 149, 999].map(|mib| client_bytes_beside(256 * MIB, mib * MIB) >> 20), [74, 25, 10]);
    }

    /// The least limit counts, wherever it stands.
    #[test]
    fn memory_of_groups() {
        const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree: 1 kB\n");
        const SERVICE: (&str, &str) = ("/proc/self/cgroup", "0::/system.slice/quorate.service\n");
        type Files = [(&'static str, &'static str)];
        let cases: &[(&str, &Files, Option<u64>)] = &[
            ("nothing can be read", &[], None),
            ("the machine alone", &[MACHINE, ("/proc/self/cgroup", "0::/\n")], Some(8 << 30)),
            (
                "a container, which sees its own group as the root",
                &[MACHINE, ("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "536870912\n")],
                Some(512 << 20),
            ),
            (
                "a container that is told the host's path",
                &[MACHINE, ("/proc/self/cgroup", "0::/docker/1a2b\n"), ("/sys/fs/cgroup/memory.max", "536870912\n")],
                Some(512 << 20),
            ),
            (
                "a service",
                &[MACHINE, SERVICE, ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "268435456\n")],
                Some(256 << 20),
            ),
            (
                "a slice with less than its service",
                &[
                    MACHINE,
                    SERVICE,
                    ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "268435456\n"),
                    ("/sys/fs/cgroup/system.slice/memory.max", "134217728\n"),
                ],
                Some(128 << 20),
            ),
            (
                "a service without a limit in a slice with one",
                &[
                    MACHINE,
                    SERVICE,
                    ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "max\n"),
                    ("/sys/fs/cgroup/system.slice/memory.max", "1073741824\n"),
                ],
                Some(1 << 30),
            ),
            (
                "a limit above the machine's memory",
                &[MACHINE, SERVICE, ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "68719476736\n")],
                Some(8 << 30),
            ),
            (
                "version 1, whose root says that there is no limit",
                &[
                    MACHINE,
                    ("/proc/self/cgroup", "5:cpu,cpuacct:/a\n4:memory:/system.slice/quorate.service\n0::/b\n"),
                    ("/sys/fs/cgroup/memory/system.slice/quorate.service/memory.limit_in_bytes", "268435456\n"),
                    ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
                ],
                Some(256 << 20),
            ),
        ];
        for (what, files, expected) in cases {
            let read = |path: &str| files.iter().find(|(name, _)| *name == path).map(|(_, text)| (*text).to_string());
            assert_eq!(memory(read), *expected, "{what}");
        }
    }
}
