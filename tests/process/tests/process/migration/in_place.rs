//! A single member's data directory is converted in place, from etcd and back.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use process_tests::cluster::{Cluster, offline, small_cluster, until};
use process_tests::crash::describe::describe;
use process_tests::crash::server::program;

use super::{client, ctl, etcd, fill, old_etcd, pb, put_v2, quorate, text, wait};

const CONVERT: &str = "--convert-etcd-data";

fn spawn(group: &mut Cluster, program: PathBuf, flags: &[&str], failpoint: Option<&str>) {
    group.members[0].program = program;
    let list = group.list(&[0]);
    group.spawn(0, &[&["--initial-cluster", &list], flags].concat(), failpoint);
}

fn serve(group: &mut Cluster, program: PathBuf, flags: &[&str]) {
    spawn(group, program, flags, None);
    group.ready(0);
}

/// Returns the log of a start that must fail.
fn refusal(group: &mut Cluster, program: PathBuf, flags: &[&str]) -> String {
    spawn(group, program, flags, None);
    assert!(!group.exit(0).success());
    group.log(0)
}

/// Returns the cluster ID, the member ID, the revision and HashKV, and the Raft term.
fn state(group: &Cluster) -> ((u64, u64, i64, u32), u64) {
    let response =
        wait(async { client(group, 0).maintenance.hash_kv(pb::HashKvRequest::default()).await }).expect("a hash").into_inner();
    let header = response.header.expect("a header");
    ((header.cluster_id, header.member_id, header.revision, response.hash), header.raft_term)
}

fn files(dir: &Path) -> Vec<u8> {
    Command::new("sh").args(["-c", "find . -type f | sort | xargs cksum"]).current_dir(dir).output().expect("cksum runs").stdout
}

/// With this flag, etcd's latest writes are only in its WAL.
const LAZY_DATABASE: &str = "--backend-batch-interval=1h";

fn there_and_back(etcd: &Path) {
    let mut group = small_cluster(1);
    // Each start raises the term.
    for _ in 0..3 {
        group.kill(0);
        serve(&mut group, etcd.into(), &[LAZY_DATABASE]);
    }
    wait(async { fill(&mut client(&group, 0), 1).await });
    let (before, term) = state(&group);
    let put = |group: &Cluster, key| wait(async { client(group, 0).put(key, b"v".to_vec(), 0).await });
    let last = put(&group, "only in the WAL");
    group.kill(0);
    let original = files(&group.dir(0).join("member"));

    let log = refusal(&mut group, program(), &[]);
    assert!(log.contains(CONVERT) && !log.contains("empty"), "{log}");
    serve(&mut group, program(), &[CONVERT]);
    assert!(group.log(0).contains("converting etcd's data directory"));
    assert_eq!(files(&group.dir(0).join("member.etcd")), original);
    let (converted, new_term) = state(&group);
    assert_eq!((converted.0, converted.1, converted.2, new_term > term), (before.0, before.1, last, true));
    assert_eq!(wait(async { client(&group, 0).hash(before.2).await }).0, before.3);

    put(&group, "after the conversion");
    group.kill(0);
    refusal(&mut group, etcd.into(), &[]);
    let elsewhere = group.scratch.path().join("wal");
    refusal(&mut group, etcd.into(), &["--wal-dir", text(&elsewhere)]);
    serve(&mut group, program(), &[CONVERT]);
    wait(async { fill(&mut client(&group, 0), 2).await });
    let ((expected, term), leases) = (state(&group), ctl(&group, 0, &["lease", "timetolive", "ca", "--keys"]));
    assert!(leases.contains("k2"), "{leases}");
    assert_eq!(offline(&["convert-to-etcd", "--data-dir", text(group.dir(0))]).status.code(), Some(3));
    group.kill(0);
    quorate(&["convert-to-etcd", "--data-dir", text(group.dir(0))]);
    serve(&mut group, etcd.into(), &[]);
    let (back, new_term) = state(&group);
    assert_eq!((back, new_term > term), (expected, true));
    assert!(ctl(&group, 0, &["lease", "timetolive", "ca", "--keys"]).contains("k2"));

    // The second conversion keeps the first one's original.
    let last = put(&group, "at etcd again");
    group.stop(0);
    serve(&mut group, etcd.into(), &[]);
    group.stop(0);
    serve(&mut group, program(), &[CONVERT]);
    assert_eq!(state(&group).0.2, last);
    assert!(files(&group.dir(0).join("member.etcd")) == original && group.dir(0).join("member.etcd.2/snap/db").exists());
    process_tests::crash::added_member::assert_added_member_agrees(&group[0], None);
}

