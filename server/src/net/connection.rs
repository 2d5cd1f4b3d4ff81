//! The life of one connection: handshake, rules, requests, end.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::IntoResponse;
use bytes::{Buf, BytesMut};
use http::{Request, Response, StatusCode, Version, header};
use quorate_http2::{Answering, Answers, Charge, ConnectionAccount, PREFACE, is_grpc_content_type};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;
use tower::Service;

use super::byte_counter::Metered;
use super::handshakes::{HANDSHAKE_TIMEOUT, Handshakes};
use super::limit::Place;
use super::rewound::Rewound;
use super::threads::ConnectionGuard;
use super::tls::{common_name, leads_to};
use super::tls_errors::in_the_fields_words;
use super::{ListenerConfig, ServerTls, grpc, http1};

/// A TLS record that begins a handshake begins with this byte; no request of HTTP does.
const TLS_HANDSHAKE: u8 = 0x16;
/// The type, version and length of a TLS record.
const TLS_RECORD_HEADER: usize = 5;
const MAX_TLS_RECORD: usize = 16 << 10;
/// The time for the first bytes after a TLS handshake, as in etcd.
const TLS_PREFACE_TIMEOUT: Duration = Duration::from_secs(10);
/// The memory of an idle connection, and what TLS adds to it.
const CONNECTION_BYTES: usize = 6 << 10;
const TLS_BYTES: usize = 16 << 10;

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// Who is on the other side; each request carries an `Arc` of it among its extensions.
#[derive(Debug)]
pub struct ConnInfo {
    /// The listener's name.
    pub listener: &'static str,
    pub remote: Remote,
    pub tls: bool,
    /// Common name of the client certificate, empty when it has none; there only when an authority we trust vouches for it.
    pub common_name: Option<String>,
}

/// The client for which the JSON or v2 API makes a gRPC call. The audit log shows it; it grants no rights.
#[derive(Clone, Debug)]
pub struct Origin {
    pub api: &'static str,
    pub client: Arc<ConnInfo>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remote {
    Tcp(SocketAddr),
    Unix,
    /// A child process of this member, verified by a [`super::ChildSocket`].
    Child,
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(addr) => addr.fmt(f),
            Self::Unix => f.write_str("@"),
            Self::Child => f.write_str("child"),
        }
    }
}

/// A connection as the acceptor hands it over.
pub(super) struct AcceptedConnection {
    pub(super) raw: RawStream,
    pub(super) settings: Arc<ListenerConfig>,
    /// TLS only if the first byte is that of a TLS handshake.
    pub(super) mixed: bool,
    /// Held as long as the connection.
    pub(super) place: Place,
    /// Where its handshake is done; `None` on a listener without TLS.
    pub(super) handshakes: Option<Arc<Handshakes>>,
    pub(super) closing: CancellationToken,
    pub(super) cut: CancellationToken,
}

pub(super) enum RawStream {
    Tcp(std::net::TcpStream, SocketAddr),
    Unix(std::os::unix::net::UnixStream),
    Child(std::os::unix::net::UnixStream),
}

/// Serves a connection to its end. Failures end here: they are logged, each where it is known.
pub(super) async fn serve(arrival: AcceptedConnection, _guard: ConnectionGuard) {
    let cut = arrival.cut.clone();
    let remote = match &arrival.raw {
        RawStream::Tcp(_, remote) => Remote::Tcp(*remote),
        RawStream::Unix(_) => Remote::Unix,
        RawStream::Child(_) => Remote::Child,
    };
    tokio::select! {
        () = cut.cancelled() => {}
        result = begin(arrival, remote.clone()) => {
            if let Err(e) = result {
                tracing::debug!("remote-addr" = %remote, error = %e, "connection ended");
            }
        }
    }
}

