//! The gRPC layer below the services: validates calls as grpc-go does, and reads their messages.
//!
//! Services receive only whole, uncompressed messages within the size limit. The error texts are
//! grpc-go's, because clients compare them.

use std::io::Read;

use axum::body::Body;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use bytes::{Buf, BufMut, Bytes};
use flate2::read::MultiGzDecoder;
use futures::{TryStreamExt, stream};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use quorate_proto::methods::{CLIENT_STREAMS, ENDLESS, TXN};
use tonic::Status;

use super::grpc_timeout;
use super::request_body::BodyReader;

/// The compressed flag and the length.
const PREFIX_BYTES: usize = 5;
const ENCODING: &str = "grpc-encoding";
/// The fields of a smaller message are not counted.
const MIN_COUNTED_BYTES: usize = 1 << 10;
/// The nesting that prost decodes.
const MAX_DEPTH: usize = 100;

/// Adds the decoded form of the encoded `TxnRequest` to `charge`. Returns false if it exceeds the account.
pub fn cover_txn(txn: &[u8], charge: &mut quorate_http2::Charge) -> bool {
    let decoded = count_txn_fields(txn, 0).saturating_mul(super::request_body::FIELD_BYTES);
    let fits = charge.connection().is_none_or(|connection| decoded <= connection.total().limit());
    if fits {
        charge.set(charge.bytes() + decoded);
    }
    fits
}

pub(super) fn is_endless(path: &str) -> bool {
    ENDLESS.contains(&path)
}

/// The compression of a call's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Identity,
    Gzip,
}

/// Why a call is not executed.
#[derive(Debug)]
pub struct Rejection(StatusCode, Status);

impl Rejection {
    pub(super) fn into_response(self) -> Response<Body> {
        let mut response = self.1.into_http();
        *response.status_mut() = self.0;
        response
    }
}

/// Validates the metadata of a call and returns its encoding.
pub fn check_metadata(headers: &HeaderMap) -> Result<Encoding, Rejection> {
    let malformed = |text| Rejection(StatusCode::BAD_REQUEST, Status::internal(text));
    let mut encoding = Encoding::Identity;
    for (name, value) in headers {
        let text = || String::from_utf8_lossy(value.as_bytes());
        match name.as_str() {
            grpc_timeout::HEADER => match value.to_str().ok().filter(|text| text.len() <= 9).and_then(grpc_timeout::read) {
                None => return Err(malformed(format!("malformed grpc-timeout: {:?}", text()))),
                Some(timeout) if timeout.is_zero() => {
                    return Err(Rejection(StatusCode::OK, Status::deadline_exceeded("context deadline exceeded")));
                }
                Some(_) => {}
            },
            ENCODING => match value.as_bytes() {
                b"" | b"identity" => encoding = Encoding::Identity,
                b"gzip" => encoding = Encoding::Gzip,
                _ => {
                    let text = format!("grpc: Decompressor is not installed for grpc-encoding {:?}", text());
                    return Err(Rejection(StatusCode::OK, Status::unimplemented(text)));
                }
            },
            name if name.ends_with("-bin") => {
                let engine = if value.len().is_multiple_of(4) { STANDARD } else { STANDARD_NO_PAD };
                if let Err(error) = engine.decode(value) {
                    return Err(malformed(format!("malformed binary metadata in header {name:?}: {error}")));
                }
            }
            _ => {}
        }
    }
    Ok(encoding)
}

/// Validates a call and replaces its body with the messages that a [`MessageReader`] reads from it.
pub(super) fn admit(request: Request<Body>, max_message_bytes: usize) -> Result<Request<Body>, Rejection> {
    let (mut head, body) = request.into_parts();
    if head.method != Method::POST {
        let text = format!("Received a HEADERS frame with :method {:?} which should be POST", head.method.as_str());
        return Err(Rejection(StatusCode::METHOD_NOT_ALLOWED, Status::internal(text)));
    }
    let encoding = check_metadata(&head.headers)?;
    head.headers.remove(ENCODING);
    head.headers.remove(http::header::CONTENT_LENGTH);
    let body = BodyReader::new(Bytes::new(), Some(body));
    let reader = MessageReader { body, encoding, max_bytes: max_message_bytes, is_txn: head.uri.path() == TXN };
    let body = if CLIENT_STREAMS.contains(&head.uri.path()) {
        let next = |mut reader: MessageReader| async move {
            reader.next().await.map(|message| message.map(|message| (framed(message), reader)))
        };
        Body::from_stream(stream::try_unfold(reader, next).try_flatten())
    } else {
        Body::from_stream(stream::once(reader.only()).map_ok(framed).try_flatten())
    };
    Ok(Request::from_parts(head, body))
}

fn framed(message: Bytes) -> impl futures::Stream<Item = Result<Bytes, Status>> {
    let mut prefix = Vec::with_capacity(PREFIX_BYTES);
    prefix.put_u8(0);
    prefix.put_u32(message.len() as u32);
    stream::iter([Ok(prefix.into()), Ok(message)])
}

/// Returns the error for a message of `bytes` that exceeds `limit`.
pub fn message_too_large(bytes: usize, limit: usize) -> Status {
    Status::resource_exhausted(format!("grpc: received message larger than max ({bytes} vs. {limit})"))
}

/// Reads the length-prefixed messages of a request.
pub struct MessageReader {
    pub body: BodyReader,
    pub encoding: Encoding,
    pub max_bytes: usize,
    /// The messages are `TxnRequest`s.
    pub is_txn: bool,
}

