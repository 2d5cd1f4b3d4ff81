//! JSON calls: a POST with a JSON body becomes a gRPC call on the router in this process, its answer JSON again.
//!
//! The messages' descriptors do the translation, so no message is named here. What is accepted: field names as in the .proto files or in camel case,
//! 64-bit numbers as numbers or strings, bytes in base64, enums by name or number, unknown fields (ignored). What is given: .proto names, 64-bit
//! numbers as strings, zero fields left out. Streams: one `{"result":...}` a line; a stream's requests may follow each other in the body.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::fmt;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use prost::Message;
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage, MessageDescriptor, MethodDescriptor};
use serde::Deserialize;
use serde::de::{DeserializeSeed, MapAccess, SeqAccess, Visitor};
use tokio::time::Instant;
use tokio_stream::StreamExt;
use tonic::{Code, Status};
use tower::ServiceExt;

use super::json_answers::{Answers, Piece};
use super::json_stream::next_object;
use super::route_table::ROUTES;
use crate::net::{BodyReader, ConnInfo, Origin, grpc, grpc_timeout};

/// What gRPC allows a message above --max-request-bytes.
const GRPC_ROOM: usize = 512 << 10;
/// A watch stays open when its requests have ended; the other streams end with them.
const WATCH: &str = "/etcdserverpb.Watch/Watch";

/// The translator and the router it calls.
pub struct JsonTranscoder {
    router: Router,
    /// The largest gRPC message. Its JSON may be twice as large, because of base64 and field names.
    max_message_bytes: usize,
}

type Methods = HashMap<&'static str, (&'static str, MethodDescriptor)>;

/// The gRPC method behind each route, and its messages. They take a megabyte, which a member that is never sent JSON does without.
static METHODS: LazyLock<Methods> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(quorate_proto::DESCRIPTORS).expect("descriptors that the build made");
    let method = |path: &str| {
        let (service, name) = path[1..].split_once('/')?;
        pool.get_service_by_name(service)?.methods().find(|m| m.name() == name)
    };
    ROUTES.iter().map(|route| (route.path, (route.method, method(route.method).expect("a method that the build knows")))).collect()
});

impl JsonTranscoder {
    /// Calls go to `router`, the gRPC router, which judges what is above `max_request_bytes`; JSON that no gRPC message could be made of
    /// (twice what gRPC takes: base64 and names take room) is refused here.
    #[must_use]
    pub fn new(router: Router, max_request_bytes: usize) -> Self {
        Self { router, max_message_bytes: max_request_bytes.saturating_add(GRPC_ROOM) }
    }

    pub(super) fn max_json_bytes(&self) -> usize {
        self.max_message_bytes.saturating_mul(2)
    }
}

/// Returns true if the call at `path` reads any number of requests.
pub(super) fn takes_stream(path: &str) -> bool {
    METHODS.get(path).is_some_and(|(_, method)| method.is_client_streaming())
}

pub(super) async fn serve(calls: &JsonTranscoder, request: Request) -> Response {
    let Some((path, method)) = METHODS.get(request.uri().path()) else {
        return refusal(StatusCode::NOT_FOUND, &Status::not_found("Not Found"));
    };
    if request.method() != Method::POST {
        return refusal(StatusCode::NOT_IMPLEMENTED, &Status::unimplemented("Method Not Allowed"));
    }
    let deadline = match deadline(request.headers()) {
        Ok(deadline) => deadline,
        Err(status) => return refusal(http_status(status.code()), &status),
    };
    let call = calls.call(path, method, request, deadline);
    let answer = match deadline {
        None => call.await,
        Some(deadline) => tokio::time::timeout_at(deadline, call).await.unwrap_or_else(|_| Err(late())),
    };
    match answer {
        Ok(response) => response,
        Err(status) if method.is_server_streaming() && status.code() == Code::DeadlineExceeded => stream_refusal(&status),
        Err(status) => refusal(http_status(status.code()), &status),
    }
}

/// When the call is to be given up, by the header Grpc-Timeout: digits and a unit, as gRPC writes it.
fn deadline(headers: &HeaderMap) -> Result<Option<Instant>, Status> {
    let Some(value) = headers.get(grpc_timeout::HEADER).filter(|value| !value.is_empty()) else { return Ok(None) };
    let text = value.to_str().unwrap_or_default();
    let time = grpc_timeout::read(text).ok_or_else(|| Status::invalid_argument(format!("invalid grpc-timeout: {text}")))?;
    // A time that no clock can hold is no deadline.
    Ok(Instant::now().checked_add(time))
}

fn late() -> Status {
    Status::deadline_exceeded("context deadline exceeded")
}

fn too_large() -> Status {
    Status::invalid_argument("etcdserver: request is too large")
}

