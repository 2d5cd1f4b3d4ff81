//! Line: a plain byte stream to a peer that carries protobuf messages, each after its length (four bytes, the lowest first).
//!
//! Raft's messages travel on lines: they come one by one, and gRPC's framing would cost more than all that a member does for one.
//! A line begins on the peer port as a request of HTTP/1.1 to switch protocols, so that one port is enough. The sender of the messages
//! opens it; its first message says who it is, and what comes back are acknowledgements, the first of which takes the line or
//! refuses it. The highest bit of a length marks a compressed message; see [`super::compression`].

use super::compression::{FrameDecoder, FrameEncoder};
use super::decode::{decode_frame, invalid};
use super::dial::{Dial, PeerStream};
use super::{MAX_MESSAGE, Service};
use axum::Router;
use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderValue, StatusCode, header};
use hyper_util::rt::TokioIo;
use prost::Message;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Which of a peer's two streams.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChannelKind {
    Control,
    Append,
}

impl ChannelKind {
    pub const fn name(self) -> &'static str {
        match self {
            ChannelKind::Control => "control",
            ChannelKind::Append => "append",
        }
    }
}

/// Where lines are asked for; the channel's name follows.
const PATH: &str = "/quorate/line";
/// What a line speaks.
const PROTOCOL: &str = "quorate-line-1";
/// Bytes before a message: its length.
const HEAD: usize = 4;
const COMPRESSED: u32 = 1 << 31;
/// Bytes of a new buffer, read at once at most while messages are small.
const ROOM: usize = 16 << 10;
/// Free bytes below which a buffer is full: what is read into it stays there, and keeps the whole buffer.
const FULL: usize = 1 << 10;
/// Memory that a line keeps for what it writes.
const KEPT: usize = 256 << 10;
/// Largest greeting, and head of an answer: nobody is known before.
const MAX_GREETING: usize = 64 << 10;

pub struct FramedStream {
    stream: Box<dyn PeerStream>,
    read: BytesMut,
    written: BytesMut,
    /// Largest message that is taken.
    limit: usize,
    encoder: Option<FrameEncoder>,
    decoder: Option<FrameDecoder>,
    last_frame_bytes: usize,
    /// Counts the reads that continued an incomplete message.
    pub(super) partial_reads: Arc<AtomicU64>,
}

impl FramedStream {
    pub(super) fn new(stream: Box<dyn PeerStream>) -> Self {
        Self {
            stream,
            read: BytesMut::new(),
            written: BytesMut::new(),
            limit: MAX_GREETING,
            encoder: None,
            decoder: None,
            last_frame_bytes: 0,
            partial_reads: Arc::default(),
        }
    }

