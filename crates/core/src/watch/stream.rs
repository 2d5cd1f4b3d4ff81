//! The two ends of a stream that the API layer holds: [`StreamHandle`] takes the client's requests, [`StreamReceiver`] gives the
//! messages to send.
//!
//! What a message takes beyond what the hub holds of it, the pairs before its events, is read here and in parts, so that one message
//! is never much larger than [`super::HubOptions::message_bytes`] unless one revision is. Previous
//! pairs make none much larger than [`LONG_MESSAGES`] times that.
//!
//! Invariants: messages come out in the order of the outbox; what the receiver holds still counts against the stream's budget
//! until it comes for more; dropping the receiver frees all that the stream had.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio_stream::Stream;

use super::core::StreamKey;
use super::message::{CreateWatch, Cut, WatchMessage};
use super::shared::Shared;
use crate::env::paths::{self, Path};
use crate::mvcc::ReadError;

/// A revision whose events and previous pairs fill this many messages is a [`WatchMessage::Long`].
const LONG_MESSAGES: usize = 4;

/// The request side of a stream. Calls are short and never wait; answers come through the receiver, in the order of the calls.
#[derive(Clone)]
pub struct StreamHandle {
    shared: Arc<Shared>,
    shard: usize,
    key: StreamKey,
}

/// The message side of a stream.
pub struct StreamReceiver {
    handle: StreamHandle,
    taken: VecDeque<WatchMessage>,
    /// What is left of a message that was cut, before all of `taken`.
    pieces: VecDeque<WatchMessage>,
    /// What is left of a message of many revisions, after `pieces`.
    rest: Option<WatchMessage>,
    fragment_bytes: usize,
}

impl StreamHandle {
    pub(super) fn new(shared: Arc<Shared>, shard: usize, key: StreamKey) -> Self {
        Self { shared, shard, key }
    }

    /// Calls `observer` with the bytes of the stream's watchers and queued messages whenever they
    /// have changed noticeably. It runs under the shard's lock and must not call the hub.
    pub fn observe_memory(&self, observer: impl FnMut(usize) + Send + 'static) {
        self.shared.with(self.shard, |core| core.observe_memory(self.key, Box::new(observer)));
    }

