//! Switches to Quorate and back, with each supported etcd release and cluster size.

use harness::{Member, Signal};
use process_tests::runtime;
use process_tests::switch::{ETCD, QUORATE, Supervised, assert_rejected, eventually, finish, wait_for_output};
use quorate_client::{Client, Config, Credentials, EtcdError};
use quorate_proto::etcdserverpb as pb;

/// kubeadm enables the initial corruption check with these flags.
const CORRUPTION_CHECK: &str = "--feature-gates=InitialCorruptCheck=true";
const CORRUPTION_CHECK_3_5: &str = "--experimental-initial-corrupt-check=true";

/// Starts `cluster` and switches to each of `programs`, while clientv3 watches a key and renews its lease.
fn switch_with_open_streams(cluster: Supervised, programs: &[&str]) -> Supervised {
    let mut cluster = cluster.start();
    cluster.assert_serves(ETCD);
    let lease = format!("{:x}", cluster.query(0, &["lease", "grant", "15"])["ID"].as_i64().unwrap());
    let keep_alive = cluster.spawn_etcdctl(0, &["lease", "keep-alive", &lease]);
    let put = |cluster: &Supervised, step: usize| {
        cluster.etcdctl(0, &["put", "key", &format!("step-{step}"), "--lease", &lease]).unwrap()
    };
    put(&cluster, 0);
    let watch = cluster.spawn_etcdctl(cluster.members.len() - 1, &["watch", "key", "--rev=1"]);
    wait_for_output(&watch, "step-0", 1);
    for (step, program) in (1..).zip(programs) {
        cluster.switch(program);
        let renewals = keep_alive.log().matches("keepalived").count();
        put(&cluster, step);
        wait_for_output(&watch, &format!("step-{step}"), 1);
        wait_for_output(&keep_alive, "keepalived", renewals + 1);
    }
    let events: Vec<String> = watch.log().lines().filter(|line| line.starts_with("step-")).map(String::from).collect();
    assert_eq!(events, (0..=programs.len()).map(|step| format!("step-{step}")).collect::<Vec<_>>());
    cluster
}

#[test]
#[ignore = "needs etcd"]
fn three_members_with_mutual_tls_switch_and_return() {
    switch_with_open_streams(Supervised::new(3).with_mutual_tls(&[CORRUPTION_CHECK]), &[QUORATE, ETCD]);
}

#[test]
#[ignore = "needs etcd"]
fn one_member_switches_repeatedly_and_keeps_the_newest_files_of_each_program() {
    let cluster = switch_with_open_streams(Supervised::new(1), &[QUORATE, ETCD, QUORATE]);
    let dir = &cluster.members[0].dir;
    // No switch has recorded this directory, so none removes it.
    std::fs::create_dir(dir.join("member.quorate.mine")).unwrap();
    let output = cluster.quoratectl(&["switch", "--to", ETCD]).unwrap();
    let mut names: Vec<_> = dir.read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["member", "member.etcd.2", "member.quorate.2", "member.quorate.mine"]);
    assert!(names[1..].iter().all(|name| output.contains(&format!("m0: keeps {} (", dir.join(name).display()))), "{output}");
}

#[test]
#[ignore = "needs etcd"]
fn truncated_copy_supersedes_no_older_one() {
    let mut cluster = Supervised::new(1).start();
    [QUORATE, ETCD, QUORATE].iter().for_each(|program| cluster.switch(program));
    let dir = cluster.members[0].dir.clone();
    std::fs::File::options().write(true).open(dir.join("member.etcd.2/snap/db")).unwrap().set_len(3 * 4096).unwrap();
    cluster.switch(ETCD);
    assert!(dir.join("member.quorate").exists());
}

