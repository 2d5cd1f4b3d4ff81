//! Whom a client's certificate stands for: settings of TLS and sign-in, tried on a real etcd and on Quorate.
//!
//! `ETCD_BIN` and `QUORATE_BIN` name the servers. Without them there is nothing to compare, so this test is run on demand:
//!
//! ```text
//! ETCD_BIN=$(tests/conformance/etcd.sh)/etcd QUORATE_BIN=$PWD/target/release/quorate \
//!   cargo test --release --workspace --test process -- --ignored --nocapture certificates::a_certificate
//! ```
//! Proves: each server gives each caller the same answers, whatever the member was told about certificates. `--nocapture` shows them.

mod forms;

use harness::{Authority, Member};
use quorate_client::{Client, Config, Credentials, Pem, Result, TlsConfig};
use quorate_proto::authpb::{Permission, permission::Type};
use quorate_proto::etcdserverpb as pb;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

/// Longest wait for a server's first answer.
const PATIENCE: Duration = Duration::from_secs(30);

/// What members are told about certificates. The authority of these tests is also the system's, as far as the servers know.
const SETTINGS: &[(&str, &[&str])] = &[
    ("no CA", &[]),
    ("--trusted-ca-file", &["--trusted-ca-file=ca.crt"]),
    ("--client-cert-auth", &["--client-cert-auth"]),
    ("--trusted-ca-file --client-cert-auth", &["--trusted-ca-file=ca.crt", "--client-cert-auth"]),
];

/// Certificates by the common names in them, first to last. Users are root and ann, who may read and write `a` alone.
const CERTIFICATES: &[(&str, Option<&[&str]>)] = &[
    ("none", None),
    ("of nobody", Some(&[])),
    ("with an empty name", Some(&[""])),
    ("of a stranger", Some(&["stranger"])),
    ("of ann", Some(&["ann"])),
    ("of root", Some(&["root"])),
    ("of ann then root", Some(&["ann", "root"])),
    ("of root then ann", Some(&["root", "ann"])),
];

/// A folder with an authority, a server's pair and one for each of [`CERTIFICATES`].
struct Files(tempfile::TempDir);

impl Files {
    fn make() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let authority = Authority::open(dir.path(), "ca").expect("a CA");
        let leaf = |file: &str, names: &[&str]| authority.issue(file, names, &["127.0.0.1"]).expect("a certificate");
        leaf("server", &["server"]);
        for (file, names) in CERTIFICATES {
            if let Some(names) = names {
                leaf(file, names);
            }
        }
        Self(dir)
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }
}

/// A server on its own data, ended when this is dropped.
struct Server(Member);

impl Server {
    async fn start(program: &str, files: &Files, flags: &[&str]) -> Self {
        let mut member = Member::new(harness::required_path(program), "m0");
        member.client = member.client.replace("http:", "https:");
        member.working_dir = Some(files.0.path().into());
        member.args(["--cert-file=server.crt", "--key-file=server.key", "--unsafe-no-fsync", "--bcrypt-cost=4"]).args(flags);
        member.env("SSL_CERT_FILE", files.path("ca.crt").display().to_string()).start();
        let server = Self(member);
        let asks = server.client(files, "of ann", None);
        let began = Instant::now();
        while asks.range(pb::RangeRequest { key: "a".into(), ..Default::default() }).await.is_err() {
            assert!(began.elapsed() < PATIENCE, "{program} {flags:?}: {}", server.0.log());
        }
        server
    }

    fn client(&self, files: &Files, certificate: &str, credentials: Option<Credentials>) -> Client {
        let pem = |kind: &str| Pem::File(files.path(&format!("{certificate}.{kind}")));
        let mut config = Config::new([self.0.client.clone()]);
        let identity = (certificate != "none").then(|| (pem("crt"), pem("key")));
        config.tls = Some(TlsConfig { authorities: Some(Pem::File(files.path("ca.crt"))), identity, ..Default::default() });
        config.credentials = credentials;
        config.timeout = Some(PATIENCE);
        Client::new(config).expect("a client")
    }

    /// A read of `a` through the JSON gateway: the status, and the error's text. `None` when no connection comes about.
    fn ask_json(&self, files: &Files, certificate: &str, token: Option<&str>) -> Option<String> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--write-out", " %{http_code}", "--data", r#"{"key":"YQ=="}"#, "--cacert"])
            .arg(files.path("ca.crt"));
        if certificate != "none" {
            curl.arg("--cert").arg(files.path(&format!("{certificate}.crt")));
            curl.arg("--key").arg(files.path(&format!("{certificate}.key")));
        }
        if let Some(token) = token {
            curl.args(["--header", &format!("Authorization: {token}")]);
        }
        let output = curl.arg(format!("{}/v3/kv/range", self.0.client)).output().expect("curl runs");
        let text = String::from_utf8(output.stdout).expect("text");
        let (body, status) = text.rsplit_once(' ')?;
        let said = serde_json::from_str::<serde_json::Value>(body).ok();
        let message = said.map_or(body.trim().to_owned(), |said| said["message"].as_str().unwrap_or("ok").to_owned());
        output.status.success().then(|| format!("{message} ({status})"))
    }

    /// Makes the users, and has everybody say who they are from now on.
    async fn switch_auth_on(&self, files: &Files) {
        let admin = self.client(files, "of ann", None);
        for name in ["root", "ann"] {
            let add = pb::AuthUserAddRequest { name: name.into(), password: name.into(), ..Default::default() };
            admin.user_add(add).await.expect("a user");
            admin.role_add(pb::AuthRoleAddRequest { name: name.into() }).await.expect("a role");
            let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
            admin.user_grant_role(grant).await.expect("a user with a role");
        }
        let perm = Some(Permission { perm_type: Type::Readwrite as i32, key: "a".into(), range_end: Default::default() });
        admin.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: "ann".into(), perm }).await.expect("a right");
        admin.auth_enable(pb::AuthEnableRequest {}).await.expect("authentication is on");
    }
}

