//! Link: one peer's connections, each kept up by a task of its own on the thread of the node's loop.
//!
//! A lane (control, append) opens a line with the next generation, feeds it from its outbox until it breaks, reports the peer as
//! unreachable and begins again after a pause. Forwarded proposals travel on the append lane's line: no entries flow in that direction.

use super::counts::PeerCount;
use super::dial::{connect, connect_later};
use super::framed_stream::{ChannelKind, FramedStream};
use super::outbox::{Outbox, Overflow};
use super::refusal::{Refusal, causes, status_of, text_of};
use super::snapshot_sender::SnapshotTarget;
use super::{Inner, etcd_log};
use crate::node::{NodeHandle, PeerLink};
use crate::types::MemberId;
use arc_swap::ArcSwap;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use quorate_cli::backoff::Backoff;
use quorate_proto::peer::{Ack, BatchId, Envelope};
use raft::eraftpb::{Message, MessageType};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

/// Control messages that may wait: a few heartbeats of many rounds.
const CONTROL_MESSAGES: usize = 1024;
const CONTROL_BYTES: usize = 1 << 20;
/// Messages with entries, or their responses, that may wait.
const APPEND_MESSAGES: usize = 4096;
/// Raft messages put into one envelope, in bytes.
const ENVELOPE: usize = 1 << 20;
/// Pauses between attempts to connect, doubled from the first to the last.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LAST_PAUSE: Duration = Duration::from_secs(1);
/// A stream that a peer had taken for longer than this was a good one: what comes after it begins anew.
const LASTING: Duration = Duration::from_secs(5);
/// Reports of one unreachable peer come at most this often.
const REPORT_GAP: Duration = Duration::from_millis(50);
/// Numbers of an envelope's fields.
const MESSAGES: u32 = 5;
const PROPOSALS: u32 = 8;
const BATCH: u32 = 9;
/// One envelope may take as many silences to write: the peer's network may be slow, and its answers wait behind it.
const STUCK: u32 = 10;
const CLOSED: &str = "the peer closed the connection";
/// Envelopes of which it is remembered when they left, to measure round trips.
const MAX_STAMPS: usize = 256;

struct PeerChannel {
    kind: ChannelKind,
    outbox: Outbox,
    /// The peer showed itself: no need to wait any longer before the next attempt.
    seen: Notify,
}

impl PeerChannel {
    fn new(kind: ChannelKind, outbox: Outbox) -> Self {
        Self { kind, outbox, seen: Notify::new() }
    }
}

/// The proposals of one envelope.
type Batch = (Option<BatchId>, Vec<Bytes>);

#[derive(Default)]
struct Proposals {
    /// Set once the peer has accepted the append lane's connection.
    session: Option<u64>,
    max_forwarded_bytes: Option<u64>,
    queue: VecDeque<Batch>,
    bytes: usize,
    /// The append lane's task, while it has none to send.
    waker: Option<Waker>,
}

/// One peer.
pub(crate) struct RemotePeer {
    pub inner: Arc<Inner>,
    pub id: MemberId,
    urls: ArcSwap<Vec<String>>,
    control: PeerChannel,
    append: PeerChannel,
    /// For short questions, while the peer takes messages.
    calls: Mutex<Option<Channel>>,
    /// When the newest envelopes left by the control lane, by their number in the session: the oldest first.
    stamps: Mutex<VecDeque<(u64, Instant)>>,
    proposals: Mutex<Proposals>,
    generation: AtomicU64,
    /// A snapshot is on its way.
    sending: AtomicBool,
    reported: Mutex<Option<Instant>>,
    /// Since when, and at which URL, the peer takes what the control channel brings.
    connected: Mutex<Option<(Instant, String)>>,
    is_refused: AtomicBool,
    pub count: Arc<PeerCount>,
    pub closed: CancellationToken,
}

