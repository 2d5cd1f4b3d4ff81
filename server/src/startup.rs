//! Startup: builds the modules' parts, hands each its channels, opens the listeners, and takes everything down in order.

mod announce;
mod available_memory;
mod check;
mod cluster_view;
pub mod connection_limits;
mod contradictions;
mod database_files;
mod download_queue;
mod first_state;
mod health;
mod held_ports;
mod http_access;
mod import;
pub mod initial_corruption_check;
mod join;
mod leader_priority;
mod leases;
mod listeners;
mod member;
mod memory_budget;
mod metrics_observer;
mod node_settings;
mod observers;
mod public_space;
mod restored_alone;
mod root_password;
mod samplers;
mod services;
mod sign_in;
mod snapshots;
mod sockets;
mod status_pages;
mod tls;
mod traces;

pub(crate) use announce::notify_ready;
pub(crate) use available_memory::limit_or_available;
pub use check::check;
pub use held_ports::HeldPorts;
pub(crate) use memory_budget::MemoryBudget;
pub(crate) use node_settings::disk_settings;
pub use sockets::peer_dial;

use self::member::Member;
use self::services::Services;
use self::sockets::Sockets;
use crate::backups::{LastUpload, Supervisor};
use crate::config::Config;
use crate::env::files::{Files, RealFiles};
use crate::env::memory;
use crate::exit::ExitError;
use crate::membership::{self, removal, version_monitor};
use crate::net::{ListenerSet, NetThreads};
use crate::node::{Node, NodeHandle};
use crate::peer::Transport;
use crate::telemetry::Metrics;
use crate::telemetry::audit_log::AuditLog;
use crate::telemetry::trace::Exporter;
use crate::watch::WatchHub;
use quorate_cli::exit_code;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::task::JoinSet;

pub(crate) fn make_data_dir(dir: &Path) -> Result<(), ExitError> {
    RealFiles
        .create_dir(dir)
        .map_err(|e| ExitError::new(exit_code::DISK, format!("cannot create the data directory {}: {e}", dir.display())))
}

/// A server that runs.
pub struct Server {
    node: Node,
    peers: Transport,
    hub: Arc<WatchHub>,
    client_listeners: ListenerSet,
    peer_listeners: ListenerSet,
    serving: tokio::sync::watch::Sender<bool>,
    /// What goes on beside the requests; each holds the node.
    upkeep: JoinSet<()>,
    data_dir: PathBuf,
    /// How long finite calls may take to end when the server stops: the request timeout, as in etcd.
    drain_timeout: Duration,
    /// There when requests are followed.
    traces: Option<Exporter>,
    audit_log: Option<Arc<AuditLog>>,
    backups: Option<Supervisor>,
}

/// Additions to a server that can switch to etcd.
#[derive(Default)]
pub struct Extensions {
    pub peer_routes: axum::Router,
    pub client_routes: axum::Router,
    /// Receives the node as soon as it runs, before it has a leader.
    pub on_node: Option<tokio::sync::oneshot::Sender<NodeHandle>>,
    /// Is set once the member takes part in the backups.
    pub last_upload: Arc<OnceLock<LastUpload>>,
    pub skips_initial_check: bool,
    /// This process has just converted the data.
    pub has_fresh_database: bool,
}

