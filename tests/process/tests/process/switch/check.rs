//! The checks that precede a switch.

use std::process::Command;

use harness::{Member, Port, Signal, program};
use process_tests::runtime;
use process_tests::switch::{ETCD, QUORATE, Supervised, assert_rejected, eventually, finish, wait_for_output};
use quorate_client::{Config, page};
use quorate_proto::etcdserverpb::AlarmType;

#[test]
#[ignore = "needs etcd"]
fn check_changes_nothing() {
    let mut cluster = Supervised::new(3).start();
    let observe = |cluster: &Supervised| {
        let files = |member: &Member| [".", "member"].map(|name| member.dir.join(name).read_dir().unwrap().count());
        (cluster.state(0), cluster.members.iter().map(|member| (member.etcd_child(), files(member))).collect::<Vec<_>>())
    };
    for (program, former) in [(QUORATE, ETCD), (ETCD, QUORATE)] {
        let before = observe(&cluster);
        let output = cluster.quoratectl(&["switch", "--to", program, "--check"]).unwrap();
        assert!(
            output.contains("estimated pause: ") && cluster.members.iter().all(|member| output.contains(&member.name)),
            "{output}"
        );
        assert_eq!(observe(&cluster), before);
        cluster.assert_serves(former);
        cluster.switch(program);
    }
}

#[test]
#[ignore = "needs etcd"]
fn unsupervised_member_is_rejected_in_both_directions() {
    let mut cluster = Supervised::new(3).start();
    let etcd = cluster.etcd.clone();
    for (program, former) in [(QUORATE, ETCD), (ETCD, QUORATE)] {
        let member = &mut cluster.members[1];
        member.environment.clear();
        if former == ETCD {
            member.program = etcd.clone();
        }
        cluster.restart(1);
        cluster.assert_switch_rejected(program, "QUORATE_ETCD_PROGRAM");
        cluster.members[1].supervise(&etcd).program = harness::quorate();
        cluster.restart(1);
        cluster.assert_serves(former);
        cluster.switch(program);
    }
}

#[test]
#[ignore = "needs etcd"]
fn learner_and_alarm_are_rejected_in_both_directions() {
    let mut cluster = Supervised::new(3).start();
    let learner = Port::free();
    for (program, former) in [(QUORATE, ETCD), (ETCD, QUORATE)] {
        let added = cluster.query(0, &["member", "add", "new", "--learner", "--peer-urls", &learner.url()]);
        cluster.assert_switch_rejected(program, "learner");
        eventually(|| cluster.etcdctl(0, &["member", "remove", &format!("{:x}", added["member"]["ID"].as_u64().unwrap())]));

        cluster.raise_alarm(added["header"]["member_id"].as_u64().unwrap(), AlarmType::Nospace);
        cluster.assert_switch_rejected(program, "alarm");
        cluster.quoratectl(&["alarm", "disarm"]).unwrap();
        cluster.assert_serves(former);
        cluster.switch(program);
    }
}

#[test]
#[ignore = "needs etcd"]
fn two_members_down_are_rejected_although_five_members_have_a_majority() {
    let mut cluster = Supervised::new(5).start();
    cluster.members[3..].iter_mut().for_each(|member| _ = member.stop());
    cluster.put(0);
    cluster.assert_switch_rejected(QUORATE, "2 of 5 members do not respond");
    cluster.members[3..].iter_mut().for_each(|member| _ = member.start());
    cluster.assert_serves(ETCD);
}

#[test]
#[ignore = "needs etcd"]
fn shared_client_url_counts_only_for_the_member_that_responds_there() {
    let mut cluster = Supervised::new(3);
    let shared = cluster.members[0].client.clone();
    cluster.members.iter_mut().for_each(|member| member.client_advertised = Some(shared.clone()));
    let cluster = cluster.start();
    for target in [QUORATE, ETCD] {
        let run = |args: &str| {
            let mut command = Command::new(program("quoratectl", "QUORATECTL_BIN"));
            finish(cluster.spawn(command.env_clear().args(["--endpoints", &shared]).args(args.split(' '))))
        };
        assert_rejected(run(&format!("switch --to {target}")), "leads to the member");
        for command in ["endpoint health", "endpoint status", "endpoint hashkv", "defrag", "top --count=1"] {
            assert_rejected(run(&format!("{command} --cluster")), "responds there");
        }
        // These endpoints include each member's own address.
        cluster.quoratectl(&["switch", "--to", target]).unwrap();
        cluster.assert_serves(target);
    }
}

#[test]
#[ignore = "needs etcd"]
fn check_names_short_leases_and_the_way_back() {
    let cluster = Supervised::new(1).start();
    let [long, short] =
        ["600", "3"].map(|ttl| format!("{:016x}", cluster.query(0, &["lease", "grant", ttl])["ID"].as_i64().unwrap()));
    let _keep_alive = cluster.spawn_etcdctl(0, &["lease", "keep-alive", &short]);
    let output = cluster.quoratectl(&["switch", "--check"]).unwrap();
    assert!(output.contains(&format!("{short} (3 s)")) && !output.contains(&long) && output.contains("way back: `"), "{output}");
}

#[test]
#[ignore = "needs etcd"]
fn liveness_probes_pass_during_a_switch_and_readiness_probes_fail() {
    let mut cluster = Supervised::new(3).start();
    // Without these supervisors, the first member waits for a majority.
    cluster.members[1..].iter().for_each(|member| member.signal(Signal::STOP));
    let command = cluster.spawn_quoratectl(&["switch"]);
    wait_for_output(cluster.members[0].process(), "stopped serving", 1);
    let url = &cluster.members[0].client;
    let probe = |path| runtime().block_on(page(&Config::new([url]), url, path));
    eventually(|| probe("/livez"));
    probe("/health?exclude=NOSPACE&serializable=true").unwrap();
    assert!(probe("/readyz").is_err() && probe("/health").is_err() && probe("/health?serializable=false").is_err());
    cluster.members[1..].iter().for_each(|member| member.signal(Signal::CONT));
    finish(command).unwrap();
}

#[test]
#[ignore = "needs etcd"]
fn client_ca_whose_certificates_quorate_rejects_prevents_the_switch() {
    let mut cluster = Supervised::new(1).with_mutual_tls(&["--trusted-ca-file=both.crt"]);
    let script = "openssl req -x509 -newkey rsa:1024 -nodes -keyout old.key -subj /CN=old | cat - ca.crt >both.crt";
    finish(cluster.spawn(Command::new("sh").current_dir(&cluster.scratch).args(["-c", script]))).unwrap();
    cluster.members[0].working_dir = Some(cluster.scratch.path().into());
    cluster.start().assert_switch_rejected(QUORATE, "CN=old has an RSA key below 2048 bits");
}
