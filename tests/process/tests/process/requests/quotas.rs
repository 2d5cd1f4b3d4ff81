//! Quotas and leader priorities of real member processes.

use process_tests::cluster::{Cluster, offline, small_cluster, until};
use process_tests::crash::client::Client;
use quorate_proto::authpb::Permission;
use quorate_proto::backup::{self, backup_client::BackupClient};
use quorate_proto::etcdserverpb::{self as pb, auth_client::AuthClient, maintenance_client::MaintenanceClient};
use quorate_proto::insight::{self, insight_client::InsightClient};
use std::io::{Read, Write};
use tonic::{Code, Status};

fn put_request(key: &str, bytes: usize) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: vec![b'x'; bytes].into(), ..Default::default() }
}

fn put(client: &Client, key: &str, bytes: usize) -> Result<(), Status> {
    client.call(client.kv().put(put_request(key, bytes))).map(drop)
}

/// Returns the size of the live keys that `du` finds under `prefix`, and the usage of its quota.
fn du(client: &Client, prefix: &'static str) -> (u64, u64) {
    let request =
        insight::UsageRequest { grouping: Some(insight::Grouping { prefix: prefix.into(), ..Default::default() }), limit: 1 };
    let mut stream = client.call(InsightClient::new(client.channel.clone()).usage(request)).unwrap();
    let usage =
        until("the result of du", || client.runtime.block_on(stream.message()).unwrap().filter(|usage| usage.total.is_some()));
    (usage.total.unwrap().bytes, usage.quotas[0].usage_bytes)
}

fn page(url: &str, path: &str) -> String {
    let (mut stream, mut text) = (std::net::TcpStream::connect(url.trim_start_matches("http://")).unwrap(), String::new());
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    stream.read_to_string(&mut text).unwrap();
    text
}

/// Returns a cluster whose quota file has `rules`, and the flags of its members.
fn with_rules(members: usize, rules: &str) -> (Cluster, [String; 3]) {
    let mut group = small_cluster(members);
    let file = group.scratch.path().join("quotas");
    std::fs::write(&file, rules).unwrap();
    let list = group.list(&(0..members).collect::<Vec<_>>());
    let flags = [
        format!("--prefix-quota-file={}", file.display()),
        format!("--initial-cluster={list}"),
        "--snapshot-catchup-entries=5".into(),
    ];
    (0..members).for_each(|at| group.spawn(at, &flags.each_ref().map(String::as_str), None));
    (0..members).for_each(|at| group.ready(at));
    (group, flags)
}

#[test]
fn full_prefix_rejects_only_its_own_growth_and_follows_its_file() {
    let (group, _) = with_rules(1, "\u{feff}/flood/ 100KiB\r\n");
    let (url, file) = (&group.members[0].client, group.scratch.path().join("quotas"));
    let client = Client::new(url);
    assert_eq!((0..100).take_while(|n| put(&client, &format!("/flood/{n}"), 10_000).is_ok()).count(), 10);
    let error = put(&client, "/flood/more", 10_000).unwrap_err();
    let text = "etcdserver: mvcc: database space exceeded: prefix \"/flood/\" has reached its quota of 102 kB";
    assert_eq!((error.code(), error.message()), (Code::ResourceExhausted, text));
    let operation = |request| pb::RequestOp { request: Some(request) };
    let nested = pb::TxnRequest {
        failure: vec![operation(pb::request_op::Request::RequestPut(put_request("/flood/t", 9000)))],
        ..Default::default()
    };
    let txn = pb::TxnRequest { success: vec![operation(pb::request_op::Request::RequestTxn(nested))], ..Default::default() };
    assert_eq!(client.call(client.kv().txn(txn)).unwrap_err().message(), text);
    put(&client, "/other", 500_000).unwrap();
    (0..30).for_each(|_| put(&client, "/flood/0", 10_000).expect("history does not count"));
    assert_eq!((1..100).take_while(|n| put(&client, "/flood/0", 10_000 + n * 1000).is_ok()).count(), 7, "the reserve is 5%");
    client.delete_prefix("/flood/0").unwrap();
    put(&client, "/flood/more", 10_000).expect("a deletion frees space at once");

    std::fs::write(&file, "/flood/ 1Mi\n/broken/ much\n").unwrap();
    until("the report of the broken file", || page(url, "/metrics").contains("\nquorate_prefix_quota_file_broken 1").then_some(()));
    assert!(group.log(0).contains("line 2: expected a prefix") && page(url, "/status").contains("line 2: expected a prefix"));
    assert_eq!(put(&client, "/flood/again", 10_000).unwrap_err().message(), text);
    assert!(
        page(url, "/metrics").contains(&format!("quorate_prefix_usage_bytes{{prefix=\"/flood/\"}} {}\n", du(&client, "/flood/").0))
    );
    let check = offline(&["--check-config", "--prefix-quota-file", file.to_str().unwrap()]);
    assert!(!check.status.success() && String::from_utf8_lossy(&check.stderr).contains("line 2"), "{check:?}");

    std::fs::write(&file, "/flood/ 50Ki\n").unwrap();
    until("the lower limit", || {
        page(url, "/metrics").contains("quorate_prefix_quota_bytes{prefix=\"/flood/\"} 51200").then_some(())
    });
    put(&client, "/flood/1", 10_500).expect("an object far above the limit can still be marked as deleted");
    std::fs::write(&file, "").unwrap();
    until("the removal of the rule", || put(&client, "/flood/again", 500_000).ok());
    until("a forecast", || page(url, "/metrics").contains("quorate_quota_exhaustion_seconds{resource=\"/flood/\"}").then_some(()));
    assert!(page(url, "/status").contains("The fastest-growing resource is /flood/"));
}

