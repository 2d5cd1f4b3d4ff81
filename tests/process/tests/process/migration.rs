//! From etcd and back to it, against the real one: `ETCD_DIR` names the folder of etcd, etcdctl and etcdutl, as `tests/conformance/etcd.sh`
//! prints it. Without it there is nothing to compare with, so these tests are run on demand:
//!
//! ```text
//! export ETCD_DIR=$(tests/conformance/etcd.sh) OLD_ETCD_BIN=$(tests/conformance/etcd-3.4.sh)
//! cargo test --workspace --test process -- --ignored migration::
//! ```
//! Proves: what etcd had is here, at every revision that could still be read, with leases; and the same the other way.

mod data_dir;
mod in_place;
mod limits;
mod live;
mod standby;
mod takeover;

use process_tests::cluster::{Cluster, offline, small_cluster, until};
use process_tests::crash::describe::describe;
use process_tests::{runtime, text};
use quorate_proto::etcdserverpb as pb;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

fn etcd(program: &str) -> PathBuf {
    harness::required_path("ETCD_DIR").join(program)
}

/// Returns the path of etcd 3.4, as `tests/conformance/etcd-3.4.sh` prints it.
fn old_etcd() -> PathBuf {
    harness::required_path("OLD_ETCD_BIN")
}

/// Runs quoratectl against a place.
fn ctl(group: &Cluster, at: usize, arguments: &[&str]) -> String {
    let mut command = Command::new(process_tests::crash::server::program().with_file_name("quoratectl"));
    command.args(["--endpoints", &group.members[at].client, "--command-timeout=60s", "--dial-timeout=30s"]).args(arguments);
    said(&format!("quoratectl {arguments:?}"), command.output().expect("quoratectl runs"))
}

/// Writes a key through the v2 API.
fn put_v2(group: &Cluster, at: usize, key: &str) {
    let url = format!("{}/v2/keys{key}", group.members[at].client);
    said(
        "a v2 put",
        Command::new("curl").args(["-sSf", "--noproxy", "*", "-XPUT", "-dvalue=v", &url]).output().expect("curl runs"),
    );
}

