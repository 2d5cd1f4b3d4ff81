//! A member that comes back while the others are gone: what it has can be read and saved, how old that may be is said, what needs a
//! quorum is refused at once, and it serves everything again as soon as there is a leader.

use process_tests::cluster::{Cluster, Writer, offline, small_cluster, until, written};
use process_tests::crash::server::program;
use process_tests::runtime;
use quorate_proto::etcdserverpb as pb;
use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio_stream::StreamExt;
use tonic::Code;

async fn status(endpoint: &str) -> Option<pb::StatusResponse> {
    let mut client = pb::maintenance_client::MaintenanceClient::connect(endpoint.to_string()).await.ok()?;
    client.status(pb::StatusRequest::default()).await.ok().map(tonic::Response::into_inner)
}

/// What the errors of a member without a leader say: for how many seconds and since when nothing changed, and the rest.
fn age(status: &pb::StatusResponse) -> (u64, &str, &str) {
    let [no_leader, age] = &status.errors[..] else { panic!("{:?}", status.errors) };
    assert_eq!((status.leader, no_leader.as_str()), (0, "etcdserver: no leader"));
    let read = || {
        let (change, rest) = age.strip_prefix("last change ")?.split_once(")")?;
        let (seconds, at) = change.split_once(" s ago (")?;
        Some((seconds.parse().ok()?, at, rest))
    };
    read().unwrap_or_else(|| panic!("{age}"))
}

/// What `quoratectl` writes to its standard output and to its standard error.
fn ctl(endpoint: &str, arguments: &[&str]) -> (String, String) {
    let done = Command::new(program().with_file_name("quoratectl")).args(["--endpoints", endpoint]).args(arguments).output();
    let done = done.expect("quoratectl is built beside the server");
    assert!(done.status.success(), "{arguments:?}: {done:?}");
    (String::from_utf8_lossy(&done.stdout).into_owned(), String::from_utf8_lossy(&done.stderr).into_owned())
}

/// People are told of the age, on one line, and programs read what they always did.
fn ages_are_told(group: &Cluster, at: &str) {
    let endpoint = &group.members[0].client;
    let saved = group.scratch.path().join("by-ctl.db");
    let saved = saved.to_str().expect("a readable path");
    for (arguments, answer) in [
        (&["get", "known", "--consistency=s"][..], "known\nvalue\n"),
        (&["snapshot", "save", saved], &format!("Snapshot saved at {saved}\n")),
    ] {
        let (out, told) = ctl(endpoint, arguments);
        assert!(out.starts_with(answer), "{out}");
        assert!(told.lines().count() == 1 && told.contains(&format!("ago ({at}); no leader since its start")), "{told}");
    }
    let (out, told) = ctl(endpoint, &["endpoint", "status"]);
    let columns: Vec<&str> = out.trim_end().split(", ").collect();
    assert_eq!((columns.len(), columns[13]), (16, "etcdserver: no leader"), "{out}");
    assert!(told.contains(at), "{told}");
    assert!(ctl(endpoint, &["endpoint", "status", "-w", "table"]).0.contains("etcdserver: no leader, last change "));
}

#[test]
fn the_last_member_shows_what_it_has() {
    let mut group = small_cluster(3);
    group.found();
    let endpoints: Vec<String> = group.members.iter().map(|place| place.client.clone()).collect();
    let writer = Writer::start(endpoints.clone(), 0);
    writer.more(50);
    let told = writer.finish();
    let changed = Instant::now();
    assert_eq!(ctl(&endpoints[0], &["put", "known", "value"]).0, "OK\n");
    assert_eq!(ctl(&endpoints[0], &["get", "known", "--consistency=s"]), ("known\nvalue\n".into(), String::new()));

    let runtime = runtime();
    let alone = || runtime.block_on(status(&endpoints[0])).filter(|status| status.leader == 0);
    (1..3).for_each(|at| assert!(group.stop(at).success()));
    let left = until("m0 has lost its leader", alone);
    let (_, last_change, rest) = age(&left);
    assert!(rest.starts_with("; leader lost "), "{rest}");
    assert!(group.stop(0).success());
    group.spawn(0, &[], None);
    let status = until("m0 answers without a leader", alone);
    let (seconds, at, rest) = age(&status);
    assert!(at == last_change && seconds <= changed.elapsed().as_secs() + 1, "{at}, {last_change}, {seconds}");
    assert!(rest.starts_with("; no leader since its start "), "{rest}");
    ages_are_told(&group, at);
    let saved = group.scratch.path().join("saved.db");
    runtime.block_on(async {
        let endpoint = &endpoints[0];
        let found = written(endpoint, false).await;
        assert!(told.iter().all(|write| found.get(write.0) == Some(write.1)), "a write that was acknowledged is missing");

        let mut maintenance = pb::maintenance_client::MaintenanceClient::connect(endpoint.clone()).await.expect("a connection");
        let mut snapshot = maintenance.snapshot(pb::SnapshotRequest::default()).await.expect("a snapshot").into_inner();
        let mut file = std::fs::File::create(&saved).expect("a file");
        while let Some(piece) = snapshot.next().await {
            file.write_all(&piece.expect("a piece").blob).expect("a whole piece");
        }

        let mut kv = pb::kv_client::KvClient::connect(endpoint.clone()).await.expect("a connection");
        let put = pb::PutRequest { key: b"k".to_vec().into(), value: b"v".to_vec().into(), ..Default::default() };
        let get = pb::RangeRequest { key: b"k".to_vec().into(), ..Default::default() };
        let soon = Duration::from_secs(2);
        let refused = [
            tokio::time::timeout(soon, kv.put(put)).await.expect("an answer at once").map(drop),
            tokio::time::timeout(soon, kv.range(get)).await.expect("an answer at once").map(drop),
        ];
        for answer in refused {
            let status = answer.expect_err("nobody can agree");
            assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"));
        }
    });
    let checked = offline(&["snapshot", "status", saved.to_str().expect("a readable path")]);
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));

    group.spawn(1, &[], None);
    group.ready(0);
    let found = runtime.block_on(written(&endpoints[0], true));
    assert!(told.keys().all(|number| found.contains_key(number)));
}
