//! What becomes of requests: who answers them, and how far each answer has got.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use http::header::{self, HeaderValue};
use http::{Request, Response, request};
use http_body::Body as _;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimePrinter;
use tokio::io::{AsyncRead, AsyncWrite};

use super::super::frame::{self, MAX_PAYLOAD, Reason, flag, kind};
use super::super::stream::{Ended, Stream, Then, Work};
use super::super::{Answers, body};
use super::{Connection, FULL, SHARE};

impl<S: AsyncRead + AsyncWrite + Unpin, A: Answers, C> Connection<S, A, C> {
    /// Asks the router; without a `body` it gets what comes on the stream.
    pub(super) fn route(&mut self, mut stream: Box<Stream>, head: request::Parts, body: Option<Body>) {
        if stream.all_received && stream.announced > Some(0) {
            return self.reset(stream, Reason::Protocol);
        }
        let body = match body {
            Some(body) => body,
            None if stream.all_received => Body::empty(),
            None => {
                let (incoming, body) = body::body(stream.noted.clone(), stream.announced);
                stream.incoming = Some(incoming);
                Body::new(body)
            }
        };
        stream.work = Work::Routed(self.answers.answer(Request::from_parts(head, body)));
        self.drive(stream);
    }

    /// Something happened to a stream.
    pub(super) fn attend(&mut self, place: usize) {
        let Some(mut stream) = self.streams.look(place) else { return };
        stream.is_held = false;
        let read = stream.incoming.as_ref().map_or(0, |incoming| incoming.take_read());
        if read > 0 {
            stream.unread -= read;
            self.return_room(read);
            self.extend_window(&mut stream);
        }
        self.drive(stream);
    }

    /// Goes on with a stream as far as it gets.
    pub(super) fn drive(&mut self, mut stream: Box<Stream>) {
        let mut share = SHARE;
        loop {
            if !stream.unsent.is_empty() && !self.send(&mut stream, &mut share) {
                return self.streams.put_back(stream);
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
            let mut cx = Context::from_waker(&stream.waker);
            match &mut stream.work {
                Work::None => return self.streams.put_back(stream),
                Work::Collecting(_) if stream.all_received => return self.all_received(stream, None),
                Work::Collecting(_) => {
                    self.extend_window(&mut stream);
                    return self.streams.put_back(stream);
                }
                Work::Unary(call) => match call.as_mut().poll(&mut cx) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(Err(status)) => return self.respond(stream, status.into_http()),
                    Poll::Ready(Ok(answer)) => {
                        let from = self.begin_headers(stream.number, 0);
                        self.encoder.grpc_head(self.output.tail());
                        frame::finish_headers(self.output.tail(), from);
                        stream.unsent = answer.first;
                        (stream.work, stream.then) = match answer.rest {
                            None => (Work::None, Then::GrpcOk),
                            Some(rest) => (Work::Pieces(rest), Then::More),
                        };
                    }
                },
                Work::Routed(answer) => match answer.as_mut().poll(&mut cx) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(response) => return self.respond(stream, response),
                },
                Work::Body(_) | Work::Pieces(_) if self.output.len() > FULL => {
                    self.hold(&mut stream);
                    return self.streams.put_back(stream);
                }
                Work::Pieces(rest) => match rest.as_mut().poll_next(&mut cx) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(Some(Ok(piece))) => stream.unsent = piece,
                    Poll::Ready(Some(Err(_))) => return self.reset(stream, Reason::Internal),
                    Poll::Ready(None) => (stream.work, stream.then) = (Work::None, Then::GrpcOk),
                },
                Work::Body(body) => match Pin::new(&mut *body).poll_frame(&mut cx) {
                    Poll::Pending => return self.streams.put_back(stream),
                    Poll::Ready(None) => {
                        frame::put_head(self.output.tail(), 0, kind::DATA, flag::END_STREAM, stream.number);
                        return self.finish(stream);
                    }
                    Poll::Ready(Some(Ok(part))) => match part.into_data() {
                        Ok(data) if data.is_empty() => {}
                        Ok(data) => {
                            stream.unsent = data;
                            if body.is_end_stream() {
                                (stream.work, stream.then) = (Work::None, Then::End);
                            }
                        }
                        Err(other) => {
                            let Ok(trailers) = other.into_trailers() else { continue };
                            let from = self.begin_headers(stream.number, flag::END_STREAM);
                            self.encoder.encode(None, &trailers, self.output.tail());
                            frame::finish_headers(self.output.tail(), from);
                            return self.finish(stream);
                        }
                    },
                    Poll::Ready(Some(Err(_))) => return self.reset(stream, Reason::Internal),
                },
            }
        }
    }

    /// Sends what waits, as far as the windows and what is left of its `share` let it; true when nothing is left.
    fn send(&mut self, stream: &mut Stream, share: &mut usize) -> bool {
        while !stream.unsent.is_empty() {
            if *share == 0 || self.output.len() > FULL {
                self.hold(stream);
                return false;
            }
            let room = stream.send_window.min(self.send_window).min(MAX_PAYLOAD as i64);
            if room <= 0 {
                if stream.send_window > 0 {
                    self.hold(stream);
                }
                return false;
            }
            let part = stream.unsent.split_to(stream.unsent.len().min(room as usize));
            let is_last = stream.unsent.is_empty() && stream.then == Then::End;
            let flags = if is_last { flag::END_STREAM } else { 0 };
            frame::put_head(self.output.tail(), part.len(), kind::DATA, flags, stream.number);
            stream.send_window -= part.len() as i64;
            self.send_window -= part.len() as i64;
            *share = share.saturating_sub(part.len());
            self.output.put(part);
        }
        true
    }

    fn hold(&mut self, stream: &mut Stream) {
        if !std::mem::replace(&mut stream.is_held, true) {
            self.held.push_back(stream.place);
        }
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
        stream.work = Work::Body(body);
        self.drive(stream);
    }

    /// All is answered. A client that still sends may stop.
    fn finish(&mut self, stream: Box<Stream>) {
        if stream.all_received {
            return self.close(stream, Ended::Whole);
        }
        self.reset(stream, Reason::NoError);
    }

    pub(super) fn reset(&mut self, stream: Box<Stream>, reason: Reason) {
        frame::put_reset(self.output.tail(), stream.number, reason);
        self.close(stream, Ended::ByUs);
    }

    pub(super) fn close(&mut self, stream: Box<Stream>, how: Ended) {
        self.return_room(stream.unread);
        self.streams.close(stream, how);
    }
}
