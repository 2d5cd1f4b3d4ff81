//! Real members whose peer links flap, are slow, or carry no entries.

mod outages;
mod relay;

use process_tests::cluster::{self, Cluster, offline, small_cluster, until};
use process_tests::crash::client::Client;
use quorate_proto::etcdserverpb::{self as pb, cluster_client::ClusterClient, lease_client::LeaseClient};
use relay::{Blocked, Relay};
use std::io::{Read, Write};
use std::time::Duration;
use tonic::Code;

/// Returns `size` stopped members, each behind a relay.
fn relayed(size: usize, round_trip: Duration) -> (Cluster, Vec<Relay>) {
    let mut group = small_cluster(size);
    let relays: Vec<_> = group.members.iter().map(|place| Relay::start(&place.peer, round_trip)).collect();
    group.members.iter_mut().zip(&relays).for_each(|(place, relay)| place.peer_advertised = Some(relay.url.clone()));
    (group, relays)
}

fn initial_cluster(relays: &[Relay]) -> String {
    let members: Vec<_> = relays.iter().enumerate().map(|(at, relay)| format!("m{at}={}", relay.url)).collect();
    format!("--initial-cluster={}", members.join(","))
}

/// Forms a cluster of the members behind `relays`.
fn bootstrap(group: &mut Cluster, relays: &[Relay], flags: &[&str]) {
    let list = initial_cluster(relays);
    (0..relays.len()).for_each(|at| group.spawn(at, &[&[list.as_str()], flags].concat(), None));
    (0..relays.len()).for_each(|at| group.ready(at));
}

