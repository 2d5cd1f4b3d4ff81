//! Clients of a cluster: one that writes through whoever takes it and records what it was told, and membership calls.

use crate::crash::server::{PATIENCE, program};
use crate::runtime;
pub use harness::{Cluster, until};
use quorate_proto::etcdserverpb as pb;
use std::collections::BTreeMap;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tonic::transport::{Channel, Endpoint};

/// Returns `count` stopped members with short timeouts and small memtables, segments and entries.
#[must_use]
pub fn small_cluster(count: usize) -> Cluster {
    let mut cluster = Cluster::new(program(), count);
    for member in &mut cluster.members {
        (member.dir, member.inherits_environment) = (cluster.scratch.path().join(&member.name), true);
    }
    cluster.flags = vec!["--heartbeat-interval", "50", "--election-timeout", "500"];
    // The log format is a variable because etcd 3.4 has no such flag.
    cluster.environment =
        vec![("ETCD_LOG_FORMAT", "console".into()), ("QUORATE_TEST_SIZES", "delta=65536,segment=65536,entries=65536".into())];
    cluster
}

/// Returns a channel that connects to `url` on first use. Must be called on a Tokio runtime.
#[must_use]
pub fn channel(url: &str) -> Channel {
    Endpoint::from_shared(url.to_string()).expect("an address").connect_lazy()
}

/// Runs the program with a command line of its own, to its end.
#[must_use]
pub fn offline(arguments: &[&str]) -> Output {
    Command::new(program()).args(arguments).env_remove("QUORATE_FAILPOINT").output().expect("the program runs")
}

/// An acknowledged write: its value's number and its revision.
pub type Acknowledged = BTreeMap<u64, i64>;

/// A client that writes one key after the other through whoever takes it.
pub struct Writer {
    stop: Arc<AtomicBool>,
    told: Arc<Mutex<Acknowledged>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

/// The key of a number.
#[must_use]
pub fn key(number: u64) -> Vec<u8> {
    format!("w-{number:06}").into_bytes()
}

/// The value that goes with it.
#[must_use]
pub fn value(number: u64) -> Vec<u8> {
    let mut out = format!("{number}:").into_bytes();
    out.resize(400, b'v');
    out
}

impl Writer {
    /// Starts to write numbers from `first` through these addresses.
    #[must_use]
    pub fn start(endpoints: Vec<String>, first: u64) -> Self {
        let (stop, told) = (Arc::<AtomicBool>::default(), Arc::<Mutex<Acknowledged>>::default());
        let (stopped, tell) = (stop.clone(), told.clone());
        let write = async move {
            let mut doors: Vec<_> = endpoints.iter().map(|url| pb::kv_client::KvClient::new(channel(url))).collect();
            let (mut number, mut turn) = (first, 0);
            while !stopped.load(Ordering::Acquire) {
                let many = doors.len();
                let request = pb::PutRequest { key: key(number).into(), value: value(number).into(), ..Default::default() };
                match tokio::time::timeout(Duration::from_secs(2), doors[turn % many].put(request)).await {
                    Ok(Ok(answer)) => {
                        let revision = answer.into_inner().header.map_or(0, |h| h.revision);
                        tell.lock().expect("the record").insert(number, revision);
                    }
                    // It may have happened; the next number is another key, so the record stays simple.
                    _ => turn += 1,
                }
                number += 1;
            }
        };
        let thread = std::thread::spawn(move || {
            runtime().block_on(write);
        });
        Self { stop, told, thread: Some(thread) }
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.told.lock().expect("the record").len()
    }

    /// Waits until it has been told of so many more.
    pub fn more(&self, count: usize) {
        let before = self.count();
        until("writes go on", || (self.count() >= before + count).then_some(()));
    }

    /// Ends it: what it was told.
    #[must_use]
    pub fn finish(mut self) -> Acknowledged {
        self.stop.store(true, Ordering::Release);
        self.thread.take().expect("it runs").join().expect("the writer");
        std::mem::take(&mut self.told.lock().expect("the record"))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
    }
}

/// Asks a member for everything that writers wrote, from its own data: numbers and their revisions. Values are compared on the way.
pub async fn written(endpoint: &str, linearizable: bool) -> Acknowledged {
    let mut client = pb::kv_client::KvClient::new(channel(endpoint)).max_decoding_message_size(256 << 20);
    let request = pb::RangeRequest {
        key: b"w-".to_vec().into(),
        range_end: b"w.".to_vec().into(),
        serializable: !linearizable,
        ..Default::default()
    };
    let found = client.range(request).await.expect("a range").into_inner();
    let pair = |kv: &quorate_proto::RawKv| {
        let kv = kv.decode().expect("a pair");
        let number: u64 = String::from_utf8_lossy(&kv.key)[2..].parse().expect("one of our keys");
        assert_eq!(kv.value, value(number), "the value of {number}");
        (number, kv.mod_revision)
    };
    found.kvs.iter().map(pair).collect()
}

/// The members a member knows.
pub async fn members(endpoint: &str) -> Vec<pb::Member> {
    let mut client = pb::cluster_client::ClusterClient::new(channel(endpoint));
    client.member_list(pb::MemberListRequest { linearizable: false }).await.expect("a list").into_inner().members
}

/// Adds a member, again while the cluster is not ready for it.
pub async fn add(endpoint: &str, peer: &str) -> pb::Member {
    let mut client = pb::cluster_client::ClusterClient::new(channel(endpoint));
    let begun = Instant::now();
    loop {
        let request = pb::MemberAddRequest { peer_urls: vec![peer.to_string()], is_learner: false };
        match client.member_add(request).await {
            Ok(answer) => return answer.into_inner().member.expect("the added member"),
            Err(status) => assert!(begun.elapsed() < PATIENCE, "never added: {status}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Removes the member that others reach at an address, again while the cluster is not ready for it.
pub async fn remove(endpoint: &str, peer: &str) {
    let mut client = pb::cluster_client::ClusterClient::new(channel(endpoint));
    let found = members(endpoint).await.into_iter().find(|m| m.peer_urls.iter().any(|url| url == peer));
    let id = found.expect("it is a member").id;
    let begun = Instant::now();
    while let Err(status) = client.member_remove(pb::MemberRemoveRequest { id }).await {
        assert!(begun.elapsed() < PATIENCE, "never removed: {status}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// The cluster id that a member's answers carry.
pub async fn cluster_id(endpoint: &str) -> u64 {
    let mut client = pb::maintenance_client::MaintenanceClient::new(channel(endpoint));
    let status = client.status(pb::StatusRequest::default()).await.expect("a status").into_inner();
    status.header.expect("a header").cluster_id
}
