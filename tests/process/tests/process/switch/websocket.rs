//! A WebSocket client of the JSON gateway gets the same results from etcd and from Quorate.

use std::io::ErrorKind;
use std::net::TcpStream;

use base64::prelude::{BASE64_STANDARD, Engine};
use harness::TIMEOUT;
use process_tests::switch::{QUORATE, Supervised};
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, ClientRequestBuilder, Message, WebSocket};

struct Socket(WebSocket<TcpStream>);

impl Socket {
    fn try_open(cluster: &Supervised, path: &str, headers: &[(&str, &str)]) -> Option<Self> {
        let address = cluster.members[0].client.strip_prefix("http://").unwrap();
        let request = ClientRequestBuilder::new(format!("ws://{address}{path}").parse().unwrap());
        let request = headers.iter().fold(request, |request, (name, value)| request.with_header(*name, *value));
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Some(Self(tungstenite::client(request, stream).ok()?.0))
    }

    fn open(cluster: &Supervised, path: &str, headers: &[(&str, &str)]) -> Self {
        Self::try_open(cluster, path, headers).expect("the upgrade succeeds")
    }

    fn read(&mut self) -> Value {
        serde_json::from_str(self.0.read().unwrap().to_text().unwrap()).unwrap()
    }

    fn ask(&mut self, request: Value) -> Value {
        self.0.send(Message::text(request.to_string())).unwrap();
        self.read()
    }
}

fn assert_streams_work(cluster: &Supervised) {
    let encode = |text: &str| BASE64_STANDARD.encode(text);
    let token = log_in(cluster);
    let (protocols, cookie) = (format!("Bearer, {token}"), format!("other=1; token={token}"));
    let large = "x".repeat(100_000);
    for header in [("Sec-WebSocket-Protocol", &*protocols), ("Cookie", &*cookie)] {
        let mut watch = Socket::open(cluster, "/v3/watch", &[header]);
        for (key, value) in [("a", "small"), ("b", &large)] {
            let created = watch.ask(json!({"create_request": {"key": encode(key)}}));
            assert!(created["result"]["created"] == true && created["result"]["canceled"].is_null(), "{created}");
            cluster.etcdctl(0, &["put", key, value]).unwrap();
            assert_eq!(watch.read()["result"]["events"][0]["kv"]["value"], encode(value));
        }
    }
    let denied = Socket::open(cluster, "/v3/watch", &[]).ask(json!({"create_request": {"key": encode("a")}}));
    assert_eq!(denied["result"]["canceled"], true, "{denied}");

    let lease = cluster.query(0, &["lease", "grant", "60"])["ID"].to_string();
    let mut renewals = Socket::open(cluster, "/v3/lease/keepalive", &[("Cookie", &cookie)]);
    for _ in 0..2 {
        assert_eq!(renewals.ask(json!({"ID": lease}))["result"]["TTL"], "60");
    }
}

fn log_in(cluster: &Supervised) -> String {
    let login = quorate_proto::etcdserverpb::AuthenticateRequest { name: "root".into(), password: "secret".into() };
    let config = quorate_client::Config::new([&cluster.members[0].client]);
    process_tests::runtime().block_on(async { quorate_client::Client::new(config)?.authenticate(login).await }).unwrap().token
}

#[test]
#[ignore = "needs etcd"]
fn websocket_client_works_before_and_after_the_switch() {
    let mut cluster = Supervised::new(1);
    cluster.members[0].args(["--cors=http://allowed.test:80"]);
    let mut cluster = cluster.start();
    for command in [&["user", "add", "root:secret"][..], &["user", "grant-role", "root", "root"], &["auth", "enable"]] {
        cluster.etcdctl(0, command).unwrap();
    }
    cluster.client_flags = vec!["--user=root:secret".into()];
    assert_streams_work(&cluster);
    cluster.switch(QUORATE);
    assert_streams_work(&cluster);

    let login = json!({"name": "root", "password": "secret"});
    let mut unary = Socket::open(&cluster, "/v3/auth/authenticate", &[("Origin", "http://allowed.test:80")]);
    assert!(unary.ask(login)["token"].is_string() && unary.0.read().unwrap().is_close());
    assert!(Socket::try_open(&cluster, "/v3/watch", &[("Origin", "http://other.test:80")]).is_none());
    assert!(Socket::try_open(&cluster, "/v3/watch", &[("Origin", &cluster.members[0].client)]).is_some());

    let mut oversized = Socket::open(&cluster, "/v3/watch", &[]);
    let ended = oversized.0.send(Message::text(" ".repeat(8 << 20))).and_then(|()| oversized.0.read()).unwrap_err();
    assert!(!matches!(&ended, tungstenite::Error::Io(error) if error.kind() == ErrorKind::WouldBlock), "{ended}");
    cluster.put(0);
}
