//! A running cluster is moved to another one, and back, while clients write: `quoratectl migrate` between the real etcd and the program under
//! test.

use super::{Client, client, etcd, fill, pb, restore, run, save, start, wait};
use process_tests::cluster::{Cluster, Writer, small_cluster, until, written};
use process_tests::crash::server::program;
use std::fs::File;
use std::process::{Child, Command, Output, Stdio};

/// Places 0 and 4 run the real etcd, 1 to 3 a cluster of the program under test.
pub const THREE: [usize; 3] = [1, 2, 3];

fn group() -> Cluster {
    let mut group = small_cluster(5);
    for at in [0, 4] {
        group.members[at].program = etcd("etcd");
    }
    start(&mut group, 0);
    group
}

pub fn found(group: &mut Cluster) {
    let list = group.list(&THREE);
    THREE.iter().for_each(|at| group.spawn(*at, &["--initial-cluster", &list], None));
    THREE.iter().for_each(|at| group.ready(*at));
}

fn endpoints(group: &Cluster, of: &[usize]) -> String {
    of.iter().map(|at| group.members[*at].client.as_str()).collect::<Vec<_>>().join(",")
}

pub fn migrate(group: &Cluster, from: &[usize], to: &[usize], flags: &[&str]) -> Command {
    let mut command = Command::new(program().with_file_name("quoratectl"));
    command.args(["migrate", "--from", &endpoints(group, from), "--to", &endpoints(group, to)]).args(flags).stdin(Stdio::null());
    command
}

/// Leaves the source as a cutover does that is killed after it has paused the writes.
pub fn interrupt_cutover(group: &Cluster, from: usize) {
    let alarm = pb::AlarmRequest { action: 1, member_id: quorate_proto::cutover_alarm(0), alarm: 2 };
    wait(async { client(group, from).maintenance.alarm(alarm).await.expect("an alarm") });
}

pub fn moved(output: &Output) -> String {
    let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && said.contains("handed over at revision"), "{said}");
    said
}

