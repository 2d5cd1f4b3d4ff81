//! The members, as the proxy's services reach them: one HTTP/2 connection each, calls in turn.
//!
//! In: calls as gRPC has them. Out: their answers, untouched.
//! Invariant: a call goes to another member only when it cannot have had an effect: no connection came about, or it reads.

use std::convert::Infallible;
use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use parking_lot::Mutex;
use quorate_http2::Charge;
use quorate_http2::admission::{self, MAX_SMALL_WRITE_BYTES, MAX_WRITE_WAIT};
use quorate_proto::etcdserverpb::{self as pb, cluster_client::ClusterClient};
use quorate_proto::methods::ENDLESS;
use tokio::runtime::Handle;
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tower::{Service, ServiceExt};

use crate::net::{Address, ClientTls, Http2, MemoryAccount, TlsDialer, TlsSettings};

/// How long a member that could not serve is passed over while others are left.
const AVOID: Duration = Duration::from_millis(500);
/// How long a write waits for a member that can be reached, and how often it looks for one.
const WAIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);
/// How often a silent connection with open calls is pinged where nothing is said.
const KEEP_ALIVE: Duration = Duration::from_secs(30);

/// Calls that change nothing, so that another member may be asked when one cannot answer.
const READS: [&str; 7] = [
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.Lease/LeaseTimeToLive",
    "/etcdserverpb.Lease/LeaseLeases",
    "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Auth/AuthStatus",
    "/etcdserverpb.Auth/UserGet",
];

/// Calls with a stream of responses.
const STREAMED: [&str; 7] = [
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.Maintenance/Snapshot",
    "/grpc.health.v1.Health/Watch",
    "/v3electionpb.Election/Observe",
    "/quorate.backup.v1.Backup/Deltas",
    "/quorate.insight.v1.Insight/Activity",
    "/quorate.insight.v1.Insight/Usage",
];

/// How members are reached.
#[derive(Clone, Debug, Default)]
pub struct Dialing {
    /// None: endpoints without a scheme are spoken to in the clear.
    pub tls: Option<TlsSettings>,
    /// Zero for the proxy's own.
    pub keep_alive: Duration,
    pub keep_alive_timeout: Duration,
    pub while_idle: bool,
    /// Largest request, and largest answer, in bytes.
    pub max_send_bytes: usize,
    pub max_receive_bytes: usize,
}

/// One member's endpoint and the connection to it, which is made when it is first used.
pub struct Member {
    pub endpoint: String,
    channel: Channel,
    avoid_until: Mutex<Option<Instant>>,
}

impl Member {
    /// For calls whose requests are streams.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Later calls go elsewhere for a while, if there is an elsewhere.
    pub fn pass_over(&self) {
        *self.avoid_until.lock() = Some(Instant::now() + AVOID);
    }
}

/// All members. Clones share them.
#[derive(Clone)]
pub struct Upstream(Arc<Shared>);

struct Shared {
    members: ArcSwap<Vec<Arc<Member>>>,
    turn: AtomicUsize,
    dialing: Dialing,
    memory: Arc<MemoryAccount>,
    /// Where the connections live.
    home: Handle,
}

impl Upstream {
    /// Checks the endpoints and what TLS needs; connects to nobody yet.
    pub fn new(endpoints: &[String], dialing: Dialing, memory: Arc<MemoryAccount>, home: Handle) -> Result<Self, String> {
        let shared = Shared { members: ArcSwap::default(), turn: AtomicUsize::new(0), dialing, memory, home };
        let upstream = Self(Arc::new(shared));
        upstream.lead_to(endpoints)?;
        Ok(upstream)
    }

    pub fn endpoints(&self) -> Vec<String> {
        self.0.members.load().iter().map(|member| member.endpoint.clone()).collect()
    }

    /// Calls go to these from now on; connections that there are stay. True when that is a change.
    pub fn lead_to(&self, endpoints: &[String]) -> Result<bool, String> {
        let before = self.0.members.load_full();
        let of = |endpoint: &String| match before.iter().find(|member| member.endpoint == *endpoint) {
            Some(member) => Ok(member.clone()),
            None => self.member(endpoint).map(Arc::new),
        };
        let members: Vec<_> = endpoints.iter().map(of).collect::<Result<_, _>>()?;
        if members.is_empty() {
            return Err("at least one endpoint is required".to_owned());
        }
        let changed = before.len() != members.len() || !members.iter().all(|member| before.iter().any(|b| Arc::ptr_eq(b, member)));
        self.0.members.store(Arc::new(members));
        Ok(changed)
    }

