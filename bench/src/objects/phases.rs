//! The requests of the objects benchmark. Each phase checks its responses and returns how many items it processed.

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, lease_client::LeaseClient};
use quorate_proto::etcdserverpb::{maintenance_client::MaintenanceClient, watch_client::WatchClient};
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tonic::transport::Channel;

use crate::Failure;
use crate::link::Link;

const CLIENTS: u64 = 64;
const CONNECTIONS: usize = 3;
const PAGE: i64 = 500;
const NAMESPACES: u64 = 200;
/// How long a phase repeats a short request.
const REPEAT_FOR: Duration = Duration::from_secs(1);
const PODS: &str = "/registry/pods/";
/// The interval of the puts whose latency is measured during the compaction.
const PUT_INTERVAL: Duration = Duration::from_millis(20);

type Items = Result<u64, Failure>;

/// A selection of phases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Suite {
    /// What kube-apiserver does
    Common,
    /// Also the less common request shapes
    Shapes,
    /// No watches, because etcd loads all events that a lagging watch misses into memory
    Large,
}

const ALL: &[Suite] = &[Suite::Common, Suite::Shapes, Suite::Large];
const COMMON: &[Suite] = &[Suite::Common, Suite::Shapes];
const SHAPES: &[Suite] = &[Suite::Shapes];
const LARGE: &[Suite] = &[Suite::Large];

pub struct Phase {
    pub name: &'static str,
    pub item: &'static str,
    pub suites: &'static [Suite],
    pub run: for<'a> fn(&'a mut Workload) -> Pin<Box<dyn Future<Output = Items> + 'a>>,
}

pub const LIST: &str = "List in pages of 500";
pub const COMPACTION: &str = "Physical compaction";

macro_rules! phases {
    ($($suites:expr, $name:expr, $item:literal, |$workload:ident| $run:expr;)*) => {
        /// The phases in their order. Later ones depend on the history that earlier ones wrote.
        pub const PHASES: &[Phase] = &[$(Phase { name: $name, item: $item, suites: $suites, run: |$workload| Box::pin($run) },)*];
    };
}

phases! {
    ALL, "Create", "object", |w| w.create();
    COMMON, "Update, with a `prev_kv` watch", "object", |w| w.update();
    LARGE, "Update", "object", |w| w.write(1);
    COMMON, "Get of a random key", "object", |w| w.get();
    ALL, LIST, "object", |w| repeated(async || w.list(0, false).await);
    COMMON, "List at the revision before the updates", "object", |w| repeated(async || w.list(w.created, false).await);
    COMMON, "Watch from that revision", "event", |w| w.watch(PODS.into(), w.objects, false);
    SHAPES, "List without values", "key", |w| repeated(async || w.list(0, true).await);
    SHAPES, "List without values at the old revision", "key", |w| repeated(async || w.list(w.created, true).await);
    SHAPES, "Count", "request", |w| w.repeat(pb::RangeRequest { count_only: true, ..all(PODS) });
    SHAPES, "Count at the old revision", "request", |w| w.repeat(pb::RangeRequest { count_only: true, revision: w.created, ..all(PODS) });
    SHAPES, "Newest 10 by sorting", "request", |w| w.repeat(pb::RangeRequest { sort_target: 3, sort_order: 2, limit: 10, ..all(PODS) });
    SHAPES, "Newest 10 by a filter", "request", |w| w.repeat(pb::RangeRequest { min_mod_revision: w.created + w.objects as i64 - 9, ..all(PODS) });
    SHAPES, "Watch of one namespace from the old revision", "event", |w| repeated(async || w.watch(format!("{PODS}0/"), w.objects.div_ceil(NAMESPACES), false).await);
    SHAPES, "HashKV", "object", |w| w.hash();
    ALL, COMPACTION, "object", |w| w.compact();
    SHAPES, "Put to one hot key", "put", |w| w.put_hot_key();
    SHAPES, "Get of an old version of that key", "get", |w| w.get_hot_key();
    SHAPES, "Put, list and revoke keys of one lease", "key", |w| w.revoke_lease();
    SHAPES, "First page of a range of tombstones", "request", |w| w.repeat(pb::RangeRequest { limit: PAGE, ..all("/leased/") });
}

