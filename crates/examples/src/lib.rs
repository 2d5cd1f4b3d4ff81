//! Shared helpers for the examples: connecting, retrying, listing and watching.

use quorate_client::proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_client::proto::etcdserverpb::{Compare, RangeRequest, WatchCreateRequest, compare};
use quorate_client::proto::mvccpb::KeyValue;
use quorate_client::{Client, Config, Error, prefix_end};
use std::future::Future;
use std::time::Duration;

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Session lease TTL in seconds. The keys of a dead or disconnected client expire after this time.
pub const TTL: i64 = 10;

/// Creates a client for the comma-separated endpoints in `ENDPOINTS`.
pub fn connect() -> Result<Client> {
    let endpoints = std::env::var("ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:2379".to_string());
    Ok(Client::new(Config::new(endpoints.split(',')))?)
}

/// Retries `call` until a member responds. Use it only for idempotent requests, because a request
/// without a response may have been applied.
pub async fn until_answered<T, F: Future<Output = quorate_client::Result<T>>>(call: impl Fn() -> F) -> Result<T> {
    loop {
        match call().await {
            Err(error) if error.went_away() || matches!(error, Error::Timeout | Error::Connect(_)) => {
                eprintln!("{error}; once more");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            answer => return Ok(answer?),
        }
    }
}

/// Returns the key-values under `prefix` in creation order, and the revision of the read.
pub async fn pairs(client: &Client, prefix: &str) -> Result<(Vec<KeyValue>, i64)> {
    let request = RangeRequest {
        key: prefix.to_string().into(),
        range_end: prefix_end(prefix.as_bytes()).into(),
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..Default::default()
    };
    let answer = until_answered(|| client.range(request.clone())).await?;
    let pairs = answer.kvs.iter().map(|pair| pair.decode()).collect::<std::result::Result<_, _>>()?;
    Ok((pairs, answer.header.map_or(0, |header| header.revision)))
}

/// Waits for a change under `prefix` after `revision`. The caller should then read the keys again.
pub async fn change(client: &Client, prefix: &str, revision: i64) -> Result {
    let mut watcher = client.watcher(WatchCreateRequest {
        key: prefix.to_string().into(),
        range_end: prefix_end(prefix.as_bytes()).into(),
        start_revision: revision + 1,
        ..Default::default()
    });
    loop {
        let answer = watcher.next().await?;
        // A watch that compaction canceled may have missed a change, so report one.
        if answer.canceled || !answer.events.is_empty() {
            return Ok(());
        }
    }
}

/// Returns a transaction comparison that succeeds if `key` was created at `revision`. With
/// revision 0, it succeeds if the key does not exist.
pub fn created_at(key: &str, revision: i64) -> Compare {
    Compare {
        result: compare::CompareResult::Equal.into(),
        target: compare::CompareTarget::Create.into(),
        key: key.to_string().into(),
        target_union: Some(compare::TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}