async fn begin(arrival: AcceptedConnection, remote: Remote) -> Outcome {
    let AcceptedConnection { raw, settings, mixed, place, handshakes, closing, .. } = arrival;
    let address = if let Remote::Tcp(address) = remote { Some(address) } else { None };
    let connection = Connection { memory: settings.memory.open(address), settings, remote, place, closing };
    let _overhead = connection.memory.request(CONNECTION_BYTES);
    let tls = connection.settings.tls.clone().zip(handshakes);
    // Each stage is boxed, so that an idle connection holds only the stage that it is in.
    let serve = async {
        match raw {
            RawStream::Tcp(s, _) => Box::pin(connection.meet(tokio::net::TcpStream::from_std(s)?, tls, mixed)).await,
            RawStream::Unix(s) | RawStream::Child(s) => {
                Box::pin(connection.meet(tokio::net::UnixStream::from_std(s)?, tls, false)).await
            }
        }
    };
    connection.memory.run(serve).await
}

struct Connection {
    settings: Arc<ListenerConfig>,
    remote: Remote,
    memory: Arc<ConnectionAccount>,
    place: Place,
    closing: CancellationToken,
}

impl Connection {
    /// Performs the TLS handshake, if any, and serves the connection. With `mixed`, a client may also
    /// connect without TLS.
    async fn meet<S>(&self, mut stream: S, tls: Option<(Arc<ServerTls>, Arc<Handshakes>)>, mixed: bool) -> Outcome
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let info = ConnInfo { listener: self.settings.name, remote: self.remote.clone(), tls: false, common_name: None };
        let Some((tls, handshakes)) = tls else {
            return Box::pin(self.talk(stream, BytesMut::new(), info)).await;
        };
        let mut tls_charge = self.memory.request(0).charge();
        let mut begun = BytesMut::new();
        self.before_requests(HANDSHAKE_TIMEOUT, read_client_hello(&mut stream, &mut begun, &mut tls_charge)).await?;
        if mixed && begun.first() != Some(&TLS_HANDSHAKE) {
            return Box::pin(self.talk(stream, begun, info)).await;
        }
        tls_charge.set(TLS_BYTES);
        let handshake = Box::pin(handshake(Rewound { begun: begun.freeze(), stream }, tls, self.remote.clone()));
        // The handshake has its own timeout, which starts with its turn.
        match Box::pin(self.before_requests(Duration::MAX, handshakes.run(handshake))).await {
            Ok((stream, common_name)) => {
                Box::pin(self.talk(stream, BytesMut::new(), ConnInfo { tls: true, common_name, ..info })).await
            }
            // A probe that connects and leaves says nothing of interest.
            Err(e) if matches!(e.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::Interrupted) => Err(e.into()),
            Err(e) => {
                tracing::warn!("remote-addr" = %info.remote, error = %e, "rejected connection on {} endpoint", self.settings.name);
                Ok(())
            }
        }
    }

    /// Runs a `step` that precedes the first request. Fails with `Interrupted` at shutdown, or when
    /// other connections need this one's place or memory.
    async fn before_requests<T>(&self, limit: Duration, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        tokio::select! {
            result = timeout(limit, step) => result?,
            () = self.closing.cancelled() => Err(io::ErrorKind::Interrupted.into()),
            () = self.place.evicted.cancelled() => Err(io::ErrorKind::Interrupted.into()),
            () = poll_fn(|cx| self.memory.poll_excess(cx)) => Err(io::Error::new(io::ErrorKind::Interrupted, self.memory.reject())),
        }
    }

    /// Serves HTTP/1 or HTTP/2, as the client begins. `begun` was already read from `stream`.
    async fn talk<S>(&self, stream: S, mut begun: BytesMut, info: ConnInfo) -> Outcome
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let Self { settings, memory, closing, .. } = self;
        let mut stream = Metered::new(stream, settings.bytes.clone());
        let limit = if info.tls { TLS_PREFACE_TIMEOUT } else { http1::HEAD_TIMEOUT };
        let is_http2 = self.before_requests(limit, speaks_http2(&mut stream, &mut begun)).await?;
        self.place.establish();
        let info = Arc::new(info);
        let dispatcher = Dispatcher { settings: settings.clone(), info: info.clone() };
        if !is_http2 {
            let stream = Rewound { begun: begun.freeze(), stream };
            return Box::pin(http1::serve(stream, dispatcher, memory.clone(), closing.clone())).await;
        }
        begun.advance(PREFACE.len());
        let (unary, http2) = (settings.unary.clone(), &settings.http2);
        let connection =
            quorate_http2::Connection::new(stream, begun, dispatcher, unary, info, http2, memory.clone(), closing.clone());
        Ok(Box::pin(connection.serve()).await?)
    }
}

