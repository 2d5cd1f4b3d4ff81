//! A standby stays a copy of its source: it rejects clients' writes, and follows the users.

use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use process_tests::cluster::{Cluster, small_cluster, until};
use process_tests::crash::server::program;
use quorate_client::proto::migration::HoldRequest;
use rustix::process::{Pid, Signal, kill_process};

use super::live::{interrupt_cutover, kill, migrate, moved, refused};
use super::{client, ctl, etcd, old_etcd, put_v2, wait};

const SOURCE: usize = 0;
const STANDBY: usize = 1;
const ROOT: &str = "--user=root:pw";
const ANOTHER: &str = "handed over to another cluster";
const REJECTED: &str = "this cluster is a standby";

fn start(group: &mut Cluster, at: usize, flags: &[&str]) {
    let list = group.list(&[at]);
    group.spawn(at, &[&["--initial-cluster", &list, "--bcrypt-cost=4"], flags].concat(), None);
    group.ready(at);
}

/// Starts a source with one key, and an empty destination. Place 2 is spare.
fn pair(source: PathBuf, flags: &[&str]) -> Cluster {
    let mut group = small_cluster(3);
    group.members[SOURCE].program = source;
    start(&mut group, SOURCE, flags);
    start(&mut group, STANDBY, &["--enable-v2"]);
    run(&group, SOURCE, "put /first 1");
    group
}

fn run(group: &Cluster, at: usize, line: &str) -> String {
    ctl(group, at, &line.split(' ').collect::<Vec<_>>())
}

fn attempt(group: &Cluster, at: usize, line: &str) -> Output {
    let mut command = Command::new(program().with_file_name("quoratectl"));
    command.args(["--endpoints", &group.members[at].client]).args(line.split(' ')).output().expect("quoratectl runs")
}

#[track_caller]
fn assert_fails(group: &Cluster, at: usize, line: &str, why: &str) {
    let output = attempt(group, at, line);
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains(why), "{line}: {output:?}");
}

/// Waits until `line` succeeds and prints something.
fn await_output(group: &Cluster, at: usize, line: &str) {
    until(line, || (!attempt(group, at, line).stdout.is_empty()).then_some(()));
}

/// Starts a migration, and waits for its copy.
fn follow(group: &Cluster, to: usize, flags: &[&str]) -> Child {
    let child = migrate(group, &[SOURCE], &[to], flags).stdout(Stdio::null()).spawn().expect("quoratectl runs");
    await_output(group, to, &format!("{ROOT} get /first"));
    child
}

fn finish(group: &Cluster, to: usize, flags: &[&str]) -> Output {
    let output = migrate(group, &[SOURCE], &[to], flags).output().expect("quoratectl runs");
    assert!(output.status.success(), "{output:?}");
    output
}

fn enable_auth(group: &Cluster) {
    for line in ["user add root:pw", "user grant-role root root", "role add app", "role grant-permission app read / --prefix"] {
        run(group, SOURCE, line);
    }
    for user in ["deleted", "rotated", "revoked"] {
        run(group, SOURCE, &format!("user add {user}:old"));
        run(group, SOURCE, &format!("user grant-role {user} app"));
    }
    run(group, SOURCE, "auth enable");
}

fn change_password(group: &Cluster, user: &str) {
    let script = r#"echo new | "$0" --endpoints "$1" "$2" user passwd "$3" --interactive=false"#;
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(program().with_file_name("quoratectl")).args([&group.members[SOURCE].client, ROOT, user]);
    super::said("a password change", command.output().expect("sh runs"));
}

