//! The protocol between `kubectl quorate restore-object` and the pod that reads the backups.
//!
//! The plugin forwards a port, and sends one [`Request`]. The pod responds with [`Reply`] messages. Each is one line of JSON.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The pod's port. It listens only on loopback.
pub const PORT: u16 = 8082;
/// The entry of the cluster's client Secret that a caller must be able to read.
pub const SECRET_KEY: &str = "tls.key";

/// Selects Kubernetes objects. An empty field selects all.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ObjectSelector {
    pub namespace: String,
    /// A resource or a kind, such as `secrets` or `Certificate.cert-manager.io`.
    pub resource: String,
    pub name: String,
    /// The API server's `--etcd-prefix`.
    pub etcd_prefix: String,
}

/// Asks for objects.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The [`proof`] of the client Secret. Empty for a cluster without TLS.
    pub proof: String,
    pub selector: ObjectSelector,
    /// In RFC 3339. Without a time, the request is for the deleted objects.
    pub time: Option<String>,
    pub accepts_loss: bool,
}

/// A part of the result. Without a final `Done`, the result is incomplete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// A line for standard error. It never has an object's content.
    Note(String),
    /// One YAML document.
    Manifest(String),
    Done,
    Failed(String),
}

/// Returns a text that shows knowledge of the private `key`, but is no credential for the cluster.
pub fn proof(key: &[u8]) -> String {
    let digest = Sha256::new().chain_update("quorate restore-object\n").chain_update(key).finalize();
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}
