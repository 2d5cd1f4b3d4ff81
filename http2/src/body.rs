//! The body of a request that is answered while it comes in.
//!
//! In: data, as the connection reads them. Out: an [`http_body::Body`] for whoever answers. What is taken out of it is told to the connection, which
//! lets the client send as much again: a handler that does not read holds back its own client, and memory stays bounded.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;

use super::STREAM_WINDOW;
use super::ready::PlaceWaker;

/// The connection hears of what was read when it is as much as this, or at the end.
const TOLD: usize = STREAM_WINDOW as usize / 4;

/// The connection's side.
pub(super) struct Incoming(Arc<Shared>);

/// The handler's side.
pub(super) struct RequestBody(Arc<Shared>);

/// The reader checks for data and stores its waker under `state`, so it misses no chunk.
/// Lock order: `state`, then the connection's ready queue.
struct Shared {
    state: Mutex<State>,
    connection: Arc<PlaceWaker>,
}

#[derive(Default)]
struct State {
    chunks: VecDeque<Bytes>,
    end: Option<End>,
    reader: Option<Waker>,
    /// Bytes read, or dropped, that the connection has not heard of.
    read: usize,
    /// Nobody reads any more.
    unread: bool,
    /// What the client announced and nobody has read yet.
    declared: Option<u64>,
}

enum End {
    Whole(Option<HeaderMap>),
    /// The client took the request back, or is gone.
    Cut,
}

/// Both sides; `declared` is the length that the client announced.
pub(super) fn body(connection: Arc<PlaceWaker>, declared: Option<u64>) -> (Incoming, RequestBody) {
    let shared = Arc::new(Shared { state: Mutex::new(State { declared, ..State::default() }), connection });
    (Incoming(shared.clone()), RequestBody(shared))
}

impl Incoming {
    pub(super) fn push(&self, data: Bytes) {
        let mut state = self.0.state.lock();
        if state.unread {
            state.read += data.len();
            return;
        }
        state.chunks.push_back(data);
        state.wake();
    }

    /// All is there.
    pub(super) fn end(&self, trailers: Option<HeaderMap>) {
        let mut state = self.0.state.lock();
        state.end = Some(End::Whole(trailers));
        state.wake();
    }

    /// How much was read since the last call.
    pub(super) fn take_read(&self) -> usize {
        std::mem::take(&mut self.0.state.lock().read)
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.end.get_or_insert(End::Cut);
        state.wake();
    }
}

impl State {
    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut state = self.0.state.lock();
        if let Some(data) = state.chunks.pop_front() {
            state.read += data.len();
            state.declared = state.declared.map(|left| left.saturating_sub(data.len() as u64));
            if state.read >= TOLD {
                self.0.connection.wake_by_ref();
            }
            return Poll::Ready(Some(Ok(Frame::data(data))));
        }
        match &mut state.end {
            None => {
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
            Some(End::Whole(trailers)) => Poll::Ready(trailers.take().map(|trailers| Ok(Frame::trailers(trailers)))),
            Some(End::Cut) => {
                let text = "the client canceled the request or is gone";
                Poll::Ready(Some(Err(io::Error::new(io::ErrorKind::ConnectionReset, text))))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        let state = self.0.state.lock();
        state.chunks.is_empty() && matches!(state.end, Some(End::Whole(None)))
    }

    fn size_hint(&self) -> SizeHint {
        self.0.state.lock().declared.map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.unread = true;
        let left: usize = std::mem::take(&mut state.chunks).iter().map(Bytes::len).sum();
        state.read += left;
        if left > 0 {
            self.0.connection.wake_by_ref();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ready::ReadyQueue;
    use super::*;
    use std::task::Waker;

    fn next(body: &mut RequestBody) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Pin::new(body).poll_frame(&mut Context::from_waker(Waker::noop()))
    }

    /// What is read, and what nobody will read, is given back; a request that is cut is no whole one.
    #[test]
    fn life() {
        let waker = || PlaceWaker::new(0, Arc::<ReadyQueue>::default());
        let (incoming, mut request) = body(waker(), Some(7));
        assert!(next(&mut request).is_pending() && request.size_hint().exact() == Some(7));
        incoming.push("one".into());
        incoming.push("four".into());
        assert!(matches!(next(&mut request), Poll::Ready(Some(Ok(frame))) if frame.data_ref().is_some_and(|d| d == "one")));
        assert_eq!((incoming.take_read(), incoming.take_read()), (3, 0));
        drop(request);
        assert_eq!(incoming.take_read(), 4);
        incoming.push("unread".into());
        assert_eq!(incoming.take_read(), 6);
        let (incoming, mut request) = body(waker(), None);
        incoming.end(None);
        assert!(request.is_end_stream() && matches!(next(&mut request), Poll::Ready(None)));
        drop(incoming);
        assert!(matches!(next(&mut request), Poll::Ready(None)), "the end stays what it was");
        let (incoming, mut request) = body(waker(), None);
        drop(incoming);
        assert!(matches!(next(&mut request), Poll::Ready(Some(Err(_)))));
    }
}
