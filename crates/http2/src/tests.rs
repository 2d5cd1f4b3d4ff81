//! Connections as clients meet them: hyper's client for what should work, bare frames for what should not.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::Body;
use bytes::{BufMut, Bytes, BytesMut};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;

use super::frame::{self, FrameHead, HEAD, flag, kind};
use super::*;

/// Gives back what it gets; `/forever` never ends.
#[derive(Clone, Default)]
struct Echo {
    /// Bytes that the endless answer was asked for.
    given: Arc<AtomicUsize>,
}

impl Answers for Echo {
    fn answer(&self, request: Request<Body>) -> Answering {
        let given = self.given.clone();
        Box::pin(async move {
            match request.uri().path() {
                "/forever" => {
                    let more = move || {
                        given.fetch_add(1 << 16, Ordering::Relaxed);
                        Some(Ok::<_, std::io::Error>(http_body::Frame::data(Bytes::from(vec![0; 1 << 16]))))
                    };
                    Response::new(Body::new(StreamBody::new(tokio_stream::iter(std::iter::from_fn(more)))))
                }
                "/large" => Response::new(Body::from(vec![b'x'; 1 << 20])),
                "/slow" => {
                    tokio::time::sleep(Duration::from_millis(300)).await;
                    Response::new(Body::from("slow"))
                }
                _ => Response::new(request.into_body()),
            }
        })
    }

    fn is_endless(&self, _: &str) -> bool {
        false
    }
}

/// Turns a message round.
struct Reverse;

impl UnaryCalls<()> for Reverse {
    fn method(&self, path: &str) -> Option<u8> {
        (path == "/s/Reverse").then_some(0)
    }

    fn accepts(&self, metadata: &MetadataMap) -> bool {
        !metadata.contains_key("routed")
    }

    fn call(&self, _: u8, metadata: Arc<MetadataMap>, _: Arc<()>, received: Bytes, rest: Option<Body>) -> UnaryFuture {
        Box::pin(async move {
            let rest = rest.unwrap_or_default().collect().await.expect("a body").to_bytes();
            let message = [received, rest].concat().split_off(5);
            if metadata.contains_key("refuse") {
                return Err(Status::not_found("no such thing"));
            }
            let mut answer = grpc(message.iter().rev().copied().collect::<Vec<_>>().as_slice(), 0);
            // A long answer comes in pieces.
            let first = answer.split_to(answer.len().min(1000));
            let piece = move || (!answer.is_empty()).then(|| answer.split_to(answer.len().min(70_001)));
            let rest = tokio_stream::iter(std::iter::from_fn(piece).map(Ok));
            Ok(UnaryAnswer { first, rest: (message.len() > 1000).then(|| Box::pin(rest) as Pieces) })
        })
    }
}

fn grpc(message: &[u8], compressed: u8) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(compressed);
    out.put_u32(message.len() as u32);
    out.put_slice(message);
    out.freeze()
}

struct Server {
    closing: CancellationToken,
    ended: tokio::task::JoinHandle<std::io::Result<()>>,
    echo: Echo,
}

/// Bytes under way.
const PIPE: usize = 1 << 16;

/// A connection and its other end, which has yet to say the preface's settings.
fn connect(settings: Settings, pipe: usize) -> (DuplexStream, Server) {
    let (ours, theirs) = tokio::io::duplex(pipe);
    let (closing, echo) = (CancellationToken::new(), Echo::default());
    let unary: Option<Arc<dyn UnaryCalls<()>>> = Some(Arc::new(Reverse));
    let memory = MemoryAccount::new(1 << 30, || false).open(None);
    let (answers, cancelled) = (echo.clone(), closing.clone());
    let ended = tokio::spawn(async move {
        let mut ours = ours;
        let mut preface = vec![0; PREFACE.len()];
        ours.read_exact(&mut preface).await?;
        Connection::new(ours, BytesMut::new(), answers, unary, Arc::new(()), &settings, memory, cancelled).serve().await
    });
    (theirs, Server { closing, ended, echo })
}

async fn client() -> (SendRequest<Full<Bytes>>, Server) {
    let (stream, server) = connect(Settings::default(), PIPE);
    let mut builder = Builder::new(TokioExecutor::new());
    // Small windows, so that answers wait for them.
    builder.initial_stream_window_size(70_000).initial_connection_window_size(100_000);
    let (requests, connection) = builder.handshake(TokioIo::new(stream)).await.expect("a handshake");
    tokio::spawn(connection);
    (requests, server)
}

async fn post(requests: &mut SendRequest<Full<Bytes>>, path: &str, more: &[(&str, &str)], body: Bytes) -> (http::HeaderMap, Bytes) {
    let mut request = Request::post(format!("http://host{path}"));
    for (name, value) in more {
        request = request.header(*name, *value);
    }
    let answer = requests.send_request(request.body(Full::new(body)).expect("a request")).await.expect("an answer");
    assert_eq!(answer.status(), StatusCode::OK);
    let mut headers = answer.headers().clone();
    let body = answer.into_body().collect().await.expect("a body");
    headers.extend(body.trailers().cloned().unwrap_or_default());
    (headers, body.to_bytes())
}

