//! The API layer: etcd's gRPC services and that of backups, one file each, over the node and the store.
//!
//! In: client calls. Out: answers and refusals that etcd's clients cannot tell from etcd's.
//! [`Context`] is the seam: everything that this module needs of the others. [`routes`] turns it into services for the accept loop.
//!
//! What is the same for every method is in [`context`]: counting, the learner rule, `hasleader`, headers. What is checked about a message is in
//! [`decode`]; how an error looks is in [`status`].

mod activity;
mod admission;
pub mod age;
mod audit;
mod audit_subject;
pub mod auth;
pub mod authz;
pub mod backup;
mod backup_times;
mod call_info;
mod client_version;
pub mod cluster;
pub mod concurrency;
pub mod context;
pub mod counters;
pub mod decode;
pub mod election;
pub mod health;
pub mod insight;
mod keep_alive;
mod key_answer;
pub mod kv;
mod kv_wire;
pub mod lease;
mod listeners;
pub mod lock;
pub mod maintenance;
pub mod migration;
mod outage;
mod overlap;
pub mod quota;
mod range_stream;
pub mod snapshot;
mod standby;
pub mod status;
pub mod stream;
#[cfg(test)]
mod tests;
mod trace;
mod unary;
mod unsettled_writes;
pub mod watch;
mod watch_frame;
mod watch_long;
mod watch_permissions;
mod watch_wire;
mod write_priority;

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use quorate_proto::{
    backup::backup_server::BackupServer,
    etcdserverpb::{
        auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer, lease_server::LeaseServer,
        maintenance_server::MaintenanceServer,
    },
    health::health_server::HealthServer,
    insight::insight_server::InsightServer,
    migration::migration_server::MigrationServer,
    v3electionpb::election_server::ElectionServer,
    v3lockpb::lock_server::LockServer,
};
use tokio::sync::watch as signal;
use tonic::service::Routes;

pub use self::{
    cluster::{MemberError, Membership},
    context::ApiContext,
    counters::{Counters, Method, MethodCounts},
    lease::{LeaseError, LeaseService, LeaseTimes},
    migration::{ImportError, ImportFolder, StateImport},
    snapshot::{OpenSnapshot, SnapshotError, SnapshotFormat, SnapshotSource},
    status::ApiError,
    unary::KvCalls,
};
use crate::{
    auth::SignIn,
    mvcc,
    net::UnaryCalls,
    node,
    space::Space,
    state,
    telemetry::{Metrics, audit_log::AuditLog, trace::Tracer},
    watch::WatchHub,
};
pub use outage::reject_retrying_clients;

/// What the API layer needs of the other modules.
#[derive(Clone)]
pub struct Context {
    /// Proposals, read rounds and this member's place in the cluster.
    pub node: node::NodeHandle,
    /// Reads.
    pub store: Arc<mvcc::Store>,
    /// Alarms and members as applied.
    pub shared: Arc<state::Shared>,
    /// Watches.
    pub hub: Arc<WatchHub>,
    /// The leader-only half of leases.
    pub leases: Arc<dyn LeaseService>,
    /// Changes of members.
    pub membership: Arc<dyn Membership>,
    /// Snapshots for `Maintenance.Snapshot`.
    pub snapshots: Arc<dyn SnapshotSource>,
    /// Takes up the state of other clusters.
    pub imports: Arc<dyn StateImport>,
    /// False until this member has met a leader: what needs a quorum is then refused at once, instead of waiting in vain.
    pub led: Arc<AtomicBool>,
    /// False while the server drains: what the health service answers.
    pub serving: signal::Receiver<bool>,
    /// Counted here, read by the metrics page.
    pub counters: Arc<Counters>,
    /// Times and totals of what has no row of its own in `counters`.
    pub metrics: Arc<Metrics>,
    /// How users prove who they are.
    pub sign_in: Arc<SignIn>,
    /// Follows calls; `None` when none is to be followed.
    pub tracer: Option<Arc<Tracer>>,
    /// Prefix quotas and their usage.
    pub space: Arc<Space>,
    /// `None` without `--audit-log-path`.
    pub audit_log: Option<Arc<AuditLog>>,
}

/// Numbers and names fixed at start.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Largest encoded command, in bytes (`--max-request-bytes`).
    pub max_request_bytes: usize,
    /// Operation budget of a transaction (`--max-txn-ops`).
    pub max_txn_ops: usize,
    /// Space quota in bytes (`--quota-backend-bytes`, its default filled in); negative turns it off.
    pub quota_bytes: i64,
    /// The largest replayed transaction of a migration, unless `max_request_bytes` is larger.
    pub max_replay_bytes: usize,
    /// With this many leases, the member rejects grants (from `--memory-limit`).
    pub max_leases: usize,
    /// One election timeout (`--election-timeout`).
    pub election_timeout: Duration,
    /// A unary call that takes longer is named in the log (`--warning-unary-request-duration`).
    pub slow_call: Duration,
    /// A read that takes longer is named in the log and counted (`--warning-apply-duration`).
    pub slow_read: Duration,
    /// The etcd version clients are told, `major.minor.patch`.
    pub etcd_version: String,
}

/// How far a gRPC message may exceed [`Limits::max_request_bytes`]; the same allowance as etcd's.
pub const MESSAGE_OVERHEAD_BYTES: usize = 512 * 1024;

/// All services, ready for the accept loop, and the calls on keys by themselves, for who spares them the router.
pub fn routes(context: Context, limits: Limits) -> (Routes, Arc<UnaryCalls>) {
    let limit = limits.max_request_bytes + MESSAGE_OVERHEAD_BYTES;
    let ctx = Arc::new(ApiContext::new(context, limits));
    macro_rules! service {
        ($server:ident, $room:path) => {
            $server::new($room(ctx.clone())).max_decoding_message_size(limit).max_encoding_message_size(usize::MAX)
        };
    }
    let routes = Routes::new(kv_wire::LongAnswers(service!(KvServer, kv::Kv)))
        .add_service(watch_wire::WatchServer::new(watch::Watch(ctx.clone()), limit))
        .add_service(service!(LeaseServer, lease::Lease))
        .add_service(service!(ClusterServer, cluster::Cluster))
        .add_service(service!(MaintenanceServer, maintenance::Maintenance))
        .add_service(service!(AuthServer, auth::Auth))
        .add_service(service!(LockServer, lock::Lock))
        .add_service(service!(ElectionServer, election::Election))
        .add_service(service!(HealthServer, health::Health))
        .add_service(service!(BackupServer, backup::Backup))
        .add_service(service!(MigrationServer, migration::Migration))
        .add_service(service!(InsightServer, insight::Insight))
        .prepare();
    (routes, Arc::new(KvCalls::new(ctx, limit)))
}
