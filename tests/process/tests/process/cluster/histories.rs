//! Members whose disks were rolled back, or that were restored from different data.

use std::path::{Path, PathBuf};

use process_tests::cluster::{Cluster, offline, small_cluster, until};
use process_tests::crash::client::Client;
use process_tests::crash::server::Start;
use process_tests::crash::tree::{self, Tree};
use process_tests::text;

fn client(group: &Cluster, at: usize) -> Client {
    Client::new(&group.members[at].client)
}

/// Returns the image of a member, which is stopped meanwhile.
fn image(group: &mut Cluster, at: usize) -> Tree {
    group.stop(at);
    let image = tree::read(group.dir(at)).unwrap();
    group.spawn(at, &[], None);
    group.ready(at);
    image
}

fn roll_back(group: &mut Cluster, at: usize, image: &Tree) {
    group.kill(at);
    std::fs::remove_dir_all(group.dir(at)).unwrap();
    tree::write(group.dir(at), image).unwrap();
}

/// Returns the data directory of a stopped single member with `count` keys.
fn source(group: &Cluster, count: usize) -> PathBuf {
    let dir = group.scratch.path().join(format!("source-{count}"));
    let mut server = Start::at(&dir).serve();
    Client::new(&server.client).fill("key-", count);
    server.stop();
    dir
}

fn restore(group: &mut Cluster, at: usize, source: &Path) {
    group.kill(at);
    let (place, list) = (&group.members[at], group.list(&[0, 1, 2]));
    let _ = std::fs::remove_dir_all(&place.dir);
    let member = ["--name", &place.name, "--initial-advertise-peer-urls", &place.peer, "--initial-cluster", &list];
    let output = offline(&[&["snapshot", "restore", text(source), "--data-dir", text(&place.dir)], &member[..]].concat());
    assert!(output.status.success(), "{output:?}");
}

/// Waits until the member's status and log report a conflict with `cause`.
fn wait_for_conflict(group: &Cluster, at: usize, cause: &str) {
    let is_conflict = |error: &String| error.starts_with(quorate_proto::HISTORY_CONFLICT) && error.contains(cause);
    until("a conflict", || client(group, at).status().ok()?.errors.into_iter().find(is_conflict));
    assert!(group.log(at).contains(cause), "{}", group.log(at));
}

fn revision(group: &Cluster, at: usize) -> i64 {
    client(group, at).status().unwrap().header.unwrap().revision
}

#[test]
fn follower_with_a_rolled_back_disk_catches_up() {
    let mut group = small_cluster(3);
    group.found();
    let at = (group.leader() + 1) % 3;
    let image = image(&mut group, at);
    client(&group, at).fill("key-", 20);
    roll_back(&mut group, at, &image);
    group.spawn(at, &[], None);
    group.ready(at);
    assert_eq!(client(&group, at).count("key-", 0).unwrap().count, 20);
    until("the report", || group.log(at).contains("has regained the entries").then_some(()));
    until("the marker's removal", || (!group.dir(at).join("member/catch-up").exists()).then_some(()));
}

#[test]
fn survivor_of_a_rolled_back_majority_keeps_its_writes() {
    let mut group = small_cluster(3);
    group.found();
    let images = [1, 2].map(|at| (at, image(&mut group, at)));
    client(&group, 0).fill("key-", 20);
    let acknowledged = revision(&group, 0);
    group.stop(0);
    images.iter().for_each(|(at, image)| roll_back(&mut group, *at, image));
    (1..3).for_each(|at| group.spawn(at, &[], None));
    group.ready(1);
    client(&group, 1).fill("other-", 40);
    group.spawn(0, &[], None);
    for at in [0, group.leader()] {
        wait_for_conflict(&group, at, "have committed different entries");
    }
    client(&group, 1).put("later", 0).unwrap();
    assert_eq!((revision(&group, 0), client(&group, 1).count("key-", 0).unwrap().count), (acknowledged, 0));
}

