//! The last version of selected keys in a series of backups, and when each key was deleted.
//!
//! The backups are added from the newest to the oldest, one *generation* at a time: a full backup with the incremental
//! files up to the next one. The versions are kept in `TMPDIR`, so memory does not grow with their number.

use bytes::Bytes;
use prost::Message;
use quorate_backup::download::Download;
use quorate_proto::mvccpb::KeyValue;

use super::SnapshotError;
use super::replay::{Scanned, scan};
use super::scratch::ScratchDatabase;
use crate::engine::{Batch, ColumnFamilyId};

const FAMILY: ColumnFamilyId = ColumnFamilyId::Sys;

/// The place of a generation in the series. Times are Unix milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Generation {
    /// 0 is the newest.
    pub number: u32,
    /// The time of its full backup.
    pub start_ms: i64,
    /// The time of its last state.
    pub end_ms: i64,
    /// The `start_ms` of the next newer generation.
    pub next_start_ms: i64,
}

/// What the backups show of a key.
#[derive(Clone, PartialEq, Message)]
pub struct LastVersion {
    #[prost(message, required, tag = "1")]
    pub pair: KeyValue,
    /// The key exists at the end of the newest generation. Otherwise, the following fields describe its deletion.
    #[prost(bool, tag = "2")]
    pub is_live: bool,
    /// 0 if no backup has the deletion itself. The key may then have had later versions.
    #[prost(int64, tag = "3")]
    pub deleted_revision: i64,
    /// 0 if unknown.
    #[prost(int64, tag = "4")]
    pub deleted_after_ms: i64,
    #[prost(int64, tag = "5")]
    pub deleted_before_ms: i64,
    /// The last generation that changed this record.
    #[prost(uint32, tag = "6")]
    pub generation: u32,
}

impl LastVersion {
    /// Records that the version exists at the scan's position. A deletion later in the generation overrides that.
    fn exists_in(self, generation: Generation) -> Self {
        let (deleted_after_ms, deleted_before_ms) = (generation.end_ms, generation.next_start_ms);
        Self { is_live: generation.number == 0, deleted_after_ms, deleted_before_ms, ..self }
    }
}

/// Returns the record that replaces `known`, if the observation changes it.
fn merge(known: Option<LastVersion>, scanned: Scanned, generation: Generation) -> Option<LastVersion> {
    // After a restore, an older generation can have higher revisions, from the abandoned history.
    if known.as_ref().is_some_and(|known| known.generation != generation.number && (known.is_live || known.deleted_after_ms > 0)) {
        return None;
    }
    let (Scanned::Change { revision, .. } | Scanned::Live { revision, .. }) = scanned;
    let known_revision = known.as_ref().map_or(0, |known| known.pair.mod_revision);
    let merged = match scanned {
        _ if revision < known_revision => return None,
        Scanned::Live { .. } => known?.exists_in(generation),
        Scanned::Change { is_deletion: true, period, .. } => {
            let known = known?;
            let (deleted_after_ms, deleted_before_ms) = period.map_or((0, generation.start_ms), |period| period.into_inner());
            LastVersion { is_live: false, deleted_revision: revision, deleted_after_ms, deleted_before_ms, ..known }
        }
        Scanned::Change { pair, period, .. } => {
            let new = || LastVersion { pair, deleted_before_ms: generation.start_ms, ..LastVersion::default() };
            let version = known.filter(|_| revision == known_revision).unwrap_or_else(new);
            if period.is_some() { version.exists_in(generation) } else { version }
        }
    };
    Some(LastVersion { generation: generation.number, ..merged })
}

/// The records of all selected keys.
pub struct LastVersions(ScratchDatabase);

impl LastVersions {
    pub fn create() -> Result<Self, SnapshotError> {
        ScratchDatabase::create().map(Self)
    }