    fn member(&self, endpoint: &str) -> Result<Member, String> {
        let dialing = &self.0.dialing;
        let scheme = if dialing.tls.is_some() { "https" } else { "http" };
        let url = if endpoint.contains("://") { endpoint.to_owned() } else { format!("{scheme}://{endpoint}") };
        let address = Address::parse(url.trim_end_matches('/')).map_err(|e| e.to_string())?;
        let tls = match address.tls {
            true => Some(ClientTls::load(dialing.tls.clone().unwrap_or_default()).map_err(|e| e.to_string())?),
            false => None,
        };
        let dialer = TlsDialer::new(&address, tls, Arc::default()).map_err(|e| e.to_string())?;
        let dial = tower::service_fn(move |_: http::Uri| {
            let dialer = dialer.clone();
            async move { dialer.dial().await.map_err(|e| Unreached(e.to_string())) }
        });
        // The dialer knows where to go and how to speak TLS; this only names the member.
        let authority = url.split_once("://").map_or("", |(_, rest)| rest).split('/').next().filter(|_| !url.starts_with("unix"));
        let named = Endpoint::from_shared(format!("http://{}", authority.unwrap_or("localhost")))
            .map_err(|e| format!("{endpoint}: {e}"))?;
        // The account bounds the buffered responses. A smaller window would let slow clients use it up.
        let connection_window = i32::MAX.unsigned_abs();
        let named = named
            .initial_stream_window_size(self.stream_window())
            .initial_connection_window_size(connection_window)
            .http2_keep_alive_interval(Some(dialing.keep_alive).filter(|every| !every.is_zero()).unwrap_or(KEEP_ALIVE))
            .keep_alive_timeout(dialing.keep_alive_timeout)
            .keep_alive_while_idle(dialing.while_idle);
        let _home = self.0.home.enter();
        Ok(Member {
            endpoint: endpoint.to_owned(),
            channel: named.connect_with_connector_lazy(dial),
            avoid_until: Mutex::default(),
        })
    }

    /// The next member in turn, but not one that just failed while there are others.
    pub fn pick(&self) -> Arc<Member> {
        let members = self.0.members.load();
        let (turn, now) = (self.0.turn.fetch_add(1, Ordering::Relaxed), Instant::now());
        let at = |step: usize| &members[turn.wrapping_add(step) % members.len()];
        let usable = |step: &usize| at(*step).avoid_until.lock().is_none_or(|until| until <= now);
        at((0..members.len()).find(usable).unwrap_or(0)).clone()
    }

    pub fn max_receive_bytes(&self) -> usize {
        self.0.dialing.max_receive_bytes
    }

    /// Returns the size of the clients' memory account.
    pub fn memory_limit(&self) -> usize {
        self.0.memory.limit()
    }

    fn stream_window(&self) -> u32 {
        Http2::default().with_window_for(&self.0.memory).stream_window
    }

    pub fn count(&self) -> usize {
        self.0.members.load().len()
    }

    /// Sends a call whose request is one message, to the next member when one cannot be reached.
    async fn send(self, request: http::Request<Body>) -> Result<http::Response<Body>, Status> {
        let (mut parts, body) = request.into_parts();
        parts.headers.remove(http::header::HOST);
        let message = Limited::new(body, self.0.dialing.max_send_bytes + FRAME).collect().await;
        let message = message.map_err(|e| unread(&*e, self.0.dialing.max_send_bytes))?.to_bytes();
        let mut charge = Charge::current();
        charge.set(message.len());
        let is_streamed = STREAMED.contains(&parts.uri.path());
        if self.count() > 1 {
            parts.headers.insert(quorate_proto::FAILOVER_HEADER, http::HeaderValue::from_static("true"));
        }
        let window = self.stream_window() as usize;
        let max_response_bytes = self.memory_limit();
        // An endless call waits for other clients, so it must hold no permit and stay cancellable.
        let response = if message.len() <= MAX_SMALL_WRITE_BYTES || ENDLESS.contains(&parts.uri.path()) {
            self.send_message(parts, message).await?
        } else {
            let sent = admission::run_write(message.len(), MAX_WRITE_WAIT, self.send_message(parts, message)).await;
            sent.ok().flatten().ok_or_else(|| Status::unavailable("etcdserver: request timed out"))??
        };
        // A stream buffers its window while the client does not read. Any other response is decoded
        // whole and encoded again.
        charge.set(if is_streamed { window } else { 0 });
        let charge_data = move |frame: http_body::Frame<bytes::Bytes>| {
            if let Some(data) = frame.data_ref().filter(|_| !is_streamed) {
                charge.set(charge.bytes() + 2 * data.len());
            }
            frame
        };
        let limit = if is_streamed { usize::MAX } else { max_response_bytes };
        Ok(response.map(|body| Body::new(Limited::new(body, limit).map_frame(charge_data).map_err(move |e| unreceived(e, limit)))))
    }

