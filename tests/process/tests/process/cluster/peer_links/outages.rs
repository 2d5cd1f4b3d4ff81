//! A member that cannot serve sends its clients away, and the other members keep their writes.

use super::relay::Blocked;
use super::{bootstrap, http, member_id, relayed};
use process_tests::cluster::{Cluster, small_cluster, until};
use process_tests::crash::client::Client;
use quorate_proto::NOT_SERVING_MESSAGE;
use quorate_proto::etcdserverpb::{
    self as pb, cluster_client::ClusterClient, lease_client::LeaseClient, maintenance_client::MaintenanceClient,
};
use quorate_proto::health::{HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient};
use std::os::unix::fs::FileExt;
use std::time::Duration;

fn put(key: &str, value: Vec<u8>) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: value.into(), ..Default::default() }
}

fn grpc_health(client: &Client) -> ServingStatus {
    client.call(HealthClient::new(client.channel.clone()).check(HealthCheckRequest::default())).unwrap().status()
}

#[test]
fn member_without_entries_reports_its_outage_and_sends_clients_away() {
    let (mut group, relays) = relayed(3, Duration::ZERO);
    bootstrap(&mut group, &relays, &["--election-timeout=1000"]);
    let leader = group.leader();
    let (at, healthy_url) = ((leader + 1) % 3, &group.members[leader].client);
    let url = &group.members[at].client;
    let (victim, healthy) = (Client::new(url), Client::new(healthy_url));
    let connect = || quorate_client::Client::new(quorate_client::Config::new([url.as_str(), healthy_url.as_str()])).unwrap();
    let id =
        healthy.call(LeaseClient::new(healthy.channel.clone()).lease_grant(pb::LeaseGrantRequest { id: 0, ttl: 600 })).unwrap().id;
    relays[at].block(Blocked::Entries);
    let start_revision = until("the outage", || {
        let revision = healthy.put("key", 0).unwrap();
        (grpc_health(&victim) == ServingStatus::NotServing).then_some(revision)
    });
    assert!(http(url, "GET /readyz", "").contains("this member cannot serve: it is"));
    assert!(http(url, "GET /livez", "").starts_with("HTTP/1.1 200"));

    // A new client starts at either member.
    for version in 1..=8 {
        victim.runtime.block_on(async {
            connect().put(put("once", vec![])).await.unwrap();
            assert_eq!(
                connect().range(pb::RangeRequest { key: "once".into(), ..Default::default() }).await.unwrap().kvs[0]
                    .decode()
                    .unwrap()
                    .version,
                version
            );
            let mut watcher = connect().watcher(pb::WatchCreateRequest { key: "key".into(), start_revision, ..Default::default() });
            while watcher.next().await.unwrap().events.is_empty() {}
        });
    }

    // A client that does not retry first waits for the request timeout, as it does with etcd.
    until("the rejection of other clients", || victim.count("key", 0).err().filter(|error| error.message() == NOT_SERVING_MESSAGE));
    assert_eq!(victim.put("rejected", 0).unwrap_err().message(), NOT_SERVING_MESSAGE);
    assert!(http(url, "POST /v3/kv/put", r#"{"key": "cmVqZWN0ZWQ="}"#).starts_with("HTTP/1.1 503"));
    assert!(victim.status().unwrap().errors[0].starts_with("NotServing: it is"));
    assert!(http(healthy_url, "GET /status", "").contains("cannot serve clients"));
    victim.call(victim.kv().range(pb::RangeRequest { key: "key".into(), serializable: true, ..Default::default() })).unwrap();
    let renewal = tokio_stream::once(pb::LeaseKeepAliveRequest { id });
    let mut renewals = victim.call(LeaseClient::new(victim.channel.clone()).lease_keep_alive(renewal)).unwrap();
    assert_eq!(victim.runtime.block_on(renewals.message()).unwrap().unwrap().ttl, 600);
    let mut snapshot = victim.call(MaintenanceClient::new(victim.channel.clone()).snapshot(pb::SnapshotRequest {})).unwrap();
    while victim.runtime.block_on(snapshot.message()).unwrap().is_some() {}

    relays[at].block(Blocked::Nothing);
    until("the end of the outage", || (grpc_health(&victim) == ServingStatus::Serving).then_some(()));
    assert_eq!(victim.count("rejected", 0).unwrap().count, 0);
}

#[test]
fn restarted_member_is_ready_only_after_it_has_caught_up() {
    let (mut group, relays) = relayed(3, Duration::ZERO);
    bootstrap(&mut group, &relays, &["--election-timeout=1000"]);
    let leader = group.leader();
    let at = (leader + 1) % 3;
    assert!(group.stop(at).success());
    let revision = Client::new(&group.members[leader].client).put("missed", 0).unwrap();
    relays[at].block(Blocked::Entries);
    group.spawn(at, &["--election-timeout=1000"], None);
    let client = Client::new(&group.members[at].client);
    until("a leader", || client.status().ok().filter(|status| status.leader != 0));
    assert_eq!(client.put("early", 0).unwrap_err().message(), "etcdserver: no leader");
    relays[at].block(Blocked::Nothing);
    group.ready(at);
    assert_eq!(client.status().unwrap().header.unwrap().revision, revision);
}

#[test]
fn writes_through_a_follower_survive_a_reconnection_and_the_leaders_death() {
    let (mut group, relays) = relayed(3, Duration::from_millis(40));
    bootstrap(&mut group, &relays, &["--election-timeout=2000"]);
    let leader = group.leader();
    let url = group.members[(leader + 1) % 3].client.clone();
    let revision = || Client::new(&url).status().unwrap().header.unwrap().revision;
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let client = Client::new(&url);
                (0..30).for_each(|_| assert!(client.put("key", 0).unwrap() > 1));
            });
        }
        until("the first writes", || (revision() > 30).then_some(()));
        relays[leader].block(Blocked::Entries);
        std::thread::sleep(Duration::from_millis(100));
        relays[leader].block(Blocked::Nothing);
        until("more writes", || (revision() > 120).then_some(()));
        group.kill(leader);
    });
    assert_eq!(Client::new(&url).put("last", 0).unwrap(), 8 * 30 + 2);
}

