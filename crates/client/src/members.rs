//! The members that a client knows, and its identity with them: what clones of a client and their streams share.

use std::sync::atomic::{AtomicBool, AtomicUsize};

use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;

use crate::address::Address;
use crate::config::Credentials;

pub(crate) struct Shared {
    pub nodes: Vec<MemberEndpoint>,
    /// Where the next call goes; counts on when `spread` is set.
    pub turn: AtomicUsize,
    pub spread: bool,
    pub credentials: Option<Credentials>,
    pub token: Mutex<Option<MetadataValue<Ascii>>>,
    /// The server said that authentication is off, so there is no token to get until a call fails for want of one.
    pub open_to_all: AtomicBool,
    /// Held while signing in, so that many failing calls make one sign-in.
    pub signing_in: tokio::sync::Mutex<()>,
    pub limits: Limits,
}

pub(crate) struct MemberEndpoint {
    pub address: Address,
    pub channel: Channel,
    pub trouble: Mutex<Trouble>,
}

/// What has gone wrong with a member since its last answer.
#[derive(Default)]
pub(crate) struct Trouble {
    /// Passed over until then, while others are left.
    pub avoid_until: Option<Instant>,
    /// Why the last attempt to connect failed.
    pub connect_error: Option<String>,
}

/// Message sizes, bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub send: usize,
    pub receive: usize,
}
