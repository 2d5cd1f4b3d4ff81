//! Recognises etcd on the peer network. Its protocol is not implemented.

use std::sync::{Arc, Once};
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use http::StatusCode;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Dial;

pub const MIXED_CLUSTER: &str = "etcd and Quorate members cannot be mixed in one cluster; move the data with `quoratectl migrate`";

/// Returns true if the peer at `url` serves etcd's probe, which no Quorate member does.
pub async fn is_etcd(dial: &Arc<dyn Dial>, url: &str, timeout: Duration) -> bool {
    let probe = async {
        let mut stream = dial.dial(url).await?;
        stream.write_all(b"GET /raft/probing HTTP/1.0\r\n\r\n").await?;
        stream.flush().await?;
        let mut response = Vec::new();
        // A TLS connection may end without an alert, which is an error after the last byte.
        let _ = stream.take(1024).read_to_end(&mut response).await;
        std::io::Result::Ok(String::from_utf8_lossy(&response).contains(r#"{"OK":true"#))
    };
    matches!(tokio::time::timeout(timeout, probe).await, Ok(Ok(true)))
}

/// Returns the routes that reject an etcd member's Raft streams and log the reason once.
pub(super) fn routes() -> Router {
    static WARNING: Once = Once::new();
    let reject = || async {
        WARNING.call_once(|| tracing::warn!("an etcd member connected to the peer port: {MIXED_CLUSTER}"));
        (StatusCode::NOT_FOUND, MIXED_CLUSTER)
    };
    Router::new().route("/raft/stream/{*path}", any(reject))
}