impl RemotePeer {
    /// Makes a link and its tasks; must be called on the transport's home.
    pub fn open(inner: Arc<Inner>, id: MemberId, urls: Vec<String>) -> Arc<Self> {
        // Two thirds are for messages that share their memory with the unapplied and the cached entries.
        let append_bytes = 3 * inner.node.get().map(NodeHandle::memory).unwrap_or_default().entries;
        let link = Arc::new(Self {
            id,
            urls: ArcSwap::from_pointee(urls),
            control: PeerChannel::new(ChannelKind::Control, Outbox::new(CONTROL_BYTES, CONTROL_MESSAGES, Overflow::DropOldest)),
            append: PeerChannel::new(ChannelKind::Append, Outbox::new(append_bytes, APPEND_MESSAGES, Overflow::Refuse)),
            calls: Mutex::default(),
            stamps: Mutex::default(),
            proposals: Mutex::default(),
            generation: AtomicU64::new(1),
            sending: AtomicBool::new(false),
            reported: Mutex::default(),
            connected: Mutex::default(),
            is_refused: AtomicBool::new(false),
            count: inner.counts.of(id),
            closed: inner.stop.child_token(),
            inner: inner.clone(),
        });
        for kind in [ChannelKind::Control, ChannelKind::Append] {
            let task = link.clone();
            let closed = link.closed.clone();
            inner.home.spawn(async move {
                tokio::select! {
                    () = closed.cancelled() => {}
                    () = task.keep(kind) => {}
                }
                task.over(kind);
            });
        }
        link
    }

    /// Nobody takes what this lane would send: it is forgotten. True when the peer was there before.
    fn over(&self, kind: ChannelKind) -> bool {
        self.lane(kind).outbox.close();
        match kind {
            ChannelKind::Append => {
                let mut proposals = self.proposals.lock();
                self.count.failed_send(proposals.queue.len());
                *proposals = Proposals::default();
                false
            }
            ChannelKind::Control => {
                *self.calls.lock() = None;
                self.connected.lock().take().is_some()
            }
        }
    }

    pub fn close(&self) {
        self.closed.cancel();
    }

    pub fn is_connected(&self) -> bool {
        self.connected.lock().is_some()
    }

    /// How long the peer has been connected without a break; `None` when it is not.
    pub fn connected_for(&self) -> Option<Duration> {
        self.connected.lock().as_ref().map(|(since, _)| since.elapsed())
    }

    /// Connects at once what waits to connect again: the peer has opened a stream of its own, so it is there, and our answers to it need one.
    pub fn seen(&self) {
        self.control.seen.notify_one();
        self.append.seen.notify_one();
    }

    pub fn set_urls(&self, urls: &[String]) {
        if self.urls.load().as_slice() != urls {
            self.urls.store(Arc::new(urls.to_vec()));
        }
    }

    pub fn urls(&self) -> Arc<Vec<String>> {
        self.urls.load_full()
    }

    /// Connects for calls of its own, at the first of the peer's addresses that answers; says why when none does.
    pub async fn connect(&self) -> Result<Channel, String> {
        let mut reason = "the peer has no address".to_string();
        // After a `MemberUpdate`, the peer listens at its old URL until it restarts.
        let connected = self.connected.lock().as_ref().map(|(_, url)| url.clone());
        for url in connected.iter().chain(self.urls().iter().filter(|url| Some(*url) != connected.as_ref())) {
            match connect(&self.inner.dial, url, self.inner.election).await {
                Ok(channel) => return Ok(channel),
                Err(e) => reason = causes(&e),
            }
        }
        Err(reason)
    }

    /// The connection for short calls, when there is one.
    pub fn calls(&self) -> Option<Channel> {
        self.calls.lock().clone()
    }

    fn lane(&self, kind: ChannelKind) -> &PeerChannel {
        match kind {
            ChannelKind::Control => &self.control,
            ChannelKind::Append => &self.append,
        }
    }

    /// Queues a raft message on its channel. Never blocks.
    pub fn send(self: &Arc<Self>, message: Message) {
        let lane = match message.get_msg_type() {
            MessageType::MsgSnapshot => return self.send_snapshot(message),
            MessageType::MsgAppend | MessageType::MsgAppendResponse => &self.append,
            _ => &self.control,
        };
        if !lane.outbox.push(message) {
            self.count.failed_send(1);
            if lane.kind == ChannelKind::Append {
                self.report();
            }
        }
    }

