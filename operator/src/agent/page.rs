//! The page on which a long-lived agent shows how it stands: /status, which the operator reads.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::routing::get;
use axum::{Json, Router};
use serde::Serialize;
use tokio::task::JoinHandle;

use super::{Error, io};

/// Shows what `page` holds, until it is aborted.
///
/// # Errors
/// When nobody can listen there.
pub async fn show<T>(listen: SocketAddr, page: Arc<Mutex<T>>) -> Result<JoinHandle<std::io::Result<()>>, Error>
where
    T: Clone + Serialize + Send + 'static,
{
    let listener = crate::http::bind(listen).map_err(io(listen.to_string()))?;
    let status = move || {
        let report = page.lock().expect("no one panics in there").clone();
        async move { Json(report) }
    };
    let router = Router::new().route("/status", get(status)).route("/healthz", get(|| async { "ok" }));
    Ok(tokio::spawn(async move { axum::serve(listener, router).await }))
}
