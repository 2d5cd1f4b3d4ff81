//! Calls through the proxies that are no watches.

use quorate_client::proto::etcdserverpb::{
    LeaseGrantRequest, LeaseTimeToLiveRequest, MemberListRequest, PutRequest, RangeRequest, StatusRequest,
};
use quorate_client::proto::v3lockpb::LockRequest;

use super::harness::*;

/// Connections reach a member although others of the list do not answer.
#[tokio::test(flavor = "multi_thread")]
async fn the_gateway_passes_over_the_dead() {
    let (member, nobody) = (Member::start().await, harness::Port::free());
    let gateway = Process::proxy("gateway", &format!("{},{}", nobody.url(), member.process.url()), &["--retry-delay=1h"]);
    for n in 0..4 {
        put(&gateway.client(), "a", &n.to_string()).await;
    }
    assert_eq!(values(&get(&member.process.client(), "a", false).await), ["3"]);
}

/// A serializable read is answered by the cache until a write through the proxy goes over it, and when no member answers.
#[tokio::test(flavor = "multi_thread")]
async fn repeated_reads_are_cached() {
    let (mut member, proxy) = Member::with_proxy(&[]).await;
    let client = proxy.client();
    put(&client, "a", "1").await;
    // An answer stands for some seconds, which a busy machine may take between two reads.
    let begun = std::time::Instant::now();
    while proxy.metric("/proxy/metrics", "etcd_grpc_proxy_cache_hits_total").await == 0.0 {
        assert_eq!(values(&get(&client, "a", true).await), ["1"]);
        assert!(begun.elapsed() < PATIENCE, "no read is answered by the cache");
    }
    put(&client, "a", "2").await;
    assert_eq!(values(&get(&client, "a", true).await), ["2"]);
    member.process.kill();
    assert_eq!(values(&get(&client, "a", true).await), ["2"]);
}

/// Where answers have an order, the cache gives none that is older than what was shown before.
#[tokio::test(flavor = "multi_thread")]
async fn reads_may_be_in_order() {
    let (member, proxy) = Member::with_proxy(&["--experimental-serializable-ordering"]).await;
    let client = proxy.client();
    put(&client, "a", "1").await;
    get(&client, "a", true).await;
    let newer = put(&member.process.client(), "b", "1").await;
    assert_eq!(get(&client, "b", false).await.header.expect("a header").revision, newer);
    assert_eq!(get(&client, "a", true).await.header.expect("a header").revision, newer);
}

/// Keys lie below the namespace, also those of locks and leases, and clients do not see it.
#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_is_not_seen() {
    let (member, proxy) = Member::with_proxy(&["--namespace", "team/"]).await;
    let (client, direct) = (proxy.client(), member.process.client());
    let lease = client.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    let mut stream = watch(&client, 0).await;
    client.put(PutRequest { key: "k/a".into(), value: "x".into(), lease, ..Default::default() }).await.expect("a put");
    assert_eq!(values(&get(&direct, "team/k/a", false).await), ["x"]);
    let event = next(&mut stream).await.events.remove(0);
    assert_eq!(event.kv.unwrap().decode().unwrap().key, "k/a");
    put(&direct, "outside", "x").await;
    let all = client.range(RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() }).await.expect("a read");
    let keys: Vec<_> = all.kvs.iter().map(|pair| pair.decode().unwrap().key).collect();
    assert_eq!(keys, ["k/a"]);
    let times = client.lease_time_to_live(LeaseTimeToLiveRequest { id: lease, keys: true }).await.expect("times");
    assert_eq!(times.keys, ["k/a"]);
    let lock = client.server_lock(LockRequest { name: "l".into(), lease }).await.expect("a lock").key;
    assert!(lock.starts_with(b"l/") && get(&direct, &format!("team/{}", str::from_utf8(&lock).unwrap()), false).await.count == 1);
}

/// Renewals of one lease by many at the same time are fewer to the member; each is answered, also for a lease that is not there.
#[tokio::test(flavor = "multi_thread")]
async fn renewals_are_put_together() {
    let (_member, proxy) = Member::with_proxy(&[]).await;
    let client = proxy.client();
    let lease = client.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    let renewals: Vec<_> = (0..200)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move { client.keep_alive_once(lease).await.expect("a renewal").ttl })
        })
        .collect();
    for renewal in renewals {
        // Of a lease that was just renewed the rest is told, which is no less than nine tenths.
        assert!((540..=600).contains(&renewal.await.unwrap()));
    }
    let asked = proxy.metric("/proxy/metrics", "quorate_proxy_lease_renewals_total").await;
    assert!(asked >= 200.0 && proxy.metric("/proxy/metrics", "quorate_proxy_upstream_lease_renewals_total").await < asked);
    assert!(matches!(client.keep_alive_once(7).await, Err(quorate_client::Error::LeaseLost)));
}

/// Clients that ask for the members are told of all proxies that are listed; everything else about members is the members' business.
#[tokio::test(flavor = "multi_thread")]
async fn proxies_are_listed() {
    let listed = ["--resolver-prefix=proxies", "--resolver-ttl=600", "--advertise-client-url={listen}"];
    let (member, one) = Member::with_proxy(&listed).await;
    let other = Process::proxy("grpc-proxy", &member.process.url(), &listed);
    let wanted = [&one, &other].map(|proxy| format!("127.0.0.1:{}", proxy.port.number()));
    let begun = std::time::Instant::now();
    loop {
        let list = one.client().member_list(MemberListRequest::default()).await.expect("a list");
        let urls: Vec<String> = list.members.into_iter().flat_map(|member| member.client_urls).collect();
        if wanted.iter().all(|url| urls.contains(url)) {
            break;
        }
        assert!(begun.elapsed() < PATIENCE, "{urls:?}");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    let (through, direct) = (one.client().status(StatusRequest {}).await.expect("a status"), member.process.client());
    assert_eq!(through.leader, direct.status(StatusRequest {}).await.expect("a status").leader);
}
