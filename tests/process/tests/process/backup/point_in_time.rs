//! Restores to a time with the real server and agents, through the commands for a plain host.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::Member;
use jiff::Timestamp;
use process_tests::backup::{Bucket, Follower, Place, Server, loopback, operator, server};
use quorate_client::proto::etcdserverpb as pb;
use serde_json::Value;

const DIRECTORY: &str = "ns/kv/uid/";

/// Runs `quorate-operator backups`, and returns its JSON output or its error.
fn backups(place: &Place, arguments: &[&str]) -> Result<Value, String> {
    let output = Command::new(operator())
        .envs(place.environment.clone())
        .arg("backups")
        .args(arguments)
        .args(&place.flags)
        .arg("-ojson")
        .output()
        .unwrap();
    match output.status.success() {
        true => Ok(serde_json::from_slice(&output.stdout).unwrap()),
        false => Err(String::from_utf8_lossy(&output.stderr).into()),
    }
}

fn restore(place: &Place, time: Timestamp, data_dir: &Path) -> Result<Value, String> {
    backups(place, &["restore", "ns/kv", &format!("--time={time}"), "--data-dir", data_dir.to_str().unwrap()])
}

/// Asserts that a restore to `time` fails without a trace unless the loss is accepted. Returns the shortfall.
fn restore_with_loss(place: &Place, time: Timestamp, data_dir: &Path) -> String {
    let error = restore(place, time, data_dir).unwrap_err();
    assert!(error.contains("--accept-data-loss") && !data_dir.exists(), "{error}");
    let time = format!("--time={time}");
    let result = backups(place, &["restore", "ns/kv", &time, "--accept-data-loss", "--data-dir", data_dir.to_str().unwrap()]);
    result.unwrap()["plan"]["shortfall"].as_str().unwrap().into()
}

pub(super) fn back_up(place: &Place, source: &Server, name: &str) {
    place.run("backup", &[format!("--object={DIRECTORY}{name}.snapshot"), format!("--endpoint={}", source.endpoint)]).unwrap();
}

/// Runs the incremental agent until it has stored everything up to now.
pub(super) async fn catch_up(place: &Place, source: &Server, dir: &Path) {
    let (now, agent) = (Timestamp::now(), Follower::start(place, DIRECTORY, &[&source.endpoint], &dir.join("agent.log")));
    agent.until(|page| page["coveredMs"].as_i64() > Some(now.as_millisecond())).await;
    agent.stop();
}

/// Returns a time that is further from the previous write than the resolution of restores.
pub(super) async fn quiet_moment() -> Timestamp {
    tokio::time::sleep(Duration::from_millis(260)).await;
    let now = Timestamp::now();
    tokio::time::sleep(Duration::from_millis(5)).await;
    now
}

