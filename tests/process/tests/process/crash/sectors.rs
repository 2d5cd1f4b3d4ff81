//! A disk that does not give back one of its sectors, or does not take what it is told to keep: the member says so, the others serve, and
//! nothing acknowledged is lost.

use process_tests::cluster::{Acknowledged, Cluster, Writer, add, remove, small_cluster, until, value, written};
use process_tests::crash::case::shim;
use process_tests::runtime;
use std::path::{Path, PathBuf};

/// Three members whose disks may lose sectors.
fn group() -> (Cluster, PathBuf) {
    let mut group = small_cluster(3);
    let list = group.scratch.path().join("sectors");
    for place in &mut group.members {
        place.environment = vec![("LD_PRELOAD", shim("sector").display().to_string()), ("SECTORS", list.display().to_string())];
    }
    (group, list)
}

fn endpoints(group: &Cluster) -> Vec<String> {
    group.members.iter().map(|place| place.client.clone()).collect()
}

/// Where a written value lies, in a file of this kind under a folder.
fn find(dir: &Path, part: &str, number: u64) -> Option<(PathBuf, usize)> {
    for entry in std::fs::read_dir(dir).ok()?.flatten() {
        let path = entry.path();
        if path.is_dir() {
            if let Some(found) = find(&path, part, number) {
                return Some(found);
            }
        } else if path.to_string_lossy().contains(part) {
            let (bytes, wanted) = (std::fs::read(&path).ok()?, value(number));
            if let Some(at) = bytes.windows(wanted.len()).position(|w| w == wanted) {
                return Some((path, at));
            }
        }
    }
    None
}

fn check(group: &Cluster, told: &Acknowledged) {
    let runtime = runtime();
    for endpoint in endpoints(group) {
        let found = runtime.block_on(written(&endpoint, true));
        let lost: Vec<_> = told.iter().filter(|(number, revision)| found.get(number) != Some(revision)).collect();
        assert!(lost.is_empty(), "acknowledged, and not at {endpoint}: {lost:?}");
    }
}

/// A sector of the log that a start needs: the member ends, says why and what to do, and that helps.
#[test]
fn in_the_log_of_a_member_that_starts() {
    let (mut group, list) = group();
    group.found();
    let writer = Writer::start(endpoints(&group), 0);
    writer.more(50);
    let last = writer.count() as u64 - 1;
    let (path, at) = until("a value in the log", || find(group.dir(2), "seg-", last));
    group.kill(2);
    std::fs::write(&list, format!("{} {at}\n", path.display())).expect("writable");
    group.spawn(2, &[], None);
    let status = group.exit(2);
    let log = group.log(2);
    assert_eq!(status.code(), Some(5), "its log:\n{log}");
    assert!(log.contains("Input/output error") && log.contains("add it again with a new data directory"), "its log:\n{log}");
    writer.more(50);

    let runtime = runtime();
    let (asked, peer) = (group.members[0].client.clone(), group.members[2].peer.clone());
    runtime.block_on(async {
        remove(&asked, &peer).await;
        add(&asked, &peer).await;
    });
    std::fs::remove_dir_all(group.dir(2)).expect("it is there");
    std::fs::remove_file(&list).expect("it is there");
    let all = group.list(&[0, 1, 2]);
    group.spawn(2, &["--initial-cluster", &all, "--initial-cluster-state", "existing"], None);
    group.ready(2);
    writer.more(50);
    check(&group, &writer.finish());
}

/// A sector of old log that a follower needs: it gets a snapshot instead, and no member ends.
#[test]
fn in_the_log_that_a_follower_needs() {
    let (mut group, list) = group();
    group.found();
    let writer = Writer::start(endpoints(&group), 0);
    writer.more(50);
    group.kill(2);
    let next = writer.count() as u64 + 20;
    writer.more(500);
    let lost = (0..2).map(|at| until("a value in the log", || find(group.dir(at), "seg-", next)));
    let lines: String = lost.map(|(path, at)| format!("{} {at}\n", path.display())).collect();
    std::fs::write(&list, lines).expect("writable");
    group.spawn(2, &[], None);
    group.ready(2);
    writer.more(50);
    assert!((0..2).any(|at| group.log(at).contains("cannot read old log entries")), "nobody met the sector");
    check(&group, &writer.finish());
}

/// A sync that fails ends one member of three. Started again it serves, with everything.
#[test]
fn a_sync_that_fails() {
    let mut group = small_cluster(3);
    let journal = group.scratch.path().join("journal").display().to_string();
    std::fs::create_dir(group.dir(2)).expect("a folder");
    let watched = [("POWER_ROOT", group.dir(2).display().to_string()), ("POWER_JOURNAL", journal)];
    let preloaded = [("LD_PRELOAD", shim("power").display().to_string()), ("POWER_FAIL", "seg-=60".to_string())];
    group.members[2].environment = preloaded.into_iter().chain(watched).collect();
    group.found();
    let writer = Writer::start(endpoints(&group), 0);
    let status = group.exit(2);
    let log = group.log(2);
    assert!(status.code() == Some(5) && log.contains("cannot write the log"), "it ended with {status}; its log:\n{log}");
    writer.more(50);
    group.members[2].environment.clear();
    group.spawn(2, &[], None);
    group.ready(2);
    writer.more(50);
    check(&group, &writer.finish());
}
