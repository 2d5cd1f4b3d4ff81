//! What becomes of requests: who answers them, and how far each answer has got.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::Body;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Request, Response, StatusCode};
use http_body::Body as _;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimePrinter;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::Status;

use super::super::frame::{self, MAX_PAYLOAD, Reason, flag, kind};
use super::super::request::RoutedHead;
use super::super::stream::{Ended, Stream, Then, Work};
use super::super::{Answers, MIN_PROGRESS, RequestAccount, body};
use super::limits::server_stopped;
use super::{Connection, FULL, Phase, SHARE};

/// The memory of a handler and its small buffers, for a direct call and for a routed request.
const CALL_BYTES: usize = 4 << 10;
const ROUTED_BYTES: usize = 8 << 10;
/// A decoded header list takes about this multiple of its size.
const HEADER_COPIES: usize = 3;

impl<S: AsyncRead + AsyncWrite + Unpin, A: Answers, C> Connection<S, A, C> {
    /// Passes a request to the router.
    pub(super) fn route(&mut self, mut stream: Box<Stream>, head: RoutedHead) {
        (stream.announced, stream.is_grpc) = (head.announced, head.is_grpc);
        stream.is_endless = self.answers.is_endless(head.parts.uri.path());
        if stream.all_received && stream.announced > Some(0) {
            return self.reset(stream, Reason::Protocol);
        }
        if stream.is_endless && self.phase != Phase::Open {
            return self.abort(stream, server_stopped());
        }
        let account = self.memory.request(ROUTED_BYTES + HEADER_COPIES * head.size);
        let body = remaining_body(&mut stream, &account).unwrap_or_default();
        stream.work = Work::Routed(account.enter(|| self.answers.answer(Request::from_parts(head.parts, body))));
        stream.account = Some(account);
        self.drive(stream);
    }

    /// Starts the stream's unary call if it has not started yet.
    pub(super) fn start_call(&mut self, mut stream: Box<Stream>) {
        let (Work::Buffering(head, received), Some(unary)) = (&mut stream.work, &self.unary) else {
            return self.streams.put_back(stream);
        };
        let (method, metadata, received) = (head.method, head.metadata.clone(), std::mem::take(received));
        let account = self.memory.request(CALL_BYTES + HEADER_COPIES * head.size + received.capacity());
        let rest = remaining_body(&mut stream, &account);
        stream.work = Work::Unary(unary.call(method, metadata, self.client.clone(), received.into(), rest));
        stream.account = Some(account);
        self.drive(stream);
    }

    /// Something happened to a stream.
    pub(super) fn attend(&mut self, place: usize) {
        let Some(mut stream) = self.streams.look(place) else { return };
        let read = stream.incoming.as_ref().map_or(0, |incoming| incoming.take_read());
        if read > 0 {
            stream.unread -= read;
            self.extend_window(&mut stream);
        }
        self.drive(stream);
    }

    /// Goes on with a stream as far as it gets.
    pub(super) fn drive(&mut self, stream: Box<Stream>) {
        self.drive_from(stream, false);
    }

