//! The metrics page of a real member beside what the member tells its clients.

use process_tests::crash::load::{Ask, Client, End};
use process_tests::crash::server::Start;
use process_tests::runtime;
use quorate_proto::etcdserverpb as pb;
use std::io::{Read, Write};
use std::net::TcpStream;

/// The metrics page.
fn page(endpoint: &str) -> String {
    let address = endpoint.strip_prefix("http://").expect("a plain endpoint");
    let mut stream = TcpStream::connect(address).expect("the server listens");
    write!(stream, "GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").expect("a request");
    let mut page = String::new();
    stream.read_to_string(&mut page).expect("a page");
    page
}

fn figure(page: &str, series: &str) -> Option<f64> {
    page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

/// etcd's rules divide the size by the quota and expect the refusal where the two meet; the alarm that is raised then is on the page for
/// as long as it is on, and at 0 afterwards. Bytes on disk have a name of their own.
#[test]
fn the_size_is_held_against_the_quota() {
    const QUOTA: f64 = 1_000_000.0;
    let folder = tempfile::tempdir().expect("a temporary folder");
    let server = Start::at(&folder.path().join("data")).small().with(&["--quota-backend-bytes", "1000000"]).serve();
    let runtime = runtime();
    runtime.block_on(async {
        let mut client = Client::connect(&server.client).await.expect("it serves");
        let ask = Ask::Put { key: "k".into(), value: vec![b'x'; 4000].into(), lease: 0 };
        let refusal = loop {
            match client.ask(&ask).await {
                End::Answered(_) => {}
                End::Refused(text) => break text,
                End::Unanswered(why) => panic!("no answer: {why}"),
            }
        };
        assert!(refusal.contains("database space exceeded"), "{refusal}");
        let status = client.maintenance.status(pb::StatusRequest {}).await.expect("a status").into_inner();
        let full = page(&server.client);
        let size = figure(&full, "etcd_mvcc_db_total_size_in_bytes").expect("a size");
        assert_eq!(figure(&full, "etcd_server_quota_backend_bytes"), Some(QUOTA));
        assert!(size / QUOTA > 0.95 && size < QUOTA, "refused at {size} of {QUOTA}");
        assert_eq!((size, figure(&full, "quorate_quota_usage_bytes")), (status.db_size as f64, Some(size)));
        let in_use = figure(&full, "etcd_mvcc_db_total_size_in_use_in_bytes").expect("a size in use");
        assert!(in_use > 0.0 && in_use <= size, "{in_use} of {size}");
        // One letter over and over is compressed to next to nothing.
        let disk = figure(&full, "quorate_db_disk_bytes").expect("bytes on disk");
        assert!(disk > 0.0 && disk < size / 2.0, "{disk} of {size}");
        assert!(figure(&full, "etcd_disk_backend_commit_duration_seconds_count") > Some(0.0));
        let member = status.header.expect("a header").member_id;
        let series = format!("etcd_debugging_server_alarms{{alarm_type=\"NOSPACE\",server_id=\"{member:x}\"}}");
        assert_eq!(figure(&full, &series), Some(1.0), "{series}");
        let disarm = pb::AlarmRequest { action: 2, member_id: member, alarm: 1 };
        client.maintenance.alarm(disarm).await.expect("the alarm goes");
        assert_eq!(figure(&page(&server.client), &series), Some(0.0), "{series}");
    });
}

/// Without a quota there is nothing to come near to: rules that divide by it must not fire.
#[test]
fn no_quota_is_below_zero() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let server = Start::at(&folder.path().join("data")).with(&["--quota-backend-bytes", "-1"]).serve();
    assert_eq!(figure(&page(&server.client), "etcd_server_quota_backend_bytes"), Some(-1.0));
}
