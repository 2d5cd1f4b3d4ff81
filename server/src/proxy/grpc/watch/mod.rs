//! `etcdserverpb.Watch`: equal watches of many clients are one watch among the members.
//!
//! ```text
//! client's stream --+                                  +-- member
//! client's stream --+--> feed (log of newest events) --+
//! client's stream --+
//! ```
//! In: create, cancel and progress requests. Out: what a member would answer. A stream takes from its feeds' logs only when its connection wants
//! more, so a slow client costs nothing but its subscription.

mod feed;
mod hub;
mod log;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quorate_http2::Charge;
use quorate_proto::etcdserverpb::{self as pb, watch_request::RequestUnion};
use quorate_proto::mvccpb::Event;
use tokio_stream::StreamExt;
use tonic::{Request, Response, Status, Streaming};

use self::feed::{End, Subscriber, Topic, View, Wakeups};
pub use self::hub::Hub;
use self::hub::Subscription;
use self::log::{Read, size};
use super::caller::{Identity, requires_leader};
use super::namespace::Namespace;
use super::rights::{Mark, Question, Rights, refuses};
use crate::api::stream::{GeneratorStream, Yielder, generate};
use crate::types::KeyRange;

/// The id in answers that stand for no single watch.
const NO_WATCH: i64 = -1;
/// Bytes of events in one message to a client that takes fragments.
const FRAGMENT: usize = 2 << 20;
/// The memory of a watch, and of a feed with its upstream stream.
const WATCH_BYTES: usize = 1 << 10;
const FEED_BYTES: usize = 32 << 10;

/// The service.
#[derive(Clone)]
pub struct Watch {
    pub hub: Hub,
    pub rights: Rights,
    pub space: Namespace,
}

#[tonic::async_trait]
impl pb::watch_server::Watch for Watch {
    type WatchStream = GeneratorStream<pb::WatchResponse>;

    async fn watch(&self, request: Request<Streaming<pb::WatchRequest>>) -> Result<Response<Self::WatchStream>, Status> {
        let session = Session {
            service: self.clone(),
            asker: Identity::of(request.metadata()),
            requires_leader: requires_leader(request.metadata()),
            wakeups: Arc::default(),
            watches: BTreeMap::new(),
            question: BTreeSet::new(),
        };
        let requests = request.into_inner();
        Ok(Response::new(generate(|out| session.serve(requests, out))))
    }
}

/// One watch of a client.
struct ClientWatch {
    subscription: Subscription,
    /// The next revision it wants.
    next: i64,
    /// The range as members are asked about it.
    right: Question,
    /// How users and roles were when it was last allowed.
    allowed: Mark,
    /// Notices it was told of, when it wants any.
    notices: Option<u64>,
    fragment: bool,
    /// How many answers its feed must have before the open question is answered for it.
    asked: u64,
    _charge: Charge,
}

/// One stream of a client.
struct Session {
    service: Watch,
    asker: Identity,
    requires_leader: bool,
    wakeups: Arc<Wakeups>,
    watches: BTreeMap<i64, ClientWatch>,
    /// Watches that have not answered yet how far they have come.
    question: BTreeSet<i64>,
}

type Out = Yielder<pb::WatchResponse>;

fn no_leader() -> Status {
    Status::unavailable("etcdserver: no leader")
}

/// An error as Go prints it, which clients compare.
fn reason(status: &Status) -> String {
    format!("rpc error: code = {:?} desc = {}", status.code(), status.message())
}

impl Session {
    async fn serve(mut self, mut requests: Streaming<pb::WatchRequest>, mut out: Out) -> Result<(), Status> {
        let (wakeups, mut open) = (self.wakeups.clone(), true);
        loop {
            tokio::select! {
                request = requests.next(), if open => match request {
                    Some(request) => match request?.request_union {
                        Some(RequestUnion::CreateRequest(request)) => self.create(request, &mut out).await?,
                        Some(RequestUnion::CancelRequest(request)) => self.cancel(request.watch_id, &mut out).await,
                        Some(RequestUnion::ProgressRequest(_)) => self.ask(),
                        None => {}
                    },
                    // A client may stop asking and go on listening.
                    None => open = false,
                },
                id = wakeups.next() => self.look(id, &mut out).await?,
            }
        }
    }

