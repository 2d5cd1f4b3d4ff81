//! Replay: revisions of the source happen at the destination, one transaction each, several on their way at a time.
//!
//! Invariant: what is confirmed has the revision there that it has at the source. Each transaction holds its turn by itself (see
//! [`super::revision`]), so an answer that was lost, or a second command that does the same, changes nothing.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_client::proto::etcdserverpb::{LeaseRevokeRequest, RangeRequest, TxnRequest, TxnResponse};
use quorate_client::{Client, Error};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::revision::{self, Change, Mark};
use super::{START_AGAIN, cluster, oversized, standby};
use crate::failure::{self, CommandResult};

/// Transactions on their way at a time.
const WINDOW: usize = 64;
/// Keys to read at a time.
const PAGE: i64 = 10_000;
/// Pause before a transaction is sent again.
const PAUSE: Duration = Duration::from_millis(50);
/// How often one is sent that is always refused.
const REFUSALS: u32 = 20;
/// Larger transactions are not tried as plain requests.
const MAX_PLAIN_BYTES: usize = 1 << 20;

struct Sent {
    revision: i64,
    txn: TxnRequest,
    answer: JoinHandle<Result<TxnResponse, Error>>,
}

/// The destination's side of the way.
pub struct Replay {
    to: Client,
    most: usize,
    /// The newest revision that is known to be there.
    pub confirmed: i64,
    mark: Mark,
    sent: VecDeque<Sent>,
}

impl Replay {
    /// Goes on from a revision at which both are the same. The destination takes `most` operations in a transaction.
    pub fn new(to: Client, most: usize, confirmed: i64) -> Self {
        Self { to, most, confirmed, mark: None, sent: VecDeque::new() }
    }

    /// The newest revision that was sent.
    pub fn reached(&self) -> i64 {
        self.sent.back().map_or(self.confirmed, |sent| sent.revision)
    }

    /// Sends a revision, whose changes are in order. Waits while many are on their way. Returns the lease that it
    /// revoked to replay the revision, if any.
    pub async fn send(&mut self, changes: &[Change]) -> CommandResult<Option<i64>> {
        let revision = changes[0].pair.mod_revision;
        if revision != self.reached() + 1 {
            let text = format!("revision {revision} came after {}: the source does not have every revision", self.reached());
            return Err(failure::error(text));
        }
        if self.mark.is_none() {
            // Nothing tells whether the one before has happened.
            self.settle().await?;
        }
        let mut operations = revision::operations(changes);
        let before = std::mem::replace(&mut self.mark, revision::mark(changes));
        if operations.len() > self.most && changes.iter().filter(|change| change.delete).count() > 1 {
            self.settle().await?;
            if let Some(id) = oversized::ended_lease(&self.to, changes).await? {
                self.revoke(revision, id).await?;
                return Ok(Some(id));
            }
            operations = revision::operations_by_range(changes, self.neighbours(changes).await?);
        }
        let txn = revision::transaction(changes, operations, &before, self.most);
        if txn.encoded_len() > MAX_PLAIN_BYTES {
            self.settle().await?;
            self.send_oversized(revision, txn).await?;
            return Ok(None);
        }
        self.begin(revision, txn);
        while self.sent.len() >= WINDOW || self.sent.front().is_some_and(|sent| sent.answer.is_finished()) {
            self.confirm().await?;
        }
        Ok(None)
    }

    async fn revoke(&mut self, revision: i64, id: i64) -> CommandResult {
        self.send_alone(revision, async |leader| {
            let response = leader.timeout(None).lease_revoke(LeaseRevokeRequest { id }).await?;
            Ok((true, response.header.map_or(0, |header| header.revision)))
        })
        .await
    }

    async fn send_oversized(&mut self, revision: i64, mut txn: TxnRequest) -> CommandResult {
        oversized::omit_unchanged_values(&self.to, &mut txn).await?;
        self.send_alone(revision, async |leader| oversized::send(leader, &txn).await).await
    }

