//! Reads etcd's Raft snapshots, and encodes the one with which a converted etcd member starts.
//!
//! The database holds data that no log entry created. etcd sends its database to a new member only
//! if its log starts after a snapshot. Otherwise it replicates the log, and that member stays empty.

use crate::types::crc32c;
use prost::Message;
use serde_json::{Value, json};

use super::cluster::EtcdCluster;

/// `raftpb.ConfState`.
#[derive(prost::Message)]
pub(super) struct ConfState {
    #[prost(uint64, repeated, packed = "false", tag = "1")]
    pub voters: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    pub learners: Vec<u64>,
}

/// `walpb.Snapshot`.
#[derive(prost::Message)]
struct WalSnapshot {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(message, optional, tag = "3")]
    conf_state: Option<ConfState>,
}

/// `raftpb.SnapshotMetadata`.
#[derive(prost::Message)]
pub(super) struct Position {
    #[prost(message, optional, tag = "1")]
    pub conf_state: Option<ConfState>,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(uint64, tag = "3")]
    term: u64,
}

/// `raftpb.Snapshot`.
#[derive(prost::Message)]
pub(super) struct Snapshot {
    /// The v2 store as JSON.
    #[prost(bytes = "bytes", tag = "1")]
    pub store: bytes::Bytes,
    #[prost(message, optional, tag = "2")]
    pub position: Option<Position>,
}

/// `snappb.Snapshot`, the content of a `.snap` file.
#[derive(prost::Message)]
struct SnapFile {
    #[prost(uint32, tag = "1")]
    crc: u32,
    /// An encoded [`Snapshot`].
    #[prost(bytes = "bytes", tag = "2")]
    snapshot: bytes::Bytes,
}

/// Returns the newest intact snapshot in `dir`.
pub(super) fn newest(dir: &std::path::Path) -> Option<Snapshot> {
    let mut paths: Vec<_> = std::fs::read_dir(dir).ok()?.filter_map(|file| Some(file.ok()?.path())).collect();
    paths.sort();
    paths.iter().rev().filter(|path| path.extension().is_some_and(|extension| extension == "snap")).find_map(|path| {
        let file = SnapFile::decode(bytes::Bytes::from(std::fs::read(path).ok()?)).ok()?;
        Snapshot::decode(file.snapshot.clone())
            .ok()
            .filter(|snapshot| snapshot.position.is_some() && crc32c(&file.snapshot) == file.crc)
    })
}

fn conf_state(cluster: &EtcdCluster) -> Option<ConfState> {
    Some(ConfState { voters: cluster.members.iter().map(|member| member.id).collect(), learners: Vec::new() })
}

/// Returns the snapshot's WAL record.
pub(super) fn wal_record(cluster: &EtcdCluster) -> Vec<u8> {
    WalSnapshot { index: cluster.index, term: cluster.term, conf_state: conf_state(cluster) }.encode_to_vec()
}

/// Returns the name and content of the `.snap` file. etcd 3.7 does not read it, but older versions
/// need it, and 3.4 takes the membership from its v2 store.
pub(super) fn file(cluster: &EtcdCluster) -> (String, Vec<u8>) {
    let EtcdCluster { index, term, .. } = *cluster;
    let directory = |path: &str, children: Value| json!({"Path": path, "Children": children});
    let members = cluster.members.iter().map(|member| {
        let path = format!("/0/members/{:x}", member.id);
        let key = |name: &str, value: Value| json!({"Path": format!("{path}/{name}"), "Value": value.to_string()});
        let attributes = json!({
            "attributes": key("attributes", json!({"name": member.name, "clientURLs": member.client_urls})),
            "raftAttributes": key("raftAttributes", json!({"peerURLs": member.peer_urls})),
        });
        (format!("{:x}", member.id), directory(&path, attributes))
    });
    let members = directory("/0/members", Value::Object(members.collect()));
    let root = directory("/", json!({"0": directory("/0", json!({"members": members})), "1": directory("/1", json!({}))}));
    let snapshot = Snapshot {
        store: json!({"Root": root, "CurrentVersion": 2}).to_string().into(),
        position: Some(Position { conf_state: conf_state(cluster), index, term }),
    };
    let encoded = snapshot.encode_to_vec();
    let file = SnapFile { crc: crc32c(&encoded), snapshot: encoded.into() };
    (format!("{term:016x}-{index:016x}.snap"), file.encode_to_vec())
}
