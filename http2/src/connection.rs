//! One connection: reads frames, lets its streams work, writes what they have.

mod answer;
mod receive;

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, Sleep};
use tokio_util::io::poll_read_buf;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::frame::{self, FrameHead, HEAD, MAX_PAYLOAD, Reason, kind, setting};
use super::hpack::Encoder;
use super::output::Output;
use super::ready::{PlaceWaker, ReadyQueue};
use super::request::HeadReader;
use super::stream::Streams;
use super::{Answers, CONNECTION_WINDOW, FIRST_WINDOW, HEADER_LIST, STREAM_WINDOW, Settings, UnaryCalls, buffer};

/// With more than this to write, nothing is read and no body is asked for more.
const FULL: usize = 256 << 10;
/// Reads before what they led to is written.
const READS: usize = 8;
/// Writes before other connections have their turn.
const TURNS: usize = 8;
/// What one stream sends before the others of its connection have their turn, and one connection before the others of its thread.
const SHARE: usize = 64 << 10;
/// The most that a window may be.
const MAX_WINDOW: i64 = (1 << 31) - 1;
/// A header block longer than this costs more to decode than any request is worth.
const MAX_BLOCK: usize = 4 * HEADER_LIST as usize;
/// The payload of the ping after which no request can be under way that we have not seen.
const LEAVING: [u8; 8] = *b"leaving.";
/// How long a client may take to hear of the end before the connection is closed under it.
const PARTING: Duration = Duration::from_secs(1);

/// A client's connection, from its preface to its end.
pub struct Connection<S, A, C> {
    io: S,
    answers: A,
    unary: Option<Arc<dyn UnaryCalls<C>>>,
    client: Arc<C>,
    max_streams: usize,
    input: BytesMut,
    output: Output,
    heads: HeadReader,
    encoder: Encoder,
    streams: Streams,
    ready: Arc<ReadyQueue>,
    /// Places noted there, while they are looked at; kept for its memory.
    due: Vec<usize>,
    /// Streams that wait until there is room in the output, or in the connection's window.
    held: VecDeque<usize>,
    /// A header block that is not whole.
    block: Option<Block>,
    /// The highest stream so far.
    last: u32,
    /// The client has said its settings.
    is_begun: bool,
    receive_window: i64,
    /// Room that the client has not been told of.
    returned: u32,
    send_window: i64,
    /// What a new stream may send.
    first_send_window: i64,
    phase: Phase,
    /// What the client did that it may not do.
    broken: Option<Reason>,
    own: Own,
}

struct Block {
    stream: u32,
    is_last: bool,
    depends_on_itself: bool,
    bytes: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Open,
    /// The client was told that we leave; what it sent before it heard of that still counts.
    Leaving,
    /// New streams are ignored; those that are open go on.
    Last,
    /// What waits is written, and that is all.
    Over,
}