    /// A new body is polled even if the output is full, so that a finished response is charged.
    fn drive_from(&mut self, mut stream: Box<Stream>, is_new_body: bool) {
        let mut share = SHARE;
        loop {
            if !stream.unsent.is_empty() && !self.send(&mut stream, &mut share) {
                return self.streams.put_back(stream);
            }
            if self.output.len() <= FULL {
                (stream.waiting_since, stream.progress) = (None, 0);
            }
            match stream.then {
                Then::More => {}
                Then::End => return self.finish(stream),
                Then::GrpcOk => {
                    let from = self.begin_headers(stream.number, flag::END_STREAM);
                    self.encoder.grpc_ok(self.output.tail());
                    frame::finish_headers(self.output.tail(), from);
                    return self.finish(stream);
                }
            }
            let Some(account) = &stream.account else { return self.streams.put_back(stream) };
            let mut cx = Context::from_waker(&stream.waker);
            match &mut stream.work {
                Work::None | Work::Buffering(..) => return self.streams.put_back(stream),
                Work::Unary(call) => match account.enter(|| call.as_mut().poll(&mut cx)) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(Err(status)) => return self.respond(stream, status.into_http()),
                    Poll::Ready(Ok(answer)) => {
                        (stream.unsent, stream.has_responded) = (account.charged(answer.first), true);
                        let from = self.begin_headers(stream.number, 0);
                        self.encoder.grpc_head(self.output.tail());
                        frame::finish_headers(self.output.tail(), from);
                        (stream.work, stream.then) = match answer.rest {
                            None => (Work::None, Then::GrpcOk),
                            Some(rest) => (Work::Pieces(rest), Then::More),
                        };
                    }
                },
                Work::Routed(answer) => match account.enter(|| answer.as_mut().poll(&mut cx)) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(response) => return self.respond(stream, response),
                },
                Work::Body(_) | Work::Pieces(_) if self.output.len() > FULL && !is_new_body => {
                    stream.waiting_since.get_or_insert(self.ticks);
                    self.streams.hold(&mut stream);
                    return self.streams.put_back(stream);
                }
                Work::Pieces(rest) => match account.enter(|| rest.as_mut().poll_next(&mut cx)) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(Some(Ok(piece))) => stream.unsent = account.charged(piece),
                    Poll::Ready(Some(Err(_))) => return self.reset(stream, Reason::Internal),
                    Poll::Ready(None) => (stream.work, stream.then) = (Work::None, Then::GrpcOk),
                },
                Work::Body(body) => match account.enter(|| Pin::new(&mut *body).poll_frame(&mut cx)) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(None) => {
                        frame::put_head(self.output.tail(), 0, kind::DATA, flag::END_STREAM, stream.number);
                        return self.finish(stream);
                    }
                    Poll::Ready(Some(Ok(part))) => match part.into_data() {
                        Ok(data) if data.is_empty() => {}
                        Ok(data) => {
                            stream.unsent = account.charged(data);
                            if body.is_end_stream() {
                                (stream.work, stream.then) = (Work::None, Then::End);
                            }
                        }
                        Err(other) => {
                            let Ok(trailers) = other.into_trailers() else { continue };
                            return self.finish_with_trailers(stream, &trailers);
                        }
                    },
                    Poll::Ready(Some(Err(_))) => return self.reset(stream, Reason::Internal),
                },
            }
        }
    }

    /// Sends what waits, as far as the windows and what is left of its `share` let it; true when nothing is left.
    fn send(&mut self, stream: &mut Stream, share: &mut usize) -> bool {
        self.streams.unblock(stream);
        while !stream.unsent.is_empty() {
            let stream_window = self.first_send_window + stream.send_credit;
            let room = stream_window.min(self.send_window).min(MAX_PAYLOAD as i64);
            if room <= 0 || *share == 0 || self.output.len() > FULL {
                stream.waiting_since.get_or_insert(self.ticks);
                if stream_window > 0 {
                    self.streams.hold(stream)
                } else {
                    self.streams.block(stream)
                }
                return false;
            }
            let part = stream.unsent.split_to(stream.unsent.len().min(room as usize));
            let is_last = stream.unsent.is_empty() && stream.then == Then::End;
            let flags = if is_last { flag::END_STREAM } else { 0 };
            frame::put_head(self.output.tail(), part.len(), kind::DATA, flags, stream.number);
            stream.send_credit -= part.len() as i64;
            stream.progress += part.len();
            if stream.progress >= MIN_PROGRESS {
                (stream.waiting_since, stream.progress) = (None, 0);
            }
            self.send_window -= part.len() as i64;
            *share = share.saturating_sub(part.len());
            let (bytes, window) = (part.len(), self.first_send_window);
            self.output.put(part);
            self.update_bandwidth_ping(|ping| ping.record_data(bytes, window));
            if bytes as i64 == stream_window || self.send_window == 0 {
                self.update_bandwidth_ping(|ping| ping.record_full_window(std::time::Instant::now()));
            }
        }
        true
    }

    /// Begins a frame of header fields, whose length [`frame::finish_headers`] fills in.
    fn begin_headers(&mut self, number: u32, flags: u8) -> usize {
        let out = self.output.tail();
        let from = out.len();
        frame::put_head(out, 0, kind::HEADERS, flags, number);
        from
    }

    /// Sends the head of an answer, and goes on with its body.
    pub(super) fn respond(&mut self, mut stream: Box<Stream>, response: Response<Body>) {
        let (mut head, body) = response.into_parts();
        for name in [header::CONNECTION, header::TRANSFER_ENCODING, header::UPGRADE] {
            head.headers.remove(name);
        }
        let is_over = body.is_end_stream();
        let is_grpc = head.headers.get(header::CONTENT_TYPE).is_some_and(|v| v.as_bytes().starts_with(b"application/grpc"));
        if !is_grpc {
            if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
                head.headers.entry(header::CONTENT_LENGTH).or_insert(length.into());
            }
            let now = DateTimePrinter::new().timestamp_to_rfc9110_string(&Timestamp::now()).unwrap_or_default();
            head.headers.entry(header::DATE).or_insert(HeaderValue::try_from(now).expect("a date is text"));
        }
        let from = self.begin_headers(stream.number, if is_over { flag::END_STREAM } else { 0 });
        self.encoder.encode(Some(head.status), &head.headers, self.output.tail());
        frame::finish_headers(self.output.tail(), from);
        if is_over {
            return self.finish(stream);
        }
        (stream.work, stream.has_responded) = (Work::Body(body), true);
        self.drive_from(stream, true);
    }

    /// Ends a stream before its handler has finished. A gRPC client gets `status`, and an HTTP client
    /// gets 503 or a reset.
    pub(super) fn abort(&mut self, stream: Box<Stream>, status: Status) {
        match (stream.is_grpc, stream.has_responded) {
            (true, false) => self.respond(stream, status.into_http()),
            (true, true) => {
                let mut trailers = HeaderMap::new();
                status.add_header(&mut trailers).expect("a status without metadata is a valid header");
                self.finish_with_trailers(stream, &trailers);
            }
            (false, false) => {
                let mut response = Response::new(Body::empty());
                *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
                self.respond(stream, response);
            }
            (false, true) => self.reset(stream, Reason::EnhanceYourCalm),
        }
    }

    fn finish_with_trailers(&mut self, stream: Box<Stream>, trailers: &HeaderMap) {
        let from = self.begin_headers(stream.number, flag::END_STREAM);
        self.encoder.encode(None, trailers, self.output.tail());
        frame::finish_headers(self.output.tail(), from);
        self.finish(stream);
    }

    /// All is answered. A client that still sends may stop.
    fn finish(&mut self, stream: Box<Stream>) {
        if stream.all_received {
            return self.streams.close(stream, Ended::Whole);
        }
        self.reset(stream, Reason::NoError);
    }

    pub(super) fn reset(&mut self, stream: Box<Stream>, reason: Reason) {
        frame::put_reset(self.output.tail(), stream.number, reason);
        self.streams.close(stream, Ended::ByUs);
    }
}

/// Returns the part of the request body that is still to arrive, or `None` after END_STREAM.
fn remaining_body(stream: &mut Stream, account: &Arc<RequestAccount>) -> Option<Body> {
    if stream.all_received {
        return None;
    }
    let (incoming, body) = body::body(stream.noted.clone(), account.clone(), stream.announced);
    stream.incoming = Some(incoming);
    Some(Body::new(body))
}