#[test]
#[ignore = "needs etcd"]
fn five_members_switch_and_return() {
    switch_with_open_streams(Supervised::new(5).with_mutual_tls(&[CORRUPTION_CHECK]), &[QUORATE, ETCD]);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn etcd_3_6_switches_and_returns() {
    switch_with_open_streams(Supervised::with_etcd("ETCD_36_DIR", 3).with_mutual_tls(&[CORRUPTION_CHECK]), &[QUORATE, ETCD]);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn etcd_3_5_switches_and_the_way_back_is_rejected() {
    let cluster =
        switch_with_open_streams(Supervised::with_etcd("ETCD_35_DIR", 3).with_mutual_tls(&[CORRUPTION_CHECK_3_5]), &[QUORATE]);
    assert_rejected(cluster.quoratectl(&["switch", "--to", ETCD]), "3.6");
    cluster.assert_serves(QUORATE);
}

/// An etcd follower forwards renewals to its leader's peer port, and takes status 404 for an expiry.
#[test]
#[ignore = "needs etcd"]
fn lease_survives_a_renewal_at_a_follower_that_stops_after_its_leader() {
    let mut cluster = Supervised::new(3);
    // The follower must still know its leader when the renewal arrives.
    cluster.members[2].args(["--election-timeout=10000", "--initial-election-tick-advance=false"]);
    let cluster = cluster.start();
    let lease = format!("{:x}", cluster.query(0, &["lease", "grant", "60"])["ID"].as_i64().unwrap());
    // The two voters must agree on the names that were just published. A defragmentation commits them to the database.
    (0..2).for_each(|at| drop(cluster.etcdctl(at, &["defrag"]).unwrap()));
    // The follower's etcd keeps running while its supervisor is suspended.
    cluster.members[2].signal(Signal::STOP);
    let command = cluster.spawn_quoratectl(&["switch"]);
    wait_for_output(&command, "raised the fence", 1);
    eventually(|| cluster.members[..2].iter().find_map(Member::etcd_child).map_or(Ok(()), Err));
    let keep_alive = cluster.spawn_etcdctl(2, &["lease", "keep-alive", &lease, "--dial-timeout=60s"]);
    cluster.put(0);
    cluster.members[2].signal(Signal::CONT);
    finish(command).unwrap();
    wait_for_output(&keep_alive, &format!("{lease} "), 1);
    assert!(keep_alive.log().contains("keepalived") && !keep_alive.log().contains("expired"), "{}", keep_alive.log());
}

#[test]
#[ignore = "needs etcd"]
fn users_survive_and_an_old_token_is_rejected_in_both_directions() {
    let mut cluster = Supervised::new(3).start();
    let commands = [
        "user add root:secret",
        "user grant-role root root",
        "role add app",
        "role grant-permission app readwrite app",
        "user add app:secret",
        "user grant-role app app",
        "auth enable",
    ];
    for command in commands {
        cluster.etcdctl(0, &command.split(' ').collect::<Vec<_>>()).unwrap();
    }
    let (runtime, config) = (runtime(), Config::new([&cluster.members[0].client]));
    let put_with = |token: &str| {
        let config = Config { credentials: Some(Credentials::Token(token.into())), ..config.clone() };
        runtime.block_on(async { Client::new(config)?.put(pb::PutRequest { key: "app".into(), ..Default::default() }).await })
    };
    for program in [QUORATE, ETCD] {
        cluster.client_flags = vec!["--user=app:secret".into()];
        assert_rejected(cluster.quoratectl(&["switch", "--to", program]), "permission denied");
        let login = pb::AuthenticateRequest { name: "app".into(), password: "secret".into() };
        let token = runtime.block_on(async { Client::new(config.clone())?.authenticate(login).await }).unwrap().token;
        put_with(&token).unwrap();

        cluster.client_flags = vec!["--user=root:secret".into()];
        cluster.switch(program);
        // A request that hangs fails with the client's timeout instead.
        let error = put_with(&token).unwrap_err();
        assert_eq!(error.etcd(), Some(EtcdError::InvalidAuthToken), "{program}: {error}");
        cluster.client_flags = vec!["--user=app:secret".into()];
        cluster.etcdctl(1, &["put", "app", program]).unwrap();
        assert_rejected(cluster.etcdctl(1, &["put", "other", program]), "permission denied");
    }
}

#[test]
#[ignore = "needs etcd"]
fn cluster_that_began_as_quorate_switches_to_etcd() {
    let mut cluster = Supervised::new(3);
    cluster.members.iter_mut().for_each(|member| member.environment.clear());
    let mut cluster = cluster.start();
    let etcd = cluster.etcd.clone();
    for at in 0..3 {
        cluster.members[at].supervise(&etcd);
        cluster.restart(at);
    }
    cluster.assert_serves(QUORATE);
    cluster.switch(ETCD);
    cluster.switch(QUORATE);
}

#[test]
#[ignore = "needs etcd"]
fn two_commands_at_once_switch_once() {
    let cluster = Supervised::new(3).start();
    for (program, former) in [(QUORATE, ETCD), (ETCD, QUORATE)] {
        // The second command may reject the first one's fence.
        let results = [(); 2].map(|()| cluster.spawn_quoratectl(&["switch", "--to", program])).map(finish);
        assert!(results.iter().any(Result::is_ok), "{results:?}");
        cluster.assert_serves(program);
        let again = eventually(|| cluster.quoratectl(&["switch", "--to", program]));
        assert!(again.contains("already"), "{again}");
        assert!(cluster.members.iter().all(|member| !member.dir.join(format!("member.{former}.2")).exists()));
    }
}
