//! Carries the JSON gateway's calls over WebSocket, as etcd does. Each message is one JSON request or response.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{Sink, SinkExt, StreamExt};
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use quorate_http2::{Charge, RequestAccount};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::create_response;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_util::io::InspectReader;

use super::json::{self, JsonTranscoder};
use crate::net::{AfterUpgrade, ConnInfo, wait_for_late_message};

/// The subprotocol that precedes a token. Browsers cannot set `Authorization`.
const BEARER: &str = "Bearer";
/// A larger response is sent in fragments, so the socket never holds a copy of it.
const FRAME_BYTES: usize = 16 << 10;
const CONTROL_HEADER_BYTES: usize = 6;
const READ_BUFFER_BYTES: usize = 4 << 10;
const WRITE_BUFFER_BYTES: usize = 2 * FRAME_BYTES;

pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    let has = |name, token: &str| {
        let lists = headers.get_all(name).into_iter().filter_map(|list| list.to_str().ok());
        lists.flat_map(|list| list.split(',')).any(|item| item.trim().eq_ignore_ascii_case(token))
    };
    has(header::UPGRADE, "websocket") && has(header::CONNECTION, "upgrade")
}

/// Serves a call of the JSON gateway over the transport that the client asks for.
pub(super) async fn serve(State(calls): State<Arc<JsonTranscoder>>, mut request: Request) -> Response {
    if !is_requested(request.headers()) {
        return json::serve(&calls, request).await;
    }
    let (upgrade, request) = (hyper::upgrade::on(&mut request), request.map(drop));
    let mut response = match create_response(&request) {
        Ok(response) => response.map(|()| Body::empty()),
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    if request.headers().get(header::SEC_WEBSOCKET_PROTOCOL).is_some_and(|list| list.as_bytes().starts_with(BEARER.as_bytes())) {
        response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(BEARER));
    }
    // As in etcd, no other header applies to the call.
    let mut call = Request::new(());
    (*call.method_mut(), *call.uri_mut()) = (Method::POST, request.uri().clone());
    call.headers_mut().extend(authorization(request.headers()).map(|value| (header::AUTHORIZATION, value)));
    if let Some(connection) = request.extensions().get::<Arc<ConnInfo>>() {
        call.extensions_mut().insert(connection.clone());
    }
    response.extensions_mut().insert(AfterUpgrade::new(relay(calls, call, upgrade)));
    response
}

/// Returns the token of the cookie `token`, or else that of the subprotocols.
fn authorization(headers: &HeaderMap) -> Option<HeaderValue> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok()).flat_map(|list| list.split(';'));
    let cookie = cookies.filter_map(|cookie| cookie.trim().strip_prefix("token=")).map(|token| token.trim_matches('"')).next();
    let protocol = || Some(headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?.split_once("Bearer,")?.1);
    format!("{BEARER} {}", cookie.or_else(protocol)?.trim()).try_into().ok()
}

/// Runs `call` with the socket's messages as its body, until either ends.
async fn relay(calls: Arc<JsonTranscoder>, call: Request<()>, upgrade: OnUpgrade) {
    let Ok(connection) = upgrade.await else { return };
    let (max_bytes, partial_bytes, mut charge) = (calls.max_json_bytes(), AtomicUsize::new(0), Charge::current());
    // The socket keeps the buffer of its largest frame, and assembles a fragmented message in another.
    let connection = InspectReader::new(TokioIo::new(connection), |bytes: &[u8]| {
        let partial = max_bytes.min(partial_bytes.fetch_add(bytes.len(), Relaxed) + bytes.len());
        charge.set(charge.bytes().max(WRITE_BUFFER_BYTES + 2 * partial));
    });
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .write_buffer_size(0)
        .max_write_buffer_size(WRITE_BUFFER_BYTES)
        .max_frame_size(Some(max_bytes))
        .max_message_size(Some(max_bytes));
    let (mut sink, mut messages) = WebSocketStream::from_raw_socket(connection, Role::Server, Some(config)).await.split();
    let (sender, mut requests) = mpsc::channel::<Result<Bytes, Infallible>>(1);
    let takes_stream = json::takes_stream(call.uri().path());
    let read = async {
        let mut sender = Some(sender);
        while let Some(Ok(message)) = messages.next().await {
            if !message.is_text() && !message.is_binary() {
                // A control frame may arrive between the fragments of a message.
                partial_bytes.store(partial_bytes.load(Relaxed).saturating_sub(CONTROL_HEADER_BYTES + message.len()), Relaxed);
                continue;
            }
            partial_bytes.store(0, Relaxed);
            // The first message completes the body of any other call.
            if let Some(open) = sender.take() {
                sender = (open.send(Ok(message.into_data())).await.is_ok() && takes_stream).then_some(open);
            }
        }
    };
    let write = async {
        // The socket may be idle for any time before its first request.
        let first = futures::stream::iter(requests.recv().await);
        let response = json::serve(&calls, call.map(|()| Body::from_stream(first.chain(ReceiverStream::new(requests))))).await;
        if send_lines(response.into_body(), &mut sink).await.is_some() {
            let _ = sink.send(Message::Close(Some(CloseFrame { code: CloseCode::Normal, reason: "".into() }))).await;
        }
    };
    tokio::select! {
        () = read => {}
        () = write => {}
        _ = wait_for_late_message(|| partial_bytes.load(Relaxed)) => {}
    }
}

/// Sends each line of `body` as one text message. Returns `None` if the body or the socket fails.
async fn send_lines(body: Body, sink: &mut (impl Sink<Message> + Unpin)) -> Option<()> {
    let frame = |data: Bytes, is_midway: bool, is_final: bool| {
        Message::Frame(Frame::message(data, OpCode::Data(if is_midway { Data::Continue } else { Data::Text }), is_final))
    };
    let (mut chunks, mut is_midway) = (body.into_data_stream(), false);
    while let Some(chunk) = chunks.next().await {
        let chunk = RequestAccount::current()?.charged(chunk.ok()?);
        for part in chunk.split_inclusive(|byte| *byte == b'\n').flat_map(|line| line.chunks(FRAME_BYTES)) {
            let (data, is_final) = part.strip_suffix(b"\n").map_or((part, false), |data| (data, true));
            sink.send(frame(chunk.slice_ref(data), is_midway, is_final)).await.ok()?;
            is_midway = !is_final;
        }
    }
    if is_midway { sink.send(frame(Bytes::new(), true, true)).await.ok() } else { Some(()) }
}
