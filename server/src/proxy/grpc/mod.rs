//! `quorate grpc-proxy`: etcd's API between clients and members.
//!
//! ```text
//! client --> net --+--> kv (cache) ---------+--> upstream --> members
//!                  +--> watch (feeds) ------+
//!                  |     `--> leasing ------+
//!                  +--> lease (renewals) ---+
//!                  +--> everything else ----+
//! ```
//! Tokens go on as they came, and members judge them. Left out: a user's certificate, which ends here.

mod cache;
mod caller;
mod cluster;
mod kv;
mod lease;
mod leasing;
pub(crate) mod metrics;
mod namespace;
mod options;
mod pages;
mod recipes;
mod rights;
mod rounds;
mod upstream;
mod upstream_renewer;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use quorate_client::Client;
use quorate_proto::etcdserverpb::{
    cluster_server::ClusterServer, kv_server::KvServer, lease_server::LeaseServer, watch_server::WatchServer,
};
use quorate_proto::v3electionpb::election_server::ElectionServer;
use quorate_proto::v3lockpb::lock_server::LockServer;
use tokio::runtime::Handle;
use tonic::service::Routes;

pub use self::options::FLAGS;
use self::{
    cluster::Cluster, kv::Kv, lease::Lease, leasing::Leasing, metrics::ProxyMetrics, namespace::Namespace, options::Options,
    recipes::Recipes,
};
use self::{pages::Sources, rights::Rights, upstream::PassThrough, upstream::Upstream, watch::Hub, watch::Watch};
use super::{connections, discovery};
use crate::exit::ExitError;
use crate::net::{Address, ConnInfo, ConnectionLimit, ListenerConfig, ListenerSet, NetThreads, ServerTls};
use crate::startup::{MemoryBudget, notify_ready};
use quorate_cli::exit_code;
use quorate_cli::flags::Parsed;

/// How long finite calls may take to end when the proxy stops: a member's default request timeout.
const DRAIN: Duration = Duration::from_secs(7);
/// How far a client's message may exceed what members are sent; the refusal names the limit then.
const ROOM: usize = 512 << 10;

fn failed(why: impl std::fmt::Display) -> ExitError {
    ExitError { text: why.to_string(), code: exit_code::FAILED }
}

/// Serves until `stop` returns.
///
/// # Errors
/// Flags that do not fit together, files that cannot be read, addresses that are taken.
pub async fn run(flags: &Parsed, stop: impl Future<Output = ()>) -> Result<(), ExitError> {
    let endpoints = discovery::endpoints(flags, "cacert").await.map_err(failed)?;
    let options = Options::read(flags, endpoints).map_err(failed)?;
    let home = Handle::current();
    let tls = options.tls.clone().map(ServerTls::load).transpose().map_err(failed)?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    let listener = Address::parse(&format!("{scheme}://{}", options.listen)).and_then(|address| address.bind()).map_err(failed)?;
    let metrics_listener = match &options.metrics {
        Some(url) => Some(Address::parse(url).and_then(|address| address.bind()).map_err(failed)?),
        None => None,
    };
    tracing::info!(address = listener.local(), tls = tls.is_some(), "listening for gRPC proxy client requests");
    let memory = MemoryBudget::new(options.memory_limit, false).client_account();
    let upstream = Upstream::new(&options.endpoints, options.dialing.clone(), memory.clone(), home.clone()).map_err(failed)?;

    let net = Arc::new(NetThreads::for_clients().map_err(failed)?);
    let listeners = ListenerSet::new(net);
    let metrics = Arc::new(ProxyMetrics::default());
    let space = Namespace::new(&options.namespace);
    let leasing = match &options.leasing {
        Some(prefix) => {
            let client = Client::new(options.client.clone()).map_err(failed)?;
            Some(Leasing::new(upstream.clone(), client, space.clone(), prefix))
        }
        None => None,
    };
    let services = services(&options, &upstream, space, &metrics, leasing.clone()).await?;
    let sources = Sources { upstream: upstream.clone(), client: options.client.clone(), services: services.clone(), metrics };
    let pages = pages::routes(sources);
    let mut grpc = services.into_axum_router();
    if options.log_calls {
        grpc = grpc.layer(from_fn(log_call));
    }
    if let Some(every) = options.follow {
        tokio::spawn(upstream.follow(every));
    }
    let settings = ListenerConfig {
        tls,
        grpc: Some(grpc),
        http: Some(pages),
        http2: options.http2.with_window_for(&memory),
        max_message_bytes: options.dialing.max_send_bytes + ROOM,
        ..ListenerConfig::new("client", ConnectionLimit::new(connections()), memory)
    };
    if let Some(listener) = metrics_listener {
        let address = listener.local().to_owned();
        let limit = ConnectionLimit::new(64);
        listeners.open(listener, ListenerConfig { name: "metrics", grpc: None, limit, ..settings.clone() }).map_err(failed)?;
        tracing::info!(address, "gRPC proxy server metrics URL serving");
    }
    let address = listener.local().to_owned();
    listeners.open(listener, settings).map_err(failed)?;
    tracing::info!(address, endpoints = ?options.endpoints, "started gRPC proxy");
    notify_ready();
    let Some(leasing) = leasing else {
        stop.await;
        listeners.close(DRAIN).await;
        return Ok(());
    };
    tokio::select! {
        () = leasing.clone().run() => {}
        () = stop => {}
    }
    listeners.close(DRAIN).await;
    leasing.end().await;
    Ok(())
}

