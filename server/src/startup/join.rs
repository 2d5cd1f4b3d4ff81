//! The founding of a member whose data directory is empty: what the flags or the ticket say, held at the gate until it is clear what
//! this member becomes. Meanwhile its ports answer that it waits.

use super::announce;
use super::connection_limits::ConnectionLimits;
use crate::config::{self, Config, Discovery};
use crate::data_dir::{
    BootstrapPlan, DiskSettings, Membership, RecoveryOptions, VolumeOwner, read_stamped, recover, refuse_foreign,
};
use crate::discovery;
use crate::env::files::RealFiles;
use crate::exit::ExitError;
use crate::gateway::{self, StatusSources, Versions};
use crate::membership::bootstrap::{self, BootstrapMembers};
use crate::membership::bootstrap_config::{BootstrapConfig, RecoveryConfig};
use crate::net::{Listener, ListenerConfig, ListenerSet, NetThreads, ServerTls};
use crate::peer::{Dial, vacant};
use axum::http::StatusCode;
use axum::routing::{any_service, get};
use axum::{Json, Router};
use parking_lot::Mutex;
use quorate_cli::exit_code;
use std::sync::Arc;
use std::time::Duration;
use tonic::service::Routes;

/// The clients' ports, and what they speak.
pub(super) struct ClientListeners<'a> {
    pub net: Arc<NetThreads>,
    pub client: (&'a [Listener], Option<Arc<ServerTls>>),
    /// Ports of HTTP alone; TLS as for clients.
    pub http: &'a [Listener],
    pub metrics: &'a [Listener],
    pub places: ConnectionLimits,
}

/// The pause between two listings of the backup store before a cluster forms.
const STORE_RETRY_DELAY: std::time::Duration = std::time::Duration::from_secs(1);

/// What became clear at the gate.
pub(super) struct JoinResult {
    pub founding: BootstrapPlan,
    /// Still answers that this member is empty: the others form the cluster at the same time and count on it.
    pub peers: Option<ListenerSet>,
    /// Answers probes, when that took long.
    pub clients: Option<ListenerSet>,
}

/// Leaves the ports of one set of listeners to another.
pub(super) async fn leave(set: Option<ListenerSet>) {
    if let Some(set) = set {
        set.close(DRAIN).await;
    }
}

/// How long clients wait in the port's queue before they, and the probes, are told that this member waits.
pub(super) const SILENT: Duration = Duration::from_secs(2);

/// How long calls that are under way may take when the gate closes.
const DRAIN: Duration = Duration::from_millis(50);

/// The founding for an empty data directory, once it is clear; `None` when a member lives there, which must then be the one meant.
pub(super) async fn founding(
    config: &Config,
    settings: &DiskSettings,
    dial: Arc<dyn Dial>,
    peers: (&[Listener], Option<Arc<ServerTls>>),
    clients: &ClientListeners<'_>,
) -> Result<Option<JoinResult>, ExitError> {
    if let Some((_, stamp)) = read_stamped(&config.data_dir)? {
        if config.discovery.is_some() {
            tracing::info!("skipping discovery: this member has its data and knows the other members");
        }
        let bootstrap = read_bootstrap_config(config, false)?;
        if let (Some(path), None) = (&config.bootstrap_config, &bootstrap) {
            tracing::warn!(file = %path.display(), "cannot compare the bootstrap config with the data directory: the file is missing");
        }
        check_stamp(config, &stamp, bootstrap.as_ref())?;
        super::restored_alone::admit(config)?;
        if let Some(recovery) = bootstrap.and_then(|bootstrap| bootstrap.recover) {
            take_recovery(config, settings, &stamp, &recovery)?;
        }
        return Ok(None);
    }
    if config.force_new_cluster {
        crate::data_dir::require_etcd_data(&config.data_dir)?;
    }
    crate::data_dir::check_wal_location(settings)?;
    let neighbours = refuse_foreign(settings)?;
    if !neighbours.is_empty() {
        let dir = config.data_dir.display();
        tracing::warn!(%dir, files = ?neighbours, "the data directory holds files of other programs; leaving them untouched");
    }
    // A plan, or where to find one.
    let mut plan = config.discovery.as_ref().map_or_else(|| known_plan(config).map(Ok), |discovery| Ok(Err(discovery)))?;
    if let Ok(Ok(plan)) = plan.as_mut().map(|plan| plan())
        && plan.others.is_empty()
        && plan.form.is_some()
        && config.backup.is_none()
    {
        // Nobody to ask: the cluster of one is formed at once.
        return Ok(plan.form.map(|founding| JoinResult { founding, peers: None, clients: None }));
    }
    let boot = rand::random();
    let peers = open_peers(peers, clients, boot)?;
    let store_error = Arc::<Mutex<Option<String>>>::default();
    let passed = async {
        let plan = match plan {
            Ok(plan) => plan,
            Err(discovery) => discovered_plan(config, discovery).await?,
        };
        let objection = async || {
            let Some(settings) = &config.backup else { return Ok(None) };
            let objection = crate::backups::objection_to_forming(settings).await;
            *store_error.lock() = objection.clone().unwrap_or_else(Some);
            if objection != Ok(None) {
                tokio::time::sleep(STORE_RETRY_DELAY).await;
            }
            objection
        };
        bootstrap::pass(plan, objection, dial, boot).await.map_err(|e| ExitError::new(exit_code::WRONG_DATA, e))
    };
    tokio::pin!(passed);
    let (clients, passed) = tokio::select! {
        passed = &mut passed => (None, passed),
        () = tokio::time::sleep(SILENT) => {
            let answers = Answers::refusing(config, "not joined", None).with_store_error(config, store_error.clone());
            let waiting = open_clients(clients, answers)?;
            announce::log_listening();
            (Some(waiting), passed.await)
        }
    };
    let founding = passed?;
    let how = if founding.joins { "joining the cluster" } else { "forming the cluster" };
    tracing::info!(
        cluster_id = format!("{:016x}", founding.cluster_id),
        member_id = format!("{:016x}", founding.member_id),
        members = founding.members.len(),
        "{how}"
    );
    Ok(Some(JoinResult { founding, peers: Some(peers), clients }))
}