/// Bodies of any size flow both ways, many at once.
#[tokio::test]
async fn bodies_flow() {
    let (requests, _server) = client().await;
    let mut calls = tokio::task::JoinSet::new();
    for size in [0_usize, 1, 16_384, 16_385, 70_001, 3_000_000].repeat(4) {
        let mut requests = requests.clone();
        calls.spawn(async move {
            let body: Bytes = (0..size).map(|at| (at % 251) as u8).collect::<Vec<_>>().into();
            let (headers, back) = post(&mut requests, "/echo", &[], body.clone()).await;
            assert!(back == body && headers.contains_key("date"), "{size}");
        });
    }
    calls.join_all().await;
}

/// Calls take the direct path, unless their handler leaves them to the router.
#[tokio::test]
async fn unary_calls() {
    let (mut requests, _server) = client().await;
    let is_grpc = ("content-type", "application/grpc");
    let long = vec![b'x'; 99_999];
    for message in [&b"abc"[..], b"", &long] {
        let (headers, answer) = post(&mut requests, "/s/Reverse", &[is_grpc], grpc(message, 0)).await;
        let reversed: Vec<u8> = message.iter().rev().copied().collect();
        assert_eq!((&answer[..], &headers["grpc-status"]), (&grpc(&reversed, 0)[..], &http::HeaderValue::from_static("0")));
    }
    let (headers, _) = post(&mut requests, "/s/Reverse", &[is_grpc, ("refuse", "1")], grpc(b"abc", 0)).await;
    assert!(headers["grpc-status"] == "5" && headers["grpc-message"] == "no%20such%20thing", "{headers:?}");
    let (_, answer) = post(&mut requests, "/s/Reverse", &[is_grpc, ("routed", "1")], grpc(b"abc", 0)).await;
    assert_eq!(answer, grpc(b"abc", 0), "echoed");
}

/// A server that closes answers what it was asked, and then the connection ends.
#[tokio::test]
async fn leaving() {
    let (mut requests, server) = client().await;
    let mut first = requests.clone();
    let under_way = tokio::spawn(async move { post(&mut first, "/slow", &[], Bytes::new()).await.1 });
    tokio::time::sleep(Duration::from_millis(50)).await;
    server.closing.cancel();
    assert_eq!(under_way.await.expect("a call"), "slow");
    server.ended.await.expect("a task").expect("an end without fault");
    requests.ready().await.expect_err("closed");
}

/// Says the preface and settings that let the server send as much as it likes.
async fn greet(client: &mut DuplexStream) {
    let mut out = BytesMut::from(PREFACE);
    frame::put_settings(&mut out, &[(frame::setting::INITIAL_WINDOW_SIZE, (1 << 31) - 1)]);
    frame::put_window(&mut out, 0, (1 << 31) - 1 - 65_535);
    client.write_all(&out).await.expect("written");
}

fn get(out: &mut BytesMut, number: u32, path: &str) {
    let from = out.len();
    frame::put_head(out, 0, kind::HEADERS, flag::END_STREAM, number);
    out.put_slice(&[0x82, 0x86, 0x04, path.len() as u8]);
    out.put_slice(path.as_bytes());
    frame::finish_headers(out, from);
}

/// An answer is made as fast as its client reads, and no longer than the client wants it.
#[tokio::test]
async fn a_client_that_does_not_read() {
    let (mut client, server) = connect(Settings::default(), PIPE);
    greet(&mut client).await;
    let mut out = BytesMut::new();
    get(&mut out, 1, "/forever");
    client.write_all(&out).await.expect("written");
    tokio::time::sleep(Duration::from_millis(200)).await;
    let before = server.echo.given.load(Ordering::Relaxed);
    assert!((1 << 16..1 << 20).contains(&before), "{before}");
    let mut read = vec![0; 1 << 20];
    client.read_exact(&mut read).await.expect("as much as one likes");
    let mut out = BytesMut::new();
    frame::put_reset(&mut out, 1, frame::Reason::NoError);
    frame::put_ping(&mut out, 0, b"12345678");
    client.write_all(&out).await.expect("written");
    // What was made before is still under way; then comes the answer to the ping, and nothing more.
    let pong = [&[0, 0, 8, kind::PING, flag::ACK, 0, 0, 0, 0][..], b"12345678"].concat();
    let mut rest = Vec::new();
    while !rest.ends_with(&pong) {
        assert!(client.read_buf(&mut rest).await.expect("open") > 0);
    }
    let after = server.echo.given.load(Ordering::Relaxed);
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(server.echo.given.load(Ordering::Relaxed), after);
}