impl MessageReader {
    /// Returns the message of a unary call as soon as it is complete, and ignores the rest of the body.
    pub async fn only(mut self) -> Result<Bytes, Status> {
        let message = self.read().await?;
        self.body.keep_charge();
        Ok(message)
    }

    /// Returns the next message of a stream. The client may stay idle between two messages.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if self.body.wait_for_message(|_| false).await? { self.read().await.map(Some) } else { Ok(None) }
    }

    async fn read(&mut self) -> Result<Bytes, Status> {
        let mut prefix = self.read_exact(PREFIX_BYTES).await?;
        let (flag, length) = (prefix.get_u8(), prefix.get_u32() as usize);
        drop(prefix);
        if length > self.max_bytes {
            return Err(message_too_large(length, self.max_bytes));
        }
        let message = match (flag, self.encoding) {
            (0, _) => self.read_exact(length).await?,
            (1, Encoding::Gzip) => Box::pin(self.read_compressed(length)).await?,
            (1, Encoding::Identity) => return Err(Status::internal("grpc: compressed flag set with identity or empty encoding")),
            _ => return Err(Status::internal(format!("grpc: received unexpected payload format {flag}"))),
        };
        if message.len() >= MIN_COUNTED_BYTES {
            let fields = if self.is_txn { count_txn_fields(&message, 0) } else { count_fields(&message, |_, _| 0) };
            if !self.body.cover_decoded(message.len(), fields) {
                let reason = if self.is_txn { "too many operations in txn request" } else { "request is too large" };
                return Err(Status::invalid_argument(format!("etcdserver: {reason}")));
            }
        }
        Ok(message)
    }

    async fn read_exact(&mut self, length: usize) -> Result<Bytes, Status> {
        let bytes = self.body.read(length, |_| None).await?;
        if bytes.len() == length { Ok(bytes) } else { Err(Status::internal("the request ends before its message is complete")) }
    }

    async fn read_compressed(&mut self, length: usize) -> Result<Bytes, Status> {
        let compressed = self.read_exact(length).await?;
        // The size in the gzip trailer can be false, but deflate expands at most 1,032 times.
        self.body.pace(self.max_bytes.min(length.saturating_mul(1032))).await;
        let mut message = Vec::new();
        let decoded = MultiGzDecoder::new(&compressed[..]).take(self.max_bytes as u64 + 1).read_to_end(&mut message);
        decoded.map_err(|error| Status::internal(format!("grpc: failed to decompress the received message: {error}")))?;
        if message.len() > self.max_bytes {
            let text = format!("grpc: received message after decompression larger than max {}", self.max_bytes);
            return Err(Status::resource_exhausted(text));
        }
        message.shrink_to_fit();
        self.body.cover(message.len());
        Ok(message.into())
    }
}

/// Counts the fields of a protobuf message, plus what `count_nested` returns for the number and the
/// payload of each length-delimited field. Stops at malformed input, which the decoder rejects.
fn count_fields(mut message: &[u8], count_nested: impl Fn(u32, &[u8]) -> usize) -> usize {
    let mut count = 0;
    while !message.is_empty()
        && let Ok((number, wire_type)) = decode_key(&mut message)
    {
        count += 1;
        if wire_type == WireType::LengthDelimited {
            let length = decode_varint(&mut message).ok().and_then(|length| usize::try_from(length).ok());
            let Some((payload, rest)) = length.and_then(|length| message.split_at_checked(length)) else { break };
            (count, message) = (count + count_nested(number, payload), rest);
        } else if skip_field(wire_type, number, &mut message, DecodeContext::default()).is_err() {
            break;
        }
    }
    count
}

/// Counts the comparisons and operations of a `TxnRequest` and of its nested transactions.
fn count_txn_fields(txn: &[u8], depth: usize) -> usize {
    const BRANCHES: [u32; 2] = [2, 3];
    const REQUEST_TXN: u32 = 4;
    let nested = |number, txn: &[u8]| if number == REQUEST_TXN && depth < MAX_DEPTH { count_txn_fields(txn, depth + 1) } else { 0 };
    count_fields(txn, |number, op| if BRANCHES.contains(&number) { count_fields(op, nested).saturating_sub(1) } else { 0 })
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use prost_reflect::DescriptorPool;
    use quorate_proto::etcdserverpb::{self as pb, request_op};

    use super::*;

    #[test]
    fn method_lists_match_the_descriptors() {
        let pool = DescriptorPool::decode(quorate_proto::DESCRIPTORS).unwrap();
        let mut paths = Vec::new();
        for service in pool.services() {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                assert_eq!(CLIENT_STREAMS.contains(&path.as_str()), method.is_client_streaming(), "{path}");
                paths.push(path);
            }
        }
        for path in CLIENT_STREAMS.iter().chain(&ENDLESS) {
            assert!(paths.iter().any(|known| known == path), "{path}");
        }
    }

    #[test]
    fn operations_of_nested_transactions_are_counted() {
        let op = |request| pb::RequestOp { request: Some(request) };
        let put = op(request_op::Request::RequestPut(pb::PutRequest { value: vec![0x12; 100].into(), ..Default::default() }));
        let inner =
            pb::TxnRequest { compare: vec![Default::default(); 2], success: vec![put; 3], failure: vec![Default::default()] };
        let outer = pb::TxnRequest { failure: vec![op(request_op::Request::RequestTxn(inner)); 10], ..Default::default() };
        assert_eq!(count_txn_fields(&outer.encode_to_vec(), 0), 70);
    }
}
