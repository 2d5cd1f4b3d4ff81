//! Incremental backup files, replayed onto a restored snapshot.
//!
//! Input: the kind and value of the replay target, then one record per file with its encoded
//! `Segment`. The harness adds the file header and the SHA-256.

use crate::{etcd_snapshot, input, memory, store, temp_dir, with_sha256};
use bytes::Bytes;
use prost::Message;
use quorate::snapshot::{ChangeFiles, ReplayResult, ReplayTarget, RestoreOptions, Restoring, SnapshotError};
use quorate_core::engine::schema::{log, sys};
use quorate_core::engine::{Batch, ColumnFamilyId, Engine, MemEngine};
use quorate_core::types::Revision;
use quorate_proto::backup::{Delta, Row, Segment, SideRow};
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::segment;
use quorate_proto::state::{Epoch, LeaseRow};
use std::sync::{Arc, LazyLock};

const CLUSTER: u64 = 5;
const SNAPSHOT_REVISION: i64 = 5;
const MAX_FILES: usize = 4;

static SNAPSHOT_ROWS: LazyLock<Vec<(ColumnFamilyId, Bytes, Bytes)>> =
    LazyLock::new(|| store::rows(etcd_snapshot::sample_engine().as_ref()));

fn file(segment: &[u8]) -> Vec<u8> {
    with_sha256([b"QUORDELT\x01\0\0\0", &(segment.len() as u64).to_le_bytes()[..], segment].concat())
}

fn replay(files: &[Vec<u8>], until: ReplayTarget) -> Result<(Arc<MemEngine>, ReplayResult), SnapshotError> {
    let (dir, engine, mut batch) = (temp_dir(), Arc::new(MemEngine::new()), Batch::default());
    SNAPSHOT_ROWS.iter().cloned().for_each(|(family, key, value)| batch.put(family, key, value));
    engine.write(batch).unwrap();
    let paths: Vec<_> = (0..files.len()).map(|number| dir.path().join(number.to_string())).collect();
    paths.iter().zip(files).for_each(|(path, file)| std::fs::write(path, file).unwrap());
    let options = RestoreOptions { deltas: ChangeFiles { files: paths, until }, ..Default::default() };
    let limit = store::memory_limit(files.iter().map(Vec::len).sum());
    let reached = memory::bounded(limit, || Restoring::of_member(engine.clone(), CLUSTER)?.end(&options))?;
    Ok((engine, reached))
}

pub fn run(mut data: &[u8]) {
    let until = match input::take(&mut data) {
        [1, revision] => ReplayTarget::Revision(revision.into()),
        [2, time] => ReplayTarget::Time(time.into()),
        _ => ReplayTarget::Newest,
    };
    let files: Vec<_> = input::records(data).into_iter().take(MAX_FILES).map(file).collect();
    let segments: Vec<_> = files.iter().map(|file| segment::decode(file).map(|(segment, _)| segment)).collect();
    for segment in segments.iter().flatten() {
        let (file, hash) = segment::encode(segment);
        assert_eq!(segment::decode(&file), Ok((segment.clone(), hash)));
    }
    let Ok((engine, reached)) = replay(&files, until) else { return };

    if let ReplayTarget::Revision(revision) = until {
        assert_eq!(reached.revision, revision);
    }
    // The history must have each uncompacted row up to the revision reached, and no other. Where files
    // overlap, the earlier file takes precedence.
    let history: Vec<_> = store::rows(engine.as_ref()).into_iter().filter(|row| row.0 == ColumnFamilyId::Log).collect();
    let mut expected: Vec<_> = SNAPSHOT_ROWS.iter().filter(|row| row.0 == ColumnFamilyId::Log).cloned().collect();
    let (mut known, mut rows) = (SNAPSHOT_REVISION, Vec::<&Row>::new());
    let replayed = segments[..reached.deltas].iter().map(|file| file.as_ref().expect("a file that cannot be decoded was replayed"));
    for delta in replayed.flat_map(|segment| &segment.deltas) {
        for row in delta.rows.iter().filter(|row| known < row.main && row.main <= reached.revision) {
            // An incomplete revision may start again.
            rows.retain(|earlier| row.sub > 0 || earlier.main < row.main);
            rows.push(row);
        }
        known = known.max(delta.revision);
    }
    expected.extend(
        rows.iter().map(|row| (ColumnFamilyId::Log, log::key(Revision::new(row.main, row.sub), row.deletion), row.kv.clone())),
    );
    let store = store::open(engine).unwrap();
    assert_eq!(history, compact(expected, store.compact_revision()));
    assert_eq!(store.revision(), reached.revision);
    store::read_and_write(&store).unwrap();
}