/// An answer that the socket takes at once, however large, does not keep the next request waiting.
#[tokio::test]
async fn after_a_large_answer() {
    let (mut client, _server) = connect(Settings::default(), 4 << 20);
    greet(&mut client).await;
    let mut seen = Vec::new();
    for number in [1, 3, 5] {
        let mut out = BytesMut::new();
        get(&mut out, number, "/large");
        client.write_all(&out).await.expect("written");
        let so_far = seen.len();
        while seen.len() < so_far + (1 << 20) {
            let read = tokio::time::timeout(Duration::from_secs(20), client.read_buf(&mut seen)).await;
            assert!(read.expect("an answer in time").expect("open") > 0);
        }
    }
}

/// A small answer is not kept waiting by a large one of the same connection.
#[tokio::test]
async fn small_beside_large() {
    let (mut client, _server) = connect(Settings::default(), PIPE);
    greet(&mut client).await;
    let mut out = BytesMut::new();
    get(&mut out, 1, "/large");
    get(&mut out, 3, "/echo");
    client.write_all(&out).await.expect("written");
    let (mut seen, mut ended) = (BytesMut::new(), Vec::new());
    while ended.len() < 2 {
        assert!(client.read_buf(&mut seen).await.expect("open") > 0);
        while let Some(head) = FrameHead::peek(&seen).filter(|head| seen.len() >= HEAD + head.length) {
            let _ = seen.split_to(HEAD + head.length);
            if [kind::DATA, kind::HEADERS].contains(&head.kind) && head.has(flag::END_STREAM) {
                ended.push(head.stream);
            }
        }
    }
    assert_eq!(ended, [3, 1]);
}

#[tokio::test]
async fn bandwidth_ping_is_acknowledged_after_half_a_window_or_before_another_ping() {
    const BANDWIDTH: &[u8] = &[2, 4, 16, 16, 9, 14, 7, 7];
    let (mut client, _server) = connect(Settings::default(), PIPE);
    let mut out = BytesMut::from(PREFACE);
    frame::put_settings(&mut out, &[]);
    for payload in [BANDWIDTH, b"12345678", BANDWIDTH] {
        frame::put_ping(&mut out, 0, payload);
    }
    get(&mut out, 1, "/large");
    client.write_all(&out).await.expect("written");
    let (mut seen, mut data_bytes, mut acknowledged) = (BytesMut::new(), 0, Vec::new());
    while acknowledged.len() < 3 {
        assert!(client.read_buf(&mut seen).await.expect("open") > 0);
        while let Some(head) = FrameHead::peek(&seen).filter(|head| seen.len() >= HEAD + head.length) {
            let payload = seen.split_to(HEAD + head.length).split_off(HEAD);
            match head.kind {
                kind::DATA => data_bytes += head.length,
                kind::PING => acknowledged.push((payload == BANDWIDTH, data_bytes)),
                _ => {}
            }
        }
    }
    assert_eq!(acknowledged, [(true, 0), (false, 0), (true, 32 << 10)]);
}

/// A client that is silent is asked whether it is there, and left when it does not answer.
#[tokio::test]
async fn a_client_that_is_gone() {
    let [ping_after, ping_timeout] = [200, 100].map(Duration::from_millis);
    let settings = Settings { ping_after, ping_timeout, ..Settings::default() };
    let (mut client, server) = connect(settings, PIPE);
    greet(&mut client).await;
    let began = std::time::Instant::now();
    let mut seen = Vec::new();
    let is_ping = |seen: &[u8]| {
        let mut rest = seen;
        while let Some(head) = FrameHead::peek(rest) {
            if head.kind == kind::PING {
                return true;
            }
            rest = &rest[HEAD + head.length..];
        }
        false
    };
    while !is_ping(&seen) {
        client.read_buf(&mut seen).await.expect("open");
    }
    assert!(began.elapsed() >= ping_after);
    let mut out = BytesMut::new();
    frame::put_ping(&mut out, flag::ACK, b"are you?");
    client.write_all(&out).await.expect("written");
    let error = server.ended.await.expect("a task").expect_err("an end");
    assert!(error.kind() == std::io::ErrorKind::TimedOut && began.elapsed() >= (ping_after + ping_timeout) * 2 - ping_timeout);
}

/// A connection that always has more to send, and room for it, lets its thread look at the other sockets after each share.
#[tokio::test]
async fn a_long_answer_leaves_time_for_other_sockets() {
    let (stream, server) = connect(Settings::default(), 64 << 20);
    let mut builder = Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(64 << 20).initial_connection_window_size(64 << 20);
    let (mut requests, connection) = builder.handshake(TokioIo::new(stream)).await.expect("a handshake");
    tokio::spawn(connection);
    let (mut other, mut its_client) = tokio::net::UnixStream::pair().expect("sockets");
    its_client.writable().await.expect("room");
    let request = Request::post("http://host/forever").body(Full::<Bytes>::default()).expect("a request");
    let _answer = requests.send_request(request).await.expect("an answer");
    its_client.write_u8(1).await.expect("room");
    other.read_u8().await.expect("a byte");
    let given = server.echo.given.load(Ordering::Relaxed);
    assert!(given <= 1 << 20, "{given} bytes were sent before another socket was looked at");
}
