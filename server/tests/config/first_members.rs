//! How a first start finds its members.

use super::*;

/// One of three ways to name the first members: a list, a domain, a token. Half a way is refused, since the member would else be alone.
#[test]
fn members_find_each_other_in_one_way() {
    check(&["--discovery-srv=a.test", "--name=m"], &[], Holds(|c| c.initial_cluster.is_empty() && c.discovery.is_some()));
    check(&[], &[("ETCD_DISCOVERY_SRV", "a.test"), ("QUORATE_NAME_SERVER", "127.0.0.1:1")], Holds(|c| c.discovery.is_some()));
    let service = ["--discovery-token=t", "--discovery-endpoints=a:1,b:1"];
    for (more, text) in [
        (&["--discovery-srv=a.test", "--initial-cluster=a=http://a:1"][..], "multiple discovery or bootstrap flags are set"),
        (&["--discovery-srv=a.test", service[0], service[1]], "multiple discovery"),
        (&["--bootstrap-config=f", service[0], service[1]], "multiple discovery"),
        (&service[..1], "both --discovery-token and --discovery-endpoints must be set"),
        (&service[1..], "both --discovery-token and --discovery-endpoints must be set"),
        (&[service[0], "--discovery-endpoints=a:1,,b:1"], "must not contain empty endpoints"),
        (&["--discovery-srv-name=east"], "--discovery-srv"),
        (&[service[0], service[1], "--discovery-cert=c"], "--discovery-key"),
        (&[service[0], service[1], "--discovery-user=u"], "needs a password"),
    ] {
        check(more, &[], Fails(1, text));
    }
}

/// Flags and the section of the file say the same.
#[test]
fn a_discovery_service_is_described() {
    const FILE: &str = "
discovery-config:
  token: t
  client:
    endpoints: [a:1, b:1]
    request-timeout: 7000000000
    secure: {cert: c, key: k, cacert: ca, bogus: 1}
    auth: {username: u, password: p:w}
";
    let (from_file, warnings) = run(&["--config-file=f"], &[], Some(FILE));
    assert!(warnings.iter().any(|w| w.setting == "discovery-config.client.secure.bogus"), "{warnings:?}");
    let flags = ["token=t", "endpoints=a:1,b:1", "request-timeout=7s", "cert=c", "key=k", "cacert=ca", "user=u:p:w"];
    let flags = flags.map(|flag| format!("--discovery-{flag}"));
    let (from_flags, _) = run(&flags.each_ref().map(String::as_str), &[], None);
    assert_eq!(from_file.discovery, from_flags.discovery);
    let Some(Discovery::Service(service)) = &from_flags.discovery else { panic!("{:?}", from_flags.discovery) };
    assert_eq!((service.endpoints.len(), service.request_timeout, service.password.0.as_str()), (2, secs(7), "p:w"));
    assert!(!format!("{service:?}").contains("p:w"));
}

#[test]
fn a_first_start_checks_the_member_list() {
    let start = |args: &[&str]| run(args, &[], None).0.first_start().map_err(|e| (e.exit_code(), e.to_string()));
    let BootstrapSource::Form(boot) = start(&[]).expect("default") else { panic!("expected a new cluster") };
    assert_eq!(format!("{:x} {:x}", boot.local_id, boot.cluster_id), "8e9e05c52164694d cdf818194e3a8c32");

    let list = "--initial-cluster=infra1=http://127.0.0.1:12380,infra2=http://127.0.0.1:22380,infra3=http://127.0.0.1:32380";
    let common = [list, "--initial-cluster-token=etcd-cluster-1", "--name=infra2"];
    let urls = ["--initial-advertise-peer-urls=http://127.0.0.1:22380"];
    let BootstrapSource::Form(boot) = start(&[&common[..], &urls[..]].concat()).expect("three") else {
        panic!("expected a new cluster")
    };
    assert_eq!(format!("{:x} {:x}", boot.local_id, boot.cluster_id), "91bc3c398fb3c146 ef37ad9dc622a7c4");
    assert_eq!(boot.members.iter().map(|m| m.name.as_str()).collect::<Vec<_>>(), ["infra1", "infra2", "infra3"]);

    let two = "--initial-advertise-peer-urls=http://127.0.0.1:1,http://127.0.0.1:2";
    let twice = start(&["--name=a", "--initial-cluster=a=http://127.0.0.1:2,a=http://127.0.0.1:1", two]);
    assert!(
        matches!(&twice, Ok(BootstrapSource::Form(b)) if b.members.len() == 1 && b.members[0].peer_urls.len() == 2),
        "{twice:?}"
    );

    for (args, text) in [
        (&common[..], "missing from --initial-advertise-peer-urls"),
        (&["--initial-cluster=default=http://127.0.0.1:2380"], "missing from --initial-advertise-peer-urls"),
        (&["--name=x", list][..], "couldn't find local name \"x\""),
        (&["--name=a", "--initial-cluster=a=http://127.0.0.1:1", two], "missing from --initial-cluster"),
        (&["--initial-cluster=default=http://a:1,b=http://a:1"], "duplicate url http://a:1"),
        (&["--initial-cluster=default"], "not of the form name=url"),
        (&["--initial-cluster==http://a:1"], "no member name"),
        (&["--initial-cluster=default=a:1"], "scheme"),
        (&["--initial-cluster=,"], "is empty"),
    ] {
        let (code, reason) = start(args).expect_err(text);
        assert_eq!(code, 1);
        assert!(reason.contains(text), "{args:?}: {reason}");
    }
}