#[test]
#[ignore = "needs a real etcd"]
fn etcd_3_7_is_converted_and_converted_back() {
    there_and_back(&etcd("etcd"));
}

#[test]
#[ignore = "needs a real etcd"]
fn etcd_3_4_is_converted_and_converted_back() {
    there_and_back(&old_etcd());
}

#[test]
#[ignore = "needs a real etcd"]
fn member_added_after_convert_to_etcd_receives_the_data() {
    // Quorate can also start on the result, if no etcd has run on it.
    for successor in [etcd("etcd"), old_etcd(), program()] {
        let mut group = small_cluster(1);
        serve(&mut group, program(), &[]);
        wait(async { fill(&mut client(&group, 0), 1).await });
        let expected = state(&group).0;
        group.stop(0);
        quorate(&["convert-to-etcd", "--data-dir", text(group.dir(0))]);
        serve(&mut group, successor, &[]);
        assert_eq!(state(&group).0, expected);
        process_tests::crash::added_member::assert_added_member_agrees(&group[0], None);
    }
}

#[test]
#[ignore = "needs a real etcd"]
fn conversion_survives_a_kill_at_every_step() {
    let mut group = small_cluster(1);
    serve(&mut group, etcd("etcd"), &[]);
    wait(async { fill(&mut client(&group, 0), 1).await });
    let described = |group: &Cluster| wait(describe(&group.members[0].client, false));
    for (place, is_exchanged) in
        [("found-log", false), ("found-after-rename", false), ("convert-before-exchange", false), ("convert-after-exchange", true)]
    {
        group.stop(0);
        spawn(&mut group, program(), &[CONVERT], Some(&format!("{place}=kill:1")));
        assert_eq!(group.exit(0).code(), None, "{place}");
        if is_exchanged {
            refusal(&mut group, etcd("etcd"), &[]);
        } else {
            // kubeadm rolls back. The half-made conversion must not hide this write.
            serve(&mut group, etcd("etcd"), &[]);
            wait(async { client(&group, 0).put(place, Vec::new(), 0).await });
        }
    }
    serve(&mut group, program(), &[]);
    let converted = described(&group);
    group.stop(0);
    for place in ["convert-before-exchange", "convert-after-exchange"] {
        let mut command = Command::new(program());
        command.args(["convert-to-etcd", "--data-dir", text(group.dir(0))]).env("QUORATE_FAILPOINT", format!("{place}=kill:1"));
        assert_eq!(command.status().expect("it runs").code(), None, "{place}");
    }
    quorate(&["convert-to-etcd", "--data-dir", text(group.dir(0))]);
    let mut names: Vec<_> =
        fs::read_dir(group.dir(0)).expect("a directory").map(|entry| entry.expect("an entry").file_name()).collect();
    names.sort();
    assert_eq!(names, ["member", "member.etcd", "member.quorate"]);
    serve(&mut group, etcd("etcd"), &[]);
    assert_eq!(described(&group), converted);
    process_tests::crash::added_member::assert_added_member_agrees(&group[0], None);
    group.kill(0);
    fs::remove_dir_all(group.dir(0).join("member")).expect("removed");
    fs::rename(group.dir(0).join("member.etcd"), group.dir(0).join("member")).expect("renamed");
    serve(&mut group, etcd("etcd"), &[]);
    assert_eq!(described(&group), converted);
}

