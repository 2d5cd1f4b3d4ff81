//! Watches.
//!
//! [`WatchStream`] is one gRPC stream as the protocol has it: many watches, told apart by id, and it ends when the connection
//! does. [`Watcher`] is one watch that outlives connections: it comes back at the next revision that was not yet delivered.
//!
//! Invariants: fragments are put together, so an answer holds whole revisions. A [`Watcher`] delivers each revision once, in
//! order; it ends only with a cancellation or with an error that would come again. A sign-in that went stale is made anew. Where there
//! are several members, a [`Watcher`] stays with none that knows no leader: nothing new would ever come from it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Streaming};

use crate::client::{Client, STALE};
use crate::error::{Error, EtcdError, Result};
use crate::line::Line;

/// Requests that may wait for the connection to take them.
const QUEUE: usize = 128;
/// How long a cluster may be without a leader before a watch that demands one ends: elections are no reason.
const ELECTION: Duration = Duration::from_secs(5);

/// The asking half of a stream. Clones feed the same stream.
#[derive(Debug, Clone)]
pub struct WatchSender(mpsc::Sender<WatchRequest>);

impl WatchSender {
    /// Asks for one more watch on this stream.
    pub async fn create(&self, request: WatchCreateRequest) -> Result<()> {
        self.send(RequestUnion::CreateRequest(request)).await
    }

    /// Ends a watch; a last answer with `canceled` follows.
    pub async fn cancel(&self, watch_id: i64) -> Result<()> {
        self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })).await
    }

    /// Asks how far the stream has come; the answer carries id -1 and no events.
    pub async fn progress(&self) -> Result<()> {
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {})).await
    }

    async fn send(&self, request: RequestUnion) -> Result<()> {
        self.0.send(WatchRequest { request_union: Some(request) }).await.map_err(|_| Error::Closed)
    }
}

/// One watch stream.
#[derive(Debug)]
pub struct WatchStream {
    sender: WatchSender,
    answers: Streaming<WatchResponse>,
    line: Line,
    /// The first watch is there.
    created: bool,
    /// The part of a fragmented answer that has arrived.
    partial: Option<WatchResponse>,
}

impl WatchStream {
    /// The asking half.
    pub fn sender(&self) -> WatchSender {
        self.sender.clone()
    }

    /// The next answer, put together from its fragments. [`Error::Closed`] when the server ended the stream.
    pub async fn next(&mut self) -> Result<WatchResponse> {
        loop {
            let mut answer = self.answers.message().await?.ok_or(Error::Closed)?;
            if let Some(mut partial) = self.partial.take() {
                partial.events.append(&mut answer.events);
                partial.fragment = answer.fragment;
                answer = partial;
            }
            if !answer.fragment {
                self.created |= answer.created;
                return Ok(answer);
            }
            self.partial = Some(answer);
        }
    }
}

/// One watch that survives lost connections. Made by [`Client::watcher`].
#[derive(Debug)]
pub struct Watcher {
    client: Client,
    request: WatchCreateRequest,
    stream: Option<WatchStream>,
    /// The first `created` answer was handed out, later ones are kept back.
    announced: bool,
    /// Somebody wants to know how far the watch has come, and was not told yet.
    asked: AtomicBool,
    /// Since when no member that was tried knew a leader, and how many were tried.
    leaderless: Option<(Instant, usize)>,
    ended: bool,
}

impl Watcher {
    /// The next answer, the first one being `created`. After `canceled`, or an error, comes [`Error::Closed`].
    pub async fn next(&mut self) -> Result<WatchResponse> {
        let mut stale = STALE;
        while !self.ended {
            let answer = match &mut self.stream {
                Some(stream) => stream.next().await,
                None => match self.demanding().watch(self.request.clone()).await {
                    Ok(stream) => {
                        self.stream = Some(stream);
                        continue;
                    }
                    Err(error) => Err(error),
                },
            };
            match answer {
                Ok(answer) => {
                    let refused = answer.created && answer.canceled;
                    // The reason is an error as Go prints it: its code, then its text.
                    let (_, text) = answer.cancel_reason.split_once(" desc = ").unwrap_or_default();
                    if refused && stale > 0 && self.client.refreshed(text).await? {
                        stale -= 1;
                        self.stream = None;
                        continue;
                    }
                    self.advance(&answer);
                    self.leaderless = None;
                    if answer.created && !answer.canceled {
                        self.ask();
                        if std::mem::replace(&mut self.announced, true) {
                            continue;
                        }
                    } else if answer.events.is_empty() {
                        self.asked.store(false, Ordering::Relaxed);
                    }
                    return Ok(answer);
                }
                Err(error) if self.outlives(&error) => {
                    if let Some(stream) = self.stream.take() {
                        stream.line.pass_over();
                    }
                    sleep(Duration::from_millis(50)).await;
                }
                Err(error) => {
                    self.ended = true;
                    return Err(error);
                }
            }
        }
        Err(Error::Closed)
    }