    async fn send_message(self, parts: http::request::Parts, message: bytes::Bytes) -> Result<http::Response<Body>, Status> {
        let reads = READS.contains(&parts.uri.path());
        // One more than there are members: a connection may have ended just before.
        let (mut attempts, began) = (self.count() + 1, Instant::now());
        let mut was_rejected = false;
        loop {
            attempts -= 1;
            let member = self.pick();
            let attempt = http::Request::from_parts(parts.clone(), Body::new(Full::new(message.clone())));
            let answer = match member.channel().ready().await {
                Ok(channel) => channel.call(attempt).await,
                Err(e) => Err(e),
            };
            let unavailable = answer
                .as_ref()
                .ok()
                .and_then(|response| Status::from_header_map(response.headers()))
                .filter(|status| status.code() == tonic::Code::Unavailable);
            let is_rejected = unavailable.as_ref().is_some_and(|status| status.message() == quorate_proto::NOT_SERVING_MESSAGE);
            let elsewhere = match &answer {
                Ok(_) => is_rejected || (reads && unavailable.is_some()),
                Err(e) => reads || unsent(e),
            };
            if elsewhere {
                member.pass_over();
            }
            // Clients repeat reads by themselves, and no writes: those wait for a member, as long as none can have had one.
            // A rejected read waits too, because all members can reject calls during an election.
            was_rejected |= is_rejected;
            let waits = elsewhere && (!reads || was_rejected) && began.elapsed() < WAIT;
            if waits && attempts == 0 {
                attempts = 1;
                tokio::time::sleep(PAUSE).await;
            } else if !elsewhere || attempts == 0 {
                return answer.map_err(|e| status(&e, &member.endpoint));
            }
        }
    }

    /// The clients' URLs of the members that vote, as a member lists them.
    async fn listed(&self) -> Result<Vec<String>, Status> {
        let answer =
            ClusterClient::new(self.clone()).member_list(Request::new(pb::MemberListRequest { linearizable: true })).await?;
        let members = answer.into_inner().members.into_iter().filter(|member| !member.name.is_empty() && !member.is_learner);
        Ok(members.flat_map(|member| member.client_urls).collect())
    }

    /// Follows the cluster's list of members (`--endpoints-auto-sync-interval`).
    pub async fn follow(self, every: Duration) {
        loop {
            tokio::time::sleep(every).await;
            let changed = match self.listed().await {
                Ok(urls) if urls.is_empty() => continue,
                Ok(urls) => self.lead_to(&urls),
                Err(e) => Err(e.message().to_owned()),
            };
            match changed {
                Ok(true) => tracing::info!(endpoints = ?self.endpoints(), "the members' endpoints changed"),
                Ok(false) => {}
                Err(e) => tracing::warn!(error = e, "cannot follow the list of members"),
            }
        }
    }
}

/// What gRPC puts before a message.
const FRAME: usize = 5;

fn unread(e: &(dyn Error + 'static), limit: usize) -> Status {
    match e.is::<LengthLimitError>() {
        true => Status::resource_exhausted(format!("trying to send message larger than max ({limit})")),
        false => chain(e).find_map(|e| e.downcast_ref::<Status>()).cloned().unwrap_or_else(|| Status::cancelled(e.to_string())),
    }
}

/// Returns the status for a response that failed or exceeded `limit`.
fn unreceived(error: Box<dyn Error + Send + Sync>, limit: usize) -> Status {
    if !error.is::<LengthLimitError>() {
        // tonic maps a reset stream to `Cancelled`, after which clientv3 would repeat an executed write.
        let status = Status::from_error(error);
        let is_retried = matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded);
        return if is_retried { Status::unavailable(status.message()) } else { status };
    }
    Status::resource_exhausted(format!(
        "the request was executed, but its response is larger than {limit} bytes; request fewer keys, or raise the proxy's --memory-limit"
    ))
}

/// Marks failures that come before anything is sent.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Unreached(String);

/// The errors behind one, itself first.
fn chain<'a>(e: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(e), |e| (*e).source())
}

fn unsent(e: &(dyn Error + 'static)) -> bool {
    chain(e).any(|e| e.is::<Unreached>() || e.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled))
}

/// What a client is told of a member that did not answer.
fn status(e: &(dyn Error + 'static), endpoint: &str) -> Status {
    let innermost = chain(e).last().map_or_else(String::new, ToString::to_string);
    Status::unavailable(format!("the proxy's connection to {endpoint}: {innermost}"))
}

type Answering<E> = Pin<Box<dyn Future<Output = Result<http::Response<Body>, E>> + Send>>;

impl Service<http::Request<Body>> for Upstream {
    type Response = http::Response<Body>;
    type Error = Status;
    type Future = Answering<Status>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}

/// Passes calls on that the proxy has no part in, as bytes.
#[derive(Clone)]
pub struct PassThrough(pub Upstream);

impl Service<http::Request<axum::body::Body>> for PassThrough {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Answering<Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<axum::body::Body>) -> Self::Future {
        let sent = self.0.clone().send(request.map(Body::new));
        Box::pin(async move { Ok(sent.await.unwrap_or_else(Status::into_http)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_response_gets_no_code_that_clientv3_retries_for_a_write() {
        for status in [Status::cancelled("stream reset"), Status::deadline_exceeded("timeout")] {
            assert_eq!(unreceived(status.into(), 0).code(), Code::Unavailable);
        }
    }
}