fn http(url: &str, request: &str, body: &str) -> String {
    let (mut stream, mut response) = (std::net::TcpStream::connect(url.trim_start_matches("http://")).unwrap(), String::new());
    write!(stream, "{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn timed_out_write_is_retryable_only_if_it_is_never_applied() {
    let (mut group, relays) = relayed(3, Duration::ZERO);
    // The writes must wait in the isolated member, which would otherwise reject them.
    bootstrap(&mut group, &relays, &["--election-timeout=1000", "--reject-when-unavailable=false"]);
    let at = (group.leader() + 1) % 3;
    let (url, relay) = (&group.members[at].client, &relays[at]);
    let (follower, healthy) = (Client::new(url), Client::new(&group.members[(at + 1) % 3].client));
    relay.block(Blocked::Everything);
    until("the loss of the leader", || (follower.status().unwrap().leader == 0).then_some(()));
    assert_eq!(follower.put("withdrawn", 0).unwrap_err().code(), Code::DeadlineExceeded);

    std::thread::scope(|scope| {
        let grpc = scope.spawn(|| Client::new(url).put("sent/grpc", 0).unwrap_err());
        // The key is `sent/json`.
        let json = scope.spawn(|| http(url, "POST /v3/kv/put", r#"{"key": "c2VudC9qc29u"}"#));
        until("both writes to wait", || http(url, "GET /metrics", "").contains("\netcd_server_proposals_pending 2").then_some(()));
        relay.block(Blocked::Entries);
        until("both writes to be applied", || healthy.count("sent/", 0).ok().filter(|found| found.count == 2));
        relay.block(Blocked::Everything);
        let (grpc, json) = (grpc.join().unwrap(), json.join().unwrap());
        assert!(grpc.code() == Code::Unavailable && grpc.message().starts_with("etcdserver: request timed out"), "{grpc:?}");
        assert!(json.starts_with("HTTP/1.1 503") && json.contains("etcdserver: request timed out"), "{json}");
    });

    relay.block(Blocked::Nothing);
    until("a write through the follower", || follower.put("last", 0).ok());
    assert_eq!(follower.count("withdrawn", 0).unwrap().count, 0);
}

/// Longer than a member must be connected before a membership change counts it.
const HEALTH_INTERVAL: Duration = Duration::from_secs(7);

fn member_id(group: &Cluster, at: usize) -> u64 {
    Client::new(&group.members[at].client).status().unwrap().header.unwrap().member_id
}

fn remove(url: &str, id: u64) -> Result<(), tonic::Status> {
    let client = Client::new(url);
    client.call(ClusterClient::new(client.channel.clone()).member_remove(pb::MemberRemoveRequest { id })).map(drop)
}

#[test]
fn voter_that_has_not_caught_up_counts_in_no_quorum() {
    let (mut group, relays) = relayed(4, Duration::ZERO);
    bootstrap(&mut group, &relays[..3], &["--election-timeout=2000"]);
    let leader = group.leader();
    let url = group.members[leader].client.clone();
    let client = Client::new(&url);
    relays[3].block(Blocked::Entries);
    let added = client.runtime.block_on(cluster::add(&url, &relays[3].url));
    group.spawn(3, &[&initial_cluster(&relays), "--initial-cluster-state=existing"], None);
    group.kill((leader + 1) % 3);
    std::thread::sleep(HEALTH_INTERVAL);

    let error = remove(&url, member_id(&group, (leader + 2) % 3)).unwrap_err();
    assert_eq!(error.message(), "etcdserver: unhealthy cluster");
    client.put("key", 0).unwrap();
    assert!(http(&url, "GET /status", "").contains("2 of 3 voting members are reachable"));
    let plain =
        client.runtime.block_on(async { quorate_client::Client::new(quorate_client::Config::new([url.as_str()])) }).unwrap();
    let learners = |lister: &quorate_client::Client| -> Vec<u64> {
        let list = client.runtime.block_on(lister.member_list(pb::MemberListRequest { linearizable: true })).unwrap();
        list.members.iter().filter(|member| member.is_learner).map(|member| member.id).collect()
    };
    assert_eq!((learners(&plain), learners(&plain.raft_roles())), (vec![], vec![added.id]));

    relays[3].block(Blocked::Nothing);
    until("the new member's vote", || learners(&plain.raft_roles()).is_empty().then_some(()));
}

#[test]
fn concurrent_removals_that_are_each_safe_keep_the_quorum_together() {
    let (mut group, relays) = relayed(4, Duration::from_millis(200));
    bootstrap(&mut group, &relays, &["--election-timeout=2000"]);
    let leader = group.leader();
    group.kill((leader + 1) % 4);
    std::thread::sleep(HEALTH_INTERVAL);
    let (url, ids) = (&group.members[leader].client, [2, 3].map(|offset| member_id(&group, (leader + offset) % 4)));
    let results =
        std::thread::scope(|scope| ids.map(|id| scope.spawn(move || remove(url, id))).map(|thread| thread.join().unwrap()));
    assert_eq!(results.iter().flatten().count(), 1, "{results:?}");
    Client::new(url).put("key", 0).unwrap();
}

#[test]
fn recovery_counts_only_the_members_that_could_vote() {
    let mut group = small_cluster(3);
    group.spawn(0, &["--initial-cluster", &group.list(&[0]), "--strict-reconfig-check=false"], None);
    group.ready(0);
    let client = Client::new(&group.members[0].client);
    for absent in &group.members[1..] {
        client.runtime.block_on(cluster::add(&group.members[0].client, &absent.peer));
    }
    group.kill(0);
    let output = offline(&["recover", "--dry-run", "--data-dir", group.dir(0).to_str().unwrap()]);
    assert!(String::from_utf8_lossy(&output.stdout).contains("no acknowledged write is lost"), "{output:?}");
}

#[test]
fn cluster_forms_and_serves_on_slow_links_that_its_election_timeout_allows() {
    let (mut group, relays) = relayed(3, Duration::from_millis(700));
    bootstrap(&mut group, &relays, &["--election-timeout=5000"]);
    for place in &group.members {
        let client = Client::new(&place.client);
        let mut leases = LeaseClient::new(client.channel.clone());
        let id = client.call(leases.lease_grant(pb::LeaseGrantRequest { id: 0, ttl: 600 })).unwrap().id;
        client.put(&place.name, id).unwrap();
        assert_eq!(client.count(&place.name, 0).unwrap().count, 1);
        let mut renewals = client.call(leases.lease_keep_alive(tokio_stream::once(pb::LeaseKeepAliveRequest { id }))).unwrap();
        assert_eq!(client.runtime.block_on(renewals.message()).unwrap().unwrap().ttl, 600);
    }
    // The leader raises the level only if every member answers its query in time.
    let runtime = process_tests::runtime();
    until("a higher feature level", || {
        let leader = group.leader();
        let hold = quorate_proto::migration::HoldRequest { is_permanent: true, ..Default::default() };
        let config = quorate_client::Config::new([group[leader].client.clone()]);
        let _ = runtime.block_on(async { quorate_client::Client::new(config)?.migration_hold(hold).await });
        group.log(leader).contains("raised the feature level").then_some(())
    });
}