    /// Opens a line to the member at `url`; gives up after twice `silence`, at least two seconds.
    ///
    /// # Errors
    /// When nobody answers there, or somebody who knows of no lines: a member without a cluster, or another program.
    pub async fn open(dial: &Arc<dyn Dial>, url: &str, kind: ChannelKind, silence: Duration) -> io::Result<Self> {
        let opening = async {
            let mut line = Self::new(dial.dial(url).await?);
            let name = kind.name();
            let request =
                format!("GET {PATH}/{name} HTTP/1.1\r\nhost: peer.quorate\r\nconnection: upgrade\r\nupgrade: {PROTOCOL}\r\n\r\n");
            line.stream.write_all(request.as_bytes()).await?;
            line.stream.flush().await?;
            line.switched().await?;
            Ok(line)
        };
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "the peer did not answer in time");
        tokio::time::timeout(silence.max(Duration::from_secs(1)) * 2, opening).await.map_err(late)?
    }

    /// Reads the head of the answer that switches protocols.
    async fn switched(&mut self) -> io::Result<()> {
        let end = loop {
            if let Some(at) = self.read.windows(4).position(|w| w == b"\r\n\r\n") {
                break at + 4;
            }
            if self.read.len() > MAX_GREETING || !self.fill().await? {
                return Err(invalid("the peer's answer is not HTTP"));
            }
        };
        let head = self.read.split_to(end);
        if head.starts_with(b"HTTP/1.1 101 ") {
            return Ok(());
        }
        let first = String::from_utf8_lossy(&head).lines().next().unwrap_or_default().to_owned();
        Err(io::Error::other(format!("the peer takes no messages yet ({first})")))
    }

    /// Takes messages of any size from here on: the other side has said who it is.
    pub fn trust(&mut self) {
        self.limit = MAX_MESSAGE;
    }

    /// Compresses the following messages. The other side must have accepted that.
    pub(super) fn compress(&mut self) -> io::Result<()> {
        self.encoder = Some(FrameEncoder::new()?);
        Ok(())
    }

    /// The next message; `None` when the other side has closed the line. Nothing is lost when the future is dropped.
    ///
    /// # Errors
    /// When the stream breaks, or what comes is no such message.
    pub async fn next<M: Message + Default>(&mut self) -> io::Result<Option<M>> {
        loop {
            if let Some(bytes) = self.frame()? {
                return decode_frame(bytes).map(Some);
            }
            if !self.fill().await? {
                return if self.read.is_empty() { Ok(None) } else { Err(io::ErrorKind::UnexpectedEof.into()) };
            }
        }
    }

    /// Returns the size of the last received message before decompression.
    pub(super) fn last_frame_bytes(&self) -> usize {
        self.last_frame_bytes
    }

    /// The first message that is there whole.
    fn frame(&mut self) -> io::Result<Option<Bytes>> {
        let Some(head) = self.read.first_chunk::<HEAD>() else { return Ok(None) };
        let head = u32::from_le_bytes(*head);
        // From an unidentified sender, the flag counts as part of the size, which is then too large.
        let is_compressed = head & COMPRESSED != 0 && self.limit == MAX_MESSAGE;
        let size = if is_compressed { head - COMPRESSED } else { head } as usize;
        if size > self.limit {
            return Err(invalid(format!("a message of {size} bytes exceeds the limit of {}", self.limit)));
        }
        if self.read.len() < HEAD + size {
            return Ok(None);
        }
        let frame = self.read.split_to(HEAD + size).split_off(HEAD).freeze();
        self.last_frame_bytes = size;
        if !is_compressed {
            return Ok(Some(frame));
        }
        let decoder = self.decoder.take().map_or_else(FrameDecoder::new, Ok)?;
        self.decoder.insert(decoder).decode(&frame).map(Some)
    }

    /// Reads what has come; false at the end of the stream.
    async fn fill(&mut self) -> io::Result<bool> {
        if self.read.capacity() - self.read.len() < FULL {
            // As much again as there is: a large message takes few steps, and nobody gets memory for what he only announces.
            self.read.reserve(ROOM.max(self.read.len()));
        }
        let bytes = self.stream.read_buf(&mut self.read).await?;
        if (1..self.read.len()).contains(&bytes) {
            self.partial_reads.fetch_add(1, Ordering::Relaxed);
        }
        Ok(bytes > 0)
    }

    /// Sends what `encode` appends as one message. Returns its size after compression.
    ///
    /// # Errors
    /// When the stream breaks.
    pub async fn send_with(&mut self, encode: impl FnOnce(&mut BytesMut)) -> io::Result<usize> {
        self.written.put_u32_le(0);
        encode(&mut self.written);
        let mut size = u32::try_from(self.written.len() - HEAD).map_err(invalid)?;
        if let Some(encoder) = &mut self.encoder
            && let Some(compressed) = encoder.encode(&self.written[HEAD..])?
        {
            self.written.truncate(HEAD);
            self.written.put_slice(&compressed);
            size = compressed.len() as u32 | COMPRESSED;
        }
        self.written[..HEAD].copy_from_slice(&size.to_le_bytes());
        self.stream.write_all(&self.written).await?;
        self.stream.flush().await?;
        self.written.clear();
        if self.written.capacity() > KEPT {
            self.written = BytesMut::new();
        }
        Ok((size & !COMPRESSED) as usize)
    }

    /// Sends a message.
    ///
    /// # Errors
    /// When the stream breaks.
    pub async fn send(&mut self, message: &impl Message) -> io::Result<()> {
        self.send_with(|out| message.encode(out).expect("the buffer grows")).await.map(drop)
    }
}

/// The part of the peer port on which lines are asked for.
pub(super) fn routes(service: Service) -> Router {
    Router::new().route(&format!("{PATH}/{{channel}}"), get(switch).with_state(service))
}

