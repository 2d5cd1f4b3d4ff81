//! Real members whose peer links flap, are slow, or carry no entries.

#[path = "peer_links/relay.rs"]
mod relay;

use crash_tests::client::Client;
use crash_tests::group::{Group, until};
use relay::{Blocked, Relay};
use std::io::{Read, Write};
use std::time::Duration;
use tonic::Code;

/// Returns `size` stopped members, each behind a relay.
fn relayed(size: usize, round_trip: Duration) -> (Group, Vec<Relay>) {
    let mut group = Group::new(size);
    let relays: Vec<_> = group.places.iter().map(|place| Relay::start(&place.peer, round_trip)).collect();
    group.places.iter_mut().zip(&relays).for_each(|(place, relay)| place.peer_advertised = Some(relay.url.clone()));
    (group, relays)
}

fn initial_cluster(relays: &[Relay]) -> String {
    let members: Vec<_> = relays.iter().enumerate().map(|(at, relay)| format!("m{at}={}", relay.url)).collect();
    format!("--initial-cluster={}", members.join(","))
}

/// Forms a cluster of the members behind `relays`.
fn bootstrap(group: &mut Group, relays: &[Relay], flags: &[&str]) {
    let list = initial_cluster(relays);
    (0..relays.len()).for_each(|at| group.spawn(at, &[&[list.as_str()], flags].concat(), None));
    (0..relays.len()).for_each(|at| group.ready(at));
}

fn http(url: &str, request: &str, body: &str) -> String {
    let (mut stream, mut response) = (std::net::TcpStream::connect(url.trim_start_matches("http://")).unwrap(), String::new());
    write!(stream, "{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn timed_out_write_is_retryable_only_if_it_is_never_applied() {
    let (mut group, relays) = relayed(3, Duration::ZERO);
    bootstrap(&mut group, &relays, &["--election-timeout=1000"]);
    let at = (group.leader() + 1) % 3;
    let (url, relay) = (&group.places[at].client, &relays[at]);
    let (follower, healthy) = (Client::new(url), Client::new(&group.places[(at + 1) % 3].client));
    relay.block(Blocked::Everything);
    until("the loss of the leader", || (follower.status().unwrap().leader == 0).then_some(()));
    assert_eq!(follower.put("withdrawn", 0).unwrap_err().code(), Code::DeadlineExceeded);

    std::thread::scope(|scope| {
        let grpc = scope.spawn(|| Client::new(url).put("sent/grpc", 0).unwrap_err());
        // The key is `sent/json`.
        let json = scope.spawn(|| http(url, "POST /v3/kv/put", r#"{"key": "c2VudC9qc29u"}"#));
        until("both writes to wait", || http(url, "GET /metrics", "").contains("\netcd_server_proposals_pending 2").then_some(()));
        relay.block(Blocked::Entries);
        until("both writes to be applied", || healthy.count("sent/", 0).ok().filter(|found| found.count == 2));
        relay.block(Blocked::Everything);
        let (grpc, json) = (grpc.join().unwrap(), json.join().unwrap());
        assert!(grpc.code() == Code::Unavailable && grpc.message().starts_with("etcdserver: request timed out"), "{grpc:?}");
        assert!(json.starts_with("HTTP/1.1 503") && json.contains("etcdserver: request timed out"), "{json}");
    });

    relay.block(Blocked::Nothing);
    until("a write through the follower", || follower.put("last", 0).ok());
    assert_eq!(follower.count("withdrawn", 0).unwrap().count, 0);
}