/// Reads the first TLS record into `begun`, so that a stalled client never gets a TLS session. Returns
/// early if the client does not speak TLS.
async fn read_client_hello(stream: &mut (impl AsyncRead + Unpin), begun: &mut BytesMut, charge: &mut Charge) -> io::Result<()> {
    loop {
        let length = begun.get(3..TLS_RECORD_HEADER).map_or(0, |mut length| usize::from(length.get_u16()));
        let missing = (TLS_RECORD_HEADER + length.min(MAX_TLS_RECORD)).saturating_sub(begun.len());
        if missing == 0 || begun.first().is_some_and(|first| *first != TLS_HANDSHAKE) {
            return Ok(());
        }
        begun.reserve(missing.min(2 << 10));
        charge.set(begun.capacity());
        if stream.read_buf(begun).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

/// Gives the stream, and the common name of the client's certificate.
async fn handshake<S>(stream: S, tls: Arc<ServerTls>, remote: Remote) -> io::Result<(TlsStream<S>, Option<String>)>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let stream = TlsAcceptor::from(tls.config()).accept(stream).await.map_err(in_the_fields_words)?;
    let leaf = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    if let (Some(leaf), true, Remote::Tcp(addr)) = (leaf, tls.settings().check_address, remote) {
        leads_to(leaf, addr.ip(), tls.lookup).await.map_err(|e| io::Error::new(io::ErrorKind::PermissionDenied, e))?;
    }
    let name = leaf.map(common_name);
    Ok((stream, name))
}

/// Reads until it is clear how the client begins; what it sent is in `begun`.
async fn speaks_http2(stream: &mut (impl AsyncRead + Unpin), begun: &mut BytesMut) -> io::Result<bool> {
    while begun.len() < PREFACE.len() {
        if !PREFACE.starts_with(begun) {
            return Ok(false);
        }
        if stream.read_buf(begun).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(begun.starts_with(PREFACE))
}

/// Chooses who answers a request and tells it who asks.
struct Dispatcher {
    settings: Arc<ListenerConfig>,
    info: Arc<ConnInfo>,
}

impl Answers for Dispatcher {
    fn answer(&self, mut request: Request<Body>) -> Answering {
        let is_grpc = request.version() == Version::HTTP_2
            && request.headers().get_all(header::CONTENT_TYPE).iter().any(|value| is_grpc_content_type(value.as_bytes()));
        request.extensions_mut().insert(self.info.clone());
        let respond = |response: Response<Body>| -> Answering { Box::pin(std::future::ready(response)) };
        let (router, request) = match (&self.settings.grpc, &self.settings.http) {
            (Some(router), _) if is_grpc => match grpc::admit(request, self.settings.max_message_bytes) {
                Ok(request) => (router, request),
                Err(rejection) => return respond(rejection.into_response()),
            },
            (_, Some(router)) => (router, request),
            _ => return respond((StatusCode::NOT_FOUND, "404 page not found\n").into_response()),
        };
        let answer = router.clone().call(request);
        Box::pin(async { answer.await.unwrap_or_else(|never| match never {}) })
    }

    fn is_endless(&self, path: &str) -> bool {
        grpc::is_endless(path)
    }
}
