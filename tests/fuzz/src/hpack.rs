//! HPACK and header validation, compared with the `h2` crate.
//!
//! Input: records that become the header blocks of one connection. The first byte of a record gives
//! the number of bytes that precede the fixed pseudo-headers, where table size updates belong.

use crate::{block_on, input};
use axum::body::Body;
use bytes::{BufMut, BytesMut};
use futures::FutureExt;
use http::{Method, Request, Response, header};
use quorate_http2::{Answering, Answers, Connection, MemoryAccount, PREFACE, Settings};
use std::io::Cursor;
use std::sync::{Arc, Mutex};
use tokio_util::sync::CancellationToken;

/// `GET http://a/`, encoded without the dynamic table.
const PSEUDO_HEADERS: [u8; 6] = [0x82, 0x86, 0x84, 0x01, 0x01, b'a'];
const MAX_HEADER_LIST: u32 = 64 << 10;
const MAX_BLOCKS: usize = 8;

#[derive(Clone, Default)]
struct Recorder(Arc<Mutex<Vec<Request<()>>>>);

impl Answers for Recorder {
    fn answer(&self, request: Request<Body>) -> Answering {
        self.0.lock().unwrap().push(request.map(drop));
        Box::pin(std::future::ready(Response::default()))
    }

    fn is_endless(&self, _: &str) -> bool {
        false
    }
}

pub fn run(data: &[u8]) {
    compare(data);
}

/// Returns the number of blocks that both decoders accept.
fn compare(data: &[u8]) -> usize {
    let mut accepted = 0;
    // An empty SETTINGS frame.
    let mut frames = vec![0, 0, 0, 4, 0, 0, 0, 0, 0];
    for (number, mut record) in input::records(data).into_iter().take(MAX_BLOCKS).enumerate() {
        let [prefix] = input::take(&mut record);
        let record = &record[..record.len().min(16_000)];
        let (before, after) = record.split_at(record.len().min(usize::from(prefix % 8)));
        let block = [before, &PSEUDO_HEADERS, after].concat();
        frames.put_uint(block.len() as u64, 3);
        // HEADERS with END_STREAM and END_HEADERS.
        frames.extend([1, 5]);
        frames.put_u32(2 * number as u32 + 1);
        frames.extend(block);

        let (ours, theirs) = block_on(async { (decode(&frames).await, decode_with_h2(&frames).await) });
        match (ours.get(number), theirs.get(number)) {
            (Some(ours), Some(theirs)) => {
                assert_eq!(
                    (ours.method(), ours.uri().path(), ours.headers()),
                    (theirs.method(), theirs.uri().path(), theirs.headers())
                );
            }
            // The decoders may treat the rest of the connection differently.
            (None, None) => break,
            (Some(request), None) | (None, Some(request)) => {
                assert!(has_own_rules(request), "only one accepts {request:?}; ours: {}", ours.len() > number);
                break;
            }
        }
        accepted += 1;
    }
    accepted
}

/// Returns true for the requests that the two servers validate differently on purpose.
fn has_own_rules(request: &Request<()>) -> bool {
    // A literal in the prefix can consume the fixed pseudo-headers. Ours is more lenient with others:
    // it accepts an empty `:authority`, for example.
    if request.method() != Method::GET || request.uri() != "http://a/" {
        return true;
    }
    let headers = request.headers();
    let is_grpc = |value: &http::HeaderValue| quorate_http2::is_grpc_content_type(value.as_bytes());
    headers.contains_key(header::CONTENT_LENGTH) || headers.get_all(header::CONTENT_TYPE).iter().any(is_grpc)
}

async fn decode(frames: &[u8]) -> Vec<Request<()>> {
    let (requests, account) = (Recorder::default(), MemoryAccount::new(1 << 30, || false).open(None));
    let (io, settings) = (tokio::io::join(Cursor::new(frames), tokio::io::sink()), Settings::default());
    let connection =
        Connection::new(io, BytesMut::new(), requests.clone(), None, Arc::new(()), &settings, account, CancellationToken::new());
    // The connection fails at the end of its input.
    let _ = connection.serve().await;
    std::mem::take(&mut requests.0.lock().unwrap())
}

async fn decode_with_h2(frames: &[u8]) -> Vec<Request<()>> {
    // The pipe stays open, because `h2` drops its pending requests at the end of the input.
    let (mut client, server) = tokio::io::duplex(1 << 20);
    tokio::io::AsyncWriteExt::write_all(&mut client, &[PREFACE, frames].concat()).await.unwrap();
    let mut builder = h2::server::Builder::new();
    let mut connection = builder.max_header_list_size(MAX_HEADER_LIST).handshake::<_, bytes::Bytes>(server).await.unwrap();
    let mut requests = Vec::new();
    while let Some(Some(Ok(request))) = tokio::task::unconstrained(connection.accept()).now_or_never() {
        requests.push(request);
    }
    requests.into_iter().map(|(request, _)| request.map(drop)).collect()
}

pub fn seeds() -> Vec<Vec<u8>> {
    // RFC 7541, appendix C.4: `cache-control: no-cache` and `custom-key: custom-value`, Huffman-coded.
    let cache_control = b"\0\x58\x86\xa8\xeb\x10\x64\x9c\xbf".to_vec();
    let custom = b"\0\x40\x88\x25\xa8\x49\xe9\x5b\xa9\x7d\x7f\x89\x25\xa8\x49\xe9\x5b\xb8\xe8\xb4\xbf".to_vec();
    let large = [&b"\0\x40\x01a\x7f\x81\x0f"[..], &[b'x'; 2048]].concat();
    vec![
        input::join(&[], &[cache_control.clone(), custom.clone(), b"\0\xbe\xbf\x10\x01b\x01c\x0f\x2f\x01d".to_vec()]),
        // A smaller table evicts the older entry.
        input::join(&[], &[cache_control, custom, b"\x02\x3f\x20\xbe".to_vec(), b"\0\xbf".to_vec()]),
        input::join(&[], &[large.clone(), large, b"\0\xbe\x90".to_vec()]),
    ]
}

#[test]
fn seed_blocks_are_accepted_unless_they_use_an_evicted_entry() {
    assert_eq!(seeds().iter().map(|seed| compare(seed)).collect::<Vec<_>>(), [3, 3, 3]);
}

#[test]
fn header_blocks_decode_as_in_h2() {
    crate::mutation::check(run, &seeds(), 1500);
}

#[test]
fn empty_authority_is_not_reported_as_a_difference() {
    assert_eq!(compare(b"\0\x01\x00"), 0);
}