    /// Answers a create. Every one is answered, in order: clients tell the answers apart by nothing else.
    async fn create(&mut self, request: pb::WatchCreateRequest, out: &mut Out) -> Result<(), Status> {
        // An empty key stands for the smallest one. The keys are copied, because slices would keep
        // the whole request buffer for the life of the watch.
        let key = if request.key.is_empty() { Bytes::from_static(b"\0") } else { Bytes::copy_from_slice(&request.key) };
        let id = match request.watch_id {
            0 => (0..).find(|id| !self.watches.contains_key(id)).unwrap_or_default(),
            id => id,
        };
        let wrong = if request.start_revision < 0 {
            Some("etcdserver: mvcc: required revision has been compacted")
        } else if KeyRange::from_request(&key, &request.range_end).is_empty() {
            Some("mvcc: watcher range is empty")
        } else if self.watches.contains_key(&id) {
            Some("mvcc: duplicate watch ID provided on the WatchStream")
        } else {
            None
        };
        let (mut inner, mut end) = (key, Bytes::copy_from_slice(&request.range_end));
        self.service.space.enter_range(&mut inner, &mut end);
        let right = Question { asker: self.asker.clone(), key: inner, range_end: end, newest: request.start_revision == 0 };
        // The mark comes first: what changes after it is asked about again.
        let allowed = if self.asker.is_anonymous() { 0 } else { self.service.rights.mark().await };
        let made = match wrong {
            Some(wrong) => Err(wrong.to_owned()),
            None => match self.service.rights.ask(right.clone()).await {
                Ok(header) => self.subscribe(id, &request, right, allowed, header),
                Err(e) if refuses(&e) => Err(reason(&e)),
                Err(e) => return Err(e),
            },
        };
        let refused = |cancel_reason| pb::WatchResponse {
            header: Some(pb::ResponseHeader::default()),
            watch_id: NO_WATCH,
            created: true,
            canceled: true,
            cancel_reason,
            ..Default::default()
        };
        let created = |header| pb::WatchResponse { header: Some(header), watch_id: id, created: true, ..Default::default() };
        out.send(made.map_or_else(refused, created)).await;
        self.wakeups.wake(id);
        Ok(())
    }

    /// Gives a watch its subscription at a feed.
    fn subscribe(
        &mut self,
        id: i64,
        request: &pb::WatchCreateRequest,
        right: Question,
        allowed: Mark,
        header: pb::ResponseHeader,
    ) -> Result<pb::ResponseHeader, String> {
        let next = if request.start_revision == 0 { header.revision + 1 } else { request.start_revision };
        let filters = request.filters.iter().copied().collect();
        let topic = Topic { key: right.key.clone(), range_end: right.range_end.clone(), filters, prev_kv: request.prev_kv };
        let subscription = self
            .service
            .hub
            .join(&topic, next, header.revision, self.subscriber(id, request.progress_notify))
            .map_err(|e| reason(&e))?;
        let notices = request.progress_notify.then(|| subscription.feed.view(next).notices);
        let mut charge = Charge::current();
        let feed = if subscription.feed.subscribers() == 1 { FEED_BYTES } else { 0 };
        charge.set(WATCH_BYTES + feed + 2 * (topic.key.len() + topic.range_end.len()));
        let fragment = request.fragment;
        self.watches.insert(id, ClientWatch { subscription, next, right, allowed, notices, fragment, asked: 0, _charge: charge });
        Ok(header)
    }

    fn subscriber(&self, watch: i64, notices: bool) -> Subscriber {
        Subscriber { wakeups: self.wakeups.clone(), watch, asker: self.asker.clone(), notices }
    }

    async fn cancel(&mut self, id: i64, out: &mut Out) {
        let Some(watch) = self.watches.remove(&id) else { return };
        let header = watch.subscription.feed.view(watch.next).header;
        out.send(pb::WatchResponse { header: Some(header), watch_id: id, canceled: true, ..Default::default() }).await;
        self.answer(id, header, out).await;
    }

    /// Asks all feeds of this stream how far they have come.
    fn ask(&mut self) {
        for (id, watch) in &mut self.watches {
            watch.asked = watch.subscription.feed.ask(&self.wakeups, *id);
            self.question.insert(*id);
        }
    }

    /// One watch has told everything up to the newest question; when all have, the client is told.
    async fn answer(&mut self, id: i64, header: pb::ResponseHeader, out: &mut Out) {
        if !self.question.remove(&id) || !self.question.is_empty() {
            return;
        }
        let Some(revision) = self.watches.values().map(|watch| watch.next - 1).min() else { return };
        let header = pb::ResponseHeader { revision, ..header };
        out.send(pb::WatchResponse { header: Some(header), watch_id: NO_WATCH, ..Default::default() }).await;
    }

