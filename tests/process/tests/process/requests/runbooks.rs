//! The commands with which operators recover a full store, against a real member.

use std::fs::File;
use std::io::Write;
use std::process::{Command, Output, Stdio};

use process_tests::cluster::{Cluster, small_cluster, until};
use process_tests::crash::server::program;
use process_tests::runtime;

fn start(group: &mut Cluster, flags: &[&str]) {
    let list = group.list(&[0]);
    group.spawn(0, &[&["--initial-cluster", &list, "--bcrypt-cost=4"], flags].concat(), None);
    group.ready(0);
}

fn member(flags: &[&str]) -> Cluster {
    let mut group = small_cluster(2);
    start(&mut group, flags);
    group
}

fn command(group: &Cluster, line: &str) -> Command {
    let mut command = Command::new(program().with_file_name("quoratectl"));
    command.args(["--endpoints", &group.members[0].client, "--command-timeout=60s"]).args(line.split(' '));
    command
}

fn piped(group: &Cluster, line: &str, input: &[u8]) -> Output {
    let mut child = command(group, line).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

fn ctl(group: &Cluster, line: &str) -> String {
    let output = piped(group, line, b"");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns bytes that do not compress.
fn noise(bytes: usize) -> Vec<u8> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(Some(1), next).map(|state| (state >> 56) as u8).take(bytes).collect()
}

#[test]
fn nospace_alarm_is_cleared_after_a_restart_with_a_larger_quota() {
    let mut group = member(&["--quota-backend-bytes=1000000"]);
    while piped(&group, "put full", &noise(100_000)).status.success() {}
    let top = command(&group, "top --count 1 --interval 3s -w json").stdout(Stdio::piped()).spawn().unwrap();
    let top = std::thread::spawn(|| top.wait_with_output().unwrap());
    while !top.is_finished() {
        assert!(!piped(&group, "put rejected v", b"").status.success());
    }
    let top = String::from_utf8(top.join().unwrap().stdout).unwrap();
    assert!(top.split("\"failed\":").skip(1).any(|count| !count.starts_with('0')), "{top}");
    group.stop(0);
    start(&mut group, &[]);
    until("the alarm is cleared", || ctl(&group, "alarm list").is_empty().then_some(()));
}

#[test]
fn nospace_alarm_of_a_client_outlives_a_restart() {
    use quorate_proto::etcdserverpb as pb;
    let mut group = member(&[]);
    runtime().block_on(async {
        let mut client = pb::maintenance_client::MaintenanceClient::new(process_tests::cluster::channel(&group.members[0].client));
        client.alarm(pb::AlarmRequest { action: 1, member_id: 1, alarm: 1 }).await.unwrap();
    });
    group.stop(0);
    start(&mut group, &[]);
    std::thread::sleep(std::time::Duration::from_millis(2500));
    assert!(ctl(&group, "alarm list").contains("NOSPACE"));
}

#[test]
fn defrag_directly_after_compact_frees_the_space() {
    let group = member(&["--compaction-batch-limit=2", "--compaction-sleep-interval=100ms"]);
    for n in 0..20 {
        assert!(piped(&group, &format!("put large/{n}"), &noise(500_000)).status.success());
    }
    ctl(&group, "del --prefix large/");
    ctl(&group, "put k v");
    ctl(&group, "compact 23");
    ctl(&group, "defrag");
    let table_bytes = || -> u64 {
        let files = std::fs::read_dir(group.dir(0).join("member/db")).unwrap().flatten();
        let tables = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "sst"));
        tables.flat_map(|file| file.metadata()).map(|found| found.len()).sum()
    };
    until("the space is free", || (table_bytes() < 400_000).then_some(()));
    // The compaction is at the current revision.
    assert!(ctl(&group, "history k").contains("revision 23"));
}

#[test]
fn live_endpoints_are_shown_after_a_dead_one() {
    let group = member(&[]);
    for line in ["user add root:pw", "user grant-role root root", "auth enable"] {
        ctl(&group, line);
    }
    let (live, dead) = (&group.members[0].client, &group.members[1].client);
    for words in ["endpoint status", "endpoint hashkv", "defrag"] {
        let mut command = Command::new(program().with_file_name("quoratectl"));
        let output =
            command.args(["--user=root:pw", &format!("--endpoints={dead},{live}")]).args(words.split(' ')).output().unwrap();
        let (shown, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(!output.status.success() && shown.contains(live) && errors.contains(dead), "{words}: {output:?}");
    }
}

#[test]
fn scripts_can_pass_empty_files_short_transactions_and_lease_ids() {
    let group = member(&[]);
    let empty = group.scratch.path().join("empty");
    File::create(&empty).unwrap();
    assert!(command(&group, "put empty").stdin(File::open(&empty).unwrap()).status().unwrap().success());
    assert_eq!(ctl(&group, "get empty"), "empty\n\n");
    assert!(!piped(&group, "put from-a-failed-command", b"").status.success());

    for input in ["\nput t 1\n\n", "\nput t 1\n\nget t\n", "\nput t 1\n\nget t"] {
        assert!(piped(&group, "txn", input.as_bytes()).stdout.starts_with(b"SUCCESS"), "{input:?}");
    }
    assert!(String::from_utf8_lossy(&piped(&group, "txn", b"\nput t 1\n").stderr).contains("must follow the success requests"));

    let granted = ctl(&group, "lease grant 100 -w json --hex");
    let id = granted.split("\"ID\":\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    ctl(&group, &format!("put leased v --lease {id}"));
    assert!(ctl(&group, "get leased -w json --hex").contains(&format!("\"lease\":\"{id}\"")));
}

#[test]
fn snapshots_pass_through_pipes_and_compressors() {
    let group = member(&[]);
    ctl(&group, "put k v");
    let script = "set -euo pipefail; quoratectl snapshot save - | gzip | tee s.gz | quorate snapshot restore - --data-dir restored
        quoratectl snapshot save /dev/stdout --format quorate | quorate snapshot export - --out - | quoratectl snapshot status - -w json
        quorate snapshot restore s.gz --data-dir again && quoratectl du --file s.gz && quoratectl hashkv s.gz && ! test -e ./-";
    let path = format!("{}:/usr/bin:/bin", program().parent().unwrap().display());
    let mut command = Command::new("bash");
    command
        .args(["-c", script])
        .current_dir(group.scratch.path())
        .env("PATH", path)
        .env("ETCDCTL_ENDPOINTS", &group.members[0].client);
    let output = command.output().unwrap();
    assert!(output.status.success() && String::from_utf8_lossy(&output.stdout).contains("\"revision\":2"), "{output:?}");
}
