//! The API layer over a real member: gRPC in, gRPC out, through the log and the store of a cluster of one in a temporary folder.
//!
//! A member of three whose peers never come stands for a cluster without a leader.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorate_proto::etcdserverpb::auth_client::AuthClient;
use quorate_proto::etcdserverpb::cluster_client::ClusterClient;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::{self as pb};
use quorate_proto::state::{self, Member};
use quorate_proto::{entry, health, v3electionpb, v3lockpb};
use sha2::{Digest, Sha256};
use tokio::sync::{mpsc, watch as signal};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use super::*;
use crate::auth::TokenKind;
use crate::data_dir::{BootstrapPlan, DiskSettings};
use crate::engine::RocksOptions;
use crate::env::files::RealFiles;
use crate::lease::LeaseTable;
use crate::mvcc::FlushPolicy;
use crate::net::{Address, ConnectionLimit, ListenerConfig, ListenerSet, MemoryAccount, NetThreads};
use crate::node::{CompactionThrottle, Node, NodeBuilder, NodeSettings};
use crate::watch::HubOptions;

mod auth;
mod backup;
mod coordination;
mod insight;
mod keys;
mod long_answers;
mod measures;

const MEMBER: u64 = 7;
const CLUSTER: u64 = 9;

/// Leases whose time stands still, so that a test knows what is left of it.
struct StillDesk(node::NodeHandle);

#[tonic::async_trait]
impl LeaseService for StillDesk {
    async fn renew(&self, ids: &[i64]) -> Result<Vec<node::Renewal>, LeaseError> {
        let renew = |id: &i64| self.0.shared().lease(*id).map_or(node::Renewal::Gone, |lease| node::Renewal::Full(lease.ttl));
        Ok(ids.iter().map(renew).collect())
    }

    async fn time_to_live(&self, id: i64, keys: bool) -> Result<LeaseTimes, LeaseError> {
        let lease = self.0.shared().lease(id).ok_or(LeaseError::NotFound)?;
        let keys = if keys { LeaseTable::keys(self.0.store(), id).map_err(|_| LeaseError::Stopped)? } else { vec![] };
        Ok(LeaseTimes { granted_ttl: lease.ttl, remaining_ttl: lease.ttl - 1, keys })
    }
}

/// A snapshot of three hundred bytes that says it has `claimed`.
struct Fixed {
    claimed: u64,
}

#[tonic::async_trait]
impl SnapshotSource for Fixed {
    async fn open(&self, _: SnapshotFormat, _: String) -> Result<OpenSnapshot, SnapshotError> {
        let (blobs, receiver) = mpsc::channel(3);
        for _ in 0..3 {
            blobs.try_send(Ok(vec![5; 100].into())).map_err(|error| SnapshotError(error.to_string()))?;
        }
        Ok(OpenSnapshot { total_bytes: self.claimed, blobs: receiver })
    }
}

/// A cluster whose members are those it was formed with: every change is refused as not possible here.
struct StaticMembership;

#[tonic::async_trait]
impl Membership for StaticMembership {
    async fn add(
        &self,
        _: Vec<String>,
        _: bool,
    ) -> Result<(quorate_proto::state::Member, Vec<quorate_proto::state::Member>), MemberError> {
        Err(MemberError::NotCapable)
    }

    async fn remove(&self, _: u64) -> Result<Vec<quorate_proto::state::Member>, MemberError> {
        Err(MemberError::NotCapable)
    }

    async fn update(&self, _: u64, _: Vec<String>) -> Result<Vec<quorate_proto::state::Member>, MemberError> {
        Err(MemberError::NotCapable)
    }

    async fn promote(&self, _: u64) -> Result<Vec<quorate_proto::state::Member>, MemberError> {
        Err(MemberError::NotCapable)
    }
}

/// A member that takes up nothing.
struct NoImports;

#[tonic::async_trait]
impl StateImport for NoImports {
    async fn prepare(&self, _: u32) -> Result<(), ImportError> {
        Err(ImportError("not here".into()))
    }

