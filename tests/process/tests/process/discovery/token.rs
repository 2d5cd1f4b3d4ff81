//! Members that find each other by a token at another cluster, the discovery service. Here that is Quorate; `ETCD_BIN` names a real
//! etcd for the last test, which is run on demand:
//!
//! ```text
//! ETCD_BIN=$(tests/conformance/etcd.sh)/etcd cargo test --workspace --test process -- --ignored discovery::token::
//! ```

use process_tests::discovery::Member;
use quorate_client::proto::authpb::{Permission, permission::Type};
use quorate_client::proto::etcdserverpb as pb;

/// A service that serves, and expects this many members under the token `t`.
async fn service(size: &str) -> Member {
    let mut service = Member::new("service");
    service.start(&[], &[]);
    service.put("/_etcd/registry/t/_config/size", size).await;
    service
}

fn flags(service: &Member, token: &str) -> [String; 2] {
    [format!("--discovery-endpoints={}", service.endpoint), format!("--discovery-token={token}")]
}

fn start(member: &mut Member, flags: &[String]) {
    member.start(&flags.iter().map(String::as_str).collect::<Vec<_>>(), &[]);
}

/// Three members form one cluster by a token; a fourth comes too late. One that has its data asks nobody.
async fn three_of(mut service: Member) {
    let flags = flags(&service, "t");
    let mut members = ["a", "b", "c"].map(Member::new);
    for member in &mut members {
        start(member, &flags);
    }
    let (id, names) = members[0].cluster(3).await;
    assert_eq!(names, ["a", "b", "c"]);
    assert_eq!((members[1].cluster(3).await.0, members[2].cluster(3).await.0), (id, id));

    let mut late = Member::new("d");
    start(&mut late, &flags);
    assert_eq!(late.ended().await, Some(1));
    assert!(late.log().contains("cluster is full"), "{}", late.log());

    service.kill();
    members[2].kill();
    start(&mut members[2], &flags);
    members[2].put("after", "restart").await;
}

#[tokio::test]
async fn members_find_each_other() {
    three_of(service("3").await).await;
}

/// The registry is etcd's own.
#[tokio::test]
#[ignore = "needs a real etcd, in ETCD_BIN"]
async fn members_find_each_other_at_an_etcd() {
    let mut service = Member::of(harness::required_path("ETCD_BIN"), "service");
    let peer = format!("--initial-cluster=service=http://127.0.0.1:{}", service.peer_port());
    service.start(&[&peer], &[]);
    service.put("/_etcd/registry/t/_config/size", "3").await;
    three_of(service).await;
}

/// Nobody forms a cluster by a token that nobody made, or that says nothing of use.
#[tokio::test]
async fn wrong_tokens() {
    let service = service("three").await;
    for (token, text) in [("unknown", "size key not found"), ("t", "size key is bad")] {
        let mut member = Member::new("a");
        start(&mut member, &flags(&service, token));
        assert_eq!(member.ended().await, Some(1));
        assert!(member.log().contains(text), "{}", member.log());
    }
}

/// A service that is away is waited for, and a member that waits says so to whoever probes it.
#[tokio::test]
async fn the_service_is_away() {
    let mut service = service("1").await;
    service.kill();
    let mut member = Member::new("a");
    start(&mut member, &[&flags(&service, "t")[..], &["--discovery-request-timeout=1s".into()]].concat());
    member.says("retry connecting to discovery service").await;
    service.start(&[], &[]);
    member.put("k", "v").await;

    // Nobody but this member knew of its cluster. With its disk gone, another one of the same token might stand beside what is left.
    member.kill();
    std::fs::remove_dir_all(member.folder().join("data")).expect("removed");
    start(&mut member, &flags(&service, "t"));
    assert_eq!(member.ended().await, Some(1));
    assert!(member.log().contains("its data is gone"), "{}", member.log());
}

/// Two members of one name would each take the cluster for its own: neither forms it.
#[tokio::test]
async fn members_of_one_name() {
    let service = service("2").await;
    let mut members = [Member::new("default"), Member::new("default")];
    for member in &mut members {
        start(member, &flags(&service, "t"));
    }
    for member in &mut members {
        assert_eq!(member.ended().await, Some(1));
        assert!(member.log().contains("have one name"), "{}", member.log());
    }
}

/// A service that wants to know who asks gets a user and a password.
#[tokio::test]
async fn with_a_password() {
    let service = service("1").await;
    let client = service.client();
    let user =
        |name: &str, password: &str| pb::AuthUserAddRequest { name: name.into(), password: password.into(), ..Default::default() };
    let grant = |name: &str| pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
    for name in ["root", "finder"] {
        client.user_add(user(name, "pw")).await.expect("a user");
        client.role_add(pb::AuthRoleAddRequest { name: name.into() }).await.expect("a role");
        client.user_grant_role(grant(name)).await.expect("a grant");
    }
    let perm =
        Permission { perm_type: Type::Readwrite.into(), key: "/_etcd/registry/t/".into(), range_end: "/_etcd/registry/t0".into() };
    let permission = pb::AuthRoleGrantPermissionRequest { name: "finder".into(), perm: Some(perm) };
    client.role_grant_permission(permission).await.expect("a permission");
    client.auth_enable(pb::AuthEnableRequest {}).await.expect("authentication");
    let mut member = Member::new("a");
    start(&mut member, &[&flags(&service, "t")[..], &["--discovery-user=finder:pw".into()]].concat());
    member.put("k", "v").await;
}
