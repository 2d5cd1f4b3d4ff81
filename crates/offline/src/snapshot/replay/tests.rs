use super::*;
use crate::engine::MemEngine;
use crate::lease::LeaseTable;
use crate::types::KeyRange;
use bytes::Bytes;
use quorate_proto::backup::{Segment, SideRow};
use quorate_proto::state::{AuthState, Epoch};

const POLICY: FlushPolicy = FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false };

/// Returns a store and its rows. Revision 2 puts `count` keys on a lease, and revision 3 deletes half of them.
fn source(count: u32) -> (Store, Vec<Row>) {
    let store = Store::open(Arc::new(MemEngine::new()), POLICY).unwrap();
    let mut write = store.write();
    (0..count).for_each(|key| drop(write.put(&key.to_be_bytes(), b"value", 7).unwrap()));
    LeaseTable::attach(&store, &write.finish().1);
    let mut write = store.write();
    write.delete_range(&KeyRange { start: (count / 2).to_be_bytes().to_vec().into(), ..KeyRange::all() }).unwrap();
    LeaseTable::attach(&store, &write.finish().1);
    let rows = store.history(Revision::new(2, 0), 3, usize::MAX).unwrap().unwrap().rows.into_iter();
    (store, rows.map(|row| Row { main: row.revision.main, sub: row.revision.sub, deletion: row.tombstone, kv: row.kv }).collect())
}

fn delta(revision: i64, time_ms: i64, rows: &[Row]) -> Delta {
    Delta { revision, time_ms, rows: rows.to_vec(), ..Delta::default() }
}

fn at(last_index: u64, delta: Delta) -> Delta {
    Delta { position: Some(Epoch { term: 2, id: 9, last_index }), ..delta }
}

/// Writes a chain of files that starts after revision 1.
fn write_files(dir: &Path, files: &[&[Delta]]) -> Vec<PathBuf> {
    let (mut after, mut previous) = (1, Bytes::new());
    let write = |(number, deltas): (usize, &&[Delta])| {
        let revision = deltas.last().unwrap().revision;
        let segment = Segment { after, revision, previous: previous.clone(), deltas: deltas.to_vec(), ..Segment::default() };
        let ((bytes, hash), path) = (segment::encode(&segment), dir.join(number.to_string()));
        (after, previous) = (revision, hash.to_vec().into());
        std::fs::write(&path, bytes).unwrap();
        path
    };
    files.iter().enumerate().map(write).collect()
}

/// Replays onto an empty snapshot at index 10 and time 100.
fn restore_files(dir: &Path, files: Vec<PathBuf>, until: ReplayTarget) -> Result<(ReplayResult, Store), String> {
    let base: Arc<dyn Engine> = Arc::new(MemEngine::new());
    let mut applied = Applied { index: 10, revision: 1, time_ms: 100, ..Applied::default() };
    let files = ChangeFiles { files, until };
    let reached = replay(&base, 0, &mut applied, files.read(), until, Some(dir)).map_err(|e| e.to_string())?;
    Ok((reached, Store::open(base, POLICY).unwrap()))
}

fn restore(files: &[&[Delta]], until: ReplayTarget) -> Result<(ReplayResult, Store), String> {
    let dir = tempfile::tempdir().unwrap();
    restore_files(dir.path(), write_files(dir.path(), files), until)
}

#[test]
fn revisions_in_parts_restore_the_source_or_are_left_out() {
    let (source, rows) = source(1000);
    let files: [&[Delta]; 5] = [
        &[delta(1, 200, &rows[..400])],
        // The agent restarted.
        &[delta(1, 200, &rows[..300]), delta(1, 200, &rows[300..700])],
        &[delta(2, 200, &rows[700..1000]), delta(2, 300, &rows[1000..1300])],
        &[delta(2, 300, &rows[1300..1400])],
        &[delta(3, 300, &rows[1400..])],
    ];
    for (count, until, revision, time_ms, keys) in [
        (5, ReplayTarget::Newest, 3, 300, 500),
        (5, ReplayTarget::Revision(2), 2, 200, 1000),
        (5, ReplayTarget::Time(299), 2, 200, 1000),
        (4, ReplayTarget::Newest, 2, 200, 1000),
        (2, ReplayTarget::Newest, 1, 100, 0),
    ] {
        let (reached, store) = restore(&files[..count], until).unwrap();
        assert_eq!((reached.revision, reached.time_ms), (revision, time_ms), "{count} files, {until:?}");
        assert_eq!(store.hash_kv(0).unwrap().hash, source.hash_kv(revision).unwrap().hash);
        assert_eq!((store.count(&KeyRange::all(), revision).unwrap(), store.live_keys()), (keys, keys as _));
        let attached: Vec<_> = (0..keys as u32).map(|key| key.to_be_bytes().to_vec()).collect();
        assert_eq!(LeaseTable::keys(&store, 7).unwrap(), attached);
        assert_eq!(store.sys_get(&sys::lease(7)).unwrap().is_some(), keys > 0);
        assert_eq!(store.history(Revision::new(revision + 1, 0), 9, 1).unwrap().unwrap().rows, []);
    }
}