    /// Asks how far this watch has come. The question outlives connections, too.
    pub async fn progress(&self) -> Result<()> {
        self.asked.store(true, Ordering::Relaxed);
        self.ask();
        Ok(())
    }

    /// Passes an open question on, once there is a watch to answer it; again after each lost connection.
    fn ask(&self) {
        if let Some(stream) = self.stream.as_ref().filter(|stream| stream.created && self.asked.load(Ordering::Relaxed)) {
            let request = WatchRequest { request_union: Some(RequestUnion::ProgressRequest(WatchProgressRequest {})) };
            let _ = stream.sender.0.try_send(request);
        }
    }

    /// The client to open streams with.
    fn demanding(&self) -> Client {
        if self.client.endpoints().count() > 1 { self.client.require_leader() } else { self.client.clone() }
    }

    /// True for errors that a new stream may cure. That no leader is known counts once all members say so.
    fn outlives(&mut self, error: &Error) -> bool {
        if error.etcd() != Some(EtcdError::NoLeader) {
            return matches!(error, Error::Connect(_) | Error::Closed | Error::Server { code: Code::Internal, .. })
                || error.went_away();
        }
        let (since, tried) = self.leaderless.get_or_insert((Instant::now(), 0));
        *tried += 1;
        let elsewhere = *tried < self.client.endpoints().count();
        !self.client.require_leader || elsewhere || (self.announced && since.elapsed() < ELECTION)
    }

    /// Notes where to go on after a lost connection.
    fn advance(&mut self, answer: &WatchResponse) {
        if answer.canceled {
            self.ended = true;
            return;
        }
        let revision = answer.header.as_ref().map_or(0, |header| header.revision);
        let last = answer.events.iter().rev().find_map(|event| event.kv.as_ref()?.decode().ok()).map(|pair| pair.mod_revision);
        let next = match last {
            Some(last) => last + 1,
            // A watch that starts in the past has not seen what lies before the header's revision yet.
            None if answer.created && self.request.start_revision != 0 => return,
            // An event of that very revision may still be on its way: etcd makes the header when the watch is there already.
            None if answer.created => revision,
            None => revision + 1,
        };
        self.request.start_revision = self.request.start_revision.max(next);
    }
}

impl Client {
    /// Opens a watch stream with its first watch. (Servers send nothing, not even headers, before there is a watch.)
    pub async fn watch(&self, first: WatchCreateRequest) -> Result<WatchStream> {
        self.open(|line, limits| {
            let (sender, requests) = mpsc::channel(QUEUE);
            let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(first.clone())) };
            let queued = sender.try_send(create);
            let request = self.dress(Request::new(ReceiverStream::new(requests)));
            async move {
                queued.map_err(|error| tonic::Status::internal(error.to_string()))?;
                let answers = WatchClient::new(line.channel())
                    .max_encoding_message_size(limits.send)
                    .max_decoding_message_size(limits.receive)
                    .watch(request)
                    .await?
                    .into_inner();
                Ok(Response::new(WatchStream { sender: WatchSender(sender), answers, line, created: false, partial: None }))
            }
        })
        .await
    }

    /// Starts a watch that survives lost connections. Nothing is sent before [`Watcher::next`] is called.
    pub fn watcher(&self, request: WatchCreateRequest) -> Watcher {
        Watcher {
            client: self.clone(),
            request,
            stream: None,
            announced: false,
            asked: AtomicBool::new(false),
            leaderless: None,
            ended: false,
        }
    }
}
