//! Deletions that are larger than the memtable, on real member processes with concurrent clients.

use process_tests::cluster::{Cluster, small_cluster, until};
use process_tests::crash::client::{Client, revision_of};
use process_tests::crash::tree;
use process_tests::text;
use quorate_proto::etcdserverpb::{self as pb, lease_client::LeaseClient, watch_client::WatchClient};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio_stream::StreamExt;

/// More than the events that one revision buffers.
const KEYS: usize = 18_000;
const LEASE: i64 = 7;

fn spawn(group: &mut Cluster, at: usize) {
    let members = group.list(&(0..group.members.len()).collect::<Vec<_>>());
    group.members[at].environment = vec![("QUORATE_TEST_SIZES", "delta=1048576".into())];
    group.spawn(at, &["--initial-cluster", &members, "--election-timeout=5000", "--heartbeat-interval=150"], None);
}

fn start(size: usize) -> Cluster {
    let mut group = small_cluster(size);
    (0..size).for_each(|at| spawn(&mut group, at));
    (0..size).for_each(|at| group.ready(at));
    group
}

/// Calls `request` through a client of its own until `stop` is set, and returns the results.
fn repeat<T>(url: &str, stop: &AtomicBool, request: impl Fn(&Client) -> T) -> Vec<T> {
    let client = Client::new(url);
    let mut results = vec![request(&client)];
    while !stop.load(Ordering::Acquire) {
        results.push(request(&client));
    }
    results
}