/// What the proxy has a part in, and the way to the members for everything else.
async fn services(
    options: &Options,
    upstream: &Upstream,
    space: Namespace,
    metrics: &Arc<ProxyMetrics>,
    leasing: Option<Leasing>,
) -> Result<Routes, ExitError> {
    let kv = Kv::new(upstream.clone(), space.clone(), metrics.clone(), options.ordered, leasing);
    if options.ordered {
        tracing::info!("waiting for linearized read from cluster to recover ordering");
        kv.find_order().await;
    }
    let cluster = Cluster { upstream: upstream.clone(), space: space.clone(), own: Arc::new(options.own.clone()) };
    if options.own.listed.is_some() {
        tokio::spawn(cluster.clone().register(Client::new(options.client.clone()).map_err(failed)?));
    }
    let watch = Watch {
        hub: Hub::new(upstream.clone(), space.clone(), metrics.clone(), Handle::current()),
        rights: Rights::new(upstream.clone()),
        space: space.clone(),
    };
    let lease = Lease::new(upstream.clone(), space.clone(), metrics.clone());
    let recipes = Recipes { upstream: upstream.clone(), space };
    let limit = options.dialing.max_send_bytes + ROOM;
    macro_rules! service {
        ($server:ident, $service:expr) => {
            $server::new($service).max_decoding_message_size(limit).max_encoding_message_size(usize::MAX)
        };
    }
    let router = Routes::new(service!(KvServer, kv))
        .add_service(service!(WatchServer, watch))
        .add_service(service!(LeaseServer, lease))
        .add_service(service!(ClusterServer, cluster))
        .add_service(service!(LockServer, recipes.clone()))
        .add_service(service!(ElectionServer, recipes))
        .into_axum_router();
    let router: Router = router.fallback_service(PassThrough(upstream.clone()));
    Ok(Routes::from(router).prepare())
}

/// `--experimental-enable-grpc-logging`.
async fn log_call(request: Request, next: Next) -> Response {
    let path = request.uri().path().to_owned();
    let from = request.extensions().get::<Arc<ConnInfo>>().map_or_else(String::new, |info| info.remote.to_string());
    tracing::info!("grpc.method" = path, "peer.address" = from, "call begins");
    let response = next.run(request).await;
    // A status among the headers is an error; else it comes after the answer.
    let status = tonic::Status::from_header_map(response.headers());
    let (code, error) =
        status.map_or_else(|| ("Ok".to_owned(), String::new()), |s| (format!("{:?}", s.code()), s.message().to_owned()));
    tracing::info!("grpc.method" = path, "peer.address" = from, "grpc.code" = code, error, "call was answered");
    response
}
