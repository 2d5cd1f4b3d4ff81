//! Reads a plain HTTP page of a member's or an agent's pod.

use std::net::SocketAddr;
use std::time::Duration;

use axum::http::Response;
use quorate_client::{Config, get_response};

/// Returns the response, with any status, if it arrives within `timeout`.
pub async fn get(address: SocketAddr, path: &str, timeout: Duration) -> quorate_client::Result<Response<String>> {
    let endpoint = format!("http://{address}");
    let mut config = Config::new([endpoint.clone()]);
    config.timeout = Some(timeout);
    get_response(&config, &endpoint, path).await
}

/// Answers every request with `response`.
#[cfg(test)]
pub async fn serve(response: impl axum::response::IntoResponse + Clone + Send + Sync + 'static) -> SocketAddr {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(response)).into_future());
    address
}
