//! Reads the messages of a request body, for every protocol.
//!
//! The reader charges the bytes as they arrive, paces large uploads while memory is short, and
//! enforces the deadline of a message. Only a WebSocket assembles a message before the reader gets it.

use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::{Buf, Bytes};
use http_body_util::BodyExt;
use quorate_http2::{Charge, MIN_PROGRESS, STALL_TIMEOUT, admission};
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::Status;

/// A message must arrive within this time, plus one second for each [`MIN_BYTES_PER_SECOND`] received.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);
const MIN_BYTES_PER_SECOND: usize = 8 << 10;
/// Larger messages are paced.
const MAX_UNPACED_BYTES: usize = 64 << 10;
/// A message is not paced before this much has arrived, so announcing one takes no turn.
const PACE_AFTER_BYTES: usize = 8 << 10;
/// The fixed charge of a request covers a message of this size.
const MAX_UNCHARGED_BYTES: usize = 2 << 10;
/// The memory that one decoded field of a message can take, however few bytes encode it.
pub(super) const FIELD_BYTES: usize = 256;

pub struct BodyReader {
    /// Received and not read yet.
    chunk: Bytes,
    /// `None` after the end.
    body: Option<Body>,
    /// Covers the largest message so far, because decoders keep their buffers.
    charge: Charge,
}

impl BodyReader {
    /// Creates a reader of `received`, followed by `rest`.
    pub fn new(received: Bytes, rest: Option<Body>) -> Self {
        Self { chunk: received, body: rest, charge: Charge::current() }
    }

    /// Reads a whole body. Returns `None` if it is larger than `limit`. The body stays charged until
    /// the reader is dropped.
    pub async fn read_to_end(&mut self, limit: usize) -> Result<Option<Bytes>, Status> {
        let announced = self.body.as_ref().and_then(|body| usize::try_from(body.size_hint().exact()?).ok());
        let expected = announced.map_or(limit, |announced| limit.min(self.chunk.len() + announced));
        let bytes = self.read(expected.saturating_add(1), |_| None).await?;
        Ok(Some(bytes).filter(|bytes| bytes.len() <= limit))
    }

    /// Waits without a deadline for the first byte that `skip` rejects. Returns false at the end.
    pub async fn wait_for_message(&mut self, skip: impl Fn(&u8) -> bool) -> Result<bool, Status> {
        loop {
            self.chunk.advance(self.chunk.iter().take_while(|byte| skip(byte)).count());
            if !self.chunk.is_empty() {
                return Ok(true);
            }
            if !self.next_chunk().await? {
                return Ok(false);
            }
        }
    }

    /// Reads `max` bytes, or fewer if the body or the message ends first. `find_end` sees each byte
    /// once, and returns how many bytes of its argument complete the message.
    pub async fn read(&mut self, max: usize, mut find_end: impl FnMut(&[u8]) -> Option<usize>) -> Result<Bytes, Status> {
        let (first, is_complete) = self.take(max, &mut find_end);
        self.cover(first.len());
        if is_complete { Ok(first) } else { Box::pin(self.read_rest(first.into(), max, find_end)).await }
    }

    async fn read_rest(
        &mut self,
        mut message: Vec<u8>,
        max: usize,
        mut find_end: impl FnMut(&[u8]) -> Option<usize>,
    ) -> Result<Bytes, Status> {
        let (mut is_paced, mut deadline) = (false, MessageDeadline::start());
        loop {
            if !is_paced && message.len() >= PACE_AFTER_BYTES && self.pace(max).await {
                (is_paced, deadline) = (true, MessageDeadline::start());
            }
            match timeout_at(deadline.next_check, self.next_chunk()).await {
                Ok(has_chunk) => {
                    if !has_chunk? {
                        return Ok(message.into());
                    }
                }
                Err(_) => deadline.check(message.len(), &self.charge)?,
            }
            let (part, is_complete) = self.take(max - message.len(), &mut find_end);
            let length = message.len() + part.len();
            if length > message.capacity() {
                message.reserve_exact(max.min(2 * length) - message.len());
                self.cover(message.capacity());
            }
            message.extend_from_slice(&part);
            if is_complete {
                return Ok(message.into());
            }
        }
    }