/// Watches all keys after revision `start`, and returns the number of events up to revision `end`.
/// Checks that no revision is skipped and that each deletion has its previous key-value.
fn count_events(client: &Client, start: i64, end: i64) -> usize {
    let (key, range_end) = (vec![0].into(), vec![0].into());
    let create = pb::WatchCreateRequest { key, range_end, start_revision: start + 1, prev_kv: true, ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
    let mut watches = WatchClient::new(client.channel.clone()).max_decoding_message_size(usize::MAX);
    let mut stream = client.call(watches.watch(tokio_stream::once(create).chain(tokio_stream::pending()))).unwrap();
    let (mut last, mut count) = (start, 0);
    while last < end {
        let response = client.runtime.block_on(stream.message()).unwrap().unwrap();
        assert!(!response.canceled, "{response:?}");
        for event in response.events {
            let kv = event.kv.unwrap().decode().unwrap();
            assert!([last, last + 1].contains(&kv.mod_revision), "revision {} after {last}", kv.mod_revision);
            assert!(kv.version > 0 || event.prev_kv.is_some());
            (last, count) = (kv.mod_revision, count + 1);
        }
    }
    count
}

#[test]
fn deletions_are_atomic_and_identical_on_a_member_that_is_killed_during_them() {
    let mut group = start(3);
    let leader = group.leader();
    let (follower, victim) = ((leader + 1) % 3, (leader + 2) % 3);
    let urls: Vec<_> = group.members.iter().map(|place| place.client.clone()).collect();
    let client = Client::new(&urls[leader]);
    let mut leases = LeaseClient::new(client.channel.clone());
    client.call(leases.lease_grant(pb::LeaseGrantRequest { id: LEASE, ttl: 600 })).unwrap();
    client.fill("k/a/", KEYS);
    client.fill("k/b/", KEYS);
    let start = ["k/a/000005", "k/b/017999", "leased"].map(|key| client.put(key, LEASE).unwrap())[2];
    let term = client.status().unwrap().raft_term;

    let stop = AtomicBool::new(false);
    let (deletions, puts, counts) = std::thread::scope(|scope| {
        let puts = scope.spawn(|| repeat(&urls[leader], &stop, |client| client.put("other", 0).unwrap()));
        let counts = scope.spawn(|| repeat(&urls[follower], &stop, |client| client.count("k/a/", 0).unwrap()));
        let url = &urls[leader];
        let deletions = ["k/a/", "k/b/"].map(|prefix| scope.spawn(move || Client::new(url).delete_prefix(prefix)));
        std::thread::sleep(Duration::from_millis(200));
        group.kill(victim);
        let deletions = deletions.map(|thread| thread.join());
        stop.store(true, Ordering::Release);
        (deletions.map(|deletion| deletion.unwrap().unwrap()), puts.join().unwrap(), counts.join().unwrap())
    });

    assert_eq!(deletions.each_ref().map(|deletion| deletion.deleted), [KEYS as i64; 2]);
    assert_eq!(client.status().unwrap().raft_term, term, "the deletions cost the leader its leadership");
    for count in counts {
        let is_before = revision_of(count.header) < revision_of(deletions[0].header);
        assert_eq!(count.count, if is_before { KEYS as i64 } else { 0 });
    }
    let lease = client.call(leases.lease_time_to_live(pb::LeaseTimeToLiveRequest { id: LEASE, keys: true })).unwrap();
    assert_eq!(lease.keys, ["leased"]);
    let end = client.put("end", 0).unwrap();
    assert_eq!(count_events(&Client::new(&urls[follower]), start, end), 2 * KEYS + puts.len() + 1);

    spawn(&mut group, victim);
    group.ready(victim);
    for member in urls.iter().map(|url| Client::new(url)) {
        assert_eq!(until("a linearizable read", || member.count("k/", end).ok()).count, 0);
        assert_eq!(member.count("k/", start).unwrap().count, 2 * KEYS as i64);
        assert_eq!(member.hash(end).unwrap().hash, client.hash(end).unwrap().hash);
    }
}

/// A leader that restarts after a large deletion has its rows, but must commit it again.
#[test]
fn follower_serves_after_the_snapshot_of_a_leader_whose_rows_are_ahead() {
    let mut group = small_cluster(3);
    let members = group.list(&[0, 1, 2]);
    let flags = ["--initial-cluster", &members, "--snapshot-catchup-entries=1"];
    (0..3).for_each(|at| group.spawn(at, &flags, None));
    (0..3).for_each(|at| group.ready(at));
    group.stop(2);
    group.ready(0);
    Client::new(&group.members[0].client).fill("k/", KEYS / 3);
    // The stop writes a checkpoint, and the later entries precede the deletion in the leader's WAL.
    group.stop(0);
    group.spawn(0, &flags, None);
    group.ready(0);
    Client::new(&group.members[0].client).delete_prefix("k/").unwrap();
    (0..2).for_each(|at| group.kill(at));
    let images = [0, 2].map(|at| (at, tree::read(group.dir(at)).unwrap()));

    for restarts in [false, true] {
        for (at, image) in &images {
            group.kill(*at);
            std::fs::remove_dir_all(group.dir(*at)).unwrap();
            tree::write(group.dir(*at), image).unwrap();
        }
        group.spawn(0, &flags, None);
        // Each life ends one sync later, so one ends between the snapshot and the entries after it.
        for syncs in (1..10).filter(|_| restarts) {
            group.spawn(2, &flags, Some(&format!("wal-after-sync=kill:{syncs}")));
            assert_eq!(group.exit(2).code(), None, "{}", group.log(2));
            if std::fs::read_dir(group.dir(2).join("member")).unwrap().any(|file| text(&file.unwrap().path()).contains("/db.")) {
                break;
            }
        }
        group.spawn(2, &flags, None);
        group.ready(2);
        assert!(group.dir(2).join("member/CURRENT").exists(), "the follower needed no snapshot");
        assert_eq!(Client::new(&group.members[2].client).count("k/", 0).unwrap().count, 0);
    }
}

#[test]
fn transaction_sees_its_own_large_deletion_beside_empty_and_reversed_ranges() {
    use pb::{request_op::Request, response_op::Response};
    fn counts(txn: pb::TxnResponse) -> Vec<i64> {
        let of_op = |op: pb::ResponseOp| match op.response.unwrap() {
            Response::ResponseRange(range) => vec![range.count],
            Response::ResponseDeleteRange(deletion) => vec![deletion.deleted],
            Response::ResponseTxn(nested) => counts(nested),
            Response::ResponsePut(_) => Vec::new(),
        };
        txn.responses.into_iter().flat_map(of_op).collect()
    }
    let txn = |ops: Vec<Request>| pb::TxnRequest {
        success: ops.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect(),
        ..Default::default()
    };
    let delete = |key: &'static str, end: &'static str| {
        Request::RequestDeleteRange(pb::DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: false })
    };
    let count = Request::RequestRange(pb::RangeRequest {
        key: "k/".into(),
        range_end: "k0".into(),
        count_only: true,
        ..Default::default()
    });
    let flat = vec![delete("k/", "k0"), count, delete("k/", "k0")];

    let mut group = small_cluster(1);
    group.found();
    let client = Client::new(&group.members[0].client);
    for nothing in [delete("k/5", "k/5"), delete("z", "a")] {
        for ops in [vec![Request::RequestTxn(txn(flat.clone()))], flat.clone()] {
            client.fill("k/", 3000);
            let response = client.call(client.kv().txn(txn([vec![nothing.clone()], ops].concat()))).unwrap();
            assert_eq!(counts(response), [0, 3000, 0, 0]);
            assert_eq!(client.count("k/", 0).unwrap().count, 0);
        }
    }
}

/// The compaction makes a running HashKV start over while the deletion is being applied.
#[test]
fn hash_taken_during_a_deletion_equals_the_hash_after_it() {
    // The group's default memtable is small, so the deletion takes much longer than a hash.
    let mut group = small_cluster(1);
    group.found();
    let (url, client) = (&group.members[0].client, Client::new(&group.members[0].client));
    client.fill("kept/", KEYS / 2);
    for round in 0..3 {
        client.fill("k/", KEYS / 4);
        let stop = AtomicBool::new(false);
        let hashes = std::thread::scope(|scope| {
            let hashers = [(); 2].map(|()| scope.spawn(|| repeat(url, &stop, |client| client.hash(0).unwrap())));
            std::thread::sleep(Duration::from_millis(50));
            let compaction = client.call(client.kv().compact(pb::CompactionRequest { revision: 2 + round, physical: false }));
            let deletion = client.delete_prefix("k/");
            stop.store(true, Ordering::Release);
            compaction.and(deletion).unwrap();
            hashers.map(|hasher| hasher.join().unwrap()).concat()
        });
        let compared = hashes.iter().filter(|hash| hash.compact_revision == 2 + round);
        compared.for_each(|hash| assert_eq!(hash.hash, client.hash(hash.hash_revision).unwrap().hash, "{hash:?}"));
    }
}
