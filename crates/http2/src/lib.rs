//! HTTP/2 (RFC 9113), the server's side: what clients' connections speak.
//!
//! A connection is one task that reads, asks those who answer, and writes. Calls of [`UnaryCalls`] go from the bytes of a frame to their handler
//! and back without a task, a queue or HTTP's types between; all others are requests for a router, with bodies that flow.
//!
//! Invariants:
//! - Every buffer is charged to a [`MemoryAccount`].
//! - A stream that the client does not read holds back only that stream.
//! - The work for a frame does not depend on the number of open streams.
//! - A connection yields its thread after a time slice.
//!
//! ```text
//! bytes -> frames -> header block --> UnaryCalls -> message ---------\
//!                                \-> router -> head, body, trailers --+-> frames -> bytes
//! ```

pub mod admission;
mod bandwidth_ping;
mod body;
mod buffer;
mod connection;
mod frame;
mod gates;
mod hpack;
mod huffman;
mod memory;
mod output;
mod ready;
mod request;
mod static_table;
mod stream;
#[cfg(test)]
mod tests;

pub use connection::Connection;
pub use frame::PREFACE;
pub use memory::{Charge, ConnectionAccount, MIN_PROGRESS, MemoryAccount, RequestAccount, STALL_TIMEOUT};
pub use request::is_grpc_content_type;
pub use stream::stream_visits;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::{Request, Response};
use tokio_stream::Stream;
use tonic::Status;
use tonic::metadata::MetadataMap;

/// The largest receive window of a stream.
const MAX_STREAM_WINDOW: u32 = 1 << 20;
/// The receive window of a connection. It is restored on receipt; the account bounds the memory.
const CONNECTION_WINDOW: u32 = 16 << 20;
/// What a window is before anybody says otherwise.
const FIRST_WINDOW: u32 = 65_535;
/// Room for large tokens among the request's metadata.
const HEADER_LIST: u32 = 64 << 10;

/// What the operator may choose.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Requests of one connection at a time.
    pub max_streams: u32,
    /// How long a connection may be silent before it is pinged; zero never pings.
    pub ping_after: Duration,
    /// How long the answer to a ping may take before the connection is dropped.
    pub ping_timeout: Duration,
    /// Request bytes that a client may send on a stream before the handler reads them.
    pub stream_window: u32,
}

impl Settings {
    /// Scales the stream window so that the unread bytes of 512 streams fit in `memory`.
    #[must_use]
    pub fn with_window_for(self, memory: &MemoryAccount) -> Self {
        let stream_window = (memory.limit() / 512).clamp(FIRST_WINDOW as usize, MAX_STREAM_WINDOW as usize) as u32;
        Self { stream_window, ..self }
    }
}

impl Default for Settings {
    /// etcd's defaults.
    fn default() -> Self {
        Self {
            max_streams: u32::MAX,
            ping_after: Duration::from_secs(7200),
            ping_timeout: Duration::from_secs(20),
            stream_window: MAX_STREAM_WINDOW,
        }
    }
}

/// Answers every request that is no call of [`UnaryCalls`].
pub trait Answers {
    fn answer(&self, request: Request<Body>) -> Answering;

    /// Returns true if a call of `path` may never end by itself. Shutdown ends such calls at once.
    fn is_endless(&self, path: &str) -> bool;
}

/// An answer under way.
pub type Answering = Pin<Box<dyn Future<Output = Response<Body>> + Send>>;

/// Calls of gRPC with one request and one answer that are served without HTTP's types.
///
/// `C` is what the caller knows of a client.
pub trait UnaryCalls<C>: Send + Sync {
    /// The number of the method behind a path; without one the router is asked.
    fn method(&self, path: &str) -> Option<u8>;

    /// Returns false if a call with `metadata` must go to the router.
    fn accepts(&self, metadata: &MetadataMap) -> bool;

    /// Starts a call. The request body is `received`, followed by `rest` if the client is still
    /// sending. The response is one length-prefixed gRPC message.
    fn call(&self, method: u8, metadata: Arc<MetadataMap>, client: Arc<C>, received: Bytes, rest: Option<Body>) -> UnaryFuture;
}

/// An answer of [`UnaryCalls`] under way.
pub type UnaryFuture = Pin<Box<dyn Future<Output = Result<UnaryAnswer, Status>> + Send>>;

/// An answer of [`UnaryCalls`]. A long one need not be in memory as a whole: its pieces are asked for as the client takes them.
pub struct UnaryAnswer {
    pub first: Bytes,
    pub rest: Option<Pieces>,
}

/// What follows the first piece of an answer. After an error the client is told that the answer is not whole.
pub type Pieces = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;

impl From<Bytes> for UnaryAnswer {
    fn from(first: Bytes) -> Self {
        Self { first, rest: None }
    }
}