#[test]
#[ignore = "needs a real etcd"]
fn member_of_a_larger_etcd_is_neither_converted_nor_joined() {
    let mut group = small_cluster(2);
    serve(&mut group, etcd("etcd"), &[LAZY_DATABASE]);
    let check = |group: &Cluster, flags: &[&str]| {
        let output = {
            let (client, peer) = (&group.members[0].client, &group.members[0].peer);
            let urls = ["--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer];
            offline(&[&["--check-config", "--data-dir", text(group.dir(0))], &urls[..], flags].concat())
        };
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
    };
    assert!(check(&group, &[CONVERT]).contains("a running etcd"));
    group.stop(0);
    assert!(check(&group, &[CONVERT]).contains("is valid") && check(&group, &[]).contains("holds etcd's data"));
    assert!(refusal(&mut group, program(), &[CONVERT, "--wal-dir=elsewhere"]).contains("--wal-dir"));

    serve(&mut group, etcd("etcd"), &[LAZY_DATABASE]);
    ctl(&group, 0, &["member", "add", "m1", "--learner", "--peer-urls", &group.members[1].peer]);
    let list = group.list(&[0, 1]);
    group.spawn(1, &["--initial-cluster", &list, "--initial-cluster-state", "existing"], None);
    assert!(!group.exit(1).success() && group.log(1).contains("is an etcd"), "{}", group.log(1));
    group.spawn(1, &["--initial-cluster", &group.list(&[1])], None);
    until("the warning", || group.log(1).contains("an etcd member connected").then_some(()));
    group.kill(0);
    let original = files(group.dir(0));
    assert!(refusal(&mut group, program(), &[CONVERT]).contains("cannot be mixed"));
    assert!(refusal(&mut group, program(), &["--force-new-cluster"]).contains("holds etcd's data"));
    assert!(String::from_utf8_lossy(&offline(&["recover", "--data-dir", text(group.dir(0))]).stderr).contains("holds etcd's data"));
    assert_eq!(files(group.dir(0)), original);
}

#[test]
#[ignore = "needs a real etcd"]
fn write_that_etcd_denied_is_not_taken_from_its_wal() {
    let mut group = small_cluster(1);
    serve(&mut group, etcd("etcd"), &[]);
    for line in ["user add root:pw", "user grant-role root root", "user add guest:pw", "auth enable"] {
        ctl(&group, 0, &line.split(' ').collect::<Vec<_>>());
    }
    group.stop(0);
    serve(&mut group, etcd("etcd"), &[LAZY_DATABASE]);
    let mut denied = Command::new(etcd("etcdctl"));
    denied.args(["--endpoints", &group.members[0].client, "--user=guest:pw", "put", "denied", "v"]);
    assert!(!denied.output().expect("etcdctl runs").status.success());
    ctl(&group, 0, &["--user=root:pw", "put", "allowed", "v"]);
    group.kill(0);
    serve(&mut group, program(), &[CONVERT]);
    assert_eq!(ctl(&group, 0, &["--user=root:pw", "get", "", "--prefix", "--keys-only"]).trim(), "allowed");
    process_tests::crash::added_member::assert_added_member_agrees(&group.members[0], Some("root:pw"));
}

#[test]
#[ignore = "needs a real etcd"]
fn v2_keys_stop_a_conversion_unless_they_are_discarded() {
    // In the WAL, and in a snapshot of the v2 store.
    for snapshots in ["--snapshot-count=1000", "--snapshot-count=2"] {
        let mut group = small_cluster(1);
        serve(&mut group, old_etcd(), &["--enable-v2", snapshots]);
        put_v2(&group, 0, "/network/config");
        wait(async { fill(&mut client(&group, 0), 1).await });
        group.stop(0);
        let out = group.scratch.path().join("export");
        let (dir, named) = (group.dir(0).to_owned(), "1 keys, such as \"/network/config\"");
        for (command, target) in [("export", "--out"), ("restore", "--data-dir")] {
            let refused = offline(&["snapshot", command, text(&dir), target, text(&out)]);
            assert!(String::from_utf8_lossy(&refused.stderr).contains(named) && !out.exists(), "{refused:?}");
        }
        assert!(offline(&["snapshot", "export", text(&dir), "--out", text(&out), "--discard-v2-keys"]).status.success());
        for flags in [&[CONVERT][..], &[CONVERT, "--check-config"]] {
            assert!(refusal(&mut group, program(), flags).contains("--discard-v2-keys"), "{}", group.log(0));
        }
        serve(&mut group, program(), &[CONVERT, "--discard-v2-keys"]);
        process_tests::crash::added_member::assert_added_member_agrees(&group[0], None);
    }
}

#[test]
#[ignore = "needs a real etcd"]
fn v2_keys_are_found_in_etcd_3_4_that_restored_a_newer_snapshot() {
    let mut group = small_cluster(2);
    super::start(&mut group, 1);
    let flags = super::restore(&group, 0, &super::save(&group, 1, "newer"));
    let restored = Command::new(old_etcd().with_file_name("etcdctl")).args(flags).output().expect("etcdctl runs");
    super::said("a restore", restored);
    serve(&mut group, old_etcd(), &["--enable-v2"]);
    put_v2(&group, 0, "/network/config");
    group.stop(0);
    assert!(refusal(&mut group, program(), &[CONVERT]).contains("/network/config"), "{}", group.log(0));
}

#[test]
#[ignore = "needs a real etcd"]
fn deleted_v2_keys_do_not_stop_a_conversion_but_an_unreadable_v2_store_does() {
    let mut group = small_cluster(1);
    serve(&mut group, old_etcd(), &["--enable-v2"]);
    put_v2(&group, 0, "/network/config");
    let url = format!("{}/v2/keys/network?recursive=true", group.members[0].client);
    assert!(Command::new("curl").args(["-sSf", "--noproxy", "*", "-XDELETE", &url]).output().expect("curl runs").status.success());
    group.stop(0);
    let (wal, aside) = (group.dir(0).join("member/wal"), group.scratch.path().join("wal"));
    fs::rename(&wal, &aside).expect("renamed");
    let refused = offline(&["snapshot", "export", text(group.dir(0)), "--out", text(&aside.join("export"))]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("v2 store may have keys"), "{refused:?}");
    fs::rename(&aside, &wal).expect("renamed");
    serve(&mut group, program(), &[CONVERT]);
}

#[test]
#[ignore = "needs a real etcd"]
fn transaction_that_only_etcd_3_4_permits_is_not_dropped() {
    let mut group = small_cluster(1);
    serve(&mut group, old_etcd(), &["--bcrypt-cost=4"]);
    let setup = "user add root:pw,user grant-role root root,user add guest:pw,role add w,role grant-permission w write k,\
        user grant-role guest w,auth enable,--user=root:pw put k old";
    setup.split(',').for_each(|line| drop(ctl(&group, 0, &line.split(' ').collect::<Vec<_>>())));
    group.stop(0);
    serve(&mut group, old_etcd(), &[LAZY_DATABASE]);
    let script = r#"printf '\nput k new --prev-kv\n\n\n' | "$0" --endpoints "$1" --user guest:pw txn"#;
    assert!(Command::new("sh").args(["-c", script, text(&etcd("etcdctl")), &group.members[0].client]).status().unwrap().success());
    group.kill(0);
    assert!(refusal(&mut group, program(), &[CONVERT]).contains("write one key"));

    serve(&mut group, old_etcd(), &[]);
    ctl(&group, 0, &["--user=root:pw", "put", "one", "key"]);
    // etcd 3.4 keeps this rejected change in its WAL.
    let mut add = Command::new(etcd("etcdctl"));
    add.args([
        "--endpoints",
        &group.members[0].client,
        "--user=root:pw",
        "member",
        "add",
        "x",
        "--peer-urls",
        &group.members[0].peer,
    ]);
    assert!(!add.output().unwrap().status.success());
    group.stop(0);
    serve(&mut group, program(), &[CONVERT]);
    assert_eq!(ctl(&group, 0, &["--user=root:pw", "get", "k"]), "k\nnew\n");
    process_tests::crash::added_member::assert_added_member_agrees(&group.members[0], Some("root:pw"));
}

#[test]
#[ignore = "needs a real etcd"]
fn closed_source_of_a_migration_stays_closed() {
    let mut group = small_cluster(2);
    serve(&mut group, etcd("etcd"), &[]);
    super::start(&mut group, 1);
    // A source without keys still has users to copy.
    ctl(&group, 0, &["user", "add", "first:pw"]);
    let cut_over = |group: &Cluster| super::live::migrate(group, &[0], &[1], &["--cutover"]);
    super::live::moved(&cut_over(&group).output().unwrap());
    assert_eq!(ctl(&group, 1, &["user", "list"]), "first\n");
    ctl(&group, 1, &["user", "add", "second:pw"]);
    assert!(super::live::moved(&cut_over(&group).output().unwrap()).contains("already"));
    assert_eq!(ctl(&group, 1, &["user", "list"]), "first\nsecond\n");
    assert!(super::live::is_closed(&group, 0));
    group.stop(0);
    assert!(refusal(&mut group, program(), &[CONVERT]).contains("CORRUPT"));

    let archive = group.scratch.path().join("data.tar");
    assert!(Command::new("tar").args(["-cSf", text(&archive), "-C", text(group.dir(0)), "."]).status().unwrap().success());
    assert!(String::from_utf8_lossy(&offline(&["snapshot", "status", text(&archive)]).stderr).contains("pass that directory"));
    process_tests::crash::added_member::assert_added_member_agrees(&group[1], None);
}
