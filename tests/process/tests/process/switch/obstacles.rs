//! Settings and crashes that must not leave a member without a program that can serve.

use harness::{initial_cluster, quorate};
use process_tests::switch::{ETCD, FIRST_FENCE, QUORATE, Supervised, assert_rejected, eventually, finish};
use process_tests::text;
use quorate_proto::etcdserverpb::AlarmType;
use std::process::Command;
use std::time::Duration;

/// A supervisor notices a fence within a small part of this time.
const OBSERVATION: Duration = Duration::from_secs(2);

/// Asserts that the only member keeps its etcd process under a fence, and serves after `alarm disarm`.
fn assert_fence_is_ignored(cluster: &Supervised, etcd: Option<u32>) {
    // The request also makes etcd's WAL record the fence as committed.
    assert_eq!(cluster.query(0, &["alarm", "list"])["alarms"][0]["memberID"], FIRST_FENCE);
    std::thread::sleep(OBSERVATION);
    assert_eq!(cluster.members[0].etcd_child(), etcd);
    cluster.quoratectl(&["alarm", "disarm"]).unwrap();
    cluster.assert_serves(ETCD);
}

#[test]
#[ignore = "needs etcd"]
fn member_with_force_new_cluster_is_rejected_and_ignores_a_fence() {
    let mut cluster = Supervised::new(1).start();
    cluster.members[0].args(["--force-new-cluster"]);
    cluster.restart(0);
    cluster.assert_switch_rejected(QUORATE, "--force-new-cluster");
    let etcd = cluster.members[0].etcd_child();
    cluster.raise_alarm(FIRST_FENCE, AlarmType::Corrupt);
    assert_fence_is_ignored(&cluster, etcd);
}

#[test]
#[ignore = "needs etcd"]
fn etcd_3_5_with_v2_keys_switches_only_if_they_are_discarded() {
    let mut cluster = Supervised::with_etcd("ETCD_35_DIR", 1);
    cluster.members[0].env("ETCD_ENABLE_V2", "true");
    let mut cluster = cluster.start();
    let request = |cluster: &Supervised, method: &str, key: &str| {
        let url = format!("{}/v2/keys/{key}", cluster.members[0].client);
        finish(cluster.spawn(Command::new("curl").args(["-sSf", "--noproxy", "*", "-X", method, "-dvalue=v", &url]))).unwrap();
    };
    request(&cluster, "PUT", "dir/listed");
    cluster.assert_switch_rejected(QUORATE, "/dir/listed");
    request(&cluster, "DELETE", "dir/listed");
    // etcd does not list this key, so only the conversion and the next start find it.
    request(&cluster, "PUT", "_hidden");
    assert_rejected(cluster.quoratectl(&["switch"]), "/_hidden");
    cluster.restart(0);
    cluster.assert_switch_rejected(QUORATE, "--discard-v2-keys");
    cluster.members[0].env("QUORATE_DISCARD_V2_KEYS", "true");
    cluster.restart(0);
    cluster.switch(QUORATE);
}

#[test]
#[ignore = "needs etcd"]
fn etcd_runs_with_a_root_password_only_if_it_requires_authentication() {
    let mut cluster = Supervised::new(1).start();
    cluster.members[0].stop();
    assert_eq!(cluster.members[0].env("ETCD_ROOT_PASSWORD", "secret").start().wait().code(), Some(1));
    assert!(cluster.members[0].log().contains("cannot be applied"), "{}", cluster.members[0].log());

    cluster.members[0].environment.retain(|(name, _)| *name != "ETCD_ROOT_PASSWORD");
    cluster.members[0].start().assert_ready();
    for command in [&["user", "add", "root:secret"][..], &["user", "grant-role", "root", "root"], &["auth", "enable"]] {
        cluster.etcdctl(0, command).unwrap();
    }
    cluster.members[0].stop();
    cluster.members[0].env("ETCD_ROOT_PASSWORD", "secret").start().assert_ready();
}

#[test]
#[ignore = "needs etcd"]
fn member_that_follows_the_way_back_is_not_recovered_before_its_snapshot() {
    let mut cluster = Supervised::new(3).start();
    cluster.switch(QUORATE);
    cluster.members[2].stop();
    cluster.put(0);
    cluster.quoratectl(&["switch", "--to", ETCD]).unwrap();
    // The member exchanges its directory and is killed before etcd starts.
    let late = &mut cluster.members[2];
    late.env("QUORATE_FAILPOINT", "convert-after-exchange=kill:1").start().wait();
    assert_eq!(late.args(["--force-new-cluster"]).start().wait().code(), Some(4), "{}", late.log());
    assert!(late.log().contains("member.quorate"), "{}", late.log());
    late.environment.retain(|(name, _)| *name != "QUORATE_ETCD_PROGRAM");
    assert_eq!(late.start().wait().code(), Some(4), "{}", late.log());
    let kept = format!("kept in {}, ", late.dir.join("member.quorate").display());
    assert!(late.log().contains(&kept), "{}", late.log());
    let (dir, out) = (late.dir.clone(), cluster.scratch.path().join("export"));
    let export = Command::new(quorate()).args(["snapshot", "export", text(&dir), "--out", text(&out)]).output().unwrap();
    assert!(String::from_utf8_lossy(&export.stderr).contains("has not received its cluster's data"), "{export:?}");
}

