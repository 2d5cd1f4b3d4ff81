//! The metrics: one list gives every instrument its field, name, kind and help text.
//!
//! In: modules hold an `Arc<Metrics>` and touch its fields; samplers fill the gauges that mirror live state. Out: Prometheus' text form.
//! Invariant: a name that etcd has means here what it means there (with RocksDB for bbolt); dashboards and alerts made for etcd keep working.
//! Names that only describe bbolt's tree, the gRPC proxy, the v2 store or Go are shown with nothing counted, as etcd itself shows most of
//! them: a dashboard that asks for one finds it.

use std::fmt::Write;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock, OnceLock};

use parking_lot::{Mutex, RwLock};
use prometheus::{HistogramOpts, Opts, Registry};

use super::instrument::{self, Counter, CounterVec, Family, Gauge, GaugeVec, Histogram, HistogramVec, Total, register};
use super::process::Process;
use super::slow_calls::SlowCalls;
use crate::net::ByteCounts;

macro_rules! metrics {
    ($($field:ident: $kind:ty = $make:expr, $name:literal, $help:literal;)*) => {
        /// Every instrument, by field. Durations in seconds unless the name says otherwise.
        pub struct Metrics {
            $(#[doc = $help] pub $field: $kind,)*
            /// Latency histograms for each RPC (--metrics=extensive).
            pub extensive: bool,
            registry: Registry,
            /// What gRPC clients sent and got; the client listener counts into it.
            pub client_bytes: Arc<ByteCounts>,
            /// What took long lately.
            pub slow_calls: SlowCalls,
            samplers: RwLock<Vec<Sampler>>,
            /// Held while a page is made: families that are filled anew for each would be half empty on another's.
            page: Mutex<()>,
            /// The two members of `range_seconds`, so that a read needs no lock.
            range_members: [OnceLock<Histogram>; 2],
            /// The members of `request_seconds` that only read, by [`Read`] and success, for the same reason.
            read_members: [[OnceLock<Histogram>; 2]; 3],
        }

        impl Metrics {
            fn build(extensive: bool) -> Self {
                let registry = Registry::new();
                Self { $($field: register(&registry, ($make)(Opts::new($name, $help))),)* registry, extensive, client_bytes: Arc::default(), slow_calls: SlowCalls::default(), samplers: RwLock::default(), page: Mutex::default(), range_members: Default::default(), read_members: Default::default() }
            }

            #[cfg(test)]
            pub(crate) fn exemplify(&self) {
                $(tests::exemplify(&self.$field);)*
                PEER_TIMES.all().into_iter().for_each(|family| tests::exemplify(family));
            }
        }
    };
}

/// A request that reads and proposes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    Range,
    ReadonlyTxn,
    /// A list of alarms.
    Alarm,
}

impl Read {
    /// As etcd's metrics spell it.
    fn name(self) -> &'static str {
        match self {
            Read::Range => "Range",
            Read::ReadonlyTxn => "ReadonlyTxn",
            Read::Alarm => "Alarm",
        }
    }
}

/// Fills gauges from live state just before a page is made.
type Sampler = Box<dyn Fn(&Metrics) + Send + Sync>;

/// etcd's bounds for disk work: 1 ms to 8.192 s.
fn disk() -> Vec<f64> {
    exponential(0.001, 2.0, 14)
}

fn apply() -> Vec<f64> {
    exponential(0.0001, 2.0, 20)
}

fn hash() -> Vec<f64> {
    exponential(0.01, 2.0, 15)
}

fn handling() -> Vec<f64> {
    vec![0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0]
}

/// etcd's bounds for round trips between members: 0.1 ms to 3.3 s.
fn round_trip() -> Vec<f64> {
    exponential(0.0001, 2.0, 16)
}

/// etcd's bounds for snapshots between members: 0.1 s to 51 s.
fn snapshot_time() -> Vec<f64> {
    exponential(0.1, 2.0, 10)
}

fn exponential(start: f64, factor: f64, count: usize) -> Vec<f64> {
    prometheus::exponential_buckets(start, factor, count).expect("rising bounds")
}

fn buckets(opts: Opts, bounds: Vec<f64>) -> HistogramOpts {
    HistogramOpts::from(opts).buckets(bounds)
}

fn histogram(bounds: Vec<f64>) -> impl FnOnce(Opts) -> prometheus::Result<Histogram> {
    |opts| Histogram::with_opts(buckets(opts, bounds))
}

