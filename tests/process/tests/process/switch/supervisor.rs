//! A supervised etcd behaves like plain etcd for systemd and the kubelet.

use harness::{Member, Signal, quorate};
use process_tests::switch::{ETCD, QUORATE, Supervised, eventually, wait_for_output};
use process_tests::text;
use rustix::process::{Pid, kill_process};
use std::os::unix::process::ExitStatusExt;
use std::process::Command;

/// Prints each datagram of a notification socket with the sender's process ID, which systemd checks.
const NOTIFY_LISTENER: &str = "
import socket, struct, sys
listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
listener.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
listener.bind(sys.argv[1])
listener.settimeout(300)
print('listening')
while True:
    data, control, _, _ = listener.recvmsg(4096, 64)
    for line in data.decode().split():
        print(line, 'from', struct.unpack('3i', control[0][2])[0], '.')
";

/// Restarts one member at a time, as plain etcd or under the supervisor. The state must not change.
fn roll(cluster: &mut Supervised, is_supervised: bool) {
    let etcd = cluster.etcd.clone();
    for at in 0..cluster.members.len() {
        let before = cluster.state(at);
        let member = &mut cluster.members[at];
        member.stop();
        member.program = if is_supervised { quorate() } else { etcd.clone() };
        member.start().assert_ready();
        assert_eq!(member.etcd_child().is_some(), is_supervised);
        assert_eq!(cluster.state(at), before);
        cluster.put(at);
    }
}

#[test]
#[ignore = "needs etcd"]
fn plain_etcd_can_replace_the_supervisor_before_the_switch_and_after_the_way_back() {
    let mut cluster = Supervised::new(3);
    let etcd = cluster.etcd.clone();
    cluster.members.iter_mut().for_each(|member| member.program = etcd.clone());
    let mut cluster = cluster.start();
    for is_supervised in [true, false, true] {
        roll(&mut cluster, is_supervised);
    }
    cluster.switch(QUORATE);
    cluster.switch(ETCD);
    roll(&mut cluster, false);
}

/// Returns a plain etcd member and a supervised member, both stopped.
fn plain_and_supervised() -> Supervised {
    let mut cluster = Supervised::new(2);
    cluster.members[0].program = cluster.etcd.clone();
    cluster
}

#[test]
#[ignore = "needs etcd"]
fn signals_end_the_supervisor_as_they_end_etcd() {
    let mut cluster = plain_and_supervised();
    for signal in [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT] {
        let end = |member: &mut Member| {
            member.start().assert_ready();
            // etcd installs its signal handler after it has begun to serve.
            wait_for_output(member.process(), "notifying init daemon", 1);
            member.signal(signal);
            (member.wait(), member.log().contains("received signal; shutting down"))
        };
        assert_eq!(end(&mut cluster.members[1]), end(&mut cluster.members[0]), "{signal:?}");
    }
}

#[test]
#[ignore = "needs etcd"]
fn bad_flag_gives_the_exit_status_of_etcd() {
    // etcd rejects --memory-limit. The supervisor rejects the other flags itself.
    let cases = [
        ("--no-such-flag", "no-such-flag"),
        ("--memory-limit=268435456", "flag provided but not defined: -memory-limit"),
        ("--heartbeat-interval=5000", "election-timeout"),
    ];
    for (flag, message) in cases {
        let mut cluster = plain_and_supervised();
        let [plain, supervised] = [0, 1].map(|at| cluster.members[at].args([flag]).start().wait());
        assert!(!plain.success(), "{flag}");
        assert_eq!(supervised, plain, "{flag}");
        assert!(cluster.members.iter().all(|member| member.log().contains(message)), "{flag}");
    }
}

#[test]
#[ignore = "needs etcd"]
fn etcd_and_its_supervisor_die_together() {
    let mut cluster = Supervised::new(1).start();
    let member = &mut cluster.members[0];
    let etcd = member.etcd_child().unwrap();
    member.kill();
    // An orphan remains a zombie if PID 1 does not reap it.
    eventually(|| match std::fs::read_to_string(format!("/proc/{etcd}/stat")) {
        Ok(stat) if !stat.contains(") Z ") => Err(stat),
        _ => Ok(()),
    });

    member.start().assert_ready();
    kill_process(Pid::from_raw(member.etcd_child().unwrap().cast_signed()).unwrap(), Signal::KILL).unwrap();
    assert_eq!(member.wait().signal(), Some(Signal::KILL.as_raw()));
}

#[test]
#[ignore = "needs etcd"]
fn readiness_comes_from_the_supervisors_pid_once_the_member_serves() {
    let mut cluster = Supervised::new(1);
    let socket = cluster.scratch.path().join("notify");
    let listener = cluster.spawn(Command::new("python3").args(["-uc", NOTIFY_LISTENER, text(&socket)]));
    wait_for_output(&listener, "listening", 1);
    cluster.members[0].env("NOTIFY_SOCKET", text(&socket));
    let mut ids = Vec::new();
    for next in [QUORATE, ETCD, QUORATE] {
        cluster.members[0].start();
        ids.push(format!("from {} .", cluster.members[0].process().id()));
        wait_for_output(&listener, &format!("READY=1 {}", ids[ids.len() - 1]), 1);
        cluster.etcdctl(0, &["put", "key", next]).unwrap();
        cluster.switch(next);
        // systemd would kill a service that reports STOPPING and then keeps running.
        assert!(!listener.log().contains(&format!("STOPPING=1 {}", ids[ids.len() - 1])), "{}", listener.log());
        let status = cluster.members[0].stop();
        assert!(status.success() || status.signal() == Some(Signal::TERM.as_raw()), "{status}");
    }
    let log = listener.log();
    assert!(log.lines().skip(1).all(|line| ids.iter().any(|id| line.ends_with(id))), "{log}");
}
