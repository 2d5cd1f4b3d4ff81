//! Keep-alive streams against real member processes: a client that keeps renewing keeps its leases.

use process_tests::cluster::{Cluster, channel, small_cluster, until};
use quorate_proto::etcdserverpb::{self as pb, lease_client::LeaseClient, maintenance_client::MaintenanceClient};
use quorate_proto::migration::{HoldRequest, migration_client::MigrationClient};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

const DEFAULT_GATES: &str = "LeaseCheckpoint=false";
const CHECKPOINTS: &str = "LeaseCheckpoint=true";
const LEASES: i64 = 10_000;
const TTL: i64 = 10;
/// The interval at which clientv3 sends due renewals and reconnects.
const RETRY: Duration = Duration::from_millis(500);
/// Bounds every wait, so that a failing test ends.
const TIMEOUT: Duration = Duration::from_secs(60);

struct Holders {
    group: Cluster,
    gates: &'static str,
    runtime: Runtime,
}

impl Holders {
    fn start(size: usize, gates: &'static str) -> Self {
        Self::of(small_cluster(size), gates)
    }

    fn of(group: Cluster, gates: &'static str) -> Self {
        let size = group.members.len();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let mut cluster = Self { group, gates, runtime };
        (0..size).for_each(|at| cluster.spawn(at));
        (0..size).for_each(|at| cluster.group.ready(at));
        cluster
    }

    fn spawn(&mut self, at: usize) {
        let members = self.group.list(&(0..self.group.members.len()).collect::<Vec<_>>());
        self.group.spawn(at, &["--initial-cluster", &members, "--feature-gates", self.gates], None);
    }

    fn restart(&mut self, at: usize) {
        self.spawn(at);
        self.group.ready(at);
    }

    fn channel(&self, at: usize) -> Channel {
        let _context = self.runtime.enter();
        channel(&self.group.members[at].client)
    }

    fn status(&self, at: usize) -> pb::StatusResponse {
        self.runtime.block_on(MaintenanceClient::new(self.channel(at)).status(pb::StatusRequest::default())).unwrap().into_inner()
    }

    fn member_id(&self, at: usize) -> u64 {
        self.status(at).header.unwrap().member_id
    }

    fn move_leader(&self, to: usize) {
        let target_id = self.member_id(to);
        until("a leadership transfer", || {
            let mut client = MaintenanceClient::new(self.channel(self.group.leader()));
            self.runtime.block_on(client.move_leader(pb::MoveLeaderRequest { target_id })).ok()
        });
    }

    fn grant(&self, id: i64, ttl: i64) {
        self.runtime.block_on(LeaseClient::new(self.channel(0)).lease_grant(pb::LeaseGrantRequest { id, ttl })).unwrap();
    }

    fn time_to_live(&self, id: i64) -> i64 {
        let request = pb::LeaseTimeToLiveRequest { id, keys: false };
        self.runtime.block_on(LeaseClient::new(self.channel(0)).lease_time_to_live(request)).unwrap().into_inner().ttl
    }

    fn await_time_to_live(&self, id: i64, at_most: i64) {
        until("the TTL runs down", || (self.time_to_live(id) <= at_most).then_some(()));
    }

    fn hold_leases(&self, seconds: i64) {
        let request = HoldRequest { seconds, ..HoldRequest::default() };
        self.runtime.block_on(MigrationClient::new(self.channel(0)).hold(request)).unwrap();
    }

    fn set_corrupt_alarm(&self, action: pb::alarm_request::AlarmAction) {
        let request = pb::AlarmRequest { action: action.into(), member_id: 0, alarm: pb::AlarmType::Corrupt.into() };
        self.runtime.block_on(MaintenanceClient::new(self.channel(0)).alarm(request)).unwrap();
    }