/// Runs a program to its end; gives what it printed.
fn said(what: &str, output: Output) -> String {
    assert!(output.status.success(), "{what}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

fn run(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(etcd(program)).args(arguments).output().expect("etcd's tools run");
    said(&format!("{program} {arguments:?}"), output)
}

fn quorate(arguments: &[&str]) -> String {
    said(&format!("quorate {arguments:?}"), offline(arguments))
}

/// Runs things on a thread of their own, as the rest of a test waits for processes.
fn wait<T>(what: impl Future<Output = T>) -> T {
    runtime().block_on(what)
}

/// Places 0 and 2 run the real etcd, 1 runs the program under test.
fn group() -> Cluster {
    let mut group = small_cluster(3);
    group.members[0].program = etcd("etcd");
    group.members[2].program = etcd("etcd");
    group
}

/// Flags by which a file becomes the data of a place.
fn restore(group: &Cluster, at: usize, file: &Path) -> Vec<String> {
    let place = &group.members[at];
    let cluster = format!("{}={}", place.name, place.peer);
    let flags = ["--data-dir", text(&place.dir), "--name", &place.name, "--initial-cluster", &cluster];
    let flags = flags.into_iter().chain(["--initial-advertise-peer-urls", &place.peer]);
    ["snapshot", "restore", text(file)].into_iter().chain(flags).map(String::from).collect()
}

fn start(group: &mut Cluster, at: usize) {
    let list = group.list(&[at]);
    group.spawn(at, &["--initial-cluster", &list, "--quota-backend-bytes", "8589934592"], None);
    group.ready(at);
}

/// Takes a snapshot as everybody does.
fn save(group: &Cluster, at: usize, name: &str) -> PathBuf {
    let file = group.scratch.path().join(name);
    run("etcdctl", &["--endpoints", &group.members[at].client, "snapshot", "save", text(&file)]);
    file
}

struct Client {
    kv: pb::kv_client::KvClient<Channel>,
    leases: pb::lease_client::LeaseClient<Channel>,
    maintenance: pb::maintenance_client::MaintenanceClient<Channel>,
}

/// Must be called on a runtime.
fn client(group: &Cluster, at: usize) -> Client {
    let channel = Endpoint::from_shared(group.members[at].client.clone()).expect("an address").connect_lazy();
    Client {
        kv: pb::kv_client::KvClient::new(channel.clone()).max_decoding_message_size(256 << 20),
        leases: pb::lease_client::LeaseClient::new(channel.clone()),
        maintenance: pb::maintenance_client::MaintenanceClient::new(channel),
    }
}

impl Client {
    async fn put(&mut self, key: &str, value: Vec<u8>, lease: i64) -> i64 {
        let request = pb::PutRequest { key: key.to_string().into(), value: value.into(), lease, ..Default::default() };
        self.kv.put(request).await.expect("a put").into_inner().header.expect("a header").revision
    }

    async fn delete(&mut self, key: &str, range_end: &str) {
        let (key, range_end) = (key.to_string().into(), range_end.to_string().into());
        self.kv.delete_range(pb::DeleteRangeRequest { key, range_end, prev_kv: false }).await.expect("a deletion");
    }

    async fn compact(&mut self, revision: i64) {
        self.kv.compact(pb::CompactionRequest { revision, physical: true }).await.expect("a compaction");
    }

    async fn lease(&mut self, id: i64, ttl: i64) {
        self.leases.lease_grant(pb::LeaseGrantRequest { id, ttl }).await.expect("a lease");
    }

    /// Puts keys in one transaction, so that a revision has many changes.
    async fn put_many(&mut self, keys: impl Iterator<Item = String>, value: &[u8]) -> i64 {
        let put = |key: String| pb::PutRequest { key: key.into(), value: value.to_vec().into(), ..Default::default() };
        let op = |key| pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put(key))) };
        let request = pb::TxnRequest { success: keys.map(op).collect(), ..Default::default() };
        self.kv.txn(request).await.expect("a transaction").into_inner().header.expect("a header").revision
    }

    async fn hash(&mut self, revision: i64) -> (u32, i64) {
        let answer = self.maintenance.hash_kv(pb::HashKvRequest { revision }).await.expect("a hash").into_inner();
        (answer.hash, answer.compact_revision)
    }

    async fn revision(&mut self) -> i64 {
        let count = pb::RangeRequest { key: vec![0].into(), count_only: true, ..Default::default() };
        self.kv.range(count).await.expect("a count").into_inner().header.expect("a header").revision
    }
}

/// A little of everything, `round` telling one time from the next: versions, deletions, leases, values above a page, a compaction whose
/// revision is that of a deletion, and more after it.
async fn fill(client: &mut Client, round: i64) {
    for id in [100 * round + 1, 100 * round + 2] {
        client.lease(id, 100_000 * id).await;
    }
    for n in 0..60 {
        client.put(&format!("k{}", n % 23), format!("{round}-{n}").into(), if n % 7 == 0 { 100 * round + 1 } else { 0 }).await;
    }
    client.put("large", vec![b'x'; 9000], 0).await;
    client.put("larger", vec![b'y'; 300_000], 0).await;
    client.put_many((0..50).map(|n| format!("t{n:02}")), b"many").await;
    client.delete("t1", "t3").await;
    client.leases.lease_revoke(pb::LeaseRevokeRequest { id: 100 * round + 1 }).await.expect("a revocation");
    client.delete("k1", "").await;
    let revision = client.put("k2", b"before".to_vec(), 0).await;
    client.delete("k2", "").await;
    client.compact(revision + 1).await;
    client.put("k2", b"after".to_vec(), 100 * round + 2).await;
    client.put("k3", b"again".to_vec(), 0).await;
    client.delete("k4", "").await;
    client.put("k4", Vec::new(), 0).await;
}

