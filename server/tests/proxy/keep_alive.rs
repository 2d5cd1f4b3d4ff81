//! `LeaseKeepAlive` streams through `grpc-proxy`.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use quorate_client::proto::authpb::{Permission, permission};
use quorate_client::proto::etcdserverpb::{self as pb, alarm_request::AlarmAction};
use quorate_client::proto::etcdserverpb::{
    auth_client::AuthClient, lease_client::LeaseClient, maintenance_client::MaintenanceClient,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};

use super::harness::*;
use super::watches::user;

const LIVE: i64 = 100_000;

fn channel(process: &Process) -> Channel {
    Endpoint::from_shared(process.url()).unwrap().connect_lazy()
}

async fn grant(member: &Member, ids: impl IntoIterator<Item = i64>, ttl: i64) {
    let client = LeaseClient::new(channel(&member.process));
    let grants = ids.into_iter().map(|id| {
        let mut client = client.clone();
        async move { client.lease_grant(pb::LeaseGrantRequest { id, ttl }).await }
    });
    try_join_all(grants).await.unwrap();
}

async fn set_corrupt_alarm(member: &Member, action: AlarmAction) {
    let request = pb::AlarmRequest { action: action.into(), member_id: 0, alarm: pb::AlarmType::Corrupt.into() };
    MaintenanceClient::new(channel(&member.process)).alarm(request).await.unwrap();
}

/// Starts a member and its proxy with the lease [`LIVE`] and the expired leases `1..=expired`.
/// A CORRUPT alarm rejects their revocation, so their renewals stay undecided until it is cleared.
async fn start_with_undecided_leases(expired: i64) -> (Member, Process) {
    const TTL: i64 = 5;
    let (member, proxy) = Member::with_proxy(&[]).await;
    get(&proxy.client(), "ready", false).await;
    grant(&member, [LIVE], 600).await;
    grant(&member, 1..=expired, TTL).await;
    set_corrupt_alarm(&member, AlarmAction::Activate).await;
    tokio::time::sleep(Duration::from_secs(TTL as u64)).await;
    (member, proxy)
}

struct KeepAliveStream {
    /// `None` after the half-close.
    requests: Option<mpsc::UnboundedSender<pb::LeaseKeepAliveRequest>>,
    responses: Streaming<pb::LeaseKeepAliveResponse>,
}

impl KeepAliveStream {
    async fn open(proxy: &Process, user: Option<&str>) -> Self {
        let (requests, stream) = mpsc::unbounded_channel();
        let mut request = Request::new(UnboundedReceiverStream::new(stream));
        if let Some(name) = user {
            let credentials = pb::AuthenticateRequest { name: name.into(), password: "pw".into() };
            let token = AuthClient::new(channel(proxy)).authenticate(credentials).await.unwrap().into_inner().token;
            request.metadata_mut().insert("token", token.parse().unwrap());
        }
        let responses = LeaseClient::new(channel(proxy)).lease_keep_alive(request).await.unwrap().into_inner();
        Self { requests: Some(requests), responses }
    }

    fn send(&self, ids: impl IntoIterator<Item = i64>) {
        ids.into_iter().for_each(|id| self.requests.as_ref().unwrap().send(pb::LeaseKeepAliveRequest { id }).unwrap());
    }

    /// Returns the lease ID of the next response and whether that lease is alive, or `None` at the
    /// end of the stream.
    async fn receive(&mut self) -> Result<Option<(i64, bool)>, Status> {
        let response = tokio::time::timeout(PATIENCE, self.responses.message()).await.unwrap()?;
        Ok(response.map(|response| (response.id, response.ttl > 0)))
    }

    /// Half-closes the stream and returns the remaining responses, sorted by lease ID.
    async fn finish(mut self) -> Vec<(i64, bool)> {
        self.requests = None;
        let mut responses = Vec::new();
        while let Some(response) = self.receive().await.unwrap() {
            responses.push(response);
        }
        responses.sort_unstable();
        responses
    }
}

