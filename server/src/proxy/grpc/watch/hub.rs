//! All feeds: who joins which, and what each hears from the members.
//!
//! Invariant: a feed is listed as long as it serves somebody and has not ended; feeds, and the bytes they keep together, are bounded.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_cli::backoff::Backoff;
use quorate_proto::etcdserverpb::{self as pb, watch_client::WatchClient, watch_request::RequestUnion};
use quorate_proto::mvccpb::Event;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::metadata::MetadataValue;

use super::feed::{End, Feed, Subscriber, Topic};
use super::log::{FeedLog, choose, home};
use crate::proxy::grpc::caller::Identity;
use crate::proxy::grpc::metrics::ProxyMetrics;
use crate::proxy::grpc::namespace::Namespace;
use crate::proxy::grpc::rights::refuses;
use crate::proxy::grpc::upstream::Upstream;

/// Watches that the members may have for this proxy.
const FEEDS: usize = 10_000;
/// Bytes of events that one feed keeps for late and slow clients, and all together.
const FEED_BYTES: usize = 4 << 20;
const ALL_BYTES: isize = 128 << 20;
/// How often a question that has no answer is put again: etcd passes over those that come before it has caught up.
const AGAIN: Duration = Duration::from_secs(1);
/// Pauses between attempts to go on with a feed.
const PAUSES: (Duration, Duration) = (Duration::from_millis(25), Duration::from_secs(1));

/// The feeds. Clones share them.
#[derive(Clone)]
pub struct Hub(Arc<Shared>);

struct Shared {
    upstream: Upstream,
    space: Namespace,
    metrics: Arc<ProxyMetrics>,
    topics: Mutex<HashMap<Topic, Vec<Arc<Feed>>>>,
    count: AtomicUsize,
    kept: AtomicIsize,
    /// Where feeds live, whichever client's thread asks for them.
    home: Handle,
}

/// A watch's place at a feed; it is free again when this is dropped.
pub struct Subscription {
    hub: Hub,
    pub feed: Arc<Feed>,
    subscriber: u64,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.hub.leave(&self.feed, self.subscriber);
    }
}

/// Why a member tells a feed nothing more.
enum Heard {
    /// Another member may go on.
    Lost,
    NoLeader,
    /// It does not serve this asker.
    Refused,
    End(End),
}

fn of_status(status: &Status) -> Heard {
    match status.message() {
        "etcdserver: no leader" => Heard::NoLeader,
        _ if refuses(status) => Heard::Refused,
        _ => Heard::Lost,
    }
}

/// True when a watch was ended for who asked for it. The reason is an error as Go prints it.
fn is_about_asker(reason: &str) -> bool {
    ["permission denied", "invalid auth token", "revision of auth store is old", "user name is empty"]
        .iter()
        .any(|e| reason.ends_with(e))
}

impl Hub {
    pub fn new(upstream: Upstream, space: Namespace, metrics: Arc<ProxyMetrics>, home: Handle) -> Self {
        let (topics, count, kept) = (Mutex::default(), AtomicUsize::new(0), AtomicIsize::new(0));
        Self(Arc::new(Shared { upstream, space, metrics, topics, count, kept, home }))
    }

    /// Finds or opens a feed that tells a watch everything from `from` on. `current` is a revision that the members had reached before.
    pub fn join(&self, topic: &Topic, from: i64, current: i64, subscriber: Subscriber) -> Result<Subscription, Status> {
        let mut topics = self.0.topics.lock();
        let feeds = topics.entry(topic.clone()).or_default();
        let feed = match pick(feeds, |logs| choose(logs.iter().copied(), from)) {
            Some(at) => feeds[at].clone(),
            None => {
                if self.0.count.load(Ordering::Relaxed) >= FEEDS {
                    let text = format!(
                        "the proxy has {FEEDS} different watches already, its most: connect to a member, or to another proxy"
                    );
                    return Err(Status::resource_exhausted(text));
                }
                let feed = Arc::new(Feed::new(topic.clone(), from, from > current));
                feeds.push(feed.clone());
                self.count(1);
                feed
            }
        };
        let subscriber = feed.subscribe(subscriber);
        self.0.metrics.watchers_coalescing.add(1.0);
        if feed.subscribers() == 1 {
            self.0.home.spawn(self.clone().run(feed.clone()));
        }
        Ok(Subscription { hub: self.clone(), feed, subscriber })
    }

    /// Whether the watches of this feed's topic come together at another one that has what this one wants next.
    pub fn is_elsewhere(&self, feed: &Arc<Feed>, from: i64) -> bool {
        let topics = self.0.topics.lock();
        let Some(feeds) = topics.get(&feed.topic).filter(|feeds| feeds.len() > 1) else { return false };
        pick(feeds, |logs| home(logs.iter().copied(), from)).is_some_and(|at| !Arc::ptr_eq(&feeds[at], feed))
    }

    fn count(&self, by: isize) {
        self.0.count.fetch_add(by as usize, Ordering::Relaxed);
        self.0.metrics.upstream_watches.add(by as f64);
        self.0.metrics.watchers_coalescing.add(-by as f64);
    }

    fn leave(&self, feed: &Arc<Feed>, subscriber: u64) {
        let mut topics = self.0.topics.lock();
        self.0.metrics.watchers_coalescing.add(-1.0);
        if feed.leave(subscriber) {
            feed.over.cancel();
            self.unlist(&mut topics, feed);
        }
    }

