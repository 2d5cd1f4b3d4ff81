//! Member: the node in the data directory, opened or made, and what speaks for it to the other members.

use super::initial_corruption_check;
use super::join::{self, ClientListeners, JoinResult};
use super::memory_budget::MemoryBudget;
use super::node_settings::node_settings;
use super::sockets::Sockets;
use crate::config::{self, Config};
use crate::data_dir::stand_alone;
use crate::env::files::RealFiles;
use crate::exit::ExitError;
use crate::membership::{MembershipService, MembershipSettings, removal};
use crate::net::NetThreads;
use crate::node::{Node, NodeBuilder, PeerSink};
use crate::peer::{Dial, MemberVersion, PeerSettings, Transport};
use crate::telemetry::Metrics;
use crate::watch::{HubOptions, WatchHub};
use quorate_cli::exit_code;
use std::sync::Arc;

/// A node that runs.
pub(super) struct Member {
    pub node: Node,
    pub peers: Transport,
    pub membership: MembershipService,
    pub hub: Arc<WatchHub>,
    pub version: MemberVersion,
    /// The consensus loop, and all that is said between members.
    pub thread: Arc<NetThreads>,
    /// How others are reached.
    pub dial: Arc<dyn Dial>,
}

/// Opens the member that lives in the data directory. Where none does, the cluster is formed or joined first.
pub(super) async fn open(
    config: &Config,
    metrics: &Arc<Metrics>,
    sockets: &Sockets,
    clients: &ClientListeners<'_>,
    skips_initial_check: bool,
    has_fresh_database: bool,
) -> Result<(NodeBuilder, Option<JoinResult>), ExitError> {
    let mut settings = node_settings(config, metrics);
    settings.disk.is_fresh = has_fresh_database;
    let peers = (sockets.peer.as_slice(), sockets.peer_tls.clone());
    let joined = join::founding(config, &settings.disk, sockets.dial.clone(), peers, clients).await?;
    if config.force_new_cluster && joined.is_none() {
        let position = stand_alone(&settings.disk, &RealFiles::shared())?;
        tracing::warn!(
            index = position.index,
            term = position.term,
            "formed a new cluster of this member alone; the other members were removed"
        );
    }
    let mut opened = NodeBuilder::open(settings, joined.as_ref().map(|joined| &joined.founding), RealFiles::shared())?;
    join::revoke_permit(config, joined.is_some())?;
    if opened.machine().shared().is_removed(opened.identity().member) {
        return Err(ExitError::new(exit_code::REMOVED, removal::notice(&config.data_dir)));
    }
    if config.features.initial_corrupt_check && joined.is_none() && !skips_initial_check {
        initial_corruption_check::compare(&opened, &sockets.dial, config.request_timeout()).await?;
    }
    if config.suspends_lease_expiry {
        opened.suspend_lease_expiry();
    }
    Ok((opened, joined))
}

/// Runs it. Clients' connections live on `net`.
pub(super) fn run(config: &Config, opened: NodeBuilder, dial: &Arc<dyn Dial>, net: &NetThreads) -> Result<Member, ExitError> {
    let identity = opened.identity();
    let hub_options = HubOptions {
        progress_interval: config.watch_progress_notify_interval,
        queue_bytes: MemoryBudget::of(config).watch_queue,
        ..Default::default()
    };
    let hub = Arc::new(WatchHub::start(opened.store().clone(), hub_options).map_err(|e| ExitError::new(exit_code::DISK, e))?);
    let version = MemberVersion {
        feature_level: crate::state::FEATURE_LEVEL,
        version: config::ETCD_VERSION.into(),
        build: config::VERSION.into(),
    };
    // On a small machine a member alone lives beside its clients: what they ask and are told then changes no threads.
    let beside = net.first().filter(|_| opened.machine().shared().members().len() == 1);
    let is_beside = beside.is_some();
    let thread = beside.map_or_else(|| NetThreads::start("node", 1), Ok).map_err(|e| ExitError::new(exit_code::DISK, e))?;
    let thread = Arc::new(thread);
    let peers = Transport::new(PeerSettings {
        cluster_id: identity.cluster,
        member_id: identity.member,
        election: config.election_timeout,
        snapshot_rate: config.snapshot_rate_bytes_per_second,
        compresses_entries: config.peer_compression,
        dial: dial.clone(),
        speaks: version.clone(),
        data_dir: config.data_dir.clone(),
        home: thread.last(),
        bulk: net.last(),
    });
    let sink: Arc<dyn PeerSink> = Arc::new(peers.clone());
    let node = opened.run(sink, Box::new(hub.clone()))?;
    let handle = node.handle().clone();
    if is_beside {
        let node = handle.clone();
        net.share(move || node.has_time());
    }
    peers.attach(handle.clone());
    let settings = MembershipSettings {
        strict: config.strict_reconfig_check,
        max_learners: config.max_learners,
        token: config.initial_cluster_token.clone(),
        timeout: config.request_timeout(),
    };
    let membership = MembershipService::new(handle.clone(), peers.clone(), settings);
    peers.attach_membership(Arc::new(membership.clone()));
    tracing::info!(
        member_id = format!("{:016x}", identity.member),
        cluster_id = format!("{:016x}", identity.cluster),
        origin = format!("{:016x}", handle.origin()),
        revision = handle.store().revision(),
        "snapshot-catchup-entries" = config.snapshot_catchup_entries,
        "opened the member"
    );
    for thread in net.handles() {
        let node = handle.clone();
        thread.spawn(async move { node.attach_thread().await });
    }
    Ok(Member { node, peers, membership, hub, version, thread, dial: dial.clone() })
}