#[test]
fn usage_matches_du_after_crashes_snapshots_and_a_restore() {
    let (mut group, flags) = with_rules(3, "/a/ 1Gi\n");
    let flags = flags.each_ref().map(String::as_str);
    let matches = |url: &str| {
        let client = Client::new(url);
        client.count("/a/", 0).unwrap();
        until("a usage that matches du", || Some(du(&client, "/a/")).filter(|(found, counted)| found == counted)).0
    };
    let mut expected = 0;
    for round in 0..3 {
        let leader = group.leader();
        let (client, follower) = (Client::new(&group.members[leader].client), (leader + 1) % 3);
        for n in 0..300 {
            if n == 50 * round {
                group.kill(follower);
            }
            put(&client, &format!("/a/{}", n * 7 % 101), n * 31 + round).unwrap();
        }
        let deleted = client.delete_prefix(&format!("/a/{}", round + 1)).unwrap();
        client
            .call(client.kv().compact(pb::CompactionRequest { revision: deleted.header.unwrap().revision, physical: true }))
            .unwrap();
        group.spawn(follower, &flags, None);
        group.ready(follower);
        expected = matches(&group.members[leader].client);
        assert!(expected > 100_000 && group.members.iter().all(|place| matches(&place.client) == expected));
    }
    let (client, backup) = (Client::new(&group.members[0].client), group.scratch.path().join("backup"));
    let (mut stream, mut bytes) =
        (client.call(MaintenanceClient::new(client.channel.clone()).snapshot(pb::SnapshotRequest {})).unwrap(), Vec::new());
    while let Some(chunk) = client.runtime.block_on(stream.message()).unwrap() {
        bytes.extend(chunk.blob);
    }
    std::fs::write(&backup, bytes).unwrap();
    let mut restored = small_cluster(1);
    let (place, list) = (&restored.members[0], restored.list(&[0]));
    let (backup, directory) = (backup.to_str().unwrap(), place.dir.to_str().unwrap());
    let member = ["--name", "m0", "--initial-cluster", &list, "--initial-advertise-peer-urls", &place.peer];
    let output = offline(&[&["snapshot", "restore", backup, "--data-dir", directory], &member[..]].concat());
    assert!(output.status.success(), "{output:?}");
    restored.spawn(0, &flags[..1], None);
    restored.ready(0);
    assert_eq!(matches(&restored.members[0].client), expected);
    process_tests::crash::added_member::assert_added_member_agrees(&restored[0], None);
}

#[test]
fn quota_errors_reveal_nothing_to_a_user_without_permission() {
    let (group, _) = with_rules(1, "/ 1\n");
    let client = Client::new(&group.members[0].client);
    enable_auth(&client, "");
    for (key, code) in [("/app", Code::ResourceExhausted), ("/secret", Code::PermissionDenied)] {
        assert_eq!(put_as(&client, "app")(key, 10).unwrap_err().code(), code);
    }
}