    async fn folder(&self) -> Result<ImportFolder, ImportError> {
        Err(ImportError("not here".into()))
    }

    async fn import(&self, _: Option<ImportFolder>) -> Result<i64, ImportError> {
        Err(ImportError("not here".into()))
    }

    async fn import_auth(&self, _: ImportFolder, _: u64) -> Result<(), ImportError> {
        Err(ImportError("not here".into()))
    }
}

struct World {
    node: Node,
    hub: Arc<WatchHub>,
    ctx: Arc<ApiContext>,
    url: String,
    channel: Channel,
    /// The calls on keys as connections hand them over.
    unary: Arc<UnaryCalls>,
    counters: Arc<Counters>,
    serving: signal::Sender<bool>,
    memory: Arc<MemoryAccount>,
    /// Fills the account; see [`World::leave_room`].
    filler: quorate_http2::Charge,
    _listeners: ListenerSet,
    _dir: tempfile::TempDir,
}

impl World {
    /// A member of a cluster of `members`, that serves clients; waits for a leader when it is alone.
    async fn start(members: u64, edit: impl FnOnce(&mut Limits, &mut Fixed)) -> World {
        World::start_edited(members, edit, |_| {}).await
    }

    async fn start_edited(members: u64, edit: impl FnOnce(&mut Limits, &mut Fixed), adjust: impl FnOnce(&mut Context)) -> World {
        let dir = tempfile::tempdir().unwrap();
        let settings = NodeSettings {
            disk: DiskSettings {
                data_dir: dir.path().to_path_buf(),
                wal_dir: None,
                rocks: RocksOptions { block_cache: 1 << 20, write_buffer: 1 << 20, background_jobs: 1, max_open_files: 512 },
                delta: FlushPolicy { freeze_bytes: 1 << 20, has_keeper: true },
                is_fresh: false,
            },
            heartbeat: Duration::from_millis(10),
            election: Duration::from_millis(100),
            pre_vote: true,
            // Only members without a quorum are meant to time out.
            request_timeout: Duration::from_millis(if members == 1 { 30_000 } else { 500 }),
            lease_checkpoints: false,
            catch_up_entries: 5000,
            no_sync: true,
            memory: crate::node::RaftMemory::default(),
            sweep: CompactionThrottle { rows: 1000, pause: Duration::from_millis(1) },
            meter: Arc::new(()),
            checks: Default::default(),
        };
        let member = |n| Member { id: MEMBER + n, peer_urls: vec![format!("http://127.0.0.1:{}", n + 1)], ..Default::default() };
        let founding = BootstrapPlan {
            cluster_id: CLUSTER,
            member_id: MEMBER,
            members: (0..members).map(member).collect(),
            ..Default::default()
        };
        let opened = NodeBuilder::open(settings, Some(&founding), RealFiles::shared()).unwrap();
        let hub = Arc::new(WatchHub::start(opened.store().clone(), HubOptions::default()).unwrap());
        let node = opened.run(Arc::new(()), Box::new(hub.clone())).unwrap();
        let handle = node.handle().clone();
        tokio::spawn(handle.attach_thread());
        if members == 1 {
            handle.leader_changes().wait_for(|&leader| leader != 0).await.unwrap();
        }
        let counters = Arc::<Counters>::default();
        let (serving, is_serving) = signal::channel(true);
        let mut limits = Limits {
            max_replay_bytes: 30 << 20,
            max_request_bytes: 1536 * 1024,
            max_txn_ops: 128,
            quota_bytes: 2 << 30,
            max_leases: usize::MAX,
            election_timeout: Duration::from_millis(100),
            slow_call: Duration::from_secs(60),
            slow_read: Duration::from_secs(60),
            etcd_version: "3.7.3".into(),
        };
        let mut snapshots = Fixed { claimed: 300 };
        edit(&mut limits, &mut snapshots);
        let mut context = Context {
            node: handle.clone(),
            store: handle.store().clone(),
            shared: handle.shared().clone(),
            hub: hub.clone(),
            leases: Arc::new(StillDesk(handle.clone())),
            membership: Arc::new(StaticMembership),
            snapshots: Arc::new(snapshots),
            imports: Arc::new(NoImports),
            led: Arc::new(AtomicBool::new(true)),
            serving: is_serving,
            counters: counters.clone(),
            metrics: crate::telemetry::Metrics::new(false),
            sign_in: Arc::new(SignIn::new(TokenKind::Simple { ttl: Duration::from_secs(300) }, false, 4)),
            tracer: None,
            space: Arc::new(Space::new(None)),
            audit_log: None,
        };
        adjust(&mut context);
        let ctx = Arc::new(ApiContext::new(context.clone(), limits.clone()));
        let max_message_bytes = limits.max_request_bytes + MESSAGE_OVERHEAD_BYTES;
        let (routes, unary) = routes(context, limits);
        let listener = Address::parse("http://127.0.0.1:0").unwrap().bind().unwrap();
        let url = format!("http://{}", listener.local());
        let listeners = ListenerSet::new(Arc::new(NetThreads::start("net", 1).unwrap()));
        let memory = MemoryAccount::new(1 << 30, || false);
        let config = ListenerConfig::new("client", ConnectionLimit::new(1000), memory.clone());
        listeners.open(listener, ListenerConfig { grpc: Some(routes.into_axum_router()), max_message_bytes, ..config }).unwrap();
        let channel = Channel::from_shared(url.clone()).unwrap().connect().await.unwrap();
        let filler = memory.open(None).request(0).charge();
        let mut world =
            World { node, hub, ctx, url, channel, unary, counters, serving, memory, filler, _listeners: listeners, _dir: dir };
        world.leave_room(1 << 20);
        world
    }