    /// Adds the keys of `download` for which `is_selected` holds, and passes each of their versions to `on_put` in order.
    /// After an error, the records are unusable.
    pub fn add(
        &self,
        download: Download,
        generation: Generation,
        mut is_selected: impl FnMut(&[u8]) -> bool,
        mut on_put: impl FnMut(&KeyValue),
    ) -> Result<(), SnapshotError> {
        scan(download, |scanned| {
            let (Scanned::Change { pair: KeyValue { key, .. }, .. } | Scanned::Live { key, .. }) = &scanned;
            if !is_selected(key) {
                return Ok(());
            }
            if let Scanned::Change { is_deletion: false, pair, .. } = &scanned {
                on_put(pair);
            }
            let key = key.clone();
            if let Some(merged) = merge(self.get(&key)?, scanned, generation) {
                let mut batch = Batch::default();
                batch.put(FAMILY, key, merged.encode_to_vec());
                self.0.base.write(batch)?;
            }
            Ok(())
        })
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<LastVersion>, SnapshotError> {
        self.0.base.get(FAMILY, key)?.map(decode).transpose()
    }

    /// Visits the records in key order.
    pub fn for_each<E: From<SnapshotError>>(&self, mut visit: impl FnMut(LastVersion) -> Result<(), E>) -> Result<(), E> {
        let mut cursor = self.0.base.cursor(FAMILY, &[], None).map_err(SnapshotError::from)?;
        while let Some((_, row)) = cursor.row() {
            visit(decode(Bytes::copy_from_slice(row))?)?;
            cursor.advance().map_err(SnapshotError::from)?;
        }
        Ok(())
    }
}

fn decode(row: Bytes) -> Result<LastVersion, SnapshotError> {
    LastVersion::decode(row).map_err(|error| SnapshotError::Refused(format!("the temporary database is corrupt: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Merges generations, newest first. `p`, `d` and `l` with a revision are a put, a deletion and a live key in the full
    /// backup. `P` and `D` are in an incremental file, at 10 ms per revision. Generation N spans 900 - 100 N ms and the next 50.
    fn merged(generations: &[&str]) -> (i64, bool, i64, i64, i64) {
        let mut known = None;
        for (number, events) in (0..).zip(generations) {
            let start_ms = 900 - 100 * i64::from(number);
            let generation = Generation { number, start_ms, end_ms: start_ms + 50, next_start_ms: start_ms + 100 };
            for event in events.split_whitespace() {
                let (kind, revision) = (&event[..1], event[1..].parse().unwrap());
                let (pair, is_deletion) = (KeyValue { mod_revision: revision, ..KeyValue::default() }, "dD".contains(kind));
                let period = "PD".contains(kind).then_some(revision * 10..=revision * 10);
                let change = Scanned::Change { revision, is_deletion, pair, period };
                let scanned = if kind == "l" { Scanned::Live { key: Bytes::new(), revision } } else { change };
                known = merge(known.clone(), scanned, generation).or(known);
            }
        }
        let LastVersion { pair, is_live, deleted_revision, deleted_after_ms, deleted_before_ms, .. } = known.unwrap();
        let deletion = if is_live { (0, 0, 0) } else { (deleted_revision, deleted_after_ms, deleted_before_ms) };
        (pair.mod_revision, is_live, deletion.0, deletion.1, deletion.2)
    }

    #[test]
    fn newest_generation_decides_whether_a_key_exists() {
        assert_eq!(merged(&["p1 p2 l2"]), (2, true, 0, 0, 0));
        assert_eq!(merged(&["p1 l1 D3 P4"]), (4, true, 0, 0, 0));
        assert_eq!(merged(&["p1 l1 P2 D3"]), (2, false, 3, 30, 30));
        assert_eq!(merged(&["p1"]), (1, false, 0, 0, 900), "the sweep removed only the deletion");
    }

    #[test]
    fn older_generation_dates_a_deletion() {
        assert_eq!(merged(&["p2 d3"]), (2, false, 3, 0, 900));
        assert_eq!(merged(&["p2 d3", "p1 l1 P2 D3"]), (2, false, 3, 30, 30));
        assert_eq!(merged(&["", "", "p1 l1 P2 D3"]), (2, false, 3, 30, 30));
        assert_eq!(merged(&["", "p1 l1", "p1 l1"]), (1, false, 0, 850, 900), "only full backups");
        assert_eq!(merged(&["p4 d5", "p1 l1 D2"]), (4, false, 5, 0, 900), "an earlier object of that name");
    }

    #[test]
    fn abandoned_history_changes_no_record() {
        assert_eq!(merged(&["p1 l1", "p1 l1 P5 D6"]), (1, true, 0, 0, 0));
        assert_eq!(merged(&["p1 l1 D90", "p1 l1 P5"]), (1, false, 90, 900, 900));
    }
}
