//! Clients and members that find each other by the SRV records of a domain.

use harness::{Authority, Process};
use process_tests::discovery::{Member, PATIENCE, name_server, program};
use quorate_client::discovery::{NAME_SERVER, SrvRecord};
use quorate_client::{Pem, TlsConfig};
use rcgen::{CertificateParams, KeyPair};
use std::process::{Command, Output, Stdio};
use std::time::Instant;

fn ctl(name_server: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(program("quoratectl", "QUORATECTL_BIN"));
    command.args(arguments).env_clear().env(NAME_SERVER, name_server).envs(variables.iter().copied());
    command.output().expect("quoratectl runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Three members know nothing but a domain, and form one cluster; who is no member of the domain does not.
#[tokio::test]
async fn members_find_each_other() {
    let mut members = ["a", "b", "c"].map(Member::new);
    let ports = members.each_ref().map(Member::peer_port);
    let dns = name_server::start(&[("_etcd-server-east._tcp.members.test.", &ports)]);
    let flags = ["--discovery-srv=members.test", "--discovery-srv-name=east"];
    let by_flags = [(NAME_SERVER, dns.as_str())];
    members[0].start(&flags, &by_flags);
    members[1].start(&flags, &by_flags);
    // The environment says the same.
    let variables = [("ETCD_DISCOVERY_SRV", "members.test"), ("ETCD_DISCOVERY_SRV_NAME", "east"), by_flags[0]];
    members[2].start(&[], &variables);
    let mut ids = Vec::new();
    for member in &members {
        let (id, names) = member.cluster(3).await;
        assert_eq!(names, ["a", "b", "c"]);
        ids.push(id);
    }
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");

    let mut stranger = Member::new("d");
    stranger.start(&flags, &by_flags);
    assert_eq!(stranger.ended().await, Some(1));
    assert!(stranger.log().contains("cannot find local etcd member \\\"d\\\" in SRV records"), "{}", stranger.log());

    // With its data a member needs no name server any more.
    members[2].kill();
    members[2].start(&flags, &[(NAME_SERVER, "127.0.0.1:1")]);
    members[2].put("after", "restart").await;
}

/// The command line finds a cluster by its domain, says what is wrong with the records, and passes over servers without TLS when told to.
#[tokio::test]
async fn clients_find_a_cluster() {
    let mut member = Member::new("a");
    member.start(&[], &[]);
    member.put("k", "v").await;
    let port: u16 = member.endpoint.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port");
    let dns = name_server::start(&[("_etcd-client._tcp.plain.test.", &[port]), ("_etcd-client-west._tcp.plain.test.", &[port])]);
    for (arguments, variables) in [
        (&["get", "k", "--discovery-srv=plain.test"][..], &[][..]),
        (&["get", "k", "-d", "plain.test", "--discovery-srv-name", "west"], &[]),
        (&["get", "k"], &[("ETCDCTL_DISCOVERY_SRV", "plain.test"), ("ETCDCTL_DISCOVERY_SRV_NAME", "west")]),
    ] {
        let done = ctl(&dns, arguments, variables);
        assert_eq!(text(&done.stdout), "k\nv\n", "{}", text(&done.stderr));
    }
    for (arguments, code, said) in [
        (&["get", "k", "-d", "other.test"][..], 1, "_etcd-client-ssl._tcp.other.test: no SRV records"),
        (
            &["get", "k", "-d", "plain.test", "--insecure-discovery=false"],
            1,
            "ignoring discovered insecure endpoint \"http://localhost:",
        ),
    ] {
        let done = ctl(&dns, arguments, &[]);
        assert_eq!(done.status.code(), Some(code));
        assert!(text(&done.stderr).contains(said), "{}", text(&done.stderr));
    }
}

/// Both proxies find the members by their domain, too, and take none without its certificate unless told to.
#[tokio::test]
async fn proxies_find_a_cluster() {
    let mut member = Member::new("a");
    member.start(&[], &[]);
    member.put("k", "v").await;
    let port: u16 = member.endpoint.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port");
    let dns = name_server::start(&[("_etcd-client._tcp.plain.test.", &[port])]);
    for kind in ["gateway", "grpc-proxy"] {
        let listen = harness::Port::free();
        let address = format!("127.0.0.1:{}", listen.number());
        let proxy = |arguments: &[&str]| {
            let mut command = Command::new(program("quorate", "QUORATE_BIN"));
            command.args([kind, "start", "--discovery-srv=plain.test", &format!("--listen-addr={address}")]).args(arguments);
            command.env_clear().env(NAME_SERVER, &dns).stdin(Stdio::null()).stdout(Stdio::null());
            command
        };
        let refused = proxy(&[]).output().expect("it runs");
        assert_eq!(refused.status.code(), Some(1));
        assert!(text(&refused.stderr).contains("plain.test names no member with a certificate"), "{}", text(&refused.stderr));
        let _running = Process::spawn(&mut proxy(&["--insecure-discovery"]), &member.folder().join("proxy.log")).expect("it runs");
        let read = || ctl(&dns, &["get", "k", "--endpoints", &address], &[]);
        let began = Instant::now();
        let mut done = read();
        while !done.status.success() && began.elapsed() < PATIENCE {
            done = read();
        }
        assert_eq!(text(&done.stdout), "k\nv\n", "{kind}: {}", text(&done.stderr));
    }
}

/// Asked for servers that belong to the domain, a client wants the domain in their certificate, not the name of the record.
#[tokio::test]
async fn a_certificate_of_the_domain() {
    let mut member = Member::new("a");
    let key = KeyPair::generate().expect("a key");
    let certificate = CertificateParams::new(["secure.test".to_owned()]).and_then(|params| params.self_signed(&key)).expect("made");
    let files = ["cert.pem", "key.pem"].map(|file| member.folder().join(file).display().to_string());
    std::fs::write(&files[0], certificate.pem()).expect("written");
    std::fs::write(&files[1], key.serialize_pem()).expect("written");
    member.start(&[&format!("--cert-file={}", files[0]), &format!("--key-file={}", files[1])], &[]);
    member.says("ready to serve client requests").await;
    let port: u16 = member.endpoint.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port");
    let dns = name_server::start(&[("_etcd-client-ssl._tcp.secure.test.", &[port])]);
    let cacert = format!("--cacert={}", files[0]);
    let put = ["put", "k", "v", "-d", "secure.test", &cacert];
    let done = ctl(&dns, &[&put[..], &["--insecure-discovery=false"]].concat(), &[]);
    assert_eq!(text(&done.stdout), "OK\n", "{}", text(&done.stderr));
    // The same for a program that looks at servers before it sends others there. Their certificate says nothing of localhost.
    let record = SrvRecord { tls: true, host: "localhost".into(), port, priority: 0, weight: 0 };
    let mut tls = TlsConfig { authorities: Some(Pem::File(files[0].clone().into())), ..TlsConfig::default() };
    let error = record.verify(&tls, PATIENCE).await.expect_err("another name");
    assert!(error.to_string().contains("authentication handshake failed"), "{error}");
    tls.server_name = Some("secure.test".into());
    record.verify(&tls, PATIENCE).await.expect("a certificate of the domain");
    assert!(SrvRecord { tls: false, ..record }.verify(&tls, PATIENCE).await.is_err());
}

/// Members without an authority of their own believe the system's, and each other by the domain that named them.
#[tokio::test]
async fn members_prove_their_domain() {
    let folder = tempfile::tempdir().expect("a folder");
    Authority::open(folder.path(), "ca").and_then(|ca| ca.issue("member", &[], &["secure.test"])).expect("a certificate");
    let [system, cert, key] = ["ca.crt", "member.crt", "member.key"].map(|file| folder.path().join(file).display().to_string());

    let mut members = ["a", "b", "c"].map(Member::new);
    let ports = members.each_ref().map(Member::peer_port);
    let dns = name_server::start(&[("_etcd-server-ssl._tcp.secure.test.", &ports)]);
    for member in &mut members {
        let url = format!("https://127.0.0.1:{}", member.peer_port());
        let flags = [
            "--discovery-srv=secure.test".to_string(),
            format!("--listen-peer-urls={url}"),
            format!("--initial-advertise-peer-urls={url}"),
            format!("--peer-cert-file={cert}"),
            format!("--peer-key-file={key}"),
        ];
        member.start(&flags.each_ref().map(String::as_str), &[(NAME_SERVER, &dns), ("SSL_CERT_FILE", &system)]);
    }
    assert_eq!(members[0].cluster(3).await.1, ["a", "b", "c"]);
}
