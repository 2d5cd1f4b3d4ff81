//! Publish and subscribe: each subscriber receives every message once and in order, including
//! messages that were published while it was disconnected.
//!
//! ```text
//! publish_subscribe publish news "it rains"
//! publish_subscribe subscribe news               # prints new messages as REVISION MESSAGE
//! publish_subscribe subscribe news 1234          # resumes after revision 1234
//! ```

use examples::{Result, connect, until_answered};
use quorate_client::prefix_end;
use quorate_client::proto::etcdserverpb::{LeaseGrantRequest, PutRequest, WatchCreateRequest};

/// Message TTL in seconds. Subscribers can still read an expired message until it is compacted.
const KEPT: i64 = 3600;

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["publish", topic, message] => {
            let lease = until_answered(|| client.lease_grant(LeaseGrantRequest { ttl: KEPT, id: 0 })).await?.id;
            // Each message has a unique key, so a retried put is an update, which subscribers skip.
            let key = format!("topics/{topic}/{:016x}", rand::random::<u64>());
            let put = PutRequest { key: key.into(), value: message.to_string().into(), lease, ..Default::default() };
            until_answered(|| client.put(put.clone())).await?;
            Ok(())
        }
        ["subscribe", topic, ref after @ ..] => {
            let prefix = format!("topics/{topic}/");
            let after: i64 = after.first().map_or(Ok(-1), |revision| revision.parse())?;
            let mut watcher = client.watcher(WatchCreateRequest {
                range_end: prefix_end(prefix.as_bytes()).into(),
                key: prefix.into(),
                start_revision: after + 1,
                ..Default::default()
            });
            loop {
                let answer = watcher.next().await?;
                if answer.created {
                    println!("subscribed");
                }
                if answer.canceled {
                    return Err(format!("messages up to revision {} are gone", answer.compact_revision).into());
                }
                for event in &answer.events {
                    let Some(pair) = &event.kv else { continue };
                    let pair = pair.decode()?;
                    if pair.version == 1 {
                        println!("{} {}", pair.mod_revision, String::from_utf8_lossy(&pair.value));
                    }
                }
            }
        }
        _ => Err("publish_subscribe publish TOPIC MESSAGE | subscribe TOPIC [REVISION]".into()),
    }
}