#[test]
fn every_member_responds_to_an_update_to_a_peer_url_that_is_not_listening() {
    let mut group = small_cluster(3);
    group.found();
    let (leader, unused) = (group.leader(), small_cluster(3));
    for (at, place) in unused.members.iter().enumerate() {
        let client = Client::new(&group.members[(leader + at) % 3].client);
        let request = pb::MemberUpdateRequest { id: member_id(&group, leader), peer_urls: vec![place.peer.clone()] };
        client.call(ClusterClient::new(client.channel.clone()).member_update(request)).unwrap();
    }
}

#[test]
fn removed_member_leaves_no_write_with_an_unknown_outcome() {
    let (mut group, relays) = relayed(3, Duration::from_millis(10));
    // A slow sync could outlast the drain.
    bootstrap(
        &mut group,
        &relays,
        &["--unsafe-no-fsync", "--election-timeout=2500", "--heartbeat-interval=250", "--strict-reconfig-check=false"],
    );
    let leader = group.leader();
    let (url, id) = (&group.members[(leader + 1) % 3].client, member_id(&group, (leader + 1) % 3));
    let admin = Client::new(&group.members[leader].client);
    let write_until_rejected = || {
        let client = Client::new(url);
        let write = |_| {
            let mut request = tonic::Request::new(put("key", vec![]));
            request.metadata_mut().insert(quorate_proto::FAILOVER_HEADER, "1".parse().unwrap());
            client.call(client.kv().put(request)).err()
        };
        (0..10_000).find_map(write).unwrap()
    };
    std::thread::scope(|scope| {
        let writers = [(); 8].map(|()| scope.spawn(write_until_rejected));
        until("the first writes", || (admin.status().unwrap().header.unwrap().revision > 30).then_some(()));
        admin.call(ClusterClient::new(admin.channel.clone()).member_remove(pb::MemberRemoveRequest { id })).unwrap();
        assert_eq!(writers.map(|writer| writer.join().unwrap().message().to_owned()), [NOT_SERVING_MESSAGE; 8]);
    });
}