/// A snapshot of etcd serves here as it did there, takes more, and a snapshot of that serves there as it did here.
#[test]
#[ignore = "needs a real etcd"]
fn there_and_back() {
    let mut group = group();
    start(&mut group, 0);
    wait(async { fill(&mut client(&group, 0), 1).await });
    let file = save(&group, 0, "from-etcd");
    let status = |file: &Path| run("etcdutl", &["snapshot", "status", text(file), "-w", "json"]);
    assert_eq!(quorate(&["snapshot", "status", text(&file)]), status(&file));

    let flags = restore(&group, 1, &file);
    quorate(&flags.iter().map(String::as_str).collect::<Vec<_>>());
    start(&mut group, 1);
    let describe = |group: &Cluster, at: usize| wait(describe(&group.members[at].client, false));
    assert_eq!(describe(&group, 1), describe(&group, 0));

    wait(async { fill(&mut client(&group, 1), 2).await });
    let ours = save(&group, 1, "from-quorate");
    let before = describe(&group, 1);
    assert!(group.stop(1).success(), "{}", group.log(1));
    let (by_file, by_dir) = (group.scratch.path().join("by-file"), group.scratch.path().join("by-dir"));
    quorate(&["snapshot", "export", text(&ours), "--out", text(&by_file)]);
    quorate(&["snapshot", "export", text(group.dir(1)), "--out", text(&by_dir)]);
    assert_eq!(status(&by_file), status(&by_dir));
    let flags = restore(&group, 2, &by_dir);
    run("etcdutl", &flags.iter().map(String::as_str).collect::<Vec<_>>());
    start(&mut group, 2);
    assert_eq!(describe(&group, 2), before);
    wait(async { fill(&mut client(&group, 2), 3).await });
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
    start(&mut group, 1);
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
}