/// The histograms by peer.
pub struct PeerTimes {
    pub peer_round_trip: HistogramVec,
    pub snapshot_send_seconds: HistogramVec,
    pub snapshot_receive_seconds: HistogramVec,
}

impl PeerTimes {
    fn all(&self) -> [&HistogramVec; 3] {
        [&self.peer_round_trip, &self.snapshot_send_seconds, &self.snapshot_receive_seconds]
    }
}

/// The transport records into these directly, because a histogram cannot be sampled like a count.
pub static PEER_TIMES: LazyLock<PeerTimes> = LazyLock::new(|| {
    let family =
        |labels, bounds, name, help| HistogramVec::new(buckets(Opts::new(name, help), bounds), labels).expect("a valid metric");
    PeerTimes {
        peer_round_trip: family(&["To"], round_trip(), "etcd_network_peer_round_trip_time_seconds", "Round-trip time to a peer."),
        snapshot_send_seconds: family(
            &["To"],
            snapshot_time(),
            "etcd_network_snapshot_send_total_duration_seconds",
            "Time to send a snapshot to a peer.",
        ),
        snapshot_receive_seconds: family(
            &["From"],
            snapshot_time(),
            "etcd_network_snapshot_receive_total_duration_seconds",
            "Time to receive a snapshot from a peer.",
        ),
    }
});

const RPC: &[&str] = &["grpc_method", "grpc_service", "grpc_type"];
const RPC_CODE: &[&str] = &["grpc_code", "grpc_method", "grpc_service", "grpc_type"];

