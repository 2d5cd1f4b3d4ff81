//! Another store's data for a new cluster: where it is, and how far the copy is.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::reference::NameReference;
use crate::names::ImportPhase;

/// A running etcd or Quorate cluster to import. It keeps serving clients during the copy, and
/// rejects writes after the cutover.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ImportSource {
    /// Client URLs of all members of the source, such as `https://10.0.0.1:2379`.
    #[schemars(length(min = 1, max = 32), inner(length(max = 512)))]
    #[x_kube(validation = Rule::new("self.all(url, url.matches('^https?://[^/,[:space:]]+$'))")
        .message("an endpoint is http:// or https://, a host and a port, such as https://10.0.0.1:2379"))]
    pub endpoints: Vec<String>,
    /// Secret with the source's CA (`ca.crt`), and a client certificate (`tls.crt`) and key
    /// (`tls.key`) that the source accepts. Default: no client certificate, and the system's CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_secret_ref: Option<NameReference>,
    /// Secret with the `username` and `password` of a source user with the root role, if the source
    /// requires authentication. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<NameReference>,
    /// When to cut over. `Manual` keeps replicating until you create a QuorateTask of type Cutover.
    /// `Automatic` cuts over as soon as the copy has caught up. Default: Manual.
    #[serde(default)]
    pub cutover: CutoverPolicy,
    /// Import although the source has or may have keys in its v2 store, which are not copied. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discard_v2_keys: Option<bool>,
    /// Let a failover use a copy that may have outdated users or writes that are not the source's. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_unverified_copy: Option<bool>,
}

/// When a store is handed over.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CutoverPolicy {
    /// When a QuorateTask of type Cutover asks for it; until then the copy follows.
    #[default]
    Manual,
    /// As soon as the copy has caught up.
    Automatic,
}

/// Progress of an import.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ImportStatus {
    /// Waiting, Copying, Following, CuttingOver or HandedOver.
    pub phase: String,
    /// The newest revision that has been copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Number of revisions by which the copy lagged the source at `reportedAt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<i64>,
    /// Time of the last progress report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<Time>,
    /// The error that blocks the import, and its remedy. The operator keeps retrying.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Time of the cutover or failover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handed_over_at: Option<Time>,
    /// Time during which neither cluster accepted writes, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_milliseconds: Option<i64>,
    /// After a failover: true while the source may still accept writes. The operator tries for one
    /// week to reach the source and block its writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_open: Option<bool>,
    /// After a failover, once the source is reachable again: the number of its revisions that this
    /// cluster lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_revisions: Option<i64>,
}

/// The other store still has the last word: no client may write here.
pub fn is_open(import: Option<&ImportStatus>) -> bool {
    import.is_some_and(|import| import.phase != ImportPhase::HandedOver.as_str())
}