/// Starts everything; returns when clients are served.
pub async fn start(config: &Config, extensions: Extensions) -> Result<Server, ExitError> {
    memory_budget::check_backup_agent(config).map_err(|error| ExitError::new(exit_code::FAILED, error))?;
    let budget = MemoryBudget::of(config);
    memory::keep_freed_for(budget.keeps_freed_for);
    let sign_in = Arc::new(sign_in::sign_in(config)?);
    let password = root_password::read(config)?;
    if let Some(backup) = &config.backup {
        crate::backups::check(backup)
            .map_err(|error| ExitError::new(exit_code::FAILED, format!("backups cannot start: {error}")))?;
    }
    make_data_dir(&config.data_dir)?;
    let sockets = Sockets::open(config)?;
    let removed = || ExitError::new(exit_code::REMOVED, removal::notice(&config.data_dir));
    if removal::is_marked(&config.data_dir) {
        return Err(removed());
    }
    let metrics = Metrics::new(config.extensive_metrics);
    let (space, audit_log) = (observers::open_space(config)?, observers::open_audit_log(config, &metrics)?);
    let net = Arc::new(NetThreads::for_clients().map_err(|e| ExitError::new(exit_code::DISK, e))?);
    let limits = connection_limits::places(config);
    samplers::observe_memory(&metrics, limits.client_memory.clone());
    let clients = join::ClientListeners {
        net: net.clone(),
        client: (&sockets.client, sockets.client_tls.clone()),
        http: &sockets.http,
        metrics: &sockets.metrics,
        places: limits.clone(),
    };
    let (opened, joined) =
        member::open(config, &metrics, &sockets, &clients, extensions.skips_initial_check, extensions.has_fresh_database).await?;
    let member = member::run(config, opened, &sockets.dial, &net)?;
    let _ = extensions.on_node.map(|sender| sender.send(member.node.handle().clone()));
    let (tracer, traces) = traces::start(config, &metrics)?.unzip();
    let observers = services::Observers { tracer, space: space.clone(), audit_log: audit_log.clone() };
    let certificates = cluster_view::certificates(&sockets);
    let services = Services::new(config, &member, &metrics, sign_in.clone(), observers, certificates, extensions.client_routes);
    let mut waiting = None;
    if let Some(joined) = joined {
        join::leave(joined.peers).await;
        waiting = joined.clients;
    }
    budget.charge_leases(config.features.lease_checkpoint, &limits.client_memory, member.node.handle().shared().clone());
    // Peers' streams never end by themselves: they have listeners of their own, closed after the clients'.
    let peer_listeners = ListenerSet::new(member.thread.clone());
    listeners::open(
        &peer_listeners,
        sockets.peer,
        &listeners::for_peers(&member, sockets.peer_tls, &limits, config.max_request_bytes, extensions.peer_routes),
    )?;
    if waiting.is_none() {
        announce::log_listening();
    }
    if !first_state::wait(config, &member, &services, &clients, waiting, &password, &sign_in).await? {
        member.peers.stop();
        stop_node(member.node).await;
        return Err(removed());
    }
    let client_listeners = ListenerSet::new(net);
    let log_ready = announce::ready_logger([&sockets.client, &sockets.http]);
    let is_apart = !sockets.http.is_empty();
    let [client, http, pages] = listeners::for_clients(&services, &metrics, sockets.client_tls, &limits, is_apart);
    listeners::open(&client_listeners, sockets.http, &http)?;
    listeners::open(&client_listeners, sockets.metrics, &pages)?;
    listeners::open(&client_listeners, sockets.client, &client)?;

    let node = member.node.handle();
    let backups = config.backup.clone().zip(services.backups).map(|(settings, state)| {
        Supervisor::start(
            settings,
            &config.data_dir,
            (node.clone(), member.peers.clone()),
            state,
            listeners::for_backup_agent(&client),
        )
    });
    let backups = backups.transpose().map_err(|e| ExitError::new(exit_code::DISK, format!("backups cannot start: {e}")))?;
    if let Some(backups) = &backups {
        let _ = extensions.last_upload.set(backups.last_upload());
    }
    let mut upkeep = JoinSet::new();
    upkeep.spawn(version_monitor::run(node.clone(), sockets.dial.clone(), member.version, config.downgrade_check_interval));
    upkeep.spawn(crate::space::upkeep::run(node.clone(), space.clone(), config.quota_bytes, config.auto_compaction));
    upkeep.spawn(crate::space::run(space, node.store().clone(), node.shared().clone(), config.prefix_quota_file.clone()));
    upkeep.spawn(leader_priority::run(node.clone(), config.leader_priority, config.leader_priority_file.clone()));
    if let Some(password) = password {
        upkeep.spawn(root_password::report(node.clone(), password, sign_in));
    }
    log_ready();
    notify_ready();
    memory::give_back();
    memory::release_program();
    let Member { node, peers, hub, .. } = member;
    let (serving, data_dir) = (services.serving, config.data_dir.clone());
    let drain_timeout = config.request_timeout();
    Ok(Server {
        node,
        peers,
        hub,
        client_listeners,
        peer_listeners,
        serving,
        upkeep,
        data_dir,
        drain_timeout,
        traces,
        audit_log,
        backups,
    })
}

