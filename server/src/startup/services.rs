//! Services: what this member answers to clients, over gRPC and HTTP.

use super::cluster_view::{Certificates, ClusterObserver};
use super::import::Importer;
use super::leases::LeaseRpcAdapter;
use super::member::Member;
use super::memory_budget::MemoryBudget;
use super::node_settings::disk_settings;
use super::{samplers, snapshots, status_pages};
use crate::api;
use crate::auth::SignIn;
use crate::backups::BackupState;
use crate::config::{self, Config};
use crate::gateway::{self, JsonTranscoder, StatusSources};
use crate::net::{Http2, UnaryCalls};
use crate::space::Space;
use crate::telemetry::Metrics;
use crate::telemetry::audit_log::AuditLog;
use crate::telemetry::trace::Tracer;
use crate::v2::KeysApi;
use axum::Router;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// All of it, and what changes it.
pub(super) struct Services {
    pub grpc: Router,
    /// Keys and values, past the router.
    pub kv: Arc<UnaryCalls>,
    pub http: Router,
    pub http2: Http2,
    pub max_message_bytes: usize,
    pub status: StatusSources,
    /// `None` without `--backup-url`.
    pub backups: Option<Arc<BackupState>>,
    /// As [`api::Context::serving`].
    pub serving: tokio::sync::watch::Sender<bool>,
    /// As [`api::Context::led`].
    pub led: Arc<AtomicBool>,
}

/// The parts that observe calls and the store.
pub(super) struct Observers {
    pub tracer: Option<Arc<Tracer>>,
    pub space: Arc<Space>,
    pub audit_log: Option<Arc<AuditLog>>,
}

impl Services {
    pub fn new(
        config: &Config,
        member: &Member,
        metrics: &Arc<Metrics>,
        sign_in: Arc<SignIn>,
        Observers { tracer, space, audit_log }: Observers,
        certificates: Certificates,
        more: Router,
    ) -> Self {
        let (node, budget) = (member.node.handle(), MemoryBudget::of(config));
        if !config.reject_when_unavailable {
            node.hide_outages();
        }
        let (serving, is_serving) = tokio::sync::watch::channel(true);
        let counters = Arc::new(samplers::counters(config, metrics));
        let led = Arc::new(AtomicBool::new(false));
        let context = api::Context {
            node: node.clone(),
            store: node.store().clone(),
            shared: node.shared().clone(),
            hub: member.hub.clone(),
            leases: Arc::new(LeaseRpcAdapter {
                forwarder: member.peers.leases(config.request_timeout()),
                led: led.clone(),
                node: node.clone(),
            }),
            led: led.clone(),
            membership: Arc::new(member.membership.clone()),
            snapshots: Arc::new(snapshots::Snapshots::new(node.clone(), config)),
            imports: Arc::new(Importer::new(node.clone(), member.dial.clone(), member.version.clone(), disk_settings(config))),
            serving: is_serving,
            counters: counters.clone(),
            metrics: metrics.clone(),
            sign_in: sign_in.clone(),
            tracer,
            space: space.clone(),
            audit_log,
        };
        context.store.set_max_selection_bytes(budget.selection);
        let (routes, kv) = api::routes(context, limits(config, &budget));
        let grpc = routes.into_axum_router();
        samplers::observe(config, metrics, node, &member.hub, &counters, &member.peers);
        samplers::observe_certificates(metrics, certificates.clone());
        let space = super::public_space::PublicSpace::new(config, node, space);
        space.clone().export(metrics);
        let backups = config.backup.as_ref().map(|settings| Arc::new(BackupState::new(settings, budget.backup_agent)));
        if let Some(backups) = backups.clone() {
            backups.export(metrics);
        }
        let cluster = ClusterObserver::new(config, member, metrics, sign_in, certificates, space, backups.clone());
        let status = status_pages::pages(config, node, metrics, cluster);
        let calls = config.grpc_gateway.then(|| JsonTranscoder::new(grpc.clone(), config.max_request_bytes));
        let v2 = config.enable_v2.then(|| {
            let keys = KeysApi::new(grpc.clone(), status_pages::position(node), config.max_request_bytes);
            keys.routes().merge(crate::v2::members::routes(status_pages::membership(node)))
        });
        let access = super::http_access::rules(config);
        Self {
            http: gateway::client_routes(&status, calls, Some(v2.unwrap_or_default().merge(more)), access),
            kv,
            http2: Http2 {
                max_streams: config.max_concurrent_streams.unwrap_or(u32::MAX),
                ping_after: config.keepalive.map_or(Duration::ZERO, |k| k.interval),
                ping_timeout: config.keepalive.map_or(Duration::from_secs(20), |k| k.timeout),
                ..Http2::default()
            },
            max_message_bytes: config.max_request_bytes + api::MESSAGE_OVERHEAD_BYTES,
            grpc,
            status,
            backups,
            serving,
            led,
        }
    }
}

fn limits(config: &Config, budget: &MemoryBudget) -> api::Limits {
    api::Limits {
        max_request_bytes: config.max_request_bytes,
        max_txn_ops: config.max_txn_ops,
        quota_bytes: config.quota_bytes.map_or(-1, |q| q as i64),
        max_replay_bytes: budget.replayed_revision,
        max_leases: budget.max_leases(config.features.lease_checkpoint),
        election_timeout: config.election_timeout,
        slow_call: config.warning_unary_request_duration,
        slow_read: config.warning_apply_duration,
        etcd_version: config::ETCD_VERSION.to_string(),
    }
}
