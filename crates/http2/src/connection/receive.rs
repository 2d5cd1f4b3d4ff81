//! What a client sends, frame by frame.

use axum::body::Body;
use bytes::Buf;
use http::{Response, StatusCode};
use tokio::io::{AsyncRead, AsyncWrite};

use super::super::bandwidth_ping::{self, BandwidthPing};
use super::super::frame::{self, FrameHead, MAX_PAYLOAD, Reason, flag, kind, setting};
use super::super::request::{Refused, RequestHead};
use super::super::stream::{Ended, Stream, Work};
use super::super::{Answers, CONNECTION_WINDOW};
use super::{Block, Connection, LEAVING, MAX_BLOCK, MAX_WINDOW, Phase};

impl<S: AsyncRead + AsyncWrite + Unpin, A: Answers, C> Connection<S, A, C> {
    pub(super) fn frame(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Reason> {
        let continues = self.block.as_ref().map(|block| block.stream);
        let is_expected = match continues {
            Some(stream) => head.kind == kind::CONTINUATION && head.stream == stream,
            None => head.kind != kind::CONTINUATION && (self.is_begun || head.kind == kind::SETTINGS),
        };
        if !is_expected {
            return Err(Reason::Protocol);
        }
        match head.kind {
            kind::DATA => self.data(head, payload),
            kind::HEADERS => self.headers(head, payload),
            kind::CONTINUATION => self.continuation(head, payload),
            kind::PRIORITY => self.priority(head, payload),
            kind::RST_STREAM => self.client_reset(head, payload),
            kind::SETTINGS => self.settings(head, payload),
            kind::PING => self.ping(head, payload),
            kind::WINDOW_UPDATE => self.window(head, payload),
            kind::PUSH_PROMISE => Err(Reason::Protocol),
            kind::GOAWAY if head.stream != 0 => Err(Reason::Protocol),
            // A client that leaves closes the connection itself; what nobody knows has no meaning.
            _ => Ok(()),
        }
    }

    fn headers(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Reason> {
        if head.stream == 0 {
            return Err(Reason::Protocol);
        }
        let mut fragment = unpadded(head, payload)?;
        let mut depends_on_itself = false;
        if head.has(flag::PRIORITY) {
            let (priority, rest) = fragment.split_at_checked(5).ok_or(Reason::FrameSize)?;
            depends_on_itself = dependency(priority) == head.stream;
            fragment = rest;
        }
        let is_last = head.has(flag::END_STREAM);
        if head.has(flag::END_HEADERS) {
            return self.header_block(head.stream, fragment, is_last, depends_on_itself);
        }
        self.block = Some(Block { stream: head.stream, is_last, depends_on_itself, bytes: fragment.to_vec() });
        Ok(())
    }

    fn continuation(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Reason> {
        let Some(mut block) = self.block.take() else { return Err(Reason::Protocol) };
        block.bytes.extend_from_slice(payload);
        if block.bytes.len() > MAX_BLOCK {
            return Err(Reason::EnhanceYourCalm);
        }
        if head.has(flag::END_HEADERS) {
            return self.header_block(block.stream, &block.bytes, block.is_last, block.depends_on_itself);
        }
        self.block = Some(block);
        Ok(())
    }

    /// A whole block. It is decoded whatever becomes of it, since the client's table goes on from it.
    fn header_block(&mut self, number: u32, block: &[u8], is_last: bool, depends_on_itself: bool) -> Result<(), Reason> {
        self.header_block_since = None;
        let undecodable = |_| Reason::Compression;
        if let Some(stream) = self.streams.take_number(number) {
            let Ok(trailers) = self.heads.trailers(block) else {
                self.streams.put_back(stream);
                return Err(Reason::Compression);
            };
            match trailers {
                _ if stream.all_received => self.reset(stream, Reason::StreamClosed),
                Ok(_) if is_last => self.all_received(stream),
                _ => self.reset(stream, Reason::Protocol),
            }
            return Ok(());
        }
        if number.is_multiple_of(2) {
            return Err(Reason::Protocol);
        }
        if number <= self.last {
            self.heads.trailers(block).map_err(undecodable)?.ok();
            return match self.streams.how_ended(number) {
                Some(Ended::ByUs) => Ok(()),
                Some(Ended::ByClient) => {
                    frame::put_reset(self.output.tail(), number, Reason::StreamClosed);
                    Ok(())
                }
                Some(Ended::Whole) => Err(Reason::StreamClosed),
                None => Err(Reason::Protocol),
            };
        }
        let request = self.heads.request(block, self.unary.as_deref()).map_err(undecodable)?;
        if self.phase == Phase::Last {
            return Ok(());
        }
        self.last = number;
        let has_room = self.streams.len() < self.max_streams;
        let mut stream = self.streams.open(number, &self.ready);
        stream.all_received = is_last;
        match request {
            _ if depends_on_itself => self.reset(stream, Reason::Protocol),
            _ if !has_room => self.reset(stream, Reason::RefusedStream),
            Ok(RequestHead::Unary(head)) if self.unary.as_ref().is_some_and(|unary| unary.accepts(&head.metadata)) => {
                (stream.announced, stream.is_grpc) = (head.announced, true);
                stream.work = Work::Buffering(head, Vec::new());
                self.buffering.push(stream.place);
                if is_last { self.all_received(stream) } else { self.streams.put_back(stream) }
            }
            Ok(RequestHead::Unary(head)) => self.route(stream, head.for_router()),
            Ok(RequestHead::Routed(head)) => self.route(stream, *head),
            Err(Refused::Malformed) => self.reset(stream, Reason::Protocol),
            Err(Refused::TooLarge) => {
                let mut response = Response::new(Body::empty());
                *response.status_mut() = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
                self.respond(stream, response);
            }
        }
        Ok(())
    }

    fn data(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Reason> {
        let length = head.length;
        if head.stream == 0 || (head.stream > self.last && self.phase != Phase::Last) {
            return Err(Reason::Protocol);
        }
        self.restore_connection_window(length);
        let data = unpadded(head, payload)?;
        let Some(mut stream) = self.streams.take_number(head.stream) else {
            if head.stream <= self.last && self.streams.how_ended(head.stream) != Some(Ended::ByUs) {
                frame::put_reset(self.output.tail(), head.stream, Reason::StreamClosed);
            }
            return Ok(());
        };
        stream.receive_window -= length as i64;
        let left = stream.announced.map(|left| left.checked_sub(data.len() as u64));
        let is_last = head.has(flag::END_STREAM);
        let wrong = match left {
            _ if stream.all_received => Some(Reason::StreamClosed),
            _ if stream.receive_window < 0 => Some(Reason::FlowControl),
            Some(None) => Some(Reason::Protocol),
            Some(Some(left)) if is_last && left > 0 => Some(Reason::Protocol),
            _ => None,
        };
        if let Some(reason) = wrong {
            self.reset(stream, reason);
            return Ok(());
        }
        stream.announced = left.flatten();
        match (&mut stream.work, &stream.incoming) {
            (Work::Buffering(_, received), _) => received.extend_from_slice(data),
            (_, Some(incoming)) if !data.is_empty() => {
                stream.unread += data.len();
                incoming.push(data);
            }
            _ => {}
        }
        if is_last {
            self.all_received(stream);
        } else {
            self.extend_window(&mut stream);
            self.streams.put_back(stream);
        }
        Ok(())
    }

    /// Handles END_STREAM. No handler reads request trailers, so they are dropped.
    fn all_received(&mut self, mut stream: Box<Stream>) {
        stream.all_received = true;
        if stream.announced.is_some_and(|left| left > 0) {
            return self.reset(stream, Reason::Protocol);
        }
        if let Some(incoming) = &stream.incoming {
            incoming.end();
        }
        self.start_call(stream);
    }

    /// Starts the unary calls whose END_STREAM has not arrived with their HEADERS.
    pub(super) fn start_buffered_calls(&mut self) {
        while self.phase != Phase::Over
            && let Some(place) = self.buffering.pop()
        {
            if let Some(stream) = self.streams.take(place) {
                self.start_call(stream);
            }
        }
    }

    fn priority(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Reason> {
        let wrong = match payload.len() {
            _ if head.stream == 0 => return Err(Reason::Protocol),
            5 if dependency(payload) != head.stream => return Ok(()),
            5 => Reason::Protocol,
            _ => Reason::FrameSize,
        };
        let stream = self.streams.take_number(head.stream).ok_or(wrong)?;
        self.reset(stream, wrong);
        Ok(())
    }

    fn client_reset(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Reason> {
        if payload.len() != 4 {
            return Err(Reason::FrameSize);
        }
        if head.stream == 0 || (head.stream > self.last && self.phase != Phase::Last) {
            return Err(Reason::Protocol);
        }
        match self.streams.take_number(head.stream) {
            Some(stream) => self.streams.close(stream, Ended::ByClient),
            None => self.streams.client_heard(head.stream),
        }
        Ok(())
    }

    fn settings(&mut self, head: FrameHead, mut payload: &[u8]) -> Result<(), Reason> {
        if head.stream != 0 {
            return Err(Reason::Protocol);
        }
        if head.has(flag::ACK) {
            return if payload.is_empty() { Ok(()) } else { Err(Reason::FrameSize) };
        }
        if !payload.len().is_multiple_of(6) {
            return Err(Reason::FrameSize);
        }
        self.is_begun = true;
        while payload.has_remaining() {
            let (id, value) = (payload.get_u16(), payload.get_u32());
            match id {
                setting::HEADER_TABLE_SIZE => self.encoder.offered(value as usize),
                setting::ENABLE_PUSH if value > 1 => return Err(Reason::Protocol),
                setting::INITIAL_WINDOW_SIZE if i64::from(value) > MAX_WINDOW => return Err(Reason::FlowControl),
                setting::INITIAL_WINDOW_SIZE => self.first_send_window = i64::from(value),
                setting::MAX_FRAME_SIZE if !(MAX_PAYLOAD as u32..1 << 24).contains(&value) => return Err(Reason::Protocol),
                _ => {}
            }
        }
        frame::put_head(self.output.tail(), 0, kind::SETTINGS, flag::ACK, 0);
        Ok(())
    }

    fn ping(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Reason> {
        if head.stream != 0 {
            return Err(Reason::Protocol);
        }
        if payload.len() != LEAVING.len() {
            return Err(Reason::FrameSize);
        }
        if !head.has(flag::ACK) {
            self.update_bandwidth_ping(BandwidthPing::take);
            if payload == bandwidth_ping::PAYLOAD {
                self.update_bandwidth_ping(|ping| ping.receive(std::time::Instant::now()));
            } else {
                frame::put_ping(self.output.tail(), flag::ACK, payload);
            }
        } else if payload == LEAVING && self.phase == Phase::Leaving {
            self.stop_accepting_streams();
        }
        Ok(())
    }

    /// Acknowledges the bandwidth ping if `update` returns true.
    pub(super) fn update_bandwidth_ping(&mut self, update: impl FnOnce(&mut BandwidthPing) -> bool) {
        if update(&mut self.bandwidth_ping) {
            frame::put_ping(self.output.tail(), flag::ACK, &bandwidth_ping::PAYLOAD);
        }
    }

    fn window(&mut self, head: FrameHead, mut payload: &[u8]) -> Result<(), Reason> {
        if payload.len() != 4 {
            return Err(Reason::FrameSize);
        }
        let more = i64::from(payload.get_u32() & !frame::RESERVED);
        if head.stream == 0 {
            self.send_window += more;
            return match more {
                0 => Err(Reason::Protocol),
                _ if self.send_window > MAX_WINDOW => Err(Reason::FlowControl),
                _ => Ok(()),
            };
        }
        if head.stream > self.last && self.phase != Phase::Last {
            return Err(Reason::Protocol);
        }
        let Some(mut stream) = self.streams.take_number(head.stream) else { return Ok(()) };
        stream.send_credit += more;
        match more {
            0 => self.reset(stream, Reason::Protocol),
            _ if self.first_send_window + stream.send_credit > MAX_WINDOW => self.reset(stream, Reason::FlowControl),
            _ if stream.unsent.is_empty() => self.streams.put_back(stream),
            _ => self.drive(stream),
        }
        Ok(())
    }

    /// Restores the connection's window after `bytes` were received, in batches. The window never
    /// falls below half of its size, so a client cannot exceed it.
    fn restore_connection_window(&mut self, bytes: usize) {
        self.returned += bytes as u32;
        if self.returned >= CONNECTION_WINDOW / 2 {
            frame::put_window(self.output.tail(), 0, std::mem::take(&mut self.returned));
        }
    }

    /// Extends a stream's window by the bytes that its handler has read, if they are worth a frame.
    pub(super) fn extend_window(&mut self, stream: &mut Stream) {
        let more = self.stream_window - stream.unread as i64 - stream.receive_window;
        if !stream.all_received && more >= self.stream_window / 4 {
            frame::put_window(self.output.tail(), stream.number, more as u32);
            stream.receive_window += more;
        }
    }
}

/// The stream that a priority names.
fn dependency(mut priority: &[u8]) -> u32 {
    priority.get_u32() & !frame::RESERVED
}

/// A payload without its padding.
fn unpadded(head: FrameHead, payload: &[u8]) -> Result<&[u8], Reason> {
    if !head.has(flag::PADDED) {
        return Ok(payload);
    }
    let (length, rest) = payload.split_first().ok_or(Reason::FrameSize)?;
    let end = rest.len().checked_sub(usize::from(*length)).ok_or(Reason::Protocol)?;
    Ok(&rest[..end])
}
