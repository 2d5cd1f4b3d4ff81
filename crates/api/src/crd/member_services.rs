//! Addresses at which clients outside Kubernetes reach single members.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const ORDINAL: &str = "{ordinal}";
/// The largest cluster has seven members and a spare.
const ORDINALS: std::ops::Range<u32> = 0..8;

/// A Service for each member.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct MemberServices {
    /// HOST or HOST:PORT of a member, in which `{ordinal}` stands for its number, such as
    /// `kv-{ordinal}.example.com`. Members advertise it, and generated certificates include it. The
    /// port is the Service's, or the node port for the type NodePort. Default port: 2379.
    #[schemars(length(max = 253), pattern(r"^[-a-z0-9.:]*(\{ordinal\}[-a-z0-9.:]*)+$"))]
    pub address: String,
    /// Annotations of these Services, in place of `service.annotations`. In a value, `{ordinal}`
    /// stands for the member's number. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl MemberServices {
    /// Returns HOST:PORT for a member's number, or for a variable that holds it.
    pub fn authority(&self, ordinal: impl ToString) -> String {
        let default_port = if self.address.contains(':') { "" } else { ":2379" };
        self.address.replace(ORDINAL, &ordinal.to_string()) + default_port
    }

    /// Returns the member's port, if it is valid.
    pub fn port(&self, ordinal: u32) -> Option<u16> {
        self.authority(ordinal).split_once(':')?.1.parse().ok().filter(|port| *port > 0)
    }

    /// Returns true if every possible member has a host and a valid port.
    pub fn is_valid(&self) -> bool {
        !self.address.starts_with(':') && ORDINALS.into_iter().all(|ordinal| self.port(ordinal).is_some())
    }

    /// Returns the hosts of all possible members, so that scaling needs no new certificate.
    pub fn hosts(&self) -> Vec<String> {
        let host = self.address.split(':').next().unwrap_or_default();
        let mut hosts: Vec<_> = ORDINALS.map(|ordinal| host.replace(ORDINAL, &ordinal.to_string())).collect();
        hosts.dedup();
        hosts
    }

    /// Returns the annotations of one member's Service.
    pub fn annotations_for(&self, ordinal: u32) -> BTreeMap<&str, String> {
        self.annotations.iter().map(|(key, value)| (key.as_str(), value.replace(ORDINAL, &ordinal.to_string()))).collect()
    }
}