pub fn refused(mut command: Command, why: &str) {
    let output = command.output().expect("quoratectl runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(why), "{output:?}");
}

/// What a member holds: the hashes of its newest revisions, and its leases with their keys.
pub fn state(group: &Cluster, at: usize) -> Vec<String> {
    wait(async {
        let mut client = client(group, at);
        let newest = client.revision().await;
        let mut out = Vec::new();
        for revision in newest - 5..=newest {
            out.push(format!("{revision}: {:?}", client.hash(revision).await));
        }
        let listed = client.leases.lease_leases(pb::LeaseLeasesRequest {}).await.expect("leases").into_inner().leases;
        let mut ids: Vec<i64> = listed.iter().map(|lease| lease.id).collect();
        ids.sort_unstable();
        for id in ids {
            let asked = pb::LeaseTimeToLiveRequest { id, keys: true };
            let mut lease = client.leases.lease_time_to_live(asked).await.expect("a lease").into_inner();
            lease.keys.sort();
            out.push(format!("lease {id} of {} s: {:?}", lease.granted_ttl, lease.keys));
        }
        out
    })
}

/// Changes of many keys in one revision: more than a transaction may hold, deleted as a range, and with their lease.
async fn large(client: &mut Client, round: i64) {
    let name = |n: i64| format!("large-{round}-{n:04}");
    client.lease(1000 + round, 100_000).await;
    for part in 0..30 {
        client.put_many((0..100).map(|n| name(part * 100 + n)), b"v").await;
    }
    for n in (0..600).step_by(2) {
        client.put(&name(n), b"leased".to_vec(), 1000 + round).await;
    }
    client.delete(&name(1000), &name(2900)).await;
    client.leases.lease_revoke(pb::LeaseRevokeRequest { id: 1000 + round }).await.expect("a revocation");
}

pub fn is_closed(group: &Cluster, at: usize) -> bool {
    wait(async { client(group, at).kv.put(pb::PutRequest { key: "late".into(), ..Default::default() }).await }).is_err()
}

/// From an etcd to three members and on to another etcd: every acknowledged write, every revision, lease and hash is there, whatever was
/// written meanwhile, and the old side takes no more.
#[test]
#[ignore = "needs a real etcd"]
fn live_there_and_back() {
    let mut group = group();
    found(&mut group);
    wait(async { fill(&mut client(&group, 0), 1).await });
    let writer = Writer::start(vec![group.members[0].client.clone()], 0);
    writer.more(50);
    let log = group.scratch.path().join("migrate.log");
    let mut follows =
        migrate(&group, &[0], &THREE, &[]).stdout(File::create(&log).expect("a file")).spawn().expect("quoratectl runs");
    until("the copy is followed", || std::fs::read_to_string(&log).is_ok_and(|said| said.contains("behind")).then_some(()));
    wait(async {
        let mut client = client(&group, 0);
        large(&mut client, 1).await;
        fill(&mut client, 2).await;
    });
    // Who begins here, behind a compaction, would be told to begin anew.
    let revision = |at| wait(async { client(&group, at).revision().await });
    let newest = revision(0);
    until("the copy catches up", || (revision(1) >= newest).then_some(()));
    // Two that do the same are not in each other's way.
    println!("{}", moved(&migrate(&group, &[0], &THREE, &["--cutover"]).output().expect("quoratectl runs")));
    assert!(follows.wait().expect("it ends").success(), "{}", std::fs::read_to_string(&log).unwrap_or_default());
    let told = writer.finish();
    let there = wait(written(&group.members[1].client, true));
    assert!(told.iter().all(|(number, revision)| there.get(number) == Some(revision)), "{told:?}\n{there:?}");
    assert!(is_closed(&group, 0));
    let before = state(&group, 0);
    THREE.iter().for_each(|at| assert_eq!(state(&group, *at), before, "{at}"));

    // The way back begins with a snapshot, as this etcd takes no copy over the network.
    wait(async { fill(&mut client(&group, 2), 3).await });
    let file = save(&group, 1, "back");
    let flags = restore(&group, 4, &file);
    run("etcdutl", &flags.iter().map(String::as_str).collect::<Vec<_>>());
    start(&mut group, 4);
    let writer = Writer::start(vec![group.members[2].client.clone()], 1_000_000);
    writer.more(50);
    wait(async { large(&mut client(&group, 3), 2).await });
    println!("{}", moved(&migrate(&group, &THREE, &[4], &["--cutover"]).output().expect("quoratectl runs")));
    let told = writer.finish();
    let there = wait(written(&group.members[4].client, true));
    assert!(told.iter().all(|(number, revision)| there.get(number) == Some(revision)), "{told:?}\n{there:?}");
    assert!(is_closed(&group, 2));
    assert_eq!(state(&group, 4), state(&group, 1));
    process_tests::crash::added_member::assert_added_member_agrees(&group[4], None);
}

pub fn kill(mut child: Child) {
    let _ = child.kill();
    let _ = child.wait();
}

/// The command and the leader it talks to end at any moment, the hand-over among them: given again, it goes on.
#[test]
#[ignore = "needs a real etcd"]
fn live_killed_and_begun_again() {
    let mut group = group();
    found(&mut group);
    wait(async {
        let mut client = client(&group, 0);
        fill(&mut client, 1).await;
        for round in 0..300 {
            client.put(&format!("big-{round}"), vec![b'b'; 100_000], 0).await;
        }
    });
    let stop = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(false));
    let (stopped, url) = (stop.clone(), group.members[0].client.clone());
    let owner = std::thread::spawn(move || {
        wait(async {
            let channel = tonic::transport::Endpoint::from_shared(url).expect("an address").connect_lazy();
            let mut leases = pb::lease_client::LeaseClient::new(channel);
            while !stopped.load(std::sync::atomic::Ordering::Relaxed) {
                let renewal = tokio_stream::once(pb::LeaseKeepAliveRequest { id: 77 });
                if let Ok(answers) = leases.lease_keep_alive(renewal).await {
                    let _ = answers.into_inner().message().await;
                }
                tokio::time::sleep(std::time::Duration::from_millis(300)).await;
            }
        });
    });
    wait(async {
        let mut client = client(&group, 0);
        // Ends at the destination if nobody holds it there.
        client.lease(77, 2).await;
        client.put("leased", b"v".to_vec(), 77).await;
    });
    let says = |group: &Cluster, at: usize, word: &str| group.log(at).contains(word);
    let leader = |group: &Cluster| {
        let status = |at: &usize| wait(async { client(group, *at).maintenance.status(pb::StatusRequest {}).await.ok() });
        until("a leader", || {
            THREE.into_iter().find(|at| {
                status(at).is_some_and(|s| s.get_ref().header.as_ref().is_some_and(|h| h.member_id == s.get_ref().leader))
            })
        })
    };
    // While the leader receives or reads the file, and while the rows are on their way.
    for _ in 0..2 {
        let at = leader(&group);
        let child =
            migrate(&group, &[0], &THREE, &[]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("quoratectl runs");
        until("the copy is read", || {
            let mut folders = std::fs::read_dir(group.dir(at).join("import")).ok()?;
            folders.any(|folder| folder.is_ok_and(|folder| folder.path().join("rows").exists())).then_some(())
        });
        group.kill(at);
        kill(child);
        let list = group.list(&THREE);
        group.spawn(at, &["--initial-cluster", &list], None);
        group.ready(at);
    }
    let log = group.scratch.path().join("migrate.log");
    let follows = migrate(&group, &[0], &THREE, &[]).stdout(File::create(&log).expect("a file")).spawn().expect("quoratectl runs");
    until("the copy is followed", || std::fs::read_to_string(&log).is_ok_and(|said| said.contains("behind")).then_some(()));
    kill(follows);
    assert!(THREE.iter().any(|at| says(&group, *at, "imported the data of another cluster")));
    // Longer than the lease lives by itself.
    std::thread::sleep(std::time::Duration::from_secs(4));
    wait(async { large(&mut client(&group, 0), 2).await });
    interrupt_cutover(&group, 0);
    moved(&migrate(&group, &[0], &THREE, &["--cutover"]).output().expect("quoratectl runs"));
    stop.store(true, std::sync::atomic::Ordering::Relaxed);
    owner.join().expect("the owner");
    let keys = |at| wait(async { client(&group, at).put_many(["after".to_string()].into_iter(), b"v").await });
    assert!(is_closed(&group, 0) && keys(1) > 1);
    let output = migrate(&group, &[0], &THREE, &["--cutover"]).output().expect("quoratectl runs");
    assert!(String::from_utf8_lossy(&output.stdout).contains("already handed over"), "{output:?}");
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
}

/// Users and roles come along, with their passwords; who may not read everything is told so, and so is who names a destination with data of its own.
#[test]
#[ignore = "needs a real etcd"]
fn live_users_and_refusals() {
    let mut group = group();
    found(&mut group);
    wait(async { fill(&mut client(&group, 0), 1).await });
    start(&mut group, 4);
    refused(migrate(&group, &[0], &[4], &[]), "etcdutl snapshot restore");
    wait(async { fill(&mut client(&group, 4), 1).await });
    wait(async { client(&group, 4).put("other", b"v".to_vec(), 0).await });
    refused(migrate(&group, &[0], &[4], &[]), "it is not a copy of the source");
    wait(async { client(&group, 0).put("k", b"v".to_vec(), 0).await });
    refused(migrate(&group, &[0], &[4], &[]), "holds other data than the source");

    let endpoint = group.members[0].client.clone();
    let ctl = |arguments: &[&str]| run("etcdctl", &[&["--endpoints", &endpoint], arguments].concat());
    ctl(&["user", "add", "root:secret"]);
    ctl(&["user", "grant-role", "root", "root"]);
    ctl(&["user", "add", "guest:guest"]);
    ctl(&["auth", "enable"]);
    refused(migrate(&group, &[0], &THREE, &["--user", "guest:guest"]), "permission denied");
    moved(&migrate(&group, &[0], &THREE, &["--user", "root:secret", "--cutover"]).output().expect("quoratectl runs"));
    let there = group.members[2].client.as_str();
    let users = run("etcdctl", &["--endpoints", there, "--user", "root:secret", "user", "list"]);
    assert_eq!(users.lines().collect::<Vec<_>>(), ["guest", "root"]);
    process_tests::crash::added_member::assert_added_member_agrees(&group.members[2], Some("root:secret"));
}