impl JsonTranscoder {
    async fn call(
        &self,
        path: &'static str,
        method: &MethodDescriptor,
        request: Request,
        deadline: Option<Instant>,
    ) -> Result<Response, Status> {
        let (parts, body) = request.into_parts();
        let mut requests =
            Requests { body: BodyReader::new(Bytes::new(), Some(body)), input: method.input(), limit: self.max_message_bytes };
        // The reader of a single request keeps it charged until the response ends.
        let (body, reader) = if method.is_client_streaming() {
            (requests.into_stream(path == WATCH), None)
        } else {
            (Body::from(requests.only().await?), Some(requests.body))
        };
        let mut call = Request::post(path).header(header::CONTENT_TYPE, "application/grpc").header(header::TE, "trailers");
        if let Some(headers) = call.headers_mut() {
            metadata(&parts.headers, headers);
        }
        let mut call = call.body(body).map_err(|e| Status::internal(e.to_string()))?;
        if let Some(info) = parts.extensions.get::<Arc<ConnInfo>>() {
            let anonymous = ConnInfo { listener: info.listener, remote: info.remote.clone(), tls: info.tls, common_name: None };
            call.extensions_mut().insert(Arc::new(anonymous));
            call.extensions_mut().insert(Origin { api: "json", client: info.clone() });
        }
        let response = self.router.clone().oneshot(call).await.unwrap_or_else(|never| match never {});
        if let Some(status) = Status::from_header_map(response.headers())
            && status.code() != Code::Ok
        {
            return if method.is_server_streaming() { Ok(stream_refusal(&status)) } else { Err(status) };
        }
        let mut answers = Answers::new(response.into_body(), method.output());
        if method.is_server_streaming() {
            return stream(answers, deadline, reader).await;
        }
        let answer = answers.next().await.ok_or_else(|| Status::internal("the call had no answer"))??;
        if !answer.is_last {
            // Whatever goes wrong from here on cuts the body short.
            let rest = futures::stream::unfold(answers, |mut answers| async { Some((answers.next().await?, answers)) });
            let texts = tokio_stream::once(Ok(answer)).chain(rest).map(|piece| piece.map(|piece| piece.text));
            return Ok((ANSWER, Body::from_stream(texts)).into_response());
        }
        // The status comes after the answer and may still be an error.
        if let Some(Err(status)) = answers.next().await {
            return Err(status);
        }
        Ok((ANSWER, answer.text).into_response())
    }
}

const ANSWER: [(&str, &str); 2] = [("content-type", "application/json"), ("grpc-metadata-content-type", "application/grpc")];

/// Metadata by grpc-gateway's rules, as far as the services read any.
fn metadata(from: &HeaderMap, to: &mut HeaderMap) {
    for (name, value) in from {
        match name.as_str() {
            "authorization" | grpc_timeout::HEADER => drop(to.insert(name.clone(), value.clone())),
            other => {
                if let Some(Ok(inner)) = other.strip_prefix("grpc-metadata-").map(header::HeaderName::try_from)
                    && inner != header::CONTENT_TYPE
                {
                    to.insert(inner, value.clone());
                }
            }
        }
    }
}

// === requests ===

/// Translates the JSON messages of a body to gRPC frames.
struct Requests {
    body: BodyReader,
    input: MessageDescriptor,
    /// The largest gRPC message.
    limit: usize,
}

impl Requests {
    async fn only(&mut self) -> Result<Bytes, Status> {
        let json = self.body.read_to_end(self.limit.saturating_mul(2)).await.map_err(|status| match status.code() {
            Code::Unknown => Status::invalid_argument(status.message()),
            _ => status,
        })?;
        self.translate(&json.ok_or_else(too_large)?)
    }

    /// Returns the frames up to the end of the body or the first invalid message. With `stays_open`, the
    /// end of the body does not end the stream.
    fn into_stream(self, stays_open: bool) -> Body {
        Body::from_stream(futures::stream::try_unfold(self, move |mut requests| async move {
            let frame = match next_object(&mut requests.body, requests.limit.saturating_mul(2)).await {
                Ok(Some(json)) => requests.translate(&json).ok(),
                Err(status) if status.code() == Code::Unavailable => return Err(status),
                _ if stays_open => {
                    // A WebSocket reads on, and notices the end of its connection, only once nobody waits for its messages.
                    drop(requests);
                    return std::future::pending().await;
                }
                _ => None,
            };
            Ok(frame.map(|frame| (frame, requests)))
        }))
    }

    fn translate(&mut self, json: &[u8]) -> Result<Bytes, Status> {
        // Each value but the first follows a comma, and base64 has none.
        if !self.body.cover_decoded(json.len(), json.iter().filter(|byte| **byte == b',').count()) {
            return Err(too_large());
        }
        let message = parse(json, self.input.clone())?;
        match message.encoded_len() {
            bytes if bytes > self.limit => Err(grpc::message_too_large(bytes, self.limit)),
            _ => Ok(frame(&message)),
        }
    }
}

