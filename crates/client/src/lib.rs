//! An asynchronous Rust client for etcd's v3 API. It works with Quorate and etcd.
//!
//! Create a [`Client`] from a [`Config`] with one or more endpoints. The client is cheap to clone
//! and fails over between the endpoints. It has one method per RPC, which takes and returns the
//! protobuf messages in [`proto`]. [`Watcher`] resumes a watch after a lost connection, and
//! [`KeepAlive`] renews a lease. [`Session`], [`Mutex`] and [`Election`] provide distributed locks
//! and leader election.
//!
//! # Example
//!
//! This program writes a key, reads it and watches it. It needs a server on `127.0.0.1:2379`.
//!
//! ```no_run
//! use quorate_client::proto::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest};
//! use quorate_client::{Client, Config};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = Client::new(Config::new(["http://127.0.0.1:2379"]))?;
//!
//!     let put = PutRequest { key: "greeting".into(), value: "hello".into(), ..Default::default() };
//!     let revision = client.put(put).await?.header.map_or(0, |header| header.revision);
//!
//!     let get = RangeRequest { key: "greeting".into(), ..Default::default() };
//!     for kv in client.range(get).await?.kvs {
//!         println!("value: {:?}", kv.decode()?.value);
//!     }
//!
//!     // Print the put above and every later change.
//!     let mut watcher = client.watcher(WatchCreateRequest {
//!         key: "greeting".into(),
//!         start_revision: revision,
//!         ..Default::default()
//!     });
//!     loop {
//!         for kv in watcher.next().await?.events.into_iter().filter_map(|event| event.kv) {
//!             let kv = kv.decode()?;
//!             println!("revision {}: {:?}", kv.mod_revision, kv.value);
//!         }
//!     }
//! }
//! ```
//!
//! # Guarantees
//!
//! - The client retries a request only when that is safe. It retries a read if a member is
//!   unavailable. It retries a write only if no connection was established, so that no server can
//!   have received the write.
//! - A call completes within its timeout ([`Config::timeout`], [`Client::timeout`]). Without a
//!   timeout, it waits for a server indefinitely.
//! - The client reads certificates, keys and CA bundles at each TLS handshake, so renewed files
//!   need no restart.

mod address;
pub mod certificate_names;
mod client;
mod concurrency;
mod config;
mod connector;
pub mod discovery;
mod error;
mod http_get;
mod keep_alive;
mod keys;
mod line;
mod members;
mod migration;
pub mod proxy;
mod services;
mod snapshot;
pub mod tcp;
mod tls;
pub mod trust;
mod watch;

pub use address::{Address, Scheme};
pub use client::Client;
pub use concurrency::{Election, LeaderKey, Mutex, Session};
pub use config::{Config, Credentials, Pem, TlsConfig};
pub use error::{Error, EtcdError, Result};
pub use http_get::{get_response, page, tls_failure};
pub use keep_alive::KeepAlive;
pub use keys::{FROM_KEY_END, prefix_end};
pub use quorate_proto as proto;
pub use snapshot::SnapshotFormat;
pub use tonic::{Code, Streaming};
pub use watch::{WatchSender, WatchStream, Watcher};
