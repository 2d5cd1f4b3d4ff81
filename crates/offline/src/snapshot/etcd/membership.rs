//! Reconstructs etcd's member list from its Raft snapshot and WAL. This module performs no I/O.
//!
//! The database's list is not reliable. After a restore or `--force-new-cluster`, etcd 3.4 leaves
//! the former members there, and later versions inherit them.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use serde_json::Value;

use super::cluster::EtcdMember;
use super::log::{self, MemberChange, Tail};
use super::raft_snapshot::Snapshot;

/// Values of Raft's `ConfChangeType`.
pub(super) const ADD_NODE: i32 = 0;
const REMOVE_NODE: i32 = 1;
const UPDATE_NODE: i32 = 2;
const ADD_LEARNER: i32 = 3;

#[derive(Clone, Default)]
pub(super) struct Membership {
    members: BTreeMap<u64, EtcdMember>,
    learners: BTreeSet<u64>,
    /// Removed IDs, in hexadecimal.
    pub removed: BTreeSet<String>,
}

/// Reads a member from etcd's JSON, in which any field can be missing or null.
fn member_of(id: u64, json: &Value) -> EtcdMember {
    let urls = |name: &str| json[name].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
    let name = json["name"].as_str().unwrap_or_default().into();
    EtcdMember { id, peer_urls: urls("peerURLs"), name, client_urls: urls("clientURLs"), is_learner: false }
}

impl Membership {
    /// Adds a row of the database's member list.
    pub fn add_row(&mut self, row: &[u8]) -> Result<(), serde_json::Error> {
        let json: Value = serde_json::from_slice(row)?;
        let id = json["id"].as_u64().unwrap_or_default();
        self.members.insert(id, member_of(id, &json));
        self.learners.extend((json["isLearner"] == true).then_some(id));
        Ok(())
    }

    /// Returns the members at `snapshot`. `stored`, the database's list, supplies URLs that its v2 store lacks.
    pub fn at_snapshot(snapshot: Snapshot, stored: &Self) -> Self {
        let store: Value = serde_json::from_slice(&snapshot.store).unwrap_or_default();
        let state = snapshot.position.unwrap_or_default().conf_state.unwrap_or_default();
        let removed = store.pointer("/Root/Children/0/Children/removed_members/Children").and_then(Value::as_object);
        let describe = |id: u64| {
            let text = store.pointer(&format!("/Root/Children/0/Children/members/Children/{id:x}/Children/raftAttributes/Value"));
            let json: Option<Value> = text.and_then(|text| serde_json::from_str(text.as_str()?).ok());
            let known = stored.members.get(&id).cloned().unwrap_or_default();
            (id, EtcdMember { id, peer_urls: json.map_or(known.peer_urls, |json| member_of(id, &json).peer_urls), ..known })
        };
        Self {
            members: state.voters.iter().chain(&state.learners).copied().map(describe).collect(),
            learners: state.learners.into_iter().collect(),
            removed: removed.into_iter().flatten().map(|(id, _)| id.clone()).collect(),
        }
    }

    /// Returns the members, with the names and client URLs that they have published in `stored`.
    pub fn into_members(self, stored: &Self) -> Vec<EtcdMember> {
        let complete = |member: EtcdMember| {
            let published = stored.members.get(&member.id).unwrap_or(&member).clone();
            EtcdMember { peer_urls: member.peer_urls, is_learner: self.learners.contains(&member.id), ..published }
        };
        self.members.into_values().map(complete).collect()
    }

    /// Applies the membership changes in `tail`. etcd logs a change before it validates it, so this
    /// repeats the validation. `stored` is the database's list, at the index `applied`.
    pub fn replay(&mut self, tail: &Tail, stored: &Self, applied: u64) -> Result<(), Box<dyn std::error::Error>> {
        for entry in tail.entries.iter().filter(|entry| entry.kind == log::CHANGE) {
            let MemberChange { kind, node: id, context } = MemberChange::decode(entry.data.clone())?;
            // The removal of a voter may never have had a quorum.
            if kind == REMOVE_NODE && entry.index > tail.commit.max(applied) && !self.learners.contains(&id) {
                continue;
            }
            if kind == REMOVE_NODE {
                self.removed.extend(self.members.remove(&id).map(|_| format!("{id:x}")));
                self.learners.remove(&id);
                continue;
            }
            let member = member_of(id, &serde_json::from_slice(&context)?);
            let mut others = self.members.values().filter(|other| other.id != id);
            let has_used_url = others.any(|other| other.peer_urls.iter().any(|url| member.peer_urls.contains(url)));
            let is_stored = stored.members.contains_key(&id) || stored.removed.contains(&format!("{id:x}"));
            match kind {
                _ if has_used_url || self.removed.contains(&format!("{id:x}")) => {}
                UPDATE_NODE => drop(self.members.entry(id).and_modify(|known| known.peer_urls = member.peer_urls)),
                // The limit of learners is unknown. The database shows the outcome, or else the default of 1 applies.
                ADD_LEARNER if !is_stored && (entry.index <= applied || !self.learners.is_empty()) => {}
                _ => {
                    self.members.entry(id).or_insert(member);
                    self.learners.remove(&id);
                    self.learners.extend((kind == ADD_LEARNER).then_some(id));
                }
            }
        }
        Ok(())
    }
}