#[test]
fn part_that_does_not_follow_its_predecessor_is_rejected() {
    let rows = source(6).1;
    for (first, second) in [(0..2, 3..6), (0..2, 1..6), (0..0, 2..6)] {
        let error = restore(&[&[delta(1, 200, &rows[first])], &[delta(2, 200, &rows[second])]], ReplayTarget::Newest).err();
        assert!(error.unwrap().contains("a part of revision 2 is missing"));
    }
    let error = restore(&[&[delta(1, 200, &rows[..2])], &[delta(1, 200, &rows[6..])]], ReplayTarget::Newest).err();
    assert!(error.unwrap().contains("the end of revision 2 is missing"));
}

#[test]
fn target_time_applies_only_to_the_last_file() {
    let files: [&[Delta]; 2] = [&[delta(2, 9_000_000, &[])], &[delta(3, 30, &[]), delta(4, 40, &[])]];
    let (reached, _) = restore(&files, ReplayTarget::Time(35)).unwrap();
    assert_eq!((reached.revision, reached.time_ms), (3, 30));
    assert!(restore(&[], ReplayTarget::Time(35)).err().unwrap().contains("the snapshot is of 100 ms"));
}

#[test]
fn position_decides_whether_side_rows_are_newer_than_the_snapshot() {
    let user = |name, time_ms| {
        let side = vec![SideRow { key: sys::auth(sys::AUTH_USER, name), ..SideRow::default() }];
        Delta { side, ..delta(1, time_ms, &[]) }
    };
    let (_, store) = restore(&[&[at(10, user("old", 500)), at(11, user("new", 50))]], ReplayTarget::Newest).unwrap();
    assert_eq!(store.side_rows().unwrap().into_keys().collect::<Vec<_>>(), [sys::auth(sys::AUTH_USER, "new")]);
}

#[test]
fn file_with_positions_must_name_the_file_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let files = write_files(dir.path(), &[&[at(11, delta(2, 200, &[]))]]);
    let error = restore_files(dir.path(), [files.clone(), files].concat(), ReplayTarget::Newest).err();
    assert!(error.unwrap().contains("does not continue the file before it"));
}

#[test]
fn page_of_leases_outside_the_lease_rows_is_rejected() {
    for (from, until) in [(sys::single(sys::APPLIED), Bytes::new()), (sys::lease(2), sys::lease(1))] {
        let page = Delta { leases_from: from, leases_until: until, ..delta(2, 200, &[]) };
        assert!(restore(&[&[page]], ReplayTarget::Newest).err().unwrap().contains("an invalid range of leases"));
    }
}

#[test]
fn lease_without_a_row_is_a_shortfall_that_the_preflight_predicts() {
    let rows = source(2).1;
    let lease = |revision, gone| {
        let side = vec![SideRow { key: sys::lease(7), value: Bytes::new(), gone }];
        Delta { side, ..delta(revision, 400, &[]) }
    };
    let (put, delete) = (delta(2, 200, &rows[..2]), delta(3, 300, &rows[2..]));
    let other_side = Delta { side: vec![SideRow { key: sys::lease(8), ..SideRow::default() }], ..delete.clone() };
    for (deltas, revision, unknown) in [
        (vec![put.clone()], 2, 1),
        (vec![put.clone()], 1, 0),
        (vec![put.clone(), delete.clone(), lease(3, true)], 2, 1),
        (vec![put.clone(), other_side, lease(3, false)], 2, 0),
        (vec![lease(1, false), put.clone(), delete, lease(3, true)], 3, 0),
        // The ID is granted again.
        (vec![lease(1, false), lease(1, true), put], 2, 1),
    ] {
        assert_eq!(shortfalls(&deltas, ReplayTarget::Revision(revision)).len(), unknown, "revision {revision} of {deltas:?}");
    }
}

/// Returns the shortfalls of a replay, and asserts that the preflight finds the same.
fn shortfalls(deltas: &[Delta], until: ReplayTarget) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let files = ChangeFiles { files: write_files(dir.path(), &[deltas]), until };
    let base: Arc<dyn Engine> = Arc::new(MemEngine::new());
    let applied = Applied { index: 10, revision: 1, time_ms: 100, ..Applied::default() };
    let predicted = preflight::replay_outline(&base, 0, applied, files.read(), until, dir.path()).unwrap();
    assert_eq!(predicted, restore(&[deltas], until).unwrap().0);
    predicted.shortfalls
}

#[test]
fn time_before_a_reconnection_is_a_shortfall_only_if_users_or_roles_changed() {
    let reconnect = |time_ms, enabled, revision| {
        let side =
            vec![SideRow { key: auth_state_key(), value: AuthState { enabled, revision }.encode_to_vec().into(), gone: false }];
        Delta { side, side_whole: true, has_undated_auth: true, ..delta(1, time_ms, &[]) }
    };
    let backlog = |auth_version| Delta { has_undated_auth: true, auth_version, ..delta(1, 800, &[]) };
    for (later, expected) in [
        (vec![reconnect(900, false, 5)], 0),
        (vec![reconnect(900, false, 6)], 1),
        (vec![reconnect(900, true, 5)], 1),
        (vec![backlog(segment::auth_version(false, 5))], 0),
        (vec![backlog(segment::auth_version(false, 6))], 1),
        // Release 0.4.0 records no version in a backlog.
        (vec![backlog(0), reconnect(900, false, 5)], 0),
        (vec![backlog(0)], 1),
    ] {
        let deltas = [vec![reconnect(200, false, 5)], later].concat();
        for time_ms in [500, 850] {
            assert_eq!(shortfalls(&deltas, ReplayTarget::Time(time_ms)).len(), expected, "{time_ms}: {deltas:?}");
        }
    }
}
