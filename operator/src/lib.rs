//! The operator of Quorate: it makes, repairs and changes clusters that QuorateCluster resources describe.
//!
//! `controller` triggers the reconciles. That of a cluster, in `cluster`, is a pipeline:
//!
//! ```text
//!   spec ─► observe ─► view ─► plan ─► status ─► act
//!     └───► build ──────────────────────────────┘
//! ```
//!
//! `spec`, `view`, `plan`, `build` and `status` are pure. Only `kubernetes::write` writes to Kubernetes, and only `member_client`
//! calls members.
//!
//! `backup`, `restore`, `task` and `access` are the other controllers. Backups are taken and restored by the `agent`, in Jobs.
//!
//! `prepare_member` is no part of the controllers. It runs in the pods of the chart `quorate`.

pub mod access;
mod act;
pub mod address;
pub mod agent;
pub mod args;
pub mod backup;
mod backup_state;
mod build;
pub mod cluster;
pub mod conditions;
pub mod context;
pub mod controller;
pub mod cron;
mod debounce;
pub mod error;
mod expiry;
pub mod fleet;
pub mod http;
mod idle;
pub mod kubernetes;
pub mod leader_election;
pub mod member_client;
pub mod metrics;
mod migration;
mod observe;
mod once;
mod pki;
mod plan;
mod pod_page;
pub mod prepare_member;
mod quantity;
#[cfg(test)]
mod reference_tests;
pub mod restore;
pub mod server_program;
mod spec;
mod status;
pub mod task;
pub mod types;
mod view;

use quantity::quantity;
pub use quorate_api::{api_server_proxy, crd};
use quorate_api::{container, cut, names, now};
use sha2::{Digest, Sha256};

/// The longest time without a full reconcile. It bounds the repair of anything that no watch reports.
/// For a Secret, the bound is twice as long.
const MAX_IDLE_TIME: std::time::Duration = std::time::Duration::from_secs(1800);

/// A short name for bytes: equal bytes have equal names.
pub fn short_hash(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}
