//! Holds a member's ports while no server runs. Liveness probes pass, and clients get `Unavailable`.

use std::sync::Arc;

use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};

use super::join::{self, Answers, ClientListeners};
use super::sockets::Sockets;
use super::{connection_limits, listeners};
use crate::config::Config;
use crate::exit::ExitError;
use crate::gateway::form_fields;
use crate::net::{ListenerConfig, ListenerSet, NetThreads};
use quorate_cli::exit_code;

pub struct HeldPorts {
    clients: ListenerSet,
    peers: ListenerSet,
}

impl HeldPorts {
    /// Rejects clients for `reason`, and serves `peer_routes` on the peer ports.
    ///
    /// # Errors
    /// Fails if a port is in use, or the certificates cannot be read.
    pub fn open(config: &Config, reason: &'static str, peer_routes: Router) -> Result<Self, ExitError> {
        let (sockets, places) = (Sockets::open(config)?, connection_limits::places(config));
        let net = Arc::new(NetThreads::start("held", 1).map_err(|e| ExitError::new(exit_code::DISK, e))?);
        let peer = ListenerConfig::new("peer", places.peers.clone(), places.peer_memory.clone());
        let peers = ListenerSet::new(net.clone());
        listeners::open(&peers, sockets.peer, &ListenerConfig { tls: sockets.peer_tls, http: Some(peer_routes), ..peer })?;
        let client = (&sockets.client[..], sockets.client_tls);
        let listeners = ClientListeners { net, client, http: &sockets.http, metrics: &sockets.metrics, places };
        let Answers { grpc, http, metrics } = Answers::refusing(config, reason, None);
        let [http, metrics] = [http, metrics].map(|routes| routes.layer(from_fn(pass_serializable_health)));
        Ok(Self { clients: join::open_clients(&listeners, Answers { grpc, http, metrics })?, peers })
    }

    /// Frees the ports.
    pub async fn close(self) {
        tokio::join!(join::leave(Some(self.clients)), join::leave(Some(self.peers)));
    }
}

/// Up to 1.30, kubeadm probes liveness at `/health?serializable=true`.
async fn pass_serializable_health(request: Request, next: Next) -> Response {
    let fields = form_fields(request.uri().query().unwrap_or_default());
    if request.uri().path() == "/health" && fields.iter().any(|(name, value)| name == "serializable" && value == "true") {
        return Json(serde_json::json!({"health": "true", "reason": ""})).into_response();
    }
    next.run(request).await
}
