//! Quorate: a replicated key-value store that speaks etcd's v3 API.
//!
//! The modules; a test holds their dependencies against a table.

pub use quorate_core::{auth, engine, env, lease, mvcc, node, queue, request, state, types, wal, watch};
pub use quorate_offline::{bolt, data_dir, snapshot};

pub mod api;
pub mod backups;
pub mod config;
pub mod discovery;
pub mod exit;
pub mod gateway;
pub mod membership;
pub mod net;
pub mod peer;
pub mod proxy;
#[cfg(test)]
mod reference_tests;
pub mod space;
pub mod startup;
pub mod switch;
pub mod telemetry;
pub mod tools;
pub mod v2;
