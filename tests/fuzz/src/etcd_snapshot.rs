//! The contents of etcd's buckets. The harness writes a valid bbolt file with a valid SHA-256.
//!
//! Input: one record per row, with an index into [`BUCKETS`], the key length, the key and the value.

use crate::input::{self, number_field};
use crate::{memory, store, temp_dir, with_sha256};
use prost::Message;
use quorate::bolt::{Layout, Writer};
use quorate::snapshot;
use quorate_core::engine::schema::log;
use quorate_core::engine::{Engine, MemEngine};
use quorate_core::types::Revision;
use quorate_proto::authpb;
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::state::{Applied, SnapshotHeader};
use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

const BUCKETS: [&str; 7] = ["key", "meta", "lease", "alarm", "auth", "authUsers", "authRoles"];

pub(crate) type Buckets<'a> = BTreeMap<&'a str, BTreeMap<&'a [u8], &'a [u8]>>;

/// Returns a bbolt file with these buckets.
pub(crate) fn database(buckets: &Buckets) -> Vec<u8> {
    fn write<W: Write>(buckets: &Buckets, out: W, layout: Layout) -> (W, Layout) {
        let mut writer = Writer::new(out, layout).unwrap();
        for (name, rows) in buckets {
            rows.iter().for_each(|(key, value)| writer.row(key, value).unwrap());
            writer.bucket(name).unwrap();
        }
        writer.end().unwrap()
    }
    let (_, layout) = write(buckets, std::io::sink(), Layout::default());
    write(buckets, Vec::new(), layout).0
}

fn snapshot_file(data: &[u8]) -> Vec<u8> {
    let mut buckets = Buckets::new();
    for mut record in input::records(data) {
        let [bucket, key_length] = input::take(&mut record).map(usize::from);
        let (key, value) = record.split_at(key_length.min(record.len()));
        buckets.entry(BUCKETS[bucket % BUCKETS.len()]).or_default().insert(key, value);
    }
    with_sha256(database(&buckets))
}

pub fn run(data: &[u8]) {
    let (dir, file) = (temp_dir(), snapshot_file(data));
    let (path, copy) = (dir.path().join("snapshot"), dir.path().join("copy"));
    std::fs::write(&path, &file).unwrap();
    let (status, restored) = memory::bounded(store::memory_limit(file.len()), || {
        let _ = snapshot::verify(&path, false, u32::MAX);
        (snapshot::status(&path), store::restore(&path))
    });
    let Ok(engine) = restored else {
        let salvaged = Arc::new(MemEngine::new());
        snapshot::salvage(&path, salvaged.as_ref()).unwrap();
        store::read(&store::open(salvaged).unwrap()).unwrap();
        return;
    };

    // The import builds all indexes itself, so an accepted file must give a consistent store.
    let store = store::open(engine).unwrap();
    assert!(status.unwrap().revision <= store.revision());
    store::load_auth(&store).unwrap();
    snapshot::save_for_etcd(&store, &copy, false).unwrap();
    let again = store::open(store::restore(&copy).unwrap()).unwrap();
    assert_eq!((again.revision(), again.live_keys()), (store.revision(), store.live_keys()), "after export and import");
    store::read_and_write(&store).unwrap();
}

fn row(bucket: &str, key: &[u8], value: &[u8]) -> Vec<u8> {
    [&[BUCKETS.iter().position(|name| *name == bucket).unwrap() as u8, key.len() as u8], key, value].concat()
}

pub fn seeds() -> Vec<Vec<u8>> {
    let revision = |main, sub, is_deletion| log::key(Revision::new(main, sub), is_deletion);
    let put = |main, sub, key: &'static str, create_revision, version, lease| {
        let kv = KeyValue { key: key.into(), create_revision, mod_revision: main, version, value: "value".into(), lease };
        row("key", &revision(main, sub, false), &kv.encode_to_vec())
    };
    let history = [
        put(2, 0, "a", 2, 1, 0),
        put(3, 0, "a", 2, 2, 7),
        put(3, 1, "b", 3, 1, 0),
        row("key", &revision(4, 0, true), &KeyValue { key: "b".into(), ..Default::default() }.encode_to_vec()),
        put(5, 0, "c", 5, 1, 0),
    ];
    let user = authpb::User { name: "ann".into(), password: "hash".into(), roles: vec!["reader".into()], options: None };
    let permission = authpb::Permission { perm_type: 2, key: "a".into(), range_end: "c".into() };
    let role = authpb::Role { name: "reader".into(), key_permission: vec![permission] };
    let origin = SnapshotHeader {
        cluster: 5,
        applied: Some(Applied { revision: 5, ..Default::default() }),
        made_by: "0.1".into(),
        summary: None,
    };
    let metadata = [
        row("meta", b"scheduledCompactRev", &revision(3, 0, false)),
        row("meta", b"finishedCompactRev", &revision(2, 0, false)),
        row("meta", b"storageVersion", b"3.7.0"),
        row("meta", b"quorate", &origin.encode_to_vec()),
        row("lease", &7i64.to_be_bytes(), &[number_field(1, 7), number_field(2, 60)].concat()),
        row("alarm", &[number_field(1, 1), number_field(2, 1)].concat(), &[]),
        row("auth", b"authEnabled", &[1]),
        row("auth", b"authRevision", &9u64.to_be_bytes()),
        row("authUsers", b"ann", &user.encode_to_vec()),
        row("authRoles", b"reader", &role.encode_to_vec()),
    ];
    vec![input::join(&[], &[&history[..], &metadata].concat()), input::join(&[], &history)]
}