/// Durably deletes the bootstrap config's permit. The caller has opened the member's data, and serves
/// nothing yet, so a crash before this point loses no write.
pub(super) fn revoke_permit(config: &Config, is_new: bool) -> Result<(), ExitError> {
    let Some(permit) = read_bootstrap_config(config, is_new)?.and_then(|bootstrap| bootstrap.new_cluster_permit) else {
        return Ok(());
    };
    let delete = || {
        if !permit.try_exists()? {
            return Ok(());
        }
        std::fs::remove_file(&permit)?;
        permit.parent().map_or(Ok(()), |dir| std::fs::File::open(dir)?.sync_all())
    };
    delete().map_err(|error| ExitError::new(exit_code::DISK, format!("cannot delete the permit {}: {error}", permit.display())))
}

/// Says what an empty disk is to become; asked again while a member waits.
type Plan = Box<dyn FnMut() -> Result<BootstrapMembers, String> + Send>;

/// The plan of the ticket or of the flags.
fn known_plan(config: &Config) -> Result<Plan, ExitError> {
    if let Some(path) = &config.bootstrap_config {
        let (path, config) = (path.clone(), config.clone());
        return Ok(Box::new(move || bootstrap::plan_of_ticket(&BootstrapConfig::read(&path)?, &config)));
    }
    let plan = bootstrap::plan_of_flags(config).map_err(|e| ExitError::new(i32::from(e.exit_code()), e))?;
    Ok(Box::new(move || Ok(plan.clone())))
}

/// The plan for members that find each other, once they have.
async fn discovered_plan(config: &Config, discovery: &Discovery) -> Result<Plan, ExitError> {
    let found = discovery::find(config, discovery).await.map_err(|e| ExitError::new(exit_code::FAILED, e))?;
    let plan = bootstrap::plan_of_list(found, config);
    Ok(Box::new(move || Ok(plan.clone())))
}

/// The peer ports of a member that has no cluster.
fn open_peers(
    (listeners, tls): (&[Listener], Option<Arc<ServerTls>>),
    clients: &ClientListeners<'_>,
    boot: u64,
) -> Result<ListenerSet, ExitError> {
    let versions = || Versions { server: config::ETCD_VERSION.to_string(), cluster: None, storage: None };
    let settings = ListenerConfig {
        tls,
        grpc: Some(Routes::new(vacant(boot)).prepare().into_axum_router()),
        http: Some(gateway::peer_routes(Arc::new(versions), Arc::new(|| serde_json::json!({ "state": "empty" })))),
        ..ListenerConfig::new("peer", clients.places.peers.clone(), clients.places.peer_memory.clone())
    };
    let set = ListenerSet::new(clients.net.clone());
    share(&set, listeners, &settings)?;
    Ok(set)
}

/// What a member that waits answers its clients.
pub(super) struct Answers {
    pub grpc: Router,
    pub http: Router,
    pub metrics: Router,
}

impl Answers {
    /// Calls are refused for the reason given. Probes are answered, by the member itself where there is one, which then shows its metrics, too.
    pub fn refusing(config: &Config, reason: &'static str, site: Option<&StatusSources>) -> Self {
        let grpc = gateway::waiting_calls(reason);
        Self {
            grpc: if config.reject_when_unavailable {
                crate::api::reject_retrying_clients(grpc, config.request_timeout())
            } else {
                grpc
            },
            http: gateway::waiting_routes(reason, site),
            metrics: site.map_or_else(|| gateway::waiting_routes(reason, None), gateway::metrics_routes),
        }
    }

    /// Shows why the backup store keeps the cluster from forming, where a member shows its backups' errors.
    fn with_store_error(self, config: &Config, error: Arc<Mutex<Option<String>>>) -> Self {
        let page = move || async move {
            let backup = serde_json::json!({"active": false, "error": *error.lock()});
            (StatusCode::SERVICE_UNAVAILABLE, Json(serde_json::json!({"backup": backup})))
        };
        let page = super::http_access::rules(config).guard(Router::new().fallback(get(page)));
        Self { http: self.http.route("/debug/quorate", any_service(page)), ..self }
    }
}

