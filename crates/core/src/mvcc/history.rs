//! The rows of the log as they are kept, for whoever copies them.
//!
//! In: a position and a limit. Out: rows in order of revision, deletions with their key alone, cut at any row. They are whole only
//! where no sweep has been: [`super::Store::history`] looks after that.

use super::{ReadError, StoreVersion};
use crate::engine::ColumnFamilyId;
use crate::engine::schema::log;
use crate::types::Revision;
use bytes::Bytes;

/// One change as the log keeps it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryRow {
    pub revision: Revision,
    pub tombstone: bool,
    /// Encoded KeyValue; of a deletion, one that has only the key.
    pub kv: Bytes,
}

/// Rows that follow one another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub rows: Vec<HistoryRow>,
    /// True when the limit cut it: more rows may follow, of the last one's revision too.
    pub more: bool,
}

/// Where the durable rows up to main revision `to` end: memory begins at `first`, which may be inside of a revision.
pub(super) fn durable_end(to: i64, first: Option<Revision>) -> Revision {
    let end = Revision::new(to.saturating_add(1), 0);
    first.map_or(end, |first| first.min(end))
}

impl StoreVersion {
    /// Rows from `from` on, up to main revision `to`, until their KeyValues make `max_bytes`; at least one, if there is one.
    pub(super) fn history(&self, from: Revision, to: i64, max_bytes: usize) -> Result<History, ReadError> {
        let to = to.min(self.revision());
        // Memory is looked at before the durable rows: what is dropped in between is durable by then. A row may be met in both.
        let mut memory = Vec::new();
        let (mut first, mut bytes, mut more) = (None, 0, false);
        {
            let layers = self.layers.read();
            'layers: for delta in layers.deltas() {
                first = first.or(delta.first());
                let rows = delta.log_from(from.main);
                for row in &rows[rows.partition_point(|row| row.rev < from)..] {
                    if row.rev.main > to {
                        break 'layers;
                    }
                    if bytes >= max_bytes {
                        more = true;
                        break 'layers;
                    }
                    bytes += row.kv.len();
                    memory.push(HistoryRow { revision: row.rev, tombstone: row.tombstone, kv: row.kv.clone() });
                }
            }
        }
        let mut rows = Vec::new();
        let end = durable_end(to, first);
        if from < end {
            bytes = 0;
            let mut cursor = self.base.cursor(ColumnFamilyId::Log, &log::key(from, false), Some(&log::key(end, false)))?;
            while let Some((k, v)) = cursor.row() {
                let (revision, tombstone) = log::parse_key(k).ok_or_else(|| ReadError::Corrupt("a key of the history".into()))?;
                if bytes >= max_bytes {
                    return Ok(History { rows, more: true });
                }
                bytes += v.len();
                rows.push(HistoryRow { revision, tombstone, kv: Bytes::copy_from_slice(v) });
                cursor.advance()?;
            }
        }
        rows.extend(memory);
        Ok(History { rows, more })
    }

    /// Gives each row from the revision `from` on to `visit` that a compaction at the mark keeps, in order, whether or not its sweep
    /// has been there. The mark must not move meanwhile.
    pub(super) fn each_kept(
        &self,
        from: i64,
        mut visit: impl FnMut(Revision, bool, &Bytes) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let compacted = self.compact_revision();
        let is_swept = self.swept_revision() >= compacted;
        self.each_row(from, self.revision(), |rev, tombstone, kv| {
            let kept = rev.main > compacted
                // A watch may begin at the mark itself.
                || (tombstone && rev.main == compacted)
                || (!tombstone && (is_swept || self.counts_below(rev, tombstone, kv, compacted)?));
            if kept { visit(rev, tombstone, kv) } else { Ok(()) }
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, Store};
    use crate::types::{KeyRange, Revision};
    use std::sync::Arc;

    /// However it is cut and wherever the rows live, the pages together are the history; what a sweep may have reached is not given.
    #[test]
    fn pages_are_the_history() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        for round in 0..30u8 {
            let mut write = store.write();
            write.put(&[b'k', round % 4], &vec![round; usize::from(round)], 0).unwrap();
            if round % 5 == 4 {
                write.delete_range(&KeyRange::all()).unwrap();
            }
            write.finish();
            if round == 10 || round == 20 {
                store.freeze();
            }
            if round == 15 {
                store.checkpoint(true).unwrap();
            }
        }
        let all = store.history(Revision::new(2, 0), i64::MAX, usize::MAX).unwrap().unwrap();
        assert!(!all.more && all.rows.windows(2).all(|w| w[0].revision < w[1].revision));
        assert_eq!(all.rows.last().unwrap().revision.main, 31);
        for max in [1, 7, 60, 300] {
            let (mut pages, mut from) = (Vec::new(), Revision::new(2, 0));
            loop {
                let page = store.history(from, i64::MAX, max).unwrap().unwrap();
                let last = page.rows.last().unwrap().revision;
                from = Revision::new(last.main, last.sub + 1);
                pages.extend(page.rows);
                if !page.more {
                    break;
                }
            }
            assert_eq!(pages, all.rows, "pages of {max} bytes");
        }
        store.compact(12).unwrap();
        assert!(store.history(Revision::new(12, 0), i64::MAX, 1).unwrap().is_some());
        assert!(store.try_begin_sweep(12, std::time::Duration::ZERO));
        assert!(store.history(Revision::new(12, 0), i64::MAX, 1).unwrap().is_none());
        assert!(store.history(Revision::new(13, 0), i64::MAX, 1).unwrap().is_some());
    }
}
