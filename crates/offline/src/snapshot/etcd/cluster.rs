//! A cluster and its members, as etcd stores them.

use quorate_proto::state::Member;
use serde::{Deserialize, Serialize};

/// A cluster as one of its members knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdCluster {
    pub cluster_id: u64,
    pub member_id: u64,
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
    /// Voters and learners at the end of the WAL.
    pub members: Vec<EtcdMember>,
}

impl EtcdCluster {
    /// Returns true if the member that this describes is the only one.
    pub fn is_single_member(&self) -> bool {
        matches!(&self.members[..], [only] if only.id == self.member_id)
    }
}

/// A member, with the field names of etcd's JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EtcdMember {
    pub id: u64,
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    pub name: String,
    #[serde(rename = "clientURLs")]
    pub client_urls: Vec<String>,
    #[serde(rename = "isLearner")]
    pub is_learner: bool,
}

impl EtcdMember {
    pub(super) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a member has only strings and numbers")
    }
}

impl From<Member> for EtcdMember {
    fn from(Member { id, name, peer_urls, client_urls, learner }: Member) -> Self {
        Self { id, peer_urls, name, client_urls, is_learner: learner }
    }
}

impl From<EtcdMember> for Member {
    fn from(EtcdMember { id, peer_urls, name, client_urls, is_learner }: EtcdMember) -> Self {
        Self { id, name, peer_urls, client_urls, learner: is_learner }
    }
}
