//! The JSON gateway's translation of responses, which is incremental for long messages.
//!
//! Input: an index into `ROUTES`, the options that `run` reads, then an encoded response.

use crate::{block_on, gateway, input};
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use bytes::Bytes;
use http::StatusCode;
use http_body_util::BodyExt;
use prost::Message;
use prost_reflect::{DynamicMessage, Value};
use quorate::gateway::ROUTES;
use quorate_proto::etcdserverpb::{self as pb, response_op::Response};
use quorate_proto::mvccpb::{Event, KeyValue};
use std::cell::RefCell;
use std::sync::LazyLock;
use tower::ServiceExt;

/// The gateway translates a message in pieces if it has more bytes than this.
const LONG_MESSAGE_BYTES: usize = 256 << 10;

thread_local! {
    static RESPONSE: RefCell<Vec<Bytes>> = const { RefCell::new(Vec::new()) };
}

static ROUTER: LazyLock<Router> =
    LazyLock::new(|| gateway::client_routes(Router::new().fallback(async || gateway::grpc_response(RESPONSE.take()))));

/// Returns the JSON for a gRPC response body, or `None` if the gateway reports an error.
fn translate(path: &str, chunks: Vec<Bytes>) -> Option<String> {
    RESPONSE.set(chunks);
    block_on(async {
        let response = ROUTER.clone().oneshot(Request::post(path).body(Body::empty()).unwrap()).await.unwrap();
        let is_ok = response.status() == StatusCode::OK;
        let text = response.into_body().collect().await.ok().filter(|_| is_ok)?;
        Some(String::from_utf8(text.to_bytes().into()).unwrap())
    })
}

/// Removes unknown fields, which the server never sends. Appends `padding` bytes to the string or
/// bytes value at which `countdown` reaches zero.
fn prepare(value: &mut Value, countdown: &mut isize, padding: usize) {
    *countdown -= isize::from(matches!(value, Value::String(_) | Value::Bytes(_)));
    match value {
        Value::Message(message) => {
            message.take_unknown_fields().for_each(drop);
            message.fields_mut().for_each(|(_, value)| prepare(value, countdown, padding));
        }
        Value::List(items) => items.iter_mut().for_each(|value| prepare(value, countdown, padding)),
        Value::String(text) if *countdown == 0 => text.push_str(&"a".repeat(padding)),
        Value::Bytes(bytes) if *countdown == 0 => *bytes = [&bytes[..], &vec![7; padding]].concat().into(),
        _ => {}
    }
}

pub fn run(mut data: &[u8]) {
    let [route, padded_value, shorter_by, chunk_size, truncate_by] = input::take(&mut data);
    let route = ROUTES[usize::from(route) % ROUTES.len()];
    let method = gateway::method(route.method);
    let Ok(message) = DynamicMessage::decode(method.output(), data) else { return };
    let mut message = Value::Message(message);
    prepare(&mut message, &mut padded_value.into(), LONG_MESSAGE_BYTES - usize::from(shorter_by));
    let message = message.as_message().unwrap();

    let (mut frames, mut expected) = (gateway::grpc_frame(&message.encode_to_vec()), gateway::to_json(message));
    if method.is_server_streaming() {
        (frames, expected) = (frames.repeat(2), format!("{{\"result\":{expected}}}\n").repeat(2));
    }
    // Field boundaries are near the ends of the body, so only the middle is sent in one chunk.
    let split = |body: &[u8]| {
        let (head, rest) = body.split_at(body.len().min(data.len() + 16));
        let (middle, tail) = rest.split_at(rest.len().saturating_sub(data.len()));
        let sizes = [chunk_size.into()];
        [input::chunks(head, &sizes), input::chunks(middle, &[middle.len()]), input::chunks(tail, &sizes)].concat()
    };
    if truncate_by == 0 {
        assert!(translate(route.path, split(&frames)) == Some(expected), "the JSON differs from that of the whole message");
    } else if usize::from(truncate_by) < message.encoded_len() {
        let text = translate(route.path, split(&frames[..frames.len() - usize::from(truncate_by)]));
        let is_error = text.is_none_or(|text| text.lines().last().is_some_and(|line| line.starts_with("{\"error\":")));
        assert!(is_error, "a truncated response was not reported");
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let header = Some(pb::ResponseHeader { cluster_id: 5, revision: 9, ..Default::default() });
    let kv = KeyValue { key: "key".into(), value: "value".into(), mod_revision: 9, version: 1, ..Default::default() };
    let range = pb::RangeResponse { header, kvs: vec![(&kv).into(); 2], more: true, count: 3 };
    let txn = |responses: Vec<Response>| {
        let responses = responses.into_iter().map(|response| pb::ResponseOp { response: Some(response) }).collect();
        pb::TxnResponse { header, succeeded: true, responses }
    };
    let inner = txn(vec![Response::ResponseRange(range.clone()), Response::ResponsePut(Default::default())]);
    let outer = txn(vec![Response::ResponseTxn(inner), Response::ResponseRange(range.clone())]);
    let event = Event { kv: Some((&kv).into()), prev_kv: Some(kv.into()), ..Default::default() };
    let watch = pb::WatchResponse { header, watch_id: 1, events: vec![event; 2], ..Default::default() };
    let users = pb::AuthUserListResponse { header, users: vec!["a:\"b".into(), String::new(), "c".into()] };
    let responses = [
        ("/v3/kv/range", range.encode_to_vec()),
        ("/v3/kv/txn", outer.encode_to_vec()),
        ("/v3/watch", watch.encode_to_vec()),
        ("/v3/auth/user/list", users.encode_to_vec()),
    ];
    let mut seeds = Vec::new();
    for (path, response) in responses {
        let route = ROUTES.iter().position(|route| route.path == path).unwrap() as u8;
        for options in [[0, 0, 2, 0], [2, 0, 0, 0], [1, 4, 6, 3]] {
            seeds.push([&[route], &options[..], &response].concat());
        }
    }
    seeds
}

#[test]
fn long_responses_are_translated_like_short_ones() {
    crate::mutation::check(run, &seeds(), 100);
}

#[test]
fn short_response_that_is_cut_off_is_an_error_despite_the_status_ok() {
    let frame = gateway::grpc_frame(&pb::WatchResponse { watch_id: 1, ..Default::default() }.encode_to_vec());
    for length in 1..frame.len() {
        let chunks = vec![Bytes::from(frame.clone()), Bytes::copy_from_slice(&frame[..length])];
        let text = translate("/v3/watch", chunks).unwrap();
        assert!(text.lines().nth(1).is_some_and(|line| line.starts_with("{\"error\":")), "after {length} bytes: {text}");
    }
}