    /// Tells what a watch's feed has for it.
    async fn look(&mut self, id: i64, out: &mut Out) -> Result<(), Status> {
        let Some(watch) = self.watches.get_mut(&id) else { return Ok(()) };
        let View { read, header, end, leaderless, notices, answers } = watch.subscription.feed.view(watch.next);
        match read {
            Read::Events(events, last, more) => {
                if !self.is_allowed(id, out).await? {
                    return Ok(());
                }
                let Some(watch) = self.watches.get_mut(&id) else { return Ok(()) };
                watch.next = last + 1;
                let fragment = watch.fragment;
                let settles = self.service.hub.is_elsewhere(&watch.subscription.feed, watch.next) || self.question.contains(&id);
                let mut unsent = Charge::current();
                unsent.set(events.iter().map(size).sum());
                send_events(out, id, pb::ResponseHeader { revision: header.revision.max(last), ..header }, events, fragment).await;
                if more || end.is_some() || settles {
                    self.wakeups.wake(id);
                }
            }
            Read::Lost => self.move_on(id)?,
            Read::Nothing(_) if end.is_some() => self.end(id, header, end, out).await?,
            Read::Nothing(_) if leaderless && self.requires_leader => return Err(no_leader()),
            Read::Nothing(next) => {
                // One that begins in the future has nothing to say before that.
                let reached = next >= watch.next;
                watch.next = watch.next.max(next);
                let at = watch.next - 1;
                let answered = reached && answers >= watch.asked;
                let noticed = watch.notices.as_mut().is_some_and(|told| std::mem::replace(told, notices) < notices);
                if self.service.hub.is_elsewhere(&watch.subscription.feed, watch.next) {
                    self.move_on(id)?;
                }
                if noticed && reached {
                    let header = pb::ResponseHeader { revision: at, ..header };
                    out.send(pb::WatchResponse { header: Some(header), watch_id: id, ..Default::default() }).await;
                }
                if answered {
                    self.answer(id, header, out).await;
                }
            }
        }
        Ok(())
    }

    /// Joins another feed, which has what the watch wants next.
    fn move_on(&mut self, id: i64) -> Result<(), Status> {
        let Some(notices) = self.watches.get(&id).map(|watch| watch.notices.is_some()) else { return Ok(()) };
        let subscriber = self.subscriber(id, notices);
        let Some(watch) = self.watches.get_mut(&id) else { return Ok(()) };
        let topic = &watch.subscription.feed.topic;
        watch.subscription = self.service.hub.join(topic, watch.next, i64::MAX, subscriber)?;
        watch.notices = watch.notices.map(|_| watch.subscription.feed.view(watch.next).notices);
        if self.question.contains(&id) {
            watch.asked = watch.subscription.feed.ask(&self.wakeups, id);
        }
        self.wakeups.wake(id);
        Ok(())
    }

    /// Whether the watch may be told what is new. One that may not is ended; a caller whose token went stale has to come again.
    async fn is_allowed(&mut self, id: i64, out: &mut Out) -> Result<bool, Status> {
        if self.asker.is_anonymous() {
            return Ok(true);
        }
        let mark = self.service.rights.mark().await;
        let Some(watch) = self.watches.get_mut(&id).filter(|watch| watch.allowed != mark) else { return Ok(true) };
        match self.service.rights.ask(Question { newest: false, ..watch.right.clone() }).await {
            Ok(_) => {
                watch.allowed = mark;
                Ok(true)
            }
            Err(e) if e.code() == tonic::Code::PermissionDenied => {
                let header = watch.subscription.feed.view(watch.next).header;
                self.cancel_for(id, header, 0, reason(&e), out).await;
                Ok(false)
            }
            Err(e) => Err(Status::unavailable(e.message())),
        }
    }

    /// The feed has ended: so do its watches, unless another one can go on with them.
    async fn end(&mut self, id: i64, header: pb::ResponseHeader, end: Option<End>, out: &mut Out) -> Result<(), Status> {
        let Some(watch) = self.watches.get_mut(&id) else { return Ok(()) };
        match end {
            Some(End::Compacted { mark, begin }) if watch.next <= begin || watch.next < mark => {
                self.cancel_for(id, pb::ResponseHeader { revision: 0, ..header }, mark, String::new(), out).await;
            }
            Some(End::Canceled(reason)) => self.cancel_for(id, header, 0, reason, out).await,
            Some(End::Refused) => {
                // Whose fault it was is found out by asking in this caller's name.
                watch.allowed = Mark::MAX;
                if self.asker.is_anonymous() {
                    return Err(Status::unavailable("etcdserver: user name is empty"));
                }
                if self.is_allowed(id, out).await? {
                    self.move_on(id)?;
                }
            }
            _ => self.move_on(id)?,
        }
        Ok(())
    }

    async fn cancel_for(
        &mut self,
        id: i64,
        header: pb::ResponseHeader,
        compact_revision: i64,
        cancel_reason: String,
        out: &mut Out,
    ) {
        self.watches.remove(&id);
        let told = Some(header);
        out.send(pb::WatchResponse {
            header: told,
            watch_id: id,
            canceled: true,
            compact_revision,
            cancel_reason,
            ..Default::default()
        })
        .await;
        self.answer(id, header, out).await;
    }
}

/// Sends events in one message, or in several when the client takes fragments and they are large.
async fn send_events(out: &mut Out, watch_id: i64, header: pb::ResponseHeader, events: Vec<Event>, fragment: bool) {
    let (mut part, mut bytes) = (Vec::new(), 0);
    for event in events {
        let more = size(&event);
        if fragment && !part.is_empty() && bytes + more > FRAGMENT {
            let events = std::mem::take(&mut part);
            out.send(pb::WatchResponse { header: Some(header), watch_id, fragment: true, events, ..Default::default() }).await;
            bytes = 0;
        }
        bytes += more;
        part.push(event);
    }
    out.send(pb::WatchResponse { header: Some(header), watch_id, events: part, ..Default::default() }).await;
}
