//! Reaches a cluster's pods through the API server, and reads its credentials.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Failure, Place};

/// Returns the entries of `secret`. A cluster without TLS has none.
pub async fn credentials(place: &Place, secret: Option<String>) -> kube::Result<BTreeMap<String, ByteString>> {
    let Some(secret) = secret else { return Ok(BTreeMap::new()) };
    Ok(place.api::<Secret>().get(&secret).await?.data.unwrap_or_default())
}

/// Connects to a port of a pod. If nothing listens there, the stream ends without data.
pub async fn forward(pods: &Api<Pod>, pod: &str, port: u16) -> Result<impl AsyncRead + AsyncWrite + Unpin + use<>, Failure> {
    let failed =
        |error| format!("cannot forward a port of pod {pod}, which needs the verbs get and create on pods/portforward: {error}");
    let mut forwarder = pods.portforward(pod, &[port]).await.map_err(failed)?;
    let stream = forwarder.take_stream(port).ok_or("the port was not forwarded")?;
    // The forwarder's task fails if the receiver of its errors is dropped.
    tokio::spawn(forwarder.take_error(port).ok_or("the port was not forwarded")?);
    Ok(stream)
}