    /// Sends one request for each of `ids` on a new stream to the member `at`, then half-closes it.
    fn keep_alive(&self, at: usize, ids: Vec<i64>) -> Streaming<pb::LeaseKeepAliveResponse> {
        let requests = tokio_stream::iter(ids.into_iter().map(|id| pb::LeaseKeepAliveRequest { id }));
        self.runtime.block_on(LeaseClient::new(self.channel(at)).lease_keep_alive(requests)).unwrap().into_inner()
    }

    /// Returns the lease ID and TTL of the next response, or `None` at the end of the stream.
    fn receive(&self, responses: &mut Streaming<pb::LeaseKeepAliveResponse>) -> Option<(i64, i64)> {
        self.runtime.block_on(responses.message()).unwrap().map(|response| (response.id, response.ttl))
    }

    /// Grants `count` leases and keeps them alive through `endpoints` until the cluster is dropped.
    fn start_client(&self, endpoints: Vec<String>, count: i64) -> Arc<KeepAliveClient> {
        let client = Arc::new(KeepAliveClient::default());
        self.runtime.spawn(client.clone().run(endpoints));
        self.runtime.block_on(client.clone().grant_leases(self.channel(0), count));
        client.await_renewals_after("the grants");
        client
    }

    fn renew(&self, id: i64) -> i64 {
        self.receive(&mut self.keep_alive(0, vec![id])).unwrap().1
    }
}

/// Renews all its leases on one stream, as clientv3 does: each lease every third of its TTL, and
/// again every [`RETRY`] until a response arrives.
#[derive(Default)]
struct KeepAliveClient {
    /// The time of the last response for each lease.
    renewed: Mutex<BTreeMap<i64, Instant>>,
    expired: Mutex<Vec<i64>>,
}

