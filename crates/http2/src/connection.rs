//! One connection: reads frames, lets its streams work, writes what they have.

mod answer;
mod limits;
mod receive;

use std::collections::VecDeque;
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

use super::bandwidth_ping::BandwidthPing;
use super::frame::{self, FrameHead, HEAD, MAX_PAYLOAD, Reason, kind, setting};
use super::hpack::Encoder;
use super::memory::{Charge, ConnectionAccount};
use super::output::Output;
use super::ready::{PlaceWaker, ReadyQueue};
use super::request::HeadReader;
use super::stream::Streams;
use super::{Answers, CONNECTION_WINDOW, FIRST_WINDOW, HEADER_LIST, MIN_PROGRESS, Settings, UnaryCalls, buffer};

/// With more than this to write, nothing is read and no body is asked for more.
const FULL: usize = 256 << 10;
/// Reads before what they led to is written.
const READS: usize = 8;
/// Writes before other connections have their turn.
const TURNS: usize = 8;
/// What one stream sends before the others of its connection have their turn, and one connection before the others of its thread.
const SHARE: usize = 64 << 10;
/// The time after which a connection stops handling frames or streams and lets other connections run.
const TIME_SLICE: Duration = Duration::from_millis(1);
/// Reading the clock costs as much as a cheap frame.
const FRAMES_PER_CLOCK_READ: usize = 4;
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
    stream_window: i64,
    memory: Arc<ConnectionAccount>,
    /// Covers the buffers that belong to no request.
    buffers: Charge,
    input: BytesMut,
    /// The time slice ended before all complete frames in `input` were handled.
    has_frames: bool,
    output: Output,
    heads: HeadReader,
    encoder: Encoder,
    streams: Streams,
    ready: Arc<ReadyQueue>,
    /// Receives the places from `ready`; kept for its allocation.
    woken: Vec<usize>,
    /// Places that were woken and not polled yet.
    due: VecDeque<usize>,
    /// Places of the unary calls that were opened by the current read.
    buffering: Vec<usize>,
    /// A header block that is not whole.
    block: Option<Block>,
    /// The tick since which a header block has been incomplete.
    header_block_since: Option<u32>,
    ticks: u32,
    /// The last tick at which the client had read another [`MIN_PROGRESS`] bytes, and the bytes since.
    progress: (u32, usize),
    /// The highest stream so far.
    last: u32,
    /// The client has said its settings.
    is_begun: bool,
    /// Bytes received since the last WINDOW_UPDATE for the connection.
    returned: u32,
    send_window: i64,
    /// The client's SETTINGS_INITIAL_WINDOW_SIZE.
    first_send_window: i64,
    bandwidth_ping: BandwidthPing,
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
    tick: Option<Pin<Box<Sleep>>>,
    heard: Instant,
    is_asked: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin, A: Answers, C> Connection<S, A, C> {
    /// A connection whose client has said [`super::PREFACE`]; `input` is what came after that. It ends when `closing` is cancelled and what
    /// runs by then is answered.
    #[expect(clippy::too_many_arguments, reason = "each is an independent dependency")]
    pub fn new(
        io: S,
        input: BytesMut,
        answers: A,
        unary: Option<Arc<dyn UnaryCalls<C>>>,
        client: Arc<C>,
        settings: &Settings,
        memory: Arc<ConnectionAccount>,
        closing: CancellationToken,
    ) -> Self {
        let ready = Arc::<ReadyQueue>::default();
        let noted = PlaceWaker::new(0, ready.clone());
        let waker = Waker::from(noted.clone());
        waker.wake_by_ref();
        memory.wake_on_excess(&waker);
        let mut output = Output::default();
        let window = settings.stream_window;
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
            stream_window: i64::from(window),
            buffers: memory.request(0).charge(),
            memory,
            input,
            has_frames: true,
            output,
            heads: HeadReader::default(),
            encoder: Encoder::default(),
            streams: Streams::new(window),
            ready,
            woken: Vec::new(),
            due: VecDeque::new(),
            buffering: Vec::new(),
            block: None,
            header_block_since: None,
            ticks: 0,
            progress: (0, 0),
            last: 0,
            is_begun: false,
            returned: 0,
            send_window: i64::from(FIRST_WINDOW),
            first_send_window: i64::from(FIRST_WINDOW),
            bandwidth_ping: BandwidthPing::default(),
            phase: Phase::Open,
            broken: None,
            own: Own {
                noted,
                waker,
                closing: Box::pin(closing.cancelled_owned()),
                ping_after: settings.ping_after,
                ping_timeout: settings.ping_timeout,
                alarm: (!settings.ping_after.is_zero()).then(|| Box::pin(tokio::time::sleep(settings.ping_after))),
                tick: None,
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

    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<ControlFlow<()>>> {
        let turn = self.poll_work_and_write(cx);
        let block = self.block.as_ref().map_or(0, |block| block.bytes.capacity());
        self.buffers.set(self.input.capacity() + block + self.output.len() + self.streams.allocated_bytes());
        self.schedule_tick();
        turn
    }

    /// Works until there is nothing to do, the connection is over, or others are to have their turn.
    fn poll_work_and_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<ControlFlow<()>>> {
        let (mut written, slice) = (0, TimeSlice::start());
        for _ in 0..TURNS {
            let is_busy = self.work(cx, slice)?;
            if self.phase == Phase::Last && self.streams.len() == 0 {
                self.phase = Phase::Over;
            }
            let unwritten = self.output.len();
            let flush = self.output.poll_flush(Pin::new(&mut self.io), cx)?;
            written += unwritten;
            self.progress.1 += unwritten - self.output.len();
            if self.progress.1 >= MIN_PROGRESS {
                self.progress = (self.ticks, 0);
            }
            if flush.is_pending() {
                // With a full output it is the socket that wakes us.
                if !self.due.is_empty() || (is_busy && self.output.len() <= FULL) {
                    break;
                }
                if self.broken.is_some() {
                    // The client violated the protocol and does not read the GOAWAY.
                    return Poll::Ready(Ok(ControlFlow::Break(())));
                }
                return Poll::Pending;
            }
            if self.phase == Phase::Over {
                return Poll::Ready(Ok(ControlFlow::Break(())));
            }
            if !self.resume() && !is_busy {
                return Poll::Pending;
            }
            if written >= SHARE || slice.is_over() {
                break;
            }
        }
        Poll::Ready(Ok(ControlFlow::Continue(())))
    }

    /// Resumes waiting streams until they have a share to write. A full output would starve reading.
    /// Returns true if it resumed any.
    fn resume(&mut self) -> bool {
        let mut slice = None;
        while self.send_window > 0
            && self.output.len() < SHARE
            && let Some(place) = self.streams.next_to_resume(self.first_send_window)
        {
            let slice = slice.get_or_insert_with(TimeSlice::start);
            self.attend(place);
            if slice.is_over() {
                break;
            }
        }
        slice.is_some()
    }

    /// Polls the streams that were woken, and reads. Returns true if work may be left.
    fn work(&mut self, cx: &mut Context<'_>, slice: TimeSlice) -> io::Result<bool> {
        let mut is_read = false;
        for _ in 0..READS {
            self.ready.take(&mut self.woken, cx);
            self.due.extend(self.woken.drain(..));
            self.free_excess()?;
            if self.due.is_empty() && is_read {
                return Ok(false);
            }
            while let Some(place) = self.due.pop_front() {
                match place.checked_sub(1) {
                    None => self.attend_self()?,
                    Some(place) => self.attend(place),
                }
                if self.must_pause(slice) {
                    break;
                }
            }
            if self.phase == Phase::Over || self.output.len() > FULL {
                return Ok(self.phase != Phase::Over);
            }
            // Frames get a time slice of their own, so that busy streams cannot starve them.
            if self.has_frames {
                self.take_frames();
            } else if !is_read {
                match self.poll_read(cx)? {
                    Poll::Ready(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Poll::Ready(_) => self.take_frames(),
                    Poll::Pending => is_read = true,
                }
            }
            if slice.is_over() {
                break;
            }
        }
        Ok(true)
    }

    /// Returns true if the time slice is over, or if memory must be freed before more work starts.
    fn must_pause(&self, slice: TimeSlice) -> bool {
        self.memory.has_excess() || slice.is_over()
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

    /// Handles the complete frames in `input` for one time slice.
    fn take_frames(&mut self) {
        let (mut input, slice) = (std::mem::take(&mut self.input), TimeSlice::start());
        self.has_frames = false;
        let mut frames = 0;
        while self.phase != Phase::Over
            && let Some(head) = FrameHead::peek(&input)
        {
            if head.length > MAX_PAYLOAD {
                self.fail(Reason::FrameSize);
                break;
            }
            if head.kind == kind::HEADERS {
                self.header_block_since.get_or_insert(self.ticks);
            }
            let Some(payload) = input.get(HEAD..HEAD + head.length) else {
                input.reserve(HEAD + head.length - input.len());
                break;
            };
            if let Err(reason) = self.frame(head, payload) {
                self.fail(reason);
            }
            input.advance(HEAD + head.length);
            frames += 1;
            if !input.is_empty() && (self.memory.has_excess() || (frames % FRAMES_PER_CLOCK_READ == 0 && slice.is_over())) {
                self.has_frames = true;
                break;
            }
        }
        self.input = input;
        self.start_buffered_calls();
    }

    /// Ends the connection for something that the client may not do.
    fn fail(&mut self, reason: Reason) {
        frame::put_goaway(self.output.tail(), self.last, reason);
        (self.phase, self.broken) = (Phase::Over, Some(reason));
    }
}

#[derive(Clone, Copy)]
struct TimeSlice {
    end: std::time::Instant,
}

impl TimeSlice {
    fn start() -> Self {
        Self { end: std::time::Instant::now() + TIME_SLICE }
    }

    fn is_over(self) -> bool {
        std::time::Instant::now() >= self.end
    }
}
