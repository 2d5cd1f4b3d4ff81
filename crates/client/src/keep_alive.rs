//! Keeping a lease alive.
//!
//! In: a lease id. Out: one answer for each renewal, a third of the lease's time apart. A lost connection is replaced, and a member that
//! does not renew in time is left for another, until the lease must have run out by our own clock; after that [`Error::LeaseLost`].
//! A sign-in that went stale is made anew.

use std::time::Duration;

use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};

use crate::client::{Client, STALE};
use crate::error::{Error, Result};
use crate::line::Line;

/// Each member gets this part of what is left of the lease to renew it, while there are others.
const PART: u32 = 3;
/// But never less than this, or nobody far away could.
const LEAST: Duration = Duration::from_millis(500);
/// The limit for the first renewal of a lease that others granted.
const FIRST: Duration = Duration::from_secs(5);

/// One stream of renewals.
#[derive(Debug)]
struct Renewals {
    requests: mpsc::Sender<LeaseKeepAliveRequest>,
    answers: Streaming<LeaseKeepAliveResponse>,
    line: Line,
}

/// An open keep-alive stream for one lease. Made by [`Client::keep_alive`].
#[derive(Debug)]
pub struct KeepAlive {
    client: Client,
    id: i64,
    stream: Option<Renewals>,
    next: Instant,
    /// When the lease is over unless it is renewed; of a lease that others granted it is unknown before the first answer.
    expires: Option<Instant>,
}

impl KeepAlive {
    /// Waits until a renewal is due, renews, and gives the answer. The first one is due at once. Not polling this future is not
    /// renewing.
    pub async fn next(&mut self) -> Result<LeaseKeepAliveResponse> {
        sleep_until(self.next).await;
        let answer = match self.expires {
            Some(expires) => timeout_at(expires, self.renew()).await.map_err(|_| Error::LeaseLost)??,
            None => self.renew().await?,
        };
        if answer.ttl <= 0 {
            return Err(Error::LeaseLost);
        }
        let now = Instant::now();
        let ttl = Duration::from_secs(answer.ttl.unsigned_abs());
        self.next = now + ttl / 3;
        self.expires = Some(now + ttl);
        Ok(answer)
    }

    async fn renew(&mut self) -> Result<LeaseKeepAliveResponse> {
        let mut stale = STALE;
        loop {
            let answer = match self.patience() {
                Some(patience) => timeout(patience, self.ask()).await.unwrap_or(Err(Error::Timeout)),
                None => self.ask().await,
            };
            if let Err(Error::Server { message, .. }) = &answer
                && stale > 0
                && self.client.refreshed(message).await?
            {
                stale -= 1;
                self.stream = None;
                continue;
            }
            match answer {
                Err(error) if passes(&error) => {
                    if let Some(stream) = self.stream.take() {
                        stream.line.pass_over();
                    }
                    sleep(Duration::from_millis(100)).await;
                }
                answer => return answer,
            }
        }
    }

    /// How long to wait for the member at hand; no limit where there is no other.
    fn patience(&self) -> Option<Duration> {
        let part = |expires: Instant| (expires.saturating_duration_since(Instant::now()) / PART).max(LEAST);
        (self.client.endpoints().count() > 1).then(|| self.expires.map_or(FIRST, part))
    }

    async fn ask(&mut self) -> Result<LeaseKeepAliveResponse> {
        let id = self.id;
        let stream = match &mut self.stream {
            Some(stream) => {
                stream.requests.send(LeaseKeepAliveRequest { id }).await.map_err(|_| Error::Closed)?;
                stream
            }
            // The first question goes out with the opening.
            None => self.stream.insert(self.client.keep_alive_stream(id).await?),
        };
        stream.answers.message().await?.ok_or(Error::Closed)
    }
}

/// True for errors that another stream may cure.
fn passes(error: &Error) -> bool {
    let passing = [Code::Unavailable, Code::DeadlineExceeded, Code::Unknown, Code::Cancelled, Code::Internal];
    matches!(error, Error::Closed) || error.code().is_some_and(|code| passing.contains(&code))
}

impl Client {
    /// Prepares to keep a lease alive; nothing is sent before [`KeepAlive::next`] is called.
    pub fn keep_alive(&self, id: i64) -> KeepAlive {
        KeepAlive { client: self.clone(), id, stream: None, next: Instant::now(), expires: None }
    }

    /// The same for a lease that is known to last until `expires` if it is not renewed.
    pub(crate) fn keep_alive_until(&self, id: i64, expires: Instant) -> KeepAlive {
        KeepAlive { expires: Some(expires), ..self.keep_alive(id) }
    }

    /// Renews a lease once. [`Error::LeaseLost`] when there is no such lease.
    pub async fn keep_alive_once(&self, id: i64) -> Result<LeaseKeepAliveResponse> {
        self.keep_alive(id).next().await
    }

    async fn keep_alive_stream(&self, id: i64) -> Result<Renewals> {
        self.open(|line, limits| {
            let (sender, requests) = mpsc::channel(4);
            let queued = sender.try_send(LeaseKeepAliveRequest { id });
            let request = self.dress(Request::new(ReceiverStream::new(requests)));
            async move {
                queued.map_err(|error| Status::internal(error.to_string()))?;
                let answers = LeaseClient::new(line.channel())
                    .max_decoding_message_size(limits.receive)
                    .lease_keep_alive(request)
                    .await?
                    .into_inner();
                Ok(Response::new(Renewals { requests: sender, answers, line }))
            }
        })
        .await
    }
}