#[tokio::test]
async fn expired_leases_do_not_block_a_keep_alive_stream() {
    const EXPIRED: i64 = 300;
    let (member, proxy) = start_with_undecided_leases(EXPIRED).await;
    let mut stream = KeepAliveStream::open(&proxy, None).await;
    stream.send((1..=EXPIRED).chain(1..=EXPIRED).chain([LIVE]));
    assert_eq!(stream.receive().await.unwrap(), Some((LIVE, true)));
    set_corrupt_alarm(&member, AlarmAction::Deactivate).await;
    assert_eq!(stream.finish().await, (1..=EXPIRED).flat_map(|id| [(id, false); 2]).collect::<Vec<_>>());
}

#[tokio::test]
async fn timed_out_renewal_is_retried_while_other_leases_are_renewed() {
    let (member, proxy) = start_with_undecided_leases(1).await;
    let mut stream = KeepAliveStream::open(&proxy, None).await;
    stream.send([1]);
    // One attempt at a renewal takes 10 s: 5 s on the shared stream and 5 s on its own.
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(12) {
        stream.send([LIVE]);
        assert_eq!(stream.receive().await.unwrap(), Some((LIVE, true)));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    set_corrupt_alarm(&member, AlarmAction::Deactivate).await;
    assert_eq!(stream.finish().await, [(1, false)]);
}

#[tokio::test]
async fn renewals_use_the_permissions_of_each_client() {
    const LEASES: i64 = 1000;
    let (member, proxy) = Member::with_proxy(&[]).await;
    let client = proxy.client();
    grant(&member, 1..=LEASES, 600).await;
    client.put(pb::PutRequest { key: "key".into(), lease: 1, ..Default::default() }).await.unwrap();
    for name in ["root", "writer", "reader"] {
        client.role_add(pb::AuthRoleAddRequest { name: name.into() }).await.unwrap();
        user(&client, name, name).await;
    }
    for (name, kind) in [("writer", permission::Type::Write), ("reader", permission::Type::Read)] {
        let perm = Some(Permission { perm_type: kind.into(), key: "key".into(), ..Default::default() });
        client.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: name.into(), perm }).await.unwrap();
    }
    client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();

    let writer = KeepAliveStream::open(&proxy, Some("writer")).await;
    writer.send(1..=LEASES);
    assert_eq!(writer.finish().await, (1..=LEASES).map(|id| (id, true)).collect::<Vec<_>>());
    // The proxy now remembers the writer's renewal of lease 1 and must not return it to others.
    for (user, code) in [(Some("reader"), Code::PermissionDenied), (None, Code::InvalidArgument)] {
        let mut stream = KeepAliveStream::open(&proxy, user).await;
        stream.send([1]);
        assert_eq!(stream.receive().await.unwrap_err().code(), code, "{user:?}");
    }
}

#[tokio::test]
async fn idle_authenticated_streams_do_not_use_up_the_stream_limit_of_a_member() {
    let member = Member::start_with(&[("--max-concurrent-streams", "2")]).await;
    let proxy = Process::proxy("grpc-proxy", &member.process.url(), &[]);
    let client = proxy.client();
    grant(&member, [LIVE], 600).await;
    client.role_add(pb::AuthRoleAddRequest { name: "root".into() }).await.unwrap();
    user(&client, "root", "root").await;
    client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();

    let mut streams = Vec::new();
    for _ in 0..4 {
        streams.push(tokio::time::timeout(PATIENCE, KeepAliveStream::open(&proxy, Some("root"))).await.unwrap());
        let stream = streams.last_mut().unwrap();
        stream.send([LIVE]);
        assert_eq!(stream.receive().await.unwrap(), Some((LIVE, true)));
    }
}

/// The two members are independent, so a response shows which of them renewed the lease.
#[tokio::test]
async fn renewals_move_from_a_frozen_member_to_another() {
    const TTL: i64 = 5;
    let members = [Member::start().await, Member::start().await];
    let proxy = Process::proxy("grpc-proxy", &members.each_ref().map(|member| member.process.url()).join(","), &[]);
    get(&proxy.client(), "ready", false).await;
    grant(&members[1], [LIVE], 600).await;
    let mut stream = KeepAliveStream::open(&proxy, None).await;
    stream.send([LIVE]);
    let current = usize::from(stream.receive().await.unwrap() == Some((LIVE, true)));

    members[current].process.freeze();
    grant(&members[1 - current], [1], TTL).await;
    for _ in 0..TTL {
        stream.send([1]);
        assert_eq!(stream.receive().await.unwrap(), Some((1, true)));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