    /// Starts a transfer, unless one is under way: that one's report will do.
    fn send_snapshot(self: &Arc<Self>, message: Message) {
        let Some(node) = self.inner.node.get().cloned() else { return };
        if self.sending.swap(true, Ordering::AcqRel) {
            return;
        }
        let link = self.clone();
        self.inner.bulk.spawn(async move {
            let (inner, id, count, closed) = (link.inner.clone(), link.id, link.count.clone(), link.closed.clone());
            let taken = SnapshotTarget { inner, id, count, closed }.send(link.connect(), &node, message).await;
            // Before raft hears of it: it may want the next one at once, and would never hear of one that was not begun.
            link.sending.store(false, Ordering::Release);
            node.report_snapshot(link.id, taken);
        });
    }

    /// Tells raft that what was sent last may not have arrived.
    fn report(&self) {
        let mut reported = self.reported.lock();
        if reported.is_some_and(|at| at.elapsed() < REPORT_GAP) {
            return;
        }
        *reported = Some(Instant::now());
        if let Some(node) = self.inner.node.get() {
            node.report_unreachable(self.id);
        }
    }

    // === streams ===

    /// Connects and feeds the lane's stream, again and again.
    async fn keep(self: &Arc<Self>, kind: ChannelKind) {
        let mut turns = ReconnectBackoff::first();
        loop {
            let urls = self.urls();
            if let Some(url) = turns.address(&urls) {
                let mut taken = None;
                let error = self.session(kind, url, &mut taken).await;
                if self.over(kind) {
                    self.count.disconnected();
                }
                self.report();
                let what = if taken.is_some() { "lost the connection to a peer" } else { "cannot connect to a peer" };
                if turns.over(taken.map(|at: Instant| at.elapsed()), &error) {
                    tracing::info!(peer = format!("{:016x}", self.id), url, channel = kind.name(), reason = error, "{what}");
                }
            }
            tokio::time::sleep(FIRST_PAUSE).await;
            let rest = turns.pause - FIRST_PAUSE;
            let showed = tokio::time::timeout(rest, self.lane(kind).seen.notified()).await.is_ok();
            turns.next(showed);
        }
    }