/// Returns the range of all keys under `prefix`, which ends with a slash.
pub fn all(prefix: &str) -> pb::RangeRequest {
    let range_end = format!("{}0", prefix.trim_end_matches('/'));
    pb::RangeRequest { key: prefix.to_owned().into(), range_end: range_end.into(), ..Default::default() }
}

/// Returns the key of object `n`. Consecutive objects are far apart in key order.
fn key(n: u64) -> Bytes {
    format!("{PODS}{}/pod-{:016x}", n % NAMESPACES, n.wrapping_mul(0x9e37_79b9_7f4a_7c15)).into()
}

/// Returns the `n`th element of a permutation of `0..count`. The factor is a prime above any count.
fn shuffled(n: u64, count: u64) -> u64 {
    n * 2_147_483_647 % count
}

pub fn check(is_right: bool, what: &str) -> Result<(), Failure> {
    is_right.then_some(()).ok_or_else(|| format!("wrong response: {what}").into())
}

/// Repeats `run` for [`REPEAT_FOR`], and returns the sum of its items.
async fn repeated(run: impl AsyncFn() -> Items) -> Items {
    let (began, mut items) = (Instant::now(), 0);
    while began.elapsed() < REPEAT_FOR {
        items += run().await?;
    }
    Ok(items)
}

pub struct Workload {
    channels: Vec<Channel>,
    corpus: Arc<[Bytes]>,
    objects: u64,
    /// The revision after the creation of all objects, and the one before the puts to the hot key.
    created: i64,
    before_hot_key: i64,
    pub compaction_p99: Duration,
}

impl Workload {
    pub async fn connect(link: &Link, corpus: &[Bytes], objects: u64) -> Result<Self, Failure> {
        let mut channels = Vec::new();
        for n in 0..CONNECTIONS {
            channels.push(link.connect(n).await?);
        }
        Ok(Self { channels, corpus: corpus.into(), objects, created: 0, before_hot_key: 0, compaction_p99: Duration::ZERO })
    }

    fn kv(&self, client: u64) -> KvClient<Channel> {
        KvClient::new(self.channels[client as usize % CONNECTIONS].clone()).max_decoding_message_size(usize::MAX)
    }