    /// Waits while too many answers wait for the client. To be called before each request: it bounds what a client that asks
    /// and does not listen can make the member hold.
    pub async fn ready(&self) {
        std::future::poll_fn(|context| {
            let accepts = self.shared.accepts_requests(self.shard, self.key, context.waker());
            if accepts { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Answered by `Created`, or `Refused` with etcd's text, or `Created` and at once `Canceled` when the start is compacted.
    pub fn create(&self, wish: &CreateWatch) {
        let head = self.shared.history.revision();
        let compacted = self.shared.history.compact_revision();
        let now = self.shared.now();
        if (1..=head).contains(&wish.start_revision) {
            self.shared.created_at.fetch_max(head, std::sync::atomic::Ordering::Relaxed);
        }
        self.shared.with(self.shard, |core| core.create(self.key, wish, head, compacted, now));
        self.shared.hand_out();
    }

    /// Answers, in its turn, a create that may not be: by `Refused`, with the reason.
    pub fn refuse(&self, reason: &'static str) {
        let head = self.shared.history.revision();
        self.shared.with(self.shard, |core| core.refuse(self.key, head, reason));
        self.shared.hand_out();
    }

    /// Answered by `Canceled`, after which nothing of the watch follows. An unknown id is met with silence.
    pub fn cancel(&self, id: i64) {
        let head = self.shared.history.revision();
        self.shared.with(self.shard, |core| core.cancel(self.key, id, head));
    }

    /// Ends a watch that its client may not have any more, with a reason for the client.
    pub fn revoke(&self, id: i64, reason: &str) {
        let head = self.shared.history.revision();
        self.shared.with(self.shard, |core| core.revoke(self.key, id, head, reason));
    }

    /// Answered by one `Progress` for all watches, when all are live and have every event up to the store's revision as of
    /// this call. Requests that wait are answered together. Without watches there is no answer.
    pub fn progress(&self) {
        let head = self.shared.history.revision();
        self.shared.with(self.shard, |core| core.progress(self.key, head));
    }

    /// Ends the stream: the receiver gets no more messages.
    pub fn close(&self) {
        self.shared.close_stream(self.shard, self.key);
    }
}

impl StreamReceiver {
    pub(super) fn new(handle: StreamHandle, fragment_bytes: usize) -> Self {
        Self { handle, taken: VecDeque::new(), pieces: VecDeque::new(), rest: None, fragment_bytes }
    }

    /// The next message; none when the stream is over.
    pub async fn recv(&mut self) -> Option<WatchMessage> {
        std::future::poll_fn(|context| self.poll_recv(context)).await
    }

    pub fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Option<WatchMessage>> {
        self.poll(context.waker())
    }

    /// The next message if one waits.
    pub fn try_recv(&mut self) -> Option<WatchMessage> {
        match self.poll(Waker::noop()) {
            Poll::Ready(message) => message,
            Poll::Pending => None,
        }
    }

    /// The next message of those that came together with the last one. Does not ask the hub, so all of them still count against the budget.
    pub fn next_taken(&mut self) -> Option<WatchMessage> {
        if let Some(piece) = self.pieces.pop_front() {
            return Some(piece);
        }
        let message = self.rest.take().or_else(|| self.taken.pop_front())?;
        Some(self.finish(message))
    }

    /// How many messages [`StreamReceiver::next_taken`] is known to have.
    pub fn taken(&self) -> usize {
        self.taken.len()
    }

    /// Reads a [`WatchMessage::Long`] at once and gives it as `Events`; other messages stay as they are. For watches that are known to have few
    /// events in any revision.
    ///
    /// # Errors
    /// When the revision was swept meanwhile, or cannot be read. The stream is then of no more use.
    pub fn whole(&self, message: WatchMessage) -> Result<WatchMessage, ReadError> {
        let WatchMessage::Long { id, mut events, revision, .. } = message else { return Ok(message) };
        Ok(WatchMessage::Events { id, events: events.read(&*self.handle.shared.history, usize::MAX)?, revision, fragment: false })
    }

    /// Waits until [`StreamReceiver::next_taken`] has a message. Returns false if the stream is over.
    pub async fn ready(&mut self) -> bool {
        std::future::poll_fn(|context| self.poll_take(context.waker())).await
    }

    /// Returns true if [`StreamReceiver::next_taken`] reads the store for one of the taken messages.
    pub fn needs_store(&self) -> bool {
        self.rest.iter().chain(&self.taken).any(WatchMessage::lacks_previous)
    }

    fn poll_take(&mut self, waker: &Waker) -> Poll<bool> {
        if !self.pieces.is_empty() || self.rest.is_some() || !self.taken.is_empty() {
            return Poll::Ready(true);
        }
        let StreamHandle { shared, shard, key } = &self.handle;
        match shared.take(*shard, *key, &mut self.taken, waker) {
            true if self.taken.is_empty() => Poll::Pending,
            is_open => Poll::Ready(is_open),
        }
    }

    fn poll(&mut self, waker: &Waker) -> Poll<Option<WatchMessage>> {
        self.poll_take(waker).map(|is_open| if is_open { self.next_taken() } else { None })
    }

    /// Does for a message what was kept off the publish path: reads the pairs before, cuts fragments.
    fn finish(&mut self, message: WatchMessage) -> WatchMessage {
        let WatchMessage::Events { id, mut events, mut revision, fragment } = message else { return message };
        let Shared { history, message_bytes, .. } = &*self.handle.shared;
        let cut = events.fill_previous(&**history, *message_bytes, LONG_MESSAGES * message_bytes);
        if let Some(Cut::At(count) | Cut::Long(count)) = cut
            && count < events.len()
        {
            paths::hit(Path::WatchMessageSplit);
            let (first, rest) = events.split(count);
            self.rest = Some(WatchMessage::Events { id, events: rest, revision, fragment });
            revision = first.last_revision();
            events = first;
        }
        if let Some(Cut::Long(_)) = cut {
            return WatchMessage::Long { id, events: Box::new(events.long(&**history)), revision, fragment };
        }
        let pieces = if fragment { events.fragments(self.fragment_bytes) } else { None };
        let Some(pieces) = pieces else { return WatchMessage::Events { id, events, revision, fragment: false } };
        paths::hit(Path::WatchMessageFragmented);
        let last = pieces.len() - 1;
        let piece = |(at, events)| WatchMessage::Events { id, events, revision, fragment: at < last };
        self.pieces.extend(pieces.into_iter().enumerate().map(piece));
        self.pieces.pop_front().expect("a cut message has pieces")
    }
}

impl Stream for StreamReceiver {
    type Item = WatchMessage;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<WatchMessage>> {
        self.poll_recv(context)
    }
}

impl Drop for StreamReceiver {
    fn drop(&mut self) {
        self.handle.close();
    }
}
