//! Restores incremental backups that are much larger than the store and its volume.

use std::path::Path;
use std::process::Command;

use process_tests::backup::{Follower, Place, Server, loopback, server};
use quorate_client::proto::etcdserverpb as pb;
use rand::Rng;

const DIRECTORY: &str = "lab/ns/kv/uid/";

/// Writes 8 MiB to 16 keys, deletes one of them, and compacts the earlier history. Returns the revision.
async fn churn(source: &Server, cycle: usize) -> i64 {
    let start = source.put("cycle", &cycle.to_string()).await;
    let mut value = vec![0; 256 << 10];
    for n in 0..32 {
        rand::rng().fill_bytes(&mut value);
        let request = pb::PutRequest { key: format!("key-{}", n % 16).into(), value: value.clone().into(), ..Default::default() };
        source.client.put(request).await.unwrap();
    }
    let request = pb::DeleteRangeRequest { key: format!("key-{}", cycle % 16).into(), ..Default::default() };
    source.client.delete_range(request).await.unwrap();
    source.client.compact(pb::CompactionRequest { revision: start, physical: false }).await.unwrap();
    source.put(&format!("kept-{cycle}"), "x").await
}

/// Restores the newest state with the data directory and `TMPDIR` on one 128 MiB disk, and copies it to `dir/restored`.
fn restore_on_small_disk(place: &Place, dir: &Path) {
    let agent = place.agent("restore");
    let script = r#"mount --mkdir -t tmpfs -o size=128m none "$TMPDIR" && "$@" && cp -a "$TMPDIR/restored" "$0""#;
    let output = Command::new("unshare")
        .args(["--mount", "--propagation", "private", "sh", "-c", script])
        .arg(dir)
        .arg(agent.get_program())
        .args(agent.get_args())
        .args(["--object", DIRECTORY, "--name=one", "--token=again", "--peer-url", &loopback()])
        .arg(format!("--data-dir={}", dir.join("disk/restored").display()))
        .arg(format!("--server={}", server().display()))
        .env("TMPDIR", dir.join("disk"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
async fn restore_needs_no_space_for_incremental_files_or_compacted_history() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    let object = |name: &str| format!("--object={DIRECTORY}{name}.snapshot");
    let backup = |name: &str| place.run("backup", &[object(name), format!("--endpoint={}", source.endpoint)]).unwrap();
    churn(&source, 0).await;
    backup("first");
    let follower = Follower::start(&place, DIRECTORY, &[&source.endpoint], &dir.join("agent.log"));
    follower.until(|page| page["coveredMs"].as_i64() > Some(0)).await;
    for cycle in 1..=20 {
        let revision = churn(&source, cycle).await;
        follower.until(|page| page["revision"].as_i64() == Some(revision)).await;
    }
    follower.stop();

    restore_on_small_disk(&place, dir);
    assert!(Server::start(&dir.join("restored")).await.all(0).await == source.all(0).await);

    // The verification compares the HashKV after the replay with the source's.
    let second = backup("second");
    let mut arguments = vec![object("second"), "--with-incremental".into(), format!("--server={}", server().display())];
    arguments.push(format!("--scratch={}", dir.join("scratch").display()));
    arguments.extend(["revision", "hash", "compacted", "keys"].map(|field| format!("--expect-{field}={}", second[field])));
    assert_eq!(place.run("verify", &arguments).unwrap()["ledFrom"], format!("{DIRECTORY}first.snapshot"));
}
