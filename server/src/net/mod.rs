//! Listeners, TLS and the life of a connection.
//!
//! In: bound [`Listener`]s and, for each, an [`ListenerConfig`] (what answers behind it). Out: requests, handed to its routers with an
//! `Arc<ConnInfo>` among their extensions.
//! Invariants: one port speaks HTTP/1 and HTTP/2 (by ALPN or prior knowledge) with or without TLS; a connection never leaves its net thread;
//! open connections (by kind, so that no kind keeps another out), handshakes under way and the time a silent connection may stay are
//! bounded; [`ListenerSet::close`] ends within its grace.
//!
//! ```text
//! acceptor (one task a listener) --> least loaded net thread: handshake (on a tls thread) -> quorate-http2 | hyper for HTTP/1 -> grpc | http router
//! ```
//! Left out: a limit on how often clients may ping, so --grpc-keepalive-min-time has no effect; a ping costs less than what a request costs.

mod accept;
mod address;
mod byte_counter;
mod child_socket;
mod connection;
pub mod grpc;
pub mod grpc_timeout;
mod handshakes;
mod http1;
mod limit;
mod request_body;
mod rewound;
mod threads;
pub mod tls;
mod tls_errors;

pub use address::{Address, BindError, HostOrPath, Listener, bind_tcp};
pub use byte_counter::{ByteCounts, Metered};
pub use child_socket::ChildSocket;
pub use connection::{ConnInfo, Origin, Remote};
pub use http1::AfterUpgrade;
pub use limit::ConnectionLimit;
pub use quorate_http2::{MemoryAccount, Settings as Http2};
pub use request_body::{BodyReader, wait_for_late_message};
pub use threads::NetThreads;
pub use tls::{ClientTls, ServerTls, TlsDialer, TlsError, TlsSettings, TlsVersion};

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use handshakes::Handshakes;

/// Calls that are answered without HTTP's types.
pub type UnaryCalls = dyn quorate_http2::UnaryCalls<ConnInfo>;

/// What stands behind a listener.
#[derive(Clone)]
pub struct ListenerConfig {
    /// Used in logs: `client`, `peer`, `metrics`.
    pub name: &'static str,
    /// Used when the listener's address asks for TLS.
    pub tls: Option<Arc<ServerTls>>,
    /// Answers requests whose content type is gRPC's; without it they go to `http`.
    pub grpc: Option<Router>,
    /// Answers those of them that it is for, before `grpc` is asked.
    pub unary: Option<Arc<UnaryCalls>>,
    /// Answers everything else; without it the answer is 404.
    pub http: Option<Router>,
    pub http2: Http2,
    /// Where this listener's traffic is counted.
    pub bytes: Arc<ByteCounts>,
    /// How many connections may be open here; listeners that share one share it out.
    pub limit: Arc<ConnectionLimit>,
    /// The account that the connections are charged to.
    pub memory: Arc<MemoryAccount>,
    /// The largest gRPC message that `grpc` receives.
    pub max_message_bytes: usize,
}

impl ListenerConfig {
    /// Returns a configuration without TLS and without routers, and with gRPC's default message limit.
    pub fn new(name: &'static str, limit: Arc<ConnectionLimit>, memory: Arc<MemoryAccount>) -> Self {
        Self {
            name,
            tls: None,
            grpc: None,
            unary: None,
            http: None,
            http2: Http2::default(),
            bytes: Arc::default(),
            limit,
            memory,
            max_message_bytes: 4 << 20,
        }
    }
}

/// The listeners that are open and their connections.
pub struct ListenerSet {
    net: Arc<NetThreads>,
    tasks: TaskTracker,
    /// Set first: accept nothing more, finish what runs.
    closing: CancellationToken,
    /// Set last: drop what still runs.
    cut: CancellationToken,
    /// From the first listener with TLS on.
    handshakes: Mutex<Option<(Arc<Handshakes>, NetThreads)>>,
}

impl ListenerSet {
    /// Listeners whose connections live on `net`.
    pub fn new(net: Arc<NetThreads>) -> Self {
        Self {
            net,
            tasks: TaskTracker::new(),
            closing: CancellationToken::new(),
            cut: CancellationToken::new(),
            handshakes: Mutex::default(),
        }
    }

    /// Starts to accept on `listener`. Fails when its address asks for TLS and the settings have none.
    pub fn open(&self, listener: Listener, settings: ListenerConfig) -> io::Result<()> {
        if listener.address().tls && settings.tls.is_none() {
            let text = format!("cannot listen on TLS for {}: KeyFile and CertFile are not presented", listener.address());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        accept::spawn(self, listener, Arc::new(settings))
    }

    /// Starts to accept on a new socket for a child process. No process is admitted yet.
    pub fn open_for_child(&self, settings: ListenerConfig) -> io::Result<ChildSocket> {
        let (socket, listener) = Listener::for_child()?;
        self.open(listener, settings).map(|()| socket)
    }

    fn handshakes(&self) -> io::Result<Arc<Handshakes>> {
        match &mut *self.handshakes.lock() {
            Some((started, _)) => Ok(started.clone()),
            none => {
                let threads = NetThreads::start("tls", self.net.handles().len() / 2)?;
                Ok(none.insert((Arc::new(Handshakes::on(&threads)), threads)).0.clone())
            }
        }
    }

    /// Cancelled as soon as the listeners begin to close: streams without an end of their own should end then.
    pub fn closing(&self) -> CancellationToken {
        self.closing.clone()
    }

    /// Stops accepting, tells every connection to finish (GOAWAY on HTTP/2), waits up to `grace`, then drops the rest. True: nothing was dropped.
    pub async fn close(&self, grace: Duration) -> bool {
        self.closing.cancel();
        self.tasks.close();
        let calm = tokio::time::timeout(grace, self.tasks.wait()).await.is_ok();
        self.cut.cancel();
        self.tasks.wait().await;
        calm
    }
}

#[cfg(test)]
mod tests;
