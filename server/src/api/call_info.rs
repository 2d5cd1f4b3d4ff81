//! What comes with a call's message.

use std::sync::Arc;

use tonic::{Extensions, metadata::MetadataMap};

use crate::net::{ConnInfo, Origin};

/// Metadata, and who sent them.
#[derive(Clone, Copy)]
pub struct CallInfo<'a> {
    /// What gRPC calls metadata, and HTTP headers.
    pub metadata: &'a MetadataMap,
    /// Who is on the other side, if a connection brought the call.
    pub client: Option<&'a Arc<ConnInfo>>,
    /// Set if the JSON or v2 API made the call for a client.
    pub origin: Option<&'a Origin>,
}

impl<'a> CallInfo<'a> {
    /// That of a request.
    pub fn new(metadata: &'a MetadataMap, extensions: &'a Extensions) -> CallInfo<'a> {
        CallInfo { metadata, client: extensions.get(), origin: extensions.get() }
    }
}