    /// Replays the revision after the confirmed one through `write`, which returns whether it was applied, and the
    /// destination's revision.
    async fn send_alone(&mut self, revision: i64, write: impl AsyncFn(&Client) -> Result<(bool, i64), Error>) -> CommandResult {
        // An earlier attempt or another command may have applied it.
        while cluster::revision(&self.to).await? < revision {
            match write(&cluster::leader(&self.to).await?).await {
                Ok((true, there)) if there == revision => break,
                Ok((false, there)) if there >= revision => break,
                Ok(_) => return Err(foreign(&self.to, revision).await),
                Err(error) if cluster::passes(&error) || error.is_etcd("not leader") => sleep(PAUSE).await,
                Err(_) if cluster::revision(&self.to).await? >= revision => break,
                Err(error) => {
                    let advice = "give it the source's --quota-backend-bytes, --max-request-bytes and --max-txn-ops, or a larger --memory-limit, and run this command again";
                    return Err(failure::error(format!("the destination refuses revision {revision}: {error}; {advice}")));
                }
            }
        }
        self.confirmed = revision;
        Ok(())
    }

    /// Waits until all that was sent is there.
    pub async fn settle(&mut self) -> CommandResult {
        while !self.sent.is_empty() {
            self.confirm().await?;
        }
        Ok(())
    }

    /// Sees the oldest transaction through.
    async fn confirm(&mut self) -> CommandResult {
        let mut refusals = 0;
        while let Some(Sent { revision, txn, answer }) = self.sent.pop_front() {
            match answer.await.map_err(failure::error)? {
                Ok(answer) => {
                    let there = answer.header.map_or(0, |header| header.revision);
                    if answer.succeeded && there != revision {
                        return Err(foreign(&self.to, revision).await);
                    }
                    // It happened before, and the answer was lost, or another command did it.
                    if answer.succeeded || there >= revision {
                        self.confirmed = revision;
                        return Ok(());
                    }
                    // It came before its turn.
                    refusals += 1;
                    if refusals == REFUSALS {
                        return Err(foreign(&self.to, revision).await);
                    }
                }
                Err(error) if cluster::passes(&error) => {
                    sleep(PAUSE).await;
                    if cluster::revision(&self.to).await? >= revision {
                        self.confirmed = revision;
                        return Ok(());
                    }
                }
                // The destination's limits are lower than the source's, or its rules are stricter.
                Err(_) => {
                    let later = self.withdraw().await?;
                    self.send_oversized(revision, txn).await?;
                    later.into_iter().for_each(|(revision, txn)| self.begin(revision, txn));
                    return Ok(());
                }
            }
            let later = self.withdraw().await?;
            [(revision, txn)].into_iter().chain(later).for_each(|(revision, txn)| self.begin(revision, txn));
        }
        Ok(())
    }

    /// Waits for the responses to the transactions in flight and returns those, to be sent again. None of them can have
    /// been applied before its predecessor.
    async fn withdraw(&mut self) -> CommandResult<Vec<(i64, TxnRequest)>> {
        let mut later = Vec::new();
        for Sent { revision, txn, answer } in std::mem::take(&mut self.sent) {
            let _ = answer.await.map_err(failure::error)?;
            later.push((revision, txn));
        }
        Ok(later)
    }

    fn begin(&mut self, revision: i64, txn: TxnRequest) {
        let (to, request) = (self.to.clone(), txn.clone());
        self.sent.push_back(Sent { revision, txn, answer: tokio::spawn(async move { to.txn(request).await }) });
    }

    /// The destination's keys from the first that is deleted to the last.
    async fn neighbours(&self, changes: &[Change]) -> CommandResult<BTreeSet<Bytes>> {
        let deleted = || changes.iter().filter(|change| change.delete).map(|change| &change.pair.key);
        let (Some(first), Some(last)) = (deleted().min(), deleted().max()) else { return Ok(BTreeSet::new()) };
        let (mut key, range_end) = (first.clone(), Bytes::from([last, &b"\0"[..]].concat()));
        let mut live = BTreeSet::new();
        loop {
            let page = RangeRequest { key, range_end: range_end.clone(), limit: PAGE, keys_only: true, ..RangeRequest::default() };
            let answer = cluster::answered(async || self.to.range(page.clone()).await).await?;
            for pair in &answer.kvs {
                live.insert(pair.decode().map_err(failure::error)?.key);
            }
            match live.last().filter(|_| answer.more) {
                Some(newest) => key = [newest, &b"\0"[..]].concat().into(),
                None => return Ok(live),
            }
        }
    }
}

/// Returns the error for a write that is not the source's, and records it for a later failover.
pub async fn foreign(to: &Client, revision: i64) -> failure::CommandError {
    let defect = format!("something else wrote to it at about revision {revision}");
    // The difference matters more than a failure to record it.
    let _ = standby::record(to, &defect).await;
    failure::error(format!("the destination no longer matches the source: {defect}; {START_AGAIN}"))
}