#[test]
fn protection_flag_decides_between_compaction_and_the_alarm() {
    let mut group = small_cluster(1);
    let client = Client::new(&group.members[0].client);
    let alarms =
        || client.call(MaintenanceClient::new(client.channel.clone()).alarm(pb::AlarmRequest::default())).unwrap().alarms.len();
    let list = format!("--initial-cluster={}", group.list(&[0]));
    group.spawn(0, &[&list, "--quota-backend-bytes=4000000", "--quota-protection=off"], None);
    group.ready(0);
    put(&client, "compact_rev_key", 1).unwrap();
    assert!((0..100).any(|_| put(&client, "hot", 100_000).is_err()) && alarms() == 1);
    client.delete_prefix("compact_rev_key").unwrap();
    group.stop(0);
    group.spawn(0, &[&list, "--quota-backend-bytes=4000000", "--quota-protection=on"], None);
    group.ready(0);
    until("the end of the old alarm", || put(&client, "hot", 100_000).ok());
    (0..100).for_each(|_| put(&client, "hot", 100_000).unwrap());
    assert_eq!(alarms(), 0);
}

/// Returns a cluster with quota protection and a quota of 4 MB.
fn protected(members: usize) -> Cluster {
    let mut group = small_cluster(members);
    let list = format!("--initial-cluster={}", group.list(&(0..members).collect::<Vec<_>>()));
    (0..members).for_each(|at| group.spawn(at, &[&list, "--quota-backend-bytes=4000000", "--quota-protection=on"], None));
    (0..members).for_each(|at| group.ready(at));
    group
}

