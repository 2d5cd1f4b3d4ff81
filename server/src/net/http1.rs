//! Serves an HTTP/1 connection with hyper, and charges its buffers to the memory account.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use axum::response::IntoResponse;
use futures::future::BoxFuture;
use http::{Request, StatusCode, header};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use quorate_http2::{Answers, Charge, ConnectionAccount, MIN_PROGRESS, STALL_TIMEOUT};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tokio_util::sync::CancellationToken;

/// The time for the next request's head. It is also the idle timeout, as in etcd.
pub(super) const HEAD_TIMEOUT: Duration = Duration::from_secs(300);
/// The size of hyper's buffers, and the limit for a request's head.
const MAX_BUFFER_BYTES: usize = 80 << 10;
/// hyper's initial buffers and a handler.
const OVERHEAD_BYTES: usize = 24 << 10;

/// An extension of a `101 Switching Protocols` response, with the work on the upgraded connection.
///
/// The connection's own task runs that work, so it stays within the limits of connections and memory.
#[derive(Clone, Default)]
pub struct AfterUpgrade(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl AfterUpgrade {
    pub fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Arc::new(Mutex::new(Some(Box::pin(work)))))
    }

    fn take(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.lock().take()
    }
}

pub(super) async fn serve<S>(
    stream: S,
    handler: impl Answers + Send + 'static,
    memory: Arc<ConnectionAccount>,
    closing: CancellationToken,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let account = memory.request(OVERHEAD_BYTES);
    let stream = ChargedStream { stream, charge: account.charge(), read_since_write: 0, stall: None, progress: 0 };
    let after_upgrade = AfterUpgrade::default();
    let (requests, slot) = (account.clone(), after_upgrade.clone());
    let service = service_fn(move |request: Request<hyper::body::Incoming>| {
        let (response, account, slot) = (handler.answer(request.map(Body::new)), requests.clone(), slot.clone());
        async move {
            let response = tokio::select! {
                biased;
                () = poll_fn(|cx| account.connection().poll_excess(cx)) => {
                    let text = format!("{}\n", account.connection().reject().message());
                    (StatusCode::SERVICE_UNAVAILABLE, [(header::CONNECTION, "close")], text).into_response()
                }
                response = response => response,
            };
            if let Some(work) = response.extensions().get::<AfterUpgrade>() {
                *slot.0.lock() = work.take();
            }
            Ok::<_, Infallible>(response.map(|body| ChargedBody { body, account }))
        }
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_BUFFER_BYTES)
        .max_header_size(MAX_BUFFER_BYTES);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service).with_upgrades());
    let mut is_closing = false;
    loop {
        tokio::select! {
            // The connection is polled first, so that a request without a response gets its 503.
            biased;
            result = account.scope(connection.as_mut()) => break result?,
            () = poll_fn(|cx| memory.poll_excess(cx)) => return Err(memory.reject().into()),
            () = closing.cancelled(), if !is_closing => {
                is_closing = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
    let Some(work) = after_upgrade.take() else { return Ok(()) };
    tokio::select! {
        () = account.scope(work) => Ok(()),
        () = closing.cancelled() => Ok(()),
        () = poll_fn(|cx| memory.poll_excess(cx)) => Err(memory.reject().into()),
    }
}

/// Charges each chunk of a response until hyper has written it.
struct ChargedBody {
    body: Body,
    account: Arc<quorate_http2::RequestAccount>,
}

impl http_body::Body for ChargedBody {
    type Data = bytes::Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<http_body::Frame<Self::Data>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        Poll::Ready(frame.map(|frame| Ok(frame?.map_data(|data| self.account.charged(data)))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> http_body::SizeHint {
        self.body.size_hint()
    }
}

/// Charges hyper's read buffer, and fails a write that stalls while the account is exhausted.
struct ChargedStream<S> {
    stream: S,
    charge: Charge,
    /// The buffer grows at most to the largest request.
    read_since_write: usize,
    stall: Option<Pin<Box<Sleep>>>,
    /// Bytes written since `stall` was started.
    progress: usize,
}

impl<S> ChargedStream<S> {
    fn after_write(&mut self, written: Poll<io::Result<usize>>, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(result) = written {
            (self.read_since_write, self.progress) = (0, self.progress + result.as_ref().map_or(0, |bytes| *bytes));
            if self.progress >= MIN_PROGRESS {
                (self.stall, self.progress) = (None, 0);
            }
            return Poll::Ready(result);
        }
        loop {
            ready!(self.stall.get_or_insert_with(|| Box::pin(sleep(STALL_TIMEOUT))).as_mut().poll(cx));
            self.stall = None;
            if let Some(connection) = self.charge.connection().filter(|connection| connection.total().is_exhausted()) {
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::OutOfMemory, connection.reject())));
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ChargedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        self.read_since_write = MAX_BUFFER_BYTES.min(self.read_since_write + buf.filled().len() - before);
        let bytes = self.charge.bytes().max(self.read_since_write);
        self.charge.set(bytes);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ChargedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.after_write(written, cx)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.after_write(written, cx)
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