/// One answer of a server.
struct Answer {
    /// One of [`CERTIFICATES`].
    certificate: &'static str,
    question: String,
    said: String,
}

/// `ok`, or the error's text.
fn said<T>(answer: Result<T>) -> String {
    answer.map_or_else(|error| error.to_string(), |_| "ok".into())
}

/// One call of each kind that judges its caller in its own way.
async fn ask(client: &Client) -> [(&'static str, String); 13] {
    let read = |key: &'static str| pb::RangeRequest { key: key.into(), ..Default::default() };
    let write = |key: &'static str| pb::PutRequest { key: key.into(), value: "1".into(), ..Default::default() };
    let watch = async |key: &'static str| {
        let mut stream = client.watch(pb::WatchCreateRequest { key: key.into(), ..Default::default() }).await?;
        stream.next().await
    };
    let watched = |answer: Result<pb::WatchResponse>| match answer {
        Ok(answer) if answer.canceled => answer.cancel_reason,
        answer => said(answer),
    };
    [
        ("get a", said(client.range(read("a")).await)),
        ("get b", said(client.range(read("b")).await)),
        ("put a", said(client.put(write("a")).await)),
        ("put b", said(client.put(write("b")).await)),
        ("watch a", watched(watch("a").await)),
        ("watch b", watched(watch("b").await)),
        ("lease grant", said(client.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await)),
        ("lease list", said(client.lease_leases(pb::LeaseLeasesRequest {}).await)),
        ("member list", said(client.member_list(pb::MemberListRequest { linearizable: true }).await)),
        ("endpoint status", said(client.status(pb::StatusRequest {}).await)),
        ("endpoint hashkv", said(client.hash_kv(pb::HashKvRequest::default()).await)),
        ("user get ann", said(client.user_get(pb::AuthUserGetRequest { name: "ann".into() }).await)),
        ("user list", said(client.user_list(pb::AuthUserListRequest {}).await)),
    ]
}

/// Everything that is asked of one server with one setting.
async fn answers(program: &str, files: &Files, flags: &[&str]) -> Vec<Answer> {
    let server = Server::start(program, files, flags).await;
    let mut answers = Vec::new();
    for auth in ["off", "on"] {
        if auth == "on" {
            server.switch_auth_on(files).await;
        }
        for &(certificate, _) in CERTIFICATES {
            let mut heard = |shown: &str, question: &str, said: String| {
                answers.push(Answer { certificate, question: format!("authentication {auth}{shown}: {question}"), said });
            };
            let Some(json) = server.ask_json(files, certificate, None) else {
                heard("", "connect", "refused".into());
                continue;
            };
            heard("", "JSON", json);
            let client = server.client(files, certificate, None);
            ask(&client).await.into_iter().for_each(|(question, said)| heard("", question, said));
            if auth == "off" {
                continue;
            }
            // A token counts whatever certificate comes with it, and a bad one is not made good by any.
            let sign_in = pb::AuthenticateRequest { name: "ann".into(), password: "ann".into() };
            let token = client.authenticate(sign_in).await.expect("ann signs in").token;
            for (shown, token) in [(", ann's token", token.as_str()), (", a bad token", "nonsense")] {
                let client = server.client(files, certificate, Some(Credentials::Token(token.into())));
                ask(&client).await.into_iter().for_each(|(question, said)| heard(shown, question, said));
                heard(shown, "JSON", server.ask_json(files, certificate, Some(token)).expect("a connection"));
            }
        }
    }
    answers
}

/// How etcd refuses a JSON call with a named certificate while names are users. Quorate goes on as if the certificate named nobody.
const NO_NAMES_IN_JSON: &str =
    "CommonName of client sending a request against gateway will be ignored and not used as expected (400)";

#[tokio::test]
#[ignore = "needs a real etcd: ETCD_BIN"]
async fn a_certificate_names_whom_it_names_in_etcd() {
    let files = Files::make();
    let (mut same, mut different) = (0, Vec::new());
    for (setting, flags) in SETTINGS {
        let (theirs, ours) = (answers("ETCD_BIN", &files, flags).await, answers("QUORATE_BIN", &files, flags).await);
        assert_eq!(theirs.len(), ours.len(), "{setting}: one lets in whom the other does not");
        for (theirs, answer) in theirs.iter().zip(&ours) {
            let Answer { certificate, question, said } = answer;
            assert_eq!((theirs.certificate, &theirs.question), (*certificate, question), "{setting}");
            println!("{setting} | {certificate} | {question} | {} | {said}", theirs.said);
            let expected = match theirs.said == NO_NAMES_IN_JSON {
                true => ours.iter().find(|other| other.certificate == "of nobody" && other.question == *question),
                false => Some(theirs),
            };
            let expected = &expected.expect("nobody is asked, too").said;
            if said == expected {
                same += 1;
            } else {
                different.push(format!("{setting}, certificate {certificate}, {question}: {said}, not {expected}"));
            }
        }
    }
    assert!(different.is_empty(), "{same} answers are right, {} are not:\n{}", different.len(), different.join("\n"));
    println!("{same} answers, all right");
}