#[test]
fn nearly_full_store_keeps_the_recent_history_that_fits() {
    let group = protected(1);
    let client = Client::new(&group.members[0].client);
    (0..92).for_each(|n| put(&client, &format!("live/{n}"), 40_000).unwrap());
    let listed_at = client.put("hot", 0).unwrap();
    for _ in 0..50 {
        put(&client, "hot", 4000).unwrap();
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    assert_eq!(client.count("live/", listed_at).unwrap().count, 92);
    assert!(!group.log(0).contains("compacted the history"));

    (0..200).for_each(|_| until("room for a put", || put(&client, "hot", 4000).ok()));
    assert_eq!(client.count("live/", listed_at).unwrap_err().code(), Code::OutOfRange);
}

#[test]
fn follower_compacts_the_history_that_blocks_its_large_write() {
    let group = protected(3);
    let follower = Client::new(&group.members[(group.leader() + 1) % 3].client);
    (0..30).for_each(|_| put(&follower, "hot", 100_000).unwrap());
    until("room for the large write", || put(&follower, "large", 1_400_000).ok());
}

#[test]
fn stalled_backup_does_not_fill_a_protected_store_and_gets_an_error_for_its_gap() {
    // With three members, the backup holds the leader's history while a follower receives the writes.
    for members in [1, 3] {
        let group = protected(members);
        let leader = group.leader();
        let (client, writer) =
            (Client::new(&group.members[leader].client), Client::new(&group.members[(leader + 1) % members].client));
        let agent = || BackupClient::new(client.channel.clone());
        let is_held = || client.call(agent().stored(backup::StoredRequest { holder: "agent".into(), revision: 1 })).unwrap().held;
        assert!(is_held());
        (0..40).for_each(|_| until("room for a put", || put(&writer, "hot", 300_000).ok()));
        until("the end of the hold", || (!is_held()).then_some(()));
        let request = backup::DeltasRequest { holder: "agent".into(), from_revision: 2, ..Default::default() };
        let error =
            client.call(agent().deltas(request)).and_then(|mut stream| client.runtime.block_on(stream.message())).unwrap_err();
        assert!(error.code() == Code::OutOfRange && error.message().contains("incomplete"), "{error:?}");
    }
}

/// Creates `count` objects of `bytes` under `prefix`, and then more from 48 clients at once, until each is rejected.
fn create_concurrently(group: &Cluster, prefix: &str, bytes: usize, count: usize) {
    let clients: Vec<_> = group.members.iter().map(|place| Client::new(&place.client)).collect();
    (0..count).for_each(|n| put(&clients[0], &format!("{prefix}{n}"), bytes).unwrap());
    clients.iter().for_each(|client| _ = client.count(prefix, 0).unwrap());
    std::thread::scope(|scope| {
        for (writer, place) in group.members.iter().cycle().take(48).enumerate() {
            let client = Client::new(&place.client);
            scope.spawn(move || (0..100).find(|n| put(&client, &format!("{prefix}{writer}-{n}"), bytes).is_err()));
        }
    });
}

#[test]
fn concurrent_creates_leave_the_reserve_to_leases() {
    for members in [1, 3] {
        let group = protected(members);
        let (url, lease) = (&group.members[0].client, "/registry/leases/kube-node-lease/n1");
        let client = Client::new(url);
        put(&client, lease, 500).unwrap();
        create_concurrently(&group, "/registry/pods/a/", 50_000, 45);
        client.count("/", 0).unwrap();
        assert!((3_900_000..4_250_000).contains(&client.status().unwrap().db_size), "{:?}", client.status());
        put(&client, lease, 501).unwrap();
        let is_full = || page(url, "/metrics").contains("\nquorate_store_full 1");
        until("the report of a full store", || (put(&client, "/registry/pods/a/more", 50_000).is_err() && is_full()).then_some(()));
        client.delete_prefix("/registry/pods/").unwrap();
        until("the end of that report", || (put(&client, "/registry/pods/a/more", 50_000).is_ok() && !is_full()).then_some(()));
    }
}

#[test]
fn abandoned_creates_leave_the_reserve_to_leases() {
    let group = protected(3);
    let leader = group.leader();
    let client = Client::new(&group.members[leader].client);
    (0..38).for_each(|n| put(&client, &format!("/registry/pods/a/{n}"), 100_000).unwrap());
    let pause = std::time::Duration::from_millis(700);
    std::thread::scope(|scope| {
        let group = &group;
        for follower in [1, 2] {
            scope.spawn(move || group[(leader + follower) % 3].pause(pause));
        }
        for n in 0..25 {
            let request = put_request(&format!("/registry/pods/b/{n}"), 100_000);
            let _ = client.runtime.block_on(async { tokio::time::timeout(pause / 25, client.kv().put(request)).await });
        }
    });
    until("room for a Lease", || put(&client, "/registry/leases/kube-node-lease/n1", 500).ok());
    assert!(client.status().unwrap().db_size < 4_200_000, "{:?}", client.status());
    client.delete_prefix("/registry/pods/").unwrap();
    (0..36).for_each(|n| until("the end of the reservations", || put(&client, &format!("/registry/pods/c/{n}"), 100_000).ok()));
}

#[test]
fn concurrent_creates_leave_the_reserve_of_a_prefix_to_small_updates() {
    let (group, _) = with_rules(3, "/a/ 2000000\n");
    let client = Client::new(&group.members[0].client);
    put(&client, "/a/pod", 1000).unwrap();
    create_concurrently(&group, "/a/", 20_000, 55);
    client.count("/", 0).unwrap();
    assert!((1_950_000..2_100_000).contains(&du(&client, "/a/").0), "{:?}", du(&client, "/a/"));
    put(&client, "/a/pod", 1017).unwrap();
}

#[test]
fn updates_wait_for_a_compaction_after_a_create_was_rejected() {
    let group = protected(1);
    let client = Client::new(&group.members[0].client);
    let count = (0..200).take_while(|n| put(&client, &format!("secrets/{n}"), 40_000).is_ok()).count();
    assert!(count < 100);
    (0..count).for_each(|n| put(&client, &format!("secrets/{n}"), 40_008).unwrap());
}

#[test]
fn kubernetes_under_a_custom_prefix_is_protected_before_its_first_compaction() {
    let mut group = small_cluster(1);
    group.spawn(0, &[&format!("--initial-cluster={}", group.list(&[0])), "--quota-backend-bytes=3000000"], None);
    group.ready(0);
    let client = Client::new(&group.members[0].client);
    put(&client, "/team_one/namespaces/kube-system", 100).unwrap();
    (0..120).for_each(|_| put(&client, "/team_one/configmaps/a/hot", 60_000).unwrap());
    assert_eq!(client.status().unwrap().errors, [""; 0]);
}

/// Returns a function that puts a key as `user`.
fn put_as<'a>(client: &'a Client, user: &str) -> impl Fn(&str, usize) -> Result<(), Status> + 'a {
    let login = pb::AuthenticateRequest { name: user.into(), password: "pw".into() };
    let token = client.call(AuthClient::new(client.channel.clone()).authenticate(login)).unwrap().token;
    move |key, bytes| {
        let mut request = tonic::Request::new(put_request(key, bytes));
        request.metadata_mut().insert("token", token.parse().unwrap());
        client.call(client.kv().put(request)).map(drop)
    }
}