/// The client ports of a member that waits.
pub(super) fn open_clients(clients: &ClientListeners<'_>, answers: Answers) -> Result<ListenerSet, ExitError> {
    let client = ListenerConfig {
        tls: clients.client.1.clone(),
        grpc: Some(answers.grpc),
        http: Some(answers.http),
        ..ListenerConfig::new("client", clients.places.clients.clone(), clients.places.client_memory.clone())
    };
    let http = ListenerConfig { name: "client http", grpc: None, ..client.clone() };
    let metrics =
        ListenerConfig { name: "metrics", http: Some(answers.metrics), limit: clients.places.metrics.clone(), ..http.clone() };
    let set = ListenerSet::new(clients.net.clone());
    share(&set, clients.client.0, &client)?;
    share(&set, clients.http, &http)?;
    share(&set, clients.metrics, &metrics)?;
    Ok(set)
}

fn share(set: &ListenerSet, listeners: &[Listener], settings: &ListenerConfig) -> Result<(), ExitError> {
    for listener in listeners {
        let shared = listener.share().map_err(|e| ExitError::new(exit_code::FAILED, e))?;
        set.open(shared, settings.clone()).map_err(|e| ExitError::new(exit_code::FAILED, e))?;
    }
    Ok(())
}

/// A member that was made for somebody serves nobody else, and under no other name.
pub(super) fn check_stamp(config: &Config, stamp: &VolumeOwner, bootstrap: Option<&BootstrapConfig>) -> Result<(), ExitError> {
    let refuse = |what: &str, is: &str, asked: &str| {
        let dir = config.data_dir.display();
        let text = format!(
            "the data directory {dir} belongs to {what} {is:?}, but this member was started for {what} {asked:?}: attach the right volume, \
                or name another data directory"
        );
        Err(ExitError::new(exit_code::WRONG_DATA, text))
    };
    if let Some(name) = stamp.name.as_ref().filter(|name| config.bootstrap_config.is_some() && **name != config.name) {
        return refuse("member", name, &config.name);
    }
    match (bootstrap, &stamp.owner) {
        (Some(asked), Some(owner)) if asked.owner != *owner => refuse("cluster", owner, &asked.owner),
        _ => Ok(()),
    }
}

/// What the ticket says of a recovery, for a member with data: the one it names goes on alone, once; another one with data from before
/// is left behind.
fn take_recovery(config: &Config, settings: &DiskSettings, stamp: &VolumeOwner, asked: &RecoveryConfig) -> Result<(), ExitError> {
    if stamp.recovered.contains(&asked.id) {
        return Ok(());
    }
    let files = RealFiles::shared();
    // Who joined the recovered cluster without hearing of the recovery knows it from the cluster's own rows; so does a member of it
    // that is named now, whose cluster must not be taken apart a second time.
    let Membership { identity, recoveries, .. } = Membership::read(settings, &files)?;
    let cluster = identity.cluster;
    if recoveries.iter().any(|recovery| recovery.id == asked.id && recovery.cluster == cluster) {
        return Ok(());
    }
    if asked.slot != config.name {
        let dir = config.data_dir.display();
        return Err(ExitError::new(
            exit_code::WRONG_DATA,
            format!(
                "the cluster was lost and recovered without this member: its data (data directory {dir}, cluster {cluster:016x}) is older \
                    than recovery {:?} from member {:?}; keep this volume, which may hold writes that the recovery lost, and join again with a new one",
                asked.id, asked.slot
            ),
        ));
    }
    tracing::warn!(
        recovery = asked.id,
        begun = recoveries.iter().any(|recovery| recovery.former == cluster),
        former_cluster_id = format!("{cluster:016x}"),
        "recovering the cluster from this member alone, as requested by the bootstrap config"
    );
    let peer_urls = config.advertise_peer_urls.iter().map(ToString::to_string).collect();
    let recovering = RecoveryOptions { id: asked.id.clone(), name: Some(config.name.clone()), peer_urls, keeps_revision: false };
    let (position, identity) = recover(settings, &recovering, &files)?;
    let position = position.unwrap_or_default();
    tracing::warn!(
        recovery = asked.id,
        cluster_id = format!("{:016x}", identity.cluster),
        index = position.index,
        term = position.term,
        "formed a new cluster of this member alone, with a new cluster id; the other members are left behind"
    );
    Ok(())
}

/// Reads the bootstrap config of a member that has data. At most a missing file is tolerated, because one
/// that cannot be read, or a dangling link, may name a recovery that has left this member behind.
fn read_bootstrap_config(config: &Config, is_required: bool) -> Result<Option<BootstrapConfig>, ExitError> {
    let is_missing =
        |path: &std::path::Path| path.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound);
    let path = config.bootstrap_config.as_deref().filter(|path| is_required || !is_missing(path));
    path.map(BootstrapConfig::read).transpose().map_err(|error| ExitError::new(exit_code::FAILED, error))
}
