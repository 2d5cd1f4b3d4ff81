//! The read cache and the memtables against concurrent checkpoints, `crates/core/src/mvcc`.

use crate::{KEY, check_schedules, open_store, put};
use interleavings::ScheduledEngine;
use interleavings::lease::{Lease, LeaseTable};
use interleavings::mvcc::{FlushPolicy, Store};
use interleavings::state::StateMachine;
use interleavings::types::KeyRange;
use quorate_proto::entry::Range;
use shuttle::thread::{scope, spawn};
use std::sync::Arc;

/// Reads [`KEY`] at `revision` (0 is the current one). Returns the revision in the response header
/// and the key's `mod_revision`. Only a read with an empty `range_end` uses the cache.
fn read(store: &Store, range_end: &'static str, revision: i64) -> (i64, Option<i64>) {
    let result = store.range(&Range { key: KEY.into(), range_end: range_end.into(), revision, ..Range::default() }).unwrap();
    let mod_revision = result.kvs.first().map(|kv| {
        let kv = kv.decode().unwrap();
        assert_eq!(kv.value, kv.mod_revision.to_string());
        kv.mod_revision
    });
    (result.revision, mod_revision)
}

fn get(store: &Store, revision: i64) -> Option<i64> {
    read(store, "", revision).1
}

fn put_and_checkpoint(store: &Store) {
    put(store);
    store.freeze();
    store.checkpoint(false).unwrap();
}

/// Checkpoints revision 3 while one thread reads revision 2 and another the current revision.
/// The read of revision 2 misses the memtable, so it tries to cache the version being replaced.
fn checkpoint_during_reads(store: &Store, expected: Option<i64>) {
    store.freeze();
    scope(|threads| {
        threads.spawn(|| store.checkpoint(false).unwrap());
        threads.spawn(|| assert_eq!(get(store, 2), Some(2)));
        threads.spawn(|| assert_eq!(get(store, 0), expected, "stale read during the checkpoint"));
    });
    assert_eq!(get(store, 0), expected, "stale read after the checkpoint");
    assert_eq!(get(store, 2), Some(2));
}

#[test]
fn read_at_an_old_revision_never_caches_an_overwritten_version() {
    check_schedules(1500, || {
        let store = open_store();
        put_and_checkpoint(&store);
        put(&store);
        checkpoint_during_reads(&store, Some(3));
    });
}

#[test]
fn read_at_an_old_revision_never_caches_a_deleted_version() {
    check_schedules(1500, || {
        let store = open_store();
        put_and_checkpoint(&store);
        let mut write = store.write();
        write.delete_range(&KeyRange::all()).unwrap();
        write.finish();
        checkpoint_during_reads(&store, None);
    });
}

#[test]
fn cached_version_is_invalidated_before_the_memtable_is_dropped() {
    check_schedules(1500, || {
        let store = open_store();
        put_and_checkpoint(&store);
        assert_eq!(get(&store, 0), Some(2));
        put(&store);
        checkpoint_during_reads(&store, Some(3));
    });
}

/// The writer freezes more memtables than may wait for a checkpoint, so it can block in `freeze`.
#[test]
fn reads_match_their_header_revision_during_writes_and_checkpoints() {
    check_schedules(900, || {
        let store = open_store();
        put_and_checkpoint(&store);
        let (frozen, checkpoint_requests) = interleavings::queue::unbounded();
        let (writer, checkpointer) = (store.clone(), store.clone());
        let writing = spawn(move || {
            for _ in 3..=5 {
                put(&writer);
                assert!(writer.freeze());
                frozen.send(()).unwrap();
            }
        });
        let checkpointing = spawn(move || {
            while checkpoint_requests.recv().is_ok() {
                checkpointer.checkpoint(false).unwrap();
            }
        });
        for range_end in ["", "z", "", "z", ""] {
            let (revision, mod_revision) = read(&store, range_end, 0);
            assert_eq!(mod_revision, Some(revision));
        }
        writing.join().unwrap();
        checkpointing.join().unwrap();
        assert_eq!([5, 4, 3, 2].map(|revision| get(&store, revision)), [5, 4, 3, 2].map(Some));
    });
}

/// A usage that is too high raises the NOSPACE alarm in a store that is within its quota.
#[test]
fn checkpoint_never_changes_the_quota_usage_or_the_key_count() {
    check_schedules(900, || {
        let store = open_store();
        put(&store);
        store.freeze();
        let usage = store.quota_usage();
        scope(|threads| {
            threads.spawn(|| store.checkpoint(false).unwrap());
            threads.spawn(|| assert_eq!(store.live_keys(), 1));
            assert_eq!(store.quota_usage(), usage);
        });
    });
}

/// A backup agent copies leases this way. A missed change would be missing from every later backup.
#[test]
fn copier_sees_a_lease_that_is_written_while_it_reads() {
    check_schedules(900, || {
        let store = open_store();
        let copy = |copier: &_| match store.side_news(copier).unwrap() {
            Some(changed) => changed.values().flatten().count(),
            None => store.side_rows().unwrap().len(),
        };
        let mut copied = 0;
        let copier = scope(|threads| {
            threads.spawn(|| LeaseTable::default().put(&store, Lease { id: 7, ttl: 5, ..Lease::default() }));
            let copier = store.side_copier();
            (0..2).for_each(|_| copied += copy(&copier));
            copier
        });
        copied += copy(&copier);
        assert!(copied > 0);
    });
}

#[test]
fn read_during_a_snapshot_installation_sees_the_old_state_or_the_new_one() {
    check_schedules(600, || {
        let engine = Arc::new(ScheduledEngine::default());
        let leader = Arc::new(Store::open(engine.clone(), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: true }).unwrap());
        (2..=4).for_each(|_| drop(put(&leader)));
        StateMachine::open(leader.clone()).unwrap().settle(true);
        leader.checkpoint(false).unwrap();
        let store = open_store();
        put_and_checkpoint(&store);
        scope(|threads| {
            threads.spawn(|| store.replace(engine).unwrap());
            for range_end in ["", "z", ""] {
                assert!([(2, Some(2)), (4, Some(4))].contains(&read(&store, range_end, 0)));
            }
        });
        assert_eq!(get(&store, 0), Some(4));
    });
}
