//! A running etcd becomes the data directory of a member: `quoratectl migrate --to-data-dir`.

use super::live::{is_closed, moved, refused, state};
use super::{client, etcd, fill, pb, quorate, start, text, wait};
use process_tests::cluster::{Cluster, Writer, small_cluster, until, written};
use process_tests::crash::server::program;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Place 0 runs the real etcd; the program under test takes its place in the folder of 1.
fn group() -> Cluster {
    let mut group = small_cluster(2);
    group.members[0].program = etcd("etcd");
    start(&mut group, 0);
    group
}

fn migrate(group: &Cluster, dir: usize, flags: &[&str]) -> Command {
    let (source, place) = (&group.members[0].client, &group.members[1]);
    let mut command = Command::new(program().with_file_name("quoratectl"));
    command
        .args(["migrate", "--from", source, "--to-data-dir", text(group.dir(dir)), "--name", &place.name])
        .args(["--initial-advertise-peer-urls", &place.peer])
        .args(flags)
        .stdin(Stdio::null());
    command
}

/// Whatever moment the command is killed at, the hand-over among them, it goes on when it is given again; every acknowledged write, revision and
/// lease is in the directory then, and the old side takes no more.
#[test]
#[ignore = "needs a real etcd"]
fn into_a_directory() {
    let mut group = group();
    wait(async {
        let mut client = client(&group, 0);
        fill(&mut client, 1).await;
        for round in 0..200 {
            client.put(&format!("big-{round}"), vec![b'b'; 100_000], 0).await;
        }
    });
    let writer = Writer::start(vec![group.members[0].client.clone()], 0);
    for (wait, flags) in [(150, &[][..]), (700, &[]), (2000, &[]), (1200, &["--cutover"]), (1500, &["--cutover"])] {
        writer.more(5);
        let mut command = migrate(&group, 1, flags);
        let mut child = command.stdout(Stdio::null()).spawn().expect("quoratectl runs");
        std::thread::sleep(Duration::from_millis(wait));
        child.kill().expect("it is killed");
        let _ = child.wait();
        if is_closed(&group, 0) {
            break;
        }
    }
    let output = migrate(&group, 1, &["--cutover"]).output().expect("quoratectl runs");
    println!("{}", moved(&output));
    let told = writer.finish();
    assert!(is_closed(&group, 0));
    let before = state(&group, 0);
    start(&mut group, 1);
    assert_eq!(state(&group, 1), before);
    let there = wait(written(&group.members[1].client, true));
    assert!(told.iter().all(|(number, revision)| there.get(number) == Some(revision)), "{told:?}\n{there:?}");
    // Who is asked again says so, and leaves the running member alone.
    refused(migrate(&group, 1, &["--cutover"]), "is in use");
    wait(async { fill(&mut client(&group, 1), 2).await });
    // The command waits for a member that is about to release the directory.
    let waiting = migrate(&group, 1, &["--cutover"]).stdout(Stdio::piped()).spawn().expect("quoratectl runs");
    std::thread::sleep(Duration::from_secs(1));
    assert!(group.stop(1).success(), "{}", group.log(1));
    let output = waiting.wait_with_output().expect("quoratectl ends");
    assert!(String::from_utf8_lossy(&output.stdout).contains("already handed over"), "{output:?}");
    start(&mut group, 1);
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
}

#[test]
fn temporary_member_expires_no_lease() {
    let mut group = small_cluster(2);
    (0..2).for_each(|at| start(&mut group, at));
    wait(async {
        let mut client = client(&group, 1);
        client.lease(7, 2).await;
        client.put("leased", Vec::new(), 7).await;
    });
    group.kill(1);
    let hash = || quorate(&["etcdutl", "hashkv", text(group.dir(1))]);
    let before = hash();
    let command = migrate(&group, 1, &["--cutover"]).stderr(Stdio::piped()).spawn().expect("quoratectl runs");
    until("the member listens", || group.dir(1).join(".migrate.sock").exists().then_some(()));
    // Pauses only the command, so its member runs for longer than the lease lasts.
    let pause = Command::new("sh").args(["-c", "kill -STOP $0; sleep 5; kill -CONT $0", &command.id().to_string()]).status();
    let output = command.wait_with_output().expect("quoratectl ends");
    assert!(pause.expect("sh runs").success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("not a copy of the source"), "{output:?}");
    assert_eq!(hash(), before);
}

/// A directory that is another's stays as it is, and so does the etcd that was to be moved.
#[test]
#[ignore = "needs a real etcd"]
fn no_directory_of_others() {
    let group = group();
    wait(async { fill(&mut client(&group, 0), 1).await });
    let names = || {
        let entries = std::fs::read_dir(group.dir(0)).expect("etcd's folder");
        entries.map(|entry| entry.expect("an entry").file_name()).collect::<std::collections::BTreeSet<_>>()
    };
    let before = names();
    refused(migrate(&group, 0, &["--cutover"]), "name another directory");
    assert_eq!(names(), before);
    let two = format!("{}={},other=http://127.0.0.1:1", group.members[1].name, group.members[1].peer);
    refused(migrate(&group, 1, &["--initial-cluster", &two]), "member add");
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    wait(async { client(&group, 0).kv.put(put).await }).expect("it takes writes");
}
