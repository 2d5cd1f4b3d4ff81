//! Distributed lock with a fencing token, which rejects the writes of a former lock holder.
//!
//! ```text
//! distributed_lock stock 10                      # increments the counter 10 times under the lock
//! ```
//!
//! A lock is not sufficient: its holder can pause, lose the lock and then write. Each write
//! therefore carries a fencing token, which is the creation revision of the lock's key. An external
//! system must reject any token that is lower than the highest token it has seen.

use examples::{Result, TTL, connect, created_at, pairs, until_answered};
use quorate_client::proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op::Request};
use quorate_client::{Client, Mutex, Session};

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [name, times] = &words[..] else { return Err("distributed_lock NAME TIMES".into()) };
    for _ in 0..times.parse::<u32>()? {
        while !add_one(&client, name).await? {
            eprintln!("the lock was lost before anything was written; once more");
        }
    }
    Ok(())
}

/// Increments the counter under the lock. Returns false if the lock was lost before the write.
async fn add_one(client: &Client, name: &str) -> Result<bool> {
    let session = until_answered(|| Session::open(client, TTL)).await?;
    let lock = Mutex::new(&session, format!("locks/{name}").as_bytes());
    let Ok(held) = until_answered(|| lock.lock()).await else { return Ok(false) };
    let (token, lock_key) = (held.revision, String::from_utf8_lossy(&held.key).into_owned());
    let counter = format!("counters/{name}/value");
    let mut unanswered = false;
    loop {
        // The value is "COUNT TOKEN". The token identifies a write whose response was lost.
        let (found, _) = pairs(client, &counter).await?;
        let text = found.first().map_or_else(String::new, |pair| String::from_utf8_lossy(&pair.value).into_owned());
        let (count, last) = text.split_once(' ').unwrap_or(("0", "0"));
        if last.parse::<i64>()? == token {
            println!("{count}");
            // Closing the session releases the lock. If that fails, lease expiry releases it.
            let _ = session.close().await;
            return Ok(true);
        }
        let value = format!("{} {token}", count.parse::<u64>()? + 1);
        let put = PutRequest { key: counter.clone().into(), value: value.into(), ..Default::default() };
        let success = vec![RequestOp { request: Some(Request::RequestPut(put)) }];
        let write = TxnRequest { compare: vec![created_at(&lock_key, token)], success, ..Default::default() };
        match client.txn(write).await {
            Ok(answer) if answer.succeeded => {}
            Ok(_) if unanswered => return Err("the lock was lost, and nobody said whether the last write came before that".into()),
            Ok(_) => return Ok(false),
            Err(error) => {
                eprintln!("{error}; looking whether it was written");
                unanswered = true;
            }
        }
    }
}
