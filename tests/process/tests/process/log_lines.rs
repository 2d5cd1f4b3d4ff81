//! The log lines that etcd's wrappers wait for. COMPAT.md lists them.

use std::time::{Duration, Instant};

use harness::{Member, TIMEOUT};
use process_tests::cluster::remove;

const ESTABLISHED: &str = "established TCP streaming connection with remote peer";
const CLUSTER_MISMATCH: &str = r#""error":"cluster ID mismatch""#;
const ID_MISMATCH: &str = "ignored streaming request; ID mismatch";
const REMOVED: &str = "the member has been permanently removed from the cluster";

/// Returns true if the latest start has logged `text` at `level`, in either format.
fn has_logged(member: &Member, level: &str, text: &str) -> bool {
    let has_level = |line: &str| line.starts_with(&format!(r#"{{"level":"{level}""#)) || line.split('\t').nth(1) == Some(level);
    member.log().lines().any(|line| has_level(line) && line.contains(text))
}

fn wait_for(member: &Member, level: &str, text: &str) {
    let deadline = Instant::now() + TIMEOUT;
    while !has_logged(member, level, text) {
        assert!(Instant::now() < deadline, "no {level} line with {text:?} in\n{}", member.log());
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn assert_fatal(member: &mut Member, code: i32, text: &str) {
    assert_eq!(member.start().wait().code(), Some(code), "{}", member.log());
    assert!(has_logged(member, "fatal", text), "{}", member.log());
}

/// Bitnami's start script deletes the data directory after one of these lines.
fn assert_keeps_data(member: &Member) {
    let log = member.log();
    assert!([CLUSTER_MISMATCH, ID_MISMATCH, REMOVED, "fatal"].iter().all(|line| !log.contains(line)), "{log}");
}

fn assert_refused(member: &mut Member, code: i32, text: &str) {
    assert_eq!(member.start().wait().code(), Some(code), "{}", member.log());
    assert!(has_logged(member, "error", text), "{}", member.log());
    assert_keeps_data(member);
}

#[test]
fn single_member_logs_that_it_is_ready_at_every_start_and_in_both_formats() {
    let mut member = Member::new(harness::quorate(), "single");
    let address = format!(r#""address":"{}""#, member.client_address());
    for format in ["--log-format=json", "--log-format=console"] {
        member.args([format]).start();
        for line in [
            "now serving peer/client/metrics",
            "became leader at term",
            "elected leader",
            "published local member to cluster through raft",
            "ready to serve client requests",
            r#""status":"SERVING""#,
            "serving client traffic insecurely; this is strongly discouraged!",
            &address,
        ] {
            wait_for(&member, "info", line);
        }
        assert!(member.stop().success());
        assert_keeps_data(&member);
    }
    member.client = member.client.replace("http:", "https:");
    member.args(["--auto-tls"]).start();
    wait_for(&member, "info", "serving client traffic securely");
    assert!(!member.log().contains("insecurely"));
}

#[test]
fn failed_start_logs_at_level_fatal_only_without_intact_data() {
    let mut member = Member::new(harness::quorate(), "first");
    member.start().assert_ready();
    for format in ["--log-format=json", "--log-format=console"] {
        let other = || {
            let mut other = Member::new(harness::quorate(), "first");
            other.args([format]);
            other
        };
        let (mut same_port, mut same_dir) = (other(), other());
        same_port.client.clone_from(&member.client);
        assert_fatal(&mut same_port, 1, "address already in use");
        same_dir.dir.clone_from(&member.dir);
        assert_refused(&mut same_dir, 3, "");
    }
    member.stop();
    let port = std::net::TcpListener::bind(member.client.trim_start_matches("http://")).unwrap();
    assert_refused(&mut member, 1, "address already in use");
    drop(port);
    let (wal, unmounted) = (member.dir.join("member/wal"), member.scratch_dir().join("unmounted"));
    std::fs::rename(&wal, &unmounted).unwrap();
    assert_refused(&mut member, 4, "check that its disk is mounted");
    std::fs::rename(&unmounted, &wal).unwrap();

    let mut etcd = Member::new(harness::quorate(), "etcd");
    for file in ["member/snap/db", "member/wal/0000000000000000-0000000000000000.wal"].map(|name| etcd.dir.join(name)) {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, "etcd").unwrap();
    }
    assert_refused(&mut etcd, 4, "holds etcd's data");

    for entry in member.dir.join("member/wal").read_dir().unwrap() {
        std::fs::write(entry.unwrap().path(), [0x55; 8192]).unwrap();
    }
    assert_fatal(&mut member, 4, "keep this member's files");
}

#[test]
fn invalid_setting_is_not_logged_at_level_fatal() {
    for (name, value) in [("ETCD_HEARTBEAT_INTERVAL", "soon"), ("ETCD_LOG_OUTPUTS", "/dev/null/log")] {
        let mut member = Member::new(harness::quorate(), "single");
        assert_eq!(member.env(name, value).start().wait().code(), Some(1));
        assert!(member.log().contains(value), "{}", member.log());
        assert_keeps_data(&member);
    }
}

#[tokio::test]
async fn restarted_member_logs_whether_it_still_belongs_to_the_cluster() {
    let mut members = harness::Cluster::start(harness::quorate(), 3, &["--strict-reconfig-check=false"]);
    members.iter_mut().for_each(Member::assert_ready);
    members[2].stop();
    wait_for(members[2].start(), "info", ESTABLISHED);
    members.iter().for_each(assert_keeps_data);

    // The second member's data at the third member's URL.
    members[1..].iter_mut().for_each(|member| _ = member.stop());
    let own_dir = members[2].dir.clone();
    members[2].dir = members[1].dir.clone();
    wait_for(members[2].start(), "warn", ID_MISMATCH);
    members[2].kill();
    members[2].dir = own_dir;

    members[1].start().assert_ready();
    remove(&members[0].client, &members[2].peer).await;
    for _ in 0..2 {
        assert_fatal(&mut members[2], 6, REMOVED);
        assert!(!members[2].log().contains(ESTABLISHED), "{}", members[2].log());
    }
    assert_keeps_data(&members[0]);
}

#[test]
fn only_the_member_that_dials_another_cluster_logs_the_mismatch_as_its_error() {
    let mut members = harness::Cluster::start(harness::quorate(), 2, &[]);
    members.iter_mut().for_each(Member::assert_ready);
    members.iter_mut().for_each(|member| _ = member.kill());
    (members[0].dir, members[0].initial_cluster) = (members[0].scratch_dir().join("other"), None);
    members[0].start().assert_ready();
    wait_for(members[1].start(), "warn", CLUSTER_MISMATCH);
    wait_for(&members[0], "warn", "request cluster ID mismatch");
    assert!(!members[1].log().contains(ESTABLISHED));
    assert_keeps_data(&members[0]);
}
