//! Watchers of a few keys skip the history of the other keys.

use super::*;
use crate::engine::MemEngine;
use crate::env::paths::{self, Path};
use crate::mvcc::{FlushPolicy, Store};

#[test]
fn watchers_of_rare_and_of_all_keys_get_their_events_once() {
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
