//! Barrier: workers start together once all of them are ready.
//!
//! ```text
//! coordination night-run 3                       # run three times; each waits for the others
//! ```

use examples::{Result, TTL, change, connect, pairs, until_answered};
use quorate_client::proto::etcdserverpb::PutRequest;
use quorate_client::{Client, Session};

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [name, count] = &words[..] else { return Err("coordination NAME WORKERS".into()) };
    let count: usize = count.parse()?;
    let ready = format!("barriers/{name}/ready/");
    loop {
        // The lease removes the key of a worker that dies while it waits.
        let session = until_answered(|| Session::open(&client, TTL)).await?;
        let key = format!("{ready}{:x}", session.lease());
        let entry = PutRequest { key: key.into(), lease: session.lease(), ..Default::default() };
        until_answered(|| client.put(entry.clone())).await?;
        println!("ready");
        tokio::select! {
            all = everybody(&client, name, count) => {
                all?;
                println!("all {count} are ready");
                return Ok(());
            }
            () = session.lost() => eprintln!("cut off from the cluster for too long; the others do not count on this worker"),
        }
    }
}

/// Waits until `count` workers are ready, or until another worker has written the start key.
async fn everybody(client: &Client, name: &str, count: usize) -> Result {
    let start = format!("barriers/{name}/start");
    loop {
        let (found, revision) = pairs(client, &format!("barriers/{name}/")).await?;
        // The start key has no lease. It must outlive the ready key of the first worker to exit.
        if found.iter().any(|pair| pair.key == start.as_bytes()) {
            return Ok(());
        }
        if found.len() >= count {
            let sign = PutRequest { key: start.into(), ..Default::default() };
            until_answered(|| client.put(sign.clone())).await?;
            return Ok(());
        }
        change(client, &format!("barriers/{name}/"), revision).await?;
    }
}
