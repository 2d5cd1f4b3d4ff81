//! Service discovery: servers register their addresses, and clients watch the list.
//!
//! ```text
//! service_discovery register web 10.0.0.1:80     # stays registered while it runs
//! service_discovery watch web                    # prints the addresses whenever they change
//! ```

use examples::{Result, TTL, change, connect, pairs, until_answered};
use quorate_client::Session;
use quorate_client::proto::etcdserverpb::PutRequest;

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["register", service, address] => loop {
            // The lease deletes the key `TTL` seconds after the server dies or is disconnected.
            let session = until_answered(|| Session::open(&client, TTL)).await?;
            let entry = PutRequest {
                key: format!("services/{service}/{address}").into(),
                value: address.to_string().into(),
                lease: session.lease(),
                ..Default::default()
            };
            until_answered(|| client.put(entry.clone())).await?;
            println!("registered");
            session.lost().await;
        },
        ["watch", service] => loop {
            let prefix = format!("services/{service}/");
            let (servers, revision) = pairs(&client, &prefix).await?;
            let addresses: Vec<_> = servers.iter().map(|server| String::from_utf8_lossy(&server.value)).collect();
            println!("{}", addresses.join(" "));
            change(&client, &prefix, revision).await?;
        },
        _ => Err("service_discovery register SERVICE ADDRESS | watch SERVICE".into()),
    }
}
