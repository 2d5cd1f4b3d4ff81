//! Finds the v2 keys in the data directory of etcd 3.5 or older. They are not in its database, but in
//! its newest `.snap` file and the WAL after it.
//!
//! The WAL also holds requests that failed. If a request's outcome cannot be derived, the key counts
//! as present.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use prost::Message;
use serde_json::Value;

use super::{SnapshotError, Source, WalOutline, raft_snapshot, schema};

/// The directory of clients' keys in the v2 store. `/0` holds the membership.
const KEYS: &str = "/1";
/// The expiry of a key without a TTL.
const NEVER: i64 = i64::MAX;

/// `etcdserverpb.Request`.
#[derive(Clone, prost::Message)]
struct Request {
    #[prost(string, tag = "2")]
    method: String,
    #[prost(bytes = "bytes", tag = "3")]
    path: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    value: Bytes,
    #[prost(bool, tag = "5")]
    is_dir: bool,
    #[prost(bytes = "bytes", tag = "6")]
    prev_value: Bytes,
    #[prost(uint64, tag = "7")]
    prev_index: u64,
    #[prost(bool, optional, tag = "8")]
    prev_exist: Option<bool>,
    /// In Unix nanoseconds; 0 without a TTL.
    #[prost(int64, tag = "9")]
    expiration: i64,
    #[prost(bool, tag = "12")]
    is_recursive: bool,
    #[prost(bool, tag = "17")]
    is_refresh: bool,
}

/// A key that may exist.
struct Key {
    /// `None` if it is unknown.
    value: Option<Bytes>,
    /// The latest possible expiry, in Unix nanoseconds.
    expiry: i64,
}

#[derive(Default)]
struct Keys(BTreeMap<String, Key>);

/// Returns the v2 keys that the stopped etcd in `data_dir` may hold, in order.
///
/// # Errors
/// Fails if etcd is running, or its v2 store cannot be read.
pub fn etcd_v2_keys(data_dir: &Path, wal: &WalOutline) -> Result<Vec<String>, SnapshotError> {
    if !may_have_v2_store(&Source::open(data_dir, true)?)? {
        return Ok(Vec::new());
    }
    let (mut keys, mut index) = (Keys::default(), 0);
    if let Some(snapshot) = raft_snapshot::newest(&data_dir.join("member/snap")) {
        let store = serde_json::from_slice::<Value>(&snapshot.store).ok().filter(|store| store["Root"].is_object());
        let damaged = || SnapshotError::Damaged(format!("{}: the newest .snap file has no v2 store", data_dir.display()));
        keys.load(&store.ok_or_else(damaged)?["Root"]["Children"]["1"]);
        index = snapshot.position.unwrap_or_default().index;
    }
    for entry in wal.tail(data_dir, index)?.entries {
        // Other entries are v3 requests or membership changes.
        if let Ok(request) = Request::decode(entry.data) {
            keys.apply(request, entry.index);
        }
    }
    Ok(keys.alive_at(nanoseconds(jiff::Timestamp::now())))
}

/// Returns false for the database of etcd 3.6 or later, which has no v2 keys and may lack a `.snap` file.
fn may_have_v2_store(database: &Source) -> Result<bool, SnapshotError> {
    // Only these releases record a storage version, but an older one keeps that of a snapshot that it restores.
    let version = database.get(schema::CLUSTER, schema::CLUSTER_VERSION)?.unwrap_or_default();
    let numbers: Vec<u64> = String::from_utf8_lossy(&version).split('.').map_while(|number| number.parse().ok()).collect();
    Ok(database.get(schema::META, schema::VERSION)?.is_none() || matches!(numbers[..], [3, ..=5, ..]))
}

fn nanoseconds(time: jiff::Timestamp) -> i64 {
    time.as_nanosecond().try_into().unwrap_or(NEVER)
}

impl Keys {
    /// Adds the keys below `node` of a stored v2 store.
    fn load(&mut self, node: &Value) {
        if let Some(children) = node["Children"].as_object() {
            children.values().for_each(|child| self.load(child));
        } else if let Some(name) = node["Path"].as_str().and_then(|path| path.strip_prefix(KEYS)) {
            // A key without a TTL has Go's zero time, the year 1, which is out of range too.
            let expiry = node["ExpireTime"].as_str().and_then(|time| time.parse().ok()).map_or(NEVER, nanoseconds);
            self.0.insert(name.into(), Key { value: node["Value"].as_str().map(|value| value.to_owned().into()), expiry });
        }
    }