/// Returns a store at revision 5 with the live keys `a` and `c`, lease 7, a user and a role.
pub(crate) fn sample_engine() -> Arc<dyn Engine> {
    let dir = temp_dir();
    let path = dir.path().join("snapshot");
    std::fs::write(&path, snapshot_file(&seeds()[0])).unwrap();
    store::restore(&path).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::snapshot::{RestoreOptions, SnapshotError};
    use quorate_core::mvcc::Store;

    #[test]
    fn mutated_buckets_are_rejected_or_give_a_usable_store() {
        crate::mutation::check(run, &seeds(), 500);
    }

    fn put(revision: i64, key: &'static str, version: i64) -> Vec<u8> {
        let kv = KeyValue { key: key.into(), create_revision: revision, mod_revision: revision, version, ..Default::default() };
        row("key", &log::key(Revision::new(revision, 0), false), &kv.encode_to_vec())
    }

    fn deletion(revision: i64, key: &'static str) -> Vec<u8> {
        let kv = KeyValue { key: key.into(), ..Default::default() };
        row("key", &log::key(Revision::new(revision, 0), true), &kv.encode_to_vec())
    }

    fn finished_compaction(revision: i64) -> Vec<u8> {
        row("meta", b"finishedCompactRev", &log::key(Revision::new(revision, 0), false))
    }

    fn import(rows: &[Vec<u8>], bump_revision: u64) -> Result<Store, SnapshotError> {
        let dir = temp_dir();
        let path = dir.path().join("snapshot");
        std::fs::write(&path, snapshot_file(&input::join(&[], rows))).unwrap();
        let restoring = store::begin_restore(&path)?;
        let engine = restoring.base.clone();
        restoring.end(&RestoreOptions { bump_revision, ..Default::default() })?;
        Ok(store::open(engine).unwrap())
    }

    #[test]
    fn compaction_is_unfinished_if_the_file_has_rows_that_it_removes() {
        let cases = [
            (vec![put(2, "a", 1), deletion(3, "a"), put(4, "b", 1)], false),
            (vec![put(2, "a", 1), put(4, "a", 2)], false),
            (vec![deletion(3, "a"), put(4, "b", 1)], false),
            // etcd keeps a deletion at the compaction revision, and a version that is replaced later.
            (vec![put(2, "b", 1), deletion(4, "a"), put(5, "b", 2)], true),
        ];
        for (mut rows, is_finished) in cases {
            rows.push(finished_compaction(4));
            let store = import(&rows, 0).unwrap();
            assert_eq!((store.compact_revision(), store.swept_revision() == 4), (4, is_finished));
            run(&input::join(&[], &rows));
        }
    }

    #[test]
    fn every_revision_with_a_successor_is_restored() {
        for revision in [1 << 62, i64::MAX - (1 << 47), i64::MAX - 1] {
            let rows = [put(revision, "a", 1), finished_compaction(revision - 1)];
            assert_eq!(import(&rows, 0).unwrap().revision(), revision);
            assert_eq!(import(&[put(2, "a", 1)], revision.unsigned_abs() - 2).unwrap().revision(), revision);
            run(&input::join(&[], &rows));
        }
        assert!(import(&[put(i64::MAX, "a", 1)], 0).is_err() && import(&[put(i64::MAX - 1, "a", 1)], 1).is_err());
    }

    #[test]
    fn version_that_cannot_be_incremented_is_rejected() {
        let dir = temp_dir();
        let path = dir.path().join("snapshot");
        std::fs::write(&path, snapshot_file(&put(2, "a", i64::MAX))).unwrap();
        let error = store::restore(&path).map(drop).unwrap_err();
        assert!(error.to_string().contains("out of range"), "{error}");
    }

    #[test]
    fn salvage_keeps_the_rows_after_a_damaged_revision() {
        let mut file = snapshot_file(&input::join(&[], &[put(2, "a", 1), put(3, "b", 1), put(4, "c", 1)]));
        let key = log::key(Revision::new(3, 0), false);
        let at = file.windows(key.len()).position(|bytes| bytes == key).unwrap();
        file[at + 3] ^= 1;
        let (dir, engine) = (temp_dir(), Arc::new(MemEngine::new()));
        let path = dir.path().join("snapshot");
        std::fs::write(&path, file).unwrap();
        let lost = snapshot::salvage(&path, engine.as_ref()).unwrap();
        assert_eq!(store::read(&store::open(engine).unwrap()).unwrap(), ["a", "c"], "{lost:?}");
    }
}