    /// Leaves about `bytes` of the account for the pairs of responses.
    fn leave_room(&mut self, bytes: usize) {
        self.filler.set(self.memory.limit() / 2 - bytes);
    }

    async fn alone() -> World {
        World::start(1, |_, _| {}).await
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    fn row(&self, method: Method) -> MethodCounts {
        self.counters.read().find(|row| row.method == method).unwrap()
    }

    async fn stop(self) {
        self.hub.close();
        let node = self.node;
        tokio::task::spawn_blocking(move || node.stop()).await.unwrap();
    }
}

fn put(key: &str, value: &str) -> pb::PutRequest {
    pb::PutRequest { key: key.to_string().into(), value: value.to_string().into(), ..Default::default() }
}

fn get(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_string().into(), ..Default::default() }
}

fn value(kv: &quorate_proto::RawKv) -> String {
    String::from_utf8(kv.decode().unwrap().value.to_vec()).unwrap()
}

fn with_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    request
}

#[track_caller]
fn refused<T: std::fmt::Debug>(answer: Result<T, Status>, code: Code, text: &str) {
    let status = answer.unwrap_err();
    assert_eq!((status.code(), status.message()), (code, text));
}

/// Without a leader, only what needs no agreement is answered, and nothing is to whoever asks for a leader.
#[tokio::test]
async fn without_a_leader() {
    let world = World::start(3, |_, _| {}).await;
    let mut kv = world.kv();
    let serializable = pb::RangeRequest { serializable: true, ..get("a") };
    assert!(kv.txn(pb::TxnRequest::default()).await.is_ok());
    assert!(kv.range(serializable.clone()).await.is_ok());
    assert_eq!(kv.range(get("a")).await.unwrap_err().code(), Code::Unavailable);
    refused(kv.put(put("a", "1")).await, Code::DeadlineExceeded, "context deadline exceeded");
    let alarms = MaintenanceClient::new(world.channel.clone()).alarm(pb::AlarmRequest::default()).await;
    refused(alarms, Code::DeadlineExceeded, "context deadline exceeded");
    refused(kv.range(with_leader(serializable)).await, Code::Unavailable, "etcdserver: no leader");
    let mut watch = WatchClient::new(world.channel.clone());
    refused(watch.watch(with_leader(tokio_stream::pending())).await, Code::Unavailable, "etcdserver: no leader");
    let status = MaintenanceClient::new(world.channel.clone()).status(pb::StatusRequest {}).await.unwrap().into_inner();
    assert_eq!((status.leader, &status.errors[0][..]), (0, "etcdserver: no leader"));
    world.stop().await;
}