/// Creates the users root and app, lets app write the keys from `/app` to `end`, and enables authentication.
fn enable_auth(client: &Client, end: &'static str) {
    let mut auth = AuthClient::new(client.channel.clone());
    for name in ["root", "app"] {
        client
            .call(auth.user_add(pb::AuthUserAddRequest { name: name.into(), password: "pw".into(), ..Default::default() }))
            .unwrap();
        client.call(auth.role_add(pb::AuthRoleAddRequest { name: name.into() })).unwrap();
        client.call(auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() })).unwrap();
    }
    let perm = Some(Permission { perm_type: 1, key: "/app".into(), range_end: end.into() });
    client.call(auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: "app".into(), perm })).unwrap();
    client.call(auth.auth_enable(pb::AuthEnableRequest {})).unwrap();
}

#[test]
fn only_root_activates_quota_protection_also_after_a_restart() {
    for (user, prefix, is_protected) in [("app", "/app", false), ("root", "/registry", true), ("root", "/team", true)] {
        let mut group = small_cluster(1);
        let flags = [&format!("--initial-cluster={}", group.list(&[0])), "--quota-backend-bytes=3000000", "--bcrypt-cost=4"];
        group.spawn(0, &flags, None);
        group.ready(0);
        let client = Client::new(&group.members[0].client);
        enable_auth(&client, "/app0");
        put_as(&client, user)(&format!("{prefix}/namespaces/kube-system"), 100).unwrap();
        group.stop(0);
        group.spawn(0, &flags, None);
        group.ready(0);
        let client = Client::new(&group.members[0].client);
        let put = put_as(&client, user);
        assert_eq!((0..120).all(|_| put(&format!("{prefix}/hot"), 60_000).is_ok()), is_protected, "{user}");
        assert_eq!(group.log(0).contains("compacted the history"), is_protected, "{user}");
    }
}

#[test]
fn open_pages_hide_key_names_if_clients_need_credentials() {
    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "pw").unwrap();
    let password = format!("--root-password-file={}", password.path().display());
    for (setting, is_shown) in [
        (&[][..], true),
        (&["--client-cert-auth"], false),
        (&["--trusted-ca-file=ca.crt"], false),
        (&[&password, "--bcrypt-cost=4"], false),
        (&["--client-cert-auth", "--expose-key-names"], true),
    ] {
        let (mut group, flags) = with_rules(1, "/customer/ 1MiB\n");
        group.stop(0);
        group.spawn(0, &[&flags.each_ref().map(String::as_str)[..], setting].concat(), None);
        group.ready(0);
        let url = &group.members[0].client;
        until("the quota's metric", || page(url, "/metrics").contains("quorate_prefix_quota_bytes{").then_some(()));
        let pages = ["/metrics", "/status", "/debug/quorate", "/debug/vars", "/health"].map(|path| page(url, path)).concat();
        assert_eq!(pages.contains("customer"), is_shown, "{setting:?}");
    }
}

#[test]
fn leadership_follows_the_priority_flag_and_file() {
    let mut group = small_cluster(3);
    let (list, file) = (format!("--initial-cluster={}", group.list(&[0, 1, 2])), group.scratch.path().join("priority"));
    for (at, flag) in
        [format!("--leader-priority-file={}", file.display()), "--leader-priority=-1".into(), "--leader-priority=2".into()]
            .iter()
            .enumerate()
    {
        group.spawn(at, &[&list, flag], None);
    }
    (0..3).for_each(|at| group.ready(at));
    until("the leader with the highest flag", || (group.leader() == 2).then_some(()));
    std::fs::write(&file, "3\r\n").unwrap();
    until("the leader with the file", || (group.leader() == 0).then_some(()));
}
