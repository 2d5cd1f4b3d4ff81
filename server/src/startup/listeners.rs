//! Listeners: what is served at which port.

use super::connection_limits::ConnectionLimits;
use super::member::Member;
use super::services::Services;
use super::status_pages;
use crate::exit::ExitError;
use crate::gateway;
use crate::net::{ConnectionLimit, Listener, ListenerConfig, ListenerSet, ServerTls};
use crate::telemetry::Metrics;
use quorate_cli::exit_code;
use std::sync::Arc;
use tonic::service::Routes;

const MAX_BACKUP_AGENT_CONNECTIONS: usize = 16;

/// Lets clients, or peers, in.
pub(super) fn open(set: &ListenerSet, listeners: Vec<Listener>, settings: &ListenerConfig) -> Result<(), ExitError> {
    for listener in listeners {
        let address = listener.address().to_string();
        set.open(listener, settings.clone()).map_err(|e| ExitError::new(exit_code::FAILED, e))?;
        tracing::info!(address, "serving {} traffic", settings.name);
    }
    Ok(())
}

/// The ports for peers.
pub(super) fn for_peers(
    member: &Member,
    tls: Option<Arc<ServerTls>>,
    limits: &ConnectionLimits,
    max_request_bytes: usize,
    more: axum::Router,
) -> ListenerConfig {
    // A snapshot chunk contains at least one whole value. A message is copied while it is read and decoded.
    let max_message_bytes = limits.peer_memory.limit().max(max_request_bytes).saturating_mul(2).min(crate::peer::MAX_MESSAGE);
    let node = member.node.handle();
    let pages = gateway::peer_routes(status_pages::versions(node), status_pages::members(node));
    ListenerConfig {
        tls,
        grpc: Some(Routes::new(member.peers.service()).prepare().into_axum_router()),
        http: Some(pages.merge(member.peers.lines()).merge(more)),
        max_message_bytes,
        ..ListenerConfig::new("peer", limits.peers.clone(), limits.peer_memory.clone())
    }
}

/// The ports for clients, for their HTTP alone, and for metrics. With `is_apart` the first speak no HTTP but gRPC's.
pub(super) fn for_clients(
    services: &Services,
    metrics: &Metrics,
    tls: Option<Arc<ServerTls>>,
    limits: &ConnectionLimits,
    is_apart: bool,
) -> [ListenerConfig; 3] {
    let client = ListenerConfig {
        name: "client",
        tls,
        grpc: Some(services.grpc.clone()),
        unary: Some(services.kv.clone()),
        http: Some(services.http.clone()).filter(|_| !is_apart),
        http2: services.http2.with_window_for(&limits.client_memory),
        bytes: metrics.client_bytes.clone(),
        limit: limits.clients.clone(),
        memory: limits.client_memory.clone(),
        max_message_bytes: services.max_message_bytes,
    };
    // What is no gRPC by its port does not count as its traffic.
    let of_http =
        |name, http| ListenerConfig { name, grpc: None, unary: None, http: Some(http), bytes: Arc::default(), ..client.clone() };
    let http = of_http("client http", services.http.clone());
    let pages = of_http("metrics", gateway::metrics_routes(&services.status));
    [client, http, ListenerConfig { limit: limits.metrics.clone(), ..pages }]
}

/// Returns the settings of the backup agent's socket. Clients cannot use up its connections.
pub(super) fn for_backup_agent(client: &ListenerConfig) -> ListenerConfig {
    let limit = ConnectionLimit::new(MAX_BACKUP_AGENT_CONNECTIONS);
    ListenerConfig { name: "backup", tls: None, http: None, bytes: Arc::default(), limit, ..client.clone() }
}