/// The data directory of an etcd that was killed has everything that was acknowledged: its log goes further than its database.
#[test]
#[ignore = "needs a real etcd"]
fn a_killed_etcd() {
    let mut group = group();
    start(&mut group, 0);
    wait(async {
        let mut client = client(&group, 0);
        fill(&mut client, 1).await;
        // Long enough for the database to have all of it; what follows is in the log alone.
        tokio::time::sleep(Duration::from_millis(500)).await;
        fill(&mut client, 2).await;
    });
    group.kill(0);
    let flags = restore(&group, 1, group.dir(0));
    quorate(&flags.iter().map(String::as_str).collect::<Vec<_>>());
    // The same for etcd's own tools, which take no directory.
    let file = group.scratch.path().join("whole");
    quorate(&["snapshot", "export", text(group.dir(0)), "--out", text(&file)]);
    let flags = restore(&group, 2, &file);
    run("etcdutl", &flags.iter().map(String::as_str).collect::<Vec<_>>());
    (0..3).for_each(|at| start(&mut group, at));
    let describe = |at: usize| wait(describe(&group.members[at].client, false));
    assert_eq!(describe(1), describe(0));
    assert_eq!(describe(2), describe(0));
    let flags = restore(&group, 1, group.dir(0));
    let refused = offline(&flags.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(!refused.status.success(), "a member lives there");
    let other = group.scratch.path().join("other");
    let refused = offline(&["snapshot", "restore", text(group.dir(0)), "--data-dir", text(&other)]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("a running etcd"), "{refused:?}");
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
}

/// A snapshot taken while clients write and a compaction's sweep is under way is one state: the real etcd serves it with the hash that its
/// revision has here, and so does this program, started on what etcdutl restored.
#[test]
#[ignore = "needs a real etcd"]
fn a_snapshot_under_writes() {
    let mut group = group();
    start(&mut group, 1);
    wait(async { fill(&mut client(&group, 1), 1).await });
    let (written, stop) = (AtomicUsize::new(0), AtomicBool::new(false));
    let file = std::thread::scope(|scope| {
        let write = |writer: usize| {
            wait(async {
                let mut client = client(&group, 1);
                while !stop.load(Ordering::Relaxed) {
                    let n = written.fetch_add(1, Ordering::Relaxed);
                    client.put(&format!("w{writer}-{}", n % 300), vec![b'w'; n % 5000], 0).await;
                }
            });
        };
        let writers: Vec<_> = (0..4).map(|writer| scope.spawn(move || write(writer))).collect();
        until("writes", || (written.load(Ordering::Relaxed) > 3000).then_some(()));
        wait(async {
            let mut client = client(&group, 1);
            let newest = client.put("newest", Vec::new(), 0).await;
            let compact = pb::CompactionRequest { revision: newest, physical: false };
            client.kv.compact(compact).await.expect("a compaction");
        });
        let file = save(&group, 1, "under-writes");
        stop.store(true, Ordering::Relaxed);
        writers.into_iter().for_each(|writer| writer.join().expect("a writer"));
        file
    });
    let flags = restore(&group, 2, &file);
    run("etcdutl", &flags.iter().map(String::as_str).collect::<Vec<_>>());
    start(&mut group, 2);
    let hash = |group: &Cluster, at: usize, revision| {
        let request = pb::HashKvRequest { revision };
        let answer = wait(async { client(group, at).maintenance.hash_kv(request).await }).expect("a hash").into_inner();
        (answer.hash_revision, answer.hash, answer.compact_revision)
    };
    let there = hash(&group, 2, 0);
    assert_eq!(hash(&group, 1, there.0), there);
    assert!(group.stop(1).success(), "{}", group.log(1));
    std::fs::remove_dir_all(group.dir(1)).expect("an empty place");
    let flags = restore(&group, 1, &file);
    run("etcdutl", &flags.iter().map(String::as_str).collect::<Vec<_>>());
    for _ in 0..2 {
        start(&mut group, 1);
        assert_eq!(hash(&group, 1, 0), there);
        assert!(group.stop(1).success(), "{}", group.log(1));
    }
    start(&mut group, 1);
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
}

/// Many keys: trees of several levels, hashes at old revisions.
#[test]
#[ignore = "needs a real etcd"]
fn many_keys() {
    let mut group = group();
    start(&mut group, 0);
    let revisions = wait(async {
        let mut client = client(&group, 0);
        let mut revisions = Vec::new();
        for round in 0..1600 {
            let keys = (0..100).map(|n| format!("/registry/{:06}", (round * 100 + n) * 7919 % 140_000));
            revisions.push(client.put_many(keys, format!("value {round}").as_bytes()).await);
            if round % 100 == 50 {
                client.delete(&format!("/registry/{round:06}"), &format!("/registry/{:06}", round + 40)).await;
            }
        }
        client.compact(revisions[700]).await;
        revisions
    });
    let checked: Vec<i64> = [700, 701, 1000, 1599].map(|n| revisions[n]).into();
    let hashes = |group: &Cluster, at: usize| {
        wait(async {
            let mut client = client(group, at);
            let mut found = Vec::new();
            for revision in &checked {
                found.push(client.hash(*revision).await);
            }
            found
        })
    };
    let file = save(&group, 0, "large");
    let flags = restore(&group, 1, &file);
    quorate(&flags.iter().map(String::as_str).collect::<Vec<_>>());
    start(&mut group, 1);
    // etcd remembers what it hashed before a compaction; started again it hashes what is left, as everybody else.
    group.stop(0);
    start(&mut group, 0);
    let there = hashes(&group, 0);
    assert_eq!(hashes(&group, 1), there);
    let flags = restore(&group, 2, &save(&group, 1, "ours"));
    run("etcdutl", &flags.iter().map(String::as_str).collect::<Vec<_>>());
    start(&mut group, 2);
    assert_eq!(hashes(&group, 2), there);
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
}

/// Makes the snapshot that the server's own tests read, and what etcd says of it.
#[test]
#[ignore = "writes a fixture: run it by name, for a version of etcd that has none"]
fn make() {
    let mut group = group();
    start(&mut group, 0);
    let lines = wait(async {
        let mut client = client(&group, 0);
        for round in 0..20 {
            client.put_many((0..100).map(|n| format!("/registry/{:04}", (round * 100 + n) * 7919 % 1700)), b"v").await;
        }
        fill(&mut client, 1).await;
        let first = client.hash(0).await.1;
        let all = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), count_only: true, ..Default::default() };
        let found = client.kv.range(all).await.expect("a count").into_inner();
        let leases = client.leases.lease_leases(pb::LeaseLeasesRequest {}).await.expect("leases").into_inner().leases.len();
        let mut lines = format!("{} {leases}\n", found.count);
        // etcd remembers the hash of the compaction's own revision as it was before.
        for revision in first + 1..=found.header.expect("a header").revision {
            lines += &format!("{revision} {}\n", client.hash(revision).await.0);
        }
        lines
    });
    let out = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates/offline/src/snapshot/etcd/fixtures");
    std::fs::create_dir_all(&out).expect("a folder");
    let version = run("etcdctl", &["version"]);
    let version = version.lines().next().and_then(|line| line.rsplit(' ').next()).expect("a version").to_string();
    let file = save(&group, 0, &format!("etcd-{version}.db"));
    assert!(Command::new("gzip").args(["-9n", text(&file)]).status().expect("gzip runs").success());
    let packed = format!("etcd-{version}.db.gz");
    std::fs::copy(group.scratch.path().join(&packed), out.join(&packed)).expect("a copy");
    std::fs::write(out.join(format!("etcd-{version}.txt")), lines).expect("written");
}