/// What the connection itself waits for.
struct Own {
    noted: Arc<PlaceWaker>,
    waker: Waker,
    closing: Pin<Box<WaitForCancellationFutureOwned>>,
    ping_after: Duration,
    ping_timeout: Duration,
    alarm: Option<Pin<Box<Sleep>>>,
    heard: Instant,
    is_asked: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin, A: Answers, C> Connection<S, A, C> {
    /// A connection whose client has said [`super::PREFACE`]; `input` is what came after that. It ends when `closing` is cancelled and what
    /// runs by then is answered.
    pub fn new(
        io: S,
        input: BytesMut,
        answers: A,
        unary: Option<Arc<dyn UnaryCalls<C>>>,
        client: Arc<C>,
        settings: &Settings,
        closing: CancellationToken,
    ) -> Self {
        let ready = Arc::<ReadyQueue>::default();
        let noted = PlaceWaker::new(0, ready.clone());
        let waker = Waker::from(noted.clone());
        waker.wake_by_ref();
        let mut output = Output::default();
        let window = unary.as_ref().map_or(STREAM_WINDOW, |unary| unary.room().first_window());
        let mut ours = vec![(setting::INITIAL_WINDOW_SIZE, window), (setting::MAX_HEADER_LIST_SIZE, HEADER_LIST)];
        if settings.max_streams != u32::MAX {
            ours.push((setting::MAX_CONCURRENT_STREAMS, settings.max_streams));
        }
        frame::put_settings(output.tail(), &ours);
        frame::put_window(output.tail(), 0, CONNECTION_WINDOW - FIRST_WINDOW);
        Self {
            io,
            answers,
            unary,
            client,
            max_streams: settings.max_streams as usize,
            input,
            output,
            heads: HeadReader::default(),
            encoder: Encoder::default(),
            streams: Streams::new(window),
            ready,
            due: Vec::new(),
            held: VecDeque::new(),
            block: None,
            last: 0,
            is_begun: false,
            receive_window: i64::from(CONNECTION_WINDOW),
            returned: 0,
            send_window: i64::from(FIRST_WINDOW),
            first_send_window: i64::from(FIRST_WINDOW),
            phase: Phase::Open,
            broken: None,
            own: Own {
                noted,
                waker,
                closing: Box::pin(closing.cancelled_owned()),
                ping_after: settings.ping_after,
                ping_timeout: settings.ping_timeout,
                alarm: (!settings.ping_after.is_zero()).then(|| Box::pin(tokio::time::sleep(settings.ping_after))),
                heard: Instant::now(),
                is_asked: false,
            },
        }
    }

    /// Serves the client until one side ends it.
    ///
    /// # Errors
    /// When the connection breaks, or the client breaks the rules.
    pub async fn serve(mut self) -> io::Result<()> {
        self.take_frames();
        while std::future::poll_fn(|cx| self.poll_turn(cx)).await?.is_continue() {
            // A task that wakes itself runs again dozens of times before the runtime looks at other sockets; after a yield it looks first.
            tokio::task::yield_now().await;
        }
        // Closed at once, with something unread, a socket would take back what was written last.
        let parting = async {
            self.io.shutdown().await?;
            let mut rest = [0; 1024];
            while self.io.read(&mut rest).await? > 0 {}
            io::Result::Ok(())
        };
        let _ = tokio::time::timeout(PARTING, parting).await;
        match self.broken {
            None => Ok(()),
            Some(reason) => {
                Err(io::Error::new(io::ErrorKind::InvalidData, format!("the client broke the rules of HTTP/2: {reason:?}")))
            }
        }
    }

    /// Works until there is nothing to do, the connection is over, or others are to have their turn.
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<ControlFlow<()>>> {
        let mut written = 0;
        for _ in 0..TURNS {
            let is_busy = self.work(cx)?;
            if self.phase == Phase::Last && self.streams.len() == 0 {
                self.phase = Phase::Over;
            }
            written += self.output.len();
            if self.output.poll_flush(Pin::new(&mut self.io), cx)?.is_pending() {
                // With a full output it is the socket that wakes us.
                if is_busy && self.output.len() <= FULL {
                    break;
                }
                return Poll::Pending;
            }
            if self.phase == Phase::Over {
                return Poll::Ready(Ok(ControlFlow::Break(())));
            }
            if !self.resume() && !is_busy {
                return Poll::Pending;
            }
            if written >= SHARE {
                break;
            }
        }
        Poll::Ready(Ok(ControlFlow::Continue(())))
    }

    /// Goes on with streams that waited, each for a while, as far as there is room; true when there were any.
    fn resume(&mut self) -> bool {
        let mut waiting = self.held.len();
        let any = waiting > 0 && self.send_window > 0;
        while any && waiting > 0 && self.output.len() <= FULL {
            waiting -= 1;
            if let Some(place) = self.held.pop_front() {
                self.attend(place);
            }
        }
        any
    }

    /// Lets streams that can go on do so, and reads; true when it stopped before there was nothing left to read.
    fn work(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let mut is_read = false;
        for _ in 0..READS {
            self.ready.take(&mut self.due, cx);
            if self.due.is_empty() && is_read {
                return Ok(false);
            }
            let mut due = std::mem::take(&mut self.due);
            for place in due.drain(..) {
                match place.checked_sub(1) {
                    None => self.attend_self()?,
                    Some(place) => self.attend(place),
                }
            }
            self.due = due;
            if self.phase == Phase::Over || self.output.len() > FULL {
                return Ok(self.phase != Phase::Over);
            }
            if !is_read {
                match self.poll_read(cx)? {
                    Poll::Ready(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Poll::Ready(_) => self.take_frames(),
                    Poll::Pending => is_read = true,
                }
            }
        }
        Ok(true)
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        buffer::make_room(&mut self.input);
        let read = poll_read_buf(Pin::new(&mut self.io), cx, &mut self.input);
        if read.is_pending() {
            buffer::give_back(&mut self.input);
        } else if self.own.alarm.is_some() {
            (self.own.heard, self.own.is_asked) = (Instant::now(), false);
        }
        read
    }

    fn take_frames(&mut self) {
        let mut input = std::mem::take(&mut self.input);
        while self.phase != Phase::Over
            && let Some(head) = FrameHead::peek(&input)
        {
            if head.length > MAX_PAYLOAD {
                self.fail(Reason::FrameSize);
                break;
            }
            if input.len() < HEAD + head.length {
                input.reserve(HEAD + head.length - input.len());
                break;
            }
            input.advance(HEAD);
            let taken = if head.kind == kind::DATA && self.is_begun && self.block.is_none() {
                self.data(head, input.split_to(head.length).freeze())
            } else {
                let taken = self.control(head, &input[..head.length]);
                input.advance(head.length);
                taken
            };
            if let Err(reason) = taken {
                self.fail(reason);
            }
        }
        self.input = input;
    }

    /// Ends the connection for something that the client may not do.
    fn fail(&mut self, reason: Reason) {
        frame::put_goaway(self.output.tail(), self.last, reason);
        (self.phase, self.broken) = (Phase::Over, Some(reason));
    }

    /// Leaves when the server closes, and asks a client that has been silent for long whether it is there.
    fn attend_self(&mut self) -> io::Result<()> {
        let own = &mut self.own;
        own.noted.looking();
        let mut cx = Context::from_waker(&own.waker);
        if self.phase == Phase::Open && own.closing.as_mut().poll(&mut cx).is_ready() {
            frame::put_goaway(self.output.tail(), MAX_WINDOW as u32, Reason::NoError);
            frame::put_ping(self.output.tail(), 0, &LEAVING);
            self.phase = Phase::Leaving;
        }
        while let Some(alarm) = &mut own.alarm
            && alarm.as_mut().poll(&mut cx).is_ready()
        {
            if own.is_asked {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not answer"));
            }
            let mut next = own.heard + own.ping_after;
            if next <= Instant::now() {
                frame::put_ping(self.output.tail(), 0, b"are you?");
                own.is_asked = true;
                next = Instant::now() + own.ping_timeout;
            }
            alarm.as_mut().reset(next);
        }
        Ok(())
    }
}
