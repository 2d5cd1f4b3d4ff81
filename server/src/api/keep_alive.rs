//! Serves a `LeaseKeepAlive` stream.
//!
//! clientv3 renews all leases of a client on one stream, so a wait for one lease must not delay the
//! others. The requests that have arrived go to the leader as one batch. A renewal that the leader
//! reports as pending is retried separately. All other responses are sent in request order.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::FutureExt;
use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};

use super::{ApiContext, authz::Caller, context::CountingSender};
use crate::{auth::AccessKind, node::Renewal};

/// Leases in one request to the leader.
const MAX_BATCH: usize = 1024;
/// The interval between two attempts at the pending renewals of a stream.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

struct KeepAliveStream {
    ctx: Arc<ApiContext>,
    caller: Caller,
    out: CountingSender<LeaseKeepAliveResponse>,
    /// The number of requests without a response, by lease; clientv3 repeats a request every 500 ms.
    /// Only a lease that exists or is being granted can be pending, which bounds this map.
    pending: BTreeMap<i64, usize>,
    retry_at: Instant,
}

/// Responds to each request until the client half-closes the stream and no renewal is pending.
pub(super) async fn keep_alive(
    ctx: Arc<ApiContext>,
    caller: Caller,
    mut requests: Streaming<LeaseKeepAliveRequest>,
    out: CountingSender<LeaseKeepAliveResponse>,
) -> Result<(), Status> {
    // The HTTP/2 layer ends gRPC streams at shutdown, but it cannot recognize a JSON stream.
    let mut serving = ctx.context.serving.clone();
    let mut shutdown = std::pin::pin!(async move {
        if serving.wait_for(|is_serving| !is_serving).await.is_err() {
            std::future::pending::<()>().await;
        }
    });
    let mut stream = KeepAliveStream { ctx, caller, out, pending: BTreeMap::new(), retry_at: Instant::now() };
    let (mut ids, mut is_open) = (Vec::new(), true);
    while is_open || !stream.pending.is_empty() {
        let retry_at = stream.retry_at;
        tokio::select! {
            first = requests.message(), if is_open => {
                ids.clear();
                let read = stream.read_batch(first, &mut requests, &mut ids).await;
                // The requests before an invalid one still get their responses.
                stream.renew(&ids, Attempt::First).await?;
                is_open = read?;
            }
            () = async { sleep_until(retry_at).await }, if !stream.pending.is_empty() => stream.retry_pending().await?,
            () = &mut shutdown => return Err(super::status::ApiError::Stopped.into()),
        }
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    Retry,
}

impl KeepAliveStream {
    /// Authorizes `first` and the requests that have arrived after it, and appends their lease IDs
    /// to `ids`. Returns false if the client has half-closed the stream.
    async fn read_batch(
        &mut self,
        first: Result<Option<LeaseKeepAliveRequest>, Status>,
        requests: &mut Streaming<LeaseKeepAliveRequest>,
        ids: &mut Vec<i64>,
    ) -> Result<bool, Status> {
        let mut next = Some(first);
        while let Some(message) = next {
            let Some(request) = message.map_err(|error| self.ctx.refused_message("lease-keepalive", error))? else {
                return Ok(false);
            };
            self.out.received();
            // A renewal keeps the attached keys alive, so it requires write permission on them.
            self.ctx.authorize_lease_keys(&self.caller, AccessKind::Write, &[request.id]).await?;
            ids.push(request.id);
            next = if ids.len() < MAX_BATCH { requests.message().now_or_never() } else { None };
        }
        Ok(true)
    }

    /// Renews `ids`, sends the responses that are decided and records the others as pending.
    async fn renew(&mut self, ids: &[i64], attempt: Attempt) -> Result<(), Status> {
        if ids.is_empty() {
            return Ok(());
        }
        // Taken first: the header's revision must not be newer than the renewal.
        let header = Some(self.ctx.header_now());
        let renewals = self.ctx.context.leases.renew(ids).await?;
        let new_requests = usize::from(attempt == Attempt::First);
        for (&id, renewal) in ids.iter().zip(renewals) {
            let ttl = match renewal {
                Renewal::Full(ttl) => ttl,
                Renewal::Gone => 0,
                Renewal::Pending => {
                    if self.pending.is_empty() {
                        self.retry_at = Instant::now() + RETRY_INTERVAL;
                    }
                    *self.pending.entry(id).or_default() += new_requests;
                    continue;
                }
            };
            for _ in 0..new_requests + self.pending.remove(&id).unwrap_or(0) {
                self.out.send(LeaseKeepAliveResponse { header, id, ttl }).await;
            }
        }
        Ok(())
    }

    /// Retries all pending renewals. There is no timeout, because an error would also end the
    /// renewals of the other leases on the stream.
    async fn retry_pending(&mut self) -> Result<(), Status> {
        let ids: Vec<_> = self.pending.keys().copied().collect();
        for batch in ids.chunks(MAX_BATCH) {
            self.renew(batch, Attempt::Retry).await?;
        }
        self.retry_at = Instant::now() + RETRY_INTERVAL;
        Ok(())
    }
}
