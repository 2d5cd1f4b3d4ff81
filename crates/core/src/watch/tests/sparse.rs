//! Watchers of a few keys skip the history of the other keys.

use super::*;
use crate::engine::MemEngine;
use crate::env::paths::{self, Path};
use crate::mvcc::{FlushPolicy, Store};
use crate::watch::turns::Turns;

/// Returns a store with three rare keys and a hot one, and the key of each revision.
fn store() -> (Arc<Store>, Vec<(i64, &'static str)>) {
    let store =
        Arc::new(Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap());
    let mut written = Vec::new();
    for n in 0..3000 {
        let key = ["a/1", "a/2", "b/1"].get(n % 400).unwrap_or(&"hot");
        let mut write = store.write();
        write.put(key.as_bytes(), &[0; 100], 0).unwrap();
        write.finish();
        written.push((store.revision(), *key));
        if n == 2500 {
            store.freeze();
            store.checkpoint(true).unwrap();
        }
    }
    (store, written)
}

#[test]
fn watchers_of_rare_and_of_all_keys_get_their_events_once() {
    let (store, written) = store();
    let hub = WatchHub::without_threads(store, HubOptions { shards: 2, chunk_bytes: 300, ..HubOptions::default() });
    let before = paths::hits(Path::WatcherSkippedHistory);
    let watchers = [("a/", 2), ("b/", 2), ("a/", 403), ("hot", 2), ("none", 2)].map(|(prefix, from)| {
        let (stream, receiver) = hub.open(limits(1 << 20));
        stream.create(&wish(prefix, from));
        (prefix, from, stream, receiver)
    });
    hub.drive();
    assert!(paths::hits(Path::WatcherSkippedHistory) > before + 1);
    for (prefix, from, _stream, mut receiver) in watchers {
        let mut received = Vec::new();
        while let Some(message) = receiver.try_recv() {
            if let WatchMessage::Events { events, .. } = message {
                received.extend(events.iter().map(|event| event.kv.decode().unwrap().mod_revision));
            }
        }
        let expected = written.iter().filter(|(revision, key)| *revision >= from && key.starts_with(prefix));
        assert_eq!(received, expected.map(|(revision, _)| *revision).collect::<Vec<_>>(), "{prefix} from {from}");
    }
    assert_eq!(hub.counters().lagging(), 0);
}

#[test]
fn new_watchers_of_rare_keys_do_not_starve_another_watcher() {
    for from in [2, 100] {
        let hub = WatchHub::without_threads(store().0, HubOptions { shards: 1, chunk_bytes: 3000, ..HubOptions::default() });
        let (rare, rare_receiver) = hub.open(limits(1 << 20));
        rare.create(&wish("none", 2));
        let (hot, mut receiver) = hub.open(limits(1 << 20));
        hot.create(&wish("hot", from));
        let (mut turns, mut streams) = (Turns::default(), vec![(rare, rare_receiver)]);
        for _ in 0..20 {
            hub.shared.catch_up_round(&mut turns);
            streams.clear();
            let (rare, receiver) = hub.open(limits(1 << 20));
            rare.create(&wish("none", 2));
            streams.push((rare, receiver));
        }
        let mut messages = std::iter::from_fn(|| receiver.try_recv());
        assert!(messages.any(|message| matches!(message, WatchMessage::Events { .. })), "from {from}");
    }
}

#[test]
fn searches_with_a_long_backlog_do_not_starve_a_watcher_behind_them() {
    let hub = WatchHub::without_threads(store().0, HubOptions { shards: 1, chunk_bytes: 100, ..HubOptions::default() });
    let open = |prefix, from| {
        let (stream, receiver) = hub.open(limits(1 << 20));
        stream.create(&wish(prefix, from));
        (stream, receiver)
    };
    let (_ahead, mut turns) = ([open("a/", 6), open("b/", 7)], Turns::default());
    hub.shared.catch_up_round(&mut turns);
    let (_behind, mut receiver) = open("hot", 5);
    // One round ends the pass, and the next pass begins with the oldest revision.
    for _ in 0..2 {
        hub.shared.catch_up_round(&mut turns);
    }
    assert!(std::iter::from_fn(|| receiver.try_recv()).any(|message| matches!(message, WatchMessage::Events { .. })));
}

#[test]
fn finished_search_continues_while_new_watchers_arrive() {
    let hub = WatchHub::without_threads(store().0, HubOptions { shards: 1, chunk_bytes: 1 << 20, ..HubOptions::default() });
    let (mut turns, mut streams) = (Turns::default(), Vec::new());
    for _ in 0..200 {
        let (stream, receiver) = hub.open(limits(1 << 20));
        stream.create(&wish("none", 2));
        streams.push((stream, receiver));
        hub.shared.catch_up_round(&mut turns);
    }
    // The newest watcher is also the oldest, and takes every second turn.
    assert!(hub.counters().lagging() <= 6, "{} of 200 watchers still lag", hub.counters().lagging());
}
