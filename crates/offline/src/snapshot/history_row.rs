//! Validates a history row from a file before indexes are built from it.

use crate::mvcc::HistoryRow;
use prost::Message;
use quorate_proto::mvccpb::KeyValue;

/// Highest revision that a restore accepts. Reads, watches and writes all compute the next revision.
/// There is no further margin, because `--bump-revision` can put a store at any revision.
pub(super) const MAX_REVISION: i64 = i64::MAX - 1;
/// Highest key version or sub-revision. Both count writes, so no store comes near it.
const MAX_WRITE_COUNT: i64 = 1 << 62;

/// Returns the key-value of `row`, or the reason why no store can have written the row.
pub(super) fn decode(row: &HistoryRow) -> Result<KeyValue, String> {
    if !(1..=MAX_REVISION).contains(&row.revision.main) || !(0..=MAX_WRITE_COUNT).contains(&row.revision.sub) {
        return Err("the revision is out of range".into());
    }
    let kv = KeyValue::decode(row.kv.clone()).map_err(|e| e.to_string())?;
    if kv.key.is_empty() {
        return Err("the row has an empty key".into());
    }
    if !row.tombstone && kv.mod_revision != row.revision.main {
        return Err(format!("the row has the modification revision {}", kv.mod_revision));
    }
    if !row.tombstone && kv.version > MAX_WRITE_COUNT {
        return Err(format!("the key's version {} is out of range", kv.version));
    }
    Ok(kv)
}