#[tokio::test(flavor = "multi_thread")]
async fn time_selects_the_state_across_an_agent_outage_a_restart_and_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    restore_to_times(&Place::folder(&dir.path().join("store")), dir.path()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs S3_SERVER, which tests/harness/s3/build.sh builds"]
async fn time_selects_the_state_in_an_s3_bucket() {
    let dir = tempfile::tempdir().unwrap();
    let bucket = Bucket::s3(dir.path()).await;
    restore_to_times(&bucket.place, dir.path()).await;
}

async fn restore_to_times(store: &Place, dir: &Path) {
    std::fs::write(dir.join("backup.key"), format!("\u{feff}{}\r\n", "ab".repeat(32))).unwrap();
    let (place, mut source) = (store.sealed(&dir.join("backup.key")), Server::start(&dir.join("first")).await);
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "1");
    let lease = source.client.lease_grant(pb::LeaseGrantRequest { ttl: 5000, id: 0 }).await.unwrap().id;
    source.client.put(pb::PutRequest { key: "leased".into(), lease, ..Default::default() }).await.unwrap();
    let mut states = Vec::new();
    for round in 0..3 {
        // The backlog spans several files, and each value fills a page.
        for index in 0..3 {
            source.put("large", &format!("{round}{index}").repeat(600_000)).await;
        }
        states.push((quiet_moment().await, source.all(0).await));
        drop(source);
        source = Server::start(&dir.join("first")).await;
    }
    let last_served = source.put("large", "accident").await;
    catch_up(&place, &source, dir).await;
    drop(source);

    let gap = quiet_moment().await;
    assert!(restore_with_loss(&place, gap, &dir.join("late")).contains("the backups end at"));
    restore(&place, states[0].0, &dir.join("second")).unwrap();
    let source = Server::start(&dir.join("second")).await;
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "2");
    let last_served = last_served.max(source.put("large", "second history").await);
    states.push((quiet_moment().await, source.all(0).await));
    catch_up(&place, &source, dir).await;

    for (index, (time, expected)) in states.into_iter().enumerate() {
        let result = restore(&place, time, &dir.join(index.to_string())).unwrap();
        let restored = Server::start(&dir.join(index.to_string())).await;
        assert!(restored.all(0).await == expected && result["plan"]["shortfall"].is_null(), "{index}: {result}");
        assert_eq!(
            restored.client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id: lease, keys: false }).await.unwrap().granted_ttl,
            5000
        );
        assert!(restored.put("a", "").await > last_served + 1_000_000);
    }
    assert!(restore(&place, gap, &dir.join("gap")).unwrap_err().contains("nearest restorable points") && !dir.join("gap").exists());
    assert!(restore(&place, gap, &dir.join("second")).unwrap_err().contains("is not empty"));
    let catalog = backups(&place, &["list"]).unwrap();
    let windows = catalog["histories"].as_array().unwrap().iter().map(|history| history["windows"].as_array().unwrap().len());
    assert_eq!(windows.collect::<Vec<_>>(), [1, 1], "{catalog}");
    assert_eq!(backups(&place, &["verify", "ns/kv"]).unwrap()["keys"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_into_an_agent_outage_reports_that_roles_may_be_missing() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "1");
    source.client.role_add(pb::AuthRoleAddRequest { name: "reader".into() }).await.unwrap();
    let in_outage = quiet_moment().await;
    source.put("a", "1").await;
    let after_last_write = quiet_moment().await;
    catch_up(&place, &source, dir).await;
    assert!(restore_with_loss(&place, in_outage, &dir.join("early")).contains("users and roles"));
    assert_eq!(restore(&place, after_last_write, &dir.join("late")).unwrap()["plan"]["shortfall"], Value::Null);
    let restored = Server::start(&dir.join("late")).await;
    assert_eq!(restored.client.role_list(pb::AuthRoleListRequest {}).await.unwrap().roles, ["reader"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn full_backup_keeps_its_roles_despite_older_files_of_the_same_revision() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    source.client.role_add(pb::AuthRoleAddRequest { name: "old".into() }).await.unwrap();
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "1");
    source.client.role_delete(pb::AuthRoleDeleteRequest { role: "old".into() }).await.unwrap();
    let between = quiet_moment().await;
    source.client.role_add(pb::AuthRoleAddRequest { name: "new".into() }).await.unwrap();
    back_up(&place, &source, "2");
    assert!(restore_with_loss(&place, between, &dir.join("early")).contains("users and roles"));
    restore_with_loss(&place, quiet_moment().await, &dir.join("late"));
    let restored = Server::start(&dir.join("late")).await;
    assert_eq!(restored.client.role_list(pb::AuthRoleListRequest {}).await.unwrap().roles, ["new"]);
}

/// Runs `quorate` in `dir`. Returns its exit code and its standard error.
fn quorate(dir: &Path, line: &str) -> (Option<i32>, String) {
    let output = Command::new(server()).args(line.split(' ')).current_dir(dir).output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_rejects_an_unknown_ttl_a_late_time_and_a_lost_file() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "1");
    let lease = source.client.lease_grant(pb::LeaseGrantRequest { ttl: 3600, id: 0 }).await.unwrap().id;
    let put = source.client.put(pb::PutRequest { key: "leased".into(), lease, ..Default::default() }).await.unwrap();
    let leased = put.header.unwrap().revision;
    source.client.lease_revoke(pb::LeaseRevokeRequest { id: lease }).await.unwrap();
    catch_up(&place, &source, dir).await;
    let files: Vec<_> = place.objects().await.into_iter().filter(|name| name.ends_with(".segment")).collect();
    let loose = format!("store/{DIRECTORY}1.snapshot --incremental store/{}", files[0].rsplit_once('/').unwrap().0);

    let rejects = |line: String, why: &str| {
        let (code, error) = quorate(dir, &line);
        assert!(code == Some(10) && error.contains(why) && !dir.join("out").exists(), "{line}: {code:?} {error}");
    };
    let late = "time=2100-01-01T00:00:00Z".to_string();
    for (target, why) in [(format!("revision={leased}"), "lack the TTL"), (late, "the backups end at")] {
        rejects(format!("backups restore ./store/ns/kv --data-dir out --{target}"), why);
        rejects(format!("backups verify ./store/ns/kv --{target}"), why);
        rejects(format!("snapshot restore {loose} --data-dir out --to-{target}"), why);
        rejects(format!("snapshot export {loose} --out out --to-{target}"), why);
        let plan = place.run("preflight", &["--object=ns/kv/".into(), format!("--{target}")]).unwrap()["plan"].take();
        assert!(plan["shortfall"].as_str().unwrap().contains(why), "{plan}");
    }
    let (code, warning) =
        quorate(dir, &format!("snapshot restore {loose} --data-dir ok --to-revision={leased} --accept-data-loss"));
    assert!(code == Some(0) && warning.contains("lack the TTL"), "{warning}");

    rejects("backups verify ./store/ns/kv --max-age 1ms --accept-data-loss".into(), "the backups are stale");
    assert_eq!(quorate(dir, "backups verify ./store/ns/kv --max-age 1h").0, Some(0));
    std::fs::remove_file(dir.join("store").join(files.last().unwrap())).unwrap();
    rejects("backups restore ./store/ns/kv --data-dir out".into(), "is missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn member_that_was_restored_alone_does_not_start_as_one_of_three() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    back_up(&Place::folder(&dir.join("store")), &Server::start(&dir.join("source")).await, "1");
    assert_eq!(quorate(dir, "backups restore ./store/ns/kv --data-dir restored").0, Some(0));
    let [a, b, c, client] = [(); 4].map(|()| loopback());
    let start = |flags: String| {
        let listen = format!("--listen-peer-urls={a} --listen-client-urls={client} --advertise-client-urls={client}");
        let mut member = Command::new("timeout");
        member.arg("10").arg(server()).args(format!("--data-dir=restored --name=a {listen} {flags}").split(' '));
        let output = member.current_dir(dir).output().unwrap();
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    for (flags, remedy) in [
        (format!("--initial-advertise-peer-urls={a} --initial-cluster=a={a},b={b},c={c}"), "lists only itself".into()),
        (format!("--initial-advertise-peer-urls={a}"), format!("with --initial-advertise-peer-urls {a}")),
    ] {
        let (code, error) = start(flags);
        assert!(code == Some(1) && error.contains("cluster of one") && error.contains(&remedy), "{code:?} {error}");
    }
    // The packaged configuration advertises this URL. The member only listens on its own ports.
    let mut member = Member::new(server(), "a");
    (member.dir, member.peer_advertised) = (dir.join("restored"), Some("http://127.0.0.1:2380".into()));
    member.start().assert_ready();
    assert!(!dir.join("restored/member/restored-alone").exists(), "a member that has started may ignore the flags");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_or_killed_restore_leaves_nothing_that_stops_the_next_one() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "1");
    source.put("a", "1").await;
    back_up(&place, &source, "2");
    catch_up(&place, &source, dir).await;
    // Each restore also falls back from this backup.
    let newest = format!("{DIRECTORY}2.snapshot");
    place.write(&newest, &place.read(&newest).await[..100]).await;
    for (name, wal) in [("a", ""), ("b", " --wal-dir b-wal"), ("c", " --wal-dir c/wal")] {
        let line = format!("backups restore ./store/ns/kv --time 2100-01-01T00:00:00Z --data-dir {name}{wal}");
        assert_eq!(quorate(dir, &line).0, Some(10));
        let line = format!("{line} --accept-data-loss");
        for failpoint in ["found-log=kill:1", "found-before-rename=kill:1"] {
            let output = Command::new(server()).args(line.split(' ')).env("QUORATE_FAILPOINT", failpoint).current_dir(dir).output();
            assert_eq!(output.as_ref().unwrap().status.code(), None, "{output:?}");
        }
        assert!(dir.join(name).join("member.new/backup-location").exists());
        let (code, error) = quorate(dir, &line);
        assert!(code == Some(0) && dir.join(name).join("member/backup-location").exists(), "{line}: {error}");
    }
    let (code, error) = quorate(dir, "backups restore ./store/ns/kv --data-dir d --wal-dir b-wal");
    assert!(code != Some(0) && error.contains("belongs to cluster"), "the WAL of a restored member stays: {error}");
    let mut member = Member::new(server(), "default");
    (member.dir, member.peer_advertised) = (dir.join("b"), Some("http://localhost:2380".into()));
    member.flags.push(format!("--wal-dir={}", dir.join("b-wal").display()));
    member.start().assert_ready();
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_that_is_stopped_reports_success_exactly_if_it_has_created_the_member() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    back_up(&Place::folder(&dir.join("store")), &Server::start(&dir.join("source")).await, "1");
    for (name, sign) in [("early", "member.new"), ("late", "member.new/restored-alone")] {
        let mut restore = Command::new(server());
        let mut restore =
            restore.args(["backups", "restore", "./store/ns/kv", "--data-dir", name]).current_dir(dir).spawn().unwrap();
        while ![sign, "member"].iter().any(|file| dir.join(name).join(file).exists()) {
            assert!(restore.try_wait().unwrap().is_none_or(|status| status.success()));
        }
        Command::new("kill").arg(restore.id().to_string()).status().unwrap();
        assert_eq!(restore.wait().unwrap().success(), dir.join(name).join("member/backup-location").exists(), "{name}");
        assert_eq!(dir.join(name).join("member/backup-location").exists(), dir.join(name).exists(), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_period_without_an_agent_is_exact_if_users_and_roles_are_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    source.client.role_add(pb::AuthRoleAddRequest { name: "reader".into() }).await.unwrap();
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "1");
    let before_reconnection = quiet_moment().await;
    source.put("a", "1").await;
    catch_up(&place, &source, dir).await;
    let before_full_backup = quiet_moment().await;
    source.client.lease_grant(pb::LeaseGrantRequest { ttl: 5000, id: 0 }).await.unwrap();
    back_up(&place, &source, "2");
    let before_change = quiet_moment().await;
    source.client.role_add(pb::AuthRoleAddRequest { name: "writer".into() }).await.unwrap();
    back_up(&place, &source, "3");
    for (time, is_exact) in [(before_reconnection, true), (before_full_backup, true), (before_change, false)] {
        let plan = place.run("preflight", &["--object=ns/kv/".into(), format!("--time={time}")]).unwrap()["plan"].take();
        let result = restore(&place, time, &dir.join(time.to_string()));
        assert_eq!((plan["shortfall"].is_null(), result.is_ok()), (is_exact, is_exact), "{plan} {result:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_incremental_file_counts_as_missing_unless_only_its_key_is() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    catch_up(&place, &source, dir).await;
    back_up(&place, &source, "1");
    let mut revisions = Vec::new();
    for value in ["1", "2", "3"] {
        revisions.push(source.put("a", value).await);
        catch_up(&place, &source, dir).await;
    }
    let files: Vec<_> = place.objects().await.into_iter().filter(|name| name.ends_with(".segment")).collect();
    let [.., middle, last] = &files[..] else { panic!("{files:?}") };
    let (intact, loose) = (place.read(last).await, last.rsplit_once('/').unwrap().0);
    let loose = format!("snapshot restore store/{DIRECTORY}1.snapshot --incremental store/{loose}");
    let expect = |line: &str, expected: i32, text: &str| {
        let (code, error) = quorate(dir, &format!("{line} --data-dir out"));
        assert!(code == Some(expected) && error.contains(text), "{line}: {code:?} {error}");
        let _ = std::fs::remove_dir_all(dir.join("out"));
    };
    place.write(last, "").await;
    for command in ["backups restore ./store/ns/kv", &loose] {
        expect(command, 10, "--accept-data-loss");
        expect(&format!("{command} --accept-data-loss"), 0, "is not a file of deltas");
    }
    expect(&format!("backups restore ./store/ns/kv --revision {}", revisions[1]), 0, "");
    assert_eq!(quorate(dir, "backups verify ./store/ns/kv --accept-data-loss").0, Some(10));
    place.write(last, intact).await;
    place.write(middle, "").await;
    expect("backups restore ./store/ns/kv", 10, &format!("revision {} can be restored", revisions[0]));

    std::fs::write(dir.join("key"), "ab".repeat(32)).unwrap();
    back_up(&place, &source, "2");
    source.put("a", "4").await;
    catch_up(&place.sealed(&dir.join("key")), &source, dir).await;
    expect("backups restore ./store/ns/kv --accept-data-loss", 10, "is encrypted with key");

    std::fs::create_dir(dir.join("empty")).unwrap();
    let empty = format!("snapshot restore store/{DIRECTORY}1.snapshot --incremental empty");
    expect(&empty, 10, "no incremental file");
    expect(&format!("{empty} --accept-data-loss"), 0, "no incremental file");
}

#[tokio::test(flavor = "multi_thread")]
async fn history_after_a_plain_snapshot_restore_is_exact_but_an_empty_one_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (place, source) = (Place::folder(&dir.join("store")), Server::start(&dir.join("source")).await);
    source.put("a", "1").await;
    back_up(&place, &source, "1");
    source.put("a", "2").await;
    back_up(&place, &source, "2");
    drop(source);
    assert_eq!(quorate(dir, &format!("snapshot restore store/{DIRECTORY}1.snapshot --data-dir plain")).0, Some(0));
    back_up(&place, &Server::start(&dir.join("plain")).await, "3");
    assert_eq!(backups(&place, &["verify", "ns/kv"]).unwrap()["plan"]["backup"], format!("{DIRECTORY}3.snapshot"));
    back_up(&place, &Server::start(&dir.join("empty")).await, "4");
    let error = backups(&place, &["verify", "ns/kv"]).unwrap_err();
    assert!(["may have started empty", "4.snapshot", "2.snapshot"].iter().all(|text| error.contains(text)), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_executes_the_preflights_plan_despite_newer_backups() {
    let dir = tempfile::tempdir().unwrap();
    let (place, source) = (Place::folder(&dir.path().join("store")), Server::start(&dir.path().join("source")).await);
    catch_up(&place, &source, dir.path()).await;
    back_up(&place, &source, "1");
    let good = source.put("state", "good").await;
    catch_up(&place, &source, dir.path()).await;
    let plan = place.run("preflight", &["--object=ns/kv/".into()]).unwrap()["plan"].take();
    source.put("state", "damaged").await;
    catch_up(&place, &source, dir.path()).await;
    back_up(&place, &source, "2");

    let data_dir = dir.path().join("restored");
    let mut arguments = ["--object=ns/kv/", "--name=one", "--peer-url=http://127.0.0.1:1", "--token=t"].map(String::from).to_vec();
    arguments.extend([
        format!("--plan={plan}"),
        format!("--data-dir={}", data_dir.display()),
        format!("--server={}", server().display()),
    ]);
    assert_eq!(place.run("restore", &arguments).unwrap()["revision"], good);
    assert_eq!(Server::start(&data_dir).await.all(0).await, source.all(good).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn newest_state_is_rejected_if_it_is_a_safety_backup_or_its_key_is_missing() {
    let dir = tempfile::tempdir().unwrap();
    let (place, source) = (Place::folder(&dir.path().join("store")), Server::start(&dir.path().join("source")).await);
    std::fs::write(dir.path().join("key"), "ab".repeat(32)).unwrap();
    back_up(&place, &source, "1");
    let safety = Place { flags: [place.flags.clone(), vec!["--safety".into()]].concat(), ..place.clone() };
    for (name, writer, expected) in
        [("2", place.sealed(&dir.path().join("key")), "is encrypted with key"), ("3", safety, "about to replace")]
    {
        source.put("a", name).await;
        back_up(&writer, &source, name);
        let error = place.run("preflight", &["--object=ns/kv/".into(), "--allow-empty".into()]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_with_authentication_enabled_can_be_verified() {
    let dir = tempfile::tempdir().unwrap();
    let (place, source) = (Place::folder(&dir.path().join("store")), Server::start(&dir.path().join("source")).await);
    source.put("a", "1").await;
    let ctl = |arguments: &str| {
        let mut command = Command::new(server().with_file_name("quoratectl"));
        let output =
            command.args(["--endpoints", &source.endpoint]).args(arguments.split(' ')).current_dir(dir.path()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    // The agent has no password, so its snapshot is replaced by one of the same keys with authentication on.
    back_up(&place, &source, "1");
    let save = "--user root:secret snapshot save --format=quorate auth.snapshot";
    ["user add root:secret", "role add root", "user grant-role root root", "auth enable", save].into_iter().for_each(ctl);
    let name = format!("{DIRECTORY}1.snapshot");
    let mut manifest: Value = serde_json::from_slice(&place.read(&format!("{name}.json")).await).unwrap();
    manifest["sha256"] = "".into();
    place.write(&format!("{name}.json"), manifest.to_string()).await;
    place.write(&name, std::fs::read(dir.path().join("auth.snapshot")).unwrap()).await;
    assert_eq!(backups(&place, &["verify", &name]).unwrap()["keys"], 1);
}