    /// Calls `request` with each number below the object count, from concurrent clients.
    async fn each<F>(&self, request: impl Fn(KvClient<Channel>, u64) -> F + Clone + Send + 'static) -> Items
    where
        F: Future<Output = Result<(), Failure>> + Send,
    {
        let mut clients = JoinSet::new();
        for client in 0..CLIENTS {
            let (kv, request, objects) = (self.kv(client), request.clone(), self.objects);
            clients.spawn(async move {
                for n in (client..objects).step_by(CLIENTS as usize) {
                    request(kv.clone(), n).await?;
                }
                Ok::<_, Failure>(())
            });
        }
        clients.join_all().await.into_iter().collect::<Result<(), _>>().map(|()| self.objects)
    }

    async fn revision(&self) -> Result<i64, Failure> {
        let response = self.kv(0).range(pb::RangeRequest { key: "none".into(), ..Default::default() }).await?;
        Ok(response.into_inner().header.unwrap_or_default().revision)
    }

    /// Writes every object in a transaction that compares its version, as kube-apiserver compares its revision.
    async fn write(&self, version: i64) -> Items {
        let (corpus, objects) = (self.corpus.clone(), self.objects);
        self.each(move |mut kv, n| {
            let (key, value) =
                (key(if version == 0 { n } else { shuffled(n, objects) }), corpus[n as usize % corpus.len()].clone());
            let compare = pb::Compare {
                key: key.clone(),
                target_union: Some(pb::compare::TargetUnion::Version(version)),
                ..Default::default()
            };
            let put = pb::request_op::Request::RequestPut(pb::PutRequest { key, value, ..Default::default() });
            let txn =
                pb::TxnRequest { compare: vec![compare], success: vec![pb::RequestOp { request: Some(put) }], failure: Vec::new() };
            async move { check(kv.txn(txn).await?.get_ref().succeeded, "a comparison failed") }
        })
        .await
    }

    pub async fn create(&mut self) -> Items {
        let objects = self.write(0).await?;
        self.created = self.revision().await?;
        Ok(objects)
    }

    pub async fn update(&self) -> Items {
        Ok(tokio::try_join!(self.watch(PODS.into(), self.objects, true), self.write(1))?.1)
    }

    async fn get(&self) -> Items {
        self.each(|mut kv, n| async move {
            check(kv.range(pb::RangeRequest { key: key(n), ..Default::default() }).await?.get_ref().count == 1, "a key is missing")
        })
        .await
    }

    async fn list(&self, revision: i64, keys_only: bool) -> Items {
        let revision = if revision == 0 { self.revision().await? } else { revision };
        let (mut request, mut left) = (pb::RangeRequest { limit: PAGE, revision, keys_only, ..all(PODS) }, self.objects as i64);
        while left > 0 {
            let page = self.kv(0).range(request.clone()).await?.into_inner();
            check(page.count == left, "a page has the wrong count")?;
            request.key = [&page.kvs.last().ok_or("a page is empty")?.decode()?.key[..], b"\0"].concat().into();
            left -= page.kvs.len() as i64;
        }
        Ok(self.objects)
    }

    /// Receives `events` updates under `prefix`.
    async fn watch(&self, prefix: String, events: u64, prev_kv: bool) -> Items {
        let pb::RangeRequest { key, range_end, .. } = all(&prefix);
        let create = pb::WatchCreateRequest { key, range_end, start_revision: self.created + 1, prev_kv, ..Default::default() };
        let request = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
        let mut client = WatchClient::new(self.channels[0].clone()).max_decoding_message_size(usize::MAX);
        let mut responses = client.watch(tokio_stream::once(request).chain(tokio_stream::pending())).await?.into_inner();
        let mut received = 0;
        while received < events {
            received +=
                responses.message().await?.filter(|response| !response.canceled).ok_or("the watch ended")?.events.len() as u64;
        }
        Ok(events)
    }

    async fn repeat(&self, request: pb::RangeRequest) -> Items {
        repeated(async || Ok(self.kv(0).range(request.clone()).await.map(|_| 1)?)).await
    }

    async fn hash(&self) -> Items {
        MaintenanceClient::new(self.channels[0].clone()).hash_kv(pb::HashKvRequest { revision: 0 }).await?;
        Ok(self.objects)
    }

    pub async fn compact(&mut self) -> Items {
        let (mut kv, revision) = (self.kv(0), self.revision().await?);
        let compaction = tokio::spawn(async move { kv.compact(pb::CompactionRequest { revision, physical: true }).await });
        let mut latencies = Vec::new();
        while latencies.is_empty() || !compaction.is_finished() {
            let began = Instant::now();
            self.kv(0).put(pb::PutRequest { key: "/lease".into(), value: vec![0; 500].into(), ..Default::default() }).await?;
            latencies.push(began.elapsed());
            tokio::time::sleep(PUT_INTERVAL).await;
        }
        compaction.await??;
        latencies.sort();
        self.compaction_p99 = latencies[latencies.len() * 99 / 100];
        Ok(self.objects)
    }

    /// Puts a small value under `key(n)` for each number below the object count.
    async fn put_small(&self, key: fn(u64) -> String, lease: i64) -> Items {
        self.each(move |mut kv, n| async move {
            Ok(kv
                .put(pb::PutRequest { key: key(n).into(), value: vec![0; 500].into(), lease, ..Default::default() })
                .await
                .map(drop)?)
        })
        .await
    }

    async fn put_hot_key(&mut self) -> Items {
        self.before_hot_key = self.revision().await?;
        self.put_small(|_| "/hot".into(), 0).await
    }

    async fn get_hot_key(&self) -> Items {
        let (first, objects) = (self.before_hot_key + 1, self.objects);
        self.each(move |mut kv, n| async move {
            let request =
                pb::RangeRequest { key: "/hot".into(), revision: first + shuffled(n, objects) as i64, ..Default::default() };
            check(kv.range(request).await?.get_ref().count == 1, "a version is missing")
        })
        .await
    }

    async fn revoke_lease(&self) -> Items {
        let mut leases = LeaseClient::new(self.channels[0].clone()).max_decoding_message_size(usize::MAX);
        let id = leases.lease_grant(pb::LeaseGrantRequest { ttl: 3600, id: 0 }).await?.into_inner().id;
        let keys = self.put_small(|n| format!("/leased/{n}"), id).await?;
        let listed = leases.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true }).await?.into_inner().keys;
        check(listed.len() as u64 == keys, "a lease lacks keys")?;
        leases.lease_revoke(pb::LeaseRevokeRequest { id }).await?;
        Ok(keys)
    }
}