metrics! {
    cluster_version: GaugeVec = |opts| GaugeVec::new(opts, &["cluster_version"]), "etcd_cluster_version", "Always 1. The label is the cluster version.";
    auth_revision: Gauge = Gauge::with_opts, "etcd_debugging_auth_revision", "Current revision of the users and roles.";
    lease_granted: Counter = Counter::with_opts, "etcd_debugging_lease_granted_total", "Leases granted.";
    lease_renewed: Counter = Counter::with_opts, "etcd_debugging_lease_renewed_total", "Lease renewals that this member processed as the leader.";
    lease_revoked: Counter = Counter::with_opts, "etcd_debugging_lease_revoked_total", "Leases revoked.";
    lease_ttl: Histogram = histogram(exponential(1.0, 2.0, 24)), "etcd_debugging_lease_ttl_total", "TTL of granted leases, in seconds.";
    lease_expired: Counter = Counter::with_opts, "etcd_debugging_server_lease_expired_total", "Leases that expired.";
    compact_revision: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_compact_revision", "Revision of the last compaction.";
    current_revision: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_current_revision", "Current revision of the store.";
    compaction_keys: Counter = Counter::with_opts, "etcd_debugging_mvcc_db_compaction_keys_total", "Superseded key versions removed by compaction.";
    compaction_last: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_db_compaction_last", "Unix time of the last compaction since this member started.";
    compaction_pause: Histogram = histogram(exponential(1.0, 2.0, 13)), "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", "Duration of one compaction batch, in milliseconds.";
    compaction_total: Histogram = histogram(exponential(100.0, 2.0, 14)), "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", "Total duration of a compaction, in milliseconds.";
    events: Counter = Counter::with_opts, "etcd_debugging_mvcc_events_total", "Events sent to watchers.";
    keys: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_keys_total", "Number of live keys.";
    pending_events: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_pending_events_total", "Events waiting to be sent to watchers.";
    slow_watchers: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_slow_watcher_total", "Watchers that are catching up from the history.";
    put_bytes: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_total_put_size_in_bytes", "Total size of the keys and values written by puts, in bytes.";
    watch_streams: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_watch_stream_total", "Open watch streams.";
    watchers: Gauge = Gauge::with_opts, "etcd_debugging_mvcc_watcher_total", "Open watchers.";
    backend_commit: Histogram = histogram(disk()), "etcd_disk_backend_commit_duration_seconds", "Time for RocksDB to write a checkpoint's last rows, and time that writes wait for it. quorate_checkpoint_duration_seconds covers the background work.";
    backend_defrag: Histogram = histogram(exponential(0.1, 2.0, 13)), "etcd_disk_backend_defrag_duration_seconds", "Duration of a defragmentation. Reads and writes continue during it.";
    backend_snapshot: Histogram = histogram(exponential(0.01, 2.0, 17)), "etcd_disk_backend_snapshot_duration_seconds", "Time to send a snapshot to a client.";
    defrag_inflight: Gauge = Gauge::with_opts, "etcd_disk_defrag_inflight", "1 while a defragmentation runs.";
    checkpoint: Histogram = histogram(disk()), "quorate_checkpoint_duration_seconds", "Duration of a background checkpoint, which writes recent changes to RocksDB and makes them durable.";
    disk_bytes: Gauge = Gauge::with_opts, "quorate_db_disk_bytes", "Compressed size of the store's files on disk, in bytes.";
    disk_live: Gauge = Gauge::with_opts, "quorate_db_disk_live_bytes", "Estimated part of quorate_db_disk_bytes that a defragmentation would not free.";
    wal_fsync: Histogram = histogram(disk()), "etcd_disk_wal_fsync_duration_seconds", "Latency of WAL fsync calls.";
    wal_bytes: Gauge = Gauge::with_opts, "etcd_disk_wal_write_bytes_total", "Bytes written to the WAL.";
    wal_write: Histogram = histogram(disk()), "etcd_disk_wal_write_duration_seconds", "Latency of WAL writes, excluding fsync.";
    read_transactions: Gauge = Gauge::with_opts, "etcd_mvcc_db_open_read_transactions", "Read views of the store that are currently open.";
    db_size: Gauge = Gauge::with_opts, "etcd_mvcc_db_total_size_in_bytes", "Bytes that count against the space quota.";
    db_in_use: Gauge = Gauge::with_opts, "etcd_mvcc_db_total_size_in_use_in_bytes", "Equal to etcd_mvcc_db_total_size_in_bytes, because compacted data does not count against the quota.";
    deletes: Counter = Counter::with_opts, "etcd_mvcc_delete_total", "Deletes applied.";
    hash_seconds: Histogram = histogram(hash()), "etcd_mvcc_hash_duration_seconds", "Time to hash the store.";
    hash_rev_seconds: Histogram = histogram(hash()), "etcd_mvcc_hash_rev_duration_seconds", "Time to hash the key space at a revision.";
    puts: Counter = Counter::with_opts, "etcd_mvcc_put_total", "Puts applied.";
    ranges: Counter = Counter::with_opts, "etcd_mvcc_range_total", "Range requests served.";
    txns: Counter = Counter::with_opts, "etcd_mvcc_txn_total", "Transactions applied.";
    client_received: Counter = Counter::with_opts, "etcd_network_client_grpc_received_bytes_total", "Bytes received from clients.";
    client_sent: Counter = Counter::with_opts, "etcd_network_client_grpc_sent_bytes_total", "Bytes sent to clients.";
    active_peers: GaugeVec = |opts| GaugeVec::new(opts, &["Local", "Remote"]), "etcd_network_active_peers", "1 for each peer with an open connection.";
    known_peers: GaugeVec = |opts| GaugeVec::new(opts, &["Local", "Remote"]), "etcd_network_known_peers", "1 for each peer in the member list.";
    disconnected_peers: CounterVec = |opts| CounterVec::new(opts, &["Local", "Remote"]), "etcd_network_disconnected_peers_total", "Peer connections lost.";
    peer_received: CounterVec = |opts| CounterVec::new(opts, &["From"]), "etcd_network_peer_received_bytes_total", "Bytes received from a peer.";
    peer_sent: CounterVec = |opts| CounterVec::new(opts, &["To"]), "etcd_network_peer_sent_bytes_total", "Bytes sent to a peer.";
    peer_receive_failures: CounterVec = |opts| CounterVec::new(opts, &["From"]), "etcd_network_peer_received_failures_total", "Failures to receive from a peer.";
    peer_send_failures: CounterVec = |opts| CounterVec::new(opts, &["To"]), "etcd_network_peer_sent_failures_total", "Failures to send to a peer.";
    stream_failures: CounterVec = |opts| CounterVec::new(opts, &["API", "Type"]), "etcd_network_server_stream_failures_total", "Streams that ended because the server could not receive a client's message.";
    snapshot_sending: GaugeVec = |opts| GaugeVec::new(opts, &["To"]), "etcd_network_snapshot_send_inflights_total", "Snapshots currently being sent to a peer.";
    snapshot_send_success: CounterVec = |opts| CounterVec::new(opts, &["To"]), "etcd_network_snapshot_send_success", "Snapshots sent to a peer.";
    snapshot_send_failures: CounterVec = |opts| CounterVec::new(opts, &["To"]), "etcd_network_snapshot_send_failures", "Snapshots that could not be sent to a peer.";
    snapshot_receiving: GaugeVec = |opts| GaugeVec::new(opts, &["From"]), "etcd_network_snapshot_receive_inflights_total", "Snapshots currently being received from a peer.";
    snapshot_receive_success: CounterVec = |opts| CounterVec::new(opts, &["From"]), "etcd_network_snapshot_receive_success", "Snapshots received from a peer.";
    snapshot_receive_failures: CounterVec = |opts| CounterVec::new(opts, &["From"]), "etcd_network_snapshot_receive_failures", "Snapshots that could not be received from a peer.";
    alarms: GaugeVec = |opts| GaugeVec::new(opts, &["alarm_type", "server_id"]), "etcd_debugging_server_alarms", "1 while an alarm is active for a member, and 0 after it is cleared.";
    apply_seconds: HistogramVec = |opts| HistogramVec::new(buckets(opts, apply()), &["version", "op", "success"]), "etcd_server_apply_duration_seconds", "Time to apply a command, by operation.";
    client_requests: CounterVec = |opts| CounterVec::new(opts, &["type", "client_api_version"]), "etcd_server_client_requests_total", "Client requests, by the API version that the client reports.";
    feature_enabled: GaugeVec = |opts| GaugeVec::new(opts, &["name", "stage"]), "etcd_server_feature_enabled", "1 if the feature gate is enabled, otherwise 0.";
    has_leader: Gauge = Gauge::with_opts, "etcd_server_has_leader", "1 if this member has a leader, otherwise 0.";
    health_failures: Counter = Counter::with_opts, "etcd_server_health_failures", "Failed /health checks.";
    health_success: Counter = Counter::with_opts, "etcd_server_health_success", "Successful /health checks.";
    health_checks: CounterVec = |opts| CounterVec::new(opts, &["name", "status", "type"]), "etcd_server_healthchecks_total", "/livez and /readyz checks, by result.";
    health_check_last: GaugeVec = |opts| GaugeVec::new(opts, &["name", "type"]), "etcd_server_healthcheck", "1 if the last run of this /livez or /readyz check succeeded, otherwise 0.";
    heartbeat_failures: Counter = Counter::with_opts, "etcd_server_heartbeat_send_failures_total", "Heartbeats the leader sent too late.";
    server_id: GaugeVec = |opts| GaugeVec::new(opts, &["server_id"]), "etcd_server_id", "Always 1. The label is this member's ID in hexadecimal.";
    is_leader: Gauge = Gauge::with_opts, "etcd_server_is_leader", "1 if this member is the leader, otherwise 0.";
    is_learner: Gauge = Gauge::with_opts, "etcd_server_is_learner", "1 if this member is a learner, otherwise 0.";
    leader_changes: Counter = Counter::with_opts, "etcd_server_leader_changes_seen_total", "Leader changes that this member has seen.";
    promote_failures: CounterVec = |opts| CounterVec::new(opts, &["Reason"]), "etcd_server_learner_promote_failures", "Failed learner promotions while this member was the leader.";
    promote_successes: Counter = Counter::with_opts, "etcd_server_learner_promote_successes", "Successful learner promotions while this member was the leader.";
    proposals_applied: Gauge = Gauge::with_opts, "etcd_server_proposals_applied_total", "Index of the last applied entry.";
    proposals_committed: Gauge = Gauge::with_opts, "etcd_server_proposals_committed_total", "Index of the last committed entry.";
    proposals_failed: Counter = Counter::with_opts, "etcd_server_proposals_failed_total", "Proposals that failed.";
    proposals_pending: Gauge = Gauge::with_opts, "etcd_server_proposals_pending", "Proposals waiting to be committed.";
    last_change: Gauge = Gauge::with_opts, "quorate_last_change_timestamp_seconds", "Unix time, on the leader's clock, of the latest change that this member applied. Without a leader, it shows how stale the member's data may be.";
    log_last_index: Gauge = Gauge::with_opts, "quorate_log_last_index", "Index of the last entry in the Raft log, committed or not.";
    log_last_term: Gauge = Gauge::with_opts, "quorate_log_last_term", "Term of the last entry in the Raft log. After a loss of quorum, the member with the highest term, then the highest index, is the most up to date.";
    log_read_failures: Counter = Counter::with_opts, "quorate_log_read_failures_total", "Failures to read old WAL entries for a follower, which then receives a snapshot. If this increases, check this member's disk.";
    certificate_start: GaugeVec = |opts| GaugeVec::new(opts, &["listener"]), "quorate_certificate_not_before_timestamp_seconds", "Unix time from which the listener's certificate is valid.";
    certificate_end: GaugeVec = |opts| GaugeVec::new(opts, &["listener"]), "quorate_certificate_expiration_timestamp_seconds", "Unix time of the earliest expiry in the listener's certificate chain.";
    trace_spans_dropped: Counter = Counter::with_opts, "quorate_trace_spans_dropped_total", "Spans dropped because the trace collector did not accept them in time.";
    client_memory: Gauge = Gauge::with_opts, "quorate_client_memory_bytes", "Memory accounted to client connections, requests and responses, in bytes.";
    client_memory_limit: Gauge = Gauge::with_opts, "quorate_client_memory_limit_bytes", "Value of quorate_client_memory_bytes above which stalled and heavy clients are rejected.";
    client_memory_rejections: Counter = Counter::with_opts, "quorate_client_memory_rejections_total", "Requests and connections that were rejected to free memory.";
    quota_protection: Gauge = Gauge::with_opts, "quorate_quota_protection_enabled", "1 if the leader compacts the history near the quota.";
    store_full: Gauge = Gauge::with_opts, "quorate_store_full", "1 if a store with quota protection has been at its quota for 5 seconds, or if this member rejects new objects near the quota.";
    reclaim_failing: Gauge = Gauge::with_opts, "quorate_reclaim_failing", "1 if the member cannot free the disk space of compacted history, and for 10 minutes after a defragmentation failed.";
    prefix_quota: GaugeVec = |opts| GaugeVec::new(opts, &["prefix"]), "quorate_prefix_quota_bytes", "Quota of a key prefix.";
    prefix_usage: GaugeVec = |opts| GaugeVec::new(opts, &["prefix"]), "quorate_prefix_usage_bytes", "Size of the live keys under a prefix that has a quota.";
    prefix_quota_rejections: CounterVec = |opts| CounterVec::new(opts, &["prefix"]), "quorate_prefix_quota_rejections_total", "Requests that this member rejected because of a prefix quota.";
    prefix_quota_file_broken: Gauge = Gauge::with_opts, "quorate_prefix_quota_file_broken", "1 if the prefix quota file cannot be loaded and the previous rules are in force.";
    fastest_growth: GaugeVec = |opts| GaugeVec::new(opts, &["resource"]), "quorate_fastest_growth_bytes_per_second", "Estimated growth of the fastest-growing resource or key prefix.";
    quota_exhaustion: GaugeVec = |opts| GaugeVec::new(opts, &["resource"]), "quorate_quota_exhaustion_seconds", "Estimated time until the store reaches its quota. The label names the fastest-growing resource.";
    backup_covered: GaugeVec = |opts| GaugeVec::new(opts, &[]), "quorate_backup_covered_timestamp_seconds", "Unix time before which every acknowledged write can be restored. It is 0 if unknown, and on a member that runs no backup agent. Requires --backup-url.";
    backup_age: GaugeVec = |opts| GaugeVec::new(opts, &[]), "quorate_backup_age_seconds", "Time since quorate_backup_covered_timestamp_seconds, or +Inf while that is unknown. Only a member that runs a backup agent has this metric: the leader, and a follower that stands in for it.";
    backup_full: GaugeVec = |opts| GaugeVec::new(opts, &[]), "quorate_backup_last_full_timestamp_seconds", "Unix time of the newest usable full backup. It is 0 if unknown, and on a member that runs no backup agent. Requires --backup-url.";
    backup_failing: GaugeVec = |opts| GaugeVec::new(opts, &[]), "quorate_backup_failing", "1 while this member's backup agent reports an error or cannot run. Requires --backup-url.";
    backup_clock_error: GaugeVec = |opts| GaugeVec::new(opts, &[]), "quorate_backup_clock_error", "1 while a wrong clock prevents restoring the newest writes by time. Requires --backup-url.";
    audit_dropped: Counter = Counter::with_opts, "quorate_audit_records_dropped_total", "Audit records that were dropped because the log's disk was slow or full.";
    quota_usage: Gauge = Gauge::with_opts, "quorate_quota_usage_bytes", "Bytes that count against the space quota: the uncompressed size of the retained history. The value is the same on every member.";
    quota: Gauge = Gauge::with_opts, "etcd_server_quota_backend_bytes", "Space quota in bytes.";
    range_seconds: HistogramVec = |opts| HistogramVec::new(buckets(opts, apply()), &["success"]), "etcd_server_range_duration_seconds", "Time to serve a range request.";
    read_indexes_failed: Counter = Counter::with_opts, "etcd_server_read_indexes_failed_total", "ReadIndex requests that failed because the leader changed.";
    request_seconds: HistogramVec = |opts| HistogramVec::new(buckets(opts, disk()), &["type", "success"]), "etcd_server_request_duration_seconds", "Time to process a request, by type.";
    slow_apply: Counter = Counter::with_opts, "etcd_server_slow_apply_total", "Commands and reads that took longer than --warning-apply-duration.";
    slow_read_indexes: Counter = Counter::with_opts, "etcd_server_slow_read_indexes_total", "Linearizable reads that timed out waiting for the leader's confirmation.";
    snapshot_applying: Gauge = Gauge::with_opts, "etcd_server_snapshot_apply_in_progress_total", "1 while this member installs a snapshot from the leader.";
    server_version: GaugeVec = |opts| GaugeVec::new(opts, &["server_version"]), "etcd_server_version", "Always 1. The label is the etcd version that this server implements.";
    snap_db_fsync: Histogram = histogram(disk()), "etcd_snap_db_fsync_duration_seconds", "Time to fsync a received snapshot.";
    snap_db_save: Histogram = histogram(snapshot_time()), "etcd_snap_db_save_total_duration_seconds", "Time to receive and save a snapshot.";
    grpc_handled: CounterVec = |opts| CounterVec::new(opts, RPC_CODE), "grpc_server_handled_total", "Completed RPCs, by status code.";
    grpc_seconds: HistogramVec = |opts| HistogramVec::new(buckets(opts, handling()), RPC), "grpc_server_handling_seconds", "Time from the first byte of an RPC to its completion. Requires --metrics=extensive.";
    grpc_received: CounterVec = |opts| CounterVec::new(opts, RPC), "grpc_server_msg_received_total", "Messages received in RPCs.";
    grpc_sent: CounterVec = |opts| CounterVec::new(opts, RPC), "grpc_server_msg_sent_total", "Messages sent in RPCs.";
    grpc_started: CounterVec = |opts| CounterVec::new(opts, RPC), "grpc_server_started_total", "RPCs started.";
    fd_limit: Gauge = Gauge::with_opts, "os_fd_limit", "Maximum number of open file descriptors.";
    fd_used: Gauge = Gauge::with_opts, "os_fd_used", "Number of open file descriptors.";
    process_cpu: prometheus::Counter = prometheus::Counter::with_opts, "process_cpu_seconds_total", "User and system CPU time, in seconds.";
    process_max_fds: Gauge = Gauge::with_opts, "process_max_fds", "Maximum number of open file descriptors.";
    process_network_received: Counter = Counter::with_opts, "process_network_receive_bytes_total", "Bytes received over the network.";
    process_network_sent: Counter = Counter::with_opts, "process_network_transmit_bytes_total", "Bytes sent over the network.";
    process_open_fds: Gauge = Gauge::with_opts, "process_open_fds", "Number of open file descriptors.";
    process_resident: Gauge = Gauge::with_opts, "process_resident_memory_bytes", "Resident memory size, in bytes.";
    process_start: Gauge = Gauge::with_opts, "process_start_time_seconds", "Unix time at which this process started.";
    process_virtual: Gauge = Gauge::with_opts, "process_virtual_memory_bytes", "Virtual memory size, in bytes.";
    process_virtual_max: Gauge = Gauge::with_opts, "process_virtual_memory_max_bytes", "Maximum virtual memory size, in bytes.";
}

