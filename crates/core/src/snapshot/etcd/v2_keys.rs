//! Finds the v2 keys in the data directory of etcd 3.5 or older. They are not in its database, but in
//! its newest `.snap` file and the WAL after it.

use std::collections::BTreeSet;
use std::path::Path;

use prost::Message;
use serde_json::Value;

use super::{log, raft_snapshot};

/// The directory of clients' keys in the v2 store. `/0` holds the membership.
const KEYS: &str = "/1";

#[derive(prost::Message)]
struct Request {
    #[prost(string, tag = "2")]
    method: String,
    #[prost(string, tag = "3")]
    path: String,
}

/// Returns the v2 keys in `data_dir`, for a warning. Keys that have expired may be among them, and
/// unreadable files are skipped.
pub fn etcd_v2_keys(data_dir: &Path) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    let snapshot = raft_snapshot::newest(&data_dir.join("member/snap")).unwrap_or_default();
    if let Ok(store) = serde_json::from_slice::<Value>(&snapshot.store) {
        collect(&store["Root"]["Children"]["1"], &mut keys);
    }
    let tail = log::tail(&data_dir.join("member/wal"), snapshot.position.unwrap_or_default().index).unwrap_or_default();
    for Request { method, path } in tail.entries.into_iter().filter_map(|entry| Request::decode(entry.data).ok()) {
        let Some(key) = path.strip_prefix(KEYS).filter(|key| key.starts_with('/')) else { continue };
        match method.as_str() {
            "PUT" | "POST" => drop(keys.insert(key.to_owned())),
            "DELETE" => keys.retain(|known| !Path::new(known).starts_with(key)),
            _ => {}
        }
    }
    keys
}

fn collect(node: &Value, keys: &mut BTreeSet<String>) {
    match node["Children"].as_object() {
        Some(children) => children.values().for_each(|child| collect(child, keys)),
        None => keys.extend(node["Path"].as_str().and_then(|path| path.strip_prefix(KEYS)).map(str::to_owned)),
    }
}
