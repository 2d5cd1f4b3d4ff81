//! The HTTP/2 connection, driven by a client that repeats frames and reads only when told to.
//!
//! Input: records of an operation, a repeat count, a stream selector, an argument and a payload.
//!
//! Properties:
//! - The heap stays bounded, and the account covers it.
//! - The streams that the connection visits are proportional to the frames in both directions.
//! - The server sends whole frames within the connection's window, and responds to a final PING.
//! - A closed connection leaves no charge.

use crate::{block_on, input, memory};
use axum::body::Body;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::FutureExt;
use http::{Request, Response};
use quorate::net::BodyReader;
use quorate::net::grpc::{Encoding, MessageReader};
use quorate_http2::{Answering, Answers, Connection, MemoryAccount, Settings, UnaryCalls, UnaryFuture, stream_visits};
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;

const ACCOUNT_BYTES: usize = 2 << 20;
/// The account, the growth between two of its checks, and a factor of two for spare capacity.
const MAX_HEAP_BYTES: usize = 2 * (ACCOUNT_BYTES + (1 << 20)) + UNCHARGED_BYTES;
/// The pipe, the client's buffers and the runtime.
const UNCHARGED_BYTES: usize = 1 << 20;
const MAX_VISITS_PER_FRAME: u64 = 6;
/// Bounds the duration of one input.
const MAX_SENT_BYTES: usize = 12 << 20;
const MAX_SENT_FRAMES: u64 = 6000;
const PIPE_BYTES: usize = 64 << 10;
const PATHS: [&str; 5] = ["/unary", "/echo", "/large", "/endless", "/hang"];

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const LAST_PING: &[u8] = b"the end.";

struct Handlers;

impl Answers for Handlers {
    fn answer(&self, request: Request<Body>) -> Answering {
        Box::pin(async move {
            Response::new(match request.uri().path() {
                "/echo" => request.into_body(),
                "/large" => Body::from(vec![0; 100_000]),
                "/endless" => Body::from_stream(futures::stream::repeat_with(|| Ok::<_, Infallible>(vec![0; 20_000]))),
                "/hang" => std::future::pending().await,
                _ => Body::empty(),
            })
        })
    }

    fn is_endless(&self, path: &str) -> bool {
        path == "/endless"
    }
}

impl UnaryCalls<()> for Handlers {
    fn method(&self, path: &str) -> Option<u8> {
        (path == "/unary").then_some(0)
    }

    fn accepts(&self, _: &MetadataMap) -> bool {
        true
    }

    fn call(&self, _: u8, _: Arc<MetadataMap>, _: Arc<()>, received: Bytes, rest: Option<Body>) -> UnaryFuture {
        Box::pin(async move {
            let body = BodyReader::new(received, rest);
            Ok(MessageReader { body, encoding: Encoding::Identity, max_bytes: 1 << 20, is_txn: false }.only().await?.into())
        })
    }
}

struct Client {
    pipe: DuplexStream,
    /// Counts the polls of the server's task.
    polls: Arc<AtomicU64>,
    input: BytesMut,
    streams: u32,
    sent_bytes: usize,
    sent_frames: u64,
    received_frames: u64,
    /// The connection window that the server has left, if it has seen every update.
    window: i64,
    /// The server has sent GOAWAY or closed the connection.
    is_over: bool,
    has_last_ping: bool,
    is_in_header_block: bool,
}

impl Client {
    /// Lets the server run until it has nothing to do.
    async fn settle(&self) {
        let mut idle = 0;
        while idle < 3 {
            let before = self.polls.load(Relaxed);
            tokio::task::yield_now().await;
            idle = if self.polls.load(Relaxed) == before { idle + 1 } else { 0 };
        }
    }

    /// Reads what the server has written. Returns false if there was nothing.
    async fn read(&mut self) -> bool {
        self.settle().await;
        self.input.reserve(PIPE_BYTES);
        match self.pipe.read_buf(&mut self.input).now_or_never() {
            None => return false,
            Some(Ok(0) | Err(_)) => {
                self.is_over = true;
                return false;
            }
            Some(Ok(_)) => {}
        }
        while let Some(mut head) = self.input.get(..9) {
            let (length, kind) = (head.get_uint(3) as usize, head.get_u8());
            assert!(length <= 16_384 && kind <= 9, "the server sent a frame of type {kind} and {length} bytes");
            let Some(payload) = self.input.get(9..9 + length) else { break };
            match kind {
                DATA => self.window -= length as i64,
                GOAWAY => self.is_over = true,
                PING => self.has_last_ping |= payload == LAST_PING,
                _ => {}
            }
            assert!(self.window >= 0, "the server exceeded the connection's window");
            self.received_frames += 1;
            self.input.advance(9 + length);
        }
        true
    }