/// What has no counterpart here, by name and kind: nothing is ever counted.
const NOTHING: &[(&str, &str)] = &[
    ("etcd_debugging_disk_backend_commit_rebalance_duration_seconds", "histogram"),
    ("etcd_debugging_disk_backend_commit_spill_duration_seconds", "histogram"),
    ("etcd_debugging_disk_backend_commit_write_duration_seconds", "histogram"),
    ("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds", "histogram"),
    ("etcd_debugging_server_watch_send_loop_control_stream_duration_seconds", "histogram"),
    ("etcd_debugging_server_watch_send_loop_progress_duration_seconds", "histogram"),
    ("etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds", "histogram"),
    ("etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds", "histogram"),
    ("etcd_debugging_snap_save_marshalling_duration_seconds", "histogram"),
    ("etcd_debugging_snap_save_total_duration_seconds", "histogram"),
    ("etcd_debugging_store_expires_total", "counter"),
    ("etcd_debugging_store_watch_requests_total", "counter"),
    ("etcd_debugging_store_watchers", "gauge"),
    ("etcd_grpc_proxy_cache_hits_total", "gauge"),
    ("etcd_grpc_proxy_cache_keys_total", "gauge"),
    ("etcd_grpc_proxy_cache_misses_total", "gauge"),
    ("etcd_grpc_proxy_events_coalescing_total", "counter"),
    ("etcd_grpc_proxy_watchers_coalescing_total", "gauge"),
    ("etcd_server_go_version", "gauge"),
    ("etcd_snap_fsync_duration_seconds", "histogram"),
];