async fn switch(State(service): State<Service>, Path(channel): Path<String>, mut request: Request) -> Response {
    let Some(kind) = [ChannelKind::Control, ChannelKind::Append].into_iter().find(|kind| kind.name() == channel) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let headers =
        [(header::CONNECTION, HeaderValue::from_static("upgrade")), (header::UPGRADE, HeaderValue::from_static(PROTOCOL))];
    if request.headers().get(header::UPGRADE).is_none_or(|asked| asked != PROTOCOL) {
        return (StatusCode::UPGRADE_REQUIRED, headers).into_response();
    }
    let switching = hyper::upgrade::on(&mut request);
    let memory = quorate_http2::Charge::current().connection().cloned();
    tokio::spawn(async move {
        match switching.await {
            Ok(stream) => service.receive(kind, FramedStream::new(Box::new(TokioIo::new(stream))), memory).await,
            Err(e) => tracing::debug!(error = %e, "peer connection: the protocol upgrade failed"),
        }
    });
    (StatusCode::SWITCHING_PROTOCOLS, headers).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::peer::{Ack, Envelope};

    fn pair() -> (FramedStream, FramedStream) {
        let (a, b) = tokio::io::duplex(100);
        (FramedStream::new(Box::new(a)), FramedStream::new(Box::new(b)))
    }

    fn envelope(bytes: usize) -> Envelope {
        Envelope { generation: bytes as u64, messages: vec![vec![7; bytes].into()], ..Default::default() }
    }

    /// Messages of every size arrive whole and in order, however the stream cuts them, also when a wait for one is given up.
    #[tokio::test]
    async fn messages_arrive_whole() {
        let (mut one, mut other) = pair();
        other.trust();
        let sizes = [0, 1, 50, 5_000, 3, 1 << 20];
        let sending = tokio::spawn(async move {
            for size in sizes {
                one.send(&envelope(size)).await.expect("it is sent");
                tokio::task::yield_now().await;
            }
        });
        for size in sizes {
            let message: Envelope = loop {
                tokio::select! {
                    biased;
                    message = other.next() => break message.expect("it is whole").expect("more come"),
                    () = tokio::task::yield_now() => {}
                }
            };
            assert_eq!(message, envelope(size));
        }
        sending.await.expect("no panic");
        assert_eq!(other.next::<Envelope>().await.expect("a clean end"), None);
    }

    #[tokio::test]
    async fn compressed_and_plain_messages_mix_after_the_greeting() {
        let (mut one, mut other) = pair();
        one.compress().unwrap();
        other.trust();
        for size in [0, 5000, 3, 1 << 20, 5 << 20, 200] {
            let message = envelope(size);
            let (sent, received) = tokio::join!(one.send(&message), other.next::<Envelope>());
            assert!(sent.is_ok() && received.unwrap() == Some(message), "{size}");
        }
        let (mut one, mut stranger) = pair();
        one.compress().unwrap();
        one.send(&envelope(5000)).await.unwrap();
        assert!(stranger.next::<Envelope>().await.is_err());
    }

    /// Small messages that somebody keeps share their buffers: an entry of a few bytes does not hold the room that was made for reading.
    #[tokio::test]
    async fn small_messages_share_memory() {
        let (mut one, mut other) = pair();
        let (mut kept, mut buffers) = (Vec::new(), 0);
        for _ in 0..500 {
            one.send(&envelope(20)).await.expect("room");
            let message: Envelope = other.next().await.expect("it is whole").expect("it is there");
            let before = kept.last().map_or(0, |bytes: &Bytes| bytes.as_ptr() as usize);
            buffers += usize::from(!(before..before + 100).contains(&(message.messages[0].as_ptr() as usize)));
            kept.extend(message.messages);
        }
        assert!(buffers <= 3, "500 messages of some 30 bytes lie in {buffers} buffers of {ROOM} bytes");
    }

    /// Who has not said who it is gets no memory for a large message, and one that breaks off or means nothing is an error.
    #[tokio::test]
    async fn what_is_no_message_is_refused() {
        let (mut one, mut other) = pair();
        one.stream.write_all(&(MAX_GREETING as u32 + 1).to_le_bytes()).await.expect("room");
        let refused = other.next::<Envelope>().await.expect_err("too large");
        assert!(refused.to_string().contains("65537 bytes"), "{refused}");

        let (mut one, mut other) = pair();
        one.send_with(|out| out.put_slice(&[0xff; 9])).await.expect("room");
        assert_eq!(other.next::<Ack>().await.expect_err("no message").kind(), io::ErrorKind::InvalidData);

        let (mut one, mut other) = pair();
        one.stream.write_all(&[9, 0, 0, 0, 1]).await.expect("room");
        drop(one);
        assert_eq!(other.next::<Ack>().await.expect_err("cut off").kind(), io::ErrorKind::UnexpectedEof);
    }

    /// An answer that does not switch protocols is told with its first line.
    #[tokio::test]
    async fn a_peer_without_lines_is_told() {
        for (answer, works) in
            [("HTTP/1.1 101 Switching Protocols\r\nupgrade: x\r\n\r\n", true), ("HTTP/1.1 404 Not Found\r\n\r\n", false)]
        {
            let (mut one, mut other) = pair();
            one.stream.write_all(answer.as_bytes()).await.expect("room");
            match other.switched().await {
                Ok(()) => assert!(works),
                Err(e) => assert!(!works && e.to_string().contains("404 Not Found"), "{e}"),
            }
        }
    }
}
