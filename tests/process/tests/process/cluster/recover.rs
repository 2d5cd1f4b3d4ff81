//! Clusters that lost their quorum for good, with real processes: `quorate recover`, and the same by the boot ticket.
//!
//! Proves: what the surviving disk held is there afterwards and the cluster grows again; those left behind are refused, and say why; a
//! recovery that is cut short happens exactly once; directories that are only looked at are not changed.

use process_tests::cluster::{
    Acknowledged, Cluster, Writer, add, channel, cluster_id, key, members, offline, small_cluster, until, value, written,
};
use process_tests::crash::client::{Client, revision_of};
use process_tests::crash::server::was_killed;
use process_tests::crash::tree;
use process_tests::{runtime, text};
use quorate_proto::etcdserverpb::{PutRequest, kv_client::KvClient};

const IN_USE: i32 = 3;
const WRONG_DATA: i32 = 4;
const REMOVED: i32 = 6;

fn said(output: &std::process::Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// The value of a number in a flat JSON page.
fn number(page: &str, name: &str) -> i64 {
    let at = page.find(&format!("\"{name}\":")).unwrap_or_else(|| panic!("{name} in {page}"));
    page[at + name.len() + 3..].chars().take_while(char::is_ascii_digit).collect::<String>().parse().expect("a number")
}

/// What was acknowledged up to a revision is there, at its revision.
fn check(told: &Acknowledged, found: &Acknowledged, upto: i64) -> usize {
    let had: Vec<_> = told.iter().filter(|(_, revision)| **revision <= upto).collect();
    for (n, revision) in &had {
        assert_eq!(found.get(n), Some(*revision), "write {n}, acknowledged at revision {revision}");
    }
    had.len()
}

/// Returns the last revision that a member recovered at `revision` shares with the lost cluster.
///
/// Recovery commits the member's whole log, which can end with entries that a later leader replaced.
/// Their revisions were acknowledged for other writes. None of these entries may itself have been
/// acknowledged.
fn last_shared_revision(told: &Acknowledged, found: &Acknowledged, revision: i64) -> i64 {
    let replaced = found.iter().filter(|(n, at)| !told.contains_key(n) && told.values().any(|other| other == *at));
    let shared = replaced.map(|(_, at)| at - 1).min().unwrap_or(revision);
    for (n, at) in found.iter().filter(|(_, at)| **at > shared) {
        assert_eq!(told.get(n), None, "write {n} at revision {at} follows a replaced entry");
    }
    shared
}

/// Three members under load lose two disks; the third goes on by `quorate recover` with all it had, two new members join it, and the
/// old two, when they come back with their old disks, are refused and end.
#[test]
fn the_third_member_goes_on() {
    let mut group = small_cluster(5);
    let list = group.list(&[0, 1, 2]);
    (0..3).for_each(|at| group.spawn(at, &["--initial-cluster", &list], None));
    (0..3).for_each(|at| group.ready(at));
    let writer = Writer::start((0..3).map(|at| group.members[at].client.clone()).collect(), 0);
    writer.more(300);
    // The survivor lags behind what the other two acknowledge without it, and not behind the beginning.
    let applied = until("the third has the first writes", || {
        Some(runtime().block_on(written(&group.members[2].client, false))).filter(|applied| applied.len() >= 300)
    });
    group.kill(2);
    writer.more(20);
    group.kill(0);
    group.kill(1);
    let told = writer.finish();
    let former = tree::read(group.dir(2)).expect("readable");

    let dir = group.dir(2).to_path_buf();
    let looked = offline(&["recover", "--data-dir", text(&dir), "--dry-run", "-w", "json"]);
    assert!(looked.status.success(), "{}", said(&looked));
    let page = String::from_utf8_lossy(&looked.stdout).into_owned();
    assert!(page.contains("\"acknowledged_writes_may_be_lost\":true") && page.contains("\"voters\":3"), "{page}");
    let refused = offline(&["recover", "--data-dir", text(&dir)]);
    assert_eq!(refused.status.code(), Some(2), "{}", said(&refused));
    assert!(said(&refused).contains("acknowledged writes may be lost: only 1 of 3 voting members"), "{}", said(&refused));
    assert_eq!(tree::differences(&former, &tree::read(&dir).expect("readable")), Vec::<std::path::PathBuf>::new());

    // With a second disk nothing can be missing, and the choice is the one that has more.
    let both = offline(&["recover", "--data-dir", text(&dir), "--data-dir", text(group.dir(0)), "--dry-run"]);
    assert!(said(&both).contains("no acknowledged write is lost: 2 of 3 voting members"), "{}", said(&both));
    assert!(said(&both).contains(&format!("chosen: {}", text(group.dir(0)))), "{}", said(&both));

    let done = offline(&["recover", "--data-dir", text(&dir), "--yes", "--keep-revision", "-w", "json"]);
    assert!(done.status.success(), "{}", said(&done));
    let revision = number(&String::from_utf8_lossy(&done.stdout), "revision");
    let known =
        String::from_utf8_lossy(&done.stdout).split("\"id\":\"").last().map(|t| t[..16].to_string()).expect("the recovery's id");
    let twice = offline(&["recover", "--data-dir", text(&dir), "--yes", "--id", &known]);
    assert!(twice.status.code() == Some(WRONG_DATA) && said(&twice).contains("already"), "{}", said(&twice));
    group.spawn(2, &[], None);
    group.ready(2);
    let found = runtime().block_on(written(&group.members[2].client, true));
    let status = Client::new(&group.members[2].client).status().expect("a status");
    assert_eq!(revision_of(status.header), revision, "--keep-revision keeps the revision");
    let shared = last_shared_revision(&told, &found, revision);
    assert_eq!(check(&applied, &found, shared), applied.len(), "the survivor had applied a write after revision {shared}");
    check(&told, &found, shared);
    assert_eq!(runtime().block_on(members(&group.members[2].client)).len(), 1);

    for at in [3, 4] {
        runtime().block_on(add(&group.members[2].client, &group.members[at].peer));
        let joined: Vec<usize> = (2..=at).collect();
        let list = group.list(&joined);
        group.spawn(at, &["--initial-cluster", &list, "--initial-cluster-state", "existing"], None);
        group.ready(at);
    }
    let again = Writer::start((2..5).map(|at| group.members[at].client.clone()).collect(), 1_000_000);
    again.more(50);

    // The old two are a quorum of the lost cluster: they may even serve for a moment. The first that reaches the survivor is told.
    (0..2).for_each(|at| group.spawn(at, &[], None));
    for at in 0..2 {
        assert_eq!(group.exit(at).code(), Some(REMOVED), "{}", group.log(at));
        assert!(group.log(at).contains("the cluster was lost and recovered without this member"), "{}", group.log(at));
        group.spawn(at, &[], None);
        assert_eq!(group.exit(at).code(), Some(REMOVED), "it stays away: {}", group.log(at));
    }
    let anew = again.finish();
    runtime().block_on(async {
        for at in 2..5 {
            let found = written(&group.members[at].client, true).await;
            check(&told, &found, shared);
            check(&anew, &found, i64::MAX);
            assert_eq!(members(&group.members[at].client).await.len(), 3);
        }
    });
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
}

/// The leader appends a write that it cannot commit, and its successor assigns the same revision to
/// another write. Recovery from the old leader keeps the uncommitted write, as documented.
#[test]
fn recovery_from_a_deposed_leader_keeps_its_uncommitted_write() {
    const UNCOMMITTED: u64 = 1000;
    let mut group = small_cluster(3);
    let list = group.list(&[0, 1, 2]);
    // Without a quorum, the leader accepts writes for at least one election timeout.
    (0..3).for_each(|at| group.spawn(at, &["--initial-cluster", &list, "--election-timeout", "2500"], None));
    (0..3).for_each(|at| group.ready(at));
    let writer = Writer::start(group.members.iter().map(|place| place.client.clone()).collect(), 0);
    writer.more(20);
    let mut told = writer.finish();
    let before = told.len();

    let leader = group.leader();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    followers.iter().for_each(|at| group.kill(*at));
    runtime().block_on(async {
        let request = PutRequest { key: key(UNCOMMITTED).into(), value: value(UNCOMMITTED).into(), ..Default::default() };
        let mut client = KvClient::new(channel(&group.members[leader].client));
        client.put(request).await.expect_err("the leader has no quorum");
    });
    group.kill(leader);

    followers.iter().for_each(|at| group.spawn(*at, &[], None));
    followers.iter().for_each(|at| group.ready(*at));
    let writer = Writer::start(followers.iter().map(|at| group.members[*at].client.clone()).collect(), UNCOMMITTED + 1);
    writer.more(5);
    told.extend(writer.finish());
    followers.iter().for_each(|at| group.kill(*at));

    let done = offline(&["recover", "--data-dir", text(group.dir(leader)), "--yes", "-w", "json"]);
    assert!(done.status.success(), "{}", said(&done));
    let revision = number(&String::from_utf8_lossy(&done.stdout), "revision");
    group.spawn(leader, &[], None);
    group.ready(leader);
    let found = runtime().block_on(written(&group.members[leader].client, true));
    assert_eq!(found.get(&UNCOMMITTED), Some(&revision));
    let shared = last_shared_revision(&told, &found, revision);
    assert_eq!(shared, revision - 1);
    assert_eq!(check(&told, &found, shared), before);
    process_tests::crash::added_member::assert_added_member_agrees(&group[leader], None);
}

/// A member that is down while the others go on: its cluster is not lost, and is not recovered from its disk by mistake.
#[test]
fn a_cluster_at_work_is_not_recovered() {
    let mut group = small_cluster(3);
    let list = group.list(&[0, 1, 2]);
    (0..3).for_each(|at| group.spawn(at, &["--initial-cluster", &list], None));
    (0..3).for_each(|at| group.ready(at));
    group.kill(2);
    let dir = group.dir(2).to_path_buf();
    let former = tree::read(&dir).expect("readable");
    let refused = offline(&["recover", "--data-dir", text(&dir), "--yes"]);
    assert_eq!(refused.status.code(), Some(IN_USE), "{}", said(&refused));
    let peers = [group.members[0].peer.clone(), group.members[1].peer.clone()];
    let named = |page: &str| peers.iter().all(|peer| page.contains(peer.as_str()));
    assert!(said(&refused).contains("may still be running") && named(&said(&refused)), "{}", said(&refused));
    let looked = offline(&["recover", "--data-dir", text(&dir), "--dry-run"]);
    assert!(looked.status.success() && named(&said(&looked)), "{}", said(&looked));
    assert_eq!(tree::differences(&former, &tree::read(&dir).expect("readable")), Vec::<std::path::PathBuf>::new());

    // One of them alone has no quorum. And whoever knows better says so.
    group.kill(1);
    let looked = offline(&["recover", "--data-dir", text(&dir), "--dry-run"]);
    assert!(said(&looked).contains(peers[0].as_str()) && !said(&looked).contains("may still be running"), "{}", said(&looked));
    group.spawn(1, &[], None);
    group.ready(1);
    let forced = offline(&["recover", "--data-dir", text(&dir), "--yes", "--force"]);
    assert!(forced.status.success(), "{}", said(&forced));
}

/// A recovery that ended before the new log was in its place: the member goes on alone by force as by a plain start. One that ended
/// before the identity was written down is refused.
#[test]
fn a_recovery_cut_short_goes_on_by_force() {
    let mut group = small_cluster(1);
    group.found();
    let writer = Writer::start(vec![group.members[0].client.clone()], 0);
    writer.more(50);
    let told = writer.finish();
    group.kill(0);
    for (place, goes_on) in [("recover-log", false), ("recover-identity", true)] {
        let status = std::process::Command::new(process_tests::crash::server::program())
            .args(["recover", "--data-dir", text(group.dir(0)), "--yes", "--id", "r-1"])
            .env("QUORATE_FAILPOINT", format!("{place}=kill:1"))
            .status()
            .expect("the program runs");
        assert!(was_killed(status), "{place}: {status}");
        group.spawn(0, &["--force-new-cluster"], None);
        if goes_on {
            group.ready(0);
            let found = runtime().block_on(written(&group.members[0].client, true));
            check(&told, &found, i64::MAX);
        } else {
            assert_eq!(group.exit(0).code(), Some(WRONG_DATA), "{}", group.log(0));
            assert!(group.log(0).contains("interrupted"), "{}", group.log(0));
        }
    }
    process_tests::crash::added_member::assert_added_member_agrees(&group[0], None);
}

#[test]
fn second_recovery_from_the_same_data_repeats_no_revision() {
    let mut group = small_cluster(1);
    group.found();
    let mut seen = Client::new(&group.members[0].client).put("key", 0).expect("a put");
    group.kill(0);
    let survivor = tree::read(group.dir(0)).expect("readable");
    for _ in 0..2 {
        std::fs::remove_dir_all(group.dir(0)).expect("removable");
        tree::write(group.dir(0), &survivor).expect("written");
        assert!(offline(&["recover", "--data-dir", text(group.dir(0)), "--yes"]).status.success());
        group.found();
        let client = Client::new(&group.members[0].client);
        assert!(client.count("key", seen).expect_err("the revision is compacted").message().contains("compacted"));
        seen = client.put("key", 0).expect("a put");
        group.kill(0);
    }
}

#[test]
fn member_without_its_first_snapshot_is_neither_recovered_nor_exported() {
    let mut group = small_cluster(2);
    group.spawn(0, &["--initial-cluster", &group.list(&[0])], None);
    group.ready(0);
    runtime().block_on(add(&group.members[0].client, &group.members[1].peer));
    let joining = ["--initial-cluster", &group.list(&[0, 1]), "--initial-cluster-state", "existing"];
    group.spawn(1, &joining, Some("found-after-rename=kill:1"));
    assert!(was_killed(group.exit(1)), "{}", group.log(1));
    group.kill(0);
    let (dir, out) = (group.dir(1).to_owned(), group.scratch.path().join("out"));
    let kept = ["member.etcd.2", "member/replaced.7"].map(|name| dir.join(name));
    kept.iter().for_each(|path| std::fs::create_dir(path).expect("created"));
    let assert_refused = |code: Option<i32>, output: &str| {
        assert!(code == Some(WRONG_DATA) && output.contains("has not received its cluster's data"), "{code:?}: {output}");
        assert!(kept.iter().all(|path| output.contains(text(path))), "{output}");
    };
    for command in [
        &["recover", "--data-dir", text(&dir), "--yes"][..],
        &["snapshot", "export", text(&dir), "--out", text(&out)],
        &["snapshot", "salvage", text(&dir), "--out", text(&out)],
        &["snapshot", "restore", text(&dir), "--data-dir", text(&out)],
        &["convert-to-etcd", "--data-dir", text(&dir)],
    ] {
        let output = offline(command);
        assert_refused(output.status.code(), &said(&output));
        assert!(!out.exists(), "{command:?}");
    }
    let path = group.scratch.path().join("bootstrap.json");
    std::fs::write(&path, ticket(&group, false, Some(("m1", "r-1")))).expect("written");
    for flags in [&["--force-new-cluster"][..], &["--force-new-cluster", "--check-config"], &["--bootstrap-config", text(&path)]] {
        group.spawn(1, flags, None);
        assert_refused(group.exit(1).code(), &group.log(1));
    }
    // Halfway through the advice of that refusal.
    std::fs::rename(dir.join("member"), &out).expect("renamed");
    for flags in [&["--force-new-cluster"][..], &["--force-new-cluster", "--check-config"]] {
        group.spawn(1, flags, None);
        assert!(group.exit(1).code() == Some(WRONG_DATA) && !dir.join("member").exists(), "{}", group.log(1));
    }

    // The first member's database may still list only itself, while its WAL adds the second.
    let former = said(&offline(&["recover", "--data-dir", text(group.dir(0)), "--dry-run", "-w", "json"]));
    group.spawn(0, &["--force-new-cluster"], None);
    group.ready(0);
    assert_eq!(runtime().block_on(members(&group.members[0].client)).len(), 1);
    assert!(former.contains(&format!("{:016x}", runtime().block_on(cluster_id(&group.members[0].client)))), "{former}");
    assert_eq!(Client::new(&group.members[0].client).put("key", 0).expect("a put"), 2, "the revision is kept");
}

/// Whoever reads the help may have enough of it: that is no failure, and nothing is said about it.
#[test]
fn help_into_a_closed_pipe() {
    use std::process::{Command, Stdio};
    let mut help = Command::new(process_tests::crash::server::program())
        .arg("--help")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program runs");
    drop(help.stdout.take());
    let done = help.wait_with_output().expect("it ends");
    assert!(done.status.success() && done.stderr.is_empty(), "{done:?}");
}

/// Directories that cannot be used together, or at all, are named, with the exit code a start on them would have; none is changed.
#[test]
fn directories_that_are_refused() {
    let (mut one, mut other) = (small_cluster(1), small_cluster(1));
    one.found();
    other.found();
    let writer = Writer::start(vec![one.members[0].client.clone()], 0);
    writer.more(20);
    drop(writer.finish());
    let (a, b) = (one.dir(0).to_path_buf(), other.dir(0).to_path_buf());
    let busy = offline(&["recover", "--data-dir", text(&a), "--yes"]);
    assert_eq!(busy.status.code(), Some(IN_USE), "{}", said(&busy));
    one.kill(0);
    other.kill(0);
    let before = tree::read(&a).expect("readable");
    let mixed = offline(&["recover", "--data-dir", text(&a), "--data-dir", text(&b), "--yes"]);
    assert_eq!(mixed.status.code(), Some(WRONG_DATA), "{}", said(&mixed));
    assert!(said(&mixed).contains("different clusters"), "{}", said(&mixed));
    let empty = one.scratch.path().join("empty");
    std::fs::create_dir(&empty).expect("a folder");
    let none = offline(&["recover", "--data-dir", text(&a), "--data-dir", text(&empty), "--yes"]);
    assert_eq!(none.status.code(), Some(WRONG_DATA), "{}", said(&none));
    assert!(said(&none).contains("not a member's data directory"), "{}", said(&none));
    assert_eq!(tree::differences(&before, &tree::read(&a).expect("readable")), Vec::<std::path::PathBuf>::new());
    let identity = b.join("member").join("identity");
    let whole = std::fs::read_to_string(&identity).expect("an identity");
    std::fs::write(&identity, whole.replace("cluster", "clustes")).expect("written");
    let damaged = offline(&["recover", "--data-dir", text(&b), "--yes"]);
    assert_eq!(damaged.status.code(), Some(WRONG_DATA), "{}", said(&damaged));
}

/// The text of a boot ticket for the members of a group.
fn ticket(group: &Cluster, form: bool, recover: Option<(&str, &str)>) -> String {
    let rows: Vec<String> = group.members.iter().map(|p| format!("\"{}\":\"{}\"", p.name, p.peer)).collect();
    let recover = recover.map_or(String::new(), |(slot, id)| format!(",\"recover\":{{\"member\":\"{slot}\",\"id\":\"{id}\"}}"));
    format!("{{\"cluster\":\"uid-1\",\"allowNewCluster\":{form},\"members\":{{{}}}{recover}}}", rows.join(","))
}

/// By the ticket: the named member recovers itself once, however often it starts and wherever it is cut short; another with data from
/// before does not start, and joins with an empty disk.
#[test]
fn the_ticket_names_the_member_that_goes_on() {
    let mut group = small_cluster(3);
    let path = group.scratch.path().join("ticket.json");
    let flags = ["--bootstrap-config".to_string(), text(&path).to_string()];
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    std::fs::write(&path, ticket(&group, true, None)).expect("written");
    (0..3).for_each(|at| group.spawn(at, &flags, None));
    (0..3).for_each(|at| group.ready(at));
    let writer = Writer::start(group.members.iter().map(|p| p.client.clone()).collect(), 0);
    writer.more(100);
    let told = writer.finish();
    // The other two are a quorum. A linearizable read waits until m2 has the last write too.
    check(&told, &runtime().block_on(written(&group.members[2].client, true)), i64::MAX);
    let former = runtime().block_on(cluster_id(&group.members[2].client));
    (0..3).for_each(|at| group.kill(at));
    let lost = tree::read(group.dir(2)).expect("readable");
    let report = offline(&["recover", "--data-dir", text(group.dir(2)), "--dry-run", "-w", "json"]);
    let mut seen = number(&said(&report), "revision");

    std::fs::write(&path, ticket(&group, false, Some(("m2", "r-1")))).expect("written");
    let mut ids = Vec::new();
    for place in ["checkpoint-flushed", "recover-rows", "recover-log", "recover-identity", "recover-swap"] {
        std::fs::remove_dir_all(group.dir(2)).expect("removable");
        tree::write(group.dir(2), &lost).expect("written");
        group.spawn(2, &flags, Some(&format!("{place}=kill:1")));
        assert!(was_killed(group.exit(2)), "{place}: {}", group.log(2));
        if !["recover-identity", "recover-swap"].contains(&place) {
            // Half done, and nothing says so to this start: it does not serve what is neither the old cluster nor the new.
            group.spawn(2, &[], None);
            assert_eq!(group.exit(2).code(), Some(WRONG_DATA), "{place}: {}", group.log(2));
            assert!(group.log(2).contains("interrupted"), "{place}: {}", group.log(2));
        }
        for is_restart in [false, true] {
            group.spawn(2, &flags, None);
            group.ready(2);
            ids.push(runtime().block_on(cluster_id(&group.members[2].client)));
            let client = Client::new(&group.members[2].client);
            let revision = revision_of(client.count("w-", 0).expect("a count").header);
            assert!(if is_restart { revision == seen } else { revision > seen + 1000 }, "{place}: {revision} after {seen}");
            seen = revision;
            let error = client.count("w-", revision - 1).expect_err("older revisions are compacted");
            assert!(error.message().contains("compacted"), "{place}: {error}");
            if ids.len().is_multiple_of(2) {
                let found = runtime().block_on(written(&group.members[2].client, true));
                check(&told, &found, i64::MAX);
            }
            group.kill(2);
        }
    }
    assert!(ids.iter().all(|id| *id == ids[0] && *id != former), "{former:x}: {ids:x?}");

    group.spawn(2, &flags, None);
    group.ready(2);
    group.spawn(0, &flags, None);
    assert_eq!(group.exit(0).code(), Some(WRONG_DATA), "{}", group.log(0));
    assert!(group.log(0).contains("recovery \"r-1\"") && group.log(0).contains("keep this volume"), "{}", group.log(0));
    // A file that cannot be read may name a recovery too.
    let valid = std::fs::read_to_string(&path).expect("readable");
    std::fs::write(&path, valid.replace("\"member\"", "\"slot\"")).expect("written");
    group.spawn(0, &flags, None);
    assert!(group.exit(0).code() == Some(1) && group.log(0).contains("must have \"member\""), "{}", group.log(0));
    std::fs::write(&path, valid).expect("written");
    std::fs::remove_dir_all(group.dir(0)).expect("removable");
    group.spawn(0, &flags, None);
    until("it runs and waits to be added to the cluster", || group.log(0).contains("has no member at").then_some(()));
    runtime().block_on(add(&group.members[2].client, &group.members[0].peer));
    group.ready(0);
    // Its stamp knows the recovery: it starts again as a member of the recovered cluster.
    group.kill(0);
    group.spawn(0, &flags, None);
    group.ready(0);
    let found = runtime().block_on(written(&group.members[0].client, true));
    check(&told, &found, i64::MAX);
    process_tests::crash::added_member::assert_added_member_agrees(&group[2], None);
}