/// A watch stream: history, live events with the pair before, deletion, progress, refusals, cancel.
#[tokio::test]
async fn watches() {
    use pb::watch_request::RequestUnion;
    let world = World::alone().await;
    let mut kv = world.kv();
    kv.put(put("w1", "a")).await.unwrap();
    let (ask, asked) = mpsc::channel(10);
    let mut stream =
        WatchClient::new(world.channel.clone()).watch(with_leader(ReceiverStream::new(asked))).await.unwrap().into_inner();
    let ask = |union| {
        let ask = ask.clone();
        async move { ask.send(pb::WatchRequest { request_union: Some(union) }).await.unwrap() }
    };
    let prefix =
        pb::WatchCreateRequest { key: "w".into(), range_end: "x".into(), start_revision: 2, prev_kv: true, ..Default::default() };
    ask(RequestUnion::CreateRequest(prefix)).await;
    let answer = stream.next().await.unwrap().unwrap();
    assert_eq!((answer.created, answer.canceled, answer.watch_id), (true, false, 0));
    assert_eq!(stream.next().await.unwrap().unwrap().events.len(), 1);
    kv.put(put("w1", "b")).await.unwrap();
    let answer = stream.next().await.unwrap().unwrap();
    assert_eq!((value(answer.events[0].prev_kv.as_ref().unwrap()), answer.header.unwrap().revision), ("a".into(), 3));
    kv.delete_range(pb::DeleteRangeRequest { key: "w1".into(), ..Default::default() }).await.unwrap();
    let answer = stream.next().await.unwrap().unwrap();
    assert_eq!(answer.events[0].r#type(), quorate_proto::mvccpb::event::EventType::Delete);
    assert_eq!(answer.events[0].kv.as_ref().unwrap().decode().unwrap().mod_revision, 4);
    ask(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})).await;
    let answer = stream.next().await.unwrap().unwrap();
    assert_eq!((answer.watch_id, answer.header.unwrap().revision, answer.events.len()), (-1, 4, 0));
    let negative = pb::WatchCreateRequest { key: "w".into(), start_revision: -1, ..Default::default() };
    let empty = pb::WatchCreateRequest { key: "w".into(), range_end: "a".into(), ..Default::default() };
    let cases = [(negative, "etcdserver: mvcc: required revision has been compacted"), (empty, "mvcc: watcher range is empty")];
    for (request, reason) in cases {
        ask(RequestUnion::CreateRequest(request)).await;
        let answer = stream.next().await.unwrap().unwrap();
        assert_eq!((answer.created, answer.canceled, answer.watch_id, &answer.cancel_reason[..]), (true, true, -1, reason));
    }
    ask(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 0 })).await;
    let answer = stream.next().await.unwrap().unwrap();
    assert_eq!((answer.canceled, answer.watch_id), (true, 0));
    assert_eq!((world.row(Method::Watch).started, world.row(Method::Watch).received), (1, 5));
    world.stop().await;
}

/// Answers to creates come in the order of the creates, those that are refused too: clients tell them apart by nothing else.
#[tokio::test]
async fn answers_to_creates_keep_their_order() {
    let world = World::alone().await;
    let starts: Vec<i64> = (0..40).map(|n| if n % 3 == 1 { -1 } else { 0 }).collect();
    let create = |start_revision: i64| {
        let create = pb::WatchCreateRequest { key: "k".into(), start_revision, ..Default::default() };
        pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) }
    };
    let requests: Vec<_> = starts.iter().map(|start| create(*start)).collect();
    let asked = tokio_stream::iter(requests).chain(tokio_stream::pending());
    let mut answers = WatchClient::new(world.channel.clone()).watch(asked).await.unwrap().into_inner();
    for start in starts {
        let answer = answers.next().await.unwrap().unwrap();
        assert_eq!((answer.created, answer.canceled), (true, start < 0));
    }
    world.stop().await;
}