#[test]
fn standby_rejects_clients_writes_until_the_cutover() {
    let mut group = pair(program(), &[]);
    start(&mut group, 2, &[]);
    let lease = run(&group, SOURCE, "lease grant 900").split(' ').nth(1).expect("an ID").to_owned();
    kill(follow(&group, STANDBY, &[]));
    group.kill(STANDBY);
    start(&mut group, STANDBY, &["--enable-v2"]);
    let revoke = format!("lease revoke {lease}");
    for line in ["put a 1", "del /first", "lease grant 9", &revoke, "compaction 2", "lock a true", "user add a:b", "role add a"] {
        assert_fails(&group, STANDBY, line, REJECTED);
    }
    for (method, path, body) in [
        ("PUT", "/v2/keys/a", "value=1"),
        ("POST", "/v3/kv/txn", r#"{"success":[{"request_put":{"key":"YQ=="}}]}"#),
        ("POST", "/v3/election/campaign", &format!(r#"{{"name":"YQ==","lease":"{}"}}"#, i64::from_str_radix(&lease, 16).unwrap())),
    ] {
        let url = format!("{}{path}", group.members[STANDBY].client);
        let response = Command::new("curl").args(["-s", "--noproxy", "*", "-X", method, "-d", body, &url]).output();
        assert!(super::said("curl", response.expect("curl runs")).contains(REJECTED), "{path}");
    }
    run(&group, STANDBY, &format!("snapshot save {}", group.scratch.path().join("backup").display()));
    run(&group, STANDBY, "member add other --learner --peer-urls http://127.0.0.1:1");

    run(&group, SOURCE, "put /last 1");
    moved(&finish(&group, STANDBY, &["--cutover"]));
    // A supervisor starts the command again.
    run(&group, STANDBY, "role add own");
    assert!(moved(&finish(&group, STANDBY, &[])).contains("already"));
    run(&group, STANDBY, "put a 1");
    assert_eq!(run(&group, STANDBY, "role list"), "own\n");
    refused(migrate(&group, &[SOURCE], &[2], &[]), "an earlier hand-over closed the source");
    assert_fails(&group, SOURCE, "put a 1", "corrupt cluster");
}

#[test]
fn neither_swapped_flags_nor_the_cutover_to_another_standby_change_who_accepts_writes() {
    let mut group = pair(program(), &[]);
    start(&mut group, 2, &[]);
    [STANDBY, 2].into_iter().for_each(|at| kill(follow(&group, at, &[])));
    refused(migrate(&group, &[STANDBY], &[SOURCE], &[]), "swapped");
    run(&group, SOURCE, "put still open");
    moved(&finish(&group, STANDBY, &["--cutover"]));
    for flags in [&[][..], &["--cutover"]] {
        refused(migrate(&group, &[SOURCE], &[2], flags), ANOTHER);
    }
    refused(migrate(&group, &[SOURCE], &[2], &["--cutover", "--check"]), "cannot start");
    assert_fails(&group, 2, "put a 1", REJECTED);

    // A failed failover must not undo the first standby's hand-over.
    group.kill(2);
    start(&mut group, 2, &["--quota-backend-bytes=1"]);
    refused(migrate(&group, &[SOURCE], &[2], &["--failover"]), "an earlier hand-over closed the source");
    assert_fails(&group, SOURCE, "put a 1", "corrupt cluster");
    group.kill(2);
    start(&mut group, 2, &[]);
    assert_failover_shares_no_revision(&group, 2);
}

/// Checks that `to` takes over with the source's last key, above a write of the standby that was handed over.
fn assert_failover_shares_no_revision(group: &Cluster, to: usize) {
    let lost = wait(async { client(group, STANDBY).put("lost", Vec::new(), 0).await });
    finish(group, to, &["--failover"]);
    assert_eq!(run(group, to, "get still"), "still\nopen\n");
    assert!(wait(async { client(group, to).revision().await }) > lost);
    assert_fails(group, to, &format!("get still --rev {lost}"), "compacted");
}

#[test]
fn recovered_member_that_missed_the_cutover_reuses_no_revision() {
    let mut group = pair(program(), &[]);
    kill(follow(&group, STANDBY, &[]));
    group.stop(STANDBY);
    super::said("cp", Command::new("cp").arg("-aT").args([group.dir(STANDBY), group.dir(2)]).output().expect("cp runs"));
    start(&mut group, STANDBY, &[]);
    run(&group, SOURCE, "put still open");
    moved(&finish(&group, STANDBY, &["--cutover"]));
    super::quorate(&["recover", "--data-dir", super::text(group.dir(2)), "--yes"]);
    start(&mut group, 2, &[]);
    refused(migrate(&group, &[SOURCE], &[2], &["--cutover"]), ANOTHER);
    assert_failover_shares_no_revision(&group, 2);
}

#[test]
fn interrupted_cutover_is_not_completed_after_a_failover_to_another_standby() {
    let mut group = pair(program(), &[]);
    start(&mut group, 2, &[]);
    [STANDBY, 2].into_iter().for_each(|at| kill(follow(&group, at, &[])));
    interrupt_cutover(&group, SOURCE);
    finish(&group, 2, &["--failover"]);
    refused(migrate(&group, &[SOURCE], &[STANDBY], &["--cutover"]), ANOTHER);
    assert_fails(&group, STANDBY, "put a 1", REJECTED);
}

#[test]
fn interrupted_cutover_is_completed_only_on_request() {
    let group = pair(program(), &[]);
    kill(follow(&group, STANDBY, &[]));
    interrupt_cutover(&group, SOURCE);
    refused(migrate(&group, &[SOURCE], &[STANDBY], &[]), "only --cutover completes it");
    assert_fails(&group, STANDBY, "put a 1", REJECTED);
    moved(&finish(&group, STANDBY, &["--cutover"]));
    run(&group, STANDBY, "put a 1");
}

/// Starts a cutover, and stops it after it has paused the source.
fn held_cutover(group: &Cluster) -> Child {
    let mut command = migrate(group, &[SOURCE], &[STANDBY], &["--cutover"]);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("quoratectl runs");
    until("the alarm", || {
        send(&child, Signal::CONT);
        std::thread::sleep(Duration::from_millis(1));
        send(&child, Signal::STOP);
        run(group, SOURCE, "alarm list").contains("CORRUPT").then_some(())
    });
    child
}

fn send(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("a signal");
}

fn assert_interruption_leaves_the_source_closed(group: &Cluster, held: Child) {
    send(&held, Signal::INT);
    send(&held, Signal::CONT);
    let output = held.wait_with_output().expect("it ends");
    assert!(!attempt(group, SOURCE, "put a 2").status.success(), "{output:?}");
}

#[test]
fn overtaken_cutover_leaves_the_source_closed_although_the_destination_is_down() {
    let mut group = pair(program(), &[]);
    kill(follow(&group, STANDBY, &[]));
    let held = held_cutover(&group);
    finish(&group, STANDBY, &["--cutover"]);
    run(&group, STANDBY, "put a 1");
    group.kill(STANDBY);
    assert_interruption_leaves_the_source_closed(&group, held);
}

#[test]
fn cutover_leaves_the_source_closed_after_a_failover_during_its_outage() {
    let mut group = pair(program(), &[]);
    kill(follow(&group, STANDBY, &[]));
    let held = held_cutover(&group);
    group.kill(SOURCE);
    // It waits for the source, to remove its pause.
    send(&held, Signal::INT);
    send(&held, Signal::CONT);
    finish(&group, STANDBY, &["--failover"]);
    let list = group.list(&[SOURCE]);
    group.spawn(SOURCE, &["--initial-cluster", &list], None);
    await_output(&group, SOURCE, "alarm list");
    assert_interruption_leaves_the_source_closed(&group, held);
}

#[test]
fn paused_source_is_not_reported_as_handed_over() {
    let group = pair(program(), &[]);
    for line in ["put a 1", "put a 2"] {
        run(&group, STANDBY, line);
    }
    interrupt_cutover(&group, SOURCE);
    refused(migrate(&group, &[SOURCE], &[STANDBY], &["--cutover"]), "not a copy of the source");
}

#[test]
fn second_directory_for_the_same_member_stays_a_standby() {
    let group = pair(program(), &[]);
    let cut_over = |at| format!("migrate --cutover --to-data-dir {}", group.scratch.path().join(at).display());
    let mut following = Command::new(program().with_file_name("quoratectl"));
    following.args(["--endpoints", &group.members[SOURCE].client]).args(cut_over("second").replace("--cutover ", "").split(' '));
    let mut following = following.stdout(Stdio::piped()).spawn().expect("quoratectl runs");
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(following.stdout.take().expect("a pipe")));
    assert!(lines.any(|line| line.is_ok_and(|line| line.contains("behind"))));
    run(&group, SOURCE, &cut_over("first"));
    assert!(following.wait().expect("it ends").success());
    assert_fails(&group, SOURCE, &cut_over("second"), ANOTHER);
}

#[test]
fn wrong_source_leaves_the_standby_without_a_defect() {
    let mut group = pair(program(), &[]);
    start(&mut group, 2, &[]);
    for line in ["put other 1", "role add other"] {
        run(&group, 2, line);
    }
    kill(follow(&group, STANDBY, &[]));
    refused(migrate(&group, &[2], &[STANDBY], &[]), "other data");
    finish(&group, STANDBY, &["--abandon"]);
}

#[test]
fn change_of_users_blocks_a_takeover_although_the_standby_cannot_resume() {
    let group = pair(program(), &[]);
    enable_auth(&group);
    kill(follow(&group, STANDBY, &[ROOT]));
    for line in ["user delete deleted", "put a 1", "put a 2", "compaction 4"] {
        run(&group, SOURCE, &format!("{ROOT} {line}"));
    }
    refused(migrate(&group, &[SOURCE], &[STANDBY], &[ROOT]), "compacted");
    refused(migrate(&group, &[SOURCE], &[STANDBY], &[ROOT, "--abandon"]), "the source's users, roles or passwords changed");
}

#[test]
fn two_abandoned_standbys_accept_writes_and_share_no_revision() {
    let mut group = pair(program(), &[]);
    start(&mut group, 2, &[]);
    let [first, second] = [STANDBY, 2].map(|at| {
        kill(follow(&group, at, &[]));
        finish(&group, at, &["--abandon"]);
        refused(migrate(&group, &[SOURCE], &[at], &[]), "follows the source no more");
        wait(async { client(&group, at).put("own", Vec::new(), 0).await })
    });
    assert!(first > 1_000_000_000 && second > first + 1000, "{first}, {second}");
    run(&group, SOURCE, "put still open");
}

#[test]
fn copy_of_an_older_release_takes_over_only_when_verified_or_accepted() {
    for is_verified in [false, true] {
        let group = pair(program(), &[]);
        run(&group, STANDBY, "put /first 1");
        let destination = quorate_client::Config::new([&group.members[STANDBY].client]);
        let timed = HoldRequest { seconds: 3600, ..HoldRequest::default() };
        wait(async { quorate_client::Client::new(destination)?.migration_hold(timed).await }).expect("a hold");
        assert_fails(&group, STANDBY, "put a 1", REJECTED);
        refused(migrate(&group, &[SOURCE], &[STANDBY], &["--abandon"]), "0.4.0");
        if is_verified {
            run(&group, SOURCE, "put /last 1");
            let command = follow(&group, STANDBY, &[]);
            await_output(&group, STANDBY, "get /last");
            kill(command);
        }
        let flags = if is_verified { &["--abandon"][..] } else { &["--abandon", "--accept-unverified-copy"] };
        let printed = String::from_utf8_lossy(&finish(&group, STANDBY, flags).stdout).into_owned();
        assert_eq!(printed.contains("everything up to"), is_verified, "{printed}");
    }
}

#[test]
fn standby_restored_at_another_revision_is_an_ordinary_cluster() {
    let mut group = pair(program(), &[]);
    kill(follow(&group, STANDBY, &[]));
    let file = group.scratch.path().join("backup");
    run(&group, STANDBY, &format!("snapshot save --format=quorate {}", file.display()));
    let flags = super::restore(&group, 2, &file);
    super::quorate(&flags.iter().map(String::as_str).chain(["--bump-revision=1000", "--mark-compacted"]).collect::<Vec<_>>());
    start(&mut group, 2, &[]);
    run(&group, 2, "put a 1");
}

fn assert_users_are_followed(source: PathBuf) {
    let group = pair(source, &[]);
    let command = follow(&group, STANDBY, &[ROOT]);
    enable_auth(&group);
    await_output(&group, STANDBY, "--user=deleted:old get /first");
    until("authentication is enabled", || (!attempt(&group, STANDBY, "get /first").status.success()).then_some(()));
    let withdrawals = [("deleted", "user delete deleted"), ("revoked", "user revoke-role revoked app"), ("rotated", "")];
    for (user, line) in withdrawals {
        match line {
            "" => change_password(&group, user),
            line => drop(run(&group, SOURCE, &format!("{ROOT} {line}"))),
        }
        run(&group, SOURCE, &format!("{ROOT} put /{user} private"));
        await_output(&group, STANDBY, &format!("{ROOT} get /{user}"));
        assert_fails(&group, STANDBY, &format!("--user={user}:old get /{user}"), "etcdserver:");
    }
    kill(command);
    finish(&group, STANDBY, &[ROOT, "--abandon"]);
    assert_eq!(run(&group, STANDBY, "--user=rotated:new get /rotated"), "/rotated\nprivate\n");
}

#[test]
fn changes_of_users_arrive_before_later_keys() {
    assert_users_are_followed(program());
}

#[test]
#[ignore = "needs a real etcd"]
fn changes_of_etcd_s_users_arrive_before_later_keys() {
    [etcd("etcd"), old_etcd()].into_iter().for_each(assert_users_are_followed);
}

#[test]
fn change_of_the_migration_s_own_password_blocks_a_takeover_until_it_is_copied() {
    let group = pair(program(), &[]);
    enable_auth(&group);
    let mut command = follow(&group, STANDBY, &[ROOT]);
    change_password(&group, "root");
    assert!(!command.wait().expect("it ends").success());
    let with = |flags: &[&str]| migrate(&group, &[SOURCE], &[STANDBY], flags);
    refused(with(&[ROOT, "--abandon"]), "the source's users changed");
    refused(with(&["--user=root:new"]), "give --dest-user");
    refused(with(&["--user=root:new", "--dest-user=root:pw"]), "has the source's new users");
    finish(&group, STANDBY, &["--user=root:new", "--abandon"]);
    assert_fails(&group, STANDBY, &format!("{ROOT} get /first"), "authentication failed");
}

#[test]
fn destination_with_a_root_password_is_not_opened_by_an_open_source() {
    let mut group = pair(program(), &[]);
    group.members[2].env("ETCD_ROOT_PASSWORD", "pw");
    start(&mut group, 2, &[]);
    refused(migrate(&group, &[SOURCE], &[2], &["--dest-user=root:pw", "--cutover"]), "without a root password");
    assert_fails(&group, 2, "get /first", "user name is empty");
}

#[test]
#[ignore = "needs a real etcd"]
fn v2_keys_stop_the_start_and_the_cutover() {
    let group = pair(old_etcd(), &["--enable-v2"]);
    let mut command = migrate(&group, &[SOURCE], &[STANDBY], &["--failover"]);
    put_v2(&group, SOURCE, "/_hidden");
    refused(migrate(&group, &[SOURCE], &[STANDBY], &[]), "--enable-v2");
    kill(follow(&group, STANDBY, &["--discard-v2-keys"]));
    put_v2(&group, SOURCE, "/late/_hidden");
    // A failover skips the checks at the start, so only the hand-over finds the key.
    let stderr = String::from_utf8_lossy(&command.output().expect("quoratectl runs").stderr).into_owned();
    assert!(stderr.contains("--discard-v2-keys") && stderr.contains("accepts writes again"), "{stderr}");
    refused(migrate(&group, &[SOURCE], &[STANDBY], &[]), "\"/late\"");
    refused(migrate(&group, &[SOURCE], &[STANDBY], &["--check"]), "cannot start");
    let into_dir = format!("migrate --to-data-dir {}", group.dir(2).display());
    assert_fails(&group, SOURCE, &into_dir, "--discard-v2-keys");
    moved(&finish(&group, STANDBY, &["--cutover", "--discard-v2-keys"]));
}
