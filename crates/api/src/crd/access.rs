//! QuorateRole and QuorateUser: who may do what in a cluster's store.

// Each printer column has a type, which the lint takes for one attribute given twice.
#![allow(clippy::duplicated_attributes)]

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::reference::NameReference;

/// A role in a cluster's store.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateRole",
    plural = "quorateroles",
    shortname = "qrole",
    category = "quorate",
    namespaced,
    status = "AccessStatus",
    derive = "PartialEq",
    doc = "A role in a Quorate cluster: a set of permissions on keys.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name != 'root'").message("the role root permits everything and cannot be changed: use another name")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.clusterRef == oldSelf.clusterRef")
    .message("clusterRef cannot be changed: create another object for the other cluster"))]
#[x_kube(validation = Rule::new("has(self.name) ? has(oldSelf.name) && self.name == oldSelf.name : !has(oldSelf.name)")
    .message("name cannot be changed: create another object"))]
pub struct QuorateRoleSpec {
    /// The QuorateCluster in the same namespace.
    pub cluster_ref: NameReference,
    /// Name of the role in the cluster. Default: `metadata.name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = Rule::new("self != 'root'").message("root is the operator's own user and role: use another name"))]
    pub name: Option<String>,
    /// Whether deleting this object deletes the role from the cluster. `Retain` keeps the role and
    /// sets no finalizer. Default: Delete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// Permissions of the role. The operator revokes all others. Default: none.
    #[serde(default)]
    #[schemars(length(max = 256))]
    pub permissions: Vec<KeyPermission>,
}

/// Access to a key, a key range or a prefix.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.key) != has(self.prefix)").message("set either key or prefix"))]
#[x_kube(validation = Rule::new("!has(self.rangeEnd) || has(self.key)").message("rangeEnd needs key, where the range begins"))]
#[x_kube(validation = Rule::new("!has(self.rangeEnd) || !has(self.key) || self.rangeEnd > self.key || self.rangeEnd == '\\u0000'")
    .message("rangeEnd must come after key"))]
pub struct KeyPermission {
    /// A single key, or with `rangeEnd` the first key of a range. Set either `key` or `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub key: Option<String>,
    /// Exclusive end of the range that starts at `key`. Default: only `key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub range_end: Option<String>,
    /// A key prefix. An empty prefix matches all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub prefix: Option<String>,
    /// Permitted operations on the keys.
    pub access: KeyAccess,
}

/// What may be done with keys.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum KeyAccess {
    #[default]
    Read,
    Write,
    ReadWrite,
}

/// A user of a cluster's store.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QuorateUser",
    plural = "quorateusers",
    shortname = "quser",
    category = "quorate",
    namespaced,
    status = "AccessStatus",
    derive = "PartialEq",
    doc = "A user of a Quorate cluster. The operator creates a Secret with its credentials and endpoints.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.secretName"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name != 'root' && self.metadata.name.size() <= 63")
        .message("metadata.name must be at most 63 characters, and not root, which is the operator's own user")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.clusterRef == oldSelf.clusterRef")
    .message("clusterRef cannot be changed: create another object for the other cluster"))]
#[x_kube(validation = Rule::new("has(self.name) ? has(oldSelf.name) && self.name == oldSelf.name : !has(oldSelf.name)")
    .message("name cannot be changed: create another object"))]
pub struct QuorateUserSpec {
    /// The QuorateCluster in the same namespace.
    pub cluster_ref: NameReference,
    /// Name of the user in the cluster. Default: `metadata.name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = Rule::new("self != 'root'").message("root is the operator's own user and role: use another name"))]
    pub name: Option<String>,
    /// Whether deleting this object deletes the user from the cluster. `Retain` keeps the user and
    /// sets no finalizer. Default: Delete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// Names of the user's roles: QuorateRoles, other roles in the cluster, or `root`. The operator
    /// revokes all others. Default: none.
    #[serde(default)]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub roles: Vec<String>,
    /// Secret with the key `password`. Default: the operator generates a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<NameReference>,
    /// Whether the user's Secret contains a client certificate, in `tls.mode` SelfSigned. False revokes it. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<bool>,
}

/// What happens in the cluster's data when a role or user object is deleted.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum DeletionPolicy {
    Delete,
    Retain,
}

/// Observed state of the role or user.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AccessStatus {
    /// The generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The `status.clusterID` of the cluster in which the role or user exists.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// For a user: name of the connection Secret. It contains `endpoints`, `username`, `password`
    /// and `ca.crt`. In `tls.mode` SelfSigned it also contains `tls.crt` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// For a user: the valid certificates. Maps each serial number to its expiry, in Unix seconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub certificates: BTreeMap<String, i64>,
    /// Conditions Ready and Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}