/// Restarts member `at`, and zeroes 512 bytes in the middle of its largest database file.
fn corrupt_a_block(group: &mut Cluster, at: usize) {
    assert!(group.stop(at).success());
    group.spawn(at, &[], None);
    group.ready(at);
    let files = std::fs::read_dir(group.dir(at).join("member/db")).unwrap().map(|entry| entry.unwrap().path());
    let tables = files.filter(|path| path.extension().is_some_and(|extension| extension == "sst"));
    let (size, path) = tables.map(|path| (path.metadata().unwrap().len(), path)).max().unwrap();
    std::fs::File::options().write(true).open(path).unwrap().write_all_at(&[0; 512], size / 2).unwrap();
}

fn filled(size: usize) -> Cluster {
    let mut group = small_cluster(size);
    group.found();
    fill(&group);
    group
}

fn fill(group: &Cluster) {
    let client = Client::new(&group.members[0].client);
    for number in 0..8 {
        client.call(client.kv().put(put(&format!("key/{number}"), (0..6000).map(|_| rand::random()).collect()))).unwrap();
    }
    group.members.iter().for_each(|place| assert_eq!(list(&Client::new(&place.client)).unwrap(), 8));
}

fn list(client: &Client) -> Result<usize, tonic::Status> {
    Ok(client
        .call(client.kv().range(pb::RangeRequest { key: "key/".into(), range_end: "key0".into(), ..Default::default() }))?
        .kvs
        .len())
}

#[test]
fn follower_or_leader_that_reads_a_corrupt_block_is_rebuilt() {
    let mut group = filled(3);
    for (at, leader) in [(0, 1), (1, 1)] {
        corrupt_a_block(&mut group, at);
        let (client, admin) = (Client::new(&group.members[at].client), Client::new(&group.members[group.leader()].client));
        let request = pb::MoveLeaderRequest { target_id: member_id(&group, leader) };
        admin.call(MaintenanceClient::new(admin.channel.clone()).move_leader(request)).unwrap();
        assert_eq!(list(&client).unwrap_err().message(), "etcdserver: corrupt cluster");
        assert_eq!(until("the rebuild", || list(&client).ok()), 8);
        assert!(group.log(at).lines().any(|line| line.contains("read a corrupt block of") && line.contains(".sst")));
    }
}

#[test]
fn corrupt_follower_is_not_fenced_while_the_quorum_needs_it() {
    let (mut group, relays) = relayed(3, Duration::ZERO);
    bootstrap(&mut group, &relays, &["--election-timeout=1000"]);
    fill(&group);
    let leader = group.leader();
    let [corrupt, behind] = [1, 2].map(|offset| (leader + offset) % 3);
    corrupt_a_block(&mut group, corrupt);
    let client = |at: usize| Client::new(&group.members[at].client);
    relays[behind].block(Blocked::Entries);
    until("the outage", || {
        client(leader).put("other", 0).unwrap();
        (grpc_health(&client(behind)) == ServingStatus::NotServing).then_some(())
    });
    list(&client(corrupt)).unwrap_err();
    std::thread::sleep(Duration::from_secs(1));
    client(leader).put("other", 0).unwrap();
    assert!(!group.log(leader).contains("isolating and rebuilding"));
    relays[behind].block(Blocked::Nothing);
    assert_eq!(until("the rebuild", || list(&client(corrupt)).ok()), 8);
}

#[test]
fn single_member_with_a_corrupt_block_serves_its_other_keys() {
    let mut group = filled(1);
    corrupt_a_block(&mut group, 0);
    let client = Client::new(&group.members[0].client);
    list(&client).unwrap_err();
    std::thread::sleep(Duration::from_secs(1));
    client.put("other", 0).unwrap();
    assert_eq!((grpc_health(&client), client.count("other", 0).unwrap().count), (ServingStatus::Serving, 1));
}
