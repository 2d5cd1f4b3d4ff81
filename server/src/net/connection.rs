//! The life of one connection: handshake, rules, requests, end.

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::response::IntoResponse;
use bytes::{Buf, BytesMut};
use http::{Request, Response, StatusCode, header};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_http2::{Answering, Answers, PREFACE};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;
use tower::Service;

use super::byte_counter::Metered;
use super::handshakes::{HANDSHAKE_TIMEOUT, Handshakes};
use super::threads::ConnectionGuard;
use super::tls::{common_name, leads_to};
use super::tls_errors::in_the_fields_words;
use super::{ListenerConfig, ServerTls};

/// A TLS record that begins a handshake begins with this byte; no request of HTTP does.
const TLS_HANDSHAKE: u8 = 0x16;
/// How long a connection may stay without a whole HTTP/1 head or HTTP/2 preface, as in etcd.
const SILENCE: Duration = Duration::from_secs(300);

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

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remote {
    Tcp(SocketAddr),
    Unix,
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(addr) => addr.fmt(f),
            Self::Unix => f.write_str("@"),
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
    pub(super) place: OwnedSemaphorePermit,
    /// Where its handshake is done; `None` on a listener without TLS.
    pub(super) handshakes: Option<Arc<Handshakes>>,
    pub(super) closing: CancellationToken,
    pub(super) cut: CancellationToken,
}

pub(super) enum RawStream {
    Tcp(std::net::TcpStream, SocketAddr),
    Unix(std::os::unix::net::UnixStream),
}

/// Serves a connection to its end. Failures end here: they are logged, each where it is known.
pub(super) async fn serve(arrival: AcceptedConnection, _guard: ConnectionGuard) {
    let cut = arrival.cut.clone();
    let remote = match &arrival.raw {
        RawStream::Tcp(_, remote) => Remote::Tcp(*remote),
        RawStream::Unix(_) => Remote::Unix,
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

async fn begin(arrival: AcceptedConnection, remote: Remote) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let AcceptedConnection { raw, settings, mixed, place: _place, handshakes, closing, .. } = arrival;
    let mut tls = settings.tls.clone().zip(handshakes);
    match raw {
        RawStream::Tcp(s, _) => {
            let stream = tokio::net::TcpStream::from_std(s)?;
            // Who says nothing takes no turn of those who do.
            if tls.is_some() && !greets_in_tls(&stream, &closing).await? && mixed {
                tls = None;
            }
            meet(stream, tls, settings, remote, closing).await
        }
        RawStream::Unix(s) => meet(tokio::net::UnixStream::from_std(s)?, tls, settings, remote, closing).await,
    }
}

/// Looks at the first byte without taking it.
async fn greets_in_tls(stream: &tokio::net::TcpStream, closing: &CancellationToken) -> io::Result<bool> {
    let mut first = [0];
    tokio::select! {
        () = closing.cancelled() => Err(io::ErrorKind::ConnectionAborted.into()),
        seen = tokio::time::timeout(HANDSHAKE_TIMEOUT, stream.peek(&mut first)) => {
            let seen = seen.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
            Ok(seen > 0 && first[0] == TLS_HANDSHAKE)
        }
    }
}

async fn meet<S>(
    stream: S,
    tls: Option<(Arc<ServerTls>, Arc<Handshakes>)>,
    settings: Arc<ListenerConfig>,
    remote: Remote,
    closing: CancellationToken,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let info = ConnInfo { listener: settings.name, remote, tls: tls.is_some(), common_name: None };
    let Some((tls, handshakes)) = tls else {
        return talk(stream, settings, info, closing).await;
    };
    let shaken = tokio::select! {
        () = closing.cancelled() => return Ok(()),
        shaken = handshakes.run(Box::pin(handshake(stream, tls, info.remote.clone()))) => shaken,
    };
    match shaken {
        Ok((stream, common_name)) => talk(stream, settings, ConnInfo { common_name, ..info }, closing).await,
        // A probe that connects and leaves says nothing of interest.
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        Err(e) => {
            tracing::warn!("remote-addr" = %info.remote, error = %e, "rejected connection on {} endpoint", settings.name);
            Ok(())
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

/// Serves HTTP/1 or HTTP/2, as the client begins.
async fn talk<S>(
    stream: S,
    settings: Arc<ListenerConfig>,
    info: ConnInfo,
    closing: CancellationToken,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut stream = Metered::new(stream, settings.bytes.clone());
    let mut begun = BytesMut::with_capacity(PREFACE.len());
    let is_http2 = tokio::select! {
        () = closing.cancelled() => return Ok(()),
        known = tokio::time::timeout(SILENCE, speaks_http2(&mut stream, &mut begun)) => known.unwrap_or_else(|late| Err(late.into()))?,
    };
    let info = Arc::new(info);
    let dispatcher = Dispatcher { settings: settings.clone(), info: info.clone() };
    if is_http2 {
        begun.advance(PREFACE.len());
        let unary = settings.unary.clone();
        return Ok(quorate_http2::Connection::new(stream, begun, dispatcher, unary, info, &settings.http2, closing)
            .serve()
            .await?);
    }
    let service = service_fn(move |request: Request<hyper::body::Incoming>| {
        let answer = dispatcher.answer(request.map(Body::new));
        async { Ok::<_, Infallible>(answer.await) }
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(SILENCE);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(Rewound { begun, stream }), service).with_upgrades());
    tokio::select! {
        result = connection.as_mut() => return Ok(result?),
        () = closing.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    Ok(connection.await?)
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

/// A stream of which something was read already.
struct Rewound<S> {
    begun: BytesMut,
    stream: S,
}

impl<S: AsyncRead + Unpin> AsyncRead for Rewound<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.begun.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let length = self.begun.len().min(buf.remaining());
        buf.put_slice(&self.begun.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Rewound<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Chooses who answers a request and tells it who asks.
struct Dispatcher {
    settings: Arc<ListenerConfig>,
    info: Arc<ConnInfo>,
}

impl Answers for Dispatcher {
    fn answer(&self, mut request: Request<Body>) -> Answering {
        let of_grpc = |value: &http::HeaderValue| value.as_bytes().starts_with(b"application/grpc");
        let grpc = request.headers().get(header::CONTENT_TYPE).is_some_and(of_grpc);
        request.extensions_mut().insert(self.info.clone());
        let Some(router) = self.settings.grpc.as_ref().filter(|_| grpc).or(self.settings.http.as_ref()) else {
            let nowhere: Response<Body> = (StatusCode::NOT_FOUND, "404 page not found\n").into_response();
            return Box::pin(std::future::ready(nowhere));
        };
        let answer = router.clone().call(request);
        Box::pin(async { answer.await.unwrap_or_else(|never| match never {}) })
    }
}
