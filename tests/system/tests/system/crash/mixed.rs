//! Members of an older build beside this one, as during an upgrade: `OLDER_BIN` names the older server, as `scripts/older.sh` prints it.
//! Without it there is nothing to mix with, so this is run on demand:
//!
//! ```text
//! OLDER_BIN=$(scripts/older.sh 2790dfe) cargo test --workspace --test system -- --ignored crash::mixed::
//! ```
//! Proves: what this build writes for leases and for members that join leaves the members alike, whichever build leads.

use quorate_proto::etcdserverpb as pb;
use std::time::{Duration, Instant};
use system_tests::crash::group::{Group, Writer, add, until, written};
use system_tests::runtime;
use tonic::transport::{Channel, Endpoint};

const TTL: i64 = 6;

fn channel(group: &Group, at: usize) -> Channel {
    Endpoint::from_shared(group.places[at].client.clone()).expect("an address").connect_lazy()
}

async fn status(group: &Group, at: usize) -> Option<pb::StatusResponse> {
    let mut client = pb::maintenance_client::MaintenanceClient::new(channel(group, at));
    client.status(pb::StatusRequest::default()).await.ok().map(tonic::Response::into_inner)
}

/// Gives leadership to a member, whoever has it.
async fn lead(group: &Group, members: &[usize], to: usize) {
    let begun = Instant::now();
    let id = status(group, to).await.expect("it serves").header.expect("a header").member_id;
    while status(group, to).await.is_none_or(|s| s.leader != id) {
        assert!(begun.elapsed() < Duration::from_secs(30), "m{to} never leads");
        for at in members {
            let mut client = pb::maintenance_client::MaintenanceClient::new(channel(group, *at));
            let _ = client.move_leader(pb::MoveLeaderRequest { target_id: id }).await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A lease whose owner is silent, with a key.
async fn lease(group: &Group, at: usize, id: i64) {
    let mut leases = pb::lease_client::LeaseClient::new(channel(group, at));
    leases.lease_grant(pb::LeaseGrantRequest { id, ttl: TTL }).await.expect("a lease");
    let mut kv = pb::kv_client::KvClient::new(channel(group, at));
    let key = format!("lease-{id}").into();
    kv.put(pb::PutRequest { key, value: "held".into(), lease: id, ..Default::default() }).await.expect("a put");
}

async fn leases(group: &Group, at: usize) -> usize {
    let mut client = pb::lease_client::LeaseClient::new(channel(group, at));
    client.lease_leases(pb::LeaseLeasesRequest::default()).await.map_or(usize::MAX, |answer| answer.into_inner().leases.len())
}

async fn hash(group: &Group, at: usize, revision: i64) -> u32 {
    let mut client = pb::maintenance_client::MaintenanceClient::new(channel(group, at));
    client.hash_kv(pb::HashKvRequest { revision }).await.expect("a hash").into_inner().hash
}

#[test]
#[ignore = "needs an older build, see above"]
fn silent_leases_and_new_members_leave_all_alike() {
    let older = harness::required_path("OLDER_BIN");
    let runtime = runtime();
    let mut group = Group::new(4);
    for at in [0, 1, 3] {
        group.places[at].program.clone_from(&older);
        group.places[at].environment = vec![("QUORATE_TEST_SIZES", "delta=65536,segment=65536".into())];
    }
    let list = group.list(&[0, 1, 2]);
    (0..3).for_each(|at| group.spawn(at, &["--initial-cluster", &list], None));
    (0..3).for_each(|at| group.ready(at));
    let endpoints: Vec<_> = group.places[..3].iter().map(|place| place.client.clone()).collect();
    let writer = Writer::start(endpoints.clone(), 0);

    // Leases begun under each build's leader, and ended under the other's.
    for (id, (first, then)) in (1..).zip([(2, 0), (0, 2)]) {
        runtime.block_on(async {
            lead(&group, &[0, 1, 2], first).await;
            lease(&group, first, id).await;
            tokio::time::sleep(Duration::from_secs(TTL as u64 / 2)).await;
            lead(&group, &[0, 1, 2], then).await;
        });
        until("the lease ends", || (0..3).all(|at| runtime.block_on(leases(&group, at)) == 0).then_some(()));
    }

    // This build takes a member of the older one in.
    runtime.block_on(async {
        lead(&group, &[0, 1, 2], 2).await;
        add(&group.places[2].client, &group.places[3].peer).await;
    });
    let list = group.list(&[0, 1, 2, 3]);
    group.spawn(3, &["--initial-cluster", &list, "--initial-cluster-state", "existing"], None);
    group.ready(3);
    writer.more(100);
    // Only who votes can lead.
    runtime.block_on(lead(&group, &[0, 1, 2], 3));
    writer.more(100);
    let told = writer.finish();

    runtime.block_on(async {
        let revision = *told.values().max().expect("something was written");
        for at in 0..4 {
            let found = written(&group.places[at].client, true).await;
            assert!(told.iter().all(|(number, revision)| found.get(number) == Some(revision)), "m{at} lacks what was acknowledged");
            assert_eq!(hash(&group, at, revision).await, hash(&group, 0, revision).await, "m{at}");
            let status = status(&group, at).await.expect("it serves");
            assert!(status.errors.is_empty(), "m{at}: {:?}", status.errors);
            assert!(!group.log(at).contains("differ"), "m{at} tells of differences:\n{}", group.log(at));
        }
    });
}