/// How long peers' calls may take to end.
const PEER_DRAIN: Duration = Duration::from_millis(50);

impl Server {
    /// Returns why, when this server must end by itself: its member was removed from the cluster.
    pub async fn ended(&self) -> ExitError {
        removal::removed(self.node.handle().clone(), self.peers.clone(), self.data_dir.clone()).await;
        ExitError::new(exit_code::REMOVED, removal::notice(&self.data_dir))
    }

    /// Makes the audit log reopen its file if another program has moved it.
    pub fn reopen_audit_log(&self) {
        self.audit_log.as_ref().inspect(|log| log.reopen());
    }

    /// Hands leadership over, ends the requests and the backups, and leaves a checkpoint.
    pub async fn stop(mut self) {
        let handle = self.node.handle().clone();
        self.serving.send_replace(false);
        if handle.status().is_leader {
            self.backups.iter().for_each(Supervisor::keep_until_stop);
            membership::hand_over(&handle, &self.peers).await;
        }
        self.hub.close();
        self.client_listeners.close(self.drain_timeout).await;
        // The last upload includes every write that this member has acknowledged.
        if let Some(backups) = &mut self.backups {
            backups.stop().await;
        }
        if let Some(traces) = self.traces {
            traces.finish().await;
        }
        if let Some(log) = self.audit_log {
            let _ = tokio::task::spawn_blocking(move || log.flush()).await;
        }
        self.peers.stop();
        self.peer_listeners.close(PEER_DRAIN).await;
        self.upkeep.shutdown().await;
        stop_node(self.node).await;
    }
}

async fn stop_node(node: Node) {
    if tokio::task::spawn_blocking(move || node.stop()).await.is_err() {
        tracing::error!("the node did not stop cleanly");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::{REPLACEMENT_ADVICE, StartError};
    use crate::engine::EngineError;
    use crate::wal::WalError;

    #[test]
    fn unusable_data_gets_the_advice_to_keep_it_once() {
        let path = PathBuf::from("x");
        let corrupt = WalError::Corrupt { file: path.clone(), offset: 1, reason: "y".into() };
        let (torn, why) = (String::new(), String::new());
        for error in [
            StartError::LostData { applied: 3, mark: 1, last: 2, torn, committed: 3 },
            StartError::NoLog { dir: path.clone() },
            StartError::Wal(corrupt),
            StartError::Base(EngineError::Corrupt("z".into())),
            StartError::BadIdentity { path, why },
        ] {
            let told = ExitError::from(error).text;
            assert_eq!(told.matches(REPLACEMENT_ADVICE).count(), 1, "{told}");
            assert!(!told.contains("empty"), "{told}");
        }
    }

    #[test]
    fn only_damage_and_removal_need_a_new_data_dir() {
        let dir = || PathBuf::from("x");
        for (error, expected) in [
            (StartError::Base(EngineError::Corrupt("CURRENT is missing".into())).into(), false),
            (ExitError::new(exit_code::REMOVED, "removed"), true),
            (StartError::NoLog { dir: dir() }.into(), false),
            (StartError::EtcdData { dir: dir() }.into(), false),
            (StartError::NewerIdentity { path: dir(), known: 1 }.into(), false),
            (ExitError::new(4, "a refusal"), false),
        ] {
            assert_eq!(error.needs_new_data_dir(), expected, "{error:?}");
        }
    }
}