impl KeepAliveClient {
    async fn run(self: Arc<Self>, endpoints: Vec<String>) {
        for endpoint in endpoints.iter().cycle() {
            // The stream fails whenever its member stops.
            let _ = self.renew_on_stream(endpoint).await;
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn renew_on_stream(&self, endpoint: &str) -> Result<(), Status> {
        let (requests, stream) = mpsc::unbounded_channel();
        let mut client = LeaseClient::new(channel(endpoint));
        let mut responses = client.lease_keep_alive(UnboundedReceiverStream::new(stream)).await?.into_inner();
        let mut ticks = tokio::time::interval(RETRY);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    let renewed = self.renewed.lock().unwrap();
                    let due = renewed.iter().filter(|(_, at)| at.elapsed() >= Duration::from_secs(TTL as u64) / 3);
                    due.for_each(|(id, _)| _ = requests.send(pb::LeaseKeepAliveRequest { id: *id }));
                }
                response = responses.message() => match response? {
                    Some(response) if response.ttl > 0 => _ = self.renewed.lock().unwrap().insert(response.id, Instant::now()),
                    Some(response) => self.expired.lock().unwrap().push(response.id),
                    None => return Ok(()),
                },
            }
        }
    }

    async fn grant_leases(self: Arc<Self>, channel: Channel, count: i64) {
        const CONCURRENCY: usize = 100;
        let mut tasks = JoinSet::new();
        for first in 1..=CONCURRENCY as i64 {
            let (client, mut leases) = (self.clone(), LeaseClient::new(channel.clone()));
            tasks.spawn(async move {
                for id in (first..=count).step_by(CONCURRENCY) {
                    let request = pb::LeaseGrantRequest { id, ttl: TTL };
                    // A busy machine can cause an election, which fails the grants in flight.
                    while leases.lease_grant(request).await.is_err_and(|error| !error.message().contains("already exists")) {
                        tokio::time::sleep(RETRY).await;
                    }
                    client.renewed.lock().unwrap().insert(id, Instant::now());
                }
            });
        }
        tokio::time::timeout(TIMEOUT, tasks.join_all()).await.unwrap();
    }

    /// Waits until every lease has been renewed after `event`. Panics if a lease has expired.
    fn await_renewals_after(&self, event: &str) {
        let start = Instant::now();
        loop {
            let expired = self.expired.lock().unwrap().len();
            assert_eq!(expired, 0, "leases expired after {event}");
            let waiting = self.renewed.lock().unwrap().values().filter(|at| **at < start).count();
            if waiting == 0 {
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "{waiting} leases were not renewed after {event}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

fn keep_many_leases(size: usize, gates: &'static str) {
    let mut cluster = Holders::start(size, gates);
    let client = cluster.start_client(cluster.group.members.iter().map(|place| place.client.clone()).collect(), LEASES);
    if size > 1 {
        cluster.move_leader((cluster.group.leader() + 1) % size);
        client.await_renewals_after("a leadership transfer");
    }
    let leader = cluster.group.leader();
    cluster.group.kill(leader);
    cluster.restart(leader);
    client.await_renewals_after("a crash of the leader");
    for at in 0..size {
        assert!(cluster.group.stop(at).success());
        cluster.restart(at);
        client.await_renewals_after("a restart");
    }
    let leases = cluster.runtime.block_on(LeaseClient::new(cluster.channel(0)).lease_leases(pb::LeaseLeasesRequest::default()));
    assert_eq!(leases.unwrap().into_inner().leases.len() as i64, LEASES);
}

#[test]
fn one_stream_keeps_10000_leases_through_restarts_of_a_single_member() {
    keep_many_leases(1, DEFAULT_GATES);
}

#[test]
fn one_stream_keeps_10000_leases_through_elections_and_a_rolling_restart() {
    keep_many_leases(3, DEFAULT_GATES);
}

#[test]
fn one_stream_keeps_10000_leases_with_lease_checkpoints() {
    keep_many_leases(3, CHECKPOINTS);
}

/// A CORRUPT alarm rejects revocations, so the expired lease stays undecided until it is cleared.
#[test]
fn expired_lease_does_not_block_other_leases_on_its_stream() {
    const DUPLICATES: usize = 3000;
    let (expired, live, unknown) = (1, 2, 3);
    let cluster = Holders::start(3, DEFAULT_GATES);
    cluster.grant(live, 600);
    cluster.grant(expired, 4);
    cluster.set_corrupt_alarm(pb::alarm_request::AlarmAction::Activate);
    // TTLs are rounded down, so 0 is reported up to one second before the deadline.
    cluster.await_time_to_live(expired, 0);
    std::thread::sleep(Duration::from_millis(1100));

    let ids = [vec![expired; DUPLICATES], vec![live, unknown]].concat();
    let mut streams: Vec<_> = (0..3).map(|at| cluster.keep_alive(at, ids.clone())).collect();
    for responses in &mut streams {
        assert_eq!([cluster.receive(responses), cluster.receive(responses)], [Some((live, 600)), Some((unknown, 0))]);
    }
    cluster.set_corrupt_alarm(pb::alarm_request::AlarmAction::Deactivate);
    for responses in &mut streams {
        assert_eq!(std::iter::from_fn(|| cluster.receive(responses)).collect::<Vec<_>>(), [(expired, 0); DUPLICATES]);
    }
}

#[test]
fn migration_hold_allows_renewals_and_leaves_no_checkpoint() {
    const TTL: i64 = 16;
    let (renewed_during, renewed_after, overdue) = (1, 2, 3);
    let mut cluster = Holders::start(1, CHECKPOINTS);
    cluster.grant(renewed_during, TTL);
    cluster.grant(renewed_after, TTL);
    cluster.await_time_to_live(renewed_after, TTL / 4 + 1);
    cluster.grant(overdue, 2);
    cluster.hold_leases(600);
    assert_eq!(cluster.renew(renewed_during), TTL);

    std::thread::sleep(Duration::from_millis(2100));
    assert_eq!(cluster.renew(overdue), 2, "a held lease does not expire");

    cluster.hold_leases(0);
    assert_eq!(cluster.renew(renewed_after), TTL);
    cluster.group.kill(0);
    cluster.restart(0);
    for id in [renewed_during, renewed_after] {
        assert!(cluster.time_to_live(id) > TTL / 2, "the next leader used a stale checkpoint of lease {id}");
    }
}