#[test]
#[ignore = "needs etcd"]
fn fence_in_a_restored_snapshot_starts_no_switch() {
    let mut cluster = Supervised::new(1);
    cluster.members[0].program = cluster.etcd.clone();
    let mut cluster = cluster.start();
    cluster.raise_alarm(FIRST_FENCE, AlarmType::Corrupt);
    let snapshot = cluster.scratch.path().join("snapshot");
    cluster.etcdctl(0, &["snapshot", "save", text(&snapshot)]).unwrap();
    cluster.members[0].stop();
    cluster.restore(0, ETCD, &snapshot);
    cluster.members[0].program = quorate();
    cluster.members[0].start().assert_ready();
    assert_fence_is_ignored(&cluster, cluster.members[0].etcd_child());
    cluster.switch(QUORATE);
}

#[test]
#[ignore = "needs etcd"]
fn key_that_only_etcd_accepts_is_rejected() {
    let mut cluster = Supervised::new(1);
    let [cert, key] = ["crt", "key"].map(|name| text(&cluster.scratch.path().join(name)).to_owned());
    let args = ["req", "-x509", "-newkey", "rsa:1024", "-nodes", "-subj", "/CN=peer", "-keyout", &key, "-out", &cert];
    finish(cluster.spawn(Command::new("openssl").args(args))).unwrap();
    let member = cluster.members[0].args(["--peer-cert-file", &cert, "--peer-key-file", &key]);
    member.peer = member.peer.replace("http", "https");
    let cluster = cluster.start();
    cluster.assert_switch_rejected(QUORATE, "Quorate rejects its settings");
    cluster.assert_serves(ETCD);
}

#[test]
#[ignore = "needs etcd"]
fn variable_that_only_quorate_accepts_blocks_the_way_back() {
    let mut cluster = Supervised::new(1).start();
    cluster.switch(QUORATE);
    cluster.members[0].env("ETCD_QUOTA_BACKEND_BYTES", "4Gi");
    cluster.restart(0);
    cluster.assert_switch_rejected(ETCD, "rejects this member's settings");
    cluster.assert_serves(QUORATE);
}

#[test]
#[ignore = "needs etcd"]
fn config_file_switches_both_ways_unless_etcd_rejects_it() {
    let mut cluster = Supervised::new(1);
    let (file, member) = (cluster.scratch.path().join("etcd.yaml"), &cluster.members[0]);
    let (dir, client, peer) = (text(&member.dir), &member.client, &member.peer);
    let settings = format!(
        "name: m0\ndata-dir: {dir}\nlisten-client-urls: {client}\nadvertise-client-urls: {client}\n\
         listen-peer-urls: {peer}\ninitial-advertise-peer-urls: {peer}\ninitial-cluster: m0={peer}\n"
    );
    std::fs::write(&file, &settings).unwrap();
    cluster.members[0].args(["--config-file", text(&file)]);
    let mut cluster = cluster.start();
    for (header, indent) in [("", ""), ("", "  "), ("# etcd\n---\n", "")] {
        let restart_with = |cluster: &mut Supervised, quota: &str| {
            let lines: Vec<_> = settings.lines().chain([quota]).map(|line| format!("{indent}{line}\n")).collect();
            std::fs::write(&file, format!("{header}{}", lines.concat())).unwrap();
            cluster.restart(0);
        };
        cluster.switch(QUORATE);
        restart_with(&mut cluster, "quota-backend-bytes: 4Gi");
        cluster.assert_switch_rejected(ETCD, "rejects this member's settings");
        restart_with(&mut cluster, "quota-backend-bytes: 4294967296");
        cluster.switch(ETCD);
    }
}

#[test]
#[ignore = "needs etcd"]
fn conversion_that_kills_every_member_twice_cancels_the_switch() {
    let mut cluster = Supervised::new(3);
    cluster.members.iter_mut().for_each(|member| _ = member.env("QUORATE_FAILPOINT", "switch-converted=kill:1"));
    let mut cluster = cluster.start();
    let (mut command, mut deaths) = (cluster.spawn_quoratectl(&["switch"]), [0; 3]);
    eventually(|| {
        for (member, deaths) in cluster.members.iter_mut().zip(&mut deaths) {
            if member.exit_status().is_some() {
                command.kill();
                *deaths += 1;
                member.start();
            }
        }
        if cluster.members.iter().all(|member| member.log().contains("alarm disarm")) { Ok(()) } else { Err(deaths) }
    });
    assert_eq!(deaths.iter().max(), Some(&2));
    eventually(|| cluster.quoratectl(&["alarm", "disarm"]));
    cluster.assert_serves(ETCD);
}

#[test]
#[ignore = "needs etcd"]
fn empty_member_exits_while_its_peers_are_down_and_later_joins_as_quorate() {
    let mut cluster = Supervised::new(2);
    let list = initial_cluster(&cluster.members);
    let mut joiner = cluster.members.pop().unwrap();
    let mut cluster = cluster.start();
    cluster.switch(QUORATE);
    cluster.etcdctl(0, &["member", "add", &joiner.name, "--peer-urls", &joiner.peer]).unwrap();
    cluster.members[0].stop();
    joiner.initial_cluster = Some(list);
    assert_eq!(joiner.args(["--initial-cluster-state", "existing"]).start().wait().code(), Some(1), "{}", joiner.log());

    cluster.members[0].start();
    // The joiner exits until its peer listens, and a service manager would restart it.
    eventually(|| joiner.start().wait_ready());
    cluster.members.push(joiner);
    cluster.assert_serves(QUORATE);
}

/// The killed supervisor's etcd holds its files and ports a moment longer.
#[test]
#[ignore = "needs etcd"]
fn supervisor_that_restarts_at_once_after_sigkill_can_switch() {
    let mut cluster = Supervised::new(1).start();
    for _ in 0..8 {
        cluster.members[0].kill();
        cluster.members[0].start().assert_ready();
        cluster.quoratectl(&["switch", "--check"]).unwrap();
    }
    cluster.switch(QUORATE);
}