    fn unlist(&self, topics: &mut HashMap<Topic, Vec<Arc<Feed>>>, feed: &Arc<Feed>) {
        let Some(feeds) = topics.get_mut(&feed.topic) else { return };
        let Some(at) = feeds.iter().position(|listed| Arc::ptr_eq(listed, feed)) else { return };
        feeds.remove(at);
        if feeds.is_empty() {
            topics.remove(&feed.topic);
        }
        self.count(-1);
    }

    /// Listens for a feed until nobody needs it or the members have no more to tell.
    async fn run(self, feed: Arc<Feed>) {
        let over = feed.over.clone();
        let end = tokio::select! {
            () = over.cancelled() => None,
            end = self.listen_on(&feed) => Some(end),
        };
        if let Some(end) = end {
            self.unlist(&mut self.0.topics.lock(), &feed);
            feed.end(end);
        }
        self.0.kept.fetch_sub(feed.with_log(FeedLog::bytes) as isize, Ordering::Relaxed);
    }

    async fn listen_on(&self, feed: &Arc<Feed>) -> End {
        let (mut refused, mut leaderless, mut backoff) = (Vec::new(), 0, Backoff::new(PAUSES.0, PAUSES.1));
        loop {
            let Some(asker) = feed.identity(&refused) else { return End::Refused };
            let before = feed.with_log(FeedLog::next);
            match self.listen(feed, &asker).await {
                Heard::End(end) => return end,
                Heard::Refused => refused.push(asker),
                Heard::NoLeader => {
                    leaderless += 1;
                    if leaderless >= self.0.upstream.count() {
                        feed.lose_leader();
                    }
                }
                Heard::Lost => leaderless = 0,
            }
            // Who notify something was well connected.
            if feed.with_log(FeedLog::next) > before {
                backoff.reset();
            }
            tokio::time::sleep(backoff.pause()).await;
        }
    }

    /// One watch at one member, to its end.
    async fn listen(&self, feed: &Arc<Feed>, asker: &Identity) -> Heard {
        let member = self.0.upstream.pick();
        let (requests, stream) = mpsc::channel(4);
        let begin = feed.with_log(FeedLog::next);
        let ask = |request| drop(requests.try_send(pb::WatchRequest { request_union: Some(request) }));
        ask(RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: feed.topic.key.clone(),
            range_end: feed.topic.range_end.clone(),
            start_revision: begin,
            progress_notify: true,
            filters: feed.topic.filters.iter().copied().collect(),
            prev_kv: feed.topic.prev_kv,
            fragment: true,
            ..Default::default()
        }));
        let ask_progress = || ask(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
        let mut request = asker.request(ReceiverStream::new(stream));
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        let opened = WatchClient::new(member.channel()).max_decoding_message_size(usize::MAX).watch(request).await;
        let mut answers = match opened {
            Ok(answers) => answers.into_inner(),
            Err(e) => {
                member.pass_over();
                return of_status(&e);
            }
        };
        let (mut created, mut events, mut again) = (false, Vec::new(), tokio::time::interval(AGAIN));
        loop {
            let answer = tokio::select! {
                answer = answers.message() => answer,
                () = feed.asked.notified(), if created => {
                    ask_progress();
                    continue;
                }
                _ = again.tick(), if created && feed.is_asked() => {
                    ask_progress();
                    continue;
                }
            };
            let mut answer = match answer {
                Ok(Some(answer)) => answer,
                ended => {
                    member.pass_over();
                    return ended.err().map_or(Heard::Lost, |e| of_status(&e));
                }
            };
            events.append(&mut answer.events);
            if answer.canceled {
                return canceled(&answer, begin);
            }
            let header = answer.header.unwrap_or_default();
            if answer.created {
                created = true;
                feed.created(header);
            } else if answer.fragment {
                continue;
            } else if !events.is_empty() {
                self.tell(feed, header, std::mem::take(&mut events));
            } else if feed.reach(header, answer.watch_id < 0) {
                ask_progress();
            }
        }
    }

    fn tell(&self, feed: &Feed, header: pb::ResponseHeader, mut events: Vec<Event>) {
        self.0.space.leave_events(&mut events);
        let count = events.len() as u64;
        let max_kept = ALL_BYTES.min((self.0.upstream.memory_limit() / 2) as isize);
        let room = if self.0.kept.load(Ordering::Relaxed) < max_kept { FEED_BYTES } else { 0 };
        let (told, kept) = feed.tell(header, events, room);
        self.0.kept.fetch_add(kept, Ordering::Relaxed);
        self.0.metrics.events_coalescing.inc_by(count * (told as u64).saturating_sub(1));
    }
}

fn canceled(answer: &pb::WatchResponse, begin: i64) -> Heard {
    match answer.cancel_reason.as_str() {
        _ if answer.compact_revision > 0 => Heard::End(End::Compacted { mark: answer.compact_revision, begin }),
        "" => Heard::Lost,
        reason if is_about_asker(reason) => Heard::Refused,
        reason => Heard::End(End::Canceled(reason.to_owned())),
    }
}

/// Looks at the logs of all feeds at the same moment.
fn pick(feeds: &[Arc<Feed>], choose: impl FnOnce(&[&FeedLog]) -> Option<usize>) -> Option<usize> {
    let locked: Vec<_> = feeds.iter().map(|feed| feed.lock()).collect();
    let logs: Vec<&FeedLog> = locked.iter().map(|state| state.log()).collect();
    choose(&logs)
}