fn write_nothing(out: &mut String) {
    for (name, kind) in NOTHING {
        let _ = writeln!(out, "# HELP {name} Always 0: does not apply to Quorate.\n# TYPE {name} {kind}");
        let _ = match *kind {
            "histogram" => writeln!(out, "{name}_bucket{{le=\"+Inf\"}} 0\n{name}_sum 0\n{name}_count 0"),
            _ => writeln!(out, "{name} 0"),
        };
    }
}

impl Metrics {
    /// All at zero, except that what etcd shows from its start is shown.
    pub fn new(extensive: bool) -> Arc<Self> {
        let metrics = Self::build(extensive);
        for family in PEER_TIMES.all() {
            register(&metrics.registry, Ok(family.clone()));
        }
        metrics.compact_revision.set(-1.0);
        Process::now();
        Arc::new(metrics)
    }

    /// Adds something that fills gauges just before each page.
    pub fn sample_with(&self, sampler: impl Fn(&Metrics) + Send + Sync + 'static) {
        self.samplers.write().push(Box::new(sampler));
    }

    /// Names the only member of a family whose label is its message, such as a version.
    pub fn name(family: &GaugeVec, value: &str) {
        family.reset();
        family.of(&[value]).set(1.0);
    }

    /// Times of ranges that were read, and of those that failed.
    pub fn range_times(&self, well: bool) -> &Histogram {
        let at = usize::from(!well);
        self.range_members[at].get_or_init(|| self.range_seconds.of(&[["true", "false"][at]]))
    }

