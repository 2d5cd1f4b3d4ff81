//! The heavy operations. Each can be repeated after an unknown outcome.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, future, stream};
use quorate_client::proto::etcdserverpb::{self as pb, request_op::Request};
use quorate_client::{Client, Error, SnapshotFormat, prefix_end};
use rand::rngs::StdRng;
use rand::{Rng, RngExt};

use super::cluster::{Cluster, MEMBERS, retry, wait_until};

const PUTS_PER_TXN: usize = 125;
const SMALL_VALUE_BYTES: usize = 200;
const KEYS_PER_LEASE: usize = 1000;
const SPARE_LEASES: usize = 2000;
const WATCHERS: usize = 200;
/// Keys under this prefix stay, so that snapshots and backups have a size.
pub(super) const KEPT: &str = "kept/";
/// Every step deletes the keys that it has put under this prefix.
pub(super) const DOOMED: &str = "doomed/";

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// Many leases expire together.
    Expiry,
    /// One lease has all keys.
    Revocation,
    /// A nested transaction deletes leased keys, and then reads their range.
    Transaction,
    /// Many deletions arrive together.
    Deletions,
    /// A member misses large writes.
    CatchUp,
    /// A new member gets a snapshot, while clients download others.
    Snapshots,
    /// Watchers resume at different revisions.
    Watchers,
}

pub(super) const STEPS: [Step; 7] =
    [Step::Expiry, Step::Revocation, Step::Transaction, Step::Deletions, Step::CatchUp, Step::Snapshots, Step::Watchers];

/// The size of one step.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub keys: usize,
    pub bytes: usize,
}

/// Returns `count` bytes that do not compress.
fn noise(random: &mut StdRng, count: usize) -> Bytes {
    let mut bytes = vec![0; count];
    random.fill_bytes(&mut bytes);
    bytes.into()
}

/// Runs of keys take turns at 100 groups.
fn key(prefix: &str, number: usize) -> Bytes {
    format!("{prefix}{:02}/{number:08}", number / KEYS_PER_LEASE % 100).into()
}

fn range(prefix: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: prefix.to_owned().into(), range_end: prefix_end(prefix.as_bytes()).into(), ..Default::default() }
}

fn deletion(prefix: &str) -> pb::DeleteRangeRequest {
    let pb::RangeRequest { key, range_end, .. } = range(prefix);
    pb::DeleteRangeRequest { key, range_end, prev_kv: false }
}

fn txn(requests: impl IntoIterator<Item = Request>) -> pb::TxnRequest {
    pb::TxnRequest {
        success: requests.into_iter().map(|request| pb::RequestOp { request: Some(request) }).collect(),
        ..Default::default()
    }
}

/// Returns the number of keys with `prefix`, and the revision. The read is linearizable.
pub(super) async fn count(client: &Client, prefix: &str) -> (usize, i64) {
    let response = retry(async || client.range(pb::RangeRequest { count_only: true, ..range(prefix) }).await).await;
    (response.count as usize, response.header.unwrap().revision)
}

/// Puts `keys` keys under `prefix`. Runs of them take turns at `leases`, if there are any.
pub(super) async fn fill(client: &Client, prefix: &str, keys: usize, leases: &[i64], random: &mut StdRng) {
    let value = noise(random, SMALL_VALUE_BYTES);
    let put = |number: usize| {
        let lease = leases.get(number / KEYS_PER_LEASE % leases.len().max(1)).copied().unwrap_or_default();
        Request::RequestPut(pb::PutRequest { key: key(prefix, number), value: value.clone(), lease, ..Default::default() })
    };
    let requests = (0..keys).step_by(PUTS_PER_TXN).map(|first| txn((first..keys.min(first + PUTS_PER_TXN)).map(put)));
    stream::iter(requests)
        .for_each_concurrent(8, async |request| drop(retry(async || client.txn(request.clone()).await).await))
        .await;
    assert_eq!(count(client, prefix).await.0, keys, "acknowledged keys under {prefix} are missing");
}

/// Puts about `bytes` under `prefix`, in values of up to 1 MiB. Returns the number of keys.
pub(super) async fn fill_large(client: &Client, prefix: &str, bytes: usize, random: &mut StdRng) -> usize {
    let value_bytes = random.random_range(100 << 10..=1 << 20);
    let keys = bytes.div_ceil(value_bytes);
    let put = |number| pb::PutRequest {
        key: format!("{prefix}{number}").into(),
        value: noise(random, value_bytes),
        ..Default::default()
    };
    let requests = stream::iter((0..keys).map(put));
    requests.for_each_concurrent(8, async |request| drop(retry(async || client.put(request.clone()).await).await)).await;
    assert_eq!(count(client, prefix).await.0, keys, "acknowledged keys under {prefix} are missing");
    keys
}

async fn grant(client: &Client, leases: usize, ttl: i64) -> Vec<i64> {
    let grant = async |_| retry(async || client.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await).await.id;
    stream::iter(0..leases).map(grant).buffered(16).collect().await
}