#[test]
fn survivor_ignores_a_restored_majority() {
    let mut group = small_cluster(3);
    let sources = [5, 10].map(|count| source(&group, count));
    (0..3).for_each(|at| restore(&mut group, at, &sources[0]));
    group.found();
    client(&group, 0).fill("newer-", 20);
    let acknowledged = revision(&group, 0);
    (1..3).for_each(|at| restore(&mut group, at, &sources[1]));
    (1..3).for_each(|at| group.spawn(at, &[], None));
    group.ready(1);
    client(&group, 1).fill("other-", 40);
    (0..3).for_each(|at| wait_for_conflict(&group, at, "were created from different data"));
    assert_eq!(revision(&group, 0), acknowledged);
}

#[test]
fn member_restored_from_another_snapshot_than_the_quorum_exits_with_code_4() {
    let mut group = small_cluster(3);
    let sources = [5, 10].map(|count| source(&group, count));
    (0..3).for_each(|at| restore(&mut group, at, &sources[at.min(1)]));
    (0..3).for_each(|at| group.spawn(at, &[], None));
    wait_for_conflict(&group, 0, "were created from different data");
    assert_eq!(group.exit(0).code(), Some(4));
    assert_eq!(client(&group, 1).count("key-", 0).unwrap().count, 10);
}

#[test]
fn directory_and_its_snapshot_restore_to_one_origin() {
    let mut group = small_cluster(3);
    let (dir, snapshot) = (source(&group, 10), group.scratch.path().join("snapshot.db"));
    assert!(offline(&["snapshot", "export", text(&dir), "--out", text(&snapshot)]).status.success());
    [&dir, &snapshot, &snapshot].into_iter().enumerate().for_each(|(at, source)| restore(&mut group, at, source));
    group.found();
    client(&group, 0).put("later", 0).unwrap();
}

#[test]
fn restore_without_the_member_flags_is_reported_at_startup_and_by_the_check() {
    let mut group = small_cluster(3);
    let (source, list) = (source(&group, 1), group.list(&[0, 1, 2]));
    assert!(offline(&["snapshot", "restore", text(&source), "--data-dir", text(group.dir(0))]).status.success());
    let check = group.members[0].command().args(["--initial-cluster", &list, "--check-config"]).output().unwrap();
    group.spawn(0, &["--initial-cluster", &list], None);
    group.ready(0);
    assert_eq!(check.status.code(), Some(1));
    for output in [String::from_utf8_lossy(&check.stderr).into_owned(), group.log(0)] {
        assert!(output.contains("lists m1, m2") && output.contains(&format!("--name=m0 --initial-cluster={list}")), "{output}");
    }
}

#[test]
fn copy_whose_database_is_ahead_of_its_wal_is_only_salvaged() {
    let group = small_cluster(1);
    let dir = source(&group, 10);
    let earlier_wal = tree::read(&dir.join("member/wal")).unwrap();
    let mut start = Start::at(&dir);
    start.failpoint = Some("checkpoint-latest=kill:1".into());
    let mut server = start.serve();
    Client::new(&server.client).fill("phantom-", 10);
    server.stop();
    std::fs::remove_dir_all(dir.join("member/wal")).unwrap();
    tree::write(&dir.join("member/wal"), &earlier_wal).unwrap();

    let (restored, snapshot) = (group.dir(0), group.scratch.path().join("salvaged.db"));
    let refused = offline(&["snapshot", "restore", text(&dir), "--data-dir", text(restored)]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("ahead of the WAL"), "{refused:?}");
    assert_eq!(Start::at(&dir).spawn().wait().code(), Some(4));
    assert!(offline(&["snapshot", "salvage", text(&dir), "--out", text(&snapshot)]).status.success());
    assert!(offline(&["snapshot", "restore", text(&snapshot), "--data-dir", text(restored)]).status.success());
    let server = Start::at(restored).serve();
    let client = Client::new(&server.client);
    client.fill("later-", 20);
    assert_eq!(["key-", "phantom-"].map(|prefix| client.count(prefix, 0).unwrap().count), [10, 0]);
}