    /// Applies the request of the WAL entry `index`.
    fn apply(&mut self, request: Request, index: u64) {
        let path = String::from_utf8_lossy(&request.path);
        let Some(name) = path.strip_prefix(KEYS).filter(|name| name.is_empty() || name.starts_with('/')) else { return };
        let compares = request.prev_index != 0 || !request.prev_value.is_empty();
        let known = self.0.get(name);
        // True if the request succeeds, provided that the key exists.
        let succeeds = known.is_some_and(|key| {
            request.prev_index == 0 && (request.prev_value.is_empty() || key.value.as_ref() == Some(&request.prev_value))
        });
        let expiry = if request.expiration == 0 { NEVER } else { request.expiration };
        let written = Key { value: (!request.is_refresh).then_some(request.value), expiry };
        match (request.method.as_str(), known) {
            ("PUT" | "POST", _) if request.is_dir => {}
            // etcd names the key after its store's index, which the WAL lacks.
            ("POST", _) => drop(self.0.insert(format!("{name}/(entry {index})"), written)),
            ("PUT", None) if compares || request.prev_exist == Some(true) => {}
            ("PUT", Some(key)) if !succeeds || request.prev_exist == Some(false) => {
                let value = written.value.filter(|value| key.value.as_ref() == Some(value));
                self.0.insert(name.into(), Key { value, expiry: expiry.max(key.expiry) });
            }
            ("PUT", _) => drop(self.0.insert(name.into(), written)),
            // etcd refuses to delete the root.
            ("DELETE", _) if !name.is_empty() => {
                if succeeds {
                    self.0.remove(name);
                }
                if request.is_recursive && !compares {
                    let below: Vec<_> =
                        self.0.range(format!("{name}/")..format!("{name}0")).map(|(name, _)| name.clone()).collect();
                    below.iter().for_each(|name| drop(self.0.remove(name)));
                }
            }
            _ => {}
        }
    }

    fn alive_at(self, now: i64) -> Vec<String> {
        self.0.into_iter().filter(|(_, key)| key.expiry > now).map(|(name, _)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(method: &str, name: &str) -> Request {
        Request { method: method.into(), path: format!("/1{name}").into(), value: "v".into(), ..Request::default() }
    }

    #[test]
    fn key_counts_unless_it_has_certainly_been_deleted_or_has_expired() {
        let (put, delete) = (request("PUT", "/d/k"), request("DELETE", "/d/k"));
        let expiring = Request { expiration: 5, ..put.clone() };
        let recursive = |name| Request { is_recursive: true, ..request("DELETE", name) };
        for (requests, count) in [
            (vec![put.clone()], 1),
            (vec![put.clone(), delete.clone()], 0),
            (vec![put.clone(), Request { prev_value: "v".into(), ..delete.clone() }], 0),
            (vec![put.clone(), Request { prev_value: "other".into(), ..delete.clone() }], 1),
            (vec![put.clone(), Request { prev_index: 3, ..delete }], 1),
            (vec![put.clone(), request("DELETE", "/d")], 1),
            (vec![put.clone(), recursive("")], 1),
            (vec![put.clone(), request("POST", "/d"), request("PUT", "/dd"), recursive("/d")], 1),
            (vec![request("POST", "")], 1),
            (vec![put.clone(), expiring.clone()], 0),
            (vec![put.clone(), Request { prev_exist: Some(false), ..expiring }], 1),
            (vec![Request { prev_exist: Some(true), ..put.clone() }], 0),
            (vec![Request { path: "/0/version".into(), ..put }], 0),
        ] {
            let mut keys = Keys::default();
            requests.iter().zip(1..).for_each(|(request, index)| keys.apply(request.clone(), index));
            assert_eq!(keys.alive_at(10).len(), count, "{requests:?}");
        }
    }

    #[test]
    fn stored_keys_count_until_they_expire() {
        let key = |path: &str, time: &str| serde_json::json!({"Path": path, "Value": "v", "ExpireTime": time, "Children": null});
        let children = [("kept", "0001-01-01T00:00:00Z"), ("old", "2001-01-01T01:00:00.5+01:00")]
            .map(|(name, time)| (name.to_owned(), key(&format!("/1/{name}"), time)));
        let mut keys = Keys::default();
        keys.load(&serde_json::json!({"Path": "/1", "Children": serde_json::Map::from_iter(children)}));
        assert_eq!(keys.alive_at(nanoseconds(jiff::Timestamp::now())), ["/kept"]);
    }
}