    /// One line from its opening to its end; says why it ended, and in `taken` when the peer took it, if it did.
    async fn session(self: &Arc<Self>, kind: ChannelKind, url: &str, taken: &mut Option<Instant>) -> String {
        let silence = self.inner.election.max(Duration::from_secs(1));
        let opened = FramedStream::open(&self.inner.dial, url, kind, silence).await;
        if kind == ChannelKind::Control {
            self.is_refused.store(opened.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::ConnectionRefused), Ordering::Relaxed);
        }
        let mut line = match opened {
            Ok(line) => line,
            Err(e) => return causes(&e),
        };
        let session = self.lane(kind).outbox.open();
        if kind == ChannelKind::Control {
            self.stamps.lock().clear();
        }
        let hello = Envelope {
            cluster: self.inner.cluster_id,
            from: self.inner.member_id,
            to: self.id,
            generation: self.generation.fetch_add(1, Ordering::Relaxed),
            boot: self.inner.boot,
            urls: self.inner.own_urls(),
            ..Default::default()
        };
        let greeting = async {
            line.send(&hello).await?;
            line.next::<Ack>().await
        };
        match tokio::time::timeout(self.inner.election * 3, greeting).await {
            Ok(Ok(Some(ack))) if ack.code == 0 => {
                let compresses = self.inner.compresses_entries && kind == ChannelKind::Append;
                if compresses && let Err(e) = line.compress() {
                    return causes(&e);
                }
                if kind == ChannelKind::Append {
                    let max_forwarded_bytes = ack.max_forwarded_bytes;
                    *self.proposals.lock() = Proposals { session: Some(session), max_forwarded_bytes, ..Proposals::default() };
                }
            }
            Ok(Ok(Some(ack))) => {
                let status = status_of(ack);
                self.inner.heed(&status);
                if kind == ChannelKind::Control && Refusal::of(&status) == Some(Refusal::OtherCluster) {
                    etcd_log::rejected_by_other_cluster(self.inner.member_id, self.inner.cluster_id, self.id);
                }
                return text_of(&status);
            }
            Ok(Ok(None)) => return CLOSED.into(),
            Ok(Err(e)) => return causes(&e),
            Err(_) => return "the peer did not accept the connection in time".into(),
        }
        line.trust();
        *taken = Some(Instant::now());
        if kind == ChannelKind::Control {
            *self.calls.lock() = Some(connect_later(&self.inner.dial, url, silence));
            *self.connected.lock() = Some((Instant::now(), url.to_owned()));
        }
        tracing::debug!(peer = format!("{:016x}", self.id), url, channel = kind.name(), "connected to a peer");
        etcd_log::established(self.inner.member_id, self.id, kind);
        match self.talk(kind, session, line, silence).await {
            Ok(why) => why.into(),
            Err(e) => {
                self.count.failed_send(1);
                causes(&e)
            }
        }
    }

    /// Feeds a line until it breaks, is closed, or nothing comes back for as long as `silence` and the time until the next look.
    async fn talk(
        self: &Arc<Self>,
        kind: ChannelKind,
        session: u64,
        mut line: FramedStream,
        silence: Duration,
    ) -> io::Result<&'static str> {
        let mut look = tokio::time::interval_at(tokio::time::Instant::now() + silence, silence);
        // After a long write, or a pause of this process, the peer has its whole time to answer all the same.
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut sent, mut asked) = (1, false);
        loop {
            tokio::select! {
                // An answer that came while this thread was busy counts, whatever else is due by then.
                biased;
                ack = line.next::<Ack>() => {
                    let Some(ack) = ack? else { return Ok(CLOSED) };
                    asked = false;
                    if kind == ChannelKind::Control {
                        self.came_back(ack.received);
                    }
                }
                _ = look.tick() => {
                    if std::mem::replace(&mut asked, true) {
                        return Ok("the peer does not answer");
                    }
                    sent += 1;
                    tokio::time::timeout(silence, line.send(&Envelope::default())).await.map_err(|_| io::ErrorKind::TimedOut)??;
                }
                work = std::future::poll_fn(|cx| self.poll_work(kind, session, cx)) => {
                    let Some((messages, proposals)) = work else { return Ok("the connection was closed") };
                    sent += 1;
                    if kind == ChannelKind::Control {
                        self.stamp(sent);
                    }
                    let write = line.send_with(|out| encode(&messages, &proposals, out));
                    self.count.sent(tokio::time::timeout(silence * STUCK, write).await.map_err(|_| io::ErrorKind::TimedOut)??);
                }
            }
        }
    }

    /// Messages and proposals that wait for a lane's line; `None` when its session is over.
    fn poll_work(&self, kind: ChannelKind, session: u64, cx: &mut Context<'_>) -> Poll<Option<(Vec<Message>, Batch)>> {
        let messages = match self.lane(kind).outbox.poll(session, ENVELOPE, cx) {
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Ready(Some(messages)) => messages,
            Poll::Pending => Vec::new(),
        };
        let proposals = if kind == ChannelKind::Append { self.next_proposals(cx) } else { Batch::default() };
        match messages.is_empty() && proposals.1.is_empty() {
            true => Poll::Pending,
            false => Poll::Ready(Some((messages, proposals))),
        }
    }

    /// Remembers when an envelope leaves.
    fn stamp(&self, number: u64) {
        let mut stamps = self.stamps.lock();
        if stamps.len() >= MAX_STAMPS {
            stamps.pop_front();
        }
        stamps.push_back((number, Instant::now()));
    }

    /// Not every envelope is acknowledged: those before the one that is tell no time.
    fn came_back(&self, received: u64) {
        let mut stamps = self.stamps.lock();
        let mut newest = None;
        while stamps.front().is_some_and(|(n, _)| *n <= received) {
            newest = stamps.pop_front();
        }
        if let Some((_, left)) = newest.filter(|(n, _)| *n == received) {
            self.count.round_trip_took(left.elapsed());
        }
    }

    // === proposals ===

    pub fn state(&self) -> PeerLink {
        let Proposals { session, max_forwarded_bytes, bytes: queued_bytes, .. } = *self.proposals.lock();
        let (is_refused, partial_reads) =
            (self.is_refused.load(Ordering::Relaxed), self.count.partial_reads.load(Ordering::Relaxed));
        PeerLink { session, max_forwarded_bytes, queued_bytes, is_refused, partial_reads }
    }

    /// Queues one envelope of proposals for the current session. The caller bounds the queue by [`PeerLink::queued_bytes`].
    pub fn forward(&self, id: BatchId, proposals: Vec<Bytes>) {
        let mut queue = self.proposals.lock();
        if queue.session.is_none() {
            return self.count.failed_send(proposals.len());
        }
        queue.bytes += proposals.iter().map(Bytes::len).sum::<usize>();
        queue.queue.push_back((Some(id), proposals));
        let waker = queue.waker.take();
        drop(queue);
        waker.into_iter().for_each(Waker::wake);
    }

    fn next_proposals(&self, cx: &Context<'_>) -> Batch {
        let mut queue = self.proposals.lock();
        let batch = queue.queue.pop_front().unwrap_or_default();
        queue.bytes -= batch.1.iter().map(Bytes::len).sum::<usize>();
        queue.waker = batch.1.is_empty().then(|| cx.waker().clone());
        batch
    }
}