/// Returns the `log` rows that a compaction at `mark` keeps.
fn compact(mut rows: Vec<(ColumnFamilyId, Bytes, Bytes)>, mark: i64) -> Vec<(ColumnFamilyId, Bytes, Bytes)> {
    let mut keys = std::collections::HashSet::new();
    rows.reverse();
    rows.retain(|(_, row_key, kv)| {
        let (revision, is_deletion) = log::parse_key(row_key).unwrap();
        revision.main > mark || (keys.insert(KeyValue::decode(kv.clone()).unwrap().key) && (!is_deletion || revision.main == mark))
    });
    rows.reverse();
    rows
}

fn put(main: i64, sub: i64, key: &'static str, create_revision: i64, version: i64, lease: i64) -> Row {
    let kv = KeyValue { key: key.into(), create_revision, mod_revision: main, version, value: "value".into(), lease };
    Row { main, sub, deletion: false, kv: kv.encode_to_vec().into() }
}

fn delta(revision: i64, rows: Vec<Row>) -> Delta {
    Delta { revision, time_ms: revision.saturating_mul(10), rows, cluster: CLUSTER, ..Default::default() }
}

fn segment_after(after: i64, deltas: Vec<Delta>) -> Vec<u8> {
    let Delta { revision, time_ms, .. } = *deltas.last().unwrap();
    Segment { cluster: CLUSTER, after, revision, time_ms, deltas, ..Default::default() }.encode_to_vec()
}

pub fn seeds() -> Vec<Vec<u8>> {
    let lease = |id, gone| {
        let value = LeaseRow { id, ttl: 60, ..Default::default() }.encode_to_vec().into();
        SideRow { key: sys::lease(id), value, gone }
    };
    let deletion = Row { main: 8, sub: 0, deletion: true, kv: input::bytes_field(1, "c").into() };
    let first = vec![
        Delta { side: vec![lease(7, false)], side_whole: true, ..delta(4, Vec::new()) },
        delta(6, vec![put(5, 0, "c", 5, 1, 0), put(6, 0, "a", 2, 3, 8), put(7, 0, "b", 7, 1, 9)]),
        Delta { side: vec![lease(7, true), lease(8, false)], compacted: 6, ..delta(7, vec![put(7, 1, "d", 7, 1, 0)]) },
    ];
    let second = vec![delta(8, vec![deletion, put(9, 0, "c", 9, 1, 0)])];
    let position = Some(Epoch { term: 2, id: 3, last_index: 40 });
    let page = Delta { side: vec![lease(9, false)], leases_from: sys::lease(9), ..delta(9, vec![put(9, 1, "e", 9, 1, 0)]) };
    let first = first.into_iter().map(|delta| Delta { position, ..delta }).collect();
    let files = [segment_after(3, first), segment_after(7, second), segment_after(8, vec![page])];
    [[0, 0], [1, 8], [2, 65]].map(|target| input::join(&target, &files)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_replays_to_its_last_revision() {
        let files: Vec<_> = input::records(&seeds()[0][2..]).into_iter().map(file).collect();
        let (engine, reached) = replay(&files, ReplayTarget::Newest).unwrap();
        assert_eq!((reached.revision, reached.time_ms, reached.deltas, reached.has_nospace_alarm), (9, 90, 3, false));
        assert_eq!(store::open(engine).unwrap().compact_revision(), 6);
    }

    #[test]
    fn mutated_files_are_rejected_or_replayed_completely() {
        crate::mutation::check(run, &seeds(), 3000);
    }

    fn replay_error(deltas: Vec<Delta>) -> String {
        let result = replay(&[file(&segment_after(SNAPSHOT_REVISION, deltas))], ReplayTarget::Newest);
        result.map(|(_, reached)| reached).unwrap_err().to_string()
    }

    #[test]
    fn row_of_a_revision_that_an_earlier_delta_completed_is_rejected() {
        let error = replay_error(vec![delta(6, Vec::new()), delta(7, vec![put(6, 0, "b", 6, 1, 0)])]);
        assert!(error.contains("revision 6 is out of place"), "{error}");
    }

    #[test]
    fn row_with_an_empty_key_is_rejected() {
        let error = replay_error(vec![delta(6, vec![put(6, 0, "", 6, 1, 0)])]);
        assert!(error.contains("empty key"), "{error}");
    }

    #[test]
    fn revision_that_cannot_be_incremented_is_rejected() {
        let error = replay_error(vec![delta(i64::MAX, Vec::new())]);
        assert!(error.contains("out of range"), "{error}");
    }
}
