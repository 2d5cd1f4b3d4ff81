//! A client that repeatedly writes thousands of keys and deletes them with one request.
//!
//! The rounds alternate between `DeleteRange`, a deletion in a transaction and a lease revocation.
//! The keys are key groups, so the model checks the responses, the events and all concurrent reads.

use crate::group_client::GroupClient;
use crate::history::Pages;
use crate::key_groups::{GROUP_SIZE, PREFIX, PREFIX_END, PointRead, group_key};
use crate::traffic::{Shared, lease_id, value};
use quorate_proto::entry::command::Op;
use quorate_proto::entry::{self, Compact, DeleteRange, LeaseGrant, LeaseRevoke, Put, Txn, op};
use sim::ops::Response;
use sim::rng::Rng;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The client number of these operations in the history.
pub const CLIENT: usize = usize::MAX - 1;
/// The server takes its large-write paths for a revision with more events than this.
pub const LARGE_WRITE_KEYS: usize = 16_384;
const MIN_LARGE_GROUPS: u64 = (LARGE_WRITE_KEYS / GROUP_SIZE + 1) as u64;
pub const MAX_GROUPS: u64 = 200;
/// Seconds. The lease must outlast a round, because the client does not renew it.
const LEASE_TTL: i64 = 3600;
const WRITE_TIMEOUT: Duration = Duration::from_secs(4);
const DELETION_TIMEOUT: Duration = Duration::from_secs(15);
/// Bounds the last round if the cluster does not recover.
const MAX_FAILURES_AFTER_STOP: u32 = 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    DeleteRange,
    Txn,
    LeaseRevoke,
}

const METHODS: [Method; 3] = [Method::DeleteRange, Method::Txn, Method::LeaseRevoke];

pub struct Deleter {
    client: GroupClient,
    failures_after_stop: u32,
}

impl Deleter {
    pub fn new(shared: Arc<Shared>, rng: Rng) -> Self {
        Self { client: GroupClient::new(shared, CLIENT, rng), failures_after_stop: 0 }
    }

    /// Runs rounds until the run stops, and completes the round in progress. The first round of
    /// each method is large, so even the shortest run has a large deletion.
    pub async fn run(mut self) {
        let first_method = self.client.rng.below(METHODS.len() as u64) as usize;
        for round in 0.. {
            let rng = &mut self.client.rng;
            let is_large = round < METHODS.len() || rng.chance(50);
            let groups = if is_large { rng.between(MIN_LARGE_GROUPS, MAX_GROUPS) } else { rng.between(10, MIN_LARGE_GROUPS - 1) };
            let began = Instant::now();
            self.run_round(METHODS[(first_method + round) % METHODS.len()], groups).await;
            // Resting as long as the round took leaves a slow machine time for the other clients.
            let resume_at = Instant::now() + began.elapsed().clamp(Duration::from_secs(2), Duration::from_secs(20));
            while Instant::now() < resume_at && !self.is_stopping() {
                sleep(Duration::from_millis(100)).await;
            }
            if self.is_stopping() {
                return;
            }
        }
    }

    fn is_stopping(&self) -> bool {
        self.client.shared.stop.load(Ordering::Relaxed)
    }

    /// Writes `groups` groups, overwrites some and deletes all. Returns `None` if it gave up.
    async fn run_round(&mut self, method: Method, groups: u64) -> Option<()> {
        let mut lease = 0;
        if method == Method::LeaseRevoke {
            let grant = |name: &str| Op::LeaseGrant(LeaseGrant { id: lease_id(name), ttl: LEASE_TTL });
            if let (Op::LeaseGrant(granted), _) = self.send_until_answered(grant, WRITE_TIMEOUT).await? {
                lease = granted.id;
            }
        }
        let overwritten: Vec<u64> = (0..groups / 4).map(|_| self.client.rng.below(groups)).collect();
        for group in (0..groups).chain(overwritten) {
            let put = |name: &str| Op::Put(Put { key: group_key(group), value: value(name, 0), lease, ..Default::default() });
            self.send_until_answered(put, WRITE_TIMEOUT).await?;
        }
        let range = DeleteRange { key: PREFIX.into(), range_end: PREFIX_END.into(), prev_kv: self.client.rng.chance(25) };
        let deletion = match method {
            Method::DeleteRange => Op::DeleteRange(range),
            Method::Txn => Op::Txn(Txn { success: vec![entry::Op { op: Some(op::Op::DeleteRange(range)) }], ..Default::default() }),
            Method::LeaseRevoke => Op::LeaseRevoke(LeaseRevoke { ids: vec![lease] }),
        };
        self.client.shared.is_deleting.store(true, Ordering::Relaxed);
        let deleted = self.send_until_answered(|_| deletion.clone(), DELETION_TIMEOUT).await;
        self.client.shared.is_deleting.store(false, Ordering::Relaxed);
        let (_, revision) = deleted?;
        if self.client.rng.chance(50) {
            self.compact_after(revision).await;
        }
        Some(())
    }

    /// Compacts at `deleted_at` or at the newest revision. Waits until an observer has recorded the
    /// deletion, because an earlier compaction could leave a gap in the history.
    async fn compact_after(&mut self, deleted_at: i64) {
        let shared = self.client.shared.clone();
        let deadline = Instant::now() + DELETION_TIMEOUT;
        while shared.book.with(|pages| pages.history.head()) < deleted_at || !shared.can_compact.load(Ordering::Relaxed) {
            if Instant::now() > deadline {
                return;
            }
            sleep(Duration::from_millis(5)).await;
        }
        let head = shared.book.with(|pages| pages.history.head());
        let revision = if deleted_at > 0 && self.client.rng.chance(50) { deleted_at } else { head };
        self.client.send(|_| Op::Compact(Compact { revision }), PointRead::EveryKey, WRITE_TIMEOUT).await;
    }

    /// Sends a new operation until one gets a response. Returns that operation and the response's
    /// revision, which is 0 for an error.
    async fn send_until_answered(&mut self, make: impl Fn(&str) -> Op, timeout: Duration) -> Option<(Op, i64)> {
        while self.failures_after_stop < MAX_FAILURES_AFTER_STOP {
            if let (op, Response::Answer(answer)) = self.client.send(&make, PointRead::EveryKey, timeout).await {
                return Some((op, answer.revision));
            }
            self.failures_after_stop += u32::from(self.is_stopping());
            sleep(Duration::from_millis(200)).await;
        }
        None
    }
}

/// Returns a violation for each acknowledged revocation whose lease still has keys at the revision
/// of the response. The model does not check this, because a revocation reports no count.
pub fn check_revocations(pages: &Pages) -> Vec<String> {
    let mut violations = Vec::new();
    for (number, operation) in pages.operations.iter().enumerate() {
        if let (Op::LeaseRevoke(revoke), Response::Answer(answer)) = (&operation.op, &operation.told)
            && answer.result.is_ok()
            && let Some(pair) = pages.history.pairs(answer.revision, |_| true).iter().find(|pair| revoke.ids.contains(&pair.lease))
        {
            violations.push(format!(
                "operation {number} revoked lease {} at revision {}, but its key {:?} still exists at that revision",
                pair.lease, answer.revision, pair.key
            ));
        }
    }
    violations
}