    async fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let mut frame = Vec::with_capacity(9 + payload.len());
        frame.put_uint(payload.len() as u64, 3);
        frame.extend([kind, flags]);
        frame.put_u32(stream);
        frame.extend(payload);
        if let (WINDOW_UPDATE, 0, Some(increment)) = (kind, stream << 1, payload.first_chunk()) {
            self.window += i64::from(u32::from_be_bytes(*increment));
        }
        self.is_in_header_block = matches!(kind, HEADERS | 9) && flags & END_HEADERS == 0;
        (self.sent_frames, self.sent_bytes) = (self.sent_frames + 1, self.sent_bytes + frame.len());
        let (mut rest, mut reads) = (&frame[..], 0);
        while !rest.is_empty() {
            if self.pipe.write(&rest[..0]).now_or_never().is_none() {
                self.settle().await;
            }
            match self.pipe.write(rest).now_or_never() {
                Some(Ok(written)) => rest = &rest[written..],
                Some(Err(_)) => return self.is_over = true,
                None => {
                    self.read().await;
                    reads += 1;
                    assert!(reads < 1000, "the server has stopped reading");
                }
            }
        }
    }

    async fn open(&mut self, argument: u8, extra_fields: &[u8]) {
        let path = PATHS[usize::from(argument & 0x7f) % PATHS.len()];
        let block =
            [&[0x83, 0x86, 0x04, path.len() as u8], path.as_bytes(), b"\x0f\x10\x10application/grpc", extra_fields].concat();
        self.streams += 1;
        self.send(HEADERS, END_HEADERS | argument >> 7, 2 * self.streams - 1, &block).await;
    }

    async fn perform(&mut self, mut record: &[u8]) {
        let [operation, repeats, selector, argument] = input::take(&mut record);
        let payload = &record[..record.len().min(16_000)];
        for repeat in 0..(u32::from(repeats).pow(2) / 32).max(1) {
            if self.sent_bytes > MAX_SENT_BYTES || self.sent_frames > MAX_SENT_FRAMES {
                return;
            }
            // An even selector repeats on one stream, and an odd one goes through the streams.
            let back = u32::from(selector / 2) + repeat * u32::from(selector % 2);
            let stream = 2 * (self.streams - back % self.streams.max(1)).max(1) - 1;
            let amount = (1u32 << (argument % 31)).to_be_bytes();
            match operation % 11 {
                0 => self.open(argument, payload).await,
                1 => self.send(DATA, argument & END_STREAM, stream, payload).await,
                2 => self.send(DATA, 0, stream, &vec![0; 64 * usize::from(argument)]).await,
                3 => self.send(RST_STREAM, 0, stream, &[0, 0, 0, 8]).await,
                4 => self.send(WINDOW_UPDATE, 0, stream, &amount).await,
                5 => self.send(WINDOW_UPDATE, 0, 0, &amount).await,
                // SETTINGS_INITIAL_WINDOW_SIZE, alternating with zero for an odd selector.
                6 if repeat & u32::from(selector) & 1 == 1 => self.send(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0]).await,
                6 => self.send(SETTINGS, 0, 0, &[&[0, 4], &amount[..]].concat()).await,
                7 => self.send(PING, 0, 0, &[0; 8]).await,
                8 if repeat < 16 => drop(self.read().await),
                8 => return,
                9 => self.send(argument % 11, selector, 0, payload).await,
                _ => self.send(argument % 11, selector, 2 * self.streams.max(1) - 1, payload).await,
            }
        }
    }
}

pub fn run(data: &[u8]) {
    check(data);
}

/// Checks the properties, and returns the number of requests that were rejected to free memory.
fn check(data: &[u8]) -> u64 {
    let checks = Arc::new(AtomicU64::new(0));
    let counted = checks.clone();
    let account = MemoryAccount::new(ACCOUNT_BYTES, move || {
        counted.fetch_add(1, Relaxed);
        true
    });
    let records = input::records(data);
    memory::bounded(MAX_HEAP_BYTES, || block_on(converse(&records, &account, &checks)));
    assert_eq!(account.used(), 0, "a charge outlived its connection");
    account.rejections()
}