/// Which of a peer's addresses is tried next, how long after the one before, and which reasons people have been told since it last held.
struct ReconnectBackoff {
    attempt: usize,
    pause: Duration,
    backoff: Backoff,
    told: Vec<String>,
}

/// Reasons that people are told one after the other before a connection holds again.
const MAX_TOLD: usize = 8;

impl ReconnectBackoff {
    fn first() -> Self {
        let mut backoff = Backoff::new(FIRST_PAUSE, LAST_PAUSE);
        Self { attempt: 0, pause: backoff.pause(), backoff, told: Vec::new() }
    }

    fn address<'a>(&self, urls: &'a [String]) -> Option<&'a String> {
        match urls.len() {
            0 => None,
            n => urls.get(self.attempt % n),
        }
    }

    /// An attempt is over; `taken` is how long the peer had taken the stream for, if it did. The time before that does not count:
    /// connecting alone may take longer than a session that was worth its name. True when people should hear of it: a peer that is not up yet
    /// may refuse us once it is.
    fn over(&mut self, taken: Option<Duration>, reason: &str) -> bool {
        if taken.is_some_and(|time| time > LASTING) {
            *self = Self::first();
        }
        let news = self.told.len() < MAX_TOLD && !self.told.iter().any(|told| told == reason);
        if news {
            self.told.push(reason.to_owned());
        }
        news
    }

    /// The pause is over; `showed` says that the peer ended it by calling us.
    fn next(&mut self, showed: bool) {
        self.attempt += 1;
        if showed {
            self.backoff.reset();
        }
        self.pause = self.backoff.pause();
    }
}

/// Appends an envelope with these messages and proposals, without copying them first.
fn encode(messages: &[Message], (id, proposals): &Batch, out: &mut BytesMut) {
    if let Some(id) = id {
        prost::encoding::message::encode(BATCH, id, out);
    }
    for message in messages {
        encode_key(MESSAGES, WireType::LengthDelimited, out);
        message.encode_length_delimited(out).expect("the buffer grows");
    }
    for proposal in proposals {
        encode_key(PROPOSALS, WireType::LengthDelimited, out);
        encode_varint(proposal.len() as u64, out);
        out.extend_from_slice(proposal);
    }
}

#[cfg(test)]
mod tests;