/// One message from JSON; an empty body is an empty message, as in etcd.
fn parse(json: &[u8], input: MessageDescriptor) -> Result<DynamicMessage, Status> {
    if json.iter().all(u8::is_ascii_whitespace) {
        return Ok(DynamicMessage::new(input));
    }
    let mut de = serde_json::Deserializer::from_slice(json);
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let message = DynamicMessage::deserialize_with_options(input.clone(), &mut de, &options);
    let once = || UniqueFields(Some(&input)).deserialize(&mut serde_json::Deserializer::from_slice(json));
    let message = message.and_then(|m| de.end().map(|()| m)).and_then(|m| once().map(|()| m));
    message.map_err(|e| Status::invalid_argument(format!("proto: {e}")))
}

/// Reads JSON for one thing only: that no field of the message, or of those inside it, comes twice under either of its names. Which of
/// two values counts would be anybody's guess. `None` is a value with no message in it.
struct UniqueFields<'a>(Option<&'a MessageDescriptor>);

impl<'de> DeserializeSeed<'de> for UniqueFields<'_> {
    type Value = ();

    fn deserialize<D: serde::Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        match self.0 {
            Some(_) => from.deserialize_any(self),
            None => serde::de::IgnoredAny::deserialize(from).map(drop),
        }
    }
}

impl<'de> Visitor<'de> for UniqueFields<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a message")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let mut seen = BTreeSet::new();
        while let Some(name) = map.next_key::<String>()? {
            let field = self.0.and_then(|m| m.get_field_by_json_name(&name).or_else(|| m.get_field_by_name(&name)));
            if field.as_ref().is_some_and(|field| !seen.insert(field.number())) {
                return Err(serde::de::Error::custom(format!("duplicate field {name:?}")));
            }
            let kind = field.filter(|field| !field.is_map()).map(|field| field.kind());
            map.next_value_seed(UniqueFields(kind.as_ref().and_then(|kind| kind.as_message())))?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        while seq.next_element_seed(UniqueFields(self.0))?.is_some() {}
        Ok(())
    }

    // Everything else has no fields; whether it fits was judged before.
    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }
}

/// The gRPC frame of an uncompressed message: a zero, the length in four bytes, the message.
fn frame(message: &DynamicMessage) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = BytesMut::with_capacity(5 + length);
    bytes.put_u8(0);
    bytes.put_u32(length as u32);
    message.encode(&mut bytes).expect("the buffer has room");
    bytes.freeze()
}

// === answers ===

/// A stream's answer begins with its first message, because an error before it still sets the HTTP status.
async fn stream(mut answers: Answers, deadline: Option<Instant>, request: Option<BodyReader>) -> Result<Response, Status> {
    let first = match answers.next().await {
        Some(Err(status)) => return Ok(stream_refusal(&status)),
        Some(Ok(first)) => Some(line(&first)),
        None => None,
    };
    let rest = futures::stream::unfold(Some((answers, request)), move |state| async move {
        let (mut answers, request) = state?;
        let answer = match deadline {
            Some(deadline) if deadline <= Instant::now() => Some(Err(late())),
            Some(deadline) => tokio::time::timeout_at(deadline, answers.next()).await.unwrap_or_else(|_| Some(Err(late()))),
            None => answers.next().await,
        };
        Some(match answer? {
            Ok(piece) => (line(&piece), Some((answers, request))),
            // An error has a line of its own.
            Err(status) => (format!("{}{}", if answers.is_midway() { "\n" } else { "" }, error_line(&status)), None),
        })
    });
    let texts = tokio_stream::iter(first).chain(rest);
    Ok((ANSWER, Body::from_stream(texts.map(Ok::<_, Infallible>))).into_response())
}

fn line(Piece { text, is_first, is_last }: &Piece) -> String {
    [if *is_first { "{\"result\":" } else { "" }, text, if *is_last { "}\n" } else { "" }].concat()
}

fn error_line(status: &Status) -> String {
    format!("{{\"error\":{}}}\n", error_text(status))
}

fn stream_refusal(status: &Status) -> Response {
    (http_status(status.code()), [("content-type", "application/json")], error_line(status)).into_response()
}

fn refusal(code: StatusCode, status: &Status) -> Response {
    let mut response = (code, [("content-type", "application/json")], error_text(status)).into_response();
    if status.code() == Code::Unauthenticated
        && let Ok(why) = HeaderValue::from_str(status.message())
    {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, why);
    }
    response
}

/// A google.rpc.Status without its empty fields.
fn error_text(status: &Status) -> String {
    let message = serde_json::Value::from(status.message());
    format!("{{\"code\":{},\"message\":{message}}}", status.code() as i32)
}

/// grpc-gateway's table.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => StatusCode::from_u16(499).unwrap_or(StatusCode::BAD_REQUEST),
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