    /// Times of reads from the request to the answer, by outcome.
    pub fn read_times(&self, read: Read, well: bool) -> &Histogram {
        let at = usize::from(!well);
        self.read_members[read as usize][at].get_or_init(|| self.request_seconds.of(&[read.name(), ["true", "false"][at]]))
    }

    /// Records a check of /livez or /readyz.
    pub fn health_check(&self, kind: &str, name: &str, well: bool) {
        self.health_checks.of(&[name, if well { "success" } else { "error" }, kind]).inc();
        self.health_check_last.of(&[name, kind]).set(f64::from(u8::from(well)));
    }

    /// The page, in Prometheus' text form 0.0.4.
    pub fn render(&self) -> String {
        let _alone = self.page.lock();
        self.client_received.set(self.client_bytes.received.load(Ordering::Relaxed));
        self.client_sent.set(self.client_bytes.sent.load(Ordering::Relaxed));
        self.portrait(Process::now());
        for sampler in &*self.samplers.read() {
            sampler(self);
        }
        let mut out = instrument::render(&self.registry);
        write_nothing(&mut out);
        out
    }

    fn portrait(&self, p: Process) {
        self.process_cpu.inc_by((p.cpu_seconds - self.process_cpu.get()).max(0.0));
        self.process_start.set(p.start_seconds);
        let gauges = [
            (&self.fd_limit, p.max_fds),
            (&self.process_max_fds, p.max_fds),
            (&self.fd_used, p.open_fds),
            (&self.process_open_fds, p.open_fds),
            (&self.process_resident, p.resident_bytes),
            (&self.process_virtual, p.virtual_bytes),
            (&self.process_virtual_max, p.virtual_max_bytes),
        ];
        gauges.into_iter().for_each(|(gauge, value)| gauge.set(value as f64));
        self.process_network_received.set(p.network_received);
        self.process_network_sent.set(p.network_sent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// etcd's names, kinds and labels; a line that starts with `-` names one we leave out.
    const ETCD_NAMES: &str = include_str!("etcd_names.txt");

    /// The labels of the first sample of `name`, sorted, without a histogram's own.
    /// Gives a family one member, so that the page shows it.
    pub(super) fn exemplify<T: prometheus::core::Collector + 'static>(instrument: &T) {
        let (values, instrument) = (vec!["x"; instrument.desc()[0].variable_labels.len()], instrument as &dyn std::any::Any);
        instrument.downcast_ref::<GaugeVec>().map(|family| family.of(&values));
        instrument.downcast_ref::<CounterVec>().map(|family| family.of(&values));
        instrument.downcast_ref::<HistogramVec>().map(|family| family.of(&values));
    }

    fn labels_of(page: &str, name: &str) -> String {
        let samples = page.lines().filter_map(|line| line.strip_prefix(name));
        let sample = samples.map(|rest| rest.strip_prefix("_bucket").unwrap_or(rest)).find(|rest| rest.starts_with(['{', ' ']));
        let labels = sample.and_then(|rest| rest.strip_prefix('{')?.split_once('}')).map_or("", |(labels, _)| labels);
        let mut names: Vec<_> = labels.split(',').filter_map(|pair| Some(pair.split_once('=')?.0)).filter(|l| *l != "le").collect();
        names.sort_unstable();
        names.join(",")
    }

    /// A page on which everything has happened once has every name of etcd's with the same kind and labels, except those left out on
    /// purpose, and no name twice.
    #[test]
    fn names_are_etcds() {
        let metrics = Metrics::new(true);
        metrics.exemplify();
        let page = metrics.render();
        let ours: Vec<&str> = page.lines().filter_map(|l| l.strip_prefix("# TYPE ")).collect();
        let mut once = ours.clone();
        once.dedup();
        assert_eq!(once.len(), ours.len());
        for line in ETCD_NAMES.lines().filter(|l| !l.starts_with(['#', '-']) && !l.is_empty()) {
            let mut words = line.splitn(3, ' ');
            let (name, kind, labels) = (words.next().unwrap(), words.next().unwrap(), words.next().unwrap_or_default());
            assert!(ours.contains(&&*format!("{name} {kind}")), "{line} is missing");
            if !NOTHING.iter().any(|(nothing, _)| *nothing == name) {
                assert_eq!(labels_of(&page, name), labels, "{name}");
            }
        }
    }

    /// Reads are requests as well, and stand beside those that propose.
    #[test]
    fn reads_are_requests() {
        let metrics = Metrics::new(false);
        for (read, well) in [(Read::Range, true), (Read::Range, true), (Read::Range, false), (Read::ReadonlyTxn, true)] {
            metrics.read_times(read, well).observe(0.001);
        }
        let page = metrics.render();
        for (labels, count) in [
            ("success=\"true\",type=\"Range\"", 2),
            ("success=\"false\",type=\"Range\"", 1),
            ("success=\"true\",type=\"ReadonlyTxn\"", 1),
        ] {
            assert!(page.contains(&format!("etcd_server_request_duration_seconds_count{{{labels}}} {count}\n")), "{labels}");
        }
    }

    /// Pages that are asked for at the same time are made one after the other: none lacks what another has just cleared.
    #[test]
    fn pages_one_by_one() {
        let metrics = Metrics::new(false);
        metrics.sample_with(|m| {
            m.known_peers.reset();
            (0..50).for_each(|n| m.known_peers.of(&["a", &n.to_string()]).set(1.0));
        });
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..20 {
                        assert_eq!(metrics.render().matches("etcd_network_known_peers{").count(), 50);
                    }
                });
            }
        });
    }

    /// Samplers run before each page.
    #[test]
    fn samplers_fill_gauges() {
        let metrics = Metrics::new(false);
        metrics.sample_with(|m| m.has_leader.set(1.0));
        assert!(metrics.render().contains("\netcd_server_has_leader 1\n"));
    }
}