async fn converse(records: &[&[u8]], account: &Arc<MemoryAccount>, checks: &AtomicU64) {
    let (heap, visits, began) = (memory::live_bytes(), stream_visits(), Instant::now());
    let (pipe, server_pipe) = tokio::io::duplex(PIPE_BYTES);
    let (settings, closing) = (Settings::default(), CancellationToken::new());
    let unary: Arc<dyn UnaryCalls<()>> = Arc::new(Handlers);
    let connection =
        Connection::new(server_pipe, BytesMut::new(), Handlers, Some(unary), Arc::new(()), &settings, account.open(None), closing);
    let (polls, mut serve) = (Arc::new(AtomicU64::new(0)), Box::pin(connection.serve()));
    let mut client = Client {
        pipe,
        polls: polls.clone(),
        input: BytesMut::new(),
        streams: 0,
        sent_bytes: 0,
        sent_frames: 0,
        received_frames: 0,
        window: 65_535,
        is_over: false,
        has_last_ping: false,
        is_in_header_block: false,
    };
    tokio::spawn(poll_fn(move |cx| {
        polls.fetch_add(1, Relaxed);
        serve.as_mut().poll(cx)
    }));
    client.send(SETTINGS, 0, 0, &[]).await;
    for record in records {
        client.perform(record).await;
        client.settle().await;
        let (used, charged) = (memory::live_bytes().abs_diff(heap), account.used());
        assert!(used <= 2 * charged + UNCHARGED_BYTES, "{used} bytes are allocated, but only {charged} are charged");
    }
    let has_open_block = client.is_in_header_block;
    client.send(PING, 0, 0, LAST_PING).await;
    for _ in 0..1000 {
        if client.has_last_ping || !client.read().await {
            break;
        }
    }
    assert!(client.has_last_ping || client.is_over || has_open_block, "the server did not respond to a PING");

    // A check of the account and a tick may each visit all streams. The output holds unread frames.
    let scans = checks.load(Relaxed) + began.elapsed().as_millis() as u64 / 500;
    let frames = client.sent_frames + client.received_frames + 100;
    let (visits, limit) = (stream_visits() - visits, MAX_VISITS_PER_FRAME * frames + 2 * scans * u64::from(client.streams));
    assert!(visits <= limit, "{visits} visits of streams for {frames} frames");
}

pub fn seeds() -> Vec<Vec<u8>> {
    let record = |head: [u8; 4], payload: &[u8]| [&head[..], payload].concat();
    let (open_unary, read) = (record([0, 0, 0, 0], &[]), record([8, 20, 0, 0], &[]));
    let conversations = [
        // A whole call, and an echo.
        vec![
            open_unary.clone(),
            record([1, 0, 0, 1], b"\0\0\0\0\x02ab"),
            record([0, 0, 0, 1], &[]),
            record([1, 9, 0, 0], b"x"),
            read.clone(),
        ],
        // A message that goes on after its announced length.
        vec![open_unary, record([1, 0, 0, 0], b"\0\0\0\0\x0a"), record([2, 150, 0, 255], &[])],
        // Incomplete messages on many streams.
        vec![record([0, 60, 0, 0], &[]), record([1, 60, 1, 0], b"\0\0\x0f\0\0"), record([2, 150, 1, 255], &[])],
        // Changes of the initial window beside many idle streams and many blocked responses.
        vec![record([0, 100, 0, 0], &[]), record([6, 255, 1, 3], &[])],
        vec![record([6, 0, 0, 0], &[]), record([0, 40, 0, 0x83], &[]), record([6, 255, 1, 1], &[]), record([5, 200, 0, 0], &[])],
        // Unread responses, then windows, resets and pings.
        vec![
            record([0, 80, 0, 0x82], &[]),
            record([5, 0, 0, 20], &[]),
            record([4, 40, 1, 16], &[]),
            read,
            record([3, 80, 1, 0], &[]),
        ],
        // Unread request bodies in tiny frames, and a header block with continuations.
        vec![
            record([0, 9, 0, 4], &[]),
            record([1, 200, 1, 0], b"x"),
            record([7, 99, 0, 0], &[]),
            record([10, 0, 1, 1], b"\x40\x01a"),
            record([10, 0, 4, 9], b"\x01b"),
        ],
        // Large request bodies that no handler reads.
        vec![record([0, 12, 0, 4], &[]), record([2, 90, 1, 255], &[])],
        // Header blocks in which each byte is a field, for direct calls and for routed requests.
        vec![record([0, 0, 0, 0], b"\x40\x01a\x00"), record([0, 40, 0, 0], &[0xbe; 1000])],
        vec![record([0, 0, 0, 4], b"\x40\x01a\x00"), record([0, 40, 0, 4], &[0xbe; 1000])],
    ];
    conversations.iter().map(|records| input::join(&[], records)).collect()
}

#[test]
fn seeds_include_loads_within_and_beyond_the_account() {
    let rejections: Vec<_> = seeds().iter().map(|seed| check(seed)).collect();
    assert!(rejections[0] == 0 && rejections.iter().filter(|count| **count > 0).count() >= 3, "{rejections:?}");
}

#[test]
fn memory_and_work_stay_bounded_for_any_frames() {
    crate::mutation::check(run, &seeds(), 150);
}
