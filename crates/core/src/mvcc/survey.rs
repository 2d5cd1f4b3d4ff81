//! Survey: a walk over the kept history that says of each row whether its key still shows it.
//!
//! The walk goes by pages, in order of revision, so that whoever walks can pause, and reads the log alone. A row that was there when the last
//! sweep ended is the newest of its key unless the key changed since. So the keys changed since then are remembered first, in a filter of a
//! fixed size that may name too many, and only rows of such keys are looked up.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::{ReadError, Store, row_usage};
use crate::types::Revision;
use bytes::Bytes;
use prost::Message;
use quorate_proto::mvccpb::KeyValue;

/// Bits of the filter: 4 MiB.
const FILTER_BITS: u64 = 1 << 25;

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurveyedRow {
    pub key: Bytes,
    /// What it counts for in the quota.
    pub bytes: u64,
    /// The newest version of its key, and no deletion.
    pub alive: bool,
    /// Written after the compaction that was the newest when the walk began.
    pub recent: bool,
}

/// How far a walk has come.
pub struct Survey {
    next: Revision,
    /// The revision that it is of.
    pub revision: i64,
    /// The newest compaction when it began; below 1 when there was none.
    pub compacted: i64,
    /// Keys changed since the last sweep; `None`: every key may have changed.
    changed: Option<Vec<u64>>,
    /// The keys that changed are being learned: no rows are given yet.
    learns: bool,
}

impl Survey {
    /// The revision up to which rows were given.
    pub fn reached(&self) -> i64 {
        if self.learns { 0 } else { (self.next.main - 1).clamp(0, self.revision) }
    }

    fn places(key: &[u8]) -> [u64; 2] {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let hash = hasher.finish();
        [hash % FILTER_BITS, (hash >> 32) % FILTER_BITS]
    }

    fn learn(&mut self, key: &[u8]) {
        for place in Self::places(key) {
            if let Some(bits) = &mut self.changed {
                bits[(place / 64) as usize] |= 1 << (place % 64);
            }
        }
    }

    fn may_have_changed(&self, key: &[u8]) -> bool {
        let Some(bits) = &self.changed else { return true };
        Self::places(key).iter().all(|place| bits[(place / 64) as usize] & (1 << (place % 64)) != 0)
    }
}

impl Store {
    /// Begins a walk over the history as it is now.
    pub fn survey(&self) -> Survey {
        let (swept, revision) = (self.swept_revision(), self.revision());
        let learns = swept > 0;
        let next = Revision::new(if learns { swept + 1 } else { 0 }, 0);
        let changed = learns.then(|| vec![0; (FILTER_BITS / 64) as usize]);
        Survey { next, revision, compacted: self.compact_revision(), changed, learns }
    }

    /// Gives the rows of the next page, about `max_bytes` of them, to `visit`; false when the walk has ended. Rows that a compaction removes
    /// meanwhile may be missing.
    pub fn survey_page(
        &self,
        survey: &mut Survey,
        max_bytes: usize,
        mut visit: impl FnMut(SurveyedRow),
    ) -> Result<bool, ReadError> {
        let page = self.kept_rows(survey.next, survey.revision, max_bytes)?;
        for row in &page.rows {
            let corrupt = |error| ReadError::Corrupt(format!("revision {}: {error}", row.revision.main));
            let key = KeyValue::decode(row.kv.clone()).map_err(corrupt)?.key;
            if survey.learns {
                survey.learn(&key);
                continue;
            }
            let newest = || Ok::<_, ReadError>(self.get_at(&key, survey.revision)?.is_some_and(|found| found.rev == row.revision));
            let alive = !row.tombstone && (!survey.may_have_changed(&key) || newest()?);
            let bytes = row_usage(row.tombstone, row.kv.len()).unsigned_abs();
            visit(SurveyedRow { key, bytes, alive, recent: row.revision.main > survey.compacted });
        }
        if let Some(last) = page.rows.last() {
            survey.next = Revision::new(last.revision.main, last.revision.sub + 1);
        }
        if !page.more && survey.learns {
            (survey.learns, survey.next) = (false, Revision::default());
            return Ok(true);
        }
        if !page.more {
            survey.next = Revision::new(survey.revision + 1, 0);
        }
        Ok(page.more)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::mvcc::FlushPolicy;
    use crate::types::{KeyRange, RangeEnd};
    use std::collections::BTreeMap;
    use std::sync::Arc;

    /// Whatever was compacted, swept or not yet written to the durable rows: each key is alive once, with what it holds, and all rows
    /// together are what the quota counts.
    #[test]
    fn every_row_is_told_once() {
        let policy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };
        let store = Store::open(Arc::new(MemEngine::new()), policy).unwrap();
        let mut expected: BTreeMap<String, usize> = BTreeMap::new();
        let mut round = 0;
        let mut change = |expected: &mut BTreeMap<String, usize>| {
            round += 1;
            let mut write = store.write();
            let key = format!("key{}", round * 7 % 13);
            if round % 5 == 0 {
                let start = key.clone().into();
                write.delete_range(&KeyRange { start, end: RangeEnd::Single }).unwrap();
                expected.remove(&key);
            } else {
                write.put(key.as_bytes(), &vec![b'x'; round * 3], 0).unwrap();
                expected.insert(key, round * 3);
            }
            write.finish();
        };
        let check = |expected: &BTreeMap<String, usize>, compacted: i64| {
            for max_bytes in [1, 300, usize::MAX] {
                let mut survey = store.survey();
                let (mut alive, mut all, mut recent) = (BTreeMap::new(), 0, 0);
                let mut add = |row: SurveyedRow| {
                    all += row.bytes;
                    recent += u64::from(row.recent);
                    if row.alive {
                        assert!(alive.insert(String::from_utf8(row.key.to_vec()).unwrap(), row.bytes).is_none());
                    }
                };
                while store.survey_page(&mut survey, max_bytes, &mut add).unwrap() {}
                assert_eq!(alive.keys().collect::<Vec<_>>(), expected.keys().collect::<Vec<_>>());
                for (key, value) in expected {
                    assert!((*value as u64..*value as u64 + 60).contains(&alive[key]), "{key}");
                }
                assert_eq!(all, store.quota_usage());
                assert_eq!((survey.compacted, survey.reached()), (compacted, store.revision()));
                assert!(compacted < 1 || recent == (store.revision() - compacted) as u64);
            }
        };
        check(&expected, -1);
        for (upto, compacted) in [(40, 33), (80, 70), (120, 101)] {
            while store.revision() < upto {
                change(&mut expected);
            }
            store.compact(compacted).unwrap();
            store.freeze();
            store.checkpoint(true).unwrap();
            let mut sweep = store.next_sweep().unwrap();
            while !store.sweep(&mut sweep, 5).unwrap() {}
            check(&expected, compacted);
            change(&mut expected);
            change(&mut expected);
            check(&expected, compacted);
        }
    }
}
