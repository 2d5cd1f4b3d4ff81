//! The body of a request that is handled while it arrives.
//!
//! The connection appends DATA payloads to one charged buffer, and the handler takes that buffer as a
//! whole. The stream's window is extended only by what the handler has taken.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;

use super::FIRST_WINDOW;
use super::memory::{Charge, RequestAccount};
use super::ready::PlaceWaker;

/// The connection is woken when the handler has read this many bytes.
const MIN_REPORTED_BYTES: usize = FIRST_WINDOW as usize / 4;

/// The connection's side.
pub(super) struct Incoming(Arc<Shared>);

/// The handler's side.
pub(super) struct RequestBody(Arc<Shared>);

/// The reader checks for data and stores its waker under `state`, so it misses no chunk.
/// Lock order: `state`, then the connection's ready queue.
struct Shared {
    state: Mutex<State>,
    connection: Arc<PlaceWaker>,
    account: Arc<RequestAccount>,
}

struct State {
    buffer: Vec<u8>,
    /// Covers the capacity of `buffer`.
    charge: Charge,
    end: Option<End>,
    reader: Option<Waker>,
    /// Bytes read since the last [`Incoming::take_read`].
    read: usize,
    /// The handler has dropped the body. Further data is discarded.
    is_dropped: bool,
    /// What the client announced and nobody has read yet.
    declared: Option<u64>,
}

enum End {
    Whole,
    /// The client took the request back, or is gone.
    Cut,
}

/// Both sides; `declared` is the length that the client announced.
pub(super) fn body(connection: Arc<PlaceWaker>, account: Arc<RequestAccount>, declared: Option<u64>) -> (Incoming, RequestBody) {
    let state =
        State { buffer: Vec::new(), charge: account.charge(), end: None, reader: None, read: 0, is_dropped: false, declared };
    let shared = Arc::new(Shared { state: Mutex::new(state), connection, account });
    (Incoming(shared.clone()), RequestBody(shared))
}

impl Incoming {
    pub(super) fn push(&self, data: &[u8]) {
        let state = &mut *self.0.state.lock();
        if !state.is_dropped {
            state.buffer.extend_from_slice(data);
            state.charge.set(state.buffer.capacity());
            state.wake();
        }
    }

    /// All is there.
    pub(super) fn end(&self) {
        let mut state = self.0.state.lock();
        state.end = Some(End::Whole);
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
    fn take_buffer(&mut self) -> Vec<u8> {
        self.charge.set(0);
        std::mem::take(&mut self.buffer)
    }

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
        if !state.buffer.is_empty() {
            let data = self.0.account.charged(state.take_buffer().into());
            state.read += data.len();
            state.declared = state.declared.map(|left| left.saturating_sub(data.len() as u64));
            if state.read >= MIN_REPORTED_BYTES {
                self.0.connection.wake_by_ref();
            }
            return Poll::Ready(Some(Ok(Frame::data(data))));
        }
        match &state.end {
            None => {
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
            Some(End::Whole) => Poll::Ready(None),
            Some(End::Cut) => {
                let text = "the client canceled the request or is gone";
                Poll::Ready(Some(Err(io::Error::new(io::ErrorKind::ConnectionReset, text))))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        let state = self.0.state.lock();
        state.buffer.is_empty() && matches!(state.end, Some(End::Whole))
    }

    fn size_hint(&self) -> SizeHint {
        self.0.state.lock().declared.map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.is_dropped = true;
        state.take_buffer();
    }
}

#[cfg(test)]
mod tests {
    use super::super::MemoryAccount;
    use super::super::ready::ReadyQueue;
    use super::*;
    use std::task::Waker;

    fn next(body: &mut RequestBody) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Pin::new(body).poll_frame(&mut Context::from_waker(Waker::noop()))
    }

    /// Only bytes that were read extend the window, and a cancelled request is an error.
    #[test]
    fn life() {
        let memory = MemoryAccount::new(1 << 20, || false);
        let open = |declared| body(PlaceWaker::new(0, Arc::<ReadyQueue>::default()), memory.open(None).request(0), declared);
        let (incoming, mut request) = open(Some(13));
        assert!(next(&mut request).is_pending() && request.size_hint().exact() == Some(13));
        incoming.push(b"one");
        incoming.push(b"two");
        assert!(memory.used() >= 6);
        assert!(matches!(next(&mut request), Poll::Ready(Some(Ok(frame))) if frame.data_ref().is_some_and(|d| d == "onetwo")));
        assert_eq!((incoming.take_read(), incoming.take_read()), (6, 0));
        incoming.push(b"a");
        drop(request);
        incoming.push(b"unread");
        assert_eq!((incoming.take_read(), memory.used()), (0, 0));
        let (incoming, mut request) = open(None);
        incoming.end();
        assert!(request.is_end_stream() && matches!(next(&mut request), Poll::Ready(None)));
        drop(incoming);
        assert!(matches!(next(&mut request), Poll::Ready(None)), "the end stays what it was");
        let (incoming, mut request) = open(None);
        drop(incoming);
        assert!(matches!(next(&mut request), Poll::Ready(Some(Err(_)))));
    }
}