/// Requests may be compressed, as etcd takes them; what is too large when unpacked is refused as if it came so.
#[tokio::test]
async fn compressed_requests() {
    let world = World::alone().await;
    let mut kv = world.kv().send_compressed(CompressionEncoding::Gzip);
    kv.put(put("k", "value")).await.unwrap();
    assert_eq!(value(&kv.range(get("k")).await.unwrap().into_inner().kvs[0]), "value");
    let create = pb::WatchCreateRequest { key: "k".into(), start_revision: 2, ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
    let mut watch = WatchClient::new(world.channel.clone()).send_compressed(CompressionEncoding::Gzip);
    let asked = tokio_stream::iter([create]).chain(tokio_stream::pending());
    let mut answers = watch.watch(asked).await.unwrap().into_inner();
    assert!(answers.next().await.unwrap().unwrap().created);
    assert_eq!(answers.next().await.unwrap().unwrap().events.len(), 1);
    let large = kv.put(put("k", &"0".repeat(8 << 20))).await.unwrap_err();
    let text = "grpc: received message after decompression larger than max 2097152";
    refused::<()>(Err(large), Code::ResourceExhausted, text);
    world.stop().await;
}

#[tokio::test]
async fn grants_beyond_the_memory_limit_fail_while_existing_leases_work() {
    let world = World::start(1, |limits, _| limits.max_leases = 2).await;
    let mut lease = LeaseClient::new(world.channel.clone());
    let grant = |id| pb::LeaseGrantRequest { id, ttl: 100 };
    for id in [1, 2] {
        lease.lease_grant(grant(id)).await.unwrap();
    }
    let text = "etcdserver: too many leases: there are 2, and this member has memory for 2; revoke leases or raise --memory-limit";
    refused(lease.lease_grant(grant(3)).await, Code::ResourceExhausted, text);
    refused(lease.lease_grant(grant(2)).await, Code::FailedPrecondition, "etcdserver: lease already exists");
    world.kv().put(pb::PutRequest { lease: 2, ..put("l", "") }).await.unwrap();
    let mut renewals = lease.lease_keep_alive(tokio_stream::once(pb::LeaseKeepAliveRequest { id: 2 })).await.unwrap().into_inner();
    assert_eq!(renewals.next().await.unwrap().unwrap().ttl, 100);
    lease.lease_revoke(pb::LeaseRevokeRequest { id: 1 }).await.unwrap();
    lease.lease_grant(grant(3)).await.unwrap();
    world.stop().await;
}

/// Leases: ids of the server's choice, times, and the answers for leases that are not there.
#[tokio::test]
async fn leases() {
    let world = World::alone().await;
    let mut lease = LeaseClient::new(world.channel.clone());
    let granted = lease.lease_grant(pb::LeaseGrantRequest { id: 0, ttl: 10 }).await.unwrap().into_inner();
    assert!(granted.id > 0);
    assert_eq!(granted.ttl, 10);
    world.kv().put(pb::PutRequest { lease: granted.id, ..put("l", "") }).await.unwrap();
    let times = lease.lease_time_to_live(pb::LeaseTimeToLiveRequest { id: granted.id, keys: true }).await.unwrap().into_inner();
    assert_eq!((times.ttl, times.granted_ttl, times.keys), (9, 10, vec!["l".into()]));
    let missing = lease.lease_time_to_live(pb::LeaseTimeToLiveRequest { id: 5, keys: true }).await.unwrap().into_inner();
    assert_eq!((missing.ttl, missing.granted_ttl), (-1, 0));
    let beats = tokio_stream::iter([granted.id, 5]).map(|id| pb::LeaseKeepAliveRequest { id });
    let answers: Vec<_> =
        lease.lease_keep_alive(beats).await.unwrap().into_inner().map(|answer| answer.unwrap().ttl).collect().await;
    assert_eq!(answers, [10, 0]);
    assert_eq!(lease.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap().into_inner().leases.len(), 1);
    lease.lease_revoke(pb::LeaseRevokeRequest { id: granted.id }).await.unwrap();
    let again = lease.lease_revoke(pb::LeaseRevokeRequest { id: granted.id }).await;
    refused(again, Code::NotFound, "etcdserver: requested lease not found");
    world.stop().await;
}

#[tokio::test]
async fn fence_ends_a_stalled_range_stream_between_two_messages() {
    let world = World::alone().await;
    let mut kv = world.kv();
    for key in 0..60 {
        kv.put(pb::PutRequest { key: format!("k{key}").into(), value: vec![7; 300_000].into(), ..Default::default() })
            .await
            .unwrap();
    }
    let all = pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let mut stream = kv.range_stream(all).await.unwrap().into_inner();
    stream.message().await.unwrap().unwrap();
    let (node, fence) = (world.node.handle().clone(), entry::Fence { member: MEMBER, ..Default::default() });
    tokio::spawn(async move { node.propose(entry::Command { op: Some(entry::command::Op::Fence(fence)) }).await });
    world.node.handle().fenced().wait_for(|is_fenced| *is_fenced).await.unwrap();
    let status = loop {
        match stream.message().await {
            Ok(chunk) => assert!(chunk.is_some(), "the stream ended without an error"),
            Err(status) => break status,
        }
    };
    assert_eq!((status.code(), status.message()), (Code::DataLoss, "etcdserver: corrupt cluster"));
    world.stop().await;
}

/// A member that the cluster set aside shows nobody what it holds, ends its watches, says so in its alarms and hashes on; a disarm
/// takes it back.
#[tokio::test]
async fn a_fenced_member_serves_nobody() {
    let world = World::alone().await;
    let mut kv = world.kv();
    kv.put(pb::PutRequest { key: "k".into(), value: "v".into(), ..Default::default() }).await.unwrap();
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
    let asked = tokio_stream::iter([create]).chain(tokio_stream::pending());
    let mut watch = WatchClient::new(world.channel.clone()).watch(asked).await.unwrap().into_inner();
    assert!(watch.message().await.unwrap().unwrap().created);

    let fence = entry::Fence { member: MEMBER, ..Default::default() };
    let node = world.node.handle().clone();
    // It answers nothing that it applies from then on, this included.
    tokio::spawn(async move { node.propose(entry::Command { op: Some(entry::command::Op::Fence(fence)) }).await });
    let ended = watch.message().await.unwrap_err();
    assert_eq!((ended.code(), ended.message()), (Code::DataLoss, "etcdserver: corrupt cluster"));
    let refused = |status: Status| assert_eq!((status.code(), status.message()), (Code::DataLoss, "etcdserver: corrupt cluster"));
    for serializable in [false, true] {
        refused(kv.range(pb::RangeRequest { key: "k".into(), serializable, ..Default::default() }).await.unwrap_err());
    }
    refused(kv.put(pb::PutRequest { key: "k".into(), ..Default::default() }).await.unwrap_err());
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    assert!(maintenance.hash_kv(pb::HashKvRequest::default()).await.is_ok());
    let alarm = |action| pb::AlarmRequest { action, member_id: MEMBER, alarm: 2 };
    assert_eq!(maintenance.alarm(alarm(0)).await.unwrap().into_inner().alarms.len(), 1);
    assert_eq!(maintenance.alarm(alarm(2)).await.unwrap().into_inner().alarms.len(), 1);
    assert!(maintenance.alarm(alarm(0)).await.unwrap().into_inner().alarms.is_empty());
    assert_eq!(kv.range(pb::RangeRequest { key: "k".into(), ..Default::default() }).await.unwrap().into_inner().count, 1);
    world.stop().await;
}

/// A write over the quota is refused and raises the alarm; disarming it lets smaller writes through.
#[tokio::test]
async fn quota_and_alarms() {
    let world = World::start(1, |limits, _| limits.quota_bytes = 4000).await;
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    let large = world.kv().put(put("q", &"x".repeat(5000))).await;
    refused(large, Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
    let status = maintenance.status(pb::StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.errors, [format!("memberID:{MEMBER} alarm:NOSPACE")]);
    assert!(status.db_size > 0 && status.db_size_in_use > 0);
    assert_eq!((&status.version[..], &status.storage_version[..], status.leader), ("3.7.3", "3.7.0", MEMBER));
    let action = |action, member_id, alarm| pb::AlarmRequest { action, member_id, alarm };
    assert_eq!(maintenance.alarm(action(0, 0, 0)).await.unwrap().into_inner().alarms.len(), 1);
    assert_eq!(maintenance.alarm(action(2, MEMBER, 1)).await.unwrap().into_inner().alarms.len(), 1);
    assert_eq!(maintenance.alarm(action(0, 0, 0)).await.unwrap().into_inner().alarms.len(), 0);
    world.kv().put(put("q", "x")).await.unwrap();
    world.stop().await;
}

/// A snapshot ends with the checksum of its bytes, and one that ends early is an error and has none.
#[tokio::test]
async fn snapshots() {
    let world = World::alone().await;
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    let stream = maintenance.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner();
    let blobs: Vec<_> = stream.map(Result::unwrap).collect().await;
    let sizes: Vec<_> = blobs.iter().map(|answer| (answer.remaining_bytes, answer.blob.len())).collect();
    assert_eq!(sizes, [(200, 100), (100, 100), (0, 100), (0, 32)]);
    assert_eq!(&blobs[3].blob[..], &Sha256::digest([5; 300])[..]);
    world.stop().await;

    let world = World::start(1, |_, snapshots| snapshots.claimed = 301).await;
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    let stream = maintenance.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner();
    let last = stream.collect::<Vec<_>>().await.pop().unwrap();
    refused(last, Code::Unknown, "snapshot ended 1 bytes early");
    world.stop().await;
}

/// The rest of what an operator asks.
#[tokio::test]
async fn operators_calls() {
    let world = World::alone().await;
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    assert!(maintenance.defragment(pb::DefragmentRequest {}).await.is_ok());
    let target = maintenance.move_leader(pb::MoveLeaderRequest { target_id: 8 }).await;
    refused(target, Code::FailedPrecondition, "etcdserver: bad leader transferee");
    let downgrade = |action, version: &str| pb::DowngradeRequest { action, version: version.into() };
    let format = maintenance.downgrade(downgrade(0, "x")).await;
    refused(format, Code::InvalidArgument, "etcdserver: wrong downgrade target version format");
    let unknown = maintenance.downgrade(downgrade(1, "3.6")).await;
    refused(unknown, Code::FailedPrecondition, "etcdserver: cluster version not found during downgrade");
    assert_eq!(maintenance.downgrade(downgrade(2, "")).await.unwrap().into_inner().version, "3.7");
    let agreed = || {
        let version = entry::ClusterVersion { version: "3.7.0".into() };
        world.node.handle().propose(entry::Command { op: Some(entry::command::Op::ClusterVersion(version)) })
    };
    agreed().await.unwrap();
    let far = maintenance.downgrade(downgrade(0, "3.5")).await;
    refused(far, Code::InvalidArgument, "etcdserver: invalid downgrade target version");
    assert_eq!(maintenance.downgrade(downgrade(0, "3.6.0")).await.unwrap().into_inner().version, "3.7");
    assert_eq!(maintenance.downgrade(downgrade(1, "3.6")).await.unwrap().into_inner().version, "3.7");
    let twice = maintenance.downgrade(downgrade(1, "3.6")).await;
    refused(twice, Code::FailedPrecondition, "etcdserver: cluster has a downgrade job in progress");
    let status = maintenance.status(pb::StatusRequest {}).await.unwrap().into_inner();
    let info = status.downgrade_info.unwrap();
    assert!(info.enabled && info.target_version == "3.6.0");
    assert!(maintenance.downgrade(downgrade(2, "")).await.is_ok());
    assert!(!maintenance.status(pb::StatusRequest {}).await.unwrap().into_inner().downgrade_info.unwrap().enabled);
    let mut cluster = ClusterClient::new(world.channel.clone());
    let members = cluster.member_list(pb::MemberListRequest { linearizable: true }).await.unwrap().into_inner();
    assert_eq!((members.members.len(), members.header.unwrap().revision), (1, 0));
    // A change that may be asked for again finds what the first one did; without the word it is a change like any other.
    let url = "http://127.0.0.1:99".to_string();
    let learner = |id| state::Member { id, peer_urls: vec![url.clone()], learner: true, ..Default::default() };
    let change = |kind: state::MemberChangeKind| {
        let change = state::MemberChange { kind: kind.into(), member: Some(learner(77)), ..Default::default() };
        world.node.handle().change_members(change, None)
    };
    fn again<M>(message: M) -> Request<M> {
        let mut request = Request::new(message);
        request.metadata_mut().insert(cluster::REPEATABLE, "true".parse().unwrap());
        request
    }
    change(state::MemberChangeKind::AddLearner).await.unwrap().result.unwrap();
    let add = |is_learner| pb::MemberAddRequest { peer_urls: vec![url.clone()], is_learner };
    assert_eq!(cluster.member_add(again(add(true))).await.unwrap().into_inner().member.unwrap().id, 77);
    refused(cluster.member_add(again(add(false))).await, Code::FailedPrecondition, "etcdserver: not capable");
    refused(cluster.member_add(add(true)).await, Code::FailedPrecondition, "etcdserver: not capable");
    refused(
        cluster.member_remove(again(pb::MemberRemoveRequest { id: 77 })).await,
        Code::FailedPrecondition,
        "etcdserver: not capable",
    );
    change(state::MemberChangeKind::Remove).await.unwrap().result.unwrap();
    assert_eq!(cluster.member_remove(again(pb::MemberRemoveRequest { id: 77 })).await.unwrap().into_inner().members.len(), 1);
    refused(cluster.member_remove(pb::MemberRemoveRequest { id: 77 }).await, Code::FailedPrecondition, "etcdserver: not capable");

    let mut auth = AuthClient::new(world.channel.clone());
    assert!(!auth.auth_status(pb::AuthStatusRequest {}).await.unwrap().into_inner().enabled);
    let sign_in = auth.authenticate(pb::AuthenticateRequest::default()).await;
    refused(sign_in, Code::FailedPrecondition, "etcdserver: authentication is not enabled");
    let mut health = health::health_client::HealthClient::new(world.channel.clone());
    let ask = |service: &str| health::HealthCheckRequest { service: service.into() };
    refused(health.check(ask("etcd")).await, Code::NotFound, "unknown service");
    let mut changes = health.watch(ask("")).await.unwrap().into_inner();
    assert_eq!(changes.next().await.unwrap().unwrap().status(), health::health_check_response::ServingStatus::Serving);
    world.serving.send_replace(false);
    assert_eq!(changes.next().await.unwrap().unwrap().status(), health::health_check_response::ServingStatus::NotServing);
    world.stop().await;
}

/// The checksum of the history is answered at once, also while the newest writes are in memory only.
#[tokio::test]
async fn history_checksum() {
    let world = World::alone().await;
    world.kv().put(put("a", "1")).await.unwrap();
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    let hash = tokio::time::timeout(Duration::from_secs(10), maintenance.hash_kv(pb::HashKvRequest { revision: 0 }));
    let hash = hash.await.expect("the hash ends").unwrap().into_inner();
    assert_eq!((hash.hash_revision, hash.header.unwrap().revision), (2, 2));
    assert_eq!(hash.hash, maintenance.hash(pb::HashRequest {}).await.unwrap().into_inner().hash);
    world.stop().await;
}
