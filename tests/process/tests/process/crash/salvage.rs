//! Tests that rescue the data of a single member whose files are damaged or deleted.

use process_tests::cluster::offline;
use process_tests::crash::client::Client;
use process_tests::crash::server::Start;
use process_tests::crash::tree;
use process_tests::text;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

const SEGMENT: &str = "member/wal/seg-0000000000000001.wal";

/// Starts a member that has 30 keys in its database, and 20 more only in its WAL and its memory.
fn start_with_50_keys(data: &Path) -> harness::Member {
    let serve_and_put = |numbers: std::ops::Range<u32>| {
        let server = Start::at(data).serve();
        let client = Client::new(&server.client);
        for number in numbers {
            client.put(&format!("key-{number:02}"), 0).expect("a put");
        }
        server
    };
    assert!(serve_and_put(0..30).stop().success());
    serve_and_put(30..50)
}

fn assert_success(output: &Output) {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn count_restored_keys(snapshot: &Path) -> i64 {
    let data = snapshot.with_extension("restored");
    assert_success(&offline(&["snapshot", "restore", text(snapshot), "--data-dir", text(&data)]));
    let server = Start::at(&data).serve();
    Client::new(&server.client).count("key-", 0).expect("a count").count
}

/// Flips a bit in the first occurrence of `pattern` in the WAL.
fn corrupt(data: &Path, pattern: &[u8]) -> std::io::Result<()> {
    let mut image = fs::read(data.join(SEGMENT))?;
    let offset = image.windows(pattern.len()).position(|bytes| bytes == pattern).expect("the pattern is in the WAL");
    image[offset] ^= 1;
    fs::write(data.join(SEGMENT), image)
}

#[test]
fn salvage_exports_the_readable_data_and_changes_nothing() {
    type Damage = fn(&Path) -> std::io::Result<()>;
    let scratch = tempfile::tempdir().expect("a directory");
    let salvage = |data: &Path, out: &Path| offline(&["snapshot", "salvage", text(data), "--out", text(out), "-w", "json"]);
    let original = scratch.path().join("original");
    let mut server = start_with_50_keys(&original);
    assert_eq!(salvage(&original, &scratch.path().join("running.db")).status.code(), Some(3));
    server.kill();
    let intact = tree::read(&original).expect("readable");

    let cases: [(&str, Damage, i64); 12] = [
        ("checkpointed-record", |data| corrupt(data, b"key-10"), 50),
        ("recent-record", |data| corrupt(data, b"key-40"), 40),
        ("header", |data| corrupt(data, b"QRTMWAL"), 50),
        ("empty-segment", |data| fs::write(data.join(SEGMENT), ""), 30),
        ("no-wal", |data| fs::remove_dir_all(data.join("member/wal")), 30),
        ("no-identity", |data| fs::remove_file(data.join("member/identity")), 50),
        ("no-current", |data| fs::remove_file(data.join("member/db/CURRENT")), 50),
        ("empty-current", |data| fs::write(data.join("member/db/CURRENT"), ""), 50),
        ("zeroed-current", |data| fs::write(data.join("member/db/CURRENT"), [0; 16]), 50),
        ("stale-current", |data| fs::write(data.join("member/db/CURRENT"), "MANIFEST-000001\n"), 50),
        ("zeroed-pointer", |data| fs::write(data.join("member/CURRENT"), [0; 16]), 50),
        ("stale-pointer", |data| fs::write(data.join("member/CURRENT"), "db.7.0000000000000001\n"), 50),
    ];
    for (name, damage, keys) in cases {
        let (data, out) = (scratch.path().join(name), scratch.path().join(format!("{name}.db")));
        tree::write(&data, &intact).expect("writable");
        damage(&data).expect(name);
        let before = tree::read(&data).expect("readable");
        let mut refused = Start::at(&data).spawn();
        assert!(refused.wait_ready().is_err() && refused.log().contains("quorate snapshot salvage"), "{name}: {}", refused.log());

        let output = salvage(&data, &out);
        assert_success(&output);
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(report["revision"].as_i64(), Some(keys + 1), "{name}: {report}");
        assert!(report["problems"][0].is_string(), "{name}: {report}");
        assert_eq!(report["min_lost_entries"].as_u64() > Some(0), name == "recent-record", "{name}: {report}");
        assert!(tree::differences(&before, &tree::read(&data).expect("readable")).is_empty(), "{name}");
        assert_eq!(count_restored_keys(&out), keys, "{name}");
    }
}

#[test]
fn copies_are_private_whatever_the_umask_and_the_earlier_mode() {
    let scratch = tempfile::tempdir().expect("a directory");
    let mut server = start_with_50_keys(&scratch.path().join("data"));
    let endpoint = server.client.clone();
    let assert_private = |script: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("umask 0; rm -f copy; {script}"), text(&harness::quorate()), &endpoint]);
        assert_success(&shell.current_dir(scratch.path()).output().expect("the shell runs"));
        let copy = scratch.path().join("copy").metadata().expect("a copy");
        assert_eq!((copy.permissions().mode() & 0o777, copy.len() > 0), (0o600, true), "{script}");
    };
    assert_private(r#"touch copy copy.part; "$0"ctl --endpoints "$1" snapshot save copy"#);
    assert_private(r#""$0"ctl --endpoints "$1" snapshot save - >copy"#);
    server.kill();
    assert_private(r#""$0" snapshot export data --out copy"#);
    assert_private(r#""$0" snapshot export data --out - >copy"#);
    assert_private(r#""$0" snapshot salvage data --out copy"#);
}

#[test]
fn salvaged_snapshot_repeats_no_revision() {
    let scratch = tempfile::tempdir().expect("a directory");
    let data = scratch.path().join("data");
    start_with_50_keys(&data).kill();
    let mut seen = 52;
    for name in ["first", "second"] {
        let (restored, out) = (scratch.path().join(name), scratch.path().join(format!("{name}.db")));
        assert_success(&offline(&["snapshot", "salvage", text(&data), "--out", text(&out)]));
        assert_success(&offline(&["snapshot", "restore", text(&out), "--data-dir", text(&restored)]));
        let server = Start::at(&restored).serve();
        let client = Client::new(&server.client);
        assert!(client.count("key-", seen).expect_err("the revision is compacted").message().contains("compacted"));
        seen = client.put("key-00", 0).expect("a put");
    }
}

#[test]
fn member_with_deleted_files_serves_a_snapshot_and_keeps_running() {
    let scratch = tempfile::tempdir().expect("a directory");
    let (data, out) = (scratch.path().join("data"), scratch.path().join("rescue.db"));
    let server = start_with_50_keys(&data);
    fs::remove_dir_all(data.join("member")).expect("removable");
    let save = |format: &str| {
        Command::new(harness::quorate().with_file_name("quoratectl"))
            .args(["--endpoints", server.client.as_str(), "snapshot", "save", text(&out), "--format", format])
            .output()
            .expect("quoratectl runs")
    };
    let refused = save("quorate");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("cannot write its files"), "{refused:?}");
    assert_success(&save("etcd"));
    assert_eq!(count_restored_keys(&out), 50);
    assert_eq!(Client::new(&server.client).count("key-", 0).expect("the member still serves").count, 50);
}
