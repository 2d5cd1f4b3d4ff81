//! Lease questions: only the leader knows how long a lease has left. Asked of any member, answered by the leader.

use super::refusal::Refusal;
use super::{Inner, MAX_MESSAGE};
use crate::lease::LeaseTable;
use crate::node::{LeaderLeaseState, NodeHandle, ProposeError, Renewal};
use crate::types::LeaseId;
use bytes::Bytes;
use quorate_proto::peer::peer_client::PeerClient;
use quorate_proto::peer::{LeaseRenewRequest, LeaseTimeToLiveRequest};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::Channel;

/// Pause before a question is asked again: a new leader is known within an election.
const PAUSE: Duration = Duration::from_millis(50);
/// The TTL in a `LeaseRenewResponse` that stands for [`Renewal::Pending`].
const PENDING_TTL: i64 = -1;

/// Asks the leader, wherever it is. Cheap to clone, usable from any thread with a runtime.
#[derive(Clone)]
pub struct LeaseForwarder {
    inner: Arc<Inner>,
    timeout: Duration,
}

/// The keys attached to a lease, read off the calling thread.
pub(super) async fn keys_of(node: &NodeHandle, id: LeaseId) -> Result<Vec<Bytes>, ProposeError> {
    let store = node.store().clone();
    let read = quorate_http2::admission::run_blocking(move || LeaseTable::keys(&store, id));
    match read.await {
        Ok(Ok(keys)) => Ok(keys),
        Ok(Err(e)) if e.is_too_large() => Err(ProposeError::TooManyKeys),
        Ok(Err(e)) => {
            tracing::error!(error = %e, "cannot read the keys of a lease");
            Err(ProposeError::Stopped)
        }
        Err(_) => Err(ProposeError::Stopped),
    }
}

/// Renews the leases of a forwarded `request` on the leader and returns the TTLs for the response.
pub(super) async fn serve_renewals(node: &NodeHandle, request: &LeaseRenewRequest) -> Result<Vec<i64>, ProposeError> {
    let renewals = node.renew(&request.batch).await?;
    let ttl = |renewal| match renewal {
        Renewal::Full(ttl) => ttl,
        Renewal::Gone => 0,
        Renewal::Pending => PENDING_TTL,
    };
    Ok(renewals.into_iter().map(ttl).collect())
}

/// The destination of one attempt.
enum Leader<'a> {
    Local(&'a NodeHandle),
    Remote(PeerClient<Channel>),
}

impl LeaseForwarder {
    pub(super) fn new(inner: Arc<Inner>, timeout: Duration) -> Self {
        Self { inner, timeout }
    }

    /// Renews the leases `ids` in one request to the leader and returns one result for each.
    ///
    /// # Errors
    /// If no leader responded in time.
    pub async fn renew(&self, ids: &[LeaseId]) -> Result<Vec<Renewal>, ProposeError> {
        self.ask(|leader| self.renew_at(leader, ids)).await
    }

    /// How long a lease has left and, when asked, its keys; `None` when there is no such lease.
    ///
    /// # Errors
    /// When no leader answered in time.
    pub async fn time_to_live(&self, id: LeaseId, keys: bool) -> Result<Option<(LeaderLeaseState, Vec<Bytes>)>, ProposeError> {
        self.ask(|leader| self.time_to_live_at(leader, id, keys)).await
    }

    /// Asks whoever leads until there is an answer or the time is over. A member that led and lost the others says so once they had the time
    /// to elect another: its client can ask them.
    async fn ask<'a, T, F>(&'a self, request: impl Fn(Leader<'a>) -> F) -> Result<T, ProposeError>
    where
        F: Future<Output = Result<T, ProposeError>>,
    {
        let node = self.inner.node.get().ok_or(ProposeError::NoLeader)?;
        let deadline = Instant::now() + self.timeout;
        let (mut led, mut leaderless) = (false, None);
        loop {
            let status = node.status();
            led |= status.is_leader;
            leaderless = leaderless.or(Some(Instant::now())).filter(|_| led && status.leader == 0);
            if leaderless.is_some_and(|since| since.elapsed() >= self.inner.election) {
                return Err(ProposeError::NoLeader);
            }
            let mut leaders = node.leader_changes();
            let another = async { drop(leaders.wait_for(|leader| *leader != status.leader).await) };
            let answered = tokio::select! {
                answered = tokio::time::timeout_at(deadline, async { request(self.leader(node)?).await }) => answered,
                // Whoever led when it was asked may never answer.
                () = another => Ok(Err(ProposeError::LeaderChanged)),
            };
            match answered {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(e @ (ProposeError::Stopped | ProposeError::TooManyKeys))) => return Err(e),
                Ok(Err(e)) if Instant::now() + PAUSE >= deadline => return Err(e),
                Ok(Err(_)) => tokio::time::sleep(PAUSE).await,
                Err(_) => return Err(ProposeError::TimedOut),
            }
        }
    }

    fn leader<'a>(&self, node: &'a NodeHandle) -> Result<Leader<'a>, ProposeError> {
        let status = node.status();
        if status.is_leader {
            return Ok(Leader::Local(node));
        }
        let channel = self.inner.links.load().get(&status.leader).and_then(|l| l.calls()).ok_or(ProposeError::NoLeader)?;
        Ok(Leader::Remote(PeerClient::new(channel).max_decoding_message_size(MAX_MESSAGE)))
    }

    async fn renew_at(&self, leader: Leader<'_>, ids: &[LeaseId]) -> Result<Vec<Renewal>, ProposeError> {
        let mut client = match leader {
            Leader::Local(node) => return node.renew(ids).await,
            Leader::Remote(client) => client,
        };
        let request = LeaseRenewRequest { cluster: self.inner.cluster_id, from: self.inner.member_id, batch: ids.to_vec() };
        let ttls = client.lease_renew(request).await.map_err(refused)?.into_inner().ttls;
        let renewal = |at| match ttls.get(at) {
            Some(&ttl @ 1..) => Renewal::Full(ttl),
            Some(0) => Renewal::Gone,
            _ => Renewal::Pending,
        };
        Ok((0..ids.len()).map(renewal).collect())
    }

    async fn time_to_live_at(
        &self,
        leader: Leader<'_>,
        id: LeaseId,
        keys: bool,
    ) -> Result<Option<(LeaderLeaseState, Vec<Bytes>)>, ProposeError> {
        match leader {
            Leader::Local(node) => {
                let Some(view) = node.lease(id).await? else { return Ok(None) };
                Ok(Some((view, if keys { keys_of(node, id).await? } else { Vec::new() })))
            }
            Leader::Remote(mut client) => {
                let request = LeaseTimeToLiveRequest { cluster: self.inner.cluster_id, from: self.inner.member_id, id, keys };
                let response = client.lease_time_to_live(request).await.map_err(refused)?.into_inner();
                let view = LeaderLeaseState { granted: response.granted_ttl, remaining: response.remaining_ttl };
                Ok(response.found.then_some((view, response.keys)))
            }
        }
    }
}

fn refused(status: Status) -> ProposeError {
    match Refusal::of(&status) {
        Some(Refusal::NotLeader) => ProposeError::NotLeader,
        Some(Refusal::TooManyKeys) => ProposeError::TooManyKeys,
        _ => ProposeError::TimedOut,
    }
}
