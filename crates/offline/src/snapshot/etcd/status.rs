//! Status: what a snapshot of etcd holds, in the numbers that etcdutl gives for it.

use super::schema;
use super::{SnapshotError, Source};
use crate::engine::schema::log;
use crate::snapshot::FileStatus;
use crate::types::crc32c_append;
use prost::Message;
use quorate_proto::mvccpb::KeyValue;
use std::collections::HashSet;
use xxhash_rust::xxh3::xxh3_64;

/// Reads a snapshot through. Keeps a few bytes for each key that is alive.
///
/// # Errors
/// When it is damaged.
pub fn status(source: &Source) -> Result<FileStatus, SnapshotError> {
    let (mut hash, mut revision) = (0, 0);
    let mut alive = HashSet::new();
    for name in source.buckets.keys() {
        hash = crc32c_append(hash, name);
        let name = String::from_utf8_lossy(name);
        source.each(&name, |key, value| {
            hash = crc32c_append(crc32c_append(hash, key), value);
            if name != schema::KEY {
                return Ok(());
            }
            let (at, tombstone) = log::parse_key(key).ok_or_else(|| source.damaged(format!("{key:02x?} is not a revision")))?;
            let found = KeyValue::decode(value).map_err(|e| source.damaged(format!("revision {}: {e}", at.main)))?;
            revision = at.main;
            let key = xxh3_64(&found.key);
            if tombstone {
                alive.remove(&key)
            } else {
                alive.insert(key)
            };
            Ok(())
        })?;
    }
    let made_by = source.get(schema::META, schema::VERSION)?.unwrap_or_default();
    Ok(FileStatus {
        hash,
        revision,
        total_keys: alive.len() as u64,
        total_size: source.bolt.size(),
        made_by: String::from_utf8_lossy(&made_by).into_owned(),
        cluster_id: 0,
    })
}
