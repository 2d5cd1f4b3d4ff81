//! Enforces a connection's deadlines and its share of the memory account, and drains it at shutdown.

use std::cmp::Reverse;
use std::io;
use std::task::Context;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tonic::Status;

use super::{Connection, LEAVING, MAX_WINDOW, Phase};
use crate::frame::{self, Reason};
use crate::stream::{Stream, Work};
use crate::{Answers, STALL_TIMEOUT};

/// Deadlines are counted in ticks. The timer runs only while the connection waits for its client.
pub(super) const TICK: Duration = Duration::from_millis(500);
/// An endless stream with a larger charge holds messages or many watches.
const MAX_IDLE_STREAM_BYTES: usize = 32 << 10;
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(10);
const HEADER_BLOCK_TIMEOUT: Duration = Duration::from_secs(30);

impl<S: AsyncRead + AsyncWrite + Unpin, A: Answers, C> Connection<S, A, C> {
    /// Handles the events that belong to no stream: shutdown, keep-alive pings and ticks.
    pub(super) fn attend_self(&mut self) -> io::Result<()> {
        self.own.noted.looking();
        let waker = self.own.waker.clone();
        let mut cx = Context::from_waker(&waker);
        if self.phase == Phase::Open && self.own.closing.as_mut().poll(&mut cx).is_ready() {
            self.begin_shutdown();
        }
        if self.own.tick.as_mut().is_some_and(|tick| tick.as_mut().poll(&mut cx).is_ready()) {
            self.own.tick = None;
            self.tick();
        }
        self.keep_alive(&mut cx)
    }

    /// Starts the timer if a deadline is pending.
    pub(super) fn schedule_tick(&mut self) {
        let is_waiting =
            !self.is_begun || self.header_block_since.is_some() || self.phase == Phase::Leaving || self.streams.has_waiting();
        if is_waiting && self.own.tick.is_none() {
            self.own.tick = Some(Box::pin(tokio::time::sleep(TICK)));
            // The next turn polls the timer.
            self.own.waker.wake_by_ref();
        }
    }

    fn has_elapsed(&self, since: u32, timeout: Duration) -> bool {
        TICK * (self.ticks - since) > timeout
    }

    fn tick(&mut self) {
        self.ticks += 1;
        if self.phase == Phase::Over {
            return;
        }
        if !self.is_begun && self.has_elapsed(0, SETTINGS_TIMEOUT) {
            return self.fail(Reason::SettingsTimeout);
        }
        if self.header_block_since.is_some_and(|since| self.has_elapsed(since, HEADER_BLOCK_TIMEOUT)) {
            return self.fail(Reason::EnhanceYourCalm);
        }
        if self.phase == Phase::Leaving {
            // The client has not acknowledged the ping. It can safely retry the streams that follow.
            self.stop_accepting_streams();
        }
        if self.memory.total().is_exhausted() {
            // A stream that only waits behind the others of its connection has not stalled.
            let is_connection_stalled = self.has_elapsed(self.progress.0, STALL_TIMEOUT);
            let is_stalled = |stream: &Stream| {
                (is_connection_stalled || stream.is_blocked())
                    && stream.waiting_since.is_some_and(|since| self.has_elapsed(since, STALL_TIMEOUT))
            };
            for place in self.heaviest_streams(is_stalled) {
                if !self.memory.total().is_exhausted() {
                    break;
                }
                self.reject(place);
            }
        }
    }

    /// Rejects streams until the memory that the account demands is freed.
    ///
    /// # Errors
    /// Fails if there is no stream to reject. The connection then closes.
    pub(super) fn free_excess(&mut self) -> io::Result<()> {
        let mut excess = self.memory.take_excess();
        if excess == 0 {
            return Ok(());
        }
        if self.streams.len() == 0 {
            return Err(io::Error::new(io::ErrorKind::OutOfMemory, self.memory.reject()));
        }
        for place in self.heaviest_streams(|_| true) {
            excess = excess.saturating_sub(self.reject(place));
            if excess == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Returns the places of the matching streams, heaviest first. Calls that are running come later,
    /// because they free their memory without the client's help, and a write may still be applied.
    /// Idle watches and keep-alives come last, because they free little.
    fn heaviest_streams(&self, matches: impl Fn(&Stream) -> bool) -> Vec<usize> {
        let mut streams: Vec<_> = self.streams.iter().filter(|stream| matches(stream)).collect();
        streams.sort_by_cached_key(|stream| {
            let is_running = stream.all_received && matches!(stream.work, Work::Unary(_) | Work::Routed(_));
            (stream.is_endless && stream.charged_bytes() <= MAX_IDLE_STREAM_BYTES, is_running, Reverse(stream.charged_bytes()))
        });
        streams.into_iter().map(|stream| stream.place).collect()
    }

    /// Rejects a stream and returns the bytes that it was charged.
    fn reject(&mut self, place: usize) -> usize {
        let Some(stream) = self.streams.take(place) else { return 0 };
        let bytes = stream.charged_bytes();
        self.abort(stream, self.memory.reject());
        bytes
    }

    /// Sends the first GOAWAY of a graceful shutdown (RFC 9113, section 6.8) and ends the endless calls.
    fn begin_shutdown(&mut self) {
        frame::put_goaway(self.output.tail(), MAX_WINDOW as u32, Reason::NoError);
        frame::put_ping(self.output.tail(), 0, &LEAVING);
        self.phase = Phase::Leaving;
        // The client gets a whole tick to acknowledge the ping.
        self.own.tick = None;
        for place in self.heaviest_streams(|stream| stream.is_endless) {
            if let Some(stream) = self.streams.take(place) {
                self.abort(stream, server_stopped());
            }
        }
    }

    pub(super) fn stop_accepting_streams(&mut self) {
        frame::put_goaway(self.output.tail(), self.last, Reason::NoError);
        self.phase = Phase::Last;
    }

    /// Pings a client that has been silent, and fails if it stays silent.
    fn keep_alive(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let own = &mut self.own;
        while let Some(alarm) = &mut own.alarm
            && alarm.as_mut().poll(cx).is_ready()
        {
            if own.is_asked {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not respond to pings"));
            }
            let mut next = own.heard + own.ping_after;
            if next <= Instant::now() {
                frame::put_ping(self.output.tail(), 0, b"are you?");
                own.is_asked = true;
                next = Instant::now() + own.ping_timeout;
            }
            alarm.as_mut().reset(next);
        }
        Ok(())
    }
}

pub(super) fn server_stopped() -> Status {
    Status::unavailable("etcdserver: server stopped")
}