/// Grants leases until a member has no room for more, or there are `most`. Then it frees enough for the steps.
pub(super) async fn fill_leases(client: &Client, most: usize) -> usize {
    let grant = async |_| client.lease_grant(pb::LeaseGrantRequest { ttl: 86_400, id: 0 }).await;
    let has_room = |result: &Result<_, Error>| future::ready(!result.as_ref().is_err_and(|error| error.is_etcd("too many leases")));
    let granted =
        stream::iter(0..most).map(grant).buffer_unordered(128).take_while(has_room).filter_map(async |result| result.ok());
    let ids: Vec<_> = granted.map(|response: pb::LeaseGrantResponse| response.id).collect().await;
    stream::iter(&ids[..SPARE_LEASES]).for_each_concurrent(128, |id| revoke(client, *id)).await;
    ids.len() - SPARE_LEASES
}

async fn revoke(client: &Client, id: i64) {
    retry(async || match client.lease_revoke(pb::LeaseRevokeRequest { id }).await {
        Err(error) if !error.is_etcd("requested lease not found") => Err(error),
        _ => Ok(()),
    })
    .await;
}

async fn keep_alive(client: &Client, leases: &[i64]) -> ! {
    loop {
        stream::iter(leases).for_each_concurrent(16, async |id| drop(client.keep_alive_once(*id).await)).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

async fn download(client: Client, format: SnapshotFormat) {
    let bytes = retry(async || {
        let (mut parts, mut bytes) = (client.snapshot_as(format, pb::SnapshotRequest::default()).await?, 0);
        while let Some(part) = parts.message().await? {
            bytes += part.blob.len();
        }
        Ok::<_, Error>(bytes)
    });
    assert!(bytes.await > 0);
}

/// Follows one key from revision `start` until its deletion.
async fn watch(client: Client, start: i64, number: usize) {
    let mut watcher =
        client.watcher(pb::WatchCreateRequest { key: key(DOOMED, number), start_revision: start, ..Default::default() });
    while !watcher.next().await.unwrap().events.into_iter().any(|event| event.kv.unwrap().decode().unwrap().version == 0) {}
}

/// Continues from the first member alone, whose WAL ends with the deletion of `keys` leased keys.
pub(super) async fn force_after_deletion(cluster: &Cluster, keys: usize, random: &mut StdRng) {
    let survivor = cluster.client_of(0);
    fill(&survivor, DOOMED, keys, &grant(&survivor, 10, 3600).await, random).await;
    retry(async || survivor.delete_range(deletion(DOOMED)).await).await;
    cluster.force_new_cluster();
}

impl Step {
    /// Runs the step. `disturb` runs beside its heavy part.
    pub async fn run(self, cluster: &Cluster, size: Size, random: &mut StdRng, disturb: impl Future<Output = ()>) {
        let (client, member) = (&cluster.client, random.random_range(0..MEMBERS));
        let delete = async |prefix: &str| drop(retry(async || client.delete_range(deletion(prefix)).await).await);
        let all_deleted = wait_until("the keys are deleted", async || count(client, DOOMED).await.0 == 0);
        match self {
            Self::Expiry => {
                let leases = grant(client, size.keys.div_ceil(KEYS_PER_LEASE), 10).await;
                tokio::select! { () = fill(client, DOOMED, size.keys, &leases, random) => {}, _ = keep_alive(client, &leases) => {} }
                // A new leader gives all leases the same deadline.
                (0..MEMBERS).for_each(|index| cluster.restart(index));
                wait_until("a lease expires", async || count(client, DOOMED).await.0 < size.keys).await;
                tokio::join!(all_deleted, disturb);
            }
            Self::Revocation => {
                let id = grant(client, 1, 3600).await[0];
                fill(client, DOOMED, size.keys, &[id], random).await;
                tokio::join!(revoke(client, id), disturb);
            }
            Self::Transaction => {
                fill(client, DOOMED, size.keys, &grant(client, 10, 3600).await, random).await;
                let nested = txn([Request::RequestDeleteRange(deletion(DOOMED)), Request::RequestRange(range(DOOMED))]);
                tokio::join!(retry(async || client.txn(txn([Request::RequestTxn(nested.clone())])).await), disturb);
            }
            Self::Deletions => {
                fill(client, DOOMED, size.keys, &[], random).await;
                let prefixes: Vec<_> = (0..100).map(|group| format!("{DOOMED}{group:02}/")).collect();
                tokio::join!(future::join_all(prefixes.iter().map(|prefix| delete(prefix))), disturb);
            }
            Self::CatchUp => {
                cluster.kill(member);
                fill_large(client, DOOMED, size.bytes, random).await;
                cluster.restart(member);
                disturb.await;
                count(&cluster.client_of(member), DOOMED).await;
                delete(DOOMED).await;
            }
            Self::Snapshots => {
                let installed = cluster.installed_snapshots(member);
                cluster.replace(member).await;
                let downloads = (0..3 * MEMBERS).map(|number| {
                    download(cluster.client_of(number % MEMBERS), [SnapshotFormat::Etcd, SnapshotFormat::Quorate][number % 2])
                });
                tokio::join!(future::join_all(downloads), disturb);
                count(&cluster.client_of(member), KEPT).await;
                assert!(cluster.installed_snapshots(member) > installed, "the new member got no snapshot");
            }
            Self::Watchers => {
                let first = count(client, DOOMED).await.1;
                fill(client, DOOMED, size.keys / 10, &[], random).await;
                let last = count(client, DOOMED).await.1;
                delete(DOOMED).await;
                let watchers =
                    (0..WATCHERS).map(|number| watch(cluster.client_of(member), random.random_range(first..=last), number));
                tokio::join!(future::join_all(watchers), disturb);
            }
        }
    }
}
