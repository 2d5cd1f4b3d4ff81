//! Sends the lease renewals of one identity to the members.
//!
//! Renewals share one `LeaseKeepAlive` stream, which moves to another member if it stalls. An error
//! ends the whole stream, so each affected renewal is then repeated on a stream of its own to find
//! its own result.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, lease_client::LeaseClient};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::{StreamExt, wrappers::ReceiverStream};
use tonic::{Code, Status};

use super::caller::Identity;
use super::upstream::{Member, Upstream};

/// Single-renewal streams that one client stream may have open.
const MAX_FALLBACK_STREAMS: usize = 256;
/// Renewals that may wait to be sent on the shared stream.
const MAX_QUEUED: usize = 4096;
/// The time allowed for a renewal on the shared stream, and again for its fallback.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The time without any response after which renewals move to another member.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

pub type Renewal = Result<LeaseKeepAliveResponse, Status>;
type Waiter = oneshot::Sender<LeaseKeepAliveResponse>;

/// The upstream side of one client stream.
pub struct UpstreamRenewer {
    upstream: Upstream,
    identity: Identity,
    queue: mpsc::Sender<(i64, Waiter)>,
    fallback_streams: Semaphore,
}

impl UpstreamRenewer {
    /// Spawns the task of a shared stream on the current runtime. The task ends with its last renewer.
    pub fn start(upstream: Upstream, identity: Identity) -> Self {
        let (queue, queued) = mpsc::channel(MAX_QUEUED);
        tokio::spawn(
            SharedStream { upstream: upstream.clone(), identity: identity.clone(), queued, waiting: HashMap::new() }.run(),
        );
        Self { upstream, identity, queue, fallback_streams: Semaphore::new(MAX_FALLBACK_STREAMS) }
    }

    /// Returns a renewer that uses the same shared stream and has its own limit on fallback streams.
    pub fn share(&self) -> Self {
        Self {
            upstream: self.upstream.clone(),
            identity: self.identity.clone(),
            queue: self.queue.clone(),
            fallback_streams: Semaphore::new(MAX_FALLBACK_STREAMS),
        }
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Renews the lease `id`. At most one renewal of a lease may be in flight on a shared stream.
    pub async fn renew(&self, id: i64) -> Renewal {
        let shared = async {
            let (waiter, response) = oneshot::channel();
            self.queue.send((id, waiter)).await.ok()?;
            response.await.ok()
        };
        if let Ok(Some(response)) = timeout(RENEWAL_TIMEOUT, shared).await {
            return Ok(response);
        }
        let fallback = async {
            let _permit = self.fallback_streams.acquire().await;
            // Boxed, because this future would otherwise add kilobytes to every renewal in flight.
            Box::pin(self.renew_on_own_stream(id)).await
        };
        timeout(RENEWAL_TIMEOUT, fallback).await.unwrap_or_else(|_| Err(timed_out()))
    }

    /// Tries the members in turn while they are unavailable or stalled.
    async fn renew_on_own_stream(&self, id: i64) -> Renewal {
        let attempt = |member: Arc<Member>| async move {
            let request = self.identity.request(tokio_stream::once(LeaseKeepAliveRequest { id }));
            let mut responses = LeaseClient::new(member.channel()).lease_keep_alive(request).await?.into_inner();
            responses.message().await?.ok_or_else(stream_ended)
        };
        for _ in 1..self.upstream.count() {
            let member = self.upstream.pick();
            match timeout(STALL_TIMEOUT, attempt(member.clone())).await.unwrap_or_else(|_| Err(timed_out())) {
                Err(error) if error.code() == Code::Unavailable => member.pass_over(),
                renewal => return renewal,
            }
        }
        attempt(self.upstream.pick()).await
    }
}

fn timed_out() -> Status {
    Status::unavailable("the members did not renew the lease in time")
}

fn stream_ended() -> Status {
    Status::unavailable("the member ended the stream")
}

struct SharedStream {
    upstream: Upstream,
    identity: Identity,
    queued: mpsc::Receiver<(i64, Waiter)>,
    /// The renewals that were sent and have no response yet.
    waiting: HashMap<i64, Waiter>,
}

enum StreamEnd {
    Idle,
    Stalled,
}

impl SharedStream {
    /// Opens a stream whenever a renewal needs one, until all renewers are dropped.
    async fn run(mut self) {
        loop {
            self.waiting.retain(|_, waiter| !waiter.is_closed());
            if self.waiting.is_empty() {
                let Some((id, waiter)) = self.queued.recv().await else { return };
                self.waiting.insert(id, waiter);
            }
            let member = self.upstream.pick();
            match self.renew_at(&member).await {
                Ok(StreamEnd::Idle) => {}
                Ok(StreamEnd::Stalled) => member.pass_over(),
                Err(error) => {
                    if !matches!(error.code(), Code::PermissionDenied | Code::Unauthenticated) {
                        member.pass_over();
                    }
                    // Dropping a waiter starts the fallback of its renewal.
                    self.waiting.clear();
                }
            }
        }
    }

    /// Sends the waiting renewals to `member` on a new stream, followed by the queued ones.
    async fn renew_at(&mut self, member: &Member) -> Result<StreamEnd, Status> {
        let (requests, later) = mpsc::channel(MAX_QUEUED);
        let ids = tokio_stream::iter(self.waiting.keys().copied().collect::<Vec<_>>()).chain(ReceiverStream::new(later));
        let mut client = LeaseClient::new(member.channel());
        let open = client.lease_keep_alive(self.identity.request(ids.map(|id| LeaseKeepAliveRequest { id })));
        let has_other_members = self.upstream.count() > 1;
        let mut last_progress = Instant::now();
        let mut responses = tokio::select! {
            opened = open => opened?.into_inner(),
            () = sleep_until(last_progress + STALL_TIMEOUT), if has_other_members => return Ok(StreamEnd::Stalled),
        };
        // There is one stream for each authenticated client. An idle one is closed, because it counts
        // against the member's `--max-concurrent-streams`.
        while self.identity.is_anonymous() || !self.waiting.is_empty() || !self.queued.is_empty() {
            let can_stall = has_other_members && !self.waiting.is_empty();
            tokio::select! {
                response = responses.message() => {
                    let response = response?.ok_or_else(stream_ended)?;
                    last_progress = Instant::now();
                    if let Some(waiter) = self.waiting.remove(&response.id) {
                        let _ = waiter.send(response);
                    }
                }
                // Responses are still read while the request channel is full.
                (permit, next) = async { (requests.reserve().await, self.queued.recv().await) } => {
                    let Some((id, waiter)) = next else { break };
                    if self.waiting.is_empty() {
                        last_progress = Instant::now();
                    }
                    self.waiting.insert(id, waiter);
                    permit.map_err(|_| stream_ended())?.send(id);
                }
                () = sleep_until(last_progress + STALL_TIMEOUT), if can_stall => return Ok(StreamEnd::Stalled),
            }
        }
        // Dropping `requests` half-closes the stream. Reading its end avoids a stream reset.
        tokio::spawn(timeout(STALL_TIMEOUT, async move { responses.message().await }));
        Ok(StreamEnd::Idle)
    }
}
