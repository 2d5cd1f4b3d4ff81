//! Who asks, as members will judge it: the token is passed on as it came. A certificate is not: members see the proxy's.

use tonic::Request;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

/// What of a request's metadata goes on to the members.
const PASSED: [&str; 7] =
    ["token", "authorization", "hasleader", "client-api-version", "grpc-timeout", "quorate-repeatable", "quorate-raft-roles"];

/// The token a request came with, under its name; none for those who did not sign in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Identity(Option<(&'static str, MetadataValue<Ascii>)>);

impl Identity {
    pub fn of(metadata: &MetadataMap) -> Self {
        Self(["token", "authorization"].into_iter().find_map(|name| Some((name, metadata.get(name)?.clone()))))
    }

    pub fn is_anonymous(&self) -> bool {
        self.0.is_none()
    }

    pub fn token_bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |(_, token)| token.len())
    }

    /// A request of the proxy's own in this one's name.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some((name, token)) = &self.0 {
            request.metadata_mut().insert(*name, token.clone());
        }
        request
    }
}

/// Whether the caller wants an error rather than silence while there is no leader.
pub fn requires_leader(metadata: &MetadataMap) -> bool {
    metadata.get("hasleader").is_some_and(|value| value == "true")
}

/// The request as it goes on.
pub fn passed<T>(request: Request<T>) -> Request<T> {
    let (metadata, _, message) = request.into_parts();
    with(&metadata, message)
}

/// Another message in place of the one that came with this metadata.
pub fn with<T>(metadata: &MetadataMap, message: T) -> Request<T> {
    let mut request = Request::new(message);
    for name in PASSED {
        if let Some(value) = metadata.get(name) {
            request.metadata_mut().insert(name, value.clone());
        }
    }
    request
}