    /// Waits for a turn if a message of `bytes` is large and memory is short. Returns true if it waited.
    pub async fn pace(&mut self, bytes: usize) -> bool {
        let must_wait =
            bytes > MAX_UNPACED_BYTES && self.charge.connection().is_some_and(|connection| connection.total().is_under_pressure());
        if must_wait {
            admission::pace_upload(bytes).await;
        }
        must_wait
    }

    /// Raises the charge to `bytes`.
    pub fn cover(&mut self, bytes: usize) {
        if bytes > self.charge.bytes().max(MAX_UNCHARGED_BYTES) {
            self.charge.set(bytes);
        }
    }

    /// Charges the decoded form of a message of `bytes` with so many `fields`. Returns false if that
    /// form is larger than the account.
    pub fn cover_decoded(&mut self, bytes: usize, fields: usize) -> bool {
        let decoded = fields.saturating_mul(FIELD_BYTES);
        let fits = self.charge.connection().is_none_or(|connection| decoded <= connection.total().limit());
        if fits {
            self.cover(bytes + decoded);
        }
        fits
    }

    /// Leaves what was read charged until the HTTP/2 stream closes.
    pub fn keep_charge(&mut self) {
        self.charge.keep();
    }

    /// Takes up to `max` bytes from the chunk. Also returns whether they complete the message.
    fn take(&mut self, max: usize, find_end: &mut impl FnMut(&[u8]) -> Option<usize>) -> (Bytes, bool) {
        let available = self.chunk.len().min(max);
        let end = find_end(&self.chunk[..available]);
        (self.chunk.split_to(end.unwrap_or(available)), end.is_some() || available == max)
    }

    /// Replaces the exhausted chunk. Returns false at the end of the body. Cancel-safe.
    async fn next_chunk(&mut self) -> Result<bool, Status> {
        // An empty slice would keep its buffer allocated.
        self.chunk = Bytes::new();
        let Some(body) = &mut self.body else { return Ok(false) };
        match body.frame().await {
            Some(Ok(frame)) => self.chunk = frame.into_data().unwrap_or_default(),
            Some(Err(error)) => return Err(Status::unknown(format!("the body cannot be read: {error}"))),
            None => self.body = None,
        }
        Ok(self.body.is_some())
    }
}

/// Enforces the deadline of messages that the caller assembles. `received` returns the bytes of the incomplete one, or 0.
/// Completes when a message is late.
pub async fn wait_for_late_message(received: impl Fn() -> usize) -> Status {
    let (charge, mut deadline) = (Charge::current(), MessageDeadline::start());
    loop {
        sleep_until(deadline.next_check).await;
        let bytes = received();
        if bytes == 0 || bytes < deadline.received_at_check {
            deadline = MessageDeadline::start();
        } else if let Err(status) = deadline.check(bytes, &charge) {
            return status;
        }
    }
}

/// Counts only the time in which the reader waits for the client.
struct MessageDeadline {
    waited: Duration,
    next_check: Instant,
    received_at_check: usize,
}

impl MessageDeadline {
    fn start() -> Self {
        Self { waited: Duration::ZERO, next_check: Instant::now() + STALL_TIMEOUT, received_at_check: 0 }
    }

    /// Fails if the message is late, or if it has stalled while the account is exhausted.
    fn check(&mut self, received: usize, charge: &Charge) -> Result<(), Status> {
        let is_stalled = received - std::mem::replace(&mut self.received_at_check, received) < MIN_PROGRESS;
        if let Some(connection) = charge.connection().filter(|connection| is_stalled && connection.total().is_exhausted()) {
            return Err(connection.reject());
        }
        self.waited += STALL_TIMEOUT;
        if self.waited >= MESSAGE_TIMEOUT + Duration::from_secs((received / MIN_BYTES_PER_SECOND) as u64) {
            return Err(Status::unavailable(format!("the request is still incomplete after {} s", self.waited.as_secs())));
        }
        self.next_check = Instant::now() + STALL_TIMEOUT;
        Ok(())
    }
}
