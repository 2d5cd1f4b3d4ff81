//! Finds the superseded versions of keys in `hist`, with one cursor for a whole walk.

use std::borrow::Cow;

use super::corrupt;
use crate::engine::schema::hist::{self, Superseded};
use crate::engine::{ColumnFamilyId, Cursor, Engine, EngineError};
use crate::types::Revision;

/// Rows to step over before a seek is cheaper.
const MAX_STEPS: usize = 4;

/// Serves the rows of one cursor or lookup on `latest`, and must not outlive it. A checkpoint writes
/// `hist` first, so a cursor that opens later has a row for every version that those rows superseded.
pub(super) struct OldVersions<'a> {
    base: &'a dyn Engine,
    /// No key that is looked up is above this one.
    last_key: Option<Cow<'a, [u8]>>,
    cursor: Option<Box<dyn Cursor + 'a>>,
}

impl<'a> OldVersions<'a> {
    pub fn new(base: &'a dyn Engine, last_key: Option<Cow<'a, [u8]>>) -> Self {
        Self { base, last_key, cursor: None }
    }

    /// Returns the newest superseded version of `key` at or before `at`. Keys must ascend between calls.
    pub fn find(&mut self, key: &[u8], at: Revision) -> Result<Option<Superseded>, EngineError> {
        let target = hist::key(key, at);
        let cursor = match &mut self.cursor {
            Some(cursor) => cursor,
            empty => empty.insert(self.base.cursor(
                ColumnFamilyId::Hist,
                &target,
                self.last_key.as_deref().map(hist::upper).as_deref(),
            )?),
        };
        let mut steps = 0;
        while cursor.row().is_some_and(|(found, _)| found < target.as_slice()) {
            steps += 1;
            if steps <= MAX_STEPS { cursor.advance()? } else { cursor.seek(&target)? }
        }
        let Some((found, value)) = cursor.row() else { return Ok(None) };
        let (found, old) = hist::parse(found, value).ok_or_else(|| corrupt("hist", key))?;
        Ok((found == key).then_some(old))
    }
}

#[cfg(test)]
mod tests {
    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, Store};
    use quorate_proto::entry::Range;
    use std::sync::Arc;

    #[test]
    fn list_at_each_old_revision_equals_the_list_at_that_time() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let list =
            |revision| store.range(&Range { key: "a".into(), range_end: "c".into(), revision, ..Default::default() }).unwrap().kvs;
        let keys: [&[u8]; 6] = [b"a", b"a\0", b"a\0\0", b"a\x01", b"b", b"c"];
        let mut lists = Vec::new();
        for round in 0..120_usize {
            let (mut write, key) = (store.write(), keys[round * round / 7 % keys.len()]);
            if round % 5 == 4 {
                write.delete_range(&crate::types::KeyRange::from_request(&key.into(), &"".into())).unwrap();
            } else {
                write.put(key, &round.to_be_bytes(), 0).unwrap();
            }
            write.finish();
            lists.push((store.revision(), list(0)));
        }
        store.freeze();
        store.checkpoint(true).unwrap();
        for (revision, expected) in lists {
            assert_eq!(list(revision), expected, "revision {revision}");
        }
    }
}
